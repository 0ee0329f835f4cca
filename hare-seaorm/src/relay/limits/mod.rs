//! The limits on when a pipeline may claim and send.

pub(super) mod breaker;
pub(super) mod memory;
pub(super) mod pace;
pub(super) mod pauses;
pub(super) mod rate_limit;
pub(super) mod retries;
pub(super) mod turns;
