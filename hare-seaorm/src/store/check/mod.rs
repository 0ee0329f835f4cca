//! Queries that verify an outbox and its server, for the startup check and for relays.

pub(crate) mod citus;
pub(crate) mod direct_topics;
pub(crate) mod engines;
pub(crate) mod format;
pub(crate) mod hidden;
pub(crate) mod sample;
pub(crate) mod sequence;
pub(crate) mod survey;
