//! Simulated shop activity: price changes, orders, receipts and refunds.

use std::error::Error;
use std::f64::consts::TAU;
use std::time::Duration;

use chrono::{TimeDelta, Utc};
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::{Connection, OutboxMessage, OutboxRelay, outbox};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, ConnectionTrait, EntityTrait, QueryFilter, Set};
use serde_json::json;

use crate::{product, receivers};

type BoxError = Box<dyn Error>;

/// The customers who place orders. Grace is not listed, because the simulated mail server rejects
/// her address.
const CUSTOMERS: [&str; 4] = ["ada", "alan", "barbara", "edsger"];

/// Changes a product's price, and records the user and the reason in the event's headers.
async fn set_price(
    db: &Connection,
    product_id: i32,
    cents: i32,
    user: &str,
    reason: &str,
) -> Result<(), BoxError> {
    let headers = ContextHeaders::new()
        .header("user", user)?
        .header("reason", reason)?;
    let product = product::ActiveModel {
        id: Set(product_id),
        cents: Set(cents),
        ..Default::default()
    };
    with_context(headers, product.update(db)).await?;
    Ok(())
}

/// Enqueues the events of order number `order`: the order itself and its receipt.
async fn place_order(db: &Connection, order: usize) -> Result<(), BoxError> {
    let customer = CUSTOMERS[order % CUSTOMERS.len()];
    let placed = OutboxMessage::new(
        "shop.order.placed",
        &json!({"order": order, "customer": customer}),
    )?;
    let receipt = json!({"to": format!("{customer}@example.org"), "order": order});
    let receipt = OutboxMessage::new("mail.receipt", &receipt)?.ordering_key(customer);
    outbox::enqueue_many(db, [placed, receipt]).await?;
    Ok(())
}

/// Seeds the outbox with yesterday's price changes, an hour of orders, some failures and a pause.
pub async fn seed(db: &Connection) -> Result<(), BoxError> {
    let relay = receivers::relay(db);
    seed_price_changes(db, &relay).await?;
    seed_orders(db, &relay).await?;
    seed_failures(db, &relay).await?;
    seed_paused_topic(db).await
}

/// Creates three products and changes their prices. Backdates the events, 37 minutes apart,
/// starting 26 hours ago.
async fn seed_price_changes(db: &Connection, relay: &OutboxRelay) -> Result<(), BoxError> {
    for (name, cents) in [("Teapot", 3400), ("Kettle", 5900), ("Cup", 1200)] {
        let product = product::ActiveModel {
            name: Set(name.to_owned()),
            cents: Set(cents),
            is_on_sale: Set(false),
            ..Default::default()
        };
        let headers = ContextHeaders::new().header("user", "alan")?;
        with_context(headers, product.insert(db)).await?;
    }
    set_price(db, 1, 3900, "alan", "supplier price increase").await?;
    set_price(db, 3, 1100, "barbara", "sold in sets").await?;
    set_price(db, 1, 2900, "barbara", "winter sale").await?;
    relay.flush(1_000).await?;
    backdate(db, 0, |index| TimeDelta::minutes(26 * 60 - 37 * index)).await
}

/// Places 330 orders, and spreads their delivered events over the last hour.
async fn seed_orders(db: &Connection, relay: &OutboxRelay) -> Result<(), BoxError> {
    let last_sequence = max_sequence(db).await?;
    for order in 0..330 {
        place_order(db, order).await?;
    }
    relay.flush(10_000).await?;
    // Space the 660 events at 11 per minute. The sine term varies that rate, so that the
    // dashboard's throughput chart has peaks.
    backdate(db, last_sequence, |index| {
        let minutes = index as f64 / 11.0;
        TimeDelta::seconds((3600.0 - 60.0 * minutes - 110.0 * (minutes * TAU / 22.0).sin()) as i64)
    })
    .await
}

/// Enqueues Grace's receipts and three refunds, none of which can be delivered, and makes them 23
/// minutes old.
async fn seed_failures(db: &Connection, relay: &OutboxRelay) -> Result<(), BoxError> {
    let last_sequence = max_sequence(db).await?;
    for order in 331..334 {
        let payload = json!({"to": "grace@example.org", "order": order});
        let receipt = OutboxMessage::new("mail.receipt", &payload)?.ordering_key("grace");
        outbox::enqueue(db, receipt).await?;
    }
    for order in [17, 112, 208] {
        let refund = OutboxMessage::new("payment.refund", &json!({"order": order, "cents": 1200}))?;
        outbox::enqueue(db, refund).await?;
    }
    relay.flush(100).await?;
    backdate(db, last_sequence, |_| TimeDelta::minutes(23)).await
}

/// Pauses the warehouse topics, and enqueues three events that the pause blocks.
async fn seed_paused_topic(db: &Connection) -> Result<(), BoxError> {
    let admin = OutboxAdmin::new(db.clone()).operator("ada");
    admin
        .pause("warehouse.*")
        .reason("inventory count in progress")
        .await?;
    for product in 1..=3 {
        let order = OutboxMessage::new(
            "warehouse.reorder",
            &json!({"product": product, "pieces": 40}),
        )?;
        outbox::enqueue(db, order).await?;
    }
    Ok(())
}

/// Returns the highest sequence in the outbox, or 0 if it is empty.
async fn max_sequence(db: &Connection) -> Result<i64, BoxError> {
    let events = outbox::Entity::find().all(db).await?;
    Ok(events.iter().map(|event| event.sequence).max().unwrap_or(0))
}

/// Backdates the events whose sequence is greater than `after`.
///
/// `age_of` returns an event's age, given its index among those events. Each event is marked as
/// dispatched 40 ms after its creation, and as delivered then if it has been delivered.
async fn backdate(
    db: &Connection,
    after: i64,
    age_of: impl Fn(i64) -> TimeDelta,
) -> Result<(), BoxError> {
    let events = outbox::Entity::find()
        .filter(outbox::Column::Sequence.gt(after))
        .all(db)
        .await?;
    for (index, event) in (0..).zip(events) {
        let age = age_of(index);
        outbox::Entity::update_many()
            .col_expr(outbox::Column::CreatedAt, timestamp_ago(age))
            .col_expr(
                outbox::Column::PublishedAt,
                timestamp_ago(age - TimeDelta::milliseconds(40)),
            )
            .filter(outbox::Column::Sequence.eq(event.sequence))
            .exec(db)
            .await?;
    }
    db.execute_unprepared(
        "UPDATE hare_delivery AS d SET created_at = o.created_at, \
         published_at = CASE WHEN d.published_at IS NOT NULL THEN o.published_at END \
         FROM hare_outbox AS o WHERE o.sequence = d.sequence",
    )
    .await?;
    Ok(())
}

/// Returns the time `age` before now, in the outbox's timestamp format for SQLite.
fn timestamp_ago(age: TimeDelta) -> Expr {
    let time = Utc::now() - age;
    Expr::value(time.format("%Y-%m-%d %H:%M:%S%.6f+00:00").to_string())
}

/// Places an order every few seconds, until the future is dropped.
pub async fn place_orders(db: &Connection) -> Result<(), BoxError> {
    for order in 400.. {
        place_order(db, order).await?;
        tokio::time::sleep(Duration::from_secs(3 + order as u64 % 5)).await;
    }
    Ok(())
}
