//! Handlers of `ReceivedEvent<T>` and of the outbox row.

use hare_seaorm::{
    CustomEvent, DeliveryError, OutboxMessage, OutboxRelay, ReceivedEvent, Subscription,
    Transaction, outbox,
};
use hare_seaorm_tests::shop::outbox::billing;
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::subscriptions::{admin, assert_error, empty_relay, flush};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::Set;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::fixtures::{Calls, Club, errors, record, relay};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Reminder {
    member_id: i32,
}

impl CustomEvent for Reminder {
    const TOPIC: &'static str = "mail.reminder";
}

fn reminders(name: &str) -> (Subscription, Calls<ReceivedEvent<Reminder>>) {
    let calls = Calls::new();
    (Subscription::with_state(name, calls.clone(), record), calls)
}

async fn write(t: &TestDb, topic: &str, payload: Json) -> outbox::Model {
    let message = OutboxMessage::new(topic, &payload).unwrap();
    outbox::enqueue(&t.db, message).await.unwrap().event
}

#[on_backends(sqlite)]
async fn the_argument_selects_the_topics(t: Club) {
    let message = Reminder { member_id: 7 }.to_message().unwrap();
    let stored = outbox::enqueue(&t.db, message).await.unwrap().event;
    let other = write(&t, "mail.reminders", json!({"member_id": 8})).await;
    let (typed, calls) = reminders("remind");
    let rows = Calls::new();
    let captured = rows.clone();
    // The closure borrows its captured value in its future, without cloning it.
    let all = Subscription::typed("all", async move |event: outbox::Model| {
        captured.push(event.id);
        Ok::<_, DeliveryError>(())
    });
    flush(&relay(&t, typed).subscribe(all)).await;

    assert_eq!(rows.take().len(), 2);
    let [reminder] = <[_; 1]>::try_from(calls.take()).unwrap();
    assert_eq!((reminder.member_id, reminder.event().id), (7, stored.id));
    assert!(!format!("{reminder:?}").contains("member_id"));
    assert_eq!(
        ReceivedEvent::<Reminder>::from_event(stored)
            .unwrap()
            .into_inner(),
        *reminder
    );
    assert_error(
        ReceivedEvent::<Reminder>::from_event(other),
        &["has the topic `mail.reminders`"],
    );
}

#[on_backends(sqlite)]
async fn a_payload_that_does_not_fit_is_retried_and_not_quoted(t: Club) {
    for payload in [
        json!({"member_id": "secret"}),
        json!("secret"),
        json!({"x": "secret"}),
    ] {
        write(&t, Reminder::TOPIC, payload).await;
    }
    let (subscription, calls) = reminders("remind");
    flush(&relay(&t, subscription)).await;
    let errors = errors(&t).await;
    assert_eq!((calls.take().len(), errors.len()), (0, 3));
    assert!(!errors.concat().contains("secret"), "{errors:?}");
    assert!(
        errors[2].contains("missing field `member_id`"),
        "{errors:?}"
    );
    assert_eq!(
        t.count("hare_delivery WHERE dead_lettered_at IS NULL")
            .await,
        3
    );
}

#[on_backends(sqlite)]
async fn a_former_topic_and_payload_can_be_read(t: Club) {
    write(&t, "mail.nag", json!({"id": 7})).await;
    let (subscription, calls) = reminders("remind");
    let subscription = subscription
        .topics([Reminder::TOPIC, "mail.nag"])
        .upcast(|payload| payload["member_id"] = payload["id"].take());
    flush(&relay(&t, subscription)).await;
    assert_eq!(calls.take()[0].member_id, 7);
}

#[on_backends(sqlite)]
async fn a_run_time_subscription_decodes_no_other_topic(t: Club) {
    admin(&t).create_subscription("tenant-1").await.unwrap();
    write(&t, "other", json!({"member_id": 7})).await;
    flush(&empty_relay(&t.db).serve_subscriptions("*", |name| reminders(name).0)).await;
    assert!(errors(&t).await[0].contains("only events of the topic `mail.reminder`"));
}

#[on_backends(sqlite)]
async fn a_topic_with_a_wildcard_is_refused(t: Club) {
    #[derive(Deserialize)]
    struct Wild;

    impl CustomEvent for Wild {
        const TOPIC: &'static str = "mail.*";
    }

    let wild = Subscription::with_state("wild", Calls::<ReceivedEvent<Wild>>::new(), record);
    assert_error(
        relay(&t, wild).register_subscriptions().await,
        &["the `TOPIC` `mail.*`"],
    );
}

#[on_backends(sqlite)]
async fn each_argument_works_with_a_custom_outbox(t: Club) {
    #[derive(Deserialize)]
    struct Sold {
        pk: i32,
    }

    impl CustomEvent for Sold {
        const TOPIC: &'static str = "shop.widget.inserted";
    }

    t.create_table(widget::billed::Entity).await;
    t.create_outboxes().await;
    let nut = widget::billed::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    let nut = nut.insert(&t.db).await.unwrap();
    let events = Calls::<ReceivedEvent<Sold, billing::Model>>::new();
    let rows = Calls::<billing::Model>::new();
    let changes = Calls::<hare_seaorm::PartialChange<widget::billed::Entity>>::new();
    let once = async |calls, _: &Transaction, change| record(calls, change).await;
    let relay = OutboxRelay::with_subscriptions_for_outbox::<billing::Entity>(t.db.clone())
        .subscribe(Subscription::with_state("events", events.clone(), record))
        .subscribe(Subscription::with_state("rows", rows.clone(), record))
        .subscribe(
            Subscription::once_with_state("once", t.db.clone(), changes.clone(), once).on_insert(),
        );
    relay.flush(10).await.unwrap();
    assert_eq!(events.take()[0].pk, nut.id);
    assert_eq!(rows.take()[0].origin, "till");
    assert_eq!(changes.take()[0].event().origin, "till");
    assert_eq!(t.count("hare_inbox").await, 1);
}
