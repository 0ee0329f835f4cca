//! A subscriber: a customer's endpoint and its secret. The library stores the subscriber's topics
//! and pending events in a subscription.

use hare_seaorm::Connection;
use sea_orm::entity::prelude::*;

/// The start of the name of every subscriber's subscription. The subscriber's id follows it.
pub const PREFIX: &str = "subscriber-";

#[sea_orm::model]
#[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel)]
#[sea_orm(table_name = "subscriber")]
pub struct Model {
    #[sea_orm(primary_key)]
    pub id: i32,
    pub name: String,
    pub url: String,
    pub secret: String,
    /// Whether the subscriber is enabled. Cleared when one of its events becomes a dead letter. To
    /// resume, set it again and create the subscription again.
    pub is_on: bool,
}

impl ActiveModelBehavior for ActiveModel {}

impl Model {
    /// Returns the name of the subscriber's subscription.
    pub fn subscription(&self) -> String {
        format!("{PREFIX}{}", self.id)
    }
}

/// Returns the subscriber that owns a subscription.
pub async fn of_subscription(db: &Connection, subscription: &str) -> Result<Option<Model>, DbErr> {
    match subscription.strip_prefix(PREFIX).map(str::parse::<i32>) {
        Some(Ok(id)) => Entity::find_by_id(id).one(db).await,
        _ => Ok(None),
    }
}
