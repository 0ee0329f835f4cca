//! Makes several statements atomic, on a pool or inside any transaction.
//!
//! Invariant: a row and its event are committed together or not at all. Enforced in [`atomic`], and
//! tested in `tests/capture/atomicity.rs` and `abort.rs`.

mod savepoint;
mod scope;

pub(crate) use savepoint::{ResumedWrite, Savepoint};
pub(crate) use scope::{Abort, Written, atomic, atomic_or_undo, deliver_signals, in_one_statement};
