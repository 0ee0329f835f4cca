//! Follows foreign keys from the rows of a statement, and locks the rows that the statement will
//! cascade to. Foreign keys that cannot lead to an event are skipped.
//!
//! This traversal is the *walk*. The [parent module](super) explains it with an example.

use futures_util::future::BoxFuture;
use sea_orm::sea_query::{Expr, ExprTrait, LockType, Query};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr};

use super::dependent_rows::DependentRows;
use super::reached::ReachedBatch;
use super::referenced_values::{ReferencedValues, referenced_values};
use super::visited::VisitedRows;
use crate::capture::data::row::Row;
use crate::capture::data::table_name::{TableName, table_ref};
use crate::capture::engine::find::keys::{chunk_rows, matches_any, scalar_or_tuple};
use crate::capture::engine::find::shards;
use crate::capture::schema::citus;
use crate::capture::schema::foreign_keys::{ForeignKey, ForeignKeys, ParentChange};
use crate::capture::schema::lookup::Cascades;
use crate::connection::Conn;
use crate::error::Error;

/// The maximum number of consecutive uncaptured tables that the walk follows. Each one adds a level
/// of nested subqueries.
const MAX_UNCAPTURED_DEPTH: usize = 32;

/// Locks and reads the captured rows that a write of `rows` will cascade to. Finds none if
/// `cascades` is `None`.
///
/// `rows` must belong to one entity and be locked already. This is not an `async fn`, because its
/// future would then borrow `rows`. `Row` is not `Sync`, so that future would not be `Send`.
pub(crate) fn find_dependent_rows<'c, 'm>(
    cascades: Option<&'c Cascades>,
    conn: Conn<'c>,
    rows: impl Iterator<Item = &'m Row> + Clone,
) -> BoxFuture<'c, Result<DependentRows, DbErr>> {
    let Some(cascades) = cascades else {
        return Box::pin(std::future::ready(Ok(DependentRows::default())));
    };
    let values = referenced_values(rows.clone(), &cascades.keys);
    // Mark `rows` as visited, because the statement already emits their events. The walk can reach
    // such a row again if the row references itself or another of the `rows`.
    let visited = VisitedRows::of_statement(rows, cascades.cause.operation());
    Box::pin(async move { cascades.walk(conn, Parents::Values(values?), visited).await })
}

impl Cascades {
    /// Like [`find_dependent_rows`], for a write of the uncaptured rows that match `condition`.
    /// Those rows must be locked already.
    pub(crate) async fn find_dependent_rows_where(
        &self,
        conn: Conn<'_>,
        condition: Condition,
    ) -> Result<DependentRows, DbErr> {
        let parents = Parents::Matching {
            condition,
            depth: 0,
        };
        self.walk(conn, parents, VisitedRows::default()).await
    }

    /// Runs the whole walk from `parents`, which are the rows that the statement writes directly.
    async fn walk(
        &self,
        conn: Conn<'_>,
        parents: Parents,
        visited: VisitedRows,
    ) -> Result<DependentRows, DbErr> {
        let mut walk = Walk {
            conn,
            keys: &self.keys,
            visited,
            batches: Vec::new(),
        };
        walk.follow_keys(&self.table, parents, &self.cause).await?;
        for batch in &mut walk.batches {
            batch.compute_new_keys(&walk.visited, conn.backend());
        }
        Ok(DependentRows::new(walk.batches))
    }
}

/// The state of a walk.
struct Walk<'w> {
    conn: Conn<'w>,
    keys: &'w ForeignKeys,
    visited: VisitedRows,
    /// The captured rows found so far, children before their parents.
    batches: Vec<ReachedBatch>,
}

impl Walk<'_> {
    /// Follows each foreign key that references `table`, and visits the children of `parents`
    /// recursively. `cause` is the change that the parents will undergo.
    fn follow_keys<'f>(
        &'f mut self,
        table: &'f TableName,
        parents: Parents,
        cause: &'f ParentChange,
    ) -> BoxFuture<'f, Result<(), DbErr>> {
        Box::pin(async move {
            let keys = self.keys;
            for key in keys.referencing(table) {
                let Some(effect) = cause.effect_on_children(key, keys.backend) else {
                    continue;
                };
                if !keys.may_emit_through(key, &effect) {
                    continue;
                }
                reject_unlockable(self.conn, key).await?;
                let is_captured = key.child.is_captured(keys.backend);
                for condition in parents.child_conditions(key, keys.backend) {
                    if is_captured {
                        self.visit_captured(key, condition, &effect).await?;
                    } else {
                        self.visit_uncaptured(key, condition, &effect, parents.depth())
                            .await?;
                    }
                }
            }
            Ok(())
        })
    }

    /// Locks and reads the child rows of `key` that match `condition`, and continues the walk from
    /// them. Several entities can map to the child table. Each entity gets one batch, which holds
    /// the rows that were not visited before. An empty batch is dropped.
    async fn visit_captured(
        &mut self,
        key: &ForeignKey,
        condition: Condition,
        effect: &ParentChange,
    ) -> Result<(), DbErr> {
        let table = &key.child.name;
        let entities: Vec<_> = key.child.entities(self.keys.backend).collect();
        for (index, entity) in entities.into_iter().enumerate() {
            let columns = self.keys.child_columns(table);
            let mut batch = ReachedBatch::lock(
                self.conn,
                entity,
                condition.clone(),
                effect.clone(),
                columns,
            )
            .await?;
            let changed_again = batch.remove_visited(&mut self.visited);
            // All entities on the table read the same rows, so only the first continues the walk.
            if index == 0 {
                let values = referenced_values(batch.rows.iter().chain(&changed_again), self.keys)?;
                self.follow_keys(table, Parents::Values(values), effect)
                    .await?;
            }
            // Push after the recursion, so that children emit their events before their parents.
            if !batch.rows.is_empty() {
                self.batches.push(batch);
            }
        }
        Ok(())
    }

    /// Locks the rows of the uncaptured child table of `key` that match `condition`, and continues
    /// the walk from them if there are any. `parent_depth` is the number of consecutive uncaptured
    /// tables that the walk has entered before this table.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`] if the rows are deeper than [`MAX_UNCAPTURED_DEPTH`].
    async fn visit_uncaptured(
        &mut self,
        key: &ForeignKey,
        condition: Condition,
        effect: &ParentChange,
        parent_depth: usize,
    ) -> Result<(), DbErr> {
        let table = &key.child.name;
        let locked_count = lock_and_count(self.conn, table, condition.clone()).await?;
        if locked_count == 0 {
            return Ok(());
        }
        if parent_depth >= MAX_UNCAPTURED_DEPTH {
            return Err(too_deep_error(table).into());
        }
        let parents = Parents::Matching {
            condition,
            depth: parent_depth + 1,
        };
        self.follow_keys(table, parents, effect).await
    }
}

/// Locked rows whose children the walk visits next.
enum Parents {
    /// Rows of a captured table, represented by the values that foreign keys reference.
    Values(ReferencedValues),
    /// Rows of an uncaptured table, represented by the condition that selects them.
    Matching { condition: Condition, depth: usize },
}

impl Parents {
    /// Returns how many consecutive uncaptured tables the walk has entered to reach these rows.
    fn depth(&self) -> usize {
        match self {
            Self::Values(_) => 0,
            Self::Matching { depth, .. } => *depth,
        }
    }

    /// Returns conditions that together select the rows that reference these parents through `key`.
    ///
    /// Values are split into chunks, with one condition each, to limit the number of parameters in
    /// a statement. If there are no values, the result is empty.
    fn child_conditions(&self, key: &ForeignKey, backend: DbBackend) -> Vec<Condition> {
        let child_columns = scalar_or_tuple(key.child_operands());
        match self {
            Self::Values(values) => {
                let Some(tuples) = values.get(&key.referenced) else {
                    return Vec::new();
                };
                let to_operand =
                    |tuple: &Vec<Expr>| scalar_or_tuple(key.operands(tuple.iter().cloned()));
                tuples
                    .chunks(chunk_rows().div_ceil(key.columns.len().max(1)))
                    .map(|chunk| {
                        let operands = chunk.iter().map(to_operand).collect();
                        matches_any(backend, &child_columns, operands)
                    })
                    .collect()
            }
            Self::Matching { condition, .. } => {
                let mut select = Query::select()
                    .exprs(key.operands(key.referenced.iter().cloned().map(Expr::col)))
                    .from(table_ref(&key.parent.name))
                    .cond_where(condition.clone())
                    .take();
                if backend == DbBackend::MySql {
                    // Lock in the subquery. Without a lock, it would read the transaction's
                    // snapshot instead of the current rows.
                    select.lock(LockType::Update);
                }
                vec![Condition::all().add(child_columns.in_subquery(select))]
            }
        }
    }
}

/// Locks the rows of `table` that match `condition`, and returns their number. SQLite has no row
/// locks, so there the rows are only counted.
pub(crate) async fn lock_and_count(
    conn: Conn<'_>,
    table: &TableName,
    condition: Condition,
) -> Result<usize, DbErr> {
    let mut count = 0;
    for condition in shards::split(conn, table, condition).await? {
        let mut select = Query::select();
        select.expr(Expr::val(1)).from(table_ref(table));
        select.cond_where(condition);
        if conn.backend() != DbBackend::Sqlite {
            select.lock(LockType::Update);
        }
        count += conn.query_all(&select).await?.len();
    }
    Ok(count)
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

fn too_deep_error(table: &TableName) -> Error {
    Error::unsupported(
        format!(
            "a delete or key change that cascades through more than {MAX_UNCAPTURED_DEPTH} levels \
             of uncaptured tables (at `{table}`)"
        ),
        "the affected captured rows cannot be determined; derive `ChangeCapture` with an empty \
         `operations()` on that table's entity, which removes the depth limit",
    )
}
