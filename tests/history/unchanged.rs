//! The history of entities with `skip_unchanged`, with and without `capture(history)`.

use hare_seaorm::history::{self, Change};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{Backend, TestDb, on_every_backend};
use sea_orm::sea_query::{ColumnDef, Expr, OnConflict};
use sea_orm::{EntityTrait, NotSet, QueryOrder, Set};
use sea_orm_migration::SchemaManager;

mod tenant_outbox {
    #[hare_seaorm::outbox_event(table_name = "unchanged_outbox")]
    pub struct Model {
        pub tenant_id: i32,
    }
}

macro_rules! page {
    ($module:ident, $table:literal, $($capture:tt)*) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "unchanged", payload = "before_and_after", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub tenant_id: i32,
                pub title: String,
                pub touched: i32,
                pub notes: Option<String>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}

            /// Returns the row 1 with all columns set, except `notes`.
            pub(super) fn row(title: &str, touched: i32) -> ActiveModel {
                ActiveModel {
                    id: sea_orm::Set(1),
                    tenant_id: sea_orm::Set(7),
                    title: sea_orm::Set(title.to_owned()),
                    touched: sea_orm::Set(touched),
                    notes: sea_orm::NotSet,
                }
            }
        }
    };
}

page!(
    kept_page,
    "unchanged_kept_page",
    history,
    outbox = super::tenant_outbox::Entity,
    outbox_columns(tenant_id),
    exclude(notes),
    skip_unchanged(ignore(touched))
);
page!(
    page,
    "unchanged_page",
    exclude(notes),
    skip_unchanged(ignore(touched))
);

struct Pages;

impl Pages {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        let outbox = OutboxTable::new("unchanged_outbox")
            .column(ColumnDef::new("tenant_id").integer().not_null());
        outbox.create(&SchemaManager::new(&t.db)).await.unwrap();
        t.create_table(kept_page::Entity).await;
        t.create_table(page::Entity).await;
        t
    }
}

/// Returns the number of events in the custom outbox and in `hare_history`.
async fn counts(t: &TestDb) -> (i64, i64) {
    let delivered = t.count("unchanged_outbox WHERE tenant_id = 7").await;
    (delivered, t.count("hare_history").await)
}

#[on_every_backend]
async fn history_records_the_changes_that_are_not_delivered(t: Pages) {
    use kept_page::{Column, Entity, row};
    let upsert = |title: &str, touched: i32| {
        let conflict = OnConflict::column(Column::Id)
            .update_columns([Column::Title, Column::Touched])
            .to_owned();
        Entity::insert(row(title, touched))
            .on_conflict(conflict)
            .exec_without_returning(&t.db)
    };
    upsert("draft", 0).await.unwrap();
    upsert("draft", 0).await.unwrap();
    row("draft", 0).update(&t.db).await.unwrap();
    assert_eq!(counts(&t).await, (1, 1));

    upsert("draft", 1).await.unwrap();
    let touch = Entity::update_many().col_expr(Column::Touched, Expr::val(2));
    assert_eq!(touch.exec(&t.db).await.unwrap().rows_affected, 1);
    assert_eq!(counts(&t).await, (1, 3));

    upsert("review", 3).await.unwrap();
    row("final", 4).update(&t.db).await.unwrap();
    assert_eq!(counts(&t).await, (3, 5));
    let history = history::of_id::<Entity>(1, &t.db).await.unwrap();
    let delivered = tenant_outbox::Entity::find().order_by_asc(tenant_outbox::Column::Sequence);
    let delivered: Vec<_> = delivered
        .all(&t.db)
        .await
        .unwrap()
        .iter()
        .map(|event| event.id)
        .collect();
    assert_eq!(
        delivered,
        [0, 3, 4].map(|index: usize| history.changes[index].event_id)
    );

    // An update without an event is no conflict.
    row("final", 4).update(&t.db).await.unwrap();
    history::undo(&history.changes[2..], &t.db).await.unwrap();
    let restored = Entity::find_by_id(1).one(&t.db).await.unwrap().unwrap();
    assert_eq!((restored.title.as_str(), restored.touched), ("draft", 1));
}

#[on_every_backend]
async fn undoing_a_change_from_the_outbox_checks_the_history(t: Pages) {
    use kept_page::{Column, Entity, row};
    let from_outbox = async || -> Vec<Change> {
        let events = tenant_outbox::Entity::find().order_by_asc(tenant_outbox::Column::Sequence);
        events
            .all(&t.db)
            .await
            .unwrap()
            .iter()
            .filter_map(Change::from_event)
            .collect()
    };
    row("draft", 0).insert(&t.db).await.unwrap();
    Entity::update_many()
        .col_expr(Column::Notes, Expr::val("keep"))
        .exec(&t.db)
        .await
        .unwrap();
    assert_eq!(counts(&t).await, (1, 2));
    let insert = from_outbox().await;

    let history = history::of_id::<Entity>(1, &t.db).await.unwrap();
    let error = history::undo(&insert, &t.db).await.unwrap_err();
    let conflict = format!("changed again by event {}", history.changes[1].event_id);
    assert!(error.to_string().contains(&conflict), "{error}");

    row("final", 0).update(&t.db).await.unwrap();
    let update = from_outbox().await.split_off(1);
    history::undo(&update, &t.db).await.unwrap();

    t.execute("DELETE FROM hare_history").await;
    let error = history::undo(&insert, &t.db).await.unwrap_err();
    assert!(
        error.to_string().contains("no copy in `hare_history`"),
        "{error}"
    );
    assert_eq!(
        t.count("unchanged_kept_page WHERE title = 'draft' AND notes = 'keep'")
            .await,
        1
    );
}

#[on_every_backend]
async fn without_history_an_ignored_column_is_unknown(t: Pages) {
    page::row("draft", 0).insert(&t.db).await.unwrap();
    page::row("final", 1).update(&t.db).await.unwrap();
    page::row("final", 2).update(&t.db).await.unwrap();

    let history = history::of_id::<page::Entity>(1, &t.db).await.unwrap();
    assert_eq!(history.changes.len(), 2);
    let later = history.changes[1].occurred_at + std::time::Duration::from_micros(1);
    let then = history.at(later).unwrap().unwrap();
    assert_eq!(
        (then.title, then.touched),
        (Set("final".to_owned()), NotSet)
    );

    let error = history::undo(&history.changes[1..], &t.db)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("`skip_unchanged`"), "{error}");
    assert_eq!(
        t.count("unchanged_page WHERE title = 'final' AND touched = 2")
            .await,
        1
    );

    // The skipped update now lies between two events.
    page::row("archived", 2).update(&t.db).await.unwrap();
    let history = history::of_id::<page::Entity>(1, &t.db).await.unwrap();
    let error = history::undo(&history.changes[1..], &t.db)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("between this event") && error.contains("`skip_unchanged`"),
        "{error}"
    );
}

#[on_every_backend]
async fn undo_refuses_to_delete_a_column_that_can_change_without_an_event(t: Pages) {
    page::row("draft", 0).insert(&t.db).await.unwrap();
    let annotate = page::Entity::update_many().col_expr(page::Column::Notes, Expr::val("keep"));
    annotate.exec(&t.db).await.unwrap();
    kept_page::row("draft", 0).insert(&t.db).await.unwrap();
    let untracked = history::of_id::<page::Entity>(1, &t.db).await.unwrap();
    let tracked = history::of_id::<kept_page::Entity>(1, &t.db).await.unwrap();
    history::undo(&tracked.changes, &t.db).await.unwrap();
    let error = history::undo(&untracked.changes, &t.db).await.unwrap_err();
    assert!(error.to_string().contains("notes"), "{error}");
    assert_eq!(t.count("unchanged_page WHERE notes = 'keep'").await, 1);
}

#[on_every_backend]
async fn outbox_columns_are_erased_or_reported(t: Pages) {
    kept_page::row("draft", 0).insert(&t.db).await.unwrap();
    kept_page::row("final", 0).update(&t.db).await.unwrap();
    t.execute("UPDATE unchanged_outbox SET published_at = created_at")
        .await;
    let history = history::of_id::<kept_page::Entity>(1, &t.db).await.unwrap();
    let erase = async |options| {
        let report = history::erase_with(&history.changes[..1], options, &t.db).await;
        Vec::from_iter(report.unwrap().remaining_columns)
    };
    let options = history::EraseOptions::new();
    let remaining = erase(options.clone()).await;
    let options = options.column::<tenant_outbox::Entity>(tenant_outbox::Column::TenantId, 0);
    assert!(erase(options).await.is_empty());
    assert_eq!(counts(&t).await, (1, 2));
    assert_eq!(remaining, ["tenant_id"]);
}
