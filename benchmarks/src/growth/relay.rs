//! Direct relays, and replays.

use std::sync::Arc;

use hare_seaorm::{
    CallableDelivery, DeliveryError, OutboxRelay, Subscription, TopicRouter, outbox,
};
use tokio::sync::Semaphore;

use super::Result;
use super::bench::{Bench, Sample, expect, time};
use super::custom_events::enqueue_new;
use super::data::{State, new_message};
use super::table::Fixture::{Stored, Subscribed};
use super::table::Table;
use crate::deliveries::CountingDelivery;

pub const PUBLISHED: &str = "hare_outbox WHERE published_at IS NOT NULL";

pub fn add(table: &mut Table) {
    table.per("event", "drain", async |b| {
        b.seed("desk", b.rows(), State::Pending).await?;
        drain_directly(b, b.rows()).await
    });
    table.per("event", "drain one ordering key", async |b| {
        let messages = b.numbers(b.rows()).map(new_message);
        enqueue_new(b, messages.map(|it| it.ordering_key("case:7")).collect()).await?;
        drain_directly(b, b.rows()).await
    });
    table.per("event", "drain behind blocked events", async |b| {
        // Makes each key's first event a dead letter, which blocks the others.
        b.seed("mail", b.rows(), State::Pending).await?;
        b.execute(
            "UPDATE hare_outbox SET attempts = 25, dead_lettered_at = created_at WHERE sequence IN
             (SELECT head FROM (SELECT MIN(sequence) AS head FROM hare_outbox
                                GROUP BY ordering_key) AS heads)",
        )
        .await?;
        b.seed("desk", b.rows(), State::Pending).await?;
        drain_directly(b, b.rows()).await
    });
    table.per("event", "drain through 37 routes", async |b| {
        b.seed("desk", b.rows(), State::Pending).await?;
        let counter = Counter::new();
        let router = (0..37).fold(TopicRouter::new(), |router, tenant| {
            router.route(format!("desk.ticket.{tenant}.*"), counter.delivery())
        });
        let relay = OutboxRelay::new(&b.db, router);
        counter.drain(b, relay, b.rows(), PUBLISHED).await
    });
    table.per("event", "flush", async |b| {
        b.seed("desk", b.rows(), State::Pending).await?;
        let relay = OutboxRelay::new(&b.db, Counter::new().delivery());
        time(b.rows(), async || {
            Ok(relay.flush(usize::MAX).await?.delivered)
        })
        .await
    });
    table.per("event", "fail into dead letters", async |b| {
        enqueue_new(b, b.numbers(b.rows() / 2).map(new_message).collect()).await?;
        let reject =
            async |_: outbox::Model| Err::<(), _>(DeliveryError::failed("422").permanent());
        let relay = OutboxRelay::new(&b.db, CallableDelivery::new(reject));
        let flush = async || Ok(relay.flush(usize::MAX).await?.dead_lettered);
        time(b.rows() / 2, flush).await
    });
    table.per("event", "replay", async |b| {
        b.seed("desk", b.rows(), State::Delivered).await?;
        let relay = OutboxRelay::new(&b.db, Counter::new().delivery());
        time(b.rows(), async || Ok(relay.replay().await?)).await
    });
    table.call(Stored, "replay one ordering key", async |b| {
        let messages = b.numbers(5).map(new_message);
        enqueue_new(b, messages.map(|it| it.ordering_key("case:7")).collect()).await?;
        b.publish().await?;
        let relay = OutboxRelay::new(&b.db, Counter::new().delivery());
        let replay = || relay.replay().ordering_key("case:7").to_another_receiver();
        b.calls(5, async |_| Ok(replay().await?)).await
    });
    let direct: Build = |b| OutboxRelay::new(&b.db, Counter::new().delivery()).topics(["desk.*"]);
    let subscribed: Build = |b| {
        let subscription = Subscription::new("desk", Counter::new().delivery());
        OutboxRelay::with_subscriptions(&b.db).subscribe(subscription.topics(["desk.*"]))
    };
    for (fixture, suffix, build) in [
        (Stored, "", direct),
        (Subscribed, " (subscribed)", subscribed),
    ] {
        table.call(
            fixture,
            &format!("start and stop{suffix}"),
            async move |b| {
                b.calls(1, async |_| {
                    let running = build(b).start().await?;
                    let is_running = running.health().is_running;
                    running.stop().await;
                    Ok(is_running)
                })
                .await
            },
        );
        table.call(
            fixture,
            &format!("enqueue and flush 20{suffix}"),
            async move |b| {
                let relay = build(b);
                b.calls(20, async |_| {
                    enqueue_new(b, b.numbers(20).map(new_message).collect()).await?;
                    Ok(relay.flush(usize::MAX).await?.delivered)
                })
                .await
            },
        );
    }
}

type Build = fn(&Bench) -> OutboxRelay;

async fn drain_directly(b: &Bench, events: usize) -> Result<Sample> {
    let counter = Counter::new();
    let relay = OutboxRelay::new(&b.db, counter.delivery());
    counter.drain(b, relay, events, PUBLISHED).await
}

/// Counts the events that receivers have got.
#[derive(Clone)]
pub struct Counter(Arc<Semaphore>);

impl Counter {
    pub fn new() -> Self {
        Self(Arc::new(Semaphore::new(0)))
    }

    pub fn add_one(&self) {
        self.0.add_permits(1);
    }

    pub fn delivery(&self) -> CountingDelivery {
        CountingDelivery {
            delivered: Arc::clone(&self.0),
            keeps_key_order: true,
        }
    }

    /// Starts `relay`, and then times it until it has delivered `events` events and stopped. The
    /// [count](Bench::count) of `settled` must then be the same.
    pub async fn drain(
        &self,
        b: &Bench,
        relay: OutboxRelay,
        events: usize,
        settled: &str,
    ) -> Result<Sample> {
        let running = relay.start().await?;
        let drain = time(events, async || {
            self.0.acquire_many(events.try_into()?).await?.forget();
            running.stop().await;
            Ok(events + self.0.available_permits())
        });
        let sample = drain.await?;
        expect(b.count(settled).await?, events)?;
        Ok(sample)
    }
}
