//! A listener as a response with [server-sent events].
//!
//! Every message has an id and data, because Firefox ignores the id of a message without data.
//! Tested in `tests/it/feed/sse.rs` and `tests/it/feed/browser.rs`.
//!
//! [server-sent events]: https://html.spec.whatwg.org/multipage/server-sent-events.html

use std::time::Duration;

use axum::http::{HeaderMap, StatusCode};
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt;
use futures_util::stream::{self, Stream, StreamExt};
use tokio::time::{Instant, sleep_until};

use super::item::{FeedEvent, FeedItem};
use super::listener::Listener;
use super::live_feed::ListenerBuilder;
use super::position::Position;
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::{OutboxEntity, OutboxEvent};

/// How long a browser waits before it reconnects.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// How often the position is sent. This also keeps proxies from closing an idle connection.
const POSITION_INTERVAL: Duration = Duration::from_secs(15);

/// The first interval is shorter, so that short connections advance the position too.
const FIRST_POSITION_INTERVAL: Duration = Duration::from_secs(1);

/// An id that is not a position, so that resuming from it causes a notice.
const NO_POSITION: &str = "none";

/// What [`ListenerBuilder::sse`] does with an event.
#[non_exhaustive]
pub enum SseAction {
    /// Sends this message, with the event's position as its id.
    ///
    /// Do not set an id yourself. The message needs data, or browsers ignore it.
    Send(Event),
    /// Sends nothing, for example because the user may not see the event.
    Skip,
    /// Ends the response before this event, for example because the user's session has expired.
    ///
    /// The browser reconnects and resumes before this event, unless your handler rejects it.
    End,
}

/// Omits the message, to keep payloads out of logs.
impl std::fmt::Debug for SseAction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Send(_) => "Send(..)",
            Self::Skip => "Skip",
            Self::End => "End",
        })
    }
}

impl<E: OutboxEntity> ListenerBuilder<E> {
    /// Starts the listener, and returns a response that streams its events to an `EventSource`.
    /// Requires the `axum` feature.
    ///
    /// The listener resumes from the `Last-Event-ID` in the request's `headers`, which overrides
    /// [`resume_after`](Self::resume_after). `map` authorises each event and builds its message.
    /// The response ends when `until` completes, which a graceful shutdown needs.
    ///
    /// The stream has these message types of its own:
    ///
    /// - `position` updates the browser's position. It is the first message, and repeats every
    ///   15 s. Load the page's data when the first one arrives.
    /// - `reload` is a [notice](FeedItem::Missed). Load the data again.
    /// - `stale` and `current` report that the feed [cannot read](FeedItem::Stale), and that it has
    ///   caught up. A stream that resumes also sends `current` after the missed events.
    ///
    /// Over HTTP/1.1, a browser opens at most six connections to a server, so six tabs with a
    /// stream each block all other requests. Use HTTP/2, or share one stream in a `SharedWorker`.
    /// The response has `X-Accel-Buffering: no`, so that nginx forwards each message at once.
    ///
    /// If the listener cannot start, the error is logged as `hare.feed_sse_failed`. The status is
    /// 500 for an [`Error::Config`]. Otherwise it is 200 and the response ends at once, so that the
    /// browser retries after a second. Any other status would [close the `EventSource`][spec]
    /// permanently.
    ///
    /// ```
    /// use axum::extract::State;
    /// use axum::http::HeaderMap;
    /// use axum::response::{Response, sse::Event};
    /// use hare_seaorm::feed::{LiveFeed, SseAction};
    ///
    /// async fn live(State(feed): State<LiveFeed>, headers: HeaderMap) -> Response {
    ///     feed.listen()
    ///         .topics(["library.*"])
    ///         .sse(&headers, std::future::pending(), |event| async move {
    ///             SseAction::Send(Event::default().data(event.event().payload.as_str()))
    ///         })
    ///         .await
    /// }
    /// ```
    ///
    /// # Panics
    ///
    /// The response's body panics if `map` returns a message that already has an id.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// [spec]: https://html.spec.whatwg.org/multipage/server-sent-events.html
    #[doc(alias = "EventSource", alias = "server-sent events")]
    pub async fn sse<F>(
        mut self,
        headers: &HeaderMap,
        until: impl Future<Output = ()> + Send + 'static,
        map: impl FnMut(FeedEvent<E::Model>) -> F + Send + 'static,
    ) -> Response
    where
        F: Future<Output = SseAction> + Send + 'static,
    {
        if let Some(id) = headers.get("last-event-id").filter(|id| !id.is_empty()) {
            self = self.resume_after(id.to_str().unwrap_or(NO_POSITION));
        }
        // The previous stream may have ended while it was stale.
        self.was_stale = !self.last_event_id.is_empty();
        let requested = Position::parse(&self.last_event_id);
        match self.start().boxed().await {
            Ok(listener) => respond(
                &listener.position(),
                messages(listener, map).take_until(until),
            ),
            Err(error) => {
                tracing::warn!(
                    name: "hare.feed_sse_failed",
                    outbox = E::default().table_name(),
                    error = %Chain(&error),
                    "failed to start a stream of server-sent events"
                );
                if matches!(error, Error::Config(_)) {
                    return StatusCode::INTERNAL_SERVER_ERROR.into_response();
                }
                // A new page loads its data now, so it must reload once a listener has started.
                let position = requested.map(|position| position.to_string());
                let position = position.as_deref().unwrap_or(NO_POSITION);
                respond(
                    position,
                    stream::iter([state_message("stale").id(position)]),
                )
            }
        }
    }
}

fn respond(position: &str, messages: impl Stream<Item = Event> + Send + 'static) -> Response {
    let first = position_message(position).retry(RECONNECT_DELAY);
    let messages = stream::iter([first]).chain(messages);
    // By default, nginx holds a response until a buffer is full:
    // https://nginx.org/en/docs/http/ngx_http_proxy_module.html#proxy_buffering
    let headers = [("x-accel-buffering", "no")];
    (headers, Sse::new(messages.map(Ok::<_, !>))).into_response()
}

fn position_message(position: &str) -> Event {
    Event::default()
        .event("position")
        .data(position)
        .id(position)
}

fn state_message(state: &str) -> Event {
    Event::default().event(state).data(state)
}

fn messages<M: OutboxEvent, F: Future<Output = SseAction>>(
    listener: Listener<M>,
    map: impl FnMut(FeedEvent<M>) -> F,
) -> impl Stream<Item = Event> {
    let state = (listener, map, Instant::now() + FIRST_POSITION_INTERVAL);
    stream::unfold(state, |(mut listener, mut map, mut due_at)| async move {
        let message = loop {
            let item = tokio::select! {
                () = sleep_until(due_at) => {
                    due_at = Instant::now() + POSITION_INTERVAL;
                    break position_message(&listener.position());
                }
                item = listener.next() => item?,
            };
            let message = match item {
                FeedItem::Event(event) => match map(event).await {
                    SseAction::Send(message) => message,
                    SseAction::Skip => continue,
                    SseAction::End => return None,
                },
                FeedItem::Missed(reason) => {
                    Event::default().event("reload").data(reason.to_string())
                }
                FeedItem::Stale => state_message("stale"),
                FeedItem::Current => state_message("current"),
            };
            break message.id(listener.position());
        };
        Some((message, (listener, map, due_at)))
    })
}
