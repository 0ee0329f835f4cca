//! The subscriptions and their simulated receivers. The mail server rejects Grace's address, the
//! bank is unavailable, and all other events are accepted.

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::{CallableDelivery, Connection, OutboxRelay, Subscription, outbox};

pub fn relay(db: &Connection) -> OutboxRelay {
    let subscription = |name: &str, topic: &str| {
        Subscription::new(name, CallableDelivery::new(receive)).topics([topic])
    };
    OutboxRelay::with_subscriptions(db.clone())
        .subscribe(subscription("bank", "payment.*"))
        .subscribe(subscription("mail", "mail.*"))
        .subscribe(subscription("search", "shop.*"))
        .subscribe(subscription("warehouse", "warehouse.*"))
}

async fn receive(event: outbox::Model) -> Result<(), DeliveryError> {
    let payload = event.payload.as_str();
    match event.topic.as_str() {
        "mail.receipt" if payload.contains("grace@") => {
            let smtp_reply = "550 no such mailbox: grace@example.org";
            Err(DeliveryError::failed(smtp_reply).permanent())
        }
        "payment.refund" => Err(DeliveryError::unavailable(
            "the bank returned 503: refunds are closed for maintenance",
        )),
        _ => Ok(()),
    }
}
