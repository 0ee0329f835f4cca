//! The generated entities, and the hand-written code that extends them.

pub mod _entities;
pub mod notes;
