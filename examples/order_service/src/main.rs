//! An HTTP order service that publishes its changes to Kafka.
//!
//! A consumer computes each customer's total, and uses the inbox to apply each change once. See
//! `README.md` for how to run it.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::time::Duration;

use hare_seaorm::{Connection, KafkaDelivery, OutboxRelay};
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::types::RDKafkaErrorCode;
use sea_orm::{ConnectOptions, ConnectionTrait, Database, DbErr, Schema};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use tokio::net::TcpListener;

mod api;
mod consumer;
mod customer_total;
mod order;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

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
    let brokers = env_or("KAFKA_BROKERS", "127.0.0.1:9092");
    let topic = env_or("KAFKA_TOPIC", "order-service");
    let database_url = env_or(
        "DATABASE_URL",
        "postgres://postgres@127.0.0.1:5432/postgres",
    );
    let db = connect(&database_url).await?;
    create_topic(&brokers, &topic).await?;

    // Send all events to one Kafka topic. Kafka does not preserve order across topics, so an update
    // could otherwise be consumed before its insert.
    let kafka = KafkaDelivery::new(&brokers).topic(&topic);
    let relay = OutboxRelay::new(db.clone(), kafka).start().await?;
    let listener = TcpListener::bind(env_or("LISTEN", "127.0.0.1:3000")).await?;
    println!("listening on http://{}", listener.local_addr()?);
    let server =
        axum::serve(listener, api::routes(db.clone())).with_graceful_shutdown(shutdown_signal());
    let result = tokio::select! {
        result = async { server.await } => result.map_err(Into::into),
        result = consumer::run(&db, &brokers, &topic) => result,
    };
    relay.stop().await; // finishes in-flight deliveries; other events stay in the outbox
    db.close().await?;
    println!("stopped");
    result
}

/// Returns the environment variable `name`, or `default` if it is not set.
fn env_or(name: &str, default: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| default.to_owned())
}

/// Connects and creates the example's tables in a dedicated schema.
async fn connect(url: &str) -> Result<Connection, DbErr> {
    let mut options = ConnectOptions::new(url);
    options.set_schema_search_path("order_service");
    let db = Connection::new(Database::connect(options).await?);
    db.execute_unprepared("CREATE SCHEMA IF NOT EXISTS order_service")
        .await?;
    Migrator::up(db.plain(), None).await?;
    let schema = Schema::new(db.get_database_backend());
    let mut orders = schema.create_table_from_entity(order::Entity);
    let mut totals = schema.create_table_from_entity(customer_total::Entity);
    for table in [&mut orders, &mut totals] {
        db.execute(table.if_not_exists()).await?;
    }
    Ok(db)
}

/// Creates a Kafka topic with one partition, unless it already exists.
async fn create_topic(brokers: &str, topic: &str) -> Result<(), BoxError> {
    let admin: AdminClient<DefaultClientContext> = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .create()?;
    let options = AdminOptions::new().request_timeout(Some(Duration::from_secs(10)));
    let new_topic = NewTopic::new(topic, 1, TopicReplication::Fixed(1));
    for result in admin.create_topics([&new_topic], &options).await? {
        match result {
            Ok(_) | Err((_, RDKafkaErrorCode::TopicAlreadyExists)) => {}
            Err((topic, error)) => {
                return Err(format!("failed to create topic {topic}: {error}").into());
            }
        }
    }
    Ok(())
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
