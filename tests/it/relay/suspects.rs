//! Events that a process dies of, as far as it can be told without one; `crash.rs` has the real
//! thing.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::outbox::Model;
use hare_seaorm::{CallableDelivery, MemoryDelivery};
use hare_seaorm_tests::{TestDb, on_every_backend, within};
use tokio::sync::Notify;

use super::bench::{
    MINUTE, SECOND, asking, relay, relay_with_clock, row, sequences, set, write, write_keys,
};

#[on_every_backend]
async fn what_a_process_dies_of_is_delivered_alone_and_then_given_up(t: TestDb) {
    let [before, deadly, after] = write_keys(&t, ["a", "b", "c"]).await;
    let died = Arc::new(Notify::new());
    let dying = Arc::clone(&died);
    let delivery = CallableDelivery::new(move |event: Model| {
        let dying = Arc::clone(&dying);
        async move {
            if event.sequence == deadly {
                dying.notify_one();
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
            // Dropped, the poll leaves what a dead process does.
            () = died.notified() => None,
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
    assert_eq!(held, [3, 3, 1, 1], "what was held at each death");
    let given_up = row(&t, deadly).await;
    assert!(given_up.dead_lettered_at.is_some());
    assert!(given_up.last_error.unwrap().contains("never settled"));
    for sequence in [before, after] {
        let delivered = row(&t, sequence).await;
        assert!(delivered.published_at.is_some());
        assert_eq!(delivered.attempts, 0);
    }
}

// The process may die of the first: the second would be counted on for that.
#[on_every_backend]
async fn relays_of_one_process_deliver_suspects_one_after_the_other(t: TestDb) {
    let [first, second] = [write(&t, "a", None).await, write(&t, "b", None).await];
    for suspect in [first, second] {
        set(&t, suspect, "claims = 2").await;
    }
    let (delivery, mut sends) = asking();
    let receiver = MemoryDelivery::new();
    let one = relay(&t.db, delivery).topics(["a"]);
    let other = relay(&t.db, receiver.clone()).topics(["b"]);
    // Claimed for the third time, they are given back.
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
