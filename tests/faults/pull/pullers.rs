//! The puller processes. A puller's journal is its copy: the first load, and then each page. Every
//! entry includes the position.

use std::time::{Duration, SystemTime};

use hare_seaorm::feed::{MissedReason, PullStatus, Pulled};
use hare_seaorm::inbox::ReceivedChange;
use hare_seaorm::{Connection, LiveFeed, outbox};
use rand::RngExt;
use sea_orm::EntityTrait;
use serde::{Deserialize, Serialize};

use super::journal::Journal;
use super::writers::{DIGEST_TOPIC, REMINDER_TOPIC, item};
use crate::service::{self, select};

/// When a puller starts, relative to the first import.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Before,
    /// While it has few gaps.
    Early,
    /// While it has more gaps than a position holds.
    Late,
}

#[derive(Debug)]
pub(super) struct Puller {
    pub(super) start: Start,
    topics: &'static [&'static str],
    limit: usize,
}

pub(super) const PULLERS: [Puller; 6] = [
    Puller::new(Start::Before, &["shop.*"], 10_000),
    Puller::new(Start::Before, &["shop.item.*"], 50),
    Puller::new(Start::Before, &["shop.item.0.*"], 5),
    Puller::new(Start::Before, &[REMINDER_TOPIC, DIGEST_TOPIC], 1),
    Puller::new(Start::Early, &["shop.item.1.*", "shop.item.3.*"], 100),
    Puller::new(Start::Late, &["shop.item.2.*", DIGEST_TOPIC], 20),
];

impl Puller {
    const fn new(start: Start, topics: &'static [&'static str], limit: usize) -> Self {
        Self {
            start,
            topics,
            limit,
        }
    }

    pub(super) fn wants(&self, topic: &str) -> bool {
        self.topics.iter().any(|it| match it.strip_suffix('*') {
            Some(prefix) => topic.starts_with(prefix),
            None => topic == *it,
        })
    }

    /// Returns the rows of this puller's tenants.
    pub(super) async fn load(&self, db: &Connection) -> Vec<item::Model> {
        let mut rows = item::Entity::find().all(db).await.unwrap();
        rows.retain(|row| self.wants(&format!("shop.item.{}.inserted", row.tenant)));
        rows
    }
}

/// The result of one call.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) called_at: SystemTime,
    pub(super) position: String,
    pub(super) content: Content,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Content {
    Load {
        rows: Vec<item::Model>,
        /// The events that had committed before the rows were read. Only these may be left out.
        included: Vec<i64>,
    },
    Page {
        events: Vec<Event>,
        status: PullStatus,
        /// A sample of the events that had committed before the call.
        committed: Vec<i64>,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Event {
    pub(super) sequence: i64,
    pub(super) before: Option<item::Model>,
    pub(super) after: Option<item::Model>,
}

impl Entry {
    /// Returns `None` for the first load.
    pub(super) fn status(&self) -> Option<PullStatus> {
        match self.content {
            Content::Load { .. } => None,
            Content::Page { status, .. } => Some(status),
        }
    }

    pub(super) fn events(&self) -> &[Event] {
        match &self.content {
            Content::Load { .. } => &[],
            Content::Page { events, .. } => events,
        }
    }
}

impl Event {
    fn new(event: &outbox::Model) -> Self {
        let (mut before, mut after) = (None, None);
        if event.topic.starts_with("shop.item.") {
            let change: ReceivedChange<item::Model> =
                serde_json::from_str(event.payload.as_str()).unwrap();
            (before, after) = (change.before, change.after);
        }
        Self {
            sequence: event.sequence,
            before,
            after,
        }
    }
}

/// The entry point of a puller. It fails on any error, and on any reload but the first.
#[tokio::test]
#[ignore = "run by the campaign, in a separate process"]
async fn process() {
    let Some(db) = service::connect().await else {
        return;
    };
    let (journal, mut rng) = Journal::open();
    let puller = &PULLERS[journal.number];
    let stored = journal.inherited::<Entry>();
    let mut position = stored.map(|entry| entry.position).unwrap_or_default();
    // The first two feeds live as long as the process, and the third answers one call.
    let mut feeds = [(); 3].map(|()| LiveFeed::new(db.clone()));
    loop {
        feeds[2] = LiveFeed::new(db.clone());
        let feed = &feeds[rng.random_range(0..feeds.len())];
        let entry = pull(&db, feed, puller, &position).await;
        journal.append(&entry);
        // A long pause builds up a backlog.
        let max_pause_ms = match entry.status() {
            Some(PullStatus::More) => 0,
            _ if rng.random_ratio(1, 10) => 400,
            _ => 80,
        };
        position = entry.position;
        tokio::time::sleep(Duration::from_millis(rng.random_range(0..=max_pause_ms))).await;
    }
}

async fn pull(db: &Connection, feed: &LiveFeed, puller: &Puller, from: &str) -> Entry {
    const NEWEST: &str = "SELECT sequence FROM hare_outbox ORDER BY sequence DESC LIMIT 50";
    const ALL: &str =
        "SELECT sequence FROM hare_outbox UNION ALL SELECT sequence FROM deleted_event";
    let committed = select(db, NEWEST).await.unwrap();
    let called_at = SystemTime::now();
    let pulled = feed.pull(from, puller.topics.iter().copied(), puller.limit);
    let (position, content) = match pulled.await.unwrap() {
        Pulled::Reload { position, reason } => {
            assert!(
                from.is_empty() && reason == MissedReason::NoPosition,
                "{puller:?} must reload at `{from}`: {reason}"
            );
            let included = select(db, ALL).await.unwrap();
            let rows = puller.load(db).await;
            (position, Content::Load { rows, included })
        }
        Pulled::Events {
            events,
            position,
            status,
        } => {
            let is_postponed = status == PullStatus::Waiting && position.is_empty();
            assert_eq!(from.is_empty(), is_postponed, "{puller:?} at `{from}`");
            assert!(events.is_empty() || !is_postponed, "{puller:?}: {events:?}");
            assert!(events.len() <= puller.limit, "{puller:?}: {events:?}");
            let page = Content::Page {
                events: events.iter().map(Event::new).collect(),
                status,
                committed,
            };
            (position, page)
        }
    };
    Entry {
        called_at,
        position,
        content,
    }
}
