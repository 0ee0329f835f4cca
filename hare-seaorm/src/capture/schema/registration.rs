//! Collects the captured entities and the custom outboxes that are linked into the program.
//!
//! The macros submit a [`Registered`] or a [`RegisteredOutbox`] for each to [`inventory`].

use crate::capture::data::{AnyEntity, AnyOutbox};
use crate::capture::declaration::CapturedEntity;
use crate::outbox::OutboxEntity;

/// An entry in the list of captured entities. It builds its entity on first use, never before
/// `main`.
#[derive(Debug)]
pub struct Registered(fn() -> &'static AnyEntity);

impl Registered {
    /// Creates the entry for `E`.
    pub const fn of<E: CapturedEntity>() -> Self {
        Self(E::captured)
    }
}

inventory::collect!(Registered);

/// An entry in the list of custom outboxes.
#[derive(Debug)]
pub struct RegisteredOutbox(fn() -> AnyOutbox);

impl RegisteredOutbox {
    /// Creates the entry for `O`.
    pub const fn of<O: OutboxEntity>() -> Self {
        Self(AnyOutbox::of::<O>)
    }
}

inventory::collect!(RegisteredOutbox);

/// Returns every custom outbox that is linked into this program, in no particular order.
pub(crate) fn custom_outboxes() -> impl Iterator<Item = AnyOutbox> {
    inventory::iter::<RegisteredOutbox>().map(|entry| entry.0())
}

/// Returns every captured entity that is linked into this program, in no particular order.
pub(crate) fn all() -> impl Iterator<Item = &'static AnyEntity> {
    registered().filter(|entity| !entity.is_library_table)
}

/// Returns the entities that [`all`] omits, because they are declared on the library's tables.
pub(crate) fn on_library_tables() -> impl Iterator<Item = &'static AnyEntity> {
    registered().filter(|entity| entity.is_library_table)
}

fn registered() -> impl Iterator<Item = &'static AnyEntity> {
    inventory::iter::<Registered>().map(|entry| entry.0())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capture::schema::registry::of_entity;

    mod book {
        use sea_orm::entity::prelude::*;

        #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, crate::ChangeCapture)]
        #[sea_orm(table_name = "registered_book")]
        #[hare(crate = "crate", capture(app = "registration"))]
        pub(crate) struct Model {
            #[sea_orm(primary_key)]
            pub(crate) id: i32,
        }

        #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
        pub(crate) enum Relation {}
    }

    #[test]
    fn an_entity_is_registered_before_main() {
        assert!(of_entity::<book::Entity>().is_some());
        assert!(all().any(|entity| entity.label == "registration.Book"));
    }
}
