//! Resending a delivered event.

use axum::http::StatusCode;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::bench::at;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

use crate::site::{Site, assert_contains, between, user_from_header, write};

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_operator_resends_an_event_to_one_subscription(t: TestDb) {
    let first = write(&t, "<b>paid", "k", "{}").await.id;
    let last = write(&t, "paid", "k", "{}").await.id;
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", MemoryDelivery::new()))
        .subscribe(Subscription::new("search", MemoryDelivery::new()));
    relay.flush(10).await.unwrap();

    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let page = site
        .page(&format!("?event={first}&subscription=mail"))
        .await;
    assert_contains(&page, &["Resend"]);
    let form = |id| format!("act=resend&event={id}&subscription=mail");
    let confirmation = site.page(&format!("?{}", form(first))).await;
    assert_contains(&confirmation, &["has later events", "&lt;b&gt;paid"]);
    let confirmation = site.page(&format!("?{}", form(last))).await;
    assert!(!confirmation.contains("has later events"));

    let next = site.page(&site.perform(&form(first)).await).await;
    assert_contains(&next, &["Event queued"]);
    let headers = [("x-user", "ada"), ("sec-fetch-site", "same-origin")];
    for refused in [form(first), format!("act=resend&event={last}")] {
        let response = site.post(&refused, &headers).await;
        assert_eq!(response.status(), StatusCode::CONFLICT);
    }
    assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
    let log = site.page("?show=operations").await;
    assert_contains(&log, &["Resent 1 event", "ada", &first.to_string()]);
}

#[on_every_backend]
async fn a_resend_keeps_the_first_delivery_and_adds_no_past_backlog(t: TestDb) {
    let id = write(&t, "paid", "", "{}").await.id;
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", MemoryDelivery::new()));
    relay.flush(10).await.unwrap();
    let past = at(&t, -1800.0);
    for table in ["hare_outbox", "hare_delivery"] {
        let backdate = format!("UPDATE {table} SET created_at = {past}, published_at = {past}");
        t.execute(&backdate).await;
    }
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let event = format!("event={id}&subscription=mail");
    let timeline = async || {
        let page = site.page(&format!("?{event}")).await;
        let steps = between(&page, "<ol class=\"way\">", "</ol>").split("<b>");
        Vec::from_iter(
            steps
                .skip(1)
                .map(|step| between(step, "", "</time>").to_owned()),
        )
    };
    let before = timeline().await;
    site.perform(&format!("act=resend&{event}")).await;
    relay.flush(10).await.unwrap();

    let after = timeline().await;
    assert_eq!(after[..2], before);
    let labels = Vec::from_iter(after.iter().map(|step| between(step, "", "</b>")));
    assert_eq!(
        labels,
        ["Written", "Delivered", "Resent by ada", "Delivered"]
    );
    for overview in ["", "?subscription=mail"] {
        let page = site.page(overview).await;
        // The resend can span the end of one minute.
        assert!(page.matches(": 1 pending").count() <= 1, "{page}");
        assert!(page.matches(": 0 pending").count() >= 29, "{page}");
    }
}
