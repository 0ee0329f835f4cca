//! Routes events to different deliveries by topic.
//!
//! Invariant: deliveries are isolated from each other. If one panics, hangs or returns the wrong
//! number of results, only its events fail. Enforced by `guard::deliver_batch`, and tested in
//! `tests/relay/router.rs`.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::iter::zip;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use derive_where::derive_where;
use futures_util::FutureExt;
use futures_util::future::join_all;
use itertools::Itertools;

use super::batch::{DeliveryResult, in_order, split_failures};
use super::guard::deliver_batch;
use super::receivers::{DEFAULT_NAME, DestinationFn, Receivers};
use super::{BatchLimits, DeliveryError, OutboxDelivery, failure_events, panic_text, receivers_of};
use crate::error::ConfigError;
use crate::event::glob::{Glob, Token};
use crate::event::routes::RouteFilter;
use crate::event::topics::{names_failures, quote, shadowed_rule, typing_mistake};
use crate::outbox::{self, OutboxEvent};

/// The name of the receiver whose pipeline fails the events that have no route.
const UNROUTED_NAME: &str = "unrouted";

/// Routes each event to a delivery according to its topic.
///
/// ```
/// use hare_seaorm::{CallableDelivery, MemoryDelivery, TopicRouter, outbox};
/// use std::sync::Arc;
///
/// let warehouse = Arc::new(MemoryDelivery::new());
/// let audit = CallableDelivery::new(|event: outbox::Model| async move {
///     println!("{}", event.topic);
///     Ok::<_, std::io::Error>(())
/// });
/// let router = TopicRouter::new()
///     .route("shop.order.*", warehouse.clone())
///     .route("shop.stock.counted", warehouse) // both routes share one pipeline
///     .default_route(audit);
/// # fn is_delivery(_: &impl hare_seaorm::OutboxDelivery) {} is_delivery(&router);
/// ```
///
/// # Patterns
///
/// A route is an exact topic or a glob pattern. A pattern is case-sensitive and must match the
/// whole topic. An invalid pattern prevents the relay from starting.
///
/// | Syntax | Matches |
/// |---|---|
/// | `*` | Any sequence of characters, including dots |
/// | `?` | One character |
/// | `[abc]`, `[a-c]` | One character in the set |
/// | `[!abc]` | One character that is not in the set |
///
/// A comma, and whitespace at either end, are invalid outside a set: write `[,]` or `[ ]`.
///
/// An exact route always takes precedence. Otherwise the router uses the first matching pattern, in
/// the order in which the routes were added, and then the default route. An event without a route
/// fails: it is retried and eventually becomes a dead letter.
///
/// # Receivers
///
/// Each delivery of a router is a separate *receiver*. The relay runs one pipeline per receiver,
/// which claims only that receiver's topics and can use the relay's full `concurrency`. Wrap a
/// delivery in a [`Receiver`](super::Receiver) to give it a name and limits of its own.
///
/// If several routes share one `Arc`, they share one pipeline, and the delivery is closed once.
/// Each pipeline runs its own queries. To serve hundreds of deliveries with one pipeline, wrap
/// their router in a `Receiver`.
///
/// | Receiver | Name |
/// |---|---|
/// | A `Receiver` | Its own name |
/// | Any other delivery | The pattern of its first route, or `default` for the default route |
/// | Events without a route | `unrouted` |
/// | A route of a nested router | The outer and the inner name, as in `shop.*/*.paid` |
///
/// If a derived name is already in use, it gets a suffix such as `#2`. Two different `Receiver`s
/// with the same name prevent the relay from starting.
///
/// # Unavailable and slow receivers
///
/// An unavailable or slow receiver delays only its own events, and the events behind them in the
/// same ordering key.
///
/// The events of a key stay in order across routes, because a pipeline claims an event only after
/// the earlier events of its key have been delivered by the other pipelines. A key that alternates
/// between routes therefore takes one claim per switch. If the order between routes does not
/// matter, give their events different ordering keys.
#[doc(alias = "routing", alias = "dispatch", alias = "glob")]
#[derive_where(Debug, Default)]
pub struct TopicRouter<M = outbox::Model> {
    /// Maps each exact topic to an index into `deliveries`.
    exact: HashMap<String, usize>,
    /// The glob routes, in the order in which they were added.
    patterns: Vec<PatternRoute>,
    /// The index into `deliveries` for topics that match no route.
    default: Option<usize>,
    /// The deliveries that the routes point to. Each occurs once, even if several routes use it.
    #[derive_where(skip)]
    deliveries: Vec<Arc<dyn OutboxDelivery<M>>>,
    /// The name of the first route of each of `deliveries`.
    #[derive_where(skip)]
    route_names: Vec<String>,
    /// One error message for each invalid route.
    #[derive_where(skip)]
    problems: Vec<String>,
}

/// A route whose pattern contains wildcards.
#[derive(Debug)]
struct PatternRoute {
    pattern: String,
    glob: Glob,
    delivery_index: usize,
}

impl TopicRouter {
    /// Creates a router for the built-in outbox, with no routes.
    ///
    /// For a custom outbox, use `TopicRouter::<my_outbox::Model>::default()`.
    pub fn new() -> Self {
        Self::default()
    }
}

impl<M: OutboxEvent> TopicRouter<M> {
    /// Sends the events whose topic matches `pattern` to `delivery`.
    ///
    /// `pattern` is an exact topic or a [glob pattern](Self#patterns). It is invalid if it is
    /// empty, has an unclosed `[` or a reversed range, duplicates an earlier route, or loses all
    /// its topics to an earlier route `prefix*`. [`check`](OutboxDelivery::check) reports invalid
    /// patterns when the relay starts.
    #[must_use]
    pub fn route(mut self, pattern: impl Into<String>, delivery: impl OutboxDelivery<M>) -> Self {
        let pattern = pattern.into();
        let delivery_index = self.register_delivery(&pattern, delivery);
        let parsed = Glob::parse(&pattern).and_then(|glob| {
            let has_comma = glob.tokens().contains(&Token::Literal(','));
            typing_mistake(&pattern, has_comma).map_or(Ok(glob), |mistake| Err(mistake.to_owned()))
        });
        match parsed {
            Ok(_) if self.has_route(&pattern) => self.problems.push(format!(
                "the route `{pattern}` is defined twice: remove one of the definitions"
            )),
            Ok(glob) if glob.is_exact() => {
                self.exact.insert(pattern, delivery_index);
            }
            Ok(glob) => {
                let is_shadowing = |earlier: &&PatternRoute| {
                    earlier.delivery_index != delivery_index
                        && earlier.glob.is_prefix()
                        && glob
                            .literal_prefix()
                            .starts_with(earlier.glob.literal_prefix())
                };
                if let Some(earlier) = self.patterns.iter().find(is_shadowing) {
                    let problem = shadowed_rule("route", &pattern, &earlier.pattern);
                    self.problems.push(problem);
                }
                self.patterns.push(PatternRoute {
                    pattern,
                    glob,
                    delivery_index,
                });
            }
            Err(problem) => self.problems.push(format!(
                "the route {} is not a valid pattern: {problem}",
                quote(&pattern)
            )),
        }
        self
    }

    /// Sends the events that match no route to `delivery`.
    ///
    /// Without a default route, these events fail.
    #[doc(alias = "fallback")]
    #[must_use]
    pub fn default_route(mut self, delivery: impl OutboxDelivery<M>) -> Self {
        self.default = Some(self.register_delivery(DEFAULT_NAME, delivery));
        self
    }

    /// Adds `delivery` to `deliveries` and returns its index. If the same object was added before,
    /// for example through a clone of an `Arc`, returns the existing index.
    fn register_delivery(&mut self, route_name: &str, delivery: impl OutboxDelivery<M>) -> usize {
        let delivery: Arc<dyn OutboxDelivery<M>> = Arc::new(delivery);
        let is_same = |other: &Arc<dyn OutboxDelivery<M>>| other.address() == delivery.address();
        if let Some(index) = self.deliveries.iter().position(is_same) {
            return index;
        }
        self.deliveries.push(delivery);
        self.route_names.push(route_name.to_owned());
        self.deliveries.len() - 1
    }

    /// Returns `true` if a route with exactly this pattern has been added.
    fn has_route(&self, pattern: &str) -> bool {
        self.exact.contains_key(pattern)
            || self.patterns.iter().any(|route| route.pattern == pattern)
    }

    /// Returns the index of the delivery for `topic`, or `None` if no route matches and there is no
    /// default route.
    fn delivery_index(&self, topic: &str) -> Option<usize> {
        if let Some(&index) = self.exact.get(topic) {
            failure_events::request(topic);
            return Some(index);
        }
        let route = self.patterns.iter().find(|route| route.glob.matches(topic));
        if route.is_some_and(|route| names_failures(&route.pattern)) {
            failure_events::request(topic);
        }
        route.map(|route| route.delivery_index).or(self.default)
    }

    /// Returns the index of the delivery for `event`.
    ///
    /// # Errors
    ///
    /// Fails if any route is invalid, or if the event's topic has no route.
    fn select_delivery(&self, event: &M) -> Result<usize, DeliveryError> {
        ConfigError::check(self.problems.iter().cloned()).map_err(DeliveryError::failed)?;
        let topic = event.topic();
        self.delivery_index(topic).ok_or_else(|| {
            DeliveryError::failed(format!(
                "no route matches the topic `{topic}`: add a `route` or a `default_route`"
            ))
        })
    }

    /// Returns the index of the delivery to which all of `events` go, if there is one.
    fn common_delivery(&self, events: &[M]) -> Option<usize> {
        events
            .iter()
            .map(|event| self.select_delivery(event).ok())
            .all_equal_value()
            .ok()?
    }

    /// Returns the receivers of the delivery at `index`, whose topics `filter` selects. The index
    /// after the last delivery stands for the events without a route.
    fn receivers_at(&self, index: usize, filter: RouteFilter) -> Receivers {
        let Some(delivery) = self.deliveries.get(index).cloned() else {
            let destination_of: DestinationFn = Arc::new(|_: &str| None);
            let receivers = Receivers::default().individually_if(true);
            return receivers.behind_route(UNROUTED_NAME, filter, &destination_of);
        };
        let receivers = receivers_of(&*delivery);
        let destination_of: DestinationFn =
            Arc::new(move |topic: &str| delivery.receiver_of(topic));
        receivers.behind_route(&self.route_names[index], filter, &destination_of)
    }

    /// Returns the distinct names of the outbox columns in which the deliveries store their
    /// reports.
    fn report_columns(&self) -> BTreeSet<&str> {
        self.deliveries
            .iter()
            .filter_map(Arc::report_column)
            .collect()
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for TopicRouter<M> {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        let delivery_index = self.select_delivery(event)?;
        self.deliveries[delivery_index].deliver(event).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        // A pipeline's batch usually has a single delivery, so its events need not be cloned.
        if let Some(index) = self.common_delivery(events) {
            return deliver_batch(&*self.deliveries[index], events, limits).await;
        }
        let (routed, mut results) =
            split_failures(events.iter().map(|event| self.select_delivery(event)));
        let sub_batches = routed
            .into_iter()
            .map(|(event, delivery)| (delivery, event))
            .into_group_map();
        let calls = join_all(sub_batches.into_iter().map(|(delivery_index, indexes)| {
            let delivery = &*self.deliveries[delivery_index];
            let sub_batch = Vec::from_iter(indexes.iter().map(|&index| events[index].clone()));
            let limits = limits.clone();
            async move { zip(indexes, deliver_batch(delivery, &sub_batch, limits).await) }
        }));
        // Drop `limits` before awaiting the calls. The relay's next batch waits until every clone
        // of the permit in `limits` is dropped. A delivery can drop its clone as soon as its last
        // send starts, but the router's clone would otherwise live until all calls have returned.
        drop(limits);
        results.extend(calls.await.into_iter().flatten());
        in_order(results)
    }

    fn sends_individually(&self) -> bool {
        let mut deliveries = self.deliveries.iter();
        deliveries.all(|delivery| delivery.sends_individually())
    }

    /// Validates the routes, each delivery and the names of the receivers.
    fn check(&self) -> Result<(), ConfigError> {
        let mut problems = self.problems.clone();
        if self.deliveries.is_empty() {
            problems
                .push("the router has no routes: add a `route` or a `default_route`".to_owned());
        }
        let columns = self.report_columns();
        if columns.len() > 1 {
            problems.push(format!(
                "the router's deliveries use different report columns (`{}`): \
                 they must use the same one",
                columns.iter().join("` and `")
            ));
        }
        let errors = self.deliveries.iter().filter_map(|it| it.check().err());
        problems.extend(errors.flat_map(|error| error.problems));
        let receivers = self.receivers();
        for name in receivers.explicit_names().duplicates() {
            let problem = format!(
                "two different receivers are named `{name}`: rename one, \
                 or share one `Receiver` between the routes through an `Arc`"
            );
            // A nested router may have reported the name already.
            if !problems.contains(&problem) {
                problems.push(problem);
            }
        }
        ConfigError::check(problems)
    }

    /// Returns the receivers of each delivery, and `unrouted` if a topic can lack a route.
    ///
    /// A delivery is left out if earlier routes of the form `prefix*` take all its topics.
    fn receivers(&self) -> Receivers {
        let unrouted = self.deliveries.len();
        let globs = self
            .patterns
            .iter()
            .map(|route| (&route.glob, route.delivery_index));
        let otherwise = self.default.unwrap_or(unrouted);
        let routes = RouteFilter::partition(&self.exact, globs, otherwise, unrouted + 1)
            .into_iter()
            .enumerate()
            .filter(|(_, filter)| filter.constant_verdict() != Some(false))
            .map(|(index, filter)| self.receivers_at(index, filter));
        Receivers::combined(routes)
    }

    /// Returns an id for the destination of `topic`: a hash of the index of the topic's delivery
    /// and of that delivery's own destination id.
    ///
    /// The relay uses this id if all routes share one pipeline, as they do inside a
    /// [`Receiver`](super::Receiver). The index alone is not enough, because one delivery can have
    /// several destinations, such as Kafka topics.
    fn receiver_of(&self, topic: &str) -> Option<u64> {
        let delivery_index = self.delivery_index(topic);
        let destination =
            delivery_index.and_then(|index| self.deliveries[index].receiver_of(topic));
        Some(BuildHasherDefault::<DefaultHasher>::new().hash_one((delivery_index, destination)))
    }

    fn skips_without_sending(&self, event: &M) -> bool {
        self.delivery_index(event.topic())
            .is_some_and(|index| self.deliveries[index].skips_without_sending(event))
    }

    fn report_column(&self) -> Option<&str> {
        self.report_columns().first().copied()
    }

    /// Closes each delivery once, even if closing another one fails.
    async fn close(&self) -> Result<(), DeliveryError> {
        let closing = self.deliveries.iter().map(|delivery| async move {
            let outcome = AssertUnwindSafe(delivery.close()).catch_unwind().await;
            outcome.map_err(|panic| DeliveryError::failed(panic_text(&*panic)))?
        });
        let results = join_all(closing).await;
        match results.into_iter().filter_map(Result::err).at_most_one() {
            Ok(None) => Ok(()),
            Ok(Some(error)) => Err(error),
            Err(errors) => Err(DeliveryError::failed(
                errors.map(|error| error.text()).join("; "),
            )),
        }
    }
}
