//! A change to one row, from which an event is built.

use super::any_entity::AnyEntity;
use super::key::Key;
use super::operation::Operation;
use super::options::Payload;
use super::row::Row;
use crate::event::topics::TopicFilter;

/// The insert, update or delete of one row.
///
/// An *image* is the whole row, as it was before or after the change.
#[derive(Debug)]
pub(crate) struct RowChange<'a> {
    pub(crate) entity: &'static AnyEntity,
    pub(crate) operation: Operation,
    pub(crate) key: Key,
    /// The old primary key, if an update has changed it.
    pub(crate) previous_key: Option<Key>,
    /// The field names of the columns that an update set. `None` for other operations.
    pub(crate) changed: Option<Vec<&'static str>>,
    /// The before image. `None` for an insert, or if the entity's payload mode does not need it.
    pub(crate) before: Option<&'a Row>,
    /// The after image. `None` for a delete, or if only the key was read.
    pub(crate) after: Option<&'a Row>,
    /// The row before an update, for comparisons with `after`. Unlike `before`, it never appears in
    /// an event. `None` if it was not read.
    pub(crate) old_row: Option<&'a Row>,
    /// The backfill's options, if a backfill emits this event for an existing row. `None` if the
    /// row was actually written.
    pub(crate) snapshot: Option<&'a Snapshot>,
}

/// The options for the events of a backfill.
#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    /// Overrides the entity's topic.
    pub(crate) topic: Option<String>,
    /// The only subscription that receives the events, if the backfill is for one.
    pub(crate) recipient: Option<Recipient>,
    /// Set by `Backfill::without_history`.
    pub(crate) skips_history: bool,
}

impl Snapshot {
    /// Returns false if the events get no copies in `hare_history`, whatever the entity's options.
    pub(crate) fn allows_copies(&self) -> bool {
        self.recipient.is_none() && !self.skips_history
    }
}

/// The subscription that a backfill is for.
#[derive(Debug)]
pub(crate) struct Recipient {
    pub(crate) subscription_id: i64,
    /// A row whose snapshot has another topic gets no event.
    pub(crate) topics: TopicFilter,
}

impl<'a> RowChange<'a> {
    /// Creates an insert with `row` as its after image.
    pub(crate) fn inserted(row: &'a Row) -> Self {
        Self {
            after: Some(row),
            ..Self::inserted_key(row.entity, row.key())
        }
    }

    /// Creates an insert without an image.
    pub(crate) fn inserted_key(entity: &'static AnyEntity, key: Key) -> Self {
        Self {
            entity,
            operation: Operation::Insert,
            key,
            previous_key: None,
            changed: None,
            before: None,
            after: None,
            old_row: None,
            snapshot: None,
        }
    }

    /// Creates a delete with `row` as its before image.
    pub(crate) fn deleted(row: &'a Row) -> Self {
        Self {
            before: Some(row),
            ..Self::deleted_key(row.entity, row.key())
        }
    }

    /// Creates a delete without an image.
    pub(crate) fn deleted_key(entity: &'static AnyEntity, key: Key) -> Self {
        Self {
            operation: Operation::Delete,
            ..Self::inserted_key(entity, key)
        }
    }

    /// Creates a change that did not happen, to compute the topic or ordering key of `row`.
    ///
    /// `row` serves as the before image of an update or delete, and as the after image of an insert
    /// or update. An update lists no changed columns.
    pub(crate) fn synthetic(row: &'a Row, operation: Operation) -> Self {
        Self {
            operation,
            changed: (operation == Operation::Update).then(Vec::new),
            before: (operation != Operation::Insert).then_some(row),
            after: (operation != Operation::Delete).then_some(row),
            ..Self::inserted(row)
        }
    }

    /// Sets the row as it was before this update. It also becomes the before image, if the entity's
    /// events have one.
    pub(crate) fn set_old_row(&mut self, row: Option<&'a Row>) {
        self.old_row = row;
        self.before = row.filter(|_| self.entity.payload == Payload::BeforeAndAfter);
    }
}
