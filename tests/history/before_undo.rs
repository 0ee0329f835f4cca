//! An entity's `before_undo` function, which refuses an undo or sets ignored columns.

use chrono::{DateTime, Utc};
use hare_seaorm::capture::{Operation, UndoWrite};
use hare_seaorm::history::{self, Change};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait};
use sea_orm::{ColumnTrait, DbErr, EntityTrait, QueryFilter};

use crate::entities::refused_undo;

macro_rules! entity {
    ($name:ident, $table:literal, $function:path) => {
        mod $name {
            use sea_orm::entity::prelude::*;

            #[derive(
                Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture,
            )]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "guarded", payload = "before_and_after", history))]
            #[hare(capture(ignore(version, updated_at), before_undo = $function))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                #[sea_orm(unique)]
                pub number: i32,
                pub version: i32,
                pub updated_at: DateTimeUtc,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}

            pub fn row(id: i32, number: i32, version: i32) -> ActiveModel {
                ActiveModel {
                    id: sea_orm::Set(id),
                    number: sea_orm::Set(number),
                    version: sea_orm::Set(version),
                    updated_at: sea_orm::Set("2020-01-01T00:00:00Z".parse().unwrap()),
                }
            }
        }
    };
}

entity!(page, "guarded_page", super::advance);
entity!(ledger, "guarded_ledger", super::forbid);

fn undone_at() -> DateTime<Utc> {
    "2026-02-03T04:05:06Z".parse().unwrap()
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "the option requires this signature"
)]
fn advance(write: &mut UndoWrite<page::Entity>) -> Result<(), DbErr> {
    let next = write.current(page::Column::Version).add(1);
    write.set(page::Column::Version, next);
    write.set(page::Column::UpdatedAt, undone_at());
    Ok(())
}

fn forbid(write: &mut UndoWrite<ledger::Entity>) -> Result<(), DbErr> {
    write.set(ledger::Column::Number, 0);
    match write.operation() {
        Operation::Delete => Err(DbErr::Custom("the ledger is append-only".to_owned())),
        _ => Ok(()),
    }
}

async fn changes(t: &TestDb, id: i32) -> Vec<Change> {
    let history = history::of_id::<page::Entity>(id, &t.db).await;
    history.unwrap().changes
}

/// Returns the number and the version of a page that an undo has written.
async fn undone(t: &TestDb, id: i32) -> (i32, i32) {
    let page = page::Entity::find_by_id(id)
        .one(&t.db)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(page.updated_at, undone_at());
    (page.number, page.version)
}

#[on_every_backend]
async fn an_undo_advances_the_version_in_its_own_write(t: TestDb) {
    let db = &t.db;
    t.create_table(page::Entity).await;
    page::row(1, 10, 1).insert(db).await.unwrap();
    page::row(1, 20, 2).update(db).await.unwrap();
    history::undo(&changes(&t, 1).await[1..], db).await.unwrap();
    assert_eq!(undone(&t, 1).await, (10, 3));
    let all = changes(&t, 1).await;
    let after: serde_json::Value = all[2].after.as_ref().unwrap().parse().unwrap();
    assert_eq!((all.len(), &after["version"]), (3, &3.into()));

    let stale = page::Entity::update_many().col_expr(page::Column::Number, Expr::val(99));
    let stale = stale.filter(page::Column::Version.eq(2)).exec(db).await;
    assert_eq!(stale.unwrap().rows_affected, 0);

    page::row(1, 30, 4).update(db).await.unwrap();
    page::Entity::delete_by_id(1).exec(db).await.unwrap();
    history::undo(&changes(&t, 1).await[3..], db).await.unwrap();
    assert_eq!(undone(&t, 1).await, (10, 6));
    history::undo(&changes(&t, 1).await, db).await.unwrap();
    assert_eq!(t.count("guarded_page").await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_insert_that_is_merged_with_an_update_advances_it_too(t: TestDb) {
    let db = &t.db;
    t.create_table(page::Entity).await;
    page::row(1, 10, 1).insert(db).await.unwrap();
    page::row(1, 20, 2).update(db).await.unwrap();
    page::Entity::delete_by_id(1).exec(db).await.unwrap();
    // The row cannot return with the number that it had at its delete.
    page::row(2, 20, 1).insert(db).await.unwrap();
    history::undo(&changes(&t, 1).await[1..], db).await.unwrap();
    assert_eq!(undone(&t, 1).await, (10, 3));
}

#[on_backends(sqlite)]
async fn an_entity_keeps_its_history_and_refuses_the_whole_undo(t: TestDb) {
    let db = &t.db;
    t.create_table(page::Entity).await;
    t.create_table(ledger::Entity).await;
    ledger::row(1, 10, 1).insert(db).await.unwrap();
    page::row(1, 10, 1).insert(db).await.unwrap();
    let entries = async || {
        history::of_id::<ledger::Entity>(1, db)
            .await
            .unwrap()
            .changes
    };
    let error = refused_undo(&t, &[entries().await, changes(&t, 1).await].concat()).await;
    assert!(error.contains("the ledger is append-only"), "{error}");
    assert_eq!(
        t.count("guarded_page").await + t.count("guarded_ledger").await,
        2
    );

    ledger::row(1, 20, 2).update(db).await.unwrap();
    let error = refused_undo(&t, &entries().await[1..]).await;
    assert!(
        error.contains("`number`") && error.contains("`ignore(...)`"),
        "{error}"
    );
}
