//! Turns a change into an event: its topic, ordering key, headers and payload. Runs no SQL.
//!
//! Start at [`draft`], which combines the other modules.

mod additions;
mod captured_change;
pub(crate) mod cloud_events;
pub(crate) mod draft;
pub(crate) mod envelope;
pub(crate) mod exact;
pub(crate) mod key_change;
mod outbox_columns;
pub(crate) mod routing;
pub(crate) mod tenant;
pub(crate) mod unchanged;
