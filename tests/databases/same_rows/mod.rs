//! Capture never changes which rows a write changes.
//!
//! Each test states the expected rows and result. It runs with plain SeaORM, which confirms them,
//! and then on each captured write path. The events must equal the difference between the rows
//! before and after the write.

mod cascades;
mod case;
mod chunks;
mod partial_keys;
mod paths;
mod policies;
mod races;
mod safeguards;
mod selection;
mod statistics;
mod syntax;
mod tables;
mod values;
mod verification;
mod write;
