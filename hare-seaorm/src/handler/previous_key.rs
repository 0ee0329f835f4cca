//! Finds the primary key that a row had before an update.
//!
//! Invariant: only the row before the update decides whether the key has changed. `changed` cannot:
//! an update can set a key to its own value, and a trigger or a generated column can change a key
//! that the update did not set. Tested in `tests/subscriptions/handlers/previous_key.rs`.

use super::decode::{EventOf, Image, PrimaryKeyOf, decode_key};
use crate::capture::{CapturedEntity, Column, Operation};
use crate::error::Error;
use crate::outbox::OutboxEvent;

/// The primary key of a row before a change.
pub(super) enum PreviousKey<E: CapturedEntity> {
    /// The change is an insert, a delete, or an update that has kept the key.
    Unchanged,
    Changed(PrimaryKeyOf<E>),
    /// The event of an update lacks the old key.
    Unknown,
}

impl<E: CapturedEntity> PreviousKey<E> {
    /// Compares the rows of a change whose primary key is `key`.
    ///
    /// This runs for every event, so it decodes the old key only if its JSON differs.
    pub(super) fn new(
        operation: Operation,
        key: &PrimaryKeyOf<E>,
        before: Option<&Image<'_>>,
        after: Option<&Image<'_>>,
    ) -> Self {
        if operation != Operation::Update {
            return Self::Unchanged;
        }
        let Some(before) = before else {
            return Self::Unknown;
        };
        let has_same_json = |column: &Column| {
            let old = before.fields.get(column.field);
            let new = after.and_then(|row| row.fields.get(column.field));
            old.zip(new)
                .is_some_and(|(old, new)| old.get() == new.get())
        };
        if E::captured().key().all(has_same_json) {
            return Self::Unchanged;
        }
        match decode_key::<E>(&before.fields) {
            Ok(old) if old == *key => Self::Unchanged,
            Ok(old) => Self::Changed(old),
            Err(_) => Self::Unknown,
        }
    }

    /// Returns the old key if it has changed. `event` is the event of the change.
    pub(super) fn get(&self, event: &EventOf<E>) -> Result<Option<&PrimaryKeyOf<E>>, Error> {
        match self {
            Self::Unchanged => Ok(None),
            Self::Changed(old) => Ok(Some(old)),
            Self::Unknown => {
                let (id, label) = (event.id(), &E::captured().label);
                Err(Error::cannot(
                    format!("read the previous key of `{label}` in event {id}"),
                    "the event lacks the old key; give the entity \
                     `payload = \"before_and_after\"`, and omit no key field with `exclude` or \
                     `fields`",
                ))
            }
        }
    }
}
