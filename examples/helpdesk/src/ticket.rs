//! The captured entity: a ticket.

use chrono::Utc;
use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::{ChangeCapture, Connection};
use sea_orm::entity::prelude::*;
use sea_orm::sea_query::OnConflict;
use sea_orm::{QueryOrder, Set, SqlErr};
use serde::Serialize;

#[sea_orm::model]
#[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture, Serialize)]
#[sea_orm(table_name = "ticket")]
#[hare(capture(
    app = "desk",
    payload = "before_and_after",
    history,
    skip_unchanged(ignore(updated_at))
))]
pub struct Model {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub subject: String,
    pub is_closed: bool,
    pub updated_at: DateTimeUtc,
}

/// Builds a ticket with all columns set.
pub fn new(id: i32, subject: &str, is_closed: bool, updated_at: DateTimeUtc) -> ActiveModel {
    ActiveModel {
        id: Set(id),
        subject: Set(subject.to_owned()),
        is_closed: Set(is_closed),
        updated_at: Set(updated_at),
    }
}

/// Inserts a ticket with the next free id, and adds the header `user` to its event.
///
/// The database does not generate the ids, because imported tickets bring their own.
pub async fn create(
    db: &Connection,
    user: &str,
    subject: &str,
    is_closed: bool,
) -> Result<Model, DbErr> {
    loop {
        let last = Entity::find().order_by_desc(Column::Id).one(db).await?;
        let id = last.map_or(Some(1), |last| last.id.checked_add(1));
        let id = id.ok_or_else(|| DbErr::Custom("no ticket id is left".to_owned()))?;
        let ticket = new(id, subject, is_closed, Utc::now());
        let headers = ContextHeaders::new().header("user", user)?;
        let result = with_context(headers, ticket.insert(db)).await;
        // A concurrent request may have taken the id.
        let error = result.as_ref().err().and_then(DbErr::sql_err);
        if !matches!(error, Some(SqlErr::UniqueConstraintViolation(_))) {
            return result;
        }
    }
}

/// Inserts or overwrites tickets, and adds the header `user` to their events.
pub async fn save(db: &Connection, user: &str, tickets: Vec<ActiveModel>) -> Result<(), DbErr> {
    let overwrite = OnConflict::column(Column::Id)
        .update_columns([Column::Subject, Column::IsClosed, Column::UpdatedAt])
        .to_owned();
    let upsert = Entity::insert_many(tickets).on_conflict(overwrite);
    let headers = ContextHeaders::new().header("user", user)?;
    with_context(headers, upsert.exec_without_returning(db)).await?;
    Ok(())
}
