//! Loads the dead letter of a failure event, and discards it after its handler has succeeded.
//!
//! Invariant: a dead letter is not discarded while another subscription's handler awaits it. The
//! discarding handler runs last, so no state has to record that it has succeeded. Tested in
//! `tests/subscriptions/discarding.rs`.

use std::collections::HashMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use uuid::Uuid;

use crate::delivery::DeliveryError;
use crate::error::Error;
use crate::event::Status;
use crate::event::failure::{FAILURE_TOPIC_PREFIX, FailurePayload};
use crate::event::subscription::{StoredSubscription, SubscriptionRef};
use crate::logs::Chain;
use crate::outbox::OutboxEvent;
use crate::outbox::topics::quote_list;
use crate::store::Store;
use crate::store::operate::dead_letters::FailedEvent;
use crate::store::queue::failure_events::is_rejection;
use crate::store::row_security::Command;

/// The bounds of the wait for other handlers, which grows with the age of the failure event.
const MIN_WAIT: Duration = Duration::from_millis(100);
const MAX_WAIT: Duration = Duration::from_secs(60);

/// The age of a failure event after which a discarding handler stops waiting for the others.
const MAX_AGE: Duration = Duration::from_hours(1);

/// The wait after a database error.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A dead letter that is this much newer than a failure event may have been retried since.
const MIN_REFAILURE_GAP: Duration = Duration::from_secs(1);

/// The start of the error with which a failure event is deferred if the database fails.
const DATABASE_FAILED: &str = "could not load or discard the dead letter";

/// The failure event that a call of a handler is for.
pub(crate) struct Failure {
    pub(super) id: Uuid,
    /// The name of the failing subscription.
    pub(super) subscription: String,
    /// The `TOPIC` of the type that its handler takes, if this relay declares such a handler.
    pub(super) handled_topic: Option<&'static str>,
    age: Duration,
    /// The queue of the failing subscription.
    queue: Store,
}

/// Gives the handler of one subscription access to the dead letters that failure events refer to.
#[derive(Debug, Default)]
pub(crate) struct DeadLetterAccess {
    store: OnceLock<Store>,
    subscription_id: AtomicI64,
    /// The [`Failure::handled_topic`] of each subscription, by name.
    handled_topics: OnceLock<HashMap<String, &'static str>>,
}

impl DeadLetterAccess {
    /// Sets the handler's subscription and outbox. Call it before delivering an event.
    pub(crate) fn attach(
        &self,
        stored: &StoredSubscription,
        store: &Store,
        handled_topics: impl Iterator<Item = (String, &'static str)>,
    ) {
        self.handled_topics.get_or_init(|| handled_topics.collect());
        self.subscription_id.store(stored.id, Ordering::Relaxed);
        // On a former primary, a new dead letter would look as if it had been retried.
        self.store.get_or_init(|| store.for_any_run().on_primary());
    }

    /// Returns the dead letter of `failure`, or `None` if it has been retried or deleted. A handler
    /// that `discards` also gets `None` if a later failure event has the same dead letter.
    pub(super) async fn load<M: OutboxEvent>(
        &self,
        failure: &M,
        discards: bool,
    ) -> Result<Option<(M, Failure)>, DeliveryError> {
        let payload = failure.payload().parse::<FailurePayload>().ok();
        let payload = payload.filter(|_| failure.topic().starts_with(FAILURE_TOPIC_PREFIX));
        let (Some(payload), Some(store)) = (payload, self.store.get()) else {
            return Err(DeliveryError::failed(format!(
                "the event is not a failure event: give a handler of `FailedEvent` only topics \
                 that start with `{FAILURE_TOPIC_PREFIX}`, and do not write such events yourself"
            )));
        };
        let queue = store.for_subscription(SubscriptionRef {
            id: payload.subscription_id,
            name: payload.subscription.as_str().into(),
        });
        let found = match payload.event_id {
            Some(id) => queue.find_event::<M>(id).await,
            None => Ok(None),
        };
        let Some((event, now)) = found.map_err(defer)? else {
            if discards && may_have_discarded(failure) {
                // Only the deleted row had the ordering key.
                queue.unpark_all_heads().await.map_err(defer)?;
            } else if failure.published_at().is_none() {
                // A published failure event comes from a replay, and has been handled.
                tracing::warn!(
                    name: "hare.failure_not_handled",
                    outbox = store.outbox(), subscription = payload.subscription,
                    sequence = payload.sequence, topic = payload.topic,
                    event_id = payload.event_id.map(tracing::field::display),
                    "a dead letter was deleted before a failure handler had finished with it, so \
                     the handler is not called; check the event's outcome"
                );
            }
            return Ok(None);
        };
        // The times only save the query for a first failure. They can come from different clocks.
        if discards && event.dead_lettered_at() > Some(failure.created_at() + MIN_REFAILURE_GAP) {
            let pending = store.pending_failures().await.map_err(defer)?;
            if (pending.iter()).any(|(at, other)| *at > failure.sequence() && *other == payload) {
                return Ok(None);
            }
        }
        let handled = self.handled_topics.get();
        let failure = Failure {
            id: failure.id(),
            handled_topic: handled.and_then(|it| it.get(&payload.subscription).copied()),
            subscription: payload.subscription,
            age: (now - failure.created_at()).to_std().unwrap_or_default(),
            queue,
        };
        Ok(event.dead_lettered_at().map(|_| (event, failure)))
    }

    /// Defers the failure event `event` while other handlers have yet to handle it. Once it is too
    /// old for that, returns the names of their subscriptions.
    pub(super) async fn wait_for_others(
        &self,
        event: &impl OutboxEvent,
        failure: &Failure,
    ) -> Result<Vec<String>, DeliveryError> {
        let awaited = self.awaited(failure).await.map_err(defer)?;
        // After an outage of all relays, even an old event waits once.
        if awaited.is_empty() || (failure.age > MAX_AGE && event.last_error().is_some()) {
            return Ok(awaited);
        }
        let wait = failure.age.clamp(MIN_WAIT, MAX_WAIT);
        Err(DeliveryError::throttled(waiting_for(&awaited), wait))
    }

    /// Returns the other subscriptions that have asked for `failure`, and have yet to handle it.
    async fn awaited(&self, failure: &Failure) -> Result<Vec<String>, Error> {
        let store = failure.queue.for_outbox();
        let mut rows = store.subscriptions_of_event(failure.id).await?;
        let set = store.subscriptions().await?;
        let own_id = self.subscription_id.load(Ordering::Relaxed);
        let is_other_handler =
            |it: &StoredSubscription| it.id != own_id && it.failure_patterns().next().is_some();
        rows.retain(|row| row.status == Status::Pending);
        let names = rows.into_iter().map(|row| row.subscription);
        let is_awaited = |name: &String| set.known_as(name).is_some_and(is_other_handler);
        Ok(names.filter(is_awaited).collect())
    }
}

impl Failure {
    /// Deletes `dead_letter`, unless the `awaited` subscriptions still need it. Fails only if a
    /// retry may succeed, because that calls the handler again.
    pub(super) async fn discard(
        &self,
        dead_letter: &impl OutboxEvent,
        awaited: &[String],
    ) -> Result<(), DeliveryError> {
        let reason = match awaited {
            [] => match delete(&self.queue, dead_letter).await {
                Err(error) if is_refusal(&error) => Chain(&error).to_string(),
                result => {
                    let wait = self.age.clamp(RETRY_DELAY, MAX_WAIT);
                    return result.map_err(|error| defer_by(&error, wait));
                }
            },
            _ => waiting_for(awaited),
        };
        tracing::warn!(
            name: "hare.dead_letter_kept",
            outbox = self.queue.outbox(), subscription = self.subscription,
            event_id = %dead_letter.id(), reason,
            "a handled dead letter could not be discarded; delete it by hand, and do not retry it"
        );
        Ok(())
    }
}

/// Returns whether the database or its policies would refuse a repeated statement too.
fn is_refusal(error: &Error) -> bool {
    is_rejection(error) || matches!(error, Error::Config(_))
}

/// Defers a failure event after a database error, so that an outage uses up no attempts.
fn defer(error: Error) -> DeliveryError {
    match is_refusal(&error) {
        true => DeliveryError::failed(error),
        false => defer_by(&error, RETRY_DELAY),
    }
}

fn defer_by(error: &Error, wait: Duration) -> DeliveryError {
    DeliveryError::throttled(format!("{DATABASE_FAILED}: {}", Chain(error)), wait)
}

/// Returns whether an earlier delivery of `failure` may have deleted the dead letter, and then
/// crashed, lost its connection or timed out.
fn may_have_discarded(failure: &impl OutboxEvent) -> bool {
    let error = failure.last_error().unwrap_or_default();
    failure.claims() > 1 || error.contains(DATABASE_FAILED) || error.contains("`delivery_timeout`")
}

fn waiting_for(names: &[String]) -> String {
    format!("waiting for the failure handlers {}", quote_list(names))
}

/// Deletes a dead letter from `queue`, and unparks the next event of its key.
async fn delete(queue: &Store, dead_letter: &impl OutboxEvent) -> Result<(), Error> {
    queue.require_queue(&[Command::Delete]).await?;
    let event = FailedEvent {
        sequence: dead_letter.sequence(),
        id: dead_letter.id(),
        topic: dead_letter.topic().to_owned(),
    };
    queue.remove_dead_letters(&[event]).await?;
    let keys = Vec::from_iter(dead_letter.ordering_key().map(str::to_owned));
    queue.unpark_heads(&keys).await.map(drop)
}
