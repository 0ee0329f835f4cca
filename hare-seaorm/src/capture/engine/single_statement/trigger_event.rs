//! Adapts the SQL for events to the rows `old` and `new` of a
//! [capture trigger](crate::capture::triggers).

use itertools::{Itertools, izip};

use super::cached_statement::insert_events;
use super::event::{Changed, EventSpec, select_events};
use super::key_change::{checked_columns, fingerprints};
use super::returned::{ReturnedColumns, RowVersion};
use super::template::Template;
use super::unchanged::fingerprint;
use crate::capture::data::{AnyEntity, Column, Operation};
use crate::capture::engine::mark::STATEMENT_ID;
use crate::capture::engine::postgres::old_row::old_value;
use crate::capture::engine::write::ResultMode;
use crate::capture::event::key_change::key_change_error;
use crate::capture::sql::literal;

pub(crate) use super::target::Target;

/// SQL for the name of the setting that holds the last row that was deleted from a partition. Each
/// trigger depth has its own, because another trigger can write between a move's two halves.
const DELETED_ROW: &str = "concat('hare_seaorm.deleted_', pg_trigger_depth())";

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
        EventSpec::for_update(entity, &mut returned, Changed::Sql("hare_changed"), true)?
    } else {
        EventSpec::for_all_rows(operation)
    };
    let mut values = returned.columns().map(|(version, column)| {
        let is_old = version == RowVersion::Old || operation == Operation::Delete;
        old_value(if is_old { "old" } else { "new" }, column)
    });
    let mut sql = Template::from_text(format!(
        "WITH \"hare_written\" ({}) AS (SELECT {}{clauses})",
        returned.aliases().join(", "),
        values.join(", ")
    ));
    let rows = select_events(entity, target, &returned, &event)?;
    let insert = insert_events(entity, target, rows, event.changes.is_some(), &mut sql);
    sql.push(" ");
    sql.append(insert);
    sql.into_plpgsql()
}

/// The PL/pgSQL statements that each operation runs to refuse a change of a fixed column or key.
/// They are empty if the entity has neither.
///
/// An update that moves a row to another partition fires only the triggers of a delete and then an
/// insert (<https://www.postgresql.org/docs/current/trigger-definition.html>). The delete therefore
/// saves its row, and an insert of the same primary key is compared with it.
#[derive(Default)]
pub(crate) struct KeyChecks {
    pub(crate) insert: String,
    pub(crate) update: String,
    pub(crate) delete: String,
}

impl KeyChecks {
    /// Returns `None` if a value can only be encoded in Rust. Each check also requires `condition`.
    pub(crate) fn new(entity: &AnyEntity, condition: &str) -> Option<Self> {
        let columns = checked_columns(entity, true);
        let old = fingerprints(columns.clone(), |column| Some(old_value("old", column)))?;
        let new = fingerprints(columns, |column| Some(old_value("new", column)))?;
        let update = reject_differences(entity, condition, &old, &new);
        // A move to another primary key emits a delete and an insert, so it needs no check.
        let old = &old[..entity.fixed_columns().count()];
        if old.is_empty() {
            return Some(Self {
                update,
                ..Self::default()
            });
        }
        let identity = |row: &str| {
            let key = fingerprint(entity.key(), &|column: &Column| {
                Some(old_value(row, column))
            })?;
            Some(format!("concat({STATEMENT_ID}, hare_table, {key})"))
        };
        let (old_identity, new_identity) = (identity("old")?, identity("new")?);

        let saved = |part: usize| {
            format!("split_part(current_setting({DELETED_ROW}, true), chr(1), {part})")
        };
        let deleted: Vec<String> = (2..).take(old.len()).map(saved).collect();
        let in_partition = format!("{condition} AND TG_RELID <> hare_table");
        let is_move = format!("{in_partition} AND {} = {new_identity}", saved(1));
        Some(Self {
            insert: reject_differences(entity, &is_move, &deleted, &new),
            update,
            // `TRUNCATE` runs the statements of a delete too.
            delete: format!(
                "IF {in_partition} AND TG_OP = 'DELETE' THEN
        PERFORM set_config({DELETED_ROW}, concat_ws(chr(1), {old_identity}, {}), true)
          WHERE {condition};
      END IF;
      ",
                old.join(", ")
            ),
        })
    }
}

/// Returns statements that fail if `condition` holds and the [`fingerprints`] differ.
fn reject_differences(
    entity: &AnyEntity,
    condition: &str,
    old: &[String],
    new: &[String],
) -> String {
    izip!(checked_columns(entity, true), old, new)
        .map(|(column, old, new)| {
            let message = literal(&key_change_error(entity, column).to_string());
            format!(
                "IF {condition} AND {old} <> {new} THEN
        RAISE check_violation USING MESSAGE = {message};
      END IF;
      "
            )
        })
        .join("")
}
