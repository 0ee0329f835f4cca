//! Benchmarks the relay of the Python package hare-orm, by running `hare_orm.py`.

use std::path::Path;
use std::time::Duration;

use sea_orm::DatabaseConnection;
use tokio::process::Command;

use crate::BoxError;
use crate::end_to_end::{WARM_UP_EVENTS, WRITERS};
use crate::queue::Queue;

const QUEUE: Queue = Queue {
    tables: "hare_orm",
    fill_sql: "INSERT INTO hare_orm (id, topic, payload, headers, created_at, attempts)
        SELECT gen_random_uuid(), 'library.loan.updated', payload::jsonb, '{}', now(), 0 FROM events ORDER BY n",
    count_pending_sql: "SELECT count(*) FROM hare_orm WHERE published_at IS NULL",
};

/// Runs one of the commands of `hare_orm.py`, and returns the time that it reports.
async fn run_script(
    python: &Path,
    url: &str,
    name: &str,
    arguments: &[u32],
) -> Result<Duration, BoxError> {
    let mut command = Command::new(python);
    command
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/hare_orm.py"))
        .arg(url.replacen("postgres:", "postgresql:", 1))
        .arg(name)
        .args(arguments.iter().map(u32::to_string));
    let output = command.output().await?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    let seconds = String::from_utf8(output.stdout)?.trim().parse()?;
    Ok(Duration::from_secs_f64(seconds))
}

/// Creates hare-orm's table.
pub async fn create_table(python: &Path, url: &str) -> Result<(), BoxError> {
    run_script(python, url, "create", &[]).await.map(drop)
}

/// Fills the outbox, and returns the time that hare-orm's relay takes to drain it.
pub async fn drain(
    db: &DatabaseConnection,
    python: &Path,
    url: &str,
    events: u32,
    batch_size: u32,
) -> Result<Duration, BoxError> {
    QUEUE.fill(db).await?;
    let elapsed = run_script(python, url, "drain", &[events, batch_size]).await?;
    QUEUE.verify_and_truncate(db).await?;
    Ok(elapsed)
}

/// Returns the end-to-end time per event. The script follows the same steps as
/// [`measure`](crate::end_to_end::measure).
pub async fn time_end_to_end(
    db: &DatabaseConnection,
    python: &Path,
    url: &str,
    events: u32,
    batch_size: u32,
) -> Result<Duration, BoxError> {
    let arguments = [events, batch_size, WRITERS, WARM_UP_EVENTS];
    let elapsed = run_script(python, url, "end-to-end", &arguments).await?;
    QUEUE.verify_and_truncate(db).await?;
    Ok(elapsed / events)
}
