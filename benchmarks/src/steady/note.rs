//! The captured entity that `steady` and `ageing` write. `benchmarks/peers` uses this file too.

use hare_seaorm::delivery::{DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::{ChangeCapture, outbox};
use sea_orm::Set;
use sea_orm::entity::prelude::*;

use crate::backlog;
use crate::load::{BoxError, Consumer};
use crate::retained::Retained;

pub const CREATE_TABLE: &str = "CREATE TABLE note (id integer PRIMARY KEY, body text NOT NULL)";

#[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
#[sea_orm(table_name = "note")]
#[hare(capture(app = "library", name = "Note"))]
pub struct Model {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub body: String,
}

#[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
pub enum Relation {}

/// Returns the 100 bytes that each row holds.
pub fn body() -> String {
    "x".repeat(100)
}

/// Commits a row and its event.
pub async fn insert(db: DatabaseConnection, id: i32) -> Result<(), BoxError> {
    let note = ActiveModel {
        id: Set(id),
        body: Set(body()),
    };
    note.insert(&db).await?;
    Ok(())
}

/// Empties the table, and fills the empty outbox with delivered events of other notes.
pub async fn retain(
    db: &DatabaseConnection,
    retained: Retained<'_>,
    has_subscriptions: bool,
) -> Result<(), BoxError> {
    insert(db.clone(), i32::MAX).await?;
    backlog::truncate(db, "note").await?;
    Ok(retained.fill(db, has_subscriptions).await?)
}

#[async_trait::async_trait]
impl OutboxDelivery for Consumer {
    async fn deliver(&self, event: &outbox::Model) -> Result<Receipt, DeliveryError> {
        // The ordering key ends with the primary key: `library.Note:7`.
        let (_, id) = event
            .ordering_key
            .as_ref()
            .unwrap()
            .rsplit_once(':')
            .unwrap();
        self.accept(id.parse().unwrap());
        Ok(Receipt::default())
    }
}
