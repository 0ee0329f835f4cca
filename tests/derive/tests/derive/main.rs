//! The macros as users see them: valid attributes in each entity format, and compile errors.

extern crate hare_seaorm as hare;

// Public, so that `missing_docs` applies to the generated items.
pub mod behavior;
pub mod compact;
pub mod expanded;
pub mod model;
pub mod outbox_event;
pub mod renamed_crate;

mod compiler;
mod ui;
