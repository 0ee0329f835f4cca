//! Pulls beside restores, retention and deploys.

use std::time::Duration;

use hare_seaorm::LiveFeed;
use hare_seaorm::feed::{MissedReason, PullStatus, Pulled};
use hare_seaorm::testing::TestClock;
use hare_seaorm_tests::backup::Backup;
use hare_seaorm_tests::bench::{SECOND, write};
use hare_seaorm_tests::cost::read_from_tables;
use hare_seaorm_tests::subscriptions::{admin, flush, relay_for};
use hare_seaorm_tests::{Backend, TestDb, numbers, on_backends, on_every_backend};
use sea_orm::{ConnectionTrait, DatabaseConnection};

struct Client {
    feed: LiveFeed,
    position: String,
}

impl Client {
    async fn load(db: &DatabaseConnection, topics: &[&str]) -> Self {
        let (feed, position) = (LiveFeed::new(db.clone()), String::new());
        let mut client = Self { feed, position };
        assert_eq!(client.pull(topics).await, Err(MissedReason::NoPosition));
        client
    }

    /// Returns the number of events up to the end of the outbox.
    async fn pull(&mut self, topics: &[&str]) -> Result<usize, MissedReason> {
        let pulled = self.feed.pull(&self.position, topics.iter().copied(), 100);
        let (position, outcome) = match pulled.await.unwrap() {
            Pulled::Events {
                events,
                position,
                status,
            } => {
                assert_eq!(status, PullStatus::CaughtUp);
                (position, Ok(events.len()))
            }
            Pulled::Reload { position, reason } => (position, Err(reason)),
        };
        self.position = position;
        outcome
    }
}

/// Delivers all events, and deletes those of `topic`.
async fn expire(t: &TestDb, topic: &str) {
    flush(&relay_for(&t.db, ["all"]).0).await;
    let clock = TestClock::new();
    clock.advance(SECOND);
    let admin = admin(t).clock(clock).topics([topic]);
    assert!(admin.cleanup_published(Duration::ZERO).await.unwrap() > 0);
}

#[on_every_backend]
async fn the_retention_of_another_topic_does_not_hide_a_restore(t: TestDb) {
    let backup = Backup::take(&t).await;
    // The client gets the lost row by a pull or by its load, and its last event can be a mail.
    for case in 0..8 {
        let [loads_late, ends_on_mail, takes_mail] = [1, 2, 4].map(|bit| case & bit != 0);
        let topics = &["row.*", "mail.*"][..=usize::from(takes_mail)];
        backup.clear().await;
        write(&t, "row.inserted", None).await;
        backup.renew().await;
        let mut client = Client::load(&t.db, topics).await;
        write(&t, "row.inserted", None).await;
        if ends_on_mail {
            write(&t, "mail.sent", None).await;
        }
        match loads_late {
            true => client = Client::load(&t.db, topics).await,
            false => assert!(client.pull(topics).await.unwrap() > 0),
        }

        backup.restore().await;
        flush(&relay_for(&t.db, ["all"]).0).await;
        for _ in 0..=u8::from(ends_on_mail) {
            write(&t, "mail.sent", None).await;
        }
        expire(&t, "mail.*").await;
        write(&t, "row.inserted", None).await;
        assert!(client.pull(topics).await.is_err(), "case {case}");
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_retention_of_events_that_were_read_causes_no_reload(t: TestDb) {
    let topics = ["row.*"];
    let mut client = Client::load(&t.db, &topics).await;
    write(&t, "row.inserted", None).await;
    write(&t, "mail.sent", None).await;
    assert_eq!(client.pull(&topics).await, Ok(1));
    for topic in ["mail.*", "row.*"] {
        expire(&t, topic).await;
        assert_eq!(client.pull(&topics).await, Ok(0));
    }
    write(&t, "row.inserted", None).await;
    assert_eq!(client.pull(&topics).await, Ok(1));
}

#[on_backends(sqlite)]
async fn a_position_is_valid_only_for_its_topics(t: TestDb) {
    let mut client = Client::load(&t.db, &["a", "b.*"]).await;
    assert_eq!(client.pull(&["b.*", "a", "a"]).await, Ok(0));
    for topics in [&["a", "b.*", "c"][..], &["a"], &["*"]] {
        assert_eq!(client.pull(topics).await, Err(MissedReason::TopicsChanged));
        assert_eq!(client.pull(topics).await, Ok(0));
    }
}

#[on_every_backend]
async fn a_missed_delete_causes_a_reload_at_once(t: TestDb) {
    write(&t, "row.inserted", None).await;
    let mut client = Client::load(&t.db, &["row.*"]).await;
    flush(&relay_for(&t.db, ["all"]).0).await;
    write(&t, "row.deleted", None).await;
    write(&t, "mail.sent", None).await;
    expire(&t, "row.*").await;
    assert_eq!(client.pull(&["row.*"]).await, Err(MissedReason::Deleted));
}

/// Returns the rows that the connection has read so far, or on SQLite its lookups of pages.
async fn work_so_far(db: &DatabaseConnection, backend: Backend) -> i64 {
    if backend != Backend::Sqlite {
        return read_from_tables(db, backend, "'hare_horizon'").await;
    }
    let mut connection = db.get_sqlite_connection_pool().acquire().await.unwrap();
    let mut handle = connection.lock_handle().await.unwrap();
    let (mut hits, mut highest) = (0, 0);
    let counter = libsqlite3_sys::SQLITE_DBSTATUS_CACHE_HIT;
    #[expect(unsafe_code, reason = "sqlx does not expose SQLite's counters")]
    // SAFETY: the handle is locked, and both pointers are valid for the call.
    unsafe {
        let db = handle.as_raw_handle().as_ptr();
        libsqlite3_sys::sqlite3_db_status(db, counter, &raw mut hits, &raw mut highest, 0);
    }
    hits.into()
}

#[on_every_backend]
async fn an_idle_pull_does_not_read_the_horizons_of_all_tenants(t: TestDb) {
    let topic = match t.backend {
        Backend::MariaDb | Backend::MySql => "CONCAT('row.', n, '.inserted')",
        _ => "'row.' || n || '.inserted'",
    };
    let time = match t.backend {
        Backend::Postgres => "now() - interval '1 day' + n * interval '1 second'",
        Backend::Sqlite => {
            "strftime('%Y-%m-%d %H:%M:%S.000000+00:00', 'now', '-1 day', n || ' seconds')"
        }
        _ => "UTC_TIMESTAMP() - INTERVAL 1 DAY + INTERVAL n SECOND",
    };
    t.execute(&format!(
        "INSERT INTO hare_horizon (outbox, topic, deleted_until) \
         SELECT 'hare_outbox', {topic}, {time} FROM {}",
        numbers(30_000)
    ))
    .await;
    let db = t.another_pool(1).await;
    if t.backend == Backend::Postgres {
        db.execute_unprepared("ANALYZE hare_horizon").await.unwrap();
    }
    for has_events in [false, true] {
        if has_events {
            write(&t, "row.7.inserted", None).await;
        }
        for topic in ["row.7.inserted", "row.7.*", "row.*", "*", "other.*"] {
            let mut client = Client::load(&db, &[topic]).await;
            assert_eq!(client.pull(&[topic]).await, Ok(0));
            let before = work_so_far(&db, t.backend).await;
            assert_eq!(client.pull(&[topic]).await, Ok(0));
            let work = work_so_far(&db, t.backend).await - before;
            println!("{topic}: {work}");
            let limit = if t.backend == Backend::Sqlite {
                100
            } else {
                2000
            };
            assert!(work < limit, "{topic}, with events: {has_events}: {work}");
        }
    }
}
