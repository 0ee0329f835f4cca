//! The background tasks of a running relay.

pub(super) mod floors;
pub(super) mod monitor;
pub(super) mod notices;
pub(super) mod sweep;
