//! The tasks that write events, in transactions that commit or roll back.
//!
//! A writer first makes a captured update of the key's `account` row, and then enqueues events of
//! that key. The row's counter therefore shows the order of the commits.
//!
//! A *job* is a key that one writer uses for a few transactions. Jobs end throughout a campaign, so
//! their last deliveries happen during the faults, and no later event hides a stale one.
//!
//! The writers of a *shared* key take no lock, so its events commit out of order.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use hare_seaorm::capture::{CaptureProfile, Strategy, backfill};
use hare_seaorm::{Error, OutboxMessage, outbox};
use hare_seaorm_tests::{TestDb, citus};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sea_orm::sea_query::{Expr, ExprTrait};
use sea_orm::{ColumnTrait, DatabaseConnection, DbErr, QueryFilter};
use tokio::task::JoinHandle;
use uuid::Uuid;

use crate::backlog::Backlog;
use crate::routes::{HANGING_TOPIC, PAYMENT_TOPIC, QUOTA, THROTTLING_TOPIC};

pub struct Profile;

impl CaptureProfile for Profile {
    type Outbox = outbox::Entity;
    type Functions = ();

    const STRATEGY: Strategy = citus::strategy(option_env!("HARE_TEST_CITUS"));
}

pub(crate) mod account {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture, serde::Deserialize)]
    #[sea_orm(table_name = "account")]
    #[hare(capture(app = "shop", ordering_key = "{pk}", payload = "before_and_after"))]
    #[hare(capture(profile = super::Profile))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub name: String,
        /// The number of events that were enqueued with this key.
        pub events: i64,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

const WRITERS: u64 = 6;
const KEYS: u32 = 40;
/// The number of keys that are written more often than the others.
const HOT_KEYS: u32 = 3;
/// The number of keys whose events go to all three receivers. These are the last keys, because a
/// hot key that waited for hangs would fill the backlog on its own.
const SPANNING_KEYS: u32 = 8;
/// How often a writer exceeds the throttling receiver's quota, starting with its first commit.
const COMMITS_PER_BURST: u32 = 50;

/// Starts the ordering key of a job.
pub(crate) const JOB_PREFIX: &str = "job-";
const COMMITS_PER_JOB: u32 = 5;

/// Starts a shared ordering key.
pub(crate) const SHARED_PREFIX: &str = "shared-";
/// How long all writers use the same shared key. An old key would have a backlog, behind which no
/// event is late.
const SHARED_KEY_LIFE: Duration = Duration::from_millis(500);
/// Exceeds the relays' poll interval.
const LATE_COMMIT_DELAY: Duration = Duration::from_millis(250);
/// Also exceeds the time to dispatch and claim an event on a busy machine.
const VERY_LATE_COMMIT_DELAY: Duration = Duration::from_secs(1);

/// A writer's record of a transaction.
#[derive(Debug)]
pub(crate) struct Transaction {
    pub(crate) ids: Vec<Uuid>,
    pub(crate) outcome: Outcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Committed,
    RolledBack,
    /// The commit returned an error, so it may or may not have taken effect.
    Unknown,
}

#[derive(Debug)]
pub(crate) struct Writers {
    should_stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Vec<Transaction>>>,
    backfill_task: Option<JoinHandle<()>>,
}

impl Writers {
    /// Spreads the writers over `pools`, one for each node. A backfill runs only with a single
    /// node, because its row locks do not reach others.
    pub(crate) fn start(
        t: &TestDb,
        pools: &[DatabaseConnection],
        seed: u64,
        backlog: Arc<Backlog>,
    ) -> Self {
        let should_stop = Arc::new(AtomicBool::new(false));
        let tasks = (0..WRITERS)
            .zip(pools.iter().cycle())
            .map(|(number, pool)| {
                let (db, rng) = (
                    pool.clone(),
                    StdRng::seed_from_u64(seed ^ (number + 1) << 32),
                );
                tokio::spawn(write(
                    db,
                    rng,
                    Arc::clone(&should_stop),
                    Arc::clone(&backlog),
                ))
            });
        Self {
            tasks: tasks.collect(),
            backfill_task: (pools.len() == 1).then(|| {
                tokio::spawn(backfill_repeatedly(
                    t.db.clone(),
                    Arc::clone(&should_stop),
                    backlog,
                ))
            }),
            should_stop,
        }
    }

    /// Waits for the transactions in flight, and returns the records of all transactions.
    pub(crate) async fn stop(self) -> Vec<Transaction> {
        self.should_stop.store(true, Ordering::Relaxed);
        let mut transactions = Vec::new();
        for task in self.tasks {
            transactions.extend(task.await.unwrap());
        }
        if let Some(backfill_task) = self.backfill_task {
            backfill_task.await.unwrap();
        }
        transactions
    }
}

pub(crate) async fn create_accounts(t: &TestDb) {
    t.execute("CREATE TABLE account (name VARCHAR(20) PRIMARY KEY, events BIGINT NOT NULL)")
        .await;
    for key in 0..KEYS {
        t.execute(&format!("INSERT INTO account VALUES ('{}', 0)", name(key)))
            .await;
    }
}

fn name(key: u32) -> String {
    format!("key-{key}")
}

/// Returns the topic of the hanging or the throttling receiver, each with a probability of 5%, and
/// otherwise `usual`.
fn any_topic(rng: &mut StdRng, usual: &'static str) -> &'static str {
    match rng.random_range(0..20) {
        0 => HANGING_TOPIC,
        1 => THROTTLING_TOPIC,
        _ => usual,
    }
}

async fn write(
    db: DatabaseConnection,
    mut rng: StdRng,
    should_stop: Arc<AtomicBool>,
    backlog: Arc<Backlog>,
) -> Vec<Transaction> {
    let mut transactions = Vec::new();
    let mut commits = 0_u32;
    let mut job = Uuid::now_v7();
    while !should_stop.load(Ordering::Relaxed) {
        tokio::time::sleep(Duration::from_millis(rng.random_range(0..20))).await;
        if backlog.has_room() {
            let has_burst = commits.is_multiple_of(COMMITS_PER_BURST);
            let transaction = transact(&db, &mut rng, has_burst, job).await;
            commits += u32::from(transaction.outcome == Outcome::Committed);
            // A commit with an unknown outcome could still overlap the next transaction.
            if commits.is_multiple_of(COMMITS_PER_JOB) || transaction.outcome == Outcome::Unknown {
                job = Uuid::now_v7();
            }
            transactions.push(transaction);
        }
    }
    transactions
}

/// Runs one backfill of the accounts after another.
async fn backfill_repeatedly(
    db: DatabaseConnection,
    should_stop: Arc<AtomicBool>,
    backlog: Arc<Backlog>,
) {
    let mut last = None;
    while !should_stop.load(Ordering::Relaxed) {
        tokio::time::sleep(Duration::from_millis(100)).await;
        if !backlog.has_room() {
            continue;
        }
        let mut reached = last.clone();
        let run = backfill::<account::Entity>(&db).batch_size(7);
        let run = match last {
            Some(last) => run.after(last),
            None => run,
        };
        let result = run
            .on_progress(|progress| reached = Some(progress.last()))
            .await;
        // An interrupted backfill resumes from its last position.
        last = reached.filter(|_| result.is_err());
    }
}

async fn transact(
    db: &DatabaseConnection,
    rng: &mut StdRng,
    has_burst: bool,
    job: Uuid,
) -> Transaction {
    let mut ids = Vec::new();
    let outcome = match begin_and_write(db, rng, has_burst, job, &mut ids).await {
        Err(error) => {
            let ours = Error::find(&error);
            let is_expected = matches!(
                ours,
                None | Some(Error::Database { .. } | Error::Retryable { .. })
            );
            assert!(is_expected, "{error:?}");
            Outcome::RolledBack
        }
        Ok(transaction) => match rng.random_range(0..10) {
            0 => {
                drop(transaction);
                Outcome::RolledBack
            }
            1 => {
                let _ = transaction.rollback().await;
                Outcome::RolledBack
            }
            _ => match transaction.commit().await {
                Ok(()) => Outcome::Committed,
                Err(_) => Outcome::Unknown,
            },
        },
    };
    Transaction { ids, outcome }
}

async fn begin_and_write(
    db: &DatabaseConnection,
    rng: &mut StdRng,
    has_burst: bool,
    job: Uuid,
    ids: &mut Vec<Uuid>,
) -> Result<hare_seaorm::Transaction, DbErr> {
    let transaction = hare_seaorm::begin(db).await?;
    if rng.random_ratio(1, 4) {
        let period = UNIX_EPOCH.elapsed().unwrap().as_millis() / SHARED_KEY_LIFE.as_millis();
        let key = format!("{SHARED_PREFIX}{period}");
        let line = OutboxMessage::new("shop.mail", &"")?.ordering_key(key);
        ids.push(outbox::enqueue(&transaction, line).await?.event.id);
        match rng.random_range(0..10) {
            0 | 1 => tokio::time::sleep(LATE_COMMIT_DELAY).await,
            2 => tokio::time::sleep(VERY_LATE_COMMIT_DELAY).await,
            _ => {}
        }
    }
    // Lock the keys in sorted order, to avoid deadlocks.
    let keys: BTreeSet<u32> = (0..rng.random_range(0..4))
        .map(|_| {
            let among = if rng.random_ratio(1, 10) {
                HOT_KEYS
            } else {
                KEYS
            };
            rng.random_range(0..among)
        })
        .collect();
    for key in keys {
        let is_spanning = key >= KEYS - SPANNING_KEYS;
        let (key, events) = (name(key), rng.random_range(1..4));
        account::Entity::update_many()
            .col_expr(
                account::Column::Events,
                Expr::col(account::Column::Events).add(events),
            )
            .filter(account::Column::Name.eq(&key))
            .exec(&transaction)
            .await?;
        for number in 0..events {
            let topic = if is_spanning {
                any_topic(rng, "shop.order")
            } else {
                "shop.order"
            };
            let message = OutboxMessage::new(topic, &number)?.ordering_key(&key);
            ids.push(outbox::enqueue(&transaction, message).await?.event.id);
        }
    }
    let topic = if job.as_u128().is_multiple_of(2) {
        "shop.order"
    } else {
        "shop.mail"
    };
    let payment = rng.random_ratio(1, 10).then_some(PAYMENT_TOPIC);
    for topic in payment.into_iter().chain([topic]) {
        let step = OutboxMessage::new(topic, &"")?.ordering_key(format!("{JOB_PREFIX}{job}"));
        ids.push(outbox::enqueue(&transaction, step).await?.event.id);
    }
    let keyless = OutboxMessage::new(any_topic(rng, "shop.mail"), &"")?;
    ids.push(outbox::enqueue(&transaction, keyless).await?.event.id);
    if has_burst {
        for number in 0..2 * QUOTA {
            let message = OutboxMessage::new(THROTTLING_TOPIC, &number)?;
            ids.push(outbox::enqueue(&transaction, message).await?.event.id);
        }
    }
    Ok(transaction)
}
