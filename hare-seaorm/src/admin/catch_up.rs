//! Gives a subscription the retained events of a topic that it did not have at the time.

use futures_util::future::BoxFuture;
use sea_orm::prelude::DateTimeUtc;

use super::OutboxAdmin;
use super::subscription_changes::{IDLE_TIMEOUT, refusal};
use crate::check::deploys::Writers;
use crate::error::{ConfigError, Error};
use crate::event::subscription::{STILL_STARTING, StoredSubscription, definition_problems};
use crate::event::topics::{TopicPattern, coverage, parse_patterns, quote};
use crate::relay::{Scope, is_inside_delivery, while_held};
use crate::store::operate::operations::Action;
use crate::store::subscriptions::{CatchUpRequest, CaughtUp, Scan};
use crate::store::verify::Needs;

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
    /// A row has another key under a former label. The call recognises that only if this process
    /// has the entity, and then counts the earlier key's events as outdated.
    ///
    /// Events from before the subscription was created, and its deleted dead letters, also count as
    /// not received. [`CatchUp::written_since`] restricts the period.
    ///
    /// The call pauses the subscription, waits for its events in flight, and reads the outbox up to
    /// twice. It keeps the ordering keys of the missed events in memory.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a pattern is invalid or matches none of the subscription's
    /// topics, if the subscription does not exist, is disabled or is still starting, or if a
    /// delivery makes the call. Returns [`Error::Database`] or [`Error::Retryable`] if a statement
    /// fails.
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

impl CatchUp<'_> {
    /// Restricts the catch-up to events written at or after this time, by the database's clock.
    pub fn written_since(mut self, time: DateTimeUtc) -> Self {
        self.since = Some(time);
        self
    }

    /// Also queues the outdated events, each followed by the retained later events of its key.
    ///
    /// Those later events can have any topic of the subscription, and keep their ids. The consumer
    /// ends on an older state of the key if it skips them as duplicates, as an
    /// [`Inbox`](crate::inbox::Inbox) does, or if the last one is erased or deleted. The call
    /// therefore still logs the warning.
    pub fn include_outdated(mut self) -> Self {
        self.includes_outdated = true;
        self
    }

    async fn run(self) -> Result<CaughtUp, Error> {
        ConfigError::check(definition_problems(&self.name, &self.topics))?;
        let patterns = parse_patterns("topics", &self.topics).unwrap_or_default();
        let (store, set) = self.admin.stored_subscriptions().await?;
        let stored = set.require(&self.name)?;
        stored.require_enabled()?;
        if let Some(problem) = problem(stored, &patterns) {
            return Err(refusal(&self.name, &problem));
        }
        store.verify(Needs::RECORD).await?;
        // A dispatch that has read the former topics may still be in flight.
        store.dispatch_existing(IDLE_TIMEOUT).await?;
        let mut queue = self
            .admin
            .outbox
            .with_scope(Scope::Subscription(stored.reference()));
        queue.set_topics(vec!["*".to_owned()]);
        let request = CatchUpRequest {
            patterns,
            written_since: self.since,
            includes_outdated: self.includes_outdated,
            renames: Writers::of(&self.admin.table).former_keys(),
            idle_timeout: IDLE_TIMEOUT,
        };
        let mut scan = Scan::new(request, &store, stored.clone());
        let work = async {
            let scanned = scan.run().await;
            // A new revision makes relays drop their floors, which would delay the events.
            scanned.and(store.replace_topics(&scan.stored, &stored.patterns()).await)
        };
        let result = while_held(&queue, work).await;
        let counts = scan.counts;
        let description = format!(
            "Missed events (catch-up). Topic: {}",
            self.topics.join(", ")
        );
        let events = counts.queued + counts.repeated;
        let recorded = queue.record_operation(Action::Retry, description, events);
        result.and(recorded.await).map(|()| counts)
    }
}

/// Returns why `stored` cannot catch up on `patterns` now.
fn problem(stored: &StoredSubscription, patterns: &[TopicPattern]) -> Option<String> {
    if is_inside_delivery() {
        return Some(
            "a catch-up waits for the events in flight: run it outside the delivery".to_owned(),
        );
    }
    if !stored.is_started || !stored.is_claimable() {
        return Some(STILL_STARTING.to_owned());
    }
    let is_covered = coverage(&stored.topics);
    let is_foreign = |pattern: &&TopicPattern| {
        !is_covered(pattern) && !stored.topics.iter().any(|own| pattern.covers(own))
    };
    let topic = quote(&patterns.iter().find(is_foreign)?.to_string());
    Some(format!(
        "it does not have the topic {topic}: first deploy the code with that topic, or run \
         `hare-outbox subscriptions set-topics`"
    ))
}

impl<'a> IntoFuture for CatchUp<'a> {
    type Output = Result<CaughtUp, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.run())
    }
}
