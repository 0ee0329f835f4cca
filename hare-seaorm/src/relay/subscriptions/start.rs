//! Gives a new subscription its retained events or its backfill.
//!
//! Invariant: a subscription that starts with the retained events misses none, and gets each key in
//! order. An event that committed before the copy began is copied. Any other event committed after
//! the subscription, so it is dispatched to it. No relay claims the subscription's events until the
//! copy has ended. Tested in `tests/it/subscriptions/` and `tests/faults/`.

use parking_lot::Mutex;
use uuid::Uuid;

use super::served::idle_timeout;
use crate::capture::{TableName, subscription_backfill};
use crate::delivery::StopSignal;
use crate::error::Error;
use crate::event::subscription::{Start, StoredSubscription};
use crate::outbox::OutboxEntity;
use crate::relay::context::RunContext;

/// Does the work of the subscription's start, unless another relay is doing it. Returns whether
/// this call has completed it.
///
/// # Cancel safety
/// If cancelled, another call continues from the last saved position after the lease has expired.
pub(super) async fn start<E: OutboxEntity>(
    root: &RunContext<E>,
    stored: &StoredSubscription,
    stop: &StopSignal,
) -> Result<bool, Error> {
    let store = &root.store;
    let token = Uuid::now_v7();
    let lease = idle_timeout(&root.options);
    if stop.is_requested() || !store.lease_start(stored.id, token, lease).await? {
        return Ok(false);
    }
    // The position of a backfill. A copy of retained events saves its own.
    let position = Mutex::new(None);
    let save = |lease| {
        let position = position.lock().clone();
        store.save_start(stored.id, token, position, lease)
    };
    let renew = async {
        loop {
            tokio::time::sleep(lease / 3).await;
            // If a renewal fails, another relay may repeat a part of the work, which is harmless.
            if let Ok(false) = save(Some(lease)).await {
                return;
            }
        }
    };
    let result = tokio::select! {
        result = work(root, stored, token, &position) => result.map(|()| true),
        () = renew => Ok(false),
        () = stop.requested() => Ok(false),
    };
    if !matches!(result, Ok(true)) {
        if result.is_err() {
            // The cause may be a failover that has lost the last batches.
            *position.lock() = None;
        }
        // If this fails, the lease expires.
        drop(save(None).await);
        return result;
    }
    let is_finished = store.finish_start(stored.id, token).await?;
    if is_finished {
        tracing::info!(
            name: "hare.subscription_started",
            outbox = store.outbox(), subscription = &*stored.name, start = stored.start.as_str(),
            "the subscription has all its initial events"
        );
    }
    Ok(is_finished)
}

async fn work<E: OutboxEntity>(
    root: &RunContext<E>,
    stored: &StoredSubscription,
    token: Uuid,
    position: &Mutex<Option<String>>,
) -> Result<(), Error> {
    match stored.start {
        Start::Now => Ok(()),
        Start::Retained => {
            let timeout = idle_timeout(&root.options);
            root.store.copy_retained(stored, token, timeout).await?;
            // A transaction can commit between two pages. Its earlier events were then not copied,
            // and must be in the queue before its later ones are claimed.
            root.store.dispatch_existing(timeout).await
        }
        Start::Backfill => {
            let saved = root.store.start_position(stored.id).await?;
            *position.lock() = saved;
            let outbox = TableName::of::<E>();
            let topics = stored.topic_filter();
            let conn = root.store.conn();
            subscription_backfill::run(conn, &outbox, &topics, stored.id, position).await
        }
    }
}
