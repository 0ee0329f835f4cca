//! [`OutboxMessage`], the builder for a custom event.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use derive_where::derive_where;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, Value};
use serde::Serialize;
use uuid::Uuid;

use super::columns::{CustomColumns, MANAGED_COLUMN_REASON};
use super::entity;
use super::tenant::{fill_topic, resolve};
use super::validation::{
    check_conflict_columns, check_id, check_key, check_max_wait, check_not_before,
    checked_max_attempts, reject_nul_in,
};
use crate::context;
use crate::error::Error;
use crate::event::{Headers, OutboxEntity, tenant};
use crate::json::to_text;
use crate::store::schedule::KeyRequest;
use crate::store::sql::conventions::erased::{NOT_ERASED_HEADER, looks_erased};
use crate::store::write::insert::{DueTime, NewEvent};
use crate::store::write::not_before;
use crate::wakeup::OutboxWakeup;

/// A custom event, to be written with [`enqueue`](super::enqueue()) or
/// [`enqueue_many`](super::enqueue_many()).
///
/// The payload is serialised with serde when the message is created, and reaches the receiver as
/// the same JSON text. It never passes through `serde_json::Value`, so numbers keep their full
/// precision. To serialise values in the same format as captured columns, use the helpers in
/// [`hare_seaorm::json`](crate::json).
///
/// The topic, keys and other options are validated when the message is enqueued, before anything is
/// written.
///
/// ```
/// use hare_seaorm::OutboxMessage;
/// # fn main() -> Result<(), hare_seaorm::Error> {
/// #[derive(serde::Serialize)]
/// struct LoanCreated { loan_id: i32 }
///
/// let message = OutboxMessage::new("library.loan.created", &LoanCreated { loan_id: 5 })?
///     .ordering_key("loan:5")
///     .idempotency_key("loan:5:created")
///     .header("librarian", &17)?;
/// # Ok(())
/// # }
/// ```
#[must_use]
#[derive_where(Clone)]
pub struct OutboxMessage<E = entity::Entity> {
    draft: Draft,
    outbox: PhantomData<fn() -> E>,
}

/// The fields of a message as the caller set them, before [`OutboxMessage::into_event`] validates
/// them.
#[derive(Clone, Default)]
struct Draft {
    id: Option<Uuid>,
    topic: String,
    /// JSON text.
    payload: String,
    headers: Headers,
    tenant: Option<Value>,
    ordering_key: Option<String>,
    idempotency_key: Option<String>,
    not_before: Option<DueTime>,
    schedule_key: Option<String>,
    /// The maximum wait of a debounce.
    max_wait: Option<Duration>,
    max_attempts: Option<u32>,
    custom_columns: CustomColumns,
    wakeup: Option<Arc<dyn OutboxWakeup>>,
}

impl<E> std::fmt::Debug for OutboxMessage<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OutboxMessage")
            .field("topic", &self.draft.topic)
            .field("payload", &"[redacted]")
            .finish_non_exhaustive()
    }
}

impl OutboxMessage {
    /// Creates a message for the built-in outbox.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if the payload:
    ///
    /// - serialises to `null`;
    /// - contains a NaN or infinite float at any depth;
    /// - contains a map whose keys cannot be serialised as strings;
    /// - is nested more than 127 levels deep.
    pub fn new<T: Serialize + ?Sized>(
        topic: impl Into<String>,
        payload: &T,
    ) -> Result<Self, Error> {
        Self::for_outbox(topic, payload)
    }

    /// Creates a message for a custom outbox:
    /// `OutboxMessage::for_outbox::<my_outbox::Entity>(topic, &payload)`.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`new`](Self::new).
    pub fn for_outbox<E: OutboxEntity>(
        topic: impl Into<String>,
        payload: &(impl Serialize + ?Sized),
    ) -> Result<OutboxMessage<E>, Error> {
        let payload = to_text(payload).map_err(|error| error.into_validation("the payload"))?;
        if payload == "null" {
            return Err(Error::validation(
                "the payload",
                "it serialises to `null`; use `{}` for an empty payload",
            ));
        }
        Ok(OutboxMessage {
            draft: Draft {
                topic: topic.into(),
                payload,
                ..Draft::default()
            },
            outbox: PhantomData,
        })
    }
}

impl<E: OutboxEntity> OutboxMessage<E> {
    /// Sets the ordering key. The committed events of a key are delivered in sequence order.
    ///
    /// The key must have 1 to 255 characters.
    ///
    /// Sequence order matches commit order only if the writers' transactions cannot overlap. To
    /// ensure that, lock or write a common row before you enqueue events that share a key.
    /// Otherwise a later event can commit, and be delivered, before an earlier one.
    #[doc(alias = "partition key", alias = "message group", alias = "FIFO")]
    pub fn ordering_key(mut self, key: impl Into<String>) -> Self {
        self.draft.ordering_key = Some(key.into());
        self
    }

    /// Sets the tenant, which can be an integer, a UUID or a string. NULL means no tenant.
    ///
    /// By default, the message has the tenant of the [context] or of the event whose handler writes
    /// it. The tenant is stored in [`TENANT_HEADER`](super::TENANT_HEADER), and in the
    /// `#[hare(tenant)]` column of a custom outbox. Setting that column also sets the tenant.
    ///
    /// If the topic contains `{tenant}`, the percent-encoded tenant replaces that, so that a
    /// subscription or a pull can select it. Such a message needs a tenant, and NULL gives `~none`.
    ///
    /// ```
    /// # fn main() -> Result<(), hare_seaorm::Error> {
    /// let message = hare_seaorm::OutboxMessage::new("public.{tenant}.paid", &5)?.tenant(7);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [context]: crate::capture::ContextHeaders::tenant
    #[doc(alias = "multi-tenant", alias = "organization")]
    pub fn tenant(mut self, tenant: impl Into<Value>) -> Self {
        self.draft.tenant = Some(tenant.into());
        self
    }

    /// Sets the idempotency key, which prevents the event from being stored twice.
    ///
    /// If an event with this key already exists, enqueueing writes nothing and returns that event.
    /// The key must have 1 to 255 characters and is compared byte for byte.
    ///
    /// A key stays in use for as long as its event is in the table, even after delivery. The
    /// retention of delivered events is therefore also the deduplication window.
    #[doc(alias = "dedupe", alias = "deduplication", alias = "unique")]
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.draft.idempotency_key = Some(key.into());
        self
    }

    /// Delays delivery until this time, by the database's clock.
    ///
    /// Until it is delivered, the event blocks the later events of its ordering key. The time must
    /// be in the years 1000 to 9999.
    ///
    /// An idle relay polls when the event becomes due. If no wakeup notified the relay of the
    /// event, delivery can be up to one [`poll_interval`](crate::OutboxRelay::poll_interval) late.
    #[doc(alias = "schedule", alias = "run_at")]
    pub fn not_before(mut self, time: impl Into<DateTimeUtc>) -> Self {
        self.draft.not_before = Some(DueTime::At(time.into()));
        self
    }

    /// Like [`not_before`](Self::not_before), for the time `delay` after the event is written. The
    /// last of the two calls applies.
    ///
    /// In a handler, the delay starts at the time of the relay's test clock, if it has one.
    #[doc(alias = "run_in", alias = "schedule_in", alias = "countdown")]
    pub fn delay(mut self, delay: Duration) -> Self {
        self.draft.not_before = Some(DueTime::After(delay));
        self
    }

    /// Sets the key by which this event can be [cancelled](super::cancel()) or replaced.
    ///
    /// Enqueueing the message cancels the previous event with this key, unless a relay has claimed
    /// that event. The new event is written in either case, with an id of its own. A duplicate of
    /// an [idempotency key](Self::idempotency_key) is not written, and replaces nothing.
    ///
    /// The previous event is cancelled even if it is overdue. A recurring job that sets its key at
    /// startup therefore skips a run if a restart spans the due time. Give each run an idempotency
    /// key instead, such as its date.
    ///
    /// The handler of an event can schedule its successor with the same key. If the application has
    /// cancelled or replaced that event meanwhile, the successor
    /// [is not written](super::Enqueued::is_superseded). If the handler runs again, it replaces its
    /// successor, or writes nothing if a relay has already claimed that one.
    ///
    /// The message needs [`not_before`](Self::not_before) or [`delay`](Self::delay). The key must
    /// have 1 to 255 characters, and is stored in the table `hare_schedule` of
    /// `hare_seaorm_migration::recommended_migrations()`.
    #[doc(alias = "job_key", alias = "reschedule")]
    pub fn schedule_key(mut self, key: impl Into<String>) -> Self {
        self.draft.schedule_key = Some(key.into());
        self
    }

    /// Delivers only the last message of a burst that has this [key](Self::schedule_key).
    ///
    /// The event is due after `delay`, unless another message replaces it. However often that
    /// happens, an event is due at most `max_wait` after the first message of the burst. `max_wait`
    /// must be at least `delay`.
    ///
    /// The key is also the [ordering key](Self::ordering_key), unless you set another. A retry
    /// therefore never delivers an old value after a new one. A debounced message is never
    /// [superseded](super::Enqueued::is_superseded).
    ///
    /// The message also deletes the earlier values that await a retry or are dead letters, in the
    /// subscriptions in which they have failed. A value that is in flight is deleted if it fails.
    /// If it has another ordering key, or fails while your transaction is open, it can stay until
    /// a later message.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # fn main() -> Result<(), hare_seaorm::Error> {
    /// let (delay, max_wait) = (Duration::from_secs(2), Duration::from_secs(30));
    /// let message = hare_seaorm::OutboxMessage::new("search.reindex", &7)?
    ///     .debounce("reindex:7", delay, max_wait);
    /// # Ok(())
    /// # }
    /// ```
    #[doc(alias = "coalesce", alias = "throttle")]
    pub fn debounce(mut self, key: impl Into<String>, delay: Duration, max_wait: Duration) -> Self {
        self.draft.max_wait = Some(max_wait);
        self.schedule_key(key).delay(delay)
    }

    /// Sets the number of failed attempts after which this event becomes a dead letter.
    ///
    /// It overrides the relay's
    /// [`max_delivery_attempts`](crate::OutboxRelay::max_delivery_attempts). The range is 1 to
    /// 10,000. Even with 1, the event can be sent twice, as after a
    /// [permanent failure](crate::delivery::DeliveryError::permanent).
    pub fn max_attempts(mut self, attempts: u32) -> Self {
        self.draft.max_attempts = Some(attempts);
        self
    }

    /// Adds a header, which is metadata outside the payload. The value can be any JSON.
    ///
    /// If you set the same name twice, the last value is used. The header overrides one of the same
    /// name from [`with_context`](crate::capture::with_context).
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if the name does not have 1 to 255 characters, if the value
    /// cannot be serialised as JSON, or if the message has more than 10,000 headers.
    #[doc(alias = "metadata")]
    pub fn header<T: Serialize + ?Sized>(
        mut self,
        name: impl Into<String>,
        value: &T,
    ) -> Result<Self, Error> {
        self.draft.headers.set(name, value)?;
        Ok(self)
    }

    /// Sets a custom column of the outbox table.
    ///
    /// The value must have the type of the column's field, except that an integer may have a
    /// different width. If you set the same column twice, the last value is used. A column that is
    /// not set gets its default value, or NULL.
    pub fn set(mut self, column: E::Column, value: impl Into<Value>) -> Self {
        self.draft.custom_columns.set::<E>(column, value.into());
        self
    }

    /// Sets the event's id, which must be a UUIDv7. By default, a new one is generated.
    pub fn id(mut self, id: Uuid) -> Self {
        self.draft.id = Some(id);
        self
    }

    /// Sets the wakeup to signal for this event, instead of the outbox's wakeup.
    pub fn wakeup(mut self, wakeup: Arc<dyn OutboxWakeup>) -> Self {
        self.draft.wakeup = Some(wakeup);
        self
    }

    /// Returns the wakeup set on this message, or else the outbox's. `None` if neither has one.
    pub(crate) fn wakeup_or_default(&self) -> Option<Arc<dyn OutboxWakeup>> {
        self.draft.wakeup.clone().or_else(E::wakeup)
    }

    /// Validates the schedule key, and returns it.
    pub(super) fn checked_schedule_key(
        &self,
        backend: DbBackend,
    ) -> Result<Option<KeyRequest>, Error> {
        let Some(key) = &self.draft.schedule_key else {
            return Ok(None);
        };
        check_key("the schedule key", key, backend == DbBackend::Postgres)?;
        if self.draft.not_before.is_none() {
            return Err(Error::validation(
                "the schedule key",
                "the message has no due time; set `not_before` or `delay`, or remove the key",
            ));
        }
        let max_wait = self.draft.max_wait;
        check_max_wait(max_wait, self.draft.not_before)?;
        Ok(Some(KeyRequest {
            name: key.clone(),
            max_wait: max_wait.map(by_test_clock),
        }))
    }

    /// Runs every check that needs no query, and converts the message into an event to insert.
    ///
    /// The event gets the headers of the current context. The message's headers override them.
    pub(crate) fn into_event(self, backend: DbBackend) -> Result<NewEvent, Error> {
        let reject_nul = backend == DbBackend::Postgres;
        let mut draft = self.draft;
        if draft.max_wait.is_some() && draft.ordering_key.is_none() {
            draft.ordering_key.clone_from(&draft.schedule_key);
        }
        let tenant = resolve::<E>(
            draft.tenant.as_ref(),
            &draft.topic,
            &mut draft.custom_columns,
        )?;
        let position = fill_topic(&mut draft.topic, tenant.as_ref())?;
        check_key("the topic", &draft.topic, reject_nul)?;
        if let Some(key) = &draft.ordering_key {
            check_key("the ordering key", key, reject_nul)?;
        }
        if let Some(key) = &draft.idempotency_key {
            check_key("the idempotency key", key, reject_nul)?;
        }
        check_id(draft.id)?;
        check_not_before(draft.not_before)?;
        let max_attempts = checked_max_attempts(draft.max_attempts)?;
        draft
            .custom_columns
            .check(reject_nul, built_in_column_reason)?;
        let offset = context::clock_offset();
        let now = DueTime::After(offset).at(chrono::Utc::now());
        let (not_before, is_due_later) = match draft.not_before {
            None => (None, false),
            Some(DueTime::At(time)) => (draft.not_before, time > now),
            Some(DueTime::After(delay)) => {
                (Some(DueTime::After(by_test_clock(delay))), !delay.is_zero())
            }
        };
        let mut headers = context::message_headers(&draft.headers, is_due_later)?;
        let id = draft.id.unwrap_or_else(Uuid::now_v7);
        if looks_erased(&draft.payload) {
            headers.set_string(NOT_ERASED_HEADER, &id.to_string());
        }
        if let Some(due) = not_before {
            // The header does not decide when the event is due, so the writer's clock will do.
            not_before::stamp(&mut headers, due.at(chrono::Utc::now()));
        }
        let mut headers = headers.to_json();
        tenant::stamp(&mut headers, tenant.flatten().as_deref(), position);
        if reject_nul {
            reject_nul_in("the payload", &draft.payload)?;
            reject_nul_in("a header", &headers)?;
        }
        let mut event = NewEvent {
            id,
            topic: draft.topic,
            payload: draft.payload,
            headers,
            ordering_key: draft.ordering_key,
            idempotency_key: draft.idempotency_key,
            not_before,
            max_attempts,
            extra_values: draft.custom_columns.into_values(),
        };
        check_conflict_columns::<E>(&event)?;
        if !offset.is_zero() {
            // The relay would otherwise take the event for as old as the test clock is ahead.
            event.set_created_at(backend, now);
        }
        Ok(event)
    }
}

/// Converts a time from now to one from the database's time. They differ in the scope of a test
/// clock, and in a handler whose relay has one.
fn by_test_clock(duration: Duration) -> Duration {
    let of_relay = context::current_cause().map(|cause| cause.clock_offset);
    duration.saturating_add(context::clock_offset().max(of_relay.unwrap_or_default()))
}

/// Returns the reason that [`OutboxMessage::set`] cannot set this built-in column. The text names
/// the method to use instead, if there is one.
fn built_in_column_reason(column: &str) -> String {
    match column {
        "topic" | "payload" => {
            "it is a built-in column; pass the value to the message's constructor".to_owned()
        }
        "headers" => "it is a built-in column; use `OutboxMessage::header`".to_owned(),
        "next_attempt_at" => "it is a built-in column; use `OutboxMessage::not_before`".to_owned(),
        "id" | "ordering_key" | "idempotency_key" | "max_attempts" => {
            format!("it is a built-in column; use `OutboxMessage::{column}`")
        }
        _ => MANAGED_COLUMN_REASON.to_owned(),
    }
}
