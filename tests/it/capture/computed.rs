//! Rows that the database changes as they are written: triggers and generated columns. Events have
//! what is stored.

use hare_seaorm_tests::{Backend, Shop, TestDb, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict};
use sea_orm::{
    ActiveModelTrait, ColumnTrait, NotSet, QueryFilter, Set, TransactionTrait, Unchanged,
};
use serde_json::{Value as Json, json};

use bale::{ActiveModel, Column, Entity};

pub(super) mod bale {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "bale")]
    #[hare(capture(app = "shop", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub label: String,
        pub weight: i32,
        /// Twice the weight, by the database.
        pub postage: Option<i32>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A table whose labels a trigger puts into upper case, where one may change the row that is being
/// written, and whose postage is generated.
pub(super) async fn create(t: &TestDb) {
    t.execute(
        "CREATE TABLE bale (id INT PRIMARY KEY, label VARCHAR(20) NOT NULL, weight INT NOT NULL, \
         postage INT GENERATED ALWAYS AS (weight * 2) STORED)",
    )
    .await;
    match t.backend {
        Backend::Postgres => {
            t.execute(
                "CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql AS \
                 'BEGIN NEW.label = upper(NEW.label); RETURN NEW; END'",
            )
            .await;
            t.execute(
                "CREATE TRIGGER shout BEFORE INSERT OR UPDATE ON bale FOR EACH ROW EXECUTE FUNCTION shout()",
            )
            .await;
        }
        Backend::MariaDb | Backend::MySql => {
            for event in ["INSERT", "UPDATE"] {
                t.execute(&format!(
                    "CREATE TRIGGER shout_{event} BEFORE {event} ON bale FOR EACH ROW SET NEW.label = UPPER(NEW.label)"
                ))
                .await;
            }
        }
        _ => {}
    }
}

fn new(id: i32, label: &str, weight: i32) -> ActiveModel {
    ActiveModel {
        id: Set(id),
        label: Set(label.to_owned()),
        weight: Set(weight),
        postage: NotSet,
    }
}

/// A bale as it is stored.
fn stored(t: &TestDb, id: i32, label: &str, weight: i32) -> Json {
    let label = match t.backend {
        Backend::Sqlite => label.to_owned(),
        _ => label.to_uppercase(),
    };
    json!({"id": id, "label": label, "weight": weight, "postage": weight * 2})
}

async fn images(t: &TestDb) -> Vec<(Json, Json)> {
    let events = t.take_events().await;
    events
        .iter()
        .map(|event| {
            (
                event.payload["before"].clone(),
                event.payload["after"].clone(),
            )
        })
        .collect()
}

#[on_every_backend]
async fn single_row_writes_emit_the_stored_values(t: Shop) {
    create(&t).await;
    let row = new(1, "a", 3).insert(&t.db).await.unwrap();
    assert_eq!(row.postage, Some(6));
    let heavier = || ActiveModel {
        id: Unchanged(1),
        weight: Set(5),
        ..Default::default()
    };
    assert_eq!(heavier().update(&t.db).await.unwrap().postage, Some(10));
    let relabelled = ActiveModel {
        id: Unchanged(1),
        label: Set("b".to_owned()),
        ..Default::default()
    };
    relabelled.update_without_returning(&t.db).await.unwrap();
    let transaction = t.db.begin().await.unwrap();
    ActiveModelTrait::insert(new(2, "c", 1), &transaction)
        .await
        .unwrap();
    transaction.commit().await.unwrap();
    Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    let null = Json::Null;
    assert_eq!(
        images(&t).await,
        [
            (null.clone(), stored(&t, 1, "a", 3)),
            (stored(&t, 1, "a", 3), stored(&t, 1, "a", 5)),
            (stored(&t, 1, "a", 5), stored(&t, 1, "b", 5)),
            (null.clone(), stored(&t, 2, "c", 1)),
            (stored(&t, 1, "b", 5), null),
        ]
    );
}

#[on_every_backend]
async fn bulk_writes_emit_the_stored_values(t: Shop) {
    create(&t).await;
    let null = Json::Null;
    Entity::insert_many([new(1, "a", 1), new(2, "b", 2)])
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    assert_eq!(
        images(&t).await,
        [
            (null.clone(), stored(&t, 1, "a", 1)),
            (null.clone(), stored(&t, 2, "b", 2))
        ]
    );

    let heavier = Expr::col(Column::Weight).add(10);
    let update = Entity::update_many()
        .col_expr(Column::Weight, heavier)
        .col_expr(Column::Label, Expr::val("z"));
    update
        .filter(Column::Weight.gte(2))
        .exec(&t.db)
        .await
        .unwrap();
    assert_eq!(
        images(&t).await,
        [(stored(&t, 2, "b", 2), stored(&t, 2, "z", 12))]
    );

    let upsert = OnConflict::column(Column::Id)
        .update_columns([Column::Label, Column::Weight])
        .to_owned();
    let many = Entity::insert_many([new(2, "y", 7), new(3, "c", 3)]).on_conflict(upsert);
    many.exec_without_returning(&t.db).await.unwrap();
    let mut upserted = images(&t).await;
    upserted.sort_by_key(|(_, after)| after["id"].to_string());
    assert_eq!(
        upserted,
        [
            (stored(&t, 2, "z", 12), stored(&t, 2, "y", 7)),
            (null.clone(), stored(&t, 3, "c", 3))
        ]
    );

    Entity::delete_many()
        .filter(Column::Id.eq(3))
        .exec(&t.db)
        .await
        .unwrap();
    assert_eq!(images(&t).await, [(stored(&t, 3, "c", 3), null)]);
}
