//! A cleanup that runs throughout the campaign, and a record of the events that it deletes.
//!
//! Running relays apply their retention only once a minute, so the test runs the cleanup itself.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hare_seaorm::Error;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::DatabaseConnection;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use uuid::Uuid;

use crate::routes::PAYMENT_TOPIC;

/// How long events are kept after their dispatch. Other topics are kept forever.
///
/// With zero, an event stays only because a subscription needs it. The longer period leaves events
/// for the subscription that is added halfway, and bounds their number in a long campaign.
const RETENTIONS: [(&str, Duration); 4] = [
    ("shop.order", Duration::ZERO),
    ("shop.mail", Duration::ZERO),
    (PAYMENT_TOPIC, Duration::ZERO),
    ("shop.account.*", Duration::from_secs(30)),
];

const CLEANUP_INTERVAL: Duration = Duration::from_millis(200);

/// Creates a trigger that copies each deleted event to the table `deleted_event`. The copy commits
/// and replicates with the deletion, so the checks know every event whatever the faults were.
pub(crate) async fn record_deletions(t: &TestDb) {
    const COPY: &str = "INSERT INTO deleted_event \
        VALUES (OLD.sequence, OLD.id, OLD.topic, OLD.ordering_key, OLD.payload, OLD.published_at)";
    t.execute(
        "CREATE TABLE deleted_event AS \
         SELECT sequence, id, topic, ordering_key, payload, published_at \
         FROM hare_outbox WHERE 1 = 0",
    )
    .await;
    let action = if t.backend == Backend::Postgres {
        t.execute(&format!(
            "CREATE FUNCTION record_deletion() RETURNS trigger LANGUAGE plpgsql \
             AS 'BEGIN {COPY}; RETURN NULL; END'"
        ))
        .await;
        "EXECUTE FUNCTION record_deletion()".to_owned()
    } else if t.backend == Backend::Sqlite {
        format!("BEGIN {COPY}; END")
    } else {
        COPY.to_owned()
    };
    t.execute(&format!(
        "CREATE TRIGGER record_deletion AFTER DELETE ON hare_outbox FOR EACH ROW {action}"
    ))
    .await;
}

/// Counts the events that are within a retention period other than zero.
pub(crate) async fn count_retained(t: &TestDb) -> usize {
    let mut events = "hare_outbox WHERE NOT releases_key".to_owned();
    for (topic, _) in RETENTIONS.iter().filter(|(_, keep)| keep.is_zero()) {
        events += &format!(" AND topic <> '{topic}'");
    }
    usize::try_from(t.count(&events).await).unwrap()
}

/// The task that runs the cleanups.
#[derive(Debug)]
pub(crate) struct Cleaner {
    should_stop: Arc<AtomicBool>,
    /// Held during each cleanup.
    lock: Arc<Mutex<()>>,
    task: JoinHandle<()>,
}

impl Cleaner {
    pub(crate) fn start(db: DatabaseConnection) -> Self {
        let should_stop = Arc::new(AtomicBool::new(false));
        let lock = Arc::new(Mutex::new(()));
        Self {
            task: tokio::spawn(clean(db, Arc::clone(&should_stop), Arc::clone(&lock))),
            should_stop,
            lock,
        }
    }

    /// Waits for the cleanup in flight, and returns the ids of the events that are past retention.
    /// A cleanup has either deleted them, or marked them because a subscription still needs them.
    pub(crate) async fn expired(&self, t: &TestDb) -> HashSet<Uuid> {
        const EXPIRED: &str = "SELECT id FROM deleted_event UNION ALL \
            SELECT id FROM hare_outbox WHERE published_at IS NOT NULL AND releases_key";
        let _guard = self.lock.lock().await;
        let rows = t.rows(EXPIRED).await;
        let ids = rows.iter().map(|row| row.try_get_by_index(0).unwrap());
        ids.collect()
    }

    pub(crate) async fn stop(self) {
        self.should_stop.store(true, Ordering::Relaxed);
        self.task.await.unwrap();
    }
}

async fn clean(db: DatabaseConnection, should_stop: Arc<AtomicBool>, lock: Arc<Mutex<()>>) {
    while !should_stop.load(Ordering::Relaxed) {
        for (pattern, keep) in RETENTIONS {
            let admin = OutboxAdmin::new(db.clone()).topics([pattern]);
            let _guard = lock.lock().await;
            match admin.cleanup_published(keep).await {
                // The statements fail while the server is down.
                Ok(_) | Err(Error::Database { .. } | Error::Retryable { .. }) => {}
                Err(error) => panic!("{error:?}"),
            }
        }
        tokio::time::sleep(CLEANUP_INTERVAL).await;
    }
}
