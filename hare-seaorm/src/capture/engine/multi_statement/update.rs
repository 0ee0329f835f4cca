//! Runs a captured UPDATE.
//!
//! If `RETURNING` provides everything that the events need, the caller's statement runs with that
//! clause added. Otherwise the rows are usually locked and read first, and then updated in batches.
//!
//! Invariant: exactly the rows that were written get an update event, including rows that were set
//! to their current values, unless the entity sets `skip_unchanged`. A row that a trigger skipped
//! gets none: PostgreSQL and SQLite return only the rows that they wrote, and a MySQL trigger
//! cannot skip a row. Tested in `tests/it/capture/kept.rs`.

use std::collections::{HashMap, HashSet};

use sea_orm::sea_query::{Expr, Query, ReturningClause, UpdateStatement};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult, Statement, Value};

use super::errors::{concurrent_change_error, unsupported_statement};
use super::target::{Scope, Target, primary_keys, with_condition};
use super::writer::{Extent, Writer};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::data::key::Key;
use crate::capture::data::operation::Operation;
use crate::capture::engine::assignments::{
    assigned_expr, lock_for, updated_fields, without_condition,
};
use crate::capture::engine::cascade::reached::existing_keys;
use crate::capture::engine::emit::{EventBatch, build_events, emit};
use crate::capture::engine::find::keys::{is_key_condition, matches_keys};
use crate::capture::engine::find::{
    LockFor, LockedRows, Reader, RowOrKey, read_by_keys, select_for_update,
};
use crate::capture::engine::mark;
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::write::{ResultMode, Write, known_value};
use crate::capture::sql::{RowFilter, may_change};
use crate::error::{Error, is_unknown_index};
use crate::sql::Fragment;
use crate::transaction::Written;

/// Runs an update and emits its events. `locked` holds the rows to update, if the caller has
/// already locked them.
pub(super) async fn run(
    writer: &Writer<'_>,
    statement: &UpdateStatement,
    extent: Extent,
    locked: Option<LockedRows>,
) -> Result<Written<Outcome>, DbErr> {
    let update = Update::new(writer, statement);
    let is_returning_enough = writer.has_returning() && !update.needs_before_images;
    if extent == Extent::Whole && is_returning_enough {
        update.run_with_returning().await
    } else {
        update.run_by_keys(locked).await
    }
}

/// An UPDATE, with the facts about it that its events depend on.
struct Update<'s> {
    writer: &'s Writer<'s>,
    statement: &'s UpdateStatement,
    /// Whether whole rows must be read before the update. This is true if the events contain before
    /// images, or if old and new rows are compared. It is also true if the update cascades, because
    /// a foreign key may reference any column.
    needs_before_images: bool,
    /// The field names of the assigned columns.
    assigned_fields: Vec<&'static str>,
    key_assignments: Vec<KeyAssignment>,
}

/// An assignment that may change a column of the primary key.
struct KeyAssignment {
    /// The index of the column within the key.
    index: usize,
    /// The new value, or `None` for an expression that the database evaluates.
    value: Option<Value>,
}

impl<'s> Update<'s> {
    fn new(writer: &'s Writer<'s>, statement: &'s UpdateStatement) -> Self {
        let entity = writer.entity;
        let key_assignments = entity.key().enumerate().filter_map(|(index, column)| {
            let value = known_value(assigned_expr(statement, column)?);
            may_change(statement, column.name, writer.conn.backend())
                .then_some(KeyAssignment { index, value })
        });
        Self {
            writer,
            statement,
            needs_before_images: entity.needs_old_rows() || writer.cascades.is_some(),
            assigned_fields: updated_fields(entity, statement),
            key_assignments: key_assignments.collect(),
        }
    }

    /// Runs the caller's statement with `RETURNING`, and emits an event for each returned row.
    async fn run_with_returning(&self) -> Result<Written<Outcome>, DbErr> {
        let Writer { conn, mode, .. } = *self.writer;
        let write = Write::Update(self.statement.clone());
        let returned = self.writer.query_rows(write, self.returning()).await?;
        let result = self.last_exec_result().await?;
        let events = self.events(Vec::new(), &self.writer.reader().read_all(&returned)?);
        let outcome = Outcome::from_rows(returned, mode);
        emit(conn, events, Outcome { result, ..outcome }).await
    }

    /// Locks the rows, then updates them and emits their events in batches. `locked` holds the rows
    /// if they are already locked.
    ///
    /// Skips the locking step if [`can_run_on_one_row`](Self::can_run_on_one_row) returns true.
    async fn run_by_keys(&self, locked: Option<LockedRows>) -> Result<Written<Outcome>, DbErr> {
        let Writer { conn, entity, .. } = *self.writer;
        self.reject_computed_key()?;
        let mut target = Target::of_update(conn, entity, self.statement).ok_or_else(|| {
            unsupported_statement(entity, "an update with a join or a WITH clause")
        })?;
        if self.can_run_on_one_row(&target.filter) {
            return self.run_on_one_row(&target.filter).await;
        }
        target.reader.whole_rows = self.needs_before_images;
        let mut written = Written::without_events(Outcome::default());
        let mut batches = target.batches(locked, self.writer.needs_result()).await?;
        while let Some(batch) = batches.next().await? {
            if !self.writer.can_skip_batch(&batch.rows) {
                self.write_batch(batch.scope, batch.rows, &mut written)
                    .await?;
            }
            if matches!(batch.scope, Scope::Original) {
                self.check_row_count(written.value.affected, batch.locked_count as u64)?;
            }
        }
        Ok(written)
    }

    /// Rejects an update that sets the primary key to an expression, because its rows could not be
    /// found again.
    fn reject_computed_key(&self) -> Result<(), Error> {
        let is_computed = |assignment: &KeyAssignment| assignment.value.is_none();
        if self.key_assignments.iter().any(is_computed) {
            return Err(Error::unsupported(
                format!(
                    "changing the primary key of `{}` with an expression",
                    self.writer.entity.label
                ),
                "the new keys are not known in advance, so the rows could not be read back; set the key to \
                 a value",
            ));
        }
        Ok(())
    }

    /// Compares the number of updated rows with the number of locked rows. Used when the caller's
    /// statement ran with its original condition, which may match different rows.
    ///
    /// Updating more rows than were locked is always an error. Updating fewer is an error only on
    /// MySQL, because on other databases a trigger may have skipped rows.
    fn check_row_count(&self, updated: u64, locked: u64) -> Result<(), Error> {
        let triggers_can_skip_rows = self.writer.conn.backend() != DbBackend::MySql;
        if updated > locked || (updated < locked && !triggers_can_skip_rows) {
            return Err(concurrent_change_error(self.writer.entity, "an update"));
        }
        Ok(())
    }

    /// Returns `true` if the statement updates one row by its primary key and nothing has to be
    /// read first. The key must not change, so that the same condition finds the row afterwards.
    fn can_run_on_one_row(&self, filter: &RowFilter) -> bool {
        let Writer { conn, entity, .. } = *self.writer;
        !filter.has_order_or_limit()
            && !self.changes_key()
            && !self.needs_before_images
            && is_key_condition(entity, filter.condition.as_ref(), conn.backend())
    }

    /// Runs the caller's statement, reads its one row back and emits the event.
    async fn run_on_one_row(&self, filter: &RowFilter) -> Result<Written<Outcome>, DbErr> {
        let Reader {
            conn,
            entity,
            whole_rows,
        } = self.writer.reader();
        let mut statement = self.statement.clone();
        statement.and_where_option(mark::expr(conn, [entity]));
        let mut outcome = Outcome::from_result(conn.execute(&statement).await?);
        if outcome.affected == 0 {
            return Ok(Written::without_events(outcome));
        }
        // Use a locking read, which sees the latest version of the row. If the UPDATE changed no
        // value, InnoDB wrote no new version. A plain read would then return the row from the
        // transaction's snapshot, which may be outdated.
        let condition = filter.to_condition(conn.backend());
        let select =
            select_for_update(conn, entity, condition, LockFor::Update, whole_rows).await?;
        let after = self.writer.reader().select(&select).await?;
        if after.is_empty() {
            return Err(updated_row_not_found(entity).into());
        }
        let events = self.events(Vec::new(), &after);
        if self.writer.mode == ResultMode::Rows {
            outcome.add_reloaded_rows(after)?;
        }
        emit(conn, events, outcome).await
    }

    /// Updates one batch of locked rows, emits its events and adds its outcome to `written`.
    async fn write_batch(
        &self,
        scope: Scope<'_>,
        mut before: Vec<RowOrKey>,
        written: &mut Written<Outcome>,
    ) -> Result<(), DbErr> {
        let keys = primary_keys(&before);
        // Create the future and await it separately. `before` is not `Sync`, so it must not be
        // borrowed across the await.
        let find_dependents = self.writer.find_dependent_rows(&before);
        let cascade = find_dependents.await?;

        let outcome = &mut written.value;
        let after = if self.writer.has_returning() {
            let mark = self.writer.mark(&cascade);
            self.execute_with_returning(scope, &keys, mark, outcome)
                .await?
        } else {
            self.execute_and_read(scope, &keys, outcome).await?
        };
        if after.len() < before.len() && self.changes_key() {
            let updated: HashSet<Key> = after.iter().map(RowOrKey::key).collect();
            self.remove_skipped_rows(&mut before, &keys, &updated)
                .await?;
        }

        let events = self.events(before, &after);
        // Give the caller `after` if it was read by a separate SELECT. On MySQL, which has no
        // `RETURNING`, the caller has no other rows. After a cascade, the rows from `RETURNING` may
        // be outdated, because a foreign key can change them again.
        let was_read_again = self.writer.cascades.is_some() || !self.writer.has_returning();
        if self.writer.mode == ResultMode::Rows && was_read_again {
            outcome.add_reloaded_rows(after)?;
        }
        let signals = cascade.emit(self.writer.conn, Some(events?)).await?;
        written.signals.join(signals);
        Ok(())
    }

    /// Updates a batch on PostgreSQL or SQLite, records it in `outcome` and returns the after
    /// images.
    async fn execute_with_returning(
        &self,
        scope: Scope<'_>,
        keys: &[Key],
        mark: Option<Expr>,
        outcome: &mut Outcome,
    ) -> Result<Vec<RowOrKey>, DbErr> {
        let mut statement = match scope {
            Scope::Keys(filter) => self.statement_for_keys(filter, keys)?,
            Scope::Original => self.statement.clone(),
        };
        statement.and_where_option(mark).returning(self.returning());
        let returned = self.writer.conn.query_all(&statement).await?;
        outcome.result = self.last_exec_result().await?;
        let mut after = self.writer.reader().read_all(&returned)?;
        outcome.affected += returned.len() as u64;
        if self.writer.cascades.is_some() {
            self.reload_after_cascade(&mut after).await?;
        }
        if self.writer.mode == ResultMode::Rows {
            outcome.rows.extend(returned);
        }
        Ok(after)
    }

    /// Replaces each returned row with its current version. If a row references itself or another
    /// updated row, the foreign key changes it again after the UPDATE has returned it.
    async fn reload_after_cascade(&self, rows: &mut [RowOrKey]) -> Result<(), DbErr> {
        let Reader {
            conn,
            entity,
            whole_rows,
        } = self.writer.reader();
        let keys = primary_keys(rows);
        let mut current_rows = read_by_keys(conn, entity, &keys, whole_rows, None).await?;
        for (row, key) in rows.iter_mut().zip(&keys) {
            if let Some(current) = current_rows.remove(key) {
                *row = current;
            }
        }
        Ok(())
    }

    /// Updates a batch on MySQL, records it in `outcome` and reads the after images.
    async fn execute_and_read(
        &self,
        scope: Scope<'_>,
        keys: &[Key],
        outcome: &mut Outcome,
    ) -> Result<Vec<RowOrKey>, DbErr> {
        let result = match scope {
            Scope::Keys(filter) => self.execute_by_keys_on_mysql(filter, keys).await?,
            Scope::Original => self.writer.conn.execute(self.statement).await?,
        };
        outcome.affected += result.rows_affected();
        outcome.result = Some(result);
        self.read_after_images(keys).await
    }

    /// Updates the rows with these keys. Forces the primary key index, so that MySQL does not scan
    /// and lock other rows.
    async fn execute_by_keys_on_mysql(
        &self,
        filter: &RowFilter,
        keys: &[Key],
    ) -> Result<ExecResult, DbErr> {
        let Writer { conn, entity, .. } = *self.writer;
        let statement = self.statement_for_keys(filter, keys)?;
        if let Some(with_hint) =
            Fragment::of(&statement, DbBackend::MySql).with_forced_index("PRIMARY")
        {
            match conn
                .execute_raw(with_hint.into_statement(DbBackend::MySql))
                .await
            {
                // The table is a view, which has no index to force. Continue without the hint.
                Err(error) if is_unknown_index(&error) => {}
                result => return result,
            }
        }
        // The index cannot be forced, so add the caller's condition instead. It limits the scan to
        // the rows that were already scanned when the batch was locked.
        let statement = with_condition(&statement, filter).unwrap_or(statement);
        let result = conn.execute(&statement).await?;
        if result.rows_affected() < keys.len() as u64 {
            return Err(concurrent_change_error(entity, "an update").into());
        }
        Ok(result)
    }

    /// Reads the updated rows, in the order of `old_keys`.
    ///
    /// This is a locking read, which sees the latest version of each row. If the UPDATE changed no
    /// value in a row, InnoDB wrote no new version. A plain read would then return that row from
    /// the transaction's snapshot, which may be outdated.
    async fn read_after_images(&self, old_keys: &[Key]) -> Result<Vec<RowOrKey>, DbErr> {
        let Reader {
            entity, whole_rows, ..
        } = self.writer.reader();
        if !whole_rows && !self.changes_key() {
            return Ok(old_keys.iter().cloned().map(RowOrKey::Key).collect());
        }
        let new_keys: Vec<Key> = old_keys.iter().map(|key| self.new_key(key)).collect();
        let lock = Some(lock_for(entity, self.statement, self.writer.conn.backend()));
        let after = self.writer.reader().read_in_order(&new_keys, lock).await?;
        if after.len() < old_keys.len() {
            return Err(updated_row_not_found(entity).into());
        }
        Ok(after)
    }

    /// Removes the rows that a trigger skipped from `before`, in an update that changes the key.
    ///
    /// A skipped row still exists under its old key. It must be removed because
    /// [`events`](Self::events) pairs before and after images by the key columns that the update
    /// does not assign. Suppose that `SET a = 9` matches the keys `(a, b)` = `(1, 5)` and `(2, 5)`,
    /// and a trigger skips `(1, 5)`. Both have `b = 5`, so either could be taken for the before
    /// image of `(9, 5)`.
    async fn remove_skipped_rows(
        &self,
        before: &mut Vec<RowOrKey>,
        old_keys: &[Key],
        updated_keys: &HashSet<Key>,
    ) -> Result<(), DbErr> {
        let existing = existing_keys(self.writer.conn, self.writer.entity, old_keys).await?;
        before.retain(|row| {
            let key = row.key();
            updated_keys.contains(&key) || !existing.contains(&key)
        });
        Ok(())
    }

    /// Builds an event for each row in `after`, or no events if the entity does not capture
    /// updates.
    ///
    /// A row's before image is the row in `before` that has the same values in the [key columns
    /// that the update does not assign](Self::unassigned_key_parts).
    fn events(&self, before: Vec<RowOrKey>, after: &[RowOrKey]) -> Result<EventBatch, Error> {
        let entity = self.writer.entity;
        // An entity that does not capture updates may still need the events of the cascade.
        if !entity.observes(Operation::Update) {
            return build_events(entity, &[]);
        }
        let before_images: HashMap<Key, RowOrKey> = before
            .into_iter()
            .map(|row| (self.unassigned_key_parts(&row.key()), row))
            .collect();
        let mut changes = Vec::with_capacity(after.len());
        for row in after {
            let mut change = row.updated(entity);
            let before = before_images
                .get(&self.unassigned_key_parts(&change.key))
                .and_then(RowOrKey::row);
            if entity.needs_old_rows() {
                change.set_old_row(Some(before.ok_or_else(|| updated_row_not_found(entity))?));
            }
            change.changed = Some(match (self.writer.cascades, before, change.after) {
                // A foreign key from the table to itself may have changed columns that the
                // statement does not assign.
                (Some(cascades), Some(before), Some(after)) => {
                    cascades.changed_fields(&self.assigned_fields, before, after)
                }
                _ => self.assigned_fields.clone(),
            });
            changes.push(change);
        }
        build_events(entity, &changes)
    }

    /// Returns the caller's statement with its condition replaced by a match on `keys`.
    fn statement_for_keys(
        &self,
        filter: &RowFilter,
        keys: &[Key],
    ) -> Result<UpdateStatement, Error> {
        let Writer { conn, entity, .. } = *self.writer;
        let mut statement = without_condition(entity.table_ref.clone(), self.statement);
        statement.cond_where(matches_keys(conn.backend(), entity, keys));
        if let Some(order_by) = &filter.order {
            // Keep the caller's `ORDER BY`. For example, `SET rank = rank + 1 ORDER BY rank DESC`
            // relies on it to free each unique value before the next row takes that value.
            let (expr, order) = order_by.as_order(conn.backend()).ok_or_else(|| {
                unsupported_statement(entity, "an update with NULLS FIRST or NULLS LAST")
            })?;
            statement.order_by_expr(expr, order);
        }
        Ok(statement)
    }

    /// Returns a `RETURNING` clause with the columns that the events and the caller need.
    ///
    /// On PostgreSQL the columns are qualified with the table, because an unqualified name could
    /// also refer to another table of an `UPDATE ... FROM`.
    fn returning(&self) -> ReturningClause {
        let Reader {
            conn,
            entity,
            whole_rows,
        } = self.writer.reader();
        if conn.backend() != DbBackend::Postgres {
            return self.writer.returning();
        }
        Query::returning().exprs(entity.columns_to_read(whole_rows).map(Column::select_expr))
    }

    /// Returns the `ExecResult` of the `UPDATE ... RETURNING` that has just run on SQLite, or
    /// `None` if the caller does not need it. The result is always `None` on PostgreSQL.
    ///
    /// SQLite [keeps the row count][changes] until the next `INSERT`, `UPDATE` or `DELETE`, so a
    /// statement that does nothing reports it. That cannot be a `SELECT`, because sqlx reports zero
    /// for [read-only statements][readonly] from 0.9.1 on.
    ///
    /// [changes]: https://www.sqlite.org/c3ref/changes.html
    /// [readonly]: https://www.sqlite.org/c3ref/stmt_readonly.html
    async fn last_exec_result(&self) -> Result<Option<ExecResult>, DbErr> {
        if !self.writer.needs_result() {
            return Ok(None);
        }
        // No other connection sees the `temp` schema, so this takes no lock.
        let no_op = "DROP INDEX IF EXISTS temp.hare_no_such_index";
        let no_op = Statement::from_string(DbBackend::Sqlite, no_op);
        self.writer.conn.execute_raw(no_op).await.map(Some)
    }

    fn changes_key(&self) -> bool {
        !self.key_assignments.is_empty()
    }

    /// Returns the key that the row with `old_key` has after the update.
    fn new_key(&self, old_key: &Key) -> Key {
        let mut key = old_key.clone();
        for assignment in &self.key_assignments {
            if let Some(value) = &assignment.value {
                key.set(assignment.index, value);
            }
        }
        key
    }

    /// Returns the parts of `key` that the update does not assign.
    ///
    /// These parts are used to pair a row's before and after images. They are unique among the
    /// updated rows: the assigned parts get the same value in every row, so the new keys can differ
    /// only in these parts. Pairing by the whole new key could fail, because the database may store
    /// an assigned value in a different format.
    fn unassigned_key_parts(&self, key: &[Value]) -> Key {
        let is_assigned = |index: usize| {
            self.key_assignments
                .iter()
                .any(|assignment| assignment.index == index)
        };
        (0..key.len())
            .filter(|&index| !is_assigned(index))
            .map(|index| key[index].clone())
            .collect()
    }
}

/// Returns the error for an updated row that is not found under its expected key.
fn updated_row_not_found(entity: &AnyEntity) -> Error {
    Error::unsupported(
        format!(
            "changing the primary key of `{}` to a value that is stored in a different format",
            entity.label
        ),
        "the row was not found under its new key; set the key in the format that the database stores",
    )
}
