//! Lists and selects the subscriptions of an outbox.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;

use super::OutboxAdmin;
use crate::capture::Report;
use crate::check::deploys::Writers;
use crate::error::Error;
use crate::event::subscription::{Start, StoredSubscription, SubscriptionSet};
use crate::event::topics::quote_list;
use crate::relay::Scope;
use crate::store::check::survey::Survey;
use crate::store::row_security::READ_SUBSCRIPTIONS;

/// A stored subscription and its backlog, returned by [`OutboxAdmin::subscriptions`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubscriptionStatus {
    /// The subscription's name.
    pub name: String,
    /// The names that it had before it was [renamed](OutboxAdmin::rename_subscription).
    pub former_names: Vec<String>,
    /// The patterns of its topics.
    pub topics: Vec<String>,
    /// How it was started.
    pub start: Start,
    /// Whether it has got all its retained events or its whole backfill, and its scheduled events.
    pub is_started: bool,
    /// When it was stored.
    pub created_at: DateTimeUtc,
    /// When a relay last recorded that it serves the subscription. A running relay does so every
    /// 20 s.
    pub served_at: Option<DateTimeUtc>,
    /// Whether no relay has served the subscription for a minute.
    pub is_unserved: bool,
    /// The number of dispatched events that it has still to receive, excluding dead letters.
    pub pending: u64,
    /// The longest time that a pending event has been due. It is `None` if no event is pending.
    pub lag: Option<Duration>,
    /// The number of its dead letters.
    pub dead_lettered: u64,
}

impl OutboxAdmin {
    /// Returns the outbox's [subscriptions](crate::Subscription), ordered by name.
    ///
    /// The list is empty if their tables do not exist. The method reads every undelivered event of
    /// every subscription, so its cost grows with their backlogs.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid, and [`Error::Database`] if a query
    /// fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn subscriptions(&self) -> Result<Vec<SubscriptionStatus>, Error> {
        let (_stored, subscriptions) = self.read_subscriptions().await?;
        Ok(subscriptions)
    }

    /// Like [`subscriptions`](Self::subscriptions), but also returns them as they are stored.
    pub(super) async fn read_subscriptions(
        &self,
    ) -> Result<(SubscriptionSet, Vec<SubscriptionStatus>), Error> {
        let store = self.store()?;
        if !store.has_subscription_tables().await? {
            return Ok((SubscriptionSet::default(), Vec::new()));
        }
        let set = store.subscriptions().await?;
        let backlogs = store.subscription_backlogs().await?;
        store.require_rows(&READ_SUBSCRIPTIONS).await?;
        let status = |stored: &StoredSubscription| {
            let backlog = backlogs.get(&stored.id)?;
            Some(SubscriptionStatus {
                name: stored.name.to_string(),
                former_names: stored.former_names.clone(),
                topics: stored.patterns(),
                start: stored.start,
                is_started: stored.has_initial_events(),
                created_at: stored.created_at,
                served_at: backlog.served_at,
                is_unserved: backlog.is_unserved,
                pending: backlog.pending,
                lag: backlog.lag,
                dead_lettered: backlog.dead_lettered,
            })
        };
        let mut subscriptions = Vec::from_iter(set.list.iter().filter_map(status));
        subscriptions.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        Ok((set, subscriptions))
    }

    /// Returns a handle for one subscription. `name` can be a former name.
    ///
    /// Its [`status`](Self::status), [`show`](Self::show), [`dead_letters`](Self::dead_letters),
    /// [`retrying`](Self::retrying), [`retry_waiting`](Self::retry_waiting), [pauses](Self::pause)
    /// and [replays](Self::relay_to) apply to that subscription only. A pause of the whole outbox
    /// applies to every subscription.
    ///
    /// ```no_run
    /// # async fn example(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// use hare_seaorm::admin::OutboxAdmin;
    /// use hare_seaorm::relay::DeadLetterFilter;
    ///
    /// let mail = OutboxAdmin::new(db).subscription("mail").await?;
    /// mail.dead_letters().retry(&DeadLetterFilter::all()).await?;
    /// mail.pause("*").reason("the provider is down").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the subscription does not exist, and [`Error::Database`] if a
    /// query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn subscription(&self, name: &str) -> Result<Self, Error> {
        let stored = self.store()?.require_subscription(name).await?;
        Ok(self.with_scope(Scope::Subscription(stored.reference())))
    }

    /// Returns a handle for each subscription, ordered by name. It reads no backlog.
    pub(crate) async fn each_subscription(&self) -> Result<Vec<Self>, Error> {
        let store = self.store()?;
        if !store.has_subscription_tables().await? {
            return Ok(Vec::new());
        }
        let mut stored = store.subscriptions().await?.list;
        stored.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        let handle =
            |stored: &StoredSubscription| self.with_scope(Scope::Subscription(stored.reference()));
        Ok(stored.iter().map(handle).collect())
    }

    /// Returns the name of the subscription that this handle is
    /// [restricted to](Self::subscription).
    pub fn subscription_name(&self) -> Option<&str> {
        self.outbox.subscription_name()
    }

    /// Reports misspelled topics, an unfinished switch back, and the events that a relay has
    /// delivered without dispatching them. Those are a problem for a day, and then a warning,
    /// because they stay in the outbox after the fault has been fixed.
    pub(super) async fn check_subscriptions(&self, report: &mut Report) -> Result<(), Error> {
        const DAY: Duration = Duration::from_secs(24 * 60 * 60);
        let store = self.store()?;
        if !store.has_subscription_tables().await? {
            return Ok(());
        }
        // The report already has a warning about hidden subscriptions.
        let policies = store.policies().await?;
        if policies.require(&READ_SUBSCRIPTIONS).is_err() {
            return Ok(());
        }
        let set = store.subscriptions().await?;
        if let Err(error) = set.require_no_switch_back() {
            report.add_problem(error.problems.concat());
        }
        for warning in Writers::of(&self.table)
            .topic_warnings(Survey::Store(&store))
            .await?
        {
            report.add_warning(warning);
        }
        let topics = store.bypassed_topics(&set).await?;
        if !topics.is_empty() {
            report.add_problem(format!(
                "a relay that runs version 0.1.0 or cannot see `hare_subscription` is \
                 delivering and deleting events of {}, which no subscription receives: stop that \
                 relay, and run a backfill",
                quote_list(&topics)
            ));
        }
        let Some(bypassed) = store.bypassed_events(None).await? else {
            return Ok(());
        };
        let finding = format!(
            "{} events between the sequences {} and {} were delivered by a relay that runs \
             version 0.1.0 or cannot see `hare_subscription`, so no subscription received them: \
             stop that relay, and replay this range from the outbox to each consumer",
            bypassed.events, bypassed.first_sequence, bypassed.last_sequence
        );
        match store.bypassed_events(Some(DAY)).await? {
            Some(_) => report.add_problem(finding),
            None => report.add_warning(finding),
        }
        Ok(())
    }
}
