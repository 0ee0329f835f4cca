//! The delivery status of an event.

use std::fmt;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::{Condition, Expr, ExprTrait};

use super::model::{OutboxEntity, OutboxEvent};

/// The delivery status of an event.
///
/// | Status | Meaning | Name in other outbox libraries |
/// |---|---|---|
/// | `Pending` | Not delivered yet, including events in flight or waiting for a retry | pending |
/// | `Published` | Delivered, and recorded as such | sent, published |
/// | `DeadLettered` | Failed its last attempt | failed |
///
/// ```
/// use hare_seaorm::outbox::{Entity, Model, Status};
/// use sea_orm::{DatabaseConnection, DbErr, EntityTrait, QueryFilter};
///
/// async fn failed(db: &DatabaseConnection) -> Result<Vec<Model>, DbErr> {
///     Entity::find().filter(Status::DeadLettered.condition::<Entity>()).all(db).await
/// }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The event is still to be delivered.
    Pending,
    /// The event has been delivered.
    Published,
    /// The event has failed its last attempt. It stays a dead letter until it is retried or
    /// deleted.
    DeadLettered,
}

impl Status {
    /// Returns the status that the event had when it was read.
    pub fn of<M: OutboxEvent>(event: &M) -> Self {
        Self::from_times(event.published_at(), event.dead_lettered_at())
    }

    /// Returns the status of a row with this `published_at` and `dead_lettered_at`.
    pub(crate) fn from_times(published: Option<DateTimeUtc>, dead: Option<DateTimeUtc>) -> Self {
        match (published, dead) {
            (Some(_), _) => Self::Published,
            (None, Some(_)) => Self::DeadLettered,
            (None, None) => Self::Pending,
        }
    }

    /// Returns a query condition that selects the rows of outbox `E` with this status.
    ///
    /// The condition is written so that the database can use the table's indexes.
    pub fn condition<E: OutboxEntity>(self) -> Condition {
        let column = |name| Expr::col((E::default().table_name(), name));
        let published_at = column("published_at");
        let dead_lettered_at = column("dead_lettered_at");
        match self {
            Self::Pending => Condition::all()
                .add(published_at.is_null())
                .add(dead_lettered_at.is_null()),
            Self::Published => Condition::all().add(published_at.is_not_null()),
            Self::DeadLettered => Condition::all()
                .add(published_at.is_null())
                .add(dead_lettered_at.is_not_null()),
        }
    }
}

/// Formats the status as `pending`, `published` or `dead_lettered`.
impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Pending => "pending",
            Self::Published => "published",
            Self::DeadLettered => "dead_lettered",
        })
    }
}
