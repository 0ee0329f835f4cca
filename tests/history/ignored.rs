//! Columns in `ignore(...)`, which neither fill the history nor block an undo.

use hare_seaorm::capture::{CaptureProfile, Payload};
use hare_seaorm::history::{self, Change};
use hare_seaorm::{EntityChange, outbox};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict};
use sea_orm::{EntityTrait, NotSet, Set};

use crate::entities::{edit_envelopes, refused_undo, replace_in_payloads};

const VIEWS: i32 = 100;

pub struct Catalog;

impl CaptureProfile for Catalog {
    type Outbox = outbox::Entity;
    type Functions = ();
    const APP: Option<&'static str> = Some("ignored");
    const PAYLOAD: Payload = Payload::BeforeAndAfter;
    const HISTORY: bool = true;
}

macro_rules! product {
    ($module:ident, $table:literal, $($capture:tt)*) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(ignore(views), $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub price: i32,
                pub views: i32,
                #[sea_orm(column_type = "Text")]
                pub description: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

product!(product, "product", profile = super::Catalog);
product!(
    portable,
    "portable",
    profile = super::Catalog,
    strategy = "portable"
);
product!(
    audited,
    "audited",
    profile = super::Catalog,
    outbox = hare_seaorm::history::Entity
);
product!(
    delivered,
    "delivered",
    app = "ignored",
    payload = "before_and_after"
);
product!(
    never_updated,
    "never_updated",
    profile = super::Catalog,
    operations(insert, delete)
);

mod account {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "account")]
    #[hare(capture(profile = super::Catalog, exclude(logins)))]
    #[hare(capture(ignore(logins, address, seen_at), skip_unchanged(ignore(score))))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub level: i32,
        pub score: i32,
        pub logins: i32,
        #[hare(sensitive)]
        pub address: String,
        pub seen_at: DateTimeUtc,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Adds 1 to a column in all rows of the entity in `$module`.
macro_rules! increment {
    ($t:ident, $module:ident, $column:ident) => {{
        let column = $module::Column::$column;
        let update = $module::Entity::update_many().col_expr(column, Expr::col(column).add(1));
        assert_eq!(update.exec(&$t.db).await.unwrap().rows_affected, 1);
    }};
}

/// Returns the row 1 of the entity in `$module`, with a description of 20 KB.
macro_rules! row {
    ($module:ident, $price:expr, $views:expr) => {
        $module::ActiveModel {
            id: Set(1),
            price: Set($price),
            views: Set($views),
            description: Set("x".repeat(20_000)),
        }
    };
}

/// Returns the number of events in `hare_outbox` and in `hare_history`.
async fn counts(t: &TestDb) -> [i64; 2] {
    [t.count("hare_outbox").await, t.count("hare_history").await]
}

/// Runs a product's life. `$copies` is the number of rows per event in the outbox and the history.
macro_rules! assert_life {
    ($t:ident, $module:ident, $copies:expr) => {{
        use $module::{Column, Entity};
        let stored = async || {
            let row = Entity::find().one(&$t.db).await.unwrap();
            row.map(|row| (row.price, row.views))
        };
        let load = async || history::of_id::<Entity>(1, &$t.db).await.unwrap();
        $t.execute("DELETE FROM hare_outbox; DELETE FROM hare_history")
            .await;
        $t.create_table(Entity).await;

        row!($module, 10, 0).insert(&$t.db).await.unwrap();
        row!($module, 10, 1).update(&$t.db).await.unwrap();
        let conflict = OnConflict::column(Column::Id)
            .update_columns([Column::Price, Column::Views])
            .to_owned();
        let upsert = Entity::insert(row!($module, 10, 2)).on_conflict(conflict);
        upsert.exec_without_returning(&$t.db).await.unwrap();
        for _ in 2..VIEWS {
            increment!($t, $module, Views);
        }
        assert_eq!(counts(&$t).await, $copies);

        row!($module, 12, VIEWS + 1).update(&$t.db).await.unwrap();
        increment!($t, $module, Views);
        let history = load().await;
        let [inserted, edited] = [0, 1].map(|index| history.changes[index].occurred_at);
        let later = edited + std::time::Duration::from_micros(1);
        let then = history.at(later).unwrap().unwrap();
        assert_eq!((then.price, then.views), (Set(12), NotSet));
        let differences = history.differences(inserted, later).unwrap();
        assert!(differences.iter().map(|d| &d.column).eq(["price"]));

        history::undo(&history.changes[1..], &$t.db).await.unwrap();
        assert_eq!(stored().await, Some((10, VIEWS + 2)));

        increment!($t, $module, Views);
        Entity::delete_by_id(1).exec(&$t.db).await.unwrap();
        let changes = load().await.changes;
        history::undo(&changes[1..], &$t.db).await.unwrap();
        assert_eq!(stored().await, Some((10, VIEWS + 3)));

        increment!($t, $module, Views);
        history::undo(&changes[..1], &$t.db).await.unwrap();
        assert_eq!(stored().await, None);
    }};
}

#[on_every_backend]
async fn a_view_counter_neither_fills_the_history_nor_blocks_an_undo(t: TestDb) {
    Box::pin(async { assert_life!(t, product, [1, 1]) }).await;
    if t.backend == Backend::Postgres {
        Box::pin(async { assert_life!(t, portable, [1, 1]) }).await;
    }
}

#[on_backends(postgres, sqlite)]
async fn ignore_works_with_a_single_event_table(t: TestDb) {
    Box::pin(async { assert_life!(t, audited, [0, 1]) }).await;
    Box::pin(async { assert_life!(t, delivered, [1, 0]) }).await;
}

async fn product_changes(t: &TestDb) -> Vec<Change> {
    let history = history::of_id::<product::Entity>(1, &t.db).await;
    history.unwrap().changes
}

#[on_backends(sqlite)]
async fn events_contain_ignored_columns(t: TestDb) {
    t.create_table(product::Entity).await;
    row!(product, 10, 0).insert(&t.db).await.unwrap();
    increment!(t, product, Views);
    row!(product, 12, 2).update(&t.db).await.unwrap();
    let event = t.outbox().await.remove(1);
    let change = EntityChange::<product::Entity>::from_event(event).unwrap();
    let views = [change.before(), change.after()].map(|row| row.unwrap().views);
    assert_eq!(views, [1, 2]);
}

#[on_backends(sqlite)]
async fn stored_updates_of_only_ignored_columns_are_skipped(t: TestDb) {
    t.create_table(product::Entity).await;
    row!(product, 10, 0).insert(&t.db).await.unwrap();
    for price in [11, 12, 13] {
        row!(product, price, price).update(&t.db).await.unwrap();
    }
    // Turn the first and the last update into views, as recorded before the entity had `ignore`.
    t.execute("UPDATE product SET price = 12").await;
    replace_in_payloads(&t, "hare_history", r#""price":11"#, r#""price":10"#).await;
    replace_in_payloads(&t, "hare_history", r#""price":13"#, r#""price":12"#).await;
    let changes = product_changes(&t).await;

    // The later edit of the price does not conflict with a view, but still with the insert.
    history::undo(&changes[1..2], &t.db).await.unwrap();
    assert_eq!(counts(&t).await, [4, 4]);
    let error = refused_undo(&t, &changes[..2]).await;
    assert!(error.contains(&changes[2].event_id.to_string()), "{error}");

    history::undo(&changes[2..3], &t.db).await.unwrap();
    assert_eq!(t.count("product WHERE price = 10 AND views = 13").await, 1);

    // With `payload = "after"`, only `changed` shows that an update was a view.
    edit_envelopes(&t, "hare_history", |envelope| {
        if envelope["after"]["views"] == 11 {
            envelope["before"] = serde_json::Value::Null;
            envelope["changed"] = serde_json::json!(["views"]);
        }
    })
    .await;
    let changes = product_changes(&t).await;
    history::undo(&changes, &t.db).await.unwrap();
    assert_eq!(t.count("product").await, 0);
}

#[on_backends(postgres, sqlite)]
async fn ignore_combines_with_omitted_and_uncompared_columns(t: TestDb) {
    t.create_table(account::Entity).await;
    // On SQLite, the nanoseconds are recorded in `hare_exact`.
    let row = |level, visit: u8| account::ActiveModel {
        id: Set(1),
        level: Set(level),
        logins: Set(visit.into()),
        address: Set(format!("10.0.0.{visit}")),
        seen_at: Set(chrono::DateTime::from_timestamp_nanos(visit.into())),
        score: NotSet,
    };
    let mut new = row(0, 1);
    new.score = Set(0);
    new.insert(&t.db).await.unwrap();
    row(0, 2).update(&t.db).await.unwrap();
    assert_eq!(counts(&t).await, [1, 1]);
    increment!(t, account, Score);
    assert_eq!(counts(&t).await, [1, 2]);

    // The later updates cancel out, apart from their ignored columns.
    for (level, visit) in [(1, 3), (2, 4), (1, 5)] {
        row(level, visit).update(&t.db).await.unwrap();
    }
    let history = history::of_id::<account::Entity>(1, &t.db).await.unwrap();
    let changes = history.changes;
    history::undo(&changes[2..3], &t.db).await.unwrap();
    let kept = "account WHERE level = 0 AND logins = 5 AND address = '10.0.0.5'";
    assert_eq!(t.count(kept).await, 1);

    refused_undo(&t, &changes[..1]).await;
    history::undo(&changes[..2], &t.db).await.unwrap();
    assert_eq!(t.count("account").await, 0);
}

#[on_backends(sqlite)]
async fn without_captured_updates_only_other_columns_block_an_undo(t: TestDb) {
    t.create_table(never_updated::Entity).await;
    row!(never_updated, 10, 0).insert(&t.db).await.unwrap();
    let history = history::of_id::<never_updated::Entity>(1, &t.db).await;
    let changes = history.unwrap().changes;
    row!(never_updated, 11, 1).update(&t.db).await.unwrap();
    refused_undo(&t, &changes).await;
    row!(never_updated, 10, 2).update(&t.db).await.unwrap();
    history::undo(&changes, &t.db).await.unwrap();
    assert_eq!(counts(&t).await, [2, 2]);
}

/// The event's value is stale, so it cannot show which rows the delete would cascade to.
#[on_backends(sqlite)]
async fn an_undo_does_not_cascade_through_an_ignored_column(t: TestDb) {
    t.create_table(product::Entity).await;
    row!(product, 10, 0).insert(&t.db).await.unwrap();
    t.execute(
        "CREATE UNIQUE INDEX by_views ON product (views); UPDATE product SET views = 5;
         CREATE TABLE award (views int REFERENCES product (views) ON DELETE CASCADE);
         INSERT INTO award VALUES (5)",
    )
    .await;
    let error = refused_undo(&t, &product_changes(&t).await).await;
    assert!(error.contains("`views`") && error.contains("`ignore`"));
}
