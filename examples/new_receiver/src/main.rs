//! Backfill, replay, rebuild and pull, with a search index as the consumer.
//!
//! A backfill initialises the index from the existing rows. The index then follows changes, and
//! recovers from data loss, first by a replay and then by another backfill. A client pulls the same
//! changes without a subscription. `docs/reference/copies.md` has complete recipes.
//!
//! Run it with `cargo run -p new-receiver`. It uses a temporary SQLite database and needs no
//! server.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

mod book;
mod search;

use std::error::Error;
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::feed::Pulled;
use hare_seaorm::{Connection, LiveFeed, OutboxRelay, Start, Subscription, without_capture};
use sea_orm::{ConnectionTrait, Database, DbErr, Schema, Set, Unchanged};
use sea_orm_migration::{MigrationTrait, MigratorTrait};

use search::SearchIndex;

const BOOKS: [&str; 1] = ["library.book.*"];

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

/// Waits until the index has every change and backfill from before this call.
async fn wait_for_index(admin: &OutboxAdmin) -> Result<(), Box<dyn Error>> {
    let timeout = Duration::from_mins(1);
    let outcome = admin.wait_until_handled("search", timeout).await?;
    if !outcome.is_handled() {
        return Err(format!("the index is not up to date: {outcome:?}").into());
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("library.db");
    let url = format!("sqlite:{}?mode=rwc", file.display());
    let db = Connection::new(Database::connect(url).await?);
    Migrator::up(db.plain(), None).await?;
    let table = Schema::new(db.get_database_backend()).create_table_from_entity(book::Entity);
    db.execute(&table).await?;
    insert_uncaptured_books(&db).await?;

    let index = SearchIndex::default();
    let search = Subscription::new("search", index.clone())
        .topics(BOOKS)
        .start_at(Start::Backfill);
    let relay = OutboxRelay::with_subscriptions(db.clone()).subscribe(search);
    let running = relay.start().await?;
    let admin = OutboxAdmin::new(db.clone());
    wait_for_index(&admin).await?;
    println!("after a backfill: {index}");

    // The first pull returns `Reload`, with the position from which to continue after the load.
    let feed = LiveFeed::new(db.clone());
    let Pulled::Reload { position, .. } = feed.pull("", BOOKS, 100).await? else {
        return Err("the first pull returned no position".into());
    };

    let renamed = book::ActiveModel {
        id: Unchanged(3),
        title: Set("Walden; or, Life in the Woods".to_owned()),
    };
    renamed.update(&db).await?;
    book::Entity::delete_by_id(2).exec(&db).await?;
    wait_for_index(&admin).await?;
    println!("after two changes: {index}");

    if let Pulled::Events { events, status, .. } = feed.pull(&position, BOOKS, 100).await? {
        let topics = Vec::from_iter(events.into_iter().map(|event| event.topic));
        println!("a client pulled {topics:?}: {status:?}");
    }

    index.clear();
    println!("after data loss: {index}");
    let replayed = relay.subscription("search").await?.replay().await?;
    println!("after a replay of {replayed} events: {index}");

    // A rebuild needs no retained events. It cannot report deleted rows, so clear the index first.
    index.clear();
    admin.backfill_subscription("search").await?;
    wait_for_index(&admin).await?;
    println!("after a rebuild: {index}");

    running.stop().await;
    Ok(())
}
