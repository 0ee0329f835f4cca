//! The partner's webhook endpoint, which would be another company's server.

use std::io;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use serde::Deserialize;
use tokio::net::TcpListener;

use crate::console;

/// Starts the endpoint on a free loopback port, and returns its URL. It is down for `outage` from
/// its first request.
pub async fn start(outage: Duration) -> io::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let app = Router::new().route("/", post(receive)).with_state(outage);
    tokio::spawn(async move {
        if let Err(error) = axum::serve(listener, app).await {
            tracing::error!(%error, "the partner's endpoint failed");
        }
    });
    Ok(url)
}

#[derive(Deserialize)]
struct Change {
    pk: i32,
    operation: String,
}

async fn receive(
    State(outage): State<Duration>,
    headers: HeaderMap,
    Json(change): Json<Change>,
) -> Response {
    static DOWN_SINCE: OnceLock<Instant> = OnceLock::new();
    let down_since = DOWN_SINCE.get_or_init(|| {
        console::print(format!("partner: down for {outage:?}"));
        Instant::now()
    });
    if let Some(remaining) = outage.checked_sub(down_since.elapsed()) {
        let retry_after = [(header::RETRY_AFTER, (remaining.as_secs() + 1).to_string())];
        return (StatusCode::SERVICE_UNAVAILABLE, retry_after).into_response();
    }
    let Change { pk, operation } = change;
    let with = if headers.contains_key("user") {
        "with"
    } else {
        "without"
    };
    console::print(format!(
        "partner: ticket {pk} {operation} received {with} the user header"
    ));
    StatusCode::NO_CONTENT.into_response()
}
