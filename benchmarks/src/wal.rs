//! The `wal` benchmark: the WAL that PostgreSQL writes for a captured row and its delivery.
//!
//! The first change to a page after a checkpoint writes the whole page to the WAL. With random
//! keys, nearly every event changes another page of an index that contains the ordering keys of
//! retained events. The captured table starts empty, so that its own index does not have this cost.
//!
//! The WAL is that of the whole server, so nothing else may write to it.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm_migration::OutboxTable;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, Set};
use sea_orm_migration::{MigratorTrait, SchemaManager};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use uuid::Uuid;

use crate::backlog::OUTBOX;
use crate::comparison::Comparison;
use crate::database::recreate_database;
use crate::deliveries::CountingDelivery;
use crate::error::to_db_err;
use crate::migrator::Migrator;
use crate::pool;
use crate::relay::wal_position;
use crate::retained::{self, Retained};
use crate::selection::Selection;
use crate::steady::note;
use crate::subscriptions::{DIRECT, THREE};

const RETAINED: Retained<'static> = Retained {
    events: 300_000,
    primary_key: "gen_random_uuid()",
};
/// The number of rows that are measured.
const ROWS: u32 = 1_000;
const MAX_DELIVERY_TIME: Duration = Duration::from_secs(60);

const RECOMMENDED: &str = "recommended";

/// Copies the history's only row once for each retained event.
const INSERT_HISTORY: &str = "INSERT INTO hare_history
      (id, topic, payload, headers, ordering_key, created_at, published_at)
    SELECT o.id, h.topic, h.payload, h.headers, o.ordering_key, o.created_at, h.published_at
    FROM hare_outbox AS o, (SELECT * FROM hare_history LIMIT 1) AS h ORDER BY o.sequence";

/// Declares a module with a captured entity that has a UUID key.
macro_rules! ticket {
    ($module:ident, $table:literal, #[$attribute:meta]) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[$attribute]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: Uuid,
                pub body: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

ticket!(captured, "ticket", #[hare(capture(app = "library", name = "Ticket"))]);
ticket!(audited, "audited_ticket", #[hare(capture(app = "library", name = "AuditedTicket", history))]);

/// How a variant differs from the recommended migrations with a direct relay.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Variant {
    Recommended,
    PreviousIndex,
    Subscriptions,
    History,
}

/// Measures each selected variant once per round. `server` is connected to another database than
/// `url`, with the privilege to run `CHECKPOINT`.
pub async fn run(
    server: &DatabaseConnection,
    url: &str,
    rounds: usize,
    selection: Selection<'_>,
) -> Result<Vec<Comparison>, DbErr> {
    let mut variants = vec![
        (RECOMMENDED, Variant::Recommended),
        ("with the previous index", Variant::PreviousIndex),
        ("with 3 subscriptions", Variant::Subscriptions),
        ("with history", Variant::History),
    ];
    variants.retain(|(name, _)| selection.includes(name));
    let mut bytes = Comparison::of_bytes("WAL per row after a checkpoint", RECOMMENDED);
    for (name, variant) in variants.repeat(rounds) {
        recreate_database(server, false).await?;
        let db = pool::connect_with_defaults(url).await?;
        variant.create_tables(&db).await?;
        bytes.add_sample(name, variant.measure(&db).await?);
        db.close().await?;
    }
    Ok(vec![bytes])
}

impl Variant {
    async fn create_tables(self, db: &DatabaseConnection) -> Result<(), DbErr> {
        let manager = SchemaManager::new(db);
        Migrator::up(db, None).await?;
        if self == Self::PreviousIndex {
            OutboxTable::new(OUTBOX).index_previous(&manager).await?;
        }
        // The measured rows are enough to make autovacuum process an empty table.
        for table in ["ticket", "audited_ticket"] {
            let create = format!(
                "CREATE TABLE {table} (id uuid PRIMARY KEY, body text NOT NULL) \
                 WITH (autovacuum_enabled = false)"
            );
            db.execute_unprepared(&create).await?;
        }
        Ok(())
    }

    /// Fills the tables, inserts and delivers [`ROWS`] rows, and returns the WAL bytes per row.
    async fn measure(self, db: &DatabaseConnection) -> Result<f64, DbErr> {
        let kind = if self == Self::Subscriptions {
            THREE
        } else {
            DIRECT
        };
        let delivered = Arc::new(Semaphore::new(0));
        let new_delivery = || CountingDelivery {
            delivered: Arc::clone(&delivered),
            keeps_key_order: true,
        };
        let relay = kind.relay(db, new_delivery).await?;
        self.insert_row(db).await?;
        RETAINED.fill(db, kind.has_subscriptions()).await?;
        if self == Self::History {
            retained::insert_and_analyze(db, "hare_history", INSERT_HISTORY).await?;
        }
        // Include the catalogs, which autovacuum would otherwise process after the migrations.
        db.execute_unprepared("VACUUM ANALYZE").await?;
        db.execute_unprepared("CHECKPOINT").await?;

        let start = wal_position(db).await?;
        for _ in 0..ROWS {
            self.insert_row(db).await?;
        }
        let handle = relay.start().await.map_err(to_db_err)?;
        let deliveries = delivered.acquire_many(ROWS * kind.deliveries_per_event());
        let permits = timeout(MAX_DELIVERY_TIME, deliveries).await;
        permits.map_err(to_db_err)?.map_err(to_db_err)?.forget();
        // Stopping waits until the last outcomes are recorded.
        handle.stop().await;
        Ok((wal_position(db).await? - start) / f64::from(ROWS))
    }

    /// Commits a row of 100 bytes with a random key, and its event.
    async fn insert_row(self, db: &DatabaseConnection) -> Result<(), DbErr> {
        // A UUIDv7 ends with random bytes, so its reverse sorts like a UUIDv4.
        let id = Set(Uuid::from_u128(Uuid::now_v7().as_u128().swap_bytes()));
        let body = Set(note::body());
        if self == Self::History {
            audited::ActiveModel { id, body }.insert(db).await?;
        } else {
            captured::ActiveModel { id, body }.insert(db).await?;
        }
        Ok(())
    }
}
