//! In Chromium, a double click on a confirmation acts once.

use std::future::pending;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::Method;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::get;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::browser::Browser;
use hare_seaorm_tests::{Backend, TestDb, within};
use tokio::sync::{Notify, watch};

use crate::site::{Site, deliver, write};

/// Counts the completed POSTs, and withholds the response to the first one. The confirmation then
/// stays open for the second click, as it does on a slow network.
async fn withhold_first_response(
    State(posts): State<watch::Sender<usize>>,
    request: Request,
    next: Next,
) -> Response {
    let is_post = request.method() == Method::POST;
    let response = next.run(request).await;
    if is_post {
        posts.send_modify(|count| *count += 1);
        if *posts.borrow() == 1 {
            return pending().await;
        }
    }
    response
}

/// Opens the page `query`, follows `link` to a confirmation and clicks its button twice. Awaits
/// `between_clicks` after the first click has taken effect. Returns the status of the final page.
async fn double_click(t: &TestDb, query: &str, link: &str, between_clicks: impl Future) -> u64 {
    let (posts, mut post_count) = watch::channel(0);
    let second_click = Arc::new(Notify::new());
    let signal = Arc::clone(&second_click);
    let dashboard = Dashboard::new(t.db.clone()).operator(|_| Some("ada".to_owned()));
    let router = Router::new()
        .nest("/outbox", dashboard.into_router())
        .route("/second-click", get(async move || signal.notified().await))
        .layer(from_fn_with_state(posts, withhold_first_response));
    let site = Site::serve(router).await;
    let mut browser = Browser::open(&format!("http://{}/outbox{query}", site.address)).await;
    browser.click(link).await;
    let is_open = "document.querySelector('.message button') && document.readyState === 'complete'";
    browser.wait_until(is_open).await;

    // The page makes both clicks, because Chromium defers DevTools commands during a navigation.
    let clicks = "
        window.confirmation = document.querySelector('.message button');
        fetch('/second-click').then(() => confirmation.click());
        confirmation.click();";
    tokio::join!(browser.evaluate(clicks), async {
        within(post_count.wait_for(|count| *count == 1))
            .await
            .unwrap();
        between_clicks.await;
        second_click.notify_one();
    });
    browser
        .wait_until("!window.confirmation && document.querySelector('main')")
        .await;
    let status = "performance.getEntriesByType('navigation')[0].responseStatus";
    browser.evaluate(status).await.as_u64().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_double_click_on_resend_sends_the_event_once() {
    let t = TestDb::new(Backend::Sqlite).await;
    let id = write(&t, "paid", "", "fine").await.id;
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", MemoryDelivery::new()));
    let flush = async || relay.flush(10).await.unwrap().delivered;
    assert_eq!(flush().await, 1);

    let query = format!("?event={id}&subscription=mail");
    let resend = async { assert_eq!(flush().await, 1) };
    let status = double_click(&t, &query, "a[href*='act=resend']", resend).await;
    assert_eq!(flush().await, 0, "the second click resent the event");
    assert_eq!(status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_double_click_on_delete_all_does_not_end_on_an_error() {
    let t = TestDb::new(Backend::Sqlite).await;
    for _ in 0..2 {
        write(&t, "mail", "", "gone").await;
    }
    deliver(&t).await;

    let query = "?show=events&state=dead";
    let status = double_click(&t, query, "a[href*='act=delete']", async {}).await;
    assert_eq!(t.count("hare_outbox").await, 0);
    assert_eq!(status, 200);
}
