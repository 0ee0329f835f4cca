//! A campaign of faults against the relay: whatever dies, every committed event arrives, and in the
//! order of its key.
//!
//! Each campaign has a database server of its own. Writers commit and roll back, four relay
//! processes deliver, one of them with a clock that is an hour wrong, and the receiver fails, hangs
//! and refuses connections. Meanwhile relays are killed or frozen past their leases, connections
//! cut, and the server killed or stopped and started again. All the while rows are told as they
//! are, and a receiver has everything delivered again.
//!
//! The relays route events to two more receivers. One often hangs until `delivery_timeout`, and the
//! other throttles. Some ordering keys span all three.
//!
//! The relays' connections also go silent, a lagging replica is promoted, and the primary turns
//! read-only in a switchover. A failover discards events: those may arrive, but need not.
//!
//! On Galera and Group Replication clusters, nodes die and rejoin instead, and no event may be
//! lost.
//!
//! `HARE_TEST_FAULT_SECONDS` sets the duration on each database; the campaign runs longer if a
//! fault has not happened yet. `HARE_TEST_SEED` sets the order of the faults, not what they hit.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test may panic, and tell what happened"
)]

mod backlog;
mod campaign;
mod compare;
mod listening;
mod receiver;
mod reckoning;
mod relays;
mod replaying;
mod reused_sequences;
mod routes;
mod topology;
mod writers;

use campaign::Campaign;
use hare_seaorm_tests::{Private, on_backends};
use topology::Replicated;

on_backends! { [postgres, mariadb, mysql]
    async fn nothing_is_lost_invented_or_out_of_order_whatever_dies(backend: Private) {
        Campaign::new(backend, Replicated::start(backend).await).await.run().await;
    }
}

mod clusters {
    use hare_seaorm_tests::Backend;

    use crate::campaign::Campaign;
    use crate::topology::{Galera, Group};

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "run by `scripts/soak clusters`"]
    async fn galera() {
        let cluster = Galera::start().await;
        Campaign::new(Backend::MariaDb, cluster).await.run().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "run by `scripts/soak clusters`"]
    async fn group_replication() {
        let group = Group::start().await;
        Campaign::new(Backend::MySql, group).await.run().await;
    }
}
