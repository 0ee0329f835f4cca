//! Recovers the concrete type behind a generic connection or statement.
//!
//! SeaORM passes a `&C` without a `'static` bound, so `Any` cannot be used. Types are compared with
//! [`typeid::of`] instead, which ignores lifetimes. A cast is sound in two cases:
//!
//! - The target type has no lifetime parameter.
//! - The target type is covariant in its lifetime parameter, and the cast gives it a lifetime that
//!   is no longer than that of the reference.
#![allow(
    unsafe_code,
    reason = "the casts described above; each has a safety comment"
)]

use std::any::TypeId;
use std::collections::HashMap;
use std::marker::PhantomData;
use std::sync::LazyLock;

use parking_lot::RwLock;
use sea_orm::sea_query::{
    DeleteStatement, InsertStatement, SelectStatement, UpdateStatement, WithQuery,
};
use sea_orm::{ConnectionTrait, DatabaseConnection, DatabaseExecutor, DatabaseTransaction};

use super::kind::{Kind, PlainTransaction};
use super::pool::Connection;
#[cfg(feature = "rbac")]
use super::restricted::Restricted;
use super::schema_cache::SchemaCache;
use super::session::Session;
use super::transaction::Transaction;
use super::wrapper::{ConnectionWrapper, Wrapped};

/// Identifies a custom connection as a pool or a transaction. See [`register`].
#[derive(Debug)]
#[non_exhaustive]
pub enum ConnectionRef<'a> {
    /// The connection wraps this pool. Captured writes run directly on the pool.
    Pool(&'a DatabaseConnection),
    /// The connection is an open transaction: all its statements run in one database session until
    /// the transaction ends.
    Transaction,
}

/// The address of a borrowed connection.
struct Borrowed<'a>(*const (), PhantomData<&'a ()>);

/// Classifies a connection. It must only be called with the type that it was registered for.
type Classifier = Box<dyn for<'a> Fn(Borrowed<'a>) -> Kind<'a> + Send + Sync>;

/// The custom connection types.
static REGISTERED_TYPES: LazyLock<RwLock<HashMap<TypeId, Classifier>>> =
    LazyLock::new(RwLock::default);

/// Registers a custom connection type, so that captured writes can use it.
///
/// Call it before the first write. Calling it again is harmless. A registration covers all
/// lifetimes of the type, but only the given type arguments.
///
/// The wrapper then behaves like the plain SeaORM connection inside it. In a SeaORM transaction,
/// statements run through your type. On a pool, and in a transaction that is borrowed from a
/// [`Transaction`], captured writes and custom events can run without calling your type.
///
/// ```
/// use hare_seaorm::connection::{ConnectionWrapper, register_wrapper};
/// # use sea_orm::*;
///
/// #[derive(ConnectionWrapper)]
/// struct Audited {
///     #[hare(connection)]
///     pool: DatabaseConnection,
///     user: String,
/// }
/// # #[async_trait::async_trait]
/// # impl ConnectionTrait for Audited {
/// #   fn get_database_backend(&self) -> DbBackend { self.pool.get_database_backend() }
/// #   async fn execute_raw(&self, s: Statement) -> Result<ExecResult, DbErr> { self.pool.execute_raw(s).await }
/// #   async fn execute_unprepared(&self, s: &str) -> Result<ExecResult, DbErr> { self.pool.execute_unprepared(s).await }
/// #   async fn query_one_raw(&self, s: Statement) -> Result<Option<QueryResult>, DbErr> { self.pool.query_one_raw(s).await }
/// #   async fn query_all_raw(&self, s: Statement) -> Result<Vec<QueryResult>, DbErr> { self.pool.query_all_raw(s).await }
/// # }
///
/// register_wrapper::<Audited>();
/// ```
#[doc(alias = "custom connection")]
pub fn register_wrapper<C: ConnectionTrait + ConnectionWrapper + 'static>() {
    let classifier: Classifier = Box::new(|connection| {
        // SAFETY: `kind_of` calls this closure only with a borrowed `C`, possibly with shorter
        // lifetimes. `ConnectionWrapper` guarantees that `wrapped` is valid for those too.
        match kind_of_wrapped(unsafe { &*connection.0.cast::<C>() }.wrapped()) {
            // Keep streamed statements from bypassing the wrapper.
            Kind::Transaction(plain) => Kind::Transaction(PlainTransaction {
                sea_orm: None,
                ..plain
            }),
            kind => kind,
        }
    });
    REGISTERED_TYPES
        .write()
        .insert(TypeId::of::<C>(), classifier);
}

/// Registers a custom connection type that cannot use the safe [`register_wrapper`], for example
/// because it chooses a pool at run time.
///
/// `classify` returns whether a given connection is a pool or a transaction. A second call for the
/// same type replaces the first.
///
/// # Safety
/// `C` must not have a lifetime parameter. The library identifies types without their lifetimes, so
/// `classify` could otherwise receive a `C` with a shorter lifetime than it expects.
pub unsafe fn register<C: ConnectionTrait + 'static>(classify: fn(&C) -> ConnectionRef<'_>) {
    let classifier: Classifier = Box::new(move |connection| {
        // SAFETY: `kind_of` calls this closure only with a borrowed `C`. The caller of `register`
        // guarantees that `C` has no lifetime that could be lost in between.
        match classify(unsafe { &*connection.0.cast::<C>() }) {
            ConnectionRef::Pool(pool) => Kind::Pool(pool),
            ConnectionRef::Transaction => Kind::Transaction(PlainTransaction {
                address: connection.0.addr(),
                sea_orm: None,
            }),
        }
    });
    REGISTERED_TYPES
        .write()
        .insert(TypeId::of::<C>(), classifier);
}

/// Returns `value` as a `&T` if `V` is `T`.
///
/// This is sound only for a `T` without a lifetime parameter, so it must stay private to this file.
fn cast<T: 'static, V>(value: &V) -> Option<&T> {
    // SAFETY: Equal ids mean that the types are the same except for lifetimes, and no `T` that this
    // file casts to has a lifetime parameter.
    (typeid::of::<V>() == TypeId::of::<T>()).then(|| unsafe { &*std::ptr::from_ref(value).cast() })
}

/// Classifies `connection` as a pool, a transaction or an unknown type.
pub(super) fn kind_of<C: ConnectionTrait>(connection: &C) -> Kind<'_> {
    if let Some(pool) = cast::<DatabaseConnection, C>(connection) {
        return Kind::Pool(pool);
    }
    if let Some(transaction) = cast::<DatabaseTransaction, C>(connection) {
        return kind_of_transaction(transaction);
    }
    if let Some(transaction) = cast::<Transaction, C>(connection) {
        return Kind::CapturingTransaction(transaction.session());
    }
    if let Some(pool) = cast::<Connection, C>(connection) {
        return Kind::Pool(pool.plain());
    }
    let id = typeid::of::<C>();
    let address = std::ptr::from_ref(connection).cast::<()>();
    if id == typeid::of::<DatabaseExecutor<'_>>() {
        // SAFETY: `C` is `DatabaseExecutor<'x>` for some `'x` that outlives the borrow. That type
        // is covariant in `'x`, which it uses only in `&'x` references, so it may be viewed with
        // the shorter lifetime of the borrow.
        let executor: &DatabaseExecutor<'_> = unsafe { &*address.cast() };
        return kind_of_wrapped(executor.wrapped());
    }
    match REGISTERED_TYPES.read().get(&id) {
        Some(classify) => classify(Borrowed(address, PhantomData)),
        None => Kind::Unknown(std::any::type_name::<C>()),
    }
}

fn kind_of_wrapped(wrapped: Wrapped<'_>) -> Kind<'_> {
    match wrapped {
        Wrapped::Pool(pool) => Kind::Pool(pool),
        Wrapped::Transaction(transaction) => kind_of_transaction(transaction),
    }
}

/// Classifies a SeaORM transaction as capturing if a [`Transaction`] owns it, and as plain if none
/// does. [`Transaction::plain`] returns one that is owned.
fn kind_of_transaction(transaction: &DatabaseTransaction) -> Kind<'_> {
    match Session::owning(transaction) {
        Some(session) => Kind::CapturingTransaction(session),
        None => Kind::Transaction(PlainTransaction {
            address: std::ptr::from_ref(transaction).addr(),
            sea_orm: Some(transaction),
        }),
    }
}

/// Returns the schema cache if `connection` is a [`Connection`] or a [`Transaction`], the two types
/// that capture statements.
pub(super) fn schema_cache_of<C: ConnectionTrait>(connection: &C) -> Option<&SchemaCache> {
    match cast::<Transaction, C>(connection) {
        Some(transaction) => Some(&transaction.session().pool().schema_cache),
        None => cast::<Connection, C>(connection).map(|pool| &*pool.schema_cache),
    }
}

#[cfg(feature = "rbac")]
pub(super) fn as_restricted_pool<C>(connection: &C) -> Option<&Restricted<Connection>> {
    cast(connection)
}

#[cfg(feature = "rbac")]
pub(super) fn as_restricted_transaction<C>(connection: &C) -> Option<&Restricted<Transaction>> {
    cast(connection)
}

/// A sea-query statement that reads or writes rows.
#[derive(Debug, Clone, Copy)]
pub(crate) enum DataStatement<'a> {
    Insert(&'a InsertStatement),
    Update(&'a UpdateStatement),
    Delete(&'a DeleteStatement),
    Select(&'a SelectStatement),
    With(&'a WithQuery),
}

/// Recovers the type of a generic `S: StatementBuilder`, so that the statement can be inspected, or
/// passed through an object-safe connection without being rendered to SQL.
///
/// Returns `None` if `S` is not one of the types in [`DataStatement`], for example for DDL or a
/// custom `StatementBuilder`.
pub(crate) fn downcast_statement<S>(statement: &S) -> Option<DataStatement<'_>> {
    cast(statement)
        .map(DataStatement::Insert)
        .or_else(|| cast(statement).map(DataStatement::Update))
        .or_else(|| cast(statement).map(DataStatement::Delete))
        .or_else(|| cast(statement).map(DataStatement::Select))
        .or_else(|| cast(statement).map(DataStatement::With))
}
