//! Webhooks behind a relay: attempts, reports and dead letters.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context;
use hare_seaorm::delivery::webhook::{Target, Url};
use hare_seaorm::{OutboxMessage, OutboxRelay, Subscription, WebhookDelivery, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::EntityTrait;
use sea_orm_migration::SchemaManager;
use sea_orm_migration::prelude::ColumnDef;
use serde_json::{Value, json};

use super::failures::{allow_loopback, dead_until, with_target};
use super::receiver::{ClosedPort, IntoReply, Receiver};

mod reported {
    use sea_orm::entity::prelude::*;

    #[hare_seaorm::outbox_event(table_name = "noted_outbox")]
    pub struct Model {
        pub result: Option<Json>,
    }
}

/// Creates an outbox with a report column, and one event for each of `topics`.
async fn create(t: &TestDb, topics: &[&str]) {
    let mut column = ColumnDef::new("result");
    column.json_binary().null();
    let table = OutboxTable::new("noted_outbox").column(column);
    table.create(&SchemaManager::new(&t.db)).await.unwrap();
    let messages = topics
        .iter()
        .map(|topic| OutboxMessage::for_outbox::<reported::Entity>(*topic, &1).unwrap());
    outbox::enqueue_many(&t.db, messages).await.unwrap();
}

async fn result_of(t: &TestDb, topic: &str) -> Value {
    let events = reported::Entity::find().all(&t.db).await.unwrap();
    let event = events
        .into_iter()
        .find(|event| event.topic == topic)
        .unwrap();
    event.result.unwrap()
}

#[on_every_backend]
async fn each_attempt_stores_its_response_or_error(t: TestDb) {
    create(&t, &["taken", "refused", "nobody", "not-allowed"]).await;
    let is_first = Arc::new(AtomicBool::new(true));
    let flag = Arc::clone(&is_first);
    let receiver = Receiver::responding(move |request| match request.path.as_str() {
        "/refused" if flag.load(Ordering::SeqCst) => (500, format!("\0{}", "é".repeat(5000))),
        _ => (200, "thank you".to_owned()),
    })
    .await;
    let (url, closed) = (receiver.url("/"), ClosedPort::new());
    let delivery = WebhookDelivery::with_target(move |event: reported::Model| {
        let url = if event.topic == "nobody" {
            format!("http://{}/", closed.address)
        } else {
            format!("{url}{}", event.topic)
        };
        async move { Ok::<_, std::io::Error>(Target::new(url)) }
    })
    .url_policy(|url: Url| async move { url.path() != "/not-allowed" })
    .store_reports_in("result");
    let relay = OutboxRelay::for_outbox::<reported::Entity>(t.db.clone(), delivery)
        .retry_base(Duration::from_micros(1));
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);

    let accepted = json!({"status_code": 200, "body": "thank you", "error": null});
    assert_eq!(result_of(&t, "taken").await, accepted);
    let refused = result_of(&t, "refused").await;
    assert_eq!(refused["status_code"], 500);
    assert_eq!(refused["body"], format!("\u{fffd}{}", "é".repeat(3999)));
    assert!(
        refused["error"].as_str().unwrap().contains("500"),
        "{refused}"
    );
    for topic in ["nobody", "not-allowed"] {
        let result = result_of(&t, topic).await;
        assert_eq!(
            (&result["status_code"], &result["body"]),
            (&Value::Null, &Value::Null)
        );
        assert!(!result["error"].as_str().unwrap().is_empty());
    }

    is_first.store(false, Ordering::SeqCst);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
    assert_eq!(result_of(&t, "refused").await, accepted);
}

#[on_every_backend]
async fn the_response_to_a_rejected_event_is_in_the_last_error(t: TestDb) {
    outbox::enqueue(&t.db, OutboxMessage::new("a", &1).unwrap())
        .await
        .unwrap();
    let receiver =
        Receiver::responding(|_| (422, "no such customer,\n asked by s3cret-token".to_owned()))
            .await;
    let target = Target::new(receiver.url("/")).header("authorization", "Bearer s3cret-token");
    OutboxRelay::new(t.db.clone(), WebhookDelivery::new(target))
        .poll_once()
        .await
        .unwrap();
    let error = t.outbox().await.remove(0).last_error.unwrap();
    assert!(
        error.ends_with("422 Unprocessable Entity: no such customer, asked by [redacted]"),
        "{error}"
    );
}

#[on_backends(sqlite_with_services)]
async fn a_response_that_quotes_one_segment_of_the_path_stores_no_token(t: TestDb) {
    create(&t, &["a"]).await;
    let page = "no services for s3cret, see http://127.0.0.1/help/t0ken";
    let receiver = Receiver::responding(move |_| (404, page)).await;
    let delivery =
        WebhookDelivery::new(receiver.url("/services/T0/B0/s3cret")).store_reports_in("result");
    let relay = OutboxRelay::for_outbox::<reported::Entity>(t.db.clone(), delivery);
    relay.poll_once().await.unwrap();
    let stored = "no services for [redacted], see http://127.0.0.1/…";
    let event = reported::Entity::find().one(&t.db).await.unwrap().unwrap();
    let error = event.last_error.unwrap();
    assert!(error.ends_with(stored), "{error}");
    assert_eq!(event.result.unwrap()["body"], stored);
}

#[on_backends(sqlite_with_services)]
async fn a_response_that_quotes_an_encoded_secret_stores_no_token(t: TestDb) {
    let echoes = [
        // The query: as sent, decoded, and encoded again.
        "TOKEN%3D",
        "TOKEN=",
        "TOKEN%3d",
        "TOKEN%253D",
        r"TOKEN\u003d",
        "TOKEN&#61;",
        "TOKEN&#x3D;",
        "PaddedKey",
        "ab%2Bcd%2Fef",
        "BareToken",
        // The path and the credentials.
        "Path%2BKey",
        "p%26ss%2fword",
        "p&amp;ss/word",
        "bWU6cCZzcy93b3Jk",
        // The headers.
        "he%2Fad%2Ber",
        "CookieValue",
        "BasicPassword",
    ];
    create(&t, &["a"]).await;
    let receiver = Receiver::responding(move |_| (403, echoes.join(" "))).await;
    let url = format!(
        "http://me:p%26ss%2Fword@{}/in/Path+Key?sig=TOKEN%3D&a=PaddedKey%3D&b=ab+cd/ef&BareToken",
        receiver.address
    );
    let delivery = WebhookDelivery::new(url)
        .header("x-key", "he/ad+er")
        .header("cookie", "session=CookieValue; theme=dark")
        // `me:BasicPassword` in base64.
        .header("x-login", "basic bWU6QmFzaWNQYXNzd29yZA==")
        .store_reports_in("result");
    let relay = OutboxRelay::for_outbox::<reported::Entity>(t.db.clone(), delivery);
    relay.poll_once().await.unwrap();
    let stored = echoes.map(|_| "[redacted]").join(" ");
    let event = reported::Entity::find().one(&t.db).await.unwrap().unwrap();
    let error = event.last_error.unwrap();
    assert!(error.ends_with(&stored), "{error}");
    assert_eq!(event.result.unwrap()["body"], stored);
}

#[on_every_backend]
async fn a_dropped_report_column_does_not_undo_a_delivery(t: TestDb) {
    create(&t, &["a"]).await;
    let receiver = Receiver::new().await;
    let (url, db) = (receiver.url("/"), t.db.clone());
    let delivery = WebhookDelivery::with_target(move |_: reported::Model| {
        let (url, db) = (url.clone(), db.clone());
        async move {
            use sea_orm::ConnectionTrait;
            // The relay has claimed the event, and is delivering it.
            db.execute_unprepared("ALTER TABLE noted_outbox DROP COLUMN result")
                .await?;
            Ok::<_, sea_orm::DbErr>(Target::new(url))
        }
    })
    .url_policy(allow_loopback())
    .store_reports_in("result");
    let relay = OutboxRelay::for_outbox::<reported::Entity>(t.db.clone(), delivery);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
    assert_eq!(
        t.count("noted_outbox WHERE published_at IS NOT NULL").await,
        1
    );
}

#[tokio::test]
async fn a_relay_does_not_start_without_the_column_for_reports() {
    let t = TestDb::new(Backend::Sqlite).await;
    let delivery = WebhookDelivery::new("http://127.0.0.1:1/").store_reports_in("nothing");
    let error = OutboxRelay::new(t.db.clone(), delivery)
        .start()
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("`nothing`"), "{error}");
}

#[tokio::test]
async fn a_deferral_without_a_request_keeps_the_last_report() {
    let t = TestDb::new(Backend::Sqlite).await;
    create(&t, &["a"]).await;
    let receiver = Receiver::responding(|_| {
        let mut response = 429_u16.into_reply();
        response
            .headers_mut()
            .insert("retry-after", "600".parse().unwrap());
        response
    })
    .await;
    let url = receiver.url("/");
    let delivery = WebhookDelivery::with_target(move |_: reported::Model| {
        let target = Target::new(&url);
        async move { Ok::<_, std::io::Error>(target) }
    })
    .url_policy(allow_loopback())
    .store_reports_in("result");
    let clock = hare_seaorm::testing::TestClock::new();
    let relay =
        OutboxRelay::for_outbox::<reported::Entity>(t.db.clone(), delivery).clock(clock.clone());
    // The test clock does not end the endpoint's pause, so only the first poll sends a request.
    for _ in 0..2 {
        assert_eq!(relay.poll_once().await.unwrap().released, 1);
        assert_eq!(result_of(&t, "a").await["status_code"], 429);
        clock.advance(Duration::from_secs(601));
    }
}

async fn enqueue(t: &TestDb, max_attempts: u32, count: usize) {
    for number in 0..count {
        let message = OutboxMessage::new("a", &number)
            .unwrap()
            .max_attempts(max_attempts);
        outbox::enqueue(&t.db, message).await.unwrap();
    }
}

#[tokio::test]
async fn a_url_that_the_policy_rejects_is_checked_again_on_retry() {
    let t = TestDb::new(Backend::Sqlite).await;
    enqueue(&t, 5, 1).await;
    let receiver = Receiver::new().await;
    let is_allowed = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_allowed);
    let delivery = WebhookDelivery::new(receiver.url("/"))
        .url_policy(move |_: Url| std::future::ready(flag.load(Ordering::SeqCst)));
    let relay = OutboxRelay::new(t.db.clone(), delivery).retry_base(Duration::from_micros(1));
    relay.poll_once().await.unwrap();
    let event = &t.outbox().await[0];
    assert_eq!((event.attempts, event.published_at), (1, None));
    assert!(receiver.is_empty().await);
    is_allowed.store(true, Ordering::SeqCst);
    relay.poll_once().await.unwrap();
    assert!(t.outbox().await[0].published_at.is_some());
    receiver.next().await;
}

/// Thirty seconds of maintenance that is announced with `Retry-After` use no attempts.
#[tokio::test]
async fn a_receiver_in_maintenance_gets_no_requests_until_retry_after() {
    let t = TestDb::new(Backend::Sqlite).await;
    enqueue(&t, 1, 20).await;
    let is_back = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_back);
    let receiver = Receiver::responding(move |_| {
        let mut response = if flag.load(Ordering::SeqCst) {
            204
        } else {
            503
        }
        .into_reply();
        response
            .headers_mut()
            .insert("retry-after", "30".parse().unwrap());
        response
    })
    .await;
    let clock = hare_seaorm::testing::TestClock::new();
    let relay = OutboxRelay::new(t.db.clone(), WebhookDelivery::new(receiver.url("/")))
        .clock(clock.clone());
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (outcome.released, outcome.failed, outcome.dead_lettered),
        (20, 0, 0)
    );
    clock.advance(Duration::from_secs(29));
    assert_eq!(relay.poll_once().await.unwrap().claimed, 0);
    clock.advance(Duration::from_secs(2));
    assert_eq!(
        relay.poll_once().await.unwrap().claimed,
        1,
        "one event should probe the receiver"
    );
    is_back.store(true, Ordering::SeqCst);
    clock.advance(Duration::from_secs(31));
    assert_eq!(relay.flush(100).await.unwrap().delivered, 20);
    assert!(t.outbox().await.iter().all(|event| event.attempts == 0));
}

/// Each event has one attempt. The first is sent and gets no response, which opens the circuit. The
/// second is therefore not sent, and must not become a dead letter.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_circuit_does_not_dead_letter_an_unsent_event() {
    let t = TestDb::new(Backend::Sqlite).await;
    enqueue(&t, 1, 2).await;
    let is_back = Arc::new(AtomicBool::new(false));
    let dead = dead_until(Arc::clone(&is_back)).await;
    let url = format!("http://{}/", dead.address);
    let delivery = with_target(url).circuit_breaker(1, Duration::from_secs(4));
    let relay = OutboxRelay::new(t.db.clone(), delivery)
        .concurrency(1)
        .poll_interval(Duration::from_millis(100));
    relay.poll_once().await.unwrap();
    let events = t.outbox().await;
    assert!(events[0].dead_lettered_at.is_some());
    assert_eq!(
        (events[1].attempts, events[1].dead_lettered_at),
        (0, None),
        "{:?}",
        events[1].last_error
    );
    assert_eq!(dead.connections(), 1);

    is_back.store(true, Ordering::SeqCst);
    let running = relay.start().await.unwrap();
    let delivered = async {
        while t.outbox().await[1].published_at.is_none() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    within(delivered).await;
    running.stop().await;
}

#[tokio::test]
async fn a_retry_sends_the_backlog_of_an_endpoint_whose_circuit_is_open() {
    const HOUR: Duration = Duration::from_hours(1);
    let t = TestDb::new(Backend::Sqlite).await;
    enqueue(&t, 10, 5).await;
    let is_back = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_back);
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&requests);
    let receiver = Receiver::responding(move |_| {
        counter.fetch_add(1, Ordering::SeqCst);
        if flag.load(Ordering::SeqCst) {
            204_u16
        } else {
            502
        }
    })
    .await;
    let url = receiver.url("/");
    let delivery = with_target(url).circuit_breaker(1, HOUR);
    let relay = OutboxRelay::new(t.db.clone(), delivery)
        .concurrency(1)
        .retry_base(HOUR)
        .retry_max(HOUR);
    for _ in ["outage", "failed probe"] {
        let outcome = relay.poll_once().await.unwrap();
        assert_eq!((outcome.failed, outcome.released), (1, 4));
        assert_eq!(requests.swap(0, Ordering::SeqCst), 1);
        assert_eq!(admin(&t).retry_waiting().await.unwrap(), 5);
    }
    is_back.store(true, Ordering::SeqCst);
    assert_eq!(relay.flush(10).await.unwrap().delivered, 5);
}

#[test]
fn a_relay_treats_each_request_on_its_own() {
    let delivery: &dyn hare_seaorm::OutboxDelivery =
        &WebhookDelivery::new("http://127.0.0.1:1/events");
    assert!(delivery.sends_individually());
}

#[tokio::test]
async fn the_allow_list_of_a_subscription_withholds_the_ordering_key() {
    let t = TestDb::new(Backend::Sqlite).await;
    let receiver = Receiver::new().await;
    let webhook = WebhookDelivery::new(receiver.url("/"));
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("partner", webhook).forward_headers(["traceparent"]));
    relay.register_subscriptions().await.unwrap();
    for number in [1, 2] {
        let message = OutboxMessage::new("a", &number).unwrap();
        let message = message.ordering_key("customer:ada@example.com");
        outbox::enqueue(&t.db, message).await.unwrap();
    }
    within(relay.flush(10)).await.unwrap();
    for body in ["1", "2"] {
        let request = receiver.next().await;
        assert_eq!(request.event.body, body);
        assert!(!format!("{request:?}").contains("ada@"), "{request:?}");
    }
}

#[on_backends(sqlite_with_services)]
async fn a_handlers_own_request_stores_no_token(t: TestDb) {
    async fn charge(url: String, _: outbox::Model) -> anyhow::Result<()> {
        let client = reqwest::Client::builder().no_proxy().build()?;
        client.post(url).send().await.context("charging")?;
        Ok(())
    }
    let closed = ClosedPort::new();
    let origin = format!("http://{}", closed.address);
    let url = format!("{origin}/services/T0/B0/s3cret?token=s3cret");
    let payments = Subscription::with_state("payments", url, charge);
    let relay = OutboxRelay::with_subscriptions(t.db.clone()).subscribe(payments);
    outbox::enqueue(&t.db, OutboxMessage::new("charge", &1).unwrap())
        .await
        .unwrap();
    relay.poll_once().await.unwrap();

    let pending = hare_seaorm::testing::subscription(&t.db, "payments")
        .await
        .pending;
    let error = pending.assert_one("charge", ()).last_error.clone().unwrap();
    assert!(
        error.contains(&format!("({origin}/…): ")) && !error.contains("s3cret"),
        "{error}"
    );
}
