//! The `pull` benchmark: what `LiveFeed::pull` costs as the outbox grows. The pool has default
//! options, and nothing else uses the database.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use hare_seaorm::feed::{PullStatus, Pulled};
use hare_seaorm::{LiveFeed, OutboxMessage, outbox};
use sea_orm::{DatabaseConnection, DbBackend, DbErr};

use crate::backlog::{self, OUTBOX};
use crate::comparison::Comparison;
use crate::pool;
use crate::retained::{Retained, ascending_id_sql, insert_and_analyze};

const ALL: &str = "shop.*";
/// One of 1,000 tenants, which take turns.
const TENANT: &str = "shop.7.*";
const LIMIT: usize = 1_000;
/// How often a round repeats each single call.
const CALLS_PER_ROUND: usize = 100;

const EMPTY: &str = "no events";
const SMALL: &str = "a tenth of --events";
const LARGE: &str = "--events";
const RETAINED: &str = "--retained";

/// Measures backlogs of `events` and a tenth as many, and single calls with no events and with
/// `retained`.
pub async fn run(
    url: &str,
    rounds: usize,
    events: u32,
    retained: u32,
) -> Result<Vec<Comparison>, DbErr> {
    let mut db = pool::connect_with_defaults(url).await?;
    let statements = Arc::new(AtomicU32::new(0));
    let shared = Arc::clone(&statements);
    db.set_metric_callback(move |_| _ = shared.fetch_add(1, Ordering::Relaxed));
    add_horizon(&db).await?;
    let mut results = backlogs(&db, rounds, events).await?;

    let mut calls = [
        "an empty page",
        "the same, fresh feed",
        "the first position",
    ]
    .map(|title| {
        let count = Comparison::with_unit(format!("{title}: statements"), RETAINED, "statements");
        (Comparison::new(title, RETAINED), count)
    });
    for (name, events) in [(EMPTY, 0), (RETAINED, retained)] {
        backlog::truncate(&db, OUTBOX).await?;
        insert(&db, events, 1, events).await?;
        let feed = LiveFeed::new(db.clone());
        let position = nearly_current(&db, &feed).await?;
        for _ in 0..rounds * CALLS_PER_ROUND {
            let fresh = LiveFeed::new(db.clone());
            let variants = [(&feed, &*position), (&fresh, &*position), (&feed, "")];
            for ((time, count), (feed, position)) in calls.iter_mut().zip(variants) {
                statements.store(0, Ordering::Relaxed);
                let start = Instant::now();
                let pulled = feed.pull(position, [TENANT], LIMIT).await?;
                time.add(name, start.elapsed());
                count.add_sample(name, statements.load(Ordering::Relaxed).into());
                assert_eq!(matches!(pulled, Pulled::Reload { .. }), position.is_empty());
            }
        }
    }
    db.close().await?;
    results.extend(calls.into_iter().flat_map(<[_; 2]>::from));
    Ok(results)
}

async fn backlogs(
    db: &DatabaseConnection,
    rounds: usize,
    events: u32,
) -> Result<Vec<Comparison>, DbErr> {
    let readers = [("all topics", ALL, 1), ("one tenant", TENANT, 1_000)];
    let mut results = readers.map(|(title, ..)| {
        let pages = Comparison::with_unit(format!("pages for {title}"), LARGE, "pages");
        (Comparison::new(format!("backlog of {title}"), LARGE), pages)
    });
    for (name, events) in [(SMALL, events / 10), (LARGE, events)] {
        backlog::truncate(db, OUTBOX).await?;
        insert(db, events, 0, 1).await?;
        let feed = LiveFeed::new(db.clone());
        let mut starts = Vec::new();
        for (_, topic, _) in readers {
            starts.push(current_position(&feed, topic).await?);
        }
        insert(db, events, 1, events).await?;
        for _ in 0..rounds {
            for (index, (time, pages)) in results.iter_mut().enumerate() {
                let (_, topic, share) = readers[index];
                let start = Instant::now();
                let read = catch_up(&feed, topic, starts[index].clone()).await?;
                time.add(name, start.elapsed());
                pages.add_sample(name, read.pages.into());
                assert!(read.events.abs_diff(events as usize / share) <= 1);
            }
        }
    }
    Ok(results.into_iter().flat_map(<[_; 2]>::from).collect())
}

struct Read {
    position: String,
    pages: u32,
    events: usize,
}

async fn catch_up(feed: &LiveFeed, topic: &str, position: String) -> Result<Read, DbErr> {
    let mut read = Read {
        position,
        pages: 0,
        events: 0,
    };
    loop {
        let Pulled::Events {
            events,
            position,
            status,
        } = feed.pull(&read.position, [topic], LIMIT).await?
        else {
            return Err(DbErr::Custom(format!("a reload at `{}`", read.position)));
        };
        read.position = position;
        read.pages += 1;
        read.events += events.len();
        if status == PullStatus::CaughtUp {
            return Ok(read);
        }
    }
}

async fn current_position(feed: &LiveFeed, topic: &str) -> Result<String, DbErr> {
    let Pulled::Reload { position, .. } = feed.pull("", [topic], LIMIT).await? else {
        return Err(DbErr::Custom("no first position".to_owned()));
    };
    Ok(catch_up(feed, topic, position).await?.position)
}

/// Returns a position of [`TENANT`] that only ten events of another tenant follow.
async fn nearly_current(db: &DatabaseConnection, feed: &LiveFeed) -> Result<String, DbErr> {
    let write = async || outbox::enqueue(db, OutboxMessage::new("shop.8.updated", &1)?).await;
    write().await?;
    let position = current_position(feed, TENANT).await?;
    for _ in 0..10 {
        write().await?;
    }
    Ok(position)
}

/// Returns an SQL expression for the time of event number `n`, in a series of `events`.
fn time_sql(db: &DatabaseConnection, events: u32) -> String {
    let series = Retained {
        events,
        primary_key: "n",
    };
    series.time_sql(db.get_database_backend())
}

/// Appends `count` delivered events of a series of `total`, starting with number `first`.
async fn insert(db: &DatabaseConnection, total: u32, first: u32, count: u32) -> Result<(), DbErr> {
    let backend = db.get_database_backend();
    let (topic, order) = match backend {
        DbBackend::MySql => ("CONCAT('shop.', n % 1000, '.updated')", " ORDER BY n"),
        _ => ("'shop.' || (n % 1000) || '.updated'", ""),
    };
    let insert = format!(
        "INSERT INTO {OUTBOX} (id, topic, payload, headers, created_at, published_at)
         SELECT {id}, {topic}, '{payload}', '{{}}', {time}, {time}
         FROM (SELECT n + {first} - 1 AS n FROM {series} WHERE n <= {count}) AS shifted{order}",
        id = ascending_id_sql(backend),
        payload = backlog::small_payload(),
        time = time_sql(db, total),
        series = backlog::series_sql(db, count),
    );
    insert_and_analyze(db, OUTBOX, &insert).await
}

/// Records for every tenant that retention has deleted events, all of them days before the others.
async fn add_horizon(db: &DatabaseConnection) -> Result<(), DbErr> {
    let topic = match db.get_database_backend() {
        DbBackend::MySql => "CONCAT('shop.', n - 1, '.updated')",
        _ => "'shop.' || (n - 1) || '.updated'",
    };
    let insert = format!(
        "INSERT INTO hare_horizon (outbox, topic, deleted_until)
         SELECT '{OUTBOX}', {topic}, {time} FROM {series}",
        time = time_sql(db, 100_000_000),
        series = backlog::series_sql(db, 1_000),
    );
    insert_and_analyze(db, "hare_horizon", &insert).await
}
