//! An operator sees an outage, and ends its backoff with a retry.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription, TopicRouter};
use hare_seaorm_tests::bench::{MINUTE, relay, write, write_keys};
use hare_seaorm_tests::cli::{objects, run};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, start_all, within};
use serde_json::json;

/// Returns a delivery whose outage starts a backoff of an hour.
fn unavailable() -> MemoryDelivery {
    let delivery = MemoryDelivery::new();
    delivery.fail_when(|_: &Model| {
        let error = DeliveryError::unavailable("no route\u{1b}to amqp://me:s3cret@partner");
        Some(error.retry_after(60 * MINUTE))
    });
    delivery
}

async fn claimed(relay: &OutboxRelay) -> usize {
    relay.poll_once().await.unwrap().claimed
}

#[on_every_backend]
async fn a_retry_makes_each_relay_probe_once_and_then_deliver_the_backlog(t: TestDb) {
    for has_subscription in [false, true] {
        let receiver = unavailable();
        let relays = [(); 2].map(|()| {
            let relay = if has_subscription {
                OutboxRelay::with_subscriptions(t.db.clone())
                    .subscribe(Subscription::new("partner", receiver.clone()))
            } else {
                OutboxRelay::new(t.db.clone(), receiver.clone())
            };
            relay
                .without_wakeup()
                .poll_interval(Duration::from_millis(50))
        });
        write_keys(&t, ["a", "a", "b"]).await;
        for relay in &relays {
            assert!(claimed(relay).await > 0);
            assert_eq!(claimed(relay).await, 0);
        }
        let admin = OutboxAdmin::new(t.db.clone());
        let status = admin.status().await.unwrap();
        assert_eq!((status.outages.len(), status.total.held_back), (1, 1));

        assert_eq!(admin.retry_waiting().await.unwrap(), 0);
        for relay in &relays {
            assert_eq!(claimed(relay).await, 1, "the probe");
            assert_eq!(claimed(relay).await, 0, "the backoff continues");
        }

        let running = start_all(relays).await;
        receiver.recover();
        admin.retry_waiting().await.unwrap();
        within(receiver.wait_for(3)).await;
        for handle in running {
            within(handle.stop()).await;
        }
        assert!(admin.outages().await.unwrap().is_empty());
        // The second retry of each queue has replaced the record of the first.
        assert_eq!(
            t.count("hare_operation WHERE action = 'retry'").await,
            if has_subscription { 2 } else { 1 }
        );
    }
}

#[on_backends(sqlite)]
async fn only_open_circuits_look_for_retries_and_they_share_the_query(t: TestDb) {
    let mut db = t.another_pool(2).await;
    let lookups = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&lookups);
    db.set_metric_callback(move |info| {
        let is_lookup = info.statement.sql.contains("AS requested_at");
        counter.fetch_add(usize::from(is_lookup), Ordering::SeqCst);
    });
    let mut relay = OutboxRelay::with_subscriptions(db)
        .without_wakeup()
        .subscribe(Subscription::new("healthy", MemoryDelivery::new()));
    for number in 0..10 {
        let name = format!("down-{number}");
        relay = relay.subscribe(Subscription::new(name, unavailable()).topics(["down"]));
    }
    write(&t, "up", None).await;
    assert_eq!(claimed(&relay).await, 1);
    write(&t, "down", None).await;
    assert_eq!(claimed(&relay).await, 11);
    assert_eq!(lookups.load(Ordering::SeqCst), 0);
    assert_eq!(claimed(&relay).await, 0);
    // A result expires after a second, so a stalled machine can repeat the query.
    assert!((1..5).contains(&lookups.load(Ordering::SeqCst)));
}

#[on_backends(sqlite)]
async fn a_retry_of_a_topic_probes_only_its_receiver(t: TestDb) {
    let (mail, sms) = (unavailable(), unavailable());
    let router = TopicRouter::new()
        .route("mail.*", mail.clone())
        .route("sms", sms.clone());
    let relay = relay(&t.db, router);
    write(&t, "mail.sent", None).await;
    write(&t, "sms", None).await;
    assert_eq!(claimed(&relay).await, 2);
    let (_, output, _) = run(&t.url, &["status"]).await;
    let line = "Unavailable: the receiver of `mail.sent`, `sms`, with events waiting since 2";
    assert!(output.contains(line), "{output}");

    mail.recover();
    sms.recover();
    // No send of this topic has found the receiver unavailable.
    write(&t, "mail.bounced", None).await;
    let (_, output, _) = run(&t.url, &["retry", "--topic", "mail.bounced"]).await;
    assert!(output.starts_with("Asked the relays to probe"), "{output}");
    assert_eq!(relay.flush(10).await.unwrap().delivered, 2);
    assert_eq!(sms.events().len(), 0);

    t.execute("DROP TABLE hare_operation").await;
    let (code, _, errors) = run(&t.url, &["retry"]).await;
    assert_eq!(code, 2);
    assert!(errors.contains("`hare_operation` is missing"), "{errors}");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_command_line_names_an_unavailable_subscription(t: TestDb) {
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .without_wakeup()
        .subscribe(Subscription::new("partner", unavailable()))
        .subscribe(Subscription::new("search", MemoryDelivery::new()));
    write_keys(&t, ["a", "a"]).await;
    relay.flush(10).await.unwrap();

    let retrying = objects(&t.url, &["retrying", "list"]).await;
    assert_eq!(retrying.len(), 1);
    let status = objects(&t.url, &["status"]).await.remove(0);
    assert_eq!(
        json!([status["pending"], status["retry_due"], status["held_back"]]),
        json!([2, 1, 1])
    );
    let outages = &status["outages"];
    let fields = ["subscription", "topics", "waiting_since"].map(|name| &outages[0][name]);
    assert_eq!(
        json!(fields),
        json!(["partner", ["shop.order"], retrying[0]["created_at"]])
    );
    assert!(!status.to_string().contains("s3cret"), "{status}");
    let listed = objects(&t.url, &["subscriptions", "list"]).await;
    assert_eq!(
        json!([listed[0]["outages"], listed[1]["outages"]]),
        json!([outages, []])
    );

    for arguments in [
        &["status"][..],
        &["status", "--subscription", "partner"],
        &["subscriptions", "list"],
    ] {
        let (_, output, _) = run(&t.url, arguments).await;
        for part in [
            " unavailable ",
            "Unavailable: the receiver of the subscription `partner`, with events waiting since",
            "no route to amqp://",
        ] {
            assert!(output.contains(part), "{part} is missing in\n{output}");
        }
        assert!(!output.contains("s3cret"), "{output}");
    }
    let (_, output, _) = run(&t.url, &["status", "--subscription", "search"]).await;
    assert!(!output.contains("Unavailable"), "{output}");
    assert_eq!(
        run(&t.url, &["retry"]).await.1,
        "Asked the relays to probe the receiver of the subscription `partner`\n"
    );
}
