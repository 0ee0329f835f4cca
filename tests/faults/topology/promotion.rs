//! The faults that replace the primary: a failover, which loses commits, and a switchover.

use std::collections::HashSet;

use hare_seaorm_tests::{Replica, within};
use sea_orm::Database;

use super::{POLL_INTERVAL, Replicated, on_server};
use crate::campaign::Campaign;
use crate::consumers::Consumers;
use crate::failure_events::read_dead_letters;
use crate::reckoning::read_events;

/// How far the relays get ahead of a lagging replica, in sequences. A promoted PostgreSQL standby
/// skips up to 32 values of a sequence, so a smaller lag might not reuse any.
const LAG: i64 = 100;

impl Campaign<Replicated> {
    /// Promotes a replica that lacks events which the relays are sending.
    pub(super) async fn fail_over(&mut self) {
        self.relays.thaw_all();
        let replica = Replica::start(&self.servers.primary).await;
        // Dead letters block their keys. If those fill the backlog, the writers never get ahead.
        self.retry_dead_letters().await;
        replica.stop_replicating().await;
        let replicated = self.last_sequence().await;
        let is_ahead = format!(
            "{} WHERE sequence > {} AND (claims > 0 OR published_at IS NOT NULL)",
            self.consumers.queue_table(),
            replicated + LAG
        );
        within(async {
            while self.t.count(&is_ahead).await == 0 {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
        .await;
        // Every other time, the relays sleep through the failover. They then record their outcomes
        // when the sequences of their batches belong to other events.
        if self.tally.failovers.is_multiple_of(2) {
            self.relays.freeze_all();
        }
        let last = self.last_sequence().await;
        let old = self.servers.fail_over(replica).await;
        self.backlog.allow_overflow(true);
        within(async {
            while self.last_sequence().await < last {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
        .await;
        self.backlog.allow_overflow(false);
        self.relays.thaw_all();

        let old_db = Database::connect(on_server(&self.t.url, &old.url()))
            .await
            .unwrap();
        let survivors = read_events(&self.t.db, self.consumers).await;
        let survivors: HashSet<_> = survivors.iter().map(|event| event.id).collect();
        let mut discarded = read_events(&old_db, self.consumers).await;
        discarded.retain(|event| !survivors.contains(&event.id));
        assert!(!discarded.is_empty(), "the replica did not lag");
        self.discarded.extend(discarded);
        if self.consumers == Consumers::Subscriptions {
            self.before_failovers
                .extend(read_dead_letters(&old_db).await);
        }
        self.tally.failovers += 1;
    }

    /// Demotes the primary, and waits until the relays have stopped using it. No relay is killed
    /// meanwhile, because its replacement would connect to the new primary anyway.
    pub(super) async fn switch_over(&mut self) {
        self.relays.thaw_all();
        let replica = Replica::start(&self.servers.primary).await;
        let old = self.servers.switch_over(replica).await;
        self.servers
            .endpoint
            .until_relays_leave(&old, self.seed)
            .await;
        self.tally.switchovers += 1;
    }
}
