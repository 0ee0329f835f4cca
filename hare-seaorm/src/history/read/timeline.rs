//! Reconstructs a row's state at a given time, or reports why its history cannot show it.
//!
//! The *horizon* is the time up to which the library may have deleted the entity's events.
//!
//! Invariant: a state is returned only if the library has deleted no event that could contradict
//! it, and the neighbouring events agree with it. Tested in `tests/history/gaps.rs` and
//! `tests/history/random/`.

use std::marker::PhantomData;

use derive_where::derive_where;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ActiveModelTrait, EntityTrait, IdenStatic, Iterable};

use crate::capture::{AnyEntity, CapturedEntity, Operation, value_from_json};
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::difference::{Difference, differences};
use crate::history::change::recorded::RecordedRow;
use crate::store::history::horizon::Horizon;

const LEFT_OUT: &str = "the history is incomplete, because `operations(...)` leaves out";

/// The recorded changes of one row, returned by [`of`](crate::history::of) and
/// [`of_id`](crate::history::of_id).
#[doc(alias = "audit log", alias = "audit trail", alias = "versions")]
#[derive_where(Clone, Debug)]
pub struct History<E: EntityTrait> {
    /// The row's changes, oldest first, including those made under an earlier primary key.
    ///
    /// Changes before [`known_since`](Self::known_since) may be missing.
    pub changes: Vec<Change>,
    /// The row as it was read from its table.
    #[derive_where(skip(Debug))]
    pub(super) current: RowState,
    #[derive_where(skip(Debug))]
    pub(super) loaded_at: DateTimeUtc,
    #[derive_where(skip(Debug))]
    pub(super) horizon: Horizon,
    #[derive_where(skip(Debug))]
    pub(super) entity: PhantomData<fn() -> E>,
}

impl<E: CapturedEntity> History<E> {
    /// Returns the time from which the history is complete, or `None` if it covers the row's whole
    /// life. [`at`](Self::at) fails for earlier times.
    ///
    /// A history starts late if a cleanup has deleted events of its entity, or if the row is older
    /// than its first event. If nothing is known about the row's past, this is the time at which
    /// the history was loaded.
    #[doc(alias = "horizon", alias = "is_complete", alias = "oldest")]
    pub fn known_since(&self) -> Option<DateTimeUtc> {
        let first = self.changes.first();
        let never_existed = first.is_none() && matches!(self.current, RowState::Absent);
        match self.horizon {
            Some(horizon) => Some(self.complete_from(horizon).min(self.loaded_at)),
            None if never_existed || first.is_some_and(Change::creates_row) => None,
            None => Some(first.map_or(self.loaded_at, |first| first.occurred_at)),
        }
    }

    /// Returns the row as it was at `time`, or `None` if it did not exist then.
    ///
    /// Columns that the events omit, and columns with `json_with`, are `NotSet`. So are the columns
    /// in `ignore(...)`, and those in `skip_unchanged(ignore(...))` unless the history is kept in
    /// `hare_history`.
    ///
    /// Call `try_into_model()` on the result to get a model, `update(&db)` to restore the row's
    /// values, or `insert(&db)` to restore a deleted row. Before you write it:
    ///
    /// - Set generated columns to `NotSet`, because the database rejects values for them.
    /// - Set the ignored columns, if you need a model or the insert requires them.
    /// - Set the current primary key if the key has changed. The result has the key that the row
    ///   had at `time`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] in these cases:
    ///
    /// - `time` is before [`known_since`](Self::known_since).
    /// - `time` is in a gap: the row differs between two consecutive events, or between its last
    ///   event and its table.
    /// - `time` is after the last event, and the row could not be read from its table.
    /// - The events do not contain the row's values, or the entity does not capture updates.
    /// - A field seems to have been renamed without `renamed_from`.
    ///
    /// Returns [`Error::Validation`] if a field's type has changed and cannot hold the recorded
    /// value.
    #[doc(alias = "as_of", alias = "point in time", alias = "time travel")]
    pub fn at(&self, time: DateTimeUtc) -> Result<Option<E::ActiveModel>, Error> {
        let Some(recorded) = self.values_at(time)? else {
            return Ok(None);
        };
        let entity = E::captured();
        let mut row = <E::ActiveModel as ActiveModelTrait>::default();
        for column in entity.model_columns().filter(|it| it.json_with.is_none()) {
            let typed = E::Column::iter().find(|typed| typed.as_str() == column.name);
            let Some((json, typed)) = recorded.json(column).zip(typed) else {
                continue;
            };
            let value = value_from_json(column, json.get(), recorded.may_be_sql_null(column));
            if value.is_none_or(|value| row.try_set(typed, value).is_err()) {
                let (field, label) = (column.field, &entity.label);
                return Err(Error::validation(
                    format!("the column `{field}` of `{label}` in its history"),
                    "the field's type has changed and cannot hold the recorded value; read the \
                     value from `Change::after` instead",
                ));
            }
        }
        Ok(Some(row))
    }

    /// Returns the columns whose values differ between `from` and `to`, sorted by name.
    ///
    /// A column is omitted if its value at either time was [erased](crate::history::erase_column).
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if the events do not show the row's state at one of the two
    /// times. See [`at`](Self::at).
    pub fn differences(
        &self,
        from: DateTimeUtc,
        to: DateTimeUtc,
    ) -> Result<Vec<Difference>, Error> {
        let from = self.values_at(from)?.unwrap_or_default();
        let to = self.values_at(to)?.unwrap_or_default();
        let mut all = differences(&from.image, &to.image);
        all.retain(|Difference { column, .. }| {
            !from.erased.contains(column) && !to.erased.contains(column)
        });
        Ok(all)
    }

    /// Returns the row's values at `time`, or `None` if it did not exist then. Fails if the
    /// history cannot show them.
    fn values_at(&self, time: DateTimeUtc) -> Result<Option<RecordedRow>, Error> {
        let entity = E::captured();
        let action = || format!("reconstruct a row of `{}` at {time}", entity.label);
        let cannot_reconstruct = |reason: String| Error::cannot(action(), reason);
        let mut recorded = match self.state_at(time).map_err(cannot_reconstruct)? {
            RowState::Absent => return Ok(None),
            RowState::Present(recorded) => recorded,
            RowState::WithoutValues => {
                let reason = "its events do not contain the row; they were erased, or were not \
                              written with `payload = \"before_and_after\"`";
                return Err(cannot_reconstruct(reason.to_owned()));
            }
            RowState::Unknown | RowState::Unreadable => {
                let reason = "the history may be incomplete, and the row could not be read from \
                              its table; check that the role can read it and the entity decode \
                              it, or pass the time of an event";
                return Err(cannot_reconstruct(reason.to_owned()));
            }
        };
        // Fail if the event has a field that the entity does not know, and also lacks one of the
        // entity's fields. That suggests a field that was renamed without `renamed_from`.
        let missing = entity.image_columns().find(|it| recorded.never_had(it));
        if let Some((unknown, missing)) = recorded.unknown_field(entity).zip(missing) {
            return Err(cannot_reconstruct(format!(
                "its event has the unknown field `{unknown}` and lacks `{}`; if the field was \
                 renamed, add `#[hare(renamed_from(\"{unknown}\"))]` to it, and otherwise list it \
                 in `removed_fields`",
                missing.field
            )));
        }
        // A column that can change without an event may have had any value at `time`.
        for column in entity.image_columns() {
            if entity.may_change_unrecorded(column) {
                recorded.image.remove(column.field);
            }
        }
        Ok(Some(recorded))
    }

    /// Returns the row's state at `time`, or the reason why the history is incomplete there.
    ///
    /// Two sources are compared. One is the row after the last change up to `time`. The other is
    /// the row before the next change, or the row in its table if there is no next change. If the
    /// sources disagree, a write between them is missing from the history.
    fn state_at(&self, time: DateTimeUtc) -> Result<RowState, String> {
        let entity = E::captured();
        let (earlier, later) = split_at(&self.changes, time);
        // Skip the completeness check if `time` is at or after the moment of loading. The row was
        // read from its table then, so its state is known even if events are missing.
        let is_present_time = later.is_empty() && time >= self.loaded_at;
        if !is_present_time {
            self.check_complete_at(time)?;
        }
        let state_before_next = self.state_before(later);
        let Some(last) = earlier.last().filter(|last| self.is_after_horizon(last)) else {
            // Either `earlier` is empty, or a cleanup may have deleted events that followed its
            // last change. Rely on `state_before_next` alone. For a past time, that requires
            // captured inserts: without them, the row may not have existed yet at `time`.
            if !is_present_time && !entity.operations.contains(Operation::Insert) {
                return Err(format!("{LEFT_OUT} inserts"));
            }
            return Ok(state_before_next);
        };
        let state_after_last = RowState::after(last);
        if time == last.occurred_at || !state_after_last.contradicts(&state_before_next, entity) {
            return Ok(state_after_last);
        }
        if is_present_time || matches!(state_before_next, RowState::Unreadable) {
            return Ok(state_before_next);
        }
        let happened = match state_before_next {
            RowState::Absent => "moved to another key or deleted",
            _ => "written",
        };
        Err(format!(
            "the history is incomplete: after event {}, the row was {happened} at an unknown \
             time; pass that event's time to get the last known state",
            last.event_id
        ))
    }

    /// Returns true if the change is known to be later than the horizon, so that the library cannot
    /// have deleted any event that follows it.
    fn is_after_horizon(&self, change: &Change) -> bool {
        self.horizon.is_none_or(|time| change.occurred_at > time)
    }

    /// Fails with the reason if the entity does not capture updates, or if `time` is before
    /// [`known_since`](Self::known_since).
    fn check_complete_at(&self, time: DateTimeUtc) -> Result<(), String> {
        if !E::captured().operations.contains(Operation::Update) {
            return Err(format!("{LEFT_OUT} updates"));
        }
        let Some(since) = self.known_since().filter(|since| time < *since) else {
            return Ok(());
        };
        let cause = match self.horizon {
            Some(_) => "earlier events were deleted; `capture(history)` keeps them after delivery",
            None => {
                "the row has no earlier events; they were deleted, or the row predates its \
                 capture, or the entity was renamed without `renamed_from`"
            }
        };
        Err(format!("the history is incomplete before {since}: {cause}"))
    }

    /// Returns the time from which the history is complete, given that events up to `horizon` may
    /// have been deleted.
    ///
    /// The result is normally `horizon`. The exception is a row that may have existed at the
    /// horizon, but is absent when it is next observed. Its primary key may have been changed,
    /// which leaves no event under the old key, so it is unknown when the row disappeared. The
    /// result is then the time at which the row is known to be absent: that of the next change, or
    /// `loaded_at` if there is none.
    fn complete_from(&self, horizon: DateTimeUtc) -> DateTimeUtc {
        let (earlier, later) = split_at(&self.changes, horizon);
        let may_have_existed = earlier
            .last()
            .map_or(later.is_empty(), |last| last.operation != Operation::Delete);
        if may_have_existed && matches!(self.state_before(later), RowState::Absent) {
            return later.first().map_or(self.loaded_at, |it| it.occurred_at);
        }
        horizon
    }

    /// Returns the row's state before the first of the `later` changes, or its current state if
    /// there are none.
    fn state_before(&self, later: &[Change]) -> RowState {
        later
            .first()
            .map_or_else(|| self.current.clone(), RowState::before)
    }
}

/// Returns the changes up to and including `time`, and those after it.
pub(super) fn split_at(changes: &[Change], time: DateTimeUtc) -> (&[Change], &[Change]) {
    changes.split_at(changes.partition_point(|change| change.occurred_at <= time))
}

/// What is known about a row at some time.
#[derive(Clone)]
pub(super) enum RowState {
    /// The row does not exist.
    Absent,
    /// The row exists and has these values.
    Present(RecordedRow),
    /// The row exists, but its values were not recorded.
    WithoutValues,
    /// Reading the row has failed, so it cannot confirm the last event.
    Unreadable,
    /// It is not known whether the row exists.
    Unknown,
}

impl RowState {
    /// Returns the row's state just before a change. A backfill's snapshot only records an existing
    /// row, so the state before it is the same as the state after it.
    pub(super) fn before(change: &Change) -> Self {
        match change.operation {
            _ if change.is_snapshot => Self::after(change),
            Operation::Insert => Self::Absent,
            _ => Self::existing(change.recorded_before()),
        }
    }

    /// Returns the row's state just after a change.
    pub(super) fn after(change: &Change) -> Self {
        match change.operation {
            Operation::Delete => Self::Absent,
            _ => Self::existing(change.recorded_after()),
        }
    }

    fn existing(row: Option<RecordedRow>) -> Self {
        row.map_or(Self::WithoutValues, Self::Present)
    }

    /// Returns true if the row must have been written between these two states, or is unreadable.
    pub(super) fn contradicts(&self, other: &Self, entity: &AnyEntity) -> bool {
        match (self, other) {
            (Self::Unknown, _) | (_, Self::Unknown) | (Self::Absent, Self::Absent) => false,
            (Self::Absent, _) | (_, Self::Absent | Self::Unreadable) => true,
            // Skip columns with a custom serialiser (`json_with`). If the serialiser encrypts, for
            // example, an unchanged value can have different JSON each time. Also skip columns that
            // `skip_unchanged` or `ignore` lets change without an event.
            (Self::Present(a), Self::Present(b)) => {
                let columns = entity.image_columns().filter(|it| it.json_with.is_none());
                !a.agrees_with(b, columns.filter(|it| !entity.may_change_unrecorded(it)))
            }
            _ => false,
        }
    }
}
