//! A captured DELETE: run as it is where it gives back all that its events need, else of rows that were found before it, by their keys.
//!
//! Invariant: only rows that are gone are told as deleted. Where the database counts fewer than were found, a trigger may have kept some, and
//! those are looked for. Tested in `tests/it/capture/kept.rs`.

use sea_orm::sea_query::{DeleteStatement, Query, QueryStatementWriter};
use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use super::{Extent, Outcome, TooMany, not_understood, others_came};
use crate::capture::any_entity::AnyEntity;
use crate::capture::declaration::Operation;
use crate::capture::engine::cascade::{Cascades, reach_from, still_there};
use crate::capture::engine::find::keys::{CHUNK, chunk_of, is_one_of};
use crate::capture::engine::find::{Found, LockFor, RowOrKey, find, rows_found};
use crate::capture::engine::plan::{Planned, Want, answers_with_its_result, gives_rows};
use crate::capture::engine::tell::{events_of, tell};
use crate::capture::key::Key;
use crate::capture::sql::anatomy::{Aim, Rendered};
use crate::connection::{Conn, DataStatement};
use crate::store::insert::bind_limit;
use crate::transaction::Written;

pub(super) async fn run(
    conn: Conn<'_>,
    planned: &Planned,
    statement: &DeleteStatement,
    want: Want,
    extent: Extent,
) -> Result<Written<Outcome>, DbErr> {
    let delete = Delete {
        entity: planned.entity,
        statement,
        cascades: planned.cascades.as_ref(),
        want,
    };
    if extent == Extent::Whole && gives_rows(conn, want) && delete.cascades.is_none() {
        return delete.all_at_once(conn).await;
    }
    delete.by_keys(conn).await
}

/// A DELETE with what its events need of it.
struct Delete<'s> {
    entity: &'static AnyEntity,
    statement: &'s DeleteStatement,
    cascades: Option<&'s Cascades>,
    want: Want,
}

impl Delete<'_> {
    async fn all_at_once(&self, conn: Conn<'_>) -> Result<Written<Outcome>, DbErr> {
        let entity = self.entity;
        let whole = self.want.needs_whole_rows(entity);
        let mut statement = self.statement.clone();
        statement.returning(entity.returning(conn.backend(), whole));
        let rows = match self.want {
            // The caller holds them all, however many.
            Want::Rows => conn.query_all(&statement).await?,
            Want::Count | Want::Result | Want::InsertId => {
                let rows = conn.query_at_most(DataStatement::Delete(&statement), CHUNK);
                rows.await?.ok_or(TooMany)?
            }
        };
        let gone = RowOrKey::read_all(entity, &rows, whole)?;
        let changes = gone.iter().map(|row| row.deleted(entity));
        let events = events_of(entity, &changes.collect::<Vec<_>>());
        drop(gone);
        tell(conn, events, Outcome::of_rows(rows, self.want)).await
    }

    async fn by_keys(&self, conn: Conn<'_>) -> Result<Written<Outcome>, DbErr> {
        let entity = self.entity;
        let aim = Aim::of_delete(self.statement, &bare(entity), conn.backend())
            .ok_or_else(|| not_understood(entity, "a delete with a WITH"))?;
        // Others may refer to any of their columns.
        let whole = self.want.needs_whole_rows(entity) || self.cascades.is_some();
        let mut written = Written::nothing(Outcome::default());
        match find(conn, entity, &aim, whole, LockFor::Delete).await? {
            Found::Few(rows) => self.write(conn, Some(&aim), rows, &mut written).await?,
            // Its result is that of one statement.
            Found::Many(keys) if answers_with_its_result(conn, self.want) => {
                let rows = rows_found(conn, entity, &keys, whole, LockFor::Delete).await?;
                self.write(conn, None, rows, &mut written).await?;
            }
            Found::Many(keys) => {
                for keys in keys.chunks(chunk_of(entity)) {
                    let rows = rows_found(conn, entity, keys, whole, LockFor::Delete).await?;
                    if conn.backend() == DbBackend::Postgres {
                        // Gone by the foreign keys of those before, which act after the statement: one for all rows would count them.
                        written.value.affected += (keys.len() - rows.len()) as u64;
                    }
                    self.write(conn, Some(&aim), rows, &mut written).await?;
                }
            }
        }
        Ok(written)
    }

    /// Deletes these rows, which are locked, and writes their events. Without an aim by the statement as it is, else by their keys.
    async fn write(
        &self,
        conn: Conn<'_>,
        aim: Option<&Aim>,
        mut rows: Vec<RowOrKey>,
        written: &mut Written<Outcome>,
    ) -> Result<(), DbErr> {
        let (entity, want) = (self.entity, self.want);
        if rows.is_empty() && !answers_with_its_result(conn, want) {
            return Ok(());
        }
        let Narrowed { mut statement, rest } = match aim {
            Some(aim) => narrowed(conn, entity, aim, &rows),
            None => Narrowed {
                statement: self.statement.clone(),
                rest: None,
            },
        };
        let reaching = reach_from(self.cascades, conn, rows.iter().filter_map(RowOrKey::row));
        let mut cascade = reaching.await?;
        let found = rows.len() as u64;
        let deleted = if want == Want::Rows && gives_rows(conn, want) {
            statement.returning(entity.returning(conn.backend(), true));
            let returned = conn.query_all(&statement).await?;
            let deleted = returned.len() as u64;
            written.value.rows.extend(returned);
            deleted
        } else {
            let result = conn.execute(&statement).await?;
            let mut deleted = result.rows_affected();
            if let Some(rest) = rest.filter(|_| deleted < found) {
                // None, where the others went by a foreign key.
                let others = conn.execute(&rest).await?.rows_affected();
                if others > 0 && answers_with_its_result(conn, want) {
                    return Err(others_came(entity, "a delete").into());
                }
                deleted += others;
            }
            written.value.result = answers_with_its_result(conn, want).then_some(result);
            deleted
        };
        written.value.affected += deleted;
        // No trigger of MySQL keeps a row: what a delete by keys does not count there went by a foreign key.
        if deleted < found && (aim.is_none() || conn.backend() != DbBackend::MySql) {
            let keys: Vec<Key> = rows.iter().map(RowOrKey::key).collect();
            let kept = still_there(conn, entity, &keys).await?;
            if !kept.is_empty() {
                rows.retain(|row| !kept.contains(&row.key()));
                cascade.doubt();
            }
        }
        if aim.is_none() && deleted > rows.len() as u64 {
            return Err(others_came(entity, "a delete").into());
        }
        let is_captured = entity.operations.contains(Operation::Delete);
        let gone = rows.iter().filter(|_| is_captured);
        let events = events_of(entity, &gone.map(|row| row.deleted(entity)).collect::<Vec<_>>());
        drop(rows);
        written.signalled.join(cascade.tell_before(conn, events).await?);
        Ok(())
    }
}

/// A delete of rows that are locked.
struct Narrowed {
    statement: DeleteStatement,
    /// For those that it leaves.
    rest: Option<DeleteStatement>,
}

/// A delete of these rows by their keys.
///
/// By many keys of a small table MySQL would read the whole table, and lock all of it; a DELETE cannot be told which index to use. So
/// there the keys stand beside the condition by which the rows were found, which may be one that does not hold twice.
fn narrowed(conn: Conn<'_>, entity: &AnyEntity, aim: &Aim, rows: &[RowOrKey]) -> Narrowed {
    let keys: Vec<Key> = rows.iter().map(RowOrKey::key).collect();
    let mut by_keys = bare(entity);
    by_keys.cond_where(is_one_of(entity, &keys));
    if let Some((expr, order)) = aim
        .order
        .as_ref()
        .and_then(Rendered::as_order)
        .filter(|_| conn.backend() == DbBackend::MySql)
    {
        // MySQL checks foreign keys row by row: the order may have a row go before the one that it refers to.
        by_keys.order_by_expr(expr, order);
    }
    if conn.backend() == DbBackend::MySql && aim.condition.is_some() {
        let mut statement = by_keys.clone();
        statement.cond_where(aim.own_condition(conn.backend()));
        if can_be_bound(&statement) {
            return Narrowed {
                statement,
                rest: Some(by_keys),
            };
        }
    }
    Narrowed {
        statement: by_keys,
        rest: None,
    }
}

/// Whether MySQL takes a statement with so many values.
///
/// A condition that binds nearly as many need not stand beside keys: with so many values the caller's own statement would read, and lock, the
/// whole table (<https://github.com/MariaDB/server/commit/d4347177c7>, `optimizer_max_sel_args`).
pub(super) fn can_be_bound<S: QueryStatementWriter>(statement: &S) -> bool {
    let values = Rendered::of(statement, DbBackend::MySql);
    values.parameters().len() <= bind_limit(DbBackend::MySql)
}

fn bare(entity: &AnyEntity) -> DeleteStatement {
    Query::delete().from_table(entity.table_ref.clone()).take()
}
