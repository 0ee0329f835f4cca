//! Tests of deliveries and wakeups against real servers.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "tests may panic and print measurements"
)]

mod amazon;
mod cloud_events;
mod compacted_topic;
mod databases;
mod deduplication;
mod destinations;
mod headers;
mod inbox;
mod kafka;
mod logs;
mod missed;
mod nats;
mod node;
mod ordering;
mod rabbitmq;
mod redis;
mod redis_cluster;
mod redis_sentinel;
mod redis_server;
mod reports;
mod routes;
mod taskiq;
mod volume;
mod webhook;
