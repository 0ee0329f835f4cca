//! An outbox changes between a relay with one delivery, a *direct* relay, and subscriptions.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::relay::{DeadLetterFilter, Retention};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Error, InProcessWakeup, MemoryDelivery, OutboxWakeup};
use hare_seaorm_tests::bench::{
    MINUTE, UNPUBLISHED, at, foreign_token, manual_delivery, message, relay, set, write,
    write_and_wake, write_keys,
};
use hare_seaorm_tests::database::until_sessions_wait_for_a_lock;
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, dead_letters_of, flush, relay_for, taken, taken_by_key,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, TransactionTrait};

/// Returns the `next_attempt_at` of a parked event.
fn parked(t: &TestDb) -> &'static str {
    if t.backend.is_mysql_family() {
        "'9999-01-01 00:00:00.000001'"
    } else {
        "'9999-01-01 00:00:00.000001+00:00'"
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_running_direct_relay_delivers_only_while_there_is_no_subscription(t: TestDb) {
    let direct = MemoryDelivery::new();
    let wakeup = Arc::new(InProcessWakeup::new());
    let handle = relay(&t.db, direct.clone())
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    let write_one = async || write_and_wake(&t, [message("a").ordering_key("k")], &wakeup).await[0];
    let first = write_one().await;
    eventually(async || t.count(UNPUBLISHED).await == 0).await;
    assert_eq!(taken(&direct), [first]);

    let (subscribed, [mail]) = relay_for(&t.db, ["mail"]);
    subscribed.register_subscriptions().await.unwrap();
    let for_mail = write_one().await;
    eventually(async || !handle.health().is_healthy).await;
    let error = relay(&t.db, direct.clone()).poll_once().await.unwrap_err();
    assert!(
        matches!(error, Error::Config(_)) && error.to_string().contains("has subscriptions"),
        "{error}"
    );
    assert_eq!(
        t.count("hare_outbox WHERE lease_token IS NOT NULL OR attempts > 0")
            .await,
        0
    );
    flush(&subscribed).await;
    assert_eq!(taken(&mail), [for_mail]);

    assert_eq!(admin(&t).remove_subscription("mail").await.unwrap(), 0);
    let after_removal = write(&t, "a", Some("k")).await;
    assert_eq!(flush(&subscribed).await.claimed, 0);
    wakeup.signal(&[]).await.unwrap();
    within(direct.wait_for(2)).await;
    eventually(async || handle.health().is_healthy).await;
    within(handle.stop()).await;
    assert_eq!(taken(&direct), [after_removal]);
}

#[on_backends(mariadb)]
async fn a_direct_relay_finds_subscriptions_whose_table_is_locked_by_ddl(t: TestDb) {
    let (subscribed, [mail]) = relay_for(&t.db, ["mail"]);
    subscribed.register_subscriptions().await.unwrap();
    let direct = MemoryDelivery::new();
    let direct_relay = relay(&t.db, direct.clone());
    // Run the lookups that precede a relay's first claim, which would wait for the lock.
    assert_eq!(direct_relay.poll_once().await.unwrap().claimed, 0);
    let for_mail = write(&t, "a", Some("k")).await;

    // Tables are locked in name order, so `RENAME` holds `hare_subscription` and waits for `zz`.
    t.execute("CREATE TABLE zz (id INT)").await;
    let db = t.another_pool(2).await;
    let blocker = db.begin().await.unwrap();
    blocker
        .execute_unprepared("SELECT * FROM zz")
        .await
        .unwrap();
    let rename = "RENAME TABLE hare_subscription TO aside, aside TO hare_subscription, zz TO zzz";
    let renaming = tokio::spawn(async move { db.execute_unprepared(rename).await });
    until_sessions_wait_for_a_lock(&t, 1).await;

    let mut polling = Box::pin(direct_relay.poll_once());
    tokio::select! {
        polled = &mut polling => panic!("the relay did not wait for the table: {polled:?}"),
        () = until_sessions_wait_for_a_lock(&t, 2) => {}
    }
    blocker.commit().await.unwrap();
    within(renaming).await.unwrap().unwrap();

    let error = within(polling).await.unwrap_err();
    assert!(error.to_string().contains("has subscriptions"), "{error}");
    assert!(direct.events().is_empty());
    flush(&subscribed).await;
    assert_eq!(taken(&mail), [for_mail]);
}

#[on_every_backend]
async fn the_backlog_of_a_direct_relay_keeps_its_state_in_each_subscription(t: TestDb) {
    let [dead, blocked, skipped, unblocked, waiting, leased] =
        write_keys(&t, ["a", "a", "b", "b", "c", "d"]).await;
    let is_dead = format!(
        "dead_lettered_at = {}, attempts = 5, last_error = 'refused'",
        at(&t, -60.0)
    );
    set(&t, dead, &is_dead).await;
    set(&t, blocked, &format!("next_attempt_at = {}", parked(&t))).await;
    set(&t, skipped, &format!("{is_dead}, releases_key = TRUE")).await;
    set(
        &t,
        waiting,
        &format!("attempts = 3, next_attempt_at = {}", at(&t, 3600.0)),
    )
    .await;
    set(
        &t,
        leased,
        &format!(
            "lease_token = {}, lease_until = {}",
            foreign_token(&t),
            at(&t, 3600.0)
        ),
    )
    .await;

    let (relay, [mail, search]) = relay_for(&t.db, ["mail", "search"]);
    let clock = TestClock::new();
    let relay = relay.clock(clock.clone());
    flush(&relay).await;
    for (name, delivery) in [("mail", &mail), ("search", &search)] {
        assert_eq!(taken_by_key(delivery), [unblocked, waiting, leased]);
        let letters = dead_letters_of(&t, name).await;
        let listed = Vec::from_iter(letters.iter().map(|letter| {
            (
                letter.sequence,
                letter.attempts,
                letter.last_error.as_deref(),
            )
        }));
        assert_eq!(
            listed,
            [(dead, 5, Some("refused")), (skipped, 5, Some("refused"))]
        );
    }
    assert_eq!(t.count(UNPUBLISHED).await, 0);

    let handle = admin(&t).subscription("mail").await.unwrap();
    assert_eq!(
        handle
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        2
    );
    clock.advance(HOUR + MINUTE);
    flush(&relay).await;
    assert_eq!(taken_by_key(&mail), [dead, blocked, skipped]);
    assert!(search.events().is_empty());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn zero_retention_spares_an_event_that_was_dispatched_during_its_direct_delivery(t: TestDb) {
    // A batch with mixed retentions is recorded by other statements.
    for pattern in ["*", "short"] {
        let written = [
            write(&t, "short", None).await,
            write(&t, "long", None).await,
        ];
        let (delivery, mut sends) = manual_delivery();
        let direct = relay(&t.db, delivery)
            .topic_retention(pattern, Retention::new().published(Duration::ZERO));
        let (subscribed, [mail]) = relay_for(&t.db, ["mail"]);
        let switching = async {
            let in_flight = [sends.next().await, sends.next().await];
            subscribed.register_subscriptions().await.unwrap();
            assert_eq!(flush(&relay_for(&t.db, ["search"]).0).await.delivered, 2);
            for send in in_flight {
                send.answer.send(Ok(())).unwrap();
            }
        };
        let (outcome, ()) = tokio::join!(within(direct.poll_once()), switching);
        outcome.unwrap();
        flush(&subscribed).await;
        assert_eq!(
            taken_by_key(&mail),
            written,
            "with zero retention for `{pattern}`"
        );
        for name in ["mail", "search"] {
            admin(&t).remove_subscription(name).await.unwrap();
        }
    }
}
