//! The server's cost for a long list of keys.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::Connection;
use hare_seaorm_tests::{Backend, TestDb, numbers, on_backends};
use sea_orm::sea_query::{CaseStatement, Expr, Query};
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, DatabaseConnection, DbBackend, ExprTrait, Statement,
};

use super::entity;

entity!(word, "word", "after", (tenant: i32, text: String));
entity!(cell, "cell", "after", (x: i32, y: i32));
entity!(cell_note, "cell_note", "after", (id: i32), x: i32, y: i32);
entity!(tile, "tile", "keys", (x: i32, y: i32));
entity!(tile_note, "tile_note", "keys", (id: i32), x: i32, y: i32);

const MAX_IDLE_BYTES: i64 = 20_000_000;

async fn update(db: &Connection, table: &'static str, value: &str, filter: &str) -> usize {
    let update = Query::update()
        .table(table)
        .value("n", Expr::cust(value.to_owned()))
        .and_where(Expr::cust(filter.to_owned()))
        .take();
    let count = db.execute(&update).await.unwrap().rows_affected();
    count.try_into().unwrap()
}

async fn delete(db: &Connection, table: &'static str, filter: &str) -> usize {
    let delete = Query::delete()
        .from_table(table)
        .and_where(Expr::cust(filter.to_owned()))
        .take();
    let count = db.execute(&delete).await.unwrap().rows_affected();
    count.try_into().unwrap()
}

/// The servers test a row against each alternative in turn, so one per key takes quadratic time.
async fn assert_few_alternatives(t: &TestDb, character_set: &str) {
    const ROWS: usize = 2_000;
    t.execute(&format!(
        "CREATE TABLE word (tenant int, text varchar(20) CHARACTER SET {character_set}, \
         label int NOT NULL, n int NOT NULL, PRIMARY KEY (tenant, text)); \
         INSERT INTO word SELECT n % 7, IF(n = 500, 'café', CONCAT('w', n)), n, 0 FROM {}",
        numbers(ROWS)
    ))
    .await;
    let mut pool = t.another_pool(1).await;
    let max_alternatives = Arc::new(AtomicUsize::new(0));
    let seen = Arc::clone(&max_alternatives);
    pool.set_metric_callback(move |info| {
        seen.fetch_max(
            info.statement.sql.matches(" OR ").count(),
            Ordering::Relaxed,
        );
    });
    let db = Connection::new(pool);
    assert_eq!(update(&db, "word", "1", "n = 0").await, ROWS);
    assert_eq!(delete(&db, "word", "n = 1").await, ROWS);
    let events = t.events().await;
    let accented = events.iter().filter(|event| event.text.contains("café"));
    assert_eq!((events.len(), accented.count()), (2 * ROWS, 2));
    let max_alternatives = max_alternatives.load(Ordering::Relaxed);
    assert!(max_alternatives <= 300, "{max_alternatives} `OR`s");
}

#[on_backends(mariadb, mysql)]
async fn an_accent_in_a_utf8mb4_key_adds_no_alternative_per_row(t: TestDb) {
    assert_few_alternatives(&t, "utf8mb4").await;
}

#[on_backends(mariadb, mysql)]
async fn an_accent_in_a_latin1_key_adds_no_alternative_per_row(t: TestDb) {
    assert_few_alternatives(&t, "latin1").await;
}

/// Returns a pool of one connection. Unlike the other test pools, it has sqlx's default cache.
async fn default_pool(t: &TestDb) -> DatabaseConnection {
    let mut options = ConnectOptions::new(&t.url);
    options.max_connections(1).sqlx_logging(false);
    Database::connect(options).await.unwrap()
}

/// Checks the server's memory for the only connection of `pool`.
async fn assert_little_memory(t: &TestDb, pool: &DatabaseConnection) {
    let sql = match t.backend {
        Backend::MariaDb => {
            "SELECT CAST(variable_value AS SIGNED) FROM information_schema.session_status \
             WHERE variable_name = 'MEMORY_USED'"
        }
        // InnoDB's memory, such as undo records, is freed by other threads.
        _ => {
            "SELECT CAST(SUM(current_number_of_bytes_used) AS SIGNED) \
             FROM performance_schema.memory_summary_by_thread_by_event_name \
             WHERE thread_id = PS_CURRENT_THREAD_ID() AND event_name LIKE 'memory/sql/%'"
        }
    };
    let row = pool.query_one_raw(Statement::from_string(DbBackend::MySql, sql));
    let bytes: i64 = row.await.unwrap().unwrap().try_get_by_index(0).unwrap();
    println!("the connection holds {bytes} bytes");
    assert!((1..MAX_IDLE_BYTES).contains(&bytes), "{bytes} bytes");
}

async fn create_grid(t: &TestDb, table: &str, rows: usize) {
    t.execute(&format!(
        "CREATE TABLE {table} (x int, y int, label int NOT NULL, n int NOT NULL, \
         PRIMARY KEY (x, y)); \
         INSERT INTO {table} SELECT n DIV 100, n % 100, n, 0 FROM {}",
        numbers(rows)
    ))
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_connection_holds_little_memory_after_different_large_updates(t: TestDb) {
    const ROWS: usize = 10_000;
    create_grid(&t, "tile", ROWS).await;
    let pool = default_pool(&t).await;
    let db = Connection::new(pool.clone());
    for step in 1..=6 {
        let value = format!("n + {step}");
        assert_eq!(update(&db, "tile", &value, "label > 0").await, ROWS);
    }
    assert_eq!(t.count("hare_outbox").await, 6 * ROWS as i64);
    assert_little_memory(&t, &pool).await;
}

#[on_backends(mariadb, mysql)]
async fn a_connection_holds_little_memory_after_updates_with_different_nulls(t: TestDb) {
    const ROWS: i32 = 100;
    create_grid(&t, "tile", ROWS as usize).await;
    t.execute("ALTER TABLE tile ADD note text").await;
    let pool = default_pool(&t).await;
    let db = Connection::new(pool.clone());
    for round in 2..42 {
        let note = (1..=1_000).fold(CaseStatement::new(), |cases, label| {
            let note = (label % round != 0).then_some("it's");
            cases.case(Expr::col("label").eq(label), note)
        });
        let update = Query::update().table("tile").value("note", note).take();
        db.execute(&update).await.unwrap();
        let nulls = t.count("tile WHERE note IS NULL").await;
        assert_eq!(nulls, i64::from(ROWS / round));
    }
    assert_little_memory(&t, &pool).await;
}

/// Updates and deletes batches of many sizes. In every second batch, each row has a child.
async fn write_many_sizes(t: &TestDb, table: &'static str) {
    let sizes = Vec::from_iter((1..=24).map(|step| step * step * 2 + step));
    create_grid(t, table, sizes.iter().sum()).await;
    t.execute(&format!(
        "CREATE TABLE {table}_note (id int PRIMARY KEY, label int NOT NULL, n int NOT NULL, \
         x int NOT NULL, y int NOT NULL, \
         FOREIGN KEY (x, y) REFERENCES {table} (x, y) ON DELETE CASCADE)"
    ))
    .await;
    let pool = default_pool(t).await;
    let db = Connection::new(pool.clone());
    let (mut last_label, mut events) = (0, 0);
    for (step, size) in sizes.into_iter().enumerate() {
        last_label += size;
        let filter = format!("label <= {last_label}");
        if step % 2 == 1 {
            t.execute(&format!(
                "INSERT INTO {table}_note SELECT label, label, 0, x, y FROM {table} WHERE {filter}"
            ))
            .await;
            events += size;
        }
        assert_eq!(update(&db, table, "1", &filter).await, size);
        assert_eq!(delete(&db, table, &filter).await, size);
        events += 2 * size;
    }
    assert_eq!(t.count("hare_outbox").await, events as i64);
    assert_little_memory(t, &pool).await;
}

#[on_backends(mariadb, mysql)]
async fn a_connection_holds_little_memory_after_writes_of_many_sizes_with_images(t: TestDb) {
    write_many_sizes(&t, "cell").await;
}

#[on_backends(mariadb, mysql)]
async fn a_connection_holds_little_memory_after_writes_of_many_sizes_with_only_keys(t: TestDb) {
    write_many_sizes(&t, "tile").await;
}
