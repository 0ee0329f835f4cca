//! The examples of `docs/reference/check.md`.

use std::sync::Arc;

use hare_seaorm::capture::Finding;
use hare_seaorm::{Error, InProcessWakeup, MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::shop::outbox::Notifying;
use hare_seaorm_tests::subscriptions::assert_error;
use hare_seaorm_tests::{Backend, Shop, TestDb};
use sea_orm::DatabaseConnection;

#[tokio::test]
async fn a_relay_accepts_a_problem() {
    let t = Shop::make(Backend::Sqlite).await;
    t.execute(
        "CREATE TABLE region (id int PRIMARY KEY); DROP TABLE customer; \
         CREATE TABLE customer (id int PRIMARY KEY REFERENCES region ON DELETE CASCADE)",
    )
    .await;
    let (db, delivery) = (t.db.clone(), MemoryDelivery::new());
    let refusing = OutboxRelay::new(db.clone(), delivery.clone());
    assert_error(refusing.start().await, &["[Finding::UncapturedParent]"]);

    let relay = OutboxRelay::new(db.clone(), delivery).accept(Finding::UncapturedParent);
    relay.start().await.unwrap().stop().await;
}

async fn start_writer(db: DatabaseConnection) -> Result<(), Error> {
    let report = hare_seaorm::capture::check(&db).await?;
    println!("{report}");
    report.into_result()?;
    Ok(())
}

#[tokio::test]
async fn a_writer_fails_without_its_tables() {
    let t = TestDb::new(Backend::Sqlite).await;
    let _wakeup = Notifying::through(Arc::new(InProcessWakeup::new())).await;
    assert_error(start_writer(t.db.clone()).await, &["is missing"]);
}
