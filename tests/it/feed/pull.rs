//! `LiveFeed::pull`. `tests/faults` has a campaign with concurrent writers.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::feed::{MissedReason, PullStatus, Pulled};
use hare_seaorm::relay::Retention;
use hare_seaorm::{Error, LiveFeed, MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::bench::{at, sequences, set, write, write_messages};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, TransactionTrait};

use super::deletions::{ERASED, HOUR, clean_up, write_old};
use super::resuming::{debounce, runs_and_gaps};
use super::{expect, insert, listen, on_demand, resume, write_uncommitted};

#[derive(Clone)]
struct Reader {
    feed: LiveFeed,
    topic: &'static str,
    position: String,
}

impl Reader {
    async fn start(t: &TestDb, topic: &'static str) -> Self {
        let mut reader = Self::at(t, topic, "");
        assert_eq!(reader.pull(1).await, Err(MissedReason::NoPosition));
        reader
    }

    /// Continues with a new feed, as another process would.
    fn at(t: &TestDb, topic: &'static str, position: &str) -> Self {
        Self {
            feed: LiveFeed::new(t.db.clone()),
            topic,
            position: position.to_owned(),
        }
    }

    async fn pull(&mut self, limit: usize) -> Result<(Vec<i64>, PullStatus), MissedReason> {
        let pulled = within(self.feed.pull(&self.position, [self.topic], limit)).await;
        let (position, outcome) = match pulled.unwrap() {
            Pulled::Events {
                events,
                position,
                status,
            } => {
                assert!(events.len() <= limit);
                (position, Ok((sequences(&events), status)))
            }
            Pulled::Reload { position, reason } => (position, Err(reason)),
        };
        self.position = position;
        outcome
    }

    /// Pulls pages of 50 for as long as there are more.
    async fn drain(&mut self) -> (Vec<i64>, PullStatus) {
        let mut all = Vec::new();
        for _ in 0..200 {
            let (page, status) = self.pull(50).await.unwrap();
            all.extend(page);
            if status != PullStatus::More {
                return (all, status);
            }
        }
        panic!("paging did not end");
    }

    async fn expect(&mut self, sequences: &[i64]) {
        assert_eq!(
            self.drain().await,
            (sequences.to_vec(), PullStatus::CaughtUp)
        );
    }
}

/// Ends the grace period of all gaps on MariaDB and MySQL, for a new feed.
async fn age_events(t: &TestDb) {
    if !matches!(t.backend, Backend::Postgres | Backend::Sqlite) {
        let time = at(t, -60.0);
        t.execute(&format!("UPDATE hare_outbox SET created_at = {time}"))
            .await;
    }
}

#[on_every_backend]
async fn pages_have_each_event_of_the_topics_once(t: TestDb) {
    write(&t, "a.before", None).await;
    let mut reader = Reader::start(&t, "a.*").await;
    reader.expect(&[]).await;
    let mut written = Vec::new();
    for _ in 0..4 {
        written.push(write(&t, "a.x", None).await);
        write(&t, "b", None).await;
        write_uncommitted(&t).await.0.rollback().await.unwrap();
    }
    let first = reader.pull(3).await;
    assert_eq!(first, Ok((written[..3].to_vec(), PullStatus::More)));
    // A listener accepts the position, and so does a pull that has read it from a file.
    let mut listener = resume(&t, &reader.position).await;
    expect(&mut listener, &written[3..]).await;
    let mut reader = Reader::at(&t, "a.*", &format!("{}\r\n", reader.position));
    reader.expect(&written[3..]).await;
    reader.expect(&[]).await;
}

#[on_backends(postgres, mariadb, mysql)]
async fn paging_ends_among_sixty_gaps(t: TestDb) {
    let (runs, gaps) = runs_and_gaps(60);
    let mut reader = Reader::start(&t, "*").await;
    // One open transaction, and 59 rollbacks.
    let slow = t.db.begin().await.unwrap();
    insert(&t, &slow, &gaps[..1]).await;
    insert(&t, &t.db, &runs).await;
    reader.expect(&runs).await;
    reader.expect(&[]).await;
    slow.commit().await.unwrap();
    Reader::at(&t, "*", &reader.position).expect(&[1]).await;
    reader.expect(&[1]).await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_pull_waits_only_if_too_many_gaps_are_open(t: TestDb) {
    let (runs, gaps) = runs_and_gaps(260);
    let mut reader = Reader::start(&t, "*").await;
    let slow = t.db.begin().await.unwrap();
    insert(&t, &slow, &gaps).await;
    insert(&t, &t.db, &runs).await;
    let (early, late) = runs.split_at(5 * 200);
    assert_eq!(reader.drain().await, (early.to_vec(), PullStatus::Waiting));
    assert_eq!(reader.drain().await, (vec![], PullStatus::Waiting));
    slow.commit().await.unwrap();
    let mut rest = [&gaps, late].concat();
    rest.sort_unstable();
    reader.expect(&rest).await;
}

#[on_every_backend]
async fn rollbacks_and_rare_topics_do_not_stop_paging(t: TestDb) {
    let mut reader = Reader::start(&t, "*").await;
    let mut rare = Reader::start(&t, "rare").await;
    let mut written = Vec::from_iter((3..=1001).step_by(2));
    written.extend([25_000, 1_000_000_000_000]);
    insert(&t, &t.db, &written).await;
    set(&t, 25_000, "topic = 'rare'").await;
    age_events(&t).await;
    reader.expect(&written).await;
    assert_eq!(reader.position.split('.').count(), 13, "a gap is open");
    rare.expect(&[25_000]).await;
}

#[on_backends(postgres, sqlite)]
async fn a_page_can_end_long_after_the_last_event_of_the_reader(t: TestDb) {
    let mut reader = Reader::start(&t, "rare").await;
    insert(
        &t,
        &t.db,
        &Vec::from_iter((1..=70).map(|index| index * 10_000)),
    )
    .await;
    let last = write(&t, "rare", None).await;
    let later = at(&t, 60.0);
    t.execute(&format!(
        "UPDATE hare_outbox SET created_at = {later} WHERE sequence < 700000"
    ))
    .await;
    assert_eq!(reader.pull(50).await, Ok((vec![], PullStatus::More)));
    reader.expect(&[last]).await;
}

#[on_every_backend]
async fn cancellations_cause_no_reload(t: TestDb) {
    let mut all = Reader::start(&t, "*").await;
    for _ in 0..3 {
        all.expect(&[debounce(&t).await]).await;
        let mut other = Reader::start(&t, "t").await;
        outbox::cancel(&t.db, "digest").await.map(drop).unwrap();
        Reader::at(&t, "t", &other.position).expect(&[]).await;
        let next = [write(&t, "t", None).await, debounce(&t).await];
        other.expect(&next[..1]).await;
        all.expect(&next).await;
    }
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_reader_that_starts_during_an_import_loads_once(t: TestDb) {
    insert(&t, &t.db, &[1]).await;
    let imported = Vec::from_iter(2..=6001);
    let import = t.db.begin().await.unwrap();
    insert(&t, &import, &imported).await;
    insert(&t, &t.db, &[6002]).await;
    let mut position = Reader::start(&t, "*").await.position;
    for next in 6003..6006 {
        insert(&t, &t.db, &[next]).await;
        let mut reader = Reader::at(&t, "*", &position);
        reader.expect(&[next]).await;
        position = reader.position;
    }
    import.commit().await.unwrap();
    let pulled = Reader::at(&t, "*", &position).pull(10_000).await;
    assert_eq!(pulled, Ok((imported, PullStatus::CaughtUp)));
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn retention_beside_an_import_causes_no_reload_in_a_small_outbox(t: TestDb) {
    clean_up(&t, write_old(&t, "t", 3.0 * HOUR).await).await;
    let older = write_old(&t, "t", 2.0 * HOUR).await;
    let (import, late) = write_uncommitted(&t).await;
    write(&t, "t", None).await;
    let mut reader = Reader::start(&t, "t").await;
    let listener = listen(&on_demand(&t)).await;
    reader.expect(&[]).await;
    import.commit().await.unwrap();
    expect(&mut resume(&t, listener.start_position()).await, &[late]).await;
    // MariaDB and MySQL date the gap by the event before it.
    if t.backend == Backend::Postgres {
        clean_up(&t, older).await;
    }
    Reader::at(&t, "t", &reader.position).expect(&[late]).await;
}

#[on_backends(postgres)]
async fn a_first_load_waits_for_a_transaction_whose_start_is_hidden(t: TestDb) {
    let role = Role::new(&t).await;
    role.grant_only(&["SELECT ON hare_outbox", "SELECT ON hare_horizon"])
        .await;
    let mut reader = Reader::at(&t, "*", "");
    reader.feed = LiveFeed::new(role.db.clone());
    let (slow, _) = write_uncommitted(&t).await;
    insert(&t, &t.db, &[2, 10_000]).await;
    assert_eq!(reader.pull(1).await, Ok((vec![], PullStatus::Waiting)));
    slow.commit().await.unwrap();
    assert_eq!(reader.pull(1).await, Err(MissedReason::NoPosition));
    reader.expect(&[write(&t, "t", None).await]).await;
    role.drop().await;
}

#[on_every_backend]
async fn retention_causes_a_reload_only_if_it_deletes_unread_events(t: TestDb) {
    let older = write_old(&t, "t", 3.0 * HOUR).await;
    let mut reader = Reader::start(&t, "t").await;
    let (mut behind, mut quiet) = (reader.clone(), Reader::start(&t, "quiet").await);
    let last = write_old(&t, "t", HOUR).await;
    reader.expect(&[last]).await;
    clean_up(&t, older).await;
    clean_up(&t, last).await;
    reader.expect(&[]).await;
    write_uncommitted(&t).await.0.rollback().await.unwrap();
    let next = write_old(&t, "t", 60.0).await;
    reader.expect(&[next]).await;
    quiet.expect(&[]).await;
    behind.feed = LiveFeed::new(t.db.clone());
    assert_eq!(behind.pull(50).await, Err(MissedReason::Deleted));
    behind.expect(&[]).await;

    // The newest event leaves no gap.
    clean_up(&t, write(&t, "t", None).await).await;
    assert_eq!(reader.pull(50).await, Err(MissedReason::Deleted));
    reader.expect(&[]).await;
}

/// Moves all events an hour back, as if one statement had written them then.
async fn backdate(t: &TestDb) {
    let (created, published) = (at(t, -HOUR), at(t, -60.0));
    t.execute(&format!(
        "UPDATE hare_outbox SET created_at = {created}, published_at = {published}"
    ))
    .await;
}

async fn expire_all(t: &TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    admin.cleanup_published(Duration::ZERO).await.unwrap();
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn only_a_reader_that_stopped_inside_the_last_statement_reloads(t: TestDb) {
    let mut stopped = Reader::start(&t, "*").await;
    let mut finished = stopped.clone();
    let written = [
        write(&t, "t", None).await,
        write(&t, "t", None).await,
        debounce(&t).await,
    ];
    backdate(&t).await;
    assert_eq!(
        stopped.pull(1).await,
        Ok((vec![written[0]], PullStatus::More))
    );
    finished.expect(&written).await;
    expire_all(&t).await;
    assert_eq!(stopped.pull(1).await, Err(MissedReason::Deleted));
    finished.expect(&[write(&t, "t", None).await]).await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_commit_after_the_load_that_expires_unread_causes_a_reload(t: TestDb) {
    let (slow, late) = write_uncommitted(&t).await;
    let mut reader = Reader::start(&t, "t").await;
    slow.commit().await.unwrap();
    clean_up(&t, late).await;
    assert_eq!(reader.pull(1).await, Err(MissedReason::Deleted));
}

#[on_every_backend]
async fn a_cleanup_during_the_load_causes_no_reload(t: TestDb) {
    clean_up(&t, write_old(&t, "t", 3.0 * HOUR).await).await;
    let older = write_old(&t, "t", 2.0 * HOUR).await;
    write_old(&t, "t", HOUR).await;
    let mut reader = Reader::start(&t, "t").await;
    clean_up(&t, older).await;
    reader.expect(&[write(&t, "t", None).await]).await;
}

#[on_backends(sqlite)]
async fn deletion_on_delivery_is_an_error_for_the_readers_of_that_topic(t: TestDb) {
    let reader = Reader::start(&t, "mail").await;
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new())
        .retention(Retention::new().published(Duration::ZERO));
    write(&t, "mail", None).await;
    relay.flush(10).await.unwrap();
    let error = reader
        .feed
        .pull(&reader.position, ["mail"], 1)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("deletes on delivery"), "{error}");
    let mut other = Reader::start(&t, "other").await;
    other.expect(&[write(&t, "other", None).await]).await;
}

#[on_backends(mariadb, matrix(mysql))]
async fn a_session_that_reads_uncommitted_rows_skips_no_event(t: TestDb) {
    let db = t.another_pool(1).await;
    let sql = "SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED";
    db.execute_unprepared(sql).await.unwrap();
    let mut reader = Reader::start(&t, "*").await;
    reader.feed = LiveFeed::new(db);
    let (slow, late) = write_uncommitted(&t).await;
    reader.expect(&[]).await;
    slow.commit().await.unwrap();
    reader.expect(&[late]).await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_late_commit_that_expires_unread_causes_a_reload(t: TestDb) {
    let oldest = write_old(&t, "t", 3.0 * HOUR).await;
    let mut reader = Reader::start(&t, "t").await;
    let (slow, late) = write_uncommitted(&t).await;
    let early = write_old(&t, "t", HOUR).await;
    reader.expect(&[early]).await;
    slow.commit().await.unwrap();
    set(&t, late, &format!("created_at = {}", at(&t, -2.0 * HOUR))).await;
    for expired in [oldest, late, early] {
        clean_up(&t, expired).await;
    }
    assert_eq!(reader.pull(50).await, Err(MissedReason::Deleted));
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_feed_forgets_what_it_knew_before_a_restore(t: TestDb) {
    insert(&t, &t.db, &[1]).await;
    let mut early = Reader::start(&t, "*").await;
    let mut reader = early.clone();
    insert(&t, &t.db, &[2, 3, 4]).await;
    reader.expect(&[2, 3, 4]).await;
    t.execute("DELETE FROM hare_outbox WHERE sequence > 1")
        .await;
    insert(&t, &t.db, &[3, 4]).await;
    let slow = t.db.begin().await.unwrap();
    insert(&t, &slow, &[2]).await;
    assert_eq!(reader.pull(50).await, Err(MissedReason::UnknownPosition));
    early.expect(&[3, 4]).await;
    slow.commit().await.unwrap();
    early.expect(&[2]).await;
    reader.expect(&[2]).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_pull_accepts_the_positions_of_listeners_and_of_version_0_1_11(t: TestDb) {
    insert(&t, &t.db, &[1]).await;
    let listener = listen(&on_demand(&t)).await;
    insert(&t, &t.db, &[2, 3]).await;
    let id = hare_seaorm_tests::bench::row(&t, 1).await.id.as_u128() as u32;
    let old = [format!("1.1.{id:x}.2"), format!("3.ff.1.{id:x}.2")];
    for position in [listener.start_position(), &old[0], &old[1]] {
        let mut reader = Reader::at(&t, "*", position);
        reader.expect(&[2, 3]).await;
        reader.expect(&[]).await;
    }
    for position in ["17", "1.ffff.0.10000", "'; --", "4.0.0.0.0.ff.0.100"] {
        let mut reader = Reader::at(&t, "*", position);
        assert_eq!(reader.pull(1).await, Err(MissedReason::UnknownPosition));
        reader.expect(&[]).await;
    }
}

#[on_backends(sqlite)]
async fn a_page_is_limited_in_bytes_and_omits_failure_events(t: TestDb) {
    let mut reader = Reader::start(&t, "*").await;
    let large = OutboxMessage::new("t", &"x".repeat(3 << 20)).unwrap();
    write_messages(&t, vec![large; 6]).await;
    write(&t, "hare.failed.payments", None).await;
    assert_eq!(
        reader.pull(50).await,
        Ok((vec![1, 2, 3, 4], PullStatus::More))
    );
    reader.expect(&[5, 6]).await;
}

#[on_backends(sqlite)]
async fn an_erased_event_causes_one_reload(t: TestDb) {
    let mut reader = Reader::start(&t, "*").await;
    let erased = write(&t, "a", None).await;
    set(&t, erased, &format!("payload = '{ERASED}'")).await;
    assert_eq!(reader.pull(50).await, Err(MissedReason::Erased));
    reader.expect(&[]).await;
}

#[on_backends(sqlite)]
async fn a_pull_reports_all_invalid_arguments(t: TestDb) {
    let feed = LiveFeed::new(t.db.clone());
    for (topics, limit, expected) in [
        (vec![], 0, ["`topics` is empty", "`limit` is 0"]),
        (vec!["a*b"], 10_001, ["`a*b`", "`limit` is 10001"]),
    ] {
        let Err(Error::Config(error)) = feed.pull("", topics, limit).await else {
            panic!("expected an error");
        };
        for text in expected {
            assert!(error.to_string().contains(text), "{error}");
        }
    }
}
