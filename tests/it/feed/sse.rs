//! The messages of `ListenerBuilder::sse`.

use std::collections::HashMap;
use std::future::{pending, ready};
use std::time::Duration;

use axum::body::BodyDataStream;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::sse::Event;
use futures_util::StreamExt;
use hare_seaorm::LiveFeed;
use hare_seaorm::feed::{FeedEvent, SseAction};
use hare_seaorm_tests::bench::write;
use hare_seaorm_tests::{TestDb, on_backends, within};

use super::{expect, polling, resume};

/// The fields of a message, by name.
type Message = HashMap<String, String>;

struct Client(BodyDataStream);

impl Client {
    async fn connect(feed: &LiveFeed, last_event_id: &str) -> Self {
        let mut headers = HeaderMap::new();
        let id = HeaderValue::from_bytes(last_event_id.as_bytes()).unwrap();
        headers.insert("last-event-id", id);
        let map = |event: FeedEvent| {
            ready(match event.event().topic.as_str() {
                "secret" => SseAction::Skip,
                "logout" => SseAction::End,
                topic => SseAction::Send(Event::default().event("change").data(topic)),
            })
        };
        let response = within(feed.listen().sse(&headers, pending(), map)).await;
        assert_eq!(response.status(), StatusCode::OK);
        assert_eq!(response.headers()["x-accel-buffering"], "no");
        Self(response.into_body().into_data_stream())
    }

    async fn next(&mut self) -> Option<Message> {
        let chunk = within(self.0.next()).await?.unwrap();
        let lines = str::from_utf8(&chunk).unwrap().lines();
        let fields = lines.filter_map(|line| line.split_once(": "));
        let message: Message = fields
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        assert!(
            message.contains_key("id") && message.contains_key("data"),
            "{message:?}"
        );
        Some(message)
    }

    /// Returns the next message that is not a position.
    async fn next_item(&mut self) -> Option<Message> {
        loop {
            let message = self.next().await?;
            if message["event"] != "position" {
                return Some(message);
            }
        }
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_caller_skips_events_and_ends_the_stream(t: TestDb) {
    let mut client = Client::connect(&polling(&t), "").await;
    write(&t, "secret", None).await;
    write(&t, "public", None).await;
    let logout = write(&t, "logout", None).await;
    let message = client.next_item().await.unwrap();
    assert_eq!(message["data"], "public");
    assert_eq!(client.next_item().await, None);
    expect(&mut resume(&t, &message["id"]).await, &[logout]).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_notice_replaces_an_unusable_position(t: TestDb) {
    let feed = polling(&t);
    for id in ["1.ffff.0.10000", "malformed", "ä"] {
        let notice = Client::connect(&feed, id).await.next_item().await.unwrap();
        assert_eq!(notice["event"], "reload", "{id}");
        let next = write(&t, "a", None).await;
        expect(&mut resume(&t, &notice["id"]).await, &[next]).await;
    }
}

#[on_backends(sqlite)]
async fn the_position_advances_without_messages(t: TestDb) {
    let mut client = Client::connect(&polling(&t), "").await;
    let start = client.next().await.unwrap();
    write(&t, "secret", None).await;
    let mut latest = start.clone();
    within(async {
        while latest["id"] == start["id"] {
            latest = client.next().await.unwrap();
        }
    })
    .await;
    let next = write(&t, "a", None).await;
    expect(&mut resume(&t, &latest["id"]).await, &[next]).await;
}

#[on_backends(sqlite)]
async fn a_browser_learns_whether_it_is_current(t: TestDb) {
    let feed = polling(&t).stale_after(Duration::from_millis(50));
    let mut connected = Client::connect(&feed, "").await;
    t.execute("ALTER TABLE hare_outbox RENAME TO moved").await;
    let stale = connected.next_item().await.unwrap();
    let refused = Client::connect(&feed, &stale["id"]).await.next_item().await;
    assert_eq!([&stale["event"], &refused.unwrap()["event"]], ["stale"; 2]);
    t.execute("ALTER TABLE moved RENAME TO hare_outbox").await;
    assert_eq!(connected.next_item().await.unwrap()["event"], "current");
    write(&t, "missed", None).await;
    let mut resumed = Client::connect(&polling(&t), &stale["id"]).await;
    for data in ["missed", "current"] {
        assert_eq!(resumed.next_item().await.unwrap()["data"], data);
    }
}

#[on_backends(sqlite)]
async fn an_invalid_configuration_is_a_server_error(t: TestDb) {
    let builder = polling(&t).listen().topics(["a*b"]);
    let response = builder
        .sse(&HeaderMap::new(), pending(), |_| ready(SseAction::Skip))
        .await;
    assert_eq!(response.status(), StatusCode::INTERNAL_SERVER_ERROR);
}
