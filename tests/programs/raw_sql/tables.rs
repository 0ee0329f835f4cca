//! The tables, views and procedures that the scripts use, and the log of their changes.

use hare_seaorm_tests::{Backend, TestDb};

/// The captured tables. One is named like a verb, and one needs quotes.
pub const CAPTURED: [&str; 3] = ["raw_item", "copy", "raw item;2"];

/// The further columns of `raw_other`.
pub const KEYWORD_COLUMNS: [&str; 12] = [
    "begin",
    "delete",
    "do",
    "end",
    "event",
    "join",
    "limit",
    "on",
    "order",
    "returning",
    "set",
    "where",
];

/// Creates the table on which the scripts define triggers and rules.
pub const CREATE_HOOK: &str = "CREATE TABLE raw_hook (id int)";

macro_rules! entity {
    ($module:ident, $table:tt, $model:tt) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(
                Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture,
            )]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "raw", name = $model, topic = "raw"))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub n: Option<i32>,
                pub parent_id: Option<i32>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(item, "raw_item", "Item");
entity!(verb, "copy", "Verb");
entity!(quoted, "raw item;2", "Quoted");

fn quoted(t: &TestDb, name: &str) -> String {
    if t.backend.is_mysql_family() {
        format!("`{name}`")
    } else {
        format!("\"{name}\"")
    }
}

pub async fn create(t: &TestDb) {
    let keywords = KEYWORD_COLUMNS.map(|name| format!(", {} int DEFAULT 1", quoted(t, name)));
    let mut sql = vec![
        "CREATE TABLE raw_log (id int)".to_owned(),
        CREATE_HOOK.to_owned(),
        "CREATE TABLE raw_idle (id int PRIMARY KEY)".to_owned(),
        "CREATE TABLE raw_parent (id int PRIMARY KEY, n int)".to_owned(),
        format!(
            "CREATE TABLE raw_other (id int PRIMARY KEY, n int, s text{})",
            keywords.concat()
        ),
    ];
    let log = "INSERT INTO raw_log VALUES (1);";
    if t.backend == Backend::Postgres {
        sql.push(format!(
            "CREATE FUNCTION raw_log() RETURNS trigger LANGUAGE plpgsql \
             AS 'BEGIN {log} RETURN NULL; END'"
        ));
    }
    for (index, table) in CAPTURED.iter().enumerate() {
        let table = quoted(t, table);
        sql.push(format!(
            "CREATE TABLE {table} (id int PRIMARY KEY, n int, parent_id int, FOREIGN KEY \
             (parent_id) REFERENCES raw_parent (id) ON UPDATE CASCADE ON DELETE CASCADE)"
        ));
        for operation in ["INSERT", "UPDATE", "DELETE"] {
            let action = match t.backend {
                Backend::Postgres => "EXECUTE FUNCTION raw_log()".to_owned(),
                _ => format!("BEGIN {log} END"),
            };
            sql.push(format!(
                "CREATE TRIGGER log_{operation}_{index} AFTER {operation} ON {table} \
                 FOR EACH ROW {action}"
            ));
        }
    }
    for table in ["raw_item", "raw_other", "raw_parent"] {
        sql.push(format!(
            "CREATE VIEW {table}_view AS SELECT id, n FROM {table}"
        ));
        let update = format!("UPDATE {table} SET n = n + 1");
        sql.push(match t.backend {
            Backend::Postgres => format!("CREATE PROCEDURE {table}_call() LANGUAGE sql AS '{update}'"),
            Backend::Sqlite => format!(
                "CREATE TRIGGER {table}_update INSTEAD OF UPDATE ON {table}_view BEGIN {update}; END;
                 CREATE TRIGGER {table}_delete INSTEAD OF DELETE ON {table}_view BEGIN
                    DELETE FROM {table}; END"
            ),
            _ => format!("CREATE PROCEDURE {table}_call() BEGIN {update}; END"),
        });
    }
    t.execute(&sql.join(";\n")).await;
    reset(t).await;
}

/// Restores the initial rows, and empties the log.
pub async fn reset(t: &TestDb) {
    let tables = CAPTURED.map(|table| quoted(t, table));
    let deletes = tables.iter().map(|table| format!("DELETE FROM {table}; "));
    let inserts = (tables.iter()).map(|table| format!("INSERT INTO {table} VALUES (1, 1, 1); "));
    t.execute(&format!(
        "BEGIN; {}DELETE FROM raw_parent; DELETE FROM raw_other; \
         INSERT INTO raw_parent VALUES (1, 1); INSERT INTO raw_other (id, n) VALUES (1, 1); \
         {}DELETE FROM raw_log; COMMIT",
        String::from_iter(deletes),
        String::from_iter(inserts),
    ))
    .await;
}

/// Returns true if a captured row was written since the last [`reset`].
///
/// The rows are compared too, because `TRUNCATE` and MySQL's cascades fire no row trigger.
pub async fn were_captured_rows_written(t: &TestDb) -> bool {
    let is_intact = CAPTURED.map(|table| {
        let table = quoted(t, table);
        format!("EXISTS (SELECT 1 FROM {table} WHERE parent_id = 1)")
    });
    let condition = format!(
        "{} AND NOT EXISTS (SELECT 1 FROM raw_log)",
        is_intact.join(" AND ")
    );
    t.count(&format!("(SELECT 1 AS n) one WHERE {condition}"))
        .await
        == 0
}
