//! Positions beside open transactions and cancelled events.

use hare_seaorm::feed::MissedReason;
use hare_seaorm::{OutboxMessage, outbox};
use hare_seaorm_tests::bench::{MINUTE, at, set, write};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::TransactionTrait;

use super::{expect, insert, listen, next_event, next_notice, on_demand, polling, resume};

/// Writes an event that replaces the previous one from this function.
pub(super) async fn debounce(t: &TestDb) -> i64 {
    let message = OutboxMessage::new("digest", &1).unwrap();
    let message = message.debounce("digest", MINUTE, 60 * MINUTE);
    let enqueued = outbox::enqueue(&t.db, message).await.unwrap();
    enqueued.event.sequence
}

/// Returns the sequences of `gaps` runs of five events, and those of the gaps before the runs.
pub(super) fn runs_and_gaps(gaps: i64) -> (Vec<i64>, Vec<i64>) {
    (1..=6 * gaps).partition(|sequence| sequence % 6 != 1)
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_position_among_sixty_gaps_repeats_no_event(t: TestDb) {
    let (runs, gaps) = runs_and_gaps(60);
    let mut listener = listen(&polling(&t)).await;
    let slow = t.db.begin().await.unwrap();
    insert(&t, &slow, &gaps).await;
    insert(&t, &t.db, &runs).await;
    let position = expect(&mut listener, &runs[..250]).await;
    expect(&mut resume(&t, &position).await, &runs[250..]).await;
}

/// A repeated change would otherwise overwrite a later one in the client's copy.
#[on_backends(postgres, matrix(mariadb, mysql))]
async fn a_repeated_event_is_followed_by_all_later_ones(t: TestDb) {
    let (runs, gaps) = runs_and_gaps(210);
    let mut listener = listen(&polling(&t)).await;
    let slow = t.db.begin().await.unwrap();
    insert(&t, &slow, &gaps).await;
    insert(&t, &t.db, &runs).await;
    let position = expect(&mut listener, &runs).await;
    insert(&t, &t.db, &[5000]).await;
    let mut resumed = resume(&t, &position).await;
    let first = next_event(&mut resumed).await.event().sequence;
    let later = Vec::from_iter(runs.into_iter().filter(|sequence| *sequence > first));
    expect(&mut resumed, &later).await;
    expect(&mut resumed, &[5000]).await;
}

#[on_every_backend]
async fn a_cancellation_invalidates_no_position(t: TestDb) {
    // At first the outbox has only scheduled events.
    for _ in 0..2 {
        let feed = on_demand(&t);
        let mut listener = listen(&feed).await;
        let digest = debounce(&t).await;
        let at_start = listen(&feed).await.start_position().to_owned();
        let positions = [expect(&mut listener, &[digest]).await, at_start];
        let replacement = debounce(&t).await;
        for position in &positions {
            expect(&mut resume(&t, position).await, &[replacement]).await;
        }
        outbox::cancel(&t.db, "digest").await.map(drop).unwrap();
        let mut resumed = resume(&t, &positions[0]).await;
        let next = write(&t, "t", None).await;
        expect(&mut resumed, &[next]).await;
        drop(listen(&feed).await);
        expect(&mut listener, &[next]).await;
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_scheduled_event_hides_no_restore(t: TestDb) {
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    let written = [write(&t, "t", None).await, debounce(&t).await];
    drop(listen(&feed).await);
    let position = expect(&mut listener, &written).await;
    t.execute("DELETE FROM hare_outbox WHERE topic = 'digest'")
        .await;
    insert(&t, &t.db, &written[1..]).await;
    set(&t, written[1], &format!("created_at = {}", at(&t, 60.0))).await;
    let reused = next_notice(&mut resume(&t, &position).await).await;
    t.execute("DELETE FROM hare_outbox").await;
    let lost = next_notice(&mut resume(&t, &position).await).await;
    assert_eq!([reused, lost], [MissedReason::UnknownPosition; 2]);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_feed_that_starts_during_an_import_gives_usable_positions(t: TestDb) {
    insert(&t, &t.db, &[1]).await;
    let imported = Vec::from_iter(2..=6001);
    let import = t.db.begin().await.unwrap();
    insert(&t, &import, &imported).await;
    insert(&t, &t.db, &[6002]).await;
    let start = listen(&polling(&t)).await.start_position().to_owned();
    insert(&t, &t.db, &[6003]).await;
    let position = expect(&mut resume(&t, &start).await, &[6003]).await;
    import.commit().await.unwrap();
    expect(&mut resume(&t, &position).await, &imported).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_positions_of_version_0_1_11_are_accepted(t: TestDb) {
    insert(&t, &t.db, &[1, 2, 3, 4]).await;
    let id = hare_seaorm_tests::bench::row(&t, 3).await.id.as_u128() as u32;
    for format in ["1", "3.ff"] {
        let position = format!("{format}.3.{id:x}.2.1.1");
        let position = expect(&mut resume(&t, &position).await, &[2]).await;
        expect(&mut resume(&t, &position).await, &[4]).await;
    }
}
