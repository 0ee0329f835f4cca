//! Runs captured writes and emits their events.
//!
//! The engine sees an entity only as a type-erased `AnyEntity`, so it is compiled once rather than
//! once per entity.
//!
//! # Stages of a write
//!
//! An INSERT, UPDATE or DELETE that reaches the engine (a [`write::Write`]) passes through these
//! stages once, however many rows it affects. [`run::capture`] is the usual entry point.
//!
//! 1. [`route`] decides whether the write is captured on this connection. It rejects a write whose
//!    events cannot be written there.
//! 2. [`plan`] decides when to look up the foreign keys that the write may trigger. A write that
//!    cannot emit an event gets no plan, and the caller runs it unchanged.
//! 3. [`run`] executes the plan with one of two strategies and returns an [`outcome::Outcome`].
//!
//! A generic insert or delete on a plain connection takes a separate path, because SeaORM runs its
//! statement. `capture/entry/hooks.rs` manages the savepoint and the lock itself, and uses parts of
//! the engine, such as [`route`], [`find`] and [`emit`].
//!
//! # Strategies
//!
//! [`single_statement`] is tried first. On PostgreSQL it rewrites the write into one statement that
//! also inserts the events.
//!
//! [`multi_statement`] works on every database and handles all other writes. It runs four steps in
//! a transaction or savepoint:
//!
//! 1. *Resolve*: looks up the foreign keys and indexes that affect the write.
//! 2. *Lock*: locks the matching rows and reads their before images ([`find`]), and does the same
//!    for the captured rows that the write cascades to ([`cascade`]). This step is skipped if the
//!    write can return everything that the events need.
//! 3. *Write*: runs one statement ([`selection`]), reads the after images, and verifies that it
//!    wrote only locked rows ([`scope`]).
//! 4. *Emit*: builds the events and inserts them into the outbox, a chunk at a time ([`emit`]).
//!
//! [`path`] decides whether rows are locked first, and whether the statement lists their keys.
//!
//! With the `triggers` option, both strategies add a [`mark`] to the write. On Citus, most writes
//! need the multi-statement strategy, and [`citus`] makes it use other forms of some statements.
//!
//! # Other entry points
//!
//! - [`uncaptured`] runs a write to an uncaptured table that cascades to captured rows.
//! - [`capture_off`] handles the writes inside [`without_capture`](crate::without_capture).
//! - [`snapshot`] emits events for existing rows during a backfill, without changing the rows.
//!   [`batches`] decides how many rows it holds in memory at a time. [`checkpoint`] saves the
//!   [position](backfill_position) of a subscription's backfill.
//! - [`written_tables`] rejects a `WITH` clause that would change captured rows without events.
//! - [`indirect_writes`] follows a write through views, partitions and routines.
//! - [`redirect`] rejects a write that is redirected to another table and would miss events there.
//!
//! Invariant: the engine writes a row and its event atomically, in one statement or in one call of
//! [`atomic`](crate::transaction::atomic). Either both take effect or neither does.
//! Upheld in `transaction/scope.rs`. Tested in `tests/capture/atomicity.rs` and `abort.rs`.
//!
//! On Citus, atomicity also needs the trigger in `hare-seaorm-migration/src/citus.sql`. Tested in
//! `tests/extensions/citus/commits.rs`.

mod assignments;
pub(super) mod backfill_position;
pub(super) mod batches;
pub(super) mod capture_off;
pub(super) mod cascade;
pub(super) mod checkpoint;
pub(super) mod citus;
pub(super) mod emit;
pub(super) mod find;
pub(super) mod indirect_writes;
mod long_write;
pub(super) mod mark;
mod multi_statement;
pub(super) mod outcome;
mod path;
pub(super) mod plan;
pub(super) mod postgres;
mod redirect;
mod restrict;
mod retry;
pub(super) mod route;
pub(super) mod run;
mod scope;
mod selection;
mod single_statement;
pub(super) mod snapshot;
pub(super) mod uncaptured;
pub(super) mod write;
pub(super) mod written_tables;
pub(super) mod zero_key;

#[cfg(feature = "testing")]
pub use find::keys::set_chunk_rows;
pub(crate) use single_statement::trigger_event;
