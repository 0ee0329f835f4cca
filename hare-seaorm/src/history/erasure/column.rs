//! Removes one column from the stored events of an entity.
//!
//! Invariant: an event that a consumer still awaits is not changed, and is counted in the report.
//! Tested in `tests/history/column_erasure.rs`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use futures_util::FutureExt;
use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbErr};
use uuid::Uuid;

use super::erased_column::ErasedColumn;
use super::erased_table::ErasedTable;
use super::options::EraseOptions;
use super::{erase_error, reference, remaining_columns};
use crate::capture::{self, AnyEntity, CapturedEntity, Column, TableName};
#[cfg(feature = "rbac")]
use crate::capture::{Operation, check_permission, table_ref};
use crate::connection::{Conn, attribution};
use crate::error::Error;
use crate::history::change::image::parse_object;
use crate::history::entity::Entity;
use crate::history::scanner::Scanner;
use crate::history::source::{check_erasable, check_readable, check_source, table_names};
use crate::store::catalog::table_exists;
use crate::store::history::{
    self as store, Direction, ErasedEvent, EventFilter, EventSearch, StoredEvent,
};
use crate::store::queue::attempts;
use crate::store::queue::publish::EventRef;
use crate::store::sql::conventions::backfill::BACKFILL_HEADER;

/// The events that [`erase_column`] changed, and the places that can still hold the values.
///
/// The `remaining_` sets name places to review. Their contents are not compared with the values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "undelivered events and dead letters keep the column; check `is_complete`"]
pub struct ColumnErasureReport {
    /// The number of events that this call changed, other than those in `hare_history`.
    pub outbox_events: usize,
    /// The number of events that this call changed in `hare_history`.
    pub history_events: usize,
    /// The number of events that keep the column because a relay or a subscription has yet to
    /// deliver them. It excludes dead letters.
    pub undelivered: usize,
    /// The number of events that keep the column because they are dead letters, in the outbox or in
    /// any subscription.
    pub dead_letters: usize,
    /// Whether the entity's new events still contain the column.
    pub is_still_captured: bool,
    /// The names of the headers of the events that have or had the column.
    pub remaining_headers: BTreeSet<String>,
    /// The envelope keys that an `extend` function added to those events.
    pub remaining_extensions: BTreeSet<String>,
    /// The custom columns of the entity's outbox, `topic` if the entity uses `topic_with` or
    /// `{tenant}`, and `ordering_key` if it uses `ordering_key_with` or has the column in its
    /// `ordering_key`.
    ///
    /// It follows the entity's current options, so it omits places that only former options used.
    pub remaining_columns: BTreeSet<String>,
}

impl ColumnErasureReport {
    /// Returns true if the call skipped no undelivered event and no dead letter.
    pub fn is_complete(&self) -> bool {
        self.undelivered == 0 && self.dead_letters == 0
    }
}

/// Permanently removes a column from an entity's delivered events and from `hare_history`, for
/// example after its field was marked `sensitive`.
///
/// `field` is a Rust field name: a current one, or one in `renamed_from` or `removed_fields`. The
/// call covers all declared names of the field and of the entity. It also removes the changed
/// events' recorded delivery errors, which may quote the values.
///
/// The field is then absent from `before` and `after`, and the envelope key `hare_erased` lists its
/// name. A replay sends the events in that form. [`History::at`](crate::history::History::at)
/// returns the field as `NotSet`, and an [undo](crate::history::undo()) that needs its value fails.
///
/// The call scans the outbox and `hare_history`. On a pool, each transaction changes at most 256
/// events. Undelivered events and dead letters keep the column, so call it again once they are
/// delivered. While a new subscription is copying the retained events, all events of the outbox
/// count as undelivered.
///
/// ```
/// # use hare_seaorm::{Error, capture::CapturedEntity, history};
/// # async fn erase<Reader: CapturedEntity>(db: sea_orm::DatabaseConnection) -> Result<(), Error> {
/// let report = history::erase_column::<Reader>("email", &db).await?;
/// assert!(!report.is_still_captured, "mark the field `sensitive`");
/// if !report.is_complete() {
///     println!("{} undelivered, {} dead letters", report.undelivered, report.dead_letters);
/// }
/// # Ok(())
/// # }
/// ```
///
/// # Errors
///
/// - [`Error::Validation`] if the field is unknown or part of the primary key. Nothing is erased.
/// - [`Error::Unsupported`] if several tenants share a table, if another entity now has one of the
///   entity's labels, or in a PostgreSQL transaction above `READ COMMITTED`. Nothing is erased.
/// - [`Error::Config`] if the outbox has subscriptions whose tables the role cannot see.
/// - [`Error::Database`] or [`Error::Retryable`] if a statement fails. Call it again.
///
/// # Cancel safety
///
/// If cancelled, some events may already be changed. Call it again.
#[doc(alias = "erase_field", alias = "scrub", alias = "redact")]
pub async fn erase_column<E: CapturedEntity>(
    field: &str,
    db: &impl ConnectionTrait,
) -> Result<ColumnErasureReport, Error> {
    attribution::as_library(erase_on(Conn::new(db), E::captured(), field))
        .boxed()
        .await
}

/// Implements [`erase_column`].
async fn erase_on(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    field: &str,
) -> Result<ColumnErasureReport, Error> {
    let column = ErasedColumn {
        labels: entity.labels().cloned().collect(),
        fields: field_names(entity, field)?,
    };
    let mut report = initial_report(entity, &column);
    if conn.is_mock() {
        return Ok(report);
    }
    let history = TableName::of::<Entity>();
    let mut tables = entity.outboxes().map(|outbox| &outbox.table).collect_vec();
    // The entity may have had the `history` option earlier.
    if !tables.contains(&&history)
        && table_exists(conn, &table_names(conn, &history))
            .await
            .map_err(erase_error)?
    {
        tables.push(&history);
    }
    for table in &tables {
        check_readable(conn, table)?;
        #[cfg(feature = "rbac")]
        check_permission(conn, &table_ref(table), Operation::Update).map_err(erase_error)?;
        check_labels(entity, &column.labels, table)?;
        check_source(conn, entity, table).await?;
        check_erasable(conn, table).await?;
        ErasedTable::new(conn, table).check_snapshot(conn).await?;
    }
    for table in tables {
        erase_in_table(conn, table, &column, &mut report).await?;
    }
    Ok(report)
}

/// Returns every name under which events can contain `field`.
fn field_names(entity: &AnyEntity, field: &str) -> Result<Vec<&'static str>, Error> {
    let invalid = |reason: &str| {
        let what = format!("the erased field `{field}` of `{}`", entity.label);
        Error::validation(what, reason)
    };
    if let Some(removed) = entity.removed_fields.iter().find(|name| **name == field) {
        return Ok(vec![*removed]);
    }
    let column = entity
        .model_columns()
        .find(|column| column.field == field || column.former_fields.contains(&field));
    match column {
        None => Err(invalid(
            "the entity has no such field; use its Rust name, or list it in `removed_fields`",
        )),
        Some(column) if column.is_key => Err(invalid(
            "it is part of the primary key; use `history::erase_with` and its option `keys`",
        )),
        Some(column) => Ok([column.former_fields, &[column.field]].concat()),
    }
}

fn initial_report(entity: &AnyEntity, column: &ErasedColumn) -> ColumnErasureReport {
    let mut remaining = remaining_columns(entity, &EraseOptions::new());
    let is_erased = |recorded: &Column| column.fields.contains(&recorded.field);
    let is_in_ordering_key = entity.ordering_columns().any(is_erased);
    if is_in_ordering_key || entity.ordering_key_with.is_some() {
        remaining.push("ordering_key");
    }
    let is_in_images = entity.image_columns().any(is_erased);
    ColumnErasureReport {
        is_still_captured: (entity.has_images() && is_in_images) || is_in_ordering_key,
        remaining_columns: remaining.into_iter().map(str::to_owned).collect(),
        ..ColumnErasureReport::default()
    }
}

/// Fails if the entity of another table writes to `outbox` under one of `labels`.
fn check_labels(entity: &AnyEntity, labels: &[String], outbox: &TableName) -> Result<(), Error> {
    let other = capture::all_captured().find(|other| {
        other.table != entity.table
            && labels.contains(&other.label)
            && other.outboxes().any(|used| used.table == *outbox)
    });
    match other {
        None => Ok(()),
        Some(other) => Err(Error::cannot(
            format!("erase a column of `{}`", entity.label),
            format!(
                "the entity of the table `{}` also uses the label `{}`, so its events would lose \
                 the column too; give that entity another `name`",
                other.table, other.label
            ),
        )),
    }
}

async fn erase_in_table(
    conn: Conn<'_>,
    table: &TableName,
    column: &ErasedColumn,
    report: &mut ColumnErasureReport,
) -> Result<(), Error> {
    let target = ErasedTable::new(conn, table);
    let (labels, words) = (column.labels.clone(), Vec::new());
    let search = EventSearch::all(EventFilter::Text { labels, words }, Direction::OldestFirst);
    let mut scanner = Scanner::new(conn, table, search, store::MAX_LOCKED_EVENTS);
    while let Some(found) = scanner.next_events().await.map_err(erase_error)? {
        let (mut events, erased) = with_column(found, column, report);
        let awaited = target.keep_delivered(conn, &mut events).await;
        let (undelivered, dead_letters) = awaited.map_err(erase_error)?;
        report.undelivered += undelivered;
        report.dead_letters += dead_letters;
        attempts::remove(conn, &erased).await.map_err(erase_error)?;
        if events.is_empty() {
            continue;
        }
        let column = column.clone();
        let outcome = target.in_transaction(conn, move |conn, target| {
            Box::pin(async move { rewrite(conn, &target, events, &column).await })
        });
        let (changed, awaited) = outcome.await.map_err(erase_error)?;
        report.undelivered += awaited;
        if target.is_outbox {
            report.outbox_events += changed;
        } else {
            report.history_events += changed;
        }
    }
    Ok(())
}

/// Returns the events that have the column, and the ids of those that had it. Reports the headers
/// and extensions of those that have or had it.
fn with_column(
    events: Vec<StoredEvent>,
    column: &ErasedColumn,
    report: &mut ColumnErasureReport,
) -> (Vec<EventRef>, Vec<Uuid>) {
    let mut erased = Vec::new();
    let mut found = Vec::new();
    for event in events {
        let Some(removal) = column.remove_from(event.payload.as_str()) else {
            continue;
        };
        let mut headers = parse_object(Some(&event.headers));
        headers.remove(BACKFILL_HEADER);
        report.remaining_headers.extend(headers.into_keys());
        report.remaining_extensions.extend(removal.extensions);
        let (sequence, id) = (event.sequence, event.id);
        match removal.payload {
            Some(_) => found.push(EventRef { sequence, id }),
            None => erased.push(id),
        }
    }
    (found, erased)
}

/// Removes the column and the recorded delivery errors from `events`, in a transaction. Returns
/// the numbers of events that it has changed, and has left because they are queued again.
async fn rewrite(
    conn: Conn<'_>,
    target: &ErasedTable,
    mut events: Vec<EventRef>,
    column: &ErasedColumn,
) -> Result<(usize, usize), DbErr> {
    let locked = target.lock(conn, &events).await?;
    events.retain(|event| !locked.awaited.contains(&event.id));
    // The errors go first, because a repeated call skips the events that lack the column.
    target.clear_deliveries(conn, &events, false).await?;
    let mut erased = Vec::new();
    for event in locked.delivered {
        let removal = column.remove_from(event.payload.as_str());
        if let Some(payload) = removal.and_then(|removal| removal.payload) {
            erased.push(ErasedEvent {
                event: reference(&event),
                payload: Some(payload),
                headers: None,
            });
        }
    }
    // The statement is padded with copies of the last payload, so put the smallest one last.
    erased.sort_by_key(|event| Reverse(event.payload.as_ref().map(String::len)));
    store::erase(conn, &target.names, &erased, false).await?;
    Ok((erased.len(), locked.awaited.len()))
}
