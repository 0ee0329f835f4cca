//! Opens connection pools, with the same options for every benchmark.

use sea_orm::{ConnectOptions, Database, DatabaseConnection, DbErr};

/// The size of a typical application's pool.
pub const TYPICAL_SIZE: u32 = 5;

/// Opens a pool of up to `size` connections.
pub async fn connect(url: &str, size: u32) -> Result<DatabaseConnection, DbErr> {
    let mut options = ConnectOptions::new(url);
    options
        .max_connections(size)
        .sqlx_logging(false)
        .test_before_acquire(false);
    Database::connect(options).await
}
