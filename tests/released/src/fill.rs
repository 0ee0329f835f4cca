//! Uses the library to leave an event in each state.

use std::time::Duration;

use hare_seaorm::inbox::{Inbox, Processed};
use hare_seaorm::{CallableDelivery, DeadLetterPolicy, OutboxMessage, OutboxRelay, outbox};
use sea_orm::prelude::{DateTimeUtc, Expr};
use sea_orm::{
    ColumnTrait, DatabaseConnection, DbErr, EntityTrait, ExprTrait, IntoActiveModel,
    PaginatorTrait, QueryFilter, QueryOrder, Set,
};
use serde_json::json;
use tokio::sync::mpsc;

use crate::Outcome;
use crate::tables::{billing_outbox, loan};

/// The retry delay. It outlasts `parked`, and has passed by the time a test reads the dump.
const MINUTE: Duration = Duration::from_secs(60);

/// A relay parks blocked events only if there are many of them.
const MANY: i32 = 300;

pub async fn fill(db: &DatabaseConnection) -> Outcome {
    delivered(db).await?;
    failed(db).await?;
    parked(db).await?;
    billing(db).await?;
    received(db).await?;
    pending(db).await?;
    crate::operations::fill(db).await?;
    crate::subscriptions::fill(db).await?;
    crate::life_cycle::fill(db).await?;
    crate::handlers::fill(db).await?;
    crate::transactions::fill(db).await?;
    crate::failures::fill(db).await?;
    crate::resends::fill(db).await?;
    crate::tenants::fill(db).await?;
    leased(db).await
}

fn message(topic: &str, number: i32) -> Result<OutboxMessage, hare_seaorm::Error> {
    OutboxMessage::new(
        topic,
        &json!({"number": number, "text": "Zoë's \"tea\" \\ 茶"}),
    )
}

pub fn succeeding(db: &DatabaseConnection) -> OutboxRelay {
    let nothing = |_: outbox::Model| async { Ok::<_, std::io::Error>(()) };
    OutboxRelay::new(db.clone(), CallableDelivery::new(nothing))
}

fn failing(db: &DatabaseConnection) -> OutboxRelay {
    let refuse = |_: outbox::Model| async {
        Err::<(), _>(std::io::Error::other("the receiver's answer: 422"))
    };
    OutboxRelay::new(db.clone(), CallableDelivery::new(refuse))
        .retry_base(MINUTE)
        .retry_max(MINUTE)
        .retry_jitter(0.0)
        .dead_letter_policy("skipped", DeadLetterPolicy::Skip)
}

async fn delivered(db: &DatabaseConnection) -> Outcome {
    let new = loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    let mut loan = new.insert(db).await?.into_active_model();
    outbox::enqueue(db, message("paid", 1)?.idempotency_key("invoice:1")).await?;
    succeeding(db).flush(100).await?;
    loan.status = Set("returned".to_owned());
    loan.update(db).await?;
    Ok(())
}

/// Leaves a dead letter that blocks its key, one that does not, and an event that waits for its
/// second attempt.
async fn failed(db: &DatabaseConnection) -> Outcome {
    for number in 1..=2 {
        let last = i32::try_from(number)?;
        outbox::enqueue(
            db,
            message("blocking", last)?
                .ordering_key("blocking")
                .max_attempts(1),
        )
        .await?;
        outbox::enqueue(
            db,
            message("skipped", last)?
                .ordering_key("skipped")
                .max_attempts(number),
        )
        .await?;
        outbox::enqueue(db, message("retried", last)?.ordering_key("retried")).await?;
    }
    failing(db)
        .topics(["blocking", "skipped", "retried"])
        .flush(3)
        .await?;
    Ok(())
}

async fn parked(db: &DatabaseConnection) -> Outcome {
    let messages = (3..MANY).map(|number| Ok(message("retried", number)?.ordering_key("retried")));
    outbox::enqueue_many(
        db,
        messages.collect::<Result<Vec<_>, hare_seaorm::Error>>()?,
    )
    .await?;
    let parked = || {
        let never: DateTimeUtc = "9000-01-01T00:00:00Z".parse().unwrap_or_default();
        outbox::Entity::find().filter(outbox::Column::NextAttemptAt.gt(never))
    };
    while parked().count(db).await? == 0 {
        failing(db).topics(["retried"]).flush(1).await?;
    }
    // A few parked events are enough for the dump.
    let some = parked()
        .order_by_asc(outbox::Column::Sequence)
        .one(db)
        .await?
        .map(|event| event.sequence)
        .unwrap_or_default();
    outbox::Entity::delete_many()
        .filter(outbox::Column::Topic.eq("retried"))
        .filter(Expr::col(outbox::Column::Sequence).gt(some + 2))
        .exec(db)
        .await?;
    Ok(())
}

async fn billing(db: &DatabaseConnection) -> Outcome {
    let message = |number: i32, tenant: &str| {
        let message =
            OutboxMessage::for_outbox::<billing_outbox::Entity>("invoice", &json!(number))?;
        Ok::<_, hare_seaorm::Error>(
            message
                .ordering_key(tenant)
                .idempotency_key(number.to_string())
                .set(billing_outbox::Column::Tenant, tenant),
        )
    };
    outbox::enqueue(db, message(1, "acme")?).await?;
    outbox::enqueue(
        db,
        message(1, "Acme")?.set(billing_outbox::Column::Answer, "yes"),
    )
    .await?;
    let nothing = |_: billing_outbox::Model| async { Ok::<_, std::io::Error>(()) };
    let relay = OutboxRelay::for_outbox::<billing_outbox::Entity>(
        db.clone(),
        CallableDelivery::new(nothing),
    );
    relay.flush(1).await?;
    outbox::enqueue(db, message(2, "acme")?).await?;
    Ok(())
}

async fn received(db: &DatabaseConnection) -> Outcome {
    for consumer in ["billing", "mail"] {
        let processed = Inbox::new(consumer)
            .process_once(db, "0190163d-8694-739b-aea5-966c26f8ad91", async |_| {
                Ok::<_, DbErr>(())
            })
            .await?;
        assert_eq!(processed, Processed::Now(()));
    }
    Ok(())
}

async fn pending(db: &DatabaseConnection) -> Outcome {
    let later: DateTimeUtc = "2200-01-01T00:00:00Z".parse()?;
    outbox::enqueue(db, message("later", 1)?.not_before(later)).await?;
    outbox::enqueue(
        db,
        message("paid", 2)?
            .idempotency_key("invoice:2")
            .header("tenant", "acme")?,
    )
    .await?;
    Ok(())
}

/// Exits while a relay holds the lease of an event.
async fn leased(db: &DatabaseConnection) -> Outcome {
    outbox::enqueue(db, message("leased", 1)?.ordering_key("leased")).await?;
    let (begun, mut has_begun) = mpsc::channel(1);
    let hang = move |_: outbox::Model| {
        let begun = begun.clone();
        async move {
            let _ = begun.send(()).await;
            std::future::pending::<Result<(), std::io::Error>>().await
        }
    };
    let relay = OutboxRelay::new(db.clone(), CallableDelivery::new(hang)).topics(["leased"]);
    let relay = relay.name("released").start().await?;
    has_begun.recv().await;
    drop(relay);
    std::process::exit(0);
}
