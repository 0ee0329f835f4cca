//! Row history: reading, undoing and erasing changes.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test may panic")]

mod before_undo;
mod both;
mod column_erasure;
mod constraints;
mod entities;
mod erasure;
mod erasure_races;
mod family;
mod forget;
mod gaps;
mod headers;
mod horizon;
mod ignored;
mod key_cascades;
mod library;
mod limits;
mod many_keys;
mod marks;
mod paging;
mod random;
mod read;
mod renames;
mod table_triggers;
mod tenant_erasure;
mod tenants;
mod transactions;
mod unchanged;
mod undo;
mod values;
mod warnings;
