//! Custom events, with their keys and headers.

use std::time::Duration;

use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::{Cancellation, OutboxMessage, outbox};
use sea_orm::{EntityTrait, TransactionTrait};

use super::Result;
use super::bench::{Bench, CALLS, expect, time};
use super::data::{long_text, new_message, new_ticket, text};
use super::table::Fixture::Stored;
use super::table::Table;
use super::writes::write;

const HOUR: Duration = Duration::from_hours(1);

/// Below the library's limit on the headers of an event.
const MAX_HEADERS: usize = 9_000;

/// Builds the message with a number.
type Kind = fn(i32) -> OutboxMessage;

/// Returns the number of messages for `enqueue_many`.
type BatchSize = fn(&Bench) -> usize;

const KINDS: [(&str, Kind, BatchSize); 4] = [
    ("plain", new_message, Bench::rows),
    ("idempotency key", idempotent, Bench::rows),
    ("schedule key", scheduled, Bench::steps),
    ("debounce", debounced, Bench::steps),
];

pub fn add(table: &mut Table) {
    for (name, kind, batch_size) in KINDS {
        table.call(Stored, name, async move |b| {
            let enqueue = async |_| Ok(outbox::enqueue(&b.db, kind(b.number())).await?.is_new);
            b.emitting(CALLS, b.calls(1, enqueue)).await
        });
        table.per("event", &format!("many, {name}"), async move |b| {
            let count = batch_size(b);
            let messages = Vec::from_iter(b.numbers(count).map(kind));
            write(b, count, async || enqueue_new(b, messages).await).await
        });
    }
    table.per("event", "many, repeated idempotency keys", async |b| {
        let messages = || Vec::from_iter((1..=b.rows() as i32).map(idempotent));
        expect(enqueue_new(b, messages()).await?, b.rows())?;
        let messages = messages();
        time(b.rows(), async || {
            Ok(b.rows() - enqueue_new(b, messages).await?)
        })
        .await
    });
    table.per(
        "event",
        "replace one schedule key in a transaction",
        async |b| {
            outbox::enqueue(&b.db, scheduled(1)).await?;
            time(b.steps() / 2, async || {
                let (txn, mut replaced) = (b.db.begin().await?, 0);
                for _ in 0..b.steps() / 2 {
                    let enqueued = outbox::enqueue(&txn, scheduled(1)).await?;
                    replaced += usize::from(enqueued.replaced == Cancellation::Cancelled);
                }
                txn.commit().await?;
                Ok(replaced)
            })
            .await
        },
    );
    table.call(Stored, "cancel", async |b| {
        let mut numbers = b.numbers(CALLS);
        enqueue_new(b, numbers.clone().map(scheduled).collect()).await?;
        b.calls(1, async |_| {
            let key = key(numbers.next().unwrap());
            Ok(outbox::cancel(&b.db, &key).await? == Cancellation::Cancelled)
        })
        .await
    });
    table.per("header", "many headers", async |b| {
        let count = b.rows_up_to(MAX_HEADERS);
        let calls = b.calls(count, async |_| {
            let mut message = OutboxMessage::new("desk.case.opened", &1)?;
            for (name, value) in headers(count) {
                message = message.header(name, &value)?;
            }
            let stored = outbox::enqueue(&b.db, message).await?.event.headers;
            Ok(stored.as_str().matches("x-trace-").count())
        });
        Ok(calls.await?.per(count))
    });
    table.per("header", "many context headers", async |b| {
        let count = b.rows_up_to(MAX_HEADERS);
        let calls = b.calls(1, async |_| {
            let mut context = ContextHeaders::new();
            for (name, value) in headers(count) {
                context = context.header(name, &value)?;
            }
            let insert = async { new_ticket(b.number()).insert(&b.db).await };
            Ok(with_context(context, insert).await?.version == 0)
        });
        let sample = b.emitting(CALLS, calls).await?;
        let stored = outbox::Entity::find().one(&b.db).await?.unwrap().headers;
        expect(stored.as_str().matches("x-trace-").count(), count)?;
        Ok(sample.per(count))
    });
    table.per("kB", "large payload", async |b| {
        let kilobytes = b.rows_up_to(2_000);
        let payload = long_text(kilobytes);
        let calls = b.calls(1, async |_| {
            let message = OutboxMessage::new("desk.case.exported", &payload)?;
            Ok(outbox::enqueue(&b.db, message).await?.is_new)
        });
        Ok(b.emitting(CALLS, calls).await?.per(kilobytes))
    });
}

fn key(number: i32) -> String {
    format!("reminder:{number}:{}", text(number, 30).trim())
}

fn idempotent(number: i32) -> OutboxMessage {
    new_message(number).idempotency_key(key(number))
}

fn scheduled(number: i32) -> OutboxMessage {
    new_message(number).delay(HOUR).schedule_key(key(number))
}

fn debounced(number: i32) -> OutboxMessage {
    new_message(number).debounce(key(number), HOUR, 2 * HOUR)
}

fn headers(count: usize) -> impl Iterator<Item = (String, i32)> {
    (0..count as i32).map(|number| (format!("x-trace-{:x}", number * 7_919), number))
}

/// Enqueues `messages`, and returns how many of them were new.
pub async fn enqueue_new(b: &Bench, messages: Vec<OutboxMessage>) -> Result<usize> {
    let enqueued = outbox::enqueue_many(&b.db, messages).await?;
    Ok(enqueued.iter().filter(|it| it.is_new).count())
}
