//! Finds the queues that a handle covers, selects their failed events and merges their listings.
//!
//! Invariant: a handle covers the outbox table and all its subscriptions, or one subscription that
//! still exists. Tested in `tests/subscriptions/admin_scope.rs`.

use super::OutboxAdmin;
use crate::error::{ConfigError, Error, check_range};
use crate::event::DeadLetterFilter;
use crate::event::subscription::{
    StoredSubscription, SubscriptionRef, SubscriptionSet, about_subscription,
};
use crate::event::topics::{TopicFilter, parse_patterns};
use crate::relay::{OutboxHandle, Scope};
use crate::store::Store;
use crate::store::operate::dead_letters::{FailedEventFilter, FailureState};
use crate::store::verify::Needs;

/// The maximum number of ids in a filter.
const MAX_FILTER_IDS: usize = 10_000;

/// The maximum `limit` of a listing.
const MAX_PAGE_SIZE: u64 = 10_000;

impl OutboxAdmin {
    /// Finds the selected subscription in `set`, and fails if it has been removed. Its rows outlast
    /// a removal, so an action on them would report a success that no relay follows up.
    pub(super) fn selected_in<'s>(
        &self,
        set: &'s SubscriptionSet,
    ) -> Result<Option<&'s StoredSubscription>, ConfigError> {
        let Some(selected) = self.outbox.subscription() else {
            return Ok(None);
        };
        let stored = set.get(selected.id).ok_or_else(|| removed(selected))?;
        Ok(Some(stored))
    }

    /// Returns whether a subscription is selected, and fails if it has been removed.
    pub(super) async fn check_selected(&self) -> Result<bool, Error> {
        let Some(selected) = self.outbox.subscription() else {
            return Ok(false);
        };
        let store = self.verified(Needs::STATUS).await?;
        if !store.has_subscription(selected.id).await? {
            return Err(removed(selected).into());
        }
        Ok(true)
    }

    /// Returns a handle for the selected subscription. If none is selected, returns one for the
    /// outbox table and one for each of its subscriptions.
    pub(super) async fn queues(&self) -> Result<Vec<OutboxHandle>, Error> {
        // Events move from the table to the subscriptions. In this order, none is missed.
        let mut queues = vec![self.outbox.clone()];
        if !self.check_selected().await? {
            let subscriptions = self.each_subscription().await?;
            queues.extend(subscriptions.into_iter().map(|admin| admin.outbox));
        }
        Ok(queues)
    }

    /// Returns a handle that reads the rows of all subscriptions at once.
    pub(crate) fn across_subscriptions(&self) -> Self {
        self.with_scope(Scope::AcrossSubscriptions)
    }

    /// Like [`queues`](Self::queues), but with a single read-only store for all subscriptions.
    pub(super) async fn readers(&self) -> Result<Vec<Store>, Error> {
        let store = self.verified(Needs::STATUS).await?;
        let spans = !self.check_selected().await? && store.has_subscriptions().await?;
        let subscriptions = spans.then(|| store.across_subscriptions());
        let readers = Vec::from_iter([store].into_iter().chain(subscriptions));
        for reader in &readers {
            reader.require_queue(&[]).await?;
        }
        Ok(readers)
    }

    /// Like [`queues`](Self::queues), but omits the subscriptions without a selected event.
    pub(super) async fn queues_with(
        &self,
        selection: &FailedEventFilter,
    ) -> Result<Vec<OutboxHandle>, Error> {
        let mut queues = vec![self.outbox.clone()];
        for subscriptions in self.readers().await?.split_off(1) {
            for found in subscriptions.failed_subscriptions(selection).await? {
                queues.push(self.outbox.with_scope(Scope::Subscription(found)));
            }
        }
        Ok(queues)
    }

    /// Restricts `filter` to the handle's topics. One error lists the problems of the options, the
    /// filter and a listing's `limit`.
    pub(super) fn selection(
        &self,
        state: FailureState,
        filter: &DeadLetterFilter,
        limit: Option<u64>,
    ) -> Result<FailedEventFilter, ConfigError> {
        let mut topics = TopicFilter::default();
        let mut problems = Vec::new();
        let patterns = filter
            .topics
            .as_ref()
            .map(|given| parse_patterns("topics", given));
        match patterns.transpose() {
            Ok(patterns) => topics.included = patterns,
            Err(found) => problems = found,
        }
        let ids = filter.ids.as_ref().map_or(0, Vec::len);
        if ids > MAX_FILTER_IDS {
            problems.push(format!(
                "the filter has {ids} ids: at most {MAX_FILTER_IDS} are allowed"
            ));
        }
        problems.extend(limit.and_then(|it| check_range("`limit`", it, 1..=MAX_PAGE_SIZE)));
        Ok(FailedEventFilter {
            state,
            topics: vec![self.outbox.checked_topics(problems)?, topics],
            ids: filter.ids.clone(),
        })
    }
}

fn removed(selected: &SubscriptionRef) -> ConfigError {
    let problem = "it has been removed since this handle selected it";
    ConfigError::new(about_subscription(&selected.name, problem))
}

/// Sorts `page` by sequence and subscription, and keeps its first `limit` rows.
///
/// The next page starts after a sequence, so this one keeps all rows of its last event.
pub(super) fn limit_page<T>(
    page: &mut Vec<T>,
    limit: u64,
    key: impl Fn(&T) -> (i64, &Option<String>),
) {
    page.sort_by(|one, other| key(one).cmp(&key(other)));
    if let Some((last, _)) = page.get(limit.saturating_sub(1) as usize).map(&key) {
        page.retain(|row| key(row).0 <= last);
    }
}
