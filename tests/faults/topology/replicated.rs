//! One primary, which is restarted or replaced by an asynchronous replica.

use hare_seaorm_tests::admin::{admin, execute};
use hare_seaorm_tests::replica::{make_read_only, start_primary};
use hare_seaorm_tests::{Backend, Replica, Server};

use super::{Endpoint, Topology};
use crate::campaign::Campaign;

#[derive(Debug)]
pub(crate) struct Replicated {
    pub(super) endpoint: Endpoint,
    pub(super) primary: Server,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Fault {
    Kill,
    Stop,
    Failover,
    Switchover,
}

impl Topology for Replicated {
    type Fault = Fault;

    const FAULTS: &[Fault] = &[Fault::Kill, Fault::Stop, Fault::Failover, Fault::Switchover];

    fn endpoints(&self) -> &[Endpoint] {
        std::slice::from_ref(&self.endpoint)
    }

    async fn inject(campaign: &mut Campaign<Self>, fault: Fault) {
        match fault {
            Fault::Failover => return campaign.fail_over().await,
            Fault::Switchover => return campaign.switch_over().await,
            Fault::Kill => campaign.servers.primary.kill(),
            Fault::Stop => campaign.servers.primary.stop(),
        }
        campaign.pause(500).await;
        campaign.servers.primary.start_again().await;
        campaign.tally.restarts += 1;
    }
}

impl Replicated {
    pub(crate) async fn start(backend: Backend) -> Self {
        let primary = start_primary(backend).await;
        if backend.is_mysql_family() {
            // With a binary log, only a superuser could otherwise create the campaign's trigger:
            // <https://dev.mysql.com/doc/refman/8.4/en/stored-programs-logging.html>.
            let allow_triggers = "SET GLOBAL log_bin_trust_function_creators = ON";
            execute(&admin(&primary).await, allow_triggers).await;
        }
        Self {
            endpoint: Endpoint::new(&primary),
            primary,
        }
    }

    /// Closes all connections and promotes `replica` as it is. Returns the old primary.
    pub(super) async fn fail_over(&mut self, replica: Replica) -> Server {
        self.endpoint.application.cut();
        self.endpoint.relays.cut();
        self.promote(replica).await
    }

    /// Promotes `replica` once it has all of the application's commits. Returns the old primary,
    /// which is read-only and still has the relays' connections.
    pub(super) async fn switch_over(&mut self, replica: Replica) -> Server {
        self.endpoint.application.cut();
        make_read_only(&self.primary).await;
        replica.catch_up(&self.primary).await;
        self.promote(replica).await
    }

    async fn promote(&mut self, replica: Replica) -> Server {
        let promoted = replica.promote().await;
        self.endpoint.route_to(&promoted);
        std::mem::replace(&mut self.primary, promoted)
    }
}
