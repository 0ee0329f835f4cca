//! Idempotent consumers for RabbitMQ and Redis streams.
//!
//! `python/` contains Python equivalents. See `README.md` for how to run them.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::env;

use sea_orm::Database;
use sea_orm_migration::{MigrationTrait, MigratorTrait};

mod rabbitmq;
mod redis_stream;
mod reminders;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let db = Database::connect(env_or("DATABASE_URL", "sqlite://reminders.db?mode=rwc")).await?;
    Migrator::up(&db, None).await?;
    let queue = env_or("QUEUE", "library");
    match env::args().nth(1).as_deref() {
        Some("rabbitmq") => {
            let url = env_or("RABBITMQ_URL", "amqp://guest:guest@127.0.0.1:5672/%2f");
            rabbitmq::receive(&db, &url, &queue).await
        }
        Some("redis") => {
            let url = env_or("REDIS_URL", "redis://127.0.0.1:6379");
            redis_stream::receive(&db, &url, &queue).await
        }
        _ => Err("usage: cargo run -p receivers -- <rabbitmq|redis>".into()),
    }
}

/// Returns the environment variable `name`, or `default` if it is not set.
fn env_or(name: &str, default: &str) -> String {
    env::var(name).unwrap_or_else(|_| default.to_owned())
}
