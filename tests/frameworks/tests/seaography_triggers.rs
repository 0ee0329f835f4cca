//! Checks that capture triggers cover Seaography's built-in mutations on PostgreSQL.
#![deny(warnings)]

use std::sync::LazyLock;

use async_graphql::dynamic::Schema;
use hare_seaorm::capture::triggers;
use hare_seaorm_frameworks::{create_table, mutate, on_postgres, take_events, topics};
use sea_orm::{ConnectionTrait, DatabaseConnection, EntityTrait, PaginatorTrait};
use seaography::{Builder, BuilderContext};
use serde_json::json;

mod loan {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "loan")]
    #[hare(capture(app = "library", payload = "before_and_after", triggers))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
    }
}

const CREATE_ONE: &str = r#"loanCreateOne(data: { status: "a" }) { id }"#;

async fn schema(db: &DatabaseConnection) -> Schema {
    static CONTEXT: LazyLock<BuilderContext> = LazyLock::new(BuilderContext::default);

    create_table(db, loan::Entity).await;
    let mut builder = Builder::new(&CONTEXT, db.clone());
    seaography::register_entity!(builder, loan);
    builder.schema_builder().data(db.clone()).finish().unwrap()
}

#[tokio::test]
async fn each_mutation_emits_one_event_per_row() {
    // Each row is an id, with its status before and after the mutation.
    let cases = [
        (CREATE_ONE, "inserted", json!([[1, null, "a"]])),
        (
            r#"loanCreateBatch(data: [{ status: "b" }, { status: "c" }]) { id }"#,
            "inserted",
            json!([[2, null, "b"], [3, null, "c"]]),
        ),
        (
            r#"loanUpdate(data: { status: "d" }, filter: { id: { lte: 2 } }) { id }"#,
            "updated",
            json!([[1, "a", "d"], [2, "b", "d"]]),
        ),
        (
            "loanDelete(filter: { id: { gte: 2 } })",
            "deleted",
            json!([[2, "d", null], [3, "c", null]]),
        ),
    ];
    on_postgres(|db| async move {
        let schema = schema(&db).await;
        triggers::install().run(&db).await.unwrap();
        for (mutation, operation, expected) in cases {
            mutate(&schema, mutation).await.unwrap();
            let mut rows = Vec::new();
            for (topic, payload) in take_events(&db).await {
                assert_eq!(topic, format!("library.loan.{operation}"));
                let (before, after) = (&payload["before"], &payload["after"]);
                rows.push(json!([payload["pk"], before["status"], after["status"]]));
            }
            rows.sort_by_key(|row| row[0].as_i64());
            assert_eq!(json!(rows), expected, "{mutation}");
        }
    })
    .await;
}

async fn assert_rejected(schema: &Schema, db: &DatabaseConnection, state: &str, fix: &str) {
    let rows = loan::Entity::find().count(db).await.unwrap();
    let error = mutate(schema, CREATE_ONE).await.unwrap_err();
    for part in ["a generic insert of `library.Loan` on a pool", state, fix] {
        assert!(error.contains(part), "{error}");
    }
    assert_eq!(loan::Entity::find().count(db).await.unwrap(), rows);
    assert_eq!(take_events(db).await, []);
}

async fn assert_captured(schema: &Schema, db: &DatabaseConnection) {
    mutate(schema, CREATE_ONE).await.unwrap();
    assert_eq!(topics(&take_events(db).await), ["library.loan.inserted"]);
}

#[tokio::test]
async fn create_one_is_rejected_while_the_triggers_are_missing_or_disabled() {
    on_postgres(|db| async move {
        let schema = schema(&db).await;
        assert_rejected(&schema, &db, "not installed", "triggers::install").await;
        triggers::install().run(&db).await.unwrap();
        assert_captured(&schema, &db).await;

        for (sql, state) in [
            ("ALTER TABLE loan DISABLE TRIGGER USER", "disabled"),
            (r#"DROP TRIGGER "0_hare" ON loan"#, "missing"),
        ] {
            db.execute_unprepared(sql).await.unwrap();
            assert_rejected(&schema, &db, state, "triggers::refresh").await;
            triggers::refresh().run(&db).await.unwrap();
            assert_captured(&schema, &db).await;
        }

        triggers::remove().run(&db).await.unwrap();
        assert_rejected(&schema, &db, "not installed", "triggers::install").await;
    })
    .await;
}
