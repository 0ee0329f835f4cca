//! `catch_up_subscription`: the retained events of a topic that a subscription has got late.

use std::collections::HashMap;
use std::time::Duration;

use hare_seaorm::admin::{CatchUp, OutboxAdmin};
use hare_seaorm::outbox::Model;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription, history};
use hare_seaorm_tests::bench::{SECOND, Seen, manual_delivery, run_after, write};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, empty_relay, flush, in_key_order, relay_of, status_of, taken,
    taken_by_key, write_bulk, write_scheduled,
};
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, Database};

use super::backfill::{Notebook, new_note, note};

/// Delivers the topic `had` to the subscription `mail`, and then gives it all topics.
async fn add_topics(t: &TestDb) -> (OutboxRelay, MemoryDelivery) {
    flush(&relay_of(t, "mail", &["had"]).0).await;
    let (relay, mail) = relay_of(t, "mail", &["*"]);
    relay.register_subscriptions().await.unwrap();
    (relay, mail)
}

/// Returns the numbers of queued, outdated, repeated and erased events.
async fn counts(catch_up: CatchUp<'_>) -> [u64; 4] {
    let result = within(catch_up.into_future()).await.unwrap();
    [
        result.queued,
        result.outdated,
        result.repeated,
        result.erased,
    ]
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn missed_events_are_queued_once_and_in_order(t: TestDb) {
    write(&t, "had", Some("a")).await;
    let first = write(&t, "missed", Some("a")).await;
    let unordered = write(&t, "missed", None).await;
    write(&t, "other", None).await;
    write_scheduled(&t, "missed", "b").await;
    let (search_relay, search) = relay_of(&t, "search", &["missed"]);
    search_relay.register_subscriptions().await.unwrap();
    let (relay, mail) = add_topics(&t).await;
    flush(&search_relay).await;
    search.take();
    let pending = write(&t, "had", Some("a")).await;

    let admin = admin(&t);
    let catch_up = || admin.catch_up_subscription("mail", ["missed"]);
    assert_eq!(
        counts(catch_up().written_since(chrono::Utc::now() + HOUR)).await,
        [0; 4]
    );
    // The subscription got the scheduled event together with its topic.
    assert_eq!(counts(catch_up()).await, [2, 0, 0, 0]);
    flush(&relay).await;
    assert_eq!(taken_by_key(&mail), [first, unordered, pending]);
    assert_eq!(counts(catch_up()).await, [0; 4]);
    assert_eq!(status_of(&t, "mail").await.pending, 1);
    assert_eq!(flush(&search_relay).await.claimed, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_outdated_event_is_left_out_or_followed_by_the_later_ones(t: TestDb) {
    logs::listen();
    write(&t, "had", Some("a")).await;
    let mut all = Vec::new();
    for (topic, key) in [
        ("missed", "a"),
        ("had", "a"),
        ("missed", "b"),
        ("other", "b"),
        ("missed", "a"),
    ] {
        all.push(write(&t, topic, Some(key)).await);
    }
    let (relay, mail) = add_topics(&t).await;
    let admin = admin(&t);
    let catch_up = || admin.catch_up_subscription("mail", ["missed"]);
    assert_eq!(counts(catch_up()).await, [1, 2, 0, 0]);
    flush(&relay).await;
    assert_eq!(taken(&mail), all[4..]);
    assert_eq!(counts(catch_up().include_outdated()).await, [2, 2, 3, 0]);
    flush(&relay).await;
    assert_eq!(taken_by_key(&mail), all);
    assert_eq!(logs::take_own("hare.catch_up_outdated").len(), 2);
}

#[on_every_backend]
async fn an_event_before_a_deleted_one_is_outdated(t: TestDb) {
    write(&t, "missed", Some("a")).await;
    write(&t, "had", Some("a")).await;
    drop(add_topics(&t).await);
    let clock = TestClock::new();
    clock.advance(SECOND);
    let cleaner = admin(&t).topics(["had"]).clock(clock);
    assert_eq!(cleaner.cleanup_published(Duration::ZERO).await.unwrap(), 1);
    assert_eq!(
        counts(admin(&t).catch_up_subscription("mail", ["*"])).await,
        [0, 1, 0, 0]
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_erased_event_is_never_queued(t: Notebook) {
    let row = new_note(1, "secret").insert(&t.db).await.unwrap();
    row.delete(&t.db).await.unwrap();
    drop(add_topics(&t).await);
    let changes = history::of_id::<note::Entity>(1, &t.db)
        .await
        .unwrap()
        .changes;
    history::erase(&changes[1..], &t.db).await.unwrap();
    let admin = admin(&t);
    let catch_up = || admin.catch_up_subscription("mail", ["*"]);
    assert_eq!(counts(catch_up()).await, [0, 1, 0, 1]);
    assert_eq!(counts(catch_up().include_outdated()).await, [1, 1, 0, 1]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_later_event_in_flight_is_awaited(t: TestDb) {
    let missed = write(&t, "missed", Some("a")).await;
    drop(add_topics(&t).await);
    let later = write(&t, "had", Some("a")).await;
    let (delivery, mut sends) = manual_delivery();
    let relay = empty_relay(&t.db).poll_interval(SECOND / 10);
    let running = relay
        .subscribe(Subscription::new("mail", delivery))
        .start()
        .await
        .unwrap();
    let in_flight = sends.next().await;

    let mut db = t.another_pool(2).await;
    let mut seen = Seen::watch(&mut db);
    let admin = OutboxAdmin::new(db);
    let finish = async {
        seen.wait_for("looking for leases").await;
        in_flight.answer.send(Ok(())).unwrap();
    };
    let catch_up = admin
        .catch_up_subscription("mail", ["missed"])
        .include_outdated();
    assert_eq!(tokio::join!(counts(catch_up), finish).0, [1, 1, 1, 0]);
    for expected in [missed, later] {
        let send = sends.next().await;
        assert_eq!(send.event.sequence, expected);
        send.answer.send(Ok(())).unwrap();
    }
    running.stop().await;
}

fn last_by_key(events: Vec<Model>) -> HashMap<Option<String>, i64> {
    let events = in_key_order(events).into_iter();
    events
        .map(|event| (event.ordering_key, event.sequence))
        .collect()
}

#[on_every_backend]
async fn an_interrupted_catch_up_leaves_each_key_on_its_latest_event(t: TestDb) {
    write_bulk(&t, 1_100, 7).await;
    let (relay, mail) = add_topics(&t).await;
    let all = t.outbox().await;
    // The first page is stored, and the second fails.
    let lowest = all[0].sequence;
    let [obstacle, removal] = match t.backend {
        Backend::Sqlite => [
            format!(
                "CREATE TRIGGER obstacle BEFORE INSERT ON hare_delivery \
                 WHEN NEW.sequence = {lowest} BEGIN SELECT RAISE(ABORT, 'no'); END"
            ),
            "DROP TRIGGER obstacle".to_owned(),
        ],
        _ => [
            format!(
                "ALTER TABLE hare_delivery ADD CONSTRAINT obstacle CHECK (sequence <> {lowest})"
            ),
            "ALTER TABLE hare_delivery DROP CONSTRAINT obstacle".to_owned(),
        ],
    };
    t.execute(&obstacle).await;
    let admin = admin(&t);
    let catch_up = || admin.catch_up_subscription("mail", ["bulk"]);
    catch_up().await.unwrap_err();
    assert!(flush(&relay).await.claimed < all.len());
    assert_eq!(last_by_key(mail.take()), last_by_key(all.clone()));

    t.execute(&removal).await;
    let [queued, outdated, ..] = counts(catch_up().include_outdated()).await;
    assert!(queued > 0 && queued == outdated);
    flush(&relay).await;
    let again = last_by_key(mail.take());
    let latest = last_by_key(all);
    assert!(again.iter().all(|(key, last)| latest[key] == *last));
    assert_eq!(
        t.count("hare_delivery WHERE published_at IS NOT NULL")
            .await,
        1_100
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_concurrent_change_of_the_subscription_ends_the_catch_up(t: TestDb) {
    write(&t, "missed", None).await;
    drop(add_topics(&t).await);
    let mut db = t.another_pool(2).await;
    let url = t.url.clone();
    run_after(&mut db, "catching up a subscription", async move || {
        let other = Database::connect(url).await.unwrap();
        let change = "UPDATE hare_subscription SET revision = revision + 1";
        other.execute_unprepared(change).await.unwrap();
    });
    let result = OutboxAdmin::new(db)
        .catch_up_subscription("mail", ["*"])
        .await;
    assert_error(result, &["another session changed"]);
    assert_eq!(t.count("hare_delivery").await, 0);
}

#[on_backends(sqlite)]
async fn a_topic_that_the_subscription_lacks_is_refused(t: TestDb) {
    flush(&relay_of(&t, "mail", &["had"]).0).await;
    let admin = admin(&t);
    assert_error(
        admin.catch_up_subscription("mail", ["missed"]).await,
        &["`missed`", "set-topics"],
    );
    assert_error(
        admin.catch_up_subscription("mail", ["a*b"]).await,
        &["invalid pattern"],
    );
    assert_error(
        admin.catch_up_subscription("sms", ["had"]).await,
        &["does not exist"],
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn only_a_dead_letter_that_holds_its_key_follows_a_missed_event(t: TestDb) {
    for (topic, key) in [("missed", "a"), ("missed", "b"), ("had", "a"), ("had", "b")] {
        write(&t, topic, Some(key)).await;
    }
    drop(add_topics(&t).await);
    t.execute(
        "UPDATE hare_delivery SET published_at = NULL, dead_lettered_at = created_at, \
         releases_key = (ordering_key = 'a')",
    )
    .await;
    let admin = admin(&t);
    assert_eq!(
        counts(
            admin
                .catch_up_subscription("mail", ["*"])
                .include_outdated()
        )
        .await,
        [2, 1, 0, 0]
    );
    assert_eq!(status_of(&t, "mail").await.dead_lettered, 2);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_that_is_erased_meanwhile_is_not_queued(t: Notebook) {
    new_note(1, "secret").insert(&t.db).await.unwrap();
    drop(add_topics(&t).await);
    let mut db = t.another_pool(2).await;
    let url = t.url.clone();
    run_after(&mut db, "accessing the horizon", async move || {
        let other = Database::connect(url).await.unwrap();
        let history = history::of_id::<note::Entity>(1, &other).await.unwrap();
        history::erase(&history.changes, &other).await.unwrap();
    });
    assert_eq!(
        counts(OutboxAdmin::new(db).catch_up_subscription("mail", ["*"])).await,
        [0, 0, 0, 1]
    );
}
