//! Gap detection: a consumer notices a lost event, and a replay recovers it.
//!
//! Run it with `cargo run -p missed-events`. It uses a temporary SQLite database and needs no
//! server.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

mod bookkeeping;
mod migrator;
mod payment;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use hare_seaorm::delivery::{DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::{Connection, OutboxRelay, outbox};
use sea_orm::{ConnectionTrait, Database, IntoActiveModel, Schema, Set};
use sea_orm_migration::MigratorTrait;

use bookkeeping::{Outcome, receive};
use migrator::Migrator;

/// A faulty transport to the bookkeeping service, which silently drops the third event.
#[derive(Clone)]
struct LossyDelivery {
    bookkeeping_db: Connection,
    delivery_count: Arc<AtomicU32>,
}

#[async_trait::async_trait]
impl OutboxDelivery for LossyDelivery {
    async fn deliver(&self, event: &outbox::Model) -> Result<Receipt, DeliveryError> {
        let number = self.delivery_count.fetch_add(1, Ordering::Relaxed) + 1;
        if number == 3 {
            return Ok(Receipt::default());
        }
        let headers = event.headers.parse().map_err(DeliveryError::failed)?;
        let outcome = receive(&self.bookkeeping_db, &event.id.to_string(), &headers).await;
        match outcome.map_err(DeliveryError::failed)? {
            Outcome::Processed => println!("{number}. {}: processed", event.topic),
            Outcome::Duplicate => println!("{number}. {}: duplicate", event.topic),
            Outcome::ProcessedAfterGap(_) => println!(
                "{number}. {}: processed, but the previous event is missing",
                event.topic
            ),
        }
        Ok(Receipt::default())
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("shop.db");
    let url = format!("sqlite:{}?mode=rwc", file.display());
    let db = Connection::new(Database::connect(url).await?);
    Migrator::up(db.plain(), None).await?;
    let table = Schema::new(db.get_database_backend()).create_table_from_entity(payment::Entity);
    db.execute(&table).await?;

    let delivery = LossyDelivery {
        bookkeeping_db: db.clone(),
        delivery_count: Arc::default(),
    };
    let relay = OutboxRelay::new(db.clone(), delivery).previous_events();

    let new_payment = payment::ActiveModel {
        cents: Set(1_000),
        ..Default::default()
    };
    let mut payment = new_payment.insert(&db).await?;
    relay.flush(10).await?;
    for cents in [1_100, 1_200, 1_300] {
        let mut corrected = payment.into_active_model();
        corrected.cents = Set(cents);
        payment = corrected.update(&db).await?;
        relay.flush(10).await?;
    }
    println!("replaying all events of the payment:");
    relay
        .replay()
        .ordering_key(format!("shop.Payment:{}", payment.id))
        .await?;
    Ok(())
}
