//! Server-sent events in real browsers.

use std::collections::HashMap;
use std::future::pending;
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::sse::Event;
use axum::response::{Html, Response};
use axum::routing::{get, post};
use hare_seaorm::feed::SseAction;
use hare_seaorm::{LiveFeed, OutboxMessage, outbox};
use hare_seaorm_tests::{Backend, TestDb, chromium, within};
use sea_orm::DatabaseConnection;
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::sync::mpsc;

struct App {
    db: DatabaseConnection,
    feed: LiveFeed,
    unavailable: LiveFeed,
    /// The number of requests so far, by scenario.
    requests: Mutex<HashMap<String, usize>>,
}

impl App {
    async fn write(&self, topic: &str, body: &str) {
        let message = OutboxMessage::new(topic, &body).unwrap();
        outbox::enqueue(&self.db, message).await.unwrap();
    }
}

/// Ends a scenario's first two responses at once, and writes an event before and during the third.
async fn events(
    State(app): State<Arc<App>>,
    Path(scenario): Path<String>,
    headers: HeaderMap,
) -> Response {
    let request = {
        let mut requests = app.requests.lock().unwrap();
        let count = requests.entry(scenario.clone()).or_default();
        *count += 1;
        *count
    };
    let feed = match (scenario.as_str(), request) {
        ("outage", 2) | ("initial-outage", 1) => &app.unavailable,
        _ => &app.feed,
    };
    let is_last = request == 3;
    if is_last {
        app.write(&scenario, "offline").await;
    }
    let until = async move {
        if is_last {
            pending::<()>().await;
        }
    };
    let response = feed
        .listen()
        .topics([&scenario])
        .sse(&headers, until, |event| async move {
            SseAction::Send(Event::default().data(event.event().payload.as_str()))
        })
        .await;
    if is_last {
        app.write(&scenario, "live").await;
    }
    response
}

/// Opens `browser.html` in `browser`, and checks the page's report.
async fn check(browser: &mut Command) {
    let t = TestDb::new(Backend::Sqlite).await;
    let closed = t.another_pool(1).await;
    closed.close_by_ref().await.unwrap();
    let app = App {
        db: t.db.clone(),
        feed: super::polling(&t),
        unavailable: LiveFeed::new(closed),
        requests: Mutex::default(),
    };
    let (sender, mut reports) = mpsc::unbounded_channel();
    let report = |report: String| async move { sender.send(report).unwrap() };
    let router = Router::new()
        .route("/", get(Html(include_str!("browser.html"))))
        .route("/events/{scenario}", get(events))
        .route("/report", post(report))
        .with_state(Arc::new(app));
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", socket.local_addr().unwrap());
    tokio::spawn(axum::serve(socket, router).into_future());
    let mut process = browser
        .arg(url)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("no browser: run `scripts/services up`, or `scripts/soak firefox`");
    let report = within(reports.recv()).await.unwrap();
    process.kill().await.unwrap();
    assert_eq!(
        Vec::from_iter(report.lines()),
        [
            "reconnect: offline live",
            "outage: offline live",
            "initial-outage: reload live"
        ]
    );
}

#[hare_seaorm_tests::needs_services]
#[tokio::test]
async fn chromium_misses_nothing_across_reconnections() {
    let profile = tempfile::tempdir().unwrap();
    check(Command::new("chromium").args(chromium::arguments(profile.path()))).await;
}

#[tokio::test]
#[ignore = "needs a network namespace: run `scripts/soak firefox`"]
async fn firefox_misses_nothing_across_reconnections() {
    // Firefox has no flag that keeps its own requests off the network.
    for (table, header_lines) in [("/proc/net/route", 1), ("/proc/net/ipv6_route", 0)] {
        let routes = match std::fs::read_to_string(table) {
            // The kernel may lack IPv6.
            Err(_) if table.contains("ipv6") => continue,
            routes => routes.unwrap(),
        };
        let mut routes = routes.lines().skip(header_lines);
        assert!(
            routes.all(|route| route.split_whitespace().any(|field| field == "lo")),
            "the network is reachable: run `scripts/soak firefox`"
        );
    }
    let profile = tempfile::tempdir().unwrap();
    let mut browser = Command::new("firefox-esr");
    browser
        .env("HOME", profile.path())
        .args(["--headless", "--no-remote", "--profile"])
        .arg(profile.path());
    check(&mut browser).await;
}
