//! Notices, and the pages that answer an invalid request.

use hare_seaorm::dashboard::Dashboard;
use hare_seaorm_tests::{TestDb, on_backends};
use reqwest::Response;

use crate::site::{Site, assert_contains, deliver, user_from_header, write};

const ADA: (&str, &str) = ("x-user", "ada");

async fn site(t: &TestDb) -> Site {
    write(t, "mail", "", "gone").await;
    deliver(t).await;
    Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await
}

async fn assert_response(response: Response, status: u16, texts: &[&str]) {
    assert_eq!(response.status(), status, "{}", response.url());
    assert_contains(&response.text().await.unwrap(), texts);
}

#[on_backends(sqlite)]
async fn a_notice_does_not_survive_a_reload(t: TestDb) {
    let site = site(&t).await;
    let done = site.perform("act=pause&topic=mail").await;
    assert_contains(&site.page(&done).await, &["Topic paused"]);
    assert!(!site.page(&done).await.contains("Topic paused"));
}

#[on_backends(sqlite)]
async fn an_action_without_a_selection_returns_to_the_list(t: TestDb) {
    let response = site(&t)
        .await
        .get("?state=dead&select=rows&act=delete")
        .await;
    assert_response(
        response,
        400,
        &["No events are selected", "Delete selected"],
    )
    .await;
}

#[on_backends(sqlite)]
async fn an_invalid_filter_can_be_corrected_in_the_search_form(t: TestDb) {
    let site = site(&t).await;
    for (filter, problem) in [
        ("topic=a*b", "allowed only at the end"),
        ("header=barbara", "user=barbara"),
        ("transaction=7", "not a UUID"),
        ("state=daed", "is unknown"),
    ] {
        let response = site.get(&format!("?show=events&q=kept&{filter}")).await;
        assert_response(response, 400, &[problem, "value=\"kept\""]).await;
    }
}

#[on_backends(sqlite)]
async fn a_rejected_pause_returns_to_its_form(t: TestDb) {
    let site = site(&t).await;
    let response = site
        .post("act=pause&topic=a*b&reason=kept&minutes=60", &[ADA])
        .await;
    let texts = [
        "invalid pattern",
        "value=\"a*b\"",
        "value=\"kept\"",
        "\"60\" selected",
    ];
    assert_response(response, 400, &texts).await;
    let response = site.post("act=pause&topic=a&minutes=soon", &[ADA]).await;
    assert_response(response, 400, &["number of minutes", "value=\"a\""]).await;
    let form = format!("act=pause&topic={}", "a".repeat(1 << 20));
    let response = site.post_to("?act=pause&topic=mail", &form, &[ADA]).await;
    assert_response(response, 413, &["1 MiB", "value=\"mail\""]).await;
    assert_eq!(t.count("hare_operation WHERE action = 'pause'").await, 0);
}

#[on_backends(sqlite)]
async fn an_unknown_name_does_not_select_the_default(t: TestDb) {
    let site = site(&t).await;
    for (link, status, text) in [
        ("?outbox=nope", 404, "Outbox not found"),
        ("?show=nope", 404, "Page not found"),
        ("?act=nope&state=dead", 400, "known action"),
    ] {
        assert_response(site.get(link).await, status, &[text]).await;
    }
}
