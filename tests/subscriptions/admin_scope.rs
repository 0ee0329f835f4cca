//! An `OutboxAdmin` covers all subscriptions, or the one that it has selected.

use std::time::Duration;

use hare_seaorm::admin::{Stage, WaitsFor};
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm_tests::bench::{row, write};
use hare_seaorm_tests::subscriptions::{admin, assert_error, flush, permanent, relay_for};
use hare_seaorm_tests::{TestDb, cli, on_backends, on_every_backend};
use serde_json::{Value, json};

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

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn one_handle_covers_all_subscriptions_including_later_ones(t: TestDb) {
    let handle = admin(&t);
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
        let page = handle.dead_letters().list(&all, 1, after).await.unwrap();
        let rows = page
            .iter()
            .map(|row| (row.sequence, row.subscription.as_deref()));
        assert_eq!(
            Vec::from_iter(rows),
            [(event, Some("mail")), (event, Some("sms"))]
        );
    }

    let one_topic = DeadLetterFilter::all().topics(["dead"]);
    assert_eq!(handle.dead_letters().remove(&one_topic).await.unwrap(), 2);
    assert_eq!(handle.retry_dead_letters(&all).await.unwrap(), 2);
    // Spawning requires the future to be `Send`, as a request handler does.
    let status = tokio::spawn(async move { handle.status().await });
    assert_eq!(status.await.unwrap().unwrap().total.dead_lettered, 0);
}

#[on_every_backend]
async fn the_handle_keeps_its_topics_and_its_subscription(t: TestDb) {
    fail_in_two_subscriptions(&t).await;
    let all = DeadLetterFilter::all();
    let other = admin(&t).topics(["other"]);
    assert_eq!(other.retrying().dead_letter(&all).await.unwrap(), 0);
    assert_eq!(other.dead_letters().remove(&all).await.unwrap(), 0);

    let mail = admin(&t).subscription("mail").await.unwrap();
    let none = DeadLetterFilter::all().ids([]);
    assert_eq!(mail.retrying().dead_letter(&none).await.unwrap(), 0);
    assert_error(mail.retrying().list(&all, 0, None).await, &["`limit`"]);
    assert_eq!(mail.retrying().dead_letter(&all).await.unwrap(), 1);
    assert_eq!(mail.dead_letters().remove(&all).await.unwrap(), 2);
    let total = admin(&t).status().await.unwrap().total;
    assert_eq!((total.retrying, total.dead_lettered), (1, 1));
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn pauses_and_reasons_include_those_of_subscriptions(t: TestDb) {
    let [dead, blocked, _] = fail_in_two_subscriptions(&t).await;
    let undispatched = write(&t, "undispatched", None).await;
    let (admin, mail) = (admin(&t), admin(&t).subscription("mail").await.unwrap());
    mail.pause("mail.*").await.unwrap();
    admin.pause("undispatched").await.unwrap();
    for handle in [&admin, &mail] {
        let pauses = handle.pauses().await.unwrap();
        let mut owners = Vec::from_iter(pauses.iter().map(|it| it.subscription.as_deref()));
        owners.sort();
        assert_eq!(owners, [None, Some("mail")]);
    }

    let show = async |sequence| {
        admin
            .show(row(&t, sequence).await.id)
            .await
            .unwrap()
            .unwrap()
    };
    let shown = show(blocked).await;
    assert_eq!(
        (shown.stage, shown.subscriptions.len()),
        (Stage::Dispatched, 2)
    );
    for state in shown.subscriptions {
        let Some(WaitsFor::Earlier { event, waits_for }) = state.waits_for else {
            panic!("{state:?}");
        };
        assert_eq!((event.sequence, *waits_for), (dead, WaitsFor::Decision));
    }
    let shown = show(undispatched).await;
    assert_eq!(
        (shown.stage, shown.waits_for),
        (Stage::Undispatched, Some(WaitsFor::Relay))
    );

    let letters = admin
        .dead_letters()
        .show(row(&t, dead).await.id)
        .await
        .unwrap();
    let owners = Vec::from_iter(letters.iter().map(|it| it.subscription.as_deref()));
    assert_eq!(owners, [Some("mail"), Some("sms")]);
}

#[on_every_backend]
async fn a_handle_reports_that_its_subscription_has_been_removed(t: TestDb) {
    let (relay, _deliveries) = relay_for(&t.db, ["mail", "sms"]);
    let delivered = write(&t, "delivered", None).await;
    flush(&relay).await;
    let id = row(&t, delivered).await.id;
    fail_in_two_subscriptions(&t).await;
    let (admin, mail) = (admin(&t), admin(&t).subscription("mail").await.unwrap());

    // Such a removal leaves the subscription's rows. The new subscription has another id.
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    assert!(
        admin
            .in_transaction(&txn)
            .remove_subscription("mail")
            .await
            .unwrap()
    );
    txn.commit().await.unwrap();
    admin.create_subscription("mail").await.unwrap();

    let all = DeadLetterFilter::all();
    for result in [
        mail.resend(id).await.map(drop),
        mail.status().await.map(drop),
        mail.show(id).await.map(drop),
        mail.pause("*").await,
        mail.resume("*").await.map(drop),
        mail.cleanup_dead_lettered(Duration::ZERO).await.map(drop),
        mail.pauses().await.map(drop),
        mail.retry_waiting().await.map(drop),
        mail.retrying().dead_letter(&all).await.map(drop),
        mail.dead_letters().list(&all, 1, None).await.map(drop),
        mail.dead_letters().retry(&all).await.map(drop),
        mail.dead_letters().remove(&all).await.map(drop),
    ] {
        assert_error(result, &["`mail`", "has been removed"]);
    }
}

#[on_backends(sqlite)]
async fn the_admin_types_serialise_as_the_command_line_prints_them(t: TestDb) {
    let [dead, blocked, _] = fail_in_two_subscriptions(&t).await;
    let (dead, blocked) = (row(&t, dead).await.id, row(&t, blocked).await.id);
    t.execute("UPDATE hare_delivery SET last_error = 'amqp://ada:secret@mail' WHERE attempts > 0")
        .await;
    let (admin, all) = (admin(&t), DeadLetterFilter::all());
    admin.pause("other").reason("moved").await.unwrap();
    let letters = admin.dead_letters();
    for (command, values) in [
        ("paused".to_owned(), json!(admin.pauses().await.unwrap())),
        (
            "dead list".to_owned(),
            json!(letters.list(&all, 9, None).await.unwrap()),
        ),
        (
            format!("dead show {dead}"),
            json!(letters.show(dead).await.unwrap()),
        ),
        (
            format!("show {blocked}"),
            json!([admin.show(blocked).await.unwrap()]),
        ),
    ] {
        let arguments = Vec::from_iter(command.split(' '));
        assert_eq!(Value::from(cli::objects(&t.url, &arguments).await), values);
        assert!(!values.to_string().contains("secret"), "{values}");
    }

    let status = json!(admin.status().await.unwrap());
    for (path, value) in [
        ("/dead_lettered", json!(2)),
        ("/topics/blocked/held_back", json!(2)),
        ("/undispatched/oldest_pending_age_seconds", Value::Null),
        ("/subscriptions/1/name", json!("sms")),
        ("/subscriptions/1/state", json!("served")),
        ("/subscriptions/1/pending", json!(2)),
        ("/subscriptions/1/last_errors", json!([])),
    ] {
        assert_eq!(status.pointer(path), Some(&value), "{path} in {status}");
    }
}

#[on_backends(postgres, sqlite_with_services, matrix(mariadb, mysql))]
async fn an_outage_is_reported_after_a_command_has_dead_lettered_its_event(t: TestDb) {
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    mail.fail_when(|_| Some(DeliveryError::unavailable("no route")));
    write(&t, "order", Some("a")).await;
    flush(&relay).await;
    write(&t, "order", Some("a")).await;
    write(&t, "order", Some("b")).await;
    flush(&relay).await;

    let command = ["retrying", "dead-letter", "--all", "--subscription", "mail"];
    // The second run finds nothing, because the other events were never sent.
    for _ in 0..2 {
        let (code, _, errors) = cli::run(&t.url, &command).await;
        assert_eq!(code, 0, "{errors}");
    }
    let status = admin(&t).status().await.unwrap();
    assert_eq!((status.total.dead_lettered, status.total.pending), (1, 2));
    assert_eq!(
        Vec::from_iter(status.outages.iter().map(|it| &it.error)),
        ["no route"]
    );
    assert_eq!(admin(&t).outages().await.unwrap(), status.outages);
    assert_eq!(admin(&t).retry_waiting().await.unwrap(), 0);
    assert_eq!(t.count("hare_operation WHERE action = 'retry'").await, 1);

    let command = ["dead", "delete", "--all", "--subscription", "mail"];
    let (_, shown) = cli::run_at_a_terminal(&t.url, &command, "n\n").await;
    assert!(shown.contains("1 event is blocked"), "{shown}");

    let relay = relay_for(&t.db, ["mail"]).0;
    assert_eq!(flush(&relay).await.delivered, 1);
    assert_eq!(admin(&t).outages().await.unwrap(), []);
}
