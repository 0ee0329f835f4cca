//! Paging is linear, and resuming skips no row, if the fields are `(id, day)` and the table's
//! primary key is `(day, id)`.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use hare_seaorm::capture::backfill;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::cost::read_from_tables;
use hare_seaorm_tests::database::numbers;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, ConnectionTrait, QueryFilter};
use serde_json::{Value as Json, json};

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

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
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

#[on_backends(sqlite, matrix(postgres))]
async fn a_large_write_sorts_its_rows_only_once(t: TestDb) {
    // Paging would take a sort for each chunk of 5,000 rows.
    create(&t, KEY, 10_002, 1_000).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let update = payment::Entity::update_many()
        .col_expr(payment::Column::Note, Expr::value("paid"))
        .filter(payment::Column::Note.ne("paid"));
    assert_eq!(update.exec(&db).await.unwrap().rows_affected, 10_002);
    let mut scans = statements.take_all();
    scans.retain(|sql| sql.contains(r#""note" <>"#) && sql.contains("ORDER BY"));
    assert_eq!(scans.len(), 1);
    assert_eq!(t.count("hare_outbox").await, 10_002);
}

/// Returns the sorted ids of the events, and deletes the events.
async fn take_ids(t: &TestDb) -> Vec<i32> {
    let events = t.take_events().await;
    let id =
        |event: &hare_seaorm_tests::Event| event.payload["after"]["id"].as_i64().unwrap() as i32;
    let mut ids: Vec<i32> = events.iter().map(id).collect();
    ids.sort_unstable();
    ids
}

/// Creates eight rows, and backfills them in the batches 1 2, 3 6, 4 7 and 5 8. Returns the
/// checkpoint of each batch.
async fn checkpoints(t: &TestDb) -> Vec<String> {
    create(t, KEY, 8, 3).await;
    let mut saved = Vec::new();
    let run = backfill::<payment::Entity>(&t.db).batch_size(2);
    run.on_progress(|progress| {
        // After `(6, 0)`, an older version would skip the ids 4 and 5.
        assert_eq!(progress.last(), (2, 2));
        saved.push(progress.checkpoint());
    })
    .await
    .unwrap();
    assert_eq!(take_ids(t).await, [1, 2, 3, 4, 5, 6, 7, 8]);
    saved
}

#[on_every_backend]
async fn a_checkpoint_resumes_with_exactly_the_remaining_rows(t: TestDb) {
    let remaining: [&[i32]; 4] = [&[3, 4, 5, 6, 7, 8], &[4, 5, 7, 8], &[5, 8], &[]];
    let saved = checkpoints(&t).await;
    assert_eq!(saved.len(), remaining.len());
    let run = || backfill::<payment::Entity>(&t.db).batch_size(2);
    for (checkpoint, ids) in saved.iter().zip(remaining) {
        run()
            .resume_from(checkpoint)
            .on_progress(|_| {})
            .await
            .unwrap();
        assert_eq!(take_ids(&t).await, ids);
    }
    assert_eq!(run().resume_from("invalid").await.unwrap(), 8);
}

#[on_every_backend]
async fn a_key_resumes_in_field_order(t: TestDb) {
    create(&t, KEY, 8, 3).await;
    let run = || {
        backfill::<payment::Entity>(&t.db)
            .batch_size(2)
            .after((2, 2))
    };
    run().await.unwrap();
    assert_eq!(take_ids(&t).await, [3, 4, 5, 6, 7, 8]);
    run()
        .on_progress(|progress| assert_eq!(progress.last(), (4, 1)))
        .await
        .unwrap();
    assert_eq!(take_ids(&t).await, [3, 4, 5, 6, 7, 8]);
}

#[on_backends(postgres)]
async fn a_checkpoint_skips_no_row_after_the_primary_key_is_reordered(t: TestDb) {
    let saved = checkpoints(&t).await;
    t.execute("ALTER TABLE reordered DROP CONSTRAINT reordered_pkey, ADD PRIMARY KEY (id, day)")
        .await;
    backfill::<payment::Entity>(&t.db)
        .resume_from(&saved[1])
        .await
        .unwrap();
    assert_eq!(take_ids(&t).await, [3, 4, 5, 6, 7, 8]);
}

#[on_backends(sqlite)]
async fn a_subscription_shares_its_position_with_older_versions(t: TestDb) {
    // A checkpoint has the format of `start_position`. Older versions use only two of its fields.
    let new: Json = serde_json::from_str(&checkpoints(&t).await[1]).unwrap();
    let old = json!({"finished": [], "current": new["current"]});
    assert_eq!(old["current"][1], json!(["2", "2"]));

    let search = MemoryDelivery::new();
    let relay = || {
        let subscription = Subscription::new("search", search.clone())
            .topics(["reordered.*"])
            .start_at(Start::Backfill);
        OutboxRelay::with_subscriptions(t.db.clone()).subscribe(subscription)
    };
    relay().register_subscriptions().await.unwrap();
    for (position, remaining) in [(old, 6), (new, 4)] {
        t.execute(&format!(
            "UPDATE hare_subscription SET is_started = FALSE, start_position = '{position}'"
        ))
        .await;
        relay().flush(100).await.unwrap();
        assert_eq!(search.take().len(), remaining, "{position}");
    }
}
