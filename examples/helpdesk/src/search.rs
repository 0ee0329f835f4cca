//! A flaky search index. A table stands in for the search engine.

use std::sync::atomic::{AtomicU32, Ordering};

use hare_seaorm::{Connection, EntityChange};
use sea_orm::entity::prelude::*;
use sea_orm::sea_query::OnConflict;
use sea_orm::{QueryOrder, Set};

use crate::{BoxError, console, ticket};

#[sea_orm::model]
#[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel)]
#[sea_orm(table_name = "search_index")]
pub struct Model {
    #[sea_orm(primary_key, auto_increment = false)]
    pub ticket_id: i32,
    #[sea_orm(column_type = "Text")]
    pub words: String,
}

impl ActiveModelBehavior for ActiveModel {}

/// Applies a change to the index. Every third call fails, and the relay retries it.
///
/// An insert, an update and a backfill's snapshot are all upserts, so a duplicate is harmless.
pub async fn update(db: Connection, change: EntityChange<ticket::Entity>) -> Result<(), BoxError> {
    static CALLS: AtomicU32 = AtomicU32::new(1);
    let id = *change.key();
    if CALLS.fetch_add(1, Ordering::Relaxed).is_multiple_of(3) {
        console::print(format!("search: ticket {id} failed"));
        return Err("the search engine timed out".into());
    }
    let Some(ticket) = change.after() else {
        Entity::delete_by_id(id).exec(&db).await?;
        console::print(format!("search: ticket {id} removed"));
        return Ok(());
    };
    let entry = ActiveModel {
        ticket_id: Set(id),
        words: Set(ticket.subject.to_lowercase()),
    };
    let overwrite = OnConflict::column(Column::TicketId)
        .update_column(Column::Words)
        .to_owned();
    Entity::insert(entry)
        .on_conflict(overwrite)
        .exec_without_returning(&db)
        .await?;
    let source = if change.is_snapshot {
        " from the backfill"
    } else {
        ""
    };
    console::print(format!("search: ticket {id} indexed{source}"));
    Ok(())
}

/// Returns the ids of the tickets whose subject contains `word`, which can use `LIKE` wildcards.
pub async fn find(db: &Connection, word: &str) -> Result<Vec<i32>, DbErr> {
    let entries = Entity::find()
        .filter(Column::Words.contains(word.to_lowercase()))
        .order_by_asc(Column::TicketId)
        .all(db)
        .await?;
    Ok(entries.iter().map(|entry| entry.ticket_id).collect())
}
