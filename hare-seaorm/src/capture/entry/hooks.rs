//! Implements the `ActiveModelBehavior` hooks that the derive generates.
//!
//! Code that is generic over `ActiveModelTrait` calls SeaORM's trait methods instead of the
//! entity's inherent ones. For such a *generic write*, SeaORM runs a before-hook, its own statement
//! and an after-hook. SeaORM offers no shared state for the two hooks. On a *plain* connection,
//! such as SeaORM's own pool or transaction, the hooks therefore work as follows:
//!
//! - **Update:** the before-hook runs the captured update itself. It returns the row with no column
//!   set, so SeaORM reads the row instead of updating it. The after-hook replaces the result with
//!   the row that was written.
//! - **Insert:** the before-hook opens a savepoint. The after-hook receives the row, emits its
//!   event and releases the savepoint.
//! - **Delete:** the before-hook opens a savepoint, and locks and reads the row. It returns the row
//!   with every column `Unchanged`, which is the after-hook's signal to emit an event. SeaORM does
//!   not pass on the number of deleted rows, so the after-hook checks whether a trigger skipped the
//!   delete.
//!
//! On a capturing connection ([`Connection`](crate::Connection) or
//! [`Transaction`](crate::Transaction)), the connection captures SeaORM's statement. These
//! functions then only run the entity's `CaptureBehavior` hooks and record the *expected
//! statement*: the SQL that SeaORM is about to run, which lets the connection identify the entity.
//!
//! Inside [`without_capture`](crate::without_capture), the hooks emit no event. They only announce
//! the row of an insert or delete to the entity's triggers, if it has any.
//!
//! The hooks return boxed futures, which the derive passes on unchanged. If the generated code
//! awaited an `async fn` instead, the compiler would prove the engine's whole future `Send` four
//! times per entity. `benchmarks/build_time.py` measures this.
//!
//! # Limitations
//!
//! - On a plain pool, an insert or delete cannot share a transaction with its event. The write is
//!   rejected unless the entity has working triggers or sets `on_pool = "non_atomic"`.
//! - If the before-hook of a delete finds no row, no event is emitted. SeaORM's statement may still
//!   delete a row that another session has inserted in the meantime.
//! - On a pool, an update fails with `RecordNotFound` after its commit, if another session deletes
//!   the row before SeaORM has read it.

use std::time::Instant;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use sea_orm::{
    ActiveModelTrait, ActiveValue, ConnectionTrait, DbBackend, DbErr, EntityTrait, IntoActiveModel,
    Iterable, PrimaryKeyToColumn, QueryTrait, TryIntoModel, Update,
};

use super::deleted_rows::{keep_stored_row, take_stored_row};
use super::expected::{expect_statement, forget_statement};
use super::methods::ModelOf;
use super::updated_rows::Slot;
use crate::capture::data::{AnyEntity, Key, OnPool, Operation, Row, RowChange};
use crate::capture::declaration::CapturedEntity;
use crate::capture::declaration::behavior::CaptureBehavior;
use crate::capture::engine::citus::adapt;
use crate::capture::engine::emit::{EventBatch, build_events, write_events};
use crate::capture::engine::find::{
    LockFor, RowOrKey, Spool, existing_keys, lock_despite_policies, select_for_update, shards,
    with_stored_values,
};
use crate::capture::engine::mark;
use crate::capture::engine::route::{Route, check_update, route};
use crate::capture::engine::run::{Handled, capture};
use crate::capture::engine::write::{ResultMode, Write};
use crate::capture::engine::zero_key::reject_replaced_zero;
use crate::capture::schema::foreign_keys::ParentChange;
use crate::capture::schema::lookup::{cascades, lookup_needs_transaction};
use crate::capture::triggers::status::{Status, are_installed};
use crate::connection::{Conn, ExclusiveConn, Kind, unknown_connection};
use crate::context::is_capture_off;
use crate::error::{Error, PlainCall, is_unlockable_relation};
use crate::transaction::{ResumedWrite, Savepoint, Written, atomic, deliver_signals};

/// Runs the entity's `before_save` hook. Implements `ActiveModelBehavior::before_save`.
///
/// In a plain transaction, a captured insert also opens the savepoint that [`after_save`] releases.
///
/// On a plain pool or in a plain transaction, this function runs a captured update itself. It
/// returns the updated row with every column `Unchanged`, so that SeaORM runs no second `UPDATE`.
pub fn before_save<'a, A, C>(
    active_model: A,
    db: &'a C,
    insert: bool,
) -> BoxFuture<'a, Result<A, DbErr>>
where
    A: CaptureBehavior<Entity: CapturedEntity> + Send + 'static,
    ModelOf<A>: IntoActiveModel<A> + 'static,
    C: ConnectionTrait,
{
    Box::pin(async move {
        let conn = Conn::new(db);
        let entity = A::Entity::captured();
        if insert {
            let mode = checked_hook_mode(conn, entity, Operation::Insert).await?;
            let active_model = CaptureBehavior::before_save(active_model, db, true).await?;
            if matches!(mode, HookMode::Savepoint | HookMode::OffAnnounced) {
                begin_write(conn, entity, Operation::Insert).await?;
            }
            if mode.emits() || conn.captures_statements() {
                expect_statement(conn, &active_model, Operation::Insert);
            }
            return Ok(active_model);
        }

        // The write is an update. A capturing connection captures it when SeaORM runs it.
        if conn.captures_statements() {
            let active_model = CaptureBehavior::before_save(active_model, db, false).await?;
            expect_statement(conn, &active_model, Operation::Update);
            return Ok(active_model);
        }
        // Reject an unsupported or forbidden update before the entity's hook can have side effects.
        check_update(conn, entity)?;
        let active_model = CaptureBehavior::before_save(active_model, db, false).await?;
        // If the primary key is not set, SeaORM returns an error and writes nothing.
        if !active_model.is_update() {
            return Ok(active_model);
        }
        let statement = Update::one(active_model.clone()).validate()?.into_query();
        // A transaction runs its statements in order, so the read of an earlier update finishes
        // before this update does.
        let live_since = (!matches!(conn.kind(), Kind::Pool(_))).then(Instant::now);
        let handled = if statement.get_values().is_empty() {
            Handled::Passthrough
        } else {
            let write = Write::update(&statement, conn.backend());
            capture(conn, entity, write, ResultMode::Rows).await?
        };
        let Handled::Captured(outcome) = handled else {
            // The after-hook would take an abandoned row for its own.
            if let Some(key) = primary_key(&active_model) {
                Slot::new(db, entity, key).take();
            }
            return Ok(active_model);
        };
        let updated = outcome.into_model::<A::Entity>()?;
        let updated = updated.ok_or(DbErr::RecordNotUpdated)?;
        if returns_written_row(conn) {
            let row = Row::of::<A::Entity>(updated.clone());
            let slot = Slot::new(db, entity, row.key());
            slot.keep(row, live_since).boxed().await;
        }
        Ok(updated.into_active_model())
    })
}

/// Returns true if the hooks of an update must return the row as it was written. Without
/// `RETURNING` on SQLite, SeaORM reads the row afterwards, with the changes of `AFTER` triggers.
fn returns_written_row(conn: Conn<'_>) -> bool {
    !conn.captures_statements() && (conn.can_use_returning() || conn.backend() == DbBackend::MySql)
}

/// Finishes an insert or update on a plain connection, and then runs the entity's `after_save`
/// hook. Implements `ActiveModelBehavior::after_save`.
pub fn after_save<'a, A, C>(
    mut row: ModelOf<A>,
    db: &'a C,
    insert: bool,
) -> BoxFuture<'a, Result<ModelOf<A>, DbErr>>
where
    A: CaptureBehavior<Entity: CapturedEntity> + Send + 'static,
    C: ConnectionTrait,
{
    Box::pin(async move {
        let conn = Conn::new(db);
        let entity = A::Entity::captured();
        if insert {
            forget_statement(conn, entity, Operation::Insert);
            let mode = hook_mode(conn, entity, Operation::Insert)?;
            if mode.emits() {
                let row = Row::of::<A::Entity>(row.clone());
                finish_write(conn, mode, Operation::Insert, row).await?;
            } else if mode == HookMode::OffAnnounced {
                finish_without_event(conn, entity, Operation::Insert).await?;
            }
        } else if returns_written_row(conn) {
            let key = Row::of::<A::Entity>(row.clone()).key();
            if let Some(written) = Slot::new(db, entity, key).take() {
                row = written.into_model::<A::Entity>()?;
            }
        }
        <A as CaptureBehavior>::after_save(row, db, insert).await
    })
}

/// Runs the entity's `before_delete` hook. Implements `ActiveModelBehavior::before_delete`.
///
/// On a plain connection, a captured delete also locks the row. If the row exists, it is returned
/// with every column `Unchanged`, and [`after_delete`] uses it as the before image.
pub fn before_delete<'a, A, C>(active_model: A, db: &'a C) -> BoxFuture<'a, Result<A, DbErr>>
where
    A: CaptureBehavior<Entity: CapturedEntity> + Send + 'static,
    ModelOf<A>: IntoActiveModel<A> + 'static,
    C: ConnectionTrait,
{
    Box::pin(async move {
        let conn = Conn::new(db);
        let entity = A::Entity::captured();
        let mode = checked_hook_mode(conn, entity, Operation::Delete).await?;
        let active_model = CaptureBehavior::before_delete(active_model, db).await?;
        if conn.captures_statements() {
            expect_statement(conn, &active_model, Operation::Delete);
            return Ok(active_model);
        }
        // If the primary key is not set, SeaORM returns an error and deletes nothing.
        let Some(key) = primary_key(&active_model) else {
            return Ok(active_model);
        };
        // Check for a cascade even in `Passthrough` mode, where this row gets no event. The delete
        // can still cascade to rows of another entity that is captured.
        if !mode.is_off() || mark::may_have_triggers(conn) {
            let check = reject_cascading_delete(conn, entity, &key);
            as_plain_write(conn, Operation::Delete, check).await?;
        }
        if mode == HookMode::OffAnnounced {
            begin_write(conn, entity, Operation::Delete).await?;
        }
        if !mode.emits() {
            return Ok(active_model);
        }
        let lock = adapt(conn, || begin_delete(conn, entity, mode, &key));
        let active_model = match as_plain_write(conn, Operation::Delete, lock).await? {
            Some(row) => {
                keep_stored_row(&row);
                row.into_model::<A::Entity>()?.into_active_model()
            }
            // The row does not exist. `reset_all` turns every `Unchanged` column into `Set`, which
            // tells `after_delete` to emit no event.
            None => active_model.reset_all(),
        };
        expect_statement(conn, &active_model, Operation::Delete);
        Ok(active_model)
    })
}

/// Emits the event of a delete on a plain connection, and then runs the entity's `after_delete`
/// hook. Implements `ActiveModelBehavior::after_delete`.
pub fn after_delete<'a, A, C>(active_model: A, db: &'a C) -> BoxFuture<'a, Result<A, DbErr>>
where
    A: CaptureBehavior<Entity: CapturedEntity> + TryIntoModel<ModelOf<A>> + Send + 'static,
    C: ConnectionTrait,
{
    Box::pin(async move {
        let conn = Conn::new(db);
        let entity = A::Entity::captured();
        forget_statement(conn, entity, Operation::Delete);
        let mode = hook_mode(conn, entity, Operation::Delete)?;
        // Emit an event only if the row existed. `before_delete` signals that by returning the row
        // with every column `Unchanged`.
        let is_unchanged = |column| matches!(active_model.get(column), ActiveValue::Unchanged(_));
        if mode.emits() && <A::Entity as EntityTrait>::Column::iter().all(is_unchanged) {
            let row = Row::of::<A::Entity>(active_model.clone().try_into_model()?);
            finish_write(conn, mode, Operation::Delete, row).await?;
        } else if mode == HookMode::OffAnnounced {
            finish_without_event(conn, entity, Operation::Delete).await?;
        }
        CaptureBehavior::after_delete(active_model, db).await
    })
}

/// Runs `statements`, and gives their errors the form that those of SeaORM's `operation` have.
fn as_plain_write<'c, T>(
    conn: Conn<'_>,
    operation: Operation,
    statements: impl Future<Output = Result<T, DbErr>> + Send + 'c,
) -> BoxFuture<'c, Result<T, DbErr>> {
    let returns_rows = operation == Operation::Insert && conn.can_use_returning();
    let call = PlainCall::returning_rows(returns_rows);
    Box::pin(statements.map_err(move |error| call.convert(error)))
}

/// How the hooks capture a generic insert or delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HookMode {
    /// The hooks emit no event, because the write is not captured or the connection captures it.
    Passthrough,
    /// In a plain transaction: a savepoint stays open between the hooks, and makes the row and its
    /// event atomic.
    Savepoint,
    /// On a plain pool with `on_pool = "non_atomic"`: the row and its event commit separately.
    NonAtomic,
    /// On a plain pool with `triggers`: a trigger writes the event in SeaORM's statement.
    Trigger,
    /// Inside `without_capture`: the hooks do nothing.
    Off,
    /// Inside `without_capture`, in a plain transaction with `triggers`: the hooks announce the
    /// row, so that the triggers skip it.
    OffAnnounced,
    /// Inside `without_capture`, on a plain pool with `triggers`: no setting can reach SeaORM's
    /// statement, so the triggers must not be installed.
    OffOnPool,
}

impl HookMode {
    /// Returns true if the after-hook writes the event.
    fn emits(self) -> bool {
        matches!(self, Self::Savepoint | Self::NonAtomic)
    }

    fn is_off(self) -> bool {
        matches!(self, Self::Off | Self::OffAnnounced | Self::OffOnPool)
    }
}

/// Like [`hook_mode`], but also rejects a write that relies on triggers which may not fire, or
/// that triggers would capture inside `without_capture`.
fn checked_hook_mode<'c>(
    conn: Conn<'c>,
    entity: &'static AnyEntity,
    operation: Operation,
) -> BoxFuture<'c, Result<HookMode, DbErr>> {
    Box::pin(async move {
        let mode = hook_mode(conn, entity, operation)?;
        if mode == HookMode::Trigger
            && let Status::Absent(reason) | Status::Broken(reason) =
                Status::read(conn, entity).await?
        {
            return Err(unsupported_on_pool(entity, operation, &reason));
        }
        if mode == HookMode::OffOnPool && are_installed(conn, entity).await? {
            return Err(unsupported_on_pool(
                entity,
                operation,
                "its capture triggers would write an event despite `without_capture`; run it in a \
                 transaction, call the entity's own method, or write through a \
                 `hare_seaorm::Connection`",
            ));
        }
        Ok(mode)
    })
}

fn unsupported_on_pool(entity: &AnyEntity, operation: Operation, reason: &str) -> DbErr {
    let what = format!("a generic {operation} of `{entity}` on a pool");
    Error::unsupported(what, reason).into()
}

/// Returns how the hooks capture `operation` on `conn`.
///
/// # Errors
/// Returns [`Error::Unsupported`] for a captured write on a plain pool, unless the entity allows
/// non-atomic writes or has triggers. Errors from [`route`] are passed on.
fn hook_mode(conn: Conn<'_>, entity: &AnyEntity, operation: Operation) -> Result<HookMode, DbErr> {
    if conn.captures_statements() {
        return Ok(HookMode::Passthrough);
    }
    if is_capture_off() {
        return hook_mode_without_capture(conn, entity, operation);
    }
    if route(conn, entity, operation)? == Route::Plain {
        return Ok(HookMode::Passthrough);
    }
    match (conn.kind(), entity.on_pool) {
        (Kind::Pool(_), _) if entity.uses_triggers(conn.backend()) => Ok(HookMode::Trigger),
        (Kind::Pool(_), OnPool::Refuse) => Err(unsupported_on_pool(
            entity,
            operation,
            "SeaORM runs it as a standalone statement, which cannot share a transaction with its \
             event; run it in a transaction, call the entity's own method, write through a \
             `hare_seaorm::Connection`, or give up atomicity with `on_pool = \"non_atomic\"` in \
             `#[hare(capture(...))]`",
        )),
        (Kind::Pool(_), OnPool::NonAtomic) => Ok(HookMode::NonAtomic),
        _ => Ok(HookMode::Savepoint),
    }
}

/// Implements [`hook_mode`] for a plain connection inside `without_capture`.
fn hook_mode_without_capture(
    conn: Conn<'_>,
    entity: &AnyEntity,
    operation: Operation,
) -> Result<HookMode, DbErr> {
    let fires_trigger =
        entity.uses_triggers(conn.backend()) && entity.operations.contains(operation);
    if !fires_trigger || conn.is_mock() {
        return Ok(HookMode::Off);
    }
    match conn.kind() {
        Kind::Pool(_) => Ok(HookMode::OffOnPool),
        Kind::Transaction(_) | Kind::CapturingTransaction(_) => Ok(HookMode::OffAnnounced),
        Kind::Unknown(type_name) => Err(unknown_connection(type_name).into()),
    }
}

/// Returns the model's primary key, or `None` if any of its columns is not set.
fn primary_key<A: ActiveModelTrait>(active_model: &A) -> Option<Key> {
    <A::Entity as EntityTrait>::PrimaryKey::iter()
        .map(|part| active_model.get(part.into_column()).into_value())
        .collect()
}

/// Fails with [`Error::Unsupported`] if deleting the row with `key` would cascade to captured rows.
///
/// The hooks cannot capture a cascade. They would have to write its events before SeaORM's `DELETE`
/// runs, and the events would be wrong if that `DELETE` then failed. Inside `without_capture`,
/// they cannot announce the dependent rows to capture triggers.
async fn reject_cascading_delete(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: &Key,
) -> Result<(), DbErr> {
    let would_cascade = if lookup_needs_transaction(conn) {
        let check = || would_delete_cascade_on_pool(conn, entity, key.clone());
        adapt(conn, check).await?
    } else {
        would_delete_cascade(conn, entity, key).await?
    };
    if !would_cascade {
        return Ok(());
    }
    let cascade = if is_capture_off() {
        "inside `without_capture` that can cascade to a table with capture triggers"
    } else {
        "that cascades to captured rows"
    };
    Err(Error::unsupported(
        format!("a generic delete of `{entity}` {cascade}"),
        "call the entity's own method, or run the generic code on a `hare_seaorm::Connection` or \
         in one of its transactions",
    )
    .into())
}

/// Runs [`would_delete_cascade`] in a short transaction.
///
/// The check must see every foreign key that SeaORM's `DELETE` will trigger, including one that
/// another session is still adding. The check therefore locks the table, which waits for that
/// session to finish. Taking that lock requires a transaction.
async fn would_delete_cascade_on_pool(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: Key,
) -> Result<bool, DbErr> {
    let result = atomic(conn, move |conn| {
        Box::pin(async move {
            would_delete_cascade(conn, entity, &key)
                .await
                .map(Written::without_events)
        })
    });
    match result.await {
        // The table lock fails on a PostgreSQL foreign table (`CREATE FOREIGN TABLE`). No foreign
        // key can reference such a table, so the delete cannot cascade.
        Err(error) if is_unlockable_relation(&error) => Ok(false),
        result => result,
    }
}

/// Returns true if deleting the row with `key` would delete or update captured rows.
///
/// Inside `without_capture`, returns true if the delete can reach an entity whose triggers are
/// installed. It reads no rows there, because a table may still lack some of its entity's columns.
async fn would_delete_cascade(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: &Key,
) -> Result<bool, DbErr> {
    let Some(cascades) = cascades(conn, entity, ParentChange::Delete).await? else {
        return Ok(false);
    };
    if is_capture_off() {
        let keys = &cascades.keys;
        for child in keys.reachable_entities(&cascades.table, &cascades.cause) {
            if child.uses_triggers(conn.backend()) && are_installed(conn, child).await? {
                return Ok(true);
            }
        }
        return Ok(false);
    }
    let mut rows = Spool::default();
    rows.extend(lock_row(conn, entity, key).await?.map(RowOrKey::Row))?;
    let cascade = cascades
        .find_dependent_rows(conn, entity, &mut rows)
        .await?;
    Ok(!cascade.is_empty())
}

/// Opens the savepoint of a write whose before-hook reads no row, and announces the row.
fn begin_write<'c>(
    conn: Conn<'c>,
    entity: &'static AnyEntity,
    operation: Operation,
) -> BoxFuture<'c, Result<(), DbErr>> {
    as_plain_write(conn, operation, async move {
        let exclusive = ExclusiveConn::acquire(conn).await?;
        let savepoint = Savepoint::open_between_hooks(&exclusive).await?;
        suspend(exclusive.conn(), savepoint, entity, operation).await
    })
}

/// Announces the row to the entity's triggers, and leaves `savepoint` open for [`finish_write`].
async fn suspend(
    conn: Conn<'_>,
    savepoint: Savepoint<'_>,
    entity: &AnyEntity,
    operation: Operation,
) -> Result<(), DbErr> {
    if let Err(error) = mark::announce_row(conn, entity, operation).await {
        return Err(savepoint.roll_back(error).await);
    }
    savepoint.suspend();
    Ok(())
}

/// Locks and returns the row that SeaORM is about to delete, or `None` if it does not exist.
///
/// In [`HookMode::Savepoint`], it first opens a savepoint. If a row is returned, the savepoint
/// stays open until [`finish_write`]. If the row is missing or cannot be read, the savepoint is
/// closed here.
async fn begin_delete(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    mode: HookMode,
    key: &Key,
) -> Result<Option<Row>, DbErr> {
    if mode == HookMode::NonAtomic {
        return lock_row(conn, entity, key).await;
    }
    let exclusive = ExclusiveConn::acquire(conn).await?;
    let savepoint = Savepoint::open_between_hooks(&exclusive).await?;
    let locked = lock_row(exclusive.conn(), entity, key).await;
    // `Row::checked` fails if the row cannot be converted to a model. The caller converts the row
    // later, but only this function can still roll the savepoint back on an error.
    match locked.and_then(|row| row.map(Row::checked).transpose()) {
        Ok(Some(row)) => {
            suspend(exclusive.conn(), savepoint, entity, Operation::Delete).await?;
            Ok(Some(row))
        }
        Ok(None) => savepoint.release().await.map(|()| None),
        Err(error) => Err(savepoint.roll_back(error).await),
    }
}

/// Reads the current row with `key` and locks it until the transaction ends. Returns `None` if the
/// row does not exist.
async fn lock_row(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: &Key,
) -> Result<Option<Row>, DbErr> {
    for condition in shards::split_for_keys(conn, entity, std::slice::from_ref(key)).await? {
        let lock_for = LockFor::Delete;
        let select = select_for_update(conn, entity, condition.clone(), lock_for, true).await?;
        let mut row = conn.query_one(&select).await?;
        if row.is_none()
            && lock_despite_policies(conn, &entity.table, None, &condition, lock_for).await?
                == LockFor::Table
        {
            let select = select_for_update(conn, entity, condition, LockFor::Table, true).await?;
            row = conn.query_one(&select).await?;
        }
        if let Some(row) = row {
            return Row::read(entity, &row).map(Some);
        }
    }
    Ok(None)
}

/// Emits the event for the statement that SeaORM ran between the hooks. `mode` must be one that
/// [emits](HookMode::emits).
///
/// In [`HookMode::Savepoint`], it then releases the before-hook's savepoint. If the event cannot be
/// written, it rolls the savepoint back instead, which undoes SeaORM's statement.
fn finish_write(
    conn: Conn<'_>,
    mode: HookMode,
    operation: Operation,
    row: Row,
) -> BoxFuture<'_, Result<(), DbErr>> {
    let entity = row.entity;
    let deleted_key = (operation == Operation::Delete).then(|| row.key());
    as_plain_write(conn, operation, async move {
        if mode == HookMode::NonAtomic {
            // Emit the event unconditionally. The savepoint path below looks the key up to detect a
            // delete that a trigger skipped. Outside a transaction that lookup would be unreliable,
            // because another session may already have inserted a row with the same key.
            let events = build_event(conn, operation, row).await?;
            write_events(conn, Ok(events)).await?.send().await;
            return Ok(());
        }
        let resumed = ResumedWrite::acquire(conn).await?;
        let conn = resumed.conn();
        let savepoint = Savepoint::resume(&resumed);
        let emit_event = async {
            mark::finish_row(conn, entity, operation).await?;
            let events = build_event(conn, operation, row).await?;
            // Emit no event if the deleted row still exists, which means that a trigger skipped the
            // delete. MySQL needs no such lookup, because its triggers cannot skip a delete.
            if let Some(key) = deleted_key
                && conn.backend() != DbBackend::MySql
                && !existing_keys(conn, entity, &[key]).await?.is_empty()
            {
                return Ok(());
            }
            deliver_signals(conn, write_events(conn, Ok(events)).await?).await
        };
        match emit_event.await {
            Ok(()) => savepoint.release().await,
            Err(error) => Err(savepoint.roll_back(error).await),
        }
    })
}

/// Withdraws the announcement and releases the savepoint of [`HookMode::OffAnnounced`].
fn finish_without_event<'c>(
    conn: Conn<'c>,
    entity: &'static AnyEntity,
    operation: Operation,
) -> BoxFuture<'c, Result<(), DbErr>> {
    Box::pin(async move {
        let resumed = ResumedWrite::acquire(conn).await?;
        let savepoint = Savepoint::resume(&resumed);
        match mark::finish_row(resumed.conn(), entity, operation).await {
            Ok(()) => savepoint.release().await,
            Err(error) => Err(savepoint.roll_back(error).await),
        }
    })
}

/// Builds the event of an insert or delete. `row` has only the model, whose parsed JSON may have
/// lost digits, so the event takes JSON columns from the stored row.
async fn build_event(conn: Conn<'_>, operation: Operation, row: Row) -> Result<EventBatch, DbErr> {
    let entity = row.entity;
    if operation == Operation::Delete {
        let stored = take_stored_row(&row).unwrap_or(row);
        return Ok(build_events(entity, &[RowChange::deleted(&stored)])?);
    }
    // On MySQL, SeaORM has read the model back by the key that the caller set.
    if conn.backend() == DbBackend::MySql && !entity.generates_keys {
        let keys = [row.key()];
        reject_replaced_zero(conn, entity, &keys).await?;
    }
    let stored = with_stored_values(conn, row).await?;
    Ok(build_events(entity, &[RowChange::inserted(&stored)])?)
}
