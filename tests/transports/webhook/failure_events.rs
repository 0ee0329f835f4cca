//! A webhook sends a failure event only if a pattern names `hare.failed`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::{
    CallableDelivery, DeliveryError, MemoryDelivery, OutboxDelivery, OutboxMessage, OutboxRelay,
    Subscription, TopicRouter, WebhookDelivery,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends};

use super::receiver::Receiver;

const FAILURE: &str = "hare.failed.customer-acme";

async fn write(t: &TestDb, topic: &str) {
    let message = OutboxMessage::new(topic, topic).unwrap();
    outbox::enqueue(&t.db, message).await.unwrap();
}

/// The path of each request, and whether it had a failure event.
type Requests = Arc<Mutex<Vec<(String, bool)>>>;

async fn recording() -> (Receiver, Requests) {
    let requests = Requests::default();
    let recorded = Arc::clone(&requests);
    let receiver = Receiver::responding(move |request| {
        let is_failure = request.event.body.contains("customer-acme");
        recorded
            .lock()
            .unwrap()
            .push((request.path.clone(), is_failure));
        (200, String::new())
    });
    (receiver.await, requests)
}

/// Removes the requests. Returns the paths of those with a failure event, and the number of others.
fn take(requests: &Requests) -> (Vec<String>, usize) {
    let mut others = std::mem::take(&mut *requests.lock().unwrap());
    others.sort();
    let failures = others.extract_if(.., |(_, is_failure)| *is_failure);
    (failures.map(|(path, _)| path).collect(), others.len())
}

#[on_backends(sqlite_with_services)]
async fn a_subscription_to_all_topics_withholds_them(t: TestDb) {
    let (receiver, requests) = recording().await;
    let url = receiver.url("/");
    let webhook = move |name: &str| WebhookDelivery::new(format!("{url}{name}"));
    let subscription = |name| Subscription::new(name, webhook(name));
    let refuse = |_: Model| async { Err::<(), _>(DeliveryError::failed("no").permanent()) };
    let wrapped = webhook("wrapped");
    let wrapper = CallableDelivery::new(move |event: Model| {
        let wrapped = wrapped.clone();
        async move { wrapped.deliver(&event).await }
    });
    let router = TopicRouter::new()
        .route("hare.failed.*", webhook("route"))
        .default_route(MemoryDelivery::new());
    let broker = MemoryDelivery::new();
    let day = Duration::from_hours(24);
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::new("customer-acme", CallableDelivery::new(refuse)).topics(["a"]))
        .subscribe(subscription("partner"))
        .subscribe(subscription("prefix").topics(["hare.*"]))
        .subscribe(subscription("limited").rate_limit(1, day))
        .subscribe(subscription("alerts").failures_of(["*"]))
        .subscribe(subscription("other").topics(["*", "hare.failed.other"]))
        .subscribe(Subscription::new("wrapped", wrapper))
        .subscribe(Subscription::new("router", router))
        .subscribe(Subscription::new("broker", broker.clone()))
        .serve_subscriptions("hook-*", move |name| Subscription::new(name, webhook(name)));
    let admin = OutboxAdmin::new(t.db.clone());
    admin.create_subscription("hook-all").await.unwrap();
    let named = admin.create_subscription("hook-named").topics([FAILURE]);
    named.await.unwrap();
    write(&t, "a").await;
    relay.flush(100).await.unwrap();

    let paths = ["/alerts", "/hook-named", "/route"].map(String::from);
    assert_eq!(take(&requests), (paths.to_vec(), 5));
    assert_eq!(broker.events().len(), 2);
    // A withheld event needs no token of the rate limit.
    let pending = "hare_delivery WHERE published_at IS NULL AND dead_lettered_at IS NULL";
    assert_eq!(t.count(pending).await, 0);

    for name in ["partner", "hook-named"] {
        let subscription = relay.subscription(name).await.unwrap();
        subscription.replay().to_another_receiver().await.unwrap();
    }
    assert_eq!(take(&requests), (paths[1..2].to_vec(), 1));
}

#[on_backends(sqlite_with_services)]
async fn a_direct_relay_withholds_them_unless_its_topics_name_them(t: TestDb) {
    let (receiver, requests) = recording().await;
    let relay = |path| OutboxRelay::new(t.db.clone(), WebhookDelivery::new(receiver.url(path)));
    for relay in [relay("/all"), relay("/named").topics(["hare.failed.*"])] {
        write(&t, FAILURE).await;
        assert_eq!(relay.flush(100).await.unwrap().delivered, 1);
    }
    assert_eq!(take(&requests), (vec!["/named".to_owned()], 0));
}

#[on_backends(sqlite_with_services)]
async fn a_running_relay_follows_the_topics_of_a_run_time_subscription(t: TestDb) {
    let (receiver, requests) = recording().await;
    let url = receiver.url("/");
    let admin = OutboxAdmin::new(t.db.clone());
    let named = admin.create_subscription("hook").topics([FAILURE]);
    named.await.unwrap();
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .poll_interval(Duration::from_millis(20))
        .serve_subscriptions("*", move |name| {
            Subscription::new(name, WebhookDelivery::new(url.as_str()))
        });
    let running = relay.start().await.unwrap();
    let delivered = async |count| {
        write(&t, FAILURE).await;
        eventually(async || {
            t.count("hare_delivery WHERE published_at IS NOT NULL")
                .await
                == count
        })
        .await;
    };
    delivered(1).await;
    admin.set_subscription_topics("hook", ["*"]).await.unwrap();
    delivered(2).await;
    running.stop().await;
    assert_eq!(take(&requests), (vec!["/".to_owned()], 0));
}
