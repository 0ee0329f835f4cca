//! Test fixtures: SQLite and PostgreSQL databases, with a detector for writes that bypass capture.
#![deny(warnings)]

use async_graphql::dynamic;
use hare_seaorm::capture::BypassDetector;
use hare_seaorm::outbox;
use sea_orm::prelude::Uuid;
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, DatabaseConnection, EntityTrait, QueryOrder, Schema,
};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use serde_json::Value as Json;

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

/// Returns an in-memory SQLite database that has an outbox, and its bypass detector.
pub async fn database() -> (DatabaseConnection, BypassDetector) {
    connect("sqlite::memory:").await
}

/// Runs `test` in a new PostgreSQL database that has an outbox, and drops the database afterwards.
/// Panics if a write bypasses capture.
pub async fn on_postgres<F>(test: impl FnOnce(DatabaseConnection) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let url = std::env::var("HARE_TEST_POSTGRES_URL")
        .unwrap_or_else(|_| "postgres://postgres@127.0.0.1:5432/postgres".to_owned());
    let server = Database::connect(&url)
        .await
        .expect("PostgreSQL is unavailable: run `scripts/services up`");
    let name = format!("hare_test_{}", Uuid::now_v7().simple());
    let create = format!("CREATE DATABASE {name}");
    server.execute_unprepared(&create).await.unwrap();

    let separator = if url.contains('?') { '&' } else { '?' };
    let (db, detector) = connect(&format!("{url}{separator}dbname={name}")).await;
    // The task catches a panic, so that a failed test also drops its database.
    let outcome = tokio::spawn(test(db)).await;
    let drop = format!("DROP DATABASE {name} WITH (FORCE)");
    server.execute_unprepared(&drop).await.unwrap();
    outcome.unwrap();
    detector.assert_none();
}

async fn connect(url: &str) -> (DatabaseConnection, BypassDetector) {
    let options = ConnectOptions::new(url).max_connections(1).to_owned();
    let mut db = Database::connect(options).await.unwrap();
    let detector = BypassDetector::new();
    detector.install(&mut db); // before the connection is cloned
    Migrator::up(&db, None).await.unwrap();
    (db, detector)
}

pub async fn create_table<E: EntityTrait>(db: &DatabaseConnection, entity: E) {
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(entity))
        .await
        .unwrap();
}

/// Runs a GraphQL mutation and returns its data, or the message of its first error.
pub async fn mutate(schema: &dynamic::Schema, mutation: &str) -> Result<Json, String> {
    let response = schema.execute(format!("mutation {{ {mutation} }}")).await;
    match response.errors.first() {
        Some(error) => Err(error.message.clone()),
        None => Ok(response.data.into_json().unwrap()),
    }
}

/// Deletes all events, and returns the topic and payload of each.
pub async fn take_events(db: &DatabaseConnection) -> Vec<(String, Json)> {
    let events = outbox::Entity::find().order_by_asc(outbox::Column::Sequence);
    let events = events.all(db).await.unwrap();
    outbox::Entity::delete_many().exec(db).await.unwrap();
    let parsed = |event: outbox::Model| (event.topic, event.payload.parse().unwrap());
    events.into_iter().map(parsed).collect()
}

pub fn topics(events: &[(String, Json)]) -> Vec<&str> {
    events.iter().map(|(topic, _)| topic.as_str()).collect()
}
