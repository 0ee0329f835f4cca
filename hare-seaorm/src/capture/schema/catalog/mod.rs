//! Queries the database's catalog for foreign keys.
//!
//! Reading all foreign keys ([`read`]) takes several milliseconds, which is too slow to do for
//! every write. Two modules avoid that cost: [`checks`] rules out a cascade for a single table, and
//! [`cache`] reuses the keys until the database reports a change.
//!
//! [`indirect`] reads the views and routines through which a statement can write other tables.

mod cache;
mod checks;
mod exact_keys;
pub(crate) mod indirect;
mod read;
pub(super) mod sqlite;

pub(crate) use cache::{all_foreign_keys, foreign_keys, own_foreign_keys};
pub(super) use checks::{
    is_unreferenced_on_mysql, may_assign_indexed_column, may_be_referenced_on_mysql,
};
pub(crate) use checks::{may_be_referenced, may_change_a_key, no_cascade_condition};
pub(crate) use exact_keys::{columns_changed_by_assignments, columns_changed_by_upsert};
pub(crate) use sqlite::may_have_sqlite_triggers;
