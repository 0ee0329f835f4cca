//! A MySQL Group Replication group of three members, in single-primary mode.
//!
//! See <https://dev.mysql.com/doc/refman/8.4/en/group-replication-deploying-locally.html>.

use hare_seaorm_tests::admin::{admin, execute, row, until};
use hare_seaorm_tests::replica::create_client_user;
use hare_seaorm_tests::{Backend, Server};
use uuid::Uuid;

use super::{Endpoint, Topology};
use crate::campaign::Campaign;

const MEMBERS: usize = 3;

#[derive(Debug)]
pub(crate) struct Group {
    name: Uuid,
    /// Follows the primary, as MySQL Router does.
    endpoint: Endpoint,
    members: Vec<Server>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Fault {
    /// The primary is killed, and rejoins after the group has elected another.
    Failover,
    Switchover,
}

impl Topology for Group {
    type Fault = Fault;

    const FAULTS: &[Fault] = &[Fault::Failover, Fault::Switchover];

    fn endpoints(&self) -> &[Endpoint] {
        std::slice::from_ref(&self.endpoint)
    }

    async fn inject(campaign: &mut Campaign<Self>, fault: Fault) {
        campaign.relays.thaw_all();
        let group = &campaign.servers;
        let primary = group.primary(0).await;
        match fault {
            Fault::Failover => campaign.kill_primary(primary).await,
            Fault::Switchover => {
                group.switch_over((primary + 1) % MEMBERS).await;
                let old = &group.members[primary];
                group.endpoint.until_relays_leave(old, campaign.seed).await;
                campaign.tally.switchovers += 1;
            }
        }
    }
}

impl Campaign<Group> {
    async fn kill_primary(&mut self, old: usize) {
        self.servers.members[old].kill();
        let (group, survivor) = (&self.servers, (old + 1) % MEMBERS);
        group.until_online(survivor, MEMBERS - 1).await;
        let elected = &group.members[group.primary(survivor).await];
        // Clients connect at once, possibly before the new primary accepts writes.
        group.endpoint.route_to(elected);
        self.until_delivered_on(elected).await;
        self.servers.members[old].start_again().await;
        self.servers.join(old, false).await;
        self.servers.until_online(old, MEMBERS).await;
        self.tally.failovers += 1;
        self.tally.restarts += 1;
    }
}

impl Group {
    pub(crate) async fn start() -> Self {
        let members = futures_util::future::join_all((1..=MEMBERS).map(start_member)).await;
        let group = Self {
            name: Uuid::now_v7(),
            endpoint: Endpoint::new(&members[0]),
            members,
        };
        for member in 0..MEMBERS {
            group.join(member, member == 0).await;
            group.until_online(member, member + 1).await;
        }
        create_client_user(&group.members[0]).await;
        group
    }

    /// The `MYSQL` communication stack uses the server's own port, and so only the loopback
    /// address.
    async fn join(&self, member: usize, is_first: bool) {
        let address = |server: &Server| format!("127.0.0.1:{}", server.port());
        let server = &self.members[member];
        let settings = [
            format!("group_name = '{}'", self.name),
            format!("local_address = '{}'", address(server)),
            format!(
                "group_seeds = '{}'",
                Vec::from_iter(self.members.iter().map(address)).join(",")
            ),
            "communication_stack = 'MYSQL'".to_owned(),
            "member_expel_timeout = 0".to_owned(),
            format!("bootstrap_group = {is_first}"),
        ];
        let db = admin(server).await;
        for setting in settings {
            execute(&db, &format!("SET GLOBAL group_replication_{setting}")).await;
        }
        execute(&db, "START GROUP_REPLICATION USER = 'root', PASSWORD = ''").await;
        execute(&db, "SET GLOBAL group_replication_bootstrap_group = OFF").await;
    }

    /// Waits until `member` sees a group of `size` members that are all online and have a primary.
    async fn until_online(&self, member: usize, size: usize) {
        let is_online = format!(
            "SELECT COUNT(*) = {size} AND MIN(member_state = 'ONLINE') \
             AND MAX(member_role = 'PRIMARY') \
             FROM performance_schema.replication_group_members"
        );
        until(&admin(&self.members[member]).await, &is_online).await;
    }

    /// Returns the index of the primary, according to the member `witness`.
    async fn primary(&self, witness: usize) -> usize {
        let port = "SELECT member_port FROM performance_schema.replication_group_members \
                    WHERE member_role = 'PRIMARY'";
        let port: i32 = row(&admin(&self.members[witness]).await, port)
            .await
            .try_get_by_index(0)
            .unwrap();
        let is_primary = |member: &Server| i32::from(member.port()) == port;
        self.members.iter().position(is_primary).unwrap()
    }

    /// Makes `successor` the primary. The old one keeps the relays' connections.
    async fn switch_over(&self, successor: usize) {
        let (endpoint, successor) = (&self.endpoint, &self.members[successor]);
        endpoint.application.cut();
        let db = admin(successor).await;
        // The group ends transactions that are still open after a second, as on silent connections.
        execute(
            &db,
            "SELECT group_replication_set_as_primary(@@server_uuid, 1)",
        )
        .await;
        until(&db, "SELECT NOT @@super_read_only").await;
        endpoint.route_to(successor);
    }
}

/// A member is read-only until the group makes it the primary.
async fn start_member(id: usize) -> Server {
    let settings = [
        &format!("--server-id={id}"),
        "--report-host=127.0.0.1",
        "--relay-log=relay",
        "--gtid-mode=ON",
        "--enforce-gtid-consistency=ON",
        "--super-read-only=ON",
        "--plugin-load-add=group_replication.so",
        "--group-replication-start-on-boot=OFF",
    ];
    Server::start_with(Backend::MySql, &settings).await
}
