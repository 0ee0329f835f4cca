//! A delivery that calls a typed handler with every event, as a custom event or an outbox row.

use std::sync::Arc;

use derive_where::derive_where;

use super::change_delivery::Call;
use super::upcast::Upcasts;
use crate::delivery::{DeliveryError, OutboxDelivery, Receipt};
use crate::error::ConfigError;
use crate::outbox::OutboxEvent;
use crate::outbox::topics::quote;

/// It is public only because a sealed trait names it.
#[derive_where(Debug, Clone)]
pub struct EventDelivery<M> {
    /// The topic of the handler's `CustomEvent`, or `None` if it takes the outbox row.
    pub(crate) topic: Option<&'static str>,
    /// Whether the application has listed the topics, for example to include a former one.
    pub(crate) has_listed_topics: bool,
    pub(super) upcasts: Arc<Upcasts>,
    #[derive_where(skip(Debug))]
    call: Arc<Call<M>>,
}

impl<M> EventDelivery<M> {
    pub(super) fn new(call: Arc<Call<M>>, topic: Option<&'static str>) -> Self {
        Self {
            topic,
            has_listed_topics: false,
            upcasts: Arc::default(),
            call,
        }
    }

    pub(crate) fn upcast(
        mut self,
        rewrite: impl Fn(&mut serde_json::Value) + Send + Sync + 'static,
    ) -> Self {
        let functions = &mut Arc::make_mut(&mut self.upcasts).functions;
        functions.push(Arc::new(rewrite));
        self
    }

    /// Fails if the handler does not take `topic`. A subscription that was created at run time can
    /// have any topics.
    pub(super) fn check_topic(&self, topic: &str) -> Result<(), DeliveryError> {
        if let Some(own) = self
            .topic
            .filter(|own| *own != topic && !self.has_listed_topics)
        {
            return Err(DeliveryError::failed(format!(
                "the handler takes only events of the topic `{own}`: remove the other topics with \
                 `hare-outbox subscriptions set-topics`"
            )));
        }
        Ok(())
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for EventDelivery<M> {
    async fn deliver(&self, event: &M) -> Result<Receipt, DeliveryError> {
        self.check_topic(event.topic())?;
        (self.call)(event.clone(), Arc::clone(&self.upcasts)).await
    }

    fn sends_individually(&self) -> bool {
        true
    }

    fn check(&self) -> Result<(), ConfigError> {
        let pattern = self.topic.filter(|topic| topic.contains(['*', '?']));
        ConfigError::check(pattern.map(|topic| {
            format!(
                "the `TOPIC` {} would be a pattern that matches other topics: remove its `*` and \
                 `?`",
                quote(topic)
            )
        }))
    }
}
