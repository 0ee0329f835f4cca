//! Runs one connection pool and one relay per tenant, within a fixed budget.
//!
//! Each tenant has its own SQLite file or PostgreSQL schema, and therefore its own outbox.
//!
//! Invariant: the tenants together never reserve more connections or relay memory than the
//! [`Budget`]. A tenant's share becomes free only after its pool has closed. Tested in
//! `tests/runs.rs`.

use std::collections::HashMap;
use std::path::PathBuf;

use hare_seaorm::{Connection, OutboxDelivery, OutboxRelay, RelayHandle, outbox};
use sea_orm::sqlx::sqlite::SqliteJournalMode;
use sea_orm::{ConnectOptions, ConnectionTrait, Database, DatabaseConnection, DbErr};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use tokio::task::JoinSet;

/// PostgreSQL truncates a schema name after 63 bytes, and the prefix `tenant_` takes 7 of them.
const MAX_NAME_LENGTH: usize = 56;

/// Where the tenants' data is stored.
#[derive(Clone)]
pub enum Storage {
    /// One SQLite file per tenant, in this directory.
    SqliteFiles(PathBuf),
    /// One schema per tenant, in the PostgreSQL database at this URL.
    PostgresSchemas(String),
}

impl std::fmt::Debug for Storage {
    /// Omits the URL, which may contain a password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::SqliteFiles(directory) => f.debug_tuple("SqliteFiles").field(directory).finish(),
            Self::PostgresSchemas(_) => f.write_str("PostgresSchemas(..)"),
        }
    }
}

impl Storage {
    /// Returns the number of connections that a relay may open outside its pool.
    ///
    /// If the pool is exhausted, a relay renews its leases on a spare connection, except on SQLite.
    /// A `ListenNotifyWakeup` would need one more.
    fn spare_connections(&self) -> u32 {
        match self {
            Self::SqliteFiles(_) => 0,
            Self::PostgresSchemas(_) => 1,
        }
    }

    /// Opens a tenant's pool, and creates its file or schema if necessary.
    async fn connect(&self, name: &str, pool_size: u32) -> Result<DatabaseConnection, DbErr> {
        match self {
            Self::SqliteFiles(directory) => {
                let file = directory.join(format!("{name}.db"));
                let mut options = ConnectOptions::new(format!("sqlite:{}", file.display()));
                options
                    .max_connections(pool_size)
                    .map_sqlx_sqlite_opts(|sqlite| {
                        sqlite
                            .create_if_missing(true)
                            .journal_mode(SqliteJournalMode::Wal)
                    });
                Database::connect(options).await
            }
            Self::PostgresSchemas(url) => {
                let schema = format!("tenant_{name}");
                let mut options = ConnectOptions::new(url);
                options
                    .max_connections(pool_size)
                    .set_schema_search_path(&schema)
                    .set_application_name(&schema);
                let db = Database::connect(options).await?;
                // `check_name` has ruled out every character that would need quoting.
                db.execute_unprepared(&format!("CREATE SCHEMA IF NOT EXISTS {schema}"))
                    .await?;
                Ok(db)
            }
        }
    }
}

/// The resources that all tenants of this process share.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// The maximum number of database connections, including the relays' spare connections.
    pub connections: u32,
    /// The sum of all relays' `memory_budget`.
    pub memory_bytes: usize,
}

/// The part of the [`Budget`] that one tenant has reserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Share {
    /// The size of the tenant's pool, plus its relay's spare connection.
    pub connections: u32,
    /// The `memory_budget` of the tenant's relay, in proportion to `connections`.
    pub memory_bytes: usize,
}

/// The reason why a tenant could not be added or removed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TenantError {
    /// The name cannot be used for a file or a schema.
    #[error("invalid tenant name `{0}`: use 1 to 56 of the characters a-z, 0-9 and _")]
    InvalidName(String),
    /// The pool size is zero.
    #[error("cannot add tenant `{0}` with a pool size of 0: use at least 1")]
    EmptyPool(String),
    /// A tenant with this name is running.
    #[error("tenant `{0}` is already running: remove it first, or choose another name")]
    AlreadyRunning(String),
    /// No tenant with this name is running.
    #[error("tenant `{0}` is not running: check the name, or add the tenant first")]
    NotRunning(String),
    /// The tenant needs more connections than are free.
    #[error(
        "cannot add tenant `{name}`: it needs {needed} connections, but the budget has {free} \
         left; remove a tenant, use a smaller pool or raise the budget"
    )]
    OverBudget {
        /// The tenant's name.
        name: String,
        /// The size of its pool, plus its relay's spare connection.
        needed: u32,
        /// The number of connections that no tenant has reserved.
        free: u32,
    },
    /// Connecting to, migrating or closing the tenant's database failed.
    #[error("failed to open or close the tenant's database")]
    Database(#[from] DbErr),
    /// The relay's options or its delivery are invalid, or its startup check failed.
    #[error("failed to start the tenant's relay")]
    Relay(#[from] hare_seaorm::Error),
}

/// Creates a tenant's tables. Append your application's migrations.
struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

#[derive(Debug)]
struct Tenant {
    db: Connection,
    relay: RelayHandle,
    share: Share,
}

impl Tenant {
    async fn stop(&self) -> Result<(), DbErr> {
        // Stop the relay first, because it needs the pool to record its last deliveries.
        self.relay.stop().await;
        self.db.close_by_ref().await
    }
}

/// The running tenants of this process.
///
/// In a server, keep this behind a `tokio::sync::Mutex` and give request handlers the pools that
/// [`add`](Self::add) returns. Call [`shutdown`](Self::shutdown) before the process exits.
#[derive(Debug)]
pub struct Tenants {
    storage: Storage,
    budget: Budget,
    running: HashMap<String, Tenant>,
}

impl Tenants {
    /// Creates an empty set of tenants.
    pub fn new(storage: Storage, budget: Budget) -> Self {
        Self {
            storage,
            budget,
            running: HashMap::new(),
        }
    }

    /// Returns the number of connections that no tenant has reserved.
    pub fn free_connections(&self) -> u32 {
        let reserved = self.running.values().map(|tenant| tenant.share.connections);
        self.budget.connections - reserved.sum::<u32>()
    }

    /// Returns a tenant's part of the budget, or `None` if the tenant is not running.
    pub fn share(&self, name: &str) -> Option<Share> {
        self.running.get(name).map(|tenant| tenant.share)
    }

    /// Migrates a tenant's database, starts its relay and returns its pool.
    ///
    /// The application and the relay share the pool. If the tenant existed before, the relay
    /// resumes with its pending events.
    ///
    /// # Errors
    ///
    /// Fails if the name or the pool size is invalid, if the tenant is running or does not fit the
    /// budget, or if the database or the relay fails to start. A failed call reserves nothing.
    pub async fn add(
        &mut self,
        name: &str,
        pool_size: u32,
        delivery: impl OutboxDelivery<outbox::Model>,
    ) -> Result<Connection, TenantError> {
        check_name(name)?;
        if self.running.contains_key(name) {
            return Err(TenantError::AlreadyRunning(name.to_owned()));
        }
        let share = self.share_for(name, pool_size)?;
        let db = Connection::new(self.storage.connect(name, pool_size).await?);
        Migrator::up(db.plain(), None).await?;
        let relay = OutboxRelay::new(db.clone(), delivery)
            .memory_budget(share.memory_bytes)
            .start()
            .await?;
        let tenant = Tenant {
            db: db.clone(),
            relay,
            share,
        };
        self.running.insert(name.to_owned(), tenant);
        Ok(db)
    }

    /// Computes the share of a new tenant, and checks that it fits the budget.
    fn share_for(&self, name: &str, pool_size: u32) -> Result<Share, TenantError> {
        if pool_size == 0 {
            return Err(TenantError::EmptyPool(name.to_owned()));
        }
        let needed = pool_size.saturating_add(self.storage.spare_connections());
        let free = self.free_connections();
        if needed > free {
            return Err(TenantError::OverBudget {
                name: name.to_owned(),
                needed,
                free,
            });
        }
        // A running relay's `memory_budget` is fixed. Tying it to the connections keeps the sum
        // within the budget, whichever tenants are added later.
        let bytes_per_connection = self.budget.memory_bytes / self.budget.connections as usize;
        Ok(Share {
            connections: needed,
            memory_bytes: bytes_per_connection * needed as usize,
        })
    }

    /// Stops a tenant's relay gracefully, closes its pool and frees its part of the budget.
    ///
    /// Closing waits for the connections that are in use, and also affects every clone of the pool.
    /// The tenant's data and its pending events are kept.
    ///
    /// # Errors
    ///
    /// Fails if the tenant is not running, or if its pool cannot be closed.
    ///
    /// # Cancel safety
    ///
    /// If cancelled, the tenant keeps its part of the budget. Call the method again to free it.
    pub async fn remove(&mut self, name: &str) -> Result<(), TenantError> {
        let Some(tenant) = self.running.get(name) else {
            return Err(TenantError::NotRunning(name.to_owned()));
        };
        tenant.stop().await?;
        self.running.remove(name);
        Ok(())
    }

    /// Removes all tenants. They stop concurrently, so that their timeouts do not add up.
    ///
    /// # Errors
    ///
    /// Fails if a pool cannot be closed. All relays have stopped by then.
    pub async fn shutdown(self) -> Result<(), TenantError> {
        let mut stopping = JoinSet::new();
        for tenant in self.running.into_values() {
            stopping.spawn(async move { tenant.stop().await });
        }
        for result in stopping.join_all().await {
            result?;
        }
        Ok(())
    }
}

/// Checks that `name` is safe to use in a file name and as an unquoted SQL identifier.
fn check_name(name: &str) -> Result<(), TenantError> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    if (1..=MAX_NAME_LENGTH).contains(&name.len()) && name.bytes().all(is_allowed) {
        Ok(())
    } else {
        Err(TenantError::InvalidName(name.to_owned()))
    }
}
