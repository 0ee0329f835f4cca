//! Cancelling a scheduled event.

use std::time::Duration;

use axum::http::StatusCode;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm_migration::SchemaManager;
use uuid::Uuid;

use crate::site::{Site, assert_contains, user_from_header};

async fn schedule(t: &TestDb) -> Uuid {
    let message = OutboxMessage::new("mail.reminder", "body").unwrap();
    let due = chrono::Utc::now() + Duration::from_hours(1);
    let message = message.not_before(due).schedule_key("<b>key");
    outbox::enqueue(&t.db, message).await.unwrap().event.id
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_operator_cancels_the_event_on_the_page_and_not_its_replacement(t: TestDb) {
    let (outbox, manager) = (OutboxTable::new("hare_outbox"), SchemaManager::new(&t.db));
    outbox.create_schedule_table(&manager).await.unwrap();
    let replaced = schedule(&t).await;
    let id = schedule(&t).await;
    let mail = Subscription::new("mail", MemoryDelivery::new());
    let relay = OutboxRelay::with_subscriptions(t.db.clone()).subscribe(mail);
    relay.flush(10).await.unwrap();

    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    for scope in ["", "&subscription=mail"] {
        let page = site.page(&format!("?event={id}{scope}")).await;
        assert_contains(&page, &["<code>&lt;b&gt;key</code>", "Cancel event"]);
    }
    let confirmation = site.page(&format!("?act=cancel&event={id}")).await;
    assert_contains(&confirmation, &["cannot be undone", "&lt;b&gt;key"]);
    let headers = [("x-user", "ada"), ("sec-fetch-site", "same-origin")];
    let form = format!("act=cancel&event={replaced}");
    let refused = site.post(&form, &headers).await;
    assert_eq!(refused.status(), StatusCode::CONFLICT);
    assert_eq!(t.count("hare_outbox").await, 1);

    let form = format!("act=cancel&event={id}&subscription=mail");
    let next = site.page(&site.perform(&form).await).await;
    assert_contains(&next, &["Scheduled event cancelled"]);
    assert_eq!(t.count("hare_outbox").await, 0);
    assert_eq!(t.count("hare_delivery").await, 0);
    let log = site.page("?show=operations").await;
    assert_contains(&log, &["Cancelled 1 event", "ada"]);
}
