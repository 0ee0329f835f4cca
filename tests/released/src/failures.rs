//! A failure event, the earlier causes of a schedule key and a pending copy.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{
    CallableDelivery, DeliveryError, FailedEvent, OutboxMessage, OutboxRelay, Subscription, outbox,
};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend};

use crate::Outcome;
use crate::tables::{REMINDER_DUE_AT, recalls_outbox};

type Event = recalls_outbox::Model;
type Message = OutboxMessage<recalls_outbox::Entity>;

/// The retry delay. It outlasts `fill`.
const HOUR: Duration = Duration::from_secs(60 * 60);

/// Leaves `recalls_outbox` with the subscriptions `print`, `alert`, `chase` and `audit`.
pub async fn fill(db: &DatabaseConnection) -> Outcome {
    failure_event(db).await?;
    earlier_causes(db).await?;
    pending_copy(db).await
}

fn relay(
    db: &DatabaseConnection,
    subscription: Subscription<Event>,
) -> OutboxRelay<recalls_outbox::Entity> {
    OutboxRelay::with_subscriptions_for_outbox::<recalls_outbox::Entity>(db.clone())
        .subscribe(subscription)
        .retry_base(HOUR)
        .retry_max(HOUR)
}

/// Leaves `letter 1` as a dead letter of `print`. Its failure event is pending in `alert`.
async fn failure_event(db: &DatabaseConnection) -> Outcome {
    async fn alert(_: FailedEvent<Event>) -> Outcome {
        Ok(())
    }
    let alert = Subscription::<Event>::typed("alert", alert).failures_of(["print"]);
    relay(db, alert).register_subscriptions().await?;

    let refuse = |_: Event| async { Err::<(), _>(DeliveryError::failed("out of paper")) };
    let print = Subscription::new("print", CallableDelivery::new(refuse)).topics(["letter"]);
    let relay = relay(db, print);
    relay.register_subscriptions().await?;
    outbox::enqueue(
        db,
        OutboxMessage::for_outbox::<recalls_outbox::Entity>("letter", &1)?.max_attempts(1),
    )
    .await?;
    // The second flush dispatches the failure event, unless the first one has.
    relay.flush(100).await?;
    relay.flush(100).await?;
    Ok(())
}

/// Leaves the key `loan:1` in a chain of three reminders, each scheduled by the previous one's
/// handler in `chase`. Reminder 1 waits for its retry, 2 is delivered, and 3 is not due.
async fn earlier_causes(db: &DatabaseConnection) -> Outcome {
    fn reminder(number: i32, due_at: &str) -> Result<Message, hare_seaorm::Error> {
        let due_at: DateTimeUtc = due_at.parse().unwrap_or_default();
        let message = OutboxMessage::for_outbox::<recalls_outbox::Entity>("reminder", &number)?;
        Ok(message.not_before(due_at).schedule_key("loan:1"))
    }
    async fn chase(db: DatabaseConnection, event: Event) -> Outcome {
        if event.payload.as_str() == "1" {
            outbox::enqueue(&db, reminder(2, PAST)?).await?;
            return Err("the mailbox is full".into());
        }
        outbox::enqueue(&db, reminder(3, REMINDER_DUE_AT)?).await?;
        Ok(())
    }
    const PAST: &str = "2020-01-01T00:00:00Z";

    let chase = Subscription::<Event>::with_state("chase", db.clone(), chase);
    let relay = relay(db, chase.topics(["reminder"]));
    relay.register_subscriptions().await?;
    outbox::enqueue(db, reminder(1, PAST)?).await?;
    for _ in 1..=3 {
        relay.flush(100).await?;
    }
    Ok(())
}

/// Creates the subscription `audit`, and interrupts it before it has received reminder 3.
async fn pending_copy(db: &DatabaseConnection) -> Outcome {
    let (block, unblock) = match db.get_database_backend() {
        DbBackend::Postgres => (
            "ALTER TABLE hare_delivery ADD CONSTRAINT no_copy CHECK (false) NOT VALID",
            "ALTER TABLE hare_delivery DROP CONSTRAINT no_copy",
        ),
        DbBackend::MySql => (
            "CREATE TRIGGER no_copy BEFORE INSERT ON hare_delivery FOR EACH ROW \
             SIGNAL SQLSTATE '45000'",
            "DROP TRIGGER no_copy",
        ),
        _ => (
            "CREATE TRIGGER no_copy BEFORE INSERT ON hare_delivery \
             BEGIN SELECT RAISE(ABORT, 'no copy'); END",
            "DROP TRIGGER no_copy",
        ),
    };
    db.execute_unprepared(block).await?;
    let admin = OutboxAdmin::new(db.clone()).table("recalls_outbox");
    let created = admin
        .create_subscription("audit")
        .topics(["reminder"])
        .await;
    assert!(created.is_err());
    db.execute_unprepared(unblock).await?;
    Ok(())
}
