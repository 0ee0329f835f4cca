//! The entities, custom outbox and migrations of an application that denies warnings and forbids
//! `unsafe`.
#![deny(warnings)]
#![forbid(unsafe_code)]

pub mod billing_outbox;
pub mod invoice;
pub mod loan;
mod migration;

pub use migration::Migrator;
