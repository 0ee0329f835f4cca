//! Signed webhooks, to a receiver on loopback that verifies each signature.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode};
use hare_seaorm::delivery::webhook::{PublicUrlPolicy, Target};
use hare_seaorm::inbox::WebhookVerifier;
use hare_seaorm::{OutboxMessage, OutboxRelay, WebhookDelivery, outbox};

use super::Result;
use super::bench::{Bench, Sample};
use super::custom_events::enqueue_new;
use super::data::{State, long_text};
use super::http::Server;
use super::relay::{Counter, PUBLISHED};
use super::table::Table;

/// The base64 of a text, which signs only the requests to the benchmark's own receiver.
const SECRET: &str = "whsec_YSBzZWNyZXQgZm9yIGEgYmVuY2htYXJrIG9ubHk=";

/// Builds a delivery for the receiver's URL.
type Build = fn(String) -> WebhookDelivery;

pub fn add(table: &mut Table) {
    let one_url: Build = |url| WebhookDelivery::new(target(&url));
    let per_tenant: Build = |url| {
        let find = move |event: outbox::Model| {
            let target = target(&format!("{url}{}", event.topic));
            async { Ok::<_, Infallible>(target) }
        };
        let policy = PublicUrlPolicy::new().except(|address| address.is_loopback());
        WebhookDelivery::with_target(find).url_policy(policy)
    };
    for (name, build) in [("one URL", one_url), ("an endpoint per tenant", per_tenant)] {
        table.per("event", name, async move |b| {
            b.seed("desk", b.rows() / 2, State::Pending).await?;
            deliver(b, build, b.rows() / 2).await
        });
    }
    table.per("kB", "large payloads", async move |b| {
        let kilobytes = b.rows_up_to(1_000);
        let message = || OutboxMessage::new("desk.case.exported", &long_text(kilobytes));
        enqueue_new(b, vec![message()?, message()?, message()?]).await?;
        Ok(deliver(b, one_url, 3).await?.per(kilobytes))
    });
}

fn target(url: &str) -> Target {
    Target::new(url).standard_secret(SECRET)
}

async fn deliver(b: &Bench, build: Build, events: usize) -> Result<Sample> {
    let counter = Counter::new();
    let (received, verifier) = (
        counter.clone(),
        Arc::new(WebhookVerifier::standard([SECRET])?),
    );
    let receive = move |headers: HeaderMap, body: Bytes| async move {
        if verifier.verify(&headers, &body).is_err() {
            return StatusCode::UNAUTHORIZED;
        }
        received.add_one();
        StatusCode::NO_CONTENT
    };
    let server = Server::start(Router::new().fallback(receive)).await?;
    let relay = OutboxRelay::new(&b.db, build(server.url.clone()));
    counter.drain(b, relay, events, PUBLISHED).await
}
