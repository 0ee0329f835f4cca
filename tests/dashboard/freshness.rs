//! In Chromium, a page is current, or says since when it is not.
//!
//! The tests do not wait for the page's timer, which `browser.rs` covers. They request a refresh as
//! a tab does when it becomes visible, and advance the page's clock.

use axum::Router;
use axum::body::to_bytes;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{Html, IntoResponse, Redirect, Response};
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{OutboxMessage, outbox};
use hare_seaorm_tests::browser::Browser;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::site::{deliver, write};

/// How the server answers requests.
#[derive(Clone, Copy, PartialEq)]
enum Server {
    Healthy,
    /// Answers with counts that it has cached for a minute or more.
    Cached,
    BadGateway,
    LoginRedirect,
    LoginPage,
    /// Becomes `Hanging` with the next request.
    AboutToHang,
    /// Withholds its responses until the state changes.
    Hanging,
    Down,
}

async fn answer(
    State(server): State<watch::Sender<Server>>,
    request: Request,
    next: Next,
) -> Response {
    if request.uri().query().is_some_and(|it| it.contains("file=")) {
        return next.run(request).await;
    }
    let state = *server.borrow();
    match state {
        Server::Cached => {
            let page = to_bytes(next.run(request).await.into_body(), usize::MAX).await;
            let page = String::from_utf8(page.unwrap().into()).unwrap();
            Html(page.replace("data-age=\"", "data-age=\"6000")).into_response()
        }
        Server::BadGateway => StatusCode::BAD_GATEWAY.into_response(),
        Server::LoginRedirect => Redirect::to("/login").into_response(),
        Server::LoginPage => Html("<main id=main><h1>Log in</h1></main>").into_response(),
        Server::AboutToHang | Server::Hanging => {
            if state == Server::AboutToHang {
                server.send_replace(Server::Hanging);
            }
            let mut states = server.subscribe();
            states.wait_for(|it| *it != Server::Hanging).await.unwrap();
            next.run(request).await
        }
        Server::Healthy | Server::Down => next.run(request).await,
    }
}

/// Functions for the tests' scripts.
const HELPERS: &str = "
    window.$ = (selector) => document.querySelector(selector);
    window.refresh = () => document.dispatchEvent(new Event('visibilitychange'));
    window.advanceClock = (seconds) => {
        const now = Date.now;
        Date.now = () => now() + 1000 * seconds;
    };
    window.isLive = () => $('#live').textContent === 'Live' && !$('#stale')?.checkVisibility();
    window.warns = (text) =>
        $('#live').textContent !== 'Live' && $('#stale').checkVisibility() &&
        $('#stale').textContent.startsWith('Not updated since') &&
        $('#stale').textContent.includes(text);
";

/// A browser that shows a live page, and the server behind it.
struct Page {
    browser: Browser,
    server: watch::Sender<Server>,
}

impl Page {
    async fn open(t: &TestDb, query: &str) -> Self {
        let (server, mut states) = watch::channel(Server::Healthy);
        let dashboard = Dashboard::new(t.db.clone()).operator(|_| Some("ada".to_owned()));
        let router = Router::new()
            .nest("/outbox", dashboard.into_router())
            .route_layer(from_fn_with_state(server.clone(), answer));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/outbox{query}", listener.local_addr().unwrap());
        let serving = axum::serve(listener, router).with_graceful_shutdown(async move {
            states.wait_for(|it| *it == Server::Down).await.unwrap();
        });
        tokio::spawn(serving.into_future());
        let mut browser = Browser::open(&url).await;
        browser
            .wait_until("document.querySelector('#live').textContent")
            .await;
        browser.evaluate(HELPERS).await;
        Self { browser, server }
    }

    /// Runs statements in the page, and fails if they throw.
    async fn run(&mut self, script: &str) {
        let result = self.value(&format!("{script}; true")).await;
        assert_eq!(result, true, "{script}");
    }

    async fn value(&mut self, script: &str) -> Value {
        self.browser.evaluate(script).await
    }

    async fn refresh_until(&mut self, condition: &str) {
        let script = format!("(refresh(), {condition})");
        self.browser.wait_until(&script).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_list_keeps_its_focus_and_input_and_pauses_for_a_selection() {
    let t = TestDb::new(Backend::Sqlite).await;
    let add_dead_letter = async |topic| {
        write(&t, topic, "", "gone").await;
        deliver(&t).await;
    };
    let rows = |count| format!("document.querySelectorAll('article').length === {count}");
    add_dead_letter("first").await;
    let mut page = Page::open(&t, "?show=events&state=dead").await;

    page.run("$('[name=q]').value = 'typed'; $('article > a').focus()")
        .await;
    add_dead_letter("second").await;
    page.refresh_until(&rows(2)).await;
    let state = "[document.activeElement.textContent, $('[name=q]').value]";
    assert_eq!(page.value(state).await, json!(["first", "typed"]));

    let selections = [
        ("$('[name=row]').click()", "$('[name=row]:checked').click()"),
        (
            "getSelection().selectAllChildren($('article > a'))",
            "getSelection().removeAllRanges()",
        ),
    ];
    for (count, (select, deselect)) in (2..).zip(selections) {
        page.run(select).await;
        add_dead_letter("later").await;
        page.refresh_until("advanceClock(30), warns('selection')")
            .await;
        assert_eq!(page.value(&rows(count)).await, true, "{select}");
        page.run(deselect).await;
        page.refresh_until(&format!("{} && isLive()", rows(count + 1)))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_is_refreshed_while_its_raw_payload_is_open() {
    let t = TestDb::new(Backend::Sqlite).await;
    let change = json!({
        "model": "shop.Order", "operation": "insert", "pk": 1,
        "before": null, "after": {"lines": vec![0; 100]},
    });
    let message = OutboxMessage::new("shop.order.inserted", &change).unwrap();
    let event = outbox::enqueue(&t.db, message).await;
    let mut page = Page::open(&t, &format!("?event={}", event.unwrap().event.id)).await;

    page.run("$('details:has(pre) summary').click(); $('details pre').scrollTop = 50")
        .await;
    deliver(&t).await;
    page.refresh_until("$('.title .chip').textContent === 'delivered'")
        .await;
    assert_eq!(page.value("$('details[open] pre').scrollTop").await, 50);
    // The page of a delivered event is not refreshed.
    let status = page.value("$('#live').textContent").await;
    assert!(status.as_str().unwrap().starts_with("As of "), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overview_that_is_not_refreshed_says_since_when_and_is_not_green() {
    const IS_GREEN: &str = "getComputedStyle($('.calm')).backgroundColor === green";
    let t = TestDb::new(Backend::Sqlite).await;
    let mut page = Page::open(&t, "").await;
    page.refresh_until("isLive() && (window.green = getComputedStyle($('.calm')).backgroundColor)")
        .await;
    let recover = async |page: &mut Page| {
        page.server.send_replace(Server::Healthy);
        page.refresh_until(&format!("isLive() && {IS_GREEN}")).await;
    };

    for (server, reason) in [
        (Server::BadGateway, "502"),
        (Server::LoginRedirect, "log in"),
        (Server::LoginPage, "log in"),
    ] {
        page.server.send_replace(server);
        page.refresh_until(&format!("warns('{reason}') && !({IS_GREEN})"))
            .await;
        recover(&mut page).await;
    }

    page.server.send_replace(Server::Cached);
    page.refresh_until(&format!(
        "$('#live').textContent.startsWith('As of') && !({IS_GREEN})"
    ))
    .await;
    recover(&mut page).await;

    // A tab that was hidden for an hour warns as soon as it is visible, before any response.
    let show_after_an_hour = "
        Object.defineProperty(document, 'hidden', { value: true, configurable: true });
        refresh();
        advanceClock(3600);
        delete document.hidden;
        refresh();
        warns('')";
    assert_eq!(page.value(show_after_an_hour).await, true);
    recover(&mut page).await;

    page.server.send_replace(Server::AboutToHang);
    eventually(async || {
        page.run("refresh()").await;
        *page.server.borrow() == Server::Hanging
    })
    .await;
    let hanging = format!("advanceClock(20), refresh(), isLive() || {IS_GREEN}");
    assert_eq!(page.value(&hanging).await, false);
    page.run("advanceClock(60)").await;
    page.refresh_until("warns('did not answer')").await;
    recover(&mut page).await;

    page.server.send_replace(Server::Down);
    page.refresh_until(&format!("warns('unreachable') && !({IS_GREEN})"))
        .await;
    // The time is that of the last success, not of the last attempt.
    let age = "advanceClock(600), refresh(), Date.now() - Date.parse($('#stale time').dateTime)";
    let age = page.value(age).await.as_f64().unwrap();
    assert!((600_000.0..900_000.0).contains(&age), "{age} ms");
}
