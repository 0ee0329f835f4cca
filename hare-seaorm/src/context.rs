//! The headers and the tenant of the events that are written inside [`with_context`], the [`Cause`]
//! of the events that a handler writes, and the scope of [`without_capture`].
//!
//! All are stored in a task-local. A write on a pool runs in a spawned task, so it uses
//! [`inherit_context`] to pass them on.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use itertools::Itertools;
use sea_orm::Value;
use serde::Serialize;
use serde_json::value::RawValue;
use uuid::Uuid;

use crate::error::Error;
use crate::event::cause::{self, CAUSE_DEPTH_HEADER, CAUSE_ID_HEADER, is_cause_header};
use crate::event::{Headers, tenant};
use crate::json::JsonText;

tokio::task_local! {
    static CONTEXT: Arc<Context>;
}

#[derive(Clone, Default)]
struct Context {
    /// The merged headers of all enclosing `with_context` calls, and those that a handler inherits.
    headers: Headers,
    /// The tenant of custom events.
    tenant: Option<String>,
    /// The event whose handler is running.
    cause: Option<Arc<Cause>>,
    /// Whether the code runs inside [`without_capture`].
    is_capture_off: bool,
    /// Returns how far the test clock of this scope is ahead of the database.
    clock_offset: Option<Arc<dyn Fn() -> Duration + Send + Sync>>,
}

impl Context {
    fn current() -> Arc<Self> {
        CONTEXT.try_with(Arc::clone).unwrap_or_default()
    }
}

/// An event that is being handled, as the cause of the events that its handler writes.
#[derive(Debug)]
pub(crate) struct Cause {
    pub(crate) id: Uuid,
    /// The depth of this event. Its effects are one deeper.
    pub(crate) depth: u32,
    /// How far the relay's test clock is ahead of the database.
    pub(crate) clock_offset: Duration,
    /// The `Store` from which a relay has read the event.
    pub(crate) store: Arc<dyn Any + Send + Sync>,
    inherited: Headers,
    tenant: Option<String>,
    has_effects: AtomicBool,
    /// The events of a batch handler's call, if it has several. `id` and `depth` are then those of
    /// the deepest.
    batch: Vec<Arc<Self>>,
}

impl Cause {
    /// Describes a stored event. Its effects inherit those of its `headers` that `names` lists.
    pub(crate) fn new(
        id: Uuid,
        headers: &JsonText,
        names: &[String],
        tenant: Option<String>,
        clock_offset: Duration,
        store: Arc<dyn Any + Send + Sync>,
    ) -> Self {
        Self {
            id,
            depth: cause::depth(headers),
            clock_offset,
            store,
            inherited: ContextHeaders::inherited(headers, names).headers,
            tenant,
            has_effects: AtomicBool::new(false),
            batch: Vec::new(),
        }
    }

    /// Combines the events of one call of a batch handler. If there are several, it is unknown
    /// which of them leads to an effect. The effect then gets a depth, but no cause id. It gets a
    /// tenant only if they all have the same.
    pub(crate) fn of_call(mut batch: Vec<Arc<Self>>) -> Option<Arc<Self>> {
        if batch.len() == 1 {
            return batch.pop();
        }
        let deepest = batch.iter().max_by_key(|cause| cause.depth)?;
        let tenant = batch.iter().map(|cause| &cause.tenant).all_equal_value();
        Some(Arc::new(Self {
            id: deepest.id,
            depth: deepest.depth,
            clock_offset: deepest.clock_offset,
            store: Arc::clone(&deepest.store),
            inherited: Headers::default(),
            tenant: tenant.ok().cloned().flatten(),
            has_effects: AtomicBool::new(false),
            batch,
        }))
    }

    /// Returns the ids of the events that are being handled.
    pub(crate) fn event_ids(&self) -> Vec<Uuid> {
        if self.batch.is_empty() {
            return vec![self.id];
        }
        self.batch.iter().map(|cause| cause.id).collect()
    }

    /// Returns whether the handler has started a write that continues the chain.
    pub(crate) fn has_effects(&self) -> bool {
        self.has_effects.load(Ordering::Relaxed)
    }

    /// Counts an effect, and returns its depth.
    fn next_depth(&self) -> u32 {
        if !self.has_effects.swap(true, Ordering::Relaxed) {
            for cause in &self.batch {
                cause.has_effects.store(true, Ordering::Relaxed);
            }
        }
        self.depth.saturating_add(1)
    }

    /// Sets the cause headers of an effect. They replace any that the handler has copied from the
    /// event that it received, which would keep the depth of a loop constant.
    fn stamp(&self, headers: &mut Headers, depth: u32) {
        headers.retain(|name| !is_cause_header(name));
        if self.batch.is_empty() {
            headers.set_string(CAUSE_ID_HEADER, &self.id.to_string());
        }
        headers.set_json(CAUSE_DEPTH_HEADER.to_owned(), depth.to_string());
    }
}

/// The event headers and the tenant for [`with_context`].
#[derive(Debug, Clone, Default)]
#[must_use = "the headers have no effect unless you pass them to `with_context`"]
pub struct ContextHeaders {
    headers: Headers,
    /// `None` keeps the tenant of the enclosing context.
    pub(crate) tenant: Option<Option<String>>,
}

impl ContextHeaders {
    /// Creates an empty set of headers.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns those of a stored event's `headers` that `names` lists.
    pub(crate) fn inherited(headers: &JsonText, names: &[String]) -> Self {
        let mut inherited = Headers::default();
        if !names.is_empty() {
            // Headers that are not a JSON object have nothing to inherit.
            let stored: BTreeMap<String, &RawValue> =
                serde_json::from_str(headers.as_str()).unwrap_or_default();
            for (name, value) in stored {
                if names.iter().any(|other| other.eq_ignore_ascii_case(&name)) {
                    inherited.set_json(name, value.get().to_owned());
                }
            }
        }
        Self {
            headers: inherited,
            tenant: None,
        }
    }

    /// Adds a header with any JSON value.
    ///
    /// Setting the same name again replaces the value.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if `name` does not have 1 to 255 characters, if `value` cannot
    /// be serialised as JSON, or if there are more than 10,000 headers.
    pub fn header<T: Serialize + ?Sized>(
        mut self,
        name: impl Into<String>,
        value: &T,
    ) -> Result<Self, Error> {
        self.headers.set(name, value)?;
        Ok(self)
    }

    /// Sets the [tenant](crate::OutboxMessage::tenant) of custom events. NULL removes that of an
    /// outer context or a handler.
    ///
    /// It does not apply to captured changes, whose tenant is that of their row.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if `tenant` ends with a space.
    pub fn tenant(mut self, tenant: impl Into<Value>) -> Result<Self, Error> {
        self.tenant = Some(tenant::of_argument(&tenant.into())?);
        Ok(self)
    }
}

/// Runs `work` and adds `headers` to every event that it writes, captured or custom.
///
/// Use it to attach request metadata, such as the current user or tenant, without passing it
/// through your function signatures.
///
/// Contexts can be nested, and their headers are merged. If a header is set more than once, the
/// first source in this list takes precedence:
///
/// 1. The event itself, through [`OutboxMessage::header`](crate::OutboxMessage::header) or an
///    [`Extension`](super::capture::Extension).
/// 2. The inner context.
/// 3. The outer context.
/// 4. The current span. With the `tracing-context` Cargo feature, the library adds its
///    `traceparent` and `tracestate` automatically.
///
/// In a handler, the headers of [`inherit_headers`](crate::Subscription::inherit_headers) act as an
/// outer context. The library also adds [the cause](crate::relay::CAUSE_ID_HEADER) there.
///
/// An event can have 10,000 headers from all these sources together. With more, an entity's write
/// or `enqueue` fails with [`Error::Validation`].
///
/// A task started with `tokio::spawn` does not inherit the context, so call `with_context` again in
/// that task.
///
/// ```
/// use hare_seaorm::capture::{ContextHeaders, with_context};
/// use hare_seaorm::{OutboxMessage, outbox};
/// # use sea_orm_migration::{MigrationTrait, MigratorTrait};
/// # struct Migrator;
/// # impl MigratorTrait for Migrator {
/// #     fn migrations() -> Vec<Box<dyn MigrationTrait>> {
/// #         hare_seaorm_migration::recommended_migrations()
/// #     }
/// # }
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let options = sea_orm::ConnectOptions::new("sqlite::memory:").max_connections(1).to_owned();
/// # let db = sea_orm::Database::connect(options).await?;
/// # Migrator::up(&db, None).await?;
///
/// let actor = ContextHeaders::new().header("actor", &17)?;
/// let written = with_context(actor, async {
///     outbox::enqueue(&db, OutboxMessage::new("library.loan.created", &5)?).await
/// });
/// assert_eq!(written.await?.event.headers.as_str(), r#"{"actor":17}"#);
/// # Ok(())
/// # }
/// ```
///
/// # Cancel safety
///
/// This function is cancel safe if `work` is.
#[doc(alias = "metadata", alias = "correlation id", alias = "request id")]
#[doc(alias = "actor", alias = "tenant", alias = "traceparent")]
pub async fn with_context<F: Future>(headers: ContextHeaders, work: F) -> F::Output {
    let mut context = Context::current();
    let inner = Arc::make_mut(&mut context);
    inner.headers.extend(&headers.headers);
    if let Some(tenant) = headers.tenant {
        inner.tenant = tenant;
    }
    CONTEXT.scope(context, work).await
}

/// Runs `work` without change capture, so that its entities write as they would with SeaORM alone.
///
/// Use it for imports, seeds and data migrations. The writes and their cascades produce no events
/// and no history, call no sink, and read no additional columns. Entity hooks still run.
/// [`enqueue`](crate::outbox::enqueue) and a [backfill](crate::capture::backfill()) still write
/// their events. Consumers never see the changes, so run a backfill if they need the rows.
///
/// Only `work` is affected. Other futures of the same task or transaction are still captured, as
/// are tasks that `work` spawns and the handlers of a relay that it runs.
///
/// ```
/// # mod loan {
/// # use hare_seaorm::ChangeCapture;
/// # use sea_orm::entity::prelude::*;
/// # #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// # #[sea_orm(table_name = "loan")]
/// # #[hare(capture(app = "library"))]
/// # pub struct Model {
/// #     #[sea_orm(primary_key)]
/// #     pub id: i32,
/// # }
/// # #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// # pub enum Relation {}
/// # }
/// # use hare_seaorm::Connection;
/// # use sea_orm::DbErr;
/// async fn import(db: &Connection, loans: Vec<loan::ActiveModel>) -> Result<u64, DbErr> {
///     let insert = loan::Entity::insert_many(loans);
///     hare_seaorm::without_capture(insert.exec_without_returning(db)).await
/// }
/// ```
///
/// # Capture triggers
///
/// PostgreSQL's [capture triggers](crate::capture::triggers) skip the writes of an entity's methods
/// and builders, and those of sea-query statements on a [`Connection`](crate::Connection) or
/// [`Transaction`](crate::Transaction). They still capture raw SQL, other statements on a plain
/// connection, and the writes of your own triggers. To stop that too, call
/// [`disable_for`](crate::capture::triggers::disable_for).
///
/// The library cannot make the triggers skip the following writes, so they fail with
/// [`Error::Unsupported`]:
///
/// - an insert or delete on a plain pool from code that is generic over `ActiveModelTrait`, if the
///   entity's triggers are installed;
/// - a generic delete on a plain connection that can cascade to an entity whose triggers are
///   installed, even if the row has no dependent rows;
/// - a `WITH` clause or a streamed statement that writes captured rows.
///
/// For the first two, use a [`Connection`](crate::Connection) or the entity's own method.
///
/// To make the triggers skip an insert, the library adds the column `hare_mark` to its `RETURNING`
/// clause. Statement logs and raw query results show that column.
///
/// # Cancel safety
///
/// This function is cancel safe if `work` is. With capture triggers, you must roll back a plain
/// transaction after a generic write in it was cancelled. Otherwise, the triggers may skip a later
/// write of that transaction.
#[doc(alias = "import", alias = "seed", alias = "data migration")]
#[doc(alias = "disable", alias = "suppress", alias = "skip")]
pub async fn without_capture<F: Future>(work: F) -> F::Output {
    let mut context = Context::current();
    Arc::make_mut(&mut context).is_capture_off = true;
    CONTEXT.scope(context, work).await
}

/// Runs `work` with a test clock, which is `offset` ahead of the database.
#[cfg(feature = "testing")]
pub(crate) async fn with_clock<F: Future>(
    offset: Arc<dyn Fn() -> Duration + Send + Sync>,
    work: F,
) -> F::Output {
    let mut context = Context::current();
    Arc::make_mut(&mut context).clock_offset = Some(offset);
    CONTEXT.scope(context, work).await
}

/// Returns how far the test clock of the current scope is ahead. It is zero without one.
pub(crate) fn clock_offset() -> Duration {
    let offset = CONTEXT.try_with(|context| context.clock_offset.as_ref().map(|offset| offset()));
    offset.ok().flatten().unwrap_or_default()
}

/// Returns true inside [`without_capture`].
pub(crate) fn is_capture_off() -> bool {
    CONTEXT
        .try_with(|context| context.is_capture_off)
        .unwrap_or(false)
}

/// Wraps `work`, a part of a relay, so that it does not inherit [`without_capture`].
pub(crate) fn with_capture<F: Future>(work: F) -> impl Future<Output = F::Output> {
    with_cause(None, work)
}

/// Wraps `work`, the call of a handler, so that the events that it writes have `cause`. Its writes
/// are captured even if the caller is inside [`without_capture`].
pub(crate) fn with_cause<F: Future>(
    cause: Option<Arc<Cause>>,
    work: F,
) -> impl Future<Output = F::Output> {
    CONTEXT.scope(context_with(cause), work)
}

fn context_with(cause: Option<Arc<Cause>>) -> Arc<Context> {
    let mut context = Context::current();
    if context.is_capture_off {
        Arc::make_mut(&mut context).is_capture_off = false;
    }
    // A delivery that wraps the handler may have overridden an inherited header in the meantime.
    let is_new = |cause: &Arc<Cause>| {
        let current = context.cause.as_ref();
        current.is_none_or(|current| !Arc::ptr_eq(current, cause))
    };
    if let Some(cause) = cause.filter(is_new) {
        let context = Arc::make_mut(&mut context);
        context.headers.extend(&cause.inherited);
        context.tenant.clone_from(&cause.tenant);
        context.cause = Some(cause);
    }
    context
}

/// Wraps `work` so that it runs with the caller's context headers and [`without_capture`] scope,
/// even in another task.
///
/// The context is captured when this function is called, not when the future is first polled.
pub(crate) fn inherit_context<F: Future>(work: F) -> impl Future<Output = F::Output> {
    let context = CONTEXT.try_with(Arc::clone).ok();
    async move {
        match context {
            Some(context) => CONTEXT.scope(context, work).await,
            None => work.await,
        }
    }
}

/// Returns the headers to add to an event written by the current task: the trace headers of the
/// current span, overridden by the context headers, and the cause.
///
/// # Errors
/// Fails if together they are too many.
pub(crate) fn headers() -> Result<Headers, Error> {
    let mut headers = headers_without_cause();
    add_cause(&mut headers);
    headers.check_count().map(|()| headers)
}

/// Like [`headers`], for a custom event whose `own` headers override those of the context.
///
/// An event that is due in the future restarts the depth, because a reminder that schedules its
/// successor is not a loop.
pub(crate) fn message_headers(own: &Headers, is_due_later: bool) -> Result<Headers, Error> {
    let mut headers = headers_without_cause();
    headers.extend(own);
    if let Some(cause) = current_cause() {
        let depth = if is_due_later { 0 } else { cause.next_depth() };
        cause.stamp(&mut headers, depth);
    }
    headers.check_count().map(|()| headers)
}

pub(crate) fn headers_without_cause() -> Headers {
    let mut headers = trace_headers();
    // Ignore the error. `try_with` fails only outside a context, where there are no context headers
    // to add.
    let _ = CONTEXT.try_with(|context| headers.extend(&context.headers));
    headers
}

/// Adds the cause headers if the current task runs a handler.
pub(crate) fn add_cause(headers: &mut Headers) {
    if let Some(cause) = current_cause() {
        cause.stamp(headers, cause.next_depth());
    }
}

/// Returns the tenant of the custom events that the current task writes.
pub(crate) fn current_tenant() -> Option<String> {
    CONTEXT.try_with(|context| context.tenant.clone()).ok()?
}

/// Returns the event that the current task handles, if there is one.
pub(crate) fn current_cause() -> Option<Arc<Cause>> {
    CONTEXT.try_with(|context| context.cause.clone()).ok()?
}

/// Returns the W3C `traceparent` and `tracestate` headers of the current span
/// (<https://www.w3.org/TR/trace-context/>), or no headers if it is not part of a trace.
#[cfg(feature = "tracing-context")]
fn trace_headers() -> Headers {
    use opentelemetry::trace::TraceContextExt;
    use tracing_opentelemetry::OpenTelemetrySpanExt;

    let mut headers = Headers::default();
    let context = tracing::Span::current().context();
    let span = context.span();
    let span_context = span.span_context();
    if !span_context.is_valid() {
        return headers;
    }
    let flags = span_context.trace_flags().to_u8();
    let parent = format!(
        "00-{}-{}-{flags:02x}",
        span_context.trace_id(),
        span_context.span_id()
    );
    headers.set_string("traceparent", &parent);
    let state = span_context.trace_state().header();
    if !state.is_empty() {
        headers.set_string("tracestate", &state);
    }
    headers
}

/// Returns no headers, because the `tracing-context` feature is disabled.
#[cfg(not(feature = "tracing-context"))]
fn trace_headers() -> Headers {
    Headers::default()
}
