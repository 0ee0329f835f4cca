//! Locks the rows of an UPDATE or DELETE before it runs, and reads their before images.
//!
//! A *chunk* is a group of rows that is small enough to hold in memory and to match by key in one
//! statement. [`keys_per_chunk`] returns its size.
//!
//! - [`matching`] locks the rows of a filter, and [`spool`] holds them until the write has run.
//! - [`lock`] builds the locking SELECT, and [`reader`] decodes its rows.
//! - [`report`] adds what a write on MySQL needs to know about that SELECT's session and time.
//! - [`current`] replaces that SELECT if it would start the snapshot of a transaction on MySQL.
//! - [`keys`] builds conditions on primary keys, and [`by_key`] reads rows with them.
//! - [`inserted`] finds the row of a generic insert.
//! - [`paging`] pages through a table in primary key order, which [`index_order`] reads.
//! - [`mysql`] keeps InnoDB from locking more rows than were requested.
//! - [`shards`] splits a locking read for Citus, and makes shard moves wait for it.
//!
//! Invariant: only rows that a SELECT with the caller's filter scans are locked. If more than a
//! chunk of them match, only their keys stay in memory. Tested in
//! `tests/capture/bulk/concurrency.rs` and `memory.rs`.
//!
//! The extra reads use the caller's condition or a key. An upsert does not lock its rows in advance
//! (`capture/engine/multi_statement/upsert/`). The locks can still differ from those of an
//! uncaptured write, so `capture/engine/retry.rs` retries the library's own transaction after a
//! deadlock:
//!
//! - PostgreSQL locks the rows in primary key order. It locks a whole table if policies keep the
//!   rows of a cascade from being locked.
//! - MySQL locks the rows of subqueries even under READ COMMITTED.
//! - On MySQL, the read can use another index than the write would. An upsert on a prefix index can
//!   lock more rows. See `docs/internals/databases.md#writes-that-lock-further-rows`.
//!
//! On MySQL, capture reads rows only with locks, because the first plain read would start the
//! snapshot of the caller's transaction. A catalog query counts as a plain read. Indexes therefore
//! come from `SHOW CREATE TABLE` (`connection/indexes.rs`). Foreign keys are looked up after the
//! rows are locked, and if possible on another connection (`connection/side.rs`).

mod by_key;
pub(super) mod current;
mod index_order;
mod inserted;
pub(crate) mod keys;
mod lock;
mod matching;
pub(super) mod mysql;
pub(crate) mod paging;
mod reader;
mod report;
pub(crate) mod shards;
mod spill_file;
mod spool;

pub(crate) use self::by_key::{
    existing_keys, read_after_cascade, read_by_keys, resolve_stored_keys,
};
pub(crate) use self::inserted::with_stored_values;
pub(crate) use self::lock::{LockFor, lock_despite_policies, select_for_update};
pub(crate) use self::matching::{DIGEST_ALIAS, LockedRows, Target, sort_like};
pub(crate) use self::reader::{Reader, RowOrKey};
pub(crate) use self::report::{Report, Subqueries};
pub(crate) use self::spool::Spool;
