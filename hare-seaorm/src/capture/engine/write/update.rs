//! A captured UPDATE: run as it is where it gives back all that its events need, else of rows that were found before it, by their keys.
//!
//! Invariant: only rows that were written are told as updated, those among them that were set to what they had. A trigger may keep others as
//! they are: PostgreSQL and SQLite give back exactly the rows that they wrote, and MySQL has no trigger that keeps one. Tested in
//! `tests/it/capture/kept.rs`.

use std::collections::{HashMap, HashSet};

use sea_orm::sea_query::{Expr, Query, ReturningClause, UpdateStatement};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult, QueryResult, Value};

use super::delete::can_be_bound;
use super::{Extent, Outcome, TooMany, not_understood, others_came};
use crate::capture::any_entity::{AnyEntity, Column};
use crate::capture::declaration::{Operation, Payload};
use crate::capture::engine::cascade::{Cascades, reach_from, still_there};
use crate::capture::engine::find::keys::{CHUNK, chunk_of, is_by_key, is_one_of};
use crate::capture::engine::find::{
    Found, LockFor, RowOrKey, by_keys, find, in_order_of, locking, rows_found, select_rows,
};
use crate::capture::engine::plan::{Planned, Want, answers_with_its_result, gives_rows, known_value};
use crate::capture::engine::tell::{Prepared, events_of, tell};
use crate::capture::envelope::Change;
use crate::capture::key::Key;
use crate::capture::sql::anatomy::{Aim, Rendered};
use crate::connection::{Conn, DataStatement};
use crate::error::{Error, is_unknown_index};
use crate::transaction::Written;

pub(super) async fn run(
    conn: Conn<'_>,
    planned: &Planned,
    statement: &UpdateStatement,
    want: Want,
    extent: Extent,
) -> Result<Written<Outcome>, DbErr> {
    let update = Update::of(planned, statement, want);
    if extent == Extent::Whole && update.gives_its_rows(conn) {
        return update.all_at_once(conn).await;
    }
    update.by_keys(conn).await
}

/// What it assigns to a column. The last one counts, as in the database that allows it twice.
fn assigned<'s>(statement: &'s UpdateStatement, column: &Column) -> Option<&'s Expr> {
    let mut values = statement.get_values().iter().rev();
    let found = values.find(|(assigned, _)| assigned.inner() == column.name);
    found.map(|(_, expr)| &**expr)
}

/// The columns that it assigns, by their fields' names.
pub(in crate::capture::engine) fn changed(
    entity: &AnyEntity,
    statement: &UpdateStatement,
) -> Vec<&'static str> {
    let is_assigned = |column: &&Column| assigned(statement, column).is_some();
    let changed = entity.stored().filter(is_assigned);
    changed.map(|column| column.field).collect()
}

/// The lock that the rows need before it: nobody may refer to a key that it changes.
pub(in crate::capture::engine) fn lock_for(entity: &AnyEntity, statement: &UpdateStatement) -> LockFor {
    if entity.key().any(|column| assigned(statement, column).is_some()) {
        LockFor::Delete
    } else {
        LockFor::Update
    }
}

/// The statement without its condition.
pub(in crate::capture::engine) fn bare(entity: &AnyEntity, statement: &UpdateStatement) -> UpdateStatement {
    let mut bare = Query::update().table(entity.table_ref.clone()).take();
    for (column, expr) in statement.get_values() {
        bare.value(column.clone(), (**expr).clone());
    }
    bare
}

/// Whether the database gives back the rows that an UPDATE wrote, whatever its caller wants.
fn gives_written_rows(conn: Conn<'_>) -> bool {
    gives_rows(conn, Want::Rows)
}

/// SQLite's own result of the statement that has just given back its rows: it keeps that until the next one that writes
/// (<https://www.sqlite.org/c3ref/changes.html>).
async fn result_of_last(conn: Conn<'_>) -> Result<ExecResult, DbErr> {
    let nothing = Query::select().expr(Expr::cust("1")).take();
    conn.execute(&nothing).await
}

/// An UPDATE with what its events need of it.
struct Update<'s> {
    entity: &'static AnyEntity,
    statement: &'s UpdateStatement,
    cascades: Option<&'s Cascades>,
    want: Want,
    /// The columns that it assigns, by their fields' names.
    changed: Vec<&'static str>,
    /// The parts of the primary key that it assigns, by their places in the key; `None` for what only the database can tell.
    moves: Vec<(usize, Option<Value>)>,
}

impl<'s> Update<'s> {
    fn of(planned: &'s Planned, statement: &'s UpdateStatement, want: Want) -> Self {
        let entity = planned.entity;
        let part =
            |(place, column): (usize, &Column)| Some((place, known_value(assigned(statement, column)?)));
        Self {
            entity,
            statement,
            cascades: planned.cascades.as_ref(),
            want,
            changed: changed(entity, statement),
            moves: entity.key().enumerate().filter_map(part).collect(),
        }
    }

    /// Whether the UPDATE itself gives all that its events need.
    fn gives_its_rows(&self, conn: Conn<'_>) -> bool {
        gives_written_rows(conn) && !self.reads_before()
    }

    /// Whether rows are read before the update: for events, or because others may refer to any of their columns.
    fn reads_before(&self) -> bool {
        self.entity.payload == Payload::BeforeAndAfter || self.cascades.is_some()
    }

    /// `RETURNING` with what events and caller need. PostgreSQL also gives the columns of other tables that the UPDATE names, so
    /// there each column is that of this table.
    fn returning(&self, backend: DbBackend) -> ReturningClause {
        let whole = self.want.needs_whole_rows(self.entity);
        if backend != DbBackend::Postgres {
            return self.entity.returning(backend, whole);
        }
        Query::returning().exprs(self.entity.columns_of(whole).map(Column::selected))
    }

    async fn all_at_once(&self, conn: Conn<'_>) -> Result<Written<Outcome>, DbErr> {
        let mut statement = self.statement.clone();
        statement.returning(self.returning(conn.backend()));
        let wants_result = answers_with_its_result(conn, self.want);
        // However many they are, where the caller holds them all, or gets the result of the one statement.
        let rows = if self.want == Want::Rows || wants_result {
            conn.query_all(&statement).await?
        } else {
            let rows = conn.query_at_most(DataStatement::Update(&statement), CHUNK);
            rows.await?.ok_or(TooMany)?
        };
        let result = match wants_result {
            true => Some(result_of_last(conn).await?),
            false => None,
        };
        let events = self.events(conn, &HashMap::new(), &self.read(&rows)?);
        let outcome = Outcome {
            result,
            ..Outcome::of_rows(rows, self.want)
        };
        tell(conn, events, outcome).await
    }

    fn read(&self, rows: &[QueryResult]) -> Result<Vec<RowOrKey>, DbErr> {
        RowOrKey::read_all(self.entity, rows, self.want.needs_whole_rows(self.entity))
    }

    async fn by_keys(&self, conn: Conn<'_>) -> Result<Written<Outcome>, DbErr> {
        if self.moves.iter().any(|(_, part)| part.is_none()) {
            return Err(Error::unsupported(
                format!("a primary key that an expression changes, of `{}`", self.entity.label),
                "its rows are read before they are written, and would not be found again under their new keys; set the key to a \
                 value",
            )
            .into());
        }
        let bare = bare(self.entity, self.statement);
        let aim = Aim::of_update(self.statement, &bare, conn.backend())
            .ok_or_else(|| not_understood(self.entity, "an update with a join, or with a WITH,"))?;
        if self.is_of_one_row(conn, &aim) {
            return self.one_row(conn, &aim).await;
        }
        let mut written = Written::nothing(Outcome::default());
        let (whole, lock_for) = (self.reads_before(), self.lock_for());
        match find(conn, self.entity, &aim, whole, lock_for).await? {
            Found::Few(rows) => self.write(conn, Some(&aim), rows, &mut written).await?,
            // Its result is that of one statement.
            Found::Many(keys) if answers_with_its_result(conn, self.want) => {
                let rows = rows_found(conn, self.entity, &keys, whole, lock_for).await?;
                self.write(conn, None, rows, &mut written).await?;
                let (updated, found) = (written.value.affected, keys.len() as u64);
                // Fewer are fine where a trigger may have kept some.
                if updated > found || updated < found && !gives_written_rows(conn) {
                    return Err(others_came(self.entity, "an update").into());
                }
            }
            Found::Many(keys) => {
                for keys in keys.chunks(chunk_of(self.entity)) {
                    let rows = rows_found(conn, self.entity, keys, whole, lock_for).await?;
                    self.write(conn, Some(&aim), rows, &mut written).await?;
                }
            }
        }
        Ok(written)
    }

    fn lock_for(&self) -> LockFor {
        lock_for(self.entity, self.statement)
    }

    /// Whether it is an update of one row by its primary key, which is still found by it afterwards and need not be read before.
    fn is_of_one_row(&self, conn: Conn<'_>, aim: &Aim) -> bool {
        let is_alone = aim.order.is_none() && aim.limit.is_none();
        is_alone
            && self.moves.is_empty()
            && !self.reads_before()
            && is_by_key(self.entity, aim.condition.as_ref(), conn.backend())
    }

    /// Updates the row and reads it, which locks it: an update to the values that were there changes nothing in InnoDB, so a plain read would
    /// still see the transaction's snapshot.
    async fn one_row(&self, conn: Conn<'_>, aim: &Aim) -> Result<Written<Outcome>, DbErr> {
        let mut outcome = Outcome::of_result(conn.execute(self.statement).await?);
        if outcome.affected == 0 {
            return Ok(Written::nothing(outcome));
        }
        let whole = self.want.needs_whole_rows(self.entity);
        let own = aim.own_condition(conn.backend());
        let select = locking(conn, self.entity, own, LockFor::Update, whole).await?;
        let after = select_rows(conn, self.entity, &select, whole).await?;
        if after.is_empty() {
            return Err(not_found_again(self.entity).into());
        }
        let events = self.events(conn, &HashMap::new(), &after);
        if self.want == Want::Rows {
            outcome.keep(after)?;
        }
        tell(conn, events, outcome).await
    }

    /// The statement, for the rows of these keys.
    fn narrowed(&self, aim: &Aim, keys: &[Key]) -> Result<UpdateStatement, Error> {
        let mut statement = bare(self.entity, self.statement);
        statement.cond_where(is_one_of(self.entity, keys));
        if let Some(order) = &aim.order {
            // The order may keep a unique key free for the next row.
            let order = order.as_order();
            let (expr, order) =
                order.ok_or_else(|| not_understood(self.entity, "an update ordered by values"))?;
            statement.order_by_expr(expr, order);
        }
        Ok(statement)
    }

    /// The same, run on MySQL.
    async fn execute_narrowed(&self, conn: Conn<'_>, aim: &Aim, keys: &[Key]) -> Result<ExecResult, DbErr> {
        let mut statement = self.narrowed(aim, keys)?;
        if let Some(result) = update_exactly(conn, &statement).await? {
            return Ok(result);
        }
        // By the condition that found them the database looks at no other rows than before.
        let mut beside = statement.clone();
        beside.cond_where(aim.own_condition(conn.backend()));
        if can_be_bound(&beside) {
            statement = beside;
        }
        let result = conn.execute(&statement).await?;
        if result.rows_affected() < keys.len() as u64 {
            return Err(others_came(self.entity, "an update").into());
        }
        Ok(result)
    }

    /// Updates these rows, which are locked, and writes their events. Without an aim by the statement as it is, else by their keys.
    async fn write(
        &self,
        conn: Conn<'_>,
        aim: Option<&Aim>,
        mut rows: Vec<RowOrKey>,
        written: &mut Written<Outcome>,
    ) -> Result<(), DbErr> {
        if rows.is_empty() && !answers_with_its_result(conn, self.want) {
            return Ok(());
        }
        let keys: Vec<Key> = rows.iter().map(RowOrKey::key).collect();
        let reaching = reach_from(self.cascades, conn, rows.iter().filter_map(RowOrKey::row));
        let cascade = reaching.await?;
        let after = if gives_written_rows(conn) {
            let mut statement = match aim {
                Some(aim) => self.narrowed(aim, &keys)?,
                None => self.statement.clone(),
            };
            statement.returning(self.returning(conn.backend()));
            let returned = conn.query_all(&statement).await?;
            if answers_with_its_result(conn, self.want) {
                written.value.result = Some(result_of_last(conn).await?);
            }
            let mut after = self.read(&returned)?;
            written.value.affected += returned.len() as u64;
            if self.cascades.is_some() {
                self.follow(conn, &mut after).await?;
            }
            if self.want == Want::Rows {
                written.value.rows.extend(returned);
            }
            after
        } else {
            let result = match aim {
                Some(aim) => self.execute_narrowed(conn, aim, &keys).await?,
                None => conn.execute(self.statement).await?,
            };
            written.value.affected += result.rows_affected();
            written.value.result = Some(result);
            self.read_again(conn, &keys).await?
        };
        if after.len() < rows.len() && !self.moves.is_empty() {
            // Rows that a trigger kept still have their keys. One of them may have been meant to get the key that another one got.
            let updated: HashSet<Key> = after.iter().map(RowOrKey::key).collect();
            let there = still_there(conn, self.entity, &keys).await?;
            rows.retain(|row| {
                let key = row.key();
                updated.contains(&key) || !there.contains(&key)
            });
        }
        let before = rows.into_iter().map(|row| (self.lasting(&row.key()), row));
        let before = before.collect();
        let events = self.events(conn, &before, &after);
        drop(before);
        // What the UPDATE gave back may have changed since.
        if self.want == Want::Rows && (self.cascades.is_some() || !gives_rows(conn, self.want)) {
            written.value.keep(after)?;
        }
        written.signalled.join(cascade.tell_before(conn, events).await?);
        Ok(())
    }

    /// Reads rows again that may follow others of the statement, or themselves, by a foreign key: the database changes them once more
    /// after it gave them back.
    async fn follow(&self, conn: Conn<'_>, after: &mut [RowOrKey]) -> Result<(), DbErr> {
        let whole = self.want.needs_whole_rows(self.entity);
        let keys: Vec<Key> = after.iter().map(RowOrKey::key).collect();
        let mut rows = by_keys(conn, self.entity, &keys, whole, None).await?;
        for (row, key) in after.iter_mut().zip(&keys) {
            if let Some(again) = rows.remove(key) {
                *row = again;
            }
        }
        Ok(())
    }

    /// The key of a row after the update.
    fn moved(&self, key: &Key) -> Key {
        let mut moved = key.clone();
        for (place, part) in &self.moves {
            if let Some(value) = part {
                moved.set(*place, value);
            }
        }
        moved
    }

    /// The parts of a row's key that the update leaves as they are. They tell its rows apart, as the others become the same in all of them,
    /// and are the same before it and after it, in whatever form the database stores the others.
    fn lasting(&self, key: &[Value]) -> Key {
        let is_moved = |place: usize| self.moves.iter().any(|(moved, _)| *moved == place);
        let parts = key.iter().enumerate();
        parts
            .filter(|(place, _)| !is_moved(*place))
            .map(|(_, part)| part.clone())
            .collect()
    }

    /// The rows as the update left them, in the order of their keys before it. Locked, or a row that was set to its own values
    /// would be read as the transaction's snapshot has it.
    async fn read_again(&self, conn: Conn<'_>, keys: &[Key]) -> Result<Vec<RowOrKey>, DbErr> {
        let whole = self.want.needs_whole_rows(self.entity);
        if !whole && self.moves.is_empty() {
            return Ok(keys.iter().cloned().map(RowOrKey::Key).collect());
        }
        let moved: Vec<Key> = keys.iter().map(|key| self.moved(key)).collect();
        let after = in_order_of(conn, self.entity, &moved, whole, Some(self.lock_for())).await?;
        if after.len() < keys.len() {
            return Err(not_found_again(self.entity).into());
        }
        Ok(after)
    }

    /// What is told of each row; `before` by the [lasting](Self::lasting) parts of their keys.
    fn events(
        &self,
        conn: Conn<'_>,
        before: &HashMap<Key, RowOrKey>,
        after: &[RowOrKey],
    ) -> Result<Prepared, Error> {
        // The declaration may only want what the update sets off.
        let is_captured = self.entity.operations.contains(Operation::Update);
        let told = after.iter().filter(|_| is_captured);
        let changes = told.map(|after| self.change(conn.backend(), before, after));
        events_of(self.entity, &changes.collect::<Result<Vec<_>, _>>()?)
    }

    fn change<'r>(
        &self,
        backend: DbBackend,
        before: &'r HashMap<Key, RowOrKey>,
        after: &'r RowOrKey,
    ) -> Result<Change<'r>, Error> {
        let key = after.key();
        let before = before.get(&self.lasting(&key)).and_then(RowOrKey::row);
        let holds_before = self.entity.payload == Payload::BeforeAndAfter;
        if holds_before && before.is_none() {
            return Err(not_found_again(self.entity));
        }
        Ok(Change {
            entity: self.entity,
            operation: Operation::Update,
            key,
            changed: Some(match (self.cascades, before, after.row()) {
                (Some(cascades), Some(before), Some(after)) => {
                    cascades.changed_with(&self.changed, before, after, backend)
                }
                _ => self.changed.clone(),
            }),
            before: before.filter(|_| holds_before),
            after: after.row(),
            snapshot: None,
        })
    }
}

/// Runs an UPDATE of rows that are told by their primary keys. `None` if the table has no such index, as a view has none: nothing was done.
async fn update_exactly(conn: Conn<'_>, update: &UpdateStatement) -> Result<Option<ExecResult>, DbErr> {
    let Some(update) = Rendered::of(update, DbBackend::MySql).updating_by_index("PRIMARY") else {
        return Ok(None);
    };
    match conn.execute_raw(update.into_statement(DbBackend::MySql)).await {
        Err(error) if is_unknown_index(&error) => Ok(None),
        result => result.map(Some),
    }
}

fn not_found_again(entity: &AnyEntity) -> Error {
    Error::unsupported(
        format!(
            "a primary key that the database stores in another form, of `{}`",
            entity.label
        ),
        "the row is not found again under the key that it was set to; set it to the form that is stored",
    )
}
