//! Replays and retained starts leave out the events that their consumer must not get.

use hare_seaorm::json::JsonText;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxMessage, Start, Subscription, outbox};
use hare_seaorm_tests::bench::{manual_delivery, relay, set, write, write_keys};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, clean_up, empty_relay, flush, permanent, relay_for, relay_of, taken, taken_by_key,
    write_scheduled,
};
use hare_seaorm_tests::{TestDb, logs, on_backends, on_every_backend, unique_name};

use super::backfill::{Notebook, new_note};

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_that_outlives_its_successors_goes_only_to_the_subscription_that_kept_it(
    t: TestDb,
) {
    let inserted = write(&t, "inserted", Some("row")).await;
    write(&t, "updated", Some("row")).await;
    write(&t, "deleted", Some("row")).await;
    let (subscribed, welcome) = relay_of(&t, "welcome", &["inserted"]);
    let clock = TestClock::new();
    let subscribed = subscribed
        .subscribe(Subscription::new("search", MemoryDelivery::new()))
        .clock(clock.clone());
    welcome.fail_next_with(permanent());
    assert_eq!(flush(&subscribed).await.delivered, 3);
    assert_eq!(clean_up(&t, &clock).await, 2);

    let assert_nobody_else_gets_it = async |new_name: &str| {
        let search = subscribed.subscription("search").await.unwrap();
        assert_eq!(search.replay().to_another_receiver().await.unwrap(), 0);
        assert_eq!(
            relay(&t.db, MemoryDelivery::new())
                .replay()
                .to_another_receiver()
                .await
                .unwrap(),
            0
        );
        let new = Subscription::new(new_name, MemoryDelivery::new()).start_at(Start::Retained);
        assert_eq!(flush(&empty_relay(&t.db).subscribe(new)).await.claimed, 0);
    };
    assert_nobody_else_gets_it("before the retry").await;
    let handle = admin(&t).subscription("welcome").await.unwrap();
    handle
        .dead_letters()
        .retry(&DeadLetterFilter::all())
        .await
        .unwrap();
    flush(&subscribed).await;
    assert_eq!(taken(&welcome), [inserted]);
    assert_nobody_else_gets_it("after the retry").await;
    assert_eq!(clean_up(&t, &clock).await, 1);
}

#[on_every_backend]
async fn a_replay_of_the_outbox_stops_a_key_at_an_event_that_is_not_due(t: TestDb) {
    let [first] = write_keys(&t, ["k"]).await;
    let scheduled = write_scheduled(&t, "reminder", "k").await;
    let [blocked, other] = write_keys(&t, ["k", "other"]).await;
    flush(&relay_for(&t.db, ["mail"]).0).await;

    let delivery = MemoryDelivery::new();
    let clock = TestClock::new();
    let direct = relay(&t.db, delivery.clone())
        .batch_size(1)
        .clock(clock.clone());
    direct.replay().to_another_receiver().await.unwrap();
    assert_eq!(taken_by_key(&delivery), [first, other]);
    direct
        .replay()
        .to_another_receiver()
        .sequences(blocked..)
        .await
        .unwrap();
    assert_eq!(taken_by_key(&delivery), [other]);
    set(&t, scheduled, "created_at = '2001-01-01 00:00:00'").await;
    set(&t, first, "created_at = '2001-01-01 00:00:00'").await;
    direct
        .replay()
        .to_another_receiver()
        .written_since(chrono::Utc::now() - HOUR)
        .await
        .unwrap();
    assert_eq!(taken_by_key(&delivery), [other]);
    clock.advance(2 * HOUR);
    assert_eq!(
        direct
            .replay()
            .to_another_receiver()
            .sequences(blocked..)
            .await
            .unwrap(),
        2
    );
    delivery.take();
    direct.replay().to_another_receiver().await.unwrap();
    assert_eq!(taken_by_key(&delivery), [first, scheduled, blocked, other]);
}

#[on_every_backend]
async fn only_its_own_subscription_replays_a_backfill(t: Notebook) {
    new_note(1, "text").insert(&t.db).await.unwrap();
    let search = Subscription::new("search", MemoryDelivery::new())
        .topics(["notebook.*"])
        .start_at(Start::Backfill);
    let subscribed = empty_relay(&t.db).subscribe(search);
    assert_eq!(flush(&subscribed).await.delivered, 2);

    let delivery = MemoryDelivery::new();
    relay(&t.db, delivery.clone())
        .replay()
        .to_another_receiver()
        .await
        .unwrap();
    assert_eq!(delivery.topics(), ["notebook.note.inserted"]);
    let search = subscribed.subscription("search").await.unwrap();
    assert_eq!(search.replay().to_another_receiver().await.unwrap(), 2);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_fails_when_a_cleanup_overtakes_it(t: TestDb) {
    write_keys(&t, ["k", "k"]).await;
    let name = unique_name();
    let clock = TestClock::new();
    let subscribed = relay_for(&t.db, [name.as_str()]).0.clock(clock.clone());
    flush(&subscribed).await;
    let (delivery, mut sends) = manual_delivery();
    let replaying = admin(&t)
        .subscription(&name)
        .await
        .unwrap()
        .relay_to(delivery)
        .batch_size(1);
    let cleaning = async {
        let send = sends.next().await;
        assert_eq!(clean_up(&t, &clock).await, 2);
        send.answer.send(Ok(())).unwrap();
    };
    let (replayed, ()) = tokio::join!(replaying.replay().to_another_receiver(), cleaning);
    let error = replayed.unwrap_err().to_string();
    assert!(error.contains("a cleanup has overtaken"), "{error}");
}

const ERASED_DELETE: &str = concat!(
    r#"{"changed":null,"model":"a.Loan","occurred_at":"2026-12-01T12:00:00+00:00","#,
    r#""operation":"delete","pk":7}"#
);

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_custom_event_that_looks_erased_is_not_skipped(t: TestDb) {
    let payload = JsonText::from_text(ERASED_DELETE).unwrap();
    outbox::enqueue(&t.db, OutboxMessage::new("custom", &payload).unwrap())
        .await
        .unwrap();
    let erased = write(&t, "erased", None).await;
    set(&t, erased, &format!("payload = '{ERASED_DELETE}'")).await;
    flush(&relay_for(&t.db, ["mail"]).0).await;

    let delivery = MemoryDelivery::new();
    relay(&t.db, delivery.clone())
        .replay()
        .to_another_receiver()
        .await
        .unwrap();
    let late = Subscription::new("late", delivery.clone()).start_at(Start::Retained);
    flush(&empty_relay(&t.db).subscribe(late)).await;
    assert_eq!(delivery.topics(), ["custom", "custom"]);
    assert_eq!(delivery.events()[0].payload.as_str(), ERASED_DELETE);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_warns_if_it_skips_an_erased_update_or_delete(t: TestDb) {
    logs::listen();
    let name = unique_name();
    let subscribed = relay_for(&t.db, [name.as_str()]).0;
    for operation in ["insert", "update", "delete"] {
        let erased = write(&t, "erased", None).await;
        let payload = ERASED_DELETE.replace("delete", operation);
        set(&t, erased, &format!("payload = '{payload}'")).await;
        flush(&subscribed).await;
        let subscription = subscribed.subscription(&name).await.unwrap();
        assert_eq!(
            subscription.replay().to_another_receiver().await.unwrap(),
            0
        );
    }
    let mut lines = logs::about(&name);
    lines.retain(|line| line.name == "hare.replay_incomplete");
    assert_eq!(
        Vec::from_iter(lines.iter().map(|line| &line.fields["events"])),
        ["1", "2"]
    );
}
