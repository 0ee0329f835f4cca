//! Subscriptions that are created, changed and removed in the application's transaction.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    Connection, InProcessWakeup, MemoryDelivery, OutboxRelay, Start, Subscription, outbox,
};
use hare_seaorm_tests::bench::{at, is_for, message, relay, write, write_and_wake, write_keys};
use hare_seaorm_tests::cost::handler_reads;
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, clean_up, empty_relay, flush, relay_of, status_of, taken,
    taken_by_key, write_bulk, write_scheduled,
};
use hare_seaorm_tests::{
    Backend, TestDb, logs, numbers, on_backends, on_every_backend, unique_name, within,
};
use sea_orm::{ConnectionTrait, Database, DatabaseConnection, Statement, TransactionTrait};

/// Returns a relay that serves all subscriptions with one delivery.
fn serving(db: &DatabaseConnection) -> (OutboxRelay, MemoryDelivery) {
    let delivery = MemoryDelivery::new();
    let shared = delivery.clone();
    let define = move |name: &str| Subscription::new(name, shared.clone());
    (empty_relay(db).serve_subscriptions("*", define), delivery)
}

async fn create(admin: &OutboxAdmin, db: &impl ConnectionTrait, name: &str, topic: &str) -> bool {
    let changes = admin.in_transaction(db);
    let creation = changes.create_subscription(name).topics([topic]);
    within(creation.into_future()).await.unwrap()
}

/// Returns the name and the topics of each subscription.
async fn stored(t: &TestDb) -> Vec<String> {
    let all = admin(t).subscriptions().await.unwrap().into_iter();
    all.map(|it| format!("{}: {}", it.name, it.topics.join(" ")))
        .collect()
}

#[on_every_backend]
async fn a_rollback_leaves_nothing(t: TestDb) {
    let admin = admin(&t);
    for name in ["changed", "removed"] {
        create(&admin, &t.db, name, "old").await;
    }
    let txn = t.db.begin().await.unwrap();
    let changes = admin.in_transaction(&txn);
    create(&admin, &txn, "created", "new").await;
    changes
        .set_subscription_topics("changed", ["new"])
        .await
        .unwrap();
    assert!(changes.remove_subscription("removed").await.unwrap());
    txn.rollback().await.unwrap();
    assert_eq!(stored(&t).await, ["changed: old", "removed: old"]);
    assert_eq!(t.count("hare_subscription").await, 2);
}

#[on_every_backend]
async fn it_gets_the_events_of_its_transaction_and_of_later_commits(t: TestDb) {
    let (relay, delivery) = serving(&t.db);
    write(&t, "paid", Some("k")).await;
    flush(&relay).await;

    // The call must not need a second connection.
    let pool = t.another_pool(1).await;
    let admin = OutboxAdmin::new(pool.clone());
    let txn = Connection::new(pool).begin().await.unwrap();
    let enqueue = async || {
        let paid = message("paid").ordering_key("k");
        outbox::enqueue(&txn, paid).await.unwrap().event.sequence
    };
    let before = enqueue().await;
    assert!(create(&admin, &txn, "customer", "paid").await);
    assert!(!create(&admin, &txn, "customer", "paid").await);
    let after = enqueue().await;
    txn.commit().await.unwrap();
    let later = write(&t, "paid", Some("k")).await;
    flush(&relay).await;
    assert_eq!(taken(&delivery), [before, after, later]);
}

#[on_every_backend]
async fn a_change_and_a_removal_apply_from_their_commit(t: TestDb) {
    logs::listen();
    let (admin, name, clock) = (admin(&t), unique_name(), TestClock::new());
    let (relay, delivery) = serving(&t.db);
    let relay = relay.clock(clock.clone());
    create(&admin, &t.db, &name, "first").await;
    write_scheduled(&t, "first", "k").await;
    let second = write_scheduled(&t, "second", "k").await;
    let third = write_scheduled(&t, "third", "k").await;
    flush(&relay).await;

    // The second change extends the copy of the first.
    let txn = t.db.begin().await.unwrap();
    let changes = admin.in_transaction(&txn);
    for topics in [&["second"][..], &["second", "third"]] {
        let change = changes.set_subscription_topics(&name, topics.iter().copied());
        change.await.unwrap();
    }
    txn.commit().await.unwrap();
    write(&t, "first", Some("k")).await;
    let later = write(&t, "third", Some("k")).await;
    clock.advance(2 * HOUR);
    flush(&relay).await;
    assert_eq!(taken_by_key(&delivery), [second, third, later]);

    delivery.fail_next(1);
    write(&t, "third", None).await;
    assert_eq!(flush(&relay).await.failed, 1);
    let changes = admin.in_transaction(&t.db);
    assert!(changes.remove_subscription(&name).await.unwrap());
    assert!(!changes.remove_subscription(&name).await.unwrap());
    clock.advance(HOUR);
    assert_eq!(flush(&relay).await.claimed, 0);
    assert_eq!(clean_up(&t, &clock).await, 6);
    assert_eq!(t.count("hare_delivery").await, 0);
    let lines = logs::about(&name);
    assert!(lines.iter().all(|it| it.name != "hare.subscription_lost"));
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_running_relay_serves_it_after_the_commit_without_a_poll(t: TestDb) {
    let wakeup = Arc::new(InProcessWakeup::new());
    let admin = admin(&t).wakeup(wakeup.clone());
    let (clock, (relay, delivery)) = (TestClock::new(), serving(&t.db));
    let relay = relay
        .wakeup(wakeup.clone())
        .lease(HOUR)
        .clock(clock.clone());
    let running = relay.start().await.unwrap();
    within(clock.until_idle()).await;
    for count in 1..=3 {
        let name = format!("customer-{count}");
        let txn = Connection::new(t.db.clone()).begin().await.unwrap();
        create(&admin, &txn, &name, &name).await;
        outbox::enqueue(&txn, message(&name)).await.unwrap();
        txn.commit().await.unwrap();
        within(delivery.wait_for(count)).await;
    }
    running.stop().await;
}

// SQLite allows only one writer at a time.
#[on_backends(postgres, mariadb, mysql)]
async fn an_open_transaction_delays_neither_relays_nor_other_changes(t: TestDb) {
    let (admin, clock) = (admin(&t), TestClock::new());
    let (relay, delivery) = serving(&t.db);
    let relay = relay.clock(clock.clone());
    for name in ["b", "d", "f", "h"] {
        create(&admin, &t.db, name, "old").await;
        let changes = admin.in_transaction(&t.db);
        changes.set_subscription_topics(name, [name]).await.unwrap();
    }
    flush(&relay).await;
    create(&admin, &t.db, "copying", "old").await;

    let open = t.another_pool(1).await.begin().await.unwrap();
    let changes = admin.in_transaction(&open);
    create(&admin, &open, "x", "x").await;
    assert!(!create(&admin, &open, "h", "h").await);
    for name in ["b", "copying"] {
        let change = changes.set_subscription_topics(name, ["new"]);
        change.await.unwrap();
    }
    changes.remove_subscription("d").await.unwrap();

    for name in ["a", "c", "e", "g", "w", "z"] {
        create(&admin, &t.db, name, name).await;
    }
    let others = admin.in_transaction(&t.db);
    for name in ["a", "f"] {
        assert!(within(others.remove_subscription(name)).await.unwrap());
    }
    for topic in ["b", "d", "h", "z"] {
        write(&t, topic, None).await;
    }
    flush(&relay).await;
    assert_eq!(delivery.take().len(), 4);
    assert_eq!(within(clean_up(&t, &clock)).await, 4);
    open.commit().await.unwrap();
}

/// The copy must not keep the reminder locked while it waits for the subscription.
#[on_backends(postgres, mariadb, mysql)]
async fn a_copy_leaves_a_locked_subscription_and_its_events_to_the_application(t: TestDb) {
    let (admin, (relay, _)) = (admin(&t), serving(&t.db));
    let reminder = message("reminder").delay(HOUR).schedule_key("key");
    outbox::enqueue(&t.db, reminder).await.unwrap();
    flush(&relay).await;
    for name in ["locked", "other"] {
        create(&admin, &t.db, name, "reminder").await;
    }
    let open = t.another_pool(1).await.begin().await.unwrap();
    let changes = admin.in_transaction(&open);
    assert!(changes.remove_subscription("locked").await.unwrap());
    flush(&relay).await;
    assert_eq!(status_of(&t, "other").await.pending, 1);
    within(outbox::cancel(&open, "key")).await.unwrap();
    open.rollback().await.unwrap();
    flush(&relay).await;
    assert_eq!(status_of(&t, "locked").await.pending, 1);
}

#[on_backends(postgres, mariadb, mysql)]
async fn concurrent_creations_of_one_name_store_it_once(t: TestDb) {
    let admin = admin(&t);
    for (name, commits) in [("committed", true), ("rolled back", false)] {
        let first = t.db.begin().await.unwrap();
        assert!(create(&admin, &first, name, "a").await);
        let end = async {
            until_someone_waits_for_a_lock(&t).await;
            match commits {
                true => first.commit().await.unwrap(),
                false => first.rollback().await.unwrap(),
            }
        };
        let (is_new, ()) = tokio::join!(create(&admin, &t.db, name, "a"), end);
        assert_eq!(is_new, !commits);
    }
    assert_eq!(stored(&t).await, ["committed: a", "rolled back: a"]);
}

#[on_backends(postgres, mariadb, mysql)]
async fn the_calls_act_on_the_changes_since_the_snapshot(t: TestDb) {
    let (admin, (relay, _)) = (admin(&t), serving(&t.db));
    for name in ["gone", "served"] {
        create(&admin, &t.db, name, "a").await;
    }
    let txn = t.db.begin().await.unwrap();
    let read = "SELECT COUNT(*) FROM hare_subscription";
    txn.execute_unprepared(read).await.unwrap();
    admin.remove_subscription("gone").await.unwrap();
    for name in ["changed", "removed"] {
        create(&admin, &t.db, name, "a").await;
    }
    flush(&relay).await;

    let changes = admin.in_transaction(&txn);
    assert!(create(&admin, &txn, "gone", "a").await);
    for name in ["changed", "served"] {
        changes.set_subscription_topics(name, ["b"]).await.unwrap();
    }
    assert!(changes.remove_subscription("removed").await.unwrap());
    txn.commit().await.unwrap();
    assert_eq!(stored(&t).await, ["changed: b", "gone: a", "served: b"]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_refused_call_leaves_the_transaction_usable(t: TestDb) {
    let admin = admin(&t);
    create(&admin, &t.db, "former", "a").await;
    admin.rename_subscription("former", "taken").await.unwrap();
    let starting = admin.create_subscription("starting").topics(["a"]);
    starting.start_at(Start::Retained).await.unwrap();

    let txn = t.db.begin().await.unwrap();
    let changes = admin.in_transaction(&txn);
    let creation = changes.create_subscription("new");
    let result = creation.together_with("taken", ["b"]).await;
    assert_error(result, &["`taken`", "already exists with the topics `a`"]);
    let result = changes.create_subscription("new").topics(["a*b"]).await;
    assert_error(result, &["invalid pattern"]);
    let change = |name| changes.set_subscription_topics(name, ["b"]);
    assert_error(change("missing").await, &["does not exist"]);
    assert_error(change("starting").await, &["the retained events"]);
    assert!(!changes.remove_subscription("former").await.unwrap());
    // A name is not a former name again after its second subscription is removed.
    assert!(create(&admin, &txn, "former", "a").await);
    assert!(changes.remove_subscription("former").await.unwrap());
    txn.commit().await.unwrap();
    assert_eq!(stored(&t).await, ["starting: a", "taken: a"]);
    assert!(status_of(&t, "taken").await.former_names.is_empty());

    t.execute("ALTER TABLE hare_subscription DROP COLUMN pending_copy")
        .await;
    let txn = t.db.begin().await.unwrap();
    let result = admin.in_transaction(&txn).create_subscription("new").await;
    assert!(format!("{:?}", result.unwrap_err()).contains("pending_copy"));
    outbox::enqueue(&txn, message("a")).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("hare_outbox").await, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn it_does_not_stop_direct_relays(t: TestDb) {
    write(&t, "mail", None).await;
    flush(&relay(&t.db, MemoryDelivery::new())).await;
    let admin = admin(&t);
    let result = admin.in_transaction(&t.db).create_subscription("new").await;
    assert_error(result, &["relays without subscriptions", "transaction"]);
    admin.create_subscription("mail").await.unwrap();
    assert!(create(&admin, &t.db, "new", "a").await);
}

#[on_backends(sqlite)]
async fn it_can_start_with_the_retained_events(t: TestDb) {
    let (admin, (relay, delivery)) = (admin(&t), serving(&t.db));
    let written = write_keys(&t, ["k", "k"]).await;
    flush(&relay).await;
    let creation = admin.in_transaction(&t.db).create_subscription("new");
    creation.start_at(Start::Retained).await.unwrap();
    flush(&relay).await;
    assert_eq!(taken(&delivery), written);
}

#[on_backends(sqlite)]
async fn a_pending_copy_does_not_suspend_the_cleanup_of_other_events(t: TestDb) {
    let clock = TestClock::new();
    let relay = relay_of(&t, "old", &["other"]).0.clock(clock.clone());
    write_keys(&t, ["k"]).await;
    flush(&relay).await;
    create(&admin(&t), &t.db, "new", "*").await;
    assert_eq!(clean_up(&t, &clock).await, 1);
}

#[on_backends(sqlite)]
async fn a_relay_deletes_the_records_of_old_removals(t: TestDb) {
    let admin = admin(&t);
    for name in ["kept", "removed"] {
        create(&admin, &t.db, name, "a").await;
    }
    let changes = admin.in_transaction(&t.db);
    changes.remove_subscription("removed").await.unwrap();
    flush(&serving(&t.db).0).await;
    assert_eq!(t.count("hare_subscription").await, 2);
    t.execute("UPDATE hare_subscription SET revision = 1 WHERE name <> 'kept'")
        .await;
    flush(&serving(&t.db).0).await;
    assert_eq!(t.count("hare_subscription").await, 1);
}

/// Another subscription appears each time that the relay has read the list.
#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn continuous_changes_do_not_keep_a_relay_from_dispatching(t: TestDb) {
    create(&admin(&t), &t.db, "mail", "mail").await;
    let mut db = t.another_pool(4).await;
    let (url, is_changing) = (t.url.clone(), Arc::new(AtomicBool::new(false)));
    let is_on = Arc::clone(&is_changing);
    db.set_metric_callback(move |info| {
        if is_for(&info.statement.sql, "reading subscriptions") && is_on.load(Ordering::SeqCst) {
            let change = "UPDATE hare_subscription SET revision = revision + 1";
            let change = async {
                let db = Database::connect(&url).await.unwrap();
                db.execute_unprepared(change).await.unwrap();
            };
            let runtime = || tokio::runtime::Runtime::new().unwrap();
            std::thread::scope(|scope| drop(scope.spawn(|| runtime().block_on(change))));
        }
    });
    let (wakeup, clock) = (Arc::new(InProcessWakeup::new()), TestClock::new());
    let (relay, delivery) = serving(&db);
    let relay = relay.wakeup(wakeup.clone()).clock(clock.clone());
    flush(&relay).await;
    let running = relay.start().await.unwrap();
    within(clock.until_idle()).await;

    is_changing.store(true, Ordering::SeqCst);
    t.execute("UPDATE hare_subscription SET revision = revision + 1")
        .await;
    write_and_wake(&t, [message("mail")], &wakeup).await;
    within(delivery.wait_for(1)).await;
    is_changing.store(false, Ordering::SeqCst);
    running.stop().await;
}

/// Writes `count` events that were dispatched an hour ago.
async fn write_history(t: &TestDb, count: usize) {
    write_bulk(t, count, 100).await;
    t.execute(&format!(
        "UPDATE hare_outbox SET published_at = {}, leased_by = 'hare:dispatched'",
        at(t, -3_600.0)
    ))
    .await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn the_caller_reads_neither_the_outbox_nor_the_other_subscriptions(t: TestDb) {
    write_history(&t, 5_000).await;
    if t.backend == Backend::Postgres {
        t.execute("ANALYZE hare_outbox").await;
    }
    let (admin, one) = (admin(&t), t.db.begin().await.unwrap());
    // PostgreSQL's other counters include the reads of other sessions.
    let own_reads = "SELECT CAST(SUM(seq_tup_read + idx_tup_fetch) AS bigint) \
                     FROM pg_stat_xact_user_tables";
    let sql = match t.backend {
        Backend::Postgres => own_reads.to_owned(),
        _ => handler_reads(t.backend),
    };
    let read = async || -> i64 {
        let query = Statement::from_string(one.get_database_backend(), &sql);
        let row = one.query_one_raw(query).await.unwrap().unwrap();
        row.try_get_by_index(0).unwrap()
    };
    let before = read().await;
    create(&admin, &one, "first", "a").await;
    let cost = read().await - before;
    assert!(cost < 1_000, "{cost} rows for the first subscription");
    one.execute_unprepared(&format!(
        "INSERT INTO hare_subscription \
         (id, outbox, name, topics, start_mode, is_started, revision, created_at) \
         SELECT n, s.outbox, n, s.topics, s.start_mode, s.is_started, n, s.created_at \
         FROM hare_subscription AS s, {}",
        numbers(3_000)
    ))
    .await
    .unwrap();

    let before = read().await;
    let changes = admin.in_transaction(&one);
    create(&admin, &one, "new", "a").await;
    changes.set_subscription_topics("new", ["b"]).await.unwrap();
    changes.remove_subscription("new").await.unwrap();
    let cost = read().await - before;
    assert!(cost < 1_000, "{cost} rows");
}

#[on_every_backend]
async fn a_relay_scans_the_outbox_once_for_many_subscriptions(t: TestDb) {
    write_history(&t, 100).await;
    let mut db = t.another_pool(4).await;
    let statements = Statements::watch(&mut db);
    let (admin, (relay, _)) = (admin(&t), serving(&db));
    for count in 1..=5 {
        write_scheduled(&t, "reminder", "k").await;
        write_scheduled(&t, "unrelated", "k").await;
        flush(&relay).await;
        let names = ["a", "b"].map(|name| format!("{name}{count}"));
        for name in &names {
            create(&admin, &t.db, name, "reminder").await;
        }
        flush(&relay).await;
        for name in &names {
            assert_eq!(status_of(&t, name).await.pending, count, "{name}");
        }
    }
    let mut scans = statements.take_all();
    scans.retain(|sql| sql.contains("SELECT MAX(w.sequence)"));
    assert_eq!(scans.len(), 1);
}
