//! How many bytes a feed reads and holds, and how many connections its listeners use.

use std::sync::{Arc, Mutex};
use std::time::Instant;

use futures_util::FutureExt;
use futures_util::future::{join_all, try_join_all};
use hare_seaorm::LiveFeed;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::feed::{Listener, MissedReason};
use hare_seaorm::json::JsonText;
use hare_seaorm_tests::bench::{MINUTE, set, write};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, Database, DatabaseConnection, Statement, TransactionTrait};

use super::{expect, listen, next_event, next_notice, on_demand, write_uncommitted};

const MIB: usize = 1024 * 1024;

/// The size of the payloads in a page of the feed, and in a page of a resuming listener.
const PAGE_BYTES: usize = 8 * MIB;
const RESUME_PAGE_BYTES: usize = MIB;

/// Writes events whose payloads have these sizes, which must be even.
async fn write_sized(t: &TestDb, topic: &str, sizes: &[usize]) -> Vec<i64> {
    let mut sequences = Vec::new();
    for size in sizes {
        let length = size - 2;
        let payload = match t.backend {
            Backend::Postgres => format!(r#"('"' || repeat('0', {length}) || '"')::json"#),
            Backend::Sqlite => format!(r#"'"' || hex(zeroblob({length} / 2)) || '"'"#),
            _ => format!(r#"CONCAT('"', REPEAT('0', {length}), '"')"#),
        };
        let sequence = write(t, topic, None).await;
        set(t, sequence, &format!("payload = {payload}")).await;
        sequences.push(sequence);
    }
    sequences
}

/// Asserts that the next items are these events, with payloads of these sizes.
async fn expect_sized(listener: &mut Listener, sequences: &[i64], sizes: &[usize]) {
    for (&sequence, &size) in sequences.iter().zip(sizes) {
        let event = next_event(listener).await;
        let event = event.event();
        assert_eq!(
            (event.sequence, event.payload.as_str().len()),
            (sequence, size)
        );
    }
}

/// Returns a feed on `db` that reads only when a listener starts.
fn on_demand_with(db: DatabaseConnection) -> LiveFeed {
    LiveFeed::new(db)
        .without_wakeup()
        .poll_interval(60 * MINUTE)
}

async fn listen_to(feed: &LiveFeed, topic: &str) -> Listener {
    within(feed.listen().topics([topic]).start()).await.unwrap()
}

/// The statements with which a feed has read payloads.
struct Reads(Arc<Mutex<Vec<Statement>>>);

impl Reads {
    async fn of_new_feed(t: &TestDb) -> (LiveFeed, Self) {
        let mut db = t.another_pool(2).await;
        let statements = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&statements);
        db.set_metric_callback(move |info| {
            if info.statement.sql.contains("payload") {
                recorded.lock().unwrap().push(info.statement.clone());
            }
        });
        (on_demand_with(db), Self(statements))
    }

    fn take(&self) -> Vec<Statement> {
        std::mem::take(&mut self.0.lock().unwrap())
    }

    /// Takes the statements and repeats them. Returns the size of the payloads in each result.
    async fn take_bytes(&self, t: &TestDb) -> Vec<usize> {
        let mut results = Vec::new();
        for statement in self.take() {
            let rows = t.db.query_all_raw(statement).await.unwrap();
            let payloads = rows
                .iter()
                .filter_map(|row| row.try_get::<Option<JsonText>>("", "payload").unwrap());
            results.push(payloads.map(|payload| payload.as_str().len()).sum());
        }
        results
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn large_payloads_that_no_listener_wants_are_not_read(t: TestDb) {
    let (feed, reads) = Reads::of_new_feed(&t).await;
    let mut listener = listen_to(&feed, "wanted").await;
    write_sized(&t, "other", &[4 * MIB; 5]).await;
    let wanted = write_sized(&t, "wanted", &[100, MIB]).await;
    write_sized(&t, "other", &[4 * MIB]).await;
    reads.take();
    let mut later = listen_to(&feed, "other").await;
    expect_sized(&mut listener, &wanted, &[100, MIB]).await;
    assert_eq!(reads.take_bytes(&t).await.iter().sum::<usize>(), 100 + MIB);

    let other = write_sized(&t, "other", &[MIB]).await;
    drop(listen(&feed).await);
    expect_sized(&mut later, &other, &[MIB]).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_page_is_bounded_in_bytes(t: TestDb) {
    let (feed, reads) = Reads::of_new_feed(&t).await;
    let mut listener = listen(&feed).await;
    let sizes = [3 * MIB, 100].repeat(7);
    let sequences = write_sized(&t, "t", &sizes).await;
    reads.take();
    drop(listen(&feed).await);
    expect_sized(&mut listener, &sequences, &sizes).await;
    let bytes = reads.take_bytes(&t).await;
    assert!(bytes.iter().all(|&bytes| bytes <= PAGE_BYTES), "{bytes:?}");
    assert!(bytes.iter().sum::<usize>() < 22 * MIB, "{bytes:?}");
}

#[on_every_backend]
async fn a_resuming_listener_reads_one_bounded_page_at_a_time(t: TestDb) {
    let start = listen(&on_demand(&t)).await.position();
    let sizes = [300_000, 100].repeat(10);
    let sequences = write_sized(&t, "t", &sizes).await;
    let (feed, reads) = Reads::of_new_feed(&t).await;
    let mut listener = feed.listen().resume_after(&start).start().await.unwrap();
    expect_sized(&mut listener, &sequences[..1], &sizes).await;
    let held: usize = reads.take_bytes(&t).await.iter().sum();
    assert!(held <= RESUME_PAGE_BYTES, "{held} bytes");
    expect_sized(&mut listener, &sequences[1..], &sizes[1..]).await;
    let bytes = reads.take_bytes(&t).await;
    let is_bounded = bytes.iter().all(|&bytes| bytes <= RESUME_PAGE_BYTES);
    assert!(is_bounded, "{bytes:?}");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_that_is_larger_than_a_page_is_delivered(t: TestDb) {
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    let sizes = [100, PAGE_BYTES + 2, 100, PAGE_BYTES + 2];
    let sequences = write_sized(&t, "t", &sizes).await;
    let builder = feed.listen().resume_after(listener.start_position());
    let mut resumed = within(builder.start()).await.unwrap();
    expect_sized(&mut listener, &sequences, &sizes).await;
    expect_sized(&mut resumed, &sequences, &sizes).await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn late_commits_are_delivered_in_order_across_pages(t: TestDb) {
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    let (slow, first) = write_uncommitted(&t).await;
    let (slower, second) = write_uncommitted(&t).await;
    let early = write(&t, "t", None).await;
    drop(listen(&feed).await);
    expect(&mut listener, &[early]).await;
    slow.commit().await.unwrap();
    slower.commit().await.unwrap();
    let large = write_sized(&t, "t", &[5 * MIB]).await[0];
    let copy = format!(
        "payload = (SELECT payload FROM \
         (SELECT payload FROM hare_outbox WHERE sequence = {large} LIMIT 1) AS large)"
    );
    set(&t, first, &copy).await;
    set(&t, second, &copy).await;
    drop(listen(&feed).await);
    let position = expect(&mut listener, &[first]).await;
    expect(&mut listener, &[second, large]).await;
    let mut resumed = feed.listen().resume_after(&position).start().await.unwrap();
    expect(&mut resumed, &[second, large]).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_that_is_deleted_before_its_payload_is_read_blocks_no_others(t: TestDb) {
    let mut db = t.another_pool(1).await;
    let pending = Arc::new(Mutex::new(None::<String>));
    let (url, deletion) = (t.url.clone(), Arc::clone(&pending));
    db.set_metric_callback(move |info| {
        let is_scan = info.statement.sql.contains("payload");
        let Some(sql) = deletion.lock().unwrap().take_if(|_| is_scan) else {
            return;
        };
        // The callback is synchronous, so the other session needs a thread and a runtime.
        let delete = || {
            tokio::runtime::Runtime::new().unwrap().block_on(async {
                let db = Database::connect(url.as_str()).await.unwrap();
                db.execute_unprepared(&sql).await.unwrap();
                db.close().await.unwrap();
            });
        };
        std::thread::scope(|scope| scope.spawn(delete).join().unwrap());
    });
    let feed = on_demand_with(db);
    let mut listener = listen(&feed).await;
    // The deleted event is alone on its page.
    let sizes = [PAGE_BYTES, MIB, 100];
    let sequences = write_sized(&t, "t", &sizes).await;
    let sql = format!("DELETE FROM hare_outbox WHERE sequence = {}", sequences[0]);
    *pending.lock().unwrap() = Some(sql);
    drop(listen(&feed).await);
    expect_sized(&mut listener, &sequences[1..], &sizes[1..]).await;
}

#[on_backends(sqlite)]
async fn the_queue_of_a_slow_listener_is_bounded_in_bytes(t: TestDb) {
    let feeds = [on_demand(&t).buffer(1024), on_demand(&t).buffer(2048)];
    let mut slow = listen(&feeds[0]).await;
    let mut with_larger_buffer = listen(&feeds[1]).await;
    let sequences = write_sized(&t, "t", &[7 * MIB; 11]).await;
    for feed in &feeds {
        drop(listen(feed).await);
    }
    assert_eq!(next_notice(&mut slow).await, MissedReason::Lagged);
    expect(&mut slow, &sequences[9..]).await;
    expect(&mut with_larger_buffer, &sequences).await;
}

#[on_backends(sqlite)]
async fn an_event_that_is_larger_than_the_queue_displaces_no_others(t: TestDb) {
    let feed = on_demand(&t).buffer(1024);
    let mut listener = listen(&feed).await;
    // The second round fits only if the first has released its bytes.
    for _ in 0..2 {
        let sizes = [100, 65 * MIB, 100];
        let sequences = write_sized(&t, "t", &sizes).await;
        drop(listen(&feed).await);
        expect_sized(&mut listener, &sequences, &sizes).await;
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_tail_with_payloads_is_bounded_in_bytes(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    let mut tail = admin.tail(0).with_payload();
    assert!(tail.next().await.unwrap().is_empty());
    let sequences = write_sized(&t, "t", &[3 * MIB, 3 * MIB, 3 * MIB, 9 * MIB, 100]).await;
    for expected in [0..2, 2..3, 3..4, 4..5] {
        let events = tail.next().await.unwrap();
        let returned = Vec::from_iter(events.iter().map(|event| event.sequence));
        assert_eq!(returned, sequences[expected]);
        assert!(events.iter().all(|event| event.payload.is_some()));
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn many_resuming_listeners_run_two_statements_at_a_time(t: TestDb) {
    const POOL_SIZE: u32 = 8;
    // Without the limit, they would occupy the pool several times over.
    const LISTENERS: usize = 60;
    let mut db = t.another_pool(POOL_SIZE).await;
    // Each statement adds 1 when it starts, and -1 when it ends.
    let changes = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&changes);
    db.set_metric_callback(move |info| {
        let now = Instant::now();
        let statement = [(now - info.elapsed, 1), (now, -1)];
        recorded.lock().unwrap().extend(statement);
    });
    let feed = on_demand_with(db.clone());
    let mut live = listen(&feed).await;
    let sequences = write_sized(&t, "t", &[100, 100]).await;
    drop(listen(&feed).await);
    let position = expect(&mut live, &sequences[..1]).await;

    let starts = (0..LISTENERS).map(|_| feed.listen().resume_after(&position).start());
    let started = within(join_all(starts)).await;
    let mut listeners = Vec::from_iter(started.into_iter().map(Result::unwrap));
    changes.lock().unwrap().clear();
    // A listener that is no longer polled must not keep the others waiting.
    let (stalled, polled) = listeners.split_at_mut(10);
    // Another thread could finish a read during the first poll, so exhaust the pool until then.
    let transactions = try_join_all((0..POOL_SIZE).map(|_| db.begin()));
    let transactions = within(transactions).await.unwrap();
    for listener in stalled.iter_mut() {
        assert!(next_event(listener).now_or_never().is_none());
    }
    for transaction in transactions {
        transaction.rollback().await.unwrap();
    }
    for listeners in [polled, stalled] {
        let resumes = listeners.iter_mut().map(|it| expect(it, &sequences[1..]));
        join_all(resumes).await;
    }

    let mut changes = changes.lock().unwrap();
    changes.sort_unstable();
    let in_flight = changes.iter().scan(0, |count, (_, change)| {
        *count += change;
        Some(*count)
    });
    let most = in_flight.max().unwrap();
    assert!(most <= 2, "{most} statements at a time");
}
