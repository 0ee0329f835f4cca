//! Entities and assertions for the tests that count the events of each row.
//!
//! The tables have the same columns, so a test can make any of them the parent of another.

use hare_seaorm::capture::{CapturedChange, Extension};
use hare_seaorm_tests::TestDb;
use sea_orm::sea_query::{DeleteStatement, Expr, ExprTrait, Query, UpdateStatement};
use sea_orm::{ConnectionTrait, DbErr, EntityTrait, Related, RelationDef};

use crate::fixture::{entity, install, take_summaries};

macro_rules! entities {
    ($($module:ident, $table:literal, $options:tt;)*) => {$(
        entity!($module, $table, $options, {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            pub parent_id: Option<i32>,
            pub status: String,
        });
    )*};
}

entities! {
    reader, "reader", [triggers, strategy = "portable", ordering_key_may_change];
    visit, "visit", [triggers, operations(update), ordering_key_may_change];
    shelf, "shelf", [extend = super::close_renewals, ordering_key_may_change];
    shelf_sign, "shelf_sign", [ordering_key_may_change];
}

pub mod renewal {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "renewal")]
    #[hare(capture(app = "library", triggers, payload = "before_and_after"))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        /// Declared as unique only to generate `delete_by_parent_id`.
        #[sea_orm(unique)]
        pub parent_id: Option<i32>,
        pub status: String,
    }
}

entity!(reader_link, "reader_link", [
    triggers, operations(insert, delete), ordering_key_may_change
], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub reader_id: i32,
    #[sea_orm(primary_key, auto_increment = false)]
    pub renewal_id: i32,
});

impl Related<reader::Entity> for reader_link::Entity {
    fn to() -> RelationDef {
        let relation = Self::belongs_to(reader::Entity).from(reader_link::Column::ReaderId);
        relation.to(reader::Column::Id).into()
    }
}

impl Related<renewal::Entity> for reader_link::Entity {
    fn to() -> RelationDef {
        let relation = Self::belongs_to(renewal::Entity).from(reader_link::Column::RenewalId);
        relation.to(renewal::Column::Id).into()
    }
}

/// Updates all renewals with raw SQL if a shelf's status is `closed`.
async fn close_renewals<C: ConnectionTrait>(
    db: &C,
    change: CapturedChange<shelf::Entity>,
) -> Result<Option<Extension>, DbErr> {
    if change.after().is_some_and(|shelf| shelf.status == "closed") {
        db.execute_unprepared("UPDATE renewal SET status = 'closed'")
            .await?;
    }
    Ok(None)
}

/// Builds an active model with an id and a status.
macro_rules! row {
    ($module:ident, $id:expr) => {
        $module::ActiveModel {
            id: sea_orm::Set($id),
            status: sea_orm::Set("late".to_owned()),
            ..Default::default()
        }
    };
}
pub(crate) use row;

pub const COLUMNS: &str = "(id int PRIMARY KEY, parent_id int, status text DEFAULT 'open')";

/// Creates the entities' tables and triggers, and `shelf_room`, which has no entity.
pub async fn set_up(t: &TestDb) {
    let tables = [
        "reader",
        "renewal",
        "visit",
        "shelf",
        "shelf_sign",
        "shelf_room",
    ];
    let ddl = tables
        .map(|table| format!("CREATE TABLE {table} {COLUMNS};"))
        .concat()
        + "CREATE TABLE reader_link (reader_id int, renewal_id int,
             PRIMARY KEY (reader_id, renewal_id))";
    install(t, &ddl, &["Reader", "Renewal", "Visit", "ReaderLink"]).await;
}

/// Adds the foreign key `parent`, which cascades updates.
pub async fn add_parent(t: &TestDb, child: &str, parent: &str, on_delete: &str) {
    t.execute(&format!(
        "ALTER TABLE {child} ADD CONSTRAINT parent FOREIGN KEY (parent_id) REFERENCES {parent}
         ON UPDATE CASCADE ON DELETE {on_delete}"
    ))
    .await;
}

/// Returns the DDL of the row trigger `custom`. `when` is, for example, `AFTER UPDATE ON reader`.
pub fn trigger(when: &str, body: &str) -> String {
    let function = when.replace(' ', "_");
    format!(
        "CREATE FUNCTION {function}() RETURNS trigger LANGUAGE plpgsql
           AS $$ BEGIN {body}; RETURN coalesce(NEW, OLD); END $$;
         CREATE TRIGGER custom {when} FOR EACH ROW EXECUTE FUNCTION {function}();"
    )
}

pub fn change_key(table: &'static str, from: i32, to: i32) -> UpdateStatement {
    Query::update()
        .table(table)
        .value("id", to)
        .and_where(Expr::col("id").eq(from))
        .take()
}

pub fn delete_all(table: &'static str) -> DeleteStatement {
    Query::delete().from_table(table).take()
}

/// Runs `sql` and discards all events.
pub async fn seed(t: &TestDb, sql: &str) {
    t.execute(&format!("{sql}; DELETE FROM hare_outbox")).await;
}

/// Removes the events, and compares their summaries with the comma-separated list `expected`.
pub async fn assert_events(t: &TestDb, expected: &str) {
    assert_eq!(take_summaries(t).await.join(", "), expected);
}

/// Runs each line of `script`, which has the form `SQL => expected events`.
pub async fn assert_script(t: &TestDb, script: &str) {
    for line in script.lines() {
        let (sql, expected) = line.split_once("=>").unwrap();
        t.execute(sql).await;
        assert_eq!(take_summaries(t).await.join(", "), expected.trim(), "{sql}");
    }
}
