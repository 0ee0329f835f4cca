//! Sends signed webhooks, such as `invoice.paid`, to endpoints that customers add at run time.
//!
//! Each endpoint has a subscription, with its own retries and dead letters, and its own signing
//! secret. A URL policy protects the internal network against server-side request forgery (SSRF).
//!
//! The example pays and refunds an invoice of customer 1. There are six endpoints:
//!
//! 1. One selects all events of invoices, and accepts them.
//! 2. One selects only `invoice.paid`.
//! 3. One verifies the events with the wrong secret, and rejects them.
//! 4. One has an internal address, which the URL policy blocks.
//! 5. One responds with `410 Gone`, and is disabled. With a new URL, it gets the missed events.
//! 6. One belongs to customer 10, and gets nothing.
//!
//! Run it with `cargo run -p webhook-subscribers`. It uses a temporary SQLite database and needs no
//! server.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the example prints its results"
)]

use std::net::Ipv4Addr;

use base64::prelude::{BASE64_STANDARD, Engine};
use hare_seaorm::Connection;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::webhook::PublicUrlPolicy;
use sea_orm::{ConnectionTrait, Database, DbErr, IntoActiveModel, Schema, Set, Unchanged};
use sea_orm_migration::{MigrationTrait, MigratorTrait};

use crate::webhooks::{BoxError, add_endpoint, enable_endpoint};

mod endpoint;
mod invoice;
mod receiver;
mod webhooks;

/// Generates a signing secret. Each endpoint gets its own, which you show to the customer once.
fn generate_secret() -> String {
    format!(
        "whsec_{}",
        BASE64_STANDARD.encode(rand::random::<[u8; 32]>())
    )
}

/// Starts the receivers, and adds an endpoint for each. Any process can add one while relays run.
async fn add_endpoints(db: &Connection) -> Result<(), BoxError> {
    let secrets = [(); 6].map(|()| generate_secret());
    let endpoints = [
        (1, "invoice.*", receiver::start(1, &secrets[0]).await?),
        (1, "invoice.paid", receiver::start(2, &secrets[1]).await?),
        (1, "*", receiver::start(3, &generate_secret()).await?),
        (1, "*", receiver::start_internal().await?),
        (1, "*", receiver::start_gone().await?),
        (10, "*", receiver::start(6, &secrets[5]).await?),
    ];
    for ((customer_id, event_type, url), secret) in endpoints.into_iter().zip(secrets) {
        let endpoint = endpoint::ActiveModel {
            customer_id: Set(customer_id),
            url: Set(url),
            secret: Set(secret),
            ..Default::default()
        };
        add_endpoint(db, endpoint, &[event_type]).await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("billing.db");
    let url = format!("sqlite:{}?mode=rwc", file.display());
    let db = Connection::new(Database::connect(url).await?);
    create_tables(&db).await?;

    // Customers choose their URLs, so allow only public addresses. The exception is for this
    // example's local receivers. In production, remove it and add `https_only()`.
    let policy = PublicUrlPolicy::new().except(|address| address == Ipv4Addr::LOCALHOST);
    let relay = webhooks::relay(db.clone(), policy);
    relay.register_subscriptions().await?;
    add_endpoints(&db).await?;

    let invoice = invoice::ActiveModel {
        id: Set(7),
        customer_id: Set(1),
        status: Set("paid".to_owned()),
        cents: Set(1_250),
    };
    let mut refund = invoice.insert(&db).await?.into_active_model();
    refund.status = Set("refunded".to_owned());
    refund.update(&db).await?;

    // A service would call `start()`, so that the relay keeps retrying failed deliveries.
    relay.flush(100).await?;

    let secret = generate_secret();
    let moved = endpoint::ActiveModel {
        id: Unchanged(5),
        url: Set(receiver::start(5, &secret).await?),
        secret: Set(secret),
        ..Default::default()
    };
    enable_endpoint(&db, moved).await?;
    relay.flush(100).await?;
    print_failures(&db).await
}

/// Prints the last error of each endpoint that fails, which you can also show to its customer.
async fn print_failures(db: &Connection) -> Result<(), BoxError> {
    let admin = OutboxAdmin::new(db.clone());
    let filter = hare_seaorm::relay::DeadLetterFilter::all();
    for event in admin.retrying().list(&filter, 100, None).await? {
        let name = event.subscription.unwrap_or_default();
        println!(
            "{name} is failing: {}",
            event.last_error.unwrap_or_default()
        );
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
    db.execute(&schema.create_table_from_entity(endpoint::Entity))
        .await?;
    db.execute(&schema.create_table_from_entity(invoice::Entity))
        .await?;
    Ok(())
}
