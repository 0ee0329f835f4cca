//! The writer processes and the import.

use std::ops::Range;
use std::time::Duration;

use hare_seaorm::{Connection, OutboxMessage, Transaction, is_retryable, outbox};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use sea_orm::sea_query::{Expr, ExprTrait};
use sea_orm::{ColumnTrait, DbBackend, DbErr, QueryFilter, Set, TransactionTrait};
use serde::{Deserialize, Serialize};

use super::journal::Journal;
use crate::service::{self, select};

pub(super) mod item {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;
    use serde::{Deserialize, Serialize};

    #[derive(
        Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture, Serialize, Deserialize,
    )]
    #[sea_orm(table_name = "item")]
    #[hare(capture(app = "shop", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i64,
        #[hare(tenant)]
        pub tenant: i64,
        /// Each update increments it.
        pub version: i64,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

pub(super) const TENANTS: i64 = 4;
pub(super) const REMINDER_TOPIC: &str = "shop.reminder";
pub(super) const DIGEST_TOPIC: &str = "shop.digest";

/// Writers insert random ids below this one, and imports insert ascending ids from it.
const FIRST_IMPORTED_ID: i64 = 1 << 50;
const ROWS_PER_CHUNK: i64 = 3;

/// What a writer did, if the outbox does not show it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Note {
    BulkWrite,
    Rollback,
    /// The writer has written an event, and keeps its transaction open until it is killed.
    AwaitingKill,
}

pub(super) fn new_item(id: i64, tenant: i64) -> item::ActiveModel {
    item::ActiveModel {
        id: Set(id),
        tenant: Set(tenant),
        version: Set(0),
    }
}

/// The entry point of a writer, which runs two transactions at a time.
#[tokio::test]
#[ignore = "run by the campaign, in a separate process"]
async fn process() {
    let Some(db) = service::connect().await else {
        return;
    };
    let (journal, mut rng) = Journal::open();
    let mut other_rng = StdRng::seed_from_u64(rng.random());
    let until_killed = async {
        let transactions = rng.random_range(3..20);
        write(&db, &journal, &mut rng, transactions).await;
        let txn = db.begin().await.unwrap();
        let note = OutboxMessage::new("shop.note", &"never committed").unwrap();
        outbox::enqueue(&txn, note).await.unwrap();
        journal.append(&Note::AwaitingKill);
        std::future::pending::<()>().await;
    };
    // The kill hits this one at any point.
    let other = write(&db, &journal, &mut other_rng, u32::MAX);
    tokio::join!(until_killed, other);
}

async fn write(db: &Connection, journal: &Journal, rng: &mut StdRng, transactions: u32) {
    for _ in 0..transactions {
        // At a higher rate, rollbacks alone would make pullers wait on MariaDB and MySQL.
        tokio::time::sleep(Duration::from_millis(rng.random_range(0..80))).await;
        if let Err(error) = transact(db, journal, rng).await {
            assert!(is_retryable(&error), "{error:?}");
        }
    }
}

async fn transact(db: &Connection, journal: &Journal, rng: &mut StdRng) -> Result<(), DbErr> {
    let tenant = rng.random_range(0..TENANTS);
    let hot = format!("SELECT id FROM item WHERE tenant = {tenant} ORDER BY id LIMIT 10");
    let hot: Vec<i64> = select(db, &hot).await?;
    let txn = db.begin().await?;
    let mut is_bulk = false;
    for _ in 0..rng.random_range(1..3) {
        let rows = if rng.random_ratio(1, 4) { 5 } else { 1 };
        let ids = Vec::from_iter(hot.sample(rng, rows).copied());
        is_bulk |= change_rows(&txn, rng, tenant, ids).await? > 1;
    }
    if rng.random_ratio(1, 2) {
        schedule(&txn, rng).await?;
    }
    if rng.random_ratio(1, 6) {
        // Other transactions commit higher sequences meanwhile.
        tokio::time::sleep(Duration::from_millis(rng.random_range(50..300))).await;
    }
    if rng.random_ratio(1, 8) {
        txn.rollback().await?;
        journal.append(&Note::Rollback);
    } else {
        txn.commit().await?;
        if is_bulk {
            journal.append(&Note::BulkWrite);
        }
    }
    Ok(())
}

/// Updates, deletes or replaces these rows, or inserts as many. Returns the number of changed rows.
async fn change_rows(
    txn: &Transaction,
    rng: &mut StdRng,
    tenant: i64,
    ids: Vec<i64>,
) -> Result<u64, DbErr> {
    let is_chosen = item::Column::Id.is_in(ids.clone());
    let choice = rng.random_range(0..10);
    if choice < 3 || ids.is_empty() {
        let new = |_| new_item(rng.random_range(0..FIRST_IMPORTED_ID), tenant);
        let rows = Vec::from_iter((0..ids.len().max(1)).map(new));
        let insert = item::Entity::insert_many(rows);
        return insert.exec_without_returning(txn).await;
    }
    if choice < 7 {
        let next = Expr::col(item::Column::Version).add(1);
        let update = item::Entity::update_many().col_expr(item::Column::Version, next);
        return Ok(update.filter(is_chosen).exec(txn).await?.rows_affected);
    }
    let delete = item::Entity::delete_many().filter(is_chosen);
    let deleted = delete.exec(txn).await?.rows_affected;
    if choice == 7 && deleted == ids.len() as u64 {
        let rows = ids.iter().map(|&id| new_item(id, tenant));
        let insert = item::Entity::insert_many(rows);
        insert.exec_without_returning(txn).await?;
    }
    Ok(deleted)
}

/// Schedules or cancels a reminder, or debounces a digest. The relay delivers some of them first.
async fn schedule(txn: &Transaction, rng: &mut StdRng) -> Result<(), DbErr> {
    let key = format!("reminder-{}", rng.random_range(0..2));
    let delay = Duration::from_millis(rng.random_range(100..2_000));
    let message = match rng.random_range(0..3) {
        0 => return Ok(outbox::cancel(txn, &key).await.map(drop)?),
        1 => OutboxMessage::new(REMINDER_TOPIC, &key)?
            .schedule_key(key)
            .delay(delay),
        _ => OutboxMessage::new(DIGEST_TOPIC, &"")?.debounce("digest", delay, 2 * delay),
    };
    outbox::enqueue(txn, message).await?;
    Ok(())
}

/// Inserts chunks of the last tenant's rows, and returns the open transaction. Another session
/// commits an event after each chunk, which leaves a gap. SQLite has only one writer, and no gaps.
pub(super) async fn import(
    db: Connection,
    txn: Transaction,
    chunks: Range<i64>,
) -> Result<Transaction, DbErr> {
    for chunk in chunks {
        let first = FIRST_IMPORTED_ID + chunk * ROWS_PER_CHUNK;
        let rows = (first..first + ROWS_PER_CHUNK).map(|id| new_item(id, TENANTS - 1));
        let insert = item::Entity::insert_many(rows);
        insert.exec_without_returning(&txn).await?;
        if db.get_database_backend() != DbBackend::Sqlite {
            outbox::enqueue(&db, OutboxMessage::new("shop.note", &chunk)?).await?;
        }
    }
    Ok(txn)
}
