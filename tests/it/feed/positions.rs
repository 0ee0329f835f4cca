//! Positions as untrusted input.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::LiveFeed;
use hare_seaorm::feed::MissedReason;
use hare_seaorm_tests::bench::MINUTE;
use hare_seaorm_tests::{TestDb, on_backends};

use super::{expect, insert, listen, next_event, next_notice, polling, resume};

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_position_beyond_the_newest_event_causes_a_notice(t: TestDb) {
    let mut listener = listen(&polling(&t)).await;
    insert(&t, &t.db, &[1, 2]).await;
    let id = next_event(&mut listener).await.event().id.as_u128() as u32;
    let positions = [
        "1.0.0.4",
        "1.0.0.7fffffffffffffff",
        &format!("1.1.{id:x}.2000"),
        "3.fffffffffffff.0.0.ff",
    ];
    for (position, next) in positions.into_iter().zip(3..) {
        let mut resumed = resume(&t, position).await;
        insert(&t, &t.db, &[next]).await;
        let reason = next_notice(&mut resumed).await;
        assert_eq!(reason, MissedReason::UnknownPosition, "{position}");
        expect(&mut resumed, &[next]).await;
    }
}

#[on_backends(sqlite)]
async fn a_resume_does_not_scan_the_events_between_its_gaps(t: TestDb) {
    const EVENTS: i64 = 12_000;
    insert(&t, &t.db, &Vec::from_iter(4..=EVENTS)).await;
    let db = t.another_pool(1).await;
    let steps = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&steps);
    let mut connection = db.get_sqlite_connection_pool().acquire().await.unwrap();
    connection
        .lock_handle()
        .await
        .unwrap()
        .set_progress_handler(1, move || {
            counter.fetch_add(1, Ordering::Relaxed);
            true
        });
    drop(connection);
    let feed = LiveFeed::new(db)
        .without_wakeup()
        .poll_interval(60 * MINUTE);
    // The gaps are either empty, or contain the events 4 and 6.
    for (first, expected) in [(1, vec![EVENTS]), (4, vec![4, 6, EVENTS])] {
        let position = format!("1.0.0.{first}.1.1.1.{:x}", EVENTS - first - 3);
        let mut listener = feed.listen().resume_after(&position).start().await.unwrap();
        steps.store(0, Ordering::Relaxed);
        expect(&mut listener, &expected).await;
        let steps = steps.load(Ordering::Relaxed);
        assert!((1..3000).contains(&steps), "{position}: {steps} steps");
    }
}
