//! The tables and their entities. All have the same columns, so any statement fits any of them.

use std::collections::BTreeMap;

use hare_seaorm_tests::TestDb;
use sea_orm::{DbBackend, QueryResult, Statement};

/// An uncaptured table, which captured rows reference in [`Schema::Cascades`].
pub const OWNER: &str = "node_owner";
/// An uncaptured table without foreign keys, for subqueries and joins.
pub const LINK: &str = "node_link";
/// A table for each payload and strategy. A capturing connection needs one entity per table.
pub const CAPTURED: [&str; 6] = [
    "node_after",
    "node_both",
    "node_keys",
    "node_both_portable",
    "node_after_portable",
    "node_keys_portable",
];
pub const COLUMNS: [&str; 6] = ["id", "label", "parent_id", "owner_id", "n", "revision"];

/// The values of [`COLUMNS`].
pub type Row = [Option<i32>; 6];
/// Rows by table and `label`. No write changes a label, so it identifies a row whose key changes.
pub type Rows = BTreeMap<(&'static str, i32), Row>;

macro_rules! entity {
    ($module:ident, $table:tt, $($capture:tt)+) => {
        entity!(@ $module, $table, {
            #[derive(hare_seaorm::ChangeCapture)]
            #[hare(capture(app = "graph", topic = "{table}", $($capture)+))]
            #[hare(capture(ordering_key_may_change))]
        });
    };
    (@ $module:ident, $table:tt, { $($attributes:tt)* }) => {
        pub mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel)]
            #[sea_orm(table_name = $table)]
            $($attributes)*
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                #[sea_orm(unique)]
                pub label: i32,
                pub parent_id: Option<i32>,
                pub owner_id: Option<i32>,
                pub n: i32,
                pub revision: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(@ plain, "node_owner", {});
impl sea_orm::ActiveModelBehavior for plain::ActiveModel {}
entity!(after, "node_after", payload = "after");
entity!(both, "node_both", payload = "before_and_after");
entity!(keys, "node_keys", payload = "keys");
entity!(
    after_portable,
    "node_after_portable",
    payload = "after",
    strategy = "portable"
);
entity!(
    both_portable,
    "node_both_portable",
    payload = "before_and_after",
    strategy = "portable"
);
entity!(
    keys_portable,
    "node_keys_portable",
    payload = "keys",
    strategy = "portable"
);

pub fn has_before_image(table: &str) -> bool {
    table.starts_with("node_both")
}

pub fn has_after_image(table: &str) -> bool {
    !table.starts_with("node_keys")
}

pub fn is_portable(table: &str) -> bool {
    table.ends_with("portable")
}

/// Returns whether the action of `parent_id` is `SET NULL` instead of `CASCADE`.
pub fn sets_null(table: &str) -> bool {
    matches!(table, "node_keys" | "node_both_portable")
}

/// The foreign keys of the captured tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Schema {
    Flat,
    /// `parent_id` references the same table, without an action.
    SelfReferences,
    /// `parent_id` references the same table, with an action.
    Trees,
    /// `parent_id` references the previous table of [`CAPTURED`], and `owner_id` references
    /// [`OWNER`]. Both have an action.
    Cascades,
}

impl Schema {
    fn foreign_keys(self, index: usize) -> String {
        let key = |column: &str, parent: &str, actions: &str| {
            format!(", FOREIGN KEY ({column}) REFERENCES {parent} (id) {actions}")
        };
        let cascade = "ON DELETE CASCADE ON UPDATE CASCADE";
        let actions = match sets_null(CAPTURED[index]) {
            true => "ON DELETE SET NULL ON UPDATE CASCADE",
            false => cascade,
        };
        match self {
            Self::Flat => String::new(),
            Self::SelfReferences => key("parent_id", CAPTURED[index], ""),
            Self::Trees => key("parent_id", CAPTURED[index], actions),
            Self::Cascades if index == 0 => key("owner_id", OWNER, cascade),
            Self::Cascades => {
                key("owner_id", OWNER, cascade) + &key("parent_id", CAPTURED[index - 1], actions)
            }
        }
    }

    pub async fn create(self, t: &TestDb) {
        let uncaptured = [OWNER, LINK].map(|table| (table, String::new()));
        let captured = (0..CAPTURED.len()).map(|index| (CAPTURED[index], self.foreign_keys(index)));
        for (table, foreign_keys) in uncaptured.into_iter().chain(captured) {
            t.execute(&format!(
                "CREATE TABLE {table} (id integer PRIMARY KEY, label integer NOT NULL UNIQUE, \
                 parent_id integer, owner_id integer, n integer NOT NULL DEFAULT 7, \
                 revision integer NOT NULL{foreign_keys})"
            ))
            .await;
        }
    }
}

/// Formats a row as an SQL tuple.
pub fn tuple(row: &Row) -> String {
    let values = row.map(|value| value.map_or("NULL".to_owned(), |value| value.to_string()));
    format!("({})", values.join(", "))
}

/// Returns the SQL that inserts `rows`. `tables` lists parents before their children.
pub fn insert_sql(tables: &[&str], rows: &Rows) -> String {
    let inserts = tables.iter().filter_map(|table| {
        let rows = rows.iter().filter(|((name, _), _)| name == table);
        let tuples = Vec::from_iter(rows.map(|(_, row)| tuple(row))).join(", ");
        (!tuples.is_empty()).then(|| format!("INSERT INTO {table} VALUES {tuples};"))
    });
    Vec::from_iter(inserts).join("\n")
}

pub async fn clear(t: &TestDb, tables: &[&str]) {
    // InnoDB checks a self-reference after each row.
    let deletes = tables
        .iter()
        .rev()
        .map(|table| format!("UPDATE {table} SET parent_id = NULL; DELETE FROM {table}"));
    t.execute(&Vec::from_iter(deletes).join("; ")).await;
}

/// Returns the query for [`decode`].
pub fn select(backend: DbBackend, tables: &[&'static str]) -> Statement {
    let selects = tables
        .iter()
        .map(|table| format!("SELECT {table}.*, '{table}' AS source FROM {table}"));
    let sql = Vec::from_iter(selects).join(" UNION ALL ");
    Statement::from_string(backend, sql)
}

pub fn decode(results: Vec<QueryResult>, tables: &[&'static str]) -> Rows {
    let mut rows = Rows::new();
    for found in results {
        let row: Row = std::array::from_fn(|index| found.try_get_by_index(index).unwrap());
        let source: String = found.try_get("", "source").unwrap();
        let table = tables.iter().find(|table| **table == source).unwrap();
        rows.insert((*table, row[1].expect("a label")), row);
    }
    rows
}
