//! Row history: reading, undoing and erasing changes.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test may panic")]

mod both;
mod constraints;
mod entities;
mod forget;
mod gaps;
mod horizon;
mod library;
mod paging;
mod random;
mod read;
mod renames;
mod tenants;
mod unchanged;
mod undo;
mod values;
