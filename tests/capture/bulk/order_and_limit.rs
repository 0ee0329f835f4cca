//! `ORDER BY` and `LIMIT` in writes whose rows capture reads first.

use std::collections::BTreeSet;

use hare_seaorm::Connection;
use hare_seaorm_tests::{Shop, TestDb, numbers, on_backends};
use sea_orm::QueryTrait;
use sea_orm::sea_query::{Expr, ExprTrait, Order, Values};

use super::keys;
use super::part::{Column, Entity};

async fn ids_where(t: &TestDb, condition: &str) -> BTreeSet<i64> {
    let sql = format!("SELECT id FROM part WHERE {condition}");
    let rows = t.rows(&sql).await;
    rows.iter()
        .map(|row| i64::from(row.try_get_by_index::<i32>(0).unwrap()))
        .collect()
}

async fn take_emitted_ids(t: &TestDb) -> BTreeSet<i64> {
    let keys = keys(&t.take_events().await);
    keys.iter().map(|key| key.as_i64().unwrap()).collect()
}

/// SeaORM's own builders need the result of a single statement, even for more than a chunk of rows.
/// The random order stands for any difference between the plans of the SELECT and the write.
#[on_backends(mariadb, mysql)]
async fn a_large_write_with_a_limit_emits_events_for_exactly_its_rows(t: Shop) {
    t.create_table(Entity).await;
    let source = numbers(5_200);
    t.execute(&format!("INSERT INTO part (code) SELECT n FROM {source}"))
        .await;
    let db = Connection::new(t.db.clone());

    let mut update = sea_orm::Update::many(Entity).col_expr(Column::Stock, Expr::val(2));
    QueryTrait::query(&mut update)
        .order_by_expr(Expr::cust("RAND()"), Order::Asc)
        .limit(5_100);
    assert_eq!(update.exec(&db).await.unwrap().rows_affected, 5_100);
    assert_eq!(take_emitted_ids(&t).await, ids_where(&t, "stock = 2").await);

    let all = ids_where(&t, "TRUE").await;
    let mut delete = sea_orm::Delete::many(Entity);
    QueryTrait::query(&mut delete)
        .order_by_expr(Expr::cust("RAND()"), Order::Asc)
        .limit(5_100);
    assert_eq!(delete.exec(&db).await.unwrap().rows_affected, 5_100);
    let remaining = ids_where(&t, "TRUE").await;
    assert_eq!(take_emitted_ids(&t).await, &all - &remaining);
}

#[on_backends(mariadb, mysql)]
async fn a_delete_keeps_an_order_that_has_values(t: Shop) {
    t.create_table(Entity).await;
    t.execute("ALTER TABLE part ADD parent int, ADD FOREIGN KEY (parent) REFERENCES part (id)")
        .await;
    let by_list = Order::Field(Values(vec![2.into(), 1.into()]));
    for (expr, order) in [
        (Expr::col(Column::Id).mul(-1), Order::Asc),
        (Expr::col(Column::Id), by_list),
    ] {
        t.execute("INSERT INTO part (id, code, parent) VALUES (1, 'a', NULL), (2, 'b', 1)")
            .await;
        // In primary key order, the foreign key would reject the delete.
        let mut delete = Entity::delete_many();
        QueryTrait::query(&mut delete).order_by_expr(expr, order);
        assert_eq!(delete.exec(&t.db).await.unwrap().rows_affected, 2);
        assert_eq!(t.take_events().await.len(), 2);
    }
}
