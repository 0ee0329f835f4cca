//! Tracks the statements that SeaORM is about to run between an entity's before-hook and its
//! after-hook.
//!
//! SeaORM does not link a statement to the hooks around it. The before-hook therefore records an
//! *expected statement*: the SQL and values that SeaORM will run, and the task that will run them.
//! The first matching statement from that task is attributed to the write.
//!
//! Each expected statement is one *entry* in a global queue. The entries have two uses:
//!
//! - The *bypass detector*, which reports writes that produced no event, must not report an
//!   expected statement. SeaORM runs the statement, but the hooks emit its event. The after-hook
//!   removes the entry, whether or not a detector saw the statement.
//! - If several entities capture one table, a *capturing connection* (the library's `Connection` or
//!   `Transaction`) needs to know which entity a statement belongs to. Any other connection is
//!   *plain*.
//!
//! A write that is cancelled after its before-hook leaves its entry behind. If the same task later
//! runs an identical statement, the first such statement is attributed to the cancelled write.

use std::any::TypeId;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use sea_orm::{ActiveModelTrait, Delete, Insert, QueryTrait, Statement, Update, Value};

use crate::capture::data::{AnyEntity, Operation};
use crate::capture::declaration::CapturedEntity;
use crate::capture::schema::registry;
use crate::connection::Conn;
use crate::connection::attribution::Origin;
use crate::context::is_capture_off;

/// The capacity of [`ENTRIES`]. Cancelled writes leave their entries behind, so the oldest entry is
/// evicted when the queue is full.
const MAX_ENTRIES: usize = 1_024;

/// The expected statements of all tasks, oldest first.
static ENTRIES: Mutex<VecDeque<ExpectedStatement>> = Mutex::new(VecDeque::new());

/// The number of live [`DetectorGuard`]s. While it is zero, writes on plain connections skip the
/// cost of building their expected statement.
static DETECTOR_COUNT: AtomicUsize = AtomicUsize::new(0);

/// The statement that SeaORM runs for one model, between that model's hooks.
#[derive(Debug)]
struct ExpectedStatement {
    entity: &'static AnyEntity,
    /// The task or thread that ran the before-hook.
    origin: Origin,
    operation: Operation,
    /// The statement without the clauses that SeaORM may append: `RETURNING`, and a conflict clause
    /// for the rows of a junction table.
    statement: Statement,
    /// Whether a bypass detector has seen the statement. The entry then no longer matches.
    has_run: bool,
}

impl ExpectedStatement {
    /// Returns true if `actual` is this statement, ignoring a clause that SeaORM has appended.
    fn matches(&self, actual: &Statement) -> bool {
        const APPENDED_CLAUSES: [&str; 3] = [" RETURNING ", " ON CONFLICT ", " ON DUPLICATE KEY "];
        let Some(suffix) = actual.sql.strip_prefix(&self.statement.sql) else {
            return false;
        };
        let is_same_sql = suffix.is_empty()
            || APPENDED_CLAUSES
                .iter()
                .any(|clause| suffix.starts_with(clause));
        is_same_sql && actual.values == self.statement.values
    }

    /// Returns the SQL up to and including `VALUES` or `WHERE`. A multi-row statement that includes
    /// this row starts with the same text.
    ///
    /// Returns `None` for an update, because SeaORM only combines inserts and deletes.
    fn sql_prefix(&self) -> Option<&str> {
        let keyword = match self.operation {
            Operation::Insert => " VALUES ",
            Operation::Delete => " WHERE ",
            Operation::Update => return None,
        };
        let start = self.statement.sql.find(keyword)?;
        Some(&self.statement.sql[..start + keyword.len()])
    }

    fn values(&self) -> impl Iterator<Item = &Value> {
        self.statement.values.iter().flat_map(|values| &values.0)
    }
}

/// While this guard exists, expected statements are tracked on plain connections. Each callback of
/// a bypass detector holds a guard.
#[derive(Debug)]
pub(crate) struct DetectorGuard(());

impl DetectorGuard {
    pub(crate) fn register() -> Self {
        DETECTOR_COUNT.fetch_add(1, Ordering::Relaxed);
        Self(())
    }

    /// Returns true if any detector is installed in this process.
    pub(super) fn exists() -> bool {
        DETECTOR_COUNT.load(Ordering::Relaxed) > 0
    }
}

impl Drop for DetectorGuard {
    fn drop(&mut self) {
        DETECTOR_COUNT.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Records the statement that SeaORM is about to run for `active_model`. The before-hook calls this
/// function.
///
/// Records nothing in these cases:
///
/// - Nothing would look the entry up (see [`needs_tracking`]).
/// - An update or delete has no primary key, so SeaORM runs no statement.
/// - An update sets no column, so SeaORM runs no `UPDATE`.
pub(super) fn expect_statement<A>(conn: Conn<'_>, active_model: &A, operation: Operation)
where
    A: ActiveModelTrait,
    A::Entity: CapturedEntity,
{
    let entity = A::Entity::captured();
    if !needs_tracking(conn, entity) {
        return;
    }
    let active_model = active_model.clone();
    let backend = conn.backend();
    let statement = match operation {
        Operation::Insert => Insert::one(active_model).build(backend),
        Operation::Update => match Update::one(active_model).validate() {
            Ok(update) if !update.as_query().get_values().is_empty() => update.build(backend),
            _ => return,
        },
        Operation::Delete => match Delete::one::<A::Entity, A, A>(active_model).validate() {
            Ok(delete) => delete.build(backend),
            Err(_) => return,
        },
    };
    push_entry(entity, operation, statement);
}

/// Returns true if anything will look up the entity's expected statements on `conn`.
///
/// A capturing connection looks them up if several entities capture the entity's table. On a plain
/// connection, only a bypass detector looks them up. Neither does inside `without_capture`.
fn needs_tracking(conn: Conn<'_>, entity: &AnyEntity) -> bool {
    let has_reader = if conn.captures_statements() {
        registry::is_shared(entity)
    } else {
        DetectorGuard::exists()
    };
    has_reader && !is_capture_off()
}

/// Adds an entry for the current task, and evicts the oldest entry if the queue is full.
fn push_entry(entity: &'static AnyEntity, operation: Operation, statement: Statement) {
    let mut entries = ENTRIES.lock();
    if entries.len() >= MAX_ENTRIES {
        entries.pop_front();
    }
    entries.push_back(ExpectedStatement {
        entity,
        origin: Origin::current(),
        operation,
        statement,
        has_run: false,
    });
}

/// Removes one of the current task's entries for `operation` on the entity's table. The after-hook
/// calls this function.
///
/// Prefers the oldest entry whose statement a bypass detector has seen (`has_run`). If there is
/// none, for example because the connection has no detector, removes the oldest of the task's
/// entries for that operation and table.
pub(super) fn forget_statement(conn: Conn<'_>, entity: &AnyEntity, operation: Operation) {
    // There is nothing to remove in two cases. A capturing connection removed the entry when it ran
    // the statement (see `take_entity`). Without tracking, no entry was recorded.
    if conn.captures_statements() || !needs_tracking(conn, entity) {
        return;
    }
    let origin = Origin::current();
    let mut entries = ENTRIES.lock();
    let is_candidate = |entry: &ExpectedStatement| {
        entry.origin == origin && entry.operation == operation && entry.entity.table == entity.table
    };
    let index = entries
        .iter()
        .position(|entry| is_candidate(entry) && entry.has_run)
        .or_else(|| entries.iter().position(is_candidate));
    if let Some(index) = index {
        entries.remove(index);
    }
}

/// Marks the current task's entries for `statement` as run, so that each matches only once. Returns
/// true if the statement was expected.
///
/// The after-hook normally removes the marked entries. If the statement `failed`, SeaORM calls no
/// after-hook, so this function removes them instead.
pub(crate) fn mark_as_run(statement: &Statement, failed: bool) -> bool {
    let mut entries = ENTRIES.lock();
    let indexes = matching_indexes(&entries, statement);
    // In reverse, so that a removal does not shift the remaining indexes.
    for &index in indexes.iter().rev() {
        if failed {
            entries.remove(index);
        } else {
            entries[index].has_run = true;
        }
    }
    !indexes.is_empty()
}

/// Removes the current task's entries for `statement`, and returns the entity of the oldest.
///
/// Returns `None` if the statement was not expected.
pub(super) fn take_entity(statement: &Statement) -> Option<TypeId> {
    let mut entries = ENTRIES.lock();
    let indexes = matching_indexes(&entries, statement);
    let entity = indexes.first().map(|&index| entries[index].entity.id);
    // In reverse, so that a removal does not shift the remaining indexes.
    for &index in indexes.iter().rev() {
        entries.remove(index);
    }
    entity
}

/// Returns the indexes of the current task's entries that `statement` matches, in ascending order.
/// Entries that are marked as run are skipped.
///
/// A statement normally matches at most one entry. A statement on a junction table can match
/// several, because SeaORM runs the before-hook of every link and then one statement for all rows.
fn matching_indexes(entries: &VecDeque<ExpectedStatement>, statement: &Statement) -> Vec<usize> {
    let origin = Origin::current();
    let is_pending =
        |(_, entry): &(usize, &ExpectedStatement)| entry.origin == origin && !entry.has_run;
    let pending = || entries.iter().enumerate().filter(is_pending);
    if let Some((index, _)) = pending().find(|(_, entry)| entry.matches(statement)) {
        return vec![index];
    }

    // No single entry matches, so check for a multi-row statement that combines several entries. It
    // starts with the same SQL as each entry, such as `INSERT INTO t (a, b) VALUES `, and binds the
    // values of all those entries in order.
    let has_same_prefix = |entry: &ExpectedStatement| {
        entry
            .sql_prefix()
            .is_some_and(|prefix| statement.sql.starts_with(prefix))
    };
    let candidates = || pending().filter(|(_, entry)| has_same_prefix(entry));
    let actual_values = statement.values.iter().flat_map(|values| &values.0);
    if candidates()
        .flat_map(|(_, entry)| entry.values())
        .eq(actual_values)
    {
        candidates().map(|(index, _)| index).collect()
    } else {
        Vec::new()
    }
}
