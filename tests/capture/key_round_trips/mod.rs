//! Capture reads the keys of the rows that it locks, and then looks up or writes those rows by key.
//!
//! Invariant: such a statement reaches exactly the rows that the keys came from, or the write fails
//! and changes nothing. `programs/equivalence/keys/` checks that with random types and values.

mod character_sets;
mod long_lists;
mod long_writes;
mod snapshots;
mod timestamps;

use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::sea_query::Expr;

/// Declares a captured entity with these key fields, followed by `label`, `n` and further fields.
/// No write changes a `label`, so it identifies a row whatever its key decodes to.
macro_rules! entity {
    (
        $module:ident, $table:tt, $payload:tt,
        ($($key:ident: $key_type:ty),+) $(, $field:ident: $field_type:ty)*
    ) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "round_trips", topic = "{table}", payload = $payload))]
            #[hare(capture(ordering_key_may_change))]
            pub struct Model {
                $(
                    #[sea_orm(primary_key, auto_increment = false)]
                    pub $key: $key_type,
                )+
                pub label: i32,
                pub n: i32,
                $(pub $field: $field_type,)*
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}
use entity;

/// Takes the events, and returns them sorted as `operation table label`.
async fn changes(t: &TestDb) -> Vec<String> {
    let mut changes = Vec::from_iter(t.take_events().await.iter().map(|event| {
        let image = match event.operation() {
            "delete" => "before",
            _ => "after",
        };
        let label = &event.payload[image]["label"];
        format!("{} {} {label}", event.operation(), event.topic)
    }));
    changes.sort();
    changes
}

/// Returns what [`changes`] returns if each of these rows has one event.
fn each(change: &str, labels: impl IntoIterator<Item = i32>) -> Vec<String> {
    let mut changes = Vec::from_iter(labels.into_iter().map(|label| format!("{change} {label}")));
    changes.sort();
    changes
}

/// Returns the sorted labels of `rows`, which is a table with an optional `WHERE` clause.
async fn labels(t: &TestDb, rows: &str) -> Vec<i32> {
    let sql = format!("SELECT label FROM {rows} ORDER BY label");
    let rows = t.rows(&sql).await;
    Vec::from_iter(rows.iter().map(|row| row.try_get("", "label").unwrap()))
}

/// Returns the filter with which a worker claims the rows of `table` that match `condition`.
fn claim(t: &TestDb, table: &str, condition: &str) -> Expr {
    let lock = match t.backend {
        Backend::Sqlite => "",
        _ => "FOR UPDATE SKIP LOCKED",
    };
    let claimed = format!("SELECT label FROM {table} WHERE {condition} LIMIT 9 {lock}");
    Expr::cust(format!("label IN (SELECT label FROM ({claimed}) j)"))
}
