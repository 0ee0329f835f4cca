//! Delivery reports, which are stored in a column of the event.

use hare_seaorm::delivery::{DeliveryError, Receipt};
use hare_seaorm::{MemoryDelivery, OutboxDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{TestDb, on_every_backend};
use sea_orm::EntityTrait;
use sea_orm_migration::SchemaManager;
use sea_orm_migration::prelude::{ColumnDef, Expr};
use serde_json::json;

mod reported {
    use sea_orm::entity::prelude::*;

    #[hare_seaorm::outbox_event(table_name = "reported_outbox")]
    pub struct Model {
        pub result: Option<Json>,
    }
}

/// Fails the first attempt of each event, and returns a report for every attempt.
struct Reporting {
    column: &'static str,
}

#[async_trait::async_trait]
impl<M: outbox::OutboxEvent> OutboxDelivery<M> for Reporting {
    async fn deliver(&self, event: &M) -> Result<Receipt, DeliveryError> {
        let report =
            json!({"topic": event.topic(), "attempts": event.attempts(), "quoted": "é '\"\\"});
        if event.attempts() == 0 {
            return Err(DeliveryError::failed("refused").report(report));
        }
        Ok(Receipt::default().report(report))
    }
    fn report_column(&self) -> Option<&str> {
        Some(self.column)
    }
}

/// Creates an outbox with two events. Unless `accepts_reports` is true, a check constraint rejects
/// every report.
async fn create(t: &TestDb, accepts_reports: bool) {
    let mut column = ColumnDef::new("result");
    column.json_binary().null();
    if !accepts_reports {
        column.check(Expr::cust("result IS NULL"));
    }
    OutboxTable::new("reported_outbox")
        .column(column)
        .create(&SchemaManager::new(&t.db))
        .await
        .unwrap();
    let message = |topic: &str| OutboxMessage::for_outbox::<reported::Entity>(topic, &1).unwrap();
    outbox::enqueue_many(&t.db, [message("a"), message("b")])
        .await
        .unwrap();
}

fn relay(t: &TestDb, column: &'static str) -> OutboxRelay<reported::Entity> {
    OutboxRelay::for_outbox(t.db.clone(), Reporting { column })
        .retry_base(std::time::Duration::from_micros(1))
}

async fn events(t: &TestDb) -> Vec<reported::Model> {
    reported::Entity::find().all(&t.db).await.unwrap()
}

#[on_every_backend]
async fn each_attempt_stores_its_report(t: TestDb) {
    create(&t, true).await;
    let relay = relay(&t, "result");
    for attempts in 0..2 {
        assert_eq!(relay.poll_once().await.unwrap().claimed, 2);
        for event in events(&t).await {
            let report = json!({"topic": event.topic, "attempts": attempts, "quoted": "é '\"\\"});
            assert_eq!(event.result, Some(report));
            assert_eq!(event.published_at.is_some(), attempts == 1);
        }
    }
}

#[on_every_backend]
async fn a_report_that_cannot_be_written_changes_nothing_else(t: TestDb) {
    create(&t, false).await;
    let relay = relay(&t, "result");
    for _ in 0..2 {
        relay.poll_once().await.unwrap();
    }
    assert_eq!(
        t.count("reported_outbox WHERE published_at IS NOT NULL AND attempts = 1")
            .await,
        2
    );
}

#[on_every_backend]
async fn the_outbox_must_have_the_report_column(t: TestDb) {
    for column in ["nothing", "payload"] {
        let error = relay(&t, column).start().await.unwrap_err().to_string();
        assert!(
            error.contains(&format!("`{column}`")) && error.contains("reported_outbox"),
            "{error}"
        );
    }
    let built_in = OutboxRelay::new(t.db.clone(), Reporting { column: "result" });
    assert!(built_in.poll_once().await.is_err());
    assert!(
        OutboxRelay::new(t.db.clone(), MemoryDelivery::new())
            .poll_once()
            .await
            .is_ok()
    );
}
