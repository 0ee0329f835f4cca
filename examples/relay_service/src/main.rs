//! A long-running service with a health check, whose relay shuts down gracefully on Ctrl-C or
//! SIGTERM.
//!
//! The service enqueues an event every 200 ms. On shutdown, the relay finishes and records its
//! in-flight deliveries. Undelivered events stay in the outbox for the next start.
//!
//! Run it with `cargo run -p relay-service`. It uses a temporary SQLite database and needs no
//! server. It serves the relay's health at `/healthz`, on the address in `LISTEN` (default
//! `127.0.0.1:3000`).
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the example prints its results"
)]

use std::error::Error;
use std::future::ready;
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use hare_seaorm::{CallableDelivery, Connection, OutboxMessage, OutboxRelay, outbox};
use sea_orm::Database;
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use tokio::net::TcpListener;

/// The application's migrator, which creates the `hare_outbox` table.
struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

/// Waits for Ctrl-C or SIGTERM.
async fn shutdown_signal() {
    let ctrl_c = async {
        if let Err(error) = tokio::signal::ctrl_c().await {
            eprintln!("failed to listen for Ctrl-C; shutting down: {error}");
        }
    };
    #[cfg(unix)]
    {
        use tokio::signal::unix::{SignalKind, signal};
        match signal(SignalKind::terminate()) {
            Ok(mut terminate) => {
                tokio::select! {
                    _ = terminate.recv() => {}
                    () = ctrl_c => {}
                }
                return;
            }
            Err(error) => eprintln!("failed to listen for SIGTERM: {error}"),
        }
    }
    ctrl_c.await;
}

/// Simulates the application's work by enqueueing events.
async fn enqueue_ticks(db: &Connection) -> Result<(), Box<dyn Error>> {
    for number in 1.. {
        outbox::enqueue(db, OutboxMessage::new("service.tick", &number)?).await?;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let address = std::env::var("LISTEN").unwrap_or_else(|_| "127.0.0.1:3000".to_owned());
    let listener = TcpListener::bind(address).await?;

    let dir = tempfile::tempdir()?;
    let file = dir.path().join("service.db");
    let url = format!("sqlite:{}?mode=rwc", file.display());
    let db = Connection::new(Database::connect(url).await?);
    Migrator::up(db.plain(), None).await?;

    let delivery = CallableDelivery::new(|event: outbox::Model| async move {
        println!("{} {}", event.topic, event.payload.as_str());
        Ok::<_, std::io::Error>(())
    });
    let relay = OutboxRelay::new(db.clone(), delivery).start().await?;

    let handle = relay.clone();
    let healthz = get(move || ready(handle.health()));
    let app = Router::new().route("/healthz", healthz);
    println!("health check: http://{}/healthz", listener.local_addr()?);

    tokio::select! {
        result = axum::serve(listener, app).into_future() => result?,
        result = enqueue_ticks(&db) => result?,
        () = shutdown_signal() => {}
    }
    relay.stop().await;
    println!("stopped");
    db.close().await?;
    Ok(())
}
