//! A type-erased view of any connection, so that the capture engine is compiled once instead of
//! once per connection type.

use std::any::TypeId;
use std::sync::Arc;

use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
#[cfg(feature = "rbac")]
use sea_orm::sea_query::{Asterisk, Query, TableRef};
use sea_orm::{
    ConnectionTrait, DatabaseTransaction, DbBackend, DbErr, ExecResult, IsolationLevel,
    QueryResult, Statement, StatementBuilder, TransactionOptions,
};
use uuid::Uuid;

use super::downcast::{self, DataStatement, downcast_statement};
use super::kind::Kind;
use super::reservation::Reserve;
#[cfg(feature = "rbac")]
use super::restricted::Restricted;
use super::schema_cache::SchemaCache;
use super::server::{UNKNOWN_VERSION, postgres_version};
use super::session::{LockedFacts, SessionGuard};
use super::visibility::Visibility;
use crate::error::Error;
use crate::event::transaction::new_id;
use crate::forward::forward_async;

/// A borrowed connection of any type, together with its [`Kind`].
///
/// A `Conn` does not capture the statements that run on it. It passes typed (sea-query) statements
/// on without rendering them to SQL, because some connections, such as SeaORM's
/// `RestrictedConnection`, reject raw SQL.
///
/// It must stay covariant in `'a`, because the cast in [`CallbackConn::downcast`] relies on that.
#[derive(Clone, Copy)]
pub(crate) struct Conn<'a> {
    inner: &'a dyn DynConnection,
    kind: Kind<'a>,
    /// See [`Self::may_be_deferred`].
    may_be_deferred: bool,
    /// See [`Self::depth`].
    depth: u8,
    /// See [`Self::captures_statements`].
    captures_statements: bool,
    /// See [`Self::preferred_entity`].
    preferred_entity: Option<TypeId>,
    /// See [`Self::reserve`].
    reserve: Reserve,
    /// See [`Self::transaction_options`].
    is_read_committed: bool,
    /// The pool's schema cache. `None` for connection types that have none, such as SeaORM's.
    schema_cache: Option<&'a SchemaCache>,
    /// Whether the library began the transaction for a write, and ends it afterwards.
    is_write_transaction: bool,
    /// See [`Self::tracking_last_id`].
    pub(super) known_last_id: Option<&'a KnownLastId>,
    /// See [`Self::outside_snapshot`].
    pub(super) side_reads: Option<Visibility>,
    /// The id of a transaction that the library began for a write.
    write_transaction_id: Option<Uuid>,
    /// See [`Self::user`].
    #[cfg(feature = "rbac")]
    user: Option<&'a sea_orm::RestrictedConnection>,
}

/// The session's last id, from when a write has read it until a statement may have changed it.
#[derive(Debug, Default)]
pub(crate) struct KnownLastId(pub(super) Mutex<Option<u64>>);

impl std::fmt::Debug for Conn<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Conn")
            .field("kind", &self.kind)
            .finish_non_exhaustive()
    }
}

impl<'a> Conn<'a> {
    /// Classifies `connection` and erases its type.
    pub(crate) fn new<C: ConnectionTrait>(connection: &'a C) -> Self {
        if let Some(conn) = Self::from_wrapper(connection) {
            return conn;
        }
        let kind = downcast::kind_of(connection);
        #[cfg(feature = "sqlx-mysql")]
        if let Kind::Pool(pool) = kind {
            super::side::register(pool);
        }
        let schema_cache = downcast::schema_cache_of(connection);
        // Only `Connection` and `Transaction` have a schema cache, and both capture statements.
        let captures_statements = schema_cache.is_some();
        Self {
            inner: match kind {
                // Run statements through the `Transaction`'s session, whose lock lets only one run
                // at a time. This applies even if `connection` comes from `Transaction::plain`.
                Kind::CapturingTransaction(session) => session,
                // `connection` is a `Connection`. Use the SeaORM pool inside it, so that the
                // statements which the library runs for a captured write are not captured a second
                // time.
                Kind::Pool(pool) if captures_statements => pool,
                _ => connection,
            },
            kind,
            may_be_deferred: matches!(kind, Kind::Transaction(_)),
            depth: 0,
            captures_statements,
            preferred_entity: None,
            reserve: Reserve::Never,
            is_read_committed: false,
            schema_cache,
            is_write_transaction: false,
            known_last_id: None,
            side_reads: None,
            write_transaction_id: None,
            #[cfg(feature = "rbac")]
            user: None,
        }
    }

    /// Returns the wrapped connection if `connection` is a `Restricted` or a [`CallbackConn`].
    fn from_wrapper<C: ConnectionTrait>(connection: &'a C) -> Option<Self> {
        #[cfg(feature = "rbac")]
        if let Some(restricted) = downcast::as_restricted_pool(connection) {
            return Some(Self::from_restricted(restricted));
        } else if let Some(restricted) = downcast::as_restricted_transaction(connection) {
            return Some(Self::from_restricted(restricted));
        }
        CallbackConn::downcast(connection).map(CallbackConn::conn)
    }

    #[cfg(feature = "rbac")]
    fn from_restricted<C: ConnectionTrait>(restricted: &'a Restricted<C>) -> Self {
        Self {
            user: Some(&restricted.user),
            ..Self::new(&restricted.inner)
        }
    }

    /// Wraps a transaction that the library began for writing. On SQLite such a transaction is
    /// `IMMEDIATE`, so it is never [deferred](Self::may_be_deferred).
    ///
    /// Call it once per transaction, because it generates the [id](Self::transaction_id).
    pub(crate) fn from_write_transaction(transaction: &'a DatabaseTransaction) -> Self {
        Self {
            is_write_transaction: true,
            write_transaction_id: new_id(),
            ..Self::new(transaction).with_write_lock()
        }
    }

    /// Returns true in the application's plain transaction on MariaDB or MySQL.
    pub(crate) fn is_plain_on_mysql(&self) -> bool {
        matches!(self.kind, Kind::Transaction(_))
            && !self.is_write_transaction
            && self.backend() == DbBackend::MySql
    }

    /// Returns the generated id of the transaction in which the next statement runs. On a pool,
    /// each statement is a transaction, so each call returns a new id.
    ///
    /// Returns `None` if transaction ids are not enabled, and for the application's plain
    /// transactions. These have only an address, which the next transaction can reuse.
    pub(crate) fn transaction_id(&self) -> Option<Uuid> {
        match self.kind {
            Kind::Pool(_) => new_id(),
            Kind::CapturingTransaction(session) => session.transaction_id,
            Kind::Transaction(_) | Kind::Unknown(_) => self.write_transaction_id,
        }
    }

    /// Returns a connection whose statements use the session lock that `guard` holds, instead of
    /// waiting for that lock. The returned connection has no preferred entity and no RBAC user.
    pub(super) fn with_session_guard(self, guard: &'a SessionGuard<'_>) -> Self {
        Self {
            inner: guard,
            preferred_entity: None,
            schema_cache: Some(&guard.session.pool().schema_cache),
            #[cfg(feature = "rbac")]
            user: None,
            ..self
        }
    }

    /// Returns the connection for code that runs as part of a captured write, such as an entity's
    /// `extend` function.
    ///
    /// The returned connection's [depth](Self::depth) is one greater. A captured write normally
    /// locks its transaction against other writes. At a depth above 0 it skips that step, because
    /// the enclosing write already holds the lock. The returned connection has no preferred entity
    /// and no RBAC user.
    pub(crate) fn inside_write(self) -> Self {
        self.forget_last_id();
        Self {
            known_last_id: None,
            may_be_deferred: false,
            depth: self.depth.saturating_add(1),
            preferred_entity: None,
            #[cfg(feature = "rbac")]
            user: None,
            ..self
        }
    }

    /// Returns SeaORM's RBAC error if the connection is restricted to a user who may not read
    /// `table`.
    #[cfg(feature = "rbac")]
    pub(crate) fn check_read_permission(&self, table: &TableRef) -> Result<(), DbErr> {
        let Some(user) = self.user else { return Ok(()) };
        user.user_can_run(&Query::select().column(Asterisk).from(table.clone()).take())
    }

    /// Returns the user whose RBAC permissions apply, or `None` if the connection is unrestricted.
    #[cfg(feature = "rbac")]
    pub(crate) fn user(&self) -> Option<&'a sea_orm::RestrictedConnection> {
        self.user
    }

    pub(crate) fn schema_cache(&self) -> Option<&'a SchemaCache> {
        self.schema_cache
    }

    /// Returns the facts that the locks of a [`crate::Transaction`] keep true. Returns `None` for
    /// any other connection, whose statements the library cannot observe.
    pub(crate) fn locked_facts(&self) -> Option<Arc<LockedFacts>> {
        match self.kind {
            Kind::CapturingTransaction(session) => session.locked_facts(),
            _ => None,
        }
    }

    /// Records that a statement of the library has left `id` as the session's last id.
    pub(crate) fn record_library_id(&self, id: u64) {
        if let Kind::CapturingTransaction(session) = self.kind {
            session.last_result.record_library_id(id);
        }
    }

    /// Records the last id that the caller's insert on MySQL leaves without capture. `None` means
    /// that the insert may have set an unknown one.
    pub(crate) fn record_own_id(&self, id: Option<u64>) {
        if let Kind::CapturingTransaction(session) = self.kind {
            // The callers of a nested write and of the enclosing one expect different ids.
            let id = id.filter(|_| self.depth() == 0);
            session.last_result.record_own_id(id);
        }
    }

    /// Returns true if the connection that this `Conn` was created from, such as a
    /// [`crate::Connection`], captures the statements that run on it. Entity hooks must then not
    /// capture the same write again.
    pub(crate) fn captures_statements(&self) -> bool {
        self.captures_statements
    }

    /// Sets [`Self::captures_statements`], for example so that a transaction that the library
    /// begins inherits the setting of the caller's pool.
    pub(crate) fn with_statement_capture(mut self, captures_statements: bool) -> Self {
        self.captures_statements = captures_statements;
        self
    }

    /// Makes the transactions that writes begin on a pool READ COMMITTED.
    pub(crate) fn read_committed(self) -> Self {
        Self {
            is_read_committed: true,
            ..self
        }
    }

    /// Returns the options of a transaction that a write begins on a pool.
    pub(crate) fn transaction_options(&self) -> TransactionOptions {
        // SeaORM logs a warning if a SQLite transaction has an isolation level.
        let sets_level = self.is_read_committed && self.backend() != DbBackend::Sqlite;
        TransactionOptions {
            isolation_level: sets_level.then_some(IsolationLevel::ReadCommitted),
            ..TransactionOptions::default()
        }
    }

    /// Sets [`Self::reserve`], for writes that run in the background.
    pub(crate) fn with_reserve(self, reserve: Reserve) -> Self {
        Self { reserve, ..self }
    }

    /// Returns whether a write reserves the pool for its transaction.
    pub(crate) fn reserve(&self) -> Reserve {
        self.reserve
    }

    /// Sets [`Self::preferred_entity`].
    pub(crate) fn with_preferred_entity(mut self, entity: TypeId) -> Self {
        self.preferred_entity = Some(entity);
        self
    }

    /// Returns the entity to choose if several entities capture the table that a statement writes.
    pub(crate) fn preferred_entity(&self) -> Option<TypeId> {
        self.preferred_entity
    }

    /// Returns the number of captured writes that enclose the code which uses this connection.
    pub(crate) fn depth(&self) -> u8 {
        self.depth
    }

    /// Returns true if this may be a `DEFERRED` SQLite transaction that has not written yet. If
    /// such a transaction reads first, its later write can fail with `SQLITE_BUSY`.
    pub(crate) fn may_be_deferred(&self) -> bool {
        self.may_be_deferred && self.backend() == DbBackend::Sqlite
    }

    /// Records that the transaction has taken SQLite's write lock.
    pub(crate) fn with_write_lock(self) -> Self {
        Self {
            may_be_deferred: false,
            ..self
        }
    }

    pub(crate) fn kind(&self) -> Kind<'a> {
        self.kind
    }

    pub(crate) fn backend(&self) -> DbBackend {
        self.inner.backend()
    }

    /// Returns the PostgreSQL version as a number, such as 180004 for 18.4.
    ///
    /// Returns [`UNKNOWN_VERSION`] for other databases, and if the version cannot be determined.
    /// The version is never known in a transaction other than a [`crate::Transaction`].
    pub(crate) async fn server_version(&self) -> u32 {
        match self.kind {
            Kind::Pool(pool) => postgres_version(pool).await,
            Kind::CapturingTransaction(session) => session.pool().server_version,
            Kind::Transaction(_) | Kind::Unknown(_) => UNKNOWN_VERSION,
        }
    }

    /// Returns true if `INSERT`, `UPDATE` and `DELETE` can have a `RETURNING` clause.
    ///
    /// This is always false on the MySQL backend, even with SeaORM's `mariadb-use-returning`
    /// feature, because sea-query renders no `RETURNING` there.
    pub(crate) fn can_use_returning(&self) -> bool {
        self.backend() != DbBackend::MySql && self.inner.has_returning()
    }

    /// Runs a statement, and passes each of its rows to `consume`. All rows are buffered first,
    /// unless the connection [can stream](Self::can_stream).
    pub(crate) async fn for_each_row(
        &self,
        statement: Statement,
        consume: &mut (dyn FnMut(QueryResult) -> Result<(), DbErr> + Send),
    ) -> Result<(), DbErr> {
        #[cfg(feature = "stream")]
        if let Some(transaction) = self.streaming_transaction()
            // A stream would bypass the session's check of such a statement.
            && super::LastResultUse::of(&statement.sql, self.backend()) == Default::default()
        {
            use futures_util::StreamExt;

            // A stream would bypass the session's deferred savepoint too.
            if matches!(self.kind, Kind::CapturingTransaction(session)
                if session.deferred_savepoint.lock().is_some())
            {
                self.execute_unprepared("SELECT 1").await?;
            }
            // SQLite's worker thread waits while its buffer is full. Taking one row at a time
            // would wake it for each row.
            const MAX_BATCH_ROWS: usize = 64;
            let rows = sea_orm::StreamTrait::stream_raw(transaction, statement).await?;
            let mut batches = rows.ready_chunks(MAX_BATCH_ROWS);
            let mut result = Ok(());
            // The statement runs to completion even if `consume` fails.
            while let Some(batch) = batches.next().await {
                for row in batch {
                    let row = row?;
                    result = result.and_then(|()| consume(row));
                }
            }
            return result;
        }
        let rows = self.query_all_raw(statement).await?;
        rows.into_iter().try_for_each(consume)
    }

    /// Returns true if [`for_each_row`](Self::for_each_row) holds only a few rows in memory, unless
    /// its statement reads the session's last id or row count.
    pub(crate) fn can_stream(&self) -> bool {
        cfg!(feature = "stream") && self.streaming_transaction().is_some()
    }

    /// Returns the SeaORM transaction behind this connection, or `None` for a pool or a custom
    /// connection type. Returns `None` on MySQL too, where a stream would bypass the session's
    /// handling of cancellations and deadlocks.
    fn streaming_transaction(&self) -> Option<&'a DatabaseTransaction> {
        match self.kind {
            _ if self.backend() == DbBackend::MySql => None,
            Kind::Transaction(plain) => plain.sea_orm,
            Kind::CapturingTransaction(session) => Some(session.inner()),
            Kind::Pool(_) | Kind::Unknown(_) => None,
        }
    }

    /// Returns true for SeaORM's mock connection, on which capture is disabled.
    pub(crate) fn is_mock(&self) -> bool {
        match self.kind {
            Kind::Pool(pool) => pool.is_mock_connection(),
            Kind::CapturingTransaction(session) => session.pool().is_mock,
            _ => self.inner.is_mock_database(),
        }
    }
}

/// The connection that the library passes to outside code, such as an entity's `extend` function.
///
/// If that code passes the connection back to the library, [`Conn::new`] recovers the wrapped
/// [`Conn`], including its nesting depth and any lock that it holds. The `ConnectionTrait` impl of
/// this type is in `capture/entry/any_statement/`.
pub(crate) struct CallbackConn<'a>(Conn<'a>);

impl<'a> CallbackConn<'a> {
    pub(crate) fn new(conn: Conn<'a>) -> Self {
        Self(conn)
    }

    pub(crate) fn conn(&self) -> Conn<'a> {
        self.0
    }

    /// Returns `connection` as a `CallbackConn` if that is its type.
    ///
    /// `Any` cannot be used because `C` is not `'static`. [`typeid::of`] ignores lifetimes.
    #[expect(unsafe_code, reason = "see the safety comment")]
    fn downcast<C: ConnectionTrait>(connection: &'a C) -> Option<&'a Self> {
        if typeid::of::<C>() != typeid::of::<CallbackConn<'_>>() {
            return None;
        }
        // SAFETY: `C` is `CallbackConn<'x>` for some `'x` that outlives the borrow. It holds a
        // `Conn<'x>`, whose `&'x` references and `Kind<'x>` are covariant in `'x`, so it may be
        // viewed with the shorter lifetime of the borrow.
        Some(unsafe { &*std::ptr::from_ref(connection).cast::<Self>() })
    }
}

/// A typed or raw statement, in a form that can be passed to a [`DynConnection`].
enum Sql<'s> {
    Typed(DataStatement<'s>),
    Raw(Statement),
}

impl<'s> Sql<'s> {
    /// Keeps a [`DataStatement`] typed, unless a side connection may run it. Renders any other
    /// statement to SQL.
    fn new<S: StatementBuilder>(statement: &'s S, conn: &Conn<'_>) -> Self {
        downcast_statement(statement)
            .filter(|_| conn.side_reads.is_none())
            .map_or_else(|| Self::Raw(conn.backend().build(statement)), Self::Typed)
    }
}

/// Calls the connection's method `$typed` for a typed [`Sql`], and its method `$raw` for a raw one.
macro_rules! dispatch {
    ($connection:expr, $typed:ident, $raw:ident, $sql:expr) => {
        match $sql {
            Sql::Typed(DataStatement::Insert(statement)) => $connection.$typed(statement),
            Sql::Typed(DataStatement::Update(statement)) => $connection.$typed(statement),
            Sql::Typed(DataStatement::Delete(statement)) => $connection.$typed(statement),
            Sql::Typed(DataStatement::Select(statement)) => $connection.$typed(statement),
            Sql::Typed(DataStatement::With(statement)) => $connection.$typed(statement),
            Sql::Raw(statement) => $connection.$raw(statement),
        }
    };
}

/// Returns the error for a connection type that was not registered.
pub(crate) fn unknown_connection(type_name: &str) -> Error {
    Error::unsupported(
        format!("the connection type `{type_name}`"),
        "the library must know whether it is a pool or a transaction to keep a captured write atomic; \
         derive `hare_seaorm::connection::ConnectionWrapper` on it, and call \
         `hare_seaorm::connection::register_wrapper` at startup",
    )
}

/// An object-safe version of [`ConnectionTrait`].
///
/// Every connection implements both traits, so the method names differ to keep calls unambiguous.
trait DynConnection: Sync {
    fn backend(&self) -> DbBackend;
    fn has_returning(&self) -> bool;
    fn is_mock_database(&self) -> bool;
    fn run<'s>(&'s self, sql: Sql<'s>) -> BoxFuture<'s, Result<ExecResult, DbErr>>;
    fn run_unprepared<'s>(&'s self, sql: &'s str) -> BoxFuture<'s, Result<ExecResult, DbErr>>;
    fn fetch_one<'s>(&'s self, sql: Sql<'s>) -> BoxFuture<'s, Result<Option<QueryResult>, DbErr>>;
    fn fetch_all<'s>(&'s self, sql: Sql<'s>) -> BoxFuture<'s, Result<Vec<QueryResult>, DbErr>>;
}

impl<C: ConnectionTrait> DynConnection for C {
    fn backend(&self) -> DbBackend {
        self.get_database_backend()
    }
    fn has_returning(&self) -> bool {
        self.support_returning()
    }
    fn is_mock_database(&self) -> bool {
        self.is_mock_connection()
    }
    fn run<'s>(&'s self, sql: Sql<'s>) -> BoxFuture<'s, Result<ExecResult, DbErr>> {
        dispatch!(self, execute, execute_raw, sql)
    }
    fn run_unprepared<'s>(&'s self, sql: &'s str) -> BoxFuture<'s, Result<ExecResult, DbErr>> {
        self.execute_unprepared(sql)
    }
    fn fetch_one<'s>(&'s self, sql: Sql<'s>) -> BoxFuture<'s, Result<Option<QueryResult>, DbErr>> {
        dispatch!(self, query_one, query_one_raw, sql)
    }
    fn fetch_all<'s>(&'s self, sql: Sql<'s>) -> BoxFuture<'s, Result<Vec<QueryResult>, DbErr>> {
        dispatch!(self, query_all, query_all_raw, sql)
    }
}

impl Conn<'_> {
    fn first_row<'s>(&'s self, sql: Sql<'s>) -> BoxFuture<'s, Result<Option<QueryResult>, DbErr>> {
        match self.side_reads {
            Some(_) => Box::pin(self.all_rows(sql).map_ok(|rows| rows.into_iter().next())),
            None => self.inner.fetch_one(sql),
        }
    }

    fn all_rows<'s>(&'s self, sql: Sql<'s>) -> BoxFuture<'s, Result<Vec<QueryResult>, DbErr>> {
        match (self.side_reads, sql) {
            (Some(_), Sql::Raw(query)) => self.query_outside_snapshot(query),
            (_, sql) => self.inner.fetch_all(sql),
        }
    }
}

impl ConnectionTrait for Conn<'_> {
    fn get_database_backend(&self) -> DbBackend {
        self.backend()
    }
    fn support_returning(&self) -> bool {
        self.can_use_returning()
    }
    fn is_mock_connection(&self) -> bool {
        self.is_mock()
    }
    forward_async! {
        fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
            self.forget_last_id_unless_kept_by(&statement.sql);
            self.inner.run(Sql::Raw(statement))
        }
        fn execute_unprepared<'s>(&self, sql: &'s str) -> Result<ExecResult, DbErr> {
            self.forget_last_id_unless_kept_by(sql);
            self.inner.run_unprepared(sql)
        }
        fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
            self.first_row(Sql::Raw(statement))
        }
        fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
            self.all_rows(Sql::Raw(statement))
        }
        fn execute<'s, S: StatementBuilder>(&self, statement: &'s S) -> Result<ExecResult, DbErr> {
            self.forget_last_id();
            self.inner.run(Sql::new(statement, self))
        }
        fn query_one<'s, S: StatementBuilder>(&self, statement: &'s S)
            -> Result<Option<QueryResult>, DbErr>
        {
            self.first_row(Sql::new(statement, self))
        }
        fn query_all<'s, S: StatementBuilder>(&self, statement: &'s S)
            -> Result<Vec<QueryResult>, DbErr>
        {
            self.all_rows(Sql::new(statement, self))
        }
    }
}
