//! The events of a claim: their lanes, leases, headers and outcomes.

pub(super) mod causes;
pub(super) mod failure;
pub(super) mod key_locks;
pub(super) mod lane;
pub(super) mod lease;
pub(super) mod marks;
pub(super) mod outcomes;
pub(super) mod pacer;
pub(super) mod skipped;
pub(super) mod splitter;
pub(super) mod suspects;
pub(super) mod task;
