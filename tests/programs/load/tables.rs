//! The tables of the load comparison. Each row belongs to the owner `id % 3`.

use hare_seaorm_tests::{Backend, TestDb, numbers};

/// The captured tables. On PostgreSQL, they use different strategies.
pub const TABLES: [&str; 2] = ["task_after", "task_both"];

macro_rules! entity {
    ($module:ident, $table:tt, $($capture:tt)+) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "load", $($capture)+))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub owner_id: i32,
                pub parent_id: Option<i32>,
                pub status: i32,
                pub n: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(after, "task_after", payload = "after");
entity!(
    both,
    "task_both",
    payload = "before_and_after",
    strategy = "portable"
);

/// The contents of a captured table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rows {
    /// 900 rows. Each owner has ten with the same `n`.
    Flat,
    /// Like `Flat`. Each row references the row of the uncaptured table `project` with its id.
    InProjects,
    /// Like `Flat`. The later rows of each `n` reference the earlier ones of their owner.
    Trees,
    /// 10,000 rows, of which one is `due` each millisecond.
    Expiring,
}

pub async fn create(t: &TestDb, table: &str, rows: Rows) {
    let parent = match rows {
        Rows::InProjects => Some("project"),
        Rows::Trees => Some(table),
        Rows::Flat | Rows::Expiring => None,
    };
    let foreign_key = parent.map_or(String::new(), |parent| {
        format!(", FOREIGN KEY (parent_id) REFERENCES {parent} (id) ON DELETE CASCADE")
    });
    let time = match t.backend {
        Backend::Postgres => "timestamptz",
        _ => "datetime(6)",
    };
    for table in TABLES.into_iter().chain(["project", "owner"]) {
        t.execute(&format!("DROP TABLE IF EXISTS {table}")).await;
    }
    t.execute(&format!(
        "CREATE TABLE owner (id int PRIMARY KEY, n int); \
         INSERT INTO owner VALUES (0, 0), (1, 1), (2, 2); \
         CREATE TABLE project (id int PRIMARY KEY, owner_id int, n int); \
         CREATE INDEX project_owner ON project (owner_id); \
         CREATE TABLE {table} (id int PRIMARY KEY, owner_id int NOT NULL, parent_id int, \
         status int NOT NULL, n int NOT NULL, due {time}{foreign_key}); \
         CREATE INDEX {table}_owner ON {table} (owner_id); \
         CREATE INDEX {table}_parent ON {table} (parent_id)"
    ))
    .await;
}

/// Replaces the rows of `table`, and updates its statistics.
pub async fn fill(t: &TestDb, table: &str, rows: Rows) {
    let is_mysql = t.backend.is_mysql_family();
    let (count, parent, due) = match rows {
        Rows::Flat => (900, "NULL", "NULL"),
        Rows::InProjects => (900, "n", "NULL"),
        Rows::Trees => (900, "CASE WHEN (n - 1) % 30 >= 15 THEN n - 15 END", "NULL"),
        Rows::Expiring if is_mysql => (10_000, "NULL", "NOW(6) + INTERVAL n * 1000 MICROSECOND"),
        Rows::Expiring => (10_000, "NULL", "now() + n * interval '1 millisecond'"),
    };
    let group = if is_mysql { "DIV" } else { "/" };
    let group = format!("(n - 1) {group} 30");
    let (projects, numbers) = (numbers(900), numbers(count));
    let analyze = if is_mysql { "ANALYZE TABLE" } else { "ANALYZE" };
    t.execute(&format!(
        "DELETE FROM {table}; DELETE FROM project; \
         INSERT INTO project SELECT n, n % 3, {group} FROM {projects}; \
         INSERT INTO {table} SELECT n, n % 3, {parent}, 1, {group}, {due} FROM {numbers} \
         ORDER BY 1; \
         {analyze} project; {analyze} {table}"
    ))
    .await;
}
