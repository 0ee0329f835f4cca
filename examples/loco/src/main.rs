//! A Loco application that captures its writes and runs a relay from an initializer.
//!
//! Run it with `cargo loco start` in this directory. It uses SQLite and needs no server. Then add a
//! note, and its event appears in `events.log`:
//!
//! ```sh
//! curl localhost:5150/api/notes -H 'content-type: application/json' -d '{"title": "Dune"}'
//! ```
//!
//! `docs/reference/adopting.md` explains the setup, and `scripts/loco` tests it.

mod app;
mod controllers;
mod initializers;
mod migration;
mod models;

#[tokio::main]
async fn main() -> loco_rs::Result<()> {
    loco_rs::cli::main::<app::App, migration::Migrator>().await
}
