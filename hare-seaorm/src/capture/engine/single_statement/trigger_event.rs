//! Adapts the SQL for events to the rows `old` and `new` of a
//! [capture trigger](crate::capture::triggers).

use itertools::{Itertools, izip};

use super::cached_statement::insert_events;
pub(crate) use super::event::CLOUD_EVENT_PAYLOAD;
use super::event::{Changed, EventSpec, select_events};
use super::key_change::fingerprints;
use super::returned::{ReturnedColumns, RowVersion};
use super::template::Template;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::operation::Operation;
use crate::capture::engine::postgres::old_row::old_value;
use crate::capture::engine::write::ResultMode;
use crate::capture::event::key_change::key_change_error;
use crate::capture::sql::literal;

pub(crate) use super::target::Target;

/// Returns a PL/pgSQL statement that inserts the event of one row into `target`, or `None` if a
/// value can only be encoded in Rust.
///
/// It reads the variables of [`Template::into_plpgsql`], and `hare_changed` for an update.
/// `clauses` follow the select list that reads `old` and `new`.
pub(crate) fn insert_event(
    entity: &AnyEntity,
    target: &Target,
    operation: Operation,
    clauses: &str,
) -> Option<String> {
    let mut returned = ReturnedColumns::new(entity, ResultMode::Count);
    let event = if operation == Operation::Update {
        EventSpec::for_update(entity, &mut returned, Changed::Sql("hare_changed"))?
    } else {
        EventSpec::for_all_rows(operation)
    };
    let values = returned.columns().map(|(version, column)| {
        let is_old = version == RowVersion::Old || operation == Operation::Delete;
        old_value(if is_old { "old" } else { "new" }, column)
    });
    let mut sql = Template::from_text(format!(
        "WITH \"hare_written\" ({}) AS (SELECT {}{clauses})",
        returned.aliases().join(", "),
        values.collect::<Option<Vec<_>>>()?.join(", ")
    ));
    let rows = select_events(entity, target, &returned, &event)?;
    let insert = insert_events(entity, target, rows, event.changes.is_some(), &mut sql);
    sql.push(" ");
    sql.append(insert);
    sql.into_plpgsql()
}

/// Returns PL/pgSQL statements that fail if an update has changed a fixed column, or `None` if a
/// value can only be encoded in Rust. Each comparison also requires `condition`.
pub(crate) fn reject_key_change(entity: &AnyEntity, condition: &str) -> Option<String> {
    let old = fingerprints(entity, |column| old_value("old", column))?;
    let new = fingerprints(entity, |column| old_value("new", column))?;
    let mut statements = izip!(entity.fixed_columns(), old, new).map(|(column, old, new)| {
        let message = literal(&key_change_error(entity, column).to_string());
        format!(
            "IF {condition} AND {old} <> {new} THEN
        RAISE check_violation USING MESSAGE = {message};
      END IF;
      "
        )
    });
    Some(statements.join(""))
}
