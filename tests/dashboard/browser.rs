//! Checks the pages in Chromium, at desktop and phone widths, in light and dark mode.

use std::process::{Child, Command, Stdio};

use axum::Router;
use axum::response::Html;
use axum::routing::{get, post};
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{OutboxMessage, OutboxRelay, Subscription, outbox};
use hare_seaorm_tests::{Backend, TestDb, chromium, within};
use serde_json::json;
use tokio::sync::mpsc;

use crate::site::{Site, deliver, picky_receiver, write};

/// A Chromium process, killed on drop.
struct Browser(Child);

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Browser {
    fn open(url: &str, profile: &std::path::Path, is_dark: bool) -> Self {
        let scheme = format!(
            "--blink-settings=preferredColorScheme={}",
            u8::from(!is_dark)
        );
        let child = Command::new("chromium")
            .args(chromium::arguments(profile))
            .arg(scheme)
            .arg(url)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        Self(child.unwrap_or_else(|error| {
            panic!("no chromium: run `scripts/services up` first ({error})")
        }))
    }
}

/// Returns the layout and contrast problems of the pages, on a screen that is `width` pixels wide.
async fn problems(width: u32, is_dark: bool) -> Vec<String> {
    let t = TestDb::new(Backend::Sqlite).await;
    let long =
        "a.topic.of.a.very.long.name.that.somebody.has.given.without.a.thought.for.small.screens";
    let dead = write(&t, long, "Customer:7", "gone").await;
    let blocked = write(&t, "mail", "Customer:7", "fine").await;
    for payload in ["busy", "fine"] {
        write(&t, "payment", "", payload).await;
    }
    // An update, with more events of its key than its page lists.
    let update = json!({
        "model": "shop.Order", "operation": "update", "pk": 1,
        "before": {"estimated_delivery_window": long},
        "after": {"estimated_delivery_window": "tomorrow"},
    });
    let update = OutboxMessage::new("shop.order.updated", &update).unwrap();
    let update = outbox::enqueue(&t.db, update.ordering_key("Order:1")).await;
    for _ in 0..25 {
        write(&t, "mail", "Order:1", "fine").await;
    }
    deliver(&t).await;
    let subscribed = TestDb::new(Backend::Sqlite).await;
    let dispatched = write(&subscribed, long, "", "gone").await;
    let relay = OutboxRelay::with_subscriptions(subscribed.db.clone())
        .subscribe(Subscription::new(long, picky_receiver()))
        .subscribe(Subscription::new("mail", picky_receiver()).topics(["mail"]));
    relay.flush(10).await.unwrap();
    let (sender, mut reports) = mpsc::unbounded_channel();
    let db = t.db.clone();
    let router = Router::new()
        .nest(
            "/ops/outbox",
            Dashboard::new(t.db.clone())
                .operator(|_| Some("ada".to_owned()))
                .into_router(),
        )
        .nest(
            "/subscribed",
            Dashboard::new(subscribed.db.clone())
                .operator(|_| Some("ada".to_owned()))
                .into_router(),
        )
        .route("/look", get(|| async { Html(include_str!("look.html")) }))
        .route(
            "/write",
            post(|| async move {
                let message = OutboxMessage::new("written.meanwhile", &1).unwrap();
                outbox::enqueue(&db, message).await.unwrap();
            }),
        )
        .route(
            "/report",
            post(|problems: String| async move { sender.send(problems).unwrap() }),
        );
    let site = Site::serve(router).await;
    let pages = [
        String::new(),
        "?show=events".to_owned(),
        "?show=events%26state=dead".to_owned(),
        "?show=topics".to_owned(),
        "?show=pauses".to_owned(),
        "?show=operations".to_owned(),
        format!("?event={}", dead.id),
        format!("?event={}", blocked.id),
        format!("?event={}", update.unwrap().event.id),
        "?act=delete%26state=dead".to_owned(),
        "?act=pause".to_owned(),
        "?act=pause%26exact_topic=mail*".to_owned(),
    ];
    let pages = pages
        .map(|page| format!("&page=/ops/outbox{page}"))
        .concat();
    let subscription_pages = [
        String::new(),
        "?show=subscriptions".to_owned(),
        "?show=events%26state=dead".to_owned(),
        format!("?event={}", dispatched.id),
        format!("?subscription={long}"),
    ];
    let subscription_pages = subscription_pages
        .map(|page| format!("&page=/subscribed{page}"))
        .concat();
    let profile = tempfile::tempdir().unwrap();
    let url = format!(
        "http://{}/look?width={width}{pages}{subscription_pages}",
        site.address
    );
    let _browser = Browser::open(&url, profile.path(), is_dark);
    let problems = within(reports.recv()).await.unwrap();
    serde_json::from_str(&problems).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_fit_a_desktop_and_have_enough_contrast() {
    assert_eq!(problems(1200, false).await, Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_fit_a_phone_and_have_enough_contrast_in_dark_mode() {
    assert_eq!(problems(360, true).await, Vec::<String>::new());
}
