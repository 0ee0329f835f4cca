//! MariaDB and MySQL reject some mistaken writes, but accept a SELECT with the same filter.

use hare_seaorm::__private::set_chunk_rows;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::{Expr, ExprTrait};
use sea_orm::{ConnectionTrait, DatabaseConnection};

use super::case::{Case, for_each_case};
use super::tables::Schema;
use super::write::Write;

const TRUNCATED: &str = "Truncated incorrect";
const UNSAFE: &str = "safe update mode";

async fn safe_pool(t: &TestDb) -> DatabaseConnection {
    let pool = t.another_pool(1).await;
    pool.execute_unprepared("SET sql_safe_updates = 1")
        .await
        .unwrap();
    pool
}

/// Asserts that the write fails with `error`, for less than a chunk of rows and for more.
async fn assert_rejected(
    t: &TestDb,
    pool: &DatabaseConnection,
    error: &str,
    write: fn(Case<'_>) -> Write,
) {
    set_chunk_rows(4);
    for schema in [Schema::Flat, Schema::Children] {
        for_each_case(t, schema, async |case| {
            for rows in [3, 10] {
                case.fill(rows).await;
                case.run_on(pool, write(case)).await.assert_error(error);
            }
        })
        .await;
    }
}

#[on_backends(mariadb, mysql)]
async fn an_update_that_compares_text_with_a_number_fails(t: TestDb) {
    assert_rejected(&t, &t.db, TRUNCATED, |case| {
        case.update("n", "0", Some(Expr::col("note").eq(0)))
    })
    .await;
}

// MariaDB only warns about such a delete.
#[on_backends(mysql)]
async fn a_delete_that_compares_text_with_a_number_fails(t: TestDb) {
    assert_rejected(&t, &t.db, TRUNCATED, |case| {
        case.delete(Some(Expr::col("note").eq(0)))
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn safe_updates_reject_an_update_without_a_filter(t: TestDb) {
    let pool = safe_pool(&t).await;
    assert_rejected(&t, &pool, UNSAFE, |case| case.update("n", "0", None)).await;
}

#[on_backends(mariadb, mysql)]
async fn safe_updates_reject_a_delete_without_a_filter(t: TestDb) {
    let pool = safe_pool(&t).await;
    assert_rejected(&t, &pool, UNSAFE, |case| case.delete(None)).await;
}

#[on_backends(mariadb, mysql)]
async fn safe_updates_reject_a_filter_without_a_key_that_matches_no_row(t: TestDb) {
    let pool = t.another_pool(1).await;
    for_each_case(&t, Schema::Flat, async |case| {
        case.fill(3).await;
        // The setting changes after the statements have been prepared.
        for is_safe in [false, true] {
            let setting = format!("SET sql_safe_updates = {is_safe}");
            pool.execute_unprepared(&setting).await.unwrap();
            let delete = case.delete(Some(Expr::col("n").gt(9)));
            let outcome = case.run_on(&pool, delete).await;
            match is_safe {
                true => outcome.assert_error(UNSAFE),
                false => outcome.assert(0, 1..=3),
            }
        }
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn safe_updates_accept_a_filter_on_the_key(t: TestDb) {
    set_chunk_rows(4);
    let pool = safe_pool(&t).await;
    for_each_case(&t, Schema::Children, async |case| {
        let filter = || Some(Expr::col("id").gt(30));
        case.fill(40).await;
        let outcome = case.run_on(&pool, case.update("n", "0", filter())).await;
        outcome.assert(10, (1..=30).chain([0; 10]));
        let outcome = case.run_on(&pool, case.delete(filter())).await;
        outcome.assert(10, 1..=30);
    })
    .await;
}
