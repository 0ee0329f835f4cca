//! The input and the result of the single-statement strategy.

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::write::{ResultMode, Write};

/// A captured write to run as a single statement.
pub(crate) struct Request<'w> {
    pub(crate) entity: &'static AnyEntity,
    pub(crate) write: &'w Write,
    pub(crate) mode: ResultMode,
    /// Whether the statement has to check for foreign keys itself, because they were not looked up.
    pub(crate) checks_cascades: bool,
}

/// The result of trying to run a write as a single statement.
pub(crate) enum Attempt {
    /// The write ran, and its events were inserted.
    Written(Outcome),
    /// Nothing was written. The write needs a foreign key lookup or the multi-statement strategy.
    Fallback(Fallback),
}

/// The reason why a write is not a single statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fallback {
    Entity,
    Rules,
    Cascade,
    Statement,
    BindLimit,
}

impl Fallback {
    pub(crate) fn description(self) -> &'static str {
        match self {
            Self::Entity => "the entity's strategy, callbacks or column types need Rust code",
            Self::Rules => "the table has rules, or is a view",
            Self::Cascade => "the write may trigger a foreign key action",
            Self::Statement => "the statement cannot be combined with its events",
            Self::BindLimit => "the combined statement would exceed the bind limit",
        }
    }
}
