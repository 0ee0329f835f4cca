//! Gives new subscriptions and topics the events that have been dispatched, but are not due yet.
//!
//! The statement that stores the change also stores a [`PendingCopy`]. Its process then runs the
//! copy, and any relay finishes it if that process dies. Until then, no relay claims the
//! subscription's events, and no cleanup deletes any.
//!
//! Invariant: the copy ends only if all its rows are stored, even if a failover loses commits. Each
//! page saves its position with a compare-and-set, and the end compares it too. Of two processes
//! that run the same copy, one therefore fails, and continues from the other's position.
//!
//! Tested in `tests/it/subscriptions/earlier_reminders.rs`.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::time::Duration;

use futures_util::future::BoxFuture;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use serde::{Deserialize, Serialize};

use super::registry::{new_id, new_revision, with_ids};
use super::retained::{Page, SavePosition, decode, retained_statement};
use super::retention::{is_dispatched_and_due_after, is_due_after};
use super::rows::{Candidate, batch_size, lock_first_events, with_idle_timeout};
use super::start::position_conflict;
use crate::error::{Error, is_missing_column};
use crate::event::subscription::{
    NewSubscription, Start, StoredSubscription, SubscriptionSet, about_subscription,
};
use crate::event::topics::{TopicPattern, parse_patterns, quote_list};
use crate::logs::Chain;
use crate::store::row_security::Table;
use crate::store::run::{Store, sequence};
use crate::store::sql::clock::time_value;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, inline_number, sql, statement};

const DURING: &str = "copying scheduled events";

/// The most events that one statement scans. No index has the due times of published events.
const WINDOW: usize = 50_000;

/// The stored form of `hare_subscription.pending_copy`, as JSON.
#[derive(Clone, Serialize, Deserialize)]
struct PendingCopy {
    /// The patterns that the subscription has gained.
    topics: Vec<String>,
    /// The time of the change, in microseconds since the Unix epoch.
    due_after_us: i64,
    /// The last sequence that has been copied.
    position: Option<i64>,
    /// Whether the role that made the change could see every event. A role that row-level security
    /// restricts must then not run the copy, because it would miss some.
    needs_all_rows: bool,
}

impl PendingCopy {
    fn text(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

/// The topics that the subscription `name` gains. All topics of a new subscription count.
struct Gain<'a> {
    name: &'a str,
    topics: Vec<String>,
}

/// A copy that this process runs.
struct Job<'a> {
    subscription: &'a StoredSubscription,
    copy: PendingCopy,
    topics: Vec<TopicPattern>,
    /// The current value of `pending_copy`, or `None` if the table lacks that column.
    saved: Option<String>,
}

impl<'a> Job<'a> {
    fn new(subscription: &'a StoredSubscription, copy: PendingCopy) -> Self {
        Self {
            topics: parse_patterns("topics", &copy.topics).unwrap_or_default(),
            saved: subscription.pending_copy.clone(),
            subscription,
            copy,
        }
    }

    /// Returns `None` if the subscription has no pending copy.
    fn stored(subscription: &'a StoredSubscription) -> Option<Result<Self, Error>> {
        let copy = serde_json::from_str(subscription.pending_copy.as_ref()?).map_err(|_| {
            let problem = "its `pending_copy` in `hare_subscription` is invalid: correct the row";
            let problem = about_subscription(&subscription.name, problem);
            Error::database(DURING, DbErr::Type(problem))
        });
        Some(copy.map(|copy| Self::new(subscription, copy)))
    }

    /// An earlier version can remove a topic while its copy is pending.
    fn needs(&self, event: &Candidate) -> bool {
        self.copy.position < Some(event.sequence)
            && self.topics.iter().any(|it| it.matches(&event.topic))
            && self.subscription.matches(&event.topic)
    }
}

/// Returns those of `topics` that the subscription `before` lacks.
fn gained_topics(before: &StoredSubscription, topics: &[String]) -> Vec<String> {
    if before.has_patterns(topics) {
        return Vec::new();
    }
    let topics = parse_patterns("topics", topics).unwrap_or_default();
    let gained = topics.iter().filter(|pattern| !before.covers(pattern));
    gained.map(ToString::to_string).collect()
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
        let mut gains = HashMap::new();
        for (id, new) in with_ids(subscriptions, first_id) {
            // The retained events include the scheduled ones.
            if new.start != Start::Retained {
                let (name, topics) = (new.name.as_str(), new.topics.clone());
                gains.insert(id, Gain { name, topics });
            }
        }
        let change = |copies| -> BoxFuture<'_, _> {
            Box::pin(async move {
                self.add_subscriptions(subscriptions, first_id, &copies)
                    .await
            })
        };
        self.change_and_copy(gains, idle_timeout, change).await?;
        Ok(first_id..first_id + i64::try_from(subscriptions.len()).unwrap_or(0))
    }

    /// Runs `change`, and adds the scheduled events of the topics that are new. `change` must give
    /// `stored` these `topics` and the pending copy in its argument. `stored` must have none yet.
    ///
    /// # Cancel safety
    /// If cancelled after the change, a relay finishes the copy.
    pub(crate) async fn with_scheduled_events<'a>(
        &self,
        stored: &StoredSubscription,
        topics: &[String],
        idle_timeout: Duration,
        change: impl FnOnce(Option<String>) -> BoxFuture<'a, Result<(), Error>>,
    ) -> Result<(), Error> {
        let gain = Gain {
            name: &stored.name,
            topics: gained_topics(stored, topics),
        };
        let gains = HashMap::from_iter((!gain.topics.is_empty()).then_some((stored.id, gain)));
        let change = |copies: HashMap<_, _>| change(copies.into_values().next());
        self.change_and_copy(gains, idle_timeout, change).await
    }

    /// Runs `change` with the pending copies for the topics that each subscription `gains`, by id.
    /// It then runs those copies.
    async fn change_and_copy<'a>(
        &self,
        gains: HashMap<i64, Gain<'_>>,
        idle_timeout: Duration,
        change: impl FnOnce(HashMap<i64, String>) -> BoxFuture<'a, Result<(), Error>>,
    ) -> Result<(), Error> {
        if gains.is_empty() {
            return change(HashMap::new()).await;
        }
        self.require_queue(&[]).await?;
        let due_after_us = self.current_time().await?.timestamp_micros();
        let needs_all_rows = self
            .policies()
            .await?
            .require_all_rows(Table::Outbox)
            .is_ok();
        let copy_of = |gain: &Gain<'_>| PendingCopy {
            topics: gain.topics.clone(),
            due_after_us,
            position: None,
            needs_all_rows,
        };
        let copies = HashMap::from_iter(gains.iter().map(|(id, it)| (*id, copy_of(it))));
        if !self.can_store_copies().await? {
            change(HashMap::new()).await?;
            return self.copy_unstored(&gains, copies, idle_timeout).await;
        }
        let texts = copies.iter().map(|(id, copy)| (*id, copy.text()));
        change(texts.collect()).await?;
        let is_own = |stored: &StoredSubscription| copies.contains_key(&stored.id);
        self.finish_copies(&is_own, idle_timeout).await.map(drop)
    }

    /// Returns whether `hare_subscription` has the column `pending_copy`, and warns if it has not.
    async fn can_store_copies(&self) -> Result<bool, Error> {
        match self.rows(DURING, column_statement(&self.names)).await {
            Err(Error::Database { source, .. }) if is_missing_column(&source) => {
                tracing::warn!(
                    name: "hare.subscription_table_outdated",
                    outbox = self.outbox(),
                    "`hare_subscription` cannot record that a new subscription or topic needs the \
                     scheduled events, so it may get them out of order, or not at all if this \
                     process dies now: run the application's `Migrator`, or a migration that calls \
                     `OutboxTable::add_pending_copy`"
                );
                Ok(false)
            }
            result => result.map(|_| true),
        }
    }

    /// Runs copies that no other process can finish, and reports a failure.
    async fn copy_unstored(
        &self,
        gains: &HashMap<i64, Gain<'_>>,
        copies: HashMap<i64, PendingCopy>,
        idle_timeout: Duration,
    ) -> Result<(), Error> {
        let primary = self.on_primary();
        let copying = async {
            let set = primary.subscriptions().await?;
            let job =
                |(id, copy): (&i64, &PendingCopy)| Some(Job::new(set.get(*id)?, copy.clone()));
            let mut jobs = Vec::from_iter(copies.iter().filter_map(job));
            primary.run_jobs(&mut jobs, idle_timeout).await
        };
        copying.await.inspect_err(|error| {
            for (id, copy) in &copies {
                tracing::error!(
                    name: "hare.scheduled_copy_incomplete",
                    outbox = self.outbox(), subscription = gains[id].name,
                    topics = quote_list(&copy.topics), error = %Chain(error),
                    "the subscription may lack scheduled events of these topics, and a retry does \
                     not copy them; if it needs them, call `catch_up_subscription` or run \
                     `hare-outbox subscriptions catch-up`, which also queues other retained events"
                );
            }
        })
    }

    /// Finishes the pending copies of the wanted subscriptions, and returns all subscriptions. A
    /// copy that fails does not stop those of other changes.
    ///
    /// # Cancel safety
    /// If cancelled, another call continues after the last stored page.
    pub(crate) async fn finish_copies(
        &self,
        is_wanted: &(dyn Fn(&StoredSubscription) -> bool + Sync),
        idle_timeout: Duration,
    ) -> Result<SubscriptionSet, Error> {
        let mut set = self.subscriptions().await?;
        let (mut failed, mut first_error) = (HashSet::new(), None);
        loop {
            let mut jobs = Vec::new();
            for stored in set.list.iter().filter(|stored| is_wanted(stored)) {
                match Job::stored(stored) {
                    Some(Ok(job)) if !failed.contains(&stored.id) => jobs.push(job),
                    Some(Err(error)) => first_error = first_error.or(Some(error)),
                    _ => {}
                }
            }
            let Some(due_after_us) = jobs.first().map(|job| job.copy.due_after_us) else {
                return first_error.map_or(Ok(set), Err);
            };
            // The copies of one change share a scan.
            jobs.retain(|job| job.copy.due_after_us == due_after_us);
            let copied = self.on_primary().run_jobs(&mut jobs, idle_timeout).await;
            let current = self.subscriptions().await?;
            let is_unchanged = |job: &Job<'_>| {
                let stored = current.get(job.subscription.id);
                stored.is_some_and(|stored| stored.pending_copy == job.subscription.pending_copy)
            };
            // After any progress, even that of another process, the copies are tried again.
            if jobs.iter().all(is_unchanged) {
                failed.extend(jobs.iter().map(|job| job.subscription.id));
                first_error
                    .get_or_insert(copied.err().unwrap_or_else(|| position_conflict(DURING)));
            }
            set = current;
        }
    }

    /// Runs and ends `jobs`, which must be of one change. The store must be
    /// [on the primary](Self::on_primary).
    async fn run_jobs(&self, jobs: &mut [Job<'_>], idle_timeout: Duration) -> Result<(), Error> {
        let names = &self.names;
        let Some(earliest) = jobs
            .iter()
            .map(|job| &job.copy)
            .min_by_key(|it| it.position)
        else {
            return Ok(());
        };
        let mut after = earliest.position.unwrap_or(i64::MIN);
        let due_after =
            DateTimeUtc::from_timestamp_micros(earliest.due_after_us).unwrap_or_default();
        self.require_queue(&[]).await?;
        if earliest.needs_all_rows {
            self.policies().await?.require_all_rows(Table::Outbox)?;
        }
        self.wait_for_dispatches(due_after, idle_timeout).await?;
        let optional = |row: &QueryResult| row.try_get::<Option<i64>>("", "sequence");
        let condition = is_dispatched_and_due_after(names, &time(names, due_after));
        let last = self.newest_sequence().await?;
        while after < last {
            let statement = window_statement(names, after);
            let Some(end) = self.one(DURING, statement, optional).await? else {
                break;
            };
            while after < end {
                let statement = retained_statement(names, after, end, &condition);
                let events = self.all(DURING, statement, decode).await?;
                for job in &mut *jobs {
                    self.add_needed(job, &events, idle_timeout).await?;
                }
                after = match events.get(batch_size(names) - 1) {
                    Some((event, _)) => event.sequence,
                    None => end,
                };
            }
        }
        for job in jobs {
            if let Some(saved) = &job.saved {
                let statement = save_statement(names, job.subscription.id, saved, None);
                self.execute(DURING, statement).await?;
            }
        }
        Ok(())
    }

    /// Adds those of `events` that the job needs, and saves its position.
    async fn add_needed(
        &self,
        job: &mut Job<'_>,
        events: &[(Candidate, bool)],
        idle_timeout: Duration,
    ) -> Result<(), Error> {
        let subscription_id = job.subscription.id;
        loop {
            let needed = events.iter().filter(|(event, _)| job.needs(event));
            let sequences = Vec::from_iter(needed.map(|(event, _)| event.sequence));
            let Some(&end) = sequences.last() else {
                return Ok(());
            };
            let mut copy = job.copy.clone();
            let save = job.saved.clone().map(|from| -> SavePosition {
                Box::new(move |names, end| {
                    copy.position = Some(end);
                    save_statement(names, subscription_id, &from, Some(copy.text()))
                })
            });
            let page = Page {
                subscription_id,
                sequences,
                end,
                save,
                idle_timeout,
            };
            job.copy.position = Some(self.store_page(page).await?);
            job.saved = job.saved.as_ref().map(|_| job.copy.text());
        }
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

/// Builds the `UPDATE` that replaces the pending copy `from`. Ending it changes the revision, so
/// that relays claim the subscription's events again.
fn save_statement(names: &TableNames, id: i64, from: &str, to: Option<String>) -> Statement {
    let revision = match to {
        Some(_) => Fragment::default(),
        None => sql!(", revision = {revision}", revision = new_revision()),
    };
    statement!(
        names,
        "UPDATE {subscription_table} SET pending_copy = {to}{revision}\
         \nWHERE id = {id} AND pending_copy = {from}",
        to,
        revision,
        id,
        from,
    )
}

/// Builds a query that fails if `hare_subscription` lacks the column `pending_copy`.
fn column_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT s.pending_copy FROM {subscription_table} AS s WHERE 1 = 0"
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
        save_statement(names, 1, "{}", None),
        column_statement(names),
        undispatched_statement(names, DateTimeUtc::UNIX_EPOCH),
    ]);
}
