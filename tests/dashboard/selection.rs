//! Actions on selected rows, and on the matching events of all subscriptions.

use std::time::Duration;

use axum::http::StatusCode;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{OutboxRelay, Subscription};
use hare_seaorm_tests::bench::at;
use hare_seaorm_tests::subscriptions::write_bulk;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

use crate::site::{
    Site, assert_contains, between, deliver, picky_receiver, submit, user_from_header, write,
};

const ADA: (&str, &str) = ("x-user", "ada");
const DEAD: &str = "hare_delivery WHERE dead_lettered_at IS NOT NULL";

/// Fails two events with `payload` in both `<mail>` and `sms`, and serves a dashboard.
async fn fail_twice(t: &TestDb, payload: &str) -> Site {
    for topic in ["a", "b"] {
        write(t, topic, "", payload).await;
    }
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .retry_base(Duration::from_hours(1))
        .subscribe(Subscription::new("<mail>", picky_receiver()))
        .subscribe(Subscription::new("sms", picky_receiver()));
    relay.flush(10).await.unwrap();
    Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await
}

/// Returns the page's `row` fields as parameters.
fn rows(page: &str) -> Vec<String> {
    let fields = page.split("name=\"row\"").skip(1);
    let values = fields.map(|field| between(field, "value=\"", "\""));
    let values = values.flat_map(str::split_whitespace);
    values.map(|value| format!("&row={value}")).collect()
}

#[on_every_backend]
async fn an_action_affects_each_selected_event_only_in_its_own_subscription(t: TestDb) {
    let site = fail_twice(&t, "busy").await;
    let listed = rows(&site.page("?show=events&state=retrying").await);
    // `b` in `sms`, and `a` in `<mail>`.
    let selected = format!("select=rows{}{}", listed[0], listed[3]);
    let form = format!("act=dead_letter&state=retrying&{selected}");
    let confirmation = site.page(&format!("?{form}")).await;
    assert_contains(
        &confirmation,
        &[
            "Dead-letter 2 failed events?",
            "<li>&lt;mail&gt; (1)</li><li>sms (1)</li>",
        ],
    );
    assert_eq!(rows(&confirmation), [&*listed[0], &*listed[3]]);
    for headers in [&[][..], &[ADA, ("sec-fetch-site", "cross-site")]] {
        let refused = site.post(&form, headers).await;
        assert_eq!(refused.status(), StatusCode::FORBIDDEN);
    }
    site.perform(&form).await;
    let dead = site.page("?show=events&state=dead").await;
    assert_eq!(rows(&dead), [&*listed[0], &*listed[3]]);
    for link in ["?show=operations", "?show=operations&subscription=sms"] {
        let log = site.page(link).await;
        assert_eq!(log.matches("Dead-lettered").count(), 1, "{log}");
        assert_contains(
            &log,
            &[
                ">several, see details<",
                "2 events",
                "&lt;mail&gt; (1), sms (1)",
            ],
        );
    }

    // A confirmed event that is no longer a dead letter is not deleted.
    site.perform(&format!("act=retry&state=dead&select=rows{}", listed[0]))
        .await;
    let done = site
        .perform(&format!("act=delete&state=dead&{selected}"))
        .await;
    assert_contains(&site.page(&done).await, &["Deleted 1 dead letter"]);
    assert_eq!(
        (t.count("hare_delivery").await, t.count(DEAD).await),
        (3, 0)
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn only_a_form_that_names_its_events_changes_them(t: TestDb) {
    let site = fail_twice(&t, "gone").await;
    let id = t.outbox().await[0].id;
    let row = &rows(&site.page("?show=events&state=dead").await)[0];
    let page = site.page("?act=retry&state=dead").await;
    assert_contains(&page, &["Retry 4 dead letters?", "<li>sms (2)</li>"]);
    for (form, status) in [
        ("act=retry".to_owned(), 200),
        (format!("act=delete&event={id}"), 303),
        ("act=delete&topic=a".to_owned(), 200),
        ("act=retry&select=all".to_owned(), 400),
        ("act=retry&select=rows".to_owned(), 400),
        ("act=retry&select=rows&row=7".to_owned(), 400),
        (format!("act=retry{row}"), 400),
    ] {
        let response = site.post(&format!("{form}&state=dead"), &[ADA]).await;
        assert_eq!(response.status().as_u16(), status, "{form}");
        assert_eq!(t.count(DEAD).await, 4, "{form}");
    }
    site.perform(&submit(&page)).await;
    assert_eq!(t.count(DEAD).await, 0);
    assert_eq!(t.count("hare_operation WHERE action = 'retry'").await, 1);
}

#[on_backends(sqlite)]
async fn a_form_is_rejected_if_another_subscription_has_taken_over_the_name(t: TestDb) {
    let site = fail_twice(&t, "gone").await;
    let id = t.outbox().await[0].id;
    let form = format!("subscription=sms&act=delete&state=dead&event={id}");
    let page = site.page(&format!("?{form}")).await;
    let sms = between(&page, "name=\"subscription_id\" value=\"", "\"");
    let admin = OutboxAdmin::new(t.db.clone());
    admin.remove_subscription("sms").await.unwrap();
    t.execute("UPDATE hare_subscription SET name = 'sms' WHERE name = '<mail>'")
        .await;
    let before = t.count(DEAD).await;
    let response = site
        .post(&format!("{form}&subscription_id={sms}"), &[ADA])
        .await;
    assert_eq!(response.status(), StatusCode::NOT_FOUND);
    assert_eq!(t.count(DEAD).await, before);
}

#[on_backends(sqlite)]
async fn an_action_that_fails_in_one_subscription_records_what_it_has_changed(t: TestDb) {
    let site = fail_twice(&t, "gone").await;
    t.execute(
        "CREATE TRIGGER refuse BEFORE UPDATE ON hare_delivery \
         WHEN old.subscription_id = (SELECT id FROM hare_subscription WHERE name = 'sms') \
         BEGIN SELECT RAISE(ABORT, 'refused'); END",
    )
    .await;
    let selected = rows(&site.page("?show=events&state=dead").await).concat();
    let form = format!("act=retry&state=dead&select=rows{selected}");
    let response = site.post(&form, &[ADA]).await;
    assert_eq!(response.status(), StatusCode::INTERNAL_SERVER_ERROR);
    assert_eq!(t.count(DEAD).await, 2);
    let log = site.page("?show=operations").await;
    assert_eq!(log.matches("Retried").count(), 1, "{log}");
    assert_contains(&log, &["Retried 2 events"]);
}

#[on_backends(sqlite)]
async fn rows_are_selected_in_an_outbox_without_subscriptions(t: TestDb) {
    let kept = write(&t, "a", "", "gone").await;
    write(&t, "a", "", "gone").await;
    deliver(&t).await;
    let list = "?show=events&state=dead";
    let read_only = Site::of(Dashboard::new(t.db.clone())).await;
    assert!(rows(&read_only.page(list).await).is_empty());
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let newest = &rows(&site.page(list).await)[0];
    site.perform(&format!("act=delete&state=dead&select=rows{newest}"))
        .await;
    let ids = Vec::from_iter(t.outbox().await.iter().map(|event| event.id));
    assert_eq!(ids, [kept.id]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_largest_selection_fits_its_form(t: TestDb) {
    write_bulk(&t, 10_003, 100).await;
    let now = at(&t, 0.0);
    t.execute(&format!("UPDATE hare_outbox SET dead_lettered_at = {now}"))
        .await;
    let site = Site::of(Dashboard::new(t.db.clone()).operator(user_from_header)).await;
    let page = site.page("?act=delete&state=dead").await;
    assert_contains(
        &page,
        &["More than 10,000", "first 100. Topics: bulk (10,000)"],
    );
    // A browser encodes a space as `+`, and leaves the other characters of an id alone.
    let rows = between(&page, "name=\"row\" value=\"", "\"").replace(' ', "+");
    site.perform(&format!("act=delete&state=dead&select=rows&row={rows}"))
        .await;
    assert_eq!(t.count("hare_outbox").await, 3);
    assert_contains(&site.page("?show=operations").await, &["and 9,950 more"]);
}
