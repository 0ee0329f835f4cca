//! The examples of "Causes and loops" in `docs/reference/handlers.md`.

mod fine {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "fine")]
    #[hare(capture(app = "desk", payload = "before_and_after", history))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub cents: i32,
    }
}

use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::relay::{CAUSE_DEPTH_HEADER, CAUSE_ID_HEADER};
use hare_seaorm::{EntityChange, OutboxRelay, Subscription, history};
use sea_orm::prelude::Uuid;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, IntoActiveModel, Schema, Set};

/// Updates its own entity, and so triggers itself.
async fn add_fee(db: DatabaseConnection, change: EntityChange<fine::Entity>) -> Result<(), DbErr> {
    let fine = change.after().unwrap();
    let mut raised = fine.clone().into_active_model();
    raised.cents = Set(fine.cents + 10);
    raised.update(&db).await.map(drop)
}

#[tokio::test]
async fn a_handlers_changes_have_a_cause_a_user_and_a_limit()
-> Result<(), Box<dyn std::error::Error>> {
    let db = crate::database().await;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(fine::Entity))
        .await?;
    let new = fine::ActiveModel {
        cents: Set(100),
        ..Default::default()
    };
    let user = ContextHeaders::new().header("user", "Ada")?;
    let fine = with_context(user, new.insert(&db)).await?;

    let fees = Subscription::with_state("fees", db.clone(), add_fee)
        .inherit_headers(["user"])
        .max_depth(5);
    let relay = OutboxRelay::with_subscriptions(db.clone()).subscribe(fees);
    let outcome = relay.flush(100).await?;
    assert_eq!((outcome.delivered, outcome.dead_lettered), (6, 1));

    let history = history::of(&fine, &db).await?;
    let change = &history.changes[1];
    let cause: Option<Uuid> = change.header(CAUSE_ID_HEADER)?;
    let depth: Option<u32> = change.header(CAUSE_DEPTH_HEADER)?;
    assert_eq!((cause, depth), (Some(history.changes[0].event_id), Some(1)));
    assert_eq!(change.header::<String>("user")?.unwrap(), "Ada");
    Ok(())
}
