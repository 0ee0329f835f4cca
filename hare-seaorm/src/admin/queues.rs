//! Finds the queues that a handle covers, and merges their listings.

use super::OutboxAdmin;
use crate::error::Error;
use crate::relay::Scope;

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
