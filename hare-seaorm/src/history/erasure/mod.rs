//! Removes personal data from stored events, for erasure requests (GDPR).
//!
//! This file erases the values of given changes. `column.rs` removes one column from all events of
//! an entity, and `tenant.rs` all events of a tenant. Each rewrites events under the locks of
//! [`erased_table`].

pub(super) mod column;
mod erased_column;
mod erased_table;
mod failures;
pub(super) mod options;
mod subscriptions;
pub(super) mod tenant;

use std::collections::{HashMap, HashSet};

use futures_util::FutureExt;
use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, IdenStatic, Iterable};
use serde_json::value::RawValue;
use uuid::Uuid;

use self::erased_table::ErasedTable;
use self::options::{EraseOptions, ErasureReport};
use self::subscriptions::{check_received, unlisted_snapshots};
use super::change::Change;
use super::change::image::{Image, parse_object, to_json_text};
use super::entity::Column;
use super::scanner::Scanner;
use super::source::{check_erasable, check_sources, entities_of};
#[cfg(feature = "rbac")]
use crate::capture::check_permission;
use crate::capture::{AnyEntity, Operation, TableName, table_ref};
use crate::connection::{Conn, attribution};
use crate::error::Error;
use crate::json::JsonText;
use crate::store::history::{
    self as store, Direction, ErasedEvent, EventFilter, EventSearch, StoredPayload,
};
use crate::store::queue::publish::EventRef;
use crate::store::sql::conventions::backfill::BACKFILL_HEADER;
use crate::store::sql::conventions::erased::{KEPT_KEYS, NOT_ERASED_HEADER};
use crate::store::subscriptions::erasure as deliveries;

/// Permanently removes the column values from changes, for example to honour an erasure request
/// (GDPR).
///
/// It removes the `before` and `after` values and any data that the entity's `extend` function
/// added. It also removes the events' recorded delivery errors, which may quote the values. The
/// keys, headers and custom outbox columns remain. Use [`erase_with`] to remove those too.
///
/// To erase a person's data, find the changes of the rows that hold it with
/// [`with_keys`](super::with_keys). Erased changes cannot be undone, and a replay skips them.
///
/// With `capture(history)`, both copies of each event are erased. So are the snapshots of the same
/// rows from a [subscription's backfill](crate::Start::Backfill), which `hare_history` omits.
///
/// # Errors
///
/// - [`Error::Unsupported`] if the entity copies values to `outbox_columns`, its topic or its
///   ordering key, where they would remain. Nothing is erased. Use [`erase_with`].
/// - [`Error::Unsupported`] in a PostgreSQL transaction above `READ COMMITTED`, which cannot see
///   that a subscription has just queued an event. Nothing is erased.
/// - [`Error::Unsupported`] if several tenants share the outbox. Nothing is erased.
/// - [`Error::Unsupported`] if an event outside `hare_history` has not been delivered yet, because
///   its consumers would receive it without the values. Nothing is erased.
/// - [`Error::Unsupported`] if an event is pending or a dead letter in any subscription, or if a
///   new subscription is still copying the retained events. Nothing is erased.
/// - [`Error::Config`] if the outbox has subscriptions whose tables the role cannot see. Nothing is
///   erased.
/// - [`Error::Retryable`] if an event is queued again during the call, for example by a catch-up.
///   That event keeps its values, but others may already be erased. Call it again.
/// - [`Error::Database`] or [`Error::Retryable`] if a statement fails. Some changes may already be
///   erased. Call it again.
///
/// # Cancel safety
///
/// If cancelled, some changes may already be erased. Call it again.
#[doc(
    alias = "GDPR",
    alias = "redact",
    alias = "anonymize",
    alias = "forget"
)]
pub async fn erase(changes: &[Change], db: &impl ConnectionTrait) -> Result<(), Error> {
    let copies_values = |it: &&AnyEntity| {
        !it.copied_columns.is_empty() || it.ordering_key_needs_row() || has_values_in_topic(it)
    };
    if let Some(entity) = entities_of(changes).find(copies_values) {
        return Err(Error::cannot(
            format!("erase all values of `{}`", entity.label),
            "the entity copies values to `outbox_columns`, its topic or its ordering key; use \
             `history::erase_with` to remove or review them",
        ));
    }
    erase_with(changes, EraseOptions::new(), db).await.map(drop)
}

/// Like [`erase`], but can also remove headers, keys and custom outbox columns, and reports which
/// of them remain.
///
/// # Errors
///
/// Returns the errors of [`erase`], except the first. In these cases too, nothing is erased:
///
/// - [`Error::Validation`] if the options are invalid.
/// - [`Error::Unsupported`] if [`keys`](EraseOptions::keys) is set, and `changes` omits an event
///   with the same primary key and ordering key as one of them, with no delete in between.
///
/// # Cancel safety
///
/// If cancelled, some changes may already be erased. Call it again.
pub async fn erase_with(
    changes: &[Change],
    options: EraseOptions,
    db: &impl ConnectionTrait,
) -> Result<ErasureReport, Error> {
    attribution::as_library(erase_on(Conn::new(db), changes, &options))
        .boxed()
        .await
}

/// Implements [`erase_with`].
async fn erase_on(
    conn: Conn<'_>,
    changes: &[Change],
    options: &EraseOptions,
) -> Result<ErasureReport, Error> {
    options.check(conn.backend() == DbBackend::Postgres)?;
    check_sources(conn, changes).await?;
    let mut snapshots = Vec::new();
    if !options.keeps_values {
        snapshots = unlisted_snapshots(conn, changes)
            .await
            .map_err(erase_error)?;
    }
    let ids_by_table = changes
        .iter()
        .chain(&snapshots)
        .flat_map(|change| tables_of(change).map(|table| (table, change.event_id)))
        .unique()
        .into_group_map();
    // Check all tables before writing to any, so that a rejected call erases nothing.
    let mut erasures = Vec::new();
    for (table, ids) in &ids_by_table {
        let erasure = TableErasure::load(conn, table, ids).await?;
        if options.erases_keys {
            erasure.check_whole_rows(conn, changes).await?;
        }
        erasures.push(erasure);
    }
    let ids = ids_by_table.values().flatten().copied().collect();
    let mut report = report(&erasures, changes, options);
    for (table, columns) in &options.columns {
        // A row whose changes are all deleted can still have failure events.
        if !conn.is_mock() {
            let values = columns.clone().into_values();
            let erased = failures::erase_columns(conn, table, &ids, &values);
            if erased.await.map_err(erase_error)? {
                let names = values.iter().map(|value| value.column.to_string());
                report.remaining_columns.extend(names);
            }
        }
    }
    for erasure in &erasures {
        erasure.write(conn, options).await?;
    }
    Ok(report)
}

pub(super) fn erase_error(source: DbErr) -> Error {
    Error::database("erasing a history", source)
}

fn partial_row_error(model: &str, omitted: Uuid) -> Error {
    Error::cannot(
        format!("erase the keys of a row of `{model}`"),
        format!(
            "event {omitted} has the same keys and is not in the list; add it if it belongs to the \
             same row, and otherwise erase without `keys`"
        ),
    )
}

fn requeued_error(id: Uuid) -> Error {
    let reason = format!(
        "event {id} was queued again meanwhile, so it keeps its values; wait until it is \
         delivered, and repeat the erasure"
    );
    Error::retryable("erasing a history", reason)
}

/// The events to erase in one table.
struct TableErasure {
    target: ErasedTable,
    events: Vec<StoredPayload>,
}

impl TableErasure {
    /// Reads the events with these ids, and fails if a consumer may still receive one.
    async fn load(conn: Conn<'_>, table: &TableName, ids: &[Uuid]) -> Result<Self, Error> {
        #[cfg(feature = "rbac")]
        check_permission(conn, &table_ref(table), Operation::Update).map_err(erase_error)?;
        check_erasable(conn, table).await?;
        let target = ErasedTable::new(conn, table);
        let mut events = store::read_payloads(conn, &target.names, ids)
            .await
            .map_err(erase_error)?;
        events.sort_by_key(|event| event.sequence);
        if target.is_outbox
            && let Some(undelivered) = events.iter().find(|event| event.published_at.is_none())
        {
            return Err(Error::cannot(
                format!("erase event {}", undelivered.id),
                "it is not delivered yet, so consumers would receive it without its values; wait \
                 until it is delivered, or discard it first if it is a dead letter",
            ));
        }
        // A mock has no results for these queries.
        if target.is_outbox && !events.is_empty() && !conn.is_mock() {
            target.check_snapshot(conn).await?;
            // A dispatch adds an event's rows before it publishes the event, so they are visible.
            let references = events.iter().map(reference).collect_vec();
            check_received(conn, &target.names, &references).await?;
        }
        Ok(Self { target, events })
    }

    /// Fails if a row of `changes` has further events under the same ordering keys. An event
    /// without keys leaves its row's history, so `at` and `undo` could misread the remaining ones.
    /// The events after a delete belong to another row.
    async fn check_whole_rows(&self, conn: Conn<'_>, changes: &[Change]) -> Result<(), Error> {
        let ids: HashSet<Uuid> = self.events.iter().map(|event| event.id).collect();
        let rows = changes.iter().map(|it| (it.model.as_str(), it.pk.as_str()));
        let rows: HashSet<_> = rows.collect();
        let keys = self.events.iter().filter_map(|it| it.ordering_key.clone());
        let keys = keys.unique().collect_vec();
        for keys in keys.chunks(deliveries::MAX_SEARCHED_KEYS) {
            let search = EventSearch::all(EventFilter::Keys(keys.to_vec()), Direction::OldestFirst);
            let mut scanner = Scanner::new(conn, &self.target.table, search, usize::MAX);
            let mut previous_ids = HashMap::new();
            while let Some(mut found) = scanner.next_changes().await.map_err(erase_error)? {
                found.retain(|change| rows.contains(&(change.model.as_str(), change.pk.as_str())));
                for change in found {
                    let (row, id) = ((change.model.clone(), change.pk), change.event_id);
                    let previous = match change.operation {
                        Operation::Delete => previous_ids.remove(&row),
                        _ => previous_ids.insert(row, id),
                    };
                    let previous = previous.unwrap_or(id);
                    match (ids.contains(&previous), ids.contains(&id)) {
                        (true, false) => return Err(partial_row_error(&change.model, id)),
                        (false, true) => return Err(partial_row_error(&change.model, previous)),
                        _ => {}
                    }
                }
            }
        }
        Ok(())
    }

    /// Erases the events. Their keys and headers go last, oldest event first, so that a caller can
    /// find the unfinished events again after a failure.
    async fn write(&self, conn: Conn<'_>, options: &EraseOptions) -> Result<(), Error> {
        let references = self.events.iter().map(reference).collect_vec();
        // A mock has no result for a second read.
        if conn.is_mock() {
            let result = store_erased(conn, &self.target, &self.events, options);
            return result.await.map_err(erase_error);
        }
        for chunk in references.chunks(store::MAX_LOCKED_EVENTS) {
            let (chunk, options) = (chunk.to_vec(), options.clone());
            let awaited = self.target.in_transaction(conn, move |conn, target| {
                Box::pin(async move { rewrite(conn, &target, &chunk, &options).await })
            });
            if let Some(id) = awaited.await.map_err(erase_error)? {
                return Err(requeued_error(id));
            }
        }
        Ok(())
    }
}

/// Erases `events`, in a transaction. If a consumer awaits one, returns its id and erases none.
async fn rewrite(
    conn: Conn<'_>,
    target: &ErasedTable,
    events: &[EventRef],
    options: &EraseOptions,
) -> Result<Option<Uuid>, DbErr> {
    let locked = target.lock(conn, events).await?;
    if locked.awaited.is_empty() {
        target
            .clear_deliveries(conn, events, options.erases_keys)
            .await?;
        if let Some(columns) = options.columns.get(&target.table) {
            let ids = events.iter().map(|event| event.id).collect_vec();
            let values = columns.clone().into_values();
            store::overwrite_columns(conn, table_ref(&target.table), &ids, &values).await?;
        }
        store_erased(conn, target, &locked.delivered, options).await?;
    }
    Ok(locked.awaited.first().copied())
}

async fn store_erased(
    conn: Conn<'_>,
    target: &ErasedTable,
    events: &[StoredPayload],
    options: &EraseOptions,
) -> Result<(), DbErr> {
    let erased = Vec::from_iter(events.iter().map(|event| erased(event, options)));
    store::erase(conn, &target.names, &erased, options.erases_keys).await
}

pub(super) fn reference(event: &StoredPayload) -> EventRef {
    EventRef {
        sequence: event.sequence,
        id: event.id,
    }
}

/// Returns the contents that an event has after the erasure.
fn erased(event: &StoredPayload, options: &EraseOptions) -> ErasedEvent {
    let mut headers = parse_object(event.headers.as_ref());
    let count = headers.len();
    headers.retain(|name, _| !options.headers.contains(name));
    let mut payload = None;
    if !options.keeps_values {
        headers.remove(NOT_ERASED_HEADER);
        payload = without_values(&event.payload, options);
    }
    ErasedEvent {
        event: reference(event),
        payload,
        headers: serde_json::to_string(&headers)
            .ok()
            .filter(|_| headers.len() < count),
    }
}

fn report(erasures: &[TableErasure], changes: &[Change], options: &EraseOptions) -> ErasureReport {
    let events = erasures.iter().flat_map(|erasure| &erasure.events);
    let count = events.clone().unique_by(|event| event.id).count();
    let remaining_headers = events
        .flat_map(|event| parse_object(event.headers.as_ref()).into_keys())
        .filter(|name| !options.headers.contains(name))
        .filter(|name| name != BACKFILL_HEADER && name != NOT_ERASED_HEADER)
        .filter(|name| !crate::event::tenant::is_tenant_header(name)) // like the topic, it remains
        .collect();
    let remaining_columns = entities_of(changes)
        .flat_map(|entity| remaining_columns(entity, options))
        .map(str::to_owned)
        .collect();
    ErasureReport {
        events: count,
        remaining_headers,
        remaining_columns,
        has_remaining_keys: count > 0 && !options.erases_keys,
    }
}

/// Returns the entity's part of [`ErasureReport::remaining_columns`].
pub(super) fn remaining_columns(entity: &AnyEntity, options: &EraseOptions) -> Vec<&'static str> {
    let overwritten = options.columns.get(&entity.outbox.table).cloned();
    let overwritten = overwritten.unwrap_or_default().into_values();
    let mut columns = entity.outbox.columns.clone();
    columns.retain(|&name| {
        Column::iter().all(|built_in| built_in.as_str() != name)
            && overwritten.iter().all(|value| value.column != name)
    });
    columns.extend(has_values_in_topic(entity).then_some("topic"));
    columns
}

fn has_values_in_topic(entity: &AnyEntity) -> bool {
    entity.topic_with.is_some() || entity.has_tenant_topics()
}

/// Returns the tables that may hold a copy of a change's event, possibly with duplicates.
fn tables_of(change: &Change) -> impl Iterator<Item = &TableName> {
    let both =
        (change.entity()).and_then(|it| Some([&it.outbox.table, &it.history.as_ref()?.table]));
    both.into_iter().flatten().chain([&change.location.outbox])
}

/// Returns a change's payload with only the [`KEPT_KEYS`], which drops `before`, `after` and
/// any custom members. In a CloudEvent, the members of its `data` are filtered. Returns `None` if
/// the payload or its `data` is not a JSON object.
fn without_values(payload: &JsonText, options: &EraseOptions) -> Option<String> {
    let mut members: Image = payload.parse().ok()?;
    let is_cloud_event = members.contains_key("specversion");
    if is_cloud_event && let Some(data) = members.get("data") {
        let erased = without_values(&to_json_text(data), options)?;
        members.insert("data".to_owned(), RawValue::from_string(erased).ok()?);
    } else {
        members.retain(|name, _| KEPT_KEYS.contains(&name.as_str()));
    }
    if options.erases_keys {
        members.remove("subject");
        // The member stays, because erased events are recognised by their members.
        if let Some(pk) = members.get_mut("pk") {
            *pk = RawValue::from_string("null".to_owned()).ok()?;
        }
    }
    serde_json::to_string(&members).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_erased_change_keeps_its_key_and_no_value() {
        let envelope = r#"{"model":"library.Loan","operation":"update","pk":7,"changed":["status"],"before":{"status":"open"},"after":{"status":"lost"},"occurred_at":"2026-12-01T12:00:00+00:00","reader":"Ada"}"#;
        let kept = r#"{"changed":["status"],"model":"library.Loan","occurred_at":"2026-12-01T12:00:00+00:00","operation":"update","pk":7}"#;
        let erased = |text: String| {
            without_values(&JsonText::from_text(text).unwrap(), &EraseOptions::new()).unwrap()
        };
        assert_eq!(erased(envelope.to_owned()), kept);
        let wrapped = |data: &str| format!(r#"{{"data":{data},"id":"1","specversion":"1.0"}}"#);
        assert_eq!(erased(wrapped(envelope)), wrapped(kept));
    }
}
