//! A `WITH` clause can hide a write in any statement. A capturing connection refuses the statement
//! if events would be lost.

use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::on_backends;
use sea_orm::sea_query::{
    CommonTableExpression, Expr, ExprTrait, Query, SubQueryStatement, WithClause,
};
use sea_orm::{ConnectionTrait, DbErr, QueryTrait, StreamTrait};

use super::cascade::{Market, folder};

fn with(statement: impl Into<SubQueryStatement>) -> WithClause {
    let table = CommonTableExpression::new()
        .query(statement)
        .table_name("done")
        .to_owned();
    WithClause::new().cte(table).to_owned()
}

fn is_refused<T>(result: Result<T, DbErr>) -> bool {
    let Err(error) = result else { return false };
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "{error:?}"
    );
    true
}

#[on_backends(postgres)]
async fn a_with_that_deletes_captured_rows_is_refused_before_any_statement(t: Market) {
    let db = Connection::new(t.db.clone());
    t.execute("CREATE TABLE diary (id INT)").await;
    // `wagon` is not captured, but its deletes cascade to `seal`.
    for table in ["seal", "wagon"] {
        let deleting = || with(Query::delete().from_table(table).take());
        let one = || Query::select().expr(Expr::cust("1")).take();
        let (select, query) = (
            one().with_cte(deleting()).to_owned(),
            one().with(deleting()),
        );
        let delete = Query::delete()
            .from_table("diary")
            .with_cte(deleting())
            .to_owned();
        let mut update =
            folder::Entity::update_many().col_expr(folder::Column::ParentId, Expr::val(5));
        update.query().with_cte(deleting());
        let refused = vec![
            is_refused(db.query_all(&select).await),
            is_refused(db.query_one(&query).await),
            is_refused(db.execute(&delete).await),
            is_refused(update.clone().exec_with_returning(&db).await),
            is_refused(update.exec(&db).await),
            is_refused(db.stream(&select).await),
            is_refused(db.stream(&query).await),
            is_refused(db.stream(&delete).await),
        ];
        assert_eq!(refused, [true; 8], "{table}");
    }
    assert_eq!((t.count("seal").await, t.events().await), (2, vec![]));
}

#[on_backends(postgres, sqlite)]
async fn a_with_may_update_an_uncaptured_parent_but_not_a_referenced_column(t: Market) {
    t.execute("CREATE TABLE category (id INT PRIMARY KEY, size INT)")
        .await;
    t.execute(
        "CREATE TABLE product (id INT PRIMARY KEY, category_id INT NOT NULL \
         REFERENCES category (id) ON UPDATE CASCADE)",
    )
    .await;
    t.execute("INSERT INTO category VALUES (1, 1)").await;
    t.execute("INSERT INTO product VALUES (1, 1)").await;
    let db = Connection::new(t.db.clone());
    let set = |column: &'static str| {
        let update = Query::update()
            .table("category")
            .value(column, 2)
            .and_where(Expr::col("id").eq(1))
            .take();
        update.with(with(Query::select().expr(Expr::cust("1")).take()))
    };
    assert_eq!(db.execute(&set("size")).await.unwrap().rows_affected(), 1);
    assert!(is_refused(db.execute(&set("id")).await));
    assert_eq!(t.count("product WHERE category_id = 1").await, 1);
}
