//! The admin API covers all subscriptions, or warns that it does not.

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm_tests::bench::write;
use hare_seaorm_tests::subscriptions::{admin, assert_error, flush, permanent, relay_for};
use hare_seaorm_tests::{TestDb, logs, on_backends, on_every_backend};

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

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_call_that_leaves_out_the_subscriptions_warns_once_per_handle(t: TestDb) {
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
    admin(&t).pauses().await.unwrap();
    assert_eq!(take_warnings(), 6);

    let mail = admin(&t).subscription("mail").await.unwrap();
    assert_eq!(mail.status().await.unwrap().total.dead_lettered, 1);
    assert_eq!(take_warnings(), 0);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn one_handle_covers_all_subscriptions_including_later_ones(t: TestDb) {
    logs::listen();
    let handle = admin(&t).all_subscriptions();
    assert!(handle.status().await.unwrap().subscriptions.is_empty());
    let [dead, _, retrying] = fail_in_two_subscriptions(&t).await;
    write(&t, "undispatched", None).await;

    let status = handle.status().await.unwrap();
    let total = status.total;
    assert_eq!(
        (total.pending, total.held_back, total.dead_lettered),
        (5, 2, 2)
    );
    assert_eq!(
        (status.undispatched.pending, status.subscriptions.len()),
        (1, 2)
    );
    assert_eq!(status.topics["retrying"].retrying, 2);

    // A page does not split an event.
    let all = DeadLetterFilter::all();
    let page = handle.retrying().list(&all, 1, None).await.unwrap();
    let rows = page
        .iter()
        .map(|row| (row.sequence, row.subscription.as_deref()));
    assert_eq!(
        Vec::from_iter(rows),
        [(retrying, Some("mail")), (retrying, Some("sms"))]
    );
    assert_eq!(handle.retry_waiting().await.unwrap(), 2);
    assert_eq!(handle.retrying().dead_letter(&all).await.unwrap(), 2);
    for (after, event) in [(None, dead), (Some(dead), retrying)] {
        let page = handle.list_dead_letters(&all, 1, after).await.unwrap();
        let rows = page
            .iter()
            .map(|row| (row.sequence, row.subscription.as_deref()));
        assert_eq!(
            Vec::from_iter(rows),
            [(event, Some("mail")), (event, Some("sms"))]
        );
    }

    let one_topic = DeadLetterFilter::all().topics(["dead"]);
    assert_eq!(handle.remove_dead_letters(&one_topic).await.unwrap(), 2);
    assert_eq!(handle.retry_dead_letters(&all).await.unwrap(), 2);
    assert_eq!(take_warnings(), 0);
    // Spawning requires the future to be `Send`, as a request handler does.
    let status = tokio::spawn(async move { handle.status().await });
    assert_eq!(status.await.unwrap().unwrap().total.dead_lettered, 0);
}

#[on_every_backend]
async fn the_handle_keeps_its_topics_and_its_subscription(t: TestDb) {
    fail_in_two_subscriptions(&t).await;
    let all = DeadLetterFilter::all();
    let other = admin(&t).topics(["other"]).all_subscriptions();
    assert_eq!(other.retrying().dead_letter(&all).await.unwrap(), 0);
    assert_eq!(other.remove_dead_letters(&all).await.unwrap(), 0);

    let mail = admin(&t).subscription("mail").await.unwrap();
    let none = DeadLetterFilter::all().ids([]);
    assert_eq!(mail.retrying().dead_letter(&none).await.unwrap(), 0);
    assert_error(mail.retrying().list(&all, 0, None).await, &["`limit`"]);
    assert_eq!(mail.retrying().dead_letter(&all).await.unwrap(), 1);
    assert_eq!(
        mail.all_subscriptions()
            .remove_dead_letters(&all)
            .await
            .unwrap(),
        2
    );
    let total = admin(&t).all_subscriptions().status().await.unwrap().total;
    assert_eq!((total.retrying, total.dead_lettered), (1, 1));
}
