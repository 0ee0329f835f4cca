//! In Chromium, long names stay readable on a screen that is 390 pixels wide.

use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, outbox};
use hare_seaorm_tests::browser::Browser;
use hare_seaorm_tests::{Backend, TestDb};
use serde_json::json;

use crate::site::Site;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_subscription_name_and_a_long_header_name_fit_a_phone() {
    const SUBSCRIPTION: &str = "warehouse_replenishment_notifications_for_northern_europe";
    const HEADER: &str = "x-correlation-id-of-the-upstream-gateway";
    let t = TestDb::new(Backend::Sqlite).await;
    let message = OutboxMessage::new("paid", &1).unwrap();
    let message = message.header(HEADER, "7f3a-11ef-b864").unwrap();
    let id = outbox::enqueue(&t.db, message).await.unwrap().event.id;
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new(SUBSCRIPTION, MemoryDelivery::new()));
    relay.flush(10).await.unwrap();

    let site = Site::of(Dashboard::new(t.db.clone())).await;
    let query = format!("?event={id}&subscription={SUBSCRIPTION}");
    let mut browser = Browser::open(&format!("http://{}/ops/outbox{query}", site.address)).await;
    browser.resize(390, 800).await;
    browser
        .wait_until("innerWidth === 390 && document.querySelector('.scripted dd')")
        .await;
    let measure = "
        const scope = document.querySelector('.scope');
        const values = [...document.querySelectorAll('dd')];
        const value = values.find((it) => it.innerText.includes('7f3a'));
        ({
            pageOverflows: document.documentElement.scrollWidth > innerWidth,
            nameIsCutOff: scope.scrollWidth > scope.clientWidth,
            valueIsSqueezed: value.offsetWidth < value.parentElement.offsetWidth / 2,
        })";
    assert_eq!(
        browser.evaluate(measure).await,
        json!({"pageOverflows": false, "nameIsCutOff": false, "valueIsSqueezed": false})
    );

    // The filters leave room for events, and a desktop shows all of them.
    let list = format!("http://{}/ops/outbox?show=events", site.address);
    browser.open_tab(&list).await;
    for (width, has_all_filters) in [(390, false), (1200, true)] {
        browser.resize(width, 800).await;
        let is_ready =
            format!("innerWidth === {width} && document.querySelector('.scripted article')");
        browser.wait_until(&is_ready).await;
        let measure = "[document.querySelector('article').getBoundingClientRect().top < 400,
            document.querySelector('[name=header]').checkVisibility()]";
        assert_eq!(
            browser.evaluate(measure).await,
            json!([true, has_all_filters])
        );
    }
}
