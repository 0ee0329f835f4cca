//! On PostgreSQL, the work of a write is linear in its rows, even with stale statistics.
//!
//! The work is the number of rows that the nodes of the executed plans return or discard, as
//! `auto_explain` reports them. Table statistics would miss a nested loop over a CTE.

use std::fmt::Debug;
use std::sync::mpsc::{Sender, channel};

use futures_util::FutureExt;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::{Expr, ExprTrait};
use sea_orm::{ConnectionTrait, DbErr};
use tracing::field::Field;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use super::case::{Api, Case, Scope, for_each_case, for_each_case_of};
use super::tables::{Schema, Table};
use super::write::Write;

/// Sends each plan to the client, including those of foreign key actions.
const EXPLAIN: &str = "LOAD 'auto_explain'; SET auto_explain.log_min_duration = 0; \
    SET auto_explain.log_analyze = on; SET auto_explain.log_timing = off; \
    SET auto_explain.log_nested_statements = on; SET auto_explain.log_level = notice";

/// Receives the server's notices, which sqlx logs.
struct Notices(Sender<String>);

impl<S: tracing::Subscriber> Layer<S> for Notices {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        if event.metadata().target() == "sqlx::postgres::notice" {
            event.record(&mut |_: &Field, value: &dyn Debug| {
                let text = format!("{value:?}").replace("\\n", "\n");
                self.0.send(text.replace("\\\"", "\"")).unwrap();
            });
        }
    }
}

/// Runs `write`, and sends its plans to `notices`.
///
/// The write may spawn tasks. It gets a runtime with one thread, so that they share its subscriber.
fn explain(case: Case<'_>, write: Write, notices: Notices) -> Result<u64, DbErr> {
    let _guard = tracing::subscriber::set_default(tracing_subscriber::registry().with(notices));
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().unwrap().block_on(async {
        let pool = case.t.another_pool(1).await;
        pool.execute_unprepared(EXPLAIN).await?;
        let result = case.open(&pool).await.finish(write).await;
        pool.close().await?;
        result
    })
}

/// Returns the number of rows that the nodes of `plan` returned or discarded.
fn work(plan: &str) -> u64 {
    let number = |text: &str| text.trim_end_matches([')', '"']).parse::<f64>().unwrap();
    let (mut total, mut loops) = (0.0, 0.0);
    for line in plan.lines() {
        if let Some((_, actual)) = line.split_once("(actual rows=") {
            let (rows, count) = actual.split_once(" loops=").unwrap();
            loops = number(count);
            total += number(rows).max(1.0) * loops;
        } else if line.trim_start().starts_with("Rows Removed by") {
            total += number(line.rsplit_once(' ').unwrap().1) * loops;
        }
    }
    total as u64
}

/// Runs a write of `count` rows, and returns its work and its most expensive plan.
async fn measure(case: Case<'_>, write: Write, count: usize) -> (u64, String) {
    let (sender, receiver) = channel();
    let explained = async { tokio::task::block_in_place(|| explain(case, write, Notices(sender))) };
    let outcome = case.observe(explained.boxed_local()).await;
    outcome.assert_count(count as u64);
    // Catalog lookups are cached, so their work varies.
    let plans = Vec::from_iter(receiver.try_iter().filter(|plan| plan.contains(" on lot")));
    let total = plans.iter().map(|plan| work(plan)).sum();
    assert!(total >= count as u64, "plans are missing: {plans:?}");
    (
        total,
        plans.into_iter().max_by_key(|plan| work(plan)).unwrap(),
    )
}

/// Fills `tables` with `rows` rows each, whose `parent_id` is their id, while the planner expects
/// one.
///
/// A vacuum of a nearly empty table leaves such statistics. They are set directly, because any
/// concurrent snapshot would change the result of a vacuum.
async fn fill_with_stale_statistics(case: Case<'_>, tables: &[&str], rows: usize) {
    case.execute("TRUNCATE $table CASCADE").await;
    for table in tables {
        // The replica role skips foreign key checks, which would take most of the test's time.
        case.execute(&format!(
            "SET LOCAL session_replication_role = replica; \
             ALTER TABLE {table} SET (autovacuum_enabled = off); \
             INSERT INTO {table} (id, parent_id) VALUES ({rows}, {rows}); \
             ANALYZE {table}; \
             INSERT INTO {table} (id, parent_id) \
             SELECT g, g FROM generate_series(1, {rows} - 1) g; \
             UPDATE pg_class SET reltuples = 1, \
             relpages = pg_relation_size(oid) / current_setting('block_size')::int \
             WHERE oid = '{table}'::regclass"
        ))
        .await;
    }
}

/// Returns true for half of the cases, which include each API and each scope.
fn is_measured(case: Case<'_>) -> bool {
    (case.api == Api::Builder) == (case.scope == Scope::Transaction)
}

#[on_backends(postgres, postgres18)]
async fn the_work_of_an_update_grows_linearly(t: TestDb) {
    for_each_case(&t, Schema::Flat, async |case| {
        if !is_measured(case) {
            return;
        }
        let update = async |rows| {
            fill_with_stale_statistics(case, &["$table"], rows).await;
            measure(case, case.update("n", "n + 1", None), rows).await
        };
        let (small, _) = update(200).await;
        let (large, plan) = update(600).await;
        assert!(large <= 4 * small, "from {small} to {large} rows: {plan}");
    })
    .await;
}

/// Asserts that a cascading delete of 10 rows by `column` does not scan a table for each of them.
/// In smaller tables, PostgreSQL's own cascade would.
async fn assert_linear_cascade(t: &TestDb, column: &'static str) {
    const ROWS: usize = 3_000;
    let tables = [Table::Default, Table::Portable, Table::Uncaptured];
    for_each_case_of(t, Schema::Children, &tables, async |case| {
        if !is_measured(case) {
            return;
        }
        fill_with_stale_statistics(case, &["$table", "lot_child"], ROWS).await;
        let delete = case.delete(Some(Expr::col(column).lte(10)));
        let (total, plan) = measure(case, delete, 10).await;
        // For each statement, the planner may prefer one scan to 10 index lookups.
        assert!(total < 5 * ROWS as u64, "{total} rows: {plan}");
    })
    .await;
}

#[on_backends(postgres, postgres18)]
async fn a_cascading_delete_by_key_does_not_scan_once_per_row(t: TestDb) {
    assert_linear_cascade(&t, "id").await;
}

#[on_backends(postgres, postgres18)]
async fn a_cascading_delete_by_another_index_does_not_scan_once_per_row(t: TestDb) {
    assert_linear_cascade(&t, "parent_id").await;
}
