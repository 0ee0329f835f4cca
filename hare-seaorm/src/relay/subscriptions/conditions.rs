//! The conditions of a subscription to changes.

use sea_orm::{ColumnTrait, Value};

use super::subscription::Subscription;
use crate::capture::Operation;
use crate::outbox::OutboxEvent;

/// Conditions select the changes that reach a handler of [`EntityChange`](crate::EntityChange) or
/// [`PartialChange`](crate::PartialChange).
///
/// A change must match one of the `on_*` conditions, if there are any, and one of the
/// `when_becomes` conditions, if there are any. `when_changed` counts as an `on_update` that is
/// limited to its columns. Any other change counts as delivered, and uses neither the rate limit
/// nor the inbox. Replays apply the conditions too.
///
/// The changes of an undo match like any others. [`is_undo`](crate::EntityChange::is_undo)
/// identifies them.
///
/// A snapshot matches no condition. The relay does not start if a subscription with a condition has
/// [`Start::Backfill`](crate::Start::Backfill), or if the entity's events cannot answer it.
impl<M: OutboxEvent> Subscription<M> {
    /// Calls the handler for inserts. The snapshots of a backfill do not count as inserts.
    #[doc(alias = "filter", alias = "condition", alias = "created")]
    pub fn on_insert(self) -> Self {
        self.with_changes("on_insert", |changes| changes.on(Operation::Insert))
    }

    /// Calls the handler for updates, even for those that change no value, unless
    /// [`when_changed`](Self::when_changed) limits them.
    pub fn on_update(self) -> Self {
        self.with_changes("on_update", |changes| changes.on(Operation::Update))
    }

    /// Calls the handler for deletes.
    pub fn on_delete(self) -> Self {
        self.with_changes("on_delete", |changes| changes.on(Operation::Delete))
    }

    /// Calls the handler when `column` gets `value`, as in
    /// `when_becomes(order::Column::Status, Status::Paid)`.
    ///
    /// An update matches if the row had another value before it, and so does an insert with the
    /// value. Add [`on_update`](Self::on_update) to leave out inserts. The value must have the type
    /// of the field.
    ///
    /// Text is compared byte for byte, except for trailing spaces if the field has
    /// `#[sea_orm(column_type = "Char(Some(8))")]`. A value that the column has padded or rounded
    /// in another way is a failed attempt, because it may or may not be the one that you mean.
    ///
    /// Updates need `payload = "before_and_after"`. An older event that lacks a compared value is a
    /// failed attempt. A [`default_value`](Self::default_value) or an [`upcast`](Self::upcast) can
    /// supply a missing field. Otherwise a replay stops at that event.
    ///
    /// Decimals are compared without their scale, timestamps without their offset, and JSON without
    /// the order of keys or the notation of numbers. For a field with `select_as`, pass the value
    /// as the cast returns it.
    ///
    /// The relay does not start in these cases:
    ///
    /// - The condition can get updates, and the entity lacks `payload = "before_and_after"`.
    /// - The column is omitted from events, uses `json_with` or belongs to another entity.
    /// - The value has another type than the field.
    /// - An update of the column can write no event, because of `operations`, `ignore` or
    ///   `skip_unchanged`.
    /// - The subscription also has [`on_delete`](Self::on_delete).
    #[doc(alias = "transition", alias = "changed to")]
    pub fn when_becomes(self, column: impl ColumnTrait, value: impl Into<Value>) -> Self {
        self.with_changes("when_becomes", |changes| {
            changes.when_becomes(column, value.into())
        })
    }

    /// Calls the handler for updates that change the value of one of `columns`, as in
    /// `when_changed([product::Column::Title, product::Column::Price])`.
    ///
    /// Setting a column to the value that it has is not a change. Add
    /// [`on_insert`](Self::on_insert) or [`on_delete`](Self::on_delete) to get those operations
    /// too. A second call adds its columns. With [`when_becomes`](Self::when_becomes), an update
    /// must match both conditions.
    ///
    /// The rows before and after the update are compared as in `when_becomes`, so the entity needs
    /// `payload = "before_and_after"`. An older event that lacks a compared value is a failed
    /// attempt, unless another of the columns has changed.
    ///
    /// The relay does not start if `columns` is empty, or if `when_becomes` would reject the entity
    /// or one of the columns.
    #[doc(alias = "update of", alias = "dirty", alias = "watch")]
    pub fn when_changed(self, columns: impl IntoIterator<Item = impl ColumnTrait>) -> Self {
        self.with_changes("when_changed", |changes| changes.when_changed(columns))
    }
}
