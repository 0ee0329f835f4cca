//! Fixtures for the relay tests: event writers, row accessors, scripted deliveries and statement
//! watchers.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::delivery::{BatchLimits, DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    InProcessWakeup, OutboxMessage, OutboxRelay, OutboxWakeup, Receiver, TopicRouter,
};
use sea_orm::{ConnectionTrait, DatabaseConnection, TransactionTrait};
use tokio::sync::{mpsc, oneshot};

use crate::database::count_innodb_sessions;
use crate::wakeup::RecordingWakeup;
use crate::{Backend, TestDb, within};

pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_secs(60);

/// Arguments for [`TestDb::count`].
pub const UNPUBLISHED: &str = "hare_outbox WHERE published_at IS NULL";
pub const LEASED: &str = "hare_outbox WHERE lease_token IS NOT NULL";

/// How the routes of a router are assigned to pipelines.
#[derive(Debug, Clone, Copy)]
pub enum Layout {
    PipelinePerRoute,
    /// The router is wrapped in a `Receiver`, so its routes are destinations of one pipeline.
    SharedPipeline,
}

impl Layout {
    pub const ALL: [Self; 2] = [Self::PipelinePerRoute, Self::SharedPipeline];

    pub fn apply(self, router: TopicRouter) -> Arc<dyn OutboxDelivery> {
        match self {
            Self::PipelinePerRoute => Arc::new(router),
            Self::SharedPipeline => Arc::new(Receiver::new("all", router)),
        }
    }

    /// Empties the outbox, and prints the layout so that the output of a failed test shows it.
    pub async fn reset(self, t: &TestDb) {
        println!("{self:?}");
        t.execute("DELETE FROM hare_outbox").await;
    }
}

/// Returns a relay without jitter or a wakeup. Its poll interval is a day.
pub fn relay(db: &DatabaseConnection, delivery: impl OutboxDelivery<Model>) -> OutboxRelay {
    OutboxRelay::new(db.clone(), delivery)
        .without_wakeup()
        .retry_jitter(0.0)
        .poll_interval(24 * 60 * MINUTE)
}

/// Like [`relay`], with a clock that the test advances.
pub fn relay_with_clock(
    db: &DatabaseConnection,
    delivery: impl OutboxDelivery<Model>,
) -> (OutboxRelay, TestClock) {
    let clock = TestClock::new();
    (relay(db, delivery).clock(clock.clone()), clock)
}

/// Writes an event without waking any relay, and returns its sequence.
pub async fn write(t: &TestDb, topic: &str, key: Option<&str>) -> i64 {
    let mut message = OutboxMessage::new(topic, &"body")
        .unwrap()
        .wakeup(Arc::new(RecordingWakeup::default()));
    if let Some(key) = key {
        message = message.ordering_key(key);
    }
    outbox::enqueue(&t.db, message)
        .await
        .unwrap()
        .event
        .sequence
}

/// Writes an event for each key, in order. `""` stands for no key.
pub async fn write_keys<const N: usize>(t: &TestDb, keys: [&str; N]) -> [i64; N] {
    let mut sequences = [0; N];
    for (sequence, key) in sequences.iter_mut().zip(keys) {
        *sequence = write(t, "shop.order", (!key.is_empty()).then_some(key)).await;
    }
    sequences
}

pub fn message(topic: &str) -> OutboxMessage {
    OutboxMessage::new(topic, &"body").unwrap()
}

/// Writes events in bulk without waking any relay, and returns their sequences.
pub async fn write_messages(
    t: &TestDb,
    messages: impl IntoIterator<Item = OutboxMessage>,
) -> Vec<i64> {
    write_and_wake(t, messages, &Arc::new(InProcessWakeup::new())).await
}

/// Writes events in one transaction, signals `wakeup` and returns their sequences.
pub async fn write_and_wake(
    t: &TestDb,
    messages: impl IntoIterator<Item = OutboxMessage>,
    wakeup: &Arc<InProcessWakeup>,
) -> Vec<i64> {
    let wakeup: Arc<dyn OutboxWakeup> = wakeup.clone();
    let messages: Vec<OutboxMessage> = messages
        .into_iter()
        .map(|message| message.wakeup(Arc::clone(&wakeup)))
        .collect();
    let written = outbox::enqueue_many(&t.db, messages).await.unwrap();
    written
        .iter()
        .map(|enqueued| enqueued.event.sequence)
        .collect()
}

/// Returns an SQL expression for the database's current time plus `seconds`.
pub fn at(t: &TestDb, seconds: f64) -> String {
    match t.backend {
        Backend::Postgres => format!("(now() + {seconds} * interval '1 second')"),
        Backend::MariaDb | Backend::MySql => format!(
            "(UTC_TIMESTAMP(6) + INTERVAL {} MICROSECOND)",
            (seconds * 1e6).round()
        ),
        Backend::Sqlite => {
            format!("strftime('%Y-%m-%d %H:%M:%f000+00:00', 'now', '{seconds:+} seconds')")
        }
    }
}

/// Updates an event's row with raw SQL.
pub async fn set(t: &TestDb, sequence: i64, assignments: &str) {
    t.execute(&format!(
        "UPDATE hare_outbox SET {assignments} WHERE sequence = {sequence}"
    ))
    .await;
}

pub async fn row(t: &TestDb, sequence: i64) -> Model {
    let rows = t.outbox().await;
    rows.into_iter()
        .find(|row| row.sequence == sequence)
        .expect("the row exists")
}

/// Returns the SQL literal of a lease token that belongs to no relay.
pub fn foreign_token(t: &TestDb) -> &'static str {
    match t.backend {
        Backend::Postgres => "'018f0000-0000-7000-8000-000000000001'",
        Backend::MariaDb | Backend::MySql | Backend::Sqlite => {
            "x'018f0000000070008000000000000001'"
        }
    }
}

pub fn sequences(events: &[Model]) -> Vec<i64> {
    events.iter().map(|event| event.sequence).collect()
}

/// A send that waits for the test to answer it.
#[derive(Debug)]
pub struct Send {
    pub event: Model,
    pub answer: oneshot::Sender<Result<(), DeliveryError>>,
}

impl Send {
    pub fn accept(self) -> Model {
        self.answer.send(Ok(())).unwrap();
        self.event
    }

    pub fn fail(self, error: DeliveryError) {
        self.answer.send(Err(error)).unwrap();
    }
}

/// A delivery that passes each send to the test, which supplies the result.
#[derive(Debug)]
pub struct ManualDelivery {
    sends: mpsc::UnboundedSender<Send>,
    sends_individually: bool,
    pub closed: Arc<tokio::sync::Semaphore>,
}

/// The test's end of a [`ManualDelivery`].
#[derive(Debug)]
pub struct Sends {
    sends: mpsc::UnboundedReceiver<Send>,
    /// Gains a permit each time the delivery is closed.
    pub closed: Arc<tokio::sync::Semaphore>,
}

pub fn manual_delivery() -> (ManualDelivery, Sends) {
    let (sender, sends) = mpsc::unbounded_channel();
    let closed = Arc::new(tokio::sync::Semaphore::new(0));
    (
        ManualDelivery {
            sends: sender,
            sends_individually: false,
            closed: Arc::clone(&closed),
        },
        Sends { sends, closed },
    )
}

/// Like [`manual_delivery`], but the relay calls the delivery as it calls a function.
pub fn manual_handler() -> (ManualDelivery, Sends) {
    let (mut delivery, sends) = manual_delivery();
    delivery.sends_individually = true;
    (delivery, sends)
}

impl Sends {
    /// Waits for `count` sends, and leaves them unanswered.
    pub async fn take(&mut self, count: usize) -> Vec<Send> {
        let mut sends = Vec::new();
        for _ in 0..count {
            sends.push(self.next().await);
        }
        sends
    }

    /// Accepts each of the next `count` sends as it starts, and returns their events.
    pub async fn accept(&mut self, count: usize) -> Vec<Model> {
        let mut events = Vec::new();
        for _ in 0..count {
            events.push(self.next().await.accept());
        }
        events
    }

    pub async fn next(&mut self) -> Send {
        within(self.sends.recv())
            .await
            .expect("the delivery has not been dropped")
    }

    pub fn is_empty(&mut self) -> bool {
        self.sends.is_empty()
    }
}

#[async_trait::async_trait]
impl OutboxDelivery for ManualDelivery {
    async fn deliver(&self, event: &Model) -> Result<Receipt, DeliveryError> {
        let (answer, answered) = oneshot::channel();
        self.sends
            .send(Send {
                event: event.clone(),
                answer,
            })
            .expect("the test has not dropped its `Sends`");
        match answered.await {
            Ok(answer) => answer.map(|()| Receipt::default()),
            // The test dropped the send without answering it.
            Err(_) => std::future::pending().await,
        }
    }

    fn sends_individually(&self) -> bool {
        self.sends_individually
    }

    fn skips_without_sending(&self, event: &Model) -> bool {
        event.topic == "skipped"
    }

    async fn close(&self) -> Result<(), DeliveryError> {
        self.closed.add_permits(1);
        Ok(())
    }
}

type Answers = Vec<Result<Receipt, DeliveryError>>;
type Responder = Box<dyn Fn(&[Model]) -> Answers + std::marker::Send + Sync>;

/// A delivery that records each batch and gets its results from a closure.
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct Batches {
    pub seen: Arc<Mutex<Vec<Vec<i64>>>>,
    pub answer: Responder,
    pub keeps_order: bool,
}

impl Batches {
    pub fn new(answer: impl Fn(&[Model]) -> Answers + std::marker::Send + Sync + 'static) -> Self {
        Self {
            seen: Arc::default(),
            answer: Box::new(answer),
            keeps_order: false,
        }
    }

    pub fn accepting() -> Self {
        Self::new(|events| events.iter().map(|_| Ok(Receipt::default())).collect())
    }

    /// Fails the events with these sequences.
    pub fn refusing(refused: &[i64]) -> Self {
        let refused = refused.to_vec();
        Self::new(move |events| {
            let answer = |event: &Model| match refused.contains(&event.sequence) {
                true => Err(DeliveryError::failed("refused")),
                false => Ok(Receipt::default()),
            };
            events.iter().map(answer).collect()
        })
    }
}

#[async_trait::async_trait]
impl OutboxDelivery for Batches {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        unreachable!("batches only")
    }

    async fn deliver_batch(&self, events: &[Model], _: BatchLimits) -> Answers {
        self.seen.lock().unwrap().push(sequences(events));
        (self.answer)(events)
    }

    fn keeps_key_order(&self) -> bool {
        self.keeps_order
    }
}

/// Returns whether the statement ends with the library's comment for `label`.
pub fn is_for(sql: &str, label: &str) -> bool {
    sql.ends_with(&format!("/* hare: {label} */"))
}

/// Returns whether a started relay runs this statement on a timer, even if the outbox is empty.
pub fn is_background(sql: &str) -> bool {
    let labels = [
        "checking for pending events",
        "measuring the lag",
        "counting the backlog",
        "counting delivered events",
    ];
    labels.iter().any(|label| is_for(sql, label))
}

/// Records the statements of a pool as they complete.
#[derive(Debug)]
pub struct Seen(mpsc::UnboundedReceiver<String>);

impl Seen {
    pub fn watch(db: &mut DatabaseConnection) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        db.set_metric_callback(move |info| drop(sender.send(info.statement.sql.clone())));
        Self(receiver)
    }

    /// Waits for the next statement with this [label](is_for).
    pub async fn wait_for(&mut self, label: &str) {
        while !is_for(
            &within(self.0.recv())
                .await
                .expect("the pool has not been dropped"),
            label,
        ) {}
    }

    /// Removes and returns the statements that have been recorded so far.
    pub fn drain(&mut self) -> Vec<String> {
        std::iter::from_fn(|| self.0.try_recv().ok()).collect()
    }
}

/// Like [`run_after`], but executes `sql` in another session.
pub fn execute_after(
    db: &mut DatabaseConnection,
    t: &Arc<TestDb>,
    label: &'static str,
    sql: String,
) {
    let t = Arc::clone(t);
    run_after(db, label, move || async move {
        t.another_pool(1)
            .await
            .execute_unprepared(&sql)
            .await
            .unwrap();
    });
}

/// Runs `work` once, after the first statement of `db` with this [label](is_for) has completed and
/// before its caller continues.
pub fn run_after<F: Future<Output = ()>>(
    db: &mut DatabaseConnection,
    label: &'static str,
    work: impl FnOnce() -> F + std::marker::Send + 'static,
) {
    let work = Mutex::new(Some(work));
    db.set_metric_callback(move |info| {
        if !is_for(&info.statement.sql, label) {
            return;
        }
        let Some(work) = work.lock().unwrap().take() else {
            return;
        };
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(work());
        });
        thread.join().unwrap();
    });
}

/// Opens `connections` connections of the pool at once and runs `sql` on each.
pub async fn open_connections(pool: &DatabaseConnection, connections: u32, sql: &str) {
    let mut held = Vec::new();
    for _ in 0..connections {
        held.push(pool.begin().await.unwrap());
    }
    for transaction in held {
        transaction.execute_unprepared(sql).await.unwrap();
        transaction.commit().await.unwrap();
    }
}

/// Returns the number of this database's sessions that have an open transaction.
pub async fn open_transactions(t: &TestDb) -> i64 {
    match t.backend {
        Backend::Postgres => {
            t.count(
                "pg_stat_activity WHERE datname = current_database() \
                 AND state LIKE 'idle in transaction%'",
            )
            .await
        }
        Backend::MariaDb => count_innodb_sessions(t, "x.trx_id IS NOT NULL").await,
        Backend::MySql => {
            t.count(
                "performance_schema.events_transactions_current x \
                 JOIN performance_schema.threads p USING (thread_id) \
                 WHERE x.state = 'ACTIVE' AND p.processlist_db = DATABASE() \
                 AND p.processlist_id <> CONNECTION_ID()",
            )
            .await
        }
        Backend::Sqlite => {
            // A writer would hold the lock.
            t.execute("UPDATE hare_outbox SET claims = claims").await;
            0
        }
    }
}
