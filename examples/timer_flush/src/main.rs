//! Delivers events from a cron job instead of a long-running relay.
//!
//! `cargo run -p timer-flush` runs a short demonstration, which enqueues and delivers a few events.
//! It uses a temporary SQLite database and needs no server.
//!
//! If `DATABASE_URL` is set, the program runs as the job. It flushes up to 200 events every 5 s,
//! for 55 s or `TIMER_FLUSH_SECONDS`. A flush gets three attempts, 30 s apart. If all three fail,
//! the job exits with an error.
//!
//! `crontab` and `cronjob.yaml` show how to start the job every minute. Overlapping jobs are safe,
//! because only one of them can hold an event's lease.
//!
//! The job does not create tables. Add `hare_seaorm_migration::recommended_migrations()` to your
//! application's migrations and run them first.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the example prints its results"
)]

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hare_seaorm::outbox::{self, Status, enqueue};
use hare_seaorm::{CallableDelivery, Connection, OutboxMessage, OutboxRelay};
use sea_orm::{Database, EntityTrait, PaginatorTrait, QueryFilter};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use timer::Timer;

mod timer;

/// The application's migrator, which creates the `hare_outbox` table.
struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

/// Delivers an event. The receiver can deduplicate by `key`, which is the event's idempotency key,
/// or its id if it has none.
///
/// The first delivery of a `mail.flaky` event fails, to simulate an outage.
async fn publish(event: outbox::Model) -> Result<(), &'static str> {
    static HAS_FAILED: AtomicBool = AtomicBool::new(false);
    let id = event.id.to_string();
    let key = event.idempotency_key.as_deref().unwrap_or(&id);
    if event.topic == "mail.flaky" && !HAS_FAILED.swap(true, Ordering::Relaxed) {
        return Err("the mail server is down");
    }
    println!(
        "  {:<14} key {key}: {}",
        event.topic,
        event.payload.as_str()
    );
    Ok(())
}

/// Builds a relay with exponential backoff (2, 4, 8 ... seconds, up to an hour) and no jitter. An
/// event becomes a dead letter after eight failed attempts.
fn build_relay(db: &Connection) -> OutboxRelay {
    OutboxRelay::new(db.clone(), CallableDelivery::new(publish))
        .retry_base(Duration::from_secs(2))
        .retry_max(Duration::from_hours(1))
        .retry_jitter(0.0)
        .max_delivery_attempts(8)
}

/// Delivers up to `limit` due events, and prints how many were sent.
async fn flush(relay: &OutboxRelay, limit: usize) -> Result<(), String> {
    let outcome = relay
        .flush(limit)
        .await
        .map_err(|error| format_error_chain(&error))?;
    if outcome.claimed > 0 {
        println!("{} of {} sent", outcome.delivered, outcome.claimed);
    }
    Ok(())
}

/// Formats an error with its chain of causes, which includes the database's message.
fn format_error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let message = error.to_string();
        // Skip a message that `text` already ends with. Many errors include their cause's message
        // in their own.
        if !text.ends_with(&message) {
            text = format!("{text}: {message}");
        }
        cause = error.source();
    }
    text
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let Ok(url) = std::env::var("DATABASE_URL") else {
        return run_demo().await;
    };
    let seconds = match std::env::var("TIMER_FLUSH_SECONDS") {
        Ok(seconds) => seconds.parse()?,
        Err(_) => 55,
    };
    let db = Connection::new(Database::connect(url).await?);
    let relay = build_relay(&db);
    let duration = Duration::from_secs(seconds);
    Timer::default()
        .run(duration, async |limit| flush(&relay, limit).await)
        .await?;
    Ok(())
}

/// Enqueues a few events in a temporary database, delivers them and prints the count per status.
async fn run_demo() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("mail.db");
    let url = format!("sqlite:{}?mode=rwc", file.display());
    let db = Connection::new(Database::connect(url).await?);
    Migrator::up(db.plain(), None).await?;
    let mail = |topic: &str, to: &str| OutboxMessage::new(topic, &serde_json::json!({"to": to}));
    let welcome = mail("mail.welcome", "Ada")?.idempotency_key("welcome:ada");
    enqueue(&db, welcome).await?;
    let welcome_again = mail("mail.welcome", "Ada")?.idempotency_key("welcome:ada");
    let duplicate = enqueue(&db, welcome_again).await?;
    println!(
        "enqueued a duplicate idempotency key: is_new = {}",
        duplicate.is_new
    );
    enqueue(&db, mail("mail.flaky", "Bob")?.max_attempts(3)).await?;
    enqueue(&db, mail("mail.news", "Cleo")?).await?;

    let timer = Timer {
        interval: Duration::from_millis(500),
        ..Timer::default()
    };
    let relay = build_relay(&db);
    // Run for long enough to retry the failed event, which is due again after 2 s.
    timer
        .run(Duration::from_secs(3), async |limit| {
            flush(&relay, limit).await
        })
        .await?;
    for status in [Status::Pending, Status::Published, Status::DeadLettered] {
        let events = outbox::Entity::find().filter(status.condition::<outbox::Entity>());
        println!("{status}: {}", events.count(&db).await?);
    }
    Ok(())
}
