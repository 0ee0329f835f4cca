//! Describes the receivers of a delivery, for each of which a relay runs one pipeline.
//!
//! Invariant: every topic belongs to exactly one receiver. A transport has a single receiver,
//! and a router divides the topics with [`RouteFilter::partition`].

use std::collections::HashSet;
use std::sync::Arc;

use derive_where::derive_where;
use itertools::Itertools;

use crate::event::rate_limit::RateLimit;
use crate::event::routes::RouteFilter;

/// The name of an unnamed delivery's receiver, and of a router's default route.
pub(super) const DEFAULT_NAME: &str = "default";

/// A delivery's [`receiver_of`](super::OutboxDelivery::receiver_of) method.
pub(crate) type DestinationFn = Arc<dyn Fn(&str) -> Option<u64> + Send + Sync>;

/// The receivers of a delivery, with their names, topics and limits.
///
/// [`OutboxDelivery::receivers`](super::OutboxDelivery::receivers) returns this opaque type. The
/// default value describes a single receiver, named `default`, that gets every topic and uses the
/// relay's options. Other values come from a [`Receiver`](super::Receiver) or a
/// [`TopicRouter`](super::TopicRouter).
#[derive(Debug, Clone)]
pub struct Receivers {
    specs: Vec<ReceiverSpec>,
}

/// The origin of a receiver's name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum NameSource {
    /// The receiver is unnamed. A router replaces its default name with that of the route.
    #[default]
    Default,
    /// The name is that of a route. An outer router puts the name of its own route in front.
    Route,
    /// The user chose the name, for the `Receiver` at this memory address.
    Explicit { address: usize },
}

/// The configuration of one pipeline. An option that is `None` is left to the relay.
#[derive_where(Debug)]
#[derive(Clone, Default)]
pub(crate) struct ReceiverSpec {
    pub(crate) name: String,
    pub(super) name_source: NameSource,
    /// A topic must pass all of these filters. Empty for every topic.
    pub(crate) routes: Vec<Arc<RouteFilter>>,
    pub(crate) concurrency: Option<usize>,
    pub(crate) max_in_flight: Option<usize>,
    pub(crate) rate_limit: Option<RateLimit>,
    pub(crate) sends_individually: bool,
    /// The `receiver_of` method of the route's own delivery. If `None`, ask the root delivery.
    #[derive_where(skip)]
    pub(crate) destination_of: Option<DestinationFn>,
}

impl ReceiverSpec {
    /// Creates a receiver that gets every topic and has no limits of its own.
    pub(super) fn named(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            ..Self::default()
        }
    }

    /// Returns whether `topic` is routed to this receiver.
    pub(crate) fn receives(&self, topic: &str) -> bool {
        self.routes.iter().all(|route| route.includes(topic))
    }

    fn is_explicit(&self) -> bool {
        matches!(self.name_source, NameSource::Explicit { .. })
    }
}

impl Default for Receivers {
    fn default() -> Self {
        let specs = vec![ReceiverSpec::named(DEFAULT_NAME)];
        Self { specs }
    }
}

impl Receivers {
    /// Describes the `Receiver` at the memory address `address`.
    pub(super) fn explicit(mut spec: ReceiverSpec, address: usize) -> Self {
        spec.name_source = NameSource::Explicit { address };
        Self { specs: vec![spec] }
    }

    /// Makes all receivers send individually, if `condition` is true.
    pub(super) fn individually_if(mut self, condition: bool) -> Self {
        for spec in &mut self.specs {
            spec.sends_individually |= condition;
        }
        self
    }

    pub(super) fn all_send_individually(&self) -> bool {
        self.specs.iter().all(|spec| spec.sends_individually)
    }

    /// Places these receivers behind a router's route, which is named `route_name` and selects
    /// topics with `filter`. `destination_of` belongs to the route's delivery.
    pub(super) fn behind_route(
        mut self,
        route_name: &str,
        filter: RouteFilter,
        destination_of: &DestinationFn,
    ) -> Self {
        let filter = Arc::new(filter);
        for spec in &mut self.specs {
            match spec.name_source {
                NameSource::Default => {
                    spec.name = route_name.to_owned();
                    spec.name_source = NameSource::Route;
                }
                NameSource::Route => spec.name = format!("{route_name}/{}", spec.name),
                NameSource::Explicit { .. } => {}
            }
            if filter.constant_verdict() != Some(true) {
                spec.routes.insert(0, Arc::clone(&filter));
            }
            spec.destination_of
                .get_or_insert_with(|| Arc::clone(destination_of));
        }
        self
    }

    /// Combines the receivers of a router's routes. A `Receiver` that several nested routers share
    /// becomes one receiver with the topics of all its routes.
    pub(super) fn combined(routes: impl IntoIterator<Item = Self>) -> Self {
        let mut specs: Vec<ReceiverSpec> = Vec::new();
        for spec in routes.into_iter().flat_map(|receivers| receivers.specs) {
            let is_same = |other: &ReceiverSpec| {
                other.name_source == spec.name_source && other.name == spec.name
            };
            if spec.is_explicit()
                && let Some(index) = specs.iter().position(is_same)
            {
                let routes = &mut specs[index].routes;
                let paths = vec![std::mem::take(routes), spec.routes];
                routes.push(Arc::new(RouteFilter::AnyPath(paths)));
            } else {
                specs.push(spec);
            }
        }
        Self { specs }
    }

    /// Returns the name of each `Receiver`. A name occurs twice if two of them use it.
    pub(super) fn explicit_names(&self) -> impl Iterator<Item = &str> {
        let explicit = self.specs.iter().filter(|spec| spec.is_explicit());
        explicit.map(|spec| spec.name.as_str())
    }

    /// Returns the receivers, of which there is at least one, with unique names.
    ///
    /// A name that is already in use gets the suffix `#2`, `#3` and so on. Explicit names are
    /// assigned first, because rate limits are shared by name.
    pub(crate) fn resolve(mut self) -> Vec<ReceiverSpec> {
        let mut used_names = HashSet::new();
        let explicit_first = self.specs.iter_mut().sorted_by_key(|it| !it.is_explicit());
        for spec in explicit_first {
            let name = spec.name.clone();
            let mut number = 1_usize;
            while !used_names.insert(spec.name.clone()) {
                number += 1;
                spec.name = format!("{name}#{number}");
            }
        }
        self.specs
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::{MemoryDelivery, OutboxDelivery, Receiver, TopicRouter};

    fn names(delivery: &impl OutboxDelivery) -> Vec<String> {
        let specs = delivery.receivers().resolve();
        specs.into_iter().map(|spec| spec.name).collect()
    }

    /// Returns the name of the only receiver that gets `topic`.
    fn receiver_name(delivery: &impl OutboxDelivery, topic: &str) -> String {
        let mut specs = delivery.receivers().resolve();
        specs.retain(|spec| spec.routes.iter().all(|route| route.includes(topic)));
        assert_eq!(specs.len(), 1, "{topic}: {specs:?}");
        specs.remove(0).name
    }

    fn named(name: &str) -> Receiver {
        Receiver::new(name, MemoryDelivery::new())
    }

    #[test]
    fn a_plain_delivery_is_one_receiver() {
        assert_eq!(names(&MemoryDelivery::new()), ["default"]);
        assert_eq!(names(&Arc::new(named("mail"))), ["mail"]);
        let router = TopicRouter::new().route("a", MemoryDelivery::new());
        assert_eq!(names(&Receiver::new("all", router)), ["all"]);
    }

    #[test]
    fn a_router_has_one_receiver_per_delivery() {
        let shared = Arc::new(MemoryDelivery::new());
        let router = TopicRouter::new()
            .route("shop.*", shared.clone())
            .route("mail.*", named("mail"))
            .route("stock", shared);
        assert_eq!(names(&router), ["shop.*", "mail", "unrouted"]);
        assert_eq!(receiver_name(&router, "stock"), "shop.*");
        assert_eq!(receiver_name(&router, "other"), "unrouted");
        let router = router.default_route(MemoryDelivery::new());
        assert_eq!(names(&router), ["shop.*", "mail", "default"]);
        assert_eq!(names(&TopicRouter::new()), ["unrouted"]);
    }

    #[test]
    fn an_unreachable_route_has_no_receiver() {
        let router = TopicRouter::new()
            .route("*", MemoryDelivery::new())
            .route("a.*", MemoryDelivery::new());
        assert_eq!(names(&router), ["*"]);
        assert!(router.receivers().resolve()[0].routes.is_empty());
    }

    #[test]
    fn nested_routers_are_flattened() {
        let inner = TopicRouter::new()
            .route("*.paid", MemoryDelivery::new())
            .route("*.sent", named("mail"));
        let router = TopicRouter::new()
            .route("shop.*", inner)
            .default_route(MemoryDelivery::new());
        for (topic, name) in [
            ("shop.paid", "shop.*/*.paid"),
            ("shop.sent", "mail"),
            ("shop.other", "shop.*/unrouted"),
            ("bank.paid", "default"),
        ] {
            assert_eq!(receiver_name(&router, topic), name);
        }
    }

    #[test]
    fn a_receiver_that_nested_routers_share_gets_the_topics_of_all_its_routes() {
        let mail = Arc::new(named("mail"));
        let inner = || TopicRouter::new().route("*.sent", mail.clone());
        let router = TopicRouter::new()
            .route("a.*", inner())
            .route("b.*", inner())
            .route("mail", mail.clone());
        assert_eq!(router.check(), Ok(()));
        for topic in ["a.sent", "b.sent", "mail"] {
            assert_eq!(receiver_name(&router, topic), "mail");
        }
        assert_eq!(receiver_name(&router, "c.sent"), "unrouted");
    }

    #[test]
    fn implicit_names_give_way_to_explicit_names() {
        let router = TopicRouter::new()
            .route("default", MemoryDelivery::new())
            .route("a", named("default"))
            .default_route(MemoryDelivery::new());
        assert_eq!(router.check(), Ok(()));
        assert_eq!(names(&router), ["default#2", "default", "default#3"]);
    }

    #[test]
    fn two_receivers_cannot_have_the_same_explicit_name() {
        let inner = TopicRouter::new()
            .route("a", named("mail"))
            .route("b", named("mail"));
        let router = TopicRouter::new().default_route(inner);
        let problems = router.check().unwrap_err().problems;
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert!(problems[0].contains("`mail`") && problems[0].contains("`Arc`"));
    }

    #[test]
    fn destinations_come_from_the_delivery_of_the_route() {
        let inner = TopicRouter::new().default_route(MemoryDelivery::new());
        let router = TopicRouter::new().route("a", inner);
        assert!(router.receiver_of("a").is_some());
        for spec in router.receivers().resolve() {
            assert_eq!(spec.destination_of.unwrap()("a"), None, "{}", spec.name);
        }
    }
}
