//! Gives a subscription the retained events of a topic that it did not have at the time.
//!
//! Invariant: the events that a catch-up has queued for a key end with the key's latest event, or
//! the catch-up reports them as outdated. This also holds after an interruption, because the newest
//! events are queued first. Relays deliver nothing of the subscription meanwhile. Tested in
//! `tests/it/subscriptions/catch_up.rs`.

use std::collections::HashMap;

use futures_util::future::BoxFuture;
use sea_orm::prelude::DateTimeUtc;

use super::OutboxAdmin;
use super::subscription_changes::{IDLE_TIMEOUT, refusal};
use crate::error::{ConfigError, Error};
use crate::event::subscription::{StoredSubscription, definition_problems};
use crate::event::topics::{TopicPattern, parse_patterns, quote};
use crate::relay::{Scope, is_inside_delivery, while_held};
use crate::store::Store;
use crate::store::horizon::Horizon;
use crate::store::operations::Action;
use crate::store::subscriptions::catch_up::PastEvent;

impl OutboxAdmin {
    /// Adds the retained events of `topics` that a subscription has not received to its queue.
    ///
    /// Call it after you have added or corrected a topic. Relays deliver the events as usual.
    ///
    /// ```no_run
    /// # async fn example(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// let outbox = hare_seaorm::admin::OutboxAdmin::new(db);
    /// let result = outbox.catch_up_subscription("mail", ["shop.order.inserted"]).await?;
    /// println!("queued {}, and left out {} outdated events", result.queued, result.outdated);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// An event is *outdated* if a later event of its ordering key would not follow it: the
    /// subscription has received that one, or it is not among `topics`, is erased, or may have been
    /// deleted. An outdated event could overwrite a newer state in the consumer, so the call leaves
    /// it out, counts it and logs `hare.catch_up_outdated`. See [`CatchUp::include_outdated`].
    ///
    /// Events from before the subscription was created, and its deleted dead letters, also count as
    /// not received. [`CatchUp::written_since`] restricts the period.
    ///
    /// The call pauses the subscription, waits for its events in flight, and reads the outbox up to
    /// twice. It keeps the ordering keys of the missed events in memory.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a pattern is invalid or matches none of the subscription's
    /// topics, if the subscription does not exist or is still starting, or if a delivery makes the
    /// call. Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, only the newer events may have been queued, and the pause ends within a
    /// minute. Call it again. Events that those have overtaken by then are outdated.
    #[doc(alias = "redispatch", alias = "rewind", alias = "seek")]
    pub fn catch_up_subscription<T: Into<String>>(
        &self,
        name: impl Into<String>,
        topics: impl IntoIterator<Item = T>,
    ) -> CatchUp<'_> {
        CatchUp {
            admin: self,
            name: name.into(),
            topics: topics.into_iter().map(Into::into).collect(),
            since: None,
            includes_outdated: false,
        }
    }
}

/// A [catch-up](OutboxAdmin::catch_up_subscription), which runs when it is awaited.
#[derive(Debug)]
#[must_use = "a catch-up does nothing until it is awaited"]
pub struct CatchUp<'a> {
    admin: &'a OutboxAdmin,
    name: String,
    topics: Vec<String>,
    since: Option<DateTimeUtc>,
    includes_outdated: bool,
}

/// The result of a [catch-up](OutboxAdmin::catch_up_subscription).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CaughtUp {
    /// The number of missed events that were queued.
    pub queued: u64,
    /// The number of missed events that are outdated. They are among the queued ones only with
    /// [`CatchUp::include_outdated`].
    pub outdated: u64,
    /// The number of later events that were queued to follow the outdated ones.
    pub repeated: u64,
    /// The number of missed events that were left out because they are erased.
    pub erased: u64,
}

/// An ordering key that has missed events.
struct MissedKey {
    first_missed: i64,
    /// Whether the events of this key that remain to be read are outdated.
    is_outdated: bool,
}

impl CatchUp<'_> {
    /// Restricts the catch-up to events written at or after this time, by the database's clock.
    pub fn written_since(mut self, time: DateTimeUtc) -> Self {
        self.since = Some(time);
        self
    }

    /// Also queues the outdated events, each followed by the retained later events of its key.
    ///
    /// The consumer gets those later events again, with the same ids. It ends on an older state of
    /// the key if it skips them as duplicates, as an [`Inbox`](crate::inbox::Inbox) does, or if
    /// the last one is erased or deleted. The call therefore still logs the warning.
    pub fn include_outdated(mut self) -> Self {
        self.includes_outdated = true;
        self
    }

    async fn run(self) -> Result<CaughtUp, Error> {
        ConfigError::check(definition_problems(&self.name, &self.topics))?;
        let patterns = parse_patterns("topics", &self.topics).unwrap_or_default();
        let (store, set) = self.admin.stored_subscriptions().await?;
        let stored = set.require(&self.name)?;
        if let Some(problem) = problem(stored, &patterns) {
            return Err(refusal(&self.name, &problem));
        }
        // A dispatch that has read the former topics may still be in flight.
        store.dispatch_existing(IDLE_TIMEOUT).await?;
        let mut queue = self
            .admin
            .outbox
            .with_scope(Scope::Subscription(stored.reference()));
        queue.set_topics(vec!["*".to_owned()]);
        let mut counts = CaughtUp::default();
        let work = self.queue_events(&store, stored, &patterns, &mut counts);
        let result = while_held(&queue, work).await;
        if counts.outdated > 0 {
            tracing::warn!(
                name: "hare.catch_up_outdated",
                outbox = store.outbox(), subscription = self.name, events = counts.outdated,
                included = self.includes_outdated,
                "the subscription has missed events whose keys may have later events; if they are \
                 included, the consumer can end on an older state, which a backfill repairs"
            );
        }
        result?;
        let description = "Missed events (catch-up)".to_owned();
        queue
            .record_operation(Action::Retry, description, counts.queued + counts.repeated)
            .await;
        Ok(counts)
    }

    async fn queue_events(
        &self,
        store: &Store,
        stored: &StoredSubscription,
        patterns: &[TopicPattern],
        counts: &mut CaughtUp,
    ) -> Result<(), Error> {
        let is_wanted = |event: &PastEvent| {
            event.is_missed
                && self.since.is_none_or(|since| event.created_at >= since)
                && patterns.iter().any(|pattern| pattern.matches(&event.topic))
        };
        let (mut keys, first_missed) = find_missed(store, stored, is_wanted).await?;
        let mut before = i64::MAX;
        while before > first_missed
            && let Some(page) = store.past_events(stored, &mut before).await?
        {
            // It must be read after the page, or it may not cover all events that the page lacks.
            let horizon = store.horizon_of_topics(&stored.topic_filter()).await?;
            let mut sequences = Vec::new();
            for event in page {
                let key = match event.ordering_key.as_ref().map(|key| keys.get_mut(key)) {
                    Some(Some(key)) if event.sequence >= key.first_missed => Some(key),
                    None if is_wanted(&event) => None,
                    _ => continue,
                };
                let is_outdated = key.is_some_and(|key| {
                    key.is_outdated |= !is_wanted(&event)
                        || event.is_erased
                        || may_precede_deleted(&event, horizon);
                    key.is_outdated
                });
                let is_queued = !event.is_erased
                    && stored.matches(&event.topic)
                    && (self.includes_outdated || !is_outdated);
                if !is_wanted(&event) {
                    counts.repeated += u64::from(is_queued);
                } else if event.is_erased {
                    counts.erased += 1;
                } else {
                    counts.queued += u64::from(is_queued);
                    counts.outdated += u64::from(is_outdated);
                }
                sequences.extend(is_queued.then_some(event.sequence));
            }
            store.queue_past_events(stored, sequences).await?;
        }
        // A new revision makes relays drop their floors, which would hide the events for a while.
        store.replace_topics(stored, &stored.patterns()).await
    }
}

/// Returns why `stored` cannot catch up on `patterns` now.
fn problem(stored: &StoredSubscription, patterns: &[TopicPattern]) -> Option<String> {
    if is_inside_delivery() {
        return Some(
            "a catch-up waits for the events in flight: run it outside the delivery".to_owned(),
        );
    }
    if !stored.is_started {
        return Some("it is still getting its initial events: wait for that".to_owned());
    }
    let is_foreign = |pattern: &&TopicPattern| {
        !stored.covers(pattern) && !stored.topics.iter().any(|own| pattern.covers(own))
    };
    let topic = quote(&patterns.iter().find(is_foreign)?.to_string());
    Some(format!(
        "it does not have the topic {topic}: first deploy the code with that topic, or run \
         `hare-outbox subscriptions set-topics`"
    ))
}

/// Returns the keys of the wanted events, and the sequence of the first such event or `i64::MAX`.
async fn find_missed(
    store: &Store,
    stored: &StoredSubscription,
    is_wanted: impl Fn(&PastEvent) -> bool,
) -> Result<(HashMap<String, MissedKey>, i64), Error> {
    let mut keys = HashMap::new();
    let mut first_missed = i64::MAX;
    let mut before = i64::MAX;
    while let Some(page) = store.past_events(stored, &mut before).await? {
        for event in page.into_iter().filter(&is_wanted) {
            first_missed = event.sequence;
            let missed = MissedKey {
                first_missed,
                is_outdated: false,
            };
            keys.extend(event.ordering_key.zip(Some(missed)));
        }
    }
    Ok((keys, first_missed))
}

/// Returns whether a later event may have been deleted, because its topic has a shorter retention.
fn may_precede_deleted(event: &PastEvent, horizon: Horizon) -> bool {
    match horizon {
        Horizon::None => false,
        Horizon::At(time) => event.created_at <= time,
        Horizon::Unreadable => true,
    }
}

impl<'a> IntoFuture for CatchUp<'a> {
    type Output = Result<CaughtUp, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.run())
    }
}
