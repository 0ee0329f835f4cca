//! A resend, changes to subscriptions that no relay has seen, and a failure event with a custom
//! column.

use hare_seaorm::admin::{OutboxAdmin, Resend};
use hare_seaorm::{
    CallableDelivery, DeliveryError, MemoryDelivery, OutboxMessage, OutboxRelay, Subscription,
    outbox,
};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DatabaseConnection, TransactionTrait};

use crate::Outcome;
use crate::tables::{REMINDER_DUE_AT, invoices_outbox};

type Event = invoices_outbox::Model;
type Message = OutboxMessage<invoices_outbox::Entity>;

/// Leaves `invoices_outbox` with these subscriptions:
///
/// | Name | State |
/// |---|---|
/// | `ledger` | Has received `paid 1` and `paid 2`, and `paid 1` is queued again |
/// | `archive` | Has received both, and has gained the topic `due` in the last transaction |
/// | `card` | Has the dead letter `charge 4` |
/// | `unpaid` | Has the failure event of `charge 4` pending |
/// | `partner` | Was created after the last relay had stopped |
/// | `customer` | Was created in the last transaction |
/// | `former` | Was removed in the last transaction, with two events pending |
///
/// `due 3` is scheduled and dispatched. The last transaction also wrote `paid 5`.
pub async fn fill(db: &DatabaseConnection) -> Outcome {
    let admin = OutboxAdmin::new(db.clone())
        .table("invoices_outbox")
        .operator("ada");
    for (name, topic) in [("former", "paid"), ("unpaid", "hare.failed.card")] {
        admin.create_subscription(name).topics([topic]).await?;
    }
    let relay = relay(db);
    relay.register_subscriptions().await?;

    let due_at: DateTimeUtc = REMINDER_DUE_AT.parse()?;
    let first = outbox::enqueue(db, message("paid", 1)?).await?.event;
    outbox::enqueue(db, message("paid", 2)?).await?;
    outbox::enqueue(db, message("due", 3)?.not_before(due_at)).await?;
    outbox::enqueue(db, message("charge", 4)?.max_attempts(1)).await?;
    // The second flush dispatches the failure event, unless the first one has.
    relay.flush(100).await?;
    relay.flush(100).await?;

    let ledger = admin.subscription("ledger").await?;
    assert_eq!(ledger.resend(first.id).await?, Resend::QueuedOutOfOrder);
    let topics = ["paid", "due"];
    admin.create_subscription("partner").topics(topics).await?;

    let txn = db.begin().await?;
    let changes = admin.in_transaction(&txn);
    changes
        .create_subscription("customer")
        .topics(topics)
        .await?;
    changes.set_subscription_topics("archive", topics).await?;
    assert!(changes.remove_subscription("former").await?);
    outbox::enqueue(&txn, message("paid", 5)?).await?;
    Ok(txn.commit().await?)
}

/// Returns a message whose ordering key is its topic.
fn message(topic: &str, number: i32) -> Result<Message, hare_seaorm::Error> {
    let message = OutboxMessage::for_outbox::<invoices_outbox::Entity>(topic, &number)?;
    Ok(message
        .ordering_key(topic)
        .set(invoices_outbox::Column::Tenant, "acme"))
}

fn relay(db: &DatabaseConnection) -> OutboxRelay<invoices_outbox::Entity> {
    let accept = MemoryDelivery::<Event>::default;
    let refuse = |_: Event| async { Err::<(), _>(DeliveryError::failed("declined")) };
    OutboxRelay::with_subscriptions_for_outbox::<invoices_outbox::Entity>(db.clone())
        .subscribe(Subscription::new("ledger", accept()).topics(["paid"]))
        .subscribe(Subscription::new("archive", accept()).topics(["paid"]))
        .subscribe(Subscription::new("card", CallableDelivery::new(refuse)).topics(["charge"]))
}
