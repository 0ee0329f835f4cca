//! The rules that a captured write must satisfy.

use std::collections::BTreeSet;

use hare_seaorm_tests::{Backend, Event};
use sea_orm::DbBackend;
use serde_json::Value as Json;

use super::program::{KeyChange, Statement, Write};
use super::session::Reply;
use super::tables::{self, CAPTURED, COLUMNS, OWNER, Row, Rows, Schema};
use crate::together::Failure;

/// The effects of one write.
pub struct Outcome {
    pub reply: Reply,
    pub before: Rows,
    pub after: Rows,
    pub events: Vec<Event>,
}

/// Returns whether the library may refuse `write` with the message `what`. This is the only list of
/// accepted refusals.
pub fn may_refuse(backend: Backend, schema: Schema, write: &Write, what: &str) -> bool {
    let Write { table, clauses, .. } = *write;
    let is_mysql = backend.is_mysql_family();
    let is_update = matches!(write.statement, Statement::Update(_));
    let may_cascade = matches!(schema, Schema::Trees | Schema::Cascades)
        && (!is_update || clauses.key != KeyChange::None);
    let is_multi_statement = backend == Backend::Sqlite || tables::is_portable(table);
    let needs_old_rows = tables::has_before_image(table) || clauses.key != KeyChange::None;
    let reads_rows_first = is_mysql
        || may_cascade
        || (is_update && is_multi_statement && needs_old_rows && table != OWNER);
    let has_join_or_with = clauses.has_join || clauses.has_with;
    let is_select = matches!(write.statement, Statement::InsertSelect(..));
    let sql = match &write.statement {
        Statement::Update(update) => DbBackend::MySql.build(update).sql,
        Statement::Delete(delete) => DbBackend::MySql.build(delete).sql,
        _ => String::new(),
    };
    // Custom SQL can be in lower case.
    let derived = format!("from `{table}` order by");
    let reads_own_table = sql
        .split_once(" WHERE ")
        .is_some_and(|(_, filter)| filter.to_lowercase().contains(&derived));
    // The cascade of a delete can change a derived table that is filled late.
    let reads_children = schema == Schema::Cascades
        && !is_update
        && (CAPTURED.iter()).any(|child| sql.to_lowercase().contains(&format!("from `{child}`")));
    let accepted = [
        ("WITH", has_join_or_with && reads_rows_first),
        (
            "ORDER BY or LIMIT",
            clauses.has_order && table == OWNER && may_cascade,
        ),
        (
            "an expression",
            clauses.key == KeyChange::Expression && reads_rows_first,
        ),
        // InnoDB cascades row by row, and a derived table can be filled in mid-statement.
        (
            "changes which rows it selects",
            is_mysql
                && ((schema == Schema::Trees && !is_update) || reads_own_table || reads_children),
        ),
        (
            "from a SELECT",
            is_select && clauses.has_on_conflict && is_mysql,
        ),
    ];
    accepted
        .iter()
        .any(|(words, applies)| *applies && what.contains(words))
}

/// Returns whether one run hit the MySQL bug that stops a sorted delete at the first row that its
/// own cascade has removed. That depends on the table's statistics, so two plain runs can differ.
pub fn stopped_early(
    backend: Backend,
    schema: Schema,
    write: &Write,
    captured: &Outcome,
    plain: &Outcome,
) -> bool {
    let is_part_of = |part: &Outcome, whole: &Outcome| {
        matches!(
            (&part.reply, &whole.reply),
            (Reply::Count(fewer @ 1..), Reply::Count(all)) if fewer < all
        ) && whole.after.keys().all(|key| part.after.contains_key(key))
    };
    (backend, schema) == (Backend::MySql, Schema::Trees)
        && matches!(write.statement, Statement::Delete(_))
        && write.clauses.has_order
        && (is_part_of(plain, captured) || is_part_of(captured, plain))
}

pub fn same_outcome(captured: &Outcome, plain: &Outcome) -> Result<(), Failure> {
    if captured.reply.is_like(&plain.reply) && captured.after == plain.after {
        return Ok(());
    }
    Err(format!(
        "the {} differ\nplain:    {:?}\ncaptured: {:?}, {} events\nrows, plain -> captured:\n{}",
        if captured.reply.is_like(&plain.reply) {
            "rows"
        } else {
            "results"
        },
        plain.reply,
        captured.reply,
        captured.events.len(),
        describe_changes(&plain.after, &captured.after),
    ))
}

/// Checks that each changed row has exactly one event, with the images of its payload. A write that
/// failed must have changed nothing.
pub fn exact_events(write: &Write, outcome: &Outcome) -> Result<(), Failure> {
    let Outcome {
        reply,
        before,
        after,
        events,
    } = outcome;
    if reply.count().is_none() && (before != after || !events.is_empty()) {
        return Err(format!(
            "a failed write had effects\n{reply:?}, {} events\n{}",
            events.len(),
            describe_changes(before, after)
        ));
    }
    let mut unexpected = Vec::from_iter(events.iter().map(|event| {
        let [key, old, new] = ["pk", "before", "after"].map(|field| &event.payload[field]);
        let [old, new] = [old, new].map(image);
        describe_event(
            &event.topic,
            event.operation(),
            key,
            old.as_ref(),
            new.as_ref(),
        )
    }));
    let is_update = matches!(write.statement, Statement::Update(_));
    let mut take = |event: &str| {
        let index = unexpected.iter().position(|emitted| emitted == event);
        index.map(|index| unexpected.remove(index)).is_some()
    };
    let mut missing = Vec::new();
    for (table, old, new) in pairs(before, after) {
        // An update also has events for the rows that already had its values.
        if !CAPTURED.contains(&table) || (old == new && !(is_update && table == write.table)) {
            continue;
        }
        // `ON DELETE SET NULL` can update a row before the same statement deletes it.
        let orphan = old
            .filter(|_| new.is_none())
            .and_then(|row| orphaned(table, row));
        let orphan = orphan.filter(|row| take(&expected_event(table, old, Some(row))));
        let event = expected_event(table, orphan.as_ref().or(old), new);
        if !take(&event) && old != new {
            missing.push(event);
        }
    }
    let has_event_per_row =
        is_update && write.table != OWNER && write.clauses.key == KeyChange::None;
    let is_miscounted = has_event_per_row && reply.count().unwrap_or(0) != events.len() as u64;
    if missing.is_empty() && unexpected.is_empty() && !is_miscounted {
        return Ok(());
    }
    Err(format!(
        "the events are wrong\n{reply:?}, {} events\n\
         missing: {missing:#?}\nunexpected: {unexpected:#?}",
        events.len()
    ))
}

/// Returns `row` after `ON DELETE SET NULL`, if that action can change it.
fn orphaned(table: &str, row: &Row) -> Option<Row> {
    let [id, label, parent, owner, n, revision] = *row;
    (tables::sets_null(table) && parent.is_some()).then_some([id, label, None, owner, n, revision])
}

fn image(json: &Json) -> Option<Row> {
    let value = |column| serde_json::from_value(json.get(column).unwrap().clone()).unwrap();
    (!json.is_null()).then(|| COLUMNS.map(value))
}

fn expected_event(table: &str, old: Option<&Row>, new: Option<&Row>) -> String {
    let operation = match (old, new) {
        (None, _) => "insert",
        (_, None) => "delete",
        _ => "update",
    };
    let key = new.or(old).expect("a row")[0].into();
    // The payload `after` omits the old row only from updates.
    let has_old =
        tables::has_before_image(table) || (new.is_none() && tables::has_after_image(table));
    let old = old.filter(|_| has_old);
    let new = new.filter(|_| tables::has_after_image(table));
    describe_event(table, operation, &key, old, new)
}

fn describe_event(
    table: &str,
    operation: &str,
    key: &Json,
    old: Option<&Row>,
    new: Option<&Row>,
) -> String {
    format!("{operation} {key} of {}", describe_change(table, old, new))
}

fn describe_change(table: &str, old: Option<&Row>, new: Option<&Row>) -> String {
    let [old, new] = [old, new].map(|row| row.map_or("none".to_owned(), tables::tuple));
    format!("{table}: {old} -> {new}")
}

fn describe_changes(before: &Rows, after: &Rows) -> String {
    let changes = pairs(before, after).filter(|(_, old, new)| old != new);
    Vec::from_iter(changes.map(|(table, old, new)| describe_change(table, old, new))).join("\n")
}

/// Returns each row's table, and its versions in `before` and `after`.
fn pairs<'r>(
    before: &'r Rows,
    after: &'r Rows,
) -> impl Iterator<Item = (&'static str, Option<&'r Row>, Option<&'r Row>)> {
    let names = BTreeSet::from_iter(before.keys().chain(after.keys()));
    names
        .into_iter()
        .map(|name| (name.0, before.get(name), after.get(name)))
}
