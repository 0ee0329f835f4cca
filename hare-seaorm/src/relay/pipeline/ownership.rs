//! Keeps a direct relay from delivering the events of an outbox that has subscriptions.
//!
//! Invariant: the check is never older than the claim, so it cannot miss a subscription that is
//! older than a claimed event. Tested in `tests/subscriptions/direct_relays.rs`.

use std::sync::atomic::Ordering;

use super::Pipeline;
use crate::error::{ConfigError, Error};
use crate::outbox::OutboxEntity;
use crate::store::claim::{Claimed, Ownership};

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Repeats the last check if it failed, so that no events are claimed in vain.
    pub(super) async fn recheck_subscriptions(&self) -> Result<(), Error> {
        if self.queue.state.has_subscriptions.load(Ordering::Relaxed) {
            self.require_no_subscriptions().await?;
        }
        Ok(())
    }

    /// Fails if the claimed events must be released instead of delivered.
    pub(super) async fn require_deliverable(&self, claimed: &Claimed) -> Result<(), Error> {
        // A hidden event would become a dead letter, like one that was deleted.
        if claimed.lacks_events() {
            let policies = self.queue.store.policies().await?;
            policies.require_queued_events()?;
        }
        if claimed.ownership == Ownership::Contested {
            self.require_no_subscriptions().await?;
        }
        Ok(())
    }

    /// Fails if the outbox has subscriptions, from which this relay would take events away.
    async fn require_no_subscriptions(&self) -> Result<(), Error> {
        let (store, state) = (&self.queue.store, &self.queue.state);
        let found = store.has_subscriptions().await?;
        state.has_subscriptions.store(found, Ordering::Relaxed);
        if !found {
            return Ok(());
        }
        Err(ConfigError::new(format!(
            "the outbox `{}` has subscriptions, so a relay without subscriptions delivers nothing: \
             make its delivery a `Subscription`, or remove the subscriptions",
            store.outbox()
        ))
        .into())
    }
}
