//! The tests' fixtures: a database for each test, private servers, proxies and shared entities.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "test fixtures may panic and print"
)]

pub mod admin;
pub mod backup;
pub mod bench;
pub mod browser;
pub mod child;
pub mod chromium;
pub mod citus;
pub mod cli;
pub mod consumers;
pub mod cost;
pub mod database;
pub mod events;
mod formatting;
pub mod freeze;
pub mod gate;
pub mod logs;
pub mod port;
pub mod process;
pub mod proxy;
pub mod replica;
mod reuse;
pub mod role;
pub mod rollback;
pub mod server;
pub mod service;
pub mod shop;
pub mod silence;
mod starting;
pub mod statements;
pub mod subscriptions;
pub mod telemetry;
mod template;
pub mod transaction_ids;
pub mod waiting;
pub mod wakeup;

pub use database::{Backend, Empty, Migrator, Private, TestDb, numbers, unique_name};
pub use events::Event;
pub use freeze::{freeze, thaw};
pub use hare_seaorm_test_macros::{
    needs_services, on_backends, on_every_backend, on_every_broker, own_process,
};
pub use port::free_port;
pub use proxy::Proxy;
pub use replica::Replica;
pub use server::Server;
pub use service::Service;
pub use shop::Shop;
pub use starting::{config_problems, start_all};
pub use waiting::within;

// Only the test binaries use it. As a dev-dependency, it fails to build with `full`.
use redis as _;
