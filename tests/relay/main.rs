//! Tests of the relay: claiming, delivery, settling and recovery from failures.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "tests may panic and print measurements"
)]

mod attempts;
mod backlog;
mod blocked_threads;
mod cancel;
mod claim;
mod cleanup;
mod concurrency;
mod cost;
mod crash;
mod dead_letters;
mod deadlines;
mod deliver;
mod failover;
mod flow;
mod handler_tasks;
mod handlers;
mod headers;
mod health;
mod lanes;
mod late_commits;
mod lease;
mod lifecycle;
mod lost_leases;
mod memory;
mod notices;
mod observer;
mod panics;
mod pauses;
mod pipelines;
mod policy;
mod probes;
mod rate_limits;
mod replay;
mod restored_pauses;
mod retention;
mod retrying;
mod route_sql;
mod router;
mod routes;
mod rules;
mod settle;
mod start;
mod steady;
mod suspects;
mod telemetry;
mod test_clock;
mod topics;
mod unavailable;
