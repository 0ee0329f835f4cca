//! Listing, retrying and removing dead letters.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::wakeup::{InProcessWakeup, OutboxWakeup};
use hare_seaorm::{Error, MemoryDelivery};
use hare_seaorm_tests::bench::{
    SECOND, at, execute_after, foreign_token, is_for, relay, relay_with_clock, row, sequences, set,
    write, write_keys,
};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::prelude::Uuid;

/// Turns events into dead letters with raw SQL, each with five failed attempts.
async fn mark_dead(t: &TestDb, dead: &[i64]) {
    for sequence in dead {
        let dead = at(t, -60.0);
        set(
            t,
            *sequence,
            &format!(
                "dead_lettered_at = {dead}, attempts = 5, claims = 2, last_error = 'refused', \
                 releases_key = true, next_attempt_at = {}",
                at(t, 600.0)
            ),
        )
        .await;
    }
}

async fn ids<const N: usize>(t: &TestDb, all: [i64; N]) -> [Uuid; N] {
    let mut ids = [Uuid::nil(); N];
    for (id, sequence) in ids.iter_mut().zip(all) {
        *id = row(t, sequence).await.id;
    }
    ids
}

async fn listed(admin: &OutboxAdmin, filter: &DeadLetterFilter) -> Vec<i64> {
    let page = admin.dead_letters().list(filter, 100, None).await.unwrap();
    page.iter().map(|letter| letter.sequence).collect()
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn retrying_a_dead_letter_resets_its_attempts_and_keeps_its_error(t: TestDb) {
    let [dead, behind, pending, published] = write_keys(&t, ["a", "a", "", ""]).await;
    mark_dead(&t, &[dead]).await;
    set(&t, dead, "releases_key = false").await;
    set(&t, published, &format!("published_at = {}", at(&t, -1.0))).await;
    set(&t, pending, "attempts = 3").await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone()).concurrency(1);
    assert_eq!(relay.flush(100).await.unwrap().delivered, 1);
    assert_eq!(sequences(&receiver.take()), [pending]);
    assert_eq!(
        admin(&t)
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        1
    );
    let again = row(&t, dead).await;
    assert_eq!(
        (
            again.attempts,
            again.claims,
            again.dead_lettered_at,
            again.releases_key
        ),
        (0, 0, None, false)
    );
    assert_eq!(again.last_error.as_deref(), Some("refused"));
    assert_eq!(
        admin(&t)
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        0
    );
    assert_eq!(relay.flush(100).await.unwrap().delivered, 2);
    assert_eq!(
        sequences(&receiver.take()),
        [dead, behind],
        "in the order of the key"
    );
    assert_eq!(row(&t, pending).await.attempts, 3);
}

#[on_every_backend]
async fn retry_waiting_makes_events_in_backoff_due_immediately(t: TestDb) {
    let [failed, behind, delayed, dead] = write_keys(&t, ["a", "a", "", ""]).await;
    let foreign = write(&t, "other", None).await;
    let later = at(&t, 3600.0);
    for sequence in [failed, foreign] {
        set(
            &t,
            sequence,
            &format!("attempts = 9, next_attempt_at = {later}"),
        )
        .await;
    }
    set(&t, delayed, &format!("next_attempt_at = {later}")).await;
    mark_dead(&t, &[dead]).await;
    let receiver = MemoryDelivery::new();
    let wakeup = RecordingWakeup::default();
    let relay = relay(&t.db, receiver.clone())
        .topics(["shop.*"])
        .concurrency(1);
    let admin = admin(&t)
        .topics(["shop.*"])
        .wakeup(Arc::new(wakeup.clone()));
    assert_eq!(relay.flush(100).await.unwrap().claimed, 0);
    assert_eq!(admin.retry_waiting().await.unwrap(), 1);
    assert_eq!(wakeup.take(), [["shop.order"]]);
    assert_eq!(
        row(&t, failed).await.attempts,
        9,
        "the attempts are not reset"
    );
    assert_eq!(relay.flush(100).await.unwrap().delivered, 2);
    assert_eq!(sequences(&receiver.take()), [failed, behind]);
    assert_eq!(admin.retry_waiting().await.unwrap(), 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_retried_dead_letter_is_found_by_the_next_claim_despite_the_cursor(t: TestDb) {
    let [dead, ..] = write_keys(&t, [""; 12]).await;
    mark_dead(&t, &[dead]).await;
    let mut db = t.another_pool(1).await;
    let slow_next_claim = Arc::new(AtomicBool::new(false));
    let is_slow = Arc::clone(&slow_next_claim);
    db.set_metric_callback(move |info| {
        // Simulates a long queue of dead rows that an old snapshot keeps from being vacuumed.
        if is_for(&info.statement.sql, "claiming events") && is_slow.swap(false, Ordering::SeqCst) {
            std::thread::sleep(SECOND);
        }
    });
    let receiver = MemoryDelivery::new();
    let relay = relay(&db, receiver.clone()).batch_size(2);
    // Claims use the cursor only after two slow rescans.
    for _ in 0..2 {
        slow_next_claim.store(true, Ordering::SeqCst);
        relay.poll_once().await.unwrap();
    }
    // This event is before the cursor, like one that was committed late.
    let late = receiver.take()[0].sequence;
    set(&t, late, "published_at = NULL").await;
    assert_eq!(
        admin(&t)
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        1
    );
    relay.poll_once().await.unwrap();
    let delivered = sequences(&receiver.take());
    assert!(
        delivered.contains(&dead) && !delivered.contains(&late),
        "{delivered:?}"
    );
    relay.flush(100).await.unwrap();
    assert!(
        sequences(&receiver.take()).contains(&late),
        "a later claim finds the event before the cursor"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_retry_signals_the_topics_retried(t: TestDb) {
    let first = write(&t, "a.one", None).await;
    let second = write(&t, "a.two", None).await;
    let third = write(&t, "a.two", None).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(|_: &Model| Some(DeliveryError::failed("refused")));
    let wakeup = RecordingWakeup::default();
    let admin = admin(&t).wakeup(Arc::new(wakeup.clone()));
    let waking = Arc::new(InProcessWakeup::new());
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.max_delivery_attempts(1).wakeup(waking.clone());
    let handle = relay.start().await.unwrap();
    // All events have failed, and the next poll is a day away.
    within(clock.until_idle()).await;
    assert_eq!(
        listed(&admin, &DeadLetterFilter::all()).await,
        [first, second, third]
    );
    receiver.recover();
    assert_eq!(
        admin
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        3
    );
    assert_eq!(wakeup.take(), [["a.one", "a.two"]]);
    waking.signal(&[]).await.unwrap();
    within(receiver.wait_for(3)).await;
    assert_eq!(
        admin
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        0
    );
    assert!(wakeup.take().is_empty(), "nothing was retried");
    within(handle.stop()).await;
    for sequence in [first, second, third] {
        assert!(row(&t, sequence).await.published_at.is_some());
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_removal_signals_the_unblocked_events(t: TestDb) {
    let [removed, behind, old, behind_old] = write_keys(&t, ["a", "a", "b", "b"]).await;
    mark_dead(&t, &[removed, old]).await;
    t.execute("UPDATE hare_outbox SET releases_key = false")
        .await;
    let [removed] = ids(&t, [removed]).await;
    let receiver = MemoryDelivery::new();
    let wakeup = RecordingWakeup::default();
    let admin = admin(&t).wakeup(Arc::new(wakeup.clone()));
    let waking = Arc::new(InProcessWakeup::new());
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.wakeup(waking.clone());
    let handle = relay.start().await.unwrap();
    // The next poll is a day away.
    within(clock.until_idle()).await;
    assert_eq!(
        admin
            .dead_letters()
            .remove(&DeadLetterFilter::all().ids([removed]))
            .await
            .unwrap(),
        1
    );
    assert_eq!(
        wakeup.take(),
        [[""; 0]],
        "the unblocked events may have any topic"
    );
    waking.signal(&[]).await.unwrap();
    within(receiver.wait_for(1)).await;
    assert_eq!(
        admin
            .dead_letters()
            .remove(&DeadLetterFilter::all().ids([removed]))
            .await
            .unwrap(),
        0
    );
    assert!(wakeup.take().is_empty(), "nothing was removed");
    within(clock.until_idle()).await;
    assert_eq!(admin.cleanup_dead_lettered(SECOND).await.unwrap(), 1);
    assert_eq!(wakeup.take(), [[""; 0]]);
    waking.signal(&[]).await.unwrap();
    within(receiver.wait_for(2)).await;
    within(handle.stop()).await;
    assert_eq!(sequences(&receiver.take()), [behind, behind_old]);
}

#[on_every_backend]
async fn topics_and_ids_combine_within_the_handles_own_topics(t: TestDb) {
    let mut all = Vec::new();
    for topic in ["a.one", "a.two", "a.two", "a.secret.x", "b.one", "A.one"] {
        all.push(write(&t, topic, None).await);
    }
    let all: [i64; 6] = all.try_into().unwrap();
    mark_dead(&t, &all).await;
    let pending = write(&t, "a.one", None).await;
    let [one, two, three, secret, foreign, _] = all;
    let [one_id, two_id, _, secret_id, foreign_id, other_case] = ids(&t, all).await;
    let [pending_id] = ids(&t, [pending]).await;
    let admin = admin(&t).topics(["a.one", "a.two"]);
    let everything = DeadLetterFilter::all;

    assert_eq!(listed(&admin, &everything()).await, [one, two, three]);
    assert_eq!(
        listed(&admin, &everything().topics(["a.two"])).await,
        [two, three]
    );
    assert_eq!(
        listed(&admin, &everything().topics(["a.*"])).await,
        [one, two, three]
    );
    assert_eq!(
        listed(&admin, &everything().topics(["*"])).await,
        [one, two, three]
    );
    assert_eq!(
        listed(&admin, &everything().topics(["a.t*"]).ids([one_id, two_id])).await,
        [two]
    );
    assert_eq!(
        listed(
            &admin,
            &everything().ids([pending_id, secret_id, foreign_id, one_id])
        )
        .await,
        [one]
    );
    assert_eq!(listed(&admin, &everything().ids([])).await, [0; 0]);
    for none in [
        everything().topics(["b.*"]),
        everything().topics(["a.secret.*"]),
        everything().ids([]),
        everything().ids([
            secret_id,
            foreign_id,
            pending_id,
            other_case,
            Uuid::now_v7(),
        ]),
    ] {
        assert_eq!(listed(&admin, &none).await, [0; 0], "{none:?}");
        assert_eq!(
            admin.dead_letters().retry(&none).await.unwrap(),
            0,
            "{none:?}"
        );
        assert_eq!(
            admin.dead_letters().remove(&none).await.unwrap(),
            0,
            "{none:?}"
        );
    }
    assert_eq!(admin.dead_letters().show(secret_id).await.unwrap(), []);
    assert_eq!(admin.dead_letters().show(pending_id).await.unwrap(), []);
    assert_eq!(
        admin.dead_letters().show(two_id).await.unwrap()[0].event,
        row(&t, two).await
    );

    assert_eq!(
        admin
            .dead_letters()
            .remove(&everything().topics(["a.two"]).ids([two_id]))
            .await
            .unwrap(),
        1
    );
    assert_eq!(
        admin
            .dead_letters()
            .retry(&everything().topics(["a.two"]))
            .await
            .unwrap(),
        1
    );
    assert_eq!(listed(&admin, &everything()).await, [one]);
    assert_eq!(
        sequences(&t.outbox().await),
        [one, three, secret, foreign, all[5], pending]
    );
    assert!(
        row(&t, secret).await.dead_lettered_at.is_some()
            && row(&t, foreign).await.dead_lettered_at.is_some()
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn list_returns_pages_with_every_field_except_the_body(t: TestDb) {
    let all = write_keys(&t, ["a", "b", "", "a", "b"]).await;
    mark_dead(&t, &all).await;
    set(&t, all[3], "releases_key = false").await;
    let admin = admin(&t);
    let dead = admin.dead_letters();
    let (mut pages, mut after) = (Vec::new(), None);
    loop {
        let page = dead.list(&DeadLetterFilter::all(), 2, after).await.unwrap();
        let Some(last) = page.last() else { break };
        after = Some(last.sequence);
        pages.push(page);
    }
    assert_eq!(pages.iter().map(Vec::len).collect::<Vec<_>>(), [2, 2, 1]);
    let letters = pages.concat();
    for (letter, row) in letters.iter().zip(t.outbox().await) {
        assert_eq!(
            (
                letter.sequence,
                letter.id,
                &letter.topic,
                &letter.ordering_key,
                letter.created_at
            ),
            (
                row.sequence,
                row.id,
                &row.topic,
                &row.ordering_key,
                row.created_at
            )
        );
        assert_eq!(
            (
                Some(letter.dead_lettered_at),
                letter.attempts,
                &letter.last_error,
                letter.releases_key
            ),
            (
                row.dead_lettered_at,
                row.attempts,
                &row.last_error,
                row.releases_key
            )
        );
    }
    assert!(!letters[3].releases_key && letters[4].releases_key);
}

// PostgreSQL's `json` type rejects invalid JSON.
#[on_backends(sqlite, matrix(mariadb, mysql))]
async fn a_dead_letter_that_cannot_be_read_is_listed_and_can_be_removed(t: TestDb) {
    let [broken, behind] = write_keys(&t, ["a", "a"]).await;
    set(&t, broken, "payload = '{not json'").await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone()).max_delivery_attempts(1);
    relay.flush(100).await.unwrap();
    let listed = admin(&t)
        .dead_letters()
        .list(&DeadLetterFilter::all(), 10, None)
        .await
        .unwrap();
    assert_eq!(listed.len(), 1);
    assert!(
        listed[0]
            .last_error
            .as_ref()
            .unwrap()
            .contains("cannot be read")
    );
    assert!(matches!(
        admin(&t).dead_letters().show(listed[0].id).await,
        Err(Error::Database { .. })
    ));
    assert_eq!(
        admin(&t)
            .dead_letters()
            .remove(&DeadLetterFilter::all().ids([listed[0].id]))
            .await
            .unwrap(),
        1
    );
    relay.flush(100).await.unwrap();
    assert_eq!(
        sequences(&receiver.take()),
        [behind],
        "the key is unblocked"
    );
}

#[on_every_backend]
async fn more_than_one_batch_is_retried_and_removed(t: TestDb) {
    let first = write(&t, "many", None).await;
    t.execute(&format!(
        "UPDATE hare_outbox SET dead_lettered_at = {}",
        at(&t, -1.0)
    ))
    .await;
    // Doubled eleven times: 2048.
    for _ in 0..11 {
        let id = match t.backend {
            Backend::Postgres => "gen_random_uuid()",
            Backend::MariaDb | Backend::MySql => "UNHEX(REPLACE(UUID(), '-', ''))",
            Backend::Sqlite => "randomblob(16)",
        };
        t.execute(&format!(
            "INSERT INTO hare_outbox (id, topic, payload, headers, dead_lettered_at) \
             SELECT {id}, topic, payload, headers, dead_lettered_at FROM hare_outbox"
        ))
        .await;
    }
    let admin = admin(&t);
    assert_eq!(
        admin
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        2048
    );
    t.execute(&format!(
        "UPDATE hare_outbox SET dead_lettered_at = {} WHERE sequence > {first}",
        at(&t, -1.0)
    ))
    .await;
    assert_eq!(
        admin
            .dead_letters()
            .remove(&DeadLetterFilter::all())
            .await
            .unwrap(),
        2047
    );
    assert_eq!(sequences(&t.outbox().await), [first]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_concurrently_retried_dead_letter_is_neither_removed_nor_retried_again(t: TestDb) {
    let t = Arc::new(t);
    for removes in [true, false] {
        let [event] = write_keys(&t, [""]).await;
        mark_dead(&t, &[event]).await;
        let mut db = t.another_pool(2).await;
        // Another operator retries the event first, and it fails once more.
        let retried = format!(
            "UPDATE hare_outbox SET dead_lettered_at = NULL, attempts = 1 WHERE sequence = {event}"
        );
        execute_after(&mut db, &t, "listing failed events", retried);
        let admin = OutboxAdmin::new(db);
        let (dead, all) = (admin.dead_letters(), DeadLetterFilter::all());
        let changed = if removes {
            dead.remove(&all).await
        } else {
            dead.retry(&all).await
        };
        assert_eq!(changed.unwrap(), 0);
        assert_eq!(row(&t, event).await.attempts, 1);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_lease_survives_a_retry(t: TestDb) {
    let [event] = write_keys(&t, [""]).await;
    mark_dead(&t, &[event]).await;
    let token = foreign_token(&t);
    set(
        &t,
        event,
        &format!(
            "lease_token = {token}, lease_until = {}, leased_by = 'someone'",
            at(&t, 600.0)
        ),
    )
    .await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone());
    assert_eq!(
        admin(&t)
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        1
    );
    assert_eq!(
        relay.flush(100).await.unwrap().claimed,
        0,
        "the lease holder still owns the event"
    );
}

#[on_backends(sqlite)]
async fn invalid_filters_and_page_sizes_are_rejected_with_every_problem(t: TestDb) {
    let admin = admin(&t);
    let filter = DeadLetterFilter::all()
        .topics(["a*b", ""])
        .ids((0..10_001).map(|_| Uuid::now_v7()));
    let problems = |result: Result<(), Error>| match result {
        Err(Error::Config(error)) => error.problems,
        other => panic!("expected a configuration error, got {other:?}"),
    };
    let dead = admin.dead_letters();
    let found = problems(dead.list(&filter, 0, None).await.map(drop));
    assert_eq!(found.len(), 4, "{found:?}");
    for part in [
        "`topics` contains the invalid pattern `a*b`",
        "empty pattern",
        "10001 ids",
        "`limit` is 0",
    ] {
        assert!(
            found.iter().any(|problem| problem.contains(part)),
            "{part}: {found:?}"
        );
    }
    let empty = DeadLetterFilter::all().topics([""; 0]);
    for found in [
        problems(dead.retry(&empty).await.map(drop)),
        problems(dead.remove(&empty).await.map(drop)),
    ] {
        assert_eq!(
            found,
            ["`topics` is empty: pass at least one pattern, or omit the option"]
        );
    }
}

/// The retry spans several batches, and each retried event immediately becomes a dead letter again.
#[tokio::test]
async fn a_retry_visits_each_dead_letter_once() {
    let t = TestDb::new(Backend::Sqlite).await;
    write(&t, "many", None).await;
    let now = at(&t, -1.0);
    t.execute(&format!("UPDATE hare_outbox SET dead_lettered_at = {now}"))
        .await;
    for _ in 0..11 {
        t.execute(
            "INSERT INTO hare_outbox (id, topic, payload, headers, dead_lettered_at) \
             SELECT randomblob(16), topic, payload, headers, dead_lettered_at FROM hare_outbox",
        )
        .await;
    }
    t.execute(&format!(
        "CREATE TRIGGER fails AFTER UPDATE ON hare_outbox WHEN NEW.dead_lettered_at IS NULL BEGIN \
         UPDATE hare_outbox SET dead_lettered_at = {now} WHERE sequence = NEW.sequence; END"
    ))
    .await;
    let admin = admin(&t);
    let retried =
        within(async { admin.dead_letters().retry(&DeadLetterFilter::all()).await }).await;
    assert_eq!(retried.unwrap(), 2048);
}

/// The futures are `Send`, so a web handler or a spawned task can retry and remove dead letters.
#[tokio::test]
async fn retrying_and_removing_may_run_in_a_task() {
    fn may_be_spawned(_: impl Future<Output = ()> + Send + 'static) {}
    let db = sea_orm::Database::connect("sqlite::memory:").await.unwrap();
    let admin = OutboxAdmin::new(db);
    may_be_spawned(async move {
        let all = hare_seaorm::relay::DeadLetterFilter::all();
        admin.dead_letters().retry(&all).await.unwrap();
        admin.dead_letters().remove(&all).await.unwrap();
    });
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn another_dead_letter_that_reuses_the_sequence_is_left_alone(t: TestDb) {
    let t = Arc::new(t);
    for is_retry in [true, false] {
        let dead = write(&t, "a", None).await;
        mark_dead(&t, &[dead]).await;
        let filter = DeadLetterFilter::all().ids([row(&t, dead).await.id]);
        // A failover between the statement that finds the event and the one that changes it.
        let failover = format!("UPDATE hare_outbox SET id = {}", foreign_token(&t));
        let mut db = t.another_pool(1).await;
        execute_after(&mut db, &t, "listing failed events", failover);
        let admin = OutboxAdmin::new(db);
        let letters = admin.dead_letters();
        let changed = if is_retry {
            letters.retry(&filter).await
        } else {
            letters.remove(&filter).await
        };
        assert_eq!(changed.unwrap(), 0);
        assert!(row(&t, dead).await.dead_lettered_at.is_some());
        t.execute("DELETE FROM hare_outbox").await;
    }
}
