//! On MariaDB and MySQL, the subqueries of a write read current rows, whereas those of a locking
//! SELECT read the transaction's snapshot.
//!
//! The written table has the rows 1 to 4, and `link` references 2 and 3. Another session then links
//! row 1. It may also unlink row 2, so that the number of matching rows stays the same.

use futures_util::FutureExt;
use hare_seaorm_tests::database::{isolates_snapshots, until_someone_waits_for_a_lock};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::{Expr, ExprTrait, Query, SelectStatement};
use sea_orm::{ConnectionTrait, TransactionTrait};

use super::case::{Case, Outcome, Scope, for_each_case, for_each_case_of};
use super::tables::{Schema, Table};
use super::write::Write;

const ADD_LINK: &str = "INSERT INTO link VALUES (1)";
const MOVE_LINK: &str = "INSERT INTO link VALUES (1); DELETE FROM link WHERE lot_id = 2";

fn links() -> SelectStatement {
    Query::select().column("lot_id").from("link").take()
}

/// The outcome of a write that raced with another session.
#[must_use]
struct Race(Scope, Outcome);

impl Race {
    /// Like [`Outcome::assert`], but expects snapshot isolation to abort the caller's transaction.
    #[track_caller]
    fn assert(&self, count: u64, values: impl IntoIterator<Item = i32>) {
        match self {
            Self(Scope::Transaction, outcome) if isolates_snapshots() => {
                outcome.assert_record_changed();
            }
            Self(_, outcome) => outcome.assert(count, values),
        }
    }
}

/// Runs `write` while another session commits `change`. In a transaction, the commit follows the
/// caller's first read. On a pool, it happens while the write waits for a lock.
async fn race(case: Case<'_>, change: &str, write: Write) -> Race {
    case.fill(4).await;
    case.execute(
        "CREATE TABLE IF NOT EXISTS link (lot_id integer PRIMARY KEY); \
         DELETE FROM link; INSERT INTO link VALUES (2), (3)",
    )
    .await;
    let other = case.t.db.begin().await.unwrap();
    other.execute_unprepared(change).await.unwrap();
    let session = case.open(&case.t.db).await;
    session.execute("SELECT * FROM link").await;
    let mut write = futures_util::future::maybe_done(session.finish(write));
    let racing = async {
        if case.scope == Scope::Pool {
            // A write that reads only the snapshot finishes without waiting.
            tokio::select! {
                () = &mut write => {}
                () = until_someone_waits_for_a_lock(case.t) => {}
            }
        }
        other.commit().await.unwrap();
        (&mut write).await;
        std::pin::Pin::new(&mut write).take_output().unwrap()
    };
    Race(case.scope, case.observe(racing.boxed_local()).await)
}

async fn delete_orphans(case: Case<'_>) {
    let delete = || case.delete(Some(Expr::col("id").not_in_subquery(links())));
    race(case, ADD_LINK, delete()).await.assert(1, [1, 2, 3]);
    race(case, MOVE_LINK, delete()).await.assert(2, [1, 3]);
}

#[on_backends(mariadb, mysql)]
async fn a_delete_of_orphans_keeps_a_row_that_was_just_linked(t: TestDb) {
    for_each_case_of(&t, Schema::Flat, &[Table::Default], delete_orphans).await;
}

#[on_backends(mariadb, mysql)]
async fn a_delete_of_orphans_cascades_only_from_the_current_orphans(t: TestDb) {
    let tables = [Table::Default, Table::Uncaptured];
    for_each_case_of(&t, Schema::Children, &tables, delete_orphans).await;
}

#[on_backends(mariadb, mysql)]
async fn a_delete_with_in_includes_a_row_that_was_just_linked(t: TestDb) {
    let tables = [Table::Default, Table::Uncaptured];
    for_each_case_of(&t, Schema::Children, &tables, async |case| {
        let delete = || case.delete(Some(Expr::col("id").in_subquery(links())));
        race(case, ADD_LINK, delete()).await.assert(3, [4]);
        race(case, MOVE_LINK, delete()).await.assert(2, [2, 4]);
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn an_update_with_in_includes_a_row_that_was_just_linked(t: TestDb) {
    for_each_case(&t, Schema::Flat, async |case| {
        let update = || case.update("n", "0", Some(Expr::col("id").in_subquery(links())));
        race(case, ADD_LINK, update()).await.assert(3, [0, 0, 0, 4]);
        race(case, MOVE_LINK, update())
            .await
            .assert(2, [0, 2, 0, 4]);
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn an_update_with_not_exists_skips_a_row_that_was_just_linked(t: TestDb) {
    const IS_ORPHAN: &str = "NOT EXISTS (SELECT 1 FROM link WHERE lot_id = $table.id)";
    for_each_case(&t, Schema::Flat, async |case| {
        let update = || case.update("n", "0", Some(case.expr(IS_ORPHAN)));
        race(case, ADD_LINK, update()).await.assert(1, [1, 2, 3, 0]);
        race(case, MOVE_LINK, update())
            .await
            .assert(2, [1, 0, 3, 0]);
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_key_change_of_an_uncaptured_parent_cascades_from_the_current_row(t: TestDb) {
    for_each_case_of(&t, Schema::Children, &[Table::Uncaptured], async |case| {
        let update = Query::update()
            .table(case.table.name())
            .value("id", 100)
            .and_where(Expr::col("id").lt(3))
            .and_where(Expr::col("id").in_subquery(links()))
            .take();
        let outcome = race(case, MOVE_LINK, Write::Update(update.into())).await;
        outcome.assert(1, [2, 3, 4, 1]);
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn an_insert_from_a_select_includes_a_row_that_was_just_linked(t: TestDb) {
    for_each_case_of(&t, Schema::Flat, &[Table::Default], async |case| {
        let copy = || case.copy(Expr::col("id").in_subquery(links()));
        let outcome = race(case, ADD_LINK, copy()).await;
        outcome.assert(3, [1, 2, 3, 4, 1, 2, 3]);
        let outcome = race(case, MOVE_LINK, copy()).await;
        outcome.assert(2, [1, 2, 3, 4, 1, 3]);
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn an_insert_of_orphans_skips_a_row_that_was_just_linked(t: TestDb) {
    for_each_case_of(&t, Schema::Flat, &[Table::Default], async |case| {
        let copy = case.copy(Expr::col("id").not_in_subquery(links()));
        race(case, ADD_LINK, copy).await.assert(1, [1, 2, 3, 4, 4]);
    })
    .await;
}
