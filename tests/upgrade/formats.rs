//! Tables that a later version has migrated. Each later format adds a marker column, such as
//! `hare_format_2`.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::{Empty, Migrator, TestDb, on_every_backend};
use sea_orm::ConnectionTrait;
use sea_orm_migration::MigratorTrait;

/// Adds the marker of the format that is `further` formats ahead. The table must have an event.
async fn mark(t: &TestDb, further: u32) {
    let row = &t.rows("SELECT * FROM hare_outbox").await[0];
    let marks = row
        .column_names()
        .into_iter()
        .filter_map(|column| column.strip_prefix("hare_format_")?.parse().ok());
    let format = further + marks.max().unwrap_or(1);
    // On SQLite, other connections notice the new column only after their next statement.
    let session = t.another_pool(1).await;
    session
        .execute_unprepared(&format!(
            "ALTER TABLE hare_outbox ADD COLUMN hare_format_{format} integer"
        ))
        .await
        .unwrap();
}

async fn write(t: &TestDb) {
    outbox::enqueue(&t.db, OutboxMessage::new("paid", &1).unwrap())
        .await
        .unwrap();
}

#[on_every_backend]
async fn the_next_format_works(t: TestDb) {
    write(&t).await;
    mark(&t, 1).await;
    let report = OutboxAdmin::new(t.db.clone()).check().await.unwrap();
    assert_eq!(report.problems().len(), 0, "{report}");
    write(&t).await;
    let delivery = MemoryDelivery::new();
    let outcome = OutboxRelay::new(t.db.clone(), delivery.clone())
        .flush(10)
        .await
        .unwrap();
    assert_eq!(outcome.delivered, 2);
}

#[on_every_backend]
async fn a_relay_refuses_a_format_that_is_two_ahead(t: TestDb) {
    write(&t).await;
    mark(&t, 2).await;
    let report = OutboxAdmin::new(t.db.clone()).check().await.unwrap();
    assert!(
        report.problems()[0].contains("upgrade `hare-seaorm`"),
        "{report}"
    );
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
    let refused = relay.flush(10).await.unwrap_err();
    assert!(
        matches!(refused, Error::Config(_))
            && refused.to_string().contains("upgrade `hare-seaorm`"),
        "{refused}"
    );
    assert_eq!(t.outbox().await[0].claims, 0);
}

#[on_every_backend]
async fn a_relay_names_the_migration_that_is_missing(t: Empty) {
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
    let refused = relay.flush(10).await.unwrap_err().to_string();
    assert!(
        refused.contains("`hare_outbox` is missing")
            && refused.contains("run `hare_seaorm_migration::recommended_migrations()`"),
        "{refused}"
    );
    // The same relay works once the migrations have run.
    Migrator::up(&t.db, None).await.unwrap();
    relay.flush(10).await.unwrap();
}
