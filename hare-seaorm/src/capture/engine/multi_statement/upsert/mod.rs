//! Runs a captured upsert: an INSERT that updates or skips conflicting rows.
//!
//! The events need to know which rows were inserted and which were updated, and the before images
//! of the updated ones. Locking those rows in advance would lock them in a different order than the
//! upsert does, and could deadlock with a concurrent import of the same rows. On PostgreSQL and
//! MySQL the statement is therefore rewritten to record each conflicting row itself. SQLite has a
//! single writer, so a dry run of the statement finds the rows there. Citus rejects the
//! rewrite, so the statement may run several times there.
//!
//! Insert events come before update events. If a new key occurs twice in a statement, its row is
//! inserted and then updated.

pub(super) mod citus;
mod events;
pub(super) mod mysql;
pub(super) mod postgres;
pub(super) mod sqlite;
