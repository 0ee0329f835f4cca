//! Finds the dependent rows that an undo leaves out, such as the grandchildren of a family.
//!
//! Nothing links the events of a cascade to their cause. They are written at about the same time,
//! and an event's id starts with its time, so a range of the index of ids has them all. Tested in
//! `tests/history/{family,undo}.rs`.

use std::collections::HashSet;

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr};
use uuid::Uuid;

use super::losses::Losses;
use super::step::{Step, column_named};
use crate::capture::{Action, AnyEntity, Code, ForeignKey, Operation};
use crate::connection::Conn;
use crate::error::is_denied;
use crate::event::transaction::TRANSACTION_ID_HEADER;
use crate::history::change::Change;
use crate::history::change::image::{json_eq, parse_object};
use crate::history::change::recorded::RecordedRow;
use crate::history::source::{check_readable, history_table, table_names};
use crate::store::{catalog, history as store};

/// How far the ids of a cascade's events are assumed to be from that of their cause: one minute. A
/// UUIDv7 has the milliseconds above its lowest 80 bits.
const WINDOW: u128 = 60_000 << 80;

const MISSING: &str = "the foreign key may have deleted or unlinked rows together with a restored \
    row, and their changes are not part of the undo, so add them to the list";

const UNCAPTURED: &str = "the foreign key may have deleted or unlinked rows together with a \
    restored row, and no entity of that table records such changes";

/// Adds a loss for each table whose rows may have been deleted or unlinked together with a row that
/// `steps` restore, unless those changes have events that are all `undone`.
pub(super) async fn report_missing(
    conn: Conn<'_>,
    steps: &[Step],
    foreign_keys: &[ForeignKey],
    undone: &HashSet<Uuid>,
    losses: &mut Losses,
) -> Result<(), DbErr> {
    let backend = conn.backend();
    for key in foreign_keys {
        let operation = match key.on_delete {
            // MariaDB hides the actions from a role with only table privileges.
            Action::Cascade | Action::Hidden => Operation::Delete,
            Action::SetNull | Action::SetDefault => Operation::Update,
            Action::Restrict => continue,
        };
        let restores_parent = |step: &&Step| {
            step.operation == Operation::Insert && key.parent.is(&step.entity.table, backend)
        };
        let parents = steps.iter().filter(restores_parent).collect_vec();
        let Some(parent) = parents.first() else {
            continue;
        };
        let records = |it: &&AnyEntity| it.code != Code::Sink && it.operations.contains(operation);
        let children = key.child.entities(backend).filter(records).collect_vec();
        let (table, column) = (&key.child.name, &key.columns[0]);
        if children.is_empty() {
            losses.add(table, &parent.change, column, UNCAPTURED);
        }
        for child in children {
            if let Some(change) = find(conn, key, steps, &parents, child, operation, undone).await?
            {
                losses.add(&child.table, &change, column, MISSING);
            }
        }
    }
    Ok(())
}

/// Returns a change of `child` that the delete of one of `parents` may have caused through `key`.
/// If the role cannot read the child's events, it returns the first parent's change.
async fn find(
    conn: Conn<'_>,
    key: &ForeignKey,
    steps: &[Step],
    parents: &[&Step],
    child: &'static AnyEntity,
    operation: Operation,
    undone: &HashSet<Uuid>,
) -> Result<Option<Change>, DbErr> {
    let (backend, table) = (conn.backend(), history_table(child));
    let (names, unknown) = (table_names(conn, table), Change::clone(&parents[0].change));
    // On PostgreSQL, a failed query would abort the transaction.
    if *table != unknown.location.outbox
        && (check_readable(conn, table).is_err()
            || !catalog::table_exists(conn, &names).await?
            || catalog::would_be_denied(conn, &names, &table.table).await?)
    {
        return Ok(Some(unknown));
    }
    let referenced = |step: &&Step| values(step.entity, &step.to, &key.referenced, backend);
    let parents_by_values = parents.iter().copied().into_group_map_by(referenced);
    let is_effect = |change: &Change| {
        if change.model != child.label || change.operation != operation {
            return false;
        }
        let [before, after] = [change.recorded_before(), change.recorded_after()]
            .map(|row| values(child, &row?, &key.columns, backend));
        let Some(causes) = parents_by_values.get(&before) else {
            return before.is_none() && operation == Operation::Delete;
        };
        before != after && !causes.iter().all(|it| has_other_context(it, child, change))
    };
    // A row that the undo restores can have events from an earlier delete that was undone.
    let effects = steps.iter().filter(|step| is_effect(&step.change));
    let restored: HashSet<&str> = effects.map(|step| step.change.pk.as_str()).collect();
    let labels = child.labels().cloned().collect_vec();
    for mut ids in id_ranges(parents) {
        loop {
            let events = match store::events_between(conn, &names, &labels, ids).await {
                Err(error) if is_denied(&error) => return Ok(Some(unknown)),
                events => events?,
            };
            let Some(last) = events.last() else { break };
            ids[0] = last.id;
            let others = events.into_iter().filter(|it| !undone.contains(&it.id));
            let found = others
                .filter_map(|event| Change::from_stored(table, event))
                .filter(|it| !it.location.is_received && !restored.contains(it.pk.as_str()))
                .find(is_effect);
            if found.is_some() {
                return Ok(found);
            }
        }
    }
    Ok(None)
}

/// Returns true if a header shows that `change` and the change of `parent` come from different
/// statements. Within one, only tracing and `extend` functions can give a header several values.
fn has_other_context(parent: &Step, child: &AnyEntity, change: &Change) -> bool {
    let is_plain = parent.entity.code == Code::None && child.code == Code::None;
    let headers = parse_object(Some(&parent.change.headers));
    let mut others = parse_object(Some(&change.headers)).into_iter();
    others.any(|(name, value)| {
        (name == TRANSACTION_ID_HEADER || (is_plain && !name.starts_with("trace")))
            && headers.get(&name).is_some_and(|it| !json_eq(it, &value))
    })
}

/// Returns the ranges of ids around the events of `steps`, without overlaps.
fn id_ranges(steps: &[&Step]) -> Vec<[Uuid; 2]> {
    let ids = steps.iter().map(|it| it.change.event_id.as_u128()).sorted();
    let ranges = ids.map(|id| [id.saturating_sub(WINDOW), id.saturating_add(WINDOW)]);
    let merged = ranges.coalesce(|a, b| (b[0] <= a[1]).then_some([a[0], b[1]]).ok_or((a, b)));
    merged.map(|range| range.map(Uuid::from_u128)).collect()
}

/// Returns the values of `columns` in `row`, in a form that ignores their type and case.
fn values(
    entity: &AnyEntity,
    row: &RecordedRow,
    columns: &[String],
    backend: DbBackend,
) -> Option<Vec<String>> {
    let text = |name: &String| {
        let json = row.json(column_named(entity, name, backend)?)?;
        Some(json.get().trim_matches('"').to_lowercase())
    };
    columns.iter().map(text).collect()
}
