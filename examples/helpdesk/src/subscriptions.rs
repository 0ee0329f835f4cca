//! The three consumers of ticket changes. A failure of one neither delays nor repeats the others.

use std::time::Duration;

use hare_seaorm::{
    Connection, EntityChange, Error, OutboxRelay, RelayHandle, Start, Subscription, WebhookDelivery,
};
use serde_json::Value;

use crate::{console, search, ticket};

/// Stores the subscriptions in the database, and starts the relay that serves them.
pub async fn start(db: &Connection, partner_url: String) -> Result<RelayHandle, Error> {
    let search = Subscription::with_state("search", db.clone(), search::update)
        .start_at(Start::Backfill)
        .retry_base(Duration::from_millis(200));

    let mail = Subscription::typed("mail", send_mail)
        .rate_limit(5, Duration::from_secs(1))
        .burst(1);

    // The allow-list keeps the header `user` from the partner.
    let partner = Subscription::new("partner", WebhookDelivery::new(partner_url))
        .topics(["desk.ticket.*"])
        .forward_headers(["traceparent"]);

    let relay = OutboxRelay::with_subscriptions(db.clone())
        .subscribe(search)
        .subscribe(mail)
        .subscribe(partner);
    relay.start().await
}

/// Prints a mail instead of sending it.
async fn send_mail(change: EntityChange<ticket::Entity>) -> serde_json::Result<()> {
    let headers: Value = change.event().headers.parse()?;
    let user = headers["user"].as_str().unwrap_or("unknown");
    let operation = change.operation.past_tense();
    console::print(format!(
        "mail: ticket {} {operation} by {user}",
        change.key()
    ));
    Ok(())
}
