//! Subscriptions with their queues, rate limits and horizons.
//!
//! An outbox has either subscriptions or plain relays, so these use an outbox of their own.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{CallableDelivery, OutboxMessage, OutboxRelay, Start, Subscription, outbox};
use sea_orm::{DatabaseConnection, IntoActiveModel, Set};

use crate::Outcome;
use crate::tables::{SMS_PERIOD, parcel, shipping_outbox};

/// Leaves `shipping_outbox` with these subscriptions:
///
/// | Name | State |
/// |---|---|
/// | `tracking` | Has received everything, and is paused for `label` |
/// | `courier` | Has a dead letter, an event behind it, and an event that waits for a retry |
/// | `sms` | Has spent its only token, and has one event left |
/// | `archive` | Was created at run time, and has not started |
///
/// A cleanup has deleted the insert of parcel 1, and the last event is not dispatched yet.
pub async fn fill(db: &DatabaseConnection) -> Outcome {
    let admin = OutboxAdmin::new(db.clone())
        .table("shipping_outbox")
        .operator("ada");
    let relay = relay(db);
    relay.register_subscriptions().await?;

    let new = parcel::ActiveModel {
        id: Set(1),
        status: Set("packed".to_owned()),
    };
    let mut parcel = new.insert(db).await?.into_active_model();
    relay.flush(100).await?;
    assert_eq!(admin.cleanup_published(Duration::ZERO).await?, 1);
    parcel.status = Set("sent".to_owned());
    parcel.update(db).await?;

    outbox::enqueue(db, message("label", 1, "a")?.max_attempts(1)).await?;
    outbox::enqueue(db, message("label", 2, "a")?).await?;
    outbox::enqueue(db, message("label", 3, "b")?).await?;
    outbox::enqueue(db, message("sms", 1, "c")?).await?;
    outbox::enqueue(db, message("sms", 2, "c")?).await?;
    relay.flush(100).await?;

    let tracking = admin.subscription("tracking").await?;
    tracking.pause("label").reason("moving").await?;
    let archive = admin.create_subscription("archive").topics(["sms"]);
    archive.start_at(Start::Retained).await?;
    outbox::enqueue(db, message("label", 4, "d")?).await?;
    Ok(())
}

fn message(
    topic: &str,
    number: i32,
    key: &str,
) -> Result<OutboxMessage<shipping_outbox::Entity>, hare_seaorm::Error> {
    Ok(OutboxMessage::for_outbox(topic, &number)?.ordering_key(key))
}

fn relay(db: &DatabaseConnection) -> OutboxRelay<shipping_outbox::Entity> {
    let accept =
        || CallableDelivery::new(|_: shipping_outbox::Model| async { Ok::<_, std::io::Error>(()) });
    let refuse = CallableDelivery::new(|_: shipping_outbox::Model| async {
        Err::<(), _>(std::io::Error::other("no such address"))
    });
    let minute = Duration::from_secs(60);
    let courier = Subscription::new("courier", refuse).topics(["label"]);
    let sms = Subscription::new("sms", accept()).topics(["sms"]);
    OutboxRelay::with_subscriptions_for_outbox::<shipping_outbox::Entity>(db.clone())
        .subscribe(Subscription::new("tracking", accept()).topics(["library.parcel.*", "label"]))
        .subscribe(courier.retry_base(minute).retry_max(minute))
        .subscribe(sms.rate_limit(1, SMS_PERIOD))
}
