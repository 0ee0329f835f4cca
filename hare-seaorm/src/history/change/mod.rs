//! [`Change`], one entry of a row's history, and how it is read from an event. The submodules parse
//! its images and keys, compare rows, and order the changes of several outboxes.
//!
//! An *image* is the JSON object in which an event records a row, before or after the change.

pub(super) mod difference;
pub(super) mod image;
pub(super) mod keys;
pub(super) mod order;
pub(super) mod recorded;

use std::any::type_name;
use std::fmt;
use std::sync::Arc;

use chrono::TimeDelta;
use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use uuid::Uuid;

use self::difference::{Difference, differences};
use self::image::{Image, parse_object, to_json_text};
use self::recorded::RecordedRow;
use crate::capture::event::envelope::PREVIOUS_PK;
use crate::capture::triggers::ORIGIN_HEADER;
use crate::capture::{self, AnyEntity, EXACT, Operation, TableName, topic_patterns};
use crate::error::Error;
use crate::event::{transaction, undo};
use crate::inbox::ReceivedChange;
use crate::json::JsonText;
use crate::outbox::OutboxEvent;
use crate::store::history::StoredEvent;

/// One change to a row: who made it, when, and the values before and after.
#[doc(alias = "audit entry", alias = "revision", alias = "version")]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Change {
    /// The label of the row's entity, such as `library.Loan`.
    pub model: String,
    /// The row's primary key. A composite key is an object with one member per column.
    pub pk: JsonText,
    /// The kind of write. A [snapshot](Self::is_snapshot) is reported as an insert.
    pub operation: Operation,
    /// Whether this is a snapshot of an existing row, emitted by a
    /// [`backfill`](crate::capture::backfill), rather than a write.
    pub is_snapshot: bool,
    /// The field names of the columns that the update set, including sensitive ones. `None` for an
    /// insert or a delete. A [trigger](crate::capture::triggers) lists the columns that differ.
    pub changed: Option<Vec<String>>,
    /// The row before the change, as an object with one member per column.
    ///
    /// Present for an update if the entity has `payload = "before_and_after"`. Present for a delete
    /// unless the payload is `"keys"`.
    pub before: Option<JsonText>,
    /// The row after the change. Present for an insert or an update, unless the payload is
    /// `"keys"`.
    pub after: Option<JsonText>,
    /// The event's headers, as an object. See [`with_context`](crate::capture::with_context).
    pub headers: JsonText,
    /// The time of the write, according to the database's clock.
    ///
    /// It is taken while the row is locked, so it can be later than the `occurred_at` in the
    /// event's payload. It never decreases within a row's history.
    pub occurred_at: DateTimeUtc,
    /// The id of the event that records the change.
    pub event_id: Uuid,
    /// The fields that [`erase_column`](super::erase_column) has removed from `before` and `after`.
    pub erased_fields: Vec<String>,
    /// The values that `before` cannot represent exactly, such as times with nanoseconds. They come
    /// from the payload's `hare_exact` key. See [`RecordedRow::exact`].
    exact_before: Option<JsonText>,
    /// Like `exact_before`, but for `after`.
    exact_after: Option<JsonText>,
    /// The payload's `hare_previous_pk`, which has the same form as `pk`.
    pub(super) previous_pk: Option<JsonText>,
    pub(super) location: EventLocation,
}

impl Change {
    /// Returns the change that an event records, or `None` for a custom event.
    ///
    /// Use it to turn the results of any query on an outbox table into changes:
    ///
    /// ```
    /// use hare_seaorm::history::{self, Change};
    /// use sea_orm::{ColumnTrait, DatabaseConnection, DbErr, EntityTrait, QueryFilter, QueryOrder, QuerySelect};
    ///
    /// /// Returns the most recent changes to loans.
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
        let stored = StoredEvent {
            sequence: event.sequence(),
            id: event.id(),
            ordering_key: event.ordering_key().map(str::to_owned),
            created_at: event.created_at(),
            payload: event.payload().clone(),
            headers: event.headers().clone(),
            // Only a search needs these, to recognise a received event.
            topic: None,
            idempotency_key: None,
        };
        Self::from_stored(&TableName::of::<M::Entity>(), stored)
    }

    /// Returns the change that an event of `outbox` records, with a former label or field name (see
    /// `renamed_from`) replaced by the current one. Returns `None` if the payload is not a captured
    /// change.
    pub(super) fn from_stored(outbox: &TableName, event: StoredEvent) -> Option<Self> {
        let envelope: ReceivedChange<Box<RawValue>> = event.payload.parse().ok()?;
        let exact: Image = envelope.extension(EXACT).ok().flatten().unwrap_or_default();
        let previous_pk: Option<Box<RawValue>> = envelope.extension(PREVIOUS_PK).ok().flatten();
        // Normally use the database's time (`event.created_at`). Use the application's time
        // (`envelope.occurred_at`) if it is less than a millisecond later. On SQLite both come from
        // one clock, but SQLite keeps only whole milliseconds, so the application's time is the
        // more precise one.
        let is_same_millisecond = (TimeDelta::zero()..TimeDelta::milliseconds(1))
            .contains(&(envelope.occurred_at - event.created_at));
        let occurred_at = if is_same_millisecond {
            envelope.occurred_at
        } else {
            event.created_at
        };
        let mut change = Self {
            erased_fields: envelope.erased_fields(),
            exact_before: exact.get("before").map(|entries| to_json_text(entries)),
            exact_after: exact.get("after").map(|entries| to_json_text(entries)),
            pk: to_json_text(&envelope.pk::<Box<RawValue>>().ok()?),
            previous_pk: previous_pk.as_deref().map(to_json_text),
            before: envelope.before.as_deref().map(to_json_text),
            after: envelope.after.as_deref().map(to_json_text),
            model: envelope.model,
            operation: envelope.operation,
            is_snapshot: envelope.is_snapshot,
            changed: envelope.changed,
            headers: event.headers,
            occurred_at,
            event_id: event.id,
            location: EventLocation {
                outbox: outbox.clone(),
                sequence: event.sequence,
                ordering_key: event.ordering_key,
                created_at: event.created_at,
                written_at: envelope.occurred_at,
                // A captured event never has an idempotency key.
                is_received: event.idempotency_key.is_some(),
                backfilled: None,
            },
        };
        if let Some(entity) = change.entity() {
            change.location.is_received |= event.topic.is_some_and(|it| is_received(entity, &it));
            change.use_current_names(entity);
        }
        Some(change)
    }

    /// Returns the value of a header, such as the user's id, or `None` if the header is absent.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if the value cannot be deserialised as `T`.
    pub fn header<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Error> {
        let headers = parse_object(Some(&self.headers));
        let Some(value) = headers.get(name) else {
            return Ok(None);
        };
        // Discard serde's error, because it may quote the header's value, which can be sensitive.
        serde_json::from_str(value.get()).map(Some).map_err(|_| {
            let reason = format!(
                "it cannot be deserialised as `{}`; read it as `serde_json::Value`",
                type_name::<T>()
            );
            Error::validation(format!("the header `{name}`"), reason)
        })
    }

    /// Returns the id of the database transaction that made the change, if its event has one. See
    /// [`with_transaction_id`](super::with_transaction_id).
    pub fn transaction_id(&self) -> Option<Uuid> {
        transaction::read(&self.headers)
    }

    /// Returns true if an [`undo`](super::undo()) made this change. Its event then has the header
    /// `hare-undo` with the value `true`.
    #[doc(alias = "hare-undo")]
    pub fn is_undo(&self) -> bool {
        undo::is_undo(&self.headers)
    }

    /// Returns true if a capture trigger wrote the event.
    pub(super) fn is_from_trigger(&self) -> bool {
        parse_object(Some(&self.headers)).contains_key(ORIGIN_HEADER)
    }

    /// Returns the columns whose values changed, sorted by name.
    ///
    /// If the update set a column that events omit, that column is included without values.
    pub fn differences(&self) -> Vec<Difference> {
        let before = parse_object(self.before.as_ref());
        let after = parse_object(self.after.as_ref());
        let mut all = differences(&before, &after);
        let Some(changed) = &self.changed else {
            return all;
        };
        // Without a before image, every column appears to differ. Keep only the columns that the
        // update set.
        if self.before.is_none() {
            all.retain(|difference| changed.contains(&difference.column));
        }
        let omitted = changed
            .iter()
            .filter(|name| !before.contains_key(*name) && !after.contains_key(*name));
        all.extend(omitted.map(|name| Difference {
            column: name.clone(),
            before: None,
            after: None,
        }));
        all.sort_by(|a, b| a.column.cmp(&b.column));
        all
    }

    /// Returns the captured entity whose label is this change's `model`, if the program has one.
    ///
    /// If several entities have the label, an entity whose outbox or history table holds this
    /// change's event is preferred. If no entity has the label, the result is an entity that lists
    /// the label in `renamed_from`.
    pub(super) fn entity(&self) -> Option<&'static AnyEntity> {
        capture::all_captured()
            .filter(|entity| entity.label == self.model)
            .find_or_first(|entity| {
                let mut outboxes = entity.history.iter().chain([&entity.outbox]);
                outboxes.any(|outbox| outbox.table == self.location.outbox)
            })
            .or_else(|| {
                capture::all_captured().find(|entity| entity.former_labels.contains(&self.model))
            })
    }

    /// Returns true for an insert, as opposed to a snapshot of an existing row.
    pub(super) fn creates_row(&self) -> bool {
        self.operation == Operation::Insert && !self.is_snapshot
    }

    /// Returns the row before the change, or `None` if the event has no before image.
    pub(super) fn recorded_before(&self) -> Option<RecordedRow> {
        Some(self.recorded(self.before.as_ref()?, self.exact_before.as_ref()))
    }

    /// Returns the row after the change, or `None` if the event has no after image.
    pub(super) fn recorded_after(&self) -> Option<RecordedRow> {
        Some(self.recorded(self.after.as_ref()?, self.exact_after.as_ref()))
    }

    fn recorded(&self, image: &JsonText, exact: Option<&JsonText>) -> RecordedRow {
        let mut row = RecordedRow::new(image, exact);
        row.erased.clone_from(&self.erased_fields);
        row
    }

    /// Returns the change as an undo sees it: without the columns in the entity's `ignore(...)`. A
    /// delete keeps them, because its undo inserts the whole row.
    ///
    /// Returns `None` for an update of only those columns, which is older than the option.
    pub(super) fn without_ignored_columns(mut self) -> Option<Self> {
        let columns = self
            .entity()
            .into_iter()
            .flat_map(AnyEntity::ignored_columns);
        let ignored = columns.map(|column| column.field).collect_vec();
        if ignored.is_empty() || self.operation == Operation::Delete {
            return Some(self);
        }
        let is_kept = |name: &String| !ignored.contains(&name.as_str());
        for object in self.objects() {
            let members = parse_object(Some(object)).into_iter();
            set_members(object, &members.filter(|(name, _)| is_kept(name)).collect());
        }
        self.erased_fields.retain(is_kept);
        let Some(changed) = &mut self.changed else {
            return Some(self);
        };
        changed.retain(is_kept);
        let exact_before = parse_object(self.exact_before.as_ref());
        let exact = differences(&exact_before, &parse_object(self.exact_after.as_ref()));
        (!exact.is_empty() || !self.differences().is_empty()).then_some(self)
    }

    /// Returns the JSON objects that hold values by field name.
    fn objects(&mut self) -> impl Iterator<Item = &mut JsonText> {
        let objects = [
            &mut self.before,
            &mut self.after,
            &mut self.exact_before,
            &mut self.exact_after,
        ];
        objects.into_iter().flatten()
    }

    /// Replaces the entity's former label and former field names in this change with the current
    /// names.
    pub(super) fn use_current_names(&mut self, entity: &AnyEntity) {
        self.model.clone_from(&entity.label);
        let image = parse_object(self.after.as_ref().or(self.before.as_ref()));
        let renames = field_renames(entity, &image);
        if renames.is_empty() {
            return;
        }
        for object in self.objects() {
            rename_members(object, &renames);
        }
        // Rename the members of `pk` only for a composite key. A single-column `pk` is a bare value
        // without a field name.
        if entity.key().len() > 1 {
            for pk in self.previous_pk.iter_mut().chain([&mut self.pk]) {
                rename_members(pk, &renames);
            }
        }
        let changed = self.changed.iter_mut().flatten();
        for name in changed.chain(&mut self.erased_fields) {
            *name = current_name(name, &renames);
        }
    }
}

/// Returns true if `topic` has the manual's prefix for received events, and is not the entity's.
fn is_received(entity: &AnyEntity, topic: &str) -> bool {
    topic.starts_with("received.") && !topic_patterns(entity).iter().any(|it| it.matches(topic))
}

/// The table that holds a change's event, and the event's position in it.
#[derive(Clone)]
pub(super) struct EventLocation {
    pub(super) outbox: TableName,
    pub(super) sequence: i64,
    pub(super) ordering_key: Option<String>,
    /// When the event was stored, according to the database's clock.
    pub(super) created_at: DateTimeUtc,
    /// The `occurred_at` of the event's payload, which comes from the application's clock. It is
    /// the same for all rows of one statement. A trigger uses the database's clock, and shares the
    /// time only among a statement's key changes.
    pub(super) written_at: DateTimeUtc,
    /// Whether the application has enqueued the event, as it does with another service's changes.
    /// A family omits it. Other searches must not, because an erasure relies on them.
    pub(super) is_received: bool,
    /// The snapshots of subscriptions' backfills that the same call of `with_keys` has found. They
    /// save an erasure a scan of the outbox.
    pub(super) backfilled: Option<Arc<[Change]>>,
}

/// Omits the ordering key, which may contain column values.
impl fmt::Debug for EventLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.outbox, self.sequence)
    }
}

/// A field's name in older events, and its current name.
type FieldRename = (&'static str, &'static str);

/// Returns the entity's field renames that apply to the event with this image.
///
/// A rename does not apply if the image already has the current name, or if the former name is the
/// current name of another field.
fn field_renames(entity: &AnyEntity, image: &Image) -> Vec<FieldRename> {
    let is_current = |name: &str| entity.model_columns().any(|column| column.field == name);
    entity
        .model_columns()
        .filter(|column| !image.contains_key(column.field))
        .flat_map(|it| it.former_fields.iter().map(|&former| (former, it.field)))
        .filter(|(former, _)| !is_current(former))
        .collect()
}

/// Returns the current name of a field, which is `name` itself unless the field was renamed.
fn current_name(name: &str, renames: &[FieldRename]) -> String {
    let rename = renames.iter().find(|(former, _)| *former == name);
    rename.map_or(name, |(_, current)| current).to_owned()
}

/// Gives the members of a JSON object their current names.
fn rename_members(object: &mut JsonText, renames: &[FieldRename]) {
    let rename = |(name, value): (String, _)| (current_name(&name, renames), value);
    let members = parse_object(Some(object)).into_iter().map(rename);
    set_members(object, &members.collect());
}

fn set_members(object: &mut JsonText, members: &Image) {
    // Serialising a map of strings to raw JSON cannot fail.
    if let Ok(text) = serde_json::to_string(members) {
        *object = JsonText::from_trusted(text);
    }
}
