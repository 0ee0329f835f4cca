//! Enqueues a task for a Python taskiq worker in the transaction that inserts a new member.
//!
//! Run it with `cargo run -p python-tasks`. It uses a temporary SQLite database and needs Redis.
//! See `README.md` for how to start the worker.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;

use hare_seaorm::taskiq::{TOPIC, Task, enqueue_task};
use hare_seaorm::{Connection, OutboxRelay, TaskiqDelivery};
use sea_orm::{ActiveModelTrait, ConnectionTrait, Database, Schema, Set, TransactionTrait};
use sea_orm_migration::{MigrationTrait, MigratorTrait};

mod member;

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations() // append your own migrations
    }
}

/// Inserts a member and enqueues their welcome task atomically. If `should_commit` is false, rolls
/// both back.
async fn sign_up(db: &Connection, name: &str, should_commit: bool) -> Result<(), Box<dyn Error>> {
    let txn = db.begin().await?;
    let new_member = member::ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    };
    let member = new_member.insert(&txn).await?;
    let task = Task::new("welcome")
        .arg(member.id)
        .kwarg("name", &member.name);
    let task_id = enqueue_task(&txn, task).await?.event.id;
    if should_commit {
        txn.commit().await?;
        println!("{name} signed up: task {task_id}");
    } else {
        txn.rollback().await?;
        println!("{name} cancelled: no task");
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("members.db");
    let url = format!("sqlite:{}?mode=rwc", file.display());
    let db = Connection::new(Database::connect(url).await?);
    Migrator::up(db.plain(), None).await?;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(member::Entity))
        .await?;

    sign_up(&db, "Ada", true).await?;
    sign_up(&db, "Bob", false).await?;

    let redis_url =
        std::env::var("REDIS_URL").unwrap_or_else(|_| "redis://127.0.0.1:6379/0".to_owned());
    let delivery = TaskiqDelivery::redis_stream(redis_url).queue("python-tasks");
    let relay = OutboxRelay::new(db.clone(), delivery).topics([TOPIC]);
    // This program exits, so it flushes once. A service would call `relay.start()`, which sends
    // each task right after its transaction commits.
    let outcome = relay.flush(100).await?;
    println!("{} sent", outcome.delivered);
    db.close().await?;
    if outcome.delivered < outcome.claimed {
        return Err(
            "failed to send the task to Redis; start it with `scripts/services up redis`".into(),
        );
    }
    Ok(())
}
