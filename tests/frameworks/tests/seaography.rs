//! Checks that Seaography's built-in mutations on captured entities behave as
//! `docs/reference/writes.md` describes.
#![deny(warnings)]

use std::sync::LazyLock;

use async_graphql::Context;
use async_graphql::dynamic::Schema;
use hare_seaorm::capture::BypassKind;
use hare_seaorm_frameworks::{create_table, database, mutate, take_events, topics};
use sea_orm::{DatabaseConnection, EntityTrait, PaginatorTrait, Set, Unchanged};
use seaography::{Builder, BuilderContext, CustomFields};
use serde_json::json;

mod loan {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "loan")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
    }
}

mod visit {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "visit")]
    #[hare(capture(app = "library", on_pool = "non_atomic"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
    }
}

/// Custom mutations.
struct Desk;

#[CustomFields]
impl Desk {
    async fn return_loan(ctx: &Context<'_>, id: i32) -> async_graphql::Result<loan::Model> {
        let returned = loan::ActiveModel {
            id: Unchanged(id),
            status: Set("returned".to_owned()),
        };
        Ok(returned.update(ctx.data::<DatabaseConnection>()?).await?)
    }
}

/// Builds the schema. Visits always have the built-in mutations, and loans if `loan_mutations` is
/// set.
async fn schema(db: &DatabaseConnection, loan_mutations: bool) -> Schema {
    static CONTEXT: LazyLock<BuilderContext> = LazyLock::new(BuilderContext::default);

    create_table(db, loan::Entity).await;
    create_table(db, visit::Entity).await;
    let mut builder = Builder::new(&CONTEXT, db.clone());
    seaography::register_entity!(builder, loan, mutation: loan_mutations);
    seaography::register_entity!(builder, visit);
    builder.register_custom_mutation::<Desk>();
    builder.schema_builder().data(db.clone()).finish().unwrap()
}

#[tokio::test]
async fn create_one_fails_with_an_error_that_names_the_fix() {
    let (db, detector) = database().await;
    let schema = schema(&db, true).await;
    let refused = mutate(&schema, r#"loanCreateOne(data: { status: "open" }) { id }"#).await;
    let refused = refused.unwrap_err();
    assert!(
        refused.contains("a generic insert of `library.Loan` on a pool"),
        "{refused}"
    );
    assert!(
        refused.contains("give up atomicity with `on_pool = \"non_atomic\"`"),
        "{refused}"
    );
    assert_eq!(loan::Entity::find().count(&db).await.unwrap(), 0);
    detector.assert_none();
}

#[tokio::test]
async fn create_one_is_captured_if_the_entity_allows_non_atomic_writes() {
    let (db, detector) = database().await;
    let schema = schema(&db, true).await;
    let created = mutate(
        &schema,
        r#"visitCreateOne(data: { status: "open" }) { id }"#,
    )
    .await;
    assert_eq!(created, Ok(json!({"visitCreateOne": {"id": 1}})));
    assert_eq!(topics(&take_events(&db).await), ["library.visit.inserted"]);
    detector.assert_none();
}

// Seaography runs a batch insert in a transaction.
#[tokio::test]
async fn create_batch_is_captured() {
    let (db, detector) = database().await;
    let schema = schema(&db, true).await;
    for (entity, topic) in [
        ("loan", "library.loan.inserted"),
        ("visit", "library.visit.inserted"),
    ] {
        let batch = format!(
            r#"{entity}CreateBatch(data: [{{ status: "a" }}, {{ status: "b" }}]) {{ id }}"#
        );
        mutate(&schema, &batch).await.unwrap();
        assert_eq!(topics(&take_events(&db).await), [topic, topic]);
    }
    detector.assert_none();
}

#[tokio::test]
async fn update_and_delete_emit_no_event_and_are_detected_as_bypasses() {
    let (db, detector) = database().await;
    let schema = schema(&db, true).await;
    for entity in ["loan", "visit"] {
        let batch = format!(
            r#"{entity}CreateBatch(data: [{{ status: "a" }}, {{ status: "b" }}]) {{ id }}"#
        );
        mutate(&schema, &batch).await.unwrap();
        take_events(&db).await;

        let update = format!(
            r#"{entity}Update(data: {{ status: "c" }}, filter: {{ id: {{ eq: 1 }} }}) {{ status }}"#
        );
        let updated = mutate(&schema, &update).await.unwrap();
        assert_eq!(
            updated,
            json!({format!("{entity}Update"): [{"status": "c"}]})
        );
        let delete = format!("{entity}Delete(filter: {{ id: {{ eq: 1 }} }})");
        let deleted = mutate(&schema, &delete).await.unwrap();
        assert_eq!(deleted, json!({format!("{entity}Delete"): 1}));
        assert_eq!(take_events(&db).await, []);
    }
    let found = detector.found();
    let found: Vec<_> = found
        .iter()
        .map(|write| (write.kind, &*write.table))
        .collect();
    let expected = [
        (BypassKind::Update, "loan"),
        (BypassKind::Delete, "loan"),
        (BypassKind::Update, "visit"),
        (BypassKind::Delete, "visit"),
    ];
    assert_eq!(found, expected);
}

#[tokio::test]
async fn a_custom_mutation_is_captured() {
    let (db, detector) = database().await;
    let schema = schema(&db, false).await;
    let open = loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    open.insert(&db).await.unwrap();
    let returned = mutate(&schema, "return_loan(id: 1) { status }").await;
    assert_eq!(returned, Ok(json!({"return_loan": {"status": "returned"}})));
    assert_eq!(
        topics(&take_events(&db).await),
        ["library.loan.inserted", "library.loan.updated"]
    );
    let removed = mutate(&schema, "loanDelete(filter: { id: { eq: 1 } })").await;
    assert!(removed.unwrap_err().contains("Unknown field"));
    detector.assert_none();
}
