//! Checks that the locked version of sqlx has a fix on which every other test relies.

use sea_orm::sqlx::sqlite::SqlitePoolOptions;

/// In sqlx 0.9.0, a connection could be acquired before it was counted as idle. If the pool's
/// maintenance task read the wrapped count, it spun forever and blocked a runtime thread. See
/// <https://github.com/transact-rs/sqlx/issues/3645>.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_idle_count_of_a_pool_does_not_underflow() {
    let options = SqlitePoolOptions::new()
        .max_connections(1)
        .test_before_acquire(false);
    let pool = options.connect("sqlite::memory:").await.unwrap();
    for _ in 0..2_000 {
        let _connection = pool.acquire().await.unwrap();
        let idle = pool.num_idle();
        assert!(
            idle <= 1,
            "{idle} idle connections; use sqlx 0.9.1 or later"
        );
    }
}
