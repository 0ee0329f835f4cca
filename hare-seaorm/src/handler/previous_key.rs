//! Finds the primary key that a row had before an update.
//!
//! Invariant: only the old row or `hare_previous_pk` decides whether the key has changed. `changed`
//! cannot, because an update can set a key to its own value. Tested in
//! `tests/subscriptions/handlers/previous_key.rs`.

use itertools::Itertools;
use serde_json::value::RawValue;

use super::decode::{EventOf, Image, PrimaryKeyOf, decode_key};
use crate::capture::event::envelope::PREVIOUS_PK;
use crate::capture::{CapturedEntity, Column, Operation};
use crate::error::Error;
use crate::inbox::change::{Members, ReceivedChange};
use crate::outbox::OutboxEvent;

/// The primary key of a row before a change.
pub(super) enum PreviousKey<E: CapturedEntity> {
    /// The change is an insert, a delete, or an update that has kept the key.
    Unchanged,
    Changed(PrimaryKeyOf<E>),
    /// The old key does not fit the model.
    Unknown,
}

impl<E: CapturedEntity> PreviousKey<E> {
    /// Compares the rows of a change whose primary key is `key`.
    ///
    /// This runs for every event, so it decodes the old key only if its JSON differs.
    pub(super) fn new(
        change: &ReceivedChange<Members>,
        key: &PrimaryKeyOf<E>,
        before: Option<&Image<'_>>,
        after: Option<&Image<'_>>,
    ) -> Self {
        if change.operation != Operation::Update {
            return Self::Unchanged;
        }
        let has_key = |row: &&Image<'_>| {
            E::captured()
                .key()
                .all(|it| row.fields.contains_key(it.field))
        };
        let Some(before) = before.filter(has_key) else {
            let Ok(Some(old)) = change.extension::<Box<RawValue>>(PREVIOUS_PK) else {
                return Self::Unchanged;
            };
            // An upcast that converts the key does not get the envelope's keys.
            let new = change.pk().ok().and_then(decode_pk::<E>);
            return match (decode_pk::<E>(old), new) {
                (Some(old), Some(new)) if new == *key => Self::Changed(old),
                _ => Self::Unknown,
            };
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
                    "it does not fit the model; convert it in `upcast`, which needs \
                     `payload = \"before_and_after\"`, or parse the payload yourself",
                ))
            }
        }
    }
}

/// Decodes a key in the form of the envelope's `pk`.
fn decode_pk<E: CapturedEntity>(json: Box<RawValue>) -> Option<PrimaryKeyOf<E>> {
    let members = match E::captured().key().exactly_one().ok() {
        Some(column) => Members::from([(column.field.to_owned(), json)]),
        None => serde_json::from_str(json.get()).ok()?,
    };
    decode_key::<E>(&members).ok()
}
