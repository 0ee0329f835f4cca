//! [`OutboxTable`], which creates, alters and drops the built-in and custom outbox tables.

mod autovacuum;
mod header_index;
mod layout;
mod parent_index;
mod schedule;
mod subscriptions;
mod upgrade;
mod validation;

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use self::layout::IDEMPOTENCY_KEY;
use crate::ddl::{Goal, TableDdl, run_on_postgres};
use crate::dialect::Dialect;

/// Creates and alters the table of a custom outbox in your own migrations.
///
/// `OutboxTable` defines the standard columns and indexes. Add each extra column of your
/// `#[outbox_event]` struct with [`column`](Self::column). The columns are not read from the
/// struct, so a released migration does not change when the struct does. To add a column later,
/// write an ordinary `ALTER TABLE` migration.
///
/// Every step is idempotent, so an interrupted migration can be rerun. A step skips any table,
/// column or index that has already been created or dropped. On PostgreSQL, it rebuilds an
/// `INVALID` index. These checks have limits:
///
/// - They compare names, not column types, collations or index predicates.
/// - They look only in the table's [`schema`](Self::schema), and ignore the rest of PostgreSQL's
///   `search_path`.
/// - A step that drops something succeeds if the table does not exist. On MariaDB and MySQL, it
///   also succeeds if the user has no privileges at all on the table.
/// - They take no lock, so run a `Migrator` from one process at a time.
///
/// # Examples
///
/// ```
/// use hare_seaorm_migration::OutboxTable;
/// use sea_orm_migration::prelude::*;
///
/// #[derive(DeriveMigrationName)]
/// struct CreateBillingOutbox;
///
/// fn billing_outbox() -> OutboxTable {
///     OutboxTable::new("billing_outbox")
///         .column(ColumnDef::new("tenant_id").integer().not_null())
///         .column(ColumnDef::new("answer").text())
///         .conflict(["tenant_id", "idempotency_key"])
/// }
///
/// #[async_trait::async_trait]
/// impl MigrationTrait for CreateBillingOutbox {
///     async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
///         billing_outbox().create(manager).await
///     }
///
///     async fn down(&self, manager: &SchemaManager) -> Result<(), DbErr> {
///         billing_outbox().drop(manager).await
///     }
///
///     /// Creates the table and its indexes atomically, including on SQLite.
///     fn use_transaction(&self) -> Option<bool> {
///         Some(true)
///     }
/// }
///
/// # struct Migrator;
/// # impl MigratorTrait for Migrator {
/// #     fn migrations() -> Vec<Box<dyn MigrationTrait>> {
/// #         vec![Box::new(CreateBillingOutbox)]
/// #     }
/// # }
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), DbErr> {
/// # let db = sea_orm_migration::sea_orm::Database::connect("sqlite::memory:").await?;
/// # Migrator::up(&db, None).await?;
/// # let manager = SchemaManager::new(&db);
/// assert!(manager.has_column("billing_outbox", "payload").await?);
/// assert!(manager.has_column("billing_outbox", "tenant_id").await?);
/// assert!(manager.has_index("billing_outbox", "billing_outbox_idempotency_key").await?);
/// # Migrator::down(&db, None).await?;
/// # assert!(!manager.has_table("billing_outbox").await?);
/// # Ok(())
/// # }
/// ```
#[doc(alias = "custom outbox", alias = "DDL")]
#[derive(Debug, Clone)]
#[must_use]
pub struct OutboxTable {
    schema: Option<String>,
    name: String,
    /// The extra columns, without the standard ones.
    columns: Vec<ColumnDef>,
    /// The columns of the unique index on idempotency keys. Empty if there is no such index.
    conflict: Vec<String>,
}

impl OutboxTable {
    /// Describes an outbox table with this name, which can be at most 63 bytes long.
    ///
    /// Index names start with the table name, as in `billing_outbox_topic`. If an index name would
    /// exceed 63 bytes, the end of the table name is replaced with a hash.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            schema: None,
            name: name.into(),
            columns: Vec::new(),
            conflict: vec![IDEMPOTENCY_KEY.to_owned()],
        }
    }

    /// Sets the table's schema, which must already exist.
    ///
    /// The default is the connection's current schema. On MariaDB and MySQL, a schema is a
    /// database. SQLite has no schemas, so [`create`](Self::create) rejects this option there.
    pub fn schema(mut self, schema: impl Into<String>) -> Self {
        self.schema = Some(schema.into());
        self
    }

    /// Adds an extra column after the standard outbox columns.
    ///
    /// If the outbox receives captured changes, the column must be nullable or have a default,
    /// unless `outbox_columns` or an `extend` function sets it.
    pub fn column(mut self, column: impl IntoColumnDef) -> Self {
        self.columns.push(column.into_column_def());
        self
    }

    /// Sets the columns of the unique index on idempotency keys.
    ///
    /// The list must match `conflict(...)` in `#[outbox_event]`. The default is `idempotency_key`
    /// only. Any other columns must be extra columns that are declared `NOT NULL`. With an empty
    /// list, the table has no such index.
    ///
    /// On MariaDB and MySQL, `string` and `char` columns in the list get a binary collation, so
    /// they are compared byte for byte like the key itself. A column of a custom type keeps that
    /// type's collation.
    #[doc(alias = "unique", alias = "dedupe")]
    pub fn conflict<'a>(mut self, columns: impl IntoIterator<Item = &'a str>) -> Self {
        self.conflict = columns.into_iter().map(str::to_owned).collect();
        self
    }

    /// Creates the table and its indexes, and then runs [`upgrade`](Self::upgrade), which adds the
    /// side tables.
    ///
    /// If the table already exists, the startup check verifies its types and collations. A missing
    /// default is an error here, with two exceptions:
    ///
    /// - Except on SQLite, a table with an enabled `BEFORE INSERT` trigger needs no defaults.
    /// - MariaDB and MySQL can hide triggers from a user without the `TRIGGER` privilege, so a
    ///   table that has a row is accepted there.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::Migration`], before it changes anything, if:
    ///
    /// - the table or schema name is empty or longer than 63 bytes;
    /// - a schema is set on SQLite;
    /// - an extra column has the name of a standard column, is defined twice, or is a primary key
    ///   or auto-increment column;
    /// - [`conflict`](Self::conflict) lists an unknown, nullable or duplicate column, or is not
    ///   empty and omits `idempotency_key`.
    ///
    /// An existing table that lacks a column is a [`DbErr::Migration`] too. So is an existing index
    /// with the same name but a different definition, and an existing table that lacks the default
    /// of a standard column. Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// In a transaction on PostgreSQL or SQLite, the changes commit or roll back with that
    /// transaction. Outside a transaction, completed statements stay in effect. MariaDB and MySQL
    /// always commit DDL immediately. It is safe to call this method again.
    pub async fn create(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.require_nothing_hidden(manager).await?;
        self.create_layout(manager).await?;
        self.upgrade_existing(manager).await
    }

    /// Creates only the table and its indexes. Released migrations call it, so it never changes.
    pub(crate) async fn create_layout(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.validate_for_create(manager.get_database_backend())?;
        let dialect = Dialect::detect(manager).await?;
        let indexes = self.indexes(&dialect);
        // The application may set its extra columns in every event.
        let extra: Vec<_> = self
            .columns
            .iter()
            .map(ColumnDef::get_column_name)
            .collect();
        self.ddl(manager)
            .create_with_unchecked(self.table_definition(&dialect), indexes, &extra)
            .await
    }

    /// Sets the table's `fillfactor` to 50 on PostgreSQL, and does nothing on other databases.
    ///
    /// Half of each new page then stays free for the relay's updates, which makes the updates about
    /// twice as fast. The table does not grow as a result: an update writes a new row version in
    /// any case, and without the free space that version would go to another page.
    ///
    /// This method is safe to run on a live table. It neither blocks writers nor waits for them.
    /// [`create`](Self::create) and [`upgrade`](Self::upgrade) call it, unless the table has a
    /// `fillfactor`.
    ///
    /// # Errors
    ///
    /// Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    #[doc(alias = "HOT update")]
    pub async fn set_fillfactor(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        // Free space allows HOT updates: if the new row version fits in the same page and no
        // indexed column changes, the update writes no index entries.
        // <https://www.postgresql.org/docs/current/sql-createtable.html#RELOPTION-FILLFACTOR>
        // <https://www.postgresql.org/docs/current/storage-hot.html>
        self.alter_storage_parameter(manager, "SET (fillfactor = 50)")
            .await
    }

    /// Resets the table's `fillfactor` to the default, which reverts
    /// [`set_fillfactor`](Self::set_fillfactor).
    ///
    /// # Errors
    ///
    /// Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    pub async fn reset_fillfactor(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let is_postgres = manager.get_database_backend() == DbBackend::Postgres;
        // Succeed if the table has already been dropped, so that a `down` migration can be rerun.
        if is_postgres && self.ddl(manager).is_reached(Goal::NoTable).await? {
            return Ok(());
        }
        self.alter_storage_parameter(manager, "RESET (fillfactor)")
            .await
    }

    /// Creates the index that finds delivered events by their ordering key.
    ///
    /// A relay with `previous_events` needs it. On PostgreSQL and SQLite, it also saves a table
    /// scan when you read or erase a row's history in the outbox, or replay one ordering key.
    ///
    /// The index makes every write more expensive. On PostgreSQL, it can nearly quadruple the WAL
    /// of events whose keys are random, such as UUIDs. Building it scans the whole table, and
    /// blocks writes on PostgreSQL and SQLite.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::Migration`] if an index of the same name exists with a different
    /// definition. Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    #[doc(alias = "create_previous_index", alias = "gap detection")]
    pub async fn index_previous(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let index = self.index("previous", &["ordering_key", "topic", "sequence"]);
        self.ddl(manager).create_index(index).await
    }

    /// Drops the index that [`index_previous`](Self::index_previous) creates.
    ///
    /// On PostgreSQL, `capture::check` and `hare-outbox check` add a note if the index exceeds 1 MB
    /// and the server has counted no scan of it in about 20,000 writes. Scans on standbys are not
    /// counted.
    ///
    /// On PostgreSQL, run the migration outside a transaction (return `Some(false)` from
    /// `use_transaction`). The index is then dropped with `CONCURRENTLY`, which waits for open
    /// transactions but does not block reads or writes.
    ///
    /// # Errors
    ///
    /// Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    pub async fn drop_previous_index(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.drop_index(manager, "previous").await
    }

    /// Drops the topic index, which makes writes and deliveries faster.
    ///
    /// Only replays of individual topics and `hare-outbox tail --topic` use this index. Without the
    /// index, they also scan the events of other topics.
    ///
    /// On PostgreSQL, run the migration outside a transaction (return `Some(false)` from
    /// `use_transaction`). The index is then dropped with `CONCURRENTLY`, which waits for open
    /// transactions but does not block reads or writes.
    ///
    /// # Errors
    ///
    /// Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    pub async fn drop_topic_index(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.drop_index(manager, "topic").await
    }

    /// Recreates the index that [`drop_topic_index`](Self::drop_topic_index) drops.
    ///
    /// Building the index scans the whole table, and blocks writes on PostgreSQL and SQLite.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::Migration`] if an index of the same name exists with a different
    /// definition. Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    #[doc(alias = "create_topic_index")]
    pub async fn index_topic(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.ddl(manager).create_index(self.topic_index()).await
    }

    /// Drops the index `{table}_{suffix}`, if possible without blocking writers.
    pub(crate) async fn drop_index(
        &self,
        manager: &SchemaManager<'_>,
        suffix: &str,
    ) -> Result<(), DbErr> {
        // PostgreSQL rejects `CONCURRENTLY` inside a transaction, and for a partitioned table.
        // An interrupted concurrent drop can leave an `INVALID` index. That is safe, because
        // queries ignore the index and rerunning the migration drops it
        // (<https://www.postgresql.org/docs/current/sql-dropindex.html>).
        let ddl = self.ddl(manager);
        let concurrently =
            !manager.get_connection().is_transaction() && ddl.is_postgres_table("true").await?;
        ddl.drop_index(&self.index_name(suffix), concurrently).await
    }

    fn ddl<'a>(&'a self, manager: &'a SchemaManager<'_>) -> TableDdl<'a> {
        TableDdl::new(manager, self.schema.as_deref(), &self.name)
    }

    /// Runs `ALTER TABLE ... {action}` to set or reset a storage parameter on PostgreSQL. Does
    /// nothing on other databases.
    async fn alter_storage_parameter(
        &self,
        manager: &SchemaManager<'_>,
        action: &str,
    ) -> Result<(), DbErr> {
        let sql = format!("ALTER TABLE {} {action}", self.ddl(manager).quoted_name());
        run_on_postgres(manager, &sql).await
    }

    /// Drops the table, including all of its events.
    ///
    /// The side tables stay, because other outboxes may share them. To empty a schema, also call
    /// [`drop_subscription_tables`](Self::drop_subscription_tables) and
    /// [`drop_schedule_table`](Self::drop_schedule_table).
    ///
    /// Capture triggers that write to the table stay in place, and make raw SQL on their tables
    /// fail. Remove them with `hare_seaorm::capture::triggers::remove`.
    ///
    /// # Errors
    ///
    /// Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    pub async fn drop(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.ddl(manager).drop().await
    }

    /// Adds the `idempotency_key` column and its unique index to an outbox table that lacks them.
    ///
    /// The index covers the [`conflict`](Self::conflict) columns. Existing events get no key and
    /// are otherwise unchanged. Building the index scans the whole table, and blocks writes on
    /// PostgreSQL and SQLite.
    ///
    /// The other `conflict` columns must already exist. This method does not alter them or check
    /// that they are `NOT NULL`.
    ///
    /// On MariaDB and MySQL, those columns also keep their collation. If the collation ignores case
    /// or trailing spaces, tenants such as `acme` and `Acme` share their idempotency keys, and one
    /// tenant's event can be discarded as a duplicate of the other's. Before you call this method,
    /// change such a column to `utf8mb4_nopad_bin` on MariaDB or `utf8mb4_0900_bin` on MySQL.
    ///
    /// # Examples
    ///
    /// ```
    /// # use hare_seaorm_migration::OutboxTable;
    /// # use sea_orm_migration::prelude::*;
    /// # async fn up(manager: &SchemaManager<'_>) -> Result<(), DbErr> {
    /// OutboxTable::new("billing_outbox").add_idempotency_key(manager).await
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::Migration`], before it changes anything, if:
    ///
    /// - the table or schema name is empty or longer than 63 bytes;
    /// - a schema is set on SQLite;
    /// - `conflict` omits `idempotency_key`.
    ///
    /// An existing index with the same name but a different definition is a [`DbErr::Migration`]
    /// too. Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// The same as for [`create`](Self::create).
    pub async fn add_idempotency_key(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        self.validate_for_add_idempotency_key(manager.get_database_backend())?;
        let dialect = Dialect::detect(manager).await?;
        let ddl = self.ddl(manager);
        let add_column = ddl.sql(
            Table::alter()
                .table(ddl.table_ref())
                .add_column(dialect.key_column(IDEMPOTENCY_KEY)),
        );
        let index = self.idempotency_index();
        if dialect.backend == DbBackend::MySql {
            // MySQL commits DDL implicitly, so only a single statement is atomic. sea-query cannot
            // add an index in an `ALTER TABLE`, so that clause is appended by hand.
            let sql = format!(
                "{add_column}, ADD UNIQUE INDEX {} ({})",
                ddl.quoted(&self.index_name(IDEMPOTENCY_KEY)),
                ddl.quoted_list(&self.conflict)
            );
            return ddl.ensure(Goal::Index(&index), &sql).await.map(drop);
        }
        ddl.ensure(Goal::Column(IDEMPOTENCY_KEY), &add_column)
            .await?;
        ddl.create_index(index).await
    }

    /// Drops the `idempotency_key` column and its unique index.
    ///
    /// This reverts [`add_idempotency_key`](Self::add_idempotency_key). All stored keys are lost.
    ///
    /// # Errors
    ///
    /// Returns the database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// The same as for [`create`](Self::create).
    pub async fn drop_idempotency_key(&self, manager: &SchemaManager<'_>) -> Result<(), DbErr> {
        let index = self.index_name(IDEMPOTENCY_KEY);
        let ddl = self.ddl(manager);
        let mut sql = ddl.sql(
            Table::alter()
                .table(ddl.table_ref())
                .drop_column(IDEMPOTENCY_KEY),
        );
        match manager.get_database_backend() {
            // Drop the index in the same statement. If only the column were dropped, MySQL would
            // shrink a unique index on `(tenant_id, idempotency_key)` to `(tenant_id)`, which would
            // allow only one event per tenant.
            DbBackend::MySql => sql = format!("{sql}, DROP INDEX {}", ddl.quoted(&index)),
            // Drop the index first, because SQLite cannot drop an indexed column.
            DbBackend::Sqlite => ddl.drop_index(&index, false).await?,
            // PostgreSQL drops the index together with the column.
            _ => {}
        }
        ddl.ensure(Goal::NoColumn(IDEMPOTENCY_KEY), &sql)
            .await
            .map(drop)
    }
}
