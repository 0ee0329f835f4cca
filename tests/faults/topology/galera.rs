//! A MariaDB Galera cluster of three primaries, with writers and relays on every node.
//!
//! See <https://mariadb.com/kb/en/getting-started-with-mariadb-galera-cluster/>.

use hare_seaorm_tests::admin::{admin, execute, until};
use hare_seaorm_tests::replica::create_client_user;
use hare_seaorm_tests::{Backend, Server, free_port};

use super::{Endpoint, Topology};
use crate::campaign::Campaign;

const NODES: usize = 3;

/// Where Debian's `galera-4`, a dependency of `mariadb-server`, installs the provider.
const PROVIDER: &str = "/usr/lib/galera/libgalera_smm.so";

#[derive(Debug)]
pub(crate) struct Galera {
    endpoints: Vec<Endpoint>,
    nodes: Vec<Server>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Fault {
    /// The node rejoins with a full state transfer.
    Kill,
    /// The node rejoins with an incremental state transfer.
    Stop,
}

impl Topology for Galera {
    type Fault = Fault;

    const FAULTS: &[Fault] = &[Fault::Kill, Fault::Stop];

    fn endpoints(&self) -> &[Endpoint] {
        &self.endpoints
    }

    async fn inject(campaign: &mut Campaign<Self>, fault: Fault) {
        campaign.relays.thaw_all();
        let node = campaign.tally.restarts % NODES;
        match fault {
            Fault::Kill => campaign.servers.nodes[node].kill(),
            Fault::Stop => campaign.servers.nodes[node].stop(),
        }
        let survivor = &campaign.servers.nodes[(node + 1) % NODES];
        campaign.until_delivered_on(survivor).await;
        campaign.servers.nodes[node].start_again().await;
        campaign.servers.until_synced().await;
        campaign.tally.restarts += 1;
    }

    async fn catch_up(&self) {
        let causal_read = "SET wsrep_sync_wait = 1; SELECT COUNT(*) FROM mysql.db";
        execute(&admin(&self.nodes[0]).await, causal_read).await;
    }
}

impl Galera {
    pub(crate) async fn start() -> Self {
        let addresses = [(); NODES].map(|()| format!("127.0.0.1:{}", free_port()));
        let join = format!("--wsrep-cluster-address=gcomm://{}", addresses.join(","));
        let mut cluster = Self {
            endpoints: Vec::new(),
            nodes: Vec::new(),
        };
        for address in &addresses {
            let first_start = if cluster.nodes.is_empty() {
                "--wsrep-cluster-address=gcomm://"
            } else {
                &join
            };
            let mut node = start_node(address, first_start).await;
            node.add_setting(&join);
            cluster.endpoints.push(Endpoint::new(&node));
            cluster.nodes.push(node);
            cluster.until_synced().await;
        }
        create_client_user(&cluster.nodes[0]).await;
        cluster
    }

    async fn until_synced(&self) {
        let is_synced = "SELECT variable_value = 'Synced' FROM information_schema.global_status \
                         WHERE variable_name = 'wsrep_local_state_comment'";
        for node in &self.nodes {
            until(&admin(node).await, is_synced).await;
        }
    }
}

async fn start_node(address: &str, cluster_address: &str) -> Server {
    let (incremental_port, full_port) = (free_port(), free_port());
    let settings = [
        "--binlog-format=ROW",
        "--innodb-autoinc-lock-mode=2",
        "--innodb-log-file-size=16M",
        "--wsrep-on=ON",
        cluster_address,
        &format!("--wsrep-provider={PROVIDER}"),
        &format!("--wsrep-node-address={address}"),
        &format!("--wsrep-sst-receive-address=127.0.0.1:{full_port}"),
        &format!(
            "--wsrep-provider-options=gmcast.listen_addr=tcp://{address};\
             ist.recv_addr=127.0.0.1:{incremental_port}"
        ),
    ];
    Server::start_with(Backend::MariaDb, &settings).await
}
