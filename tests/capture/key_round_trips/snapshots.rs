//! The locking read starts no snapshot that the write itself would not start. A lock that the
//! transaction takes later would otherwise protect an outdated read.

use hare_seaorm::Connection;
use hare_seaorm_tests::{TestDb, numbers, on_backends};
use sea_orm::sea_query::{Expr, ExprTrait, Order, Query};
use sea_orm::{ConnectionTrait, DbBackend, IsolationLevel, Statement, TransactionTrait};

use super::{changes, claim, each, entity};

entity!(voucher, "voucher", "before_and_after", (id: i32), desk_id: Option<i32>);

entity!(coupon, "coupon", "after", (shop: i32, code: String));

#[derive(Debug, Clone, Copy)]
enum Write {
    Update,
    Delete,
    DeleteOfUncapturedParent,
    InsertSelect,
}

impl Write {
    const ALL: [Self; 4] = [
        Self::Update,
        Self::Delete,
        Self::DeleteOfUncapturedParent,
        Self::InsertSelect,
    ];

    async fn run(self, db: &impl ConnectionTrait, filter: &'static str) -> u64 {
        let filter = Expr::cust(filter);
        let result = match self {
            Self::Update => {
                let mut update = Query::update();
                db.execute(update.table("voucher").value("n", 1).and_where(filter))
                    .await
            }
            Self::Delete => {
                db.execute(Query::delete().from_table("voucher").and_where(filter))
                    .await
            }
            Self::DeleteOfUncapturedParent => {
                db.execute(Query::delete().from_table("desk").and_where(filter))
                    .await
            }
            Self::InsertSelect => {
                let select = Query::select()
                    .exprs(["id + 10", "label", "0"].map(Expr::cust))
                    .from("desk")
                    .and_where(filter)
                    .take();
                let mut insert = Query::insert();
                insert.into_table("voucher").columns(["id", "label", "n"]);
                db.execute(insert.select_from(select).unwrap()).await
            }
        };
        let result = result.unwrap_or_else(|error| panic!("{self:?}: {error}"));
        result.rows_affected()
    }

    fn change(self) -> &'static str {
        match self {
            Self::Update => "update voucher",
            Self::Delete | Self::DeleteOfUncapturedParent => "delete voucher",
            Self::InsertSelect => "insert voucher",
        }
    }
}

async fn create_tables(t: &TestDb) {
    t.execute(
        "CREATE TABLE desk (id int PRIMARY KEY, label int NOT NULL); \
         CREATE TABLE voucher (id int PRIMARY KEY, label int NOT NULL, n int NOT NULL, \
         desk_id int, FOREIGN KEY (desk_id) REFERENCES desk (id) ON DELETE CASCADE); \
         CREATE TABLE quota (id int PRIMARY KEY, amount int NOT NULL); \
         CREATE TABLE counter (id int PRIMARY KEY, n int NOT NULL); \
         INSERT INTO quota VALUES (1, 1), (2, 2), (3, 2)",
    )
    .await;
}

/// Runs `write` on a transaction of `db`, and returns whether a later read misses a later commit.
async fn starts_snapshot<C>(t: &TestDb, db: &C, write: Write, filter: &'static str) -> bool
where
    C: TransactionTrait,
{
    t.execute(
        "DELETE FROM voucher; DELETE FROM desk; DELETE FROM counter; \
         INSERT INTO desk VALUES (1, 1), (2, 2), (3, 3); \
         INSERT INTO voucher SELECT id, label, 0, id FROM desk",
    )
    .await;
    let txn = db.begin_with_config(Some(IsolationLevel::RepeatableRead), None);
    let txn = txn.await.unwrap();
    assert_eq!(write.run(&txn, filter).await, 2, "{write:?}");
    t.execute("INSERT INTO counter VALUES (1, 1)").await;
    let read = Statement::from_string(DbBackend::MySql, "SELECT n FROM counter");
    let is_hidden = txn.query_one_raw(read).await.unwrap().is_none();
    sea_orm::TransactionSession::commit(txn).await.unwrap();
    is_hidden
}

/// Checks each write with `filter`, which must select the labels 1 and 2.
async fn assert_no_early_snapshot(t: &TestDb, filter: &'static str) {
    let capturing = Connection::new(t.db.clone());
    let (mut early, mut compared) = (Vec::new(), 0);
    for write in Write::ALL {
        let is_plain_early = starts_snapshot(t, &t.db, write, filter).await;
        let is_early = starts_snapshot(t, &capturing, write, filter).await;
        assert_eq!(changes(t).await, each(write.change(), 1..=2));
        compared += usize::from(!is_plain_early);
        early.extend((is_early && !is_plain_early).then_some(write));
    }
    assert!(early.is_empty(), "these start the snapshot: {early:?}");
    assert_ne!(compared, 0, "every plain write starts the snapshot");
}

#[on_backends(mariadb, mysql)]
async fn a_filter_with_a_stored_function_starts_no_snapshot(t: TestDb) {
    create_tables(&t).await;
    t.execute(
        "CREATE FUNCTION max_amount() RETURNS int READS SQL DATA \
         RETURN (SELECT MAX(amount) FROM quota)",
    )
    .await;
    assert_no_early_snapshot(&t, "label <= max_amount()").await;
}

#[on_backends(mariadb, mysql)]
async fn a_filter_with_a_grouped_view_starts_no_snapshot(t: TestDb) {
    create_tables(&t).await;
    t.execute("CREATE VIEW amounts AS SELECT amount, COUNT(*) AS uses FROM quota GROUP BY amount")
        .await;
    assert_no_early_snapshot(&t, "label IN (SELECT amount FROM amounts WHERE uses > 0)").await;
}

#[on_backends(mariadb, mysql)]
async fn such_a_filter_keeps_its_order_and_limit_for_any_keys(t: TestDb) {
    let rows = numbers(400);
    t.execute(&format!(
        "CREATE TABLE coupon (shop int, code varchar(9) CHARACTER SET latin1, label int NOT NULL, \
         n int NOT NULL, PRIMARY KEY (shop, code)); \
         INSERT INTO coupon SELECT n % 3, CONCAT('é, \"', n), n, 0 FROM {rows}; \
         CREATE FUNCTION flipped(x int) RETURNS int DETERMINISTIC RETURN -x"
    ))
    .await;
    let txn = Connection::new(t.db.clone()).begin().await.unwrap();
    let update = Query::update()
        .table("coupon")
        .value("n", 1)
        .and_where(Expr::cust("flipped(label) > -400"))
        .order_by_expr(Expr::cust("flipped(label)"), Order::Asc)
        .limit(300)
        .take();
    assert_eq!(txn.execute(&update).await.unwrap().rows_affected(), 300);
    let copies = Query::select()
        .exprs(["shop + 3", "code", "label + 1000", "0"].map(Expr::cust))
        .from("coupon")
        .and_where(Expr::cust("flipped(label) > -3"))
        .order_by("label", Order::Asc)
        .take();
    let mut insert = Query::insert();
    let insert = (insert.into_table("coupon")).columns(["shop", "code", "label", "n"]);
    (txn.execute(insert.select_from(copies).unwrap()).await).unwrap();
    txn.commit().await.unwrap();

    let events = t.events().await;
    let labels = events.iter().map(|event| &event.payload["after"]["label"]);
    let expected = Vec::from_iter((100..400).rev().chain([1001, 1002]));
    assert_eq!(Vec::from_iter(labels.cloned()), expected);
}

#[on_backends(mariadb, mysql)]
async fn a_claim_with_a_stored_function_does_not_wait_for_other_rows(t: TestDb) {
    t.execute(&format!(
        "CREATE TABLE coupon (shop int, code varchar(9), label int NOT NULL, \
         n int NOT NULL, PRIMARY KEY (shop, code)); \
         INSERT INTO coupon SELECT n, 'a', n, 0 FROM {}; \
         CREATE FUNCTION doubled(x int) RETURNS int DETERMINISTIC RETURN 2 * x",
        numbers(12)
    ))
    .await;
    let other = t.begin().await.unwrap();
    let lock = "SELECT * FROM coupon WHERE shop = 12 AND code = 'a' FOR UPDATE";
    other.execute_unprepared(lock).await.unwrap();
    let db = Connection::new(t.another_pool(1).await);
    let txn = db.begin_with_config(Some(IsolationLevel::ReadCommitted), None);
    let txn = txn.await.unwrap();
    let filter = claim(&t, "coupon", "doubled(label) < 20").and(Expr::cust("shop < 10"));
    let update = Query::update()
        .table("coupon")
        .value("n", 1)
        .and_where(filter)
        .take();
    assert_eq!(txn.execute(&update).await.unwrap().rows_affected(), 9);
    txn.commit().await.unwrap();
    assert_eq!(changes(&t).await, each("update coupon", 1..=9));
}
