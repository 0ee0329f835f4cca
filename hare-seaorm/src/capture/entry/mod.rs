//! The entry points through which a write reaches the capture engine.
//!
//! | The application calls | Module |
//! |---|---|
//! | A method that the derive generates, such as `ActiveModel::update` | [`methods`] |
//! | SeaORM's trait method of the same name, from generic code | [`hooks`] |
//! | A builder, such as `Entity::update_many` | [`builders`] |
//! | A method that adds or removes many-to-many links | [`links`] |
//! | `update_each` or `insert_select` | [`many`] |
//! | Any sea-query statement on a `Connection` or `Transaction` | [`any_statement`] |
//! | `backfill` | [`backfill`] |
//! | `Start::Backfill` | [`subscription_backfill`] |
//!
//! Invariant: a statement is captured once.
//!
//! - On a capturing connection, the connection captures a generic write, and the generated hooks
//!   run only the user's hooks (`Conn::captures_statements`).
//! - The engine's own statements are not captured again.
//! - Capture triggers skip exactly the tables that a statement marks: its own, and those of the
//!   dependent rows that the engine found (`capture/engine/mark.rs`). They never skip the writes of
//!   another trigger. Tested with random programs in `tests/triggers/programs/`.

mod any_statement;
pub(super) mod backfill;
mod backfill_order;
pub mod builders;
mod counted;
mod deleted_rows;
pub(super) mod expected;
pub mod hooks;
pub mod links;
pub(super) mod many;
pub mod methods;
pub(crate) mod subscription_backfill;
mod updated_rows;
