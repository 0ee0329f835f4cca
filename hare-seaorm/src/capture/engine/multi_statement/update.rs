//! Runs a captured UPDATE.
//!
//! If `RETURNING` provides everything that the events need, the caller's statement runs with that
//! clause added. Otherwise the rows are usually locked and read first.
//!
//! Invariant: exactly the rows that were written get an update event, including rows that were set
//! to their current values, unless the entity sets `skip_unchanged`. A row that a trigger skipped
//! gets none: PostgreSQL and SQLite return only the rows that they wrote, and a MySQL trigger
//! cannot skip a row. Tested in `tests/capture/kept.rs`.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

use sea_orm::{DbBackend, DbErr, Value};

use super::mysql_update::read_if_changed;
use super::writer::Writer;
use crate::capture::data::{AnyEntity, Key, Operation};
use crate::capture::engine::assignments::updated_fields;
use crate::capture::engine::cascade::{DependentRows, OwnRows};
use crate::capture::engine::emit::{EventBatch, build_events};
use crate::capture::engine::find::keys::non_unique_key;
use crate::capture::engine::find::{
    LockedRows, RowOrKey, Spool, Target, existing_keys, read_after_cascade,
};
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::path::{Path, Reason};
use crate::capture::engine::scope::{Counts, Failure, Mismatch, Next, Scope};
use crate::capture::engine::write::ResultMode;
use crate::capture::event::key_change::key_change_error;
use crate::capture::sql::Clauses;
use crate::error::Error;
use crate::sql::Fragment;
use crate::transaction::Written;

/// Runs an update and emits its events. `locked` holds the rows to update, if the caller has
/// already locked them.
pub(super) async fn run(
    writer: &Writer<'_>,
    path: Path,
    clauses: &Clauses,
    locked: Option<LockedRows>,
) -> Result<Written<Outcome>, Failure> {
    let entity = writer.entity;
    let update = Update::new(writer, clauses);
    let mut cascade = DependentRows::default();
    let (mut images, mut outcome) = match path {
        Path::Returning => {
            let statement = writer.marked(clauses.clone(), &cascade);
            let (after, outcome) = writer.query(statement, writer.reader()).await?;
            (Images::new(Spool::default(), after), outcome)
        }
        Path::ReadBack => update.run_on_one_row().await?,
        _ => update.run_on_locked_rows(locked, &mut cascade).await?,
    };

    // Give the caller the after images if a separate SELECT has read them. MySQL has no
    // `RETURNING`, and a foreign key can change a returned row again.
    if writer.mode == ResultMode::Rows && (writer.cascades.is_some() || !writer.has_returning()) {
        let rows = (0..images.after.len()).map(|index| images.after.get(index));
        outcome.add_reloaded_rows(rows.collect::<Result<_, _>>()?)?;
    }
    if writer.cascades.is_none() && images.after.len() > 0 && writer.may_have_stale_rows().await? {
        images.after = update.reload_after_cascade(images.after).await?;
    }
    let mut chunks = images.after.chunks(entity);
    // An entity that does not capture updates may still need the events of the cascade.
    chunks.retain(|_| writer.plan.is_captured);
    let mut batches = chunks
        .into_iter()
        .map(|range| update.events(&mut images, range));
    Ok(Written {
        signals: cascade.emit(writer.conn, &mut batches).await?,
        value: outcome,
    })
}

/// The rows that an update has written.
struct Images {
    before: Spool,
    after: Spool,
    /// The index in `before` of each row of `after`. Empty if no before images are needed.
    before_indexes: Vec<Option<usize>>,
}

impl Images {
    fn new(before: Spool, after: Spool) -> Self {
        Self {
            before,
            after,
            before_indexes: Vec::new(),
        }
    }
}

/// An UPDATE, with the facts about it that its events depend on.
struct Update<'s> {
    writer: &'s Writer<'s>,
    clauses: &'s Clauses,
    /// Whether each row is paired with its old version. This is true if the events contain before
    /// images, or if old and new rows or keys are compared. It is also true if the update cascades,
    /// because a foreign key may reference any column.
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
    fn new(writer: &'s Writer<'s>, clauses: &'s Clauses) -> Self {
        let entity = writer.entity;
        let key_assignments = entity.key().enumerate().filter_map(|(index, column)| {
            let assignment = writer.plan.write.assignment(column)?;
            let value = assignment.value.clone();
            assignment
                .may_change
                .then_some(KeyAssignment { index, value })
        });
        Self {
            writer,
            clauses,
            needs_before_images: writer.facts().needs_before_images || writer.cascades.is_some(),
            assigned_fields: updated_fields(entity, &writer.plan.write),
            key_assignments: key_assignments.collect(),
        }
    }

    /// Locks the rows unless they are `locked`, finds their `cascade`, and runs the statement.
    async fn run_on_locked_rows(
        &self,
        locked: Option<LockedRows>,
        cascade: &mut DependentRows,
    ) -> Result<(Images, Outcome), Failure> {
        let (writer, clauses) = (self.writer, self.clauses);
        self.reject_computed_key()?;
        let target = writer.target(clauses)?;
        if let Some(statement) = self.statement_that_follows_read() {
            return self.run_with_read(&target, statement).await;
        }
        let mut locked = match locked {
            Some(locked) => locked,
            None => target.lock().await?,
        };
        *cascade = writer.find_dependent_rows(&mut locked.rows).await?;
        let (write, statement) = writer
            .plan_locked(clauses, &mut locked, cascade.own_rows)
            .await?;
        let statement = writer.marked(statement, cascade);
        let scope = write.scope;

        let (after, outcome) = if writer.has_returning() {
            writer.query(statement, writer.reader()).await?
        } else {
            let outcome = write.execute(writer.conn, statement.into_sql(None)).await?;
            let outcome = Outcome::from_result(outcome);
            let counts = write.counts(outcome.affected);
            let after = self.read_after_images(&target, &mut locked, scope, counts);
            (after.await?, outcome)
        };
        let mut images = Images::new(locked.rows, after);
        // The walk has excluded the locked rows. If the statement did not select one of them after
        // all, a change by the cascade would get no event.
        if cascade.own_rows != OwnRows::None
            && images.after.len() < images.before.len()
            && scope == Scope::Original
            && !clauses.filter.is_stable()
        {
            return Err(Mismatch::retry_with(Scope::Locked));
        }
        if self.needs_before_images && images.after.len() > 0 {
            self.pair(&mut images, scope).await?;
        }
        if writer.has_returning() && writer.cascades.is_some() {
            images.after = self.reload_after_cascade(images.after).await?;
        }
        Ok((images, outcome))
    }

    /// Returns the statement of an update by key on SQLite, if it does not depend on the read of
    /// the old row. Both then share a call to sqlx's thread.
    fn statement_that_follows_read(&self) -> Option<Fragment> {
        let writer = self.writer;
        let is_independent = writer.conn.backend() == DbBackend::Sqlite
            && writer.cascades.is_none()
            && writer.attempt.scope.is_none()
            && writer.facts().keeps_its_only_key
            && !self.clauses.filter.is_volatile();
        // A numbered placeholder would refer to a value of the read.
        is_independent
            .then(|| self.clauses.clone().into_sql(Some(writer.returning())))
            .filter(|statement| !statement.as_str().contains(['?', '$']))
    }

    /// Reads the old row and runs `statement`, in one call.
    async fn run_with_read(
        &self,
        target: &Target<'_>,
        statement: Fragment,
    ) -> Result<(Images, Outcome), Failure> {
        let writer = self.writer;
        let path = Path::Locked(Scope::Original, Reason::BeforeImages);
        path.log(&writer.entity.table, Operation::Update, None);
        let (before, returned) = target.read_before(statement).await?;
        let mut images = Images::new(before, Spool::default());
        images.after.extend(writer.reader().read_all(&returned)?)?;
        let mut outcome = Outcome::from_rows(returned, writer.mode);
        outcome.result = writer.last_exec_result().await?;
        if images.after.len() > 0 {
            self.pair(&mut images, Scope::Original).await?;
        }
        Ok((images, outcome))
    }

    /// Rejects an update that sets the primary key to an expression, because its rows could not be
    /// found again.
    fn reject_computed_key(&self) -> Result<(), Error> {
        let is_computed = |assignment: &&KeyAssignment| assignment.value.is_none();
        if let Some(KeyAssignment { index, .. }) = self.key_assignments.iter().find(is_computed) {
            let entity = self.writer.entity;
            if let Some(column) = entity.fixed_key().nth(*index) {
                return Err(key_change_error(entity, column));
            }
            return Err(Error::unsupported(
                format!("changing the primary key of `{entity}` with an expression"),
                "the new keys are not known in advance, so the rows could not be read back; set the key to \
                 a value",
            ));
        }
        Ok(())
    }

    /// Runs the caller's statement on MySQL, and reads its one row back.
    async fn run_on_one_row(&self) -> Result<(Images, Outcome), DbErr> {
        let (writer, clauses) = (self.writer, self.clauses);
        let target = writer.target(clauses)?;
        let outcome = Outcome::from_result(writer.plan.write.execute(writer.conn).await?);
        let mut after = Spool::default();
        if outcome.affected > 0 {
            let condition = clauses.filter.to_condition(writer.conn.backend());
            after.extend(target.read_where(writer.reader(), condition).await?)?;
            if after.len() == 0 {
                return Err(updated_row_not_found(writer.entity).into());
            }
        }
        Ok((Images::new(Spool::default(), after), outcome))
    }

    /// Verifies that an update on MySQL wrote exactly the `locked` rows, or none, and reads them.
    ///
    /// This is a locking read, which sees the latest version of each row. If the UPDATE changed no
    /// value in a row, InnoDB wrote no new version. A plain read would then return that row from
    /// the transaction's snapshot, which may be outdated.
    async fn read_after_images(
        &self,
        target: &Target<'_>,
        locked: &mut LockedRows,
        scope: Scope,
        counts: Counts<'_>,
    ) -> Result<Spool, Failure> {
        let entity = self.writer.entity;
        let reader = self.writer.reader();
        if target.digest.is_some() && counts.needs_lookup(scope) {
            let found = read_if_changed(target, reader, locked).await?;
            counts.verify(scope, found.is_none())?;
            // More rows are found if their keys are not unique.
            if let Some(after) = found
                && after.len() == locked.rows.len()
                && !self.changes_key()
            {
                return Ok(after);
            }
        } else {
            counts.verify(scope, false)?;
        }
        if counts.affected == 0 {
            return Ok(Spool::default());
        }
        if counts.affected < counts.locked {
            return Err(counts.mismatch(Next::StartOver));
        }
        if !reader.whole_rows && !self.needs_before_images {
            return Ok(std::mem::take(&mut locked.rows));
        }
        let mut after = Spool::default();
        for range in locked.rows.chunks(entity) {
            let old_keys = locked.rows.keys(range)?;
            let new_keys: Vec<Key> = old_keys.iter().map(|key| self.new_key(key)).collect();
            after.extend(target.read_again(reader, &new_keys).await?)?;
        }
        if after.len() < locked.rows.len() {
            return Err(updated_row_not_found(entity).into());
        }
        Ok(after)
    }

    /// Finds the before image of each written row: the locked row that has the same values in the
    /// [key columns that the update does not assign](Self::unassigned_key_parts).
    ///
    /// # Errors
    /// Fails with a [`Mismatch`] if the statement has returned a row that was not locked.
    async fn pair(&self, images: &mut Images, scope: Scope) -> Result<(), Failure> {
        let entity = self.writer.entity;
        let skipped = self.skipped_keys(images).await?;
        let Images { before, after, .. } = images;
        // A randomly keyed hash of 128 bits stands for each key. A map of the keys themselves would
        // take most of a large update's memory.
        let state = RandomState::new();
        let fingerprint = |key: &Key| {
            let parts = self.unassigned_key_parts(key);
            [0_u8, 1].map(|half| state.hash_one((half, &parts)))
        };
        let mut candidates = Vec::with_capacity(before.len());
        for range in before.chunks(entity) {
            for (index, key) in range.clone().zip(before.keys(range)?) {
                if !skipped.contains(&key) {
                    candidates.push((fingerprint(&key), Some(index)));
                }
            }
        }
        candidates.sort_unstable();
        if candidates.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return Err(non_unique_key(entity).into());
        }
        let mut before_indexes = Vec::with_capacity(after.len());
        for range in after.chunks(entity) {
            for key in after.keys(range)? {
                let found = candidates.binary_search_by_key(&fingerprint(&key), |entry| entry.0);
                before_indexes.push(found.ok().and_then(|at| candidates[at].1.take()));
            }
        }
        if scope == Scope::Original && self.writer.has_returning() && before_indexes.contains(&None)
        {
            return Err(Mismatch::retry_with(Scope::Locked));
        }
        if after.len() > before.len() {
            return Err(non_unique_key(entity).into());
        }
        images.before_indexes = before_indexes;
        Ok(())
    }

    /// Returns the keys of the locked rows that an update of the primary key has not written.
    ///
    /// Such a row still exists under its old key, and must not be [paired](Self::pair). Suppose
    /// that `SET a = 9` matches the keys `(a, b)` = `(1, 5)` and `(2, 5)`, and a trigger skips
    /// `(1, 5)`. Both have `b = 5`, so either could be taken for the before image of `(9, 5)`.
    async fn skipped_keys(&self, images: &mut Images) -> Result<HashSet<Key>, DbErr> {
        let Writer { conn, entity, .. } = *self.writer;
        let Images { before, after, .. } = images;
        let filter = &self.clauses.filter;
        let wrote_all = after.len() == before.len()
            && (filter.is_stable() || filter.names_one_key(entity) || !self.writer.has_returning());
        if wrote_all || !self.changes_key() {
            return Ok(HashSet::new());
        }
        let old_keys = before.keys(0..before.len())?;
        let mut skipped = existing_keys(conn, entity, &old_keys).await?;
        for key in after.keys(0..after.len())? {
            skipped.remove(&key);
        }
        Ok(skipped)
    }

    /// Replaces each returned row with its current version. If a row references itself or another
    /// updated row, the foreign key changes it again after the UPDATE has returned it.
    async fn reload_after_cascade(&self, mut returned: Spool) -> Result<Spool, DbErr> {
        let Writer { conn, entity, .. } = *self.writer;
        let whole_rows = self.writer.reader().whole_rows;
        let mut reloaded = Spool::default();
        for range in returned.chunks(entity) {
            let keys = returned.keys(range.clone())?;
            let mut current = read_after_cascade(conn, entity, &keys, whole_rows).await?;
            for (index, key) in range.zip(&keys) {
                let row = current.remove(key).map_or_else(|| returned.take(index), Ok);
                reloaded.push(row?)?;
            }
        }
        Ok(reloaded)
    }

    /// Builds an event for each after image in `range`.
    fn events(&self, images: &mut Images, range: Range<usize>) -> Result<EventBatch, Error> {
        let entity = self.writer.entity;
        let mut rows = Vec::with_capacity(range.len());
        for index in range {
            let before = match images.before_indexes.get(index) {
                Some(&Some(index)) => Some(images.before.take(index)?),
                _ => None,
            };
            rows.push((before, images.after.take(index)?));
        }
        let mut changes = Vec::with_capacity(rows.len());
        for (before, after) in &rows {
            let mut change = after.updated(entity);
            let not_found = || updated_row_not_found(entity);
            if self.changes_key() {
                change.set_old_key(before.as_ref().ok_or_else(not_found)?.key())?;
            }
            let before = before.as_ref().and_then(RowOrKey::row);
            if entity.needs_old_rows() {
                change.set_old_row(Some(before.ok_or_else(not_found)?));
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
        let is_assigned = |index: usize| self.key_assignments.iter().any(|it| it.index == index);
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
            "changing the primary key of `{entity}` to a value that is stored in a different format"
        ),
        "the row was not found under its new key; set the key in the format that the database stores",
    )
}
