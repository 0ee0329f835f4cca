//! `Receiver::forward_headers`, which limits the headers that any delivery gets.

use hare_seaorm::delivery::BatchLimits;
use hare_seaorm::json::JsonText;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::{PREVIOUS_HEADER, REPLAY_HEADER};
use hare_seaorm::testing::event;
use hare_seaorm::{MemoryDelivery, OutboxDelivery, Receiver, TopicRouter};
use hare_seaorm_tests::bench::{MINUTE, message, relay, write_messages};
use hare_seaorm_tests::{TestDb, on_backends};
use serde_json::{Value, json};

fn partner(delivery: &MemoryDelivery) -> Receiver {
    Receiver::new("partner", delivery.clone()).forward_headers(["TraceParent"])
}

fn headers(event: &Model) -> Value {
    event.headers.parse().unwrap()
}

async fn write_with_headers(t: &TestDb, topics: [&str; 2]) {
    let messages = topics.map(|topic| {
        let message = message(topic).ordering_key(topic);
        let message = message.header("user", "ada").unwrap();
        message.header("traceparent", "00-1").unwrap()
    });
    write_messages(t, messages).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_list_affects_neither_other_receivers_nor_the_outbox(t: TestDb) {
    write_with_headers(&t, ["partner", "audit"]).await;
    let (filtered, unfiltered) = (MemoryDelivery::new(), MemoryDelivery::new());
    let router = TopicRouter::new()
        .route("partner", partner(&filtered))
        .route("audit", Receiver::new("audit", unfiltered.clone()));
    relay(&t.db, router).flush(10).await.unwrap();

    let all = json!({"user": "ada", "traceparent": "00-1"});
    assert_eq!(
        headers(&filtered.events()[0]),
        json!({"traceparent": "00-1"})
    );
    assert_eq!(headers(&unfiltered.events()[0]), all);
    for stored in t.outbox().await {
        assert!(stored.published_at.is_some());
        assert_eq!(headers(&stored), all);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_is_filtered_and_keeps_the_headers_of_the_relay(t: TestDb) {
    write_with_headers(&t, ["a", "a"]).await;
    let delivery = MemoryDelivery::new();
    let relay = relay(&t.db, partner(&delivery)).previous_events();
    relay.flush(10).await.unwrap();
    let delivered = delivery.take();
    assert_eq!(
        headers(&delivered[1]),
        json!({"traceparent": "00-1", PREVIOUS_HEADER: delivered[0].id})
    );

    assert_eq!(relay.replay().to_another_receiver().await.unwrap(), 2);
    let replayed = delivery.take().remove(1);
    let sent = headers(&replayed);
    assert_eq!(sent.get("user"), None);
    assert_eq!(sent["traceparent"], "00-1");
    assert_eq!(sent[REPLAY_HEADER], true);
    assert_eq!(sent[PREVIOUS_HEADER], json!(delivered[0].id));
    assert!(sent["hare-outbox-replay-id"].is_string());
}

fn event_with(key: &str, headers: &str) -> Model {
    let mut event = event("a", &1);
    event.ordering_key = Some(key.to_owned());
    event.headers = JsonText::from_text(headers).unwrap();
    event
}

#[tokio::test]
async fn a_direct_call_changes_only_the_headers() {
    let delivery = MemoryDelivery::new();
    let mut event = event_with("a", r#"{"user": "ada", "traceparent": 0.10}"#);
    partner(&delivery).deliver(&event).await.unwrap();
    event.headers = JsonText::from_text(r#"{"traceparent":0.10}"#).unwrap();
    assert_eq!(delivery.events(), [event]);
}

#[tokio::test]
async fn an_event_that_cannot_be_filtered_fails_and_is_not_overtaken() {
    let delivery = MemoryDelivery::new();
    let receiver = partner(&delivery);
    let events = [
        event_with("a", r#"{"user": "ada"}"#),
        event_with("a", r#"["ada"]"#),
        event_with("a", "{}"),
        event_with("b", "{}"),
    ];
    let limits = BatchLimits::new(1, MINUTE);
    let results = receiver.deliver_batch(&events, limits).await;
    assert!(results[0].is_ok() && results[3].is_ok(), "{results:?}");
    let error = |index: usize| results[index].as_ref().unwrap_err();
    assert!(error(1).to_string().contains("not a JSON object"));
    assert!(error(2).is_not_started());
    assert!(receiver.deliver(&events[1]).await.is_err());

    let delivered = delivery.events();
    let ids = Vec::from_iter(delivered.iter().map(|event| event.id));
    assert_eq!(ids, [events[0].id, events[3].id]);
    assert_eq!(headers(&delivered[0]), json!({}));
}
