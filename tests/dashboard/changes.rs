//! The dashboard's actions, and who is allowed to perform them.

use axum::http::StatusCode;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::outbox::Status;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

use crate::site::{Site, assert_contains, between, deliver, submit, user_from_header, write};

const ADA: (&str, &str) = ("x-user", "ada");

async fn statuses(t: &TestDb) -> Vec<Status> {
    t.outbox().await.iter().map(Status::of).collect()
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn changes_are_forbidden_without_an_operator(t: TestDb) {
    let event = write(&t, "mail", "", "gone").await;
    deliver(&t).await;
    let delete = format!("act=delete&state=dead&event={}", event.id);
    let read_only = Site::of(Dashboard::new(t.db.clone())).await;
    let page = read_only.page(&format!("?event={}", event.id)).await;
    assert!(
        page.contains("read-only") && !page.contains("method=\"post\"") && !page.contains("act="),
        "{page}"
    );
    assert_eq!(
        read_only.get(&format!("?{delete}")).await.status(),
        StatusCode::FORBIDDEN
    );
    assert_eq!(
        read_only.post(&delete, &[ADA]).await.status(),
        StatusCode::FORBIDDEN
    );
    let with_operator = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let refused = with_operator.post(&delete, &[]).await;
    assert_eq!(refused.status(), StatusCode::FORBIDDEN);
    assert!(refused.text().await.unwrap().contains("Read-only access"));
    assert_eq!(statuses(&t).await, [Status::DeadLettered]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn cross_site_requests_are_rejected(t: TestDb) {
    let event = write(&t, "mail", "", "gone").await;
    deliver(&t).await;
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let delete = format!("act=delete&state=dead&event={}", event.id);
    for headers in [
        [ADA, ("sec-fetch-site", "cross-site")],
        [ADA, ("origin", "http://evil.example")],
    ] {
        let refused = site.post(&delete, &headers).await;
        assert_eq!(refused.status(), StatusCode::FORBIDDEN);
        assert!(
            refused
                .text()
                .await
                .unwrap()
                .contains("Cross-site request rejected")
        );
    }
    // A GET request only shows the confirmation page.
    assert!(
        site.page(&format!("?{delete}"))
            .await
            .contains("Delete 1 dead letter?")
    );
    assert_eq!(statuses(&t).await, [Status::DeadLettered]);
    assert_eq!(
        site.perform(&delete).await,
        "?show=events&done=delete-1&state=dead"
    );
    assert_eq!(statuses(&t).await, []);
}

#[on_every_backend]
async fn a_bulk_retry_affects_only_the_confirmed_events(t: TestDb) {
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    for topic in ["mail.a", "mail.b", "other"] {
        write(&t, topic, "", "gone").await;
    }
    deliver(&t).await;
    let list = site.page("?show=events&state=dead&topic=mail.*").await;
    let retry_link = between(
        &list,
        "<div class=\"acts\"><a class=\"button\" href=\"",
        "\"",
    )
    .replace("&amp;", "&");
    let confirmation = site.page(&retry_link).await;
    assert!(
        confirmation.contains("Retry 2 dead letters?"),
        "{confirmation}"
    );
    write(&t, "mail.c", "", "gone").await;
    deliver(&t).await;
    let link = site.perform(&submit(&confirmation)).await;
    assert!(site.page(&link).await.contains("Queued 2 events for retry"));
    let all = statuses(&t).await;
    assert_eq!(
        all,
        [
            Status::Pending,
            Status::Pending,
            Status::DeadLettered,
            Status::DeadLettered
        ]
    );
    let operations = site.page("?show=operations").await;
    assert!(
        operations.contains(">ada</td>")
            && operations.contains("Retried 2 events")
            && operations.contains("Topic: mail.*"),
        "{operations}"
    );
}

#[on_every_backend]
async fn a_bulk_delete_removes_only_the_confirmed_events(t: TestDb) {
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let shown = write(&t, "mail", "Customer:7", "gone").await.id;
    write(&t, "mail", "Customer:8", "gone, with a payload").await;
    let retried = write(&t, "fax", "Customer:9", "gone").await.id;
    deliver(&t).await;
    let confirmation = site.page("?act=delete&state=dead").await;
    let listed = "<b>mail</b> <code>Customer:7</code><span class=\"error\">no such address";
    assert_contains(&confirmation, &["Delete 3 dead letters?", listed]);
    let admin = OutboxAdmin::new(t.db.clone());
    write(&t, "mail", "", "gone").await;
    deliver(&t).await;
    let filter = DeadLetterFilter::all().ids([retried]);
    admin.retry_dead_letters(&filter).await.unwrap();
    let done = site.perform(&submit(&confirmation)).await;
    assert_contains(&site.page(&done).await, &["Deleted 2 dead letters"]);
    assert_eq!(statuses(&t).await, [Status::Pending, Status::DeadLettered]);

    let log = site.page("?show=operations").await;
    let entry = format!("{shown} (topic mail, ordering key Customer:7)");
    assert_contains(&log, &["Selected: mail (2)", &entry, "Customer:8"]);
    assert!(
        !log.contains("gone") && !log.contains("no such address"),
        "{log}"
    );
    let elsewhere = site
        .post("act=retry&state=dead&outbox=billing_outbox", &[ADA])
        .await;
    assert_eq!(elsewhere.status(), StatusCode::NOT_FOUND);
}

#[on_every_backend]
async fn the_delete_confirmation_counts_the_blocked_events(t: TestDb) {
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let letter = write(&t, "mail", "Customer:7", "gone").await;
    for key in ["Customer:7", "Customer:7", "Customer:8"] {
        write(&t, "mail", key, "fine").await;
    }
    deliver(&t).await;
    let delete_link = format!("?act=delete&state=dead&event={}", letter.id);
    let page = site.page(&delete_link).await;
    assert!(
        page.contains("2 events are blocked by this dead letter") && page.contains("Retry instead"),
        "{page}"
    );
    assert!(
        page.contains("<b>mail</b>") && page.contains("no such address"),
        "the page must identify the event: {page}"
    );
    t.execute("UPDATE hare_outbox SET releases_key = true")
        .await;
    assert!(
        !site
            .page(&delete_link)
            .await
            .contains("blocked by this dead letter")
    );
    site.perform(&delete_link[1..]).await;
    let logged = format!(
        "the event {} (topic mail, ordering key Customer:7)",
        letter.id
    );
    assert!(site.page("?show=operations").await.contains(&logged));
}

#[on_every_backend]
async fn retry_now_skips_the_backoff(t: TestDb) {
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let event = write(&t, "payment", "", "busy").await;
    deliver(&t).await;
    let page = site.page(&format!("?event={}", event.id)).await;
    assert!(
        page.contains("<q>the bank answered 503</q></p><p>1 attempt failed. The next retry is")
            && page.contains("Retry now"),
        "{page}"
    );
    deliver(&t).await;
    assert_eq!(t.outbox().await[0].attempts, 1, "the retry is not due yet");
    site.perform(&format!("act=retry&state=retrying&event={}", event.id))
        .await;
    deliver(&t).await;
    assert_eq!(t.outbox().await[0].attempts, 2);
    assert_eq!(
        site.post(
            &format!("act=delete&state=retrying&event={}", event.id),
            &[ADA]
        )
        .await
        .status(),
        StatusCode::BAD_REQUEST
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_topic_is_paused_with_a_reason_and_resumed(t: TestDb) {
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let event = write(&t, "mail.sent", "", "fine").await;
    let link = site
        .perform("act=pause&topic=mail.*&reason=the+provider+is+down&minutes=60")
        .await;
    for page in [
        site.page(&link).await,
        site.page(&format!("?event={}", event.id)).await,
    ] {
        assert!(
            page.contains("mail.*</code> was paused")
                && page.contains("by <b>ada</b>")
                && page.contains("the provider is down"),
            "{page}"
        );
    }
    let pauses = OutboxAdmin::new(t.db.clone()).pauses().await.unwrap();
    assert!(pauses[0].until.is_some());
    let confirmation = site.page("?act=resume&topic=mail.*").await;
    assert!(
        confirmation.contains("Resume mail.*?") && confirmation.contains("the provider is down"),
        "{confirmation}"
    );
    site.perform("act=resume&topic=mail.*").await;
    assert_eq!(
        site.get("?act=resume&topic=mail.*").await.status(),
        StatusCode::NOT_FOUND
    );
    assert!(
        OutboxAdmin::new(t.db.clone())
            .pauses()
            .await
            .unwrap()
            .is_empty()
    );
    assert!(
        site.page("?show=operations")
            .await
            .contains("Paused <code>mail.*</code>, ended")
    );
    let refused = site.post("act=pause&topic=a*b", &[ADA]).await;
    assert_eq!(refused.status(), StatusCode::BAD_REQUEST);
}
