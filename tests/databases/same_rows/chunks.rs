//! A write of more than a chunk of rows behaves as one statement.

use std::collections::BTreeSet;

use hare_seaorm::__private::set_chunk_rows;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};

use super::case::{Api, Scope, for_each_case, for_each_case_of};
use super::tables::{Schema, Table};

/// MySQL can read the written table only through a derived table.
const ADD_MAXIMUM: &str = "n + (SELECT m FROM (SELECT MAX(n) AS m FROM $table) AS totals)";

#[on_every_backend]
async fn an_assignment_reads_the_table_as_it_was_before_the_update(t: TestDb) {
    set_chunk_rows(4);
    for_each_case(&t, Schema::Flat, async |case| {
        case.fill(10).await;
        let outcome = case.run(case.update("n", ADD_MAXIMUM, None)).await;
        outcome.assert(10, 11..=20);
    })
    .await;
}

#[on_every_backend]
async fn an_update_of_6000_rows_adds_the_same_maximum_to_each(t: TestDb) {
    for_each_case_of(&t, Schema::Flat, &[Table::Default], async |case| {
        // The smaller test covers the other write paths.
        if (case.api, case.scope) != (Api::Entity, Scope::Pool) {
            return;
        }
        case.fill(6_000).await;
        case.execute("UPDATE $table SET n = id % 100").await;
        let outcome = case.run(case.update("n", ADD_MAXIMUM, None)).await;
        outcome.assert(6_000, (1..=6_000).map(|id| id % 100 + 99));
    })
    .await;
}

#[on_every_backend]
async fn a_filter_reads_the_table_as_it_was_before_the_write(t: TestDb) {
    const ABOVE_AVERAGE: &str = "n > (SELECT m FROM (SELECT AVG(n) AS m FROM $table) AS totals)";
    set_chunk_rows(4);
    for_each_case(&t, Schema::Children, async |case| {
        let filter = || Some(case.expr(ABOVE_AVERAGE));
        case.fill(20).await;
        let outcome = case.run(case.update("n", "n + 100", filter())).await;
        outcome.assert(10, (1..=10).chain(111..=120));
        case.run(case.delete(filter())).await.assert(10, 1..=10);
    })
    .await;
}

#[on_every_backend]
async fn every_row_gets_the_same_statement_time(t: TestDb) {
    let now = match t.backend {
        Backend::Postgres => "CAST(statement_timestamp() AS text)",
        Backend::MariaDb | Backend::MySql => "NOW(6)",
        Backend::Sqlite => "strftime('%H:%M:%f', 'now')",
    };
    set_chunk_rows(4);
    for_each_case(&t, Schema::Flat, async |case| {
        // SQLite's clock has only milliseconds, so there must be enough chunks to take several.
        case.fill(40).await;
        let outcome = case.run(case.update("note", now, None)).await;
        outcome.assert(40, 1..=40);
        let times = BTreeSet::from_iter(outcome.rows.iter().map(|row| &row.note));
        assert_eq!(times.len(), 1, "{times:?}");
    })
    .await;
}

// MySQL checks foreign keys row by row, so it rejects this delete even without capture.
#[on_backends(postgres, sqlite)]
async fn a_foreign_key_is_checked_after_the_whole_delete(t: TestDb) {
    set_chunk_rows(4);
    for_each_case(&t, Schema::Tree("NO ACTION"), async |case| {
        case.fill(10).await;
        case.execute("UPDATE $table SET parent_id = 1 WHERE id > 1")
            .await;
        case.run(case.delete(None)).await.assert(10, []);
    })
    .await;
}
