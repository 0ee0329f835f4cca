//! Finds the queues that a handle covers, and merges their listings.

use super::OutboxAdmin;
use crate::error::Error;
use crate::relay::{DeadLetterFilter, Scope};
use crate::store::operate::dead_letters::FailureState;
use crate::store::verify::Needs;

impl OutboxAdmin {
    /// Returns a handle for the selected subscription. If none is selected, returns one for the
    /// outbox table and one for each of its subscriptions.
    pub(super) async fn queues(&self) -> Result<Vec<Self>, Error> {
        if self.subscription_name().is_some() {
            return Ok(vec![self.clone()]);
        }
        // Events move from the table to the subscriptions. In this order, none is missed.
        let mut queues = vec![self.with_scope(Scope::Undispatched)];
        queues.extend(self.each_subscription().await?);
        Ok(queues)
    }

    /// Returns a handle that reads the rows of all subscriptions at once.
    pub(crate) fn across_subscriptions(&self) -> Self {
        self.with_scope(Scope::AcrossSubscriptions)
    }

    /// Like [`queues`](Self::queues), but with a single read-only handle for all subscriptions.
    pub(super) async fn readers(&self) -> Result<Vec<Self>, Error> {
        if self.subscription_name().is_some() {
            return Ok(vec![self.clone()]);
        }
        let store = self.verified(Needs::STATUS).await?;
        let mut readers = vec![self.with_scope(Scope::Undispatched)];
        if store.has_subscriptions().await? {
            readers.push(self.across_subscriptions());
        }
        Ok(readers)
    }

    /// Like [`queues`](Self::queues), but omits the subscriptions without a matching event in
    /// `state`.
    pub(super) async fn queues_with(
        &self,
        state: FailureState,
        filter: &DeadLetterFilter,
    ) -> Result<Vec<Self>, Error> {
        let mut queues = self.readers().await?;
        for reader in queues.split_off(1) {
            for found in reader.outbox.failed_subscriptions(state, filter).await? {
                queues.push(self.with_scope(Scope::Subscription(found)));
            }
        }
        Ok(queues)
    }
}

/// Sorts `page` by sequence, and keeps its first `limit` rows.
///
/// The next page starts after a sequence, so this one keeps all rows of its last event.
pub(super) fn limit_page<T>(page: &mut Vec<T>, limit: u64, sequence: impl Fn(&T) -> i64) {
    page.sort_by_key(&sequence);
    if let Some(last) = page.get(limit.saturating_sub(1) as usize).map(&sequence) {
        page.retain(|row| sequence(row) <= last);
    }
}
