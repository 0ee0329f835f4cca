//! `ORDER BY` and `LIMIT` in writes that capture replaces with writes by primary key.

use hare_seaorm_tests::{Shop, on_backends};
use sea_orm::QueryTrait;
use sea_orm::sea_query::{Expr, ExprTrait, Order, Values};

use super::part::{Column, Entity};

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
