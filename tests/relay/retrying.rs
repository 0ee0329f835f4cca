//! An operator lists retrying events and turns them into dead letters.

use std::sync::Arc;

use hare_seaorm::MemoryDelivery;
use hare_seaorm::admin::{OutboxAdmin, RetryingEvent};
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm_tests::bench::{
    at, execute_after, foreign_token, manual_delivery, row, sequences, write,
};
use hare_seaorm_tests::cli::{objects, run};
use hare_seaorm_tests::consumers::{Mode, PUBLISHED, Queue};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use serde_json::json;

const DEAD: &str = "dead_lettered_at IS NOT NULL";

/// Fails the first event of each key once. Their retries are due in an hour.
async fn fail_heads(queue: &Queue<'_>) {
    let delivery = MemoryDelivery::new();
    delivery.fail_when(|_: &Model| Some(DeliveryError::failed("refused by amqp://me:s3cret@host")));
    Box::pin(queue.relay(delivery).flush(100)).await.unwrap();
}

/// Delivers the due events, and returns their sequences.
async fn deliver(queue: &Queue<'_>) -> Vec<i64> {
    let delivery = MemoryDelivery::new();
    let relay = queue.relay(delivery.clone());
    Box::pin(relay.flush(100)).await.unwrap();
    sequences(&delivery.take())
}

/// Returns the assignments for another relay's lease, which expires in `seconds`.
fn lease(t: &TestDb, seconds: f64) -> String {
    let (token, until) = (foreign_token(t), at(t, seconds));
    format!("lease_token = {token}, lease_until = {until}")
}

fn parked(t: &TestDb) -> &'static str {
    match t.backend {
        Backend::MariaDb | Backend::MySql => "next_attempt_at = '9999-01-01 00:00:00.000001'",
        _ => "next_attempt_at = '9999-01-01 00:00:00.000001+00:00'",
    }
}

async fn list(t: &TestDb) -> Vec<RetryingEvent> {
    let (admin, all) = (OutboxAdmin::new(t.db.clone()), DeadLetterFilter::all());
    admin.retrying().list(&all, 100, None).await.unwrap()
}

async fn dead_letter_all(t: &TestDb) -> u64 {
    let (admin, all) = (OutboxAdmin::new(t.db.clone()), DeadLetterFilter::all());
    admin.retrying().dead_letter(&all).await.unwrap()
}

/// Adds the option that selects the queue of `mode`.
fn selecting<'a>(mode: Mode, arguments: &[&'a str]) -> Vec<&'a str> {
    let mut arguments = arguments.to_vec();
    if let Mode::Subscription = mode {
        arguments.extend(["--subscription", "mail"]);
    }
    arguments
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_cli_lists_and_clears_an_event_that_can_never_succeed(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        let events = queue.write([0, 0, 1]).await;
        fail_heads(&queue).await;
        let id = row(&t, events[0]).await.id.to_string();

        let listed = objects(&t.url, &["retrying", "list"]).await;
        assert_eq!(listed.len(), 2);
        assert_eq!(listed[0]["id"], id);
        assert_eq!(listed[0]["attempts"], 1);
        assert!(!listed[0].to_string().contains("s3cret"));
        let (_, output, errors) = run(&t.url, &["retrying", "list", "-n", "1"]).await;
        assert!(
            output.contains("refused") && !output.contains("s3cret"),
            "{output}"
        );
        assert!(
            errors.contains(&format!("--after {}", events[0])),
            "{errors}"
        );

        let command = ["retrying", "dead-letter", &id, "--operator", "ada"];
        if let Mode::Subscription = mode {
            assert_eq!(listed[0]["subscription"], "mail");
            let (code, _, errors) = run(&t.url, &command).await;
            assert!(
                code == 2 && errors.contains("add --subscription"),
                "{errors}"
            );
        }
        let result = objects(&t.url, &selecting(mode, &command)).await;
        assert_eq!(result, [json!({"dead_lettered": 1})]);
        let entry = format!(
            "hare_operation WHERE action = 'dead_letter' AND operator = 'ada' AND events = 1 \
             AND reason LIKE 'the event {id} (topic _%)'"
        );
        assert_eq!(t.count(&entry).await, 1);
        assert!(deliver(&queue).await.is_empty());

        objects(&t.url, &selecting(mode, &["dead", "delete", &id])).await;
        assert_eq!(deliver(&queue).await, [events[1]]);
    }
}

#[on_every_backend]
async fn deleting_a_retrying_event_names_the_command_that_allows_it(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        let event = queue.write([0]).await[0];
        fail_heads(&queue).await;
        let id = row(&t, event).await.id.to_string();
        let (code, _, errors) = run(&t.url, &selecting(mode, &["dead", "delete", &id])).await;
        let flag = match mode {
            Mode::Direct => "",
            Mode::Subscription => " --subscription 'mail'",
        };
        let command = format!("`hare-outbox retrying dead-letter {id}{flag}`");
        assert!(code == 1 && errors.contains(&command), "{errors}");
        assert_eq!(queue.count("attempts = 1").await, 1);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_cli_reports_the_events_that_it_leaves(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    let events = queue.write([0, 0, 1]).await;
    fail_heads(&queue).await;
    queue.set(events[0], &lease(&t, 3600.0)).await;
    let leased = row(&t, events[0]).await.id.to_string();
    let blocked = row(&t, events[1]).await.id.to_string();
    for (selection, message, dead) in [
        (leased.as_str(), "in flight", 0),
        (blocked.as_str(), "is not retrying", 0),
        ("--all", "in flight", 1),
    ] {
        let (code, _, errors) = run(&t.url, &["retrying", "dead-letter", selection]).await;
        assert!(code == 1 && errors.contains(message), "{errors}");
        assert_eq!(queue.count(DEAD).await, dead);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn only_unleased_retrying_events_become_dead_letters(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        let states = [
            lease(&t, 3600.0),
            parked(&t).to_owned(),
            lease(&t, -60.0),
            format!("next_attempt_at = {}", at(&t, -60.0)),
            "attempts = 0, last_error = 'deferred: busy'".to_owned(),
            // The remaining events are scheduled or delivered.
            "attempts = 0, last_error = NULL".to_owned(),
            format!("published_at = {}", at(&t, 0.0)),
        ];
        let events = queue.write(0..states.len()).await;
        fail_heads(&queue).await;
        for (&event, state) in events.iter().zip(&states) {
            queue.set(event, state).await;
        }
        let listed = list(&t).await;
        assert_eq!(
            Vec::from_iter(listed.iter().map(|event| event.sequence)),
            events[..5]
        );
        assert!(listed[0].is_leased && !listed[2].is_leased);
        assert_eq!(listed[1].next_attempt_at, None);

        assert_eq!(dead_letter_all(&t).await, 4);
        assert_eq!(dead_letter_all(&t).await, 0);
        assert_eq!(list(&t).await, listed[..1]);
        let cleared = "lease_token IS NULL AND next_attempt_at IS NULL AND last_error IS NOT NULL";
        assert_eq!(queue.count(&format!("{DEAD} AND {cleared}")).await, 4);
    }
    // No version reads a row with `ended_at` as a pause.
    let entries = "hare_operation WHERE action = 'dead_letter' AND ended_at IS NOT NULL";
    assert_eq!(t.count(entries).await, 2);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn parked_followers_wait_until_the_dead_letter_is_retried_or_deleted(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        let events = queue.write([0, 0, 1, 1]).await;
        fail_heads(&queue).await;
        queue.set(events[1], parked(&t)).await;
        queue.set(events[3], parked(&t)).await;
        assert_eq!(dead_letter_all(&t).await, 2);
        assert!(deliver(&queue).await.is_empty());

        let first = DeadLetterFilter::all().ids([row(&t, events[0]).await.id]);
        assert_eq!(admin.retry_dead_letters(&first).await.unwrap(), 1);
        assert_eq!(deliver(&queue).await, events[..2]);
        let rest = DeadLetterFilter::all();
        assert_eq!(admin.dead_letters().remove(&rest).await.unwrap(), 1);
        assert_eq!(deliver(&queue).await, events[3..]);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_that_is_claimed_after_it_was_selected_is_skipped(t: TestDb) {
    let t = Arc::new(t);
    let queue = Mode::Direct.queue(&t).await;
    let event = queue.write([0, 1]).await[0];
    fail_heads(&queue).await;
    let claim = format!(
        "UPDATE hare_outbox SET {} WHERE sequence = {event}",
        lease(&t, 3600.0)
    );
    let mut db = t.another_pool(1).await;
    execute_after(&mut db, &t, "listing failed events", claim);
    let (admin, all) = (OutboxAdmin::new(db), DeadLetterFilter::all());
    assert_eq!(admin.retrying().dead_letter(&all).await.unwrap(), 1);
    let claimed = row(&t, event).await;
    assert!(claimed.dead_lettered_at.is_none() && claimed.lease_token.is_some());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_late_outcome_changes_the_dead_letter_only_if_it_was_delivered_without_a_key(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        for (key, outcome, expected) in [
            (Some("a"), Err(DeliveryError::failed("late")), DEAD),
            (Some("b"), Ok(()), DEAD),
            (None, Err(DeliveryError::failed("late")), DEAD),
            (None, Ok(()), PUBLISHED),
        ] {
            let event = write(&t, "mail", key).await;
            let (delivery, mut sends) = manual_delivery();
            let relay = queue.relay(delivery);
            let polling = tokio::spawn(async move { relay.poll_once().await });
            let send = sends.next().await;
            queue.set(event, "attempts = 1").await;
            assert_eq!(dead_letter_all(&t).await, 0);

            queue
                .set(event, &format!("lease_until = {}", at(&t, -60.0)))
                .await;
            assert_eq!(dead_letter_all(&t).await, 1);
            send.answer.send(outcome).unwrap();
            within(polling).await.unwrap().unwrap();
            let condition = format!("sequence = {event} AND attempts = 1 AND {expected}");
            assert_eq!(queue.count(&condition).await, 1, "{condition}");
        }
    }
}

#[on_every_backend]
async fn an_event_of_an_unavailable_receiver_can_be_cleared(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write([0]).await;
        let delivery = MemoryDelivery::new();
        delivery.fail_when(|_: &Model| Some(DeliveryError::unavailable("it was shut down")));
        Box::pin(queue.relay(delivery).poll_once()).await.unwrap();
        assert_eq!(list(&t).await[0].attempts, 0);
        assert_eq!(dead_letter_all(&t).await, 1);
    }
}
