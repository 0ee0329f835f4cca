//! Capture triggers: an update from `psql` reaches a subscriber.
//!
//! Run the service with `cargo run -p raw-sql`, and install the triggers with
//! `cargo run -p raw-sql -- install`. Both need a PostgreSQL database in `DATABASE_URL`. See
//! `README.md` for the `psql` session.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

mod loan;

use std::error::Error;
use std::time::Duration;

use hare_seaorm::capture::triggers;
use hare_seaorm::{
    Connection, EntityChange, ListenNotifyWakeup, OutboxRelay, Subscription, outbox,
};
use sea_orm::{ConnectionTrait, Database, Schema, Set};
use sea_orm_migration::{MigrationTrait, MigratorTrait};

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

/// Connects to the database and migrates it.
async fn connect() -> Result<Connection, Box<dyn Error>> {
    let url = std::env::var("DATABASE_URL")
        .map_err(|_| "DATABASE_URL is not set: set it to a postgres:// URL")?;
    let db = Connection::new(Database::connect(url).await?);
    // Set the wakeup before `refresh` or `install`, so that the triggers notify its channel.
    outbox::set_wakeup(ListenNotifyWakeup::new(db.plain()))?;

    Migrator::up(db.plain(), None).await?;
    let mut table = Schema::new(db.get_database_backend()).create_table_from_entity(loan::Entity);
    db.execute(table.if_not_exists()).await?;
    // A migration can make the triggers stale. This does nothing until they are installed.
    triggers::refresh().run(&db).await?;
    Ok(db)
}

/// Installs the triggers. Run it once, after every process that writes loans has the option.
async fn install(db: Connection) -> Result<(), Box<dyn Error>> {
    triggers::install().run(&db).await?;
    println!("the triggers are installed");
    Ok(())
}

/// The subscriber. The triggers' events decode like the library's.
async fn print_change(change: EntityChange<loan::Entity>) -> serde_json::Result<()> {
    let headers: serde_json::Value = change.event().headers.parse()?;
    let origin = headers[triggers::ORIGIN_HEADER].as_str();
    println!(
        "loan {}: {} -> {} (origin: {}, actor: {})",
        change.key(),
        change.before().map_or("none", |loan| &loan.status),
        change.after().map_or("none", |loan| &loan.status),
        origin.unwrap_or("library"),
        headers["actor"].as_str().unwrap_or("unknown"),
    );
    Ok(())
}

/// Inserts a loan, and runs the subscriber until Ctrl-C.
async fn serve(db: Connection) -> Result<(), Box<dyn Error>> {
    let relay = OutboxRelay::with_subscriptions(db.clone())
        .subscribe(Subscription::typed("console", print_change))
        // This shows that delivery does not wait for a poll. Keep the default in production.
        .poll_interval(Duration::from_hours(1));
    let relay = relay.start().await?;

    let new_loan = loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    new_loan.insert(&db).await?;

    tokio::signal::ctrl_c().await?;
    relay.stop().await;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    match std::env::args().nth(1).as_deref() {
        None => serve(connect().await?).await,
        Some("install") => install(connect().await?).await,
        Some(_) => Err("usage: raw-sql [install]".into()),
    }
}
