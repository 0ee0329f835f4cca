//! Which events a relay claims.

use hare_seaorm::outbox::Model;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::bench::{
    Batches, MINUTE, SECOND, Seen, at, execute_after, foreign_token, is_for, manual_delivery,
    open_transactions, relay, relay_with_clock, row, sequences, set, write, write_keys,
};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, TransactionTrait};

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_batch_is_leased_while_it_is_delivered_and_no_transaction_is_open(t: TestDb) {
    let [first] = write_keys(&t, [""]).await;
    let (delivery, mut sends) = manual_delivery();
    let relay = relay(&t.db, delivery).name("the relay").lease(MINUTE);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let send = sends.next().await;
    let leased = row(&t, first).await;
    assert_eq!(leased.leased_by.as_deref(), Some("the relay"));
    assert_eq!(leased.claims, 1);
    assert_eq!(leased.lease_token, send.event.lease_token);
    let left = leased.lease_until.expect("the event is leased") - leased.created_at;
    assert!((59..90).contains(&left.num_seconds()), "{left}");
    assert_eq!(open_transactions(&t).await, 0);
    send.answer.send(Ok(())).unwrap();
    let outcome = polling.await.unwrap().unwrap();
    assert_eq!((outcome.claimed, outcome.delivered), (1, 1));
    let published = row(&t, first).await;
    assert_eq!(
        (
            published.leased_by,
            published.lease_token,
            published.lease_until,
            published.claims
        ),
        (None, None, None, 0)
    );
}

#[on_every_backend]
async fn only_deliverable_events_are_claimed_lowest_sequence_first(t: TestDb) {
    let [published, dead, later, leased, due, expired, fresh, beyond] =
        write_keys(&t, [""; 8]).await;
    let foreign = write(&t, "other.topic", None).await;
    let (past, future) = (at(&t, -0.5), at(&t, 60.0));
    set(&t, published, &format!("published_at = {past}")).await;
    set(&t, dead, &format!("dead_lettered_at = {past}")).await;
    set(&t, later, &format!("next_attempt_at = {future}")).await;
    set(&t, leased, &format!("lease_until = {future}")).await;
    set(&t, due, &format!("next_attempt_at = {past}")).await;
    set(&t, expired, &format!("lease_until = {past}")).await;
    // The writer's clock has no effect on the claim.
    set(&t, due, &format!("created_at = {future}")).await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone())
        .topics(["shop.order"])
        .batch_size(3)
        .concurrency(1);
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!((outcome.claimed, outcome.delivered), (3, 3));
    assert_eq!(sequences(&receiver.take()), [due, expired, fresh]);
    relay.flush(100).await.unwrap();
    assert_eq!(sequences(&receiver.take()), [beyond]);
    assert_eq!(row(&t, foreign).await.claims, 0);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn due_times_compare_at_whole_seconds_and_fractions(t: TestDb) {
    let [whole, half, soon] = write_keys(&t, [""; 3]).await;
    set(&t, whole, &format!("next_attempt_at = {}", at(&t, -1.0))).await;
    set(&t, half, &format!("next_attempt_at = {}", at(&t, -0.5))).await;
    set(&t, soon, &format!("next_attempt_at = {}", at(&t, 30.5))).await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.concurrency(1);
    relay.poll_once().await.unwrap();
    assert_eq!(sequences(&receiver.take()), [whole, half]);
    clock.advance(31 * SECOND);
    relay.poll_once().await.unwrap();
    assert_eq!(sequences(&receiver.take()), [soon]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_waits_for_every_earlier_unpublished_one_of_its_key(t: TestDb) {
    let future = at(&t, 60.0);
    let states = [
        ("waiting", format!("next_attempt_at = {future}")),
        (
            "failed",
            format!("next_attempt_at = {future}, attempts = 1, last_error = 'refused'"),
        ),
        (
            "leased",
            format!(
                "lease_until = {future}, lease_token = {}",
                foreign_token(&t)
            ),
        ),
        ("dead", format!("dead_lettered_at = {}", at(&t, -1.0))),
    ];
    for (key, state) in &states {
        let held = write(&t, "shop.order", Some(key)).await;
        set(&t, held, state).await;
        write(&t, "shop.order", Some(key)).await;
    }
    let [free, other] = write_keys(&t, ["", "other key"]).await;
    let receiver = MemoryDelivery::new();
    relay(&t.db, receiver.clone())
        .concurrency(1)
        .poll_once()
        .await
        .unwrap();
    assert_eq!(
        sequences(&receiver.take()),
        [free, other],
        "an event blocks only its own key"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_dead_letter_that_releases_its_key_blocks_nothing(t: TestDb) {
    let [dead, first, second] = write_keys(&t, ["a"; 3]).await;
    set(
        &t,
        dead,
        &format!("dead_lettered_at = {}, releases_key = true", at(&t, -1.0)),
    )
    .await;
    let receiver = MemoryDelivery::new();
    relay(&t.db, receiver.clone()).poll_once().await.unwrap();
    assert_eq!(sequences(&receiver.take()), [first, second]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_batch_holds_a_prefix_of_each_key_and_a_call_one_event_of_a_key(t: TestDb) {
    let [a1, a2, free, a3, b1] = write_keys(&t, ["a", "a", "", "a", "b"]).await;
    let batches = Batches::accepting();
    let seen = batches.seen.clone();
    let outcome = relay(&t.db, batches).poll_once().await.unwrap();
    assert_eq!((outcome.claimed, outcome.delivered), (5, 5));
    assert_eq!(
        *seen.lock().unwrap(),
        [vec![a1, free, b1], vec![a2], vec![a3]]
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn lane_length_limits_the_events_claimed_per_key(t: TestDb) {
    let [a1, a2, _, _, b1, free] = write_keys(&t, ["a", "a", "a", "a", "b", ""]).await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone())
        .batch_size(4)
        .lane_length(2)
        .concurrency(1);
    assert_eq!(relay.poll_once().await.unwrap().claimed, 4);
    let mut delivered = sequences(&receiver.take());
    delivered.sort_unstable();
    assert_eq!(delivered, [a1, a2, b1, free]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_lane_ends_before_the_first_event_that_cannot_be_delivered(t: TestDb) {
    let [first, waiting, last] = write_keys(&t, ["a"; 3]).await;
    set(&t, waiting, &format!("next_attempt_at = {}", at(&t, 60.0))).await;
    let receiver = MemoryDelivery::new();
    let outcome = relay(&t.db, receiver.clone()).poll_once().await.unwrap();
    assert_eq!(
        (outcome.claimed, sequences(&receiver.take())),
        (1, vec![first])
    );
    assert_eq!(row(&t, last).await.claims, 0);
}

#[on_every_backend]
async fn an_event_waits_for_an_earlier_one_of_a_topic_that_is_not_served(t: TestDb) {
    let foreign = write(&t, "a", Some("key")).await;
    let own = write(&t, "b", Some("key")).await;
    let again = write(&t, "a", Some("key")).await;
    let receiver = MemoryDelivery::new();
    let relay_b = relay(&t.db, receiver.clone()).topics(["b"]);
    assert_eq!(relay_b.poll_once().await.unwrap().claimed, 0);
    relay(&t.db, receiver.clone())
        .topics(["a"])
        .poll_once()
        .await
        .unwrap();
    assert_eq!(
        sequences(&receiver.take()),
        [foreign],
        "a lane ends at a topic that the relay does not serve"
    );
    relay_b.poll_once().await.unwrap();
    assert_eq!(sequences(&receiver.take()), [own]);
    assert_eq!(row(&t, again).await.published_at, None);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_parked_event_is_unparked_when_claimed_with_its_head(t: TestDb) {
    let [head, parked] = write_keys(&t, ["a"; 2]).await;
    let zone = if t.backend.is_mysql_family() {
        ""
    } else {
        "+00:00"
    };
    set(
        &t,
        parked,
        &format!("next_attempt_at = '9999-01-01 00:00:00.000001{zone}'"),
    )
    .await;
    let receiver = MemoryDelivery::new();
    relay(&t.db, receiver.clone()).poll_once().await.unwrap();
    let delivered = receiver.take();
    assert_eq!(
        (sequences(&delivered), delivered[1].next_attempt_at),
        (vec![head, parked], None)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_leased_event_is_claimed_only_after_its_lease_expires(t: TestDb) {
    let [event] = write_keys(&t, ["a"]).await;
    set(
        &t,
        event,
        &format!("lease_until = {}, leased_by = 'another'", at(&t, 30.0)),
    )
    .await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    assert_eq!(relay.poll_once().await.unwrap().claimed, 0);
    clock.advance(31 * SECOND);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn due_times_and_leases_use_the_database_clock(t: TestDb) {
    let [event] = write_keys(&t, [""]).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_next(1);
    let clock = TestClock::new();
    let relay = relay(&t.db, receiver.clone())
        .clock(clock.clone())
        .retry_base(MINUTE);
    relay.poll_once().await.unwrap();
    let failed = row(&t, event).await;
    // `created_at` also comes from the database clock.
    let wait = failed.next_attempt_at.expect("a retry is scheduled") - failed.created_at;
    assert!((60..75).contains(&wait.num_seconds()), "{wait}");
    assert_eq!(relay.poll_once().await.unwrap().claimed, 0);
    clock.advance(60 * MINUTE);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
    let ahead = row(&t, event)
        .await
        .published_at
        .expect("the event is published")
        - failed.created_at;
    assert!((60..62).contains(&ahead.num_minutes()), "{ahead}");
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn events_are_delivered_in_sequence_order(t: TestDb) {
    let mut written = Vec::new();
    for number in 0..20 {
        written.push(
            write(
                &t,
                "shop.order",
                (number % 3 == 0)
                    .then(|| format!("key {number}"))
                    .as_deref(),
            )
            .await,
        );
    }
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone()).concurrency(1);
    relay.poll_once().await.unwrap();
    assert_eq!(sequences(&receiver.take()), written);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn keys_differ_by_case_and_trailing_space(t: TestDb) {
    let [upper, lower, padded] = write_keys(&t, ["Key", "key", "key "]).await;
    set(&t, upper, &format!("next_attempt_at = {}", at(&t, 60.0))).await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone()).concurrency(1);
    relay.poll_once().await.unwrap();
    assert_eq!(sequences(&receiver.take()), [lower, padded]);
    for topic in ["Shop.order", "shop.order "] {
        let sequence = write_keys(&t, [""]).await[0];
        set(&t, sequence, &format!("topic = '{topic}'")).await;
    }
    let relay = relay.topics(["shop.order"]);
    assert_eq!(relay.poll_once().await.unwrap().claimed, 0);
}

// PostgreSQL's `json` type rejects invalid JSON.
#[on_backends(mariadb, sqlite, matrix(mysql))]
async fn an_unreadable_row_fails_alone_and_holds_its_key(t: TestDb) {
    let [broken, behind, free] = write_keys(&t, ["a", "a", ""]).await;
    set(&t, broken, "payload = '{not json'").await;
    let receiver = MemoryDelivery::new();
    let outcome = relay(&t.db, receiver.clone()).poll_once().await.unwrap();
    assert_eq!(
        (
            outcome.claimed,
            outcome.delivered,
            outcome.failed,
            outcome.released
        ),
        (3, 1, 1, 1)
    );
    assert_eq!(sequences(&receiver.take()), [free]);
    let failed = last_error(&t, broken).await;
    assert!(failed.contains("cannot be read"), "{failed}");
    let _ = behind;
}

/// Returns the `last_error` of a row that cannot be decoded as a `Model`.
async fn last_error(t: &TestDb, sequence: i64) -> String {
    let sql = format!("SELECT last_error FROM hare_outbox WHERE sequence = {sequence}");
    t.rows(&sql).await[0].try_get_by_index(0).unwrap()
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_claim_skips_locked_rows_without_waiting(t: TestDb) {
    let [locked, free, key_first, key_locked, key_last] =
        write_keys(&t, ["", "", "a", "a", "a"]).await;
    let other = t.db.begin().await.unwrap();
    other
        .execute_unprepared(&format!(
            "UPDATE hare_outbox SET claims = claims WHERE sequence IN ({locked}, {key_locked})"
        ))
        .await
        .unwrap();
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone()).concurrency(1);
    let outcome = within(relay.poll_once()).await.unwrap();
    // The events that follow a locked event of their key are not claimed.
    assert_eq!(
        (outcome.claimed, outcome.delivered, outcome.released),
        (2, 2, 0)
    );
    assert_eq!(sequences(&receiver.take()), [free, key_first]);
    let last = row(&t, key_last).await;
    assert_eq!((last.claims, last.lease_until, last.attempts), (0, None, 0));
    other.rollback().await.unwrap();
    relay.poll_once().await.unwrap();
    assert_eq!(sequences(&receiver.take()), [locked, key_locked, key_last]);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_locked_row_ends_its_own_lane_and_no_other(t: TestDb) {
    let [a1, b1, c1, a2, b2, _, _, b3, _, d1, d2] =
        write_keys(&t, ["a", "b", "c", "a", "b", "c", "a", "b", "b", "d", "d"]).await;
    let other = t.db.begin().await.unwrap();
    for locked in [a2, b3, c1] {
        other
            .execute_unprepared(&format!(
                "UPDATE hare_outbox SET claims = claims WHERE sequence = {locked}"
            ))
            .await
            .unwrap();
    }
    let receiver = MemoryDelivery::new();
    let outcome = within(relay(&t.db, receiver.clone()).concurrency(1).poll_once())
        .await
        .unwrap();
    assert_eq!(
        (outcome.claimed, sequences(&receiver.take())),
        (5, vec![a1, b1, d1, b2, d2])
    );
    other.rollback().await.unwrap();
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn an_uncommitted_event_is_neither_claimed_nor_waited_for(t: TestDb) {
    let [first] = write_keys(&t, ["a"]).await;
    let other = t.db.begin().await.unwrap();
    let message = hare_seaorm::OutboxMessage::new("shop.order", &1)
        .unwrap()
        .ordering_key("b");
    let pending = hare_seaorm::outbox::enqueue(&other, message)
        .await
        .unwrap()
        .event
        .sequence;
    let [last] = write_keys(&t, ["a"]).await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone());
    within(relay.poll_once()).await.unwrap();
    assert_eq!(sequences(&receiver.take()), [first, last]);
    other.commit().await.unwrap();
    relay.poll_once().await.unwrap();
    assert_eq!(
        sequences(&receiver.take()),
        [pending],
        "a lower sequence that commits later is delivered later"
    );
}

#[on_backends(sqlite)]
async fn a_claim_scan_blocks_no_writer_and_skips_events_leased_meanwhile(t: TestDb) {
    let [taken, _, free] = write_keys(&t, ["a", "a", ""]).await;
    let (mut db, t) = (t.another_pool(1).await, std::sync::Arc::new(t));
    let take = format!(
        "UPDATE hare_outbox SET lease_until = {} WHERE sequence = {taken}",
        at(&t, 60.0)
    );
    execute_after(&mut db, &t, "claiming events", take);
    let receiver = MemoryDelivery::new();
    let outcome = relay(&db, receiver.clone()).poll_once().await.unwrap();
    assert_eq!(
        (outcome.claimed, sequences(&receiver.take())),
        (1, vec![free])
    );
}

#[on_backends(mariadb, mysql)]
async fn a_claim_on_mysql_needs_no_returning(t: TestDb) {
    let [a1, a2, free] = write_keys(&t, ["a", "a", ""]).await;
    let mut db = t.another_pool(2).await;
    let statements = hare_seaorm_tests::statements::Statements::watch(&mut db);
    let receiver = MemoryDelivery::new();
    receiver.fail_when(move |event: &Model| {
        (event.sequence == a2).then(|| hare_seaorm::delivery::DeliveryError::failed("no"))
    });
    let outcome = relay(&db, receiver.clone())
        .concurrency(1)
        .poll_once()
        .await
        .unwrap();
    assert_eq!(
        (outcome.claimed, outcome.delivered, outcome.failed),
        (3, 2, 1)
    );
    assert_eq!(sequences(&receiver.take()), [a1, free]);
    let statements = statements.take();
    assert!(
        !statements.is_empty()
            && statements
                .iter()
                .all(|sql| !sql.to_uppercase().contains("RETURNING"))
    );
}

#[on_every_backend]
async fn after_two_slow_claims_the_next_resumes_where_they_found_their_events(t: TestDb) {
    let events = write_keys(&t, [""; 8]).await;
    let (mut pool, clock, receiver) = (
        t.another_pool(2).await,
        TestClock::new(),
        MemoryDelivery::new(),
    );
    let time = clock.clone();
    pool.set_metric_callback(move |info| {
        if is_for(&info.statement.sql, "claiming events") {
            time.advance(SECOND);
        }
    });
    let relay = relay(&pool, receiver.clone())
        .clock(clock.clone())
        .batch_size(2);
    let poll = async || {
        assert_eq!(relay.poll_once().await.unwrap().delivered, 2);
        sequences(&receiver.take())
    };
    assert_eq!(poll().await, events[..2]);
    assert_eq!(poll().await, events[2..4]);
    set(&t, events[0], "published_at = NULL").await;
    assert_eq!(
        poll().await,
        events[4..6],
        "events before the cursor are skipped"
    );
    clock.advance(5 * SECOND);
    assert_eq!(
        poll().await,
        [events[0], events[6]],
        "a rescan follows within five seconds"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn keyed_events_after_a_long_keyless_queue_are_delivered_once_and_in_order(t: TestDb) {
    let messages = (0..900).map(|number| {
        let message = hare_seaorm::OutboxMessage::new("shop.order", &number).unwrap();
        if number < 300 {
            message
        } else {
            message.ordering_key(format!("key {}", number / 3 % 40))
        }
    });
    hare_seaorm::outbox::enqueue_many(&t.db, messages.collect::<Vec<_>>())
        .await
        .unwrap();
    let receiver = MemoryDelivery::new();
    let handle = relay(&t.db, receiver.clone())
        .batch_size(10)
        .start()
        .await
        .unwrap();
    within(receiver.wait_for(900)).await;
    within(handle.stop()).await;
    let mut last = std::collections::BTreeMap::new();
    for event in receiver.take() {
        let key = event.ordering_key.ok_or(event.sequence);
        assert!(last.insert(key, event.sequence) < Some(event.sequence));
    }
    assert_eq!(t.count("hare_outbox WHERE published_at IS NULL").await, 0);
}

#[on_every_backend]
async fn a_batch_costs_a_claim_a_check_and_one_statement_per_outcome(t: TestDb) {
    let [_, _, failing, _, _] = write_keys(&t, ["a", "a", "b", "b", ""]).await;
    let mut db = t.another_pool(2).await;
    let mut seen = Seen::watch(&mut db);
    let relay = OutboxRelay::new(db.clone(), Batches::refusing(&[failing]));
    // This only verifies the setup.
    relay.flush(0).await.unwrap();
    seen.drain();
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (
            outcome.claimed,
            outcome.delivered,
            outcome.failed,
            outcome.released
        ),
        (5, 3, 1, 1)
    );
    // Ignore the statements that run once a second regardless of the load, and those that run once
    // per pool or table.
    let rare = [
        "hare_operation",
        "hare_attempt",
        "o.place = 1",
        "default_transaction_isolation",
        "AS qualified",
        "SHOW INDEX",
    ];
    let mut statements = seen.drain();
    statements.retain(|sql| !rare.iter().any(|rare| sql.contains(rare)));
    let count = |part: &str| statements.iter().filter(|sql| sql.contains(part)).count();
    let outcomes = [
        "published_at = ",
        "attempts = attempts + 1",
        "claims - 1",
        "AS k\n",
    ];
    assert_eq!(
        outcomes.map(count),
        [1, 1, 1, 1],
        "the last statement finds the next event of each key"
    );
    let claim = match t.backend {
        Backend::Postgres => 1,
        Backend::MariaDb | Backend::MySql => 6,
        Backend::Sqlite => 5,
    };
    let lookup = usize::from(t.backend.is_mysql_family());
    assert_eq!(count("checking claimed keys"), 1);
    assert_eq!(statements.len(), claim + 1 + 4 + lookup, "{statements:#?}");
}
