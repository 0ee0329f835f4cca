//! Gives new subscriptions and topics the events that have been dispatched, but are not due yet.
//!
//! The events are copied *before* the change is stored. A crash then leaves no subscription without
//! them, and no later event of their keys can be dispatched to it first. Relays ignore the
//! rows of a subscription that is never stored. A failed change leaves them until their events are
//! deleted, so a cancellation can report `TooLate` for longer.
//!
//! Relays keep dispatching meanwhile, so the recently dispatched events are copied again just
//! before the change, and once more after it. In case that last copy is lost, each running relay
//! repeats it when it notices the change, before it dispatches again. If the first copy found
//! events, it is also repeated after the change, because a failover before the change may have lost
//! them.
//!
//! Tested in `tests/it/subscriptions/earlier_reminders.rs`.

use std::ops::Range;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, QueryResult, Statement};

use super::discard::InFlight;
use super::registry::{new_id, with_ids};
use super::retained::{decode, first_statement, is_dispatched_since, retained_statement};
use super::retention::{is_dispatched_and_due_after, is_due_after};
use super::rows::{batch_size, lock_first_events, with_idle_timeout};
use crate::error::Error;
use crate::event::subscription::{
    NewSubscription, Start, StoredSubscription, SubscriptionRef, SubscriptionSet,
};
use crate::event::topics::{TopicFilter, TopicPattern, parse_patterns, quote_list};
use crate::logs::Chain;
use crate::store::run::{Store, sequence};
use crate::store::sql::clock::time_value;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, inline_number, sql, statement};

const DURING: &str = "copying scheduled events";

/// The most events that one statement scans. No index has the due times of published events.
const WINDOW: usize = 50_000;

/// Allows for the time between a dispatch's `published_at` and its commit.
const MARGIN: Duration = Duration::from_secs(10);

/// How often the copies after a change are attempted. After a failover, the first attempt can use
/// a connection to the old primary.
const MAX_ATTEMPTS: usize = 3;

/// The topics that a subscription gains. All topics of a new subscription count.
struct Gain {
    subscription: SubscriptionRef,
    topics: Vec<TopicPattern>,
}

impl Gain {
    /// Returns `None` if the subscription already had all `topics`.
    fn new(
        subscription: SubscriptionRef,
        before: Option<&StoredSubscription>,
        topics: &[String],
    ) -> Option<Self> {
        if before.is_some_and(|before| before.has_patterns(topics)) {
            return None;
        }
        let mut topics = parse_patterns("topics", topics).unwrap_or_default();
        topics.retain(|pattern| before.is_none_or(|before| !before.covers(pattern)));
        (!topics.is_empty()).then_some(Self {
            subscription,
            topics,
        })
    }

    fn matches(&self, topic: &str) -> bool {
        self.topics.iter().any(|pattern| pattern.matches(topic))
    }
}

impl Store {
    /// Like [`add_subscriptions`](Self::add_subscriptions), but also gives them their scheduled
    /// events. Returns the range of the ids that it has assigned.
    pub(crate) async fn create_subscriptions(
        &self,
        subscriptions: &[NewSubscription],
        idle_timeout: Duration,
    ) -> Result<Range<i64>, Error> {
        let first_id = new_id();
        let mut gains = Vec::new();
        for (id, new) in with_ids(subscriptions, first_id) {
            // The retained events include the scheduled ones.
            if new.start != Start::Retained {
                let name = new.name.as_str().into();
                gains.extend(Gain::new(SubscriptionRef { id, name }, None, &new.topics));
            }
        }
        let change = Box::pin(self.add_subscriptions(subscriptions, first_id));
        self.copy_around(&gains, idle_timeout, change).await?;
        // Another process may have stored a name first. The rows that were copied for it here would
        // make their events look pending to a cancellation.
        let set = self.subscriptions().await?;
        for (id, new) in with_ids(subscriptions, first_id) {
            if set.get(id).is_none() {
                let name = new.name.as_str().into();
                self.for_subscription(SubscriptionRef { id, name })
                    .discard_undelivered(&TopicFilter::default(), InFlight::Discard)
                    .await?;
            }
        }
        Ok(first_id..first_id + i64::try_from(subscriptions.len()).unwrap_or(0))
    }

    /// Runs `change`, which gives `stored` these `topics`, and adds the scheduled events of those
    /// that are new.
    ///
    /// # Cancel safety
    /// If cancelled, or if `change` fails, the subscription may have the events without their
    /// topics. Discarding them could undo the copy of a concurrent change.
    pub(crate) async fn with_scheduled_events(
        &self,
        stored: &StoredSubscription,
        topics: &[String],
        idle_timeout: Duration,
        change: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let gains = Vec::from_iter(Gain::new(stored.reference(), Some(stored), topics));
        self.copy_around(&gains, idle_timeout, change).await
    }

    /// Repeats the last copy for the subscriptions and topics that `set` has gained since `known`,
    /// which was still current at `confirmed_at`.
    pub(crate) async fn copy_recently_scheduled(
        &self,
        known: &SubscriptionSet,
        confirmed_at: DateTimeUtc,
        set: &SubscriptionSet,
        idle_timeout: Duration,
    ) -> Result<(), Error> {
        let mut gains = Vec::new();
        for stored in &set.list {
            let before = known.get(stored.id);
            if stored.is_claimable() && before.is_none_or(|old| old.topics != stored.topics) {
                gains.extend(Gain::new(stored.reference(), before, &stored.patterns()));
            }
        }
        if gains.is_empty() {
            return Ok(());
        }
        self.on_primary()
            .copy_scheduled(&gains, set.read_at, Some(confirmed_at), idle_timeout)
            .await
            .map(drop)
    }

    /// Runs `change` between the copies. They all include an event that becomes due meanwhile.
    async fn copy_around(
        &self,
        gains: &[Gain],
        idle_timeout: Duration,
        change: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        if gains.is_empty() {
            return change.await;
        }
        self.require_queue(&[]).await?;
        let now = self.current_time().await?;
        let primary = self.on_primary();
        let copy =
            |dispatched_since| primary.copy_scheduled(gains, now, dispatched_since, idle_timeout);
        let has_events = copy(None).await?;
        copy(Some(now)).await?;
        change.await?;
        let finish = || async {
            primary.wait_for_dispatches(now, idle_timeout).await?;
            copy(Some(now)).await?;
            if has_events {
                copy(None).await?;
            }
            Ok::<_, Error>(())
        };
        // A caller's retry would find the change stored, and copy nothing. Every error is retried,
        // because `is_retryable` is false for a lost connection or a rejected write.
        for _ in 1..MAX_ATTEMPTS {
            let Err(error) = finish().await else {
                return Ok(());
            };
            tracing::warn!(
                name: "hare.scheduled_copy_failed",
                outbox = self.outbox(), error = %Chain(&error),
                "failed to copy the scheduled events of new subscriptions or topics; retrying"
            );
        }
        finish().await.inspect_err(|error| {
            for gain in gains {
                tracing::error!(
                    name: "hare.scheduled_copy_incomplete",
                    outbox = self.outbox(), subscription = &*gain.subscription.name,
                    topics = quote_list(&gain.topics), error = %Chain(error),
                    "the subscription may lack scheduled events of these topics, and a retry does \
                     not copy them; if it needs them, call `catch_up_subscription` or run \
                     `hare-outbox subscriptions catch-up`, which also queues other retained events"
                );
            }
        })
    }

    /// Copies the dispatched events that are due after `due_after`, and returns whether a gain
    /// matches any. With `dispatched_since`, it reads only the end of the outbox. The store must be
    /// [on the primary](Self::on_primary).
    async fn copy_scheduled(
        &self,
        gains: &[Gain],
        due_after: DateTimeUtc,
        dispatched_since: Option<DateTimeUtc>,
        idle_timeout: Duration,
    ) -> Result<bool, Error> {
        let names = &self.names;
        let optional = |row: &QueryResult| row.try_get::<Option<i64>>("", "sequence");
        let condition = is_dispatched_and_due_after(names, &time(names, due_after));
        let mut after = i64::MIN;
        if let Some(since) = dispatched_since {
            let is_recent = is_dispatched_since(names, since - MARGIN);
            let both = sql!("{is_recent} AND {condition}", is_recent, condition);
            let statement = first_statement(names, &both);
            let Some(first) = self.one(DURING, statement, optional).await? else {
                return Ok(false);
            };
            after = first - 1;
        }
        let last = self.newest_sequence().await?;
        let mut has_events = false;
        while after < last {
            let statement = window_statement(names, after);
            let Some(end) = self.one(DURING, statement, optional).await? else {
                break;
            };
            while after < end {
                let statement = retained_statement(names, after, end, &condition);
                let events = self.all(DURING, statement, decode).await?;
                for gain in gains {
                    let mut sequences = Vec::new();
                    for (event, _) in &events {
                        sequences.extend(gain.matches(&event.topic).then_some(event.sequence));
                    }
                    has_events |= !sequences.is_empty();
                    self.add_missing(gain.subscription.id, &sequences, idle_timeout)
                        .await?;
                }
                after = match events.get(batch_size(names) - 1) {
                    Some((event, _)) => event.sequence,
                    None => end,
                };
            }
        }
        Ok(has_events)
    }

    /// Adds those of these events that the subscription lacks. It does not lock the others, so a
    /// repeated copy does not wait for cancellations.
    async fn add_missing(
        &self,
        subscription_id: i64,
        sequences: &[i64],
        idle_timeout: Duration,
    ) -> Result<(), Error> {
        if sequences.is_empty() {
            return Ok(());
        }
        let statement = missing_statement(&self.names, subscription_id, sequences);
        let missing = self.all(DURING, statement, sequence).await?;
        self.add_events(subscription_id, missing, idle_timeout)
            .await
    }

    /// Waits for the dispatches that have locked scheduled events, and may not know of a change.
    /// On SQLite, such a dispatch publishes nothing.
    async fn wait_for_dispatches(
        &self,
        due_after: DateTimeUtc,
        idle_timeout: Duration,
    ) -> Result<(), Error> {
        if self.backend() == DbBackend::Sqlite {
            return Ok(());
        }
        let statement = undispatched_statement(&self.names, due_after);
        let mut sequences = self.all(DURING, statement, sequence).await?;
        while !sequences.is_empty() {
            let names = self.names.clone();
            let mut page = sequences.clone();
            let locking = self.in_transaction(DURING, move |transaction| {
                let steps = async move {
                    lock_first_events(transaction, &names, &mut page, idle_timeout).await?;
                    Ok(page.len())
                };
                Box::pin(with_idle_timeout(transaction, idle_timeout, steps))
            });
            let locked = locking.await?;
            sequences.drain(..locked);
        }
        Ok(())
    }
}

fn time(names: &TableNames, time: DateTimeUtc) -> Fragment {
    Fragment::value(time_value(names.backend, Some(time)))
}

/// Builds the query for the last sequence of the [`WINDOW`] that follows `after`.
fn window_statement(names: &TableNames, after: i64) -> Statement {
    statement!(
        names,
        "SELECT MAX(w.sequence) AS sequence FROM (\
         \n  SELECT o.sequence FROM {outbox_table} AS o{by_primary} WHERE o.sequence > {after} ORDER BY o.sequence LIMIT {limit}\
         \n) AS w",
        after,
        limit = inline_number(WINDOW),
    )
}

/// Builds the query for those of these events that have no row in the subscription.
fn missing_statement(names: &TableNames, id: i64, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {outbox_table} AS o{by_primary} WHERE {is_listed}\
         \n  AND (SELECT 1 FROM {delivery_table} AS d{by_primary}\
         \n    WHERE d.sequence = o.sequence AND d.subscription_id = {id} AND d.id = o.id) IS NULL\
         \nORDER BY o.sequence",
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
        id,
    )
}

/// Builds the query for the scheduled events that a dispatch from the front may have locked. `+ 0`
/// rules out a scan of the primary key.
fn undispatched_statement(names: &TableNames, due_after: DateTimeUtc) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {outbox_table} AS o{no_primary}\
         \nWHERE o.published_at IS NULL AND o.dead_lettered_at IS NULL AND {is_due_later}\
         \nORDER BY o.sequence + 0 LIMIT {limit}",
        is_due_later = is_due_after(names, &time(names, due_after)),
        limit = inline_number(batch_size(names)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        window_statement(names, 0),
        missing_statement(names, 1, &[1, 3]),
        undispatched_statement(names, DateTimeUtc::UNIX_EPOCH),
    ]);
}
