//! The kinds of write that an entity can capture.

use std::fmt;

/// The kind of change that a write made to a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Operation {
    /// The row was inserted.
    Insert,
    /// The row was updated.
    Update,
    /// The row was deleted.
    Delete,
}

impl Operation {
    /// Returns the name that an envelope uses by default: `insert`, `update` or `delete`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Insert => "insert",
            Self::Update => "update",
            Self::Delete => "delete",
        }
    }

    /// Returns the name used in a topic: `inserted`, `updated` or `deleted`.
    pub fn past_tense(self) -> &'static str {
        match self {
            Self::Insert => "inserted",
            Self::Update => "updated",
            Self::Delete => "deleted",
        }
    }
}

/// Formats the operation as [`Operation::as_str`] does.
impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The set of operations that produce events. Set by the `operations` capture option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Operations {
    /// Whether inserts produce events.
    pub insert: bool,
    /// Whether updates produce events.
    pub update: bool,
    /// Whether deletes produce events.
    pub delete: bool,
}

impl Operations {
    /// Inserts, updates and deletes. This is the default.
    pub const ALL: Self = Self {
        insert: true,
        update: true,
        delete: true,
    };

    /// Returns `true` unless the set is empty.
    pub(crate) fn any(self) -> bool {
        self.insert || self.update || self.delete
    }

    /// Returns `true` if the set contains `operation`.
    pub fn contains(self, operation: Operation) -> bool {
        match operation {
            Operation::Insert => self.insert,
            Operation::Update => self.update,
            Operation::Delete => self.delete,
        }
    }
}
