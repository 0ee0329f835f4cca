//! The *conventions* of the stored format: values that give a column a second meaning.
//!
//! Code that writes or recognises such a value, in Rust or in SQL, takes it from this module.
//! `docs/internals/tables.md` lists the conventions. Do not add another: new state gets its own
//! column or table.
//!
//! Invariant: the values never change, because rows outlive the version that wrote them, and two
//! versions share the tables during a rolling upgrade. Tested in `tests.rs`, because the SQL
//! snapshots do not show bound values.

pub(super) mod attempt;
pub(crate) mod backfill;
pub(crate) mod dispatched;
pub(crate) mod erased;
pub(super) mod expired;
pub(crate) mod future_horizon;
pub(crate) mod last_error;
pub(super) mod operation;
pub(crate) mod parked;
pub(super) mod subscription;
#[cfg(test)]
mod tests;
