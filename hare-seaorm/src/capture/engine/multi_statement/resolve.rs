//! Looks up the foreign keys and indexes that affect a write, before anything is written.
//!
//! An *attempt* is one try at the write, in a transaction or savepoint. [`resolve`] is the only
//! step of an attempt that looks up foreign keys or indexes. Later steps read its result. A retry
//! resolves again, because the rollback has released the locks.
//!
//! Tested in `tests/capture/schema_lookups.rs`, `tests/capture/schema_changes.rs` and
//! `tests/databases/isolation.rs`.

use std::borrow::Cow;

use sea_orm::{DbBackend, DbErr};

use super::errors::unsupported_statement;
use super::target::target_of;
use crate::capture::data::AnyEntity;
use crate::capture::engine::find::LockedRows;
use crate::capture::engine::plan::{CascadeLookup, Plan};
use crate::capture::engine::retry::Attempt;
use crate::capture::engine::write::{Action, ResultMode};
use crate::capture::schema::catalog::{columns_changed_by_upsert, may_be_referenced};
use crate::capture::schema::citus::current_layout;
use crate::capture::schema::foreign_keys::ParentChange;
use crate::capture::schema::lookup::{
    Cascades, acquire_sqlite_write_lock, block_new_foreign_keys, cascades_of_locked,
    check_upsert_and_read_indexes, reject_cascading_upsert,
};
use crate::capture::sql::{Clauses, Conflict, InsertParts};
use crate::connection::{Conn, MysqlIndex};
use crate::error::Error;

/// A planned write, with the schema facts that hold for one attempt.
pub(super) struct Resolved<'p> {
    /// The foreign keys that the write triggers, if they lead to captured rows.
    pub(super) cascades: Option<Cow<'p, Cascades>>,
    pub(super) statement: ResolvedStatement<'p>,
    /// The rows of the statement, if the lookup had to lock them first.
    pub(super) locked: Option<LockedRows>,
}

/// The statement of an attempt.
pub(super) enum ResolvedStatement<'p> {
    Insert(ResolvedInsert<'p>),
    Update(&'p Clauses),
    Delete(&'p Clauses),
}

/// An insert or upsert that capture supports.
pub(super) struct ResolvedInsert<'p> {
    pub(super) parts: &'p InsertParts,
    /// The table's indexes. They are only read for an upsert of several rows on MariaDB or MySQL.
    pub(super) indexes: Option<Vec<MysqlIndex>>,
    /// Whether this is an upsert of a table that Citus manages.
    pub(super) is_on_citus: bool,
}

/// Looks up what the attempt needs to know about the schema, in the transaction of `conn`.
pub(super) async fn resolve<'p>(
    conn: Conn<'_>,
    plan: &'p Plan,
    mode: ResultMode,
    attempt: Attempt,
) -> Result<Resolved<'p>, DbErr> {
    let (cascades, locked) = match &plan.lookup {
        CascadeLookup::Done(cascades) => (cascades.as_ref().map(Cow::Borrowed), None),
        CascadeLookup::OnFallback | CascadeLookup::PerAttempt => {
            (plan.look_up_cascades(conn).await?.map(Cow::Owned), None)
        }
        CascadeLookup::AfterLockingRows => {
            let (cascades, locked) = lock_rows_and_look_up(conn, plan, mode, attempt).await?;
            (cascades.map(Cow::Owned), locked)
        }
    };
    let statement = match plan.write.action() {
        Action::Insert(parts) => {
            ResolvedStatement::Insert(resolve_insert(conn, plan, parts, mode).await?)
        }
        Action::OpaqueInsert => {
            let description = "a REPLACE or an insert with a WITH clause";
            return Err(unsupported_statement(plan.entity, description).into());
        }
        Action::Update(clauses) => ResolvedStatement::Update(clauses),
        Action::Delete(clauses) => ResolvedStatement::Delete(clauses),
    };
    Ok(Resolved {
        cascades,
        statement,
        locked,
    })
}

/// Locks the rows of a write on MariaDB or MySQL, and then looks up its foreign keys. If the write
/// changes nothing that a foreign key can reference, this only locks rows that the events need.
///
/// No foreign key may be added to the table between the lookup and the write. Locking the rows
/// first prevents that without an extra statement. The order also matters on MySQL, where the
/// lookup can start the snapshot of a plain transaction. If the snapshot came first, later reads
/// would miss the commits of the transactions whose row locks this one waited for.
///
/// Returns the cascades and the locked rows. The rows are `None` if they were not locked, or if the
/// write has to read them again with all columns.
async fn lock_rows_and_look_up(
    conn: Conn<'_>,
    plan: &Plan,
    mode: ResultMode,
    attempt: Attempt,
) -> Result<(Option<Cascades>, Option<LockedRows>), DbErr> {
    let entity = plan.entity;
    let Some((cause, clauses)) = plan.write.parent_change().zip(plan.write.clauses()) else {
        return Ok((None, None));
    };
    let target = || target_of(conn, plan, clauses, mode, attempt);
    let mut locked = None;
    if entity.needs_old_rows() {
        locked = Some(target()?.lock().await?);
    }
    if !may_be_referenced(conn, entity, &cause).await? {
        // The table's metadata lock blocks new indexes.
        if locked.is_some() || plan.known.is_locked() {
            plan.known.record_no_cascade(&cause);
        }
        return Ok((None, locked));
    }
    let target = target()?;
    let locked = match locked {
        Some(locked) => locked,
        None => target.lock().await?,
    };
    // A delete of no rows cannot cascade. If it finds one after all, it is repeated.
    let cascades = match locked.rows.len() {
        0 if cause == ParentChange::Delete => None,
        _ => cascades_of_locked(conn, entity, cause).await?,
    };
    // Discard `locked` if it was read as keys only and the write cascades. Child rows are found by
    // the values that they reference, which need not be in the primary key.
    let is_reusable = target.reader.whole_rows || cascades.is_none();
    Ok((cascades, is_reusable.then_some(locked)))
}

/// Rejects an insert if the rows that it changes cannot be determined.
async fn resolve_insert<'p>(
    conn: Conn<'_>,
    plan: &Plan,
    parts: &'p InsertParts,
    mode: ResultMode,
) -> Result<ResolvedInsert<'p>, DbErr> {
    let entity = plan.entity;
    let is_on_citus = parts.may_update() && current_layout(conn, &entity.table).await?.is_some();
    // Whether `insert::run` reads rows from the entity's table, and not only from `RETURNING`.
    let reads_table = match conn.backend() {
        DbBackend::MySql => true,
        DbBackend::Postgres => is_on_citus && entity.needs_old_rows(),
        _ => parts.may_update() || matches!(mode, ResultMode::Result | ResultMode::InsertId),
    };
    if reads_table && plan.is_redirected {
        return Err(redirected_insert(entity).into());
    }
    if conn.backend() == DbBackend::MySql {
        reject_upsert_from_select(entity, parts)?;
    }
    let is_refusal =
        |error: &DbErr| matches!(Error::wrapped(error), Some(Error::Unsupported { .. }));
    let check = async |changed: &[String]| {
        // Only PostgreSQL itself can identify the old row after an upsert has changed its key.
        if conn.backend() != DbBackend::Postgres || is_on_citus {
            reject_key_change(entity, changed, is_on_citus)?;
        }
        check_upsert(conn, entity, parts, changed).await
    };
    let indexes = match check(&parts.changed_columns).await {
        // The catalog may show that the offending column keeps its value.
        Err(error) if is_refusal(&error) => {
            // These locks also block new unique indexes.
            acquire_sqlite_write_lock(conn, entity).await?;
            block_new_foreign_keys(conn, entity).await?;
            let changed = columns_changed_by_upsert(conn, &entity.table, parts).await?;
            check(&changed).await?
        }
        result => result?,
    };
    Ok(ResolvedInsert {
        parts,
        indexes,
        is_on_citus,
    })
}

/// Rejects an upsert if a change of the `changed` columns cannot be captured. Returns
/// [`ResolvedInsert::indexes`].
async fn check_upsert(
    conn: Conn<'_>,
    entity: &AnyEntity,
    parts: &InsertParts,
    changed: &[String],
) -> Result<Option<Vec<MysqlIndex>>, DbErr> {
    let has_several_rows = parts.rows.as_ref().is_some_and(|rows| rows.len() > 1);
    if conn.backend() == DbBackend::MySql && has_several_rows && parts.conflict != Conflict::Fails {
        return check_upsert_and_read_indexes(conn, entity, changed)
            .await
            .map(Some);
    }
    reject_cascading_upsert(conn, entity, changed).await?;
    Ok(None)
}

/// Rejects an upsert from a SELECT, whose rows cannot be read back without `RETURNING`.
fn reject_upsert_from_select(entity: &AnyEntity, parts: &InsertParts) -> Result<(), Error> {
    if parts.conflict != Conflict::Fails && parts.rows.is_none() {
        return Err(Error::unsupported(
            format!("an upsert of `{entity}` from a SELECT"),
            "this database does not report which rows are new; select the rows first and insert \
             them as values",
        ));
    }
    Ok(())
}

/// Returns the error for an insert into a table other than the entity's. A caller can redirect an
/// insert, as for an entity with one table per year.
fn redirected_insert(entity: &AnyEntity) -> Error {
    Error::unsupported(
        format!("an insert of `{entity}` into a different table"),
        "capture has to read the rows of this statement, and can only read them from the entity's \
         own table; use `sea_orm::Insert` on a plain connection, which produces no events",
    )
}

/// Rejects an upsert that changes a primary key column, because the row could not be found again.
fn reject_key_change(
    entity: &AnyEntity,
    changed: &[String],
    is_on_citus: bool,
) -> Result<(), Error> {
    let place = if is_on_citus { " on Citus" } else { "" };
    let is_changed = |name| changed.iter().any(|column| column == name);
    match entity.key().find(|column| is_changed(column.name)) {
        Some(column) => Err(Error::unsupported(
            format!(
                "an upsert of `{entity}`{place} that changes the primary key column `{}`",
                column.name
            ),
            "the original row cannot be identified afterwards; remove the key from the columns to update",
        )),
        None => Ok(()),
    }
}
