//! Generates JSON Schemas and sample events for consumers in other languages.
//!
//! `cargo run -p event-contract` writes these files to `target/event-contract`, or to the directory
//! given as its argument:
//!
//! - A JSON Schema for each topic, from which code generators can create types.
//!   [`consumers`](../consumers) contains a TypeScript and a Python consumer. Each starts with the
//!   command that generates its types.
//! - `events.jsonl`, which contains real events with their topics, one per line.
//!
//! The package's `asyncapi.json` describes the whole service. A contract test keeps it up to date,
//! and fails if a change would break consumers.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

mod contract;
mod loan;

use std::error::Error;
use std::path::PathBuf;

use hare_seaorm::outbox::{self, Entity as Outbox};
use hare_seaorm::{Connection, OutboxMessage};
use sea_orm::prelude::Date;
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, EntityTrait, IntoActiveModel, Schema, Set,
    TransactionTrait,
};
use sea_orm_migration::{MigrationTrait, MigratorTrait};

use contract::Overdue;

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

/// Writes the sample events: a loan is created, becomes overdue and is returned.
async fn lend_and_return(db: &Connection) -> Result<(), Box<dyn Error>> {
    let txn = db.begin().await?;
    let new_loan = loan::ActiveModel {
        book: Set("Walden".to_owned()),
        status: Set(loan::Status::Open),
        lent: Set(Date::from_ymd_opt(2026, 12, 1).ok_or("invalid date")?),
        ..Default::default()
    };
    let loan = new_loan.insert(&txn).await?;
    let overdue = Overdue {
        loan: loan.id,
        days: 3,
    };
    outbox::enqueue(&txn, OutboxMessage::new("library.loan.overdue", &overdue)?).await?;
    let mut returned = loan.into_active_model();
    returned.status = Set(loan::Status::Returned);
    returned.note = Set(Some("a page is missing".to_owned()));
    returned.update(&txn).await?;
    txn.commit().await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let output_dir = PathBuf::from(
        std::env::args()
            .nth(1)
            .unwrap_or_else(|| "target/event-contract".to_owned()),
    );
    std::fs::create_dir_all(&output_dir)?;
    for (topic, schema) in contract::contract().schemas() {
        std::fs::write(
            output_dir.join(format!("{topic}.json")),
            format!("{schema:#}"),
        )?;
    }

    let mut options = ConnectOptions::new("sqlite::memory:");
    options.max_connections(1);
    let db = Connection::new(Database::connect(options).await?);
    Migrator::up(db.plain(), None).await?;
    let table = Schema::new(db.get_database_backend()).create_table_from_entity(loan::Entity);
    db.execute(&table).await?;
    lend_and_return(&db).await?;

    let events = Outbox::find().all(&db).await?;
    let to_json_line = |event: &outbox::Model| {
        format!(
            "{{\"topic\":\"{}\",\"payload\":{}}}\n",
            event.topic,
            event.payload.as_str()
        )
    };
    std::fs::write(
        output_dir.join("events.jsonl"),
        events.iter().map(to_json_line).collect::<String>(),
    )?;
    println!(
        "wrote the schemas and {} events to {}",
        events.len(),
        output_dir.display()
    );
    Ok(())
}
