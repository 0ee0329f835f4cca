//! The live feed: listeners, pulls and server-sent events.

use std::future::pending;

use axum::Router;
use axum::http::HeaderMap;
use axum::response::sse::Event;
use futures_util::StreamExt;
use hare_seaorm::LiveFeed;
use hare_seaorm::feed::{FeedItem, Listener, PullStatus, Pulled, SseAction};

use super::Result;
use super::bench::{Bench, time};
use super::custom_events::enqueue_new;
use super::data::new_message;
use super::http::Server;
use super::subscriptions::topics;
use super::table::Fixture::Stored;
use super::table::Table;

const TOPICS: [&str; 1] = ["desk.case.*"];

pub fn add(table: &mut Table) {
    table.call(Stored, "start a feed", async |b| {
        let start = || LiveFeed::new(&b.db).listen().topics(TOPICS).start();
        b.calls(1, async |_| Ok(!start().await?.position().is_empty()))
            .await
    });
    table.call(Stored, "enqueue and listen", async |b| {
        let mut listener = LiveFeed::new(&b.db).listen().topics(TOPICS).start().await?;
        b.calls(1, async |_| {
            receive(&mut listener, write(b, 1).await?).await
        })
        .await
    });
    table.call(Stored, "pull 20 events", async |b| {
        let position = position(&LiveFeed::new(&b.db)).await?;
        write(b, 20).await?;
        let pull = async |_| Ok(pull(&LiveFeed::new(&b.db), position.clone()).await?.1);
        b.calls(20, pull).await
    });
    table.per("event", "enqueue and listen to a burst", async |b| {
        let feed = LiveFeed::new(&b.db).buffer(2 * b.rows());
        let mut listener = feed.listen().topics(TOPICS).start().await?;
        time(b.rows(), async || {
            receive(&mut listener, write(b, b.rows()).await?).await
        })
        .await
    });
    table.per(
        "listener",
        "start many listeners, and send 10 events",
        async |b| {
            let feed = LiveFeed::new(&b.db);
            time(b.steps(), async || {
                let mut listeners = Vec::new();
                for _ in 0..b.steps() {
                    listeners.push(feed.listen().topics(TOPICS).start().await?);
                }
                write(b, 10).await?;
                for listener in &mut listeners {
                    receive(listener, 10).await?;
                }
                Ok(listeners.len())
            })
            .await
        },
    );
    table.per("topic", "listen to many topics", async |b| {
        let count = b.rows_up_to(900);
        let mut topics = topics(b, count - 1);
        topics.extend(TOPICS.map(String::from));
        let calls = b.calls(1, async |_| {
            let mut listener = LiveFeed::new(&b.db)
                .listen()
                .topics(&topics)
                .start()
                .await?;
            receive(&mut listener, write(b, 1).await?).await
        });
        Ok(calls.await?.per(count))
    });
    table.per("event", "pull a backlog", async |b| {
        let feed = LiveFeed::new(&b.db);
        write(b, 1).await?;
        let position = position(&feed).await?;
        write(b, b.rows()).await?;
        time(b.rows(), async || Ok(pull(&feed, position).await?.1)).await
    });
    table.per("event", "resume server-sent events", async |b| {
        let feed = LiveFeed::new(&b.db);
        write(b, 1).await?;
        let position = feed.listen().topics(TOPICS).start().await?.position();
        write(b, b.rows()).await?;
        let stream = move |headers: HeaderMap| async move {
            let listener = feed.listen().topics(TOPICS);
            let response = listener.sse(&headers, pending(), |event| async move {
                SseAction::Send(Event::default().data(event.event().payload.as_str()))
            });
            response.await
        };
        let server = Server::start(Router::new().fallback(stream)).await?;
        let request = b.client.get(&server.url).header("last-event-id", position);
        time(b.rows(), async || {
            let (mut response, mut events) = (request.send().await?, 0);
            while events < b.rows() {
                // Only a payload has a brace, and exactly one.
                let chunk = response.chunk().await?.ok_or("the stream has ended")?;
                events += chunk.iter().filter(|&&byte| byte == b'{').count();
            }
            Ok(events)
        })
        .await
    });
}

async fn write(b: &Bench, count: usize) -> Result<usize> {
    enqueue_new(b, b.numbers(count).map(new_message).collect()).await
}

async fn receive(listener: &mut Listener, count: usize) -> Result<usize> {
    let mut received = 0;
    while received < count {
        match listener.next().await.ok_or("the listener has ended")? {
            FeedItem::Event(_) => received += 1,
            FeedItem::Missed(reason) => return Err(format!("missed events: {reason}").into()),
            _ => {}
        }
    }
    Ok(received)
}

/// Returns the position after all stored events.
async fn position(feed: &LiveFeed) -> Result<String> {
    let (Pulled::Reload { position, .. } | Pulled::Events { position, .. }) =
        feed.pull("", TOPICS, 1).await?;
    Ok(pull(feed, position).await?.0)
}

/// Pulls until it has caught up. Returns the last position and the number of events.
async fn pull(feed: &LiveFeed, mut from: String) -> Result<(String, usize)> {
    let mut count = 0;
    loop {
        match feed.pull(&from, TOPICS, 500).await? {
            Pulled::Reload { reason, .. } => return Err(format!("a reload: {reason}").into()),
            Pulled::Events {
                events,
                position,
                status,
            } => {
                (from, count) = (position, count + events.len());
                if status == PullStatus::CaughtUp {
                    return Ok((from, count));
                }
            }
        }
    }
}
