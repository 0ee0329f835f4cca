//! A batch handler that limits its error to some events of the call.

use hare_seaorm::outbox::Model;
use hare_seaorm::testing::{self, TestClock};
use hare_seaorm::{DeliveryError, OutboxRelay, Subscription};
use hare_seaorm_tests::bench::{MINUTE, message, sequences, write_messages};
use hare_seaorm_tests::subscriptions::{HOUR, flush, permanent};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::prelude::Uuid;

use super::batches::{Batches, DELIVERED, attempts, sizes};
use super::fixtures::{errors, relay};

/// Returns a relay whose handler returns `error` for the events of the topic `late`.
fn naming(t: &TestDb, error: fn() -> DeliveryError) -> (OutboxRelay, Batches, TestClock) {
    let index = move |calls: Batches, events: Vec<Model>| async move {
        calls.push(sequences(&events));
        let late = Vec::from_iter(
            events
                .iter()
                .filter(|it| it.topic == "late")
                .map(|it| it.id),
        );
        if late.is_empty() {
            return Ok(());
        }
        Err(anyhow::Error::from(error().for_events(late)).context("indexing"))
    };
    let (calls, clock) = (Batches::new(), TestClock::new());
    let relay = relay(t, Subscription::with_state("search", calls.clone(), index));
    (relay.clock(clock.clone()), calls, clock)
}

fn not_ready() -> DeliveryError {
    DeliveryError::throttled("not ready", MINUTE)
}

async fn write_with_one_late(t: &TestDb) -> i64 {
    let topics = (0..20).map(|index| if index == 7 { "late" } else { "ok" });
    write_messages(t, topics.map(message)).await[7]
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn one_event_is_deferred_while_the_others_are_delivered(t: TestDb) {
    let (relay, calls, clock) = naming(&t, not_ready);
    let late = write_with_one_late(&t).await;
    assert_eq!(flush(&relay).await.delivered, 19);
    assert_eq!(sizes(&calls), [20, 19]);
    assert_eq!(errors(&t).await, ["deferred: indexing: not ready"]);

    // It counts attempts only after `max_unavailable`, and never delays a newer event.
    for (wait, expected) in [(MINUTE, 0), (25 * HOUR, 1)] {
        clock.advance(wait);
        write_messages(&t, [message("ok")]).await;
        assert_eq!(flush(&relay).await.delivered, 1);
        let pending = testing::subscription(&t.db, "search").await.pending;
        assert_eq!(attempts(&pending), [(late, expected)]);
    }
}

#[on_backends(sqlite)]
async fn a_named_event_blocks_only_the_later_events_of_its_key(t: TestDb) {
    let (relay, calls, _) = naming(&t, not_ready);
    let events = [
        ("ok", "a"),
        ("late", "a"),
        ("ok", "a"),
        ("late", "a"),
        ("ok", "b"),
    ];
    let events = events.map(|(topic, key)| message(topic).ordering_key(key));
    let written = write_messages(&t, events).await;
    flush(&relay).await;
    let [first, second, third] = <[_; 3]>::try_from(calls.take()).unwrap();
    assert_eq!((first.len(), third[0]), (5, written[1]));
    assert_eq!(second, [written[0], written[4]]);
    assert_eq!(t.count(DELIVERED).await, 2);
    assert_eq!(errors(&t).await, ["deferred: indexing: not ready"]);
}

#[on_backends(sqlite)]
async fn a_named_failure_needs_no_split(t: TestDb) {
    let (relay, calls, _) = naming(&t, permanent);
    write_with_one_late(&t).await;
    let outcome = flush(&relay).await;
    assert_eq!((outcome.delivered, outcome.dead_lettered), (19, 1));
    assert_eq!(sizes(&calls), [20, 19]);
}

#[on_backends(sqlite)]
async fn an_outage_or_an_error_for_no_event_of_the_call_applies_to_all(t: TestDb) {
    async fn index(calls: Batches, events: Vec<Model>) -> Result<(), DeliveryError> {
        calls.push(sequences(&events));
        Err(match events[0].topic.as_str() {
            "quota" => DeliveryError::throttled("429", HOUR),
            "unknown" => not_ready().for_events([Uuid::nil()]),
            _ => DeliveryError::unavailable("down").for_events([events[0].id]),
        })
    }
    let calls = Batches::new();
    let relay = relay(&t, Subscription::with_state("search", calls.clone(), index));
    for topic in ["quota", "unknown", "down"] {
        write_messages(&t, [topic; 20].map(message)).await;
        let outcome = flush(&relay).await;
        assert_eq!((outcome.delivered, outcome.failed), (0, 0), "{topic}");
        assert_eq!(sizes(&calls), [20], "{topic}");
    }
}
