//! Runs the steps of an undo in an order that the database accepts. A *step* is the write that
//! reverses one change.
//!
//! Running the steps newest first normally works, because it passes through the states that the
//! database had between the original statements. But when one statement or its cascades changed
//! several rows, reversing their events one by one can violate a constraint. So each write runs in
//! a savepoint. A step that violates a constraint is *blocked*: it is set aside and retried after
//! other steps. The steps of one row always keep their order.

use std::any::TypeId;
use std::collections::{HashMap, HashSet};
use std::{mem, slice};

use itertools::Itertools;
use sea_orm::sea_query::{Expr, ExprTrait, Query};
use sea_orm::{Condition, DbBackend, DbErr};

use super::errors::{REVERT_MANUALLY, undo_error};
use super::rows::execute_with_headers;
use super::step::{Step, batch_statement};
use super::step_order::sort_steps;
use crate::capture::{
    Action, ForeignKey, Key, Operation, ParentChange, lock_and_count, matches_keys,
    resolve_stored_keys,
};
use crate::connection::Conn;
use crate::error::{Error, ErrorClass};
use crate::history::source::table_names;
use crate::store::history as store;
use crate::store::sql::table::TableNames;
use crate::store::write::insert::BIND_LIMIT;
use crate::transaction::{Written, atomic};

/// The maximum number of rows that one statement writes.
const MAX_BATCH_ROWS: usize = 500;

/// The maximum estimated size of one statement. It is well below the smallest default of MySQL's
/// `max_allowed_packet`, which is 1 MiB.
const MAX_BATCH_BYTES: usize = 512 * 1024;

/// Limits how often blocked steps are retried. A retry attempts the blocked steps again, so it
/// waits for enough new steps: with 640 blocked steps, until 10 have been added since the last
/// retry. The limit keeps an undo that cannot succeed from taking quadratic time.
const MAX_BLOCKED_PER_NEW_STEP: usize = 64;

/// Runs the steps, which must be sorted newest change first.
///
/// # Errors
/// Fails if a step stays blocked or a statement fails. The caller must then roll back.
pub(super) async fn apply_steps(
    conn: Conn<'_>,
    foreign_keys: &[ForeignKey],
    steps: Vec<Step>,
) -> Result<(), DbErr> {
    let mut runner = StepRunner::new(conn, foreign_keys, &steps);
    let mut steps_since_retry = 0;
    for mut group in independent_groups(steps) {
        steps_since_retry += group.len();
        if group[0].operation == Operation::Insert {
            group = sort_steps(group, foreign_keys, conn.backend());
        }
        runner.attempt_all(group).await?;
        // Retry the blocked steps before the next group, unless there are too many of them. The
        // next group undoes older changes, and could delete a row that a blocked step needs, such
        // as its parent.
        if runner.blocked.len() <= steps_since_retry * MAX_BLOCKED_PER_NEW_STEP {
            runner.retry_blocked().await?;
            steps_since_retry = 0;
        }
    }
    runner.retry_blocked().await?;
    while runner.merge_blocked() {
        runner.retry_blocked().await?;
    }
    if !runner.blocked.is_empty()
        && let Some(error) = runner.first_error
    {
        return Err(error);
    }
    if let Some(deferred) = runner.deferred_constraints {
        store::check_constraints(conn, &deferred).await?;
    }
    Ok(())
}

/// Identifies a row by its entity and the values of its primary key.
type RowIdByKey = (TypeId, Key);

/// Returns the ids of a step's row. There are two if the step changes the primary key.
pub(super) fn row_ids(step: &Step) -> impl Iterator<Item = RowIdByKey> {
    step.keys.iter().map(|key| (step.entity.id, key.clone()))
}

/// Splits the steps into consecutive groups. The steps of a group have the same operation, and each
/// writes a different row.
fn independent_groups(steps: Vec<Step>) -> Vec<Vec<Step>> {
    let mut groups: Vec<Vec<Step>> = Vec::new();
    let mut rows_in_group = HashSet::new();
    for step in steps {
        let is_new_row = row_ids(&step).all(|row| !rows_in_group.contains(&row));
        match groups.last_mut() {
            Some(group) if is_new_row && group[0].operation == step.operation => {
                rows_in_group.extend(row_ids(&step));
                group.push(step);
            }
            _ => {
                rows_in_group = row_ids(&step).collect();
                groups.push(vec![step]);
            }
        }
    }
    groups
}

/// Splits steps of different rows into consecutive batches that fit in one statement each.
fn batches(steps: &[Step]) -> Vec<&[Step]> {
    // The size of the current batch. `next_fits` can keep these running totals because `chunk_by`
    // calls it once for each adjacent pair, in order.
    let mut rows = 0;
    let mut bytes = 0;
    let next_fits = |step: &Step, next: &Step| {
        rows += 1;
        bytes += step.estimated_bytes();
        let max_rows = MAX_BATCH_ROWS.min(BIND_LIMIT / step.entity.model_columns().count().max(1));
        let fits = step.can_batch_with(next)
            && rows < max_rows
            && bytes + next.estimated_bytes() <= MAX_BATCH_BYTES;
        if !fits {
            rows = 0;
            bytes = 0;
        }
        fits
    };
    steps.chunk_by(next_fits).collect()
}

/// Runs steps, and keeps the blocked ones for a retry.
struct StepRunner<'a> {
    conn: Conn<'a>,
    foreign_keys: &'a [ForeignKey],
    /// The tables that the undo writes.
    tables: Vec<TableNames>,
    /// The steps that could not be applied yet, and the later steps of their rows.
    blocked: Vec<Step>,
    /// The rows of the steps in `blocked`.
    blocked_rows: HashSet<RowIdByKey>,
    /// The error of the first step that was blocked since the latest retry began.
    first_error: Option<DbErr>,
    /// The constraints that were deferred when the first statement was blocked. `None` if no
    /// statement has been blocked.
    deferred_constraints: Option<Vec<String>>,
}

/// The result of attempting a statement. A failure that ends the undo is an `Err` instead.
enum AttemptOutcome {
    Applied,
    /// Nothing was written, and the error says why. The statement may succeed after other steps
    /// have run.
    Blocked(DbErr),
}

impl AttemptOutcome {
    fn is_applied(&self) -> bool {
        matches!(self, Self::Applied)
    }
}

impl<'a> StepRunner<'a> {
    fn new(conn: Conn<'a>, foreign_keys: &'a [ForeignKey], steps: &[Step]) -> Self {
        let entities = steps.iter().map(|step| step.entity).unique_by(|it| it.id);
        Self {
            conn,
            foreign_keys,
            tables: entities.map(|it| table_names(conn, &it.table)).collect(),
            blocked: Vec::new(),
            blocked_rows: HashSet::new(),
            first_error: None,
            deferred_constraints: None,
        }
    }

    /// Attempts steps of different rows, and adds the steps that are blocked to `blocked`. If a row
    /// already has a blocked step, its new step is added without an attempt. Returns true if any
    /// step was applied.
    async fn attempt_all(&mut self, steps: Vec<Step>) -> Result<bool, DbErr> {
        let must_wait = |step: &Step| row_ids(step).any(|row| self.blocked_rows.contains(&row));
        let (waiting, ready): (Vec<_>, Vec<_>) = steps.into_iter().partition(must_wait);
        let mut made_progress = false;
        for batch in batches(&ready) {
            if batch.len() > 1 && self.attempt(batch).await?.is_applied() {
                made_progress = true;
                continue;
            }
            // The batch has a single step, or was blocked as a whole. Run its steps one by one, to
            // find out which of them are blocked.
            for step in batch {
                match self.attempt(slice::from_ref(step)).await? {
                    AttemptOutcome::Applied => made_progress = true,
                    AttemptOutcome::Blocked(error) => {
                        self.first_error.get_or_insert(error);
                        self.block([step.clone()]);
                    }
                }
            }
        }
        self.block(waiting);
        Ok(made_progress)
    }

    fn block(&mut self, steps: impl IntoIterator<Item = Step>) {
        for step in steps {
            self.blocked_rows.extend(row_ids(&step));
            self.blocked.push(step);
        }
    }

    /// Removes all blocked steps. Returns the first one of each row, sorted by dependencies, and
    /// those that must wait for an earlier step of their row, in their original order.
    fn take_blocked(&mut self) -> (Vec<Step>, Vec<Step>) {
        self.blocked_rows.clear();
        let mut seen_rows = HashSet::new();
        let (first, later) = mem::take(&mut self.blocked).into_iter().partition(|step| {
            let mut is_first = true;
            for row in row_ids(step) {
                is_first &= seen_rows.insert(row);
            }
            is_first
        });
        let first = sort_steps(first, self.foreign_keys, self.conn.backend());
        (first, later)
    }

    /// Retries the blocked steps in rounds, until none is left. If a round applies no step, tries
    /// to break foreign key cycles, and stops if that makes no progress either.
    async fn retry_blocked(&mut self) -> Result<(), DbErr> {
        while !self.blocked.is_empty() {
            self.first_error = None;
            let (first, later) = self.take_blocked();
            let made_progress = self.attempt_all(first).await?;
            self.block(later);
            if !made_progress && !self.break_cycles().await? {
                return Ok(());
            }
        }
        self.first_error = None;
        Ok(())
    }

    /// Tries to break cycles of foreign keys by [splitting](Step::split) blocked steps, into two
    /// writes each, between which the row does not reference its parent. Returns true if any write
    /// succeeded.
    async fn break_cycles(&mut self) -> Result<bool, DbErr> {
        let (first, later) = self.take_blocked();
        let mut made_progress = false;
        for step in first {
            // An earlier split may already have broken the cycle, so try the whole step first.
            if made_progress && self.attempt(slice::from_ref(&step)).await?.is_applied() {
                continue;
            }
            let second_half = self.attempt_split(&step).await?;
            made_progress |= second_half.is_some();
            self.block([second_half.unwrap_or(step)]);
        }
        self.block(later);
        Ok(made_progress)
    }

    /// [Splits](Step::split) a step, runs its first half, and returns the second half. Returns
    /// `None` if the step cannot be split, or if every first half is blocked.
    ///
    /// The split *detaches* foreign keys: it temporarily replaces their references with
    /// placeholders such as `NULL`. Each foreign key of the table is tried alone first, because a
    /// `CHECK` constraint such as `a_id IS NOT NULL OR b_id IS NOT NULL` may forbid detaching all
    /// of them. The last attempt detaches them all at once.
    async fn attempt_split(&mut self, step: &Step) -> Result<Option<Step>, DbErr> {
        let foreign_keys = self.foreign_keys;
        let backend = self.conn.backend();
        let is_outgoing = |key: &&ForeignKey| key.child.is(&step.entity.table, backend);
        let outgoing_keys = foreign_keys.iter().filter(is_outgoing).collect_vec();
        let mut key_sets = outgoing_keys.chunks(1).collect_vec();
        if outgoing_keys.len() > 1 {
            key_sets.push(outgoing_keys.as_slice());
        }
        for detached_keys in key_sets {
            if let Some((first, second)) = step.split(detached_keys, foreign_keys, backend)
                && self.attempt(&[first]).await?.is_applied()
            {
                return Ok(Some(second));
            }
        }
        Ok(None)
    }

    /// Merges the first blocked step of each row with the row's next step, where that is possible.
    /// The merged step skips the row's state between the two, which the database may no longer
    /// accept. For example, another row may have taken its unique value since. Returns true if any
    /// steps were merged.
    fn merge_blocked(&mut self) -> bool {
        let (mut first, later) = self.take_blocked();
        // Maps each row to the index of its step in `first`. The loop below removes a row's entry
        // at the row's second step, so that a third step is never merged. It could otherwise
        // overtake a second step that was not merged.
        let mut mergeable: HashMap<RowIdByKey, usize> = HashMap::new();
        for (index, step) in first.iter().enumerate() {
            mergeable.extend(row_ids(step).map(|row| (row, index)));
        }
        let mut has_merged = false;
        let mut unmerged = Vec::new();
        for step in later {
            // A step that changes the primary key has two row ids. Use `last` instead of `next`, so
            // that both ids are removed from `mergeable`.
            let index = row_ids(&step)
                .filter_map(|row| mergeable.remove(&row))
                .last();
            if let Some(index) = index
                && let Some(merged) = first[index].merged_with(&step)
            {
                first[index] = merged;
                has_merged = true;
            } else {
                unmerged.push(step);
            }
        }
        self.block(first);
        self.block(unmerged);
        has_merged
    }

    /// Runs a batch of steps as one statement.
    ///
    /// The first time that a statement is blocked, this defers the deferrable constraints of the
    /// undo's tables (PostgreSQL only), so that they do not block a retry. [`apply_steps`] checks
    /// the deferred constraints at the end.
    async fn attempt(&mut self, batch: &[Step]) -> Result<AttemptOutcome, DbErr> {
        let outcome = write_batch(self.conn, self.foreign_keys, batch).await?;
        if !outcome.is_applied() && self.deferred_constraints.is_none() {
            let deferred = store::defer_constraints(self.conn, &self.tables).await?;
            self.deferred_constraints = Some(deferred);
        }
        Ok(outcome)
    }
}

/// Runs a non-empty batch of steps as one statement, in a savepoint.
///
/// The batch is blocked if it would delete other rows or reset their references through a foreign
/// key, violates a constraint, or affects fewer rows than it has steps. Any other failure is an
/// error.
async fn write_batch(
    conn: Conn<'_>,
    foreign_keys: &[ForeignKey],
    batch: &[Step],
) -> Result<AttemptOutcome, DbErr> {
    let first = &batch[0];
    let entity = first.entity;
    let blocked =
        |reason: String| AttemptOutcome::Blocked(undo_error(first.change.cannot_undo(reason)));
    let stored_keys = if first.operation == Operation::Insert {
        Vec::new()
    } else {
        let recorded_keys = batch.iter().flat_map(|step| step.keys.clone()).collect();
        resolve_stored_keys(conn, entity, recorded_keys).await?
    };
    for key in foreign_keys {
        if cascades_destructively(key, first, conn.backend())
            && is_referenced(conn, key, batch, &stored_keys).await?
        {
            return Ok(blocked(format!(
                "reverting the row would cascade to rows of `{}` that refer to it and are not \
                 part of the undo; delete or update those rows first",
                key.child.name
            )));
        }
    }
    let write = batch_statement(batch, &stored_keys, foreign_keys, conn.backend());
    let expected_rows = batch.len() as u64;
    let in_savepoint = atomic(conn, move |conn| {
        Box::pin(async move {
            if execute_with_headers(conn.inside_write(), entity, write).await? < expected_rows {
                return Err(DbErr::RecordNotUpdated);
            }
            Ok(Written::without_events(()))
        })
    });
    match in_savepoint.await {
        Ok(()) => Ok(AttemptOutcome::Applied),
        Err(DbErr::RecordNotUpdated) => Ok(blocked(format!(
            "a trigger or a foreign key removed a row during the undo; {REVERT_MANUALLY}"
        ))),
        Err(error) if is_constraint_violation(&error) => Ok(AttemptOutcome::Blocked(error)),
        Err(error) => Err(first.change.redact_decode_error(error)),
    }
}

/// Returns true if the database rejected the step's statement because of a constraint. An error
/// that wraps one of this library's errors does not count.
fn is_constraint_violation(error: &DbErr) -> bool {
    Error::find(error).is_none() && ErrorClass::of(error) == Some(ErrorClass::Integrity)
}

/// Returns true if this step would trigger an action of the foreign key `key` that deletes child
/// rows or resets their references. It does not check whether any child rows exist.
fn cascades_destructively(key: &ForeignKey, step: &Step, backend: DbBackend) -> bool {
    let parent_change = match step.operation {
        Operation::Delete => ParentChange::Delete,
        // `ON UPDATE CASCADE` is not destructive, because the children follow the parent's new
        // values and keep referencing it.
        Operation::Update if key.on_update != Action::Cascade => {
            ParentChange::update_of(&step.columns().map(str::to_owned).collect_vec())
        }
        _ => return false,
    };
    key.parent.is(&step.entity.table, backend)
        && parent_change.effect_on_children(key, backend).is_some()
}

/// Returns true if any row outside the batch references one of the batch's rows through `key`. It
/// locks the referencing rows. `stored_keys` are the primary keys of the batch's rows.
async fn is_referenced(
    conn: Conn<'_>,
    key: &ForeignKey,
    batch: &[Step],
    stored_keys: &[Key],
) -> Result<bool, DbErr> {
    let entity = batch[0].entity;
    let backend = conn.backend();
    let mut is_child = Condition::any();
    for step in batch {
        is_child = is_child.add_option(step.children_condition(key, backend).map_err(undo_error)?);
    }
    if is_child.is_empty() {
        return Ok(false);
    }
    // SQLite can store a value such as a timestamp in several formats, and compares the stored
    // text. `is_child` uses the values from the events, so it can miss a child stored in another
    // format. For a delete, therefore, also match children against the values that the batch's rows
    // have in the table. Skip this for an update. An earlier step's cascade may already have
    // restored those values, and the update would not affect the rows that reference them.
    if backend == DbBackend::Sqlite && batch[0].operation == Operation::Delete {
        let parents = Query::select()
            .columns(key.referenced.iter().cloned())
            .from(entity.table_ref.clone())
            .cond_where(matches_keys(backend, entity, stored_keys))
            .take();
        let child_columns = Expr::tuple(key.child_operands());
        is_child = is_child.add(child_columns.in_subquery(parents));
    }
    let mut condition = Condition::all().add(is_child);
    // In a self-referencing table, references from the batch's own rows do not count.
    if key.child.is(&entity.table, backend) {
        condition = condition.add(matches_keys(backend, entity, stored_keys).not());
    }
    Ok(lock_and_count(conn, &key.child.name, condition).await? > 0)
}
