//! Under row-level security, `SELECT ... FOR UPDATE` also applies the UPDATE policies. Without one,
//! it finds no rows, although a DELETE does.

use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::{Expr, ExprTrait};

use super::case::for_each_case;
use super::tables::Schema;

/// Deletes a row as a role that may only select and delete the rows of the `protected` tables.
async fn assert_deletes(t: &TestDb, schema: Schema, protected: &[&str]) {
    for_each_case(t, schema, async |case| {
        case.fill(3).await;
        let role = Role::new(t).await;
        role.grant_only(&["ALL ON ALL TABLES IN SCHEMA public"])
            .await;
        let name = &role.name;
        for table in protected {
            // These policies are dropped with the role.
            case.execute(&format!(
                "ALTER TABLE {table} ENABLE ROW LEVEL SECURITY; \
                 CREATE POLICY reads ON {table} FOR SELECT TO {name} USING (true); \
                 CREATE POLICY deletes ON {table} FOR DELETE TO {name} USING (true)"
            ))
            .await;
        }
        let delete = case.delete(Some(Expr::col((case.table.name(), "id")).eq(2)));
        let outcome = case.run_on(&role.db, delete).await;
        role.drop().await;
        outcome.assert(1, [1, 3]);
    })
    .await;
}

#[on_backends(postgres)]
async fn a_delete_needs_no_update_policy(t: TestDb) {
    assert_deletes(&t, Schema::Flat, &["$table"]).await;
}

#[on_backends(postgres)]
async fn a_cascade_needs_no_update_policy_on_the_parent(t: TestDb) {
    assert_deletes(&t, Schema::Children, &["$table"]).await;
}

#[on_backends(postgres)]
async fn a_cascade_needs_no_update_policy_on_the_child(t: TestDb) {
    assert_deletes(&t, Schema::Children, &["lot_child"]).await;
}

#[on_backends(postgres)]
async fn a_cascade_needs_no_update_policy_on_either_table(t: TestDb) {
    assert_deletes(&t, Schema::Children, &["$table", "lot_child"]).await;
}
