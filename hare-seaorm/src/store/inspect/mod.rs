//! Statements that show an outbox to operators. Nothing here locks or writes.

pub(crate) mod budget;
pub(crate) mod events;
pub(crate) mod leases;
mod outages;
#[cfg(feature = "dashboard")]
pub(crate) mod search;
pub(crate) mod status;
