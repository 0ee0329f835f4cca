//! Statements that show an outbox to operators. Nothing here locks or writes.

pub(crate) mod budget;
pub(crate) mod events;
pub(crate) mod leases;
#[cfg(feature = "dashboard")]
pub(crate) mod operations;
#[cfg(feature = "dashboard")]
pub(crate) mod search;
#[cfg(feature = "dashboard")]
pub(crate) mod statistics;
pub(crate) mod status;
