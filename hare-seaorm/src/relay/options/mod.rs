//! Relay options, with their defaults and valid ranges.

pub(super) mod policy;
pub(super) mod retention;
mod retry;
pub(super) mod topics;

use std::sync::Arc;
use std::time::Duration;

use super::OutboxRelay;
use super::observer::RelayObserver;
use crate::connection::reservation::Reserve;
use crate::delivery::header_filter::inherited_name_problem;
use crate::error::{ConfigError, check_range};
use crate::event::DEFAULT_MEMORY_BUDGET;
use crate::outbox::OutboxEntity;
use crate::wakeup::OutboxWakeup;
use policy::{DeadLetterPolicy, Policies};
use retention::{Retention, Retentions};
use topics::Topics;

pub(super) const DAY: Duration = Duration::from_hours(24);

/// The options of a relay, as the user set them. They are validated when a run starts.
#[derive(Debug, Clone)]
pub(super) struct RelayOptions {
    pub(super) batch_size: usize,
    pub(super) lane_length: Option<usize>,
    pub(super) concurrency: usize,
    /// Whether the application has set `concurrency`.
    pub(super) has_explicit_concurrency: bool,
    pub(super) memory_budget: usize,
    pub(super) poll_interval: Duration,
    pub(super) max_delivery_attempts: u32,
    pub(super) retry_base: Duration,
    pub(super) retry_max: Duration,
    pub(super) retry_jitter: f64,
    /// Replaces the exponential backoff, unless it is empty.
    pub(super) retry_delays: Vec<Duration>,
    pub(super) lease: Duration,
    pub(super) delivery_timeout: Duration,
    pub(super) statement_timeout: Duration,
    pub(super) max_unavailable: Option<Duration>,
    pub(super) topics: Topics,
    pub(super) dead_letter_policies: Policies,
    pub(super) retentions: Retentions,
    pub(super) name: String,
    /// Whether to add the id of the previous event to each delivered event.
    pub(super) previous_events: bool,
    pub(super) reserves_pool: bool,
    /// The headers that a handler's events inherit. Only a subscription can list any.
    pub(super) inherited_headers: Vec<String>,
    /// The depth beyond which an event becomes a dead letter. Only a subscription can set it.
    pub(super) max_depth: Option<u32>,
    /// Whether the events go to a handler that takes a `Vec`. Only a subscription can have one.
    pub(super) has_batch_handler: bool,
    /// How long an event may wait for the batch of such a handler to fill.
    pub(super) batch_wait: Duration,
    /// Whether the handler deletes the dead letters of other subscriptions.
    pub(super) discards_dead_letters: bool,
    /// How long all attempts may fail. Only a subscription can set it.
    pub(super) disable_after: Option<Duration>,
}

/// Returns a relay name made of the host name, the process id and a random suffix.
fn default_name() -> String {
    let host = gethostname::gethostname();
    let host: String = host.to_string_lossy().chars().take(200).collect();
    let (process, suffix) = (std::process::id(), rand::random::<u32>());
    format!("{host}:{process}:{suffix:08x}")
}

impl RelayOptions {
    pub(super) const DEFAULT_BATCH_SIZE: usize = 100;

    pub(super) fn lane_length(&self) -> usize {
        if self.has_batch_handler {
            // A single key must be able to fill a call.
            return self.batch_size.max(1);
        }
        self.lane_length
            .unwrap_or_else(|| (self.batch_size / 4).max(1))
    }

    /// Returns whether a lane may exceed [`lane_length`](Self::lane_length) when a few keys have
    /// all the events.
    pub(super) fn lanes_may_grow(&self) -> bool {
        self.lane_length.is_none() && !self.has_batch_handler
    }

    /// Returns how long a write waits for a SQLite pool. A claim and its first renewal can both
    /// wait that long before the lease expires.
    pub(super) fn reserve(&self) -> Reserve {
        if !self.reserves_pool {
            return Reserve::Never;
        }
        Reserve::Within(Reserve::MAX_WAIT.min(self.lease.min(self.statement_timeout) / 4))
    }

    pub(super) fn max_attempts(&self) -> i32 {
        i32::try_from(self.max_delivery_attempts).unwrap_or(i32::MAX)
    }

    /// Validates the options. The error lists every invalid option, followed by `other_problems`.
    pub(super) fn check(
        &self,
        other_problems: impl IntoIterator<Item = String>,
    ) -> Result<(), ConfigError> {
        ConfigError::check(self.problems().into_iter().chain(other_problems))
    }

    /// Returns a message for each invalid option.
    pub(super) fn problems(&self) -> Vec<String> {
        let (delays, longest) = (self.retry_delays.len(), self.longest_listed_delay());
        let up_to_a_year = Duration::ZERO..=365 * DAY;
        let min_duration = Duration::from_nanos(1);
        let positive = |name, duration| check_range(name, duration, min_duration..=DAY);
        let (attempts, max_lane_length) = (self.max_delivery_attempts, self.batch_size.max(1));
        let checks = [
            check_range("`batch_size`", self.batch_size, 1..=10_000),
            check_range("`lane_length`", self.lane_length(), 1..=max_lane_length)
                .map(|problem| format!("{problem} (`batch_size`)")),
            check_range("`batch_wait`", self.batch_wait, Duration::ZERO..=DAY),
            (self.has_batch_handler && !self.inherited_headers.is_empty()).then(|| {
                "`inherit_headers` does not apply to a handler of a `Vec`, whose events can have \
                 different headers: remove it, and set them with `with_context`"
                    .to_owned()
            }),
            check_range("`concurrency`", self.concurrency, 1..=1_000),
            (self.memory_budget == 0)
                .then(|| "`memory_budget` is 0: it must be at least 1 byte".to_owned()),
            positive("`poll_interval`", self.poll_interval),
            check_range("`max_delivery_attempts`", attempts, 1..=10_000),
            check_range(
                "`retry_base`",
                self.retry_base,
                Duration::ZERO..=self.retry_max,
            )
            .map(|problem| format!("{problem} (`retry_max`)")),
            check_range("`retry_max`", self.retry_max, Duration::ZERO..=DAY),
            check_range("`retry_jitter`", self.retry_jitter, 0.0..=1.0),
            check_range("the length of `retry_delays`", delays, 0..=9_999),
            check_range("the longest of `retry_delays`", longest, up_to_a_year),
            (self.disable_after)
                .and_then(|it| check_range("`disable_after`", it, min_duration..=365 * DAY)),
            positive("`lease`", self.lease),
            positive("`delivery_timeout`", self.delivery_timeout),
            positive("`statement_timeout`", self.statement_timeout),
            (self.max_unavailable == Some(Duration::ZERO)).then(|| {
                "`max_unavailable` is zero: it must be greater than zero, or `None`".to_owned()
            }),
            (self.previous_events && self.retentions.keeps_no_event()).then(|| {
                "`previous_events` finds no event with a `published` retention of zero: keep \
                 events for longer than the longest gap between two events of a key"
                    .to_owned()
            }),
            check_range("the length of `name`", self.name.chars().count(), 1..=255),
        ];
        let mut problems: Vec<String> = checks.into_iter().flatten().collect();
        problems.extend(self.topics.parse().err().unwrap_or_default());
        problems.extend(self.dead_letter_policies.problems());
        problems.extend(self.retentions.problems());
        let inherited = self.inherited_headers.iter();
        problems.extend(inherited.filter_map(|name| inherited_name_problem(name)));
        problems
    }
}

/// The defaults that the setters below document.
impl Default for RelayOptions {
    fn default() -> Self {
        Self {
            batch_size: Self::DEFAULT_BATCH_SIZE,
            lane_length: None,
            concurrency: 10,
            has_explicit_concurrency: false,
            memory_budget: DEFAULT_MEMORY_BUDGET,
            poll_interval: Duration::from_secs(5),
            max_delivery_attempts: 25,
            retry_base: Duration::from_secs(1),
            retry_max: DAY / 2,
            retry_jitter: 0.1,
            retry_delays: Vec::new(),
            lease: Duration::from_secs(10),
            delivery_timeout: Duration::from_secs(30),
            statement_timeout: Duration::from_secs(30),
            max_unavailable: Some(DAY),
            topics: Topics::default(),
            dead_letter_policies: Policies::default(),
            retentions: Retentions::default(),
            name: default_name(),
            previous_events: false,
            reserves_pool: true,
            inherited_headers: Vec::new(),
            max_depth: None,
            has_batch_handler: false,
            batch_wait: Duration::ZERO,
            discards_dead_letters: false,
            disable_after: None,
        }
    }
}

/// Relay options.
///
/// The setters do not validate their arguments. All options are checked together when the relay
/// starts, and the error lists every invalid one.
impl<E: OutboxEntity> OutboxRelay<E> {
    fn with(mut self, change: impl FnOnce(&mut RelayOptions)) -> Self {
        change(&mut self.outbox.options);
        self
    }

    /// Sets the maximum number of events to claim at once.
    ///
    /// The default is 100. The range is 1 to 10,000. For functions and webhooks, a running relay
    /// claims fewer events if it could not start them soon.
    pub fn batch_size(self, events: usize) -> Self {
        self.with(|options| options.batch_size = events)
    }

    /// Sets the maximum number of events with the same ordering key in one batch, so that a hot key
    /// leaves room for other keys.
    ///
    /// The range is 1 to `batch_size`. The default is a quarter of `batch_size`, and at least 1.
    /// The relay can exceed the default if a few keys have all the events and the delivery accepts
    /// several events of a key in one call.
    #[doc(alias = "hot key", alias = "fairness")]
    pub fn lane_length(self, events: usize) -> Self {
        self.with(|options| options.lane_length = Some(events))
    }

    /// Sets the maximum number of sends in flight to each receiver.
    ///
    /// Events with the same ordering key are never sent concurrently. The default is 10. The range
    /// is 1 to 1,000. A [`Receiver`](crate::Receiver) can override it.
    ///
    /// If you set it, it also replaces the limit that [`once`](crate::Subscription::once) handlers
    /// have by default, which is half of their pool.
    #[doc(alias = "max in flight", alias = "parallelism")]
    pub fn concurrency(self, sends: usize) -> Self {
        self.with(|options| {
            options.concurrency = sends;
            options.has_explicit_concurrency = true;
        })
    }

    /// Sets how many bytes of payloads the relay holds at once, from their claim until their
    /// outcomes are recorded. It also limits a [replay](Self::replay).
    ///
    /// The default is 64 MiB, and the minimum is 1. Half of the budget is divided equally between
    /// the receivers or subscriptions, so that one that hangs cannot use up the memory of the
    /// others. Those that need more share the other half.
    ///
    /// An event that does not fit is still delivered, once its receiver has no other event in
    /// flight. Declared subscriptions hold up to four such events at once, and so do run-time ones.
    ///
    /// The budget does not count headers, custom columns, or the copies that the database driver
    /// and the delivery make. With large events, allow for three times the budget.
    #[doc(alias = "max bytes", alias = "memory limit")]
    pub fn memory_budget(self, bytes: usize) -> Self {
        self.with(|options| options.memory_budget = bytes)
    }

    /// Sets how long an idle relay waits between polls. A wakeup ends the wait early.
    ///
    /// The default is 5 s. The interval must be greater than zero and at most one day.
    ///
    /// The relay also polls when a retry or an event with
    /// [`not_before`](crate::OutboxMessage::not_before) becomes due. It does not poll when a lease
    /// expires, so the events of a crashed relay can wait up to one interval longer than their
    /// lease.
    pub fn poll_interval(self, interval: Duration) -> Self {
        self.with(|options| options.poll_interval = interval)
    }

    /// Sets the number of failed attempts after which an event becomes a dead letter.
    ///
    /// An event's own [`max_attempts`](crate::OutboxMessage::max_attempts) overrides this limit.
    /// The default is 25, which takes almost five days with the default backoff. The range is 1 to
    /// 10,000.
    #[doc(alias = "max_retries", alias = "retries")]
    pub fn max_delivery_attempts(self, attempts: u32) -> Self {
        self.with(|options| options.max_delivery_attempts = attempts)
    }

    /// Sets the delay before the first retry.
    ///
    /// Retries use exponential backoff: the delay doubles after each further failure, up to
    /// [`retry_max`](Self::retry_max). The default is 1 s. The delay must not exceed `retry_max`.
    #[doc(alias = "backoff", alias = "exponential backoff")]
    pub fn retry_base(self, wait: Duration) -> Self {
        self.with(|options| options.retry_base = wait)
    }

    /// Sets the maximum backoff delay, before [jitter](Self::retry_jitter) is applied.
    ///
    /// The default is 12 hours. The maximum is one day. For longer delays, use
    /// [`retry_delays`](Self::retry_delays).
    #[doc(alias = "max_backoff")]
    pub fn retry_max(self, wait: Duration) -> Self {
        self.with(|options| options.retry_max = wait)
    }

    /// Replaces the exponential backoff with one delay for each retry. If the last retry fails too,
    /// the event becomes a dead letter.
    ///
    /// The delays are exact, without jitter. Each can be up to 365 days, and there can be 9,999. An
    /// empty list allows no retry. A [requested](crate::DeliveryError::retry_after) delay can
    /// exceed `retry_max`, up to the longest in the list.
    ///
    /// The call also sets [`max_delivery_attempts`](Self::max_delivery_attempts) to one more than
    /// the number of delays. If you raise that afterwards, or an event has a higher
    /// [`max_attempts`](crate::OutboxMessage::max_attempts), the last delay repeats.
    #[doc(alias = "retry schedule", alias = "dunning")]
    pub fn retry_delays(self, delays: impl IntoIterator<Item = Duration>) -> Self {
        self.with(|options| options.set_retry_delays(delays.into_iter().collect()))
    }

    /// Sets the jitter of retries, as a fraction of the backoff delay.
    ///
    /// Each delay is lengthened or shortened at random by up to this fraction, so that events that
    /// failed together are not all retried together. The default is 0.1. The range is 0 (no jitter)
    /// to 1.
    #[doc(alias = "jitter")]
    pub fn retry_jitter(self, fraction: f64) -> Self {
        self.with(|options| options.retry_jitter = fraction)
    }

    /// Sets how long claimed events stay reserved for this relay without a renewal.
    ///
    /// The relay renews the lease three times per lease period while it delivers the events. The
    /// lease therefore determines how long the events of a crashed relay wait before another relay
    /// takes over. The default is 10 s. The lease must be greater than zero and at most one day.
    ///
    /// If a relay cannot renew for a whole lease period, another relay takes over its events, and
    /// those in flight are sent twice. This happens if the database is unreachable, or if the
    /// runtime has no free thread. One blocking call is enough on a current-thread runtime.
    ///
    /// If the pool has no free connection for a renewal, the relay briefly opens one outside the
    /// pool, with the pool's connect options and hooks. On SQLite it opens no extra connection, so
    /// keep the pool larger than the number of connections that handlers hold. Also keep their
    /// write transactions shorter than two thirds of the lease.
    #[doc(alias = "visibility timeout")]
    pub fn lease(self, lease: Duration) -> Self {
        self.with(|options| options.lease = lease)
    }

    /// Sets the timeout for one send. A send that times out counts as a failed attempt.
    ///
    /// The same timeout applies to closing the delivery during shutdown, and to the
    /// [observer](Self::observer) calls for a batch. The default is 30 s. The timeout must be
    /// greater than zero and at most one day.
    ///
    /// A call that blocks its thread cannot be cancelled. It holds its ordering key until it
    /// returns or reaches an `.await`.
    ///
    /// A delivery that implements [`deliver_batch`](crate::OutboxDelivery::deliver_batch) receives
    /// this timeout and must enforce it. If the call hangs anyway, the relay cancels it after the
    /// time that individual sends could have taken, `concurrency` at a time. For 100 events and a
    /// concurrency of 10, that is about 11 times the timeout. During shutdown, the relay cancels
    /// the call after about one timeout.
    #[doc(alias = "timeout", alias = "send timeout")]
    pub fn delivery_timeout(self, timeout: Duration) -> Self {
        self.with(|options| options.delivery_timeout = timeout)
    }

    /// Sets the deadline for each database statement of the relay, including the wait for a pooled
    /// connection.
    ///
    /// The default is 30 s. The timeout must be greater than zero and at most one day.
    ///
    /// When a statement misses its deadline, the relay logs `hare.statement_timed_out`, closes that
    /// connection and the pool's idle connections, and continues on new ones. On SQLite it only
    /// stops waiting. Background statements (retention and backlog metrics) get ten times as long.
    ///
    /// It applies to [`start`](Self::start), [`run_until`](Self::run_until),
    /// [`poll_once`](Self::poll_once) and [`flush`](Self::flush). Replays, cleanups and other
    /// operator calls may scan the whole table and have no deadline.
    #[doc(alias = "query timeout")]
    pub fn statement_timeout(self, timeout: Duration) -> Self {
        self.with(|options| options.statement_timeout = timeout)
    }

    /// Sets how long an event can wait for an unavailable receiver without using up attempts.
    ///
    /// The time is measured from when the event was written or last became due. After that, an
    /// attempt that finds the receiver unavailable counts as a failure. The same applies to an
    /// event that keeps being [throttled](crate::delivery::DeliveryError::throttled), measured from
    /// its first deferral. Each failed attempt restarts the period.
    ///
    /// The default is 24 hours. The duration must be greater than zero. With `None`, events wait
    /// indefinitely.
    #[doc(alias = "outage")]
    pub fn max_unavailable(self, duration: impl Into<Option<Duration>>) -> Self {
        self.with(|options| options.max_unavailable = duration.into())
    }

    /// Restricts the relay to topics that match one of the patterns.
    ///
    /// A pattern is an exact topic name, or a prefix followed by `*`, such as `library.*`. The
    /// pattern `*` matches every topic. Matching is case-sensitive. By default, the relay handles
    /// all topics. The list must not be empty.
    ///
    /// The filter applies to claims, wakeups, the backlog metrics, replays and retention. An
    /// undelivered event of another topic still blocks the later events of its ordering key.
    ///
    /// Each call replaces the patterns of the previous call, so pass them all at once.
    #[doc(alias = "filter")]
    pub fn topics<T: Into<String>>(self, patterns: impl IntoIterator<Item = T>) -> Self {
        let patterns = patterns.into_iter().map(Into::into).collect();
        self.with(|options| options.topics.included = Some(patterns))
    }

    /// Excludes topics that match one of the patterns, even if [`topics`](Self::topics) includes
    /// them.
    ///
    /// The patterns have the same syntax as for `topics`. By default, no topic is excluded. The
    /// list must not be empty or contain `*`.
    ///
    /// Each call replaces the patterns of the previous call, so pass them all at once.
    pub fn exclude_topics<T: Into<String>>(self, patterns: impl IntoIterator<Item = T>) -> Self {
        let patterns = patterns.into_iter().map(Into::into).collect();
        self.with(|options| options.topics.excluded = Some(patterns))
    }

    /// Adds the id of the previous event to each delivered event, so that consumers can detect
    /// gaps.
    ///
    /// The header [`hare-outbox-previous-event-id`](super::PREVIOUS_HEADER) identifies the previous
    /// event with the same topic and ordering key. Consumers can check it with
    /// [`Inbox::has_missed`](crate::inbox::Inbox::has_missed).
    ///
    /// This option is off by default because it needs an extra index. Without the index, each event
    /// can cost a table scan. Before you enable the option, call `OutboxTable::index_previous` in a
    /// migration, or `index_previous_deliveries` if the relay has subscriptions.
    ///
    /// The header is absent from the first event of a key and topic, and from an event whose
    /// predecessor has been deleted. Retention must therefore be longer than the longest gap
    /// between two events of a key.
    #[doc(alias = "gap detection")]
    pub fn previous_events(self) -> Self {
        self.with(|options| options.previous_events = true)
    }

    /// Makes the relay write to SQLite without reserving the pool. It has no effect on other
    /// databases.
    ///
    /// By default the relay holds all of the pool's connections during each of its writes, so that
    /// it cannot fail a deferred transaction with "database is locked". That briefly delays the
    /// pool's readers. Call this method if every transaction that writes is immediate, as those of
    /// [`Connection`](crate::Connection) and [`begin`](crate::begin) are.
    #[doc(alias = "SQLITE_BUSY", alias = "database is locked")]
    pub fn without_pool_reservation(self) -> Self {
        self.with(|options| options.reserves_pool = false)
    }

    /// Sets whether dead letters of the matching topics block their ordering keys.
    ///
    /// `pattern` has the same syntax as for [`topics`](Self::topics). Call this method once for
    /// each pattern. An exact topic name takes precedence, regardless of the order of the calls.
    /// Otherwise the first matching pattern applies. The default is [`DeadLetterPolicy::Block`].
    ///
    /// Add narrower patterns first, such as `mail.bill.*` before `mail.*`. Otherwise, the relay
    /// does not start.
    pub fn dead_letter_policy(self, pattern: impl AsRef<str>, policy: DeadLetterPolicy) -> Self {
        self.with(|options| options.dead_letter_policies.add(pattern.as_ref(), policy))
    }

    /// Sets how long delivered events and dead letters are kept. By default, nothing is deleted.
    ///
    /// Once a minute, a running relay deletes the expired events of its topics, according to the
    /// database's clock. It deletes them in the background, in batches with pauses in between.
    /// After an event is deleted, its idempotency key can be used again.
    ///
    /// [`poll_once`](Self::poll_once) and [`flush`](Self::flush) do not run this background
    /// cleanup. If you use them, call
    /// [`OutboxAdmin::cleanup_published`](crate::admin::OutboxAdmin::cleanup_published).
    ///
    /// Each call replaces the previous one, so set both periods on one [`Retention`].
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use hare_seaorm::{MemoryDelivery, OutboxRelay};
    /// use hare_seaorm::relay::Retention;
    ///
    /// const DAY: Duration = Duration::from_hours(24);
    ///
    /// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// # let delivery = MemoryDelivery::new();
    /// let relay = OutboxRelay::new(db, delivery)
    ///     .retention(Retention::new().published(7 * DAY).dead_lettered(90 * DAY))
    ///     .topic_retention("billing.*", Retention::new().published(365 * DAY)) // keeps dead letters forever
    ///     .start().await?;
    /// # let _ = relay;
    /// # Ok(())
    /// # }
    /// ```
    #[doc(alias = "ttl", alias = "prune")]
    pub fn retention(self, retention: Retention) -> Self {
        self.topic_retention("*", retention)
    }

    /// Sets the retention for the matching topics.
    ///
    /// For these topics, it replaces the whole of [`retention`](Self::retention). If it sets no
    /// period for delivered events or for dead letters, those are kept forever.
    ///
    /// `pattern` has the same syntax as for [`topics`](Self::topics). Call this method once for
    /// each pattern, in any order. The most specific match applies: an exact name, or else the
    /// longest prefix.
    pub fn topic_retention(self, pattern: impl AsRef<str>, retention: Retention) -> Self {
        self.with(|options| options.retentions.set(pattern.as_ref(), retention))
    }

    /// Sets the name that identifies this relay to operators, in the `leased_by` column of its
    /// events.
    ///
    /// The default consists of the host name, the process id and a random suffix. The name must
    /// have 1 to 255 characters.
    pub fn name(self, name: impl Into<String>) -> Self {
        self.with(|options| options.name = name.into())
    }

    /// Sets the wakeup that this relay listens to, instead of the outbox's wakeup.
    ///
    /// The relay also signals this wakeup after it retries or deletes dead letters.
    pub fn wakeup(mut self, wakeup: Arc<dyn OutboxWakeup>) -> Self {
        self.outbox.set_wakeup(wakeup);
        self
    }

    /// Disables the wakeup, so that the relay finds new events only by polling.
    pub fn without_wakeup(mut self) -> Self {
        self.outbox.disable_wakeup();
        self
    }

    /// Sets the observer that is called after each delivery outcome.
    ///
    /// By default there is none. A relay has one observer, so a second call replaces the first.
    pub fn observer(mut self, observer: impl RelayObserver) -> Self {
        self.observer = Some(Arc::new(observer));
        self
    }

    /// Sets a test clock, which lets a test advance this relay's time.
    #[cfg(feature = "testing")]
    pub fn clock(mut self, clock: crate::store::sql::clock::TestClock) -> Self {
        self.outbox.clock = clock.into();
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_invalid_options_are_reported_together() {
        let mut options = RelayOptions {
            batch_size: 10_001,
            lane_length: Some(0),
            concurrency: 0,
            memory_budget: 0,
            poll_interval: Duration::ZERO,
            max_delivery_attempts: 0,
            retry_base: DAY,
            retry_jitter: f64::NAN,
            lease: Duration::ZERO,
            delivery_timeout: Duration::ZERO,
            statement_timeout: Duration::ZERO,
            max_unavailable: Some(Duration::ZERO),
            topics: Topics {
                included: Some(Vec::new()),
                excluded: Some(vec!["a*b".to_owned()]),
            },
            name: String::new(),
            ..RelayOptions::default()
        };
        options
            .dead_letter_policies
            .add("x?", DeadLetterPolicy::Skip);
        let zero = Retention::new().dead_lettered(Duration::ZERO);
        options.retentions.set("*", zero);
        options.retentions.set("y?", Retention::new());
        let text = options.problems().join("; ");
        for part in [
            "`batch_size` is 10001: it must be from 1 to 10000",
            "`lane_length` is 0: it must be from 1 to 10001 (`batch_size`)",
            "`concurrency` is 0",
            "`memory_budget` is 0",
            "`poll_interval` is 0ns",
            "`max_delivery_attempts` is 0",
            "`retry_base` is 86400s: it must be from 0ns to 43200s (`retry_max`)",
            "`retry_jitter` is NaN",
            "`lease` is 0ns: it must be from 1ns to 86400s",
            "`delivery_timeout` is 0ns: it must be from 1ns to 86400s",
            "`statement_timeout` is 0ns: it must be from 1ns to 86400s",
            "`max_unavailable` is zero",
            "`topics` is empty",
            "`exclude_topics` contains the invalid pattern `a*b`",
            "`dead_letter_policy` contains the invalid pattern `x?`",
            "the dead letter retention for `*` is zero: it must be greater than zero",
            "`topic_retention` contains the invalid pattern `y?`",
            "the length of `name` is 0: it must be from 1 to 255",
        ] {
            assert!(text.contains(part), "{part} is missing in: {text}");
        }
        assert_eq!(RelayOptions::default().problems(), Vec::<String>::new());
    }

    #[test]
    fn every_default_is_as_documented() {
        let options = RelayOptions::default();
        assert_eq!(
            (
                options.batch_size,
                options.lane_length(),
                options.concurrency
            ),
            (100, 25, 10)
        );
        assert_eq!(options.poll_interval, Duration::from_secs(5));
        assert_eq!(options.retry_base, Duration::from_secs(1));
        assert_eq!(options.retry_max, Duration::from_secs(43_200));
        assert_eq!(options.lease, Duration::from_secs(10));
        assert_eq!(options.delivery_timeout, Duration::from_secs(30));
        assert_eq!(options.statement_timeout, Duration::from_secs(30));
        assert_eq!((options.max_attempts(), options.retry_jitter), (25, 0.1));
        assert_eq!(options.max_unavailable, Some(Duration::from_hours(24)));
        let delays = (1..options.max_attempts()).map(|attempt| options.backoff(attempt, None, 0.0));
        assert_eq!(
            delays.sum::<Duration>().as_secs() / 3600,
            114,
            "as docs/reference/relay.md says"
        );
        let topics = options.topics.filter();
        assert_eq!((topics.included, topics.excluded), (None, Vec::new()));
        assert_eq!(
            options.dead_letter_policies.of("any"),
            DeadLetterPolicy::Block
        );
    }

    #[test]
    fn default_names_are_unique_and_within_the_length_limit() {
        let one = default_name();
        let two = default_name();
        assert_ne!(one, two);
        assert!(one.contains(&format!(":{}:", std::process::id())) && one.chars().count() <= 255);
    }

    #[test]
    fn default_lane_length_is_a_quarter_of_the_batch_and_at_least_one() {
        let mut options = RelayOptions::default();
        for (batch_size, lane_length) in [(100, 25), (3, 1), (1, 1)] {
            options.batch_size = batch_size;
            assert_eq!(options.lane_length(), lane_length);
        }
    }
}
