//! Webhook receivers that throttle or hang.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::response::Response;
use chrono::TimeDelta;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use hare_seaorm::delivery::webhook::Target;
use hare_seaorm::delivery::{BatchLimits, DeliveryError};
use hare_seaorm::relay::{ReceiverHealth, ReceiverState};
use hare_seaorm::testing::{TestClock, event};
use hare_seaorm::{
    MemoryDelivery, OutboxDelivery, OutboxMessage, OutboxRelay, TopicRouter, WebhookDelivery,
    outbox,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, within};
use tokio::sync::watch;

use super::failures::{allow_loopback, http, respond, with_target};
use super::receiver::{IntoReply, Peer, Receiver};

/// The relay's default `concurrency`.
const CONCURRENCY: usize = 10;

/// The default `endpoint_concurrency` for [`CONCURRENCY`].
const ENDPOINT_CONCURRENCY: usize = 5;

const HOUR: Duration = Duration::from_hours(1);

const NO_CONTENT: &str = "HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n";

async fn enqueue(t: &TestDb, topic: &str, count: usize) {
    let messages = (0..count).map(|number| OutboxMessage::new(topic, &number).unwrap());
    outbox::enqueue_many(&t.db, messages).await.unwrap();
}

async fn assert_no_attempts(t: &TestDb) {
    for event in t.outbox().await {
        assert_eq!(event.attempts, 0, "{:?}", event.last_error);
    }
}

fn retry_after(status: u16, seconds: u64) -> Response {
    let mut response = status.into_reply();
    response.headers_mut().insert("retry-after", seconds.into());
    response
}

/// Starts a receiver that responds to every request with `status` and `Retry-After: <seconds>`.
/// Also returns its request counter.
async fn always_throttling(status: u16, seconds: u64) -> (Receiver, Arc<AtomicUsize>) {
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&requests);
    let receiver = Receiver::responding(move |_| {
        counter.fetch_add(1, Ordering::SeqCst);
        retry_after(status, seconds)
    })
    .await;
    (receiver, requests)
}

/// An endpoint that holds every request until it is released, and then accepts it.
struct HangingEndpoint {
    peer: Peer,
    is_released: watch::Sender<bool>,
}

impl HangingEndpoint {
    async fn new() -> Self {
        let (is_released, released) = watch::channel(false);
        let peer = Peer::new(move |stream| {
            let mut released = released.clone();
            async move {
                // Fails only when the test is over.
                let _ = released.wait_for(|is_released| *is_released).await;
                respond(stream, NO_CONTENT).await;
            }
        })
        .await;
        Self { peer, is_released }
    }

    fn url(&self) -> String {
        http(self.peer.address)
    }

    /// Waits for `count` requests, and asserts that there are no more.
    async fn expect_requests(&self, count: usize) {
        eventually(async || self.peer.connections() >= count).await;
        assert_eq!(self.peer.connections(), count);
    }

    fn release(&self) {
        self.is_released.send_replace(true);
    }
}

#[tokio::test]
async fn retry_after_from_one_url_stops_all_requests_that_have_not_started() {
    for (status, is_routed) in [(429, false), (503, false), (429, true), (503, true)] {
        let t = TestDb::new(Backend::Sqlite).await;
        enqueue(&t, "hook", 300).await;
        let (receiver, requests) = always_throttling(status, 60).await;
        let webhook: WebhookDelivery = WebhookDelivery::new(receiver.url("/"));
        let relay = if is_routed {
            let router = TopicRouter::new()
                .route("hook", webhook)
                .default_route(MemoryDelivery::new());
            OutboxRelay::new(t.db.clone(), router)
        } else {
            OutboxRelay::new(t.db.clone(), webhook)
        };
        let running = relay.start().await.unwrap();
        let is_paused = |health: &ReceiverHealth| {
            health.state == ReceiverState::Unavailable && health.in_flight == 0
        };
        eventually(async || running.health().receivers.iter().any(is_paused)).await;
        running.stop().await;

        let requests = requests.load(Ordering::SeqCst);
        assert!(
            (1..=CONCURRENCY).contains(&requests),
            "{requests} requests for status {status}, routed: {is_routed}"
        );
        assert_no_attempts(&t).await;
    }
}

#[tokio::test]
async fn retry_after_from_a_customer_defers_its_backlog_with_spacing() {
    for status in [429, 503] {
        let t = TestDb::new(Backend::Sqlite).await;
        enqueue(&t, "hook", 300).await;
        let (receiver, requests) = always_throttling(status, 60).await;
        let relay = OutboxRelay::new(t.db.clone(), with_target(receiver.url("/")));
        let outcome = within(relay.flush(1000)).await.unwrap();

        let requests = requests.load(Ordering::SeqCst);
        assert!((1..=ENDPOINT_CONCURRENCY).contains(&requests), "{requests}");
        // A 503 response is a failure of the event that received it.
        let failed = if status == 503 { requests } else { 0 };
        assert_eq!((outcome.failed, outcome.released), (failed, 300 - failed));
        let events = t.outbox().await;
        let deferrals: Vec<TimeDelta> = events
            .iter()
            .filter(|event| event.attempts == 0 && event.last_error.is_some())
            .map(|event| event.next_attempt_at.unwrap() - event.created_at)
            .collect();
        assert_eq!(deferrals.len(), 300 - failed);
        assert!(deferrals.iter().all(|delay| delay.num_seconds() >= 59));
        // After a burst of 100, the other 200 events take two seconds.
        assert!(deferrals.iter().any(|delay| delay.num_seconds() >= 61));
    }
}

/// A rate limit that accepts ten requests, and then rejects all requests for one second.
#[derive(Default)]
struct TenPerSecond {
    accepted_since_pause: usize,
    paused_until: Option<Instant>,
    pauses: usize,
    rejections: usize,
}

impl TenPerSecond {
    fn respond(&mut self) -> Response {
        let now = Instant::now();
        if self.accepted_since_pause == 10 {
            self.accepted_since_pause = 0;
            self.paused_until = Some(now + Duration::from_secs(1));
            self.pauses += 1;
        }
        if self.paused_until.is_some_and(|until| now < until) {
            self.rejections += 1;
            return retry_after(429, 1);
        }
        self.accepted_since_pause += 1;
        204_u16.into_reply()
    }
}

/// `HARE_TEST_EVENTS` sets the number of events. Every ten events take about a second.
#[tokio::test]
async fn a_rate_limited_customer_gets_every_event_without_a_failed_attempt() {
    let count: usize = std::env::var("HARE_TEST_EVENTS").map_or(40, |value| {
        value.parse().expect("HARE_TEST_EVENTS must be a number")
    });
    let t = TestDb::new(Backend::Sqlite).await;
    enqueue(&t, "hook", count).await;
    let limit = Arc::new(Mutex::new(TenPerSecond::default()));
    let shared_limit = Arc::clone(&limit);
    let receiver = Receiver::responding(move |_| shared_limit.lock().unwrap().respond()).await;

    let started_at = Instant::now();
    let relay = OutboxRelay::new(t.db.clone(), with_target(receiver.url("/")));
    let running = relay.start().await.unwrap();
    let mut numbers: Vec<usize> = Vec::new();
    for _ in 0..count {
        numbers.push(receiver.next().await.event.body.parse().unwrap());
    }
    let elapsed = started_at.elapsed();
    running.stop().await;

    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..count));
    assert_no_attempts(&t).await;
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 0);
    let TenPerSecond {
        pauses, rejections, ..
    } = *limit.lock().unwrap();
    println!("{count} events in {elapsed:.1?}: {pauses} pauses, {rejections} rejected requests");
    assert_eq!(pauses, count.saturating_sub(1) / 10);
    // Only the requests in flight when a pause starts are rejected.
    assert!(rejections <= pauses * ENDPOINT_CONCURRENCY, "{rejections}");
}

#[tokio::test]
async fn a_customer_that_throttles_forever_fails_after_max_unavailable() {
    let t = TestDb::new(Backend::Sqlite).await;
    let message = OutboxMessage::new("hook", &1).unwrap().max_attempts(1);
    outbox::enqueue(&t.db, message).await.unwrap();
    let (receiver, requests) = always_throttling(429, HOUR.as_secs()).await;
    let clock = TestClock::new();
    let relay = OutboxRelay::new(t.db.clone(), with_target(receiver.url("/")))
        .max_unavailable(HOUR * 3)
        .clock(clock.clone());
    for _ in 0..2 {
        let outcome = relay.poll_once().await.unwrap();
        assert_eq!((outcome.released, outcome.failed), (1, 0));
        assert_no_attempts(&t).await;
        clock.advance(HOUR * 2);
    }

    assert_eq!(relay.poll_once().await.unwrap().dead_lettered, 1);
    let error = t.outbox().await.remove(0).last_error.unwrap();
    assert!(error.contains("429"), "{error}");
    // The test clock ends each pause.
    assert_eq!(requests.load(Ordering::SeqCst), 3);
}

#[tokio::test]
async fn a_late_response_does_not_end_a_pause() {
    let (is_released, released) = watch::channel(false);
    let connections = AtomicUsize::new(0);
    let peer = Peer::new(move |stream| {
        let is_first = connections.fetch_add(1, Ordering::SeqCst) == 0;
        let mut released = released.clone();
        async move {
            if is_first {
                let _ = released.wait_for(|is_released| *is_released).await;
                respond(stream, NO_CONTENT).await;
            } else {
                respond(stream, "HTTP/1.1 429 Slow Down\r\nretry-after: 600\r\n\r\n").await;
            }
        }
    })
    .await;
    let delivery = with_target(http(peer.address));
    let event = event("hook", &1);
    let throttled = async {
        eventually(async || peer.connections() == 1).await;
        let error = delivery.deliver(&event).await.unwrap_err();
        assert!(error.is_throttled() && !error.is_untried(), "{error:?}");
        is_released.send_replace(true);
    };
    let (late, ()) = tokio::join!(within(delivery.deliver(&event)), within(throttled));
    late.unwrap();

    let error = within(delivery.deliver(&event)).await.unwrap_err();
    assert!(error.is_throttled() && error.is_untried(), "{error:?}");
    assert_eq!(peer.connections(), 2);
}

#[tokio::test]
async fn a_target_lookup_can_throttle_its_event() {
    let delivery = WebhookDelivery::with_target(|_: outbox::Model| async {
        Err::<Target, _>(DeliveryError::throttled("the quota is used up", HOUR))
    });
    let error = within(delivery.deliver(&event("hook", &1)))
        .await
        .unwrap_err();
    assert!(error.is_throttled(), "{error:?}");
    assert_eq!(error.wait(), Some(HOUR));
}

#[tokio::test]
async fn a_hanging_endpoint_does_not_stop_the_events_of_another_customer() {
    let t = TestDb::new(Backend::Sqlite).await;
    enqueue(&t, "hanging", 150).await;
    enqueue(&t, "healthy", 20).await;
    let hanging = HangingEndpoint::new().await;
    let healthy = Receiver::new().await;
    let urls = [hanging.url(), healthy.url("/")];
    // No request times out, so the healthy events can arrive only while the others still hang.
    let delivery = WebhookDelivery::with_target(move |event: outbox::Model| {
        let target = Target::new(&urls[usize::from(event.topic == "healthy")]);
        async move { Ok::<_, std::io::Error>(target) }
    })
    .url_policy(allow_loopback())
    .time_limit(HOUR);
    let relay = OutboxRelay::new(t.db.clone(), delivery)
        .concurrency(5)
        .delivery_timeout(HOUR)
        .poll_interval(Duration::from_millis(50));
    let running = relay.start().await.unwrap();
    for _ in 0..20 {
        healthy.next().await;
    }
    enqueue(&t, "healthy", 20).await;
    for _ in 0..20 {
        healthy.next().await;
    }
    // Half of the concurrency, rounded up.
    hanging.expect_requests(3).await;

    hanging.release();
    running.stop().await;
    assert_no_attempts(&t).await;
}

#[tokio::test]
async fn an_event_beyond_the_endpoint_concurrency_is_throttled_if_the_endpoint_hangs() {
    let hanging = HangingEndpoint::new().await;
    let delivery = with_target(hanging.url()).endpoint_concurrency(2);
    let event = event("hook", &1);
    let mut sends: FuturesUnordered<_> = (0..3).map(|_| delivery.deliver(&event)).collect();
    let error = within(sends.next()).await.unwrap().unwrap_err();
    assert!(error.is_throttled() && error.is_untried(), "{error:?}");
    assert_eq!(error.wait(), Some(Duration::from_secs(1)));

    hanging.release();
    while let Some(result) = within(sends.next()).await {
        result.unwrap();
    }
    hanging.expect_requests(2).await;
}

#[tokio::test]
async fn direct_calls_and_a_fixed_url_have_no_limit_per_endpoint() {
    let hanging = HangingEndpoint::new().await;
    let events = Vec::from_iter((0..CONCURRENCY).map(|number| event("hook", &number)));
    let per_event = with_target(hanging.url());
    let fixed: WebhookDelivery = WebhookDelivery::new(hanging.url());
    let (direct_results, batch_results, ()) = tokio::join!(
        join_all(events.iter().map(|event| per_event.deliver(event))),
        fixed.deliver_batch(&events, BatchLimits::new(CONCURRENCY, HOUR)),
        async {
            hanging.expect_requests(CONCURRENCY * 2).await;
            hanging.release();
        },
    );
    for result in direct_results.into_iter().chain(batch_results) {
        result.unwrap();
    }
}

#[tokio::test]
async fn an_event_that_waits_for_its_endpoint_is_not_sent_after_a_stop() {
    let t = TestDb::new(Backend::Sqlite).await;
    enqueue(&t, "hook", 2).await;
    let hanging = HangingEndpoint::new().await;
    let delivery = with_target(hanging.url()).endpoint_concurrency(1);
    let relay = OutboxRelay::new(t.db.clone(), delivery);
    let running = relay.start().await.unwrap();
    hanging.expect_requests(1).await;
    tokio::join!(running.stop(), async { hanging.release() });

    hanging.expect_requests(1).await;
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 1);
    assert_no_attempts(&t).await;
}
