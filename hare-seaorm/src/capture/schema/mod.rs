//! Information about tables: which are captured, and which foreign keys reference them.
//!
//! - [`registration`] adds each captured entity to a global list before `main` runs.
//! - [`registry`] searches that list by entity type or table name.
//! - [`labels`] detects entities that share a label by mistake.
//! - [`foreign_keys`] describes foreign keys as plain data, and computes their effects.
//! - [`catalog`] reads foreign keys from the database, and caches them.
//! - [`lookup`] determines whether a write cascades to captured rows.
//! - [`citus`] remembers which tables Citus manages.

pub(crate) mod catalog;
pub(crate) mod citus;
pub(crate) mod foreign_keys;
pub(crate) mod known;
pub(crate) mod labels;
pub(crate) mod lookup;
pub(crate) mod registration;
pub(crate) mod registry;
pub(crate) mod tenant_topics;
