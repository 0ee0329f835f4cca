//! An event that appears before a later event of its key, which another relay is delivering.

use std::sync::Arc;

use hare_seaorm::outbox;
use hare_seaorm::relay::{DeadLetterFilter, DeadLetterPolicy};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{DeliveryError, MemoryDelivery, OutboxDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::bench::{
    LEASED, SECOND, at, execute_after, foreign_token, manual_delivery, message, relay,
    relay_with_clock, row, sequences, set, write_keys, write_messages,
};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::subscriptions::empty_relay;
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::TransactionTrait;

fn lines(count: usize) -> impl Iterator<Item = hare_seaorm::OutboxMessage> {
    (0..count).map(|_| message("shop.line").ordering_key("order"))
}

#[on_backends(postgres, mariadb, mysql)]
async fn late_events_wait_until_the_other_relay_has_finished_their_key(t: TestDb) {
    for has_subscription in [false, true] {
        let relay = |delivery: Arc<dyn OutboxDelivery>| -> OutboxRelay {
            if has_subscription {
                empty_relay(&t.db).subscribe(Subscription::new("orders", delivery))
            } else {
                relay(&t.db, delivery)
            }
        };
        let (receiver, clock) = (MemoryDelivery::new(), TestClock::new());
        let second = relay(Arc::new(receiver.clone())).clock(clock.clone());
        // The leased event also hides behind more late events than a claim takes. The last round
        // follows one in which the relay has found this key free.
        for count in [1, 300, 300] {
            let open = t.db.begin().await.unwrap();
            let late = outbox::enqueue_many(&open, lines(count)).await.unwrap();
            write_messages(&t, lines(1)).await;
            let (delivery, mut sends) = manual_delivery();
            let first = relay(Arc::new(delivery));
            let polling = tokio::spawn(async move { first.poll_once().await });
            let send = sends.next().await;
            open.commit().await.unwrap();
            let [free] = write_keys(&t, ["another order"]).await;

            within(second.flush(1_000)).await.unwrap();
            assert_eq!(sequences(&receiver.take()), [free], "{count}");
            send.accept();
            within(polling).await.unwrap().unwrap();
            clock.advance(SECOND);
            within(second.flush(1_000)).await.unwrap();
            let delivered = receiver.take();
            let late = Vec::from_iter(late.iter().map(|one| one.event.sequence));
            assert_eq!(sequences(&delivered), late);
            assert!(delivered.iter().all(|event| event.attempts == 0));
        }
    }
}

/// Neither claim sees the other, and the other relay has already checked the key.
#[on_backends(postgres, mysql, sqlite)]
async fn a_claim_yields_to_a_simultaneous_claim_of_an_earlier_event(t: TestDb) {
    let [earlier, later] = write_keys(&t, ["a", "a"]).await;
    set(&t, earlier, &format!("published_at = {}", at(&t, 0.0))).await;
    let (mut db, t) = (t.another_pool(2).await, Arc::new(t));
    let commit_and_claim = format!(
        "UPDATE hare_outbox SET published_at = NULL, lease_token = {}, lease_until = {} \
         WHERE sequence = {earlier}",
        foreign_token(&t),
        at(&t, 600.0)
    );
    execute_after(&mut db, &t, "claiming events", commit_and_claim);
    let receiver = MemoryDelivery::new();
    let outcome = within(relay(&db, receiver.clone()).poll_once()).await;
    assert_eq!(outcome.unwrap().released, 1);
    assert!(receiver.take().is_empty());
    assert_eq!(t.count(LEASED).await, 1);
    assert_eq!(row(&t, later).await.last_error, None);
}

#[on_backends(sqlite)]
async fn retried_dead_letters_wait_for_the_relay_that_has_passed_them(t: TestDb) {
    write_messages(&t, lines(101)).await;
    let receiver = MemoryDelivery::new();
    let (second, clock) = relay_with_clock(&t.db, receiver.clone());
    // This relay finds the key free while the other events are still pending.
    let second = second.batch_size(1);
    assert_eq!(second.poll_once().await.unwrap().delivered, 1);

    let (delivery, mut sends) = manual_delivery();
    let first = relay(&t.db, delivery).dead_letter_policy("*", DeadLetterPolicy::Skip);
    let flushing = tokio::spawn(async move { first.batch_size(1).flush(1_000).await });
    for _ in 0..99 {
        let refusal = DeliveryError::failed("refused").permanent();
        sends.next().await.fail(refusal);
    }
    let last = sends.next().await;
    admin(&t)
        .dead_letters()
        .retry(&DeadLetterFilter::all())
        .await
        .unwrap();
    assert_eq!(second.flush(1_000).await.unwrap().delivered, 0);

    flushing.abort();
    drop(last);
    clock.advance(60 * SECOND);
    assert_eq!(second.flush(1_000).await.unwrap().delivered, 100);
}
