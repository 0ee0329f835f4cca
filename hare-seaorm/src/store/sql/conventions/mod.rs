//! The *conventions* of the stored format: values that give a column a second meaning.
//!
//! Code that writes or recognises such a value, in Rust or in SQL, takes it from this module.
//! `docs/internals/tables.md` lists the conventions. Do not add another: new state gets its own
//! column or table.
//!
//! Invariant: the values never change, because rows outlive the version that wrote them, and two
//! versions share the tables during a rolling upgrade. Tested in `tests.rs`, because the SQL
//! snapshots do not show bound values.

pub(in crate::store) mod attempt;
pub(crate) mod backfill;
pub(crate) mod dispatched;
pub(crate) mod erased;
pub(in crate::store) mod expired;
pub(crate) mod future_horizon;
pub(crate) mod last_error;
pub(in crate::store) mod operation;
pub(crate) mod parked;
pub(in crate::store) mod subscription;
#[cfg(test)]
mod tests;
