//! An upsert on SQLite: it is run, undone, the rows that it updated are read, and it is run again. Nobody else writes meanwhile.

use std::collections::HashSet;

use sea_orm::sea_query::InsertStatement;
use sea_orm::{ConnectionTrait, DbErr, QueryResult};

use super::{Before, Upserted, changes, refuse_cascades, refuse_moves, updated};
use crate::capture::any_entity::AnyEntity;
use crate::capture::declaration::Payload;
use crate::capture::engine::find::{LockFor, RowOrKey, by_keys};
use crate::capture::engine::plan::Want;
use crate::capture::engine::tell::{events_of, tell};
use crate::capture::engine::write::Outcome;
use crate::capture::engine::write::insert::not_found_again;
use crate::capture::key::Key;
use crate::capture::sql::anatomy::{Assignment, Conflict, Inserted};
use crate::connection::Conn;
use crate::error::Error;
use crate::transaction::Written;

/// The savepoint that undoes a rehearsal.
const REHEARSAL: &str = "hare_rehearsal";

/// One whose rows are wanted, or their number.
pub(in super::super) async fn run(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    statement: &InsertStatement,
    assignments: &[Assignment],
    want: Want,
) -> Result<Written<Outcome>, DbErr> {
    refuse_cascades(conn, entity, &updated(assignments)).await?;
    refuse_moves(entity, assignments)?;
    let whole = want.needs_whole_rows(entity);
    let mut statement = statement.clone();
    statement.returning(entity.returning(conn.backend(), whole));
    let (rows, before) = rehearse(conn, entity, &statement).await?;
    let mut met = HashSet::with_capacity(rows.len());
    let read = |row: &QueryResult| {
        let row = RowOrKey::read(entity, row, whole)?;
        let key = row.key();
        Ok(Upserted {
            row,
            is_new: !before.contains_key(&key) && met.insert(key),
        })
    };
    let upserted = rows.iter().map(read).collect::<Result<Vec<_>, DbErr>>()?;
    let events = events_of(entity, &changes(entity, &upserted, &before, assignments));
    drop(upserted);
    tell(conn, events, Outcome::of_rows(rows, want)).await
}

/// Runs the statement, and once more after the rows that it updated were read, if there were any.
async fn rehearse(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    statement: &InsertStatement,
) -> Result<(Vec<QueryResult>, Before), DbErr> {
    conn.execute_unprepared(&format!("SAVEPOINT {REHEARSAL}")).await?;
    let rows = conn.query_all(statement).await?;
    let keys = rows
        .iter()
        .map(|row| entity.read_key(row))
        .collect::<Result<Vec<_>, _>>()?;
    undo_rehearsal(conn).await?;
    let before = there(conn, entity, &keys).await?;
    // New rows may get other keys than at the rehearsal.
    Ok((conn.query_all(statement).await?, before))
}

/// Those of these rows that are there, as events need them.
async fn there(conn: Conn<'_>, entity: &'static AnyEntity, keys: &[Key]) -> Result<Before, DbErr> {
    let whole = entity.payload == Payload::BeforeAndAfter;
    by_keys(conn, entity, keys, whole, Some(LockFor::Update)).await
}

/// Undoes a rehearsal whole.
async fn undo_rehearsal(conn: Conn<'_>) -> Result<(), DbErr> {
    conn.execute_unprepared(&format!(
        "ROLLBACK TO SAVEPOINT {REHEARSAL}; RELEASE SAVEPOINT {REHEARSAL}"
    ))
    .await
    .map(drop)
}

/// An insert on SQLite whose own result is wanted: the rehearsal tells its rows, which are read again after it.
pub(in super::super) async fn with_result(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    statement: &InsertStatement,
    inserted: &Inserted,
) -> Result<Written<Outcome>, DbErr> {
    let assignments = match &inserted.conflict {
        Conflict::Updates(assignments) => assignments.as_slice(),
        Conflict::Fails | Conflict::Skips => &[],
    };
    refuse_moves(entity, assignments)?;
    refuse_cascades(conn, entity, &updated(assignments)).await?;
    let whole = Want::Result.needs_whole_rows(entity);
    let mut rehearsal = statement.clone();
    rehearsal.returning(entity.returning(conn.backend(), false));
    conn.execute_unprepared(&format!("SAVEPOINT {REHEARSAL}")).await?;
    let rows = conn.query_all(&rehearsal).await?;
    let keys = rows
        .iter()
        .map(|row| entity.read_key(row))
        .collect::<Result<Vec<_>, _>>()?;
    undo_rehearsal(conn).await?;
    let before = match inserted.may_update() {
        true => there(conn, entity, &keys).await?,
        false => Before::new(),
    };
    let result = conn.execute(statement).await?;
    let distinct: Vec<Key> = keys.iter().cloned().collect::<HashSet<_>>().into_iter().collect();
    let mut after = by_keys(conn, entity, &distinct, whole, None).await?;
    let mut upserted = Vec::with_capacity(keys.len());
    let mut met = HashSet::new();
    for key in keys {
        // Of a key that is twice in the statement, its last row is known.
        let is_last = met.insert(key.clone());
        let is_new = !before.contains_key(&key);
        match after.remove(&key) {
            Some(row) => upserted.push(Upserted { row, is_new }),
            None if is_last => return Err(not_found_again(entity).into()),
            None => {
                return Err(Error::unsupported(
                    format!("the result of an upsert of `{}` with one key twice", entity.label),
                    "its rows are read after it, when the first of the two is gone; run it with the entity's own `insert_many`",
                )
                .into());
            }
        }
    }
    let events = events_of(entity, &changes(entity, &upserted, &before, assignments));
    drop(upserted);
    tell(conn, events, Outcome::of_result(result)).await
}
