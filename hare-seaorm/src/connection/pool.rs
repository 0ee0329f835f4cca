//! Our own pool: what is written through it is captured, whoever built the statement. That is `capture/any_statement/connections.rs`.

use std::sync::Arc;

use sea_orm::{DatabaseConnection, DbErr, SchemaBuilder, TransactionOptions, TransactionTrait};

use super::schema_cache::SchemaCache;
use super::transaction::{Transaction, begin_with_options, impl_transaction_trait};

/// SeaORM's pool, capturing every typed INSERT, UPDATE and DELETE on a captured table that is run on it.
///
/// A captured entity's own methods are captured on any connection. This one also captures what does not go through them: code that is
/// generic over entities (`E::update_many()`, an admin panel, a GraphQL layer), `sea_orm::Insert::one`, `Update::many` and `Delete::many`,
/// the `delete_by_...` methods that SeaORM generates for unique columns. Each such statement and its events commit together or not at
/// all, and transactions begun on it capture in the same way.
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
/// #     fn migrations() -> Vec<Box<dyn MigrationTrait>> { hare_seaorm_migration::migrations() }
/// # }
/// use hare_seaorm::{Connection, outbox};
/// use sea_orm::{ConnectionTrait, Database, DbErr, EntityTrait, PaginatorTrait, Schema, Set};
///
/// /// Knows nothing of captures.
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
/// # What it does not capture
/// Raw SQL, and a SELECT whose `WITH` writes. What cannot be told row by row is refused with [`Error::Unsupported`](crate::Error): a
/// `WITH` that writes a captured table, a `RETURNING` that no method of SeaORM's makes, a stream of written rows, a statement on a table
/// that several entities are declared on.
///
/// Clones share the pool. SeaORM's `RestrictedConnection` lets through too little to be captured on; with the feature `rbac`,
/// `restricted_for` is the same for one of these.
#[derive(Debug, Clone)]
pub struct Connection {
    pool: DatabaseConnection,
    pub(super) schema_cache: Arc<SchemaCache>,
}

impl Connection {
    /// Wraps a pool. What is written through the returned connection is captured.
    pub fn new(pool: DatabaseConnection) -> Self {
        Self {
            pool,
            schema_cache: Arc::default(),
        }
    }

    async fn start_transaction(&self, options: TransactionOptions) -> Result<Transaction, DbErr> {
        begin_with_options(&self.pool, options, Arc::clone(&self.schema_cache)).await
    }

    /// SeaORM's own pool: for functions that take no other. There only the methods of captured entities are captured.
    pub fn plain(&self) -> &DatabaseConnection {
        &self.pool
    }
}

/// What SeaORM's own connection has beside writing and reading.
impl Connection {
    /// Whether the database answers.
    ///
    /// # Errors
    /// The database's.
    /// # Cancel safety
    /// Cancel safe.
    pub async fn ping(&self) -> Result<(), DbErr> {
        self.pool.ping().await
    }

    /// Closes the pool, for its clones too.
    ///
    /// # Errors
    /// The driver's.
    /// # Cancel safety
    /// Dropped, the pool is closed and connections in use are not waited for.
    pub async fn close(self) -> Result<(), DbErr> {
        self.pool.close().await
    }

    /// As [`close`](Self::close).
    ///
    /// # Errors
    /// The driver's.
    /// # Cancel safety
    /// As [`close`](Self::close).
    pub async fn close_by_ref(&self) -> Result<(), DbErr> {
        self.pool.close_by_ref().await
    }

    /// Has each statement told to `callback`, of this object and of clones that are made of it from now on.
    pub fn set_metric_callback<F>(&mut self, callback: F)
    where
        F: Fn(&sea_orm::metric::Info<'_>) + Send + Sync + 'static,
    {
        self.pool.set_metric_callback(callback);
    }

    /// SeaORM's schema builder for this database.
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
