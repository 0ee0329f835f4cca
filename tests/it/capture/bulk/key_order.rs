//! Paging is linear, and resuming skips no row, if the fields are `(id, day)` and the table's
//! primary key is `(day, id)`.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use hare_seaorm::capture::backfill;
use hare_seaorm_tests::database::numbers;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, ConnectionTrait, QueryFilter};

use crate::relay::cost::read_from_tables;

mod payment {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "reordered")]
    #[hare(capture(app = "reordered", payload = "before_and_after", strategy = "portable"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub day: i32,
        pub note: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

const KEY: &str = ", PRIMARY KEY (day, id))";

/// Creates the table with the ids 1 to `rows`, on day `id % days`. `rest` follows the columns.
async fn create(t: &TestDb, rest: &str, rows: usize, days: usize) {
    t.execute(&format!(
        "CREATE TABLE reordered (id INT NOT NULL, day INT NOT NULL, note TEXT NOT NULL{rest}"
    ))
    .await;
    t.execute(&format!(
        "INSERT INTO reordered SELECT n, n % {days}, 'new' FROM {}",
        numbers(rows)
    ))
    .await;
    let keyword = if t.backend.is_mysql_family() {
        "TABLE"
    } else {
        ""
    };
    t.execute(&format!("ANALYZE {keyword} reordered")).await;
}

/// Asserts that 40 batches read each row a few times, and not once per batch.
async fn assert_linear(t: &TestDb, rest: &str) {
    const ROWS: i64 = 4_000;
    create(t, rest, ROWS as usize, 1_000).await;
    let db = t.another_pool(1).await;
    let steps = Arc::new(AtomicI64::new(0));
    if t.backend == Backend::Sqlite {
        // SQLite counts instructions instead of rows. Scanning a row takes about five.
        let steps = Arc::clone(&steps);
        let mut connection = db.get_sqlite_connection_pool().acquire().await.unwrap();
        let mut handle = connection.lock_handle().await.unwrap();
        handle.set_progress_handler(5, move || {
            steps.fetch_add(1, Ordering::Relaxed);
            true
        });
    } else if t.backend == Backend::Postgres {
        // Plan as for a large table, which is too expensive to scan for a few keys.
        db.execute_unprepared("SET enable_seqscan = off")
            .await
            .unwrap();
    }
    let tables = "'reordered', 'early', 'late'";
    let reads = async || match t.backend {
        Backend::Sqlite => steps.load(Ordering::Relaxed),
        backend => read_from_tables(&db, backend, tables).await,
    };

    let before = reads().await;
    // The filter keeps the cost of writing events out of SQLite's count.
    let run = backfill::<payment::Entity>(&db).filter(Expr::cust("COALESCE(id % 20 = 0, FALSE)"));
    assert_eq!(run.batch_size(5).on_progress(|_| {}).await.unwrap(), 200);
    let per_row = (reads().await - before) / ROWS;
    assert!(per_row < 15, "{per_row} reads per row");
}

#[on_every_backend]
async fn a_backfill_is_linear(t: TestDb) {
    assert_linear(&t, KEY).await;
}

const PARTITIONS: &str = "PARTITION BY RANGE (day); \
    CREATE TABLE early PARTITION OF reordered FOR VALUES FROM (0) TO (500); \
    CREATE TABLE late PARTITION OF reordered DEFAULT";

#[on_backends(postgres, mariadb, mysql)]
async fn a_backfill_of_a_partitioned_table_is_linear(t: TestDb) {
    let partitions = match t.backend {
        Backend::Postgres => PARTITIONS,
        _ => "PARTITION BY HASH (day) PARTITIONS 3",
    };
    assert_linear(&t, &format!("{KEY} {partitions}")).await;
}

#[on_backends(postgres)]
async fn a_backfill_is_linear_if_only_the_partitions_have_a_key(t: TestDb) {
    let keys = "ALTER TABLE early ADD PRIMARY KEY (day, id); \
                ALTER TABLE late ADD PRIMARY KEY (day, id)";
    assert_linear(&t, &format!(") {PARTITIONS}; {keys}")).await;
}

#[on_backends(postgres, sqlite)]
async fn a_large_write_sorts_its_rows_only_twice(t: TestDb) {
    create(&t, KEY, 10_002, 1_000).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let update = payment::Entity::update_many()
        .col_expr(payment::Column::Note, Expr::value("paid"))
        .filter(payment::Column::Note.ne("paid"));
    assert_eq!(update.exec(&db).await.unwrap().rows_affected, 10_002);
    let mut scans = statements.take_all();
    scans.retain(|sql| sql.contains(r#""note" <>"#) && sql.contains("ORDER BY"));
    assert_eq!(scans.len(), 2);
    assert_eq!(t.count("hare_outbox").await, 10_002);
}
