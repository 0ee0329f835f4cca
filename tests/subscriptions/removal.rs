//! Removing a subscription or a topic while a relay has events in flight.

use std::sync::Arc;

use hare_seaorm::outbox::Model;
use hare_seaorm::{CallableDelivery, Subscription};
use hare_seaorm_tests::bench::{manual_delivery, write_keys};
use hare_seaorm_tests::subscriptions::{HOUR, admin, empty_relay, flush, write_bulk};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn an_event_is_either_sent_or_counted_as_discarded(t: TestDb) {
    const EVENTS: usize = 200;
    for removes_subscription in [true, false] {
        write_bulk(&t, EVENTS, EVENTS).await;
        let (delivery, mut sends) = manual_delivery();
        let relay = empty_relay(&t.db)
            .subscribe(Subscription::new("mail", delivery).concurrency(2))
            .batch_size(20);
        let handle = relay.start().await.unwrap();
        let mut held = vec![sends.next().await];
        let discarding = async {
            let discarded = if removes_subscription {
                admin(&t).remove_subscription("mail").await
            } else {
                admin(&t).set_subscription_topics("mail", ["other"]).await
            };
            // The relay is stopped only now, so it could have sent more.
            handle.stop().await;
            discarded.unwrap()
        };
        let mut sent = 0;
        let answering = async {
            let unclaimed = "hare_delivery WHERE published_at IS NULL AND lease_token IS NULL";
            eventually(async || t.count(unclaimed).await == 0).await;
            while let Some(send) = held.pop() {
                send.answer.send(Ok(())).unwrap();
                sent += 1;
                held.push(sends.next().await);
            }
        };
        let discarded = tokio::select! {
            discarded = within(discarding) => discarded,
            () = answering => unreachable!(),
        };
        assert_eq!(sent + discarded, EVENTS as u64);
    }
}

#[on_every_backend]
async fn a_handler_can_remove_its_own_subscription(t: TestDb) {
    write_keys(&t, ["k"]).await;
    let outbox = Arc::new(admin(&t));
    let unsubscribe = CallableDelivery::new(move |_: Model| {
        let outbox = Arc::clone(&outbox);
        async move { outbox.remove_subscription("gone").await.map(drop) }
    });
    let relay = empty_relay(&t.db).subscribe(Subscription::new("gone", unsubscribe));
    assert_eq!(flush(&relay.delivery_timeout(HOUR)).await.delivered, 1);
    assert!(admin(&t).subscriptions().await.unwrap().is_empty());
}
