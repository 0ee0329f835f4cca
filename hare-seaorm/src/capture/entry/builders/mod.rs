//! Capturing versions of SeaORM's insert, update and delete builders.
//!
//! Methods such as `Entity::insert_many` and `Entity::update_many` return these builders for a
//! captured entity. Their arguments, results and errors match SeaORM's. If a function signature
//! names a SeaORM builder, import the type from this module instead.
//!
//! A write and its events commit together or not at all. On PostgreSQL, they are normally a single
//! statement. A write that takes several statements runs in its own transaction on a pool, and in a
//! savepoint in a transaction.
//!
//! # Memory use
//!
//! A write that takes several statements builds and inserts its events 5,000 at a time. Meanwhile,
//! it keeps the keys of its rows in memory, and the rows beyond the first 5,000 in an unlinked
//! temporary file. Such a write fails if `TMPDIR` is not writable.
//!
//! All rows are in memory at once in these cases:
//!
//! - The call returns the rows.
//! - On MariaDB and MySQL, the write has a `LIMIT`.
//! - On the other databases, the connection has a custom type, or the default `stream` feature is
//!   disabled.
//!
//! In a cascade, the children of each 5,000 parent rows are in memory at once too.
//!
//! # Unsupported writes
//!
//! The library rejects a write if it cannot determine the affected rows.
//!
//! | Write | Rejected on |
//! |---|---|
//! | Update with a join | MySQL, MariaDB |
//! | Update with a join, with `before_and_after` | SQLite, PostgreSQL (see below) |
//! | Upsert whose update would cascade to captured rows | All databases |
//! | Upsert that changes the primary key | MySQL, MariaDB, SQLite |
//! | Upsert from a `SELECT` | MySQL, MariaDB |
//! | Insert redirected with `insert.query().into_table(...)` | MySQL, MariaDB |
//! | Redirected upsert, or redirected insert that SeaORM runs without `RETURNING` | SQLite |
//! | Redirected upsert, with `before_and_after` | A table that Citus manages |
//! | Write redirected to a table that is captured, or cascades to captured rows | All databases |
//! | Primary key set by an expression | MySQL, MariaDB |
//! | Primary key set by an expression, with `before_and_after` | SQLite, PostgreSQL (see below) |
//! | Primary key set by an expression, if foreign keys cascade the change | All databases |
//! | Write whose own effects change what its filter or `LIMIT` selects | MySQL, MariaDB |
//! | Update or delete with an alias, `ORDER BY` or `LIMIT` | A table that Citus distributes |
//! | Custom SQL with a second statement, or whose comment hides a bound value | All databases |
//! | Write that must read back a row whose declared key is not unique | All databases |
//! | Write to a row with `0000-00-00` in its primary key | MySQL, MariaDB |
//! | Write to two rows whose primary keys differ only in storage format | SQLite |
//!
//! The last case occurs, for example, when two rows have the same timestamp as their key, but only
//! one stores the time zone. The restrictions for `before_and_after` also apply to entities with
//! `skip_unchanged`, to those that refuse a change of their ordering key, and to updates that
//! assign the primary key.
//!
//! An assignment that cannot change a key is allowed:
//!
//! - `SET id = id`, which applications use to lock a row, and `id = LAST_INSERT_ID(id)` in an
//!   upsert.
//! - An upsert's `update_column` for a column that it conflicts on. On MySQL and MariaDB, every
//!   unique index must contain the column. Equal values must be identical, as they are for integers
//!   and UUIDs, but not in a collation that ignores case or trailing spaces, or for PostgreSQL's
//!   `numeric`.
//!
//! With `before_and_after`, PostgreSQL rejects a join or a computed primary key only with the
//! multi-statement [strategy](crate::capture::Strategy). It may also reject an update with a join
//! that assigns nothing but `DEFAULT`.
//!
//! A [`Connection`](crate::Connection) or [`Transaction`](crate::Transaction) also rejects a
//! sea-query statement that:
//!
//! - writes captured rows in a `WITH` clause, directly or through foreign keys, even if the main
//!   statement is a `SELECT`;
//! - writes captured rows and has its own `RETURNING` clause;
//! - writes captured rows and is run with `stream`.
//!
//! # Cancel safety
//!
//! A cancelled single-statement write either takes effect together with its events or has no
//! effect. For a multi-statement write, the outcome depends on the connection:
//!
//! - On a pool, the write is rolled back, unless its commit has already started.
//! - A [`Transaction`](crate::Transaction) becomes rollback-only.
//! - A plain SeaORM transaction may contain a row without its event, so do not commit it.

mod delete;
mod insert;
mod macros;
mod update;

pub use delete::{DeleteMany, DeleteOne, ValidatedDeleteOne};
pub use insert::{Insert, InsertMany, TryInsert};
pub use update::{UpdateMany, UpdateOne, ValidatedUpdateOne};
