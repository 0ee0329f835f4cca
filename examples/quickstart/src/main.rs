//! Captures the writes of a lending library and delivers their events to a function.
//!
//! Each write stores an event in the same transaction. A relay then delivers the events of each row
//! in order, and retries failed deliveries.
//!
//! Run it with `cargo run -p quickstart`. It uses a temporary SQLite database and needs no server.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use hare_seaorm::{CallableDelivery, OutboxMessage, OutboxRelay, outbox};
use sea_orm::{Database, DatabaseConnection, IntoActiveModel, Schema, Set};
use sea_orm_migration::{MigrationTrait, MigratorTrait};

mod book;
mod loan;

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations() // append your own migrations
    }
}

/// Prints each event. The first two calls fail, to simulate an outage.
async fn receive(event: outbox::Model) -> Result<(), &'static str> {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    if CALLS.fetch_add(1, Ordering::Relaxed) < 2 {
        println!("  (the receiver is down: {} will be retried)", event.topic);
        return Err("the receiver is down");
    }
    println!("{:<24} {}", event.topic, event.payload.as_str());
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("library.db");
    let db = Database::connect(format!("sqlite:{}?mode=rwc", file.display())).await?;
    create_tables(&db).await?;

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

    let txn = hare_seaorm::begin(&db).await?;
    new_loan("Bob").insert(&txn).await?;
    txn.rollback().await?; // discards both the row and its event

    let txn = hare_seaorm::begin(&db).await?;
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

    // A service would call `start()` to run the relay in the background. This example calls `flush`
    // until all five events are delivered.
    let relay = OutboxRelay::new(db.clone(), CallableDelivery::new(receive))
        .retry_base(Duration::from_millis(50));
    let mut delivered = 0;
    let mut failed = 0;
    while delivered < 5 {
        let outcome = relay.flush(100).await?;
        delivered += outcome.delivered;
        failed += outcome.failed;
        tokio::time::sleep(Duration::from_millis(10)).await; // wait for the retry backoff
    }
    println!(
        "\n{delivered} events delivered, {failed} attempts failed; \
         the rolled-back loan has no event."
    );
    Ok(())
}

async fn create_tables(db: &DatabaseConnection) -> Result<(), sea_orm::DbErr> {
    use sea_orm::ConnectionTrait;

    Migrator::up(db, None).await?;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(book::Entity))
        .await?;
    db.execute(&schema.create_table_from_entity(loan::Entity))
        .await?;
    Ok(())
}
