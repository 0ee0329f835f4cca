//! Turning retrying events into dead letters.

use std::time::Duration;

use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{OutboxRelay, Subscription};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use reqwest::StatusCode;

use crate::site::{
    Site, assert_contains, deliver, picky_receiver, submit, user_from_header, write,
};

const ACTION: &str = "act=dead_letter&state=retrying";
const DEAD: &str = "hare_outbox WHERE dead_lettered_at IS NOT NULL";
const SAME_ORIGIN: (&str, &str) = ("sec-fetch-site", "same-origin");

async fn site(t: &TestDb) -> Site {
    Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_retrying_event_is_dead_lettered_and_then_deleted(t: TestDb) {
    let id = write(&t, "bank", "a", "busy").await.id;
    write(&t, "bank", "a", "fine").await;
    deliver(&t).await;
    let site = site(&t).await;
    let page = format!("?event={id}");
    assert_contains(&site.page(&page).await, &["Dead-letter\u{2026}"]);
    // The button remains while the retry is due.
    site.perform(&format!("act=retry&state=retrying&event={id}"))
        .await;
    assert_contains(&site.page(&page).await, &["Dead-letter\u{2026}"]);

    let form = format!("{ACTION}&event={id}");
    let confirmation = site.page(&format!("?{form}")).await;
    assert_contains(&confirmation, &["Dead-letter 1 failed event?"]);
    let anonymous = site.post(&form, &[SAME_ORIGIN]).await;
    assert_eq!(anonymous.status(), StatusCode::FORBIDDEN);
    assert_eq!(t.count(DEAD).await, 0);

    for notice in ["Dead-lettered 1 event", "No events were dead-lettered"] {
        let done = site.perform(&form).await;
        assert_contains(&site.page(&done).await, &[notice, "Delete\u{2026}"]);
    }
    assert_contains(
        &site.page("?show=operations").await,
        &["Dead-lettered 1 event"],
    );
    site.perform(&format!("act=delete&state=dead&event={id}"))
        .await;
    deliver(&t).await;
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 0);
}

#[on_every_backend]
async fn only_the_confirmed_events_are_dead_lettered(t: TestDb) {
    write(&t, "bank", "a", "busy").await;
    write(&t, "mail", "b", "busy").await;
    deliver(&t).await;
    let site = site(&t).await;
    assert_contains(
        &site.page("?show=events&state=retrying").await,
        &["Dead-letter all"],
    );
    let confirmation = site.page(&format!("?{ACTION}&topic=bank&q=503")).await;
    write(&t, "bank", "c", "busy").await;
    deliver(&t).await;
    t.execute("UPDATE hare_outbox SET last_error = 'another error'")
        .await;
    site.perform(&submit(&confirmation)).await;
    assert_eq!(t.count(DEAD).await, 1);
}

#[on_every_backend]
async fn an_event_is_dead_lettered_in_the_selected_subscription_only(t: TestDb) {
    let id = write(&t, "bank", "a", "busy").await.id;
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .retry_base(Duration::from_hours(1))
        .subscribe(Subscription::new("mail", picky_receiver()))
        .subscribe(Subscription::new("sms", picky_receiver()));
    relay.flush(10).await.unwrap();
    let site = site(&t).await;
    site.perform(&format!("subscription=mail&{ACTION}&event={id}"))
        .await;
    assert_eq!(
        t.count("hare_delivery WHERE dead_lettered_at IS NOT NULL")
            .await,
        1
    );
    let log = site.page("?subscription=mail&show=operations").await;
    assert_contains(&log, &["Dead-lettered 1 event"]);
}
