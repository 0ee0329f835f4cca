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
//! # Settings
//!
//! ```sql
//! SET LOCAL hare_seaorm.headers = '{"actor": "support"}'; -- adds headers to the triggers' events
//! SET LOCAL hare_seaorm.triggers = off;                   -- like `disable_for`
//! ```
//!
//! Any role can use both, so the events are not tamper-proof. Raw SQL in a
//! [`Transaction`](crate::Transaction) also gets the headers of
//! [`with_context`](super::with_context).
#![doc(alias = "raw SQL", alias = "psql")]

mod catalog;
pub(crate) mod duplicates;
mod function;
mod script;
pub(super) mod session;
mod setup;
#[cfg(test)]
mod statement_text;
pub(crate) mod status;
pub(crate) mod unwanted;
mod view;

pub use self::session::{ORIGIN_HEADER, disable_for};
pub use self::setup::{Setup, install, refresh, remove};
