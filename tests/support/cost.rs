//! Writes large backlogs, and counts the index entries and rows that a server reads.

use sea_orm::{ConnectionTrait, DatabaseConnection};

use crate::bench::at;
use crate::waiting::eventually;
use crate::{Backend, TestDb, admin, numbers};

/// Writes `count` events. `values` can refer to the number of each event as `n`.
pub async fn write(t: &TestDb, count: usize, columns: &str, values: &str) {
    let (series, id) = match t.backend {
        Backend::Postgres => (
            format!("generate_series(1, {count}) AS n"),
            "gen_random_uuid()",
        ),
        _ => (numbers(count), "UNHEX(REPLACE(UUID(), '-', ''))"),
    };
    t.execute(&format!(
        "INSERT INTO hare_outbox (id, topic, payload, headers, {columns}) \
         SELECT {id}, 'shop.order', '{{}}', '{{}}', {values} FROM {series} ORDER BY n"
    ))
    .await;
}

/// Returns how many index entries and rows of the outbox and of `hare_delivery` the server has read
/// for this connection.
pub async fn read_so_far(db: &DatabaseConnection, backend: Backend) -> i64 {
    read_from_tables(db, backend, "'hare_outbox', 'hare_delivery'").await
}

/// Like [`read_so_far`], for an SQL list of table names. MariaDB and MySQL count all tables.
pub async fn read_from_tables(db: &DatabaseConnection, backend: Backend, tables: &str) -> i64 {
    let sql = match backend {
        Backend::Postgres => {
            flush_statistics(db).await;
            format!(
                "SELECT CAST(SUM(seq_tup_read + (SELECT SUM(idx_tup_read) \
             FROM pg_stat_user_indexes AS i WHERE i.relid = t.relid)) AS bigint)
             FROM pg_stat_user_tables AS t \
             WHERE relname IN ({tables})"
            )
        }
        _ => handler_reads(backend),
    };
    query_number(db, &sql).await
}

/// Returns the query for the rows that a session of MariaDB or MySQL has read.
pub fn handler_reads(backend: Backend) -> String {
    format!(
        "SELECT CAST(SUM(variable_value) AS SIGNED) FROM {}.session_status \
             WHERE variable_name IN
             ('HANDLER_READ_KEY', 'HANDLER_READ_NEXT', 'HANDLER_READ_PREV', \
             'HANDLER_READ_RND_NEXT', 'HANDLER_READ_FIRST')",
        if backend == Backend::MySql {
            "performance_schema"
        } else {
            "information_schema"
        },
    )
}

/// Returns how many entries of the lane indexes MySQL has read in this test's database.
pub async fn lane_entries_read(t: &TestDb) -> i64 {
    let sql = "SELECT CAST(SUM(count_fetch) AS SIGNED) \
               FROM performance_schema.table_io_waits_summary_by_index_usage \
               WHERE object_schema = DATABASE() \
               AND index_name IN ('hare_outbox_lane', 'hare_delivery_lane')";
    query_number(&t.db, sql).await
}

async fn query_number(db: &DatabaseConnection, sql: &str) -> i64 {
    admin::row(db, sql).await.try_get_by_index(0).unwrap()
}

/// Makes PostgreSQL publish the counters of this connection.
async fn flush_statistics(db: &DatabaseConnection) {
    if db
        .execute_unprepared("SELECT pg_stat_force_next_flush()")
        .await
        .is_ok()
    {
        return;
    }
    // Before version 15, a session sends all its counters together, twice a second at most. A scan
    // of another table marks when they have arrived.
    db.execute_unprepared("CREATE TABLE IF NOT EXISTS marker ()")
        .await
        .unwrap();
    let scans = "SELECT seq_scan FROM pg_stat_user_tables WHERE relname = 'marker'";
    let before = query_number(db, scans).await;
    query_number(db, "SELECT COUNT(*) FROM marker").await;
    eventually(async || query_number(db, scans).await > before).await;
}

/// The limit on [`lane_entries_read`] by a poll of 100 events behind [`write_failing_backlog`].
pub const MAX_LANE_ENTRIES: i64 = 2_000;

/// Writes 20,000 events on 5 keys whose heads await a retry, and then 1,000 claimable events. The
/// keys take turns with `run` consecutive events each.
pub async fn write_failing_backlog(t: &TestDb, run: usize) {
    let failed = format!("CONCAT('stuck-', n % 5), 1, {}", at(t, 3600.0));
    write(t, 5, "ordering_key, attempts, next_attempt_at", &failed).await;
    let key = format!("CONCAT('stuck-', FLOOR(n % (5 * {run}) / {run}))");
    write(t, 20_000, "ordering_key", &key).await;
    write(t, 1_000, "ordering_key", "CONCAT('free-', n)").await;
}
