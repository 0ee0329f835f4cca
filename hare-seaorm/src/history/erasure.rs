//! Removes column values from stored events, for erasure requests (GDPR).

use futures_util::FutureExt;
use itertools::Itertools;
use sea_orm::ConnectionTrait;
use serde_json::value::RawValue;

use super::change::Change;
use super::entity::Entity;
use super::image::{Image, to_json_text};
use super::source::{check_tenants_of, table_names};
use super::subscriptions::{check_received, unlisted_snapshots};
use crate::capture::TableName;
#[cfg(feature = "rbac")]
use crate::capture::{Operation, check_permission, table_ref};
use crate::connection::Conn;
use crate::error::Error;
use crate::json::JsonText;
use crate::store::attempts;
use crate::store::history::{self as store, NewPayload, StoredPayload};
use crate::store::publish::EventRef;
use crate::store::subscriptions::erasure as deliveries;
use crate::store::table::TableNames;

/// Permanently removes the column values from changes, for example to honour an erasure request
/// (GDPR).
///
/// It removes the `before` and `after` values and any data that the entity's `extend` function
/// added. It also removes the events' recorded delivery errors, which may quote the values. The
/// primary key, operation, column names, time and headers remain, so a header should identify a
/// user by id rather than by name.
///
/// To erase a person's data, erase the history of each row that holds it. Erased changes cannot be
/// undone, and a replay skips them. With `capture(history)`, both copies of each event are erased.
/// So are the snapshots of the same rows from a [subscription's backfill](crate::Start::Backfill),
/// which `hare_history` does not list.
///
/// # Errors
///
/// - [`Error::Unsupported`] if several tenants share the outbox. Nothing is erased.
/// - [`Error::Unsupported`] if an event outside `hare_history` has not been delivered yet, because
///   its consumers would receive it without the values. Nothing is erased.
/// - [`Error::Unsupported`] if an event is pending or a dead letter in any subscription, or if a
///   new subscription is still copying the retained events. Nothing is erased.
/// - [`Error::Config`] if the outbox has subscriptions whose tables the role cannot see. Nothing is
///   erased.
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
    erase_on(Conn::new(db), changes).boxed().await
}

/// Implements [`erase`].
async fn erase_on(conn: Conn<'_>, changes: &[Change]) -> Result<(), Error> {
    check_tenants_of(conn, changes).await?;
    let erase_error = |source| Error::database("erasing a history", source);
    let snapshots = unlisted_snapshots(conn, changes)
        .await
        .map_err(erase_error)?;
    let ids_by_table = changes
        .iter()
        .chain(&snapshots)
        .flat_map(|change| tables_of(change).map(|table| (table, change.event_id)))
        .unique()
        .into_group_map();
    // Check all tables before writing to any, so that a rejected call erases nothing.
    let mut erasures = Vec::new();
    for (outbox, ids) in ids_by_table {
        #[cfg(feature = "rbac")]
        check_permission(conn, &table_ref(outbox), Operation::Update).map_err(erase_error)?;
        let names = table_names(conn, outbox);
        let events = store::read_payloads(conn, &names, &ids)
            .await
            .map_err(erase_error)?;
        check_delivered(outbox, &events)?;
        let is_outbox = *outbox != TableName::of::<Entity>();
        let has_deliveries = !events.is_empty()
            && is_outbox
            && deliveries::has_tables(conn, &names)
                .await
                .map_err(erase_error)?;
        let erasure = TableErasure::new(names, &events, has_deliveries);
        // A dispatch adds an event's rows before it publishes the event, so they are visible.
        if has_deliveries {
            check_received(conn, &erasure.names, &erasure.events).await?;
        } else if is_outbox {
            deliveries::require_no_hidden_tables(conn, &erasure.names, &erasure.events).await?;
        }
        erasures.push(erasure);
    }
    for erasure in erasures {
        store::replace_payloads(conn, &erasure.names, &erasure.payloads)
            .await
            .map_err(erase_error)?;
        if erasure.has_deliveries {
            deliveries::clear_errors(conn, &erasure.names, &erasure.events)
                .await
                .map_err(erase_error)?;
        }
        let event_ids = erasure.events.iter().map(|event| event.id).collect_vec();
        attempts::remove(conn, &event_ids)
            .await
            .map_err(erase_error)?;
    }
    Ok(())
}

/// The writes that erase some events of one table.
struct TableErasure {
    names: TableNames,
    /// The events' payloads without their column values.
    payloads: Vec<NewPayload>,
    /// The events whose recorded delivery errors are removed.
    events: Vec<EventRef>,
    /// Whether the events may have rows in `hare_delivery`.
    has_deliveries: bool,
}

impl TableErasure {
    fn new(names: TableNames, events: &[StoredPayload], has_deliveries: bool) -> Self {
        let payloads = events.iter().filter_map(|event| {
            Some(NewPayload {
                sequence: event.sequence,
                id: event.id,
                payload: without_values(&event.payload)?,
            })
        });
        let references = events.iter().map(|event| EventRef {
            sequence: event.sequence,
            id: event.id,
        });
        Self {
            names,
            payloads: payloads.collect(),
            events: references.collect(),
            has_deliveries,
        }
    }
}

/// Returns the tables that may hold a copy of a change's event, possibly with duplicates.
fn tables_of(change: &Change) -> impl Iterator<Item = &TableName> {
    let outbox_and_history = change
        .entity()
        .and_then(|entity| Some([&entity.outbox.table, &entity.history.as_ref()?.table]));
    outbox_and_history
        .into_iter()
        .flatten()
        .chain([&change.location.outbox])
}

/// Fails if one of the events has not been delivered yet. `hare_history` is exempt, because its
/// events are never delivered.
fn check_delivered(outbox: &TableName, events: &[StoredPayload]) -> Result<(), Error> {
    if *outbox != TableName::of::<Entity>()
        && let Some(undelivered) = events.iter().find(|event| event.published_at.is_none())
    {
        return Err(Error::cannot(
            format!("erase event {}", undelivered.id),
            "it is not delivered yet, so consumers would receive it without its values; wait \
             until it is delivered, or discard it first if it is a dead letter",
        ));
    }
    Ok(())
}

/// Returns a change's payload with only the `RETAINED` members, which drops `before`, `after` and
/// any custom members. A CloudEvent keeps its attributes, and only its `data` is filtered. Returns
/// `None` if the payload or its `data` is not a JSON object.
fn without_values(payload: &JsonText) -> Option<String> {
    const RETAINED: [&str; 5] = ["model", "operation", "pk", "changed", "occurred_at"];
    let mut members: Image = payload.parse().ok()?;
    let is_cloud_event = members.contains_key("specversion");
    if is_cloud_event && let Some(data) = members.get("data") {
        let erased = without_values(&to_json_text(data))?;
        members.insert("data".to_owned(), RawValue::from_string(erased).ok()?);
    } else {
        members.retain(|name, _| RETAINED.contains(&name.as_str()));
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
        let erased = |text: String| without_values(&JsonText::from_text(text).unwrap()).unwrap();
        assert_eq!(erased(envelope.to_owned()), kept);
        let wrapped = |data: &str| format!(r#"{{"data":{data},"id":"1","specversion":"1.0"}}"#);
        assert_eq!(erased(wrapped(envelope)), wrapped(kept));
    }
}
