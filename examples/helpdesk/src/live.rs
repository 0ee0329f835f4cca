//! The live page, and the server-sent events that update it.

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::sse::Event;
use axum::response::{Html, Response};
use axum::routing::get;
use futures_util::future::{BoxFuture, Shared};
use hare_seaorm::LiveFeed;
use hare_seaorm::feed::SseAction;

use crate::ticket;

/// Completes when the server starts to shut down.
type Shutdown = Shared<BoxFuture<'static, ()>>;

pub fn routes(feed: LiveFeed, shutdown: Shutdown) -> Router {
    let javascript = [(header::CONTENT_TYPE, "text/javascript")];
    let css = [(header::CONTENT_TYPE, "text/css")];
    Router::new()
        .route("/", get(|| async { Html(include_str!("live.html")) }))
        .route("/style.css", get((css, include_str!("style.css"))))
        .route("/stream.js", get((javascript, include_str!("stream.js"))))
        .route("/events", get(events))
        .with_state((feed, shutdown))
}

/// Streams the changes of tickets. A browser that reconnects first gets those that it has missed.
async fn events(
    State((feed, shutdown)): State<(LiveFeed, Shutdown)>,
    headers: HeaderMap,
) -> Response {
    // A graceful shutdown waits for every response, and a listener never ends by itself.
    feed.listen()
        .entity::<ticket::Entity>()
        .sse(&headers, shutdown, |event| async move {
            SseAction::Send(Event::default().data(event.event().payload.as_str()))
        })
        .await
}
