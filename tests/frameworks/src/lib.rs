//! Test fixtures: an in-memory SQLite database, with a detector for writes that bypass capture.
#![deny(warnings)]

use hare_seaorm::capture::BypassDetector;
use hare_seaorm::outbox;
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, DatabaseConnection, EntityTrait, QueryOrder, Schema,
};
use sea_orm_migration::{MigrationTrait, MigratorTrait};
use serde_json::Value as Json;

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::migrations()
    }
}

/// Returns a database that has an outbox, and its bypass detector.
pub async fn database() -> (DatabaseConnection, BypassDetector) {
    let options = ConnectOptions::new("sqlite::memory:")
        .max_connections(1)
        .to_owned();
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
