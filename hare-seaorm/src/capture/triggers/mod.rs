//! PostgreSQL triggers that capture raw SQL and the writes of other programs.
//!
//! Add `triggers` to an entity's `#[hare(capture(...))]`, or set
//! [`TRIGGERS`](super::CaptureProfile::TRIGGERS) in its profile. Once you [`install`] the triggers,
//! they write the event of every change that the library does not capture itself.
//!
//! ```
//! use hare_seaorm::capture::triggers;
//!
//! # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
//! // For each new entity, after every process that writes its table has the option:
//! triggers::install().run(&db).await?;
//!
//! // After every `Migrator::up`:
//! triggers::refresh().run(&db).await?;
//! # Ok(())
//! # }
//! ```
//!
//! On other databases, the option and these functions do nothing.
//!
//! # Unsupported entities
//!
//! These entities cannot have the option. If their profile sets it, add `triggers = false`.
//!
//! - Entities that need Rust: `extend`, `extend_many`, `sink`, `topic_with`, `ordering_key_with`,
//!   `json_with`, a profile with functions, or a field that only Rust encodes, such as a struct
//!   that is stored as JSON.
//! - Entities with `on_pool = "non_atomic"`.
//! - Entities on a view, except during a [rename](#renaming-a-table).
//! - Entities on a foreign table, a single partition or a table with inheritance children.
//! - Entities on a TimescaleDB hypertable or a table that Citus manages. If you convert a table
//!   that has triggers, run [`remove`].
//! - Entities with a virtual generated column.
//! - A second entity on the same table.
//!
//! # Events
//!
//! A trigger's event equals the library's, with these differences:
//!
//! - It has the header [`ORIGIN_HEADER`].
//! - `changed` lists the fields whose values differ, not those that the statement assigned.
//! - `occurred_at` comes from the database's clock.
//! - A parent's event precedes those of the rows that it cascades to.
//! - A move between partitions is a delete and an insert.
//!
//! An entity that captures only updates therefore gets no event for a raw move between partitions.
//! A move that changes a field of the ordering key fails, unless it also changes the entity's
//! primary key. A script that deletes a row of a partition and inserts it again can count as such a
//! move.
//!
//! `TRUNCATE` produces a delete event for each row. It is refused above `READ COMMITTED` and under
//! forced row-level security, where it could miss rows.
//!
//! Raw SQL can store values that the model cannot hold, or JSON beyond the nesting limit. Relays
//! deliver such events, but `EntityChange` rejects them.
//!
//! The triggers also capture generic inserts and deletes on a plain pool. Each such call first
//! verifies the triggers with a catalog query, and is rejected if they are missing or disabled. So
//! is a raw write on a `Connection`, which repeats that query at most once a second. A generic
//! delete that cascades to captured rows is still rejected.
//!
//! # Settings
//!
//! ```sql
//! SET LOCAL hare_seaorm.headers = '{"actor": "support"}'; -- adds headers to the triggers' events
//! SET LOCAL hare_seaorm.triggers = off;                   -- like `disable_for`
//! ```
//!
//! Any role can use both, so the events are not tamper-proof. A header name that starts with
//! `hare-outbox-` is reserved, and fails the write.
//!
//! # Context headers
//!
//! Raw SQL in a [`Transaction`](crate::Transaction) also gets the headers of
//! [`with_context`](super::with_context), apart from reserved ones and those that the session sets.
//! This adds two round trips to each raw statement that has a context or a trace. In a handler,
//! only such a statement gets the cause.
//!
//! The context does not reach the triggers from `stream_raw`, from ORM writes, or from a pool or a
//! plain transaction. For a script with `LOCK` or `SET TRANSACTION`, the headers are sent as SQL
//! text, which statement logs show.
//!
//! An [undo](crate::history::undo()) always passes its headers to the triggers, which adds two
//! round trips to each of its writes.
//!
//! # Renaming a table
//!
//! During a rolling upgrade, a view under the old name keeps old processes working. It must select
//! directly from the table, without a `WHERE`, other tables, rules or triggers.
//!
//! Each write through the view gets one event, before and after the refresh. The library's events
//! come from the entity of the writing process, and a trigger's from the entity that was last
//! refreshed. In an old process, [`install`] and [`refresh`] skip the entity, and [`remove`]
//! removes the table's triggers. A transaction that is open during the rename, or is the first of
//! its process to update through the view, can fail with a retryable error.
//!
//! # Schema per tenant
//!
//! The triggers write to the outbox that the installing connection sees, so run the calls once for
//! each schema. They never change the triggers of another tenant.
//!
//! If you clone a schema with its triggers, run [`refresh`] in the clone. Until then, its raw
//! writes fail as stale. The same holds for a table that you move to an archive schema and replace,
//! so run [`remove`] before you move it, and [`install`] afterwards.
//!
//! # Checks
//!
//! [`check`](crate::capture::check()) reports dropped or disabled triggers as problems, which keep
//! a relay from starting. It warns if they are not installed, are stale, capture other operations,
//! or lack this process's wakeup or transaction ids. On other databases, it warns that the option
//! does nothing.
//!
//! It is also a problem if the triggers emit a field that this process omits, so [`refresh`] them
//! before a version with a newly `sensitive` field starts. After a rollback, the previous version
//! still starts, unless the newer one has published a field that the previous one marks
//! `sensitive`. That exemption also applies to a new version that only reverts the last refresh.
//!
//! In a process that lacks the option, the check reports a problem. In the other processes, it
//! warns if the outbox's latest 1,000 events include likely duplicates from the past day. During a
//! [rename](#renaming-a-table), an old process warns about the view.
//!
//! # Security
//!
//! The trigger function, `hare_capture_<table>`, runs as the table's owner, so other programs need
//! no privilege on the outbox, and gain none. It has a fixed `search_path`, no other role can
//! execute it, and it refuses to run for any other table. Your own triggers on the outbox inherit
//! that `search_path`, so they must qualify their names.
#![doc(alias = "raw SQL", alias = "psql")]

mod catalog;
pub(crate) mod duplicates;
pub(crate) mod emitted;
mod function;
mod script;
pub(super) mod session;
mod setup;
#[cfg(test)]
mod statement_text;
pub(crate) mod status;
pub(crate) mod unwanted;
mod view;

pub(crate) use self::session::RawContext;
pub use self::session::{ORIGIN_HEADER, disable_for};
pub use self::setup::{Setup, install, refresh, remove};
