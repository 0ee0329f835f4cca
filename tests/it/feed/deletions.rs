//! Notices for deleted and erased events, and their absence if nothing was missed.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::feed::{Listener, MissedReason};
use hare_seaorm::relay::Retention;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{LiveFeed, MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::bench::{at, set, write};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::ConnectionTrait;

use super::{expect, insert, listen, next_notice, on_demand, polling, resume, write_uncommitted};

pub(super) const HOUR: f64 = 3600.0;

pub(super) const ERASED: &str = concat!(
    r#"{"changed":null,"model":"a.Loan","occurred_at":"2026-12-01T12:00:00+00:00","#,
    r#""operation":"insert","pk":7}"#
);

/// Writes an event that was created `age` seconds ago.
pub(super) async fn write_old(t: &TestDb, topic: &str, age: f64) -> i64 {
    let sequence = write(t, topic, None).await;
    set(t, sequence, &format!("created_at = {}", at(t, -age))).await;
    sequence
}

/// Has a cleanup delete this event.
pub(super) async fn clean_up(t: &TestDb, sequence: i64) {
    set(t, sequence, &format!("published_at = {}", at(t, -60.0))).await;
    let admin = OutboxAdmin::new(t.db.clone());
    assert_eq!(admin.cleanup_published(Duration::ZERO).await.unwrap(), 1);
}

async fn listen_to(feed: &LiveFeed, topic: &str, position: &str) -> Listener {
    let builder = feed.listen().topics([topic]).resume_after(position);
    within(builder.start()).await.unwrap()
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_deletion_before_the_feed_started_causes_no_notice(t: TestDb) {
    clean_up(&t, write_old(&t, "a", HOUR).await).await;
    write(&t, "a", None).await;
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    let first = write(&t, "a", None).await;
    drop(listen(&feed).await);
    let position = expect(&mut listener, &[first]).await;
    let second = write(&t, "a", None).await;
    expect(&mut resume(&t, &position).await, &[second]).await;
    let position = expect(&mut resume(&t, listener.start_position()).await, &[first]).await;
    expect(&mut resume(&t, &position).await, &[second]).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_position_from_a_new_feed_survives_the_retention_of_older_events(t: TestDb) {
    clean_up(&t, write_old(&t, "a", 2.0 * HOUR).await).await;
    let older = write_old(&t, "a", HOUR).await;
    write(&t, "a", None).await;
    let listener = listen(&on_demand(&t)).await;
    clean_up(&t, older).await;
    let next = write(&t, "a", None).await;
    expect(&mut resume(&t, listener.start_position()).await, &[next]).await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_new_feed_receives_a_late_commit_below_an_old_event(t: TestDb) {
    let (slow, late) = write_uncommitted(&t).await;
    write_old(&t, "a", HOUR).await;
    let mut listener = listen(&polling(&t)).await;
    slow.commit().await.unwrap();
    expect(&mut listener, &[late]).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_position_in_an_emptied_outbox_causes_a_notice_only_after_a_loss(t: TestDb) {
    let old = write_old(&t, "a", HOUR).await;
    let running = on_demand(&t);
    let _listener = listen(&running).await;
    clean_up(&t, old).await;
    let listeners = [listen(&running).await, listen(&on_demand(&t)).await];
    let next = write(&t, "a", None).await;
    for listener in &listeners {
        expect(&mut resume(&t, listener.start_position()).await, &[next]).await;
    }
    clean_up(&t, next).await;
    for listener in &listeners {
        let mut resumed = resume(&t, listener.start_position()).await;
        assert_eq!(next_notice(&mut resumed).await, MissedReason::Deleted);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_position_in_an_emptied_outbox_detects_reused_sequences(t: TestDb) {
    let old = write_old(&t, "a", HOUR).await;
    let feed = on_demand(&t);
    let _listener = listen(&feed).await;
    clean_up(&t, old).await;
    let listener = listen(&feed).await;
    insert(&t, &t.db, &[old]).await;
    let mut resumed = resume(&t, listener.start_position()).await;
    assert_eq!(
        next_notice(&mut resumed).await,
        MissedReason::UnknownPosition
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_retention_of_other_topics_causes_no_notice(t: TestDb) {
    let old = write_old(&t, "busy", HOUR).await;
    let listener = listen_to(&on_demand(&t), "quiet", "").await;
    clean_up(&t, old).await;
    let next = write(&t, "quiet", None).await;
    let mut resumed = listen_to(&on_demand(&t), "quiet", listener.start_position()).await;
    expect(&mut resumed, &[next]).await;
}

#[on_every_backend]
async fn the_position_of_a_quiet_listener_outlives_retention(t: TestDb) {
    write_old(&t, "kept", 3.0 * HOUR).await;
    let feed = on_demand(&t);
    let mut listener = listen_to(&feed, "quiet", "").await;
    let received = write_old(&t, "quiet", 2.0 * HOUR).await;
    let other = write_old(&t, "busy", HOUR).await;
    drop(listen(&feed).await);
    expect(&mut listener, &[received]).await;
    for expired in [received, other] {
        clean_up(&t, expired).await;
    }
    // First the newest event is deleted, and then it is a retained one.
    for _ in 0..2 {
        drop(listen(&feed).await);
        let next = write(&t, "quiet", None).await;
        drop(listen(&feed).await);
        // The position must not pass an event that is still queued.
        let mut resumed = listen_to(&on_demand(&t), "quiet", &listener.position()).await;
        expect(&mut resumed, &[next]).await;
        expect(&mut listener, &[next]).await;
        write(&t, "busy", None).await;
    }
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_deleted_late_commit_below_the_horizon_causes_a_notice(t: TestDb) {
    clean_up(&t, write_old(&t, "t", HOUR).await).await;
    let (slow, late) = write_uncommitted(&t).await;
    let created_at = at(&t, -2.0 * HOUR);
    let sql = format!("UPDATE hare_outbox SET created_at = {created_at} WHERE sequence = {late}");
    slow.execute_unprepared(&sql).await.unwrap();
    write(&t, "t", None).await;
    // The writer's own role would see that the transaction is not two hours old.
    let role = Role::new(&t).await;
    role.grant_only(&["SELECT ON hare_outbox", "SELECT ON hare_horizon"])
        .await;
    let listener = listen(&LiveFeed::new(role.db.clone())).await;
    slow.commit().await.unwrap();
    clean_up(&t, late).await;
    let mut resumed = resume(&t, listener.start_position()).await;
    assert_eq!(next_notice(&mut resumed).await, MissedReason::Deleted);
    drop(listener);
    role.drop().await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn deletion_on_delivery_notifies_the_listeners_of_that_topic(t: TestDb) {
    let feed = on_demand(&t);
    let mut mail = listen_to(&feed, "mail", "").await;
    let mut other = listen_to(&feed, "other", "").await;
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new())
        .retention(Retention::new().published(Duration::ZERO));
    write(&t, "mail", None).await;
    relay.flush(10).await.unwrap();
    drop(listen(&feed).await);
    write(&t, "mail", None).await;
    let next = write(&t, "other", None).await;
    drop(listen(&feed).await);
    assert_eq!(next_notice(&mut mail).await, MissedReason::Deleted);
    expect(&mut other, &[next]).await;
}

#[on_every_backend]
async fn deleting_a_late_commit_on_delivery_renews_the_horizon(t: TestDb) {
    let clock = TestClock::new();
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new())
        .clock(clock.clone())
        .retention(Retention::new().published(Duration::ZERO));
    // For the relay, the second event is an hour old, and precedes the first horizon.
    for _ in 0..2 {
        write(&t, "mail", None).await;
        relay.flush(10).await.unwrap();
        clock.advance(Duration::from_secs_f64(HOUR));
    }
    let renewed = format!("hare_horizon WHERE deleted_until > {}", at(&t, HOUR));
    assert_eq!(t.count(&renewed).await, 1);
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn a_feed_that_may_not_read_the_horizon_does_not_start(t: TestDb) {
    let role = Role::new(&t).await;
    role.grant_only(&["SELECT ON hare_outbox"]).await;
    let feed = LiveFeed::new(role.db.clone());
    let error = feed.listen().start().await.unwrap_err().to_string();
    assert!(
        error.contains("hare_horizon") && error.contains("GRANT SELECT"),
        "{error}"
    );
    role.grant_only(&["SELECT ON hare_outbox", "SELECT ON hare_horizon"])
        .await;
    let mut listener = listen(&feed).await;
    expect(&mut listener, &[write(&t, "a", None).await]).await;
    drop(listener);
    role.drop().await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_cleanup_notifies_a_connected_listener_only_of_unread_events(t: TestDb) {
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    for _ in 0..3 {
        let read = write(&t, "a", None).await;
        drop(listen(&feed).await);
        expect(&mut listener, &[read]).await;
        clean_up(&t, read).await;
    }
    clean_up(&t, write(&t, "a", None).await).await;
    let next = write(&t, "a", None).await;
    drop(listen(&feed).await);
    assert_eq!(next_notice(&mut listener).await, MissedReason::Deleted);
    expect(&mut listener, &[next]).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_cleanup_of_an_old_unread_event_notifies_a_connected_listener(t: TestDb) {
    write_old(&t, "a", 2.0 * HOUR).await;
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    clean_up(&t, write_old(&t, "a", HOUR).await).await;
    drop(listen(&feed).await);
    assert_eq!(next_notice(&mut listener).await, MissedReason::Deleted);
}

/// Makes `feed` read until its position lists no gap.
async fn close_gaps(feed: &LiveFeed) {
    eventually(async || listen(feed).await.start_position().split('.').count() <= 8).await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_cleanup_of_a_late_commit_notifies_a_connected_listener(t: TestDb) {
    let expired = write_old(&t, "other", 3.0 * HOUR).await;
    let feed = on_demand(&t);
    let mut listener = listen_to(&feed, "t", "").await;
    let mut other = listen_to(&feed, "other", "").await;
    let (slow, late) = write_uncommitted(&t).await;
    let early = write_old(&t, "t", HOUR).await;
    write(&t, "kept", None).await;
    drop(listen(&feed).await);
    expect(&mut listener, &[early]).await;
    clean_up(&t, expired).await;
    clean_up(&t, early).await;
    drop(listen(&feed).await);

    // This deletion does not move the horizon.
    slow.commit().await.unwrap();
    set(&t, late, &format!("created_at = {}", at(&t, -2.0 * HOUR))).await;
    clean_up(&t, late).await;
    close_gaps(&feed).await;
    let next = write(&t, "other", None).await;
    write(&t, "t", None).await;
    drop(listen(&feed).await);
    assert_eq!(next_notice(&mut listener).await, MissedReason::Deleted);
    expect(&mut other, &[next]).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_retention_of_all_but_a_very_old_event_causes_no_notice(t: TestDb) {
    insert(&t, &t.db, &[1, 1000, 2000]).await;
    t.execute(&format!(
        "UPDATE hare_outbox SET created_at = {}",
        at(&t, -HOUR)
    ))
    .await;
    let feed = on_demand(&t);
    let mut listener = listen(&feed).await;
    clean_up(&t, 1000).await;
    clean_up(&t, 2000).await;
    insert(&t, &t.db, &[2001]).await;
    drop(listen(&feed).await);
    expect(&mut listener, &[2001]).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn one_notice_replaces_erased_events(t: TestDb) {
    let feed = on_demand(&t);
    let live = listen(&feed).await;
    let mut other = listen_to(&feed, "other", "").await;
    for _ in 0..2 {
        let erased = write(&t, "a", None).await;
        set(&t, erased, &format!("payload = '{ERASED}'")).await;
    }
    let next = write(&t, "other", None).await;
    drop(listen(&feed).await);
    for mut listener in [resume(&t, live.start_position()).await, live] {
        assert_eq!(next_notice(&mut listener).await, MissedReason::Erased);
        expect(&mut listener, &[next]).await;
    }
    expect(&mut other, &[next]).await;
}
