//! The live page, and the server-sent events that update it.

use std::convert::Infallible;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse};
use axum::routing::get;
use futures_util::future::{BoxFuture, Shared};
use futures_util::{StreamExt, stream};
use hare_seaorm::LiveFeed;
use hare_seaorm::feed::FeedItem;

use crate::ticket;

/// Completes when the server starts to shut down.
type Shutdown = Shared<BoxFuture<'static, ()>>;

pub fn routes(feed: LiveFeed, shutdown: Shutdown) -> Router {
    Router::new()
        .route("/", get(|| async { Html(include_str!("live.html")) }))
        .route("/events", get(events))
        .with_state((feed, shutdown))
}

/// Streams the changes of tickets. A browser that reconnects first gets those that it has missed.
async fn events(
    State((feed, shutdown)): State<(LiveFeed, Shutdown)>,
    headers: HeaderMap,
) -> Result<impl IntoResponse, StatusCode> {
    let last_event_id = headers.get("last-event-id").and_then(|id| id.to_str().ok());
    let listener = feed
        .listen()
        .entity::<ticket::Entity>()
        .resume_after(last_event_id.unwrap_or_default())
        .start()
        .await
        .map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    let start = Event::default()
        .id(listener.start_position())
        .retry(Duration::from_secs(1));
    let changes = listener.map(|item| match item {
        FeedItem::Event(event) => Event::default()
            .id(event.position())
            .data(event.event().payload.as_str()),
        _ => Event::default().event("reload").data("missed"),
    });
    // A graceful shutdown waits for every response, and a listener never ends by itself.
    let events = stream::iter([start]).chain(changes).take_until(shutdown);
    Ok(Sse::new(events.map(Ok::<_, Infallible>)).keep_alive(KeepAlive::default()))
}
