//! Detects processes that lack the `triggers` option although the triggers are installed. Such a
//! process does not mark its writes, so each gets one event from it and one from a trigger.

use std::collections::HashMap;

use chrono::TimeDelta;
use sea_orm::prelude::{DateTimeUtc, Uuid};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};
use serde_json::Value;

use super::catalog::{ROW_TRIGGER, Table};
use super::session::ORIGIN_HEADER;
use crate::capture::data::operation::Operation::{Delete, Insert, Update};
use crate::capture::data::{AnyEntity, EnvelopeForm};
use crate::capture::event::routing::topic_parts;
use crate::capture::schema::registry;
use crate::capture::sql::{literal, quoted_table};
use crate::connection::Conn;

const MAX_SCANNED_EVENTS: u32 = 1_000;
const MAX_PAYLOAD_BYTES: u32 = 65_536;

/// Returns each of `entities` whose writes in this process get two events, with the problem.
pub(crate) async fn unmarked_writers(
    conn: Conn<'_>,
    entities: &[&'static AnyEntity],
) -> Result<Vec<(&'static AnyEntity, String)>, DbErr> {
    let mut unmarked = entities.to_vec();
    unmarked.retain(|entity| !entity.has_triggers && entity.operations.any());
    let tables: Value = unmarked.iter().map(|entity| quoted_table(entity)).collect();
    let sql = format!(
        "SELECT f.prosrc FROM json_array_elements_text(CAST($1 AS json)) \
         WITH ORDINALITY AS wanted (name, n) \
         LEFT JOIN pg_catalog.pg_trigger t ON t.tgname = '{ROW_TRIGGER}' AND t.tgparentid = 0 \
         AND t.tgenabled IN ('O', 'A') AND t.tgrelid = to_regclass(wanted.name) \
         LEFT JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid ORDER BY n"
    );
    let query =
        Statement::from_sql_and_values(DbBackend::Postgres, sql, [tables.to_string().into()]);
    let rows = conn.query_all_raw(query).await?;
    let mut problems = Vec::new();
    for (entity, row) in unmarked.iter().zip(rows) {
        let Some(body) = row.try_get_by_index::<Option<String>>(0)? else {
            continue;
        };
        let label = &entity.label;
        // If another entity of the table has the option, triggers with another label are its own.
        let is_shared = registry::wants_triggers(&entity.table);
        if !is_shared || body.contains(&literal(label)) {
            let problem = format!(
                "`{}` has capture triggers, but `{label}` does not set `triggers`, so its writes \
                 produce duplicate events: set the option, or run `capture::triggers::remove`",
                entity.table
            );
            problems.push((*entity, problem));
        }
    }
    Ok(problems)
}

struct Event {
    id: Uuid,
    created_at: DateTimeUtc,
    is_from_trigger: bool,
    envelope: Value,
}

impl Event {
    /// Returns true if both events seem to describe one change. `other` must be of the same row.
    fn duplicates(&self, other: &Self) -> bool {
        let (trigger, library) = match (self.is_from_trigger, other.is_from_trigger) {
            (true, false) => (&self.envelope, &other.envelope),
            (false, true) => (&other.envelope, &self.envelope),
            _ => return false,
        };
        // Two updates can only be compared by a value that the library assigned and that changed.
        let assigned = library["changed"].as_array().map_or(&[][..], Vec::as_slice);
        let is_comparable = trigger["changed"].as_array().is_none_or(|fields| {
            fields
                .iter()
                .filter(|field| assigned.contains(field))
                .filter_map(Value::as_str)
                .any(|field| trigger["after"].get(field).is_some())
        });
        is_comparable
            && (self.created_at - other.created_at).abs() < TimeDelta::seconds(1)
            && ["operation", "before", "after"]
                .iter()
                .all(|key| trigger[key] == library[key])
    }
}

/// Returns a warning if the latest events of the past day suggest that another process lacks the
/// option. Returns `None` if the role cannot read the outbox.
pub(crate) async fn in_recent_events(
    conn: Conn<'_>,
    entity: &AnyEntity,
) -> Result<Option<String>, DbErr> {
    let mut latest: HashMap<String, Event> = HashMap::new();
    for event in recent_events(conn, entity).await? {
        let key = event.envelope["pk"].to_string();
        if let Some(later) = latest.get(&key).filter(|later| later.duplicates(&event)) {
            return Ok(Some(format!(
                "the events {} and {} of `{entity}` look like duplicates from the library and a \
                 trigger, written at {}: deploy the `triggers` option to every process that writes \
                 `{}`",
                event.id, later.id, later.created_at, entity.table
            )));
        }
        latest.insert(key, event);
    }
    Ok(None)
}

/// Returns the entity's recent events, newest first.
async fn recent_events(conn: Conn<'_>, entity: &AnyEntity) -> Result<Vec<Event>, DbErr> {
    let table = Table::read(conn, entity).await?;
    let outbox = table.as_ref().and_then(|table| table.outboxes.first());
    let Some(outbox) = outbox.filter(|outbox| outbox.is_readable) else {
        return Ok(Vec::new());
    };
    let sql = format!(
        "SELECT id, created_at, strpos(CAST(headers AS text), '\"{ORIGIN_HEADER}\"') > 0, \
         CAST(payload AS text) \
         FROM (SELECT * FROM {} ORDER BY sequence DESC LIMIT {MAX_SCANNED_EVENTS}) AS latest \
         WHERE (starts_with(topic, $1) OR starts_with(topic, $2) OR starts_with(topic, $3)) \
         AND created_at > now() - interval '1 day' \
         AND octet_length(CAST(payload AS text)) <= {MAX_PAYLOAD_BYTES} ORDER BY sequence DESC",
        outbox.name
    );
    let operations = [Insert, Update, Delete];
    let topics = operations.map(|it| topic_parts(entity, &entity.label, it.past_tense()).0.into());
    let query = Statement::from_sql_and_values(DbBackend::Postgres, sql, topics);
    let mut events = Vec::new();
    for row in conn.query_all_raw(query).await? {
        let (id, created_at, is_from_trigger, payload): (_, _, _, String) =
            row.try_get_many_by_index()?;
        // A payload that `Value` cannot represent is not compared.
        let mut envelope: Value = serde_json::from_str(&payload).unwrap_or_default();
        if entity.envelope == EnvelopeForm::CloudEvents {
            envelope = envelope["data"].clone();
        }
        if envelope["model"] == entity.label.as_str() {
            events.push(Event {
                id,
                created_at,
                is_from_trigger,
                envelope,
            });
        }
    }
    Ok(events)
}
