//! Dead letter policies, which decide whether a dead letter blocks its key, and attempt limits.

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::{DeadLetterPolicy, Error, MemoryDelivery};
use hare_seaorm_tests::bench::{
    MINUTE, relay, relay_with_clock, row, sequences, set, write, write_keys,
};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{TestDb, logs, on_backends};

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn by_default_a_dead_letter_blocks_only_its_key(t: TestDb) {
    let [dead, behind, other, free] = write_keys(&t, ["a", "a", "b", ""]).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(move |event: &Model| {
        (event.sequence == dead).then(|| DeliveryError::failed("refused"))
    });
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay
        .max_delivery_attempts(1)
        .dead_letter_policy("another.*", DeadLetterPolicy::Skip)
        .concurrency(1);
    assert_eq!(relay.flush(100).await.unwrap().dead_lettered, 1);
    clock.advance(60 * MINUTE);
    receiver.recover();
    assert_eq!(relay.flush(100).await.unwrap().claimed, 0);
    assert_eq!(sequences(&receiver.take()), [other, free]);
    assert!(!row(&t, dead).await.releases_key);
    assert_eq!(row(&t, behind).await.attempts, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_skipped_dead_letter_releases_its_key(t: TestDb) {
    let mut all = Vec::new();
    for topic in [
        "mail.sent",
        "mail.sent",
        "mail.sent",
        "bill.due",
        "bill.due",
        "mail.kept",
        "mail.kept",
    ] {
        all.push(write(&t, topic, Some(topic)).await);
    }
    let first = [all[0], all[3], all[5]];
    let receiver = MemoryDelivery::new();
    receiver.fail_when(move |event: &Model| {
        first
            .contains(&event.sequence)
            .then(|| DeliveryError::failed("refused"))
    });
    let relay = relay(&t.db, receiver.clone())
        .max_delivery_attempts(1)
        .dead_letter_policy("mail.*", DeadLetterPolicy::Skip)
        .dead_letter_policy("*", DeadLetterPolicy::Block)
        .dead_letter_policy("mail.kept", DeadLetterPolicy::Block)
        .concurrency(1);
    let outcome = relay.flush(100).await.unwrap();
    assert_eq!((outcome.dead_lettered, outcome.delivered), (3, 2));
    assert_eq!(sequences(&receiver.take()), [all[1], all[2]]);
    let mut released = Vec::new();
    for sequence in first {
        released.push(row(&t, sequence).await.releases_key);
    }
    assert_eq!(released, [true, false, false]);
    // After a manual retry the event arrives out of order. It has blocked nothing in the meantime.
    receiver.recover();
    assert_eq!(
        admin(&t)
            .dead_letters()
            .retry(&hare_seaorm::relay::DeadLetterFilter::all().topics(["mail.sent"]))
            .await
            .unwrap(),
        1
    );
    assert!(!row(&t, first[0]).await.releases_key);
    assert_eq!(relay.flush(100).await.unwrap().delivered, 1);
    assert_eq!(sequences(&receiver.take()), [all[0]]);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn a_skipped_event_that_fails_before_its_last_attempt_holds_its_key(t: TestDb) {
    let [_, behind] = write_keys(&t, ["a", "a"]).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_next(2);
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay
        .max_delivery_attempts(2)
        .dead_letter_policy("*", DeadLetterPolicy::Skip);
    relay.flush(100).await.unwrap();
    assert_eq!(receiver.take(), []);
    clock.advance(MINUTE);
    relay.flush(100).await.unwrap();
    assert_eq!(sequences(&receiver.take()), [behind]);
}

// PostgreSQL's `json` type rejects invalid JSON.
#[on_backends(sqlite, matrix(mariadb, mysql))]
async fn an_unreadable_event_follows_the_policy_too(t: TestDb) {
    let [broken, behind] = write_keys(&t, ["a", "a"]).await;
    set(&t, broken, "payload = '{not json'").await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone())
        .max_delivery_attempts(1)
        .dead_letter_policy("shop.*", DeadLetterPolicy::Skip);
    let outcome = relay.flush(100).await.unwrap();
    assert_eq!((outcome.dead_lettered, outcome.delivered), (1, 1));
    assert_eq!(sequences(&receiver.take()), [behind]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_max_attempts_of_an_event_decides_when_it_becomes_a_dead_letter(t: TestDb) {
    logs::listen();
    let [custom_limit, default_limit] = write_keys(&t, ["a", "b"]).await;
    set(&t, custom_limit, "max_attempts = 8").await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(|_: &Model| Some(DeliveryError::failed("refused")));
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.max_delivery_attempts(2);
    let mut dead = Vec::new();
    for attempt in 1..=9 {
        relay.poll_once().await.unwrap();
        for sequence in [custom_limit, default_limit] {
            if row(&t, sequence).await.dead_lettered_at.is_some()
                && !dead.iter().any(|(_, known)| *known == sequence)
            {
                dead.push((attempt, sequence));
            }
        }
        clock.advance(60 * MINUTE);
    }
    assert_eq!(dead, [(2, default_limit), (8, custom_limit)]);
    let row = row(&t, custom_limit).await;
    assert_eq!(
        (row.attempts, row.last_error.as_deref()),
        (8, Some("refused"))
    );
    let lines = logs::about(&row.id);
    let names: Vec<_> = lines.iter().map(|line| line.name).collect();
    assert_eq!(
        names,
        [
            ["hare.delivery_failed"; 7].as_slice(),
            &["hare.dead_lettered"]
        ]
        .concat()
    );
    assert_eq!(lines[7].level, tracing::Level::ERROR);
    assert_eq!(lines[7].fields["attempt"], "8");
}

#[on_backends(sqlite)]
async fn an_invalid_policy_pattern_is_rejected(t: TestDb) {
    let relay = relay(&t.db, MemoryDelivery::new())
        .dead_letter_policy("a*b", DeadLetterPolicy::Skip)
        .dead_letter_policy("", DeadLetterPolicy::Skip);
    let error = relay.poll_once().await.unwrap_err();
    assert!(
        matches!(&error, Error::Config(error) if error.problems.len() == 2),
        "{error}"
    );
}
