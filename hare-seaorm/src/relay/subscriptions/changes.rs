//! The options for decoding events.

use std::sync::Arc;

use sea_orm::{ColumnTrait, Value};

use super::subscription::{CHANGE_TYPES, Subscription};
use crate::handler::delivery::Filter;
use crate::outbox::OutboxEvent;

impl<M: OutboxEvent> Subscription<M> {
    /// Counts the changes with one of these labels, such as `crm.Contact`, as delivered. List the
    /// labels of another service that writes to the same topics, or whose changes you enqueue while
    /// the handler's entity uses `topic_with`. The handler always gets its own entity's changes.
    ///
    /// Any other change fails if no entity of this process declares its label, because another
    /// version of the application may have written it under an earlier or later name of the entity.
    /// The event is retried, so that a process that can read it gets it.
    #[doc(alias = "lenient", alias = "skip_unknown_labels")]
    pub fn skip_labels(self, labels: impl IntoIterator<Item: Into<String>>) -> Self {
        self.with_changes("skip_labels", |changes| {
            (changes.skipped_labels).extend(labels.into_iter().map(Into::into));
        })
    }

    /// Lets a handler of changes decode an event that lacks a required field, as in
    /// `default_value(order::Column::Currency, "EUR")`.
    ///
    /// Pass the value that your migration gave the existing rows. The library never assumes the
    /// column's default, which may differ. The relay does not start if the value has another type
    /// than the field.
    ///
    /// If the row has another value, the handler
    /// [gets that](crate::EntityChange::missing_fields) instead. The relay therefore needs `SELECT`
    /// on the entity's table.
    pub fn default_value(self, column: impl ColumnTrait, value: impl Into<Value>) -> Self {
        match self.handler.clone() {
            Some(mut handler) if matches!(handler.filter, Filter::Changes(_)) => {
                handler.set_default_value(column.as_str(), value.into());
                self.set_handler(handler)
            }
            _ => self.misplaced("default_value", CHANGE_TYPES),
        }
    }

    /// Rewrites the JSON of each row, or the payload of a [`ReceivedEvent`](crate::ReceivedEvent),
    /// before it is decoded for the handler.
    ///
    /// ```
    /// # use hare_seaorm::Subscription;
    /// # fn example(orders: Subscription) -> Subscription {
    /// orders.upcast(|row| {
    ///     if row["status"] == "void" {
    ///         row["status"] = "cancelled".into();
    ///     }
    /// })
    /// # }
    /// ```
    ///
    /// The function gets the `before` and `after` objects of every event, including replayed ones,
    /// so it must leave a current row as it is. The stored event does not change. A field that the
    /// event lacks stays missing if it is `null` afterwards, because `&mut row["name"]` alone
    /// inserts a `null`.
    ///
    /// Fields with `#[hare(renamed_from(...))]` already have their current names. SeaORM's
    /// `renamed_from` applies afterwards, if the row still has the old name and lacks the new one.
    ///
    /// If the function itself moves a value to another field, the change's `changed` keeps the old
    /// name.
    ///
    /// Several functions run in the order in which they were added, and before any
    /// [`default_value`](Self::default_value) or condition applies. They can run several times for
    /// one event.
    #[doc(alias = "schema evolution", alias = "migrate", alias = "transform")]
    pub fn upcast(self, rewrite: impl Fn(&mut serde_json::Value) + Send + Sync + 'static) -> Self {
        match self.handler.clone() {
            Some(mut handler) if !matches!(handler.filter, Filter::All | Filter::Received) => {
                handler.add_upcast(Arc::new(rewrite));
                self.set_handler(handler)
            }
            _ => self.misplaced(
                "upcast",
                "`EntityChange`, `PartialChange` or `ReceivedEvent`",
            ),
        }
    }
}
