//! The backlog: pending events, their age, and dead letters.

use std::time::Duration;

use hare_seaorm::Error;
use hare_seaorm::testing::TestClock;
use hare_seaorm_tests::bench::{MINUTE, at, foreign_token, set, write, write_keys};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_backlog_counts_each_state(t: TestDb) {
    let admin = admin(&t);
    let empty = admin.status().await.unwrap().total;
    assert_eq!(
        (empty.pending, empty.oldest_pending_age, empty.dead_lettered),
        (0, None, 0)
    );
    let [
        published,
        dead,
        released,
        leased,
        later,
        failed,
        held,
        fresh,
    ] = write_keys(&t, ["", "a", "b", "", "", "", "a", ""]).await;
    set(&t, published, &format!("published_at = {}", at(&t, -1.0))).await;
    set(&t, dead, &format!("dead_lettered_at = {}", at(&t, -1.0))).await;
    set(
        &t,
        released,
        &format!("dead_lettered_at = {}, releases_key = true", at(&t, -1.0)),
    )
    .await;
    set(
        &t,
        leased,
        &format!(
            "lease_until = {}, lease_token = {}",
            at(&t, 60.0),
            foreign_token(&t)
        ),
    )
    .await;
    set(&t, later, &format!("next_attempt_at = {}", at(&t, 60.0))).await;
    set(&t, failed, "attempts = 1, last_error = 'refused'").await;
    let backlog = admin.status().await.unwrap().total;
    assert_eq!(
        (backlog.pending, backlog.dead_lettered),
        (5, 2),
        "events {held} and {fresh} are pending too"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_age_uses_the_earliest_due_time_and_the_database_clock(t: TestDb) {
    let [published, dead, first, second] = write_keys(&t, [""; 4]).await;
    set(
        &t,
        published,
        &format!("created_at = {0}, published_at = {0}", at(&t, -90_000.0)),
    )
    .await;
    set(
        &t,
        dead,
        &format!(
            "created_at = {0}, dead_lettered_at = {0}",
            at(&t, -80_000.0)
        ),
    )
    .await;
    set(&t, first, &format!("created_at = {}", at(&t, -100.0))).await;
    let clock = TestClock::new();
    let admin = admin(&t).clock(clock.clone());
    let age = || async {
        admin
            .status()
            .await
            .unwrap()
            .total
            .oldest_pending_age
            .unwrap()
            .as_secs_f64()
    };
    let initial_age = age().await;
    assert!((99.9..130.0).contains(&initial_age), "{initial_age}");
    clock.advance(60 * MINUTE);
    let an_hour_later = age().await;
    assert!((3699.9..3730.0).contains(&an_hour_later), "{an_hour_later}");
    // A delayed event ages from its due time. Until then, the other events determine the age.
    set(&t, second, &format!("created_at = {}", at(&t, 3_000.0))).await;
    set(
        &t,
        first,
        &format!(
            "created_at = {}, next_attempt_at = {}",
            at(&t, -90_000.0),
            at(&t, 1_800.0)
        ),
    )
    .await;
    let age_since_due = age().await;
    assert!((1799.9..1830.0).contains(&age_since_due), "{age_since_due}");
    set(&t, first, &format!("next_attempt_at = {}", at(&t, 7_200.0))).await;
    let age_of_second = age().await;
    assert!((599.9..630.0).contains(&age_of_second), "{age_of_second}");
    set(
        &t,
        second,
        &format!("next_attempt_at = {}", at(&t, 7_200.0)),
    )
    .await;
    assert_eq!(
        admin.status().await.unwrap().total.oldest_pending_age,
        Some(Duration::ZERO),
        "all pending events are delayed"
    );
    set(&t, first, "next_attempt_at = NULL").await;
    // An event whose `created_at` is in the future has an age of zero.
    set(&t, first, &format!("created_at = {}", at(&t, 720_000.0))).await;
    assert_eq!(
        admin.status().await.unwrap().total.oldest_pending_age,
        Some(Duration::ZERO)
    );
}

#[on_every_backend]
async fn the_backlog_counts_only_the_topics_of_the_handle(t: TestDb) {
    for topic in ["a.x", "a.secret.x", "b", "A.x", "exact"] {
        write(&t, topic, None).await;
        let dead = write(&t, topic, None).await;
        set(&t, dead, &format!("dead_lettered_at = {}", at(&t, -1.0))).await;
    }
    for (topics, expected) in [(&["*"][..], 5), (&["a.*", "exact"], 3), (&["c*"], 0)] {
        let status = admin(&t).topics(topics.to_vec()).status().await.unwrap();
        let total = status.total;
        assert_eq!((total.pending, total.dead_lettered), (expected, expected));
    }
    let bad = admin(&t).topics(["c*d"]);
    assert!(matches!(bad.status().await, Err(Error::Config(_))));
}
