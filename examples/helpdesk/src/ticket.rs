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

/// Builds an open ticket with all columns set.
pub fn new(id: i32, subject: &str, updated_at: DateTimeUtc) -> ActiveModel {
    ActiveModel {
        id: Set(id),
        subject: Set(subject.to_owned()),
        is_closed: Set(false),
        updated_at: Set(updated_at),
    }
}

/// Inserts a ticket with the next free id, and adds the header `user` to its event.
///
/// The database does not generate the ids, because imported tickets bring their own.
pub async fn create(db: &Connection, user: &str, subject: &str) -> Result<Model, DbErr> {
    loop {
        let last = Entity::find().order_by_desc(Column::Id).one(db).await?;
        let id = last.map_or(Some(1), |last| last.id.checked_add(1));
        let id = id.ok_or_else(|| DbErr::Custom("no ticket id is left".to_owned()))?;
        let ticket = new(id, subject, Utc::now());
        let headers = ContextHeaders::new().header("user", user)?;
        let result = with_context(headers, ticket.insert(db)).await;
        // A concurrent request may have taken the id.
        let error = result.as_ref().err().and_then(DbErr::sql_err);
        if !matches!(error, Some(SqlErr::UniqueConstraintViolation(_))) {
            return result;
        }
    }
}

/// Changes the given fields of a ticket, and adds the header `user` to its event.
///
/// The statement sets only the columns that differ, so it cannot undo a concurrent change of
/// another column. Repeating an update writes nothing.
pub async fn update(
    db: &Connection,
    user: &str,
    id: i32,
    subject: Option<&str>,
    is_closed: Option<bool>,
) -> Result<(), DbErr> {
    let ticket = Entity::find_by_id(id).one(db).await?;
    let ticket = ticket.ok_or_else(|| DbErr::RecordNotFound(format!("ticket {id}")))?;
    let mut ticket = ActiveModel::from(ticket);
    if let Some(subject) = subject {
        ticket.subject.set_if_not_equals(subject.to_owned());
    }
    if let Some(is_closed) = is_closed {
        ticket.is_closed.set_if_not_equals(is_closed);
    }
    if ticket.is_changed() {
        ticket.updated_at = Set(Utc::now());
        let headers = ContextHeaders::new().header("user", user)?;
        with_context(headers, ticket.update(db)).await?;
    }
    Ok(())
}

/// Inserts tickets or overwrites their subjects, as the user `import`. Closed tickets stay closed.
pub async fn import(db: &Connection, tickets: Vec<ActiveModel>) -> Result<(), DbErr> {
    let overwrite = OnConflict::column(Column::Id)
        .update_columns([Column::Subject, Column::UpdatedAt])
        .to_owned();
    let upsert = Entity::insert_many(tickets).on_conflict(overwrite);
    let headers = ContextHeaders::new().header("user", "import")?;
    with_context(headers, upsert.exec_without_returning(db)).await?;
    Ok(())
}
