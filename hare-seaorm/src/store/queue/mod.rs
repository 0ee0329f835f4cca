//! Statements on pending events between claims: due times, parking, rate limits and outcomes.

pub(crate) mod attempts;
pub(crate) mod backlog;
pub(crate) mod due;
pub(crate) mod failure_events;
mod outages;
mod previous;
pub(crate) mod publish;
pub(crate) mod rate_limit;
pub(crate) mod report;
pub(crate) mod settle;
pub(crate) mod waiting;
