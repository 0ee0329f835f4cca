//! Runs a write with a long list of keys on MariaDB or MySQL, without leaving it in the server.
//!
//! SeaORM prepares every statement that has values, and sqlx [caches] 100 of those per connection.
//! A list of 30,000 keys would keep about 20 MB in the server for each different write. SeaORM can
//! neither bypass nor clear that cache, so trivial statements push the write out of it.
//!
//! Invariant: the application's values are bound, as they are without capture. The servers give a
//! literal or a user variable other types than a parameter, so `PREPARE` and `EXECUTE` would store
//! other values. Tested in `tests/capture/key_round_trips/` and
//! `tests/programs/equivalence/sizes/`.
//!
//! [caches]: https://docs.rs/sqlx/0.9/sqlx/mysql/struct.MySqlConnectOptions.html

use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult, Statement};

use crate::connection::{Conn, attribution};

/// The most values of keys that a cached write binds. They take about 1 MB in the server. A lower
/// limit would make the eviction take far longer than the write.
const MAX_CACHED_VALUES: usize = 1_024;

/// The default of sqlx's `statement_cache_capacity`. A transaction does not reveal its own.
const CACHE_CAPACITY: usize = 100;

/// Returns true if a padded list of `rows` keys with `width` columns is too long to stay cached.
pub(super) fn is_long(rows: usize, width: usize) -> bool {
    rows.next_power_of_two() * width > MAX_CACHED_VALUES
}

/// Executes `write`, and then evicts it from the connection's cache, also if it has failed.
pub(super) async fn execute(conn: Conn<'_>, write: Statement) -> Result<ExecResult, DbErr> {
    let result = conn.execute_raw(write).await;
    let evicted = attribution::keeping_facts(evict_statements(conn)).await;
    // An error of the eviction may have ended the transaction, so it fails the write.
    result.and_then(|result| evicted.map(|()| result))
}

/// Makes sqlx close the statements that it has cached for the connection.
async fn evict_statements(conn: Conn<'_>) -> Result<(), DbErr> {
    for number in 0..CACHE_CAPACITY {
        // Unlike a literal, a comment gives all of these statements the same digest.
        let sql = format!("DO 0 /* hare_evict {number} */");
        conn.execute_raw(Statement::from_string(DbBackend::MySql, sql))
            .await?;
    }
    Ok(())
}
