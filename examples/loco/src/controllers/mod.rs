//! The HTTP API.

pub mod notes;
