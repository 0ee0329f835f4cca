//! Adds and removes tenants at run time, each with its own outbox and relay, within a fixed
//! connection budget. `lib.rs` has the code that manages them.
//!
//! Run it with `cargo run -p tenants`. It uses a temporary SQLite file per tenant and needs no
//! server. If `DATABASE_URL` is set to a `postgres://` URL, it uses a schema per tenant instead.
//! The schemas `tenant_acme`, `tenant_globex` and `tenant_initech` remain afterwards.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::future::ready;

use hare_seaorm::{CallableDelivery, OutboxMessage, outbox};
use tenants::{Budget, Storage, Tenants};
use tokio::sync::mpsc;

const POOL_SIZE: u32 = 3;

const BUDGET: Budget = Budget {
    connections: 8,
    memory_bytes: 64 * 1024 * 1024,
};

/// Adds a tenant, enqueues an event in its outbox and waits until its relay has delivered it.
async fn onboard(tenants: &mut Tenants, name: &'static str) -> Result<(), Box<dyn Error>> {
    let (sender, mut delivered) = mpsc::unbounded_channel();
    let delivery = CallableDelivery::new(move |event: outbox::Model| {
        println!("{name} received {} {}", event.topic, event.payload.as_str());
        ready(sender.send(event.id))
    });
    let db = tenants.add(name, POOL_SIZE, delivery).await?;
    let free = tenants.free_connections();
    println!("added {name}; free connections: {free}");

    let welcome = outbox::enqueue(&db, OutboxMessage::new("tenant.welcomed", name)?).await?;
    // An interrupted run may have left earlier events in the outbox.
    while let Some(id) = delivered.recv().await {
        if id == welcome.event.id {
            break;
        }
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let storage = match std::env::var("DATABASE_URL") {
        Ok(url) if url.starts_with("postgres") => Storage::PostgresSchemas(url),
        Ok(_) => {
            return Err("DATABASE_URL is not a postgres:// URL: unset it to use SQLite".into());
        }
        Err(_) => Storage::SqliteFiles(directory.path().to_owned()),
    };
    let mut tenants = Tenants::new(storage, BUDGET);

    onboard(&mut tenants, "acme").await?;
    onboard(&mut tenants, "globex").await?;
    // The budget has no room for a third tenant.
    if let Err(error) = onboard(&mut tenants, "initech").await {
        println!("{error}");
    }

    tenants.remove("acme").await?;
    let free = tenants.free_connections();
    println!("removed acme; free connections: {free}");
    onboard(&mut tenants, "initech").await?;

    tenants.shutdown().await?;
    Ok(())
}
