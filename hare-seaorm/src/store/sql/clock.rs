//! SQL expressions for the database's clock.
//!
//! All due times and leases are computed and compared on the database, so clock skew between hosts
//! can neither shorten nor extend a lease. Tests advance time by adding an offset, which is bound
//! as a parameter.
//!
//! An event's `occurred_at` uses the writer's clock, and delivery order never depends on it.
//! `history/change/order.rs` uses it only to break ties between outboxes. The time at which a
//! history was loaded uses the reader's clock.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, Value};
use tokio::time::Instant;

use super::{Fragment, sql};

/// A relay's source of time: the database's clock, plus an offset in tests.
#[derive(Debug, Clone, Default)]
pub(crate) struct Clock {
    #[cfg(feature = "testing")]
    test_clock: Option<TestClock>,
}

impl Clock {
    /// Returns an expression for the time `duration` ago. The duration is capped at 1,000 years, so
    /// that the result stays within the date range of every database.
    pub(crate) fn before(&self, backend: DbBackend, duration: Duration) -> Fragment {
        const MAX_AGE: Duration = Duration::from_hours(1_000 * 365 * 24);
        let interval = signed_interval(backend, Direction::Past, duration.min(MAX_AGE));
        self.now_plus(backend, Some(Fragment::value(interval)))
    }

    /// Returns an expression for the current time plus `interval`, or for the current time if it is
    /// `None`.
    ///
    /// `interval` must evaluate to a value made by [`interval_value`]. If that value is `NULL`, so
    /// is the result.
    pub(in crate::store) fn now_plus(
        &self,
        backend: DbBackend,
        interval: Option<Fragment>,
    ) -> Fragment {
        let offset = self
            .offset()
            .map(|offset| Fragment::value(interval_value(backend, Some(offset))));
        let is_shifted = offset.is_some() || interval.is_some();
        let (time_template, addend_template) = match backend {
            DbBackend::Postgres if !is_shifted => return Fragment::text("now()"),
            DbBackend::Postgres => (
                "(now(){addends})",
                " + ({addend}) * interval '1 microsecond'",
            ),
            DbBackend::MySql if !is_shifted => return Fragment::text("UTC_TIMESTAMP(6)"),
            DbBackend::MySql => (
                "(UTC_TIMESTAMP(6){addends})",
                " + INTERVAL ({addend}) MICROSECOND",
            ),
            // SQLite compares times as text, so every time must have the same fixed-width format,
            // such as `2026-01-31 09:30:00.250000+00:00`.
            _ => (
                "strftime('%Y-%m-%d %H:%M:%f000+00:00', 'now'{addends})",
                ", {addend}",
            ),
        };
        let addends = offset
            .into_iter()
            .chain(interval)
            .map(|addend| sql!(addend_template, addend));
        sql!(time_template, addends = Fragment::joined("", addends))
    }

    /// Returns the test clock's offset, or `None` if there is no test clock.
    pub(crate) fn offset(&self) -> Option<Duration> {
        #[cfg(feature = "testing")]
        return self.test_clock.as_ref().map(TestClock::offset);
        #[cfg(not(feature = "testing"))]
        None
    }

    /// Returns the process's monotonic time plus the test offset. Use it for waits that are local
    /// to this process.
    pub(crate) fn monotonic(&self) -> Instant {
        Instant::now() + self.offset().unwrap_or_default()
    }

    /// Records whether the relay is idle, for `TestClock::until_idle`. Does nothing without a test
    /// clock.
    #[cfg_attr(
        not(feature = "testing"),
        expect(clippy::unused_self, reason = "only a test clock records the state")
    )]
    pub(crate) fn set_idle(&self, is_idle: bool) {
        #[cfg(feature = "testing")]
        if let Some(test_clock) = &self.test_clock {
            test_clock.0.is_idle.send_replace(is_idle);
        }
        #[cfg(not(feature = "testing"))]
        let _ = is_idle;
    }

    /// Waits until `duration` has passed on this clock. This method is cancel safe.
    pub(crate) async fn sleep(&self, duration: Duration) {
        self.wait_until(self.monotonic() + duration).await;
    }

    /// Waits until [`monotonic`](Self::monotonic) has reached `deadline`.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub(crate) async fn wait_until(&self, deadline: Instant) {
        #[cfg(feature = "testing")]
        if let Some(test_clock) = &self.test_clock {
            // Subscribe before reading the clock, so that no advance in between is missed.
            let mut advances = test_clock.0.offset_micros.subscribe();
            let remaining = || deadline.saturating_duration_since(self.monotonic());
            // Each `TestClock::advance` restarts the wait with the new remaining time. The loop
            // ends when that time runs out.
            while tokio::time::timeout(remaining(), advances.changed())
                .await
                .is_ok()
            {}
            return;
        }
        tokio::time::sleep_until(deadline).await;
    }
}

/// Returns an expression for the time `delay` after the start of the statement.
pub(in crate::store) fn after_statement_start(backend: DbBackend, delay: Duration) -> Fragment {
    let delay = Fragment::value(interval_value(backend, Some(delay)));
    match backend {
        // There, `now()` is the start of the transaction.
        DbBackend::Postgres => sql!(
            "statement_timestamp() + {delay} * interval '1 microsecond'",
            delay
        ),
        _ => Clock::default().now_plus(backend, Some(delay)),
    }
}

/// Converts `duration` to a value that [`Clock::now_plus`] can add, truncated to whole
/// microseconds. `None` becomes a typed `NULL`: text on SQLite, and an integer elsewhere.
pub(crate) fn interval_value(backend: DbBackend, duration: Option<Duration>) -> Value {
    match duration {
        Some(duration) => signed_interval(backend, Direction::Future, duration),
        None => signed_interval(backend, Direction::Future, Duration::ZERO).as_null(),
    }
}

/// Whether an interval moves a time forwards or backwards.
#[derive(Clone, Copy)]
enum Direction {
    Future,
    Past,
}

/// Converts `duration` to a date modifier such as `+1.500000 seconds` on SQLite, and to a signed
/// number of microseconds on other backends.
fn signed_interval(backend: DbBackend, direction: Direction, duration: Duration) -> Value {
    let (sign, factor) = match direction {
        Direction::Future => ('+', 1),
        Direction::Past => ('-', -1),
    };
    let seconds = duration.as_secs();
    let micros = duration.subsec_micros();
    match backend {
        DbBackend::Sqlite => Value::from(format!("{sign}{seconds}.{micros:06} seconds")),
        _ => Value::from(factor * i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)),
    }
}

/// Converts `time` to a value for a time column. `None` becomes `NULL`.
///
/// SQLite gets text in the fixed-width format that its columns hold. MySQL also gets text, because
/// it treats a bound time as a `TIMESTAMP`, which becomes `NULL` beyond 2038.
pub(crate) fn time_value(backend: DbBackend, time: Option<DateTimeUtc>) -> Value {
    let text = |format| Value::from(time.map(|time| time.format(format).to_string()));
    match backend {
        DbBackend::Postgres => Value::from(time),
        DbBackend::MySql => text("%Y-%m-%d %H:%M:%S%.6f"),
        _ => text("%Y-%m-%d %H:%M:%S%.6f+00:00"),
    }
}

/// A clock that lets a test advance the time of its relay, writers and admin.
///
/// | Give it to | With | It then affects |
/// |---|---|---|
/// | A relay | [`OutboxRelay::clock`](crate::OutboxRelay::clock) | Due times, leases, waits, circuit breakers, retention |
/// | Writers | [`scope`](Self::scope) | The `delay`, `debounce` and `created_at` of custom events |
/// | An admin | [`OutboxAdmin::clock`](crate::admin::OutboxAdmin::clock) | Cleanups, pauses, retries, ages |
///
/// The clock adds an offset to the database's time in their statements. It does not affect the
/// database itself, other relays, the inbox, or the times of captured changes and their history.
/// Clones share the same time.
#[doc(alias = "mock clock", alias = "fake time")]
#[cfg(feature = "testing")]
#[derive(Debug, Clone, Default)]
pub struct TestClock(std::sync::Arc<TestClockState>);

/// The state that the clones of a [`TestClock`] share.
#[cfg(feature = "testing")]
#[derive(Debug, Default)]
struct TestClockState {
    offset_micros: tokio::sync::watch::Sender<u64>,
    is_idle: tokio::sync::watch::Sender<bool>,
}

#[cfg(feature = "testing")]
impl TestClock {
    /// Creates a clock that follows the database's time, with no offset.
    pub fn new() -> Self {
        Self::default()
    }

    /// Moves the clock forward by the given duration.
    pub fn advance(&self, by: Duration) {
        let by = u64::try_from(by.as_micros()).unwrap_or(u64::MAX);
        self.0
            .offset_micros
            .send_modify(|sum| *sum = sum.saturating_add(by));
    }

    /// Returns the time of this host, plus all advances. Use it for a message's
    /// [`not_before`](crate::OutboxMessage::not_before).
    pub fn now(&self) -> DateTimeUtc {
        let offset = chrono::TimeDelta::from_std(self.offset()).ok();
        let now = offset.and_then(|offset| chrono::Utc::now().checked_add_signed(offset));
        now.unwrap_or(DateTimeUtc::MAX_UTC)
    }

    /// Runs `work`, so that the custom events that it writes use this clock.
    ///
    /// A [`delay`](crate::OutboxMessage::delay) then counts from the clock's time instead of the
    /// real time. `work` can be a whole test, and can advance the clock. A task that it spawns
    /// needs its own scope.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use hare_seaorm::{OutboxMessage, outbox, testing::TestClock};
    /// # async fn test(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// const DAY: Duration = Duration::from_hours(24);
    ///
    /// let clock = TestClock::new();
    /// clock.advance(10 * DAY);
    /// let reminder = OutboxMessage::new("mail.reminder", &7)?.delay(3 * DAY);
    /// clock.scope(outbox::enqueue(&db, reminder)).await?; // due on day 13
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Cancel safety
    /// This method is cancel safe if `work` is.
    pub async fn scope<F: Future>(&self, work: F) -> F::Output {
        let clock = self.clone();
        crate::context::with_clock(std::sync::Arc::new(move || clock.offset()), work).await
    }

    /// Waits until the relay that uses this clock is idle: it has nothing to deliver or record, and
    /// is waiting for the next event.
    ///
    /// The relay may not have seen an event that was only just written, so wait for that event's
    /// delivery first.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub async fn until_idle(&self) {
        let mut is_idle = self.0.is_idle.subscribe();
        // This cannot fail, because `self` keeps the sender alive.
        let _ = is_idle.wait_for(|is_idle| *is_idle).await;
    }

    fn offset(&self) -> Duration {
        Duration::from_micros(*self.0.offset_micros.borrow())
    }
}

#[cfg(feature = "testing")]
impl From<TestClock> for Clock {
    fn from(clock: TestClock) -> Self {
        Self {
            test_clock: Some(clock),
        }
    }
}
