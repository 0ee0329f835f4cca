//! The event handler that all transports share.

use hare_seaorm::inbox::ReceivedChange;
use hare_seaorm::{Subscription, Transaction};
use sea_orm::DatabaseConnection;
use serde::Deserialize;

use crate::BoxError;

/// The columns of a loan that this consumer uses.
#[derive(Deserialize)]
struct Loan {
    status: String,
}

/// Returns the subscription to the received loans. It also records the dead letters of invalid
/// messages, because they are not changes.
pub fn subscription(db: &DatabaseConnection) -> Subscription {
    Subscription::once("reminders", db.clone(), remind)
        .topics(["received.library.loan.*", "received.invalid"])
}

async fn remind(_txn: &Transaction, change: ReceivedChange<Loan>) -> Result<(), BoxError> {
    // Write your changes on `_txn`. They commit once per event.
    let status = change.row().map_or("unknown", |loan| loan.status.as_str());
    println!("loan {} is {status}", change.pk::<i32>()?);
    Ok(())
}
