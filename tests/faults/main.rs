//! Fault injection for the relay: whatever fails, every committed event arrives, in order per key.
//!
//! Each campaign has a private database server. Writers commit and roll back. Four relay processes
//! deliver, one of them with a clock that is off by an hour. The receiver fails, hangs and refuses
//! connections. Meanwhile, relays are killed or frozen until their leases expire, connections are
//! terminated, and the server is killed or stopped and then restarted. Backfills and replays run
//! throughout.
//!
//! The relays route events to two more receivers. One often hangs until `delivery_timeout`, and the
//! other throttles. Some ordering keys span all three. The [`handlers`] have mixed durations.
//! Overlapping transactions write some shared keys, and no key may have two calls at once.
//!
//! The relays' connections also go silent, a lagging replica is promoted, and the primary turns
//! read-only in a switchover. A failover discards events: those may arrive, but need not.
//!
//! A second campaign has the same faults, but delivers to five subscriptions, and adds a sixth
//! halfway. No relay declares all six, some have a batch handler, and a cleanup deletes events
//! throughout. One subscription gives up on most events, and another handles its
//! [`failure_events`].
//!
//! A third, [`sign_ups`], kills services that add, remove, disable and enable subscriptions. A
//! fourth, [`pull`], kills writers and the processes that pull their changes.
//!
//! On Galera, Group Replication and Citus clusters, nodes die and rejoin instead, and no event may
//! be lost.
//!
//! `HARE_TEST_FAULT_SECONDS` sets the duration on each database; the campaign runs longer if a
//! fault has not happened yet. `HARE_TEST_SEED` sets the order of the faults, not what they hit.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test may panic, and its output explains a failure"
)]

mod backlog;
mod campaign;
mod compare;
mod consumers;
mod coverage;
mod durable_claim;
mod failure_events;
mod handlers;
mod listening;
mod lost_leases;
mod overlaps;
mod pull;
mod receiver;
mod reckoning;
mod relays;
mod replaying;
mod retention;
mod reused_sequences;
mod routes;
mod service;
mod sign_ups;
mod subscribers;
mod subscriptions;
mod topology;
mod writers;

use campaign::Campaign;
use consumers::Consumers;
use hare_seaorm_tests::{Private, on_backends};
use topology::Replicated;

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn nothing_is_lost_invented_or_out_of_order_whatever_dies(backend: Private) {
    let servers = Replicated::start(backend).await;
    Campaign::new(backend, servers, Consumers::Router)
        .await
        .run()
        .await;
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn no_subscription_loses_invents_or_reorders_an_event(backend: Private) {
    let servers = Replicated::start(backend).await;
    Campaign::new(backend, servers, Consumers::Subscriptions)
        .await
        .run()
        .await;
}

mod citus {
    use hare_seaorm_tests::Backend;

    use crate::campaign::Campaign;
    use crate::consumers::Consumers;
    use crate::topology::Citus;

    async fn run(consumers: Consumers) {
        let cluster = Citus::start().await;
        let campaign = Campaign::new(Backend::Postgres, cluster, consumers).await;
        campaign.run().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "run by `scripts/soak citus`"]
    async fn router() {
        run(Consumers::Router).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "run by `scripts/soak citus`"]
    async fn subscriptions() {
        run(Consumers::Subscriptions).await;
    }
}

mod clusters {
    use hare_seaorm_tests::Backend;

    use crate::campaign::Campaign;
    use crate::consumers::Consumers;
    use crate::topology::{Galera, Group};

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "run by `scripts/soak clusters`"]
    async fn galera() {
        let cluster = Galera::start().await;
        let campaign = Campaign::new(Backend::MariaDb, cluster, Consumers::Router).await;
        campaign.run().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "run by `scripts/soak clusters`"]
    async fn group_replication() {
        let group = Group::start().await;
        let campaign = Campaign::new(Backend::MySql, group, Consumers::Router).await;
        campaign.run().await;
    }
}
