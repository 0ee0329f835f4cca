//! A wakeup that uses PostgreSQL's `LISTEN` and `NOTIFY` to reach the relays of every process.
//!
//! Normally, [`Sender`] sends a notification after the commit, batched with the notifications of
//! other writers. The library cannot observe the commit of a plain SeaORM transaction, so there the
//! notification is a statement of the transaction itself.

use std::fmt;
use std::mem::DropGuard;
use std::sync::Arc;
use std::time::Duration;

use sea_orm::sea_query::ArrayType;
use sea_orm::sqlx::postgres::{PgListener, PgPool, PgPoolOptions};
use sea_orm::sqlx::{self, Executor, Row};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, Statement, Value};
use tokio::runtime::Handle;

use super::health_check::health_check_problem;
use super::sender::{Sender, Transport, with_timeout};
use crate::connection::{CloseOnCancel, postgres_pool};
use crate::error::ConfigError;
use crate::wakeup::{OutboxWakeup, Signals, WakeupError};

/// A `NOTIFY` payload must be shorter than 8,000 bytes:
/// <https://www.postgresql.org/docs/current/sql-notify.html>.
const MAX_PAYLOAD_BYTES: usize = 7_999;

/// The maximum length of a channel name. PostgreSQL truncates longer identifiers.
const MAX_CHANNEL_BYTES: usize = 63;

/// The timeout for each step of starting a listener: connecting, checking the session and `LISTEN`.
const SETUP_TIMEOUT: Duration = Duration::from_secs(30);

/// How many times [`has_dedicated_session`] compares the listener's session with one from the
/// relay's pool. By default, PgBouncer reuses the most recently released session, so the first
/// probe detects an idle PgBouncer. A single probe can miss a busy pooler.
const SESSION_PROBES: usize = 10;

/// The timeout for reading a session's process id through the relay's pool.
const SESSION_PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The name of a listener's connection in `pg_stat_activity`.
const APPLICATION_NAME: &str = "hare-seaorm listener";

/// Wakes the relays of all processes through PostgreSQL's `LISTEN` and `NOTIFY`.
///
/// The default channel is `hare_outbox`. The wakeup sends one notification per topic, with the
/// topic as its payload. An empty payload wakes every relay.
///
/// ```no_run
/// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{ListenNotifyWakeup, outbox};
///
/// // Call this once, before writing an event or starting a relay.
/// outbox::set_wakeup(ListenNotifyWakeup::new(&db))?;
/// # Ok(())
/// # }
/// ```
///
/// For a custom outbox, create the wakeup in the function that you pass as `wakeup = ...` to
/// [`outbox_event`](macro@crate::outbox_event). That function takes no arguments, and is called
/// when the first event is written or a relay starts. Before then, store the connection where the
/// function can find it:
///
/// ```
/// mod billing_outbox {
///     use std::sync::{Arc, OnceLock};
///
///     use hare_seaorm::{ListenNotifyWakeup, OutboxWakeup};
///     use sea_orm::DatabaseConnection;
///
///     #[hare_seaorm::outbox_event(table_name = "billing_outbox", wakeup = wakeup)]
///     pub struct Model {
///         pub origin: Option<String>,
///     }
///
///     /// Set once at startup, right after connecting.
///     pub static DB: OnceLock<DatabaseConnection> = OnceLock::new();
///
///     fn wakeup() -> Arc<dyn OutboxWakeup> {
///         Arc::new(ListenNotifyWakeup::new(DB.get().expect("`DB` is set at startup")))
///     }
/// }
/// # fn main() {}
/// ```
///
/// Several outboxes can share a channel. A notification then wakes every relay that handles the
/// topic, whatever its outbox. To separate outboxes, give each its own [`channel`](Self::channel).
///
/// # Sending notifications
///
/// On a pool, and in a transaction from [`begin`](crate::begin()), notifications are sent *after*
/// the commit. The wakeup buffers topics for a few milliseconds and sends them with one statement
/// on its pool. This avoids lock contention:
/// [`NOTIFY`](https://www.postgresql.org/docs/current/sql-notify.html) preserves commit order, so
/// each transaction that notifies takes a server-wide lock while it commits.
///
/// If the process crashes, buffered notifications are lost, and relays find the events at their
/// next poll. Call [`close`](OutboxWakeup::close) to send buffered notifications before the process
/// exits.
///
/// The library cannot observe the commit of a plain SeaORM transaction, so it runs the notification
/// as a statement of that transaction. PostgreSQL delivers the notification on commit, once per
/// topic, and discards it on rollback. Such a transaction cannot be prepared for two-phase commit.
///
/// # Listening
///
/// Each relay listens on a dedicated connection outside the pool, so allow for one extra connection
/// per relay. It appears as `hare-seaorm listener` in `pg_stat_activity`. If the connection is
/// lost, the relay reconnects and polls immediately, because it may have missed notifications.
///
/// # Connection poolers
///
/// `LISTEN` needs a dedicated session, so it does not work through a pooler in transaction mode,
/// such as PgBouncer with `pool_mode = transaction`. If a relay detects such a pooler, it logs the
/// reason and falls back to polling. Connect the relay directly to the server, or to a pooler in
/// session mode. Writers can notify through any pooler.
#[doc(alias = "pg_notify", alias = "LISTEN", alias = "NOTIFY")]
pub struct ListenNotifyWakeup {
    sender: Arc<Sender<DatabaseConnection>>,
    health_check: Duration,
}

impl ListenNotifyWakeup {
    /// Creates a wakeup that sends notifications through this pool.
    ///
    /// The pool must be a PostgreSQL pool. This is checked before an event is written and when a
    /// relay starts.
    pub fn new(db: &DatabaseConnection) -> Self {
        Self {
            sender: Sender::new(db.clone(), "hare_outbox".to_owned()),
            health_check: Duration::from_secs(30),
        }
    }

    /// Sets the notification channel. Writers and relays must use the same one.
    ///
    /// The default is `hare_outbox`. The name must have 1 to 63 bytes.
    #[must_use]
    pub fn channel(self, name: impl Into<String>) -> Self {
        let sender = Sender::new(self.sender.transport.clone(), name.into());
        Self { sender, ..self }
    }

    /// Sets how often an idle listener connection is checked.
    ///
    /// If the connection does not respond within the same period, the relay reconnects. This
    /// detects connections that a firewall has silently dropped. The check also replaces a
    /// connection to a server that has become read-only.
    ///
    /// The default is 30 s. The interval must be greater than zero and at most one day.
    #[doc(alias = "keepalive")]
    #[must_use]
    pub fn health_check(mut self, every: Duration) -> Self {
        self.health_check = every;
        self
    }
}

impl fmt::Debug for ListenNotifyWakeup {
    /// Omits the pool, whose options contain a password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListenNotifyWakeup")
            .field("channel", &self.sender.channel)
            .field("health_check", &self.health_check)
            .finish_non_exhaustive()
    }
}

#[async_trait::async_trait]
impl OutboxWakeup for ListenNotifyWakeup {
    async fn signal(&self, topics: &[String]) -> Result<(), WakeupError> {
        self.sender.signal(topics)
    }

    fn in_transaction(&self, backend: DbBackend, topics: &[String]) -> Option<Statement> {
        let payloads = payloads(topics)?;
        (backend == DbBackend::Postgres).then(|| notify_statement(&self.sender.channel, payloads))
    }

    fn check(&self, backend: DbBackend) -> Result<(), ConfigError> {
        let name = &self.sender.channel;
        let mut problems = Vec::new();
        if postgres_pool(&self.sender.transport).is_none() {
            problems.push(
                "the connection passed to `ListenNotifyWakeup::new` is not a PostgreSQL pool"
                    .to_owned(),
            );
        }
        if name.is_empty() || name.len() > MAX_CHANNEL_BYTES || name.contains('\0') {
            problems.push(format!(
                "the channel of `ListenNotifyWakeup` is {name:?}: it must have from 1 to {MAX_CHANNEL_BYTES} \
                 bytes and contain no NUL"
            ));
        }
        problems.extend(health_check_problem(
            "ListenNotifyWakeup",
            self.health_check,
        ));
        if backend != DbBackend::Postgres {
            problems.push(format!(
                "`ListenNotifyWakeup` needs PostgreSQL, but the database is {backend:?}: use \
                 `InProcessWakeup` instead"
            ));
        }
        ConfigError::check(problems)
    }

    async fn listen(&self, db: &DatabaseConnection, signals: &Signals) -> Result<(), WakeupError> {
        let pool = postgres_pool(db)
            .ok_or_else(|| WakeupError::new("the relay's connection is not a PostgreSQL pool"))?;
        let mut connection = connect_listener(pool).await?;
        let listener = &mut *connection;
        let session_check = has_dedicated_session(listener, pool);
        if !with_timeout(SETUP_TIMEOUT, session_check, timeout_message).await? {
            return Err(transaction_pooler_error());
        }
        let listen = listener.listen(&self.sender.channel);
        with_timeout(SETUP_TIMEOUT, listen, timeout_message).await?;
        // Trigger a poll, because signals sent before this point were missed.
        signals.merge(&[]);
        loop {
            let Ok(received) = tokio::time::timeout(self.health_check, listener.try_recv()).await
            else {
                // Notifications that arrive during the check are buffered for the next iteration.
                check_health(listener, self.health_check).await?;
                continue;
            };
            let notification = received
                .map_err(WakeupError::new)?
                .ok_or_else(|| WakeupError::new("the listener connection was closed"))?;
            match notification.payload() {
                "" => signals.merge(&[]),
                topic => signals.merge(&[topic.to_owned()]),
            }
        }
    }

    async fn close(&self) {
        self.sender.close().await;
    }
}

#[async_trait::async_trait]
impl Transport for DatabaseConnection {
    async fn notify(&self, channel: &str, topics: &[String]) -> Result<(), WakeupError> {
        let Some(payloads) = payloads(topics) else {
            return Ok(());
        };
        let sent = CloseOnCancel::new(self.execute_raw(notify_statement(channel, payloads))).await;
        sent.map(drop).map_err(WakeupError::new)
    }
}

/// Returns one payload per topic, or a single empty payload if `topics` is empty.
///
/// Skips a topic that is too long or contains NUL, because `NOTIFY` would fail and abort the
/// transaction. No signal is lost, because the outbox rejects events with such a topic. Returns
/// `None` if every topic was skipped.
fn payloads(topics: &[String]) -> Option<Vec<String>> {
    if topics.is_empty() {
        return Some(vec![String::new()]);
    }
    let is_valid_payload =
        |topic: &&String| topic.len() <= MAX_PAYLOAD_BYTES && !topic.contains('\0');
    let payloads: Vec<String> = topics.iter().filter(is_valid_payload).cloned().collect();
    (!payloads.is_empty()).then_some(payloads)
}

/// Returns a statement that sends one notification per payload.
fn notify_statement(channel: &str, payloads: Vec<String>) -> Statement {
    let payloads = payloads.into_iter().map(Value::from).collect();
    Statement::from_sql_and_values(
        DbBackend::Postgres,
        "SELECT pg_notify(CAST($1 AS text), payload) FROM unnest(CAST($2 AS text[])) AS payload",
        [
            Value::from(channel),
            Value::Array(ArrayType::String, Some(Box::new(payloads))),
        ],
    )
}

/// Opens a dedicated connection for `LISTEN`, with the same connect options as `relay_pool` but
/// outside that pool. Dropping the guard closes the connection, on the runtime that opened it.
async fn connect_listener(
    relay_pool: &PgPool,
) -> Result<DropGuard<PgListener, impl FnOnce(PgListener)>, WakeupError> {
    let runtime = Handle::try_current().map_err(WakeupError::new)?;
    let options = (*relay_pool.connect_options()).clone();
    let pool = PgPoolOptions::new()
        .max_connections(1)
        .max_lifetime(None)
        .idle_timeout(None)
        .acquire_timeout(SETUP_TIMEOUT)
        .connect_lazy_with(options.application_name(APPLICATION_NAME));
    let mut listener = PgListener::connect_with(&pool)
        .await
        .map_err(WakeupError::new)?;
    // Make `try_recv` report a lost connection without reconnecting first. The relay reconnects by
    // calling `listen` again, which also polls for the events whose notifications were missed.
    listener.eager_reconnect(false);
    Ok(DropGuard::new(listener, move |listener| {
        // Enter the runtime, because sqlx spawns a task to close a connection and `drop` may be
        // called outside any runtime.
        let _entered = runtime.enter();
        // Close the pool before dropping the listener. The listener returns its connection to the
        // pool, and an open pool would keep that connection alive. The call marks the pool as
        // closed immediately, so its future does not need to be awaited.
        drop(pool.close());
        drop(listener);
    }))
}

/// Checks that the listener's connection responds within `timeout` and is not read-only.
async fn check_health(listener: &mut PgListener, timeout: Duration) -> Result<(), WakeupError> {
    let query = listener.fetch_one("SHOW transaction_read_only");
    let row = with_timeout(timeout, query, timeout_message).await?;
    if row.try_get::<&str, _>(0).map_err(WakeupError::new)? == "on" {
        // Fail, so that the relay reconnects. A read-only server may be a former primary after a
        // switchover. Writers notify on the new primary, so this listener would receive nothing.
        return Err(WakeupError::new("the listener connection is read-only"));
    }
    Ok(())
}

/// Returns true unless a probe shows that the listener shares server sessions with other
/// connections, as it does behind a pooler in transaction mode.
///
/// The session is shared if a connection of `relay_pool` reports the listener's backend process id,
/// or if the listener's process id changes.
///
/// Call this before `LISTEN`. On a shared session, the `LISTEN` would stay active when the pooler
/// hands the session to another client. A notification would then arrive in that client's response,
/// and sqlx would fail its statement.
async fn has_dedicated_session(
    listener: &mut PgListener,
    relay_pool: &PgPool,
) -> Result<bool, sqlx::Error> {
    // Pass the query as a plain string, which sqlx does not prepare. Older poolers do not support
    // prepared statements.
    const SELECT_PID: &str = "SELECT pg_backend_pid()";
    let initial_pid: i32 = listener.fetch_one(SELECT_PID).await?.try_get(0)?;
    for _ in 0..SESSION_PROBES {
        let probe = CloseOnCancel::new(relay_pool.fetch_one(SELECT_PID));
        let Ok(Ok(pool_row)) = tokio::time::timeout(SESSION_PROBE_TIMEOUT, probe).await else {
            // Stop probing and assume a dedicated session. An exhausted or failing pool is no
            // evidence of a pooler.
            break;
        };
        let current_pid: i32 = listener.fetch_one(SELECT_PID).await?.try_get(0)?;
        let pool_pid: i32 = pool_row.try_get(0)?;
        if pool_pid == initial_pid || current_pid != initial_pid {
            return Ok(false);
        }
    }
    Ok(true)
}

fn timeout_message() -> String {
    "the listener connection stopped responding".to_owned()
}

fn transaction_pooler_error() -> WakeupError {
    WakeupError::new(
        "cannot LISTEN through a pooler in transaction mode (PgBouncer's `pool_mode = transaction`): \
         connect the relay directly to the server, or to a pooler in session mode",
    )
}
