//! Runs the workloads on a relay with default options and one `CallableDelivery` per handler.

use std::ops::Range;
use std::sync::Arc;

use hare_seaorm::{
    CallableDelivery, OutboxDelivery, OutboxMessage, OutboxRelay, Subscription, TopicRouter, outbox,
};
use sea_orm::{ConnectionTrait, DatabaseConnection, Statement};

use super::library::{Client, Handler, Library, Polling, Running};
use crate::backlog::{self, OUTBOX};
use crate::load::BoxError;
use crate::pool;

const DELIVERIES: &str = "hare_delivery";

/// How a relay serves its handlers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// With several handlers, each is a route of a `TopicRouter`.
    Direct,
    /// Each handler is a subscription.
    Subscriptions,
}

impl Mode {
    /// Returns the table in which the relay leases events and records their outcomes.
    pub fn queue_table(self) -> &'static str {
        match self {
            Self::Direct => OUTBOX,
            Self::Subscriptions => DELIVERIES,
        }
    }
}

#[async_trait::async_trait]
impl Library for Mode {
    fn name(&self) -> &'static str {
        match self {
            Self::Direct => "direct relay",
            Self::Subscriptions => "subscriptions",
        }
    }

    async fn connect(&self, url: &str) -> Result<Arc<dyn Client>, BoxError> {
        let db = pool::connect_with_defaults(url).await?;
        Ok(Arc::new(HareClient { db, mode: *self }))
    }
}

struct HareClient {
    db: DatabaseConnection,
    mode: Mode,
}

impl HareClient {
    fn relay(&self, handlers: &[Handler]) -> OutboxRelay {
        let db = self.db.clone();
        match (self.mode, handlers) {
            (Mode::Direct, [handler]) => OutboxRelay::new(db, delivery(handler.clone())),
            (Mode::Direct, _) => {
                let mut router = TopicRouter::new();
                for handler in handlers {
                    router = router.route(handler.topic, delivery(handler.clone()));
                }
                OutboxRelay::new(db, router)
            }
            (Mode::Subscriptions, _) => {
                let mut relay = OutboxRelay::with_subscriptions(db);
                for handler in handlers {
                    let subscription = Subscription::new(handler.topic, delivery(handler.clone()));
                    relay = relay.subscribe(subscription.topics([handler.topic]));
                }
                relay
            }
        }
    }
}

fn delivery(handler: Handler) -> impl OutboxDelivery {
    CallableDelivery::new(move |event: outbox::Model| {
        let ordering_key = event.ordering_key.unwrap();
        let (_, key) = ordering_key.rsplit_once(':').unwrap();
        let call = handler.clone().call(key.parse().unwrap());
        async {
            call.await;
            Ok::<_, BoxError>(())
        }
    })
}

#[async_trait::async_trait]
impl Client for HareClient {
    async fn reset(&self, handlers: &[Handler]) -> Result<(), BoxError> {
        // A horizon of an earlier scenario would make the first subscription list its topics.
        for table in [OUTBOX, DELIVERIES, "hare_subscription", "hare_horizon"] {
            backlog::truncate(&self.db, table).await?;
        }
        if self.mode == Mode::Subscriptions {
            self.relay(handlers).register_subscriptions().await?;
        }
        Ok(())
    }

    async fn enqueue(&self, topic: &str, keys: Range<i32>) -> Result<(), BoxError> {
        let mut messages = Vec::new();
        for key in keys {
            messages.push(OutboxMessage::new(topic, &key)?.ordering_key(format!("{topic}:{key}")));
        }
        outbox::enqueue_many(&self.db, messages).await?;
        Ok(())
    }

    async fn start(&self, handlers: &[Handler], polling: Polling) -> Result<Running, BoxError> {
        let mut relay = self.relay(handlers);
        if let Polling::Every(interval) = polling {
            relay = relay.without_wakeup().poll_interval(interval);
        }
        Ok(Box::new(relay.start().await?))
    }

    async fn count_recorded(&self) -> Result<i64, BoxError> {
        let sql = format!(
            "SELECT COUNT(published_at) FROM {}",
            self.mode.queue_table()
        );
        query_integer(&self.db, &sql).await
    }
}

/// Runs a query that returns one integer.
pub async fn query_integer(db: &DatabaseConnection, sql: &str) -> Result<i64, BoxError> {
    let statement = Statement::from_string(db.get_database_backend(), sql);
    let row = db.query_one_raw(statement).await?;
    Ok(row
        .ok_or("the query returned no row")?
        .try_get_by_index(0)?)
}
