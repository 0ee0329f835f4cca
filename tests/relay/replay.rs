//! Replaying published events.

use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::PREVIOUS_HEADER;
use hare_seaorm::{Error, MemoryDelivery, OutboxRelay, history};
use hare_seaorm_tests::bench::{at, relay, sequences, set, write, write_keys};
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::{IntoActiveModel, Set};

/// Returns a relay that retries without a backoff.
fn replay_relay(t: &TestDb, receiver: &MemoryDelivery) -> OutboxRelay {
    relay(&t.db, receiver.clone()).retry_base(Duration::ZERO)
}

/// Delivers the pending events for the first time.
async fn deliver(t: &TestDb) {
    relay(&t.db, MemoryDelivery::new())
        .flush(1_000)
        .await
        .unwrap();
}

mod parcel {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "replay_parcel")]
    #[hare(capture(app = "replay", payload = "before_and_after", envelope = "cloudevents"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub recipient: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

async fn add_widget(t: &TestDb, name: &str) -> widget::both::Model {
    let new = widget::both::ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    };
    new.insert(&t.db).await.unwrap()
}

#[on_every_backend]
async fn erased_events_are_skipped_and_counted(t: TestDb) {
    t.create_table(widget::both::Entity).await;
    t.create_table(parcel::Entity).await;
    let parcel_for = |name: &str| parcel::ActiveModel {
        recipient: Set(name.to_owned()),
        ..Default::default()
    };
    let erased_widget = add_widget(&t, "Ada").await;
    let erased_parcel = parcel_for("Ada").insert(&t.db).await.unwrap();
    parcel_for("Bob").insert(&t.db).await.unwrap();
    // This envelope has the same five keys as an erased one.
    let keys_only = widget::keys::ActiveModel {
        name: Set("Bob".to_owned()),
        ..Default::default()
    };
    keys_only.insert(&t.db).await.unwrap();
    erased_widget.clone().delete(&t.db).await.unwrap();
    deliver(&t).await;
    let mut changes = history::of(&erased_widget, &t.db).await.unwrap().changes;
    changes.extend(history::of(&erased_parcel, &t.db).await.unwrap().changes);
    history::erase(&changes, &t.db).await.unwrap();
    let all = sequences(&t.outbox().await);

    let receiver = MemoryDelivery::new();
    let relay = replay_relay(&t, &receiver).batch_size(2);
    let mut progress = Vec::new();
    let replay = relay
        .replay()
        .to_another_receiver()
        .on_progress(|so_far| progress.push((so_far.events(), so_far.skipped(), so_far.last())));
    assert_eq!(replay.await.unwrap(), 2);
    // The first and the last batch are skipped entirely.
    assert_eq!(progress, [(0, 2, all[1]), (2, 2, all[3]), (2, 3, all[4])]);
    let mut replayed = sequences(&receiver.take());
    replayed.sort_unstable();
    assert_eq!(replayed, [all[2], all[3]]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_skipped_event_is_not_named_as_a_predecessor(t: TestDb) {
    t.create_table(widget::both::Entity).await;
    let mut row = add_widget(&t, "0").await;
    for version in 1..=5 {
        let renamed = widget::both::ActiveModel {
            name: Set(version.to_string()),
            ..row.into_active_model()
        };
        row = renamed.update(&t.db).await.unwrap();
    }
    deliver(&t).await;
    let mut changes = history::of(&row, &t.db).await.unwrap().changes;
    let events = t.outbox().await;
    changes.retain(|change| [events[1].id, events[3].id, events[4].id].contains(&change.event_id));
    history::erase(&changes, &t.db).await.unwrap();

    let receiver = MemoryDelivery::new();
    let relay = replay_relay(&t, &receiver).previous_events().batch_size(2);
    assert_eq!(relay.replay().to_another_receiver().await.unwrap(), 3);
    let link = |event: &Model| {
        let headers: serde_json::Value = event.headers.parse().unwrap();
        (
            event.id,
            headers[PREVIOUS_HEADER].as_str().map(str::to_owned),
        )
    };
    let links: Vec<_> = receiver.take().iter().map(link).collect();
    // The insert has a topic of its own, so it precedes no update.
    assert_eq!(
        links,
        [
            (events[0].id, None),
            (events[2].id, None),
            (events[5].id, Some(events[2].id.to_string()))
        ]
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_resends_published_events_in_order_with_replay_headers(t: TestDb) {
    let delivered = write_keys(&t, ["a", "b", "a", "", "b", "a"]).await;
    deliver(&t).await;
    let waiting = write(&t, "shop.order", Some("a")).await;
    let before = t.outbox().await;

    let receiver = MemoryDelivery::new();
    let mut progress = Vec::new();
    let relay = replay_relay(&t, &receiver).batch_size(4);
    let replay = relay
        .replay()
        .to_another_receiver()
        .on_progress(|so_far| progress.push((so_far.events(), so_far.last())));
    assert_eq!(replay.await.unwrap(), 6);
    assert_eq!(progress, [(4, delivered[3]), (6, delivered[5])]);
    let events = receiver.take();
    let of = |key| -> Vec<i64> {
        let events = events
            .iter()
            .filter(|event| event.ordering_key.as_deref() == key);
        events.map(|event| event.sequence).collect()
    };
    let [a1, b1, a2, none, b2, a3] = delivered;
    assert_eq!(
        (of(Some("a")), of(Some("b")), of(None)),
        (vec![a1, a2, a3], vec![b1, b2], vec![none])
    );
    let headers: serde_json::Value = events[0].headers.parse().unwrap();
    let replay_id = headers["hare-outbox-replay-id"].as_str().unwrap();
    for event in &events {
        let expected =
            format!(r#"{{"hare-outbox-replay":true,"hare-outbox-replay-id":"{replay_id}"}}"#);
        assert_eq!(event.headers.as_str(), expected);
    }

    // A replay does not change the outbox, and leaves pending events to a relay.
    assert_eq!(t.outbox().await, before);
    relay.flush(10).await.unwrap();
    let events = receiver.take();
    assert_eq!(
        (sequences(&events), events[0].headers.as_str()),
        (vec![waiting], "{}")
    );
}

#[on_every_backend]
async fn events_are_chosen_by_topic_key_sequence_and_time(t: TestDb) {
    let [one, two, three] = write_keys(&t, ["a", "b", "a"]).await;
    let mail = write(&t, "shop.mail", Some("a")).await;
    deliver(&t).await;
    set(&t, one, &format!("created_at = {}", at(&t, -7200.0))).await;
    let receiver = MemoryDelivery::new();
    let relay = replay_relay(&t, &receiver);
    let an_hour_ago = chrono::Utc::now() - chrono::TimeDelta::hours(1);
    for (replay, expected) in [
        (
            relay.replay().to_another_receiver().ordering_key("a"),
            vec![one, three, mail],
        ),
        (
            relay.replay().to_another_receiver().sequences(two..mail),
            vec![two, three],
        ),
        (
            relay.replay().to_another_receiver().sequences(..=two),
            vec![one, two],
        ),
        (
            relay
                .replay()
                .to_another_receiver()
                .written_since(an_hour_ago)
                .ordering_key("a"),
            vec![three, mail],
        ),
        (
            relay
                .replay()
                .to_another_receiver()
                .written_before(an_hour_ago),
            vec![one],
        ),
    ] {
        assert_eq!(replay.await.unwrap(), expected.len() as u64);
        let mut events = receiver.take();
        events.sort_by_key(|event| event.sequence);
        assert_eq!(sequences(&events), expected);
    }
    replay_relay(&t, &receiver)
        .topics(["shop.mail"])
        .replay()
        .to_another_receiver()
        .await
        .unwrap();
    assert_eq!(sequences(&receiver.take()), [mail]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_retries_a_failed_event_before_the_later_events_of_its_key(t: TestDb) {
    let [a1, b1, a2] = write_keys(&t, ["a", "b", "a"]).await;
    deliver(&t).await;
    let receiver = MemoryDelivery::new();
    let mut left = 2;
    receiver.fail_when(move |event: &Model| {
        let fails = event.sequence == a1 && left > 0;
        left -= i32::from(fails);
        fails.then(|| DeliveryError::failed("not now"))
    });
    replay_relay(&t, &receiver)
        .replay()
        .to_another_receiver()
        .await
        .unwrap();
    assert_eq!(sequences(&receiver.take()), [b1, a1, a2]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_undeliverable_event_ends_the_replay_and_is_named_in_the_error(t: TestDb) {
    let [a1, b1, a2, b2] = write_keys(&t, ["a", "b", "a", "b"]).await;
    deliver(&t).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(move |event: &Model| {
        (event.sequence == a2).then(|| DeliveryError::failed("never"))
    });
    let relay = replay_relay(&t, &receiver)
        .max_delivery_attempts(3)
        .batch_size(2);
    let error = relay.replay().to_another_receiver().await.unwrap_err();
    assert!(
        matches!(&error, Error::Undelivered { sequence, .. } if *sequence == a2),
        "{error:?}"
    );
    assert!(
        !error.is_retryable() && error.to_string().contains(&a2.to_string()),
        "{error}"
    );
    let events = receiver.take();
    assert_eq!(
        (
            sequences(&events[..2]),
            events.iter().any(|event| event.sequence == a2)
        ),
        (vec![a1, b1], false)
    );

    // Resume the replay at the failed event.
    receiver.recover();
    assert_eq!(
        relay
            .replay()
            .to_another_receiver()
            .sequences(a2..)
            .await
            .unwrap(),
        2
    );
    assert_eq!(sequences(&receiver.take()), [a2, b2]);
}

#[on_backends(sqlite)]
async fn the_error_of_a_replay_omits_the_secrets_of_a_url(t: TestDb) {
    write_keys(&t, ["a"]).await;
    deliver(&t).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(|_: &Model| {
        let cause = std::io::Error::other("no answer from http://127.0.0.1/charge?token=s3cret");
        let error = DeliveryError::failed(cause)
            .answer("no route for /charge?token=s3cret")
            .report(serde_json::json!({ "body": "s3cret" }));
        Some(error.permanent())
    });
    let error = replay_relay(&t, &receiver)
        .replay()
        .to_another_receiver()
        .await
        .unwrap_err();
    let text = format!("{error:?}");
    assert!(text.contains("http://127.0.0.1/…"), "{text}");
    assert!(!text.contains("s3cret"), "{text}");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_delivers_the_events_before_an_undeliverable_one(t: TestDb) {
    let [a1, a2, b1, a3] = write_keys(&t, ["a", "a", "b", "a"]).await;
    deliver(&t).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(move |event: &Model| {
        (event.sequence == b1).then(|| DeliveryError::failed("never").permanent())
    });
    let error = replay_relay(&t, &receiver)
        .replay()
        .to_another_receiver()
        .await
        .unwrap_err();
    assert!(
        matches!(&error, Error::Undelivered { sequence, .. } if *sequence == b1),
        "{error:?}"
    );
    let replayed = sequences(&receiver.take());
    assert!(
        replayed.starts_with(&[a1, a2]) && !replayed.contains(&a3),
        "{replayed:?}"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_delivery_that_starts_no_send_ends_the_replay(t: TestDb) {
    write_keys(&t, ["a", "b"]).await;
    deliver(&t).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(|_: &Model| Some(DeliveryError::not_started()));
    let relay = replay_relay(&t, &receiver).max_delivery_attempts(3);
    assert!(matches!(
        within(relay.replay().to_another_receiver().into_future()).await,
        Err(Error::Undelivered { .. })
    ));
}
