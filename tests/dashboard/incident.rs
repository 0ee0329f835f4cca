//! An operator repairs an outage and dead letters in Chromium, without selecting a subscription.
//!
//! The tests save a screenshot of each step in `target/tmp/dashboard`.

use std::path::Path;
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, outbox};
use hare_seaorm_tests::browser::Browser;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb};

use crate::site::Site;

const REJECTION: &str = "https://mail.example.org answered \
    422 Unprocessable Entity: the sender's domain is not verified";

async fn repair(width: u32) {
    let t = TestDb::new(Backend::Sqlite).await;
    let [mail, partner, sms]: [MemoryDelivery; 3] = std::array::from_fn(|_| MemoryDelivery::new());
    partner.fail_when(|_| Some(DeliveryError::unavailable("connection refused")));
    for delivery in [&mail, &sms] {
        delivery.fail_when(|_| Some(DeliveryError::failed(REJECTION).permanent()));
    }
    for booking in [5, 592] {
        let message = OutboxMessage::new("tickets.booking.paid", &booking).unwrap();
        let message = message.header("user", "grace").unwrap();
        let message = message.ordering_key(format!("tickets.Booking:{booking}"));
        outbox::enqueue(&t.db, message).await.unwrap();
    }
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("mail", mail.clone()))
        .subscribe(Subscription::new("partner", partner.clone()))
        .subscribe(Subscription::new("search", MemoryDelivery::new()))
        .subscribe(Subscription::new("sms", sms.clone()))
        .poll_interval(Duration::from_millis(50))
        .start()
        .await
        .unwrap();
    let all = OutboxAdmin::new(t.db.clone());
    eventually(async || {
        let status = all.status().await.unwrap();
        status.total.dead_lettered == 4 && !status.outages.is_empty()
    })
    .await;

    let site = Site::of(Dashboard::new(t.db.clone()).operator(|_| Some("ada".to_owned()))).await;
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("dashboard");
    std::fs::create_dir_all(&folder).unwrap();
    let mut browser = Browser::open(&format!("http://{}/ops/outbox", site.address)).await;
    browser.resize(width, 900).await;
    let mut number = 0;
    // Waits for a page, saves its screenshot, and clicks the elements that lead to the next one.
    let mut step = async |selector: &str, text: &str, clicks: &[&str]| {
        browser.wait_for_text(selector, text).await;
        number += 1;
        let file = folder.join(format!("{width}-{number}.png"));
        browser.screenshot(&file).await;
        for click in clicks {
            browser.click(click).await;
        }
    };

    let outage = "The receiver of partner is unavailable";
    step(".needs b", outage, &["a[href*='act=probe']"]).await;
    step(".message b", "partner", &[]).await;
    partner.recover();
    step("h1", "Retry now?", &[".message button"]).await;
    eventually(async || partner.events().len() == 2).await;

    let dead_letters = "a[href='?show=events&state=dead']";
    step(".tile.bad strong", "4", &[dead_letters]).await;
    step(
        "article .error",
        REJECTION,
        &[".scripted [data-select-all]"],
    )
    .await;
    step(
        "article:last-child:has(:checked) .in",
        "mail",
        &["button[value=retry]"],
    )
    .await;
    mail.recover();
    sms.recover();
    step(".affected", "mail (2)sms (2)", &[".message button"]).await;
    let audit_log = "a[href='?show=operations']";
    step(".done", "Queued 4 events for retry.", &[audit_log]).await;
    step("td.action", "Retried 4 events", &[]).await;
    eventually(async || mail.events().len() + sms.events().len() == 4).await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_and_dead_letters_are_repaired_on_a_desktop() {
    repair(1200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_and_dead_letters_are_repaired_on_a_phone() {
    repair(360).await;
}
