use axum::http::StatusCode;
use axum::response::IntoResponse;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::relay::{DeadLetterFilter, DeadLettered, ReceiverState, RelayObserver};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
use serde_json::Value;

struct Alarm;

#[async_trait::async_trait]
impl RelayObserver for Alarm {
    async fn dead_lettered(&self, report: &DeadLettered) {
        eprintln!(
            "{:?} of {} is a dead letter: {}",
            report.event_id, report.topic, report.error
        );
    }
}

#[tokio::test]
async fn a_dead_letter_is_inspected_and_retried() -> Result<(), Box<dyn std::error::Error>> {
    let db = super::database().await;
    outbox::enqueue(&db, OutboxMessage::new("mail.sent", &7)?).await?;
    let (delivery, clock) = (MemoryDelivery::new(), TestClock::new());
    delivery.fail_next(1);
    let relay = OutboxRelay::new(db.clone(), delivery)
        .max_delivery_attempts(1)
        .clock(clock)
        .observer(Alarm);
    assert_eq!(relay.poll_once().await?.dead_lettered, 1);

    let admin = OutboxAdmin::new(db);
    let status = admin.status().await?;
    println!(
        "{} pending, {} blocked",
        status.total.pending, status.total.held_back
    );
    let retried = admin
        .retry_dead_letters(&DeadLetterFilter::all().topics(["mail.*"]))
        .await?;
    assert_eq!((status.total.dead_lettered, retried), (1, 1));
    assert_eq!(relay.poll_once().await?.delivered, 1);
    Ok(())
}

#[tokio::test]
async fn a_topic_is_paused_and_resumed() -> Result<(), Box<dyn std::error::Error>> {
    let db = super::database().await;
    outbox::enqueue(&db, OutboxMessage::new("mail.sent", &7)?).await?;
    let relay = OutboxRelay::new(db.clone(), MemoryDelivery::new());

    let admin = OutboxAdmin::new(db).operator("ada");
    admin.pause("mail.*").reason("the provider is down").await?;
    assert_eq!(relay.flush(10).await?.claimed, 0);
    admin.resume("mail.*").await?;
    assert_eq!(relay.flush(10).await?.delivered, 1);
    Ok(())
}

#[tokio::test]
async fn a_replay_redelivers_published_events() -> Result<(), Box<dyn std::error::Error>> {
    let db = super::database().await;
    outbox::enqueue(&db, OutboxMessage::new("library.loan.updated", &7)?).await?;
    outbox::enqueue(&db, OutboxMessage::new("mail.sent", &7)?).await?;
    OutboxRelay::new(db.clone(), MemoryDelivery::new())
        .flush(10)
        .await?;
    let (search, a_week_ago) = (
        MemoryDelivery::new(),
        chrono::Utc::now() - chrono::TimeDelta::days(7),
    );
    let received = search.clone();

    let events = OutboxRelay::new(db, search)
        .topics(["library.loan.*"])
        .replay()
        .written_since(a_week_ago)
        .await?;
    println!("{events} events");

    assert_eq!(received.topics(), ["library.loan.updated"]);
    Ok(())
}

fn field_names(object: &Value) -> Vec<&String> {
    let mut names: Vec<_> = object.as_object().unwrap().keys().collect();
    names.sort();
    names
}

#[tokio::test]
async fn the_health_response_has_the_documented_form() -> Result<(), Box<dyn std::error::Error>> {
    let page = include_str!("../../docs/reference/monitoring.md");
    let (_, section) = page.split_once("## Health checks").unwrap();
    let (_, block) = section.split_once("```json").unwrap();
    let documented: Value = serde_json::from_str(block.split_once("```").unwrap().0)?;

    let relay = OutboxRelay::new(super::database().await, MemoryDelivery::new())
        .start()
        .await?;
    relay.stop().await;
    let response = relay.health().into_response();
    assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
    let body = axum::body::to_bytes(response.into_body(), usize::MAX).await?;
    let actual: Value = serde_json::from_slice(&body)?;

    assert_eq!(field_names(&actual), field_names(&documented));
    assert_eq!(
        field_names(&actual["receivers"][0]),
        field_names(&documented["receivers"][0])
    );
    for state in ReceiverState::ALL {
        let row = format!("| `{}` |", state.as_str());
        assert!(section.contains(&row), "{row}");
    }
    Ok(())
}
