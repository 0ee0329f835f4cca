//! Registers captured entities before `main` runs.
//!
//! For each entity, the derive invokes [`register_captured!`](crate::__private::register_captured).
//! The macro defines a constructor function and puts its address in the linker section of functions
//! that run at program start. The constructor appends the entity to a global linked list.
//!
//! The section's name depends on the platform, so the macro has one definition per platform. A
//! single definition would have to select the name with a `cfg` in its expansion. The compiler
//! would check that `cfg` in the user's crate, where an unknown `cfg` causes a warning that no
//! attribute can silence.

use std::fmt;
use std::sync::OnceLock;

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::declaration::CapturedEntity;

/// The head of the linked list of entries.
static HEAD: OnceLock<&'static Registered> = OnceLock::new();

/// An entry in the list of captured entities. The derive generates one per entity.
pub struct Registered {
    /// Returns the entity. It is not called before `main`.
    entity: fn() -> &'static AnyEntity,
    next: OnceLock<&'static Registered>,
}

impl fmt::Debug for Registered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Registered")
            .field(&(self.entity)().label)
            .finish()
    }
}

impl Registered {
    /// Creates the entry for `E`, without adding it to the list.
    pub const fn of<E: CapturedEntity>() -> Self {
        Self {
            entity: E::captured,
            next: OnceLock::new(),
        }
    }

    /// Appends this entry to the global list of captured entities. Does nothing if the entry is
    /// already in the list. That can happen on a WebAssembly host, which may run a program's
    /// startup functions more than once.
    ///
    /// This method runs before `main`, when the runtime may not be ready. The method therefore does
    /// not allocate or call the operating system.
    pub fn enter(&'static self) {
        let mut slot = &HEAD;
        loop {
            let entry = *slot.get_or_init(|| self);
            if std::ptr::eq(entry, self) {
                return;
            }
            slot = &entry.next;
        }
    }
}

/// Returns every captured entity that is linked into this program.
pub(crate) fn all() -> impl Iterator<Item = &'static AnyEntity> {
    registered().filter(|entity| !entity.is_library_table)
}

/// Returns the entities that [`all`] omits, because they are declared on the library's tables.
pub(crate) fn on_library_tables() -> impl Iterator<Item = &'static AnyEntity> {
    registered().filter(|entity| entity.is_library_table)
}

fn registered() -> impl Iterator<Item = &'static AnyEntity> {
    let head = HEAD.get().copied();
    std::iter::successors(head, |entry| entry.next.get().copied()).map(|entry| (entry.entity)())
}

/// Registers an entity before `main` runs.
#[cfg(windows)]
#[doc(hidden)]
#[macro_export]
macro_rules! __register_captured {
    ($entity:ty) => {
        $crate::__run_before_main!(".CRT$XCU", $entity);
    };
}

/// Registers an entity before `main` runs.
#[cfg(target_vendor = "apple")]
#[doc(hidden)]
#[macro_export]
macro_rules! __register_captured {
    ($entity:ty) => {
        $crate::__run_before_main!("__DATA,__mod_init_func,mod_init_funcs", $entity);
    };
}

/// Registers an entity before `main` runs.
#[cfg(not(any(windows, target_vendor = "apple")))]
#[doc(hidden)]
#[macro_export]
macro_rules! __register_captured {
    ($entity:ty) => {
        $crate::__run_before_main!(".init_array", $entity);
    };
}

/// Defines a constructor that registers `$entity`, and puts its address in the section `$section`.
///
/// `link_section` is `unsafe` because the loader calls whatever that section contains. This use is
/// sound because the value is a pointer to an `extern "C"` function without arguments.
#[doc(hidden)]
#[macro_export]
macro_rules! __run_before_main {
    ($section:literal, $entity:ty) => {
        const _: () = {
            static ENTRY: $crate::capture::Registered =
                $crate::capture::Registered::of::<$entity>();

            extern "C" fn enter() {
                ENTRY.enter();
            }

            #[used]
            #[unsafe(link_section = $section)]
            static ENTER: extern "C" fn() = enter;
        };
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capture::schema::registry::of_entity;

    mod book {
        #![expect(
            unsafe_code,
            reason = "`__run_before_main` uses `link_section`, which is linted inside this crate"
        )]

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

    fn labels() -> Vec<String> {
        all().map(|entity| entity.label.clone()).collect()
    }

    #[test]
    fn an_entity_is_registered_before_main() {
        assert!(of_entity::<book::Entity>().is_some());
        assert!(labels().contains(&"registration.Book".to_owned()));
    }

    #[test]
    fn registering_an_entry_twice_adds_it_once() {
        static ENTRY: Registered = Registered::of::<book::Entity>();
        let before = labels().len();
        ENTRY.enter();
        ENTRY.enter();
        assert_eq!(labels().len(), before + 1);
    }
}
