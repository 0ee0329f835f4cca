//! A Citus coordinator with two workers. The accounts are distributed by their names.

use hare_seaorm::capture::{CaptureProfile, Strategy};
use hare_seaorm_tests::TestDb;
use hare_seaorm_tests::citus::{Cluster, connect, enable_two_phase_commit, move_sql};
use sea_orm::ConnectionTrait;

use super::{Endpoint, Topology};
use crate::campaign::Campaign;
use crate::writers::Profile;

#[derive(Debug)]
pub(crate) struct Citus {
    endpoint: Endpoint,
    cluster: Cluster,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Fault {
    KillCoordinator,
    CrashCoordinator,
    KillWorker(usize),
    CrashWorker(usize),
    MoveShard,
}

impl Topology for Citus {
    type Fault = Fault;

    const FAULTS: &[Fault] = &[
        Fault::KillCoordinator,
        Fault::CrashCoordinator,
        Fault::KillWorker(0),
        Fault::CrashWorker(1),
        Fault::MoveShard,
    ];

    fn endpoints(&self) -> &[Endpoint] {
        std::slice::from_ref(&self.endpoint)
    }

    async fn prepare(&self, t: &TestDb) {
        self.cluster.join(t).await;
        t.execute("SELECT create_distributed_table('account', 'name')")
            .await;
        enable_two_phase_commit(t).await;
    }

    async fn inject(campaign: &mut Campaign<Self>, fault: Fault) {
        let cluster = &mut campaign.servers.cluster;
        let node = match fault {
            Fault::KillCoordinator | Fault::CrashCoordinator => &mut cluster.coordinator,
            Fault::KillWorker(index) | Fault::CrashWorker(index) => &mut cluster.workers[index],
            Fault::MoveShard => {
                // A pooled session may have cached a connection to a worker that has restarted
                // since. Citus does not reconnect during a move.
                let session = connect(&cluster.coordinator, &campaign.t).await;
                // This mode does not block the shard's writers.
                let sql = move_sql(HOT_SHARD, "force_logical");
                session.execute_unprepared(&sql).await.unwrap();
                return session.close().await.unwrap();
            }
        };
        // After a kill, the sessions can still finish their statements.
        match fault {
            Fault::KillCoordinator | Fault::KillWorker(_) => node.kill(),
            _ => node.stop_immediately(),
        }
        node.start_again().await;
        campaign.tally.restarts += 1;
    }

    async fn catch_up(&self) {
        self.cluster.until_recovered().await;
    }
}

const HOT_SHARD: &str = "get_shard_id_for_distribution_column('account', 'key-0')";

impl Citus {
    pub(crate) async fn start() -> Self {
        assert_eq!(Profile::STRATEGY, Strategy::Portable, "set HARE_TEST_CITUS");
        let settings = [
            "--citus.recover_2pc_interval=500",
            "--citus.defer_shard_delete_interval=500",
        ];
        let cluster = Cluster::start(&settings).await;
        Self {
            endpoint: Endpoint::new(&cluster.coordinator),
            cluster,
        }
    }
}
