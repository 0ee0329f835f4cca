//! The page for operators, as a browser and a program see it.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod audit_log;
mod browser;
mod changes;
mod mounting;
mod page_size;
mod pages;
mod round_trips;
mod site;
mod subscriptions;
