//! Gives a delivery its own name, limits and header allow-list.

use std::borrow::Cow;
use std::collections::HashSet;
use std::iter::zip;
use std::time::Duration;

use derive_where::derive_where;
use itertools::Itertools;

use super::batch::{DeliveryResult, in_order, split_failures};
use super::guard::deliver_batch;
use super::header_filter::HeaderFilter;
use super::receivers::{ReceiverSpec, Receivers};
use super::{BatchLimits, DeliveryError, OutboxDelivery};
use crate::error::{ConfigError, check_range};
use crate::event::abbreviate;
use crate::event::rate_limit::RateLimit;
use crate::outbox::{self, OutboxEvent};

const MAX_NAME_CHARS: usize = 200;
const MAX_CONCURRENCY: usize = 1_000;
/// The maximum number of events per period, and the maximum burst size.
const MAX_RATE_EVENTS: u32 = 1_000_000;
const MIN_RATE_PERIOD: Duration = Duration::from_millis(1);
const MAX_RATE_PERIOD: Duration = Duration::from_hours(24);
/// The shortest time between two events, which is the resolution of the database's clock.
const MIN_RATE_INTERVAL: Duration = Duration::from_micros(1);
/// The longest time that a rate limit may take to allow a full burst again.
const MAX_REFILL_TIME: Duration = Duration::from_hours(365 * 24);

/// Names a delivery's receiver, and sets its concurrency, in-flight limit and rate limit.
///
/// A *receiver* is the broker, endpoint or function that a delivery sends to. A relay runs an
/// independent pipeline for each one, including each route of a
/// [`TopicRouter`](super::TopicRouter). Wrap a delivery in a `Receiver` to set the limits of its
/// pipeline, or to give it a stable name in
/// [health reports](crate::OutboxRelay::health), logs and metrics. A `Receiver` can also
/// [limit the headers](Self::forward_headers) that its delivery gets.
///
/// ```
/// use hare_seaorm::{MemoryDelivery, OutboxDelivery, Receiver, TopicRouter};
/// use std::time::Duration;
///
/// # let mailer = MemoryDelivery::new();
/// # let index = MemoryDelivery::new();
/// let mail = Receiver::new("mail", mailer)
///     .concurrency(2)
///     .rate_limit(5, Duration::from_secs(1));
/// let router = TopicRouter::new()
///     .route("mail.*", mail)
///     .default_route(Receiver::new("search", index).concurrency(50));
/// assert!(router.check().is_ok());
/// ```
///
/// A `Receiver` can also be the relay's only delivery. The setters do not validate their arguments.
/// All options are checked when the relay starts, and the error lists every invalid one.
///
/// # Several routes
///
/// To use one receiver for several routes, share it through an `Arc`. The routes then share its
/// pipeline and its limits. A router rejects two different receivers with the same name.
///
/// ```
/// use hare_seaorm::{MemoryDelivery, OutboxDelivery, Receiver, TopicRouter};
/// use std::sync::Arc;
///
/// # let mailer = MemoryDelivery::new();
/// let mail = Arc::new(Receiver::new("mail", mailer).concurrency(2));
/// let router = TopicRouter::new()
///     .route("user.registered", mail.clone())
///     .route("order.shipped", mail);
/// assert!(router.check().is_ok());
/// ```
///
/// Two receivers can wrap the same delivery through an `Arc`. Each has its own pipeline, and each
/// [closes](OutboxDelivery::close) the delivery when the relay stops.
///
/// # Wrapping a router
///
/// A `Receiver` around a router is a single receiver, so all routes share one pipeline. The router
/// must not contain another `Receiver`, because that receiver's limits would be ignored. If
/// one route needs batches, as a broker does, the relay sends batches to all routes.
#[doc(alias = "pipeline", alias = "bulkhead")]
#[derive_where(Debug)]
pub struct Receiver<M = outbox::Model> {
    name: String,
    #[derive_where(skip)]
    delivery: Box<dyn OutboxDelivery<M>>,
    concurrency: Option<usize>,
    max_in_flight: Option<usize>,
    /// The number of events, and the period in which they are allowed.
    rate: Option<(u32, Duration)>,
    burst: Option<u32>,
    header_filter: HeaderFilter,
}

impl<M: OutboxEvent> Receiver<M> {
    /// Creates a receiver that sends its events through `delivery`.
    ///
    /// `name` must have 1 to 200 characters. It must not contain control characters, or start or
    /// end with whitespace. Names are case-sensitive.
    pub fn new(name: impl Into<String>, delivery: impl OutboxDelivery<M>) -> Self {
        Self {
            name: name.into(),
            delivery: Box::new(delivery),
            concurrency: None,
            max_in_flight: None,
            rate: None,
            burst: None,
            header_filter: HeaderFilter::default(),
        }
    }

    /// Sets the maximum number of sends in flight to this receiver, per relay.
    ///
    /// The default is the relay's [`concurrency`](crate::OutboxRelay::concurrency). The range is 1
    /// to 1,000.
    #[doc(alias = "parallelism")]
    #[must_use]
    pub fn concurrency(mut self, sends: usize) -> Self {
        self.concurrency = Some(sends);
        self
    }

    /// Sets the maximum number of events that a relay has claimed for this receiver and whose
    /// outcomes it has not recorded yet.
    ///
    /// Claimed events are leased, so other relays cannot deliver them. A low limit leaves more of a
    /// slow receiver's backlog to other relays, but takes more claims. It also caps the
    /// [`concurrency`](Self::concurrency).
    ///
    /// By default, only the relay's options limit these events. The minimum is 1.
    #[doc(alias = "prefetch")]
    #[must_use]
    pub fn max_in_flight(mut self, events: usize) -> Self {
        self.max_in_flight = Some(events);
        self
    }

    /// Limits the receiver to `events` sends per `period`, across all relays and processes.
    ///
    /// The limit is a token bucket: in any interval of length *T*, at most [`burst`](Self::burst) +
    /// *rate* × *T* sends start, where *rate* is `events` / `period`. Retries count as sends.
    /// Waiting for the limit is not an attempt, and does not delay other receivers' events unless
    /// they are behind a waiting event in the same ordering key.
    ///
    /// There is no limit by default. `events` ranges from 1 to 1,000,000 and `period` from 1 ms to
    /// 1 day, with at most one event per microsecond.
    ///
    /// ```
    /// use hare_seaorm::{MemoryDelivery, OutboxDelivery, Receiver};
    /// use std::time::Duration;
    ///
    /// # let webhook = MemoryDelivery::new();
    /// // 600 requests per minute on average, and no more than 20 at once after an idle period.
    /// let partner = Receiver::new("partner", webhook)
    ///     .rate_limit(600, Duration::from_secs(60))
    ///     .burst(20);
    /// assert!(partner.check().is_ok());
    /// ```
    ///
    /// # Requirements
    ///
    /// - The bucket is stored in the table `hare_rate_limit`, which
    ///   `hare_seaorm_migration::recommended_migrations()` creates.
    /// - The bucket is shared by name between all relays on that database. Give the receiver the
    ///   same name and limit in each of them.
    /// - A custom delivery that wraps this receiver, or a router that contains it, must forward
    ///   [`OutboxDelivery::receivers`]. Otherwise the relay does not see the limit.
    #[doc(alias = "throttle", alias = "token bucket", alias = "quota")]
    #[must_use]
    pub fn rate_limit(mut self, events: u32, period: Duration) -> Self {
        self.rate = Some((events, period));
        self
    }

    /// Sets how many sends the [`rate_limit`](Self::rate_limit) allows at once after an idle
    /// period.
    ///
    /// The default is the `events` argument of `rate_limit`. Use 1 to space the sends evenly. The
    /// range is 1 to 1,000,000, and at most the number of events that the rate allows in a year.
    /// Setting a burst without a rate limit is an error.
    #[must_use]
    pub fn burst(mut self, events: u32) -> Self {
        self.burst = Some(events);
        self
    }

    /// Passes only the listed headers of each event to the delivery. By default, it gets all of
    /// them, although a webhook with a target per event then sends none.
    ///
    /// This works for any delivery, including a function. The delivery gets a copy of the event
    /// without the other headers, and the stored event is unchanged. Headers that start with
    /// `hare-outbox-` are always kept. See [`HeaderNames`](super::HeaderNames#allow-list) for how
    /// names are matched and validated.
    ///
    /// ```
    /// use hare_seaorm::{MemoryDelivery, OutboxDelivery, Receiver};
    ///
    /// # let webhook = MemoryDelivery::new();
    /// let partner = Receiver::new("partner", webhook).forward_headers(["traceparent"]);
    /// assert!(partner.check().is_ok());
    /// ```
    ///
    /// If the delivery has its own `forward_headers`, a header is sent only if both lists allow it.
    /// An event fails if its stored headers are not a JSON object.
    ///
    /// A `WebhookDelivery` sends the ordering key only if the list names its header,
    /// `hare-outbox-ordering-key`. If your delivery calls a webhook in a task that it spawns, give
    /// that webhook its own list. Brokers always get the key, because consumers order by it.
    ///
    /// # Headers that the delivery needs
    ///
    /// No code inside the delivery sees a removed header. If a webhook's `with_target` function
    /// reads a header, include it in this list. To keep it out of the request, also call the
    /// webhook's own `forward_headers` without it.
    ///
    /// Likewise, the `hare.deliver` span links to the writer's trace only if the list includes
    /// `traceparent`. The `hare.deliver_batch` span is not affected.
    #[doc(alias = "allow-list", alias = "filter headers")]
    #[must_use]
    pub fn forward_headers(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.header_filter = HeaderFilter::only(names);
        self
    }

    pub(crate) fn set_delivery(&mut self, delivery: impl OutboxDelivery<M>) {
        self.delivery = Box::new(delivery);
    }

    /// Applies the allow-list to each event of a batch.
    ///
    /// If that fails for an event, the later events of its ordering key are not started. The
    /// delivery never sees the failed event, so it could not keep them from overtaking it.
    fn filter_batch<'e>(&self, events: &'e [M]) -> Vec<Result<Cow<'e, M>, DeliveryError>> {
        let mut blocked_keys: HashSet<&str> = HashSet::new();
        let mut filtered = Vec::with_capacity(events.len());
        for event in events {
            let key = event.ordering_key();
            let result = if key.is_some_and(|key| blocked_keys.contains(key)) {
                Err(DeliveryError::not_started())
            } else {
                self.header_filter.apply_to_event(event)
            };
            if result.is_err() {
                blocked_keys.extend(key);
            }
            filtered.push(result);
        }
        filtered
    }

    /// Delivers `events` with only their allowed headers, and returns one result per event.
    async fn deliver_filtered(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        let filtered = self.filter_batch(events);
        if filtered
            .iter()
            .all(|event| matches!(event, Ok(Cow::Borrowed(_))))
        {
            return self.delivery.deliver_batch(events, limits).await;
        }
        let (ready, mut results) = split_failures(filtered.into_iter());
        let (indexes, copies): (Vec<usize>, Vec<M>) = ready
            .into_iter()
            .map(|(index, event)| (index, event.into_owned()))
            .unzip();
        if !copies.is_empty() {
            // The guard ensures one result per event, which `in_order` requires.
            let delivered = deliver_batch(&*self.delivery, &copies, limits).await;
            results.extend(zip(indexes, delivered));
        }
        in_order(results)
    }

    /// Returns the rate limit, if one is set, with the default burst size applied.
    fn token_bucket(&self) -> Option<RateLimit> {
        self.rate.map(|(events, period)| RateLimit {
            events,
            period,
            burst: self.burst.unwrap_or(events),
        })
    }

    /// Returns one message for each invalid option. The messages do not name the receiver.
    fn problems(&self) -> Vec<String> {
        let mut problems = Vec::from_iter(name_problem(&self.name));
        if let Some(sends) = self.concurrency {
            problems.extend(check_range("`concurrency`", sends, 1..=MAX_CONCURRENCY));
        }
        if self.max_in_flight == Some(0) {
            problems.push("`max_in_flight` is 0: it must be at least 1".to_owned());
        }
        problems.extend(self.rate_limit_problems());
        problems.extend(self.header_filter.problems());
        let inner = self.delivery.receivers();
        let inner_names = inner.explicit_names().join("`, `");
        if !inner_names.is_empty() {
            problems.push(format!(
                "it wraps other receivers (`{inner_names}`), whose limits would be ignored: \
                 remove either the outer or the inner `Receiver`"
            ));
        }
        problems
    }

    fn rate_limit_problems(&self) -> Vec<String> {
        let Some(limit) = self.token_bucket() else {
            return Vec::from_iter(self.burst.map(|burst| {
                format!("`burst` is {burst} without a rate limit: add `rate_limit`, or remove it")
            }));
        };
        let RateLimit {
            events,
            period,
            burst,
        } = limit;
        let checks = [
            check_range("the `events` of `rate_limit`", events, 1..=MAX_RATE_EVENTS),
            check_range(
                "the `period` of `rate_limit`",
                period,
                MIN_RATE_PERIOD..=MAX_RATE_PERIOD,
            ),
            self.burst
                .and_then(|burst| check_range("`burst`", burst, 1..=MAX_RATE_EVENTS)),
        ];
        let problems: Vec<String> = checks.into_iter().flatten().collect();
        if !problems.is_empty() {
            problems
        } else if limit.interval() < MIN_RATE_INTERVAL {
            vec![format!(
                "`rate_limit` is {events} events per {period:?}: \
                 it must be at most one event per microsecond"
            )]
        } else if limit.interval().saturating_mul(burst) > MAX_REFILL_TIME {
            vec![format!(
                "`burst` is {burst}, which takes more than a year to refill at {events} per \
                 {period:?}: lower `burst`, or raise `rate_limit`"
            )]
        } else {
            Vec::new()
        }
    }
}

fn name_problem(name: &str) -> Option<String> {
    if name.contains(char::is_control) {
        Some("the name contains a control character: remove it".to_owned())
    } else if name.trim() != name {
        Some("the name starts or ends with whitespace: remove it".to_owned())
    } else {
        let length = name.chars().count();
        check_range("the length of the name", length, 1..=MAX_NAME_CHARS)
    }
}

// `address` is not forwarded. A router would otherwise mistake two receivers that wrap the same
// delivery for one, and drop the name and the limits of the second.
#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for Receiver<M> {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        let event = self.header_filter.apply_to_event(event)?;
        // A delivery can do work before it returns its future.
        let sending = async { self.delivery.deliver(&event).await };
        self.header_filter.enclose(sending).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        if self.header_filter.allows_all() {
            return self.delivery.deliver_batch(events, limits).await;
        }
        let sending = self.deliver_filtered(events, limits);
        self.header_filter.enclose(sending).await
    }

    fn keeps_key_order(&self) -> bool {
        self.delivery.keeps_key_order()
    }

    fn sends_individually(&self) -> bool {
        super::receivers_of(&*self.delivery).all_send_individually()
    }

    fn report_column(&self) -> Option<&str> {
        self.delivery.report_column()
    }

    /// Validates the name, the options and the wrapped delivery.
    fn check(&self) -> Result<(), ConfigError> {
        let name = abbreviate(&self.name);
        let mut problems: Vec<String> = self
            .problems()
            .iter()
            .map(|problem| format!("the receiver `{}`: {problem}", name.escape_debug()))
            .collect();
        if let Err(error) = self.delivery.check() {
            problems.extend(error.problems);
        }
        ConfigError::check(problems)
    }

    fn receivers(&self) -> Receivers {
        let spec = ReceiverSpec {
            concurrency: self.concurrency,
            max_in_flight: self.max_in_flight,
            rate_limit: self.token_bucket(),
            sends_individually: self.sends_individually(),
            ..ReceiverSpec::named(self.name.clone())
        };
        Receivers::explicit(spec, self.address())
    }

    fn receiver_of(&self, topic: &str) -> Option<u64> {
        self.delivery.receiver_of(topic)
    }

    fn skips_without_sending(&self, event: &M) -> bool {
        self.delivery.skips_without_sending(event)
    }

    async fn close(&self) -> Result<(), DeliveryError> {
        self.delivery.close().await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::delivery::{MemoryDelivery, TopicRouter};

    const SECOND: Duration = Duration::from_secs(1);
    const DAY: Duration = MAX_RATE_PERIOD;

    fn named(name: &str) -> Receiver {
        Receiver::new(name, MemoryDelivery::new())
    }

    fn mail() -> Receiver {
        named("mail")
    }

    #[test]
    fn the_limits_reach_the_relay() {
        let spec = |receiver: Receiver| receiver.receivers().resolve().remove(0);
        let limited = spec(mail().concurrency(2).max_in_flight(3).rate_limit(5, SECOND));
        assert_eq!(limited.concurrency, Some(2));
        assert_eq!(limited.max_in_flight, Some(3));
        assert_eq!(limited.rate_limit.map(|limit| limit.burst), Some(5));
        let bursting = spec(mail().burst(9).rate_limit(5, SECOND));
        assert_eq!(bursting.rate_limit.map(|limit| limit.burst), Some(9));
    }

    #[test]
    fn receivers_that_share_a_delivery_stay_separate() {
        let shared = Arc::new(MemoryDelivery::new());
        let router = TopicRouter::new()
            .route("a", Receiver::new("first", shared.clone()))
            .default_route(Receiver::new("second", shared));
        let receivers = router.receivers();
        assert!(receivers.explicit_names().eq(["first", "second"]));
    }

    #[test]
    fn the_bounds_of_each_range_are_valid() {
        for receiver in [
            named(&"é".repeat(200)),
            named("a b").concurrency(1).max_in_flight(1),
            mail().concurrency(1_000).max_in_flight(usize::MAX),
            mail().rate_limit(1_000, MIN_RATE_PERIOD).burst(1),
            mail().rate_limit(1_000_000, SECOND).burst(1_000_000),
            mail().rate_limit(1, DAY).burst(365),
        ] {
            assert_eq!(receiver.check(), Ok(()), "{receiver:?}");
        }
    }

    #[test]
    fn each_invalid_option_is_one_problem() {
        let router = || TopicRouter::new().route("a", mail());
        for (receiver, part) in [
            (named(""), "the length of the name is 0"),
            (named(&"a".repeat(201)), "the length of the name is 201"),
            (named("a\nb"), r"`a\nb`: the name contains a control"),
            (named("a "), "whitespace"),
            (mail().concurrency(0), "`mail`: `concurrency` is 0"),
            (mail().concurrency(1_001), "`concurrency` is 1001"),
            (mail().max_in_flight(0), "`max_in_flight` is 0"),
            (mail().rate_limit(0, SECOND), "`rate_limit` is 0"),
            (mail().rate_limit(1_000_001, DAY), "is 1000001"),
            (mail().rate_limit(1, Duration::ZERO), "`period`"),
            (mail().rate_limit(1, Duration::MAX), "`period`"),
            (mail().rate_limit(1_001, MIN_RATE_PERIOD), "microsecond"),
            (mail().rate_limit(1, SECOND).burst(0), "`burst` is 0"),
            (mail().rate_limit(1, DAY).burst(366), "more than a year"),
            (mail().burst(5), "without a rate limit"),
            (mail().forward_headers(["a*"]), "`mail`: the name `a*`"),
            (Receiver::new("all", mail()), "other receivers (`mail`)"),
            (Receiver::new("all", router()), "other receivers (`mail`)"),
            (Receiver::new("all", TopicRouter::new()), "has no routes"),
        ] {
            let problems = receiver.check().unwrap_err().problems;
            assert!(
                problems.len() == 1 && problems[0].contains(part),
                "{part}: {problems:?}"
            );
        }
    }
}
