//! Handlers of `ReceivedChange<T>`, with the `receivers` example's way to store broker messages.

use hare_seaorm::inbox::ReceivedChange;
use hare_seaorm::{OutboxMessage, Subscription, Transaction, history, outbox};
use hare_seaorm_tests::subscriptions::{admin, assert_error, dead_letters_of, empty_relay, flush};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::DbBackend;
use serde::Deserialize;
use serde_json::json;

use self::incoming::{Message, store};
use super::fixtures::{Calls, Club, Plan, errors, join, member, members, record, relay};

#[path = "../../../examples/receivers/src/incoming.rs"]
mod incoming;

#[derive(Deserialize)]
struct Loan {
    fee: u128,
}

type Change = ReceivedChange<Loan>;

const TOPICS: [&str; 2] = ["received.lending.loan.*", "received.invalid"];

fn loans(name: &str) -> (Subscription, Calls<Change>) {
    let calls = Calls::new();
    (Subscription::with_state(name, calls.clone(), record), calls)
}

/// Returns the envelope of a loan's insert. `fee` is JSON text.
fn envelope(fee: &str) -> String {
    format!(
        r#"{{"model":"lending.Loan","operation":"insert","pk":7,"after":{{"fee": {fee}}},
            "occurred_at":"2026-12-01T12:00:00+00:00"}}"#
    )
}

fn message<'a>(id: &'a str, body: &'a (impl AsRef<[u8]> + ?Sized)) -> Message<'a> {
    Message {
        id: Some(id),
        topic: Some("lending.loan.inserted"),
        ordering_key: Some("lending.Loan:7"),
        body: body.as_ref(),
    }
}

/// Returns the event id and the fee of each change.
fn fees(changes: Vec<Change>) -> Vec<(String, u128)> {
    let fee = |change: Change| (change.event_id.unwrap(), change.after.unwrap().fee);
    changes.into_iter().map(fee).collect()
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn each_kind_of_handler_gets_a_message_once_and_in_order(t: TestDb) {
    let plain = envelope(&u128::MAX.to_string());
    let cloud_event = format!(
        r#"{{"specversion":"1.0","id":"b","data":{}}}"#,
        envelope("2")
    );
    // Percent-encoding can make a valid key longer than the outbox allows.
    let key = "%c3%ab".repeat(255);
    for (id, body) in [("a", &plain), ("b", &cloud_event), ("a", &plain)] {
        let mut message = message(id, body);
        message.ordering_key = Some(&key);
        store(&t.db, message).await.unwrap();
    }
    let (single, singles) = loans("single");
    let (batches, onces) = (Calls::<Vec<Change>>::new(), Calls::<Change>::new());
    let batch = Subscription::with_state("batch", batches.clone(), record);
    let once = async |calls, _: &Transaction, change| record(calls, change).await;
    let once = Subscription::once_with_state("once", t.db.clone(), onces.clone(), once);
    let relay = relay(&t, single.topics(TOPICS))
        .subscribe(batch.topics(TOPICS))
        .subscribe(once.topics(TOPICS));
    flush(&relay).await;
    store(&t.db, message("b", &cloud_event)).await.unwrap();
    flush(&relay).await;

    let batched = batches.take().into_iter().flatten().collect();
    for changes in [singles.take(), batched, onces.take()] {
        let expected = [("a".to_owned(), u128::MAX), ("b".to_owned(), 2)];
        assert_eq!(fees(changes), expected);
    }
    assert_eq!(t.outbox().await[0].payload.as_str(), plain);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_invalid_message_becomes_a_dead_letter_and_blocks_nothing(t: TestDb) {
    let (valid, long) = (envelope("1"), "\0".repeat(300));
    let deep = "[".repeat(200) + &"]".repeat(200);
    let with = |id, topic| Message {
        id,
        topic,
        ..message("", &valid)
    };
    let mut cases = vec![
        (message("a", "secret"), "it is not JSON"),
        (message("b", b"\"\xff\0\\u0000\""), "it is not JSON"),
        (message("c", ""), "it is not JSON"),
        (message("d", "null"), "serialises to `null`"),
        (message("e", &deep), "deeper than 127"),
        (with(None, Some("lending.loan.x")), "the idempotency key"),
        (message(&long, &valid), "has 300 characters"),
        (with(Some("f"), None), "the topic"),
        (with(Some("g"), Some(&long)), "has 309 characters"),
    ];
    if t.is(DbBackend::Postgres) {
        cases.push((message("h", r#""\u0000""#), "a NUL character"));
    }
    for (message, _) in &cases {
        store(&t.db, *message).await.unwrap();
    }
    store(&t.db, message("z", &valid)).await.unwrap();
    let (subscription, calls) = loans("loans");
    flush(&relay(&t, subscription.topics(TOPICS))).await;

    assert_eq!(fees(calls.take()), [("z".to_owned(), 1)]);
    assert_eq!(dead_letters_of(&t, "loans").await.len(), cases.len());
    for (event, (message, part)) in t.outbox().await.iter().zip(cases) {
        let report: serde_json::Value = event.payload.parse().unwrap();
        assert!(report["error"].as_str().unwrap().contains(part), "{report}");
        assert_eq!(report["body"], message.body.escape_ascii().to_string());
    }
}

#[on_backends(sqlite)]
async fn an_event_that_does_not_fit_fails_alone_and_is_not_quoted(t: TestDb) {
    let cases = [
        (envelope(r#""secret""#), "`after`: invalid"),
        (r#""secret""#.to_owned(), "not a JSON object"),
        (r#"{"a":"secret"}"#.to_owned(), "missing field `operation`"),
        (envelope("1"), ""),
    ];
    for (body, id) in &cases {
        let id = format!("id {id}");
        let mut message = message(&id, body);
        message.ordering_key = None;
        store(&t.db, message).await.unwrap();
    }
    let batches = Calls::<Vec<Change>>::new();
    let batch = Subscription::with_state("batch", batches.clone(), record);
    let last = loans("last").0.max_delivery_attempts(1);
    flush(&relay(&t, batch.topics(TOPICS)).subscribe(last.topics(TOPICS))).await;

    assert_eq!(batches.take().iter().flatten().count(), 1);
    assert_eq!(dead_letters_of(&t, "batch").await.len(), 0);
    assert_eq!(errors(&t).await.len(), 6);
    let dead_letters = dead_letters_of(&t, "last").await;
    assert_eq!(dead_letters.len(), 3);
    for (dead_letter, (_, part)) in dead_letters.into_iter().zip(cases) {
        let error = dead_letter.last_error.unwrap();
        assert!(error.contains(part) && !error.contains("secret"), "{error}");
    }
}

#[on_backends(sqlite)]
async fn a_received_change_stays_apart_from_local_changes(t: Club) {
    // A local copy of the other service's row, with no event of its own.
    t.execute("INSERT INTO club_member (id, plan, password) VALUES (1, 'paid', '')")
        .await;
    let body = json!({
        "model": "crm.Member", "operation": "insert", "pk": 1,
        "after": {"id": 1, "plan": "paid", "email": null},
        "occurred_at": "2026-12-01T12:00:00+00:00",
    });
    let text = body.to_string();
    let mut message = message("a", &text);
    (message.topic, message.ordering_key) = (Some("club.member.inserted"), Some("crm.Member:1"));
    store(&t.db, message).await.unwrap();
    join(&t, 2, Plan::Free).await;

    let (own, own_calls) = members("own");
    let (lenient, lenient_calls) = members("lenient");
    let relay = relay(&t, own)
        .subscribe(lenient.topics(["*"]).skip_labels(["crm.Member"]))
        .subscribe(members("strict").0.topics(["*"]));
    flush(&relay).await;
    assert_eq!((own_calls.take().len(), lenient_calls.take().len()), (1, 1));
    let [error] = <[_; 1]>::try_from(errors(&t).await).unwrap();
    assert!(error.contains("`skip_labels`"), "{error}");

    let load = || history::of_id::<member::Entity>(1, &t.db);
    assert!(load().await.unwrap().changes.is_empty());
    // Without the prefix, the change looks like one from before a rename.
    let unprefixed = OutboxMessage::new("crm.member.inserted", &body).unwrap();
    let unprefixed = unprefixed.ordering_key("crm.Member:1");
    outbox::enqueue(&t.db, unprefixed).await.unwrap();
    assert_error(load().await, &["renamed_from"]);
}

#[on_backends(sqlite)]
async fn a_subscription_needs_topics_and_takes_no_options_of_entities(t: TestDb) {
    let listed = || loans("loans").0.topics(TOPICS);
    for (subscription, part) in [
        (loans("loans").0, "list those of its changes with `topics`"),
        (listed().on_insert(), "`on_insert` applies only"),
        (listed().upcast(|_| {}), "`upcast` applies only"),
    ] {
        let registered = relay(&t, subscription).register_subscriptions().await;
        assert_error(registered, &[part]);
    }

    // A run-time subscription has its stored topics.
    admin(&t).create_subscription("tenant-1").await.unwrap();
    let body: serde_json::Value = envelope("1").parse().unwrap();
    let message = OutboxMessage::new("any", &body).unwrap();
    let event = outbox::enqueue(&t.db, message).await.unwrap().event;
    let calls = Calls::<Change>::new();
    let state = calls.clone();
    let serve = move |name: &str| Subscription::with_state(name, state.clone(), record);
    flush(&empty_relay(&t.db).serve_subscriptions("*", serve)).await;
    assert_eq!(fees(calls.take()), [(event.id.to_string(), 1)]);
}
