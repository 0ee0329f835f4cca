//! Deletes old ids from the inboxes of a relay's `once` handlers, in the background.

use std::time::Duration;

use super::served::Subscriptions;
use crate::logs::Chain;
use crate::outbox::OutboxEvent;
use crate::relay::shared::context::RunContext;

/// The maximum time from the start of a relay to its first cleanup.
const MAX_FIRST_DELAY: Duration = Duration::from_secs(60);

/// The interval between cleanups. Each runs a statement per inbox, even if nothing has expired.
const CLEANUP_INTERVAL: Duration = Duration::from_mins(10);

/// Runs forever, and runs no statement unless the relay has a `Retention::inbox`.
pub(in crate::relay) async fn clean_inboxes<M: OutboxEvent>(
    context: &RunContext,
    subscriptions: &Subscriptions<M>,
) -> ! {
    let Some(retention) = context.options.retentions.inbox() else {
        std::future::pending::<!>().await;
    };
    let (clock, outbox) = (context.store.clock(), context.store.outbox());
    // Add jitter, so that relays that start together do not all clean at the same time.
    clock.sleep(MAX_FIRST_DELAY.mul_f64(rand::random())).await;
    loop {
        let set = subscriptions.states.set.lock().clone();
        for (stored, inbox) in subscriptions.declarations.inboxes(&set) {
            let subscription = &*stored.name;
            inbox.follow(stored);
            match inbox.cleanup(retention).await {
                Ok(0) => {}
                Ok(deleted) => {
                    tracing::debug!(
                        name: "hare.inbox_cleaned",
                        outbox, subscription, deleted,
                        "deleted old ids from the subscription's inbox"
                    );
                }
                Err(error) => {
                    tracing::warn!(
                        name: "hare.inbox_cleanup_failed",
                        outbox, subscription, error = %Chain(&error),
                        "failed to delete old ids from the inbox; retrying in {CLEANUP_INTERVAL:?}"
                    );
                }
            }
        }
        clock.sleep(CLEANUP_INTERVAL).await;
    }
}
