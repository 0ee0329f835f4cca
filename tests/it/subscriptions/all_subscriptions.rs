//! The admin API covers all subscriptions, or warns that it does not.

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::{TestDb, on_every_backend};

use super::fixtures::{Migrated, admin, flush, permanent, relay_for};
use crate::relay::bench::write;
use crate::relay::logs;

/// Gives `mail` and `sms` a dead letter, an event that it blocks, and a retrying event. Returns
/// their sequences.
async fn fail_in_two_subscriptions(t: &TestDb) -> [i64; 3] {
    let (relay, deliveries) = relay_for(&t.db, ["mail", "sms"]);
    for delivery in deliveries {
        delivery.fail_when(|event: &Model| match event.topic.as_str() {
            "dead" => Some(permanent()),
            _ => Some(DeliveryError::failed("busy")),
        });
    }
    let events = [
        write(t, "dead", Some("a")).await,
        write(t, "blocked", Some("a")).await,
        write(t, "retrying", Some("b")).await,
    ];
    flush(&relay).await;
    events
}

fn take_warnings() -> usize {
    logs::take_own("hare.subscriptions_not_covered").len()
}

#[on_every_backend]
async fn a_call_that_leaves_out_the_subscriptions_warns_once_per_handle(t: Migrated) {
    logs::listen();
    let early = admin(&t);
    early.status().await.unwrap();
    assert_eq!(take_warnings(), 0);
    fail_in_two_subscriptions(&t).await;
    for warnings in [1, 0] {
        assert_eq!(early.status().await.unwrap().total.dead_lettered, 0);
        assert_eq!(take_warnings(), warnings);
    }

    let all = DeadLetterFilter::all();
    let id = t.outbox().await[0].id;
    admin(&t).dead_letters().list(&all, 10, None).await.unwrap();
    admin(&t).dead_letters().show(id).await.unwrap();
    assert_eq!(admin(&t).dead_letters().retry(&all).await.unwrap(), 0);
    assert_eq!(admin(&t).dead_letters().remove(&all).await.unwrap(), 0);
    assert_eq!(admin(&t).retry_waiting().await.unwrap(), 0);
    assert_eq!(take_warnings(), 5);

    let direct = || OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
    assert_eq!(direct().dead_letters().remove(&all).await.unwrap(), 0);
    assert_eq!(direct().retry_waiting().await.unwrap(), 0);
    assert_eq!(direct().backlog().await.unwrap().pending, 0);
    assert_eq!(take_warnings(), 3);

    let mail = admin(&t).subscription("mail").await.unwrap();
    assert_eq!(mail.status().await.unwrap().total.dead_lettered, 1);
    assert_eq!(take_warnings(), 0);
}
