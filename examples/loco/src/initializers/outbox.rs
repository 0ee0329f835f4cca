//! Starts and stops the outbox relay.

use std::io;
use std::path::PathBuf;

use hare_seaorm::{CallableDelivery, OutboxDelivery, OutboxRelay, RelayHandle, outbox};
use loco_rs::environment::Environment;
use loco_rs::prelude::*;
use serde::Deserialize;
use tokio::fs::File;
use tokio::io::AsyncWriteExt;

pub struct OutboxInitializer;

#[async_trait]
impl Initializer for OutboxInitializer {
    fn name(&self) -> String {
        "outbox".to_owned()
    }

    async fn before_run(&self, ctx: &AppContext) -> Result<()> {
        if ctx.environment == Environment::Test {
            return Ok(());
        }
        let relay = OutboxRelay::new(ctx.db.clone(), delivery(ctx)?);
        let handle = relay.start().await.map_err(Error::wrap)?;
        ctx.shared_store.insert(handle); // dropping the handle would abort the relay
        Ok(())
    }
}

pub async fn stop_relay(ctx: &AppContext) {
    if let Some(handle) = ctx.shared_store.get::<RelayHandle>() {
        tracing::info!("stopping the outbox relay");
        handle.stop().await;
    }
}

/// The `settings` section of the configuration file.
#[derive(Deserialize)]
struct Settings {
    events_file: PathBuf,
}

/// Returns a delivery that appends each event to a file. Replace it with a broker, a webhook or
/// your own function.
fn delivery(ctx: &AppContext) -> Result<impl OutboxDelivery<outbox::Model> + use<>> {
    let path = ctx.config.settings::<Settings>()?.events_file;
    Ok(CallableDelivery::new(move |event: outbox::Model| {
        append(path.clone(), event)
    }))
}

async fn append(path: PathBuf, event: outbox::Model) -> io::Result<()> {
    tracing::info!(topic = %event.topic, "delivering an event");
    let line = format!("{} {}\n", event.topic, event.payload.as_str());
    let mut file = File::options().create(true).append(true).open(path).await?;
    file.write_all(line.as_bytes()).await?;
    file.flush().await
}
