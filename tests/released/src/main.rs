//! Migrates the database at the given URL, and has the library store each kind of data in it.
//! `scripts/released` dumps the result.

mod failures;
mod fill;
mod handlers;
mod life_cycle;
mod operations;
mod resends;
mod subscriptions;
mod tables;
mod tenants;
mod transactions;

use std::error::Error;

use sea_orm::{ConnectionTrait, Database, DatabaseConnection, Schema};
use sea_orm_migration::SchemaManager;

use tables::{booking, export, fine, hold, loan, parcel, patron, reader, renewal};

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

async fn create_tables(db: &DatabaseConnection) -> Outcome {
    hare_seaorm_migration::install(db).await?;
    let manager = SchemaManager::new(db);
    for (_, outbox) in tables::custom_outboxes() {
        outbox.create(&manager).await?;
    }
    let schema = Schema::new(db.get_database_backend());
    for table in [
        schema.create_table_from_entity(booking::Entity),
        schema.create_table_from_entity(export::Entity),
        schema.create_table_from_entity(fine::Entity),
        schema.create_table_from_entity(hold::Entity),
        schema.create_table_from_entity(loan::Entity),
        schema.create_table_from_entity(parcel::Entity),
        schema.create_table_from_entity(patron::Entity),
        schema.create_table_from_entity(reader::Entity),
        schema.create_table_from_entity(renewal::Entity),
    ] {
        db.execute(&table).await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Outcome {
    let url = std::env::args().nth(1).ok_or("usage: fill-database URL")?;
    let db = Database::connect(url).await?;
    create_tables(&db).await?;
    fill::fill(&db).await
}
