//! Operator actions on the failed events of one queue: its dead letters and its retrying events.

use uuid::Uuid;

use super::descriptions::describe_selection;
use super::outbox_handle::OutboxHandle;
use super::retry::Retried;
use crate::error::{ConfigError, Error};
use crate::event::failure::WatchedSubscription;
use crate::event::retrying::RetryingEvent;
use crate::event::subscription::SubscriptionRef;
use crate::outbox::topics::{TopicFilter, parse_patterns};
use crate::outbox::{DeadLetter, OutboxEntity};
use crate::relay::options::check;
use crate::store::Store;
use crate::store::operate::dead_letters::{FailedEvent, FailedEventFilter, FailureState};
use crate::store::operate::operations::Action;
use crate::store::row_security::{Command, Table};
use crate::store::verify::Needs;
use crate::wakeup::SignalBatch;

/// The maximum number of events that one statement retries or deletes.
const BATCH_SIZE: u64 = 1024;

/// The maximum number of ids in a filter.
const MAX_FILTER_IDS: usize = 10_000;

/// The maximum `limit` of [`DeadLetters::list`].
const MAX_PAGE_SIZE: u64 = 10_000;

/// Selects dead letters, or [retrying events](crate::admin::RetryingEvents), by topic or id. An
/// event must match every condition that is set.
///
/// ```
/// use hare_seaorm::relay::DeadLetterFilter;
///
/// let everything = DeadLetterFilter::all();
/// let mail = DeadLetterFilter::all().topics(["mail.*"]);
/// # let _ = (everything, mail);
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct DeadLetterFilter {
    topics: Option<Vec<String>>,
    ids: Option<Vec<Uuid>>,
}

impl DeadLetterFilter {
    /// Creates a filter that matches every dead letter of the handle's topics.
    pub fn all() -> Self {
        Self::default()
    }

    /// Restricts the filter to topics that match one of the patterns.
    ///
    /// The patterns have the same syntax as for
    /// [`OutboxRelay::topics`](crate::OutboxRelay::topics). The list must not be empty.
    ///
    /// Each call replaces the patterns of the previous call, so pass them all at once.
    pub fn topics<T: Into<String>>(mut self, patterns: impl IntoIterator<Item = T>) -> Self {
        self.topics = Some(patterns.into_iter().map(Into::into).collect());
        self
    }

    /// Restricts the filter to these event ids.
    ///
    /// At most 10,000 ids are allowed. An empty list matches nothing.
    ///
    /// Each call replaces the previous one.
    pub fn ids(mut self, ids: impl IntoIterator<Item = Uuid>) -> Self {
        self.ids = Some(ids.into_iter().collect());
        self
    }
}

/// Lists, retries and deletes the dead letters of an outbox or a subscription.
///
/// A dead letter is an event that has failed its last attempt. It stays in the outbox table, so
/// there is no separate dead letter queue (DLQ). Get this type from
/// [`OutboxAdmin::dead_letters`](crate::admin::OutboxAdmin::dead_letters).
///
/// ```no_run
/// # use hare_seaorm::admin::OutboxAdmin;
/// # use hare_seaorm::relay::DeadLetterFilter;
/// # async fn inspect(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
/// let admin = OutboxAdmin::new(db);
/// let dead = admin.dead_letters();
/// for letter in dead.list(&DeadLetterFilter::all(), 100, None).await? {
///     println!("{} {} {:?}", letter.id, letter.topic, letter.last_error);
/// }
/// let retried = dead.retry(&DeadLetterFilter::all().topics(["mail.*"])).await?;
/// # let _ = retried;
/// # Ok(())
/// # }
/// ```
#[doc(alias = "DLQ", alias = "dead letter queue")]
pub struct DeadLetters<'r, E: OutboxEntity> {
    outbox: &'r OutboxHandle<E>,
}

impl<E: OutboxEntity> std::fmt::Debug for DeadLetters<'_, E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DeadLetters")
            .field("outbox", self.outbox)
            .finish()
    }
}

impl<E: OutboxEntity> OutboxHandle<E> {
    pub(crate) fn dead_letters(&self) -> DeadLetters<'_, E> {
        DeadLetters { outbox: self }
    }

    /// See [`OutboxAdmin::retry_waiting`](crate::admin::OutboxAdmin::retry_waiting).
    pub(crate) async fn retry_waiting(&self) -> Result<Retried, Error> {
        self.options.check([])?;
        let selection = FailedEventFilter {
            state: FailureState::AwaitingRetry,
            topics: vec![self.options.topics.filter()],
            ids: None,
        };
        let description =
            describe_selection(&self.verified(Needs::RETRY).await?, &selection).await?;
        let retried = self.retry(selection, description).await?;
        self.warn_about_subscriptions().await;
        Ok(retried)
    }

    /// Makes the selected events due immediately, in batches, and wakes relays. Returns the number
    /// of retried events. Call [`check_retry`](Self::check_retry) first.
    pub(crate) async fn retry_failed(&self, selection: FailedEventFilter) -> Result<u64, Error> {
        let wakeups = self.wakeups();
        let store = &self.store();
        let state = selection.state;
        let mut retried = 0;
        let mut signals = SignalBatch::default();
        let retry = |events: Vec<FailedEvent>| async move { store.retry(state, &events).await };
        let count = |changed, events: &[FailedEvent]| {
            retried += changed;
            for wakeup in &wakeups {
                signals.add(wakeup, events.iter().map(|event| event.topic.clone()));
            }
        };
        let result = in_batches(store, &selection, retry, count).await;
        signals.send().await;
        result.map(|()| retried)
    }

    /// Deletes the selected dead letters in batches, and unblocks their ordering keys. Adds their
    /// number to `total`, also if a later step fails.
    pub(crate) async fn remove_failed(
        &self,
        selection: FailedEventFilter,
        total: &mut u64,
    ) -> Result<(), Error> {
        let store = &self.store();
        store
            .require_queue(&[Command::Update, Command::Delete])
            .await?;
        store
            .require_rows(&[(Table::Attempt, Command::Delete)])
            .await?;
        let mut removed = 0;
        let remove =
            |events: Vec<FailedEvent>| async move { store.remove_dead_letters(&events).await };
        let result = in_batches(store, &selection, remove, |changed, _| removed += changed).await;
        *total += removed;
        let unblocked = self.unblock_keys(store, removed).await;
        result.and(unblocked)
    }

    /// See [`RetryingEvents::list`](crate::admin::RetryingEvents::list).
    pub(crate) async fn list_retrying(
        &self,
        filter: &DeadLetterFilter,
        limit: u64,
        after: Option<i64>,
    ) -> Result<Vec<RetryingEvent>, Error> {
        let problem = check("`limit`", limit, 1..=MAX_PAGE_SIZE);
        let selection = self.selection(FailureState::Retrying, filter, problem)?;
        let after = after.unwrap_or(i64::MIN);
        let store = self.verified(Needs::STATUS).await?;
        store.require_queue(&[]).await?;
        store.list_retrying(&selection, after, limit).await
    }

    /// Returns the subscriptions that have a matching event in `state`, ordered by name.
    pub(crate) async fn failed_subscriptions(
        &self,
        state: FailureState,
        filter: &DeadLetterFilter,
    ) -> Result<Vec<SubscriptionRef>, Error> {
        let selection = self.selection(state, filter, None)?;
        let store = self.verified(Needs::STATUS).await?;
        store.require_queue(&[]).await?;
        store.failed_subscriptions(&selection).await
    }

    /// See [`RetryingEvents::dead_letter`](crate::admin::RetryingEvents::dead_letter).
    pub(crate) async fn dead_letter_retrying(
        &self,
        filter: &DeadLetterFilter,
    ) -> Result<u64, Error> {
        let selection = self.selection(FailureState::Retrying, filter, None)?;
        let description =
            describe_selection(&self.verified(Needs::RETRY).await?, &selection).await?;
        let mut total = 0;
        let result = self.dead_letter_failed(selection, &mut total).await;
        let recorded = self.record_operation(Action::DeadLetter, description, total);
        result.and(recorded.await).map(|()| total)
    }

    /// Turns the selected events into dead letters in batches, unless they are leased. Adds their
    /// number to `total`, also if a later batch fails.
    pub(crate) async fn dead_letter_failed(
        &self,
        selection: FailedEventFilter,
        total: &mut u64,
    ) -> Result<(), Error> {
        let store = &self.store();
        store.require_queue(&[Command::Update]).await?;
        let watched = match store.subscription() {
            Some(own) => {
                WatchedSubscription::find(&store.for_outbox().subscriptions().await?, own.id)
            }
            None => None,
        };
        let watched = watched.as_ref();
        let change =
            |events: Vec<FailedEvent>| async move { store.dead_letter(&events, watched).await };
        let result = in_batches(store, &selection, change, |changed, _| *total += changed).await;
        if watched.is_some() {
            self.wake_relays().await;
        }
        result
    }

    /// Validates the options and `filter`, and restricts the filter to the relay's topics. The
    /// error also lists `other_problem`, which is the caller's problem with another argument.
    fn selection(
        &self,
        state: FailureState,
        filter: &DeadLetterFilter,
        other_problem: Option<String>,
    ) -> Result<FailedEventFilter, ConfigError> {
        let mut topics = TopicFilter::default();
        let mut problems = Vec::new();
        let patterns = filter
            .topics
            .as_ref()
            .map(|given| parse_patterns("topics", given));
        match patterns.transpose() {
            Ok(patterns) => topics.included = patterns,
            Err(found) => problems = found,
        }
        let ids = filter.ids.as_ref().map_or(0, Vec::len);
        if ids > MAX_FILTER_IDS {
            problems.push(format!(
                "the filter has {ids} ids: at most {MAX_FILTER_IDS} are allowed"
            ));
        }
        self.options
            .check(problems.into_iter().chain(other_problem))?;
        Ok(FailedEventFilter {
            state,
            topics: vec![self.options.topics.filter(), topics],
            ids: filter.ids.clone(),
        })
    }
}

impl<E: OutboxEntity> DeadLetters<'_, E> {
    /// Returns up to `limit` dead letters in sequence order, without their payloads and headers.
    ///
    /// The range of `limit` is 1 to 10,000. To get the next page, pass the sequence of the last
    /// dead letter as `after`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the options, the filter or `limit` are invalid, and
    /// [`Error::Database`] if the query fails.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. It only reads.
    pub async fn list(
        &self,
        filter: &DeadLetterFilter,
        limit: u64,
        after: Option<i64>,
    ) -> Result<Vec<DeadLetter>, Error> {
        let problem = check("`limit`", limit, 1..=MAX_PAGE_SIZE);
        let selection = self
            .outbox
            .selection(FailureState::DeadLettered, filter, problem)?;
        let after = after.unwrap_or(i64::MIN);
        let store = self.outbox.verified(Needs::STATUS).await?;
        store.require_queue(&[]).await?;
        let page = store.list_dead_letters(&selection, after, limit).await?;
        self.outbox.warn_about_subscriptions().await;
        Ok(page)
    }

    /// Returns the complete dead letter with this id, or `None` if the handle's topics have no such
    /// dead letter.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the options are invalid. Returns [`Error::Database`] if the
    /// query fails or the row cannot be decoded.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. It only reads.
    pub async fn show(&self, id: Uuid) -> Result<Option<E::Model>, Error> {
        let selection = self.outbox.selection(
            FailureState::DeadLettered,
            &DeadLetterFilter::all().ids([id]),
            None,
        )?;
        let store = self.outbox.verified(Needs::STATUS).await?;
        store.require_queue(&[]).await?;
        let letter: Option<E::Model> = store.find_dead_letter(&selection).await?;
        self.outbox.warn_about_subscriptions().await;
        Ok(letter)
    }

    /// Makes the matching dead letters pending again, and returns their number.
    ///
    /// Each event is due immediately, with its attempt count reset to zero. Its `last_error` is
    /// kept. The method wakes the relays that share the handle's wakeup.
    ///
    /// # Ordering
    ///
    /// Under [`DeadLetterPolicy::Block`](crate::relay::DeadLetterPolicy::Block), the order is
    /// preserved. The retried event is delivered before the events that it blocked.
    ///
    /// Under [`DeadLetterPolicy::Skip`](crate::relay::DeadLetterPolicy::Skip), the retried event
    /// arrives **out of order**. Later events of its key may already be delivered or in flight.
    /// Once it is retried, the event blocks its key again.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the options or the filter are invalid.
    ///
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Some dead letters
    /// may already be pending. Call the method again to retry the rest.
    ///
    /// # Cancel safety
    ///
    /// If cancelled, some dead letters may already be pending. Relays find them at their next poll.
    #[doc(alias = "redrive", alias = "requeue")]
    pub async fn retry(&self, filter: &DeadLetterFilter) -> Result<u64, Error> {
        let selection = self
            .outbox
            .selection(FailureState::DeadLettered, filter, None)?;
        let store = self.outbox.verified(Needs::RETRY).await?;
        let description = describe_selection(&store, &selection).await?;
        let retried = self.outbox.retry(selection, description).await?;
        self.outbox.warn_about_subscriptions().await;
        Ok(retried.events)
    }

    /// Permanently deletes the matching dead letters, and returns their number.
    ///
    /// This unblocks the later events of their ordering keys. The method wakes relays in the same
    /// way as [`retry`](Self::retry).
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the options or the filter are invalid.
    ///
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Some dead letters
    /// may already be deleted. Call the method again to delete the rest.
    ///
    /// # Cancel safety
    ///
    /// If cancelled, some dead letters may already be deleted. Relays eventually find the events
    /// that they blocked.
    #[doc(alias = "delete", alias = "discard")]
    pub async fn remove(&self, filter: &DeadLetterFilter) -> Result<u64, Error> {
        let selection = self
            .outbox
            .selection(FailureState::DeadLettered, filter, None)?;
        let store = self.outbox.verified_for_action(Needs::DELETE).await?;
        let description = describe_selection(&store, &selection).await?;
        let mut removed = 0;
        let result = self.outbox.remove_failed(selection, &mut removed).await;
        let recorded = self
            .outbox
            .record_operation(Action::Delete, description, removed);
        result.and(recorded.await)?;
        self.outbox.warn_about_subscriptions().await;
        Ok(removed)
    }
}

/// Applies `change` to the selected events, in batches and in sequence order. After each batch,
/// calls `on_batch` with the number of changed rows and the events of the batch.
///
/// Each event is visited once, so the loop ends even if retried events fail again in the meantime.
/// `change` is not an async closure, because its future could not be required to be `Send`.
async fn in_batches<F: Future<Output = Result<u64, Error>>>(
    store: &Store,
    selection: &FailedEventFilter,
    change: impl Fn(Vec<FailedEvent>) -> F,
    mut on_batch: impl FnMut(u64, &[FailedEvent]),
) -> Result<(), Error> {
    let mut after = i64::MIN;
    loop {
        let events = store.failed_events(selection, after, BATCH_SIZE).await?;
        let Some(last) = events.last() else {
            return Ok(());
        };
        on_batch(change(events.clone()).await?, &events);
        if (events.len() as u64) < BATCH_SIZE {
            return Ok(());
        }
        after = last.sequence;
    }
}
