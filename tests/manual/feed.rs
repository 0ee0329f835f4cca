//! The examples of the live feed in `docs/reference/consumers.md`.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use axum::response::sse::Event;
use futures_util::{StreamExt, stream};
use hare_seaorm::feed::{FeedItem, SseAction};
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
            FeedItem::Stale => println!("bypass the cache"),
            FeedItem::Current => println!("use the cache again"),
            _ => {}
        }
    }
    Ok(())
}

async fn live(State(feed): State<LiveFeed>, headers: HeaderMap) -> Response {
    feed.listen()
        .topics(["library.*"])
        .sse(&headers, std::future::pending(), |event| async move {
            SseAction::Send(Event::default().data(event.event().payload.as_str()))
        })
        .await
}

/// Connects to [`live`], and returns the first message that contains `text`.
async fn message_with(feed: &LiveFeed, headers: HeaderMap, text: &str) -> String {
    let response = live(State(feed.clone()), headers).await;
    let chunks = response.into_body().into_data_stream();
    let mut messages = chunks
        .map(|chunk| String::from_utf8(chunk.unwrap().to_vec()).unwrap())
        .filter(|message| std::future::ready(message.contains(text)));
    within(messages.next()).await.unwrap()
}

#[tokio::test]
async fn a_client_resumes_from_its_last_event_id() {
    let db = database().await;
    let feed = LiveFeed::new(db.clone());
    let first = message_with(&feed, HeaderMap::new(), "position").await;
    let id = first.lines().find_map(|line| line.strip_prefix("id: "));
    write(&db, "while disconnected").await;

    let mut headers = HeaderMap::new();
    headers.insert("last-event-id", id.unwrap().parse().unwrap());
    message_with(&feed, headers, "while disconnected").await;
}
