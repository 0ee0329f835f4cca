//! The result of a claim, and the decoding of its rows.

use std::collections::{HashMap, HashSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbErr, QueryResult};
use uuid::Uuid;

use crate::error::panic_message;
use crate::event::OutboxEvent;
use crate::store::run::{count, sequence};

/// The events that a claim has leased.
#[derive(Default)]
pub(crate) struct Claimed {
    /// In sequence order.
    pub(crate) rows: Vec<ClaimedRow>,
    /// The database's time at the claim.
    pub(crate) claimed_at: DateTimeUtc,
    /// The number of heads that the claim found, including those that did not fit.
    pub(crate) found_heads: usize,
    /// The last sequence that the claim searched among the events without a due time. `None` if it
    /// searched them all, or if the position is unknown.
    pub(crate) scanned_to: Option<i64>,
    pub(crate) ownership: Ownership,
    /// When a subscription got each event, by sequence. It is empty for an outbox.
    pub(crate) queued_at: HashMap<i64, DateTimeUtc>,
    /// The revision of the subscription. It is 0 for an outbox.
    pub(crate) revision: i64,
}

/// Whether the claimed events are for this relay to deliver, as far as the claim can tell.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Ownership {
    #[default]
    Certain,
    /// They are from an outbox that has a subscription, or in which row-level security may hide
    /// one.
    Contested,
    /// Their subscription has been removed or renamed, or is no longer claimable.
    Withdrawn,
}

impl Ownership {
    fn decode(row: &QueryResult) -> Result<Self, DbErr> {
        Ok(match row.try_get::<i32>("", "hare_has_subscriptions")? {
            0 if matches!(row.try_get::<i64>("", "hare_revision"), Ok(0)) => Self::Withdrawn,
            0 => Self::Certain,
            _ => Self::Contested,
        })
    }
}

impl Claimed {
    pub(super) fn new(
        rows: Vec<QueryResult>,
        found_heads: usize,
        scanned_to: Option<i64>,
    ) -> Result<Self, DbErr> {
        let mut claimed = Self {
            found_heads,
            scanned_to,
            ..Self::default()
        };
        if let Some(first) = rows.first() {
            claimed.claimed_at = first.try_get("", "hare_claimed_at")?;
            claimed.ownership = Ownership::decode(first)?;
            let revision: Option<i64> = first.try_get("", "hare_revision")?;
            claimed.revision = revision.unwrap_or(0);
        }
        let rows = rows.into_iter().map(ClaimedRow::new);
        claimed.rows = rows.collect::<Result<_, DbErr>>()?;
        claimed.rows.sort_unstable_by_key(|row| row.sequence);
        claimed.queued_at = queued_at(&claimed.rows);
        Ok(claimed)
    }

    /// Returns whether a subscription's row has no event that the role can see.
    pub(crate) fn lacks_events(&self) -> bool {
        self.rows.iter().any(|row| row.payload_bytes == 0)
    }

    pub(crate) fn sequences(&self) -> Vec<i64> {
        self.rows.iter().map(|row| row.sequence).collect()
    }

    /// Returns the sequences of the events that follow another event of their key, in order.
    pub(crate) fn followers(&self) -> impl Iterator<Item = i64> {
        let mut keys = HashSet::new();
        self.rows.iter().filter_map(move |row| {
            let is_head = keys.insert(row.ordering_key.as_deref()?);
            (!is_head).then_some(row.sequence)
        })
    }

    /// Groups the events into lanes. An event without a key is a lane of its own.
    pub(crate) fn lane_summary(&self) -> LaneSummary {
        let mut lengths: HashMap<&str, usize> = HashMap::new();
        let mut heads = Vec::new();
        for row in &self.rows {
            let position = row.ordering_key.as_deref().map_or(1, |key| {
                let length = lengths.entry(key).or_default();
                *length += 1;
                *length
            });
            if position == 1 {
                heads.push(row.sequence);
            }
        }
        let longest = lengths.into_values().max().unwrap_or(1);
        LaneSummary { heads, longest }
    }

    /// Returns the total size of the payloads.
    pub(crate) fn payload_bytes(&self) -> usize {
        self.rows.iter().map(|row| row.payload_bytes).sum()
    }
}

/// Returns [`Claimed::queued_at`]. A retained event counts from the end of the copy.
fn queued_at(rows: &[ClaimedRow]) -> HashMap<i64, DateTimeUtc> {
    let time =
        |row: &ClaimedRow, column| catch_panic(|| row.columns.try_get::<DateTimeUtc>("", column));
    let Some(Ok(started_at)) = rows.first().map(|row| time(row, "hare_started_at")) else {
        return HashMap::new();
    };
    let of_row = |row| started_at.max(time(row, "hare_queued_at").unwrap_or(started_at));
    rows.iter().map(|row| (row.sequence, of_row(row))).collect()
}

/// The lanes of a claim.
pub(crate) struct LaneSummary {
    /// The sequence of the first event of each lane, in order.
    pub(crate) heads: Vec<i64>,
    /// The number of events in the longest lane, and at least 1.
    pub(crate) longest: usize,
}

/// A claimed event that has not been decoded yet.
///
/// Decoding takes a third of a claim's time, so a pipeline does it while its next claim runs.
pub(crate) struct ClaimedRow {
    pub(crate) sequence: i64,
    pub(crate) ordering_key: Option<String>,
    pub(crate) payload_bytes: usize,
    pub(super) columns: QueryResult,
}

impl ClaimedRow {
    pub(super) fn new(columns: QueryResult) -> Result<Self, DbErr> {
        let payload_bytes = count(&columns, "hare_payload_bytes")?;
        Ok(Self {
            sequence: sequence(&columns)?,
            ordering_key: columns.try_get("", "ordering_key")?,
            payload_bytes: usize::try_from(payload_bytes).unwrap_or(usize::MAX),
            columns,
        })
    }

    /// Decodes all columns. A decoder that panics makes the row unreadable.
    pub(crate) fn decode<M: OutboxEvent>(self) -> DecodedRow<M> {
        let event = catch_panic(|| M::from_query_result(&self.columns, ""));
        let event = event.map_err(|error| {
            let summary = self.summary();
            let is_missing = self.payload_bytes == 0
                && matches!(
                    self.columns.try_get::<Option<String>>("", "headers"),
                    Ok(None)
                );
            Box::new(UnreadableEvent {
                summary,
                error,
                is_missing,
            })
        });
        DecodedRow {
            sequence: self.sequence,
            ordering_key: self.ordering_key,
            event,
        }
    }

    fn summary(&self) -> EventSummary {
        let row = &self.columns;
        EventSummary {
            sequence: self.sequence,
            id: row.try_get("", "id").ok(),
            topic: row.try_get("", "topic").unwrap_or_default(),
            ordering_key: self.ordering_key.clone(),
            created_at: catch_panic(|| row.try_get("", "created_at")).ok(),
            attempts: row.try_get("", "attempts").unwrap_or_default(),
            max_attempts: row.try_get("", "max_attempts").unwrap_or_default(),
        }
    }
}

/// A claimed event after decoding.
#[derive(Debug)]
pub(crate) struct DecodedRow<M> {
    pub(crate) sequence: i64,
    pub(crate) ordering_key: Option<String>,
    pub(crate) event: Result<M, Box<UnreadableEvent>>,
}

/// A row with a value that its column's Rust type cannot represent.
#[derive(Debug)]
pub(crate) struct UnreadableEvent {
    pub(crate) summary: EventSummary,
    pub(crate) error: DbErr,
    /// Whether the row belongs to a subscription, and its event is no longer in the outbox.
    pub(crate) is_missing: bool,
}

/// The columns that are needed to record and report a failure, as far as they can be decoded.
#[derive(Debug, Default)]
pub(crate) struct EventSummary {
    pub(crate) sequence: i64,
    pub(crate) id: Option<Uuid>,
    pub(crate) topic: String,
    pub(crate) ordering_key: Option<String>,
    pub(crate) created_at: Option<DateTimeUtc>,
    pub(crate) attempts: i32,
    pub(crate) max_attempts: Option<i32>,
}

/// Converts a panic in `decode` into an error. sqlx panics on PostgreSQL's infinite timestamps, and
/// a custom column type can panic on any unexpected value.
fn catch_panic<T>(decode: impl FnOnce() -> Result<T, DbErr>) -> Result<T, DbErr> {
    catch_unwind(AssertUnwindSafe(decode)).unwrap_or_else(|panic| {
        Err(DbErr::Type(format!(
            "decoding a column panicked: {}",
            panic_message(&*panic)
        )))
    })
}
