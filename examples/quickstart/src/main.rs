//! Captures the writes of a lending library and delivers their events to a function.
//!
//! Each write stores an event in the same transaction. A relay in the background delivers the
//! events of each row in order, and retries failed deliveries.
//!
//! Run it with `cargo run -p quickstart`. It uses a temporary SQLite database and needs no server.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hare_seaorm::{CallableDelivery, Connection, OutboxMessage, OutboxRelay, outbox};
use sea_orm::{ConnectionTrait, Database, IntoActiveModel, Schema, Set, TransactionTrait};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use tokio::sync::Semaphore;

mod book;
mod loan;

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations() // append your own migrations
    }
}

static CALLS: AtomicUsize = AtomicUsize::new(0);

/// Gets one permit per delivered event.
static DELIVERED: Semaphore = Semaphore::const_new(0);

/// Prints each event. The first two calls fail, to simulate an outage.
async fn receive(event: outbox::Model) -> Result<(), &'static str> {
    if CALLS.fetch_add(1, Ordering::Relaxed) < 2 {
        println!("  (the receiver is down: {} will be retried)", event.topic);
        return Err("the receiver is down");
    }
    println!("{:<24} {}", event.topic, event.payload.as_str());
    DELIVERED.add_permits(1);
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("library.db");
    let url = format!("sqlite:{}?mode=rwc", file.display());
    // `Connection` also captures the ORM writes that bypass an entity's methods.
    let db = Connection::new(Database::connect(url).await?);
    create_tables(&db).await?;

    let relay = OutboxRelay::new(db.clone(), CallableDelivery::new(receive))
        .retry_base(Duration::from_millis(50))
        .start()
        .await?; // runs in the background

    let book = book::ActiveModel {
        title: Set("Dune".to_owned()),
        ..Default::default()
    };
    let book = book.insert(&db).await?;
    let new_loan = |reader: &str| loan::ActiveModel {
        book_id: Set(book.id),
        reader: Set(reader.to_owned()),
        status: Set("open".to_owned()),
        ..Default::default()
    };
    let loan = new_loan("Ada").insert(&db).await?; // the row and its event commit together

    let txn = db.begin().await?;
    new_loan("Bob").insert(&txn).await?;
    txn.rollback().await?; // discards both the row and its event

    let txn = db.begin().await?;
    let mut returned = loan.into_active_model();
    returned.status = Set("returned".to_owned());
    let loan = returned.update(&txn).await?;
    let thanks = OutboxMessage::new(
        "library.mail.thanks",
        &serde_json::json!({"to": loan.reader}),
    )?;
    outbox::enqueue(&txn, thanks).await?; // a custom event
    txn.commit().await?;
    loan.delete(&db).await?;

    // A service would wait for a shutdown signal here. This example waits for its five events.
    let delivered = DELIVERED.acquire_many(5).await?.num_permits();
    relay.stop().await; // finishes in-flight deliveries; other events stay in the outbox

    let failed = CALLS.load(Ordering::Relaxed) - delivered;
    println!(
        "\n{delivered} events delivered, {failed} attempts failed; \
         the rolled-back loan has no event."
    );
    Ok(())
}

async fn create_tables(db: &Connection) -> Result<(), sea_orm::DbErr> {
    Migrator::up(db.plain(), None).await?;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(book::Entity))
        .await?;
    db.execute(&schema.create_table_from_entity(loan::Entity))
        .await?;
    Ok(())
}
