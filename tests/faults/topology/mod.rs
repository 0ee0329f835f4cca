//! The database servers of a campaign, and the faults that hit them.

mod citus;
mod galera;
mod group;
mod promotion;
mod replicated;

use std::fmt::Debug;
use std::time::{Duration, Instant};

use hare_seaorm_tests::admin::{admin, execute, row, until};
use hare_seaorm_tests::{Proxy, Server, TestDb};

pub(crate) use self::citus::Citus;
pub(crate) use self::galera::Galera;
pub(crate) use self::group::Group;
pub(crate) use self::replicated::Replicated;
use crate::campaign::Campaign;

/// How long relays may keep using a read-only server. Generous, for a busy machine.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);

/// A connection without traffic for this long is no longer in use. Relays poll five times a second.
const IDLE: Duration = Duration::from_secs(1);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How many new events a cluster must deliver while one of its nodes is down.
const EVENTS_DURING_OUTAGE: i64 = 100;

/// A set of private servers that hold one database.
pub(crate) trait Topology: Debug + Sized {
    type Fault: Debug + Copy + 'static;

    /// The faults that the servers add to each round.
    const FAULTS: &[Self::Fault];

    /// Returns one endpoint for each server that accepts writes. The test itself uses the first.
    fn endpoints(&self) -> &[Endpoint];

    /// Adapts the new database `t` to the topology.
    async fn prepare(&self, _t: &TestDb) {}

    /// Injects a fault, and returns once every endpoint accepts writes again.
    async fn inject(campaign: &mut Campaign<Self>, fault: Self::Fault);

    /// Waits until the first endpoint has applied the commits of the others.
    async fn catch_up(&self) {}
}

/// The proxies through which clients reach a writable server.
#[derive(Debug)]
pub(crate) struct Endpoint {
    /// Used by the writers and the test itself. Unlike the relays, they cannot recover from a
    /// silent or read-only connection, so their connections are closed when the server changes.
    pub(crate) application: Proxy,
    pub(crate) relays: Proxy,
}

impl Endpoint {
    fn new(server: &Server) -> Self {
        Self {
            application: Proxy::start(server),
            relays: Proxy::start(server),
        }
    }

    fn route_to(&self, server: &Server) {
        self.application.route_to(server);
        self.relays.route_to(server);
    }

    /// Waits until the relays have stopped using a server that has become read-only.
    async fn until_relays_leave(&self, server: &Server, seed: u64) {
        let started_at = Instant::now();
        while self
            .relays
            .idle_time(server)
            .is_some_and(|idle| idle < IDLE)
        {
            assert!(
                started_at.elapsed() < RECONNECT_TIMEOUT,
                "HARE_TEST_SEED={seed}: relays still use the read-only server \
                 after {RECONNECT_TIMEOUT:?}"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

impl<T: Topology> Campaign<T> {
    /// Waits until `survivor` shows that events written from now on are delivered.
    async fn until_delivered_on(&self, survivor: &Server) {
        let db = admin(survivor).await;
        let (_, database) = self.t.url.rsplit_once('/').unwrap();
        execute(&db, &format!("USE {database}")).await;
        let last = row(&db, "SELECT COALESCE(MAX(sequence), 0) FROM hare_outbox").await;
        let last: i64 = last.try_get_by_index(0).unwrap();
        // The backlog is counted on the first endpoint, which may be the one that is down.
        self.backlog.allow_overflow(true);
        let delivered = format!(
            "SELECT COUNT(*) >= {EVENTS_DURING_OUTAGE} FROM hare_outbox \
             WHERE sequence > {last} AND published_at IS NOT NULL"
        );
        until(&db, &delivered).await;
        self.backlog.allow_overflow(false);
    }
}

/// Returns `url` with the server of `server_url` and its own database.
pub(crate) fn on_server(url: &str, server_url: &str) -> String {
    let (server, _) = server_url.rsplit_once('/').unwrap();
    let (_, database) = url.rsplit_once('/').unwrap();
    format!("{server}/{database}")
}
