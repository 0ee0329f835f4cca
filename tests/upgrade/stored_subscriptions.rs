//! Subscriptions, rate limits and horizons as `tests/released/src/subscriptions.rs` left them.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription, history};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::EntityTrait;

use crate::baseline::DumpsSinceE9e1b68;
use crate::tables::{SMS_PERIOD, parcel, shipping_outbox};

type Shipment = shipping_outbox::Model;

fn admin(t: &TestDb) -> OutboxAdmin {
    OutboxAdmin::new(t.db.clone()).table("shipping_outbox")
}

/// Serves one subscription until it has no due event. Returns the topic and payload of each
/// delivered event, sorted by key, and in the order of their delivery within a key.
async fn flush(
    t: &TestDb,
    name: &str,
    configure: impl FnOnce(Subscription<Shipment>) -> Subscription<Shipment>,
) -> Vec<String> {
    let delivery = MemoryDelivery::<Shipment>::default();
    OutboxRelay::with_subscriptions_for_outbox::<shipping_outbox::Entity>(t.db.clone())
        .subscribe(configure(Subscription::new(name, delivery.clone())))
        .flush(100)
        .await
        .unwrap();
    let mut events = delivery.take();
    events.sort_by(|a, b| a.ordering_key.cmp(&b.ordering_key));
    let summary = |event: &Shipment| format!("{} {}", event.topic, event.payload.as_str());
    events.iter().map(summary).collect()
}

#[on_every_backend]
async fn stored_subscriptions_keep_their_topics_and_backlogs(dumps: DumpsSinceE9e1b68) {
    for t in dumps {
        let stored = admin(&t).subscriptions().await.unwrap();
        let stored: Vec<_> = stored
            .iter()
            .map(|one| {
                let counts = (one.pending, one.dead_lettered);
                let start = (one.start, one.is_started);
                (&*one.name, one.topics.join(" "), start, counts)
            })
            .collect();
        let now = (Start::Now, true);
        let expected = [
            ("archive", "sms".into(), (Start::Retained, false), (0, 0)),
            ("courier", "label".into(), now, (2, 1)),
            ("sms", "sms".into(), now, (1, 0)),
            ("tracking", "library.parcel.* label".into(), now, (0, 0)),
        ];
        assert_eq!(stored, expected);
        let report = admin(&t).check().await.unwrap();
        assert!(report.problems().is_empty(), "{report}");
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stored_queue_is_delivered_in_order(dumps: DumpsSinceE9e1b68) {
    for t in dumps {
        let labels = |courier: Subscription<_>| courier.topics(["label"]);
        // `label 3` waited for a retry, and `label 4` was not dispatched.
        assert_eq!(flush(&t, "courier", labels).await, ["label 3", "label 4"]);

        let courier = admin(&t).subscription("courier").await.unwrap();
        let all = DeadLetterFilter::all();
        let dead = courier.dead_letters().list(&all, 10, None).await.unwrap();
        let errors: Vec<_> = dead.iter().map(|dead| dead.last_error.as_deref()).collect();
        assert_eq!(errors, [Some("no such address")]);
        assert_eq!(courier.dead_letters().retry(&all).await.unwrap(), 1);
        assert_eq!(flush(&t, "courier", labels).await, ["label 1", "label 2"]);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stored_pause_of_a_subscription_is_obeyed(dumps: DumpsSinceE9e1b68) {
    for t in dumps {
        let topics = |tracking: Subscription<_>| tracking.topics(["library.parcel.*", "label"]);
        assert_eq!(flush(&t, "tracking", topics).await, [""; 0]);
        let tracking = admin(&t).subscription("tracking").await.unwrap();
        assert!(tracking.resume("label").await.unwrap());
        // The events that the baseline delivered are not sent again.
        assert_eq!(flush(&t, "tracking", topics).await, ["label 4"]);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stored_subscription_starts_with_the_retained_events(dumps: DumpsSinceE9e1b68) {
    for t in dumps {
        let delivered = flush(&t, "archive", |archive| archive.topics(["sms"])).await;
        assert_eq!(delivered, ["sms 1", "sms 2"]);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stored_token_bucket_limits_its_subscription(dumps: DumpsSinceE9e1b68) {
    for t in dumps {
        // The bucket has refilled since the dump. Shift it, as if the dump were ten seconds old.
        let events = shipping_outbox::Entity::find().all(&t.db).await.unwrap();
        let age = chrono::Utc::now() - events[0].created_at;
        let age_us = age.num_microseconds().unwrap() - 10_000_000;
        t.execute(&format!(
            "UPDATE hare_rate_limit SET empty_at_us = empty_at_us + {age_us}"
        ))
        .await;

        let limit = |period| move |sms: Subscription<_>| sms.topics(["sms"]).rate_limit(1, period);
        assert_eq!(flush(&t, "sms", limit(SMS_PERIOD)).await, [""; 0]);
        let raised = limit(Duration::from_secs(1));
        assert_eq!(flush(&t, "sms", raised).await, ["sms 2"]);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stored_horizon_limits_the_history(dumps: DumpsSinceE9e1b68) {
    for t in dumps {
        let history = history::of_id::<parcel::Entity>(1, &t.db).await.unwrap();
        let [update] = &history.changes[..] else {
            panic!("{:?}", history.changes);
        };
        // Without the horizon, the history would start at the update.
        let horizon = history.known_since().unwrap();
        assert!(horizon < update.occurred_at, "{horizon}");
        let packed = history.at(horizon).unwrap().unwrap();
        assert_eq!(packed.status.unwrap(), "packed");
        let error = history.at(horizon - Duration::from_secs(1)).unwrap_err();
        assert!(
            error.to_string().contains("earlier events were deleted"),
            "{error}"
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stored_subscription_can_be_renamed_and_switched_back(dumps: DumpsSinceE9e1b68) {
    for t in dumps {
        let admin = admin(&t);
        admin
            .rename_subscription("courier", "labels")
            .await
            .unwrap();
        let labels = |courier: Subscription<_>| courier.topics(["label"]);
        assert_eq!(flush(&t, "labels", labels).await, ["label 3", "label 4"]);
        for name in ["archive", "tracking"] {
            admin.remove_subscription(name).await.unwrap();
        }
        assert_eq!(admin.switch_back().await.unwrap(), 3);
        let total = admin.status().await.unwrap().total;
        assert_eq!((total.pending, total.dead_lettered), (2, 1));
    }
}
