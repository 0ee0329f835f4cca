//! `install`, which applies the migrations without a `Migrator`.
//!
//! Invariant: a migration is applied only if it is not recorded. Idempotence is not enough, because
//! an early migration recreates an index that a later one drops, and an older release does not know
//! the later one. Tested in `tests/it/install.rs`.

mod lock;
mod records;

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::{DatabaseConnection, DatabaseTransaction, DbBackend};

use self::lock::MigrationLock;
use crate::recommended_migrations;

/// Creates or upgrades the tables of [`recommended_migrations`], without a `Migrator`.
///
/// Call it whenever the program starts, before it writes or relays events. For a
/// `hare_seaorm::Connection`, pass `db.plain()`.
///
/// ```
/// # use sea_orm_migration::sea_orm::{Database, DbErr};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), DbErr> {
/// let db = Database::connect("sqlite::memory:").await?;
/// hare_seaorm_migration::install(&db).await?;
/// # Ok(())
/// # }
/// ```
///
/// It records each migration in the table `hare_migration`, and skips those that are recorded there
/// or in `seaql_migrations`. If none is pending, it needs only `SELECT` on these tables. It ignores
/// the records of a newer release, so it is safe after a rollback. To recreate a table that you
/// have dropped, first delete the records of the migrations that create or alter it.
///
/// Several processes can call it at the same time. They wait for each other on a database lock, and
/// each needs only one connection. On SQLite, `busy_timeout` limits the wait. On MariaDB and MySQL,
/// the lock covers one server, so connect all processes to the same node of a cluster. Percona
/// XtraDB Cluster denies the lock if its
/// [`pxc_strict_mode`](https://docs.percona.com/percona-xtradb-cluster/8.4/strict-mode.html) is
/// `ENFORCING`.
///
/// On PostgreSQL, it creates the tables in the first schema of the `search_path`.
///
/// # Errors
///
/// Returns [`DbErr::Migration`] if an existing table or index conflicts with a migration, and the
/// database error if a statement fails. The next call continues with the failed migration.
///
/// # Panics
///
/// Panics outside a Tokio runtime.
///
/// # Cancel safety
///
/// If cancelled, the migrations continue in a spawned task, which releases its lock.
#[doc(alias = "migrate", alias = "entity first", alias = "schema sync")]
pub async fn install(db: &DatabaseConnection) -> Result<(), DbErr> {
    let db = db.clone();
    // A cancelled future would return its connection to the pool with MySQL's lock still held.
    match tokio::spawn(async move { apply_pending(&db).await }).await {
        Ok(result) => result,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => Err(DbErr::Migration(
                "the runtime shut down during `install`: call it again".to_owned(),
            )),
        },
    }
}

async fn apply_pending(db: &DatabaseConnection) -> Result<(), DbErr> {
    let manager = SchemaManager::new(db);
    let mut pending = recommended_migrations();
    // A `Migrator`'s records count too, because the application may have changed the result of a
    // migration since, for example with `OutboxTable::index_topic`.
    for table in [records::TABLE, records::MIGRATOR_TABLE] {
        let applied = records::read(&manager, table).await?;
        pending.retain(|migration| !applied.contains(migration.name()));
        if pending.is_empty() {
            break;
        }
    }
    for migration in pending {
        apply(db, migration.as_ref()).await?;
    }
    Ok(())
}

/// Applies and records `migration`, unless another process does so first.
async fn apply(db: &DatabaseConnection, migration: &dyn MigrationTrait) -> Result<(), DbErr> {
    // `DROP INDEX CONCURRENTLY` cannot run in the lock's transaction, and needs no lock: PostgreSQL
    // serializes it, and the later process finds the index gone. `CREATE INDEX CONCURRENTLY` would
    // need more, because it waits for the snapshot of a second build that waits for it.
    let is_unlocked = db.get_database_backend() == DbBackend::Postgres
        && migration.use_transaction() == Some(false);
    if is_unlocked {
        let manager = SchemaManager::new(db);
        let applied = records::read(&manager, records::TABLE).await?;
        if !applied.contains(migration.name()) {
            migration.up(&manager).await?;
        }
    }
    let lock = MigrationLock::acquire(db).await?;
    let result = apply_locked(lock.transaction(), migration, is_unlocked).await;
    lock.release(result).await
}

async fn apply_locked(
    transaction: &DatabaseTransaction,
    migration: &dyn MigrationTrait,
    has_run: bool,
) -> Result<(), DbErr> {
    let manager = SchemaManager::new(transaction);
    records::create_table(&manager).await?;
    let applied = records::read(&manager, records::TABLE).await?;
    if applied.contains(migration.name()) {
        return Ok(());
    }
    if !has_run {
        migration.up(&manager).await?;
    }
    records::insert(&manager, migration.name()).await
}
