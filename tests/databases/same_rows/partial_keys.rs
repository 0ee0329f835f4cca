//! The table's primary key is `(tenant, id)`, but the entity declares only `id`.

use hare_seaorm::capture::check_only;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait};

use super::case::{Case, for_each_case};
use super::tables::{Schema, Table, lot};

/// Gives three tenants a row with the id 1. Their values of `n` are 10, 20 and 30.
async fn fill(case: Case<'_>) {
    case.execute(
        "DELETE FROM $table; \
         INSERT INTO $table (tenant, id, n) VALUES (1, 1, 10), (2, 1, 20), (3, 1, 30)",
    )
    .await;
}

/// Returns filters that match only the row of tenant 2.
fn tenant_filters() -> [Expr; 2] {
    let tenant = || Expr::col("tenant").eq(2);
    [tenant(), Expr::col("id").eq(1).and(tenant())]
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn an_update_writes_only_the_row_of_its_tenant(t: TestDb) {
    for_each_case(&t, Schema::Tenants, async |case| {
        for filter in tenant_filters() {
            fill(case).await;
            let outcome = case.run(case.update("n", "n + 1", Some(filter))).await;
            outcome.assert(1, [10, 21, 30]);
        }
    })
    .await;
}

#[on_every_backend]
async fn a_delete_removes_only_the_row_of_its_tenant(t: TestDb) {
    for_each_case(&t, Schema::Tenants, async |case| {
        for filter in tenant_filters() {
            fill(case).await;
            let outcome = case.run(case.delete(Some(filter))).await;
            outcome.assert(1, [10, 30]);
        }
    })
    .await;
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn an_update_that_assigns_its_filter_column_writes_no_other_tenant(t: TestDb) {
    for_each_case(&t, Schema::Tenants, async |case| {
        fill(case).await;
        let update = case.update("n", "n + 1", Some(Expr::col("n").eq(20)));
        let outcome = case.run(update).await;
        if t.backend.is_mysql_family() {
            // There is no `RETURNING`, and neither the key nor the filter identifies the new row.
            outcome.assert_unless_refused(1, [10, 21, 30]);
        } else {
            outcome.assert(1, [10, 21, 30]);
        }
    })
    .await;
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn an_update_of_two_rows_with_the_same_key_is_exact_or_refused(t: TestDb) {
    for_each_case(&t, Schema::Tenants, async |case| {
        fill(case).await;
        let update = case.update("n", "n + 1", Some(Expr::col("tenant").gt(1)));
        let outcome = case.run(update).await;
        if case.table.has_before_images() || t.backend.is_mysql_family() {
            outcome.assert_unless_refused(2, [10, 21, 31]);
        } else {
            outcome.assert(2, [10, 21, 31]);
        }
    })
    .await;
}

#[on_backends(postgres)]
async fn a_cascade_that_reaches_two_rows_with_the_same_key_is_refused(t: TestDb) {
    Schema::Flat.create(&t, Table::Default).await;
    t.execute(
        "CREATE TABLE lot_child (id int, tenant int, note text, PRIMARY KEY (tenant, id), \
         parent_id int REFERENCES lot ON DELETE CASCADE, n int REFERENCES lot ON DELETE CASCADE); \
         INSERT INTO lot (id) VALUES (1), (2); \
         INSERT INTO lot_child VALUES (7, 1, '', 1, 2), (7, 2, '', 2, 1)",
    )
    .await;
    let error = lot::Entity::delete_by_id(1).exec(&t.db).await.unwrap_err();
    assert!(error.to_string().contains("is not unique"), "{error}");
    assert_eq!(t.count("lot_child").await, 2);
}

#[on_backends(postgres)]
async fn a_delete_of_whole_trees_may_include_rows_with_the_same_key(t: TestDb) {
    Schema::Tenants.create(&t, Table::Default).await;
    t.execute(
        "ALTER TABLE lot ADD FOREIGN KEY (tenant, parent_id) REFERENCES lot ON DELETE CASCADE; \
         INSERT INTO lot (tenant, id, parent_id) VALUES (1, 1, NULL), (1, 2, 1), (2, 2, NULL)",
    )
    .await;
    lot::Entity::delete_many().exec(&t.db).await.unwrap();
    assert_eq!((t.count("lot").await, t.count("hare_outbox").await), (0, 3));
}

async fn is_reported(t: &TestDb, entity: &str) -> bool {
    let report = check_only(&t.db, |label| label == entity).await.unwrap();
    report.problems().concat().contains("is not unique")
}

#[on_every_backend]
async fn the_check_fails_unless_a_unique_index_covers_the_declared_key(t: TestDb) {
    Schema::Flat.create(&t, Table::Default).await;
    assert!(!is_reported(&t, "shop.Lot").await);

    Schema::Tenants.create(&t, Table::Default).await;
    assert!(is_reported(&t, "shop.Lot").await);
    let mut insufficient = vec![
        "CREATE INDEX lot_id ON lot (id)",
        "CREATE UNIQUE INDEX lot_wider ON lot (id, n)",
    ];
    if t.backend.is_mysql_family() {
        insufficient.push("CREATE UNIQUE INDEX lot_prefix ON lot (note(5))");
    } else {
        insufficient.push("CREATE UNIQUE INDEX lot_partial ON lot (id) WHERE tenant = 1");
        insufficient.push("CREATE UNIQUE INDEX lot_computed ON lot (id, lower(note))");
    }
    for index in insufficient {
        t.execute(index).await;
        assert!(is_reported(&t, "shop.Lot").await, "{index}");
    }
    t.execute("CREATE UNIQUE INDEX lot_key ON lot (id)").await;
    assert!(!is_reported(&t, "shop.Lot").await);
}

crate::entities::entity!(lot_pair, "lot_pair", [], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub tenant: i32,
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
});

#[on_every_backend]
async fn the_check_accepts_a_unique_index_on_a_part_of_the_declared_key(t: TestDb) {
    t.execute("CREATE TABLE lot_pair (tenant integer NOT NULL, id integer NOT NULL)")
        .await;
    assert!(is_reported(&t, "shop.LotPair").await);
    t.execute("CREATE UNIQUE INDEX lot_key ON lot_pair (id)")
        .await;
    assert!(!is_reported(&t, "shop.LotPair").await);
}
