use std::time::Duration;

use hare_seaorm::relay::Retention;
use hare_seaorm::{
    CallableDelivery, DeadLetterPolicy, MemoryDelivery, OutboxMessage, OutboxRelay, Receiver,
    TopicRouter, outbox,
};
use serde_json::json;

const DAY: Duration = Duration::from_hours(24);

#[tokio::test]
async fn a_relay_with_options_runs_until_it_is_stopped() -> Result<(), Box<dyn std::error::Error>> {
    let db = super::database().await;
    outbox::enqueue(&db, OutboxMessage::new("mail.sent", &json!({}))?).await?;
    let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
    let delivery = CallableDelivery::new(move |event: outbox::Model| {
        let sender = sender.clone();
        async move { sender.send(event.topic) }
    });

    let relay = OutboxRelay::new(db.clone(), delivery)
        .batch_size(500)
        .retention(Retention::new().published(7 * DAY).dead_lettered(90 * DAY))
        .topic_retention("billing.*", Retention::new().published(365 * DAY))
        .dead_letter_policy("mail.*", DeadLetterPolicy::Skip)
        .start()
        .await?;
    // the application runs
    assert_eq!(events.recv().await.as_deref(), Some("mail.sent"));
    relay.stop().await;
    Ok(())
}

#[tokio::test]
async fn flush_delivers_the_due_events() -> Result<(), Box<dyn std::error::Error>> {
    let db = super::database().await;
    outbox::enqueue(&db, OutboxMessage::new("mail.sent", &json!({}))?).await?;
    let delivery = MemoryDelivery::new();
    let relay = OutboxRelay::new(db.clone(), delivery);
    let outcome = relay.flush(10_000).await?;
    println!("{} delivered, {} failed", outcome.delivered, outcome.failed);
    assert_eq!(outcome.delivered, 1);
    Ok(())
}

#[tokio::test]
async fn a_route_has_a_name_and_limits() -> Result<(), Box<dyn std::error::Error>> {
    let db = super::database().await;
    for topic in ["mail.sent", "shop.order"] {
        outbox::enqueue(&db, OutboxMessage::new(topic, &json!({}))?).await?;
    }
    let mailer = MemoryDelivery::new();
    let search = MemoryDelivery::new();
    let received = [mailer.clone(), search.clone()];

    let mail = Receiver::new("mail", mailer)
        .concurrency(2)
        .rate_limit(5, Duration::from_secs(1))
        .burst(10);
    let router = TopicRouter::new()
        .route("mail.*", mail)
        .default_route(search);
    let relay = OutboxRelay::new(db.clone(), router).start().await?;

    for (delivery, topic) in received.iter().zip(["mail.sent", "shop.order"]) {
        delivery.wait_for(1).await;
        assert_eq!(delivery.topics(), [topic]);
    }
    relay.stop().await;
    Ok(())
}
