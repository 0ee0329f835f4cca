//! Possible poison events, with simulated crashes. `crash.rs` crashes real processes.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::outbox::Model;
use hare_seaorm::{CallableDelivery, MemoryDelivery};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, manual_delivery, relay, relay_with_clock, row, sequences, set, write,
    write_keys,
};
use hare_seaorm_tests::{TestDb, on_backends, within};
use tokio::sync::Notify;

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_poison_event_is_isolated_and_then_becomes_a_dead_letter(t: TestDb) {
    let [before, poison, after] = write_keys(&t, ["a", "b", "c"]).await;
    let crashed = Arc::new(Notify::new());
    let crash = Arc::clone(&crashed);
    let delivery = CallableDelivery::new(move |event: Model| {
        let crash = Arc::clone(&crash);
        async move {
            if event.sequence == poison {
                crash.notify_one();
                std::future::pending::<()>().await;
            }
            Ok::<_, std::io::Error>(())
        }
    });
    let (relay, clock) = relay_with_clock(&t.db, delivery);
    let mut held = Vec::new();
    loop {
        let outcome = tokio::select! {
            biased;
            // A cancelled poll leaves the same state behind as a crashed process.
            () = crashed.notified() => None,
            outcome = relay.poll_once() => Some(outcome.unwrap()),
        };
        match outcome {
            None => {
                held.push(t.count("hare_outbox WHERE lease_token IS NOT NULL").await);
                clock.advance(MINUTE + SECOND);
            }
            Some(outcome) if outcome.claimed == 0 => break,
            Some(_) => {}
        }
    }
    assert_eq!(
        held,
        [3, 3, 1, 1],
        "the number of leased events at each crash"
    );
    let dead_letter = row(&t, poison).await;
    assert!(dead_letter.dead_lettered_at.is_some());
    assert!(dead_letter.last_error.unwrap().contains("never settled"));
    for sequence in [before, after] {
        let delivered = row(&t, sequence).await;
        assert!(delivered.published_at.is_some());
        assert_eq!(delivered.attempts, 0);
    }
}

// If the first event crashed the process, the crash would also count against the second.
#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn relays_of_one_process_deliver_possible_poison_events_one_at_a_time(t: TestDb) {
    let [first, second] = [write(&t, "a", None).await, write(&t, "b", None).await];
    for suspect in [first, second] {
        set(&t, suspect, "claims = 2").await;
    }
    let (delivery, mut sends) = manual_delivery();
    let receiver = MemoryDelivery::new();
    let one = relay(&t.db, delivery).topics(["a"]);
    let other = relay(&t.db, receiver.clone()).topics(["b"]);
    // The events are released at their third claim.
    for relay in [&one, &other] {
        assert_eq!(within(relay.poll_once()).await.unwrap().delivered, 0);
    }
    let polling = tokio::spawn(async move { one.poll_once().await });
    let send = sends.next().await;
    assert!(
        tokio::time::timeout(Duration::from_millis(50), other.poll_once())
            .await
            .is_err()
    );
    let waiting = row(&t, second).await;
    assert_eq!((waiting.claims, waiting.lease_token), (3, None));
    send.answer.send(Ok(())).unwrap();
    assert_eq!(within(polling).await.unwrap().unwrap().delivered, 1);
    assert_eq!(within(other.poll_once()).await.unwrap().delivered, 1);
    assert_eq!(sequences(&receiver.take()), [second]);
}
