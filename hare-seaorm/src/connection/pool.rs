//! [`Connection`], the pool that captures the ORM and sea-query writes that run on it.
//!
//! Its `ConnectionTrait` impl, which does the capturing, is in `capture/entry/any_statement/`.

use std::fmt::{Debug, Display};
use std::sync::Arc;

use sea_orm::{
    AccessMode, DatabaseConnection, DbBackend, DbErr, IsolationLevel, SchemaBuilder,
    TransactionError, TransactionOptions, TransactionTrait,
};

use super::schema_cache::SchemaCache;
use super::transaction::{Transaction, begin_with_options, commit_if_ok, impl_transaction_trait};

/// A wrapper around a SeaORM pool that captures every ORM or sea-query `INSERT`, `UPDATE` and
/// `DELETE` on a captured table.
///
/// Most methods of a captured entity are captured on any connection. A `Connection` also captures:
///
/// - code that is generic over entities, such as `E::update_many()` in an admin panel or a GraphQL
///   layer;
/// - `sea_orm::Insert::one`, `Update::many` and `Delete::many`;
/// - the `delete_by_...` methods that SeaORM generates for unique columns.
///
/// Each statement and its events commit together or not at all. Transactions started on a
/// `Connection` capture in the same way. Clones share the pool.
///
/// ```
/// # mod reservation {
/// #     use hare_seaorm::ChangeCapture;
/// #     use sea_orm::entity::prelude::*;
/// #     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// #     #[sea_orm(table_name = "reservation")]
/// #     #[hare(capture(app = "library"))]
/// #     pub struct Model {
/// #         #[sea_orm(primary_key)]
/// #         pub id: i32,
/// #         pub status: String,
/// #     }
/// #     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// #     pub enum Relation {}
/// # }
/// # use sea_orm_migration::{MigrationTrait, MigratorTrait};
/// # struct Migrator;
/// # impl MigratorTrait for Migrator {
/// #     fn migrations() -> Vec<Box<dyn MigrationTrait>> {
/// #         hare_seaorm_migration::recommended_migrations()
/// #     }
/// # }
/// use hare_seaorm::{Connection, outbox};
/// use sea_orm::{ConnectionTrait, Database, DbErr, EntityTrait, PaginatorTrait, Schema, Set};
///
/// /// Generic code that is unaware of change capture.
/// async fn truncate<E: EntityTrait>(db: &impl ConnectionTrait) -> Result<u64, DbErr> {
///     Ok(E::delete_many().exec(db).await?.rows_affected)
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let options = sea_orm::ConnectOptions::new("sqlite::memory:").max_connections(1).to_owned();
/// let db = Connection::new(Database::connect(options).await?);
/// # Migrator::up(db.plain(), None).await?;
/// # db.execute(&Schema::new(db.get_database_backend()).create_table_from_entity(reservation::Entity)).await?;
/// reservation::ActiveModel { status: Set("open".to_owned()), ..Default::default() }.insert(&db).await?;
/// truncate::<reservation::Entity>(&db).await?;
/// assert_eq!(outbox::Entity::find().count(&db).await?, 2);
/// # Ok(())
/// # }
/// ```
///
/// # Limitations
/// The following statements are rejected with [`Error::Unsupported`](crate::Error::Unsupported):
///
/// - raw SQL that may write captured rows, and any write to them through a view or partition,
///   unless they have [triggers](crate::capture::triggers) or the call is inside
///   [`without_capture`](crate::without_capture);
/// - a statement with a `WITH` clause that writes captured rows, even if the main statement is a
///   `SELECT`;
/// - a captured write with a `RETURNING` clause other than those that SeaORM generates;
/// - a captured write that is run as a stream;
/// - a write to a table that several entities capture, if the entity cannot be identified.
///
/// Captured writes on SeaORM's `RestrictedConnection` are rejected too. With the `rbac` feature,
/// use `Connection::restricted_for` instead.
#[doc(alias = "pool", alias = "CapturingConnection")]
#[derive(Debug, Clone)]
pub struct Connection {
    pool: DatabaseConnection,
    pub(super) schema_cache: Arc<SchemaCache>,
}

impl Connection {
    /// Wraps a pool in a capturing connection.
    pub fn new(pool: DatabaseConnection) -> Self {
        #[cfg(feature = "sqlx-mysql")]
        super::side::register(&pool);
        Self {
            pool,
            schema_cache: Arc::default(),
        }
    }

    /// Runs an async closure in a [`Transaction`]. Commits if the closure returns `Ok`, and rolls
    /// back if it returns `Err`.
    ///
    /// # Errors
    /// Returns [`TransactionError::Transaction`] with the closure's error. Returns
    /// [`TransactionError::Connection`] if the transaction fails to begin, to
    /// [commit](Transaction::commit) or to roll back.
    ///
    /// # Cancel safety
    /// If cancelled before the commit, the transaction is rolled back. The outcome is unknown if it
    /// is cancelled while `COMMIT` is in flight.
    pub async fn transaction_async<F, T, E>(&self, callback: F) -> Result<T, TransactionError<E>>
    where
        F: for<'c> AsyncFnOnce(&'c Transaction) -> Result<T, E> + Send,
        T: Send,
        E: Display + Debug + Send,
    {
        self.transaction_with_config_async(callback, None, None)
            .await
    }

    /// Like [`transaction_async`](Self::transaction_async), with an isolation level and an access
    /// mode.
    ///
    /// # Errors
    /// Returns the same errors as [`transaction_async`](Self::transaction_async).
    ///
    /// # Cancel safety
    /// Same as [`transaction_async`](Self::transaction_async).
    pub async fn transaction_with_config_async<F, T, E>(
        &self,
        callback: F,
        isolation_level: Option<IsolationLevel>,
        access_mode: Option<AccessMode>,
    ) -> Result<T, TransactionError<E>>
    where
        F: for<'c> AsyncFnOnce(&'c Transaction) -> Result<T, E> + Send,
        T: Send,
        E: Display + Debug + Send,
    {
        let transaction = self.begin_with_config(isolation_level, access_mode).await?;
        let outcome = callback(&transaction).await;
        commit_if_ok(transaction, outcome).await
    }

    /// Begins a transaction that shares this pool's schema cache.
    async fn start_transaction(&self, options: TransactionOptions) -> Result<Transaction, DbErr> {
        begin_with_options(&self.pool, options, Arc::clone(&self.schema_cache)).await
    }

    /// Returns the underlying SeaORM pool, for functions that require a [`DatabaseConnection`].
    ///
    /// On that pool, raw SQL, sea-query statements and some generic writes produce no events.
    #[doc(alias = "inner")]
    pub fn plain(&self) -> &DatabaseConnection {
        &self.pool
    }
}

/// Methods that delegate to [`DatabaseConnection`].
impl Connection {
    /// Returns the database backend.
    // `ConnectionTrait` and `StreamTrait` both have this method, which makes a call ambiguous.
    pub fn get_database_backend(&self) -> DbBackend {
        self.pool.get_database_backend()
    }

    /// Checks that the database is reachable.
    ///
    /// # Errors
    /// Returns SeaORM's error if no connection can be acquired or the ping fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub async fn ping(&self) -> Result<(), DbErr> {
        self.pool.ping().await
    }

    /// Closes the pool. This also closes it for all clones.
    ///
    /// # Errors
    /// Returns SeaORM's error if the pool cannot be closed.
    ///
    /// # Cancel safety
    /// If cancelled, the pool stays closed, but connections that are in use may still be open.
    pub async fn close(self) -> Result<(), DbErr> {
        self.pool.close().await
    }

    /// Closes the pool like [`close`](Self::close), without consuming `self`.
    ///
    /// # Errors
    /// Returns SeaORM's error if the pool cannot be closed.
    ///
    /// # Cancel safety
    /// Same as [`close`](Self::close).
    pub async fn close_by_ref(&self) -> Result<(), DbErr> {
        self.pool.close_by_ref().await
    }

    /// Sets a callback that is called after each statement.
    ///
    /// The callback applies to this connection and to clones that are made from it afterwards.
    pub fn set_metric_callback<F>(&mut self, callback: F)
    where
        F: Fn(&sea_orm::metric::Info<'_>) + Send + Sync + 'static,
    {
        self.pool.set_metric_callback(callback);
    }

    /// Returns SeaORM's schema builder for this database.
    pub fn get_schema_builder(&self) -> SchemaBuilder {
        self.pool.get_schema_builder()
    }
}

impl From<DatabaseConnection> for Connection {
    fn from(pool: DatabaseConnection) -> Self {
        Self::new(pool)
    }
}

impl_transaction_trait!(Transaction = Transaction, impl TransactionTrait for Connection);
