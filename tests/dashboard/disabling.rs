//! Disabled subscriptions, and the action that enables them.

use axum::http::StatusCode;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm_tests::bench::at;
use hare_seaorm_tests::subscriptions::{disable_hook, expire_missed_event, flush, status_of};
use hare_seaorm_tests::{TestDb, on_backends};

use crate::site::{Site, assert_contains, user_from_header, write};

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_disabled_subscription_shows_its_errors_and_no_other_condition(t: TestDb) {
    let _ = disable_hook(&t, "<b>refused by amqp://me:s3cret@host").await;
    write(&t, "order", "", "{}").await;
    let long_ago = at(&t, -3600.0);
    t.execute(&format!(
        "UPDATE hare_subscription SET served_at = {long_ago}"
    ))
    .await;
    t.execute(&format!("UPDATE hare_outbox SET created_at = {long_ago}"))
        .await;

    let site = Site::of(Dashboard::new(t.db.clone())).await;
    assert_contains(&site.page("").await, &["1 subscription is disabled"]);
    let list = site.page("?show=subscriptions&state=disabled").await;
    assert_contains(
        &list,
        &["<td><span class=\"chip warn\">disabled</span> </td>"],
    );
    let page = site.page("?subscription=hook").await;
    let reason = "all its attempts had failed";
    assert_contains(
        &page,
        &[
            "was disabled</b> <time",
            reason,
            "Last success",
            "&lt;b&gt;refused",
        ],
    );
    assert!(
        !page.contains("s3cret") && !page.contains("act=enable"),
        "{page}"
    );
}

#[on_backends(sqlite)]
async fn an_operator_enables_it_with_its_missed_events(t: TestDb) {
    let (relay, _) = disable_hook(&t, "refused").await;
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    assert_contains(&site.page("?subscription=hook").await, &["act=enable"]);
    let confirmation = site.page("?subscription=hook&act=enable&missed=send").await;
    assert_contains(
        &confirmation,
        &[
            "Enable hook?",
            "name=\"missed\" required",
            "subscription_id",
        ],
    );

    let form = "subscription=hook&act=enable&missed=send";
    for (form, user, origin, status) in [
        (form, "", "same-origin", StatusCode::FORBIDDEN),
        (form, "ada", "cross-site", StatusCode::FORBIDDEN),
        (
            "subscription=hook&act=enable",
            "ada",
            "same-origin",
            StatusCode::BAD_REQUEST,
        ),
        (
            "act=enable&missed=send",
            "ada",
            "same-origin",
            StatusCode::BAD_REQUEST,
        ),
    ] {
        let response = site
            .post(form, &[("x-user", user), ("sec-fetch-site", origin)])
            .await;
        assert_eq!(response.status(), status, "{form}");
    }
    assert!(status_of(&t, "hook").await.disabled.is_some());

    let next = site.page(&site.perform(form).await).await;
    assert_contains(&next, &["Subscription enabled", "queued the missed events"]);
    assert_eq!(flush(&relay).await.delivered, 1);
    assert_contains(
        &site.page(&site.perform(form).await).await,
        &["was not disabled"],
    );
    let log = site.page("?show=operations").await;
    assert_contains(&log, &["hook, with its missed events", ">ada</td>"]);
}

#[on_backends(sqlite)]
async fn an_operator_must_accept_a_gap(t: TestDb) {
    let (relay, _) = disable_hook(&t, "refused").await;
    expire_missed_event(&t, &relay).await;
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    // An event that a cleanup keeps only for another subscription is not sent either.
    let id = t.outbox().await[0].id;
    assert_contains(&site.page(&format!("?event={id}")).await, &["act=enable"]);
    t.execute("UPDATE hare_outbox SET releases_key = TRUE")
        .await;
    assert!(
        !site
            .page(&format!("?event={id}"))
            .await
            .contains("act=enable")
    );
    t.execute("UPDATE hare_outbox SET releases_key = FALSE")
        .await;
    let form = |missed| format!("subscription=hook&act=enable&missed={missed}");
    let headers = [("x-user", "ada"), ("sec-fetch-site", "same-origin")];
    let refusal = site.post(&form("send"), &headers).await;
    assert_eq!(refusal.status(), StatusCode::CONFLICT);
    assert!(status_of(&t, "hook").await.disabled.is_some());
    site.perform(&form("retained")).await;
    assert_eq!(flush(&relay).await.delivered, 1);
}

#[on_backends(sqlite)]
async fn an_operator_enables_it_without_its_missed_events(t: TestDb) {
    let (relay, _) = disable_hook(&t, "refused").await;
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    site.perform("subscription=hook&act=enable&missed=skip")
        .await;
    assert_eq!(flush(&relay).await.delivered, 0);
    assert_eq!(status_of(&t, "hook").await.disabled, None);
}
