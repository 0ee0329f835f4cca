//! The delivery that calls a typed handler with one event at a time.

use std::sync::Arc;

use derive_where::derive_where;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sea_orm::Value;

use super::change_filter::ChangeFilter;
use super::dead_letters::{DeadLetterAccess, Failure};
use super::label::tenant_of;
use super::missing_fields::read_missing;
use super::upcast::{Upcast, Upcasts};
use crate::context::{ContextHeaders, current_cause, with_context};
use crate::delivery::{DeliveryError, DeliveryResult, OutboxDelivery, Receipt};
use crate::error::{ConfigError, Error};
use crate::event::tenant::{PLACEHOLDER, from_segment, has_template, segment_in};
use crate::forward::forward_async;
use crate::outbox::OutboxEvent;
use crate::outbox::topics::quote;

/// Decodes an event and calls the handler. With a [`Failure`], the event is its dead letter.
type Call<M> = dyn Fn(M, Option<&Failure>, &Upcasts) -> Result<BoxFuture<'static, DeliveryResult>, Error>
    + Send
    + Sync;

/// The events that a handler takes. It is public only because a sealed trait names it.
#[derive(Debug, Clone)]
pub enum Filter {
    /// The handler takes the outbox row.
    All,
    /// The handler takes the `CustomEvent` that has this topic.
    Custom(&'static str),
    Changes(ChangeFilter),
    /// The handler takes a `ReceivedChange`, whose type has no topics.
    Received,
}

#[derive_where(Debug, Clone)]
pub(crate) struct HandlerDelivery<M> {
    pub(crate) filter: Filter,
    /// Whether the application has listed the topics, for example to include a former one.
    pub(crate) has_listed_topics: bool,
    /// Set if the handler takes a `FailedEvent`. `filter` and `upcasts` then apply to dead letters.
    pub(crate) dead_letters: Option<Arc<DeadLetterAccess>>,
    /// The headers of a dead letter that the handler's events inherit.
    pub(crate) inherited_headers: Vec<String>,
    /// Whether a dead letter is deleted once the handler has succeeded.
    pub(crate) discards_dead_letters: bool,
    pub(super) upcasts: Arc<Upcasts>,
    #[derive_where(skip(Debug))]
    call: Arc<Call<M>>,
}

impl<M: OutboxEvent> HandlerDelivery<M> {
    pub(super) fn calling(call: Arc<Call<M>>, filter: Filter) -> Self {
        Self {
            filter,
            has_listed_topics: false,
            dead_letters: None,
            inherited_headers: Vec::new(),
            discards_dead_letters: false,
            upcasts: Arc::default(),
            call,
        }
    }

    /// Makes a handler of changes skip other events, which other subscriptions can get.
    pub(crate) fn skip_other_events(&mut self) {
        if let Filter::Changes(changes) = &mut self.filter {
            changes.skips_other_events = true;
        }
    }

    pub(crate) fn set_default_value(&mut self, column: &'static str, value: Value) {
        let defaults = &mut Arc::make_mut(&mut self.upcasts).defaults;
        defaults.insert(column, value);
    }

    pub(crate) fn add_upcast(&mut self, rewrite: Upcast) {
        Arc::make_mut(&mut self.upcasts).functions.push(rewrite);
    }

    /// Returns the filter if the handler takes changes.
    pub(crate) fn changes_mut(&mut self) -> Option<&mut ChangeFilter> {
        match &mut self.filter {
            Filter::Changes(changes) => Some(changes),
            Filter::All | Filter::Custom(_) | Filter::Received => None,
        }
    }

    /// Returns true if the handler gets `event`, and false if it skips it.
    pub(super) fn accepts(&self, event: &M) -> Result<bool, DeliveryError> {
        match &self.filter {
            Filter::Changes(changes) => changes.accepts(event, &self.upcasts),
            Filter::Custom(own) if !self.has_listed_topics && !has_template(event.topic(), own) => {
                let start = own.split_once(PLACEHOLDER).map(|(start, _)| start);
                if start.is_some_and(|start| event.topic().starts_with(start)) {
                    return Ok(false);
                }
                // A subscription that was created at run time can have any topics.
                Err(DeliveryError::failed(format!(
                    "the handler takes only events of the topic `{own}`: remove the other topics \
                     with `hare-outbox subscriptions set-topics`"
                )))
            }
            Filter::All | Filter::Custom(_) | Filter::Received => Ok(true),
        }
    }

    /// Like [`accepts`](Self::accepts), for the dead letter of `failure`.
    fn accepts_dead_letter(&self, event: &M, failure: &Failure) -> Result<bool, DeliveryError> {
        let Filter::Custom(own) = self.filter else {
            return self.accepts(event);
        };
        // The payload of another topic might fit the type by accident.
        let topic = event.topic();
        // The prefix of a received event, or a namespace and a tenant.
        let ends = [topic.strip_prefix("received."), topic.splitn(3, '.').nth(2)];
        let is_own = has_template(topic, own)
            || match failure.handled_topic {
                Some(handled) => handled == own,
                None => ends.into_iter().flatten().any(|end| has_template(end, own)),
            };
        is_own.then_some(true).ok_or_else(|| {
            DeliveryError::failed(format!(
                "the dead letter has the topic {}, but the handler takes only `{own}`: take \
                 `FailedEvent<outbox::Model>`, or list fewer subscriptions in `failures_of`",
                quote(topic)
            ))
        })
    }

    /// Runs `decode` for `event`. If that fails, it runs again with the values that a change lacks.
    pub(super) async fn decoded<T>(
        &self,
        event: &M,
        decode: impl Fn(&Upcasts) -> Result<T, Error>,
    ) -> Result<T, DeliveryError> {
        let entity = match (decode(&self.upcasts), &self.filter) {
            (Err(_), Filter::Changes(changes)) => changes.entity(),
            (result, _) => return result.map_err(DeliveryError::failed),
        };
        let cause = current_cause();
        let store = cause.as_ref().and_then(|it| it.store.downcast_ref());
        let upcasts = read_missing(entity, event, &self.upcasts, store)
            .boxed()
            .await;
        (upcasts.and_then(|upcasts| decode(&upcasts))).map_err(DeliveryError::failed)
    }

    async fn call(&self, event: &M, failure: Option<&Failure>) -> DeliveryResult {
        let call = |upcasts: &Upcasts| (self.call)(event.clone(), failure, upcasts);
        let call = self.decoded(event, call).await?;
        // An event from `TenantTopics` can have its tenant only in its topic.
        if let Filter::Custom(own) = self.filter
            && let Some(segment) = segment_in(event.topic(), own)
        {
            let mut context = ContextHeaders::new();
            context.tenant = Some(from_segment(segment));
            return with_context(context, call).await;
        }
        call.await
    }

    /// Calls the handler, unless it skips `event`.
    fn handle<'a>(&'a self, event: &'a M) -> BoxFuture<'a, DeliveryResult> {
        Box::pin(async move {
            if let Some(dead_letters) = &self.dead_letters {
                return self.handle_failure(dead_letters, event).boxed().await;
            }
            if !self.accepts(event)? {
                return Ok(Receipt::default());
            }
            self.call(event, None).await
        })
    }

    /// Calls the handler with the dead letter of the failure event `event`, unless it skips that.
    async fn handle_failure(&self, dead_letters: &DeadLetterAccess, event: &M) -> DeliveryResult {
        let loaded = dead_letters.load(event, self.discards_dead_letters).await?;
        let (dead_letter, failure) = match loaded {
            Some(found) if self.accepts_dead_letter(&found.0, &found.1)? => found,
            _ => return Ok(Receipt::default()),
        };
        let mut awaited = None;
        if self.discards_dead_letters {
            awaited = Some(dead_letters.wait_for_others(event, &failure).await?);
        }
        let mut headers = ContextHeaders::inherited(dead_letter.headers(), &self.inherited_headers);
        headers.tenant = Some(tenant_of(&dead_letter));
        let receipt = with_context(headers, self.call(&dead_letter, Some(&failure))).await?;
        if let Some(awaited) = awaited {
            failure.discard(&dead_letter, &awaited).await?;
        }
        Ok(receipt)
    }
}

impl<M: OutboxEvent> OutboxDelivery<M> for HandlerDelivery<M> {
    forward_async! {
        fn deliver<'e>(&self, event: &'e M) -> DeliveryResult {
            self.handle(event)
        }
    }

    fn skips_without_sending(&self, event: &M) -> bool {
        self.dead_letters.is_none() && matches!(self.accepts(event), Ok(false))
    }

    fn sends_individually(&self) -> bool {
        true
    }

    fn check(&self) -> Result<(), ConfigError> {
        match &self.filter {
            Filter::Changes(changes) => changes.check(&self.upcasts),
            Filter::Custom(topic) if topic.contains(['*', '?']) => ConfigError::check([format!(
                "the `TOPIC` {} would be a pattern that matches other topics: remove its `*` and \
                 `?`",
                quote(topic)
            )]),
            Filter::All | Filter::Custom(_) | Filter::Received => Ok(()),
        }
    }
}
