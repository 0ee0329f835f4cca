//! A table with a key of one column, and one with a key of two columns and a child table.
//!
//! The entities omit the [typed columns](TYPED), so a write can store anything there.

use std::collections::BTreeMap;

use hare_seaorm_tests::{Backend, TestDb, numbers};
use sea_orm::{ConnectionTrait, DbBackend, Statement, Value};

pub const TYPED: [&str; 5] = ["words", "bytes", "exact", "real_number", "moment"];

/// Each row's `n`, and the text of its other columns, by `label`. A child's label is negative.
pub type Rows = BTreeMap<i32, (i32, String)>;

macro_rules! entity {
    ($module:ident, $table:tt, ($($key:ident: $type:ty),+), $($capture:tt)+) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "sizes", $($capture)+))]
            pub struct Model {
                $(
                    #[sea_orm(primary_key, auto_increment = false)]
                    pub $key: $type,
                )+
                pub label: i32,
                pub n: i32,
                pub revision: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

entity!(sized_single, "sized_single", (id: i32), payload = "after");
entity!(sized_child, "sized_child", (id: i32), payload = "after");
entity!(
    sized_pair,
    "sized_pair",
    (id: i32, code: String),
    payload = "before_and_after",
    strategy = "portable"
);

pub async fn create(t: &TestDb) {
    let (bytes, moment) = match t.backend {
        Backend::Postgres => ("bytea", "timestamp"),
        Backend::Sqlite => ("blob", "text"),
        Backend::MariaDb | Backend::MySql => ("varbinary(99)", "datetime(6)"),
    };
    let common = "label integer NOT NULL, n integer NOT NULL, revision integer NOT NULL";
    let typed = format!(
        "words varchar(99) DEFAULT '12', bytes {bytes} DEFAULT '12', \
         exact decimal(40, 20) DEFAULT 1.5, real_number double precision DEFAULT 2.5, \
         moment {moment} DEFAULT '2026-01-02 03:04:05'"
    );
    let pair = "id integer NOT NULL, code varchar(9) NOT NULL";
    t.execute(&format!(
        "CREATE TABLE sized_single (id integer PRIMARY KEY, {common}, {typed}); \
         CREATE TABLE sized_pair ({pair}, {common}, {typed}, PRIMARY KEY (id, code)); \
         CREATE TABLE sized_child ({pair}, {common}, PRIMARY KEY (id), \
         FOREIGN KEY (id, code) REFERENCES sized_pair (id, code) ON DELETE CASCADE)"
    ))
    .await;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Table {
    Single,
    Pair,
}

impl Table {
    pub fn name(self) -> &'static str {
        match self {
            Self::Single => "sized_single",
            Self::Pair => "sized_pair",
        }
    }

    /// Returns the key's columns, with their values in the row `label`.
    pub fn key(self, label: i32) -> Vec<(&'static str, Value)> {
        let code = (self == Self::Pair).then(|| ("code", "é".into()));
        Vec::from_iter([("id", label.into())].into_iter().chain(code))
    }

    pub async fn fill(self, t: &TestDb, rows: usize) {
        let (columns, values) = match self {
            Self::Single => ("id", "n"),
            Self::Pair => ("id, code", "n, 'é'"),
        };
        t.execute(&format!(
            "DELETE FROM sized_child; DELETE FROM sized_pair; DELETE FROM sized_single; \
             INSERT INTO {} ({columns}, label, n, revision) SELECT {values}, n, 7, 0 FROM {}; \
             INSERT INTO sized_child SELECT id, code, -label, 0, 0 FROM sized_pair \
             WHERE label % 8 = 1",
            self.name(),
            numbers(rows)
        ))
        .await;
    }

    pub async fn rows(self, db: &impl ConnectionTrait) -> Rows {
        let backend = db.get_database_backend();
        let texts = ["revision"]
            .into_iter()
            .chain(TYPED)
            .map(|it| match backend {
                DbBackend::MySql => format!("IFNULL(HEX(CONCAT({it})), 'NULL')"),
                DbBackend::Postgres => format!("quote_nullable({it})"),
                _ => format!("quote({it})"),
            });
        let texts = Vec::from_iter(texts);
        let text = match backend {
            DbBackend::MySql => format!("CONCAT_WS(' ', {})", texts.join(", ")),
            _ => texts.join(" || ' ' || "),
        };
        let sql = format!(
            "SELECT label, n, {text} FROM {} UNION ALL SELECT label, n, '' FROM sized_child",
            self.name()
        );
        let rows = db.query_all_raw(Statement::from_string(backend, sql)).await;
        Rows::from_iter(rows.unwrap().iter().map(|row| {
            let (label, n, text) = row.try_get_many_by_index().unwrap();
            (label, (n, text))
        }))
    }
}
