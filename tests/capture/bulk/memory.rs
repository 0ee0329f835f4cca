//! Peak memory use of statements that affect very many rows. The test runner starts a separate
//! process for each test.

use hare_seaorm::capture::backfill;
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::{Backend, Shop, TestDb, numbers, on_backends};
use sea_orm::sea_query::Expr;

use super::backfill_budget::{Documents, document};

/// Returns the peak resident memory of this process, in kB.
fn peak() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().trim_end_matches(" kB").parse().ok()
}

/// Inserts at least `rows` widgets with raw SQL. Emits no events.
async fn insert_widgets(t: &TestDb, rows: i64) {
    t.execute("INSERT INTO widget (name, size) VALUES ('nut', 1)")
        .await;
    while t.count("widget").await < rows {
        t.execute("INSERT INTO widget (name, size) SELECT name, size FROM widget")
            .await;
    }
}

// `scripts/soak memory` runs this test with 1,000,000 rows.
#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_update_of_very_many_rows_stays_under_300_mb(t: Shop) {
    let rows = std::env::var("HARE_TEST_ROWS").map_or(50_000, |rows| rows.parse().unwrap());
    insert_widgets(&t, rows).await;
    let update =
        widget::both::Entity::update_many().col_expr(widget::both::Column::Size, Expr::val(2));
    let affected = update.exec(&t.db).await.unwrap().rows_affected;
    assert_eq!(i64::try_from(affected).unwrap(), t.count("widget").await);
    assert_eq!(t.count("hare_outbox").await, t.count("widget").await);
    // Only Linux reports the peak.
    if let Some(peak) = peak() {
        println!("{affected} rows: {} MB", peak / 1024);
        assert!(peak < 300 * 1024, "{affected} rows took {} MB", peak / 1024);
    }
}

// Set `HARE_TEST_LARGE_ROWS` to 1000 to measure a full page of keys.
#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_backfill_of_large_rows_stays_under_300_mb(t: Documents) {
    let rows: usize =
        std::env::var("HARE_TEST_LARGE_ROWS").map_or(16, |rows| rows.parse().unwrap());
    let body = match t.backend {
        Backend::Sqlite => "hex(zeroblob(550000))",
        _ => "REPEAT('x', 1100000)",
    };
    t.execute(&format!(
        "INSERT INTO budget_document (id, body) SELECT n, {body} FROM {}",
        numbers(rows)
    ))
    .await;
    let mut batches = 0_usize;
    let emitted = backfill::<document::Entity>(&t.db)
        .on_progress(|_| batches += 1)
        .await
        .unwrap();
    assert_eq!(emitted, rows as u64);
    assert_eq!(t.count("hare_outbox").await, rows as i64);
    // The default budget holds 15 of these rows.
    assert!(batches >= rows.div_ceil(15), "{batches} batches");
    if let Some(peak) = peak() {
        println!("{rows} rows: {} MB", peak / 1024);
        assert!(peak < 300 * 1024, "{rows} rows took {} MB", peak / 1024);
    }
}
