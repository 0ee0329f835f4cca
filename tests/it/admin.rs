//! `OutboxAdmin`: status, show, tail, dead letters and check.

use std::time::Duration;

use hare_seaorm::admin::{Counts, ListedEvent, OutboxAdmin, WaitsFor};
use hare_seaorm::capture::Report;
use hare_seaorm::outbox::{self, Status};
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{Error, OutboxMessage};
use hare_seaorm_tests::bench::{SECOND, at, foreign_token, set, write, write_keys};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::TransactionTrait;

fn sequences(events: &[ListedEvent]) -> Vec<i64> {
    events.iter().map(|event| event.sequence).collect()
}

async fn check_table(t: &TestDb, table: &str) -> Report {
    OutboxAdmin::new(t.db.clone())
        .table(table)
        .check()
        .await
        .unwrap()
}

/// Returns the pending, leased, waiting and dead-lettered counts.
fn state_counts(counts: &Counts) -> [u64; 4] {
    [
        counts.pending,
        counts.leased,
        counts.waiting,
        counts.dead_lettered,
    ]
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_status_counts_each_state_by_topic(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    assert_eq!(admin.status().await.unwrap(), Default::default());
    let [published, dead, leased, expired, failed, fresh] = write_keys(&t, [""; 6]).await;
    let other = write(&t, "other", None).await;
    let only_dead = write(&t, "only.dead", None).await;
    set(
        &t,
        published,
        &format!("created_at = {0}, published_at = {0}", at(&t, -9000.0)),
    )
    .await;
    for dead in [dead, only_dead] {
        set(
            &t,
            dead,
            &format!("created_at = {0}, dead_lettered_at = {0}", at(&t, -8000.0)),
        )
        .await;
    }
    let lease = |until| {
        format!(
            "lease_until = {}, lease_token = {}",
            at(&t, until),
            foreign_token(&t)
        )
    };
    set(
        &t,
        leased,
        &format!("{}, created_at = {}", lease(60.0), at(&t, -100.0)),
    )
    .await;
    set(&t, expired, &lease(-60.0)).await;
    set(
        &t,
        failed,
        &format!("attempts = 1, next_attempt_at = {}", at(&t, 60.0)),
    )
    .await;
    set(&t, fresh, &format!("created_at = {}", at(&t, -50.0))).await;
    set(&t, other, &format!("created_at = {}", at(&t, -5000.0))).await;
    let status = admin.status().await.unwrap();
    assert_eq!(state_counts(&status.total), [5, 1, 1, 2]);
    let topics: Vec<(&str, [u64; 4])> = status
        .topics
        .iter()
        .map(|(topic, counts)| (topic.as_str(), state_counts(counts)))
        .collect();
    assert_eq!(
        topics,
        [
            ("only.dead", [0, 0, 0, 1]),
            ("other", [1, 0, 0, 0]),
            ("shop.order", [4, 1, 1, 1])
        ]
    );
    let age = |counts: &Counts| counts.oldest_pending_age.map(|age| age.as_secs() / 50 * 50);
    assert_eq!(
        age(&status.total),
        Some(5000),
        "the age is the highest among the topics"
    );
    assert_eq!(age(&status.topics["shop.order"]), Some(100));
    assert_eq!(age(&status.topics["other"]), Some(5000));
    assert_eq!(age(&status.topics["only.dead"]), None);
    let filtered = admin.topics(["o*"]).status().await.unwrap();
    assert_eq!(state_counts(&filtered.total), [1, 0, 0, 1]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn show_reports_why_an_event_is_waiting(t: TestDb) {
    let keys = [
        "dead", "dead", "later", "later", "", "", "", "skipped", "skipped",
    ];
    let all @ [dead, behind, later, after, held, free, done, skipped, on] =
        write_keys(&t, keys).await;
    set(
        &t,
        dead,
        &format!("dead_lettered_at = {}, last_error = 'refused'", at(&t, 0.0)),
    )
    .await;
    set(
        &t,
        later,
        &format!("attempts = 1, next_attempt_at = {}", at(&t, 60.0)),
    )
    .await;
    set(
        &t,
        held,
        &format!(
            "leased_by = 'me', lease_until = {}, lease_token = {}",
            at(&t, 60.0),
            foreign_token(&t)
        ),
    )
    .await;
    set(&t, done, &format!("published_at = {}", at(&t, 0.0))).await;
    set(
        &t,
        skipped,
        &format!("dead_lettered_at = {}, releases_key = true", at(&t, 0.0)),
    )
    .await;
    let admin = OutboxAdmin::new(t.db.clone());
    let status = admin.status().await.unwrap();
    assert_eq!(
        (
            status.total.held_back,
            status.topics["shop.order"].held_back
        ),
        (2, 2)
    );

    let events = t.outbox().await;
    let mut waits = Vec::new();
    for (event, sequence) in events.iter().zip(all) {
        let shown = admin.show(event.id).await.unwrap().unwrap();
        assert_eq!((shown.event.sequence, &shown.event), (sequence, event));
        waits.push(shown.waits_for);
    }
    let waits_for = |sequence| waits[all.iter().position(|one| *one == sequence).unwrap()].clone();
    assert_eq!(waits_for(dead), Some(WaitsFor::Decision));
    let Some(WaitsFor::Earlier {
        event,
        waits_for: first,
        ..
    }) = waits_for(behind)
    else {
        panic!("{waits:?}")
    };
    assert_eq!(
        (event.sequence, event.last_error.as_deref(), *first),
        (dead, Some("refused"), WaitsFor::Decision)
    );
    assert!(matches!(waits_for(later), Some(WaitsFor::Time { .. })));
    let Some(WaitsFor::Earlier {
        waits_for: first, ..
    }) = waits_for(after)
    else {
        panic!("{waits:?}")
    };
    assert!(matches!(*first, WaitsFor::Time { .. }));
    assert!(matches!(waits_for(held), Some(WaitsFor::Outcome { relay, .. }) if relay == "me"));
    assert_eq!(
        (waits_for(free), waits_for(done), waits_for(on)),
        (Some(WaitsFor::Relay), None, Some(WaitsFor::Relay))
    );
    assert_eq!(
        admin.show(sea_orm::prelude::Uuid::now_v7()).await.unwrap(),
        None
    );
}

#[on_every_backend]
async fn a_tail_returns_the_last_events_and_then_each_new_event_once(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    let mut from_empty = admin.tail(10);
    assert!(from_empty.next().await.unwrap().is_empty());
    let [first, second, third] = write_keys(&t, ["", "a", ""]).await;
    set(
        &t,
        second,
        &format!(
            "dead_lettered_at = {}, attempts = 5, last_error = 'refused'",
            at(&t, 0.0)
        ),
    )
    .await;
    set(&t, third, &format!("published_at = {}", at(&t, 0.0))).await;
    assert_eq!(
        sequences(&from_empty.next().await.unwrap()),
        [first, second, third]
    );
    let mut tail = admin.tail(2).with_payload();
    let events = tail.next().await.unwrap();
    assert_eq!(sequences(&events), [second, third]);
    assert_eq!(events[0].status, Status::DeadLettered);
    assert_eq!(
        (events[0].attempts, events[0].last_error.as_deref()),
        (5, Some("refused"))
    );
    assert_eq!(
        (events[0].ordering_key.as_deref(), events[0].topic.as_str()),
        (Some("a"), "shop.order")
    );
    assert_eq!(
        (
            events[1].status,
            events[1].payload.as_ref().unwrap().as_str()
        ),
        (Status::Published, "\"body\"")
    );
    assert!(tail.next().await.unwrap().is_empty());
    let fourth = write(&t, "other", None).await;
    for tail in [&mut from_empty, &mut tail] {
        let events = tail.next().await.unwrap();
        assert_eq!(
            (sequences(&events), events[0].status),
            (vec![fourth], Status::Pending)
        );
        assert!(tail.next().await.unwrap().is_empty());
    }
    assert!(matches!(
        admin.tail(10_001).next().await,
        Err(Error::Config(_))
    ));
}

#[on_every_backend]
async fn a_tail_can_be_filtered_by_topic(t: TestDb) {
    let mut matching = Vec::new();
    let admin = OutboxAdmin::new(t.db.clone()).topics(["exact", "begins.*"]);
    for topic in [
        "begins.a", "other", "exact", "exactly", "Exact", "begins.b", "other",
    ] {
        let sequence = write(&t, topic, None).await;
        if ["begins.a", "exact", "begins.b"].contains(&topic) {
            matching.push(sequence);
        }
    }
    let mut tail = admin.tail(2);
    assert_eq!(sequences(&tail.next().await.unwrap()), matching[1..]);
    write(&t, "other", None).await;
    assert!(tail.next().await.unwrap().is_empty());
    let new = write(&t, "exact", None).await;
    assert_eq!(sequences(&tail.next().await.unwrap()), [new]);
}

#[on_every_backend]
async fn a_custom_outbox_is_selected_by_its_table_name(t: TestDb) {
    t.create_outboxes().await;
    let admin = || OutboxAdmin::new(t.db.clone()).table("tenants_outbox");
    let tenant = ("tenant", "'acme'".to_owned());
    let dead = ("dead_lettered_at", at(&t, -100.0));
    t.insert_event("tenants_outbox", std::slice::from_ref(&tenant))
        .await
        .unwrap();
    for _ in 0..3 {
        t.insert_event("tenants_outbox", &[tenant.clone(), dead.clone()])
            .await
            .unwrap();
    }
    write(&t, "of.the.built.in.one", None).await;
    let admin = admin();
    assert_eq!(
        state_counts(&admin.status().await.unwrap().total),
        [1, 0, 0, 3]
    );
    assert_eq!(admin.tail(10).next().await.unwrap().len(), 4);
    let letters = admin.dead_letters();
    let listed = letters
        .list(&DeadLetterFilter::all(), 10, None)
        .await
        .unwrap();
    assert_eq!(
        letters.show(listed[0].id).await.unwrap()[0].event.id,
        listed[0].id
    );
    assert_eq!(
        letters
            .retry(&DeadLetterFilter::all().ids([listed[0].id]))
            .await
            .unwrap(),
        1
    );
    assert_eq!(
        letters
            .remove(&DeadLetterFilter::all().ids([listed[1].id]))
            .await
            .unwrap(),
        1
    );
    assert_eq!(admin.cleanup_dead_lettered(SECOND).await.unwrap(), 1);
    assert_eq!(admin.cleanup_published(Duration::ZERO).await.unwrap(), 0);
    assert_eq!(
        state_counts(&admin.status().await.unwrap().total),
        [2, 0, 0, 0]
    );
    assert_eq!(t.count("hare_outbox").await, 1);
    for table in ["tenants_outbox", "billing_outbox", "hare_outbox"] {
        let report = check_table(&t, table).await;
        assert!(
            report.problems().is_empty() && report.warnings().is_empty(),
            "{report}"
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn check_reports_missing_tables_columns_and_indexes(t: TestDb) {
    let missing = check_table(&t, "no_such_outbox").await;
    assert!(
        missing.problems()[0].starts_with("the outbox table `no_such_outbox` is missing: run"),
        "{missing}"
    );
    let on = if t.backend.is_mysql_family() {
        " ON hare_outbox"
    } else {
        ""
    };
    t.execute(&format!("DROP INDEX hare_outbox_idempotency_key{on}"))
        .await;
    t.execute(&format!("DROP INDEX hare_outbox_lane{on}")).await;
    t.execute("ALTER TABLE hare_outbox DROP COLUMN claims")
        .await;
    let report = check_table(&t, "hare_outbox").await;
    assert_eq!(
        (report.problems().len(), report.warnings().len()),
        (2, 1),
        "{report}"
    );
    assert!(
        report.problems()[0].contains("no column `claims`"),
        "{report}"
    );
    assert!(
        report.problems()[1].contains("no unique key on `idempotency_key`"),
        "{report}"
    );
    t.execute("ALTER TABLE hare_outbox RENAME TO own_outbox")
        .await;
    let report = check_table(&t, "own_outbox").await;
    assert_eq!(
        (report.problems().len(), report.warnings().len()),
        (1, 2),
        "{report}"
    );
    assert!(
        report.warnings()[1].contains("no unique key that includes `idempotency_key`"),
        "{report}"
    );
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_tail_returns_an_event_that_commits_late(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    let (mut early, mut late) = (admin.tail(0), admin.tail(10));
    assert!(early.next().await.unwrap().is_empty());
    let slow = t.db.begin().await.unwrap();
    let overtaken = outbox::enqueue(&slow, OutboxMessage::new("a", &1).unwrap())
        .await
        .unwrap();
    let overtaken = overtaken.event.sequence;
    let fast = write(&t, "a", None).await;
    assert!(overtaken < fast);
    for tail in [&mut early, &mut late] {
        assert_eq!(sequences(&tail.next().await.unwrap()), [fast]);
    }
    slow.commit().await.unwrap();
    for tail in [&mut early, &mut late] {
        assert_eq!(sequences(&tail.next().await.unwrap()), [overtaken]);
        assert!(tail.next().await.unwrap().is_empty());
    }
}

#[on_backends(postgres)]
async fn the_outbox_table_can_be_in_another_schema(t: TestDb) {
    t.execute("CREATE SCHEMA accounts").await;
    t.execute("ALTER TABLE hare_outbox SET SCHEMA accounts")
        .await;
    let table = hare_seaorm_migration::OutboxTable::new("hare_outbox").schema("accounts");
    table
        .upgrade(&sea_orm_migration::SchemaManager::new(&t.db))
        .await
        .unwrap();
    let admin = OutboxAdmin::new(t.db.clone()).table("accounts.hare_outbox");
    assert_eq!(admin.status().await.unwrap(), Default::default());
    let report = admin.check().await.unwrap();
    assert!(
        report.problems().is_empty() && report.warnings().is_empty(),
        "{report}"
    );
    assert!(OutboxAdmin::new(t.db.clone()).status().await.is_err());
}

/// Inserts `events` new events with consecutive sequences from `first`, and returns the sequences.
async fn insert_from(t: &TestDb, first: i64, events: i64) -> Vec<i64> {
    let row = |sequence| {
        let id = sea_orm::prelude::Uuid::now_v7().simple();
        let prefix = if t.backend == Backend::Postgres {
            ""
        } else {
            "x"
        };
        format!("({sequence}, {prefix}'{id}', 't', '{{}}', '{{}}')")
    };
    let sequences = Vec::from_iter(first..first + events);
    let rows = Vec::from_iter(sequences.iter().map(row)).join(", ");
    t.execute(&format!(
        "INSERT INTO hare_outbox (sequence, id, topic, payload, headers) VALUES {rows}"
    ))
    .await;
    // A tail does not start while the counter is behind the table.
    if t.backend == Backend::Postgres {
        t.execute("SELECT setval('hare_outbox_sequence_seq', max(sequence)) FROM hare_outbox")
            .await;
    }
    sequences
}

/// Returns the sequences of all events that the tail has not returned yet.
async fn drain(tail: &mut hare_seaorm::admin::Tail<'_>) -> Vec<i64> {
    let mut drained = Vec::new();
    loop {
        let events = tail.next().await.unwrap();
        if events.is_empty() {
            return drained;
        }
        drained.extend(sequences(&events));
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_tail_returns_new_events_that_reuse_sequences(t: TestDb) {
    insert_from(&t, 1, 2000).await;
    t.execute(&format!(
        "UPDATE hare_outbox SET created_at = {}",
        at(&t, -60.0)
    ))
    .await;
    let admin = OutboxAdmin::new(t.db.clone());
    let mut tail = admin.tail(1);
    assert_eq!(drain(&mut tail).await, [2000]);
    // Simulates a restore of an old backup, then failovers that are followed by fewer, as many and
    // more new events than were lost.
    for (survivors, events) in [(100, 1000), (1090, 3), (1090, 3), (1090, 20), (0, 2)] {
        t.execute(&format!(
            "DELETE FROM hare_outbox WHERE sequence > {survivors}"
        ))
        .await;
        let new = insert_from(&t, survivors + 1, events).await;
        assert_eq!(drain(&mut tail).await, new);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_tail_repeats_nothing_after_events_are_deleted_or_reloaded(t: TestDb) {
    insert_from(&t, 1, 300).await;
    let admin = OutboxAdmin::new(t.db.clone());
    let mut tail = admin.tail(1);
    assert_eq!(drain(&mut tail).await, [300]);
    t.execute("CREATE TABLE dump AS SELECT * FROM hare_outbox")
        .await;
    for change in [
        "DELETE FROM hare_outbox WHERE sequence > 290",
        "DELETE FROM hare_outbox WHERE sequence > 10",
        "DELETE FROM hare_outbox",
        "INSERT INTO hare_outbox SELECT * FROM dump",
    ] {
        t.execute(change).await;
        assert_eq!(drain(&mut tail).await, [0; 0], "{change}");
    }
    let new = insert_from(&t, 301, 1).await;
    assert_eq!(drain(&mut tail).await, new);
}
