//! In Chromium, the Back button restores no form state that contradicts the page.

use axum::middleware::map_response;
use axum::response::Response;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{OutboxRelay, Subscription};
use hare_seaorm_tests::browser::Browser;
use hare_seaorm_tests::{Backend, TestDb};
use serde_json::json;

use crate::site::{Site, picky_receiver, write};

const LIST: &str = "document.querySelector('.scripted #events')";

/// Goes back to the list, and waits until the browser has restored its forms.
async fn go_back(browser: &mut Browser, is_cached: bool) {
    browser.wait_until("!window.isOriginal").await;
    browser
        .evaluate("window.isOriginal = true; history.back()")
        .await;
    let is_shown = match is_cached {
        true => "window.isRestored",
        false => "!window.isOriginal && performance.getEntriesByType('navigation')[0].loadEventEnd",
    };
    browser.wait_until(&format!("{LIST} && {is_shown}")).await;
}

/// Lets the test recognise the current document, and its return from the cache.
async fn mark(browser: &mut Browser) {
    let is_loaded = format!("{LIST} && document.readyState === 'complete'");
    browser.wait_until(&is_loaded).await;
    let script = "window.isOriginal = true; window.isRestored = false;
        addEventListener('pageshow', () => window.isRestored = true)";
    browser.evaluate(script).await;
}

async fn use_the_back_button(is_cached: bool) {
    let t = TestDb::new(Backend::Sqlite).await;
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", picky_receiver()));
    let fail = async |key| {
        write(&t, "receipt", key, "gone").await;
        relay.flush(10).await.unwrap();
    };
    for key in ["a", "b", "c"] {
        fail(key).await;
    }
    // Chromium caches a page with `no-store` only until its first refresh, which would be a race.
    let allow_cache = move |mut response: Response| async move {
        if is_cached {
            response.headers_mut().remove("cache-control");
        }
        response
    };
    let dashboard = Dashboard::new(t.db.clone()).operator(|_| Some("ada".to_owned()));
    let site = Site::serve(dashboard.into_router().layer(map_response(allow_cache))).await;
    let url = format!("http://{}/?show=events&state=dead", site.address);
    let arguments = Vec::from_iter((!is_cached).then_some("--disable-features=BackForwardCache"));
    let mut browser = Browser::open_with(&url, &arguments).await;
    let delete_b_and_c = async |browser: &mut Browser| {
        for key in ["b", "c"] {
            let tick = format!("article:has([href$='key={key}']) [name=row]");
            browser.type_key(&tick, ' ').await;
        }
        browser.click("button[value=delete]").await;
        browser.wait_for_text("h1", "Delete 2 dead letters?").await;
    };

    mark(&mut browser).await;
    delete_b_and_c(&mut browser).await;
    fail("d").await;
    go_back(&mut browser, is_cached).await;
    let ticks = "document.querySelectorAll('.selection :checked').length";
    assert_eq!(browser.evaluate(ticks).await, 0);

    mark(&mut browser).await;
    browser.type_key("select", 'm').await;
    browser.type_key("[name=q]", 'x').await;
    browser.click(".queue button").await;
    browser.wait_for_text(".scope b", "mail").await;
    go_back(&mut browser, is_cached).await;
    let filters = "['select', '[name=q]'].map((it) => document.querySelector(it).value)";
    assert_eq!(browser.evaluate(filters).await, json!(["", ""]));

    delete_b_and_c(&mut browser).await;
    let listed = "[...document.querySelectorAll('.message li code')].map((it) => it.innerText)";
    assert_eq!(browser.evaluate(listed).await, json!(["c", "b"]));
    browser.click("button.danger").await;
    (browser.wait_for_text(".done", "Deleted 2 dead letters.")).await;
    let kept = "hare_delivery WHERE ordering_key IN ('a', 'd')";
    assert_eq!(t.count(kept).await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn back_moves_no_tick_to_another_event() {
    use_the_back_button(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn back_resets_the_forms_of_a_cached_page() {
    use_the_back_button(true).await;
}
