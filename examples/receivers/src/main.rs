//! Consumers for RabbitMQ and Redis streams, which pass their messages to a subscription.
//!
//! `python/` contains consumers that process each message directly. See `README.md` for how to run
//! them.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::env;
use std::time::Duration;

use hare_seaorm::{OutboxRelay, Retention};
use sea_orm::{Database, DatabaseConnection};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use tracing_subscriber::filter::LevelFilter;

mod incoming;
mod rabbitmq;
mod redis_stream;
mod reminders;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

const WEEK: Duration = Duration::from_hours(7 * 24);

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    // The relay logs failed attempts and dead letters through `tracing`.
    tracing_subscriber::fmt()
        .with_max_level(LevelFilter::WARN)
        .with_writer(std::io::stderr)
        .init();
    let db = Database::connect(env_or("DATABASE_URL", "sqlite://reminders.db?mode=rwc")).await?;
    Migrator::up(&db, None).await?;
    // A duplicate is recognised for as long as its event is retained.
    let relay = OutboxRelay::with_subscriptions(db.clone())
        .subscribe(reminders::subscription(&db))
        .retention(Retention::new().published(WEEK).inbox(WEEK))
        .start()
        .await?;
    let result = receive(&db).await;
    relay.stop().await;
    result
}

/// Stores the messages of the broker that the first argument names.
async fn receive(db: &DatabaseConnection) -> Result<(), BoxError> {
    let queue = env_or("QUEUE", "library");
    match env::args().nth(1).as_deref() {
        Some("rabbitmq") => {
            let url = env_or("RABBITMQ_URL", "amqp://guest:guest@127.0.0.1:5672/%2f");
            rabbitmq::receive(db, &url, &queue).await
        }
        Some("redis") => {
            let url = env_or("REDIS_URL", "redis://127.0.0.1:6379");
            redis_stream::receive(db, &url, &queue).await
        }
        _ => Err("usage: cargo run -p receivers -- <rabbitmq|redis>".into()),
    }
}

/// Returns the environment variable `name`, or `default` if it is not set.
fn env_or(name: &str, default: &str) -> String {
    env::var(name).unwrap_or_else(|_| default.to_owned())
}
