//! The history of failed attempts, which operators use to diagnose an event.

use std::time::Duration;

use hare_seaorm::MemoryDelivery;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::testing::TestClock;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

use super::bench::{MINUTE, relay, relay_with_clock, row, write};
use super::logs;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn show_lists_the_failed_attempts_of_an_event(t: TestDb) {
    let event = write(&t, "mail.sent", None).await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.name("mailer");
    for error in ["no answer", "too many requests"] {
        receiver.fail_next_with(DeliveryError::failed(error));
        assert_eq!(relay.flush(10).await.unwrap().failed, 1);
        clock.advance(10 * MINUTE);
    }
    // A send to an unavailable receiver does not count as an attempt.
    receiver.fail_next_with(DeliveryError::unavailable("away"));
    assert_eq!(relay.poll_once().await.unwrap().released, 1);
    clock.advance(10 * MINUTE);
    assert_eq!(relay.flush(10).await.unwrap().delivered, 1);

    let admin = OutboxAdmin::new(t.db.clone());
    let shown = admin.show(row(&t, event).await.id).await.unwrap().unwrap();
    let attempts = &shown.failed_attempts;
    let summaries: Vec<_> = attempts
        .iter()
        .map(|attempt| {
            (
                attempt.number,
                attempt.relay.as_str(),
                attempt.error.as_str(),
            )
        })
        .collect();
    assert_eq!(
        summaries,
        [
            (1, "mailer", "no answer"),
            (2, "mailer", "too many requests")
        ]
    );
    assert_eq!(
        (attempts[1].failed_at - attempts[0].failed_at).num_minutes(),
        10,
        "{attempts:?}"
    );
}

#[on_every_backend]
async fn attempts_are_kept_for_a_month(t: TestDb) {
    let [old, new] = [
        write(&t, "mail.old", None).await,
        write(&t, "mail.new", None).await,
    ];
    let receiver = MemoryDelivery::new();
    let clock = TestClock::new();
    for (later, topic) in [(0, "mail.old"), (20, "mail.new"), (11, "mail.new")] {
        clock.advance(later * DAY);
        receiver.fail_next(1);
        let relay = relay(&t.db, receiver.clone())
            .clock(clock.clone())
            .topics([topic]);
        assert_eq!(relay.flush(10).await.unwrap().failed, 1);
    }
    let admin = OutboxAdmin::new(t.db.clone());
    let mut kept = Vec::new();
    for event in [old, new] {
        kept.push(
            admin
                .show(row(&t, event).await.id)
                .await
                .unwrap()
                .unwrap()
                .failed_attempts
                .len(),
        );
    }
    assert_eq!(kept, [0, 2]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn events_are_delivered_without_the_attempts_table(t: TestDb) {
    let event = write(&t, "mail.sent", None).await;
    t.execute("DROP TABLE hare_attempt").await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    receiver.fail_next(1);
    assert_eq!(relay.flush(10).await.unwrap().failed, 1);
    clock.advance(10 * MINUTE);
    assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
    let event = row(&t, event).await;
    let shown = OutboxAdmin::new(t.db.clone())
        .show(event.id)
        .await
        .unwrap()
        .unwrap();
    assert!(
        event.last_error.is_some() && shown.failed_attempts.is_empty(),
        "{shown:?}"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_relay_records_attempts_once_their_table_exists(t: TestDb) {
    write(&t, "mail.sent", None).await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    for (from, to) in [("hare_attempt", "hidden"), ("hidden", "hare_attempt")] {
        t.execute(&format!("ALTER TABLE {from} RENAME TO {to}"))
            .await;
        receiver.fail_next(1);
        assert_eq!(relay.flush(10).await.unwrap().failed, 1);
        clock.advance(10 * MINUTE);
    }
    assert_eq!(t.count("hare_attempt").await, 1);
}

#[on_backends(sqlite)]
async fn a_failure_to_record_an_attempt_is_logged(t: TestDb) {
    logs::listen();
    t.execute(
        "CREATE TRIGGER refuse BEFORE INSERT ON hare_attempt \
         BEGIN SELECT RAISE(ABORT, 'no room for attempts'); END",
    )
    .await;
    write(&t, "mail.sent", None).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_next(1);
    assert_eq!(relay(&t.db, receiver).flush(10).await.unwrap().failed, 1);
    let lines = logs::about(&"no room for attempts");
    let names = Vec::from_iter(lines.iter().map(|line| line.name));
    assert_eq!(names, ["hare.statement_failed"]);
}
