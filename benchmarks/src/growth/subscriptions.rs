//! The delivery to subscriptions, and their life cycle.

use std::time::Duration;

use hare_seaorm::admin::Resend;
use hare_seaorm::{EntityChange, OutboxRelay, Start, Subscription, Transaction, outbox};
use sea_orm::TransactionTrait;

use super::Result;
use super::bench::{Bench, CALLS, Sample, expect, time};
use super::data::{State, new_message, ticket};
use super::relay::Counter;
use super::table::Fixture::Subscribed;
use super::table::Table;

const SETTLED: &str = "hare_delivery WHERE published_at IS NOT NULL";

pub fn add(table: &mut Table) {
    add_deliveries(table);
    add_bulk_changes(table);
    add_calls(table);
}

fn add_deliveries(table: &mut Table) {
    table.per("delivery", "drain to 3", async |b| {
        fan_out(b, 3, b.rows() / 2).await
    });
    table.per("delivery", "drain 10 events to many", async |b| {
        fan_out(b, b.rows_up_to(200), 10).await
    });
    table.per("event", "typed handler", async |b| {
        let counter = Counter::new();
        let subscription = Subscription::with_state("desk", counter.clone(), handle);
        b.seed("desk", b.rows(), State::Pending).await?;
        drain(b, &counter, subscription, b.rows()).await
    });
    table.per("event", "once handler", async |b| {
        let counter = Counter::new();
        let (db, state) = (b.db.clone(), counter.clone());
        let subscription = Subscription::once_with_state("desk", db, state, handle_once);
        b.seed("desk", b.steps(), State::Pending).await?;
        drain(b, &counter, subscription, b.steps()).await
    });
    for (name, start) in [
        ("start at retained", Start::Retained),
        ("start at backfill", Start::Backfill),
    ] {
        table.per("event", name, async move |b| {
            match start {
                Start::Retained => b.seed("desk", b.rows(), State::Dispatched).await?,
                _ => _ = b.existing_tickets(b.rows(), 0).await?,
            }
            let counter = Counter::new();
            let subscription = Subscription::new("desk", counter.delivery());
            let subscription = subscription.topics(["desk.ticket.*"]).start_at(start);
            drain(b, &counter, subscription, b.rows()).await
        });
    }
    table.per("event", "replay", async |b| {
        b.seed_subscription(State::Dispatched).await?;
        let subscription = Subscription::new("desk", Counter::new().delivery());
        let relay =
            OutboxRelay::with_subscriptions(&b.db).subscribe(subscription.topics(["desk.*"]));
        let relay = relay.subscription("desk").await?;
        time(b.rows(), async || Ok(relay.replay().await?)).await
    });
}

fn add_bulk_changes(table: &mut Table) {
    table.per("event", "catch up", async |b| {
        b.subscribe(&["desk"]).await?;
        b.seed("desk", b.rows(), State::Dispatched).await?;
        let catch_up = b.admin.catch_up_subscription("desk", ["desk.*"]);
        time(b.rows(), async || Ok(catch_up.await?.queued)).await
    });
    table.per("event", "remove a backlog's topic", async |b| {
        b.seed_subscription(State::Pending).await?;
        let change = async || Ok(b.admin.set_subscription_topics("desk", ["mail.*"]).await?);
        time(b.rows(), change).await
    });
    table.per("event", "remove with a backlog", async |b| {
        b.seed_subscription(State::Pending).await?;
        time(b.rows(), async || {
            Ok(b.admin.remove_subscription("desk").await?)
        })
        .await
    });
    table.per("event", "switch back", async |b| {
        b.seed_subscription(State::Pending).await?;
        time(b.rows(), async || Ok(b.admin.switch_back().await?)).await
    });
    for (name, replaces) in [
        ("create with many topics", false),
        ("replace many topics", true),
    ] {
        table.per("topic", name, async move |b| {
            let count = b.rows_up_to(8_000);
            let create = b.admin.create_subscription("desk").topics(topics(b, count));
            let mut sample = time(1, async || Ok(create.await?)).await?;
            if replaces {
                let change = b.admin.set_subscription_topics("desk", topics(b, count));
                sample = time(1, async || Ok(change.await? == 0)).await?;
            }
            let stored = b.admin.subscriptions().await?.remove(0).topics;
            let last = format!(".{}.", b.last_number.get());
            expect(stored.iter().any(|topic| topic.contains(&last)), 1)?;
            expect(stored.len(), count).map(|()| sample.per(count))
        });
    }
    table.per("subscription", "create many, in transactions", async |b| {
        let count = b.steps() / 2;
        time(count, async || sign_up(b, count).await).await
    });
    table.per("subscription", "status of many", async |b| {
        let count = sign_up(b, b.steps() / 2).await?;
        let status = async |_| Ok(b.admin.status().await?.subscriptions.len());
        Ok(b.calls(count, status).await?.per(count))
    });
}

fn add_calls(table: &mut Table) {
    table.call(Subscribed, "create", async |b| {
        b.calls(1, async |_| {
            let create = b
                .admin
                .create_subscription(format!("customer-{}", b.number()));
            Ok(create.topics(topics(b, 3)).await?)
        })
        .await
    });
    table.call(Subscribed, "create in a transaction", async |b| {
        b.calls(1, async |_| sign_up(b, 1).await).await
    });
    table.call(Subscribed, "replace topics", async |b| {
        b.subscribe(&["replaced"]).await?;
        let sample = b.calls(1, async |index| {
            let change = b
                .admin
                .set_subscription_topics("replaced", [format!("crm.{index}.*")]);
            Ok(change.await? == 0)
        });
        let sample = sample.await?;
        let (stored, last) = (
            b.admin.subscriptions().await?,
            format!("crm.{}.*", CALLS - 1),
        );
        expect(stored.iter().any(|it| it.topics.contains(&last)), 1).map(|()| sample)
    });
    table.call(Subscribed, "rename", async |b| {
        b.subscribe(&["name-0"]).await?;
        b.calls(1, async |index| {
            let [from, to] = [index, index + 1].map(|index| format!("name-{index}"));
            Ok(b.admin.rename_subscription(&from, &to).await?)
        })
        .await
    });
    table.call(Subscribed, "remove", async |b| {
        let first = b.last_number.get() + 1;
        sign_up(b, CALLS).await?;
        let sample = b.calls(1, async |index| {
            let name = format!("customer-{}", first + index as i32);
            Ok(b.admin.remove_subscription(&name).await? == 0)
        });
        sample.await
    });
    table.call(Subscribed, "wait_until_handled", async |b| {
        let wait = || b.admin.wait_until_handled("billing", Duration::ZERO);
        b.calls(1, async |_| Ok(wait().await?.is_handled())).await
    });
    table.call(Subscribed, "resend", async |b| {
        let counter = Counter::new();
        let subscription = Subscription::new("desk", counter.delivery()).topics(["desk.*"]);
        let relay = OutboxRelay::with_subscriptions(&b.db).subscribe(subscription);
        let messages = Vec::from_iter(b.numbers(CALLS).map(new_message));
        let events = outbox::enqueue_many(&b.db, messages).await?;
        expect(relay.flush(usize::MAX).await?.delivered, CALLS)?;
        let desk = b.admin.subscription("desk").await?;
        let calls = b.calls(1, async |index| {
            Ok(desk.resend(events[index].event.id).await? == Resend::Queued)
        });
        let sample = calls.await?;
        expect(relay.flush(usize::MAX).await?.delivered, CALLS).map(|()| sample)
    });
}

async fn handle(counter: Counter, change: EntityChange<ticket::Entity>) -> Result {
    change.after().ok_or("the change has no row")?;
    counter.add_one();
    Ok(())
}

async fn handle_once(
    counter: Counter,
    _: &Transaction,
    change: EntityChange<ticket::Entity>,
) -> Result {
    handle(counter, change).await
}

async fn drain(b: &Bench, counter: &Counter, to: Subscription, events: usize) -> Result<Sample> {
    let relay = OutboxRelay::with_subscriptions(&b.db).subscribe(to);
    counter.drain(b, relay, events, SETTLED).await
}

async fn fan_out(b: &Bench, subscriptions: usize, events: usize) -> Result<Sample> {
    let counter = Counter::new();
    let mut relay = OutboxRelay::with_subscriptions(&b.db);
    for number in 0..subscriptions {
        relay = relay.subscribe(Subscription::new(
            format!("copy-{number}"),
            counter.delivery(),
        ));
    }
    relay.register_subscriptions().await?;
    b.seed("desk", events, State::Pending).await?;
    counter
        .drain(b, relay, subscriptions * events, SETTLED)
        .await
}

/// Returns new topic patterns, of which every twentieth is a prefix.
pub fn topics(b: &Bench, count: usize) -> Vec<String> {
    let topic = |number: i32| match number % 20 {
        0 => format!("public.{number}.*"),
        rest => format!(
            "public.{number}.{}",
            ["invoice.paid", "case.opened"][rest as usize % 2]
        ),
    };
    b.numbers(count).map(topic).collect()
}

/// Creates `count` subscriptions with consecutive numbers, each in its own transaction.
async fn sign_up(b: &Bench, count: usize) -> Result<usize> {
    let mut created = 0;
    for number in b.numbers(count) {
        let txn = b.db.begin().await?;
        let create =
            (b.admin.in_transaction(&txn)).create_subscription(format!("customer-{number}"));
        created += usize::from(create.topics(topics(b, 3)).await?);
        txn.commit().await?;
    }
    Ok(created)
}
