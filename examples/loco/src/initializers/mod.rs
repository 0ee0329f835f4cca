//! Code that Loco runs at startup.

pub mod outbox;
