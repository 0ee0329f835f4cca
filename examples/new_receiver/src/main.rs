//! Backfill and replay, with a search index as the consumer.
//!
//! A backfill initialises the index from the existing rows. The index then follows changes, loses
//! its data, and is rebuilt by a replay.
//!
//! Run it with `cargo run -p new-receiver`. It uses a temporary SQLite database and needs no
//! server.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

mod book;
mod search;

use hare_seaorm::capture::backfill;
use hare_seaorm::{Connection, OutboxRelay, without_capture};
use sea_orm::{ConnectionTrait, Database, DbErr, Schema, Set, Unchanged};
use sea_orm_migration::{MigrationTrait, MigratorTrait};

use search::SearchIndex;

struct Migrator;

impl MigratorTrait for Migrator {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        hare_seaorm_migration::recommended_migrations()
    }
}

/// Inserts books without events, as if they were written before capture was enabled.
async fn insert_uncaptured_books(db: &Connection) -> Result<(), DbErr> {
    let books = ["Emma", "Ivanhoe", "Walden"].map(|title| book::ActiveModel {
        title: Set(title.to_owned()),
        ..Default::default()
    });
    without_capture(book::Entity::insert_many(books).exec(db)).await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("library.db");
    let url = format!("sqlite:{}?mode=rwc", file.display());
    let db = Connection::new(Database::connect(url).await?);
    Migrator::up(db.plain(), None).await?;
    let table = Schema::new(db.get_database_backend()).create_table_from_entity(book::Entity);
    db.execute(&table).await?;
    insert_uncaptured_books(&db).await?;

    let index = SearchIndex::default();
    let relay = OutboxRelay::new(db.clone(), index.clone());

    let backfilled = backfill::<book::Entity>(&db)
        .on_progress(|progress| {
            println!(
                "backfilled {} books, up to id {}",
                progress.rows(),
                progress.last()
            )
        })
        .await?;
    relay.flush(1_000).await?;
    println!("after a backfill of {backfilled} rows: {index}");

    let renamed = book::ActiveModel {
        id: Unchanged(3),
        title: Set("Walden; or, Life in the Woods".to_owned()),
    };
    renamed.update(&db).await?;
    book::Entity::delete_by_id(2).exec(&db).await?;
    relay.flush(1_000).await?;
    println!("after two changes: {index}");

    index.clear();
    println!("after data loss: {index}");
    let replayed = relay.replay().await?;
    println!("after a replay of {replayed} events: {index}");
    Ok(())
}
