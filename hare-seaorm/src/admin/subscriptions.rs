//! Lists and selects the subscriptions of an outbox.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::OutboxAdmin;
use crate::capture::Report;
use crate::check::deploys::Writers;
use crate::error::Error;
use crate::event::disabling::{Disabled, RecentError};
use crate::event::serialize;
use crate::event::subscription::{Start, StoredSubscription, SubscriptionSet};
use crate::logs::redaction::redact;
use crate::relay::Scope;
use crate::store::Store;
use crate::store::check::survey::Survey;
use crate::store::row_security::READ_SUBSCRIPTIONS;
use crate::store::verify::Needs;
use crate::text::format_time;

/// A stored subscription and its backlog, returned by [`OutboxAdmin::subscriptions`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct SubscriptionStatus {
    /// The subscription's name.
    pub name: String,
    /// The names that it had before it was [renamed](OutboxAdmin::rename_subscription).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub former_names: Vec<String>,
    /// Whether relays serve it.
    pub state: SubscriptionState,
    /// The patterns of its topics.
    pub topics: Vec<String>,
    /// How it was started. It is [`Start::Backfill`] once a backfill has been requested.
    #[serde(rename = "start_at")]
    pub start: Start,
    /// Whether it has got all its retained, missed and scheduled events, and its whole backfill.
    #[serde(skip)]
    pub is_started: bool,
    /// When it was stored.
    #[serde(serialize_with = "serialize::time")]
    pub created_at: DateTimeUtc,
    /// When a relay last recorded that it serves the subscription. A running relay does so every
    /// 20 s.
    #[serde(serialize_with = "serialize::optional_time")]
    pub served_at: Option<DateTimeUtc>,
    /// Whether the subscription is enabled, and no relay has served it for a minute.
    #[serde(skip)]
    pub is_unserved: bool,
    /// The number of dispatched events that it has still to receive, excluding dead letters.
    pub pending: u64,
    /// The longest time that a pending event has been due. It is `None` if no event is pending.
    #[serde(rename = "lag_seconds", serialize_with = "serialize::seconds")]
    pub lag: Option<Duration>,
    /// The number of its dead letters.
    pub dead_lettered: u64,
    /// When and why it was [disabled](crate::Subscription::disable_after), if it is.
    pub disabled: Option<Disabled>,
    /// When it last delivered an event, which can be up to a minute out of date. Relays record this
    /// only for a subscription with `disable_after`.
    #[serde(serialize_with = "serialize::optional_time")]
    pub last_success_at: Option<DateTimeUtc>,
    /// Up to five distinct errors since that success or since it was enabled, newest first. Relays
    /// record these only for a subscription with `disable_after`.
    #[serde(serialize_with = "serialize_errors")]
    pub last_errors: Vec<RecentError>,
}

/// Returns the printed form of `errors`. Their own `Serialize` gives the stored form.
pub(super) fn printed_errors(errors: &[RecentError]) -> Value {
    let print = |it: &RecentError| {
        let (failed_at, error) = (format_time(it.failed_at), redact(&it.error));
        json!({"failed_at": failed_at, "error": error})
    };
    errors.iter().map(print).collect()
}

fn serialize_errors<S: Serializer>(errors: &[RecentError], to: S) -> Result<S::Ok, S::Error> {
    printed_errors(errors).serialize(to)
}

/// Whether relays serve a subscription. The first variant that applies is its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(into = "&'static str")]
#[non_exhaustive]
pub enum SubscriptionState {
    /// It has been [disabled](crate::Subscription::disable_after).
    Disabled,
    /// No relay has served it for a minute.
    Unserved,
    /// No relay has served it yet.
    New,
    /// It is still to get its retained, missed or scheduled events, or its backfill.
    Starting,
    /// A relay serves it.
    Served,
}

/// Returns the name in lower case, such as `served`.
impl From<SubscriptionState> for &'static str {
    fn from(state: SubscriptionState) -> Self {
        match state {
            SubscriptionState::Disabled => "disabled",
            SubscriptionState::Unserved => "unserved",
            SubscriptionState::New => "new",
            SubscriptionState::Starting => "starting",
            SubscriptionState::Served => "served",
        }
    }
}

impl OutboxAdmin {
    /// Returns the outbox's [subscriptions](crate::Subscription), ordered by name.
    ///
    /// The method reads every undelivered event of every subscription, so its cost grows with their
    /// backlogs.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid, and [`Error::Database`] if a query
    /// fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn subscriptions(&self) -> Result<Vec<SubscriptionStatus>, Error> {
        let (_stored, subscriptions) = self.read_subscriptions(None).await?;
        Ok(subscriptions)
    }

    /// Like [`subscriptions`](Self::subscriptions), but also returns all of them as they are
    /// stored. With the id `only`, it measures just that subscription.
    pub(super) async fn read_subscriptions(
        &self,
        only: Option<i64>,
    ) -> Result<(SubscriptionSet, Vec<SubscriptionStatus>), Error> {
        let store = self.verified(Needs::STATUS).await?.for_outbox();
        let set = store.subscriptions().await?;
        let backlogs = store.backlogs_of(only).await?;
        store.require_rows(&READ_SUBSCRIPTIONS).await?;
        let status = |stored: &StoredSubscription| {
            let backlog = backlogs.get(&stored.id)?;
            let state = if stored.disabled.is_some() {
                SubscriptionState::Disabled
            } else if backlog.is_unserved {
                SubscriptionState::Unserved
            } else if backlog.served_at.is_none() {
                SubscriptionState::New
            } else if !stored.has_initial_events() {
                SubscriptionState::Starting
            } else {
                SubscriptionState::Served
            };
            Some(SubscriptionStatus {
                state,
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
                disabled: stored.disabled,
                last_success_at: stored.recent.last_success_at,
                last_errors: stored.recent.errors.clone(),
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
    /// applies to every subscription. Once the subscription has been removed, all but replays
    /// return [`Error::Config`].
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
        let store = self.verified(Needs::STATUS).await?;
        let stored = store.require_subscription(name).await?;
        Ok(self.with_scope(Scope::Subscription(stored.reference())))
    }

    /// Returns a handle for each subscription, ordered by name. It reads no backlog.
    pub(crate) async fn each_subscription(&self) -> Result<Vec<Self>, Error> {
        let store = self.verified(Needs::STATUS).await?;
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

    /// Reports the tables and privileges that a relay lacks, misspelled topics, and an unfinished
    /// switch back.
    pub(super) async fn check_relay(&self, report: &mut Report) -> Result<(), Error> {
        let store = self.store()?;
        if !has_needs(&store, Needs::RELAY, report).await? {
            return Ok(());
        }
        // The report already has a warning about hidden subscriptions.
        let policies = store.policies().await?;
        if policies.require(&READ_SUBSCRIPTIONS).is_err() {
            return Ok(());
        }
        let set = store.subscriptions().await?;
        if !set.list.is_empty() && !has_needs(&store, Needs::SUBSCRIPTIONS, report).await? {
            return Ok(());
        }
        if let Err(error) = set.require_no_switch_back() {
            report.add_problem(error.problems.concat());
        }
        let writers = Writers::of(&self.table);
        for warning in writers.topic_warnings(Survey::Store(&store)).await? {
            report.add_warning(warning);
        }
        Ok(())
    }
}

/// Verifies `needs`, and adds the problems to `report`. Returns true if there is none.
async fn has_needs(store: &Store, needs: Needs, report: &mut Report) -> Result<bool, Error> {
    match store.verify(needs).await {
        Err(Error::Config(error)) => {
            for problem in error.problems {
                report.add_problem(problem);
            }
            Ok(false)
        }
        result => result.map(|()| true),
    }
}
