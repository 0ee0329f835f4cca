//! Configures capture options, context headers and routing once for a whole service.
//!
//! See `README.md` for how to run it.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::env;

use hare_seaorm::capture::{CaptureProfile, Payload};
use hare_seaorm::delivery::webhook::Target;
use hare_seaorm::{
    Connection, KafkaDelivery, OutboxRelay, RedisWakeup, TopicRouter, WebhookDelivery, outbox,
};
use sea_orm::{ConnectOptions, ConnectionTrait, Database, DbErr, Schema};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use tokio::net::TcpListener;

mod api;
mod invoice;
mod loan;
mod receivers;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The default capture options. An entity can override them.
#[derive(Debug)]
pub struct Library;

impl CaptureProfile for Library {
    type Outbox = outbox::Entity;
    type Functions = ();
    const APP: Option<&'static str> = Some("library");
    const PAYLOAD: Payload = Payload::BeforeAndAfter;
}

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations() // append your own migrations
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    // The relay logs delivery failures through `tracing`.
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::WARN)
        .with_writer(std::io::stderr)
        .init();
    let database_url = env_or(
        "DATABASE_URL",
        "postgres://postgres@127.0.0.1:5432/postgres",
    );
    let db = connect(&database_url).await?;
    let redis_url = env_or("REDIS_URL", "redis://127.0.0.1:6379");
    outbox::set_wakeup(RedisWakeup::new(redis_url).channel("service-profile"))?;

    let brokers = env_or("KAFKA_BROKERS", "127.0.0.1:9092");
    let topic = env_or("KAFKA_TOPIC", "service-profile");
    receivers::start_kafka_consumer(&brokers, &topic).await?;
    let router = TopicRouter::new()
        .route("billing.*", WebhookDelivery::new(billing_target().await?))
        .default_route(KafkaDelivery::new(&brokers).topic(&topic));
    let relay = OutboxRelay::new(db.clone(), router).start().await?;

    let listener = TcpListener::bind(env_or("LISTEN", "127.0.0.1:3000")).await?;
    println!("listening on http://{}", listener.local_addr()?);
    let server =
        axum::serve(listener, api::routes(db.clone())).with_graceful_shutdown(shutdown_signal());
    let result = server.await;
    relay.stop().await;
    db.close().await?;
    println!("stopped");
    Ok(result?)
}

/// Returns the environment variable `name`, or `default` if it is not set.
fn env_or(name: &str, default: &str) -> String {
    env::var(name).unwrap_or_else(|_| default.to_owned())
}

/// Returns the webhook target at `BILLING_URL`, with the signing secret `BILLING_SECRET`. Starts a
/// local billing service instead if `BILLING_URL` is not set.
async fn billing_target() -> Result<Target, BoxError> {
    match env::var("BILLING_URL") {
        Ok(url) => Ok(Target::new(url).standard_secret(env::var("BILLING_SECRET")?)),
        Err(_) => receivers::start_billing_service().await,
    }
}

/// Connects and creates the example's tables in a dedicated schema.
async fn connect(url: &str) -> Result<Connection, DbErr> {
    let mut options = ConnectOptions::new(url);
    options.set_schema_search_path("service_profile");
    let db = Connection::new(Database::connect(options).await?);
    db.execute_unprepared("CREATE SCHEMA IF NOT EXISTS service_profile")
        .await?;
    Migrator::up(db.plain(), None).await?;
    let schema = Schema::new(db.get_database_backend());
    let mut loans = schema.create_table_from_entity(loan::Entity);
    let mut invoices = schema.create_table_from_entity(invoice::Entity);
    for table in [&mut loans, &mut invoices] {
        db.execute(table.if_not_exists()).await?;
    }
    Ok(db)
}

/// Waits for Ctrl-C or SIGTERM.
async fn shutdown_signal() {
    let ctrl_c = async {
        if let Err(error) = tokio::signal::ctrl_c().await {
            tracing::error!(%error, "failed to listen for Ctrl-C; shutting down");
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
            Err(error) => tracing::warn!(%error, "failed to listen for SIGTERM"),
        }
    }
    ctrl_c.await;
}
