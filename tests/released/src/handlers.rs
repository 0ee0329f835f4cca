//! The inbox of a `once` handler, causes, erased columns and schedule keys.

use std::time::Duration;

use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::{
    Cancellation, CustomEvent, EntityChange, OutboxMessage, OutboxRelay, ReceivedEvent,
    Subscription, Transaction, history, outbox,
};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DatabaseConnection, IntoActiveModel, Set};

use crate::Outcome;
use crate::tables::{REMINDER_DUE_AT, Reminder, billing_outbox, hold, holds_outbox, patron};

type Event = holds_outbox::Model;
type Relay = OutboxRelay<holds_outbox::Entity>;

#[derive(serde::Serialize, serde::Deserialize)]
struct Notice {
    hold: i32,
}

impl CustomEvent for Notice {
    const TOPIC: &'static str = "notice";
}

/// Leaves `holds_outbox` with the subscriptions `prepare`, `announce` and `mail`.
pub async fn fill(db: &DatabaseConnection) -> Outcome {
    let relay = relay(db);
    relay.register_subscriptions().await?;
    causes(db, &relay).await?;
    erased_column(db, &relay).await?;
    schedule_keys(db, &relay).await
}

fn relay(db: &DatabaseConnection) -> Relay {
    let prepare = Subscription::<Event>::once("prepare", db.clone(), prepare).on_insert();
    let announce = Subscription::<Event>::with_state("announce", db.clone(), announce);
    let mail = Subscription::<Event>::typed("mail", mail);
    OutboxRelay::with_subscriptions_for_outbox::<holds_outbox::Entity>(db.clone())
        .subscribe(prepare.inherit_headers(["user"]))
        .subscribe(announce.max_depth(5))
        .subscribe(mail.delivery_timeout(Duration::from_secs(10)))
}

async fn prepare(txn: &Transaction, change: EntityChange<hold::Entity>) -> Outcome {
    let id = change.try_row()?.id;
    let ready = hold::ActiveModel {
        id: Set(id),
        status: Set("ready".to_owned()),
    };
    ready.update(txn).await?;
    let notice = Notice { hold: id }.to_message_for::<holds_outbox::Entity>()?;
    outbox::enqueue(txn, notice).await?;
    Ok(())
}

async fn announce(db: DatabaseConnection, notice: ReceivedEvent<Notice, Event>) -> Outcome {
    let receipt = OutboxMessage::for_outbox::<holds_outbox::Entity>("receipt", &notice.hold)?;
    outbox::enqueue(&db, receipt).await?;
    Ok(())
}

async fn mail(_: ReceivedEvent<Reminder, Event>) -> Outcome {
    Ok(())
}

/// Inserts hold 1. `prepare` updates it and writes a `notice`, for which `announce` writes a
/// `receipt`.
async fn causes(db: &DatabaseConnection, relay: &Relay) -> Outcome {
    let new = hold::ActiveModel {
        id: Set(1),
        status: Set("placed".to_owned()),
    };
    let user = ContextHeaders::new().header("user", "ada")?;
    with_context(user, new.insert(db)).await?;
    relay.flush(100).await?;
    Ok(())
}

/// Patron 1 gets a new name, patron 2 gets a new email address, and patron 3 is deleted. The column
/// `email` is then erased from all six events.
async fn erased_column(db: &DatabaseConnection, relay: &Relay) -> Outcome {
    let new = |id| patron::ActiveModel {
        id: Set(id),
        name: Set("Max".to_owned()),
        email: Set(Some("max@example.com".to_owned())),
    };
    let mut first = new(1).insert(db).await?.into_active_model();
    first.name = Set("Maxine".to_owned());
    first.update(db).await?;
    let mut second = new(2).insert(db).await?.into_active_model();
    second.email = Set(Some("other@example.com".to_owned()));
    second.update(db).await?;
    let third = new(3).insert(db).await?.into_active_model();
    third.delete(db).await?;

    relay.flush(100).await?;
    let report = history::erase_column::<patron::Entity>("email", db).await?;
    assert!(report.is_complete());
    assert_eq!((report.outbox_events, report.history_events), (6, 6));
    Ok(())
}

/// Leaves these keys in `holds_outbox`. `billing_outbox` has its own key `pending`.
///
/// | Key | Text of its reminder | State |
/// |---|---|---|
/// | `sent` | `sent` | Delivered |
/// | `pending` | `pending` | Scheduled in `mail` |
/// | `cancelled` | `cancelled` | Cancelled after its dispatch |
/// | `replaced` | `replacement` | Scheduled in `mail`, in place of `original` |
/// | `undispatched` | `undispatched` | Scheduled, and not dispatched |
async fn schedule_keys(db: &DatabaseConnection, relay: &Relay) -> Outcome {
    let past: DateTimeUtc = "2020-01-01T00:00:00Z".parse()?;
    let later: DateTimeUtc = REMINDER_DUE_AT.parse()?;
    let reminder = |key: &str, text: &str, due_at: DateTimeUtc| {
        let text = text.to_owned();
        let message = Reminder { text }.to_message_for::<holds_outbox::Entity>();
        message.map(|message| message.not_before(due_at).schedule_key(key))
    };
    outbox::enqueue(db, reminder("sent", "sent", past)?).await?;
    outbox::enqueue(db, reminder("pending", "pending", later)?).await?;
    outbox::enqueue(db, reminder("cancelled", "cancelled", later)?).await?;
    outbox::enqueue(db, reminder("replaced", "original", later)?).await?;
    relay.flush(100).await?;

    let cancelled = outbox::cancel_for_outbox::<holds_outbox::Entity>(db, "cancelled").await?;
    assert_eq!(cancelled, Cancellation::Cancelled);
    let replacement = outbox::enqueue(db, reminder("replaced", "replacement", later)?).await?;
    assert_eq!(replacement.replaced, Cancellation::Cancelled);
    relay.flush(100).await?;
    outbox::enqueue(db, reminder("undispatched", "undispatched", later)?).await?;

    let overdue = OutboxMessage::for_outbox::<billing_outbox::Entity>("overdue", &1)?
        .set(billing_outbox::Column::Tenant, "acme");
    outbox::enqueue(db, overdue.not_before(later).schedule_key("pending")).await?;
    Ok(())
}
