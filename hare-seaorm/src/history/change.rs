//! A change as a history tells it.

use std::any::type_name;
use std::fmt;

use sea_orm::prelude::DateTimeUtc;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use uuid::Uuid;

use super::image::{Image, differences, image_in, json};
use crate::capture::Operation;
use crate::capture::registry::TableName;
use crate::error::Error;
use crate::inbox::ReceivedChange;
use crate::json::JsonText;
use crate::outbox::OutboxEvent;
use crate::store::history::Kept;

/// What was done to a row once: who did it, when, from what to what.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Change {
    /// Whose row it is: `library.Loan`.
    pub model: String,
    /// The row's primary key; one of several columns is an object of them.
    pub pk: JsonText,
    /// What was done to the row. An insert, if it [was there already](Self::is_snapshot).
    pub operation: Operation,
    /// Whether nothing was done: a [`backfill`](crate::capture::backfill) told the row as it was.
    pub is_snapshot: bool,
    /// The columns that the caller set, by their fields' names, sensitive ones included. `None` for an insert or a delete.
    pub changed: Option<Vec<String>>,
    /// The row before, an object of its columns: of an update with `payload = "before_and_after"`, of a delete unless the payload is `"keys"`.
    pub before: Option<JsonText>,
    /// The row after: of an insert or an update, unless the payload is `"keys"`.
    pub after: Option<JsonText>,
    /// What surrounded the write, an object: see [`with_context`](crate::capture::with_context).
    pub headers: JsonText,
    /// When it was written, by the writer's clock.
    pub occurred_at: DateTimeUtc,
    /// The event that tells of it.
    pub event_id: Uuid,
    pub(super) place: EventLocation,
}

/// Where the event of a change is.
#[derive(Clone)]
pub(super) struct EventLocation {
    pub(super) outbox: TableName,
    pub(super) sequence: i64,
    pub(super) ordering_key: Option<String>,
    /// By the database's clock.
    pub(super) created_at: DateTimeUtc,
}

/// A column that has another value than before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Difference {
    /// By its field's name.
    pub column: String,
    /// `None` if there was no row, or its events do not tell the value.
    pub before: Option<JsonText>,
    /// `None` if there is no row any more, or its events do not tell the value.
    pub after: Option<JsonText>,
}

impl Change {
    /// The change that an event tells of; `None` if it is an event of your own. So any question about events is one about changes, too:
    ///
    /// ```
    /// use hare_seaorm::history::{self, Change};
    /// use sea_orm::{ColumnTrait, DatabaseConnection, DbErr, EntityTrait, QueryFilter, QueryOrder, QuerySelect};
    ///
    /// /// What was done to loans lately.
    /// async fn latest(db: &DatabaseConnection) -> Result<Vec<Change>, DbErr> {
    ///     let events = history::Entity::find()
    ///         .filter(history::Column::Topic.is_in(["library.loan.inserted", "library.loan.updated", "library.loan.deleted"]))
    ///         .order_by_desc(history::Column::Sequence)
    ///         .limit(50)
    ///         .all(db)
    ///         .await?;
    ///     Ok(events.iter().filter_map(Change::from_event).collect())
    /// }
    /// ```
    pub fn from_event<M: OutboxEvent>(event: &M) -> Option<Self> {
        let kept = Kept {
            sequence: event.sequence(),
            id: event.id(),
            ordering_key: event.ordering_key().map(str::to_owned),
            created_at: event.created_at(),
            payload: event.payload().clone(),
            headers: event.headers().clone(),
        };
        Self::of(&TableName::of::<M::Entity>(), kept)
    }

    /// The same, of an event in this outbox.
    pub(super) fn of(outbox: &TableName, event: Kept) -> Option<Self> {
        let told: ReceivedChange<Box<RawValue>> = event.payload.parse().ok()?;
        Some(Self {
            pk: json(&told.pk::<Box<RawValue>>().ok()?),
            before: told.before.as_deref().map(json),
            after: told.after.as_deref().map(json),
            model: told.model,
            operation: told.operation,
            is_snapshot: told.is_snapshot,
            changed: told.changed,
            headers: event.headers,
            occurred_at: told.occurred_at,
            event_id: event.id,
            place: EventLocation {
                outbox: outbox.clone(),
                sequence: event.sequence,
                ordering_key: event.ordering_key,
                created_at: event.created_at,
            },
        })
    }

    /// A header, such as who did it; `None` if there is none of this name.
    ///
    /// # Errors
    /// [`Error::Validation`] if it is of another type.
    pub fn header<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Error> {
        let headers = image_in(Some(&self.headers));
        let Some(value) = headers.get(name) else {
            return Ok(None);
        };
        // serde's own error may quote the value.
        serde_json::from_str(value.get()).map(Some).map_err(|_| {
            let reason = format!("it is no `{}`; read it as `serde_json::Value`", type_name::<T>());
            Error::validation(format!("the header `{name}`"), reason)
        })
    }

    /// The columns that have another value than before, by name. A column that events do not hold is among them, without values, if the caller
    /// set it.
    pub fn differences(&self) -> Vec<Difference> {
        let (before, after) = (image_in(self.before.as_ref()), image_in(self.after.as_ref()));
        let mut all = differences(&before, &after);
        let Some(changed) = &self.changed else {
            return all;
        };
        // Only the row after it is told: what the caller did not set has stayed.
        if self.before.is_none() {
            all.retain(|difference| changed.contains(&difference.column));
        }
        let is_held = |name: &String| before.contains_key(name) || after.contains_key(name);
        let others = changed.iter().filter(|name| !is_held(name));
        all.extend(others.map(|name| Difference {
            column: name.clone(),
            before: None,
            after: None,
        }));
        all.sort_by(|one, other| one.column.cmp(&other.column));
        all
    }

    /// The row before and after, as far as there was one.
    ///
    /// # Errors
    /// What is not told: `before` or `after`.
    pub(super) fn images(&self) -> Result<[Option<Image>; 2], &'static str> {
        let told = |text: &Option<JsonText>, is_there: bool, name| match (text, is_there) {
            (_, false) => Ok(None),
            (Some(text), true) => Ok(Some(image_in(Some(text)))),
            (None, true) => Err(name),
        };
        Ok([
            told(&self.before, self.operation != Operation::Insert, "before")?,
            told(&self.after, self.operation != Operation::Delete, "after")?,
        ])
    }
}

/// Without its key, which may hold values.
impl fmt::Debug for EventLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.outbox, self.sequence)
    }
}
