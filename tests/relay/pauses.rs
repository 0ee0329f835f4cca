//! Pausing and resuming topics.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::admin::{OutboxAdmin, WaitsFor};
use hare_seaorm::{CallableDelivery, Error, MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::bench::{
    SECOND, at, foreign_token, manual_delivery, relay, relay_with_clock, row, run_after, sequences,
    set, write, write_keys,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};

const DAY: Duration = Duration::from_hours(24);

fn admin(t: &TestDb) -> OutboxAdmin {
    OutboxAdmin::new(t.db.clone()).operator("ada")
}

#[on_every_backend]
async fn a_paused_topic_waits_until_it_is_resumed_while_others_are_delivered(t: TestDb) {
    let receiver = MemoryDelivery::new();
    // Woken by the outbox's wakeup only.
    let running = OutboxRelay::new(t.db.clone(), receiver.clone())
        .poll_interval(DAY)
        .start()
        .await
        .unwrap();
    let admin = admin(&t);
    admin
        .pause("mail.*")
        .reason("the provider is down")
        .await
        .unwrap();
    admin.pause("sms").lasting(DAY).await.unwrap();
    let pauses = admin.pauses().await.unwrap();
    let summaries: Vec<_> = pauses
        .iter()
        .map(|pause| {
            (
                pause.topic.as_str(),
                pause.operator.as_deref(),
                pause.reason.as_deref(),
            )
        })
        .collect();
    assert_eq!(
        summaries,
        [
            ("mail.*", Some("ada"), Some("the provider is down")),
            ("sms", Some("ada"), None)
        ]
    );
    let minutes = pauses[1]
        .until
        .map(|until| (until - pauses[1].since).num_seconds() / 60);
    assert!(
        pauses[0].until.is_none() && matches!(minutes, Some(1439..=1440)),
        "{pauses:?}"
    );

    tokio::time::sleep(SECOND).await;
    let mail = write(&t, "mail.sent", Some("k")).await;
    let behind = write(&t, "shop.order", Some("k")).await;
    let sms = write(&t, "sms", None).await;
    let other = write(&t, "shop.order", None).await;
    assert_eq!(
        relay(&t.db, receiver.clone())
            .flush(10)
            .await
            .unwrap()
            .claimed,
        1
    );
    assert_eq!(sequences(&receiver.take()), [other]);
    for (sequence, topic) in [(mail, "mail.*"), (sms, "sms")] {
        let shown = admin
            .show(row(&t, sequence).await.id)
            .await
            .unwrap()
            .unwrap();
        assert!(
            matches!(&shown.waits_for, Some(WaitsFor::Paused(pause)) if pause.topic == topic),
            "{shown:?}"
        );
    }

    assert!(
        !admin.resume("mail.sent").await.unwrap(),
        "the topic was paused through a different pattern"
    );
    assert!(admin.resume("mail.*").await.unwrap() && !admin.resume("mail.*").await.unwrap());
    within(receiver.wait_for(3)).await;
    assert_eq!(sequences(&receiver.take()), [mail, behind]);
    within(running.stop()).await;
    assert_eq!(row(&t, sms).await.published_at, None);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_timed_pause_of_all_topics_stops_claims_until_it_expires(t: TestDb) {
    write_keys(&t, ["a", ""]).await;
    let (relay, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    admin(&t).pause("*").lasting(60 * SECOND).await.unwrap();
    assert_eq!(relay.flush(10).await.unwrap().claimed, 0);
    clock.advance(61 * SECOND);
    assert_eq!(relay.flush(10).await.unwrap().delivered, 2);
}

#[on_every_backend]
async fn events_that_are_paused_during_their_claim_are_released(t: TestDb) {
    let t = Arc::new(t);
    let [first, second] = write_keys(&t, ["a", "a"]).await;
    let other = write(&t, "other", None).await;
    let mut db = t.another_pool(2).await;
    let receiver = MemoryDelivery::new();
    let clock = hare_seaorm::testing::TestClock::new();
    // The pause begins after the relay has checked for pauses, and before a slow claim.
    let (elsewhere, late) = (Arc::clone(&t), clock.clone());
    run_after(&mut db, "looking for paused topics", move || async move {
        OutboxAdmin::new(elsewhere.another_pool(1).await)
            .pause("shop.*")
            .await
            .unwrap();
        late.advance(2 * SECOND);
    });
    let relay = relay(&db, receiver.clone()).clock(clock);
    assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
    assert_eq!(sequences(&receiver.take()), [other]);
    for sequence in [first, second] {
        let event = row(&t, sequence).await;
        assert_eq!(
            (event.lease_until, event.claims, event.attempts),
            (None, 0, 0)
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn pause_rejects_invalid_topics_and_needs_its_table(t: TestDb) {
    let admin = admin(&t);
    for topic in ["", "a*b", &"a".repeat(256)] {
        assert!(
            matches!(admin.pause(topic).await, Err(Error::Config(_))),
            "{topic}"
        );
    }
    assert!(matches!(
        admin.pause("a").lasting(Duration::ZERO).await,
        Err(Error::Config(_))
    ));
    t.execute("DROP TABLE hare_operation").await;
    let error = admin.pause("a").await.unwrap_err().to_string();
    assert!(
        error.contains("`hare_operation`") && error.contains("recommended_migrations"),
        "{error}"
    );
    assert!(matches!(admin.pauses().await, Err(Error::Config(_))));
}

#[on_every_backend]
async fn new_events_wait_behind_a_replay(t: TestDb) {
    let [first, held] = write_keys(&t, ["a", "b"]).await;
    relay(&t.db, MemoryDelivery::new()).flush(10).await.unwrap();
    // Another relay is still delivering this event.
    let lease = format!(
        "published_at = NULL, lease_until = {}, lease_token = {}",
        at(&t, 2.5),
        foreign_token(&t)
    );
    set(&t, held, &lease).await;
    let (delivery, mut sends) = manual_delivery();
    let db = t.db.clone();
    let replay =
        tokio::spawn(async move { relay(&db, delivery).topics(["shop.*"]).replay().await });
    let send = sends.next().await;
    assert_eq!(send.event.sequence, first);
    assert_eq!(
        t.count(&format!("hare_outbox WHERE lease_until >= {}", at(&t, 0.0)))
            .await,
        0
    );

    let new = write(&t, "shop.order", Some("a")).await;
    let other = write(&t, "other", None).await;
    let receiver = MemoryDelivery::new();
    let running = relay(&t.db, receiver.clone());
    assert_eq!(running.flush(10).await.unwrap().delivered, 1);
    assert_eq!(sequences(&receiver.take()), [other]);
    let pauses = admin(&t).pauses().await.unwrap();
    assert!(
        matches!(&pauses[..], [pause] if pause.is_replay && pause.topic == "shop.*"),
        "{pauses:?}"
    );
    assert!(
        !admin(&t).resume("shop.*").await.unwrap(),
        "only the replay can end its pause"
    );

    send.answer.send(Ok(())).unwrap();
    assert_eq!(within(replay).await.unwrap().unwrap(), 1);
    assert_eq!(running.flush(10).await.unwrap().delivered, 2);
    let mut delivered = sequences(&receiver.take());
    delivered.sort_unstable();
    assert_eq!(delivered, [held, new]);
}

#[on_backends(sqlite)]
async fn a_replay_inside_a_delivery_fails_instead_of_waiting_for_itself(t: TestDb) {
    write(&t, "a", None).await;
    let db = t.db.clone();
    let delivery = CallableDelivery::new(move |_: hare_seaorm::outbox::Model| {
        let replaying = relay(&db, MemoryDelivery::new());
        async move { replaying.replay().await }
    });
    within(relay(&t.db, delivery).poll_once()).await.unwrap();
    let refused = "hare_outbox WHERE last_error LIKE '%outside the delivery%'";
    assert_eq!(t.count(refused).await, 1);
}
