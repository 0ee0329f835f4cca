//! The startup check finds mistakes in an ordering key that is shared with a parent.

use hare_seaorm::capture::check_only;
use hare_seaorm_tests::{TestDb, on_backends};

macro_rules! entities {
    ($($module:ident, $table:literal $(, $option:ident $(= $value:literal)?)*;)*) => {$(
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "cafe" $(, $option $(= $value)?)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub bill_id: Option<i32>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    )*};
}

entities! {
    bill, "cafe_bill";
    exact, "cafe_exact", ordering_key = "cafe.Bill:{bill_id}";
    plural, "cafe_plural", ordering_key = "cafe.Bills:{bill_id}";
    lower, "cafe_lower", ordering_key = "cafe.bill-{bill_id}";
    other, "cafe_other", ordering_key = "cafe.Table:{bill_id}";
    menu, "cafe_menu", ordering_key = "cafe.Tables";
    waiter, "cafe_waiter", ordering_key = "cafe.Waiter:{bill_id}:{pk}";
    tip, "cafe_tip", ordering_key = "cafe.Waiters:{bill_id}";
}

/// Creates the table of the entity `name`, and returns the warnings that contain `text`.
async fn warnings(t: &TestDb, name: &str, text: &str) -> Vec<String> {
    let table = format!("cafe_{}", name.to_lowercase());
    t.execute(&format!(
        "CREATE TABLE IF NOT EXISTS cafe_bill (id integer PRIMARY KEY, bill_id integer); \
         DROP TABLE IF EXISTS {table}; \
         CREATE TABLE {table} (id integer PRIMARY KEY, bill_id integer, \
         FOREIGN KEY (bill_id) REFERENCES cafe_bill (id) ON DELETE CASCADE)"
    ))
    .await;
    let label = format!("cafe.{name}");
    let report = check_only(&t.db, |known| known == label).await.unwrap();
    let found = report.warnings().iter().filter(|it| it.contains(text));
    found.cloned().collect()
}

#[on_backends(sqlite)]
async fn a_key_that_nearly_matches_a_label_is_reported(t: TestDb) {
    for (name, count) in [("Exact", 0), ("Plural", 1), ("Lower", 1), ("Other", 0)] {
        let found = warnings(&t, name, "starts with `cafe.Bill:`").await;
        assert_eq!(found.len(), count, "{name}: {found:?}");
    }
}

#[on_backends(sqlite)]
async fn only_an_entity_with_a_key_per_row_counts_as_a_parent(t: TestDb) {
    for (name, count) in [("Other", 0), ("Tip", 1)] {
        let found = warnings(&t, name, "correct `ordering_key`").await;
        assert_eq!(found.len(), count, "{name}: {found:?}");
    }
}
