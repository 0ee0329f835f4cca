//! The definition of one subscription.

use std::sync::Arc;
use std::time::Duration;

use derive_where::derive_where;
use itertools::Itertools;

use crate::capture::topic_patterns;
use crate::delivery::{OutboxDelivery, Receiver};
use crate::event::failure::{FAILURE_TOPIC_PREFIX, selected_groups};
use crate::event::subscription::{
    NewSubscription, Start, StoredSubscription, about_subscription, definition_problems,
};
use crate::event::tenant::{PLACEHOLDER, without_segment};
use crate::event::topics::TopicPattern;
use crate::event::undo::UNDO_HEADER;
use crate::handler::batch_delivery::{BatchDelivery, BatchHandler};
use crate::handler::change_filter::ChangeFilter;
use crate::handler::dead_letters::DeadLetterAccess;
use crate::handler::delivery::{Filter, HandlerDelivery};
use crate::handler::subscription_inbox::SubscriptionInbox;
use crate::outbox::{self, OutboxEvent};
use crate::relay::options::RelayOptions;
use crate::relay::options::policy::DeadLetterPolicy;
use crate::relay::shared::queue::Consumer;
use crate::store::Store;

pub(super) const MATCHES_NO_SNAPSHOT: &str = "a snapshot matches no condition, so the handler \
    would get nothing from a backfill: do without one, or remove the conditions and test \
    `is_snapshot`";

/// Replaces one of the relay's options for a subscription.
type Override = Box<dyn Fn(&mut RelayOptions) + Send + Sync>;

/// The arguments of a handler of changes, for error messages.
pub(super) const CHANGE_TYPES: &str = "`EntityChange` or `PartialChange`";

/// A named consumer that gets its own copy of every matching event.
///
/// Each subscription receives its events at least once and in order per key, with their own ids and
/// sequences. It has its own retries, dead letters, pauses, replays, rate limit and lag, so a
/// failure in one subscription neither repeats nor delays an event in another. Writers still insert
/// one row per event.
///
/// ```no_run
/// use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription};
/// use std::time::Duration;
///
/// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
/// # let index = MemoryDelivery::new();
/// # let mailer = MemoryDelivery::new();
/// # let webhook = MemoryDelivery::new();
/// let relay = OutboxRelay::with_subscriptions(db)
///     .subscribe(Subscription::new("search", index).topics(["desk.*"]).start_at(Start::Retained))
///     .subscribe(Subscription::new("mail", mailer).rate_limit(5, Duration::from_secs(1)))
///     .subscribe(Subscription::new("partner", webhook).forward_headers(["traceparent"]))
///     .start().await?;
/// # relay.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// To call an async function with decoded events, use [`typed`](Self::typed),
/// [`with_state`](Self::with_state) or [`once`](Self::once).
///
/// A subscription is stored in the database, in the tables of
/// `hare_seaorm_migration::recommended_migrations()`. It keeps collecting events while no relay
/// serves it, until it is [removed](crate::admin::OutboxAdmin::remove_subscription).
///
/// All subscriptions of a relay share its memory budget. A subscription's delivery cannot write to
/// a report column (`store_reports_in`). It cannot be a [`Receiver`] either, so set the limits on
/// the subscription.
///
/// The setters do not validate their arguments. All options are checked when the relay starts.
#[doc(alias = "fan-out", alias = "consumer group", alias = "subscriber")]
#[derive_where(Debug)]
#[must_use = "pass the subscription to `OutboxRelay::subscribe`"]
pub struct Subscription<M = outbox::Model> {
    name: String,
    receiver: Receiver<M>,
    topics: Option<Vec<String>>,
    start: Option<Start>,
    #[derive_where(skip)]
    overrides: Vec<Override>,
    /// A copy of the receiver's delivery, if it calls a typed handler.
    pub(super) handler: Option<HandlerDelivery<M>>,
    #[derive_where(skip)]
    batch_handler: Option<BatchHandler<M>>,
    pub(super) inbox: Option<Arc<SubscriptionInbox>>,
    /// The error message for the last option that does not apply to this kind of subscription.
    pub(super) misplaced_option: Option<String>,
}

impl<M: OutboxEvent> Subscription<M> {
    /// Creates a subscription to all topics that sends its events through `delivery`.
    ///
    /// The name identifies the subscription in the database, and is case-sensitive. It must have 1
    /// to 200 characters, without `*`, control characters or surrounding whitespace.
    pub fn new(name: impl Into<String>, delivery: impl OutboxDelivery<M>) -> Self {
        let name = name.into();
        Self {
            receiver: Receiver::new(name.clone(), delivery),
            name,
            topics: None,
            start: None,
            overrides: Vec::new(),
            handler: None,
            batch_handler: None,
            inbox: None,
            misplaced_option: None,
        }
    }

    /// Restricts the subscription to the topics that match one of the patterns, which have the same
    /// syntax as for [`OutboxRelay::topics`](crate::OutboxRelay::topics). There can be 10,000, of
    /// which 500 can be prefixes.
    ///
    /// A starting relay adds its patterns to the stored subscription, and never removes one. An old
    /// process therefore cannot make the subscription miss a new topic. To remove a pattern, also
    /// call [`set_subscription_topics`](crate::admin::OutboxAdmin::set_subscription_topics). Until
    /// then its events stay pending, and block the later events of their keys.
    ///
    /// Each call replaces the patterns of the previous call, so pass them all at once.
    #[doc(alias = "filter")]
    pub fn topics<T: Into<String>>(mut self, patterns: impl IntoIterator<Item = T>) -> Self {
        self.topics = Some(patterns.into_iter().map(Into::into).collect());
        if let Some(mut handler) = self.handler.clone() {
            handler.has_listed_topics = true;
            return self.set_handler(handler);
        }
        self
    }

    /// Selects the first events of the subscription. The default is [`Start::Now`].
    ///
    /// If the subscription is already stored, only [`Start::Backfill`] has an effect. It backfills
    /// each entity once, when a deploy adds the option, the entity or one of its topics. To get the
    /// retained events of a topic that you add later,
    /// [catch up](crate::admin::OutboxAdmin::catch_up_subscription).
    ///
    /// [`Start::Backfill`] covers the entities of the process that runs it. If several have the
    /// same table, label and topic, each row gets one snapshot, from the entity with the most
    /// fields in its events. A missing table is skipped with a warning. If none exists, the
    /// backfill fails and is retried. The snapshots reach neither the live feed nor `hare_history`.
    pub fn start_at(mut self, start: Start) -> Self {
        self.start = Some(start);
        self
    }

    /// Sets the maximum number of sends in flight per relay, like [`Receiver::concurrency`].
    ///
    /// For a [`once`](Self::once) handler, it applies to the whole process, and replaces the
    /// default limit of half the pool. For a [batch handler](Self::batch_size), it counts calls,
    /// and the default is 1.
    pub fn concurrency(mut self, sends: usize) -> Self {
        self.receiver = self.receiver.concurrency(sends);
        self
    }

    /// Sets the maximum number of claimed events, like [`Receiver::max_in_flight`].
    pub fn max_in_flight(mut self, events: usize) -> Self {
        self.receiver = self.receiver.max_in_flight(events);
        self
    }

    /// Limits the subscription to `events` sends per `period` across all relays, like
    /// [`Receiver::rate_limit`]. `hare_seaorm_migration::recommended_migrations()` creates its
    /// table.
    ///
    /// For a [batch handler](Self::batch_size), it counts events and not calls.
    #[doc(alias = "throttle")]
    pub fn rate_limit(mut self, events: u32, period: Duration) -> Self {
        self.receiver = self.receiver.rate_limit(events, period);
        self
    }

    /// Sets how many sends the rate limit allows at once, like [`Receiver::burst`].
    pub fn burst(mut self, events: u32) -> Self {
        self.receiver = self.receiver.burst(events);
        self
    }

    /// Passes only the listed headers and `hare-outbox-*` to the delivery, like
    /// [`Receiver::forward_headers`]. A webhook sends the ordering key only if the list names
    /// `hare-outbox-ordering-key`.
    ///
    /// A handler of an entity's changes also gets `hare-undo`, which
    /// [`is_undo`](crate::EntityChange::is_undo) reads.
    #[doc(alias = "allow-list")]
    pub fn forward_headers(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let filter = self.handler.as_ref().map(|handler| &handler.filter);
        let undo = matches!(filter, Some(Filter::Changes(_))).then(|| UNDO_HEADER.to_owned());
        let names = names.into_iter().map(Into::<String>::into).chain(undo);
        self.receiver = self.receiver.forward_headers(names);
        self
    }

    /// Overrides the relay's [`delivery_timeout`](crate::OutboxRelay::delivery_timeout) for the
    /// sends of this subscription. A graceful shutdown waits that long for them too.
    #[doc(alias = "timeout")]
    pub fn delivery_timeout(self, timeout: Duration) -> Self {
        self.with(move |options| options.delivery_timeout = timeout)
    }

    /// Overrides the relay's [`max_delivery_attempts`](crate::OutboxRelay::max_delivery_attempts).
    pub fn max_delivery_attempts(self, attempts: u32) -> Self {
        self.with(move |options| options.max_delivery_attempts = attempts)
    }

    /// Overrides the relay's backoff and its number of attempts with
    /// [`retry_delays`](crate::OutboxRelay::retry_delays).
    #[doc(alias = "retry schedule", alias = "dunning")]
    pub fn retry_delays(self, delays: impl IntoIterator<Item = Duration>) -> Self {
        let delays = Vec::from_iter(delays);
        self.with(move |options| options.set_retry_delays(delays.clone()))
    }

    /// Overrides the relay's [`retry_base`](crate::OutboxRelay::retry_base), and its
    /// `retry_delays`.
    pub fn retry_base(mut self, wait: Duration) -> Self {
        // As the first override, it clears only the relay's list.
        let clear = |options: &mut RelayOptions| options.retry_delays.clear();
        self.overrides.insert(0, Box::new(clear));
        self.with(move |options| options.retry_base = wait)
    }

    /// Overrides the relay's [`retry_max`](crate::OutboxRelay::retry_max).
    pub fn retry_max(self, wait: Duration) -> Self {
        self.with(move |options| options.retry_max = wait)
    }

    /// Overrides the relay's [`max_unavailable`](crate::OutboxRelay::max_unavailable).
    ///
    /// The time counts from when the subscription got the event, if that is later.
    pub fn max_unavailable(self, duration: impl Into<Option<Duration>>) -> Self {
        let duration = duration.into();
        self.with(move |options| options.max_unavailable = duration)
    }

    /// Disables the subscription once all its attempts have failed for `duration`, or when its
    /// webhook responds with status 410 (Gone). By default, a subscription is never disabled.
    ///
    /// The same transaction writes a [`SubscriptionDisabled`](crate::SubscriptionDisabled) event,
    /// which needs `INSERT` on the outbox. The relay then discards the subscription's pending
    /// events and dead letters, and queues none until it is
    /// [enabled](crate::admin::InTransaction::enable_subscription). Retention no longer keeps
    /// events for it. Its [status](crate::admin::SubscriptionStatus) has the reason, the last
    /// errors and the time of the last success.
    ///
    /// A success starts the period again. An outage counts as a failure. A throttled event does so
    /// only after [`max_unavailable`](Self::max_unavailable). An idle period is no failure: the
    /// time between two failures counts only until the scheduled retry, or for a tenth of
    /// `duration` if that is longer. Only a failed attempt disables the subscription, so choose
    /// less than the sum of the retry delays, which is almost five days by default. The maximum is
    /// a year.
    ///
    /// Do not use it if one subscription serves several endpoints, because one response of 410
    /// would disable them all.
    #[doc(alias = "auto-disable", alias = "deactivate", alias = "410")]
    pub fn disable_after(self, duration: Duration) -> Self {
        self.with(move |options| options.disable_after = Some(duration))
    }

    /// Sets whether dead letters block their ordering keys in this subscription, for all topics. It
    /// replaces the relay's [policies](crate::OutboxRelay::dead_letter_policy).
    pub fn dead_letter_policy(self, policy: DeadLetterPolicy) -> Self {
        self.with(move |options| {
            options.dead_letter_policies = Default::default();
            options.dead_letter_policies.add("*", policy);
        })
    }

    pub(super) fn with_handler(name: String, mut handler: HandlerDelivery<M>) -> Self {
        handler.skip_other_events();
        let mut subscription = Self::new(name, handler.clone());
        subscription.handler = Some(handler);
        subscription
    }

    pub(super) fn set_handler(mut self, handler: HandlerDelivery<M>) -> Self {
        let single = handler.clone();
        match self.batch_handler.clone() {
            Some(batches) => self
                .receiver
                .set_delivery(BatchDelivery::new(single, batches)),
            None => self.receiver.set_delivery(single),
        }
        self.handler = Some(handler);
        self
    }

    /// Makes the subscription pass its events to its typed handler in batches.
    pub(super) fn with_batch_handler(mut self, batches: BatchHandler<M>) -> Self {
        self.batch_handler = Some(batches);
        if let Some(handler) = self.handler.take() {
            self = self.set_handler(handler);
        }
        self.with(|options| {
            options.has_batch_handler = true;
            options.batch_size = RelayOptions::DEFAULT_BATCH_SIZE;
        })
    }

    /// Records that `option` was set, which is an error unless the handler takes batches.
    pub(super) fn for_batches(self, option: &str) -> Self {
        match self.batch_handler {
            Some(_) => self,
            None => self.misplaced(option, "a `Vec`"),
        }
    }

    /// Applies `option` to the filter of a handler of changes.
    pub(super) fn with_changes(self, option: &str, apply: impl FnOnce(&mut ChangeFilter)) -> Self {
        if let Some(mut handler) = self.handler.clone()
            && let Some(changes) = handler.changes_mut()
        {
            apply(changes);
            return self.set_handler(handler);
        }
        self.misplaced(option, CHANGE_TYPES)
    }

    /// Records that `option` was set, although it applies only to a handler of `types`.
    pub(super) fn misplaced(mut self, option: &str, types: &str) -> Self {
        self.misplaced_option = Some(format!(
            "`{option}` applies only to a handler of {types}: remove it, or create the \
             subscription with `Subscription::typed` and such a handler"
        ));
        self
    }

    /// Returns whether the application has set the topics or the start.
    pub(super) fn sets_stored_options(&self) -> bool {
        self.topics.is_some() || self.start.is_some()
    }

    /// Returns the topics that the handler's argument selects.
    fn handler_topics(&self) -> Option<Vec<String>> {
        let handler = self.handler.as_ref()?;
        match &handler.filter {
            // The argument does not name the failing subscriptions, and the relay rejects this.
            _ if handler.dead_letters.is_some() => Some(vec!["*".to_owned()]),
            Filter::All | Filter::Received => None,
            Filter::Custom(topic) => Some(match topic.split_once(PLACEHOLDER) {
                Some((start, end)) => {
                    let former = without_segment(start, end);
                    let former = (!former.starts_with(start)).then_some(former);
                    [format!("{start}*")].into_iter().chain(former).collect()
                }
                None => vec![(*topic).to_owned()],
            }),
            Filter::Changes(changes) => {
                let patterns = topic_patterns(changes.entity());
                Some(
                    patterns
                        .iter()
                        .map(ToString::to_string)
                        .map(pattern_of)
                        .unique()
                        .collect(),
                )
            }
        }
    }

    pub(super) fn with(
        mut self,
        change: impl Fn(&mut RelayOptions) + Send + Sync + 'static,
    ) -> Self {
        self.overrides.push(Box::new(change));
        self
    }
}

/// Returns the narrowest pattern that matches `topic`.
fn pattern_of(topic: String) -> String {
    // A pattern cannot contain these characters literally, so match the text before them.
    match topic.split_once(['*', '?']) {
        Some((prefix, _)) => format!("{prefix}*"),
        None => topic,
    }
}

/// A finished [`Subscription`].
pub(super) struct Definition<M> {
    pub(super) name: String,
    pub(super) delivery: Arc<dyn OutboxDelivery<M>>,
    pub(super) topics: Option<Vec<String>>,
    pub(super) start: Option<Start>,
    pub(super) inbox: Option<Arc<SubscriptionInbox>>,
    dead_letters: Option<Arc<DeadLetterAccess>>,
    /// The `TOPIC` of the custom event that the handler takes.
    handled_topic: Option<&'static str>,
    /// Whether the handler's argument selects no topics, and the application has listed none.
    pub(super) lacks_topics: bool,
    pub(super) has_conditions: bool,
    /// Whether the handler takes a `ReceivedChange`.
    pub(super) takes_foreign_changes: bool,
    /// Whether the application has listed the topics, instead of a handler's argument.
    pub(super) has_listed_topics: bool,
    /// Whether the topics are those of an entity with a tenant.
    is_for_all_tenants: bool,
    overrides: Vec<Override>,
    misplaced_option: Option<String>,
}

impl<M: OutboxEvent> From<Subscription<M>> for Definition<M> {
    fn from(subscription: Subscription<M>) -> Self {
        let handler_topics = subscription.handler_topics();
        let has_listed_topics = subscription.topics.is_some();
        let filter = subscription.handler.as_ref().map(|handler| &handler.filter);
        let has_tenant_topics =
            matches!(filter, Some(Filter::Changes(it)) if it.entity().has_tenant_topics());
        Self {
            has_conditions: matches!(filter, Some(Filter::Changes(it)) if it.has_conditions()),
            takes_foreign_changes: matches!(filter, Some(Filter::Received)),
            handled_topic: match filter {
                Some(Filter::Custom(topic)) => Some(topic),
                _ => None,
            },
            has_listed_topics,
            is_for_all_tenants: has_tenant_topics && !has_listed_topics,
            lacks_topics: matches!(filter, Some(Filter::Received)) && !has_listed_topics,
            dead_letters: subscription
                .handler
                .and_then(|handler| handler.dead_letters),
            inbox: subscription.inbox,
            name: subscription.name,
            delivery: Arc::new(subscription.receiver),
            topics: subscription.topics.or(handler_topics),
            start: subscription.start,
            overrides: subscription.overrides,
            misplaced_option: subscription.misplaced_option,
        }
    }
}

impl<M: OutboxEvent> Definition<M> {
    /// Returns the row to store for this subscription.
    pub(super) fn to_new(&self) -> NewSubscription {
        NewSubscription {
            id: None,
            name: self.name.clone(),
            topics: self.topics.clone().unwrap_or_else(|| vec!["*".to_owned()]),
            start: self.start.unwrap_or_default(),
        }
    }

    /// Returns a consumer with a new state.
    pub(super) fn consumer(&self) -> Consumer<M> {
        Consumer {
            inbox: self.inbox.clone(),
            ..Consumer::new(Arc::clone(&self.delivery))
        }
    }

    /// Connects the handler to the stored subscription. Call it before delivering an event.
    /// `declared` has the relay's subscriptions.
    pub(super) fn follow(
        &self,
        stored: &StoredSubscription,
        store: &Store,
        declared: &[Arc<Self>],
    ) {
        if let Some(dead_letters) = &self.dead_letters {
            let handled = |it: &Arc<Self>| Some((it.name.clone(), it.handled_topic?));
            dead_letters.attach(stored, store, declared.iter().filter_map(handled));
        }
        if let Some(inbox) = &self.inbox {
            inbox.follow(stored);
        }
    }

    /// Returns the options of this subscription's pipeline, given those of the relay.
    ///
    /// The pipeline claims only the declared topics. The stored subscription can have more, which a
    /// newer version of the application has added and this one cannot handle.
    pub(super) fn options(&self, relay: &RelayOptions) -> RelayOptions {
        let mut options = self.overridden(relay);
        options.topics.included.clone_from(&self.topics);
        options
    }

    /// Like [`options`](Self::options), with the topics that only `stored` can supply: the other
    /// names of a renamed subscription, and the failure topics of a run-time subscription.
    pub(super) fn options_of(
        &self,
        stored: &StoredSubscription,
        relay: &RelayOptions,
    ) -> RelayOptions {
        let mut options = self.options(relay);
        // The handler stored `*` while a function computed its entity's topics. It skips the other
        // events, which would otherwise stay in its queue and block their keys.
        if self.is_for_all_tenants && stored.topics.iter().any(TopicPattern::is_every_topic) {
            options.topics.included = Some(vec!["*".to_owned()]);
        }
        if self.topics.is_none() && stored.failure_patterns().next().is_some() {
            let named = stored.failure_patterns().map(ToString::to_string);
            // Version 0.1.11 has stored invalid patterns, which match no failure event.
            let named = named.filter(|text| TopicPattern::parse(text).is_ok());
            options.topics.included = Some(named.chain(["*".to_owned()]).collect());
        }
        let groups = selected_groups(&options.topics.failure_patterns(), &stored.failure_aliases);
        if let Some(included) = &mut options.topics.included {
            included.extend(groups.into_iter().flatten().map(pattern_of));
        }
        options
    }

    fn overridden(&self, relay: &RelayOptions) -> RelayOptions {
        let mut options = relay.clone();
        self.overrides
            .iter()
            .for_each(|change| change(&mut options));
        options
    }

    /// Returns a message for each invalid option, except for those that come from the relay.
    pub(super) fn problems(&self, relay: &RelayOptions) -> Vec<String> {
        let inherited = relay.problems();
        let mut own = self.overridden(relay).problems();
        own.retain(|problem| !inherited.contains(problem));
        own.extend(self.delivery.report_column().map(|column| {
            format!(
                "its delivery reports to the column `{column}`, which all subscriptions would \
                 overwrite: remove `store_reports_in`"
            )
        }));
        own.extend(self.misplaced_option.clone());
        if self.lacks_topics {
            own.push(
                "a handler of `ReceivedChange` would get the events of all topics: list those of \
                 its changes with `topics`"
                    .to_owned(),
            );
        }
        if self.has_conditions && self.start == Some(Start::Backfill) {
            own.push(MATCHES_NO_SNAPSHOT.to_owned());
        }
        let is_failure_topic = |topic: &String| topic.starts_with(FAILURE_TOPIC_PREFIX);
        if self.dead_letters.is_some() && !self.topics.iter().flatten().all(is_failure_topic) {
            own.push(
                "a handler of `FailedEvent` takes only failure events: name the failing \
                 subscriptions with `failures_of`, and do not call `topics`"
                    .to_owned(),
            );
        }
        if self.inbox.is_some() {
            own.extend(relay.retentions.inbox_problem(&self.to_new().topics));
        }
        let mut problems = definition_problems(&self.name, &self.to_new().topics);
        if problems.is_empty()
            && let Err(error) = self.delivery.check()
        {
            problems.extend(error.problems);
        }
        problems.extend(
            own.iter()
                .map(|problem| about_subscription(&self.name, problem)),
        );
        problems
    }
}
