//! A change for the declaration's own code: typed, and owned, so that it may cross an await.

use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::FromValueTuple;
use sea_orm::{EntityTrait, PrimaryKeyTrait};

use super::declaration::{CapturedEntity, Operation, Payload};
use super::envelope::{Change, Snapshot, value_tuple};
use super::key::Key;
use super::row::{Row, TypedRow};
use crate::error::Error;
use crate::json::JsonText;

/// What a captured write did to one row, as the functions of a declaration see it: `topic_with`, `ordering_key_with`, `extend`,
/// `extend_many`, a [`ChangeSink`](super::ChangeSink), a [`CaptureProfile`](super::CaptureProfile)'s.
///
/// The rows are models, with every column, also those that events do not hold: `fields`, `exclude` and `sensitive` choose what
/// [`envelope`](Self::envelope) tells, not what is here. So take care what you pass on.
pub struct CapturedChange<E: EntityTrait> {
    operation: Operation,
    key: Key,
    changed: Option<Vec<&'static str>>,
    before: Option<TypedRow<E>>,
    after: Option<TypedRow<E>>,
    is_snapshot: bool,
    occurred_at: DateTimeUtc,
}

impl<E: CapturedEntity> CapturedChange<E> {
    /// Clones what the payload mode holds.
    pub(super) fn of(change: &Change<'_>, occurred_at: DateTimeUtc) -> Self {
        let holds_rows = change.entity.payload != Payload::Keys;
        let row = |row: Option<&Row>| row.filter(|_| holds_rows).map(TypedRow::of);
        Self {
            operation: change.operation,
            key: change.key.clone(),
            changed: change.changed.clone(),
            before: row(change.before),
            after: row(change.after),
            is_snapshot: change.snapshot.is_some(),
            occurred_at,
        }
    }

    fn untyped<'r>(&self, before: Option<&'r Row>, after: Option<&'r Row>) -> Change<'r> {
        Change {
            entity: E::captured(),
            operation: self.operation,
            key: self.key.clone(),
            changed: self.changed.clone(),
            before,
            after,
            snapshot: self.is_snapshot.then_some(&Snapshot { topic: None }),
        }
    }

    /// What was done to the row. An insert, if it [was there already](Self::is_snapshot).
    pub fn operation(&self) -> Operation {
        self.operation
    }

    /// Whether nothing was done: a [`backfill`](super::backfill) tells the row as it is.
    pub fn is_snapshot(&self) -> bool {
        self.is_snapshot
    }

    /// Whose row it is: `library.Loan`.
    pub fn label(&self) -> String {
        E::captured().label.clone()
    }

    /// The row's primary key, as it is stored.
    pub fn pk(&self) -> <E::PrimaryKey as PrimaryKeyTrait>::ValueType {
        // As SeaORM itself makes it, of the same values.
        FromValueTuple::from_value_tuple(value_tuple(self.key.to_vec()))
    }

    /// The columns that the caller set, by their fields' names, sensitive ones included. `None` for an insert or a delete.
    pub fn changed(&self) -> Option<&[&'static str]> {
        self.changed.as_deref()
    }

    /// The row before: of an update with `payload = "before_and_after"`, of a delete unless the payload is `"keys"`.
    pub fn before(&self) -> Option<&E::Model> {
        self.before.as_ref().map(|row| &row.model)
    }

    /// The row after: of an insert or an update, unless the payload is `"keys"`.
    pub fn after(&self) -> Option<&E::Model> {
        self.after.as_ref().map(|row| &row.model)
    }

    /// The row as the change left it; of a deleted one, as it was. `None` if the payload is `"keys"`.
    pub fn row(&self) -> Option<&E::Model> {
        self.after().or(self.before())
    }

    /// When it was written, by this process's clock; the same for all changes of a statement.
    pub fn occurred_at(&self) -> DateTimeUtc {
        self.occurred_at
    }

    /// The envelope that an event of this change holds, without what `extend` adds.
    ///
    /// # Errors
    /// [`Error::Validation`] if a value has no JSON form, naming its column.
    pub fn envelope(&self) -> Result<JsonText, Error> {
        let [before, after] = [&self.before, &self.after].map(|row| row.as_ref().map(TypedRow::untyped));
        let change = self.untyped(before.as_ref(), after.as_ref());
        let text = change.envelope(self.occurred_at)?;
        Ok(JsonText::from_trusted(text))
    }

    /// The topic that the declaration's template gives, shortened if it does not fit.
    ///
    /// # Errors
    /// [`Error::Validation`] if the topic cannot be told.
    pub fn templated_topic(&self) -> Result<String, Error> {
        Ok(self.untyped(None, None).templated_topic())
    }

    /// The ordering key that the declaration's template gives, shortened if it does not fit; `None` if it is unordered.
    ///
    /// # Errors
    /// [`Error::Validation`] if the primary key has no text.
    pub fn templated_ordering_key(&self) -> Result<Option<String>, Error> {
        self.untyped(None, None).templated_ordering_key()
    }
}

/// Without the row: values stay out of logs.
impl<E: EntityTrait> std::fmt::Debug for CapturedChange<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CapturedChange")
            .field("operation", &self.operation)
            .field("changed", &self.changed)
            .field("occurred_at", &self.occurred_at)
            .finish_non_exhaustive()
    }
}
