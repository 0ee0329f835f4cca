//! Turns changes of invoices into public events, and sends those to the customers' endpoints.

use std::time::Duration;

use hare_seaorm::admin::{MissedEvents, OutboxAdmin};
use hare_seaorm::delivery::webhook::{PublicUrlPolicy, Target};
use hare_seaorm::{
    Connection, EntityChange, OutboxMessage, OutboxRelay, ReceivedEvent, Subscription,
    SubscriptionDisabled, TenantTopics, Transaction, WebhookDelivery, outbox,
};
use sea_orm::{ActiveModelTrait, EntityTrait, TransactionTrait};
use serde_json::json;

use crate::{endpoint, invoice};

pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Publishes the new status of an invoice to its customer.
async fn publish(txn: &Transaction, change: EntityChange<invoice::Entity>) -> Result<(), BoxError> {
    let invoice = change.try_row()?;
    let event_type = format!("invoice.{}", invoice.status);
    let topic = format!("public.{{tenant}}.{event_type}");
    let body = json!({"type": event_type, "data": {"id": invoice.id, "cents": invoice.cents}});
    let message = OutboxMessage::new(topic, &body)?.tenant(invoice.customer_id);
    outbox::enqueue(txn, message.ordering_key(format!("invoice:{}", invoice.id))).await?;
    Ok(())
}

/// Adds an endpoint that gets the events of `event_types`, and returns its id.
pub async fn add_endpoint(
    db: &Connection,
    endpoint: endpoint::ActiveModel,
    event_types: &[&str],
) -> Result<i32, BoxError> {
    let txn = db.begin().await?;
    let endpoint = endpoint.insert(&txn).await?;
    OutboxAdmin::new(db.clone())
        .in_transaction(&txn)
        .create_subscription(format!("endpoint-{}", endpoint.id))
        .topics(TenantTopics::new("public", endpoint.customer_id)?.patterns(event_types)?)
        .await?;
    txn.commit().await?;
    Ok(endpoint.id)
}

/// Reports a disabled endpoint. A service would mail its customer.
async fn notify(event: ReceivedEvent<SubscriptionDisabled>) -> Result<(), BoxError> {
    println!("disabled {}: {}", event.subscription, event.last_error);
    Ok(())
}

/// Saves an endpoint's new URL or secret. If it was disabled, it gets its missed events.
pub async fn enable_endpoint(
    db: &Connection,
    endpoint: endpoint::ActiveModel,
) -> Result<(), BoxError> {
    let txn = db.begin().await?;
    let endpoint = endpoint.update(&txn).await?;
    OutboxAdmin::new(db.clone())
        .in_transaction(&txn)
        .enable_subscription(&format!("endpoint-{}", endpoint.id), MissedEvents::Send)
        .await?;
    Ok(txn.commit().await?)
}

/// Looks up the endpoint of a subscription. Its URL and secret can change between attempts.
async fn find_target(db: Connection, name: String) -> Result<Target, BoxError> {
    let id: i32 = name.trim_start_matches("endpoint-").parse()?;
    let endpoint = endpoint::Entity::find_by_id(id).one(&db).await?;
    let endpoint = endpoint.ok_or("the endpoint has been removed")?;
    let customer = TenantTopics::new("public", endpoint.customer_id)?;
    Ok(Target::new(endpoint.url)
        .standard_secret(endpoint.secret)
        .tenant(customer))
}

/// Returns the relay that publishes the events, and delivers them to all endpoints.
pub fn relay(db: Connection, policy: PublicUrlPolicy) -> OutboxRelay {
    let public_events = Subscription::once("public-events", db.clone(), publish)
        .on_insert()
        .when_changed([invoice::Column::Status]);
    OutboxRelay::with_subscriptions(db.clone())
        .subscribe(public_events)
        .subscribe(Subscription::typed("notices", notify))
        .serve_subscriptions("endpoint-*", move |name| {
            let (db, key) = (db.clone(), name.to_owned());
            let target = move |_: outbox::Model| find_target(db.clone(), key.clone());
            let webhook = WebhookDelivery::with_target(target).url_policy(policy.clone());
            Subscription::new(name, webhook.forward_headers(["traceparent"]))
                .disable_after(Duration::from_hours(72))
        })
}
