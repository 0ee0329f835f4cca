//! An entity's four hooks run around a captured write, as often as they do in plain SeaORM.

use hare_seaorm_tests::shop::hooked::{self, hooks_of};
use hare_seaorm_tests::{Shop, TestDb, on_backends, on_every_backend};
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ConnectionTrait, EntityTrait, IntoActiveModel, NotSet,
    Set, TransactionTrait, Unchanged,
};
use serde_json::json;

/// Its hooks write rows of another captured entity.
mod busy {
    use hare_seaorm::ChangeCapture;
    use hare_seaorm_tests::shop::widget::both::ActiveModel as Widget;
    use sea_orm::entity::prelude::*;
    use sea_orm::{Set, Unchanged};

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "busy")]
    #[hare(capture(app = "shop", hooks))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    fn widget(name: &str) -> Widget {
        Widget {
            name: Set(name.to_owned()),
            ..Default::default()
        }
    }

    #[hare_seaorm::behavior]
    impl ActiveModelBehavior for ActiveModel {
        async fn before_save<C: ConnectionTrait>(
            self,
            db: &C,
            _insert: bool,
        ) -> Result<Self, DbErr> {
            widget("before").insert(db).await?;
            Ok(self)
        }

        async fn after_save<C: ConnectionTrait>(
            model: Model,
            db: &C,
            _insert: bool,
        ) -> Result<Model, DbErr> {
            let after = widget("after").insert(db).await?;
            let larger = Widget {
                id: Unchanged(after.id),
                size: Set(100),
                ..Default::default()
            };
            larger.update(db).await?;
            Ok(model)
        }

        async fn before_delete<C: ConnectionTrait>(self, db: &C) -> Result<Self, DbErr> {
            widget("before").insert(db).await?;
            Ok(self)
        }

        async fn after_delete<C: ConnectionTrait>(self, db: &C) -> Result<Self, DbErr> {
            widget("after").insert(db).await?;
            Ok(self)
        }
    }
}

fn new_busy() -> busy::ActiveModel {
    busy::ActiveModel {
        name: Set("bee".to_owned()),
        ..Default::default()
    }
}

/// Runs an insert, an update and a delete with the entity's inherent methods.
async fn write_busy(db: &impl ConnectionTrait) {
    let mut row = new_busy().insert(db).await.unwrap().into_active_model();
    row.name = Set("wasp".to_owned());
    row.update(db).await.unwrap().delete(db).await.unwrap();
}

/// Runs the same writes with SeaORM's trait methods, as generic code does.
async fn write_busy_by_trait(db: &impl ConnectionTrait) {
    let row = ActiveModelTrait::insert(new_busy(), db).await.unwrap();
    let mut row = row.into_active_model();
    row.name = Set("wasp".to_owned());
    let row = ActiveModelTrait::update(row, db).await.unwrap();
    ActiveModelTrait::delete(row.into_active_model(), db)
        .await
        .unwrap();
}

/// Asserts that every write emitted an event, in the order of the writes.
async fn assert_busy_events(t: &TestDb) {
    let events = t.take_events().await;
    let name = |event: &hare_seaorm_tests::Event| {
        let image = if event.operation() == "delete" {
            "before"
        } else {
            "after"
        };
        event.payload[image]["name"].as_str().unwrap().to_owned()
    };
    let summaries: Vec<_> = events
        .iter()
        .map(|event| format!("{} {}", event.operation(), name(event)))
        .collect();
    let expected: [&[&str]; 3] = [
        &[
            "insert before",
            "insert bee",
            "insert after",
            "update after",
        ],
        &[
            "insert before",
            "update wasp",
            "insert after",
            "update after",
        ],
        &["insert before", "delete wasp", "insert after"],
    ];
    assert_eq!(summaries, expected.concat());
}

fn new(name: &str) -> hooked::ActiveModel {
    hooked::ActiveModel {
        id: NotSet,
        name: Set(name.to_owned()),
    }
}

#[on_every_backend]
async fn hooks_run_once_each_and_may_change_the_model(t: Shop) {
    let (row, ran) = hooks_of(new("  nut ").insert(&t.db)).await;
    let row = row.unwrap();
    assert_eq!(row.name, "nut");
    assert_eq!(ran, ["before_save true", "after_save true nut"]);
    assert_eq!(t.event().await.payload["after"]["name"], json!("nut"));

    let mut change = row.into_active_model();
    change.name = Set(" bolt".to_owned());
    let (row, ran) = hooks_of(change.update(&t.db)).await;
    assert_eq!(ran, ["before_save false", "after_save false bolt"]);
    assert_eq!(t.event().await.payload["after"]["name"], json!("bolt"));

    let row = row.unwrap();
    let change = hooked::ActiveModel {
        id: Unchanged(row.id),
        name: Set("nail".to_owned()),
    };
    let (_, ran) = hooks_of(change.update_without_returning(&t.db)).await;
    assert_eq!(ran, ["before_save false"]);
    assert_eq!(t.event().await.operation(), "update");

    let (_, ran) = hooks_of(row.delete(&t.db)).await;
    assert_eq!(ran, ["before_delete", "after_delete"]);
    assert_eq!(t.event().await.payload["before"]["name"], json!("nail"));
}

#[on_every_backend]
async fn hooks_run_once_each_in_generic_code(t: Shop) {
    let txn = t.db.begin().await.unwrap();
    let (row, ran) = hooks_of(ActiveModelTrait::insert(new(" nut"), &txn)).await;
    assert_eq!(ran, ["before_save true", "after_save true nut"]);
    let mut change = row.unwrap().into_active_model();
    change.name = Set("bolt".to_owned());
    let (row, ran) = hooks_of(ActiveModelTrait::update(change, &txn)).await;
    assert_eq!(ran, ["before_save false", "after_save false bolt"]);
    let (_, ran) = hooks_of(ActiveModelTrait::delete(
        row.unwrap().into_active_model(),
        &txn,
    ))
    .await;
    assert_eq!(ran, ["before_delete", "after_delete"]);
    txn.commit().await.unwrap();
    let operations: Vec<_> = t
        .take_events()
        .await
        .iter()
        .map(|event| event.operation().to_owned())
        .collect();
    assert_eq!(operations, ["insert", "update", "delete"]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn writes_in_hooks_are_captured(t: Shop) {
    t.create_table(busy::Entity).await;
    write_busy(&t.db).await;
    assert_busy_events(&t).await;
    let txn = t.db.begin().await.unwrap();
    write_busy(&txn).await;
    txn.commit().await.unwrap();
    assert_busy_events(&t).await;
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    write_busy(&capturing).await;
    capturing.commit().await.unwrap();
    assert_busy_events(&t).await;
    let undone = t.db.begin().await.unwrap();
    write_busy(&undone).await;
    undone.rollback().await.unwrap();
    assert_eq!(t.take_events().await, []);
}

#[on_every_backend]
async fn writes_in_hooks_are_captured_in_generic_code(t: Shop) {
    t.create_table(busy::Entity).await;
    let txn = t.db.begin().await.unwrap();
    write_busy_by_trait(&txn).await;
    txn.commit().await.unwrap();
    assert_busy_events(&t).await;
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    write_busy_by_trait(&capturing).await;
    capturing.commit().await.unwrap();
    assert_busy_events(&t).await;
    write_busy_by_trait(&hare_seaorm::Connection::new(t.db.clone())).await;
    assert_busy_events(&t).await;
}

// An error in `after_save` does not undo the row in SeaORM, so the event is also kept.
#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_error_after_the_write_leaves_row_and_event(t: Shop) {
    let txn = t.db.begin().await.unwrap();
    new("refuse").insert(&txn).await.unwrap_err();
    ActiveModelTrait::insert(new("refuse"), &txn)
        .await
        .unwrap_err();
    txn.commit().await.unwrap();
    assert_eq!(hooked::Entity::find().all(&t.db).await.unwrap().len(), 2);
    assert_eq!(t.take_events().await.len(), 2);
}

#[test]
fn a_custom_new_is_preserved() {
    assert_eq!(hooked::ActiveModel::new(), new("fresh"));
}
