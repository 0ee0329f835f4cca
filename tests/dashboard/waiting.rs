//! The list, the event's page, `OutboxAdmin::show` and the overview agree on why an event waits.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription, WebhookDelivery};
use hare_seaorm_tests::bench::at;
use hare_seaorm_tests::browser::Browser;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::site::{
    Site, assert_contains, between, deliver, link, picky_receiver, user_from_header, write,
};

async fn site(t: &TestDb) -> Site {
    Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await
}

async fn show(t: &TestDb, id: Uuid) -> Value {
    json!(OutboxAdmin::new(t.db.clone()).show(id).await.unwrap())
}

/// Returns the text of the first status label in `html`.
fn chip(html: &str) -> &str {
    between(between(html, "class=\"chip", "span>"), ">", "<")
}

/// Asserts the status of the event `id` in the list and in the heading of its page.
async fn assert_status(site: &Site, id: Uuid, expected: &str) -> String {
    let list = site.page("?show=events").await;
    assert_eq!(
        chip(between(&list, &format!("event={id}"), "</article>")),
        expected
    );
    let page = site.page(&format!("?event={id}")).await;
    assert_eq!(chip(between(&page, "<h1>", "</div>")), expected);
    page
}

/// Runs a shop with an outage, a dead letter and a pause, all of which began an hour ago.
async fn shop(t: &TestDb) -> [Uuid; 6] {
    let bank = MemoryDelivery::new();
    bank.fail_when(|_| Some(DeliveryError::unavailable("the bank returned 503")));
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("bank", bank).topics(["refund"]))
        .subscribe(Subscription::new("mail", picky_receiver()).topics(["receipt"]))
        .subscribe(Subscription::new("stock", picky_receiver()).topics(["reorder"]));
    let admin = OutboxAdmin::new(t.db.clone());
    admin.pause("reorder").await.unwrap();
    let mut ids = Vec::new();
    for (topic, key, payload) in [
        ("refund", "", "sent"),
        ("receipt", "grace", "gone"),
        ("receipt", "grace", "blocked"),
        ("receipt", "ada", "fine"),
        ("reorder", "", "paused"),
        ("refund", "", "never sent"),
    ] {
        ids.push(write(t, topic, key, payload).await.id);
    }
    relay.flush(10).await.unwrap();
    for sql in [
        format!("UPDATE hare_delivery SET created_at = {}", at(t, -3600.0)),
        // A relay sends only some events before its circuit opens.
        "UPDATE hare_delivery SET last_error = NULL WHERE sequence > 1 AND topic = 'refund'".into(),
    ] {
        t.execute(&sql).await;
    }
    ids.try_into().unwrap()
}

#[on_every_backend]
async fn each_event_has_one_reason_everywhere(t: TestDb) {
    let (ids, site) = (shop(&t).await, site(&t).await);
    let outage = ["the bank returned 503", "Retry now"];
    for (id, (status, kind, texts)) in ids.into_iter().zip([
        ("unavailable", json!("receiver"), &outage[..]),
        ("dead letter", json!("decision"), &["no such address"]),
        ("blocked", json!("earlier_event"), &["no such address"]),
        ("delivered", Value::Null, &["Delivered to 1 of 1"]),
        ("paused", json!("pause"), &["was paused"]),
        ("unavailable", json!("receiver"), &outage),
    ]) {
        let page = assert_status(&site, id, status).await;
        assert_contains(&page, texts);
        assert!(!page.contains("waiting for a relay"), "{page}");
        let shown = show(&t, id).await;
        assert_eq!(shown["subscriptions"][0]["waits_for"]["kind"], kind);
    }
    // A pause does not hold up a dispatch.
    let undispatched = write(&t, "reorder", "", "new").await.id;
    let page = assert_status(&site, undispatched, "pending").await;
    assert_contains(&page, &["waiting to be dispatched"]);
    // The counts are cached.
    let site = self::site(&t).await;
    let tabs = site.page("?show=events").await;
    let counts = ["Pending (5)", "Retrying (0)", "Dead letters (1)"];
    assert_contains(&tabs, &counts);
    let tabs = site.page("?show=events&topic=ref*").await;
    assert_contains(&tabs, &["Pending (2)", "Dead letters (0)"]);
    assert_contains(&site.page("?show=events&q=503").await, &[">Pending<"]);
}

#[on_backends(sqlite)]
async fn the_overview_has_one_alert_for_each_problem(t: TestDb) {
    shop(&t).await;
    let site = site(&t).await;
    for (subscription, expected) in [("", 3), ("bank", 2), ("mail", 2), ("stock", 1)] {
        let page = site.page(&format!("?subscription={subscription}")).await;
        let alerts = between(&page, "<ul class=\"needs\">", "</ul>");
        // Each subscription's overview also shows the outbox's pause.
        assert_eq!(alerts.matches("<li").count(), expected, "{alerts}");
    }
    // A pause of another of its topics does not explain the lag.
    t.execute("UPDATE hare_delivery SET topic = 'recount' WHERE topic = 'reorder'")
        .await;
    let site = self::site(&t).await;
    let lagging = "<b>1 subscription is lagging</b>: <a href=\"?subscription=stock\">";
    assert_contains(&site.page("").await, &[lagging]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_unsent_event_of_a_direct_relay_waits_for_the_outage(t: TestDb) {
    let receiver = MemoryDelivery::new();
    receiver.fail_when(|_| Some(DeliveryError::unavailable("no route")));
    write(&t, "order", "", "sent").await;
    let relay = OutboxRelay::new(t.db.clone(), receiver);
    relay.flush(10).await.unwrap();
    let site = site(&t).await;
    for (topic, is_certain) in [("order", true), ("mail", false)] {
        let status = if is_certain { "unavailable" } else { "pending" };
        let id = write(&t, topic, "", "unsent").await.id;
        let page = assert_status(&site, id, status).await;
        assert_contains(&page, &["no route"]);
        assert_eq!(page.contains("another receiver"), !is_certain, "{page}");
        let done = site.confirm(&link(&page, "Retry now")).await;
        assert_eq!(done, format!("?event={id}&done=probe-0"));
    }
}

#[on_backends(sqlite)]
async fn a_pause_outlasts_the_backoff_of_a_retry(t: TestDb) {
    let id = write(&t, "order", "", "busy").await.id;
    deliver(&t).await;
    let site = site(&t).await;
    assert_status(&site, id, "retrying").await;
    site.perform("act=pause&topic=order").await;
    let page = assert_status(&site, id, "paused").await;
    assert!(!page.contains("The next retry is"), "{page}");
}

#[on_backends(sqlite)]
async fn an_event_waits_for_a_subscription_that_has_not_started(t: TestDb) {
    let id = write(&t, "order", "", "fine").await.id;
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", picky_receiver()));
    relay.flush(10).await.unwrap();
    let admin = OutboxAdmin::new(t.db.clone());
    let archive = admin.create_subscription("archive");
    archive.start_at(Start::Retained).await.unwrap();
    let page = assert_status(&site(&t).await, id, "partly delivered").await;
    assert_contains(&page, &["Delivered to 1 of 2", "is changing"]);
}

#[on_backends(sqlite)]
async fn a_page_refreshes_while_its_ordering_key_has_undelivered_events(t: TestDb) {
    let first = write(&t, "order", "k", "fine").await.id;
    deliver(&t).await;
    write(&t, "order", "k", "fine").await;
    let (site, page) = (site(&t).await, format!("?event={first}"));
    assert!(site.page(&page).await.contains("data-live"));
    deliver(&t).await;
    assert!(!site.page(&page).await.contains("data-live"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_that_an_endpoint_has_missed_after_a_410_is_not_shown_as_delivered() {
    let t = TestDb::new(Backend::Sqlite).await;
    let status = Arc::new(AtomicU16::new(410));
    let answer = Arc::clone(&status);
    let answer = async move || StatusCode::from_u16(answer.load(Ordering::SeqCst)).unwrap();
    let endpoint = Site::serve(Router::new().fallback(answer)).await;
    let webhook = WebhookDelivery::new(format!("http://{}/", endpoint.address));
    let hook = Subscription::new("hook", webhook).disable_after(Duration::from_hours(72));
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(hook.topics(["order"]))
        .subscribe(Subscription::new("mail", MemoryDelivery::new()).topics(["order"]));
    let mut ids = Vec::new();
    for _ in 0..2 {
        ids.push(write(&t, "order", "", "{}").await.id);
        relay.flush(10).await.unwrap();
    }
    let site = Site::of(Dashboard::new(t.db.clone()).operator(|_| Some("ada".to_owned()))).await;
    for &id in &ids {
        let page = assert_status(&site, id, "partly delivered").await;
        assert_contains(&page, &["Delivered to 1 of 2", "status 410"]);
        let hook = &show(&t, id).await["subscriptions"][0];
        assert_eq!(hook["waits_for"]["kind"], "disabled");
    }

    let url = format!("http://{}/ops/outbox?event={}", site.address, ids[1]);
    let mut browser = Browser::open(&url).await;
    browser.click("a[href*='act=enable']").await;
    browser.wait_for_text("h1", "Enable hook?").await;
    browser.type_key("select", 's').await;
    browser.click(".message button").await;
    (browser.wait_for_text(".done", "Subscription enabled.")).await;
    browser
        .wait_until("document.querySelector('.why').innerText.includes('is changing')")
        .await;
    status.store(200, Ordering::SeqCst);
    assert_eq!(relay.flush(10).await.unwrap().delivered, 2);
    browser.wait_for_text(".title .chip", "delivered").await;
}
