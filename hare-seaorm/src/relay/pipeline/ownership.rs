//! Keeps a direct relay from delivering the events of an outbox that has subscriptions.
//!
//! Invariant: the check is never older than the claim, so it cannot miss a subscription that is
//! older than a claimed event. Tested in `tests/subscriptions/direct_relays.rs`.

use sea_orm::DbBackend;

use super::Pipeline;
use crate::error::{ConfigError, Error};
use crate::outbox::OutboxEntity;
use crate::relay::shared::state::SubscriptionCheck;
use crate::store::claim::{Claimed, Ownership};

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Repeats the last check if it failed, so that no events are claimed in vain.
    pub(super) async fn recheck_subscriptions(&self) -> Result<(), Error> {
        if self.last_check() != SubscriptionCheck::Found {
            return Ok(());
        }
        self.require_no_subscriptions(Ownership::TablesMayExist)
            .await
    }

    /// Fails if the claimed events must be released instead of delivered.
    pub(super) async fn require_deliverable(&self, claimed: &Claimed) -> Result<(), Error> {
        // A hidden event would become a dead letter, like one that was deleted.
        if claimed.lacks_events() {
            let policies = self.queue.store.policies().await?;
            policies.require_queued_events()?;
        }
        self.require_no_subscriptions(claimed.ownership).await
    }

    /// Fails if the outbox has subscriptions, from which this relay would take events away.
    async fn require_no_subscriptions(&self, ownership: Ownership) -> Result<(), Error> {
        let store = &self.queue.store;
        let has_tables = match ownership {
            Ownership::Certain | Ownership::Withdrawn => return Ok(()),
            Ownership::TablesExist => true,
            Ownership::TablesMayExist => {
                // Retention may delete the evidence, so keep it until a lookup has succeeded.
                self.record_check(SubscriptionCheck::Found);
                store.still_has_subscription_tables().await?
            }
        };
        if !has_tables {
            self.record_check(SubscriptionCheck::NoTables);
            return Ok(());
        }
        if !store.has_subscriptions().await? {
            self.record_check(SubscriptionCheck::NoSubscriptions);
            return Ok(());
        }
        self.record_check(SubscriptionCheck::Found);
        Err(ConfigError::new(format!(
            "the outbox `{}` has subscriptions, so a relay without subscriptions delivers nothing: \
             make its delivery a `Subscription`, or remove the subscriptions",
            store.outbox()
        ))
        .into())
    }

    /// Returns whether the next claim should look for subscriptions itself, which saves a query.
    ///
    /// A claim on SQLite never does. It is not atomic, so a failure would leave its events leased.
    pub(super) fn claim_reads_subscriptions(&self) -> bool {
        self.last_check() == SubscriptionCheck::NoSubscriptions
            && self.queue.store.db().get_database_backend() != DbBackend::Sqlite
    }

    /// Makes claims stop looking for subscriptions, whose table may have been dropped or hidden.
    pub(super) fn forget_subscription_tables(&self) {
        let mut check = self.queue.state.subscription_check.lock();
        if *check == SubscriptionCheck::NoSubscriptions {
            *check = SubscriptionCheck::NoTables;
        }
    }

    fn last_check(&self) -> SubscriptionCheck {
        *self.queue.state.subscription_check.lock()
    }

    fn record_check(&self, check: SubscriptionCheck) {
        *self.queue.state.subscription_check.lock() = check;
    }
}
