//! The state of all subscriptions of an outbox.
//!
//! No query is repeated for every subscription. The cost grows with the backlogs, which are
//! counted in full.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use sea_orm::{EnumIter, Iterable};

use super::stats::{MAX_OUTAGES, OVERDUE_AFTER, load_outages};
use crate::admin::OutboxAdmin;
use crate::error::Error;
use crate::event::Backlog;
use crate::event::outage::Outage;
use crate::event::subscription::StoredSubscription;
use crate::event::topics::{TopicFilter, stored_patterns};
use crate::store::check::survey::Survey;
use crate::store::subscriptions::SubscriptionBacklog;
use crate::store::subscriptions::summary::SubscriptionFailures;

/// A state of a subscription that an operator should know about. The most urgent come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, EnumIter)]
pub(super) enum Condition {
    /// No relay has served it for a minute.
    Unserved,
    /// The last attempt to copy its retained events or to run its backfill failed.
    StartFailed,
    /// The last send of a pending event found the receiver unavailable.
    Unavailable,
    DeadLetters,
    /// One of its events, or an undispatched one, has been due for [`OVERDUE_AFTER`].
    Lagging,
    /// A pending event has had a failed attempt or a deferral.
    Retrying,
    /// Some or all of its topics are paused, for it or for the whole outbox.
    Paused,
    /// It is still to get its retained events, its missed events or its backfill.
    Starting,
    /// A relay has disabled it, so it gets no events.
    Disabled,
}

/// One subscription and its backlog.
#[derive(Debug)]
pub(super) struct SubscriptionState {
    pub(super) stored: StoredSubscription,
    pub(super) backlog: SubscriptionBacklog,
    failures: SubscriptionFailures,
    is_paused: bool,
    /// Whether it has a pause of its own, instead of only one of the whole outbox.
    has_own_pause: bool,
    /// Its outages. They are loaded only for the first [`MAX_OUTAGES`] unavailable subscriptions.
    pub(super) outages: Vec<Outage>,
}

impl SubscriptionState {
    pub(super) fn name(&self) -> &str {
        &self.stored.name
    }

    pub(super) fn has(&self, condition: Condition) -> bool {
        match condition {
            Condition::Unserved => self.backlog.is_unserved,
            Condition::StartFailed => self.failures.has_start_failed,
            Condition::Unavailable => self.failures.is_unavailable,
            Condition::DeadLetters => self.backlog.dead_lettered > 0,
            Condition::Lagging => self.backlog.lag.is_some_and(|lag| lag >= OVERDUE_AFTER),
            Condition::Retrying => self.failures.is_retrying,
            Condition::Paused => self.is_paused,
            Condition::Disabled => self.stored.disabled.is_some(),
            Condition::Starting if self.stored.disabled.is_some() => false,
            Condition::Starting => {
                !self.stored.has_initial_events() && !self.failures.has_start_failed
            }
        }
    }

    /// Returns whether it has `condition`, and that is not the effect of another problem.
    /// `is_lag_explained` says whether pauses or the wait for a dispatch cause all of its lag.
    pub(super) fn needs_alert(
        &self,
        condition: Condition,
        is_lag_explained: impl Fn() -> bool,
    ) -> bool {
        let is_cause = |it| !matches!(it, Condition::Lagging | Condition::Paused) && self.has(it);
        self.has(condition)
            && match condition {
                Condition::Lagging => !Condition::iter().any(is_cause) && !is_lag_explained(),
                Condition::Retrying => !self.has(Condition::Unavailable),
                Condition::Paused => self.has_own_pause,
                _ => true,
            }
    }

    /// Returns the sort key: its conditions, then the most dead letters. The lag is left out,
    /// because it would reorder the rows at each refresh.
    fn urgency(&self) -> Reverse<(Vec<bool>, u64)> {
        let conditions = Condition::iter().map(|condition| self.has(condition));
        Reverse((conditions.collect(), self.backlog.dead_lettered))
    }
}

#[derive(Debug)]
pub(super) struct SubscriptionStats {
    /// The most urgent first, and otherwise ordered by name.
    pub(super) subscriptions: Vec<SubscriptionState>,
    /// The outbox's events that have not been dispatched.
    pub(super) undispatched: Backlog,
    /// The topics of recent events that no subscription has, with their numbers of events.
    pub(super) unsubscribed_topics: BTreeMap<String, u64>,
}

impl SubscriptionStats {
    /// Queries the subscriptions of the outbox of `admin`.
    pub(super) async fn load(admin: &OutboxAdmin) -> Result<Self, Error> {
        let store = admin.store()?.for_outbox();
        let set = store.subscriptions().await?;
        let summaries = store.subscription_summaries().await?;
        let pauses = admin.across_subscriptions().stored_pauses().await?;
        let of_outbox = pauses.iter().filter(|pause| pause.subscription.is_none());
        let paused_topics =
            stored_patterns(&Vec::from_iter(of_outbox.map(|pause| pause.topic.clone())));
        let paused = BTreeSet::from_iter(pauses.into_iter().filter_map(|pause| pause.subscription));
        let undispatched = store.backlog(&TopicFilter::default()).await?;
        let unsubscribed_topics = Survey::Store(&store).unsubscribed_topics(&set).await?;
        let mut subscriptions = Vec::from_iter(set.list.into_iter().filter_map(|stored| {
            // A subscription that was removed between the queries has no backlog.
            let summary = summaries.get(&stored.id)?;
            let mut backlog = summary.backlog;
            backlog.include_dispatch_lag(undispatched.oldest_pending_age);
            Some(SubscriptionState {
                backlog,
                failures: summary.failures,
                is_paused: paused.contains(&*stored.name)
                    || stored.topic_filter().overlaps(&paused_topics),
                has_own_pause: paused.contains(&*stored.name),
                outages: Vec::new(),
                stored,
            })
        }));
        subscriptions.sort_by_cached_key(|state| (state.urgency(), state.stored.name.clone()));
        let mut inspected = 0;
        for state in &mut subscriptions {
            if inspected < MAX_OUTAGES && state.has(Condition::Unavailable) {
                inspected += 1;
                let queue = store.for_subscription(state.stored.reference());
                state.outages = load_outages(&queue).await?;
            }
        }
        Ok(Self {
            subscriptions,
            undispatched,
            unsubscribed_topics,
        })
    }

    pub(super) fn get(&self, id: i64) -> Option<&SubscriptionState> {
        let mut subscriptions = self.subscriptions.iter();
        subscriptions.find(|state| state.stored.id == id)
    }

    /// Returns the subscriptions that are in `condition`, most urgent first.
    pub(super) fn with(&self, condition: Condition) -> Vec<&SubscriptionState> {
        let subscriptions = self.subscriptions.iter();
        subscriptions.filter(|state| state.has(condition)).collect()
    }

    /// Adds up the backlogs of the outbox and all subscriptions. The age is the highest one.
    pub(super) fn total(&self) -> Backlog {
        let mut total = self.undispatched;
        for SubscriptionState { backlog, .. } in &self.subscriptions {
            total.pending += backlog.pending;
            total.dead_lettered += backlog.dead_lettered;
            total.oldest_pending_age = total.oldest_pending_age.max(backlog.lag);
        }
        total
    }
}
