//! On PostgreSQL, a write and its events are one statement.

mod abort;
mod concurrency;
mod dropped_foreign_key;
mod statements;
