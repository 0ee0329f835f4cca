//! Follows foreign keys from the rows of a statement, and locks the rows that the statement will
//! cascade to. Foreign keys that cannot lead to an event are skipped.
//!
//! This traversal is the *walk*. The [parent module](super) explains it with an example. It keeps
//! its own stack, because a chain of rows can be far deeper than a thread's stack allows.

use sea_orm::{Condition, DbBackend, DbErr};

use super::dependent_rows::{DependentRows, OwnRows, SpooledBatch};
use super::reached::{ReachedBatch, required_lock};
use super::referenced_values::{Parents, ReferencedValues};
use super::uncaptured_rows::UncapturedRows;
use crate::capture::data::{AnyEntity, TableName};
use crate::capture::engine::find::keys::{
    ambiguous_rows, chunk_rows, keys_per_list, matches_any, matches_keys, scalar_or_tuple,
    values_per_list,
};
use crate::capture::engine::find::{LockFor, RowOrKey, Spool, lock_despite_policies};
use crate::capture::engine::retry::Attempt;
use crate::capture::engine::scope::Scope;
use crate::capture::schema::citus;
use crate::capture::schema::foreign_keys::{ForeignKey, ParentChange};
use crate::capture::schema::lookup::Cascades;
use crate::capture::sql::{Clauses, Volatility};
use crate::connection::Conn;
use crate::error::Error;

impl Cascades {
    /// Locks and reads the captured rows that a write of `rows` will cascade to. These must be
    /// whole rows of `entity`, and be locked already.
    pub(crate) async fn find_dependent_rows(
        &self,
        conn: Conn<'_>,
        entity: &'static AnyEntity,
        rows: &mut Spool,
    ) -> Result<DependentRows, DbErr> {
        let mut walk = Walk::new(conn, self);
        // The statement emits the events of its own rows, even if the walk reaches them again.
        let columns = self.keys.child_columns(&self.table);
        if !columns.is_empty() {
            for index in 0..rows.len() {
                if let Some(row) = rows.get(index)?.row() {
                    walk.found
                        .visited
                        .exclude(row, &columns, self.cause.operation());
                }
            }
        }
        for range in rows.chunks(entity) {
            let chunk = range
                .map(|index| rows.get(index))
                .collect::<Result<Vec<_>, _>>()?;
            let rows = chunk.iter().filter_map(RowOrKey::row);
            let parents = Parents::of(entity, rows, &self.keys, &self.cause);
            drop(chunk);
            let values = walk.values_of(entity, parents, &self.cause).await?;
            walk.run_from(values).await?;
        }
        Ok(walk.found)
    }

    /// Like [`find_dependent_rows`](Self::find_dependent_rows), for a table without an entity.
    pub(crate) async fn find_dependents_of_uncaptured(
        &self,
        conn: Conn<'_>,
        parents: &UncapturedRows,
    ) -> Result<DependentRows, DbErr> {
        let mut walk = Walk::new(conn, self);
        for chunk in parents.rows.chunks(chunk_rows()) {
            walk.run_from(parents.referenced_values(chunk)).await?;
        }
        Ok(walk.found)
    }

    /// Returns true if the statement deletes from a table that has separate policies per command.
    pub(crate) fn is_delete_under_policies(&self) -> bool {
        let mut keys = self.keys.referencing(&self.table);
        self.cause == ParentChange::Delete && keys.any(|key| key.parent.has_command_policies)
    }

    /// Returns the lock for the rows of the cascading statement itself, which has `clauses`.
    ///
    /// If policies keep a deletable row from being locked, the first attempt ends in a mismatch.
    /// Only a restricted attempt therefore has to check for that.
    pub(in crate::capture::engine) async fn statement_lock(
        &self,
        conn: Conn<'_>,
        clauses: &Clauses,
        attempt: Attempt,
    ) -> Result<LockFor, DbErr> {
        let is_restricted = match attempt.scope {
            Some(scope) => scope != Scope::Original,
            None => clauses.filter.is_volatile(),
        };
        if !is_restricted || !self.is_delete_under_policies() {
            return Ok(LockFor::Delete);
        }
        let mut filter = clauses.filter.clone();
        filter.retain(|operand| operand != Volatility::Volatile, conn.backend());
        let condition = filter.to_condition(conn.backend());
        let alias = clauses.alias.as_deref();
        lock_despite_policies(conn, &self.table, alias, &condition, LockFor::Delete).await
    }
}

/// The state of a walk.
struct Walk<'w> {
    conn: Conn<'w>,
    cascades: &'w Cascades,
    /// The remaining steps. The last one is next.
    steps: Vec<Step<'w>>,
    found: DependentRows,
    /// The [index](Self::index_of) of each foreign key for which it has been looked up.
    indexes: Vec<(&'w ForeignKey, Option<String>)>,
}

enum Step<'w> {
    Visit(Children<'w>),
    /// Adds a batch to the result, after the batches of its children.
    Finish(SpooledBatch),
}

/// The child rows of `key` that match `condition`, to which it will apply `effect`.
struct Children<'w> {
    key: &'w ForeignKey,
    condition: Condition,
    /// The number of parent rows in `condition`.
    parents: usize,
    effect: ParentChange,
}

impl<'w> Walk<'w> {
    fn new(conn: Conn<'w>, cascades: &'w Cascades) -> Self {
        Self {
            conn,
            cascades,
            steps: Vec::new(),
            found: DependentRows::of(&cascades.cause),
            indexes: Vec::new(),
        }
    }

    /// Visits all descendants of some of the statement's own rows.
    async fn run_from(&mut self, parents: ReferencedValues) -> Result<(), DbErr> {
        let Cascades { keys, table, cause } = self.cascades;
        self.push_children(table, &parents, cause);
        while let Some(step) = self.steps.pop() {
            match step {
                Step::Finish(batch) => self.found.batches.push(batch),
                Step::Visit(children) => {
                    reject_unlockable(self.conn, children.key).await?;
                    let child = &children.key.child;
                    let index = self.index_of(&children).await?;
                    let is_captured = child.is_captured(keys.backend);
                    let has_rows = if is_captured {
                        self.visit_captured(&children, index.as_deref()).await?
                    } else {
                        self.visit_uncaptured(&children, index.as_deref()).await?
                    };
                    if has_rows && child.is(table, keys.backend) {
                        let is_delete = children.effect == ParentChange::Delete;
                        self.record_own_rows(is_captured && is_delete);
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns the values that children reference in `parents`, which will undergo `change`.
    async fn values_of(
        &mut self,
        entity: &AnyEntity,
        parents: Parents,
        change: &ParentChange,
    ) -> Result<ReferencedValues, DbErr> {
        let keys = match parents {
            Parents::Values(values) => return Ok(values),
            Parents::Keys(keys) => keys,
        };
        let backend = self.conn.backend();
        // The rows are locked already. On MySQL, a plain read would start the snapshot.
        let (index, lock_for) = match backend {
            DbBackend::MySql => (Some("PRIMARY"), LockFor::Delete),
            _ => (None, LockFor::Table),
        };
        let mut rows = UncapturedRows::new(&self.cascades.keys, &entity.table, change);
        for list in keys.chunks(keys_per_list(backend, entity)) {
            let condition = matches_keys(backend, entity, list);
            (rows.lock_children(self.conn, condition, index, lock_for)).await?;
        }
        if rows.len() != keys.len() {
            return Err(ambiguous_rows(&entity.table).into());
        }
        Ok(rows.referenced_values(&rows.rows))
    }

    /// Records that a visit has reached rows of the statement's table.
    fn record_own_rows(&mut self, are_known_deletes: bool) {
        let found = &mut self.found;
        found.own_rows = match found.own_rows {
            OwnRows::None | OwnRows::Deleted { .. } if are_known_deletes => OwnRows::Deleted {
                locked: found.visited.excluded_and_reached,
            },
            _ => OwnRows::Changed,
        };
    }

    /// Returns the index to force for the read of `children` on MySQL. For a list of values, that
    /// read could otherwise scan the table and lock every row, which the cascade itself does not.
    async fn index_of(&mut self, children: &Children<'w>) -> Result<Option<String>, DbErr> {
        let key = children.key;
        if self.conn.backend() != DbBackend::MySql || children.parents == 1 {
            return Ok(None);
        }
        if let Some((_, index)) = self.indexes.iter().find(|it| std::ptr::eq(it.0, key)) {
            return Ok(index.clone());
        }
        let indexes = key.child.name.mysql_indexes(self.conn).await?;
        let index = indexes.into_iter().find(|index| {
            let mut parts = index.parts.iter().zip(&key.columns);
            index.parts.len() >= key.columns.len() && parts.all(|(part, name)| part.is_on(name))
        });
        let index = index.map(|index| index.name);
        self.indexes.push((key, index.clone()));
        Ok(index)
    }

    /// Schedules visits to the children of `parents`, which are rows of `table` that will undergo
    /// `cause`. Each visit covers one foreign key and a chunk of values.
    fn push_children(
        &mut self,
        table: &'w TableName,
        parents: &ReferencedValues,
        cause: &ParentChange,
    ) {
        let keys = &self.cascades.keys;
        for (key, effect) in keys.leading_to_events(table, cause).into_iter().rev() {
            let tuples = parents.get(&key.referenced).map_or(&[][..], Vec::as_slice);
            let columns = scalar_or_tuple(key.child_operands());
            let length = values_per_list(keys.backend, key.columns.len());
            for chunk in tuples.chunks(length).rev() {
                let operands = chunk
                    .iter()
                    .map(|tuple| scalar_or_tuple(key.operands(tuple.clone())));
                self.steps.push(Step::Visit(Children {
                    key,
                    condition: matches_any(keys.backend, &columns, operands.collect()),
                    parents: chunk.len(),
                    effect: effect.clone(),
                }));
            }
        }
    }

    /// Locks and reads children in a captured table, and returns true if there are any.
    ///
    /// Several entities can map to the table. Each gets one batch, which holds the rows that were
    /// not visited before.
    async fn visit_captured(
        &mut self,
        children: &Children<'w>,
        index: Option<&str>,
    ) -> Result<bool, DbErr> {
        let (key, condition, effect) = (children.key, &children.condition, &children.effect);
        let keys = &self.cascades.keys;
        let table = &key.child.name;
        let entities: Vec<_> = key.child.entities(keys.backend).collect();
        let mut has_rows = false;
        for (position, entity) in entities.into_iter().enumerate().rev() {
            let lock_for = required_lock(entity, effect, keys.backend)?;
            let lock_for = children.lock(self.conn, lock_for).await?;
            let columns = keys.child_columns(table);
            let mut batch = ReachedBatch::lock(
                self.conn, entity, condition, index, lock_for, effect, columns,
            )
            .await?;
            has_rows |= !batch.rows.is_empty();
            let changed_again = batch.remove_visited(&mut self.found.visited)?;
            // All entities on the table read the same rows, so only the first continues the walk.
            let parents = batch
                .rows
                .iter()
                .chain(&changed_again)
                .filter(|_| position == 0);
            let parents = Parents::of(entity, parents, keys, effect);
            if !batch.rows.is_empty() {
                self.steps.push(Step::Finish(self.found.spool(batch)?));
            }
            let parents = self.values_of(entity, parents, effect).await?;
            self.push_children(table, &parents, effect);
        }
        Ok(has_rows)
    }

    /// Locks children in an uncaptured table, and returns true if there are any.
    async fn visit_uncaptured(
        &mut self,
        children: &Children<'w>,
        index: Option<&str>,
    ) -> Result<bool, DbErr> {
        let (key, condition, effect) = (children.key, &children.condition, &children.effect);
        let table = &key.child.name;
        let lock_for = children.lock(self.conn, LockFor::Delete).await?;
        let mut locked = UncapturedRows::new(&self.cascades.keys, table, effect);
        locked
            .lock_children(self.conn, condition.clone(), index, lock_for)
            .await?;
        let has_rows = locked.len() > 0;
        self.found
            .visited
            .retain_unvisited(table, effect, &mut locked.rows);
        self.push_children(table, &locked.referenced_values(&locked.rows), effect);
        Ok(has_rows)
    }
}

impl Children<'_> {
    /// Returns `lock_for`, or locks the table if policies keep these rows from being locked.
    async fn lock(&self, conn: Conn<'_>, lock_for: LockFor) -> Result<LockFor, DbErr> {
        let table = &self.key.child;
        if !table.has_command_policies {
            return Ok(lock_for);
        }
        lock_despite_policies(conn, &table.name, None, &self.condition, lock_for).await
    }
}

/// Rejects a cascade through `key` if Citus cannot keep its children from changing. It also records
/// that Citus is in use, so that rows are locked in the form that Citus needs.
async fn reject_unlockable(conn: Conn<'_>, key: &ForeignKey) -> Result<(), DbErr> {
    if !key.has_citus {
        return Ok(());
    }
    let parent = citus::read_layout(conn, &key.parent.name).await?;
    let child = citus::read_layout(conn, &key.child.name).await?;
    if !citus::is_unlockable(parent.as_ref(), child.as_ref()) {
        return Ok(());
    }
    let (parent, child) = (&key.parent.name, &key.child.name);
    let what = format!("a cascade from `{parent}` to `{child}`");
    Err(Error::unsupported(what, citus::UNLOCKABLE_REASON).into())
}
