//! A listener learns that its feed cannot read, and that it has recovered.

use std::assert_matches;
use std::time::Duration;

use futures_util::StreamExt;
use hare_seaorm::LiveFeed;
use hare_seaorm::feed::FeedItem;
use hare_seaorm_tests::bench::write;
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::{ConnectionTrait, TransactionTrait};

use super::{expect, insert, listen};

#[on_backends(sqlite)]
async fn failing_polls_make_a_listener_stale_by_default(t: TestDb) {
    let mut listener = listen(&LiveFeed::new(t.db.clone())).await;
    let outage = t.db.begin().await.unwrap();
    insert(&t, &outage, &[1, 2]).await;
    let hide = "ALTER TABLE hare_outbox RENAME TO moved";
    outage.execute_unprepared(hide).await.unwrap();
    outage.commit().await.unwrap();
    assert_matches!(within(listener.next()).await, Some(FeedItem::Stale));
    t.execute("ALTER TABLE moved RENAME TO hare_outbox").await;
    expect(&mut listener, &[1, 2]).await;
    assert_matches!(within(listener.next()).await, Some(FeedItem::Current));
}

#[on_backends(postgres, matrix(mariadb, mysql))]
async fn a_poll_that_hangs_makes_a_listener_stale(t: TestDb) {
    let db = t.another_pool(1).await;
    let feed = LiveFeed::new(db.clone())
        .poll_interval(Duration::from_millis(10))
        .stale_after(Duration::from_millis(50));
    let mut listener = listen(&feed).await;
    let only_connection = db.begin().await.unwrap();
    assert_matches!(within(listener.next()).await, Some(FeedItem::Stale));
    write(&t, "t", None).await;
    only_connection.rollback().await.unwrap();
    // A slow machine can make the feed stale again before the event.
    while !matches!(within(listener.next()).await, Some(FeedItem::Event(_))) {}
    while !matches!(within(listener.next()).await, Some(FeedItem::Current)) {}
}
