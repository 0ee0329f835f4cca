//! Which tables and columns are captured, and which findings about them the user has accepted.

use std::any::TypeId;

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

/// An entity that a [profile](crate::capture::CaptureProfile) lists: `loan::Entity.listed()`.
///
/// The derive generates `listed` for the `Entity` and `Column` of each entity that has a profile.
#[derive(Debug, Clone, Copy)]
pub struct ProfileEntity {
    pub(crate) id: TypeId,
    /// The entity's module and line. A constant assertion cannot compare `id`.
    place: &'static str,
}

impl ProfileEntity {
    #[doc(hidden)]
    pub const fn new<E: 'static>(place: &'static str) -> Self {
        let id = TypeId::of::<E>();
        Self { id, place }
    }

    #[doc(hidden)]
    pub const fn field(self, name: &'static str) -> ProfileColumn {
        ProfileColumn(self, name)
    }

    // `==` on strings is not `const`.
    const fn is(self, other: Self) -> bool {
        self.place.eq_ignore_ascii_case(other.place)
    }
}

/// A column that a [profile](crate::capture::CaptureProfile) lists: `loan::Column::Note.listed()`.
#[derive(Debug, Clone, Copy)]
pub struct ProfileColumn(ProfileEntity, &'static str);

impl ProfileColumn {
    #[doc(hidden)]
    pub const fn is_in(self, mut list: &[Self]) -> bool {
        while let [first, rest @ ..] = list {
            if first.0.is(self.0) && first.1.eq_ignore_ascii_case(self.1) {
                return true;
            }
            list = rest;
        }
        false
    }
}

/// Selects which of the entities that use a [profile](crate::capture::CaptureProfile) produce
/// events.
#[doc(alias = "tables", alias = "allow-list")]
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Entities {
    /// All of them. This is the default.
    All,
    /// Only these.
    Only(&'static [ProfileEntity]),
    /// All but these.
    Except(&'static [ProfileEntity]),
}

impl Entities {
    pub(crate) fn contains(self, entity: TypeId) -> bool {
        match self {
            Self::All => true,
            Self::Only(listed) => listed.iter().any(|other| other.id == entity),
            Self::Except(listed) => !Self::Only(listed).contains(entity),
        }
    }

    /// Returns true if the entity of `column` produces events, for a constant assertion.
    #[doc(hidden)]
    pub const fn selects(self, column: ProfileColumn) -> bool {
        let (Self::Only(mut listed) | Self::Except(mut listed)) = self else {
            return true;
        };
        while let [first, rest @ ..] = listed
            && !first.is(column.0)
        {
            listed = rest;
        }
        listed.is_empty() == matches!(self, Self::Except(_))
    }
}

/// The constants of a profile that list entities and columns.
#[derive(Debug, Clone, Copy)]
pub struct ProfileLists {
    pub(crate) entities: Entities,
    pub(crate) tenant: Option<&'static str>,
    pub(crate) sensitive: &'static [ProfileColumn],
    pub(crate) uncaptured_columns: &'static [(ProfileEntity, &'static str)],
}

impl ProfileLists {
    /// The lists of an entity without a profile.
    pub const EMPTY: Self = Self {
        entities: Entities::All,
        tenant: None,
        sensitive: &[],
        uncaptured_columns: &[],
    };
}

/// Returns the field names of the `columns` that belong to `entity`.
pub(crate) fn fields_of(entity: TypeId, columns: &[ProfileColumn]) -> Vec<&'static str> {
    let own = columns.iter().filter(|column| column.0.id == entity);
    own.map(|column| column.1).collect()
}

/// The options of an entity that select tables and columns, or accept findings about them.
#[derive(Debug, Clone, Copy)]
pub struct Coverage {
    /// The lists of the entity's profile, which can also name other entities.
    pub profile: ProfileLists,
    /// Whether the entity sets `fields(...)`.
    pub lists_fields: bool,
    /// The columns in `uncaptured_columns(...)`.
    pub uncaptured_columns: &'static [&'static str],
}
