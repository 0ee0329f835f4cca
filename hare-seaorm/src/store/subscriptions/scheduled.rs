//! Gives new subscriptions and topics the events that have been dispatched, but are not due yet.
//!
//! The statement that stores the change also stores a [`PendingCopy`]. Any relay then runs the
//! copy, and so does the process that made the change, unless that was in the application's
//! transaction. Until the copy ends, no relay claims the subscription's events, and no cleanup
//! deletes an event that has a due time.
//!
//! Invariant: the copy ends only if all its rows are stored, even if a failover loses commits. Each
//! page saves its position with a compare-and-set, and the end compares it too. Of two processes
//! that run the same copy, one therefore fails, and continues from the other's position.
//!
//! Tested in `tests/subscriptions/earlier_reminders.rs`.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::time::Duration;

use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, Statement};
use serde::{Deserialize, Serialize};

use super::discard::InFlight;
use super::due_later::{DURING, ScheduledEvents, time, topic_and_sequence};
use super::registry::{insert_statement, new_id, new_revision, topics_statement, with_ids};
use super::retained::{LOCK_DELAY, Page, SavePosition, decode, events_statement};
use super::retention::{is_dispatched_and_due_after, is_due_after};
use super::rows::{batch_size, lock_first_events};
use super::start::position_conflict;
use crate::error::Error;
use crate::event::backfills::Backfills;
use crate::event::subscription::{
    NewSubscription, Start, StoredSubscription, SubscriptionSet, about_subscription,
};
use crate::event::topics::{TopicPattern, coverage, stored_patterns};
use crate::store::row_security::Table;
use crate::store::run::Store;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, inline_number, sql, statement};

/// The stored form of `hare_subscription.pending_copy`, as JSON.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct PendingCopy {
    /// The patterns that the subscription has gained.
    topics: Vec<String>,
    /// The time of the change, in microseconds since the Unix epoch.
    due_after_us: i64,
    /// The last sequence that has been copied.
    position: Option<i64>,
    /// Whether the role that runs the copy after its change can see every event. A role that
    /// row-level security restricts must then not take over, because it would miss some.
    needs_all_rows: bool,
}

impl PendingCopy {
    pub(super) fn new(topics: &[String], now: DateTimeUtc, needs_all_rows: bool) -> Self {
        Self {
            topics: topics.to_vec(),
            due_after_us: now.timestamp_micros(),
            position: None,
            needs_all_rows,
        }
    }

    /// Adds the copy that is pending for `stored`, which then starts again.
    pub(super) fn including(mut self, stored: &StoredSubscription) -> Result<Self, Error> {
        if let Some(Job { copy, .. }) = Job::stored(stored).transpose()? {
            self.topics = self
                .topics
                .into_iter()
                .chain(copy.topics)
                .unique()
                .collect();
            // The text must change, or a relay that is running the earlier copy would end this one.
            self.due_after_us = copy.due_after_us - 1;
            self.needs_all_rows |= copy.needs_all_rows;
        }
        Ok(self)
    }

    fn due_after(&self) -> DateTimeUtc {
        DateTimeUtc::from_timestamp_micros(self.due_after_us).unwrap_or_default()
    }

    pub(super) fn text(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

/// A copy that this process runs.
struct Job<'a> {
    subscription: &'a StoredSubscription,
    copy: PendingCopy,
    topics: Vec<TopicPattern>,
    /// The current value of `pending_copy`.
    saved: String,
}

impl<'a> Job<'a> {
    /// Returns `None` if the subscription has no pending copy.
    fn stored(subscription: &'a StoredSubscription) -> Option<Result<Self, Error>> {
        let saved = subscription.pending_copy.clone()?;
        let copy = serde_json::from_str::<PendingCopy>(&saved).map_err(|_| {
            let problem = "its `pending_copy` in `hare_subscription` is invalid: correct the row";
            let problem = about_subscription(&subscription.name, problem);
            Error::database(DURING, DbErr::Type(problem))
        });
        Some(copy.map(|copy| Self {
            topics: stored_patterns(&copy.topics),
            subscription,
            copy,
            saved,
        }))
    }

    /// A topic can be removed while its copy is pending.
    fn has_topic(&self, topic: &str) -> bool {
        self.topics.iter().any(|it| it.matches(topic)) && self.subscription.wants(topic)
    }
}

/// Returns those of `topics` that the subscription `before` lacks.
pub(super) fn gained_topics(before: &StoredSubscription, topics: &[String]) -> Vec<String> {
    if before.has_patterns(topics) {
        return Vec::new();
    }
    let (topics, had) = (stored_patterns(topics), coverage(&before.topics));
    let gained = topics.iter().filter(|pattern| !had(pattern));
    gained.map(ToString::to_string).collect()
}

impl Store {
    /// Stores those of `subscriptions` whose names are not in use, and gives them their scheduled
    /// events. Returns the range of the ids that it has assigned with [`with_ids`].
    ///
    /// One statement stores them all, so that no event is dispatched to only some of them. The list
    /// must not be empty.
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
                gains.insert(id, new.topics.clone());
            }
        }
        let insert = |copies: HashMap<i64, String>| {
            insert_statement(&self.names, subscriptions, first_id, &copies)
        };
        self.change_and_copy("creating subscriptions", gains, idle_timeout, insert)
            .await?;
        Ok(first_id..first_id + i64::try_from(subscriptions.len()).unwrap_or(0))
    }

    /// Gives `stored` these `topics` and `backfills`, and adds the scheduled events of new topics.
    /// Nothing changes if `stored` has changed since it was read. To gain topics, it must have no
    /// pending copy.
    ///
    /// # Cancel safety
    /// If cancelled after the change, a relay finishes the copy.
    pub(crate) async fn add_topics(
        &self,
        stored: &StoredSubscription,
        topics: &[String],
        backfills: &Backfills,
        idle_timeout: Duration,
    ) -> Result<(), Error> {
        let gained = gained_topics(stored, topics);
        let gains = HashMap::from_iter((!gained.is_empty()).then_some((stored.id, gained)));
        let update = |copies: HashMap<i64, String>| {
            let copy = copies.into_values().next();
            let (id, revision) = (stored.id, stored.revision);
            topics_statement(
                &self.names,
                id,
                revision,
                topics,
                copy,
                Some(backfills),
                false,
            )
        };
        self.change_and_copy("changing a subscription", gains, idle_timeout, update)
            .await
    }

    /// Runs `change` with the pending copies for the topics that each subscription `gains`, by id.
    /// It then runs those copies.
    async fn change_and_copy(
        &self,
        during: &'static str,
        gains: HashMap<i64, Vec<String>>,
        idle_timeout: Duration,
        change: impl FnOnce(HashMap<i64, String>) -> Statement,
    ) -> Result<(), Error> {
        if gains.is_empty() {
            return self.execute(during, change(HashMap::new())).await.map(drop);
        }
        self.require_queue(&[]).await?;
        let now = self.current_time().await?;
        let needs_all_rows = self.sees_all_events().await?;
        let copy_of = |topics| PendingCopy::new(topics, now, needs_all_rows).text();
        let statement = change(gains.iter().map(|(id, it)| (*id, copy_of(it))).collect());
        self.execute(during, statement).await?;
        let is_own = |stored: &StoredSubscription| gains.contains_key(&stored.id);
        self.finish_copies(&is_own, idle_timeout).await.map(drop)
    }

    /// Finishes the pending discards and copies of the wanted subscriptions, and returns all
    /// subscriptions. A copy that fails does not stop the others.
    ///
    /// # Cancel safety
    /// If cancelled, another call continues after the last stored page.
    pub(crate) async fn finish_copies(
        &self,
        is_wanted: &(dyn Fn(&StoredSubscription) -> bool + Sync),
        idle_timeout: Duration,
    ) -> Result<SubscriptionSet, Error> {
        loop {
            let set = self
                .finish_copies_from(&mut None, is_wanted, true, idle_timeout)
                .await?;
            let has_discard =
                |it: &&StoredSubscription| is_wanted(it) && it.discard_before.is_some();
            let Some(stored) = set.list.iter().find(has_discard) else {
                return Ok(set);
            };
            self.discard_unwanted(stored.id, InFlight::Wait, idle_timeout)
                .await?;
        }
    }

    /// Like [`finish_copies`](Self::finish_copies), for a caller that keeps the `scheduled` events
    /// between its calls. Unless it `waits`, it leaves the copy of a locked subscription pending.
    /// It also leaves a copy that must follow a discard, which would delete its rows.
    pub(crate) async fn finish_copies_from(
        &self,
        scheduled: &mut Option<ScheduledEvents>,
        is_wanted: &(dyn Fn(&StoredSubscription) -> bool + Sync),
        waits: bool,
        idle_timeout: Duration,
    ) -> Result<SubscriptionSet, Error> {
        let mut set = self.subscriptions().await?;
        let visibility = self.policies().await?.require_all_rows(Table::Outbox);
        let (mut failed, mut first_error) = (HashSet::new(), None);
        loop {
            let mut jobs = Vec::new();
            let is_ready = |it: &&StoredSubscription| is_wanted(it) && it.discard_before.is_none();
            for stored in set.list.iter().filter(is_ready) {
                match (Job::stored(stored), &visibility) {
                    (Some(Ok(job)), Err(hidden)) if job.copy.needs_all_rows => {
                        first_error = first_error.or(Some(hidden.clone().into()));
                    }
                    (Some(Ok(job)), _) if !failed.contains(&stored.id) => jobs.push(job),
                    (Some(Err(error)), _) => first_error = first_error.or(Some(error)),
                    _ => {}
                }
            }
            if jobs.is_empty() {
                return first_error.map_or(Ok(set), Err);
            }
            let primary = self.on_primary();
            let copied = primary.run_jobs(&mut jobs, scheduled, idle_timeout).await;
            let current = self.subscriptions().await?;
            let is_unchanged = |job: &Job<'_>| {
                let stored = current.get(job.subscription.id);
                stored.is_some_and(|stored| stored.pending_copy == job.subscription.pending_copy)
            };
            // After any progress, even that of another process, the copies are tried again.
            if jobs.iter().all(is_unchanged) {
                match copied {
                    Ok(false) if waits => tokio::time::sleep(LOCK_DELAY).await,
                    Ok(false) => return first_error.map_or(Ok(current), Err),
                    copied => {
                        failed.extend(jobs.iter().map(|job| job.subscription.id));
                        first_error
                            .get_or_insert(copied.err().unwrap_or(position_conflict(DURING)));
                    }
                }
            }
            set = current;
        }
    }

    /// Runs and ends `jobs`. Returns false if another transaction has locked one's subscription, or
    /// the error of the first that fails. The store must be [on the primary](Self::on_primary).
    async fn run_jobs(
        &self,
        jobs: &mut [Job<'_>],
        scheduled: &mut Option<ScheduledEvents>,
        idle_timeout: Duration,
    ) -> Result<bool, Error> {
        let Some(due_after) = jobs.iter().map(|job| job.copy.due_after()).min() else {
            return Ok(true);
        };
        self.require_queue(&[]).await?;
        self.wait_for_dispatches(jobs, due_after, idle_timeout)
            .await?;
        let refreshed = self.scheduled_events(scheduled.take(), due_after).await?;
        let scheduled = &*scheduled.insert(refreshed);
        // Jobs without events end first, because the others can wait for a cancellation.
        let (empty, others): (Vec<_>, Vec<_>) = jobs
            .iter_mut()
            .partition(|job| scheduled.sequences(|topic| job.has_topic(topic)).is_empty());
        let mut results = Vec::new();
        for jobs in empty.chunks(batch_size(&self.names)) {
            results.push(self.end_jobs(jobs).await);
        }
        for job in others {
            results.push(match self.add_needed(job, scheduled, idle_timeout).await {
                Ok(true) => self.end_jobs(&[job]).await,
                result => result,
            });
        }
        results
            .into_iter()
            .try_fold(true, |all, result| Ok(result? && all))
    }

    /// Ends complete jobs, unless their saved positions have changed. Returns false if a
    /// subscription is locked.
    async fn end_jobs(&self, jobs: &[&mut Job<'_>]) -> Result<bool, Error> {
        let entry = |job: &&mut Job<'_>| (job.subscription.id, job.saved.clone());
        let saved: HashMap<i64, String> = jobs.iter().map(entry).collect();
        let ids = Vec::from_iter(saved.keys().copied());
        let end = move |names: &TableNames, ids: &[i64]| {
            Vec::from_iter(
                ids.iter()
                    .map(|id| save_statement(names, *id, &saved[id], None)),
            )
        };
        self.change_unlocked(DURING, ids, end).await
    }

    /// Adds those of the `scheduled` events that the job needs, and saves its position. Returns
    /// false if its subscription is locked.
    async fn add_needed(
        &self,
        job: &mut Job<'_>,
        scheduled: &ScheduledEvents,
        idle_timeout: Duration,
    ) -> Result<bool, Error> {
        let (names, subscription_id) = (&self.names, job.subscription.id);
        let condition = is_dispatched_and_due_after(names, &time(names, job.copy.due_after()));
        let candidates = scheduled.sequences(|topic| job.has_topic(topic));
        for chunk in candidates.chunks(batch_size(names)) {
            let query = events_statement(names, chunk, &condition);
            let events = self.all(DURING, query, decode).await?;
            loop {
                let needed = events.iter().filter(|(event, _)| {
                    job.copy.position < Some(event.sequence) && job.has_topic(&event.topic)
                });
                let sequences = Vec::from_iter(needed.map(|(event, _)| event.sequence).sorted());
                let Some(&end) = sequences.last() else { break };
                let (mut copy, from) = (job.copy.clone(), job.saved.clone());
                let save: SavePosition = Box::new(move |names, end| {
                    copy.position = Some(end);
                    save_statement(names, subscription_id, &from, Some(copy.text()))
                });
                let page = Page {
                    subscription_id,
                    sequences,
                    condition: condition.clone(),
                    end,
                    save: Some(save),
                    idle_timeout,
                };
                match self.store_page(page).await? {
                    None => return Ok(false),
                    end => job.copy.position = end,
                }
                job.saved = job.copy.text();
            }
        }
        Ok(true)
    }

    /// Waits for the dispatches that have locked scheduled events of `jobs`, and may not know of a
    /// change. On SQLite, such a dispatch publishes nothing.
    async fn wait_for_dispatches(
        &self,
        jobs: &[Job<'_>],
        due_after: DateTimeUtc,
        idle_timeout: Duration,
    ) -> Result<(), Error> {
        if self.backend() == DbBackend::Sqlite {
            return Ok(());
        }
        let statement = undispatched_statement(&self.names, due_after);
        let mut events = self.all(DURING, statement, topic_and_sequence).await?;
        events.retain(|(topic, _)| jobs.iter().any(|job| job.has_topic(topic)));
        let mut sequences = Vec::from_iter(events.into_iter().map(|(_, sequence)| sequence));
        while !sequences.is_empty() {
            let (names, mut page) = (self.names.clone(), sequences.clone());
            let locking = self.in_timed_transaction(DURING, idle_timeout, move |db| {
                Box::pin(async move {
                    lock_first_events(db, &names, &mut page, idle_timeout).await?;
                    Ok(page.len())
                })
            });
            sequences.drain(..locking.await?);
        }
        Ok(())
    }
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

/// Builds the query for the scheduled events that a dispatch from the front may have locked. `+ 0`
/// rules out a scan of the primary key.
fn undispatched_statement(names: &TableNames, due_after: DateTimeUtc) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.topic FROM {outbox_table} AS o{no_primary}\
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
        save_statement(names, 1, "{}", None),
        undispatched_statement(names, DateTimeUtc::UNIX_EPOCH),
    ]);
}
