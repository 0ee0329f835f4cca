//! The `capture-import` benchmark: several tasks upsert the same rows concurrently.

use std::time::{Duration, Instant};

use hare_seaorm::ChangeCapture;
use sea_orm::sea_query::OnConflict;
use sea_orm::{
    ConnectionTrait, DatabaseConnection, DbBackend, DbErr, QueryOrder, QuerySelect, Set,
    TransactionTrait, entity::prelude::*,
};
use serde_json::json;

use crate::capture::truncate;
use crate::comparison::Comparison;
use crate::entities::outbox;
use crate::error::to_db_err;

/// The number of concurrent tasks. Each needs a connection.
pub const TASKS: u32 = 8;
const IMPORTS_PER_TASK: usize = 25;
const ROWS_PER_IMPORT: usize = 50;

#[derive(Clone, Debug, PartialEq, DeriveEntityModel, serde::Serialize, ChangeCapture)]
#[sea_orm(table_name = "article")]
#[hare(capture(app = "shop", name = "Article", payload = "before_and_after"))]
pub struct Model {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: Uuid,
    #[sea_orm(unique)]
    pub sku: String,
    pub title: String,
}

#[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
pub enum Relation {}

#[derive(Clone, Copy)]
enum Variant {
    /// Writes no events.
    Plain,
    /// Reads the rows before and after the upsert, and inserts the events explicitly.
    ByHand,
    /// Uses change capture.
    Captured,
}

/// Upserts the same set of articles on every call, and puts `number` in their titles.
async fn import(db: &DatabaseConnection, number: usize, variant: Variant) -> Result<(), DbErr> {
    let rows = (0..ROWS_PER_IMPORT).map(|row| ActiveModel {
        id: Set(Uuid::now_v7()),
        sku: Set(format!("sku-{row:02}")),
        title: Set(format!("title {number}")),
    });
    let on_conflict = OnConflict::column(Column::Sku)
        .update_column(Column::Title)
        .to_owned();
    match variant {
        Variant::Plain => {
            let upsert = sea_orm::Insert::many(rows).on_conflict(on_conflict);
            upsert.exec_without_returning(db).await.map(drop)
        }
        Variant::ByHand => {
            let txn = db.begin().await?;
            let select_all = Entity::find().order_by_asc(Column::Sku);
            let before = select_all.clone().lock_exclusive().all(&txn).await?;
            let upsert = sea_orm::Insert::many(rows).on_conflict(on_conflict);
            upsert.exec_without_returning(&txn).await?;
            let after = select_all.all(&txn).await?;
            let events = before
                .iter()
                .zip(&after)
                .map(|(before, after)| update_event(before, after));
            outbox::Entity::insert_many(events)
                .exec_without_returning(&txn)
                .await?;
            txn.commit().await
        }
        Variant::Captured => {
            let upsert = Entity::insert_many(rows).on_conflict(on_conflict);
            upsert.exec_without_returning(db).await.map(drop)
        }
    }
}

/// Builds the event for an updated article, as a hand-written outbox would.
fn update_event(before: &Model, after: &Model) -> outbox::ActiveModel {
    outbox::ActiveModel {
        id: Set(Uuid::now_v7()),
        topic: Set("shop.article.updated".to_owned()),
        payload: Set(json!({
            "model": "shop.Article", "operation": "update", "pk": after.id, "changed": ["title"], "before": before, "after": after,
            "occurred_at": chrono::Utc::now(),
        })),
        headers: Set(json!({})),
        ordering_key: Set(Some(format!("shop.Article:{}", after.id))),
        ..Default::default()
    }
}

/// Runs the imports of all tasks concurrently, and returns the total time.
async fn time_concurrent_imports(
    db: &DatabaseConnection,
    variant: Variant,
) -> Result<Duration, DbErr> {
    let start = Instant::now();
    let tasks: Vec<_> = (0..TASKS)
        .map(|_| {
            let db = db.clone();
            tokio::spawn(async move {
                for number in 1..=IMPORTS_PER_TASK {
                    import(&db, number, variant).await?;
                }
                Ok::<_, DbErr>(())
            })
        })
        .collect();
    for task in tasks {
        task.await.map_err(to_db_err)??;
    }
    Ok(start.elapsed())
}

/// Creates the `article` table, and measures each variant once per round.
pub async fn run(db: &DatabaseConnection, rounds: usize) -> Result<Vec<Comparison>, DbErr> {
    let id_type = match db.get_database_backend() {
        DbBackend::Postgres => "uuid",
        DbBackend::MySql => "binary(16)",
        _ => "blob",
    };
    let create_table = format!(
        "CREATE TABLE article (id {id_type} PRIMARY KEY, sku varchar(255) NOT NULL UNIQUE, title text NOT NULL)"
    );
    db.execute_unprepared(&create_table).await?;
    let mut comparison = Comparison::new(
        "8 tasks import the same 50 rows, which are there, 25 times each",
        "captured",
    );
    for round in 0..=rounds {
        for (name, variant) in [
            ("plain", Variant::Plain),
            ("by hand", Variant::ByHand),
            ("captured", Variant::Captured),
        ] {
            truncate(db, ["article", "hare_outbox"]).await?;
            // Insert the rows first, so that every measured upsert is an update.
            import(db, 0, Variant::Plain).await?;
            let elapsed = time_concurrent_imports(db, variant).await?;
            // Round 0 is a warm-up.
            if round > 0 {
                comparison.add(name, elapsed);
            }
        }
    }
    Ok(vec![comparison])
}
