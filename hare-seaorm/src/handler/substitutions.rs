//! Warns if a handler gets a substitute for a field that may have another value.
//!
//! A *substitute* is the `default_value`, or the `None`, for a field that an event lacks. It is
//! correct until some version of the application stores another value. In a rolling deploy, a
//! version without the field can write events after that.
//!
//! Invariant: the warning depends on the events' sequences, and not on the order of the calls, so a
//! retry or a replay of an older event causes none. Tested in
//! `tests/subscriptions/handlers/rolling_deploys.rs`.

use parking_lot::Mutex;

use crate::capture::{AnyEntity, Column};

/// The substitutes and other values that one handler has seen.
pub(super) struct Substitutions {
    entity: &'static AnyEntity,
    subscription: Option<String>,
    /// The fields that have not been reported yet.
    fields: Mutex<Vec<Sightings>>,
}

/// The sequences of two events that concern one field.
struct Sightings {
    column: &'static Column,
    first_other_value: Option<i64>,
    last_substitute: Option<i64>,
}

impl Substitutions {
    pub(super) fn new(entity: &'static AnyEntity, subscription: Option<&str>) -> Self {
        let fields = entity.model_columns().map(|column| Sightings {
            column,
            first_other_value: None,
            last_substitute: None,
        });
        Self {
            entity,
            subscription: subscription.map(str::to_owned),
            fields: Mutex::new(fields.collect()),
        }
    }

    /// Records the fields for which an event has another value than their substitute. It does not
    /// call `has_other_value` for a field that had one in an earlier event.
    pub(super) fn record_values(&self, sequence: i64, has_other_value: impl Fn(&Column) -> bool) {
        self.update(|field| {
            if field.first_other_value.is_none_or(|first| sequence < first)
                && has_other_value(field.column)
            {
                field.first_other_value = Some(sequence);
            }
        });
    }

    /// Records that the handler gets a substitute for `column` of an event.
    pub(super) fn record_substitute(&self, sequence: i64, column: &Column) {
        self.update(|field| {
            if field.column.name == column.name {
                field.last_substitute = field.last_substitute.max(Some(sequence));
            }
        });
    }

    /// Applies `change` to each field, and reports those whose substitute follows another value.
    fn update(&self, change: impl Fn(&mut Sightings)) {
        self.fields.lock().retain_mut(|field| {
            change(field);
            match (field.first_other_value, field.last_substitute) {
                (Some(first), Some(last)) if first < last => {
                    self.warn(field.column.field, first, last);
                    false
                }
                _ => true,
            }
        });
    }

    fn warn(&self, field: &str, earlier_sequence: i64, sequence: i64) {
        let subscription = self.subscription.as_deref();
        tracing::warn!(
            name: "hare.field_substituted",
            subscription, entity = self.entity.label, field, sequence, earlier_sequence,
            "a handler may get a wrong value: an event lacks the field, so it gets the \
             `default_value` or `None`, but an earlier event had another value; deploy the field \
             to every writer and refresh any capture triggers, then check what the handler did \
             with the events since `earlier_sequence`"
        );
    }
}
