//! Combines a rewritten write and the INSERT of its events into one reusable statement.
//!
//! The write becomes the CTE `hare_written`, from which the events are selected.

use std::sync::atomic::AtomicBool;

use itertools::Itertools;
use sea_orm::DbBackend;

use super::event::{EventSpec, insert_prefix, select_events};
use super::outbox_columns;
use super::rewrite::RewrittenWrite;
use super::target::Target;
use super::template::Template;
use crate::capture::data::AnyEntity;
use crate::capture::engine::mark;
use crate::capture::engine::write::ResultMode;
use crate::capture::event::routing::topic_parts;
use crate::capture::sql::quoted;

/// The SQL for a write and its events, without bound values.
#[derive(Debug)]
pub(super) struct CachedStatement {
    /// The CTEs and the main query. The leading `WITH` and the main query's `WHERE` clause are
    /// added for each execution.
    pub(super) template: Template,
    /// The conditions for the main query's `WHERE` clause, which set the [`mark`] and check the
    /// result of the write.
    pub(super) conditions: Vec<String>,
    /// The topics of the events that the statement may emit. Empty if they depend on the rows'
    /// tenants, which signals any topic.
    pub(super) topics: Vec<String>,
    /// The columns that an upsert assigns in existing rows. Empty for other writes.
    pub(super) upserted_columns: Vec<String>,
    /// Whether the write is an upsert with a *guard*: a condition that stops the write if it would
    /// trigger a foreign key action.
    pub(super) is_guarded_upsert: bool,
    /// Whether the guard of this update or delete has ever stopped it from writing.
    pub(super) guard_fired: AtomicBool,
}

impl CachedStatement {
    /// Builds the statement for `write`. Returns `None` if a value can only be encoded in Rust, or
    /// if the write has no events.
    pub(super) fn build(
        entity: &AnyEntity,
        write: RewrittenWrite<'_>,
        mode: ResultMode,
    ) -> Option<Self> {
        let captured: Vec<&EventSpec> = write
            .events
            .iter()
            .filter(|event| entity.operations.contains(event.operation))
            .collect();
        if captured.is_empty() {
            return None;
        }
        let target = Target::declared(entity);
        let mut event_rows = Template::default();
        for (index, event) in captured.iter().enumerate() {
            if index > 0 {
                event_rows.push(" UNION ALL ");
            }
            event_rows.append(select_events(entity, &target, &write.returned, event)?);
        }

        let aliases: Vec<String> = write.returned.aliases().collect();
        let mut sql = Template::from_text(format!(
            "\"hare_written\" ({}{}) AS (",
            aliases.join(", "),
            write.extra_aliases
        ));
        sql.append(write.sql);
        sql.push(")");

        let may_skip_rows = captured.iter().any(|event| event.changes.is_some());
        let insert = insert_events(entity, &target, event_rows, may_skip_rows, &mut sql);
        let has_one_event_per_row = captured.len() == write.events.len() && !may_skip_rows;
        if mode != ResultMode::Rows && has_one_event_per_row {
            // The caller needs only the number of written rows. The INSERT adds one event per
            // written row and so reports the same number, which lets it be the main query.
            sql.push(" ");
            sql.append(insert);
        } else {
            sql.push(", \"hare_events\" AS (");
            sql.append(insert);
            sql.push(") SELECT ");
            // Select columns only if the caller wants rows. An empty select list still yields the
            // row count.
            if mode == ResultMode::Rows {
                sql.push(&model_columns(entity, &aliases));
            }
            sql.push(" FROM \"hare_written\"");
        }

        let topics = captured
            .iter()
            .filter(|_| !entity.has_tenant_topics())
            .map(|event| topic_parts(entity, &entity.label, event.operation.past_tense()).0)
            .collect();
        let mark = mark::condition(DbBackend::Postgres, [entity]);
        Some(Self {
            template: sql,
            conditions: mark.into_iter().chain(write.postconditions).collect(),
            topics,
            upserted_columns: write.upserted_columns,
            is_guarded_upsert: write.is_guarded_upsert,
            guard_fired: AtomicBool::new(false),
        })
    }
}

/// Returns the INSERT of the event `rows` into the outbox.
///
/// If the entity also copies its events to `hare_history`, appends two CTEs to `ctes`. `hare_built`
/// builds the rows once for both tables, and `hare_copies` inserts them into the history table.
/// Taking the rows from the outbox INSERT with `RETURNING` instead would need the SELECT privilege
/// on the outbox. With `skip_unchanged`, `hare_built` has the column `is_delivered`, which filters
/// the returned INSERT if `may_skip_rows` is true.
pub(super) fn insert_events(
    entity: &AnyEntity,
    target: &Target,
    rows: Template,
    may_skip_rows: bool,
    ctes: &mut Template,
) -> Template {
    const SHARED: &str = "\"id\", \"topic\", \"payload\", \"headers\"";
    let custom_columns = outbox_columns::names(entity);
    let mut insert = Template::from_text(insert_prefix(&target.outbox, &custom_columns));
    let Some(history) = &target.history else {
        insert.push("SELECT * FROM (");
        insert.append(rows);
        insert.push(") AS \"event\"");
        return insert;
    };
    let copied = outbox_columns::aliases(entity);
    let flag = if entity.skips_unchanged() {
        ", \"is_delivered\""
    } else {
        ""
    };
    ctes.push(&format!(
        ", \"hare_built\" ({SHARED}, \"ordering_key\"{copied}, \"history_key\"{flag}) AS ("
    ));
    ctes.append(rows);
    ctes.push(&format!(
        "), \"hare_copies\" AS ({}SELECT {SHARED}, \"history_key\" FROM \"hare_built\")",
        insert_prefix(history, "")
    ));
    insert.push(&format!(
        "SELECT {SHARED}, \"ordering_key\"{copied} FROM \"hare_built\""
    ));
    if may_skip_rows {
        insert.push(" WHERE \"is_delivered\"");
    }
    insert
}

/// Returns a select list that renames the columns of `hare_written` to the names that the model
/// reads. `aliases` must start with one alias for each column of the entity, in order.
fn model_columns(entity: &AnyEntity, aliases: &[String]) -> String {
    entity
        .columns
        .iter()
        .zip(aliases)
        .map(|(column, alias)| format!("{alias} AS {}", quoted(column.name)))
        .join(", ")
}
