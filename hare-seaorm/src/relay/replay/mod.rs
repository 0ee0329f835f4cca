//! Replays published events that are still in the outbox.
//!
//! A replay claims no events and records no outcomes, so the outbox reflects only the original
//! delivery. To resume an interrupted replay, the caller restarts it from the last reported
//! position. A replay creates no dead letters: an event that cannot be delivered ends it with an
//! error.

pub(super) mod hold;
mod resend;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::ops::{Bound, RangeBounds};

use futures_util::future::BoxFuture;
use sea_orm::prelude::DateTimeUtc;
use serde_json::value::RawValue;
use uuid::Uuid;

use super::OutboxRelay;
use super::batch::marks::{PREVIOUS_HEADER, REPLAY_HEADER, set_header, set_previous_headers};
use super::batch::splitter::Splitter;
use super::limits::breaker::OutageMasking;
use super::mode::Mode;
use super::shared::queue::Consumer;
use crate::capture::Operation;
use crate::delivery::REPLAY_ID_HEADER;
use crate::error::{ConfigError, Error};
use crate::inbox::ReceivedChange;
use crate::outbox::topics::TopicFilter;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::store::Store;
use crate::store::inspect::events::DeliveredFilter;
use crate::store::operate::operations::Action;
use crate::store::sql::conventions::backfill::backfill_recipient;
use crate::store::sql::conventions::dispatched::has_marker;
use crate::store::sql::conventions::erased::is_erased;
use crate::store::sql::conventions::last_error::has_been_postponed;
use crate::store::sql::conventions::parked::is_parked_until;
use crate::store::verify::Needs;
use hold::while_held;
use resend::Resender;

impl<E: OutboxEntity> OutboxRelay<E> {
    /// Sends published events that are still in the outbox to this relay's delivery again.
    ///
    /// Await the returned [`Replay`] to run it. It sends the events in order per key and returns
    /// the number of events delivered.
    ///
    /// All relays, in every process, hold new events of this relay's topics until the replay ends,
    /// even those that [`exclude_topics`](Self::exclude_topics) excludes. Otherwise the receiver
    /// could get an old event after a newer one. The replay starts once none of these events is in
    /// flight, which takes at least a second. If it is cancelled or its process crashes, the hold
    /// expires within a minute. [`Replay::to_another_receiver`] skips the hold.
    ///
    /// [Erased](crate::history::erase) events are skipped, because their payloads no longer match
    /// the contract. [`Progress::skipped`] reports their number. With
    /// [`previous_events`](Self::previous_events), the event after a skipped one names the
    /// predecessor of the skipped one. An erased event is still named as a predecessor if it is
    /// outside the replay's range, or if its successor is a new event rather than a replayed one.
    ///
    /// Skipping an update or a delete can leave the consumer with an outdated row, so the replay
    /// then logs the warning `hare.replay_incomplete`. An event from which only a column was erased
    /// is sent without that field, which `hare_erased` names in the payload.
    ///
    /// If the outbox has subscriptions, a replay of the whole outbox leaves out their backfills. It
    /// also leaves out an event that is not due yet or can still be cancelled, and the later events
    /// of its key, and logs `hare.replay_withheld`. A replay that starts in the middle first scans
    /// the earlier events for such keys. Resuming does not go back to a withheld event, so replay
    /// its key from the beginning once the event has been delivered.
    ///
    /// Use a replay to restore a receiver that lost its data, or to initialise a new one. Create a
    /// separate relay with that receiver's delivery, without starting it. The replay uses the
    /// relay's options for topics, batch size, memory budget, concurrency, delivery timeout,
    /// retries and previous events. Its backoff delay is capped at 30 s. It obeys the rate limit of
    /// each [`Receiver`](crate::Receiver), and the delay that an unavailable receiver requests. A
    /// throttled event is retried for up to `max_unavailable` before its attempts count.
    ///
    /// Each event keeps its id and gets the header [`hare-outbox-replay`](REPLAY_HEADER). An
    /// [`Inbox`](crate::inbox::Inbox) skips the events that it has already processed. To process
    /// them again, give it a new consumer name.
    ///
    /// A [`once`](crate::Subscription::once) handler skips such events too. Its replay returns the
    /// number of events that the handler processed, and [`Progress::duplicates`] counts those that
    /// were in its inbox. It logs them as `hare.replay_deduplicated`. To rebuild its data, call
    /// [`backfill_subscription`](crate::admin::OutboxAdmin::backfill_subscription).
    ///
    /// Every replay gives its events new [deduplication ids](crate::delivery::deduplication_id), so
    /// JetStream and FIFO queues store them even within their deduplication window.
    ///
    /// ```
    /// # use hare_seaorm::{MemoryDelivery, OutboxRelay};
    /// # async fn replay(db: sea_orm::DatabaseConnection, search: MemoryDelivery) -> Result<(), hare_seaorm::Error> {
    /// let relay = OutboxRelay::new(db, search).topics(["library.loan.*"]);
    /// let events = relay
    ///     .replay()
    ///     .written_since(chrono::Utc::now() - chrono::TimeDelta::days(7))
    ///     .on_progress(|progress| println!("{} events, up to {}", progress.events(), progress.last()))
    ///     .await?;
    /// println!("{events} events");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// - [`Error::Undelivered`] if an event fails permanently, or fails `max_delivery_attempts`
    ///   times. All earlier events have been delivered, and some later events of other keys may
    ///   have been.
    /// - [`Error::Config`] if the options are invalid, or if the replay cannot hold new events. A
    ///   hold needs write access to `hare_operation`, and covers at most one subscription.
    /// - [`Error::Retryable`] if the database was unreachable for so long (a minute) that the hold
    ///   may have expired.
    /// - [`Error::Unsupported`] if a cleanup overtakes the replay.
    /// - [`Error::Database`] if a query fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the replay stops. Events that were in flight may have been
    /// delivered.
    #[doc(alias = "redeliver", alias = "resend", alias = "reprocess")]
    pub fn replay(&self) -> Replay<'_, E> {
        Replay {
            relay: self,
            filter: DeliveredFilter::default(),
            holds_new_events: true,
            on_progress: Box::new(|_| {}),
        }
    }
}

/// A [replay](OutboxRelay::replay), which starts when it is awaited.
#[must_use = "a replay does nothing until it is awaited"]
pub struct Replay<'r, E: OutboxEntity> {
    relay: &'r OutboxRelay<E>,
    filter: DeliveredFilter,
    holds_new_events: bool,
    on_progress: Box<dyn FnMut(&Progress) + Send + 'r>,
}

/// The progress of a [replay](OutboxRelay::replay), as passed to [`Replay::on_progress`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    events: u64,
    skipped: u64,
    /// The number of updates and deletes among the skipped events.
    skipped_changes: u64,
    duplicates: u64,
    last: i64,
}

impl Progress {
    /// Returns the number of events delivered so far.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Returns the number of [erased](crate::history::erase) events skipped so far.
    pub fn skipped(&self) -> u64 {
        self.skipped
    }

    /// Returns the number of events that a [`once`](crate::Subscription::once) handler has skipped
    /// so far, because it had already processed them.
    pub fn duplicates(&self) -> u64 {
        self.duplicates
    }

    /// Returns the highest sequence delivered or skipped so far.
    ///
    /// To resume an interrupted replay, pass the range above this value to [`Replay::sequences`].
    pub fn last(&self) -> i64 {
        self.last
    }
}

impl<'r, E: OutboxEntity> Replay<'r, E> {
    /// Restricts the replay to events with this ordering key.
    ///
    /// On PostgreSQL and SQLite, the replay still scans the events of other keys, unless a
    /// migration has called `OutboxTable::index_previous`.
    ///
    /// Each call replaces the previous one.
    pub fn ordering_key(mut self, key: impl Into<String>) -> Self {
        self.filter.ordering_key = Some(key.into());
        self
    }

    /// Restricts the replay to events whose sequence is in this range, such as `101..` or `..=200`.
    pub fn sequences(mut self, range: impl RangeBounds<i64>) -> Self {
        self.filter.after = match range.start_bound() {
            Bound::Included(first) => first.saturating_sub(1),
            Bound::Excluded(before) => *before,
            Bound::Unbounded => 0,
        };
        self.filter.last = match range.end_bound() {
            Bound::Included(last) => *last,
            Bound::Excluded(end) => end.saturating_sub(1),
            Bound::Unbounded => i64::MAX,
        };
        self
    }

    /// Restricts the replay to events written at or after this time, by the database's clock.
    pub fn written_since(mut self, time: DateTimeUtc) -> Self {
        self.filter.since = Some(time);
        self
    }

    /// Restricts the replay to events written before this time, by the database's clock.
    pub fn written_before(mut self, time: DateTimeUtc) -> Self {
        self.filter.before = Some(time);
        self
    }

    /// Declares that no running relay delivers to the replay's receiver, so that new events need
    /// not be held. If one does, the receiver can get an old event after a newer one.
    pub fn to_another_receiver(mut self) -> Self {
        self.holds_new_events = false;
        self
    }

    /// Sets a callback that is called after each batch, even if all of its events were skipped.
    pub fn on_progress(mut self, callback: impl FnMut(&Progress) + Send + 'r) -> Self {
        self.on_progress = Box::new(callback);
        self
    }

    async fn run(self) -> Result<u64, Error> {
        self.relay.check_for_delivery([])?;
        let Mode::Direct(consumer) = &self.relay.mode else {
            let problem = "each subscription has its own replays: select one with \
                           `relay.subscription(name)`";
            return Err(ConfigError::new(problem).into());
        };
        self.relay.outbox.verified_for_action(Needs::REPLAY).await?;
        if !self.holds_new_events {
            return self.deliver(consumer).await;
        }
        while_held(&self.relay.outbox, self.deliver(consumer)).await
    }

    async fn deliver(mut self, consumer: &Consumer<E::Model>) -> Result<u64, Error> {
        let mut progress = Progress {
            events: 0,
            skipped: 0,
            skipped_changes: 0,
            duplicates: 0,
            last: self.filter.after,
        };
        let outbox = &self.relay.outbox;
        let topics = outbox.options.topics.filter();
        let description = describe_replay(&topics, &self.filter);
        let mut result = self.deliver_batches(consumer, &mut progress).await;
        if progress.events > 0 {
            let topic = topics.only_pattern();
            let recorded = outbox.record(Action::Replay, topic, description, progress.events);
            result = result.and(recorded.await.map(drop));
        }
        if progress.skipped_changes > 0 {
            let store = self.relay.outbox.store();
            tracing::warn!(
                name: "hare.replay_incomplete",
                outbox = store.outbox(), subscription = store.subscription_name(),
                events = progress.skipped_changes,
                "the replay skipped erased updates or deletes, so a consumer that has an older \
                 version of those rows keeps it; repeat the erasure in the consumer"
            );
        }
        if progress.duplicates > 0 {
            tracing::warn!(
                name: "hare.replay_deduplicated",
                subscription = outbox.store().subscription_name(), events = progress.duplicates,
                "the `once` handler was not called for events that it has already processed; to \
                 rebuild its data, call `backfill_subscription` or run \
                 `hare-outbox subscriptions backfill`"
            );
        }
        result.map(|()| progress.events)
    }

    async fn deliver_batches(
        &mut self,
        consumer: &Consumer<E::Model>,
        progress: &mut Progress,
    ) -> Result<(), Error> {
        let outbox = &self.relay.outbox;
        let store = outbox.store();
        store.require_queue(&[]).await?;
        let options = &outbox.options;
        self.filter.topics = options.topics.filter();
        let replay_id = Uuid::now_v7();
        let mut predecessors = SkippedPredecessors::default();
        // While a batch is decoded, its rows and its events are both in memory.
        let max_bytes = options.memory_budget / 2;
        let mut limit = options.batch_size;
        let is_whole_outbox = store.subscription().is_none();
        let mut waiting_keys = HashSet::new();
        if is_whole_outbox {
            waiting_keys.extend(store.keys_waiting_before(&self.filter).await?);
        }
        let (mut splitter, masking) = (Splitter::default(), OutageMasking::default());
        loop {
            let mut batch: Vec<E::Model> = store
                .delivered_events(&self.filter, limit, max_bytes)
                .await?;
            // A cleanup that has reached the previous batch may also have deleted later events of
            // the keys that the replay has sent, or marked them as expired.
            if progress.events > 0 && !store.is_replayable(progress.last).await? {
                return Err(Error::cannot(
                    format!("continue the replay after sequence {}", progress.last),
                    "a cleanup has overtaken it, so the consumer may miss the later events of keys \
                     that it has received; run a backfill, and extend the retention during replays",
                ));
            }
            // Measuring a payload costs almost as much as reading it, so do not measure many more
            // than fit into the budget.
            limit = options.batch_size.min(2 * batch.len());
            let Some(last) = batch.last().map(OutboxEvent::sequence) else {
                return Ok(());
            };
            if is_whole_outbox {
                remove_waiting(&store, &mut batch, &mut waiting_keys).await?;
            }
            if options.previous_events {
                set_previous_headers::<E>(&store, batch.iter_mut()).await;
            }
            let mut events = Vec::with_capacity(batch.len());
            let mut skipped = 0;
            for mut event in batch {
                predecessors.relink::<E>(&mut event);
                let is_for_another = is_whole_outbox
                    && backfill_recipient(event.headers().as_str(), event.id()).is_some();
                if is_for_another || is_erased(event.id(), event.payload(), event.headers()) {
                    skipped += u64::from(!is_for_another);
                    progress.skipped_changes += u64::from(is_update_or_delete(&event));
                    if options.previous_events {
                        predecessors.record(&event);
                    }
                    continue;
                }
                set_header::<E>(&mut event, REPLAY_HEADER, Some(&true));
                set_header::<E>(&mut event, REPLAY_ID_HEADER, Some(&replay_id));
                events.push(event);
            }
            let delivered = events.len() as u64;
            let sent = Resender::new(outbox, consumer, &mut splitter, &masking)
                .send(events)
                .await?;
            self.filter.after = last;
            progress.events += match consumer.inbox {
                Some(_) => sent.processed,
                None => delivered,
            };
            progress.duplicates += sent.duplicates;
            progress.skipped += skipped;
            progress.last = last;
            (self.on_progress)(progress);
        }
    }
}

/// Describes the events of a replay for the audit log.
fn describe_replay(topics: &TopicFilter, filter: &DeliveredFilter) -> String {
    let key = filter.ordering_key.as_ref();
    let parts = [
        Some(topics.describe()),
        key.map(|key| format!("ordering key {key}")),
        (filter.after > 0).then(|| format!("after sequence {}", filter.after)),
        (filter.last < i64::MAX).then(|| format!("up to sequence {}", filter.last)),
        filter.since.map(|time| format!("written since {time}")),
        filter.before.map(|time| format!("written before {time}")),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(", ")
}

/// Removes the dispatched events that are not due yet or can still be cancelled, and the later
/// events of their keys. `keys` collects those keys from batch to batch.
async fn remove_waiting<M: OutboxEvent>(
    store: &Store,
    batch: &mut Vec<M>,
    keys: &mut HashSet<String>,
) -> Result<(), Error> {
    let not_before = |event: &M| {
        event.next_attempt_at().filter(|&time| {
            Some(time) > event.published_at()
                && !is_parked_until(time)
                && !has_been_postponed(event.attempts(), event.last_error())
        })
    };
    let now = match batch.iter().find_map(not_before) {
        Some(_) => Some(store.current_time().await?),
        None => None,
    };
    let is_scheduled = |event: &&M| event.next_attempt_at().is_some() && has_marker(*event);
    let scheduled = Vec::from_iter(batch.iter().filter(is_scheduled).map(M::sequence));
    let cancellable = store.cancellable(&scheduled).await?;
    let length = batch.len();
    let sequence = batch.last().map(OutboxEvent::sequence);
    batch.retain(|event| {
        let is_due = not_before(event) <= now && !cancellable.contains(&event.sequence());
        if !is_due {
            keys.extend(event.ordering_key().map(str::to_owned));
        }
        is_due && event.ordering_key().is_none_or(|key| !keys.contains(key))
    });
    if batch.len() < length {
        tracing::info!(
            name: "hare.replay_withheld",
            outbox = store.outbox(), events = length - batch.len(), sequence,
            "the replay left out events that are still scheduled, and the later events of their keys"
        );
    }
    Ok(())
}

/// Maps the id of each skipped event to the id of its predecessor, if it has one.
///
/// If a replayed event named a skipped one as its predecessor, the consumer would detect a gap that
/// no replay can fill. An entry is removed when its successor is read, so there is at most one per
/// topic and ordering key.
#[derive(Default)]
struct SkippedPredecessors(HashMap<Uuid, Option<Uuid>>);

impl SkippedPredecessors {
    /// Records a skipped event, which must already be [relinked](Self::relink).
    fn record(&mut self, event: &impl OutboxEvent) {
        if event.ordering_key().is_some() {
            self.0.insert(event.id(), previous_id(event));
        }
    }

    /// If the event's predecessor was skipped, replaces it with that event's own predecessor.
    fn relink<E: OutboxEntity>(&mut self, event: &mut E::Model) {
        if !self.0.is_empty()
            && let Some(previous) = previous_id(&*event)
            && let Some(earlier) = self.0.remove(&previous)
        {
            set_header::<E>(event, PREVIOUS_HEADER, earlier.as_ref());
        }
    }
}

fn is_update_or_delete(event: &impl OutboxEvent) -> bool {
    let change = event.payload().parse::<ReceivedChange<Box<RawValue>>>();
    change.is_ok_and(|change| change.operation != Operation::Insert)
}

fn previous_id(event: &impl OutboxEvent) -> Option<Uuid> {
    let headers: BTreeMap<String, Box<RawValue>> = event.headers().parse().ok()?;
    serde_json::from_str(headers.get(PREVIOUS_HEADER)?.get()).ok()
}

impl<'r, E: OutboxEntity> IntoFuture for Replay<'r, E> {
    type Output = Result<u64, Error>;
    type IntoFuture = BoxFuture<'r, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.run())
    }
}

impl<E: OutboxEntity> fmt::Debug for Replay<'_, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replay")
            .field("past", &self.filter)
            .finish_non_exhaustive()
    }
}
