//! Follows an outbox's events as they are committed, with the live feed's [`Cursor`].
//!
//! Invariant: each event is returned at most once. Tested in `tests/it/admin.rs`.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;

use super::OutboxAdmin;
use crate::error::{ConfigError, Error};
use crate::event::subscription::about_subscription;
use crate::feed::MissedReason;
use crate::feed::cursor::Cursor;
use crate::feed::deleted::is_deleted_after;
use crate::feed::paging::Pager;
use crate::outbox::listed::ListedEvent;
use crate::relay::OutboxHandle;
use crate::store::Store;
use crate::store::feed::ScannedRow;
use crate::store::inspect::events::ListOptions;
use crate::store::verify::Needs;

/// The maximum number of events that one query scans.
const SCAN_BATCH_SIZE: usize = 512;

/// The maximum size of the payloads in a result with several new events.
const MAX_BATCH_BYTES: usize = 8 * 1024 * 1024;

/// How long a missing sequence stays open where the database cannot rule out a commit. It is longer
/// than the feed's, because operators also tail replicas.
const GRACE: Duration = Duration::from_secs(60);

/// The maximum number of existing events that a tail can start with.
const MAX_INITIAL_EVENTS: u64 = 10_000;

/// A cursor that returns an outbox's latest events and then follows new ones, like `tail -f`.
///
/// Created by [`OutboxAdmin::tail`].
///
/// ```no_run
/// # use hare_seaorm::admin::OutboxAdmin;
/// # async fn follow(outbox: OutboxAdmin) -> Result<(), hare_seaorm::Error> {
/// let mut tail = outbox.tail(10);
/// loop {
///     for event in tail.next().await? {
///         println!("{} {}", event.sequence, event.topic);
///     }
///     tokio::time::sleep(std::time::Duration::from_secs(1)).await;
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct Tail<'r> {
    outbox: &'r OutboxHandle,
    /// The number of existing events that the first call to `next` returns.
    initial_events: u64,
    with_payload: bool,
    /// `None` until the first call to `next` succeeds.
    cursor: Option<Cursor>,
    pager: Pager,
    /// The database's time at the start. `None` once the tail has warned about deletions.
    watches_deletions_since: Option<DateTimeUtc>,
}

impl OutboxAdmin {
    /// Returns a cursor that starts with the latest `events` events and then follows new ones.
    ///
    /// `events` must be at most 10,000.
    #[doc(alias = "follow", alias = "watch")]
    pub fn tail(&self, events: u64) -> Tail<'_> {
        Tail {
            outbox: &self.outbox,
            initial_events: events,
            with_payload: false,
            cursor: None,
            pager: Pager::of_keys(SCAN_BATCH_SIZE),
            watches_deletions_since: None,
        }
    }
}

impl<'r> Tail<'r> {
    /// Includes each event's payload. By default, payloads are not read.
    ///
    /// After its first call, [`next`](Self::next) then returns at most 8 MiB of payloads at a time,
    /// or one larger event.
    #[must_use]
    pub fn with_payload(mut self) -> Self {
        self.with_payload = true;
        self.pager = Pager::of_sizes(SCAN_BATCH_SIZE, MAX_BATCH_BYTES);
        self
    }

    /// Returns the next events, ordered by sequence.
    ///
    /// The first call returns the latest events. Each later call returns events that have been
    /// committed since, including those that reuse a sequence number after a failover or restore.
    ///
    /// An event that commits out of sequence order is returned however late it commits, within the
    /// [limits of the live feed](crate::feed#late-commits). The tail logs the warning
    /// `hare.tail_incomplete` if it may have missed events: after a failover, if events are deleted
    /// on delivery, or if a commit reaches a replica more than a minute late.
    ///
    /// This method does not wait for new events, so the result can be empty. The size of the result
    /// is limited, so more events may be available immediately.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid, if the tail was created with more
    /// than 10,000 events, or if the database does not allocate sequences in order. Returns
    /// [`Error::Database`] if a query fails. The next call then continues from the same position.
    ///
    /// # Cancel safety
    /// This method is cancel safe. Cancelling it skips no events.
    pub async fn next(&mut self) -> Result<Vec<ListedEvent>, Error> {
        let (store, topics) = self.outbox.checked_store()?;
        if let Some(name) = self.outbox.subscription_name() {
            let problem = "it cannot be tailed: tail the outbox, restricted to its topics";
            return Err(ConfigError::new(about_subscription(name, problem)).into());
        }
        let options = ListOptions {
            topics,
            with_payload: self.with_payload,
        };
        // The cursor is replaced only after the last query, so an error or a cancellation skips no
        // events.
        let (cursor, events) = match &self.cursor {
            None => {
                store.verify(Needs::FEED).await?;
                store.require_queue(&[]).await?;
                self.watches_deletions_since = Some(store.current_time().await?);
                read_initial_events(&store, &options, self.initial_events).await?
            }
            Some(cursor) => {
                let read = read_new_events(&store, &options, cursor, &mut self.pager).await?;
                if let Some(since) = self.watches_deletions_since {
                    let since = since.max(cursor.newest_created_at().unwrap_or(since));
                    if is_deleted_after(&store, &options.topics, since).await? {
                        self.watches_deletions_since = None;
                        warn_of_miss(&store, MissedReason::Deleted);
                    }
                }
                read
            }
        };
        self.cursor = Some(cursor);
        Ok(events)
    }
}

/// Returns a cursor at the end of the table, and the latest `count` events.
async fn read_initial_events(
    store: &Store,
    options: &ListOptions,
    count: u64,
) -> Result<(Cursor, Vec<ListedEvent>), Error> {
    if count > MAX_INITIAL_EVENTS {
        let problem =
            format!("cannot start a tail with {count} events: the maximum is {MAX_INITIAL_EVENTS}");
        return Err(ConfigError::new(problem).into());
    }
    let cursor = Cursor::start(store, GRACE).await?;
    let mut events = if count == 0 {
        Vec::new()
    } else {
        store.latest_events(options, count).await?
    };
    // Leave out the events that committed after the cursor started. The next call returns them.
    events.retain(|event| !cursor.is_unread(event.sequence));
    Ok((cursor, events))
}

/// Returns the next events that `cursor` has not read, and the cursor after them.
async fn read_new_events(
    store: &Store,
    options: &ListOptions,
    cursor: &Cursor,
    pager: &mut Pager,
) -> Result<(Cursor, Vec<ListedEvent>), Error> {
    let is_wanted = |row: &ScannedRow| {
        row.topic()
            .is_none_or(|topic| options.topics.includes(&topic))
    };
    let (cursor, page) = cursor.read(store, pager, &is_wanted).await?;
    let sequences: Vec<i64> = page.rows.iter().map(|row| row.key.sequence).collect();
    let events = if sequences.is_empty() {
        Vec::new()
    } else {
        store.events_by_sequence(options, &sequences).await?
    };
    if let Some(reason) = page.missed {
        warn_of_miss(store, reason);
    }
    Ok((cursor, events))
}

fn warn_of_miss(store: &Store, reason: MissedReason) {
    tracing::warn!(
        name: "hare.tail_incomplete",
        outbox = store.outbox(),
        "the tail may have missed events: {reason}"
    );
}
