//! The tasks that run beside the pipelines.

pub(super) mod monitor;
pub(super) mod notices;
pub(super) mod sweep;
