//! Transaction ids and a debounced key.

use hare_seaorm::{OutboxMessage, outbox};
use sea_orm::{DatabaseConnection, Set};

use crate::Outcome;
use crate::tables::{DECADE, renewal, renewals_outbox};

pub async fn fill(db: &DatabaseConnection) -> Outcome {
    transaction_ids(db).await?;
    debounced_key(db).await
}

/// Writes the renewals 1 and 2 and a `receipt` in one transaction, and renewal 3 in another.
async fn transaction_ids(db: &DatabaseConnection) -> Outcome {
    hare_seaorm::enable_transaction_ids();
    let new = |id| renewal::ActiveModel {
        id: Set(id),
        days: Set(14),
    };
    let txn = hare_seaorm::begin(db).await?;
    new(1).insert(&txn).await?;
    new(2).insert(&txn).await?;
    let receipt = OutboxMessage::for_outbox::<renewals_outbox::Entity>("receipt", &2)?;
    outbox::enqueue(&txn, receipt).await?;
    txn.commit().await?;
    new(3).insert(db).await?;
    Ok(())
}

/// Leaves the key `reindex` in a burst of two messages. The second is due after five decades, and
/// the maximum wait ends after seven.
async fn debounced_key(db: &DatabaseConnection) -> Outcome {
    for number in 1..=2 {
        let message = OutboxMessage::for_outbox::<renewals_outbox::Entity>("reindex", &number)?;
        outbox::enqueue(db, message.debounce("reindex", 5 * DECADE, 7 * DECADE)).await?;
    }
    Ok(())
}
