//! An upsert on MySQL, which gives no rows back.
//!
//! The statement itself tells which rows it updates, and how they were: before it assigns anything to a row it adds its columns to variables
//! of the session
//! (<https://mariadb.com/docs/server/reference/sql-structure/sql-language-structure/user-defined-variables>). So it locks no row that it
//! would not lock without capture, and triggers see it once. The rows as they are now are read after it, by their keys.

use std::collections::{HashMap, HashSet};

use sea_orm::sea_query::{Expr, ExprTrait, InsertStatement, OnConflict, Order, Query};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr, ExecResult, Statement};
use serde_json::value::RawValue;

use super::{changed, refuse_cascades, refuse_moves, updated};
use crate::capture::any_entity::{AnyEntity, Column};
use crate::capture::declaration::{Operation, Payload};
use crate::capture::engine::find::keys::chunk_of;
use crate::capture::engine::find::mysql::{Index, exact_rows};
use crate::capture::engine::find::{RowOrKey, by_keys, in_order_of};
use crate::capture::engine::plan::Want;
use crate::capture::engine::tell::{events_of, tell};
use crate::capture::engine::write::insert::{InsertedRows, Keys, generated_rows, plain, runs};
use crate::capture::engine::write::{Outcome, not_understood};
use crate::capture::envelope::Change;
use crate::capture::key::Key;
use crate::capture::row::{Row, key_told};
use crate::capture::sql::anatomy::{Assignment, Conflict, Inserted, Rendered};
use crate::connection::{About, Conn};
use crate::error::{Error, is_too_large};
use crate::json::mysql_json_of;
use crate::transaction::Written;

pub(in super::super) async fn run(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    statement: &InsertStatement,
    inserted: &Inserted,
    want: Want,
) -> Result<Written<Outcome>, DbErr> {
    let Some(rows) = &inserted.rows else {
        return Err(Error::unsupported(
            format!("an upsert of `{}` from a SELECT", entity.label),
            "which of its rows are new cannot be told on this database; select the rows first and insert them as values",
        )
        .into());
    };
    let assignments = match &inserted.conflict {
        Conflict::Updates(assignments) => assignments.as_slice(),
        Conflict::Fails | Conflict::Skips => &[],
    };
    refuse_moves(entity, assignments)?;
    refuse_cascades(conn, entity, &updated(assignments)).await?;
    let mut upsert = Upsert {
        conn,
        entity,
        inserted,
        unique: Vec::new(),
        done: InsertedRows::default(),
        updated: Vec::new(),
    };
    if upsert.finds_all(rows).await? {
        upsert.run(statement, rows).await?;
    } else {
        for row in rows {
            let row = std::slice::from_ref(row);
            let alone = upsert.part(row);
            upsert.run(&alone, row).await?;
        }
    }
    upsert.finish(assignments, want).await
}

/// So many bytes of the last rows stay by themselves.
const SHORT: usize = 16_000;

/// A unique key of a table.
struct UniqueKey {
    name: String,
    /// Its columns; for each how many of its letters count, if not all.
    columns: Vec<(String, Option<i64>)>,
}

/// The unique keys of the entity's table, the primary key first.
async fn unique_keys(conn: Conn<'_>, entity: &AnyEntity) -> Result<Vec<UniqueKey>, DbErr> {
    let ask = Query::select()
        .expr(Expr::cust("CAST(INDEX_NAME AS CHAR)"))
        .expr(Expr::cust("CAST(COLUMN_NAME AS CHAR)"))
        .expr(Expr::cust("CAST(SUB_PART AS SIGNED)"))
        .from(("information_schema", "STATISTICS"))
        .and_where(Expr::col("TABLE_NAME").eq(entity.table.table.as_str()))
        .and_where(match &entity.table.schema {
            Some(schema) => Expr::col("TABLE_SCHEMA").eq(schema.as_str()),
            None => Expr::cust("TABLE_SCHEMA = DATABASE()"),
        })
        .and_where(Expr::col("NON_UNIQUE").eq(0))
        .order_by_expr(Expr::cust("INDEX_NAME <> 'PRIMARY'"), Order::Asc)
        .order_by("INDEX_NAME", Order::Asc)
        .order_by("SEQ_IN_INDEX", Order::Asc)
        .take();
    let mut keys: Vec<UniqueKey> = Vec::new();
    for row in conn
        .query_catalogue(conn.backend().build(&ask), About::OneTable)
        .await?
    {
        let name: String = row.try_get_by_index(0)?;
        let column: Option<String> = row.try_get_by_index(1)?;
        let letters: Option<i64> = row.try_get_by_index(2)?;
        let part = column.map(|column| (column, letters)).ok_or_else(|| {
            Error::unsupported(
                format!(
                    "an upsert of `{}`, whose table has a unique key on an expression",
                    entity.label
                ),
                "the rows that are inserted cannot be found by it",
            )
        })?;
        match keys.last_mut().filter(|last| last.name == name) {
            Some(key) => key.columns.push(part),
            None => keys.push(UniqueKey {
                name,
                columns: vec![part],
            }),
        }
    }
    Ok(keys)
}

/// `None` if the row has no value for a part of the key: it is not found by it then.
fn has_key(entity: &AnyEntity, inserted: &Inserted, key: &UniqueKey, row: &[Rendered]) -> Option<Condition> {
    let mut condition = Condition::all();
    for (column, letters) in &key.columns {
        let value = row
            .get(inserted.position(column)?)
            .filter(|value| !value.is_null())?;
        let value = value.clone().into_expr(DbBackend::MySql);
        let column = Expr::col((entity.table.table.clone(), column.clone()));
        condition = condition.add(match letters {
            None => column.eq(value),
            Some(letters) => Expr::cust_with_exprs(
                "LEFT(?, ?) = LEFT(?, ?)",
                [column, Expr::val(*letters), value, Expr::val(*letters)],
            ),
        });
    }
    Some(condition)
}

/// A row that was updated, as it was and as it was left. Each holds what its event needs of it.
struct Updated {
    before: RowOrKey,
    after: RowOrKey,
}

struct Upsert<'a> {
    conn: Conn<'a>,
    entity: &'static AnyEntity,
    inserted: &'a Inserted,
    /// Those of the table, where several rows are written.
    unique: Vec<UniqueKey>,
    /// The rows that were inserted, and the results.
    done: InsertedRows,
    updated: Vec<Updated>,
}

impl Upsert<'_> {
    /// Whether the new ones of these rows can be found again after one statement over all of them.
    async fn finds_all(&mut self, rows: &[Vec<Rendered>]) -> Result<bool, DbErr> {
        if rows.len() < 2 {
            return Ok(true);
        }
        self.unique = unique_keys(self.conn, self.entity).await?;
        let is_found = |row: &Vec<Rendered>| {
            let mut keys = self.unique.iter();
            keys.any(|key| has_key(self.entity, self.inserted, key, row).is_some())
        };
        let are_given = matches!(self.keys_of(rows)?, Keys::Given(_));
        Ok((are_given || rows.iter().all(is_found)) && !self.meet_each_other(rows))
    }

    /// Whether one of these rows may update another, as far as their texts tell: the database may take different ones for the same.
    fn meet_each_other(&self, rows: &[Vec<Rendered>]) -> bool {
        self.unique.iter().any(|key| {
            let places = key
                .columns
                .iter()
                .map(|(column, _)| self.inserted.position(column));
            let Some(places) = places.collect::<Option<Vec<_>>>() else {
                return false;
            };
            let mut met = HashSet::with_capacity(rows.len());
            let mut unknown = 0;
            let is_met = rows.iter().any(|row| {
                let values = places.iter().map(|place| &row[*place]).collect::<Vec<_>>();
                let is_null = values.iter().any(|value| value.is_null());
                unknown += usize::from(is_null);
                !is_null && !met.insert(format!("{values:?}").to_lowercase())
            });
            // The database may give one row the primary key that another names.
            let may_be_given = key.name == "PRIMARY" && unknown > 0 && !met.is_empty();
            is_met || may_be_given
        })
    }

    /// Where the keys of these rows come from, which is the same for all.
    fn keys_of(&self, rows: &[Vec<Rendered>]) -> Result<Keys, Error> {
        let mut runs = runs(self.entity, self.inserted, rows)?;
        Ok(match runs.pop() {
            Some((_, keys)) if runs.is_empty() => keys,
            _ => Keys::Generated,
        })
    }

    /// The statement for some of its rows.
    fn part(&self, rows: &[Vec<Rendered>]) -> InsertStatement {
        let mut statement = plain(self.conn, self.entity, &self.inserted.columns, rows);
        statement.on_conflict(match &self.inserted.conflict {
            Conflict::Updates(assignments) => {
                let mut on_conflict = OnConflict::new();
                for Assignment { column, expr } in assignments {
                    on_conflict.value(column.clone(), expr.clone().into_expr(self.conn.backend()));
                }
                on_conflict
            }
            Conflict::Fails | Conflict::Skips => {
                let key = self.entity.key().map(|column| column.name);
                OnConflict::new().do_nothing_on(key).to_owned()
            }
        });
        statement
    }

    /// Runs the statement over these rows, and reads what became of them.
    async fn run(&mut self, statement: &InsertStatement, rows: &[Vec<Rendered>]) -> Result<(), DbErr> {
        let new_keys = self.keys_of(rows)?;
        let gives_keys = matches!(new_keys, Keys::Given(_));
        let telling = telling(
            self.entity,
            Rendered::of(statement, DbBackend::MySql),
            self.inserted,
            gives_keys,
        )
        .ok_or_else(|| {
            not_understood(
                self.entity,
                "an upsert with something else than rows and assignments",
            )
        })?;
        self.conn
            .execute_unprepared("SET @hare_rows = x'', @hare_last = x''")
            .await?;
        let telling = telling.into_statement(DbBackend::MySql);
        let result = match self.conn.execute_raw(telling).await {
            Err(error) if is_too_large(&error) => return Err(too_large(self.entity).into()),
            result => result?,
        };
        let met = met(self.conn, self.entity).await?;
        let keys = keys_of_all(self.entity, met.iter().map(|met| &met.row))?;
        let new = rows.len().saturating_sub(met.len());
        let inserted = match new_keys {
            _ if new == 0 => Vec::new(),
            Keys::Given(new_keys) => {
                let given = keys_of_all(self.entity, met.iter().map(|met| &met.given))?;
                self.given_rows(new_keys, &given.into_iter().collect(), new)
                    .await?
            }
            Keys::Generated => {
                let updated = keys.iter().collect();
                self.generated_rows(&result, rows, new, &updated).await?
            }
        };
        let stored = if !self.inserted.may_update() {
            HashMap::new()
        } else if Want::Count.needs_whole_rows(self.entity) {
            by_keys(self.conn, self.entity, &keys, true, None).await?
        } else {
            let keys = keys.iter().map(|key| (key.clone(), RowOrKey::Key(key.clone())));
            keys.collect()
        };
        self.follow(&met, &keys, stored)?;
        self.done.add(inserted, result);
        Ok(())
    }

    /// Those that were inserted under keys that the statement gives: not those which it gave to rows that were there under others. Looked up
    /// all the same, each of those would lock the gap where it is not.
    async fn given_rows(
        &mut self,
        mut keys: Vec<Key>,
        met: &HashSet<Key>,
        count: usize,
    ) -> Result<Vec<RowOrKey>, DbErr> {
        keys.retain(|key| !met.contains(key));
        let whole = Want::Count.needs_whole_rows(self.entity);
        let mut found = in_order_of(self.conn, self.entity, &keys, whole, None).await?;
        found.retain(|row| !met.contains(&row.key()));
        self.all_of(found, count)
    }

    /// Those that were inserted under keys that the database made.
    async fn generated_rows(
        &mut self,
        result: &ExecResult,
        rows: &[Vec<Rendered>],
        count: usize,
        updated: &HashSet<&Key>,
    ) -> Result<Vec<RowOrKey>, DbErr> {
        let whole = Want::Count.needs_whole_rows(self.entity);
        // One statement inserts them: all or none.
        if count == rows.len() && runs(self.entity, self.inserted, rows)?.len() == 1 {
            return generated_rows(self.conn, self.entity, result, count as u64, whole).await;
        }
        let mut found =
            by_unique_keys(self.conn, self.entity, self.inserted, &self.unique, rows, whole).await?;
        found.retain(|row: &RowOrKey| !updated.contains(&row.key()));
        self.all_of(found, count)
    }

    /// These rows, if they are as many as were inserted.
    fn all_of(&self, new: Vec<RowOrKey>, count: usize) -> Result<Vec<RowOrKey>, DbErr> {
        if new.len() == count {
            return Ok(new);
        }
        Err(Error::unsupported(
            format!("an upsert of `{}` whose new rows are not found again", self.entity.label),
            "one of its rows meets several that are there, or its key is stored in another form; insert the rows one by one, or give \
             their keys as they are stored",
        )
        .into())
    }

    /// Tells each update with the row as it was and as it was left: a row that was met again was left as it was met then.
    fn follow(
        &mut self,
        met: &[ConflictingRow],
        keys: &[Key],
        mut stored: HashMap<Key, RowOrKey>,
    ) -> Result<(), DbErr> {
        let met_as = |place: usize, like: &RowOrKey| -> Result<RowOrKey, Error> {
            match like {
                RowOrKey::Row(like) => Row::told(like, met[place].row.get()).map(RowOrKey::Row),
                RowOrKey::Key(key) => Ok(RowOrKey::Key(key.clone())),
            }
        };
        let mut met_once = HashSet::with_capacity(keys.len());
        let met_again: HashSet<&Key> = keys.iter().filter(|key| !met_once.insert(*key)).collect();
        let mut updated = Vec::with_capacity(met.len());
        // From the last: what a row was met as is what the update before it left.
        for (place, key) in keys.iter().enumerate().rev() {
            let Some(after) = stored.remove(key) else {
                continue;
            };
            let before = met_as(place, &after)?;
            if met_again.contains(key) {
                stored.insert(key.clone(), met_as(place, &after)?);
            }
            updated.push(Updated { before, after });
        }
        self.updated.extend(updated.into_iter().rev());
        Ok(())
    }

    async fn finish(self, assignments: &[Assignment], want: Want) -> Result<Written<Outcome>, DbErr> {
        let (conn, entity) = (self.conn, self.entity);
        let changed = changed(entity, assignments);
        let holds_before = entity.payload == Payload::BeforeAndAfter;
        let updates = self.updated.iter().map(|row| Change {
            entity,
            operation: Operation::Update,
            key: row.after.key(),
            changed: Some(changed.clone()),
            before: row.before.row().filter(|_| holds_before),
            after: row.after.row(),
            snapshot: None,
        });
        let new = self.done.rows.iter().map(|row| row.inserted(entity));
        let is_captured = |change: &Change<'_>| entity.operations.contains(change.operation);
        let told = new.chain(updates).filter(is_captured);
        let events = events_of(entity, &told.collect::<Vec<_>>());
        let outcome = self.done.into_outcome(entity, want)?;
        drop(self.updated);
        tell(conn, events, outcome).await
    }
}

/// The rows that have a unique key of these, each looked up by the first that it gives.
async fn by_unique_keys(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    inserted: &Inserted,
    unique: &[UniqueKey],
    rows: &[Vec<Rendered>],
    whole: bool,
) -> Result<Vec<RowOrKey>, DbErr> {
    let mut found = Vec::new();
    let key_of = |row: &Vec<Rendered>| {
        let mut keys = unique.iter().enumerate();
        keys.find_map(|(place, key)| Some((place, has_key(entity, inserted, key, row)?)))
    };
    let keys: Vec<_> = rows.iter().filter_map(key_of).collect();
    for (place, key) in unique.iter().enumerate() {
        let own: Vec<_> = keys.iter().filter(|(own, _)| *own == place).collect();
        for some in own.chunks(chunk_of(entity) / key.columns.len().max(1)) {
            let columns: Vec<&str> = key.columns.iter().map(|(column, _)| &**column).collect();
            let index = Index {
                name: &key.name,
                columns: &columns,
            };
            let are = |some: &[&(usize, Condition)]| {
                let any = Condition::any();
                some.iter().fold(any, |any, (_, key)| any.add(key.clone()))
            };
            found.extend(exact_rows(conn, entity, index, some, are, whole).await?);
        }
    }
    Ok(found)
}

/// A row that the statement met.
#[derive(serde::Deserialize)]
struct ConflictingRow {
    /// As it was then.
    row: Box<RawValue>,
    /// The key that the statement gave to it.
    given: Box<RawValue>,
}

fn keys_of_all<'m>(
    entity: &AnyEntity,
    rows: impl Iterator<Item = &'m Box<RawValue>>,
) -> Result<Vec<Key>, Error> {
    rows.map(|row| key_told(entity, row.get())).collect()
}

/// The rows that the statement met.
async fn met(conn: Conn<'_>, entity: &AnyEntity) -> Result<Vec<ConflictingRow>, DbErr> {
    let ask = Statement::from_string(DbBackend::MySql, "SELECT @hare_rows, @hare_last");
    let Some(row) = conn.query_one_raw(ask).await? else {
        return Err(not_understood(entity, "an upsert").into());
    };
    let mut list = vec![b'['];
    for place in 0..2 {
        let told: Option<Vec<u8>> = row.try_get_by_index(place)?;
        list.extend(told.ok_or_else(|| too_large(entity))?);
    }
    // The comma after the last.
    list.pop_if(|last| *last == b',');
    list.push(b']');
    Ok(serde_json::from_slice(&list).map_err(|_| not_understood(entity, "an upsert"))?)
}

/// That a text is longer than the server takes.
fn too_large(entity: &AnyEntity) -> Error {
    Error::unsupported(
        format!("an upsert of `{}` over so many rows", entity.label),
        "what it updates does not fit into `max_allowed_packet`; insert fewer rows at once",
    )
}

/// The statement, which tells each row that it meets before it does anything to it, with the key that it gives to that row.
///
/// What it tells is text in two variables: a long one would be copied for every row, so the last rows have a short one. Bytes, as text would be
/// checked each time.
fn telling(
    entity: &AnyEntity,
    statement: Rendered,
    inserted: &Inserted,
    gives_keys: bool,
) -> Option<Rendered> {
    let quoted = |name: &str| format!("`{}`", name.replace('`', "``"));
    let own = |column: &Column| format!("{}.{}", quoted(&entity.table.table), quoted(column.name));
    let object = |is_told: &dyn Fn(bool) -> bool, value: &dyn Fn(&Column) -> String| {
        let told = entity.stored().filter(|column| is_told(column.is_key));
        let fields = told.map(|column| {
            let json = mysql_json_of(&column.kind.as_ref()?.element, &value(column));
            Some(format!("'{}', {json}", column.field.replace('\'', "''")))
        });
        let fields = fields.collect::<Option<Vec<_>>>()?;
        Some(format!("JSON_OBJECT({})", fields.join(", ")))
    };
    let row = object(&|is_key| is_key || entity.payload != Payload::Keys, &own)?;
    let given = |column: &Column| format!("VALUES({})", quoted(column.name));
    let given = object(&|is_key| is_key && gives_keys, &given)?;
    let look = format!(
        "(@hare_last := CONCAT(@hare_last, CAST(CONCAT('{{\"row\":', {row}, ',\"given\":', {given}, '}},') AS BINARY))) IS NULL \
         OR (LENGTH(@hare_last) > {SHORT} AND (@hare_rows := CONCAT(@hare_rows, @hare_last)) IS NOT NULL \
         AND (@hare_last := SUBSTRING(@hare_last, LENGTH(@hare_last) + 1)) IS NULL)"
    );
    statement.looking_first(&look, idle_column(entity, inserted))
}

/// What a statement that skips rows can set to its own value. Not a key that the database makes, as SeaORM does: MariaDB 10.11 then gives the next
/// row a number after that one, which may be another row's, and takes the new row for that. Tested in `tests/databases/imports.rs`. Nor a date,
/// as an old one may be none.
fn idle_column<'i>(entity: &AnyEntity, inserted: &'i Inserted) -> Option<&'i str> {
    let mut columns = entity
        .columns
        .iter()
        .filter(|column| !column.is_key && !column.is_date);
    columns.find_map(|column| {
        let mut given = inserted.columns.iter();
        given.find(|given| *given == column.name).map(String::as_str)
    })
}
