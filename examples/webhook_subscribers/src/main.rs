//! Sends webhooks to subscribers that register at run time.
//!
//! Each subscriber has a subscription, with its own retries and dead letters, and its own signing
//! secret. A URL policy protects the internal network against server-side request forgery (SSRF).
//!
//! The example writes one event, which goes to four subscribers:
//!
//! - Ada accepts it.
//! - Bob verifies it with the wrong secret and rejects it.
//! - Mallory registered an internal address, which the URL policy blocks.
//! - Carol responds with `410 Gone` and is disabled.
//!
//! Run it with `cargo run -p webhook-subscribers`. It uses a temporary SQLite database and needs no
//! server.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the example prints its results"
)]

use std::error::Error;
use std::net::Ipv4Addr;

use base64::prelude::{BASE64_STANDARD, Engine};
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::delivery::webhook::{PublicUrlPolicy, Target};
use hare_seaorm::relay::{DeadLettered, RelayObserver};
use hare_seaorm::{Connection, OutboxMessage, OutboxRelay, Subscription, WebhookDelivery, outbox};
use sea_orm::prelude::Uuid;
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, Database, DbErr, EntityTrait, Schema, Set, TransactionTrait,
    Unchanged,
};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use serde::Serialize;

mod receiver;
mod subscriber;

/// Defines a subscriber's subscription. The relay calls this when it first has events for it.
fn define_subscription(db: Connection, name: &str) -> Subscription {
    let subscription = name.to_owned();
    // Look up the subscriber on every attempt, because its URL and secret may change.
    let resolve_target = move |_event: outbox::Model| {
        let db = db.clone();
        let subscription = subscription.clone();
        async move {
            let subscriber = subscriber::of_subscription(&db, &subscription)
                .await?
                .filter(|subscriber| subscriber.is_on)
                .ok_or_else(|| DeliveryError::failed("the subscriber is disabled").permanent())?;
            let target = Target::new(subscriber.url).standard_secret(subscriber.secret);
            Ok::<_, Box<dyn Error + Send + Sync>>(target)
        }
    };
    // Subscribers choose their URLs, so allow only public addresses. The exception is for this
    // example's local receivers. In production, remove it and add `https_only()`.
    let policy = PublicUrlPolicy::new().except(|address| address == Ipv4Addr::LOCALHOST);
    let webhook = WebhookDelivery::with_target(resolve_target)
        .url_policy(policy)
        .forward_headers(["traceparent"]);
    Subscription::new(name, webhook)
}

/// Disables a subscriber when one of its events becomes a dead letter. This happens on `410 Gone`,
/// or when retries are exhausted (by default, after almost five days).
struct SubscriberDisabler(Connection);

impl SubscriberDisabler {
    /// Disables the subscriber, and removes its subscription with all undelivered events. Otherwise
    /// the subscription would collect events forever, and retention would keep them.
    async fn disable_subscriber(&self, subscription: &str, reason: &str) -> Result<(), DbErr> {
        let Some(subscriber) = subscriber::of_subscription(&self.0, subscription).await? else {
            return Ok(());
        };
        let disabled = subscriber::ActiveModel {
            id: Unchanged(subscriber.id),
            is_on: Set(false),
            ..Default::default()
        };
        disabled.update(&self.0).await?;
        // If the process crashes here, the next event becomes a dead letter and repeats this call.
        let admin = OutboxAdmin::new(self.0.plain().clone());
        match admin.remove_subscription(subscription).await {
            Ok(_) => println!("disabled {}: {reason}", subscriber.name),
            // Another dead letter has already caused the removal.
            Err(hare_seaorm::Error::Config(_)) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

#[async_trait::async_trait]
impl RelayObserver for SubscriberDisabler {
    async fn dead_lettered(&self, report: &DeadLettered) {
        if let Some(subscription) = &report.subscription
            && let Err(error) = self.disable_subscriber(subscription, &report.error).await
        {
            eprintln!("failed to disable a subscriber: {error}");
        }
    }
}

/// The webhook payload.
#[derive(Serialize)]
struct PaidOrder {
    order: i32,
}

/// Adds a subscriber to the topic `order.paid`. Any process can do this while relays are running.
async fn subscribe(db: &Connection, name: &str, url: String, secret: String) -> Result<(), DbErr> {
    let subscriber = subscriber::ActiveModel {
        name: Set(name.to_owned()),
        url: Set(url),
        secret: Set(secret),
        is_on: Set(true),
        ..Default::default()
    };
    // Store the subscriber first, so that the relay finds it when the first event arrives.
    let subscriber = subscriber.insert(db).await?;
    OutboxAdmin::new(db.plain().clone())
        .create_subscription(subscriber.subscription())
        .topics(["order.paid"])
        .await?;
    Ok(())
}

/// Generates a signing secret. Each subscriber gets its own, which you show to it once.
fn generate_secret() -> String {
    format!(
        "whsec_{}",
        BASE64_STANDARD.encode(rand::random::<[u8; 32]>())
    )
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("shop.db");
    let url = format!("sqlite:{}?mode=rwc", file.display());
    let db = Connection::new(Database::connect(url).await?);
    create_tables(&db).await?;

    let lookup_db = db.clone();
    let relay = OutboxRelay::with_subscriptions(db.plain().clone())
        .serve_subscriptions(format!("{}*", subscriber::PREFIX), move |name| {
            define_subscription(lookup_db.clone(), name)
        })
        .observer(SubscriberDisabler(db.clone()));

    let secret = generate_secret();
    let url = receiver::start("Ada", &secret).await?;
    subscribe(&db, "Ada", url, secret).await?;
    let url = receiver::start("Bob", &generate_secret()).await?; // verifies with the wrong secret
    subscribe(&db, "Bob", url, generate_secret()).await?;
    let url = receiver::start_internal().await?;
    subscribe(&db, "Mallory", url, generate_secret()).await?;
    let url = receiver::start_gone().await?;
    subscribe(&db, "Carol", url, generate_secret()).await?;

    let txn = db.begin().await?;
    // A real application would write the order here, in the same transaction.
    let message = OutboxMessage::new("order.paid", &PaidOrder { order: 7 })?;
    let event = outbox::enqueue(&txn, message).await?.event;
    txn.commit().await?;

    // A service would call `start()`, so that the relay keeps retrying failed deliveries.
    relay.flush(100).await?;
    print_outcomes(&db, event.id).await
}

/// Prints an event's status and last error for each subscriber, which you can also show to it.
async fn print_outcomes(db: &Connection, event_id: Uuid) -> Result<(), Box<dyn Error>> {
    let shown = OutboxAdmin::new(db.plain().clone()).show(event_id).await?;
    let states = shown.ok_or("the event has been deleted")?.subscriptions;
    for subscriber in subscriber::Entity::find().all(db).await? {
        let subscription = subscriber.subscription();
        let state = states
            .iter()
            .find(|state| state.subscription == subscription);
        let outcome = match state.map(|state| (state.status, &state.last_error)) {
            Some((status, Some(error))) => format!("{status}, {error}"),
            Some((status, None)) => status.to_string(),
            None => "no subscription".to_owned(),
        };
        let suffix = if subscriber.is_on { "" } else { " (disabled)" };
        println!("{}{suffix}: {outcome}", subscriber.name);
    }
    Ok(())
}

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

/// Creates the tables. An application would add its own to the `Migrator`.
async fn create_tables(db: &Connection) -> Result<(), DbErr> {
    Migrator::up(db.plain(), None).await?;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(subscriber::Entity))
        .await?;
    Ok(())
}
