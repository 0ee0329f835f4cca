//! The examples of `docs/live-feed.md`.

use std::convert::Infallible;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures_util::{StreamExt, stream};
use hare_seaorm::feed::FeedItem;
use hare_seaorm::{LiveFeed, OutboxMessage, outbox};
use hare_seaorm_tests::within;
use sea_orm::DatabaseConnection;

use crate::database;

async fn write(db: &DatabaseConnection, body: &str) {
    let message = OutboxMessage::new("library.loan.due", &body).unwrap();
    outbox::enqueue(db, message).await.unwrap();
}

#[tokio::test]
async fn a_listener_receives_committed_events() -> Result<(), hare_seaorm::Error> {
    let db = database().await;
    let feed = LiveFeed::new(db.clone());
    let mut listener = feed.listen().topics(["library.*"]).start().await?;
    write(&db, "Ada").await;
    let item = within(listener.next()).await.unwrap();
    assert!(matches!(&item, FeedItem::Event(event) if event.event().topic == "library.loan.due"));

    let mut listener = stream::iter([item]);
    while let Some(item) = listener.next().await {
        match item {
            FeedItem::Event(event) => println!("{}", event.event().topic),
            FeedItem::Missed(reason) => println!("reload everything: {reason}"),
            _ => {}
        }
    }
    Ok(())
}

async fn live(
    State(feed): State<LiveFeed>,
    headers: HeaderMap,
) -> Result<impl IntoResponse, StatusCode> {
    let last_event_id = headers.get("last-event-id").and_then(|id| id.to_str().ok());
    let listener = feed
        .listen()
        .topics(["library.*"])
        .resume_after(last_event_id.unwrap_or_default())
        .start()
        .await
        .map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    let start = Event::default().id(listener.start_position());
    let events = listener.map(|item| match item {
        FeedItem::Event(event) => Event::default()
            .id(event.position())
            .data(event.event().payload.as_str()),
        _ => Event::default().event("reload").data("missed"),
    });
    let events = stream::iter([start]).chain(events).map(Ok::<_, Infallible>);
    Ok(Sse::new(events).keep_alive(KeepAlive::default()))
}

/// Connects to [`live`], and returns the first `count` messages.
async fn messages(feed: &LiveFeed, headers: HeaderMap, count: usize) -> Vec<String> {
    let response = live(State(feed.clone()), headers).await.into_response();
    let chunks = response.into_body().into_data_stream().take(count);
    let texts = chunks.map(|chunk| String::from_utf8(chunk.unwrap().to_vec()).unwrap());
    within(texts.collect::<Vec<_>>()).await
}

#[tokio::test]
async fn a_client_resumes_from_its_last_event_id() {
    let db = database().await;
    let feed = LiveFeed::new(db.clone());
    let first = messages(&feed, HeaderMap::new(), 1).await;
    let id = first[0].trim_start_matches("id:").trim();
    write(&db, "while disconnected").await;

    let mut headers = HeaderMap::new();
    headers.insert("last-event-id", id.parse().unwrap());
    let resumed = messages(&feed, headers, 2).await;
    assert!(resumed[1].contains("while disconnected"), "{resumed:?}");
}
