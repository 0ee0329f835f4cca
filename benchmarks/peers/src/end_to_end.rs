//! The `end-to-end` scenario, which is the same for every library.
//!
//! While the library's relay runs, concurrent writers enqueue events through the library's API,
//! each in a separate transaction. The measurement ends when the receiver has every event and the
//! library has deleted them all from its tables.

use std::sync::Arc;
use std::time::{Duration, Instant};

use sea_orm::DatabaseConnection;
use tokio::runtime::Handle;

use crate::BoxError;
use crate::queue::{ChangePayload, CountingReceiver, Queue};

/// The topic of every event, for libraries that have topics.
pub const TOPIC: &str = "library.loan.updated";
/// The number of concurrent writers.
pub const WRITERS: u32 = 4;
/// The number of untimed events before a measurement. They open connections and prepare statements.
pub const WARM_UP_EVENTS: u32 = 100;

/// How long a library may take to deliver and delete the events after the last commit.
const TIME_LIMIT: Duration = Duration::from_secs(120);

/// The calls that an application makes to a library.
pub trait Client: Send + Sync + 'static {
    /// Begins a transaction, enqueues event number `number` and commits.
    async fn enqueue(&self, number: u32, payload: ChangePayload) -> Result<(), BoxError>;

    /// Deletes delivered events, for a library that does not delete them promptly by itself.
    ///
    /// This is called after the last delivery, and repeated until the queue is empty.
    async fn clean_up(&self) -> Result<(), BoxError> {
        Ok(())
    }
}

/// Returns the mean time per event, from the first `enqueue` until `queue` is empty. The library's
/// relay must be running, and must deliver to `receiver`.
pub async fn measure(
    db: &DatabaseConnection,
    queue: &Queue,
    client: impl Client,
    receiver: &CountingReceiver,
    events: u32,
) -> Result<Duration, BoxError> {
    let client = Arc::new(client);
    process_events(db, queue, &client, receiver, WARM_UP_EVENTS).await?;
    let start = Instant::now();
    process_events(db, queue, &client, receiver, events).await?;
    Ok(start.elapsed() / events)
}

/// Enqueues `events` events, and waits until they have been delivered and deleted.
async fn process_events<C: Client>(
    db: &DatabaseConnection,
    queue: &Queue,
    client: &Arc<C>,
    receiver: &CountingReceiver,
    events: u32,
) -> Result<(), BoxError> {
    write_events(client, events).await?;
    let finish = async {
        receiver.wait_for(events).await;
        client.clean_up().await?;
        while !queue.is_empty(db).await? {
            tokio::time::sleep(Duration::from_millis(2)).await;
            client.clean_up().await?;
        }
        Ok::<_, BoxError>(())
    };
    match tokio::time::timeout(TIME_LIMIT, finish).await {
        Ok(result) => result,
        Err(_) => Err(format!("events are left in {} after {TIME_LIMIT:?}", queue.tables).into()),
    }
}

/// Divides `events` events between the writers, and waits until all are committed.
///
/// Each writer has its own thread, so the futures of a [`Client`] need not be `Send`.
async fn write_events<C: Client>(client: &Arc<C>, events: u32) -> Result<(), BoxError> {
    let mut writers = Vec::new();
    for first in 0..WRITERS {
        let client = Arc::clone(client);
        writers.push(tokio::task::spawn_blocking(move || {
            Handle::current().block_on(async {
                for number in (first..events).step_by(WRITERS as usize) {
                    client.enqueue(number, ChangePayload::sample()).await?;
                }
                Ok::<_, BoxError>(())
            })
        }));
    }
    for writer in writers {
        writer.await??;
    }
    Ok(())
}
