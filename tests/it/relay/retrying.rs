//! An operator lists retrying events and turns them into dead letters.

use hare_seaorm::MemoryDelivery;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm_tests::{TestDb, on_every_backend};
use serde_json::json;

use super::bench::{at, foreign_token, row, sequences};
use super::consumers::{Mode, Queue};
use crate::cli::{objects, run};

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

/// Adds the option that selects the queue of `mode`.
fn selecting<'a>(mode: Mode, arguments: &[&'a str]) -> Vec<&'a str> {
    let mut arguments = arguments.to_vec();
    if let Mode::Subscription = mode {
        arguments.extend(["--subscription", "mail"]);
    }
    arguments
}

#[on_every_backend]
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
             AND reason = 'the event {id}'"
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

#[on_every_backend]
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
