//! `cargo loco db entities` overwrites this directory.

pub mod notes;
