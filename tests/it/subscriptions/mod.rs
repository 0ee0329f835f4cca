//! Subscriptions: several consumers of one outbox, each with its own delivery state.

mod backfill;
mod changes;
mod config;
mod cost;
mod delivery;
mod deploys;
mod erasure;
mod fixtures;
mod helpers;
mod independence;
mod monitoring;
mod plain_relays;
mod program;
mod retention;
mod run_time;
mod start;
