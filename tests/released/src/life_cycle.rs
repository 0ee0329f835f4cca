//! Records of renamed and removed subscriptions, expired events and capture triggers.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::triggers;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, outbox};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DatabaseConnection};

use crate::Outcome;
use crate::tables::{REMINDER_DUE_AT, fines_outbox};

/// Leaves `fines_outbox` with the subscription `email`, which was called `mail`, and without `fax`,
/// which was removed. It has these events:
///
/// | Event | State |
/// |---|---|
/// | `notice 1` | Expired, and pending in `email`; the next event of its key is deleted |
/// | `receipt 3` | Retained, and matches no subscription |
/// | `reminder 4` | Scheduled in `email` |
/// | `library.fine.inserted` | Written by a trigger and not dispatched; only on PostgreSQL |
pub async fn fill(db: &DatabaseConnection) -> Outcome {
    let admin = OutboxAdmin::new(db.clone()).table("fines_outbox");
    let mail = admin.create_subscription("mail");
    mail.topics(["notice", "reminder"]).await?;
    // This relay dispatches the events of `mail` too, and leaves them pending.
    let fax = Subscription::new("fax", MemoryDelivery::<fines_outbox::Model>::default());
    let relay = OutboxRelay::with_subscriptions_for_outbox::<fines_outbox::Entity>(db.clone())
        .subscribe(fax);
    relay.register_subscriptions().await?;
    let message = |topic: &str, number: i32, key: &str| {
        OutboxMessage::for_outbox::<fines_outbox::Entity>(topic, &number)
            .map(|message| message.ordering_key(key))
    };

    outbox::enqueue(db, message("notice", 1, "a")?).await?;
    outbox::enqueue(db, message("receipt", 2, "a")?).await?;
    relay.flush(100).await?;
    assert_eq!(admin.cleanup_published(Duration::ZERO).await?, 1);

    let due_at: DateTimeUtc = REMINDER_DUE_AT.parse()?;
    outbox::enqueue(db, message("receipt", 3, "b")?).await?;
    outbox::enqueue(db, message("reminder", 4, "c")?.not_before(due_at)).await?;
    relay.flush(100).await?;
    admin.rename_subscription("mail", "email").await?;
    admin.remove_subscription("fax").await?;

    triggers::install().run(db).await?;
    db.execute_unprepared("INSERT INTO fine (id, cents) VALUES (1, 50)")
        .await?;
    Ok(())
}
