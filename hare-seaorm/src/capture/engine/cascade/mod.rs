//! What the database's own foreign keys do when a row goes away or gets another key: captured rows that they reach are told as if they had
//! been written.
//!
//! Rows are locked and read level by level, parents first, each in a statement of its own: whoever inserts a child of a locked parent waits,
//! and fails on the foreign key afterwards. Then the statement runs, and then the events are written, those that depend on others first. Also
//! followed are tables that nobody captures, by the conditions that lead to their rows. Where a trigger may have kept a row, it is looked for
//! before it is told as deleted.
//!
//! Invariant: every captured row that the database deletes or changes by itself makes an event, and no other does. Tested in
//! `tests/it/capture/cascade.rs`.

mod catalogue;
mod foreign_keys;
mod reached;

use std::any::TypeId;
use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use sea_orm::sea_query::{Expr, ExprTrait, IntoTableRef, LockType, Query, SelectStatement, TableRef};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr};

pub(crate) use self::catalogue::{foreign_keys, names_a_key, nothing_refers_to};
use self::foreign_keys::ForeignKeys;
pub(crate) use self::foreign_keys::{Cause, ForeignKey};
pub(crate) use self::reached::still_there;
use self::reached::{Reached, Referred, VisitedRows};
use super::find::begin_writing;
use super::find::keys::CHUNK;
use super::one_statement::table_of;
use super::tell::{Prepared, write_events};
use crate::capture::any_entity::AnyEntity;
use crate::capture::registry::TableName;
use crate::capture::row::Row;
use crate::connection::{Conn, Kind, unknown_connection};
use crate::error::Error;
use crate::wakeup::Signalled;

/// That a statement may set off foreign keys that reach captured rows.
#[derive(Debug, Clone)]
pub(crate) struct Cascades {
    keys: Arc<ForeignKeys>,
    table: TableName,
    cause: Cause,
}

/// The foreign keys that this sets off, if one of them reaches a captured row.
pub(crate) async fn cascades(
    conn: Conn<'_>,
    entity: &AnyEntity,
    cause: Cause,
) -> Result<Option<Cascades>, DbErr> {
    if conn.is_mock() {
        return Ok(None);
    }
    begin_writing(conn, entity).await?;
    if let Cause::Update(columns) = &cause
        && !catalogue::may_refer_to(conn, entity, columns).await?
    {
        return Ok(None);
    }
    keep_foreign_keys(conn, entity).await?;
    let keys = foreign_keys(conn).await?;
    cascades_in(conn, keys, entity.table.clone(), cause)
}

/// Has those wait who would let another table refer to this one, until the transaction ends: else a foreign key could come between the question
/// and the write. By a lock that writers share, which the write takes anyway. (MariaDB lets those pass who have `foreign_key_checks` off.)
async fn keep_foreign_keys(conn: Conn<'_>, entity: &AnyEntity) -> Result<(), DbErr> {
    match (conn.kind(), conn.backend()) {
        // <https://www.postgresql.org/docs/current/explicit-locking.html#LOCKING-TABLES>
        (Kind::Transaction(_) | Kind::OurTransaction(_), DbBackend::Postgres) => {
            let lock = format!("LOCK TABLE {} IN ROW EXCLUSIVE MODE", table_of(entity));
            conn.execute_unprepared(&lock).await.map(drop)
        }
        (Kind::Transaction(_) | Kind::OurTransaction(_), DbBackend::MySql) => {
            let no_row = Query::select()
                .expr(Expr::cust("1"))
                .from(entity.table_ref.clone())
                .and_where(Expr::cust("1 = 0"))
                .lock(LockType::Update)
                .take();
            conn.query_one(&no_row).await.map(drop)
        }
        _ => Ok(()),
    }
}

/// As [`cascades`], of a table that nobody captures. Most of those have no such foreign key, so what was known a moment ago is enough.
pub(crate) async fn cascades_of_table(
    conn: Conn<'_>,
    table: &TableName,
    cause: Cause,
) -> Result<Option<Cascades>, DbErr> {
    if conn.is_mock() {
        return Ok(None);
    }
    let keys = cached_foreign_keys(conn).await?;
    cascades_in(conn, keys, table.clone(), cause)
}

/// Whether a foreign key that acts refers to a table that nobody captures, as far as was known a moment ago.
pub(crate) async fn is_referred_to(conn: Conn<'_>, table: &TableName) -> Result<bool, DbErr> {
    if conn.is_mock() {
        return Ok(false);
    }
    Ok(cached_foreign_keys(conn).await?.to(table).next().is_some())
}

async fn cached_foreign_keys(conn: Conn<'_>) -> Result<Arc<ForeignKeys>, DbErr> {
    match conn.schema_cache() {
        Some(schema_cache) => schema_cache.get_or(foreign_keys(conn)).await,
        None => foreign_keys(conn).await,
    }
}

fn cascades_in(
    conn: Conn<'_>,
    keys: Arc<ForeignKeys>,
    table: TableName,
    cause: Cause,
) -> Result<Option<Cascades>, DbErr> {
    if !keys.reach(&table, &cause) {
        return Ok(None);
    }
    if let Kind::Unknown(type_name) = conn.kind() {
        return Err(unknown_connection(type_name).into());
    }
    if let Some(key) = keys.hidden(&table, &cause) {
        return Err(Error::unsupported(
            format!("a write of `{table}`, to whose rows `{}` refers by a foreign key", key.child.name),
            "what the database does to those rows is not shown to this role, so their events would be missing; \
             `GRANT REFERENCES` on the whole database to it",
        )
        .into());
    }
    Ok(Some(Cascades { keys, table, cause }))
}

/// The rows whose fate others share.
pub(crate) enum Parents {
    /// By the values that are referred to.
    Known(Referred),
    /// By their condition.
    Meeting(Condition),
}

impl Cascades {
    /// Locks and reads what the statement will reach from these rows, which are locked.
    pub(crate) async fn reach(&self, conn: Conn<'_>, parents: Parents) -> Result<Cascade, DbErr> {
        self.reach_unless_met(conn, parents, VisitedRows::new()).await
    }

    async fn reach_unless_met(
        &self,
        conn: Conn<'_>,
        parents: Parents,
        met: VisitedRows,
    ) -> Result<Cascade, DbErr> {
        let mut walk = Walk {
            conn,
            keys: &self.keys,
            met,
            reached: Vec::new(),
            depth: 0,
        };
        walk.follow(&self.table, parents, &self.cause).await?;
        let Walk { met, mut reached, .. } = walk;
        for rows in &mut reached {
            rows.move_keys(&met, conn.backend());
        }
        Ok(Cascade { reached })
    }

    /// What an update of these columns has changed in a row: them, and those by which the row follows others of the statement, or itself.
    pub(crate) fn changed_with(
        &self,
        named: &[&'static str],
        before: &Row,
        after: &Row,
        backend: DbBackend,
    ) -> Vec<&'static str> {
        let columns = self.keys.columns_on(&self.table);
        let followed = reached::changed_in(before, after, &columns, backend);
        let stored = before.entity.stored().map(|column| column.field);
        stored
            .filter(|field| named.contains(field) || followed.contains(field))
            .collect()
    }

    /// As [`reach`](Self::reach), from rows of a captured entity. The rows are read before anything is awaited.
    pub(crate) fn reach_from<'c, 'm>(
        &'c self,
        conn: Conn<'c>,
        rows: impl Iterator<Item = &'m Row> + Clone,
    ) -> BoxFuture<'c, Result<Cascade, DbErr>> {
        let operation = self.cause.operation();
        // A row that refers to another of the statement, or to itself, is the statement's own.
        let met = rows
            .clone()
            .map(|row| ((row.entity.id, operation, row.key()), Vec::new()))
            .collect();
        let referred = Referred::of(rows, &self.keys, conn.backend());
        Box::pin(async move { self.reach_unless_met(conn, Parents::Known(referred?), met).await })
    }
}

/// As [`Cascades::reach_from`]; nothing, where no foreign key is set off.
pub(crate) fn reach_from<'c, 'm>(
    cascades: Option<&'c Cascades>,
    conn: Conn<'c>,
    rows: impl Iterator<Item = &'m Row> + Clone,
) -> BoxFuture<'c, Result<Cascade, DbErr>> {
    match cascades {
        Some(cascades) => cascades.reach_from(conn, rows),
        None => Box::pin(std::future::ready(Ok(Cascade::default()))),
    }
}

/// The captured rows that a statement reaches through foreign keys, until they are told.
#[must_use = "rows that are not told make no event"]
#[derive(Default)]
pub(crate) struct Cascade {
    /// Those that depend on others first.
    reached: Vec<Reached>,
}

impl Cascade {
    pub(crate) fn is_empty(&self) -> bool {
        self.reached.is_empty()
    }

    /// Has those looked for that should be deleted, before they are told: the statement left some of its own rows, and then theirs stay too.
    pub(crate) fn doubt(&mut self) {
        self.reached.iter_mut().for_each(Reached::doubt);
    }

    /// Writes their events, after the statement.
    pub(crate) async fn tell(self, conn: Conn<'_>) -> Result<Signalled, DbErr> {
        write_in_order(conn, self.reached.into_iter().map(Part::Reached).collect()).await
    }

    /// The same, and after them the events of the statement's own rows.
    pub(crate) async fn tell_before(
        self,
        conn: Conn<'_>,
        own: Result<Prepared, Error>,
    ) -> Result<Signalled, DbErr> {
        if self.is_empty() {
            return write_events(conn, own).await;
        }
        let own = Part::Prepared(own?);
        let reached = self.reached.into_iter().map(Part::Reached);
        write_in_order(conn, reached.chain([own]).collect()).await
    }
}

/// Some of the rows that a statement tells of.
enum Part {
    Reached(Reached),
    Prepared(Prepared),
}

impl Part {
    fn awaits_code(&self) -> Option<TypeId> {
        match self {
            Self::Reached(reached) => reached.awaits_code(),
            Self::Prepared(told) => told.awaits_code(),
        }
    }

    async fn told(self, conn: Conn<'_>) -> Result<Prepared, DbErr> {
        match self {
            Self::Reached(reached) => reached.told(conn).await,
            Self::Prepared(told) => Ok(told),
        }
    }
}

/// Writes the events of all parts in their order. A declaration's code runs once, for all parts of its entity, when the first of them
/// has its turn.
async fn write_in_order(conn: Conn<'_>, parts: Vec<Part>) -> Result<Signalled, DbErr> {
    let mut signalled = Signalled::default();
    let mut parts: VecDeque<Option<Part>> = parts.into_iter().map(Some).collect();
    while let Some(part) = parts.pop_front() {
        let Some(part) = part else {
            continue;
        };
        let entity = part.awaits_code();
        let told = part.told(conn).await?;
        if entity.is_none() {
            signalled.join(write_events(conn, Ok(told)).await?);
            continue;
        }
        let (mut places, mut more) = (Vec::new(), Vec::new());
        for (place, later) in parts.iter_mut().enumerate() {
            if let Some(later) = later.take_if(|later| later.awaits_code() == entity) {
                places.push(place);
                more.push(later.told(conn).await?);
            }
        }
        let mut finished = told.finish(more, conn).await?.into_iter();
        if let Some(first) = finished.next() {
            signalled.join(write_events(conn, Ok(first)).await?);
        }
        for (place, told) in places.into_iter().zip(finished) {
            parts[place] = Some(Part::Prepared(told));
        }
    }
    Ok(signalled)
}

/// How far tables that nobody captures are followed one from another: each level is a sub-select in the next one's.
const DEEPEST: usize = 32;

struct Walk<'w> {
    conn: Conn<'w>,
    keys: &'w ForeignKeys,
    met: VisitedRows,
    reached: Vec<Reached>,
    /// How many tables in a row are told by conditions.
    depth: usize,
}

impl Walk<'_> {
    fn follow<'f>(
        &'f mut self,
        table: &'f TableName,
        parents: Parents,
        cause: &'f Cause,
    ) -> BoxFuture<'f, Result<(), DbErr>> {
        Box::pin(async move {
            let keys = self.keys;
            for key in keys.to(table) {
                let Some(done) = cause.passed_on(key, self.conn.backend()) else {
                    continue;
                };
                if !keys.matter(key, &done) {
                    continue;
                }
                for condition in children(key, &parents, self.conn.backend()) {
                    self.children(key, condition, &done).await?;
                }
            }
            Ok(())
        })
    }

    /// The rows of a foreign key's own table that meet a condition, and what refers to them.
    async fn children(&mut self, key: &ForeignKey, condition: Condition, done: &Cause) -> Result<(), DbErr> {
        let backend = self.conn.backend();
        let entities: Vec<_> = key.child.entities(backend).collect();
        if entities.is_empty() {
            return self.uncaptured(key, condition, done).await;
        }
        for (position, entity) in entities.into_iter().enumerate() {
            let columns = self.keys.columns_on(&key.child.name);
            let reaching = Reached::find(self.conn, entity, condition.clone(), done.clone(), columns);
            let mut reached = reaching.await?;
            let changed_again = reached.leave_out(&mut self.met);
            if reached.is_empty() && changed_again.is_empty() {
                continue;
            }
            // Once for all entities on the table.
            if position == 0 {
                let referred = reached.referred(&changed_again, self.keys, backend)?;
                let depth = std::mem::take(&mut self.depth);
                self.follow(&key.child.name, Parents::Known(referred), done)
                    .await?;
                self.depth = depth;
            }
            if !reached.is_empty() {
                self.reached.push(reached);
            }
        }
        Ok(())
    }

    async fn uncaptured(
        &mut self,
        key: &ForeignKey,
        condition: Condition,
        done: &Cause,
    ) -> Result<(), DbErr> {
        if lock_and_count(self.conn, table_ref(&key.child.name), condition.clone()).await? == 0 {
            return Ok(());
        }
        if self.depth >= DEEPEST {
            let what = format!(
                "a delete or a change of a key that foreign keys of `{}` pass on more than {DEEPEST} times",
                key.child.name
            );
            let reason = "which captured rows it reaches cannot be told; let the table's entity derive `ChangeCapture` with `operations()`, \
                          which is followed at any depth";
            return Err(Error::unsupported(what, reason).into());
        }
        self.depth += 1;
        self.follow(&key.child.name, Parents::Meeting(condition), done)
            .await?;
        self.depth -= 1;
        Ok(())
    }
}

/// Locks the rows of a table that meet a condition, and tells how many there are.
pub(crate) async fn lock_and_count(
    conn: Conn<'_>,
    table: TableRef,
    condition: Condition,
) -> Result<usize, DbErr> {
    let mut rows = Query::select()
        .expr(Expr::val(1))
        .from(table)
        .cond_where(condition)
        .take();
    Ok(conn.query_all(locked(&mut rows, conn.backend())).await?.len())
}

fn locked(select: &mut SelectStatement, backend: DbBackend) -> &SelectStatement {
    if backend != DbBackend::Sqlite {
        select.lock(LockType::Update);
    }
    select
}

pub(crate) fn table_ref(name: &TableName) -> TableRef {
    match &name.schema {
        Some(schema) => (schema.clone(), name.table.clone()).into_table_ref(),
        None => name.table.clone().into_table_ref(),
    }
}

/// The conditions under which rows refer to one of these by a foreign key.
fn children(key: &ForeignKey, parents: &Parents, backend: DbBackend) -> Vec<Condition> {
    let own = match key.columns.as_slice() {
        [column] => Expr::col(column.clone()),
        columns => Expr::tuple(columns.iter().map(|column| Expr::col(column.clone()))),
    };
    match parents {
        Parents::Known(referred) => {
            let values = referred.values(&key.referenced).unwrap_or_default();
            let chunks = values.chunks(CHUNK / key.columns.len().max(1));
            let is_in = |values: &[Vec<Expr>]| {
                let values = values.iter().map(|values| match values.as_slice() {
                    [value] => value.clone(),
                    values => Expr::tuple(values.iter().cloned()),
                });
                Condition::all().add(own.clone().is_in(values))
            };
            chunks.map(is_in).collect()
        }
        Parents::Meeting(condition) => {
            let mut select = Query::select()
                .columns(key.referenced.iter().cloned())
                .from(table_ref(&key.parent.name))
                .cond_where(condition.clone())
                .take();
            if backend == DbBackend::MySql {
                // Or it would see the transaction's snapshot.
                select.lock(LockType::Update);
            }
            vec![Condition::all().add(own.in_subquery(select))]
        }
    }
}
