//! The live feed: late commits, rollbacks, resuming, and the notices for missed events.

mod bounds;
mod browser;
mod deletions;
mod positions;
mod pull;
mod replica;
mod resuming;
mod sse;
mod stale;
mod warnings;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::feed::{FeedEvent, FeedItem, Listener, MissedReason};
use hare_seaorm::{Error, InProcessWakeup, LiveFeed, OutboxMessage, outbox};
use hare_seaorm_tests::bench::{MINUTE, at, set, write};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::shop::outbox::billing;
use hare_seaorm_tests::shop::{customer, widget};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, within};
use sea_orm::prelude::Uuid;
use sea_orm::{ConnectionTrait, DatabaseTransaction, Set, TransactionTrait};

/// Returns a feed that polls often and has room for all events of a test.
fn polling(t: &TestDb) -> LiveFeed {
    LiveFeed::new(t.db.clone())
        .without_wakeup()
        .poll_interval(Duration::from_millis(10))
        .stale_after(60 * MINUTE)
        .buffer(10_000)
}

/// Returns a feed that reads only when a listener starts.
fn on_demand(t: &TestDb) -> LiveFeed {
    polling(t).poll_interval(60 * MINUTE)
}

/// Returns a listener once the feed has read all committed events.
async fn listen(feed: &LiveFeed) -> Listener {
    within(feed.listen().start()).await.unwrap()
}

/// Resumes on a new feed, as another process would.
async fn resume(t: &TestDb, position: &str) -> Listener {
    let builder = polling(t).listen().resume_after(position);
    within(builder.start()).await.unwrap()
}

async fn next_event(listener: &mut Listener) -> FeedEvent {
    match within(listener.next()).await {
        Some(FeedItem::Event(event)) => event,
        other => panic!("expected an event, found {other:?}"),
    }
}

async fn next_notice(listener: &mut Listener) -> MissedReason {
    match within(listener.next()).await {
        Some(FeedItem::Missed(reason)) => reason,
        other => panic!("expected a notice, found {other:?}"),
    }
}

/// Asserts that the next items are these events, and returns the position after them.
async fn expect(listener: &mut Listener, sequences: &[i64]) -> String {
    let mut last = None;
    for sequence in sequences {
        let event = next_event(listener).await;
        assert_eq!(event.event().sequence, *sequence);
        last = Some(event);
    }
    // Computing a position takes time in proportion to the open gaps.
    last.map(|event| event.position()).unwrap_or_default()
}

/// Returns a message that signals no feed.
fn message(topic: &str) -> OutboxMessage {
    let message = OutboxMessage::new(topic, &"body").unwrap();
    message.wakeup(Arc::new(RecordingWakeup::default()))
}

/// Writes an event in a transaction that stays open.
async fn write_uncommitted(t: &TestDb) -> (DatabaseTransaction, i64) {
    let transaction = t.db.begin().await.unwrap();
    let enqueued = outbox::enqueue(&transaction, message("t")).await.unwrap();
    (transaction, enqueued.event.sequence)
}

/// Inserts events with these sequences. The sequences in between look like rollbacks.
async fn insert(t: &TestDb, db: &impl ConnectionTrait, sequences: &[i64]) {
    let prefix = if t.backend == Backend::Postgres {
        ""
    } else {
        "x"
    };
    let row = |sequence: &i64| {
        let id = Uuid::now_v7().simple();
        format!("({sequence}, {prefix}'{id}', 't', '{{}}', '{{}}')")
    };
    let rows = Vec::from_iter(sequences.iter().map(row)).join(", ");
    let sql =
        format!("INSERT INTO hare_outbox (sequence, id, topic, payload, headers) VALUES {rows}");
    db.execute_unprepared(&sql).await.unwrap();
    // A feed does not start while the counter is behind the table.
    if t.backend == Backend::Postgres {
        let (name, last) = ("hare_outbox_sequence_seq", sequences.iter().max().unwrap());
        let sql = format!("SELECT setval('{name}', GREATEST({last}, last_value)) FROM {name}");
        db.execute_unprepared(&sql).await.unwrap();
    }
}

/// Returns the odd sequences from 3 to 3,001, which leave more gaps than a feed tracks.
fn with_many_gaps() -> Vec<i64> {
    (3..=3001).step_by(2).collect()
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_signal_delivers_new_events_to_each_matching_listener(t: Shop) {
    write(&t, "mail.before", None).await;
    let wakeup = Arc::new(InProcessWakeup::new());
    let feed = on_demand(&t).wakeup(wakeup.clone());
    let mut all = listen(&feed).await;
    let mut mail = feed.listen().topics(["mail.*"]).start().await.unwrap();
    let mut customers = feed
        .listen()
        .entity::<customer::Entity>()
        .start()
        .await
        .unwrap();

    let not_captured = write(&t, "shop.customer.inserted", None).await;
    let ada = customer::ActiveModel {
        name: Set("Ada".to_owned()),
        password: Set("x".to_owned()),
        ..Default::default()
    };
    ada.insert(&t.db).await.unwrap();
    let tomorrow = chrono::Utc::now() + 24 * 60 * MINUTE;
    let sent = message("mail.sent")
        .header("user", "ada")
        .unwrap()
        .not_before(tomorrow)
        .wakeup(wakeup);
    let sent = outbox::enqueue(&t.db, sent).await.unwrap().event.sequence;

    expect(&mut all, &[not_captured]).await;
    let captured = next_event(&mut all).await.event().sequence;
    expect(&mut all, &[sent]).await;
    expect(&mut customers, &[captured]).await;
    let received = next_event(&mut mail).await;
    let event = received.event();
    assert_eq!(
        (event.sequence, event.payload.as_str()),
        (sent, r#""body""#)
    );
    let due = tomorrow.timestamp_millis();
    let headers = format!(r#"{{"user":"ada","hare-not-before-ms":"{due}"}}"#);
    assert_eq!(event.headers.as_str(), headers);
    assert_eq!(
        t.count("hare_outbox WHERE published_at IS NULL AND lease_token IS NULL")
            .await,
        4
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn rollbacks_cause_no_notice(t: TestDb) {
    let mut listener = listen(&polling(&t)).await;
    let start = listener.start_position().to_owned();
    write_uncommitted(&t).await.0.rollback().await.unwrap();
    let sequences = with_many_gaps();
    insert(&t, &t.db, &sequences).await;
    expect(&mut listener, &sequences).await;
    let mut resumed = resume(&t, &start).await;
    expect(&mut resumed, &sequences).await;
    insert(&t, &t.db, &[1_000_000]).await;
    expect(&mut listener, &[1_000_000]).await;
    expect(&mut resumed, &[1_000_000]).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_listener_resumes_after_any_event(t: TestDb) {
    let mut listener = listen(&polling(&t)).await;
    let first = write(&t, "a", None).await;
    let other = write(&t, "b", None).await;
    let second = write(&t, "a", None).await;
    let position = expect(&mut listener, &[first]).await;
    let builder = polling(&t).listen().topics(["a"]).resume_after(&position);
    let mut filtered = builder.start().await.unwrap();
    let mut resumed = resume(&t, &position).await;
    let third = write(&t, "a", None).await;
    expect(&mut filtered, &[second, third]).await;
    let position = expect(&mut resumed, &[other]).await;
    expect(&mut resume(&t, &position).await, &[second, third]).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_unusable_position_causes_a_notice(t: TestDb) {
    let mut listener = listen(&polling(&t)).await;
    let first = write(&t, "a", None).await;
    let position = expect(&mut listener, &[first]).await;
    // Another database has another event at this sequence.
    t.execute("DELETE FROM hare_outbox").await;
    insert(&t, &t.db, &[first]).await;
    for text in [position.as_str(), "17", "1.ffff.0.10000", "'; --"] {
        let mut listener = resume(&t, text).await;
        assert_eq!(
            next_notice(&mut listener).await,
            MissedReason::UnknownPosition,
            "{text}"
        );
        let next = write(&t, "a", None).await;
        expect(&mut listener, &[next]).await;
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn only_the_deletion_of_needed_events_causes_a_notice(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    let published = format!("published_at = {}", at(&t, -60.0));
    let old = write(&t, "a", None).await;
    set(
        &t,
        old,
        &format!("{published}, created_at = {}", at(&t, -3600.0)),
    )
    .await;
    let mut listener = listen(&polling(&t)).await;
    let first = write(&t, "a", None).await;
    let position = expect(&mut listener, &[first]).await;
    let other = write(&t, "b", None).await;
    let second = write(&t, "a", None).await;
    assert_eq!(admin.cleanup_published(Duration::ZERO).await.unwrap(), 1);
    expect(&mut resume(&t, &position).await, &[other, second]).await;

    set(&t, other, &published).await;
    assert_eq!(admin.cleanup_published(Duration::ZERO).await.unwrap(), 1);
    assert_eq!(
        next_notice(&mut resume(&t, &position).await).await,
        MissedReason::Deleted
    );
    let builder = polling(&t).listen().topics(["a"]).resume_after(&position);
    expect(&mut builder.start().await.unwrap(), &[second]).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_resume_covers_sequences_that_are_far_apart(t: TestDb) {
    let mut listener = listen(&polling(&t)).await;
    let start = listener.start_position().to_owned();
    let sequences = [1, 10_000, 10_001, 25_000, 1_000_000_000_000];
    insert(&t, &t.db, &sequences).await;
    expect(&mut listener, &sequences).await;
    expect(&mut resume(&t, &start).await, &sequences).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn deleting_the_newest_event_causes_no_notice(t: TestDb) {
    let mut listener = listen(&polling(&t)).await;
    for sequence in 1..=3 {
        insert(&t, &t.db, &[sequence]).await;
        expect(&mut listener, &[sequence]).await;
        t.execute("DELETE FROM hare_outbox").await;
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn reused_sequences_are_delivered_after_a_notice(t: TestDb) {
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    insert(&t, &t.db, &[1, 2, 3, 4]).await;
    drop(listen(&feed).await);
    expect(&mut listener, &[1, 2, 3, 4]).await;
    t.execute("DELETE FROM hare_outbox WHERE sequence > 1")
        .await;
    insert(&t, &t.db, &[2, 3]).await;
    drop(listen(&feed).await);
    assert_eq!(
        next_notice(&mut listener).await,
        MissedReason::SequencesReused
    );
    let position = expect(&mut listener, &[2]).await;
    expect(&mut listener, &[3]).await;
    expect(&mut resume(&t, &position).await, &[3]).await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_late_commit_reaches_live_and_resuming_listeners(t: TestDb) {
    let mut live = listen(&polling(&t)).await;
    let (slow, late) = write_uncommitted(&t).await;
    let early = write(&t, "t", None).await;
    let position = expect(&mut live, &[early]).await;
    let mut resumed_before = resume(&t, &position).await;
    slow.commit().await.unwrap();
    let mut resumed_after = resume(&t, &position).await;
    let next = write(&t, "t", None).await;
    for listener in [&mut live, &mut resumed_before, &mut resumed_after] {
        let position = expect(listener, &[late]).await;
        expect(listener, &[next]).await;
        expect(&mut resume(&t, &position).await, &[next]).await;
    }
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_late_commit_that_reuses_a_sequence_is_delivered_after_a_notice(t: TestDb) {
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    insert(&t, &t.db, &[1, 2]).await;
    drop(listen(&feed).await);
    expect(&mut listener, &[1, 2]).await;
    t.execute("DELETE FROM hare_outbox WHERE sequence = 2")
        .await;
    insert(&t, &t.db, &[3]).await;
    let slow = t.db.begin().await.unwrap();
    insert(&t, &slow, &[2]).await;
    drop(listen(&feed).await);
    expect(&mut listener, &[3]).await;
    slow.commit().await.unwrap();
    drop(listen(&feed).await);
    assert_eq!(
        next_notice(&mut listener).await,
        MissedReason::SequencesReused
    );
    expect(&mut listener, &[2]).await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_late_commit_outlasts_the_closing_of_other_gaps(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    let mut tail = admin.tail(0);
    assert!(tail.next().await.unwrap().is_empty());
    let mut listener = listen(&polling(&t)).await;
    let (slow, late) = write_uncommitted(&t).await;
    let sequences = with_many_gaps();
    insert(&t, &t.db, &sequences).await;
    expect(&mut listener, &sequences).await;
    while !tail.next().await.unwrap().is_empty() {}
    slow.commit().await.unwrap();
    expect(&mut listener, &[late]).await;
    assert_eq!(tail.next().await.unwrap()[0].sequence, late);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_transaction_that_is_older_than_the_feed_is_not_missed(t: TestDb) {
    let (slow, late) = write_uncommitted(&t).await;
    insert(&t, &t.db, &[2, 10_000]).await;
    let mut listener = listen(&polling(&t)).await;
    let role = Role::new(&t).await;
    role.grant_only(&["SELECT ON hare_outbox", "SELECT ON hare_horizon"])
        .await;
    let mut other_role = listen(&LiveFeed::new(role.db.clone())).await;
    slow.commit().await.unwrap();
    expect(&mut listener, &[late]).await;
    if t.backend == Backend::Postgres {
        assert_eq!(next_notice(&mut other_role).await, MissedReason::LateCommit);
    } else {
        expect(&mut other_role, &[late]).await;
    }
    drop(other_role);
    role.drop().await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn the_rollback_of_a_transaction_that_is_older_than_the_feed_causes_no_notice(t: TestDb) {
    let (slow, _) = write_uncommitted(&t).await;
    // Too many sequences for a checksum.
    insert(&t, &t.db, &[2, 2_000_000]).await;
    let feed = polling(&t);
    let mut listener = listen(&feed).await;
    slow.rollback().await.unwrap();
    if t.backend == Backend::Postgres {
        eventually(async || listen(&feed).await.start_position().starts_with("4.")).await;
    }
    insert(&t, &t.db, &[2_000_001]).await;
    expect(&mut listener, &[2_000_001]).await;
}

#[on_backends(postgres, mariadb, mysql)]
async fn an_untracked_gap_causes_a_notice_only_if_it_is_committed(t: TestDb) {
    let sequences = with_many_gaps();
    let gaps = Vec::from_iter(sequences.iter().map(|sequence| sequence - 1));
    for is_committed in [false, true] {
        t.execute("DELETE FROM hare_outbox").await;
        let feed = polling(&t);
        let mut listener = listen(&feed).await;
        let slow = t.db.begin().await.unwrap();
        insert(&t, &slow, &gaps).await;
        insert(&t, &t.db, &sequences).await;
        let position = expect(&mut listener, &sequences).await;
        if is_committed {
            slow.commit().await.unwrap();
            while let Some(FeedItem::Event(_)) = within(listener.next()).await {}
            assert_eq!(
                next_notice(&mut resume(&t, &position).await).await,
                MissedReason::LateCommit
            );
        } else {
            slow.rollback().await.unwrap();
            // A position starts with `4` again once the feed has found that all gaps are final.
            eventually(async || listen(&feed).await.start_position().starts_with("4.")).await;
            insert(&t, &t.db, &[4000]).await;
            expect(&mut listener, &[4000]).await;
        }
    }
}

/// The row of a blocked `INSERT`, or of another cluster node, is invisible until it is stored.
#[on_backends(mariadb, mysql)]
async fn a_commit_in_a_gap_that_looked_empty_causes_a_notice(t: TestDb) {
    let mut listener = listen(&polling(&t)).await;
    // With so many gaps, the grace period of the oldest ends early.
    let sequences = with_many_gaps();
    insert(&t, &t.db, &sequences).await;
    expect(&mut listener, &sequences).await;
    for late in [1, 2] {
        insert(&t, &t.db, &[late]).await;
        assert_eq!(next_notice(&mut listener).await, MissedReason::LateCommit);
    }
    insert(&t, &t.db, &[4000]).await;
    expect(&mut listener, &[4000]).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failover_to_a_server_with_a_slow_clock_causes_a_notice(t: TestDb) {
    insert(&t, &t.db, &[1, 1000, 2000]).await;
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    t.execute("DELETE FROM hare_outbox WHERE sequence > 1")
        .await;
    for reused in [2, 3] {
        insert(&t, &t.db, &[reused]).await;
        set(&t, reused, &format!("created_at = {}", at(&t, -60.0))).await;
        drop(listen(&feed).await);
        assert_eq!(
            next_notice(&mut listener).await,
            MissedReason::SequencesReused
        );
    }
    insert(&t, &t.db, &[2001]).await;
    drop(listen(&feed).await);
    expect(&mut listener, &[2001]).await;
}

#[on_backends(postgres)]
async fn an_undecodable_event_is_skipped_with_a_notice(t: TestDb) {
    let mut listener = listen(&polling(&t)).await;
    t.insert_event("hare_outbox", &[("created_at", "'infinity'".to_owned())])
        .await
        .unwrap();
    let next = write(&t, "t", None).await;
    assert_eq!(next_notice(&mut listener).await, MissedReason::Undecodable);
    expect(&mut listener, &[next]).await;
}

#[on_backends(sqlite)]
async fn a_slow_listener_gets_a_notice_and_continues(t: TestDb) {
    let feed = on_demand(&t).buffer(4);
    let mut slow = listen(&feed).await;
    insert(&t, &t.db, &[1, 2, 3, 4, 5, 6]).await;
    drop(listen(&feed).await);
    assert_eq!(next_notice(&mut slow).await, MissedReason::Lagged);
    expect(&mut slow, &[5, 6]).await;
}

#[on_backends(sqlite)]
async fn one_query_serves_all_listeners_and_the_last_one_stops_the_task(t: TestDb) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let wakeup = Arc::new(InProcessWakeup::new());
    let feed = LiveFeed::new(db)
        .wakeup(wakeup.clone())
        .poll_interval(60 * MINUTE);
    let owners_without_task = Arc::strong_count(&wakeup);
    let mut listeners = Vec::new();
    for _ in 0..5 {
        listeners.push(listen(&feed.clone()).await);
    }
    statements.take_all();
    let enqueued = outbox::enqueue(&t.db, message("t").wakeup(wakeup.clone()))
        .await
        .unwrap();
    for listener in &mut listeners {
        expect(listener, &[enqueued.event.sequence]).await;
    }
    // The periodic checks for deleted events may have been due.
    let mut queries = statements.take_all();
    queries.retain(|sql| !sql.contains("hare_horizon"));
    assert_eq!(queries.len(), 1);
    drop(listeners);
    eventually(async || Arc::strong_count(&wakeup) == owners_without_task).await;
}

#[on_backends(sqlite)]
async fn a_listener_survives_database_errors(t: TestDb) {
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    let missed = write(&t, "t", None).await;
    t.execute("ALTER TABLE hare_outbox RENAME TO moved").await;
    assert!(matches!(
        feed.listen().start().await,
        Err(Error::Database { .. })
    ));
    assert!(matches!(
        polling(&t).listen().start().await,
        Err(Error::Config(_))
    ));
    t.execute("ALTER TABLE moved RENAME TO hare_outbox").await;
    expect(&mut listener, &[missed]).await;
}

#[on_backends(sqlite)]
async fn a_custom_outbox_has_its_own_feed(t: Shop) {
    t.create_outboxes().await;
    let feed = LiveFeed::for_outbox::<billing::Entity>(t.db.clone())
        .poll_interval(Duration::from_millis(10));
    // The start and the listener can both move to another task.
    let mut listener = tokio::spawn(feed.listen().start()).await.unwrap().unwrap();
    t.insert_event("billing_outbox", &[]).await.unwrap();
    let Some(FeedItem::Event(event)) = within(listener.next()).await else {
        panic!("expected an event")
    };
    assert_eq!(event.event().origin, "till");
}

#[on_backends(sqlite)]
async fn start_reports_all_invalid_options(t: TestDb) {
    let feed = LiveFeed::new(t.db.clone())
        .poll_interval(Duration::ZERO)
        .stale_after(Duration::ZERO)
        .buffer(0);
    let started = feed
        .listen()
        .topics(["a*b"])
        .entity::<widget::billed::Entity>()
        .start()
        .await;
    let Err(Error::Config(error)) = started else {
        panic!("{started:?}")
    };
    let expected = [
        "`poll_interval` is 0ns",
        "`stale_after` is 0ns",
        "`buffer` is 0",
        "`a*b`",
        "`billing_outbox`",
    ];
    assert_eq!(error.problems.len(), expected.len(), "{error}");
    for (problem, text) in error.problems.iter().zip(expected) {
        assert!(problem.contains(text), "{problem}");
    }
}

#[on_backends(sqlite)]
async fn only_a_pattern_that_names_failure_events_selects_them(t: TestDb) {
    let feed = polling(&t);
    let select = async |pattern| feed.listen().topics([pattern]).start().await.unwrap();
    let wide = [listen(&feed).await, select("*").await, select("h*").await];
    let mut named = select("hare.failed.*").await;
    let failure = write(&t, "hare.failed.payments", None).await;
    let other = write(&t, "hello", None).await;
    for mut listener in wide {
        expect(&mut listener, &[other]).await;
    }
    expect(&mut named, &[failure]).await;
}
