//! The options of a feed and of its listeners.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use derive_where::derive_where;
use futures_util::FutureExt;
use parking_lot::Mutex;
use sea_orm::DatabaseConnection;
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::filter::Filter;
use super::listener::Listener;
use super::pull::{MAX_LIMIT, Pull, Pulled};
use super::queue::Queue;
use super::settled::Settled;
use super::task::{Options, Settings, TaskHandle};
use crate::capture::{AnyEntity, CapturedEntity, Code, TableName};
use crate::connection::AnyPool;
use crate::connection::check_driver;
use crate::error::{ConfigError, Error};
use crate::event::subscription::limit_problem;
use crate::outbox::topics::parse_patterns;
use crate::outbox::{self, OutboxEntity};
use crate::store::Store;
use crate::store::run::deadline::Deadline;
use crate::store::sql::clock::Clock;
use crate::store::verify::Needs;
use crate::wakeup::OutboxWakeup;

const MAX_DURATION: Duration = Duration::from_hours(24);
const MAX_BUFFER: usize = 1_000_000;

/// Streams the committed events of one outbox to any number of listeners, and serves
/// [pulls](Self::pull).
///
/// Create one feed per process, set its options, and then clone it. Clones share one background
/// task, which reads each event once for all listeners. The task runs only while there is a
/// listener. A clone on which you set an option becomes a separate feed.
///
/// See the [module documentation](crate::feed) for an example and the guarantees.
#[doc(alias = "SSE", alias = "broadcast", alias = "change stream")]
#[derive_where(Clone)]
#[must_use = "a feed does nothing until a listener is started"]
pub struct LiveFeed<E: OutboxEntity = outbox::Entity> {
    db: DatabaseConnection,
    options: Options,
    /// `None` selects the outbox's wakeup, which is looked up on demand. `Some(None)` disables the
    /// wakeup.
    wakeup: Option<Option<Arc<dyn OutboxWakeup>>>,
    task: Arc<Mutex<Weak<TaskHandle<E::Model>>>>,
    verified: Arc<Mutex<Needs>>,
    settled: Arc<Mutex<Settled>>,
}

impl LiveFeed {
    /// Creates a feed of the built-in outbox.
    pub fn new(db: impl Into<AnyPool>) -> Self {
        Self::for_outbox(db)
    }

    /// Creates a feed of a custom outbox: `LiveFeed::for_outbox::<my_outbox::Entity>(db)`.
    pub fn for_outbox<E: OutboxEntity>(db: impl Into<AnyPool>) -> LiveFeed<E> {
        LiveFeed {
            db: db.into().plain().clone(),
            options: Options {
                poll_interval: Duration::from_secs(1),
                statement_timeout: Duration::from_secs(30),
                stale_after: Duration::from_secs(5),
                buffer: 1024,
            },
            wakeup: None,
            task: Arc::default(),
            verified: Arc::default(),
            settled: Arc::default(),
        }
    }
}

impl<E: OutboxEntity> LiveFeed<E> {
    /// Sets the wakeup that this feed listens to, instead of the outbox's wakeup.
    pub fn wakeup(mut self, wakeup: Arc<dyn OutboxWakeup>) -> Self {
        self.wakeup = Some(Some(wakeup));
        self.detached()
    }

    /// Disables the wakeup, so that the feed finds new events only by polling.
    pub fn without_wakeup(mut self) -> Self {
        self.wakeup = Some(None);
        self.detached()
    }

    /// Sets how long an idle feed waits between polls. A wakeup ends the wait early.
    ///
    /// Polling finds the events of other processes if the wakeup does not cross processes. The
    /// default is 1 s. The interval must be greater than zero and at most one day.
    pub fn poll_interval(mut self, interval: Duration) -> Self {
        self.options.poll_interval = interval;
        self.detached()
    }

    /// Sets how long the feed waits for a statement before it retries on another connection.
    ///
    /// The default is 30 s. The timeout must be greater than zero and at most one day.
    pub fn statement_timeout(mut self, timeout: Duration) -> Self {
        self.options.statement_timeout = timeout;
        self.detached()
    }

    /// Sets how long a poll may fail or last before the listeners get
    /// [`FeedItem::Stale`](super::FeedItem::Stale).
    ///
    /// Without that item, the feed is behind by at most about this time plus the poll interval. The
    /// default is 5 s. The limit must be greater than zero and at most one day.
    pub fn stale_after(mut self, limit: Duration) -> Self {
        self.options.stale_after = limit;
        self.detached()
    }

    /// Sets how many events can wait for each listener.
    ///
    /// If a listener falls further behind, its waiting events are replaced by
    /// [`MissedReason::Lagged`](super::MissedReason::Lagged). Listeners share the memory of an
    /// event. The default is 1,024. The range is 1 to 1,000,000.
    ///
    /// This also limits the size of the waiting payloads and headers, to `events` times 64 KiB and
    /// at least 64 MiB. One event counts for at most half of that, so any event can be delivered.
    #[doc(alias = "capacity")]
    pub fn buffer(mut self, events: usize) -> Self {
        self.options.buffer = events;
        self.detached()
    }

    /// Returns a builder for a listener. By default, the listener receives all new events.
    #[doc(alias = "subscribe")]
    pub fn listen(&self) -> ListenerBuilder<E> {
        ListenerBuilder {
            feed: self.clone(),
            topics: None,
            entities: Vec::new(),
            last_event_id: String::new(),
            was_stale: false,
        }
    }

    /// Returns up to `limit` events that follow `position` and match one of the `topics`.
    ///
    /// Use it for a sync endpoint or an export. Any process can answer, nothing is stored per
    /// reader, and no background task runs. Successive pulls return each event once, including
    /// [late commits](crate::feed#late-commits), and the changes of a row in order.
    ///
    /// A reader starts with the empty position, and gets [`Pulled::Reload`]. So does a reader whose
    /// topics have changed. A position is not signed, so derive the topics from the user's
    /// permissions. They are [patterns](ListenerBuilder::topics), and `*` selects all.
    ///
    /// `limit` is between 1 and 10,000. A page also ends after about 8 MiB of payloads, or after a
    /// long search for a rare topic. Two pulls from one position can return different pages.
    ///
    /// ```no_run
    /// use hare_seaorm::feed::{LiveFeed, PullStatus, Pulled};
    ///
    /// # async fn sync(feed: LiveFeed, saved: &mut String) -> Result<(), hare_seaorm::Error> {
    /// loop {
    ///     match feed.pull(saved, ["library.*"], 500).await? {
    ///         Pulled::Reload { position, reason } => {
    ///             println!("load all rows: {reason}");
    ///             *saved = position;
    ///         }
    ///         Pulled::Events { events, position, status } => {
    ///             println!("apply {} events", events.len());
    ///             *saved = position;
    ///             if status != PullStatus::More {
    ///                 return Ok(());
    ///             }
    ///         }
    ///     }
    /// }
    /// # }
    /// ```
    ///
    /// # Open transactions
    ///
    /// A position lists up to 200 gaps that an open transaction may still fill, so such a
    /// transaction normally delays no other event. With more gaps, the status is
    /// [`Waiting`](super::PullStatus::Waiting). A rollback counts as a gap for up to 10 s on
    /// MariaDB and MySQL, and on PostgreSQL until the older writers have ended.
    ///
    /// A reader that must load also waits while there are too many gaps, or a transaction is
    /// [untracked](crate::feed#late-commits). It then gets its own position back.
    ///
    /// On PostgreSQL, a call can wait up to 250 ms for open writers. That applies to a load, and to
    /// a feed that has not looked for gaps in the last 5 s.
    ///
    /// # Errors
    ///
    /// Fails like [`ListenerBuilder::start`], and with [`Error::Config`] if `limit` is out of
    /// range. Fails with [`Error::Unsupported`] while a relay deletes events of the `topics` on
    /// delivery. A malformed position is not an error, but causes a reload.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    #[doc(alias = "changes_since", alias = "sync")]
    pub async fn pull<T: Into<String>>(
        &self,
        position: &str,
        topics: impl IntoIterator<Item = T>,
        limit: usize,
    ) -> Result<Pulled<E::Model>, Error> {
        let mut problems = Vec::new();
        let store = self.settings(&mut problems).store;
        let filter = self.listen().topics(topics).filter(&mut problems);
        if !(1..=MAX_LIMIT).contains(&limit) {
            problems.push(format!(
                "`limit` is {limit}: it must be between 1 and {MAX_LIMIT}"
            ));
        }
        ConfigError::check(problems)?;
        let mut settled = self.settled.lock().clone();
        let pull = Pull {
            store: &store,
            settled: &mut settled,
            filter: &filter,
            limit,
        };
        let pulled = pull.run(position).boxed().await?;
        *self.settled.lock() = settled;
        Ok(pulled)
    }

    /// Stops sharing a task with clones, whose options now differ.
    fn detached(mut self) -> Self {
        self.task = Arc::default();
        self
    }

    /// Returns the settings for a task, and adds any invalid options to `problems`.
    fn settings(&self, problems: &mut Vec<String>) -> Settings {
        let (options, buffer) = (self.options, self.options.buffer);
        for (name, value) in [
            ("poll_interval", options.poll_interval),
            ("statement_timeout", options.statement_timeout),
            ("stale_after", options.stale_after),
        ] {
            if value.is_zero() || value > MAX_DURATION {
                problems.push(format!(
                    "`{name}` is {value:?}: it must be greater than zero and at most one day"
                ));
            }
        }
        if !(1..=MAX_BUFFER).contains(&buffer) {
            problems.push(format!(
                "`buffer` is {buffer}: it must be between 1 and {MAX_BUFFER}"
            ));
        }
        let backend = self.db.get_database_backend();
        let wakeup = self.wakeup.clone().unwrap_or_else(E::wakeup);
        let wakeup_error = wakeup.as_ref().and_then(|it| it.check(backend).err());
        for error in check_driver(backend).err().into_iter().chain(wakeup_error) {
            problems.extend(error.problems);
        }
        let deadline = Deadline {
            timeout: options.statement_timeout,
            // A feed has no graceful shutdown, so only the timeout applies.
            stopping: watch::channel(false).1,
            timed_out: Arc::default(),
            last_round_trip: Arc::default(),
        };
        Settings {
            store: Store::new::<E>(self.db.clone(), None, Clock::default())
                .with_deadline(deadline)
                .with_verified(Arc::clone(&self.verified)),
            wakeup,
            options,
        }
    }

    /// Returns the running task, or spawns one.
    fn task(&self, settings: Settings) -> Result<Arc<TaskHandle<E::Model>>, ConfigError> {
        let mut current = self.task.lock();
        if let Some(task) = current.upgrade()
            && task.is_running()
        {
            return Ok(task);
        }
        let runtime = Handle::try_current().map_err(|_| {
            ConfigError::new(
                "cannot start a listener outside a tokio runtime: call `start` from within one",
            )
        })?;
        let task = Arc::new(TaskHandle::spawn(&runtime, settings));
        *current = Arc::downgrade(&task);
        Ok(task)
    }
}

impl<E: OutboxEntity> fmt::Debug for LiveFeed<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveFeed")
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

/// Configures a [`Listener`]. Created by [`LiveFeed::listen`].
///
/// Each call of [`topics`](Self::topics) or [`entity`](Self::entity) adds to the selection. The
/// listener receives the events that match any of them.
#[derive_where(Debug)]
#[must_use = "a listener does nothing until it is started"]
pub struct ListenerBuilder<E: OutboxEntity = outbox::Entity> {
    feed: LiveFeed<E>,
    topics: Option<Vec<String>>,
    #[derive_where(skip)]
    entities: Vec<&'static AnyEntity>,
    #[derive_where(skip)]
    pub(super) last_event_id: String,
    /// Whether the listener yields `Current` after the events that it has missed.
    #[derive_where(skip)]
    pub(super) was_stale: bool,
}

impl<E: OutboxEntity> ListenerBuilder<E> {
    /// Selects the events whose topic matches one of the patterns.
    ///
    /// A pattern is an exact topic name, or a prefix followed by `*`, such as `library.*`. Matching
    /// is case-sensitive. The list must not be empty. Only a pattern that starts with `hare.failed`
    /// selects [failure events](crate::Subscription::failures_of).
    ///
    /// There can be 10,000 patterns, of which 500 can be prefixes. A topic or prefix has at most
    /// 255 characters.
    ///
    /// Each call **adds** to the selection, as [`entity`](Self::entity) does. This differs from
    /// `topics` on a relay or a subscription, where a call replaces the previous patterns.
    #[doc(alias = "filter")]
    pub fn topics<T: Into<String>>(mut self, patterns: impl IntoIterator<Item = T>) -> Self {
        let topics = self.topics.get_or_insert_default();
        topics.extend(patterns.into_iter().map(Into::into));
        self
    }

    /// Selects the captured changes of the entity `C`, which must write to this feed's outbox.
    ///
    /// The snapshots of a backfill are included, unless the backfill overrides their topic.
    pub fn entity<C: CapturedEntity>(mut self) -> Self {
        self.entities.push(C::captured());
        self
    }

    /// Starts with the events that follow a [position](super::FeedEvent::position), such as the
    /// value of a `Last-Event-ID` header. An empty string is ignored.
    ///
    /// The position can come from any process, and includes events that commit late. If the
    /// listener cannot resume, it yields a [notice](super::FeedItem::Missed) and continues with new
    /// events. Malformed text is therefore not an error.
    ///
    /// If more than 200 gaps in the sequences were open at that position, the latest events repeat.
    /// Positions are not signed, so a client can ask for all retained events that match the filter.
    #[doc(alias = "Last-Event-ID")]
    pub fn resume_after(mut self, last_event_id: &str) -> Self {
        last_event_id.clone_into(&mut self.last_event_id);
        self
    }

    /// Starts the listener.
    ///
    /// Every matching event that commits after this method has returned reaches the listener, or
    /// the listener gets a notice, with a few [exceptions](crate::feed#exceptions). To keep a copy
    /// of some data up to date, start the listener first and then load the data.
    ///
    /// # Errors
    ///
    /// - [`Error::Config`] if an option, a topic pattern or the wakeup is invalid, if an entity
    ///   does not write to this outbox, if a table or a privilege is missing, or if the database
    ///   does not allocate sequences in order.
    /// - [`Error::Unsupported`] if the database is a read-only replica.
    /// - [`Error::Database`] or [`Error::Retryable`] if the database is unavailable.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn start(self) -> Result<Listener<E::Model>, Error> {
        let mut problems = Vec::new();
        let settings = self.feed.settings(&mut problems);
        let filter = self.filter(&mut problems);
        ConfigError::check(problems)?;
        let queue = Queue::new(filter, settings.options.buffer);
        let store = settings.store.clone();
        let task = self.feed.task(settings)?;
        Listener::start(task, store, queue, self.last_event_id, self.was_stale).await
    }

    /// Returns the listener's filter, and adds any invalid selections to `problems`.
    fn filter(&self, problems: &mut Vec<String>) -> Filter {
        let mut patterns = Vec::new();
        if let Some(problem) = self.topics.as_deref().and_then(limit_problem) {
            problems.push(problem);
        } else if let Some(topics) = &self.topics {
            match parse_patterns("topics", topics) {
                Ok(parsed) => patterns = parsed,
                Err(invalid) => problems.extend(invalid),
            }
        }
        let table = TableName::of::<E>();
        for entity in &self.entities {
            let label = &entity.label;
            if entity.code == Code::Sink {
                problems.push(format!(
                    "`{label}` passes its changes to a sink, so it has no events: remove it from \
                     the listener"
                ));
            } else if !entity.outboxes().any(|outbox| outbox.table == table) {
                problems.push(format!(
                    "`{label}` writes its events to `{}`, but this feed reads `{table}`: create the \
                     feed with `LiveFeed::for_outbox`",
                    entity.outbox.table
                ));
            }
        }
        Filter::new(patterns, &self.entities)
    }
}
