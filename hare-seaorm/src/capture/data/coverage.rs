//! Which tables and columns are captured, and which findings about them the user has accepted.

use std::any::TypeId;

use self::sealed::{NamesColumn, NamesEntity};
use crate::error::library_tables;

/// A table with all of these columns is an outbox. They are numbers and Booleans, so `sea-orm-cli`
/// generates them on every database.
pub(crate) const OUTBOX_SIGNATURE: [&str; 4] = ["sequence", "attempts", "claims", "releases_key"];

/// Returns true if `table` is a built-in table or a custom outbox. Relays write these tables, so
/// capturing one would make each event produce more events.
pub(crate) fn is_library_table(table: &str, has_column: &dyn Fn(&str) -> bool) -> bool {
    library_tables().any(|name| name.eq_ignore_ascii_case(table))
        || OUTBOX_SIGNATURE.into_iter().all(has_column)
}

pub(crate) mod sealed {
    use std::any::TypeId;
    use std::fmt::Debug;

    pub trait NamesEntity: Debug + Sync {
        fn entity_id(&self) -> TypeId;
    }

    pub trait NamesColumn: Debug + Sync {
        /// Returns the column's entity, and its name in the database.
        fn column_id(&self) -> (TypeId, &'static str);
    }
}

/// An entity that a [profile](crate::capture::CaptureProfile) lists, such as `&loan::Entity`.
///
/// This trait is sealed, and implemented for every entity that derives `ChangeCapture`.
pub trait ProfileEntity: NamesEntity {}

/// A column that a [profile](crate::capture::CaptureProfile) lists, such as `&loan::Column::Note`.
///
/// This trait is sealed, and implemented for the `Column` of every entity that derives
/// `ChangeCapture`.
pub trait ProfileColumn: NamesColumn {}

/// Selects which of the entities that use a [profile](crate::capture::CaptureProfile) produce
/// events.
#[doc(alias = "tables", alias = "allow-list")]
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Entities {
    /// All of them. This is the default.
    All,
    /// Only these.
    Only(&'static [&'static dyn ProfileEntity]),
    /// All but these.
    Except(&'static [&'static dyn ProfileEntity]),
}

impl Entities {
    pub(crate) fn contains(self, entity: TypeId) -> bool {
        match self {
            Self::All => true,
            Self::Only(listed) => listed.iter().any(|other| other.entity_id() == entity),
            Self::Except(listed) => !Self::Only(listed).contains(entity),
        }
    }
}

/// The constants of a profile that list entities and columns.
#[derive(Debug, Clone, Copy)]
pub struct ProfileLists {
    pub(crate) entities: Entities,
    pub(crate) sensitive: &'static [&'static dyn ProfileColumn],
    pub(crate) not_sensitive: &'static [&'static dyn ProfileColumn],
    pub(crate) uncaptured_columns: &'static [(&'static dyn ProfileEntity, &'static str)],
}

impl ProfileLists {
    /// The lists of an entity without a profile.
    pub const EMPTY: Self = Self {
        entities: Entities::All,
        sensitive: &[],
        not_sensitive: &[],
        uncaptured_columns: &[],
    };
}

/// Returns the names of the `columns` that belong to `entity`.
pub(crate) fn columns_of(entity: TypeId, columns: &[&dyn ProfileColumn]) -> Vec<&'static str> {
    columns
        .iter()
        .map(|column| column.column_id())
        .filter_map(|(owner, name)| (owner == entity).then_some(name))
        .collect()
}

/// The options of an entity that select tables and columns, or accept findings about them.
#[derive(Debug, Clone, Copy)]
pub struct Coverage {
    /// The lists of the entity's profile, which can also name other entities.
    pub profile: ProfileLists,
    /// Whether the entity sets `fields(...)`.
    pub lists_fields: bool,
    /// The fields in `not_sensitive(...)`.
    pub not_sensitive: &'static [&'static str],
    /// The columns in `uncaptured_columns(...)`.
    pub uncaptured_columns: &'static [&'static str],
}
