//! Plans and runs an undo. The plan consists of *steps*. Each step is a write that reverses one
//! change.
//!
//! - [`step`] builds the steps, and [`step_order`] and [`cascade_order`] sort them.
//! - [`conflicts`] checks the rows before and after the undo.
//! - [`losses`] collects the values that the undo may lose, and [`dependents`] the rows.
//! - [`apply`] runs the steps, and retries those that violate a constraint.
//!
//! Invariant: a row is written only if it is still in the state in which the newest undone change
//! left it, apart from its [`stamps`]. All rows are locked and checked before the first is
//! restored, and the whole undo is one transaction. Tested in `tests/history/undo.rs` and
//! `tests/history/random/`.
//!
//! The columns in an entity's `ignore(...)` are removed from the changes and from the locked rows,
//! so they are not compared, and only `before_undo` updates them. Tested in
//! `tests/history/{ignored,before_undo}.rs`.

mod apply;
mod cascade_order;
mod conflicts;
mod dependents;
mod errors;
mod losses;
mod parsed_change;
mod rows;
mod stamps;
mod step;
mod step_order;
mod unwritable;

use std::any::TypeId;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures_util::FutureExt;
use sea_orm::{ConnectionTrait, DbBackend, DbErr};
use uuid::Uuid;

use self::apply::apply_steps;
use self::cascade_order::undo_causes_first;
use self::conflicts::{
    ExpectedRow, Gap, RestoredRow, check_restored, lock_and_check, rows_agree, use_history_copies,
};
use self::errors::undo_error;
use self::losses::Losses;
use self::parsed_change::ParsedChange;
use self::stamps::may_be_stamp;
use self::step::Step;
use self::unwritable::{Tables, load_tables};
use super::change::Change;
use super::change::keys::key_text;
use super::change::order::sort_changes;
use super::change::recorded::RecordedRow;
use super::source::check_sources;
use crate::capture::{Key, adapt_to_citus, all_foreign_keys, check_capture, route};
use crate::connection::{Conn, Kind, begin, log_rollback_failure};
use crate::context::{ContextHeaders, with_context};
use crate::error::Error;
use crate::event::undo::UNDO_HEADER;
use crate::transaction::{Written, atomic};

/// Reverts changes atomically, such as those of one request or the latest ones of a row.
///
/// Inserted rows are deleted, updated rows get their old values back, and deleted rows are inserted
/// again. This includes many-to-many links and rows that a cascade deleted, if their changes are in
/// the list. The changes may be passed in any order. The undo finds an order of statements that
/// satisfies the foreign keys and unique constraints.
///
/// These writes are captured like any others, each with its own event and the context headers of
/// this call. Inside [`without_capture`](crate::without_capture), they are not captured, so history
/// still shows the changes as applied. On a pool, the undo runs in its own transaction. Inside a
/// transaction, it runs in a savepoint.
///
/// **SeaORM's hooks do not run.** To forbid an undo, or to advance a version or `updated_at` in its
/// writes, give the entity a [`before_undo`](crate::capture::UndoWrite) function.
///
/// To restore a cycle of references, the undo inserts a row without its reference and sets it
/// afterwards, which produces one more event. On PostgreSQL, it may defer `DEFERRABLE` constraints,
/// and then sets them back to `IMMEDIATE`. It restores the value of a JSON document, but not its
/// whitespace.
///
/// ```
/// # use hare_seaorm::capture::{ContextHeaders, with_context};
/// # use hare_seaorm::history;
/// # async fn undo(db: &sea_orm::DatabaseConnection, request: &str) -> Result<(), Box<dyn std::error::Error>> {
/// let changes = history::with_header("request", request, db).await?;
/// let who = ContextHeaders::new().header("user", "Ada")?;
/// with_context(who, history::undo(&changes, db)).await?;
/// # Ok(())
/// # }
/// ```
///
/// # Handlers and consumers
///
/// **An undo reverts only rows.** It cannot recall an event, whether captured or custom, or the
/// effects of a handler, such as an email or a shipment.
///
/// Handlers and consumers get the undo's events like any others. For example, undoing the
/// cancellation of an order makes it `paid` again. To distinguish an undo from a new change, each
/// of its events has the header `hare-undo` with the value `true`, which [`Change::is_undo`] and
/// [`EntityChange::is_undo`](crate::EntityChange::is_undo) test. A typed handler of the entity
/// always gets the header. For other receivers, a `forward_headers` list must name it.
///
/// # Ignored columns
///
/// The columns in an entity's `ignore(...)` never conflict with an undo. Undoing an update leaves
/// their current values, and undoing a delete restores the values that they had at the delete.
/// `before_undo` can set them instead.
///
/// # Triggers
///
/// If a row differs from its events only in times and integers, before or after the undo, the undo
/// tests for an `updated_at` trigger with two writes, which it rolls back. They run your triggers
/// and capture callbacks. The newer value still makes the undo fail in these cases:
///
/// - The trigger fires only for inserts, or only for updates of certain columns.
/// - The row's last event changed the column, and the row now has another value. That indicates an
///   uncaptured write, which cannot be detected with an `AFTER` trigger or without an ordering key.
/// - The column is a date, a counter whose step is not 1, or generated from such a timestamp.
/// - An `AFTER` trigger changed it between two of the changes, and the row has since been deleted
///   or given another key. Undo those changes one at a time.
/// - MySQL's `ON UPDATE` set it while undoing an update that had left it unchanged, such as the
///   second update within one second. Undo both updates in one call.
///
/// # Errors
///
/// Unlike the other functions of this module, `undo` returns a [`DbErr`]. It writes to your tables,
/// so it fails like any captured write: [`DbErr::sql_err`] identifies a violated constraint, and
/// [`Error::find`] extracts this library's [`Error`]. An `Error` converts to a `DbErr`, so a
/// function that returns `DbErr` can apply `?` to both.
///
/// A failed undo changes nothing. The error contains an [`Error::Unsupported`] in these cases:
///
/// - A row was changed again by a write that is not in `changes`. The message names that write's
///   event, if it is known. Later changes that cancel out, such as a change and its undo, are fine.
///   So is a newer value in a column that a trigger advances on every update, such as `updated_at`.
/// - The events lack values that the undo needs. Undoing an update requires
///   `payload = "before_and_after"` and every column that the update set. Undoing a delete requires
///   every column that is not generated.
/// - The undo may lose data. [`undo_accepting_loss`] lists the cases.
/// - The entity cannot read a restored row, for example because an enum variant was removed.
/// - The entity has both `history` and `skip_unchanged`, and a change that was loaded from the
///   outbox has no copy in `hare_history`.
/// - The entity's `before_undo` function returns an error, or sets a column that is not ignored.
/// - Several tenants share the outbox.
/// - A foreign key would delete rows that are not part of the undo, or clear their references.
///
/// These messages identify a change by its event id. They never contain a primary key or a column
/// value. Database errors are returned unchanged, for example if another row has since taken a
/// unique key. PostgreSQL also refuses to restore a deleted row whose key is `GENERATED ALWAYS AS
/// IDENTITY`. SeaORM creates `GENERATED BY DEFAULT AS IDENTITY`, which works.
///
/// # Cancel safety
///
/// The same as for any captured write. If cancelled on a pool, the undo is applied completely or
/// not at all. If cancelled in a [`Transaction`](crate::Transaction), that transaction can only be
/// rolled back.
#[doc(alias = "revert", alias = "restore", alias = "undelete")]
pub async fn undo<C: ConnectionTrait>(changes: &[Change], db: &C) -> Result<(), DbErr> {
    undo_accepting_loss(changes, &[], db).await
}

/// Like [`undo`], but accepts that the undo may lose values of `columns`.
///
/// Name each column as the error of `undo` does, such as `loan.notes`. That error lists all columns
/// to which one of these cases applies:
///
/// - The entity has no field for the column, and the undo inserts or deletes a row, or reverts an
///   update that set no field. Generated columns are exempt. If an update set both a field and
///   such a column, only the field is reverted, without an error.
/// - A delete event lacks a nullable column, for example because the column was added later. The
///   restored row gets the default.
/// - A trigger overwrites a restored value, other than an [`updated_at`](undo#triggers). This is
///   not detected for a column that events omit, or for a trigger deferred until the commit.
/// - Captured rows were deleted or unlinked within a minute of a restored row that they referenced,
///   and their changes are not in the list. The column is the first of their foreign key. Changes
///   with another transaction id or value of a context header do not count. If the role may not
///   read their events, the undo assumes that there are such rows.
/// - The undo restores a row whose delete can cascade to a table without events for it, such as an
///   uncaptured one. The column is the first of that foreign key. MariaDB and MySQL hide a table on
///   which the role has no privilege, so the undo does not notice that one. If MariaDB hides only a
///   foreign key's action from the role, the undo assumes a cascade.
/// - `skip_unchanged` hides the updates of an omitted column. Undoing the insert discards them.
/// - A referenced key changed only in case. All references get the old spelling.
/// - On SQLite, a time column has a default, or a type name that is not SeaORM's. The time is
///   restored in SeaORM's text format. A column with `DEFAULT CURRENT_TIMESTAMP` is exempt, and
///   gets that format for whole seconds in UTC.
///
/// # Errors
///
/// Returns the errors of [`undo`], and has the same cancel safety.
pub async fn undo_accepting_loss<C: ConnectionTrait>(
    changes: &[Change],
    columns: &[&str],
    db: &C,
) -> Result<(), DbErr> {
    let conn = Conn::new(db);
    let headers = ContextHeaders::new().header(UNDO_HEADER, &true);
    let work = adapt_to_citus(conn, || undo_on(conn, changes, columns).boxed());
    with_context(headers.map_err(undo_error)?, work)
        .boxed()
        .await
}

/// Implements [`undo`].
async fn undo_on(conn: Conn<'_>, changes: &[Change], accepted: &[&str]) -> Result<(), DbErr> {
    if changes.is_empty() || conn.is_mock() {
        return Ok(());
    }
    let changes = Box::pin(use_history_copies(conn, changes)).await?;
    check_sources(conn, &changes).await.map_err(undo_error)?;
    let changes = sort_changes(conn, changes).await?;
    let tables = load_tables(conn, &changes).await?;
    let plan = UndoPlan::new(changes, tables, accepted, conn.backend()).map_err(undo_error)?;
    // Check permissions and capture settings before anything is locked or written.
    for step in &plan.steps {
        route(conn, step.entity, step.operation)?;
        check_capture(conn, step.entity)?;
    }
    let Kind::Pool(pool) = conn.kind() else {
        let in_savepoint = atomic(conn, move |conn| {
            Box::pin(async move {
                plan.run(conn.inside_write())
                    .await
                    .map(Written::without_events)
            })
        });
        return in_savepoint.await;
    };
    let transaction = begin(pool).await?;
    match plan.run(Conn::new(&transaction)).await {
        Ok(()) => transaction.commit().await,
        Err(error) => {
            log_rollback_failure(transaction.rollback().await);
            Err(error)
        }
    }
}

/// The steps of an undo, and the states that the rows must have before and after them.
struct UndoPlan {
    /// The steps, newest change first.
    steps: Vec<Step>,
    expected: Vec<ExpectedRow>,
    restored: Vec<RestoredRow>,
    /// The ids of the events that are undone.
    event_ids: HashSet<Uuid>,
    tables: Tables,
    losses: Losses,
    /// The columns whose loss the caller accepts.
    accepted: Vec<String>,
}

impl UndoPlan {
    /// Plans the undo of `changes`, which must be sorted oldest first. Snapshots and updates of
    /// only ignored columns are skipped, because there is nothing to revert.
    fn new(
        changes: Vec<Change>,
        tables: Tables,
        accepted: &[&str],
        backend: DbBackend,
    ) -> Result<Self, Error> {
        let event_ids = changes.iter().map(|change| change.event_id).collect();
        let mut steps = Vec::new();
        let mut losses = Losses::default();
        let mut rows = RowTracker::default();
        let writes = changes.into_iter().filter(|change| !change.is_snapshot);
        for change in writes.filter_map(Change::without_ignored_columns).rev() {
            let parsed = ParsedChange::new(change)?;
            rows.track(&parsed)?;
            losses.add_unmapped(&parsed, &tables);
            let table = &tables[&parsed.entity.id];
            let step = Step::reversing(parsed, &table.generated, &table.clocked, backend)?;
            steps.extend(step);
        }
        Ok(Self {
            steps,
            expected: rows.expected,
            restored: rows.restored.into_values().collect(),
            event_ids,
            tables,
            losses,
            accepted: accepted.iter().map(ToString::to_string).collect(),
        })
    }

    /// Locks and checks the rows, runs the steps, and checks the result. The caller must provide a
    /// transaction or savepoint, and roll it back on an error.
    async fn run(self, conn: Conn<'_>) -> Result<(), DbErr> {
        let (mut steps, mut losses, undone) = (self.steps, self.losses, &self.event_ids);
        // Box the nested futures. Unboxed, they could make the caller's future type exceed the
        // compiler's recursion limit.
        Box::pin(lock_and_check(conn, &self.expected, undone)).await?;
        let foreign_keys = Box::pin(all_foreign_keys(conn)).await?;
        losses.add_steps(&steps, &self.tables, &foreign_keys, conn.backend());
        let search = dependents::report_missing(conn, &steps, &foreign_keys, undone, &mut losses);
        Box::pin(search).await?;
        if steps.iter().any(|step| step.change.is_from_trigger()) {
            steps = undo_causes_first(steps, &foreign_keys);
        }
        Box::pin(apply_steps(conn, &foreign_keys, steps)).await?;
        let check = check_restored(conn, &self.restored, &self.tables, &mut losses);
        Box::pin(check).await?;
        losses.check(&self.accepted).map_err(undo_error)
    }
}

/// Identifies a row by its entity and the [text](key_text) of its primary key.
type RowIdByText = (TypeId, String);

/// Works out the state of each row before and after the undo, from the changes in reverse order.
#[derive(Default)]
struct RowTracker {
    /// The rows as they must be before the undo.
    expected: Vec<ExpectedRow>,
    /// The index of each row in `expected`.
    expected_indexes: HashMap<RowIdByText, usize>,
    /// The rows as they will be once the changes tracked so far are undone.
    restored: HashMap<RowIdByText, RestoredRow>,
}

impl RowTracker {
    /// Adds a change, which must be older than all changes added before.
    fn track(&mut self, parsed: &ParsedChange) -> Result<(), Error> {
        let entity = parsed.entity;
        let row_id = (entity.id, key_text(entity, parsed.key.clone())?);
        self.check_no_gap(&row_id, parsed)?;
        self.update_expected(&row_id, parsed);
        self.update_restored(row_id, parsed)
    }

    /// Checks that no write outside the undo came between this change and the row's next undone
    /// change. The row after this change must equal the row before the next change.
    ///
    /// A row's newest undone change has no next change. For that change, checks instead that the
    /// undo has a way to detect a later write: an ordering key, or a recorded value for every
    /// column.
    fn check_no_gap(&mut self, row_id: &RowIdByText, parsed: &ParsedChange) -> Result<(), Error> {
        let ParsedChange {
            entity,
            change,
            after,
            ..
        } = parsed;
        if let Some(before_next) = self.restored.get(row_id) {
            if rows_agree(entity, before_next.row.as_ref(), after.as_ref()) {
                return Ok(());
            }
            // Events miss the stamps of an `AFTER` trigger. `lock_and_check` tests for those.
            if let (Some(after), Some(next)) = (after, &before_next.row)
                && let Some(&index) = self.expected_indexes.get(row_id)
            {
                let columns = after.differing_columns(next, parsed.entity);
                // If the event shows the stamp, only an uncaptured write explains another value.
                let are_missed = parsed
                    .before
                    .as_ref()
                    .is_some_and(|before| before.agrees_with(after, columns.iter().copied()));
                if are_missed && columns.iter().all(|column| may_be_stamp(after, column)) {
                    self.expected[index].gaps.push(Gap {
                        change: Arc::clone(change),
                        row: after.clone(),
                        columns,
                    });
                    return Ok(());
                }
            }
            return Err(change.gap_error(entity));
        }
        // A row's later events are looked up by ordering key. If this event has none, a later write
        // can be detected only by comparing `after` with the row in the table. So require `after`
        // to have every column. The same applies if the current key depends on the row's values: it
        // differs from this event's if the row has moved, or if the template is newer.
        let mut history = entity.history.iter();
        let is_copy = history.any(|history| history.table == change.location.outbox);
        if (change.location.ordering_key.is_none() || (entity.template_needs_row() && !is_copy))
            && let Some(after) = after
            && let Some(omitted) = entity
                .model_columns()
                .find(|column| !column.is_ignored && after.json(column).is_none())
        {
            return Err(change.missing_value_error(omitted.field));
        }
        Ok(())
    }

    /// Adds the change to the expected row for its primary key.
    ///
    /// Changes arrive newest first. The first change to arrive for a key sets the expected state,
    /// which is the row after that change. Each older change only replaces `oldest_change`.
    fn update_expected(&mut self, row_id: &RowIdByText, parsed: &ParsedChange) {
        if let Some(&index) = self.expected_indexes.get(row_id) {
            self.expected[index].oldest_change = Arc::clone(&parsed.change);
            return;
        }
        // `restored` has an entry for both the old and the new key of each newer change. This key
        // is not a new key, or the lookup above would have found it. So an entry here is for an old
        // key: a newer change moved the row from this key to another.
        let moved_at_sequence = self
            .restored
            .get(row_id)
            .map(|row| row.change.location.sequence);
        let (_, key_text) = row_id;
        self.expected_indexes
            .insert(row_id.clone(), self.expected.len());
        self.expected.push(ExpectedRow {
            entity: parsed.entity,
            oldest_change: Arc::clone(&parsed.change),
            newest_change: Arc::clone(&parsed.change),
            key: parsed.key.clone(),
            key_text: key_text.clone(),
            row: parsed.after.clone(),
            moved_at_sequence,
            gaps: Vec::new(),
        });
    }

    /// Records the effect of undoing the change: no row has the new key, and the old key has the
    /// row's old values. If the key did not change, the entry for the old key overwrites the entry
    /// for the new key.
    fn update_restored(&mut self, row_id: RowIdByText, parsed: &ParsedChange) -> Result<(), Error> {
        let entity = parsed.entity;
        let restored_row = |key: &Key, row: Option<RecordedRow>| RestoredRow {
            entity,
            change: Arc::clone(&parsed.change),
            key: key.clone(),
            row,
        };
        self.restored
            .insert(row_id, restored_row(&parsed.key, None));
        let old_row_id = (entity.id, key_text(entity, parsed.old_key.clone())?);
        let old_row = restored_row(&parsed.old_key, parsed.before.clone());
        self.restored.insert(old_row_id, old_row);
        Ok(())
    }
}
