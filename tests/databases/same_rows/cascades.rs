//! Cascades from rows that a filter picks at random, and through long chains.

use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::sea_query::{Expr, ExprTrait};

use super::case::{Api, Scope, for_each_case, for_each_case_of};
use super::tables::{Schema, Table};

#[on_backends(postgres, sqlite)]
async fn a_delete_of_random_parents_emits_events_for_the_children_that_are_gone(t: TestDb) {
    for_each_case(&t, Schema::Children, async |case| {
        case.fill(40).await;
        let filter = case.expr("id IN (SELECT id FROM $table ORDER BY random() LIMIT 5)");
        let outcome = case.run(case.delete(Some(filter))).await;
        outcome.assert_count(5);
        assert_eq!((outcome.rows.len(), t.count("lot_child").await), (35, 35));
    })
    .await;
}

// MySQL stops a cascade after 15 levels, and SQLite after 1,000.
#[on_backends(postgres, sqlite)]
async fn a_delete_cascades_through_a_long_chain(t: TestDb) {
    let length = if t.backend == Backend::Sqlite {
        900
    } else {
        2_000
    };
    for_each_case_of(
        &t,
        Schema::Tree("CASCADE"),
        &[Table::Default],
        async |case| {
            // Each level takes a statement, so each API runs in only one scope.
            if (case.api == Api::Builder) != (case.scope == Scope::Transaction) {
                return;
            }
            case.fill(length).await;
            case.execute("UPDATE $table SET parent_id = id - 1 WHERE id > 1")
                .await;
            let delete = case.delete(Some(Expr::col("id").eq(1)));
            case.run(delete).await.assert(1, []);
        },
    )
    .await;
}
