//! Batches of custom events, written with `enqueue_many`.

use std::sync::{Arc, Mutex};

use hare_seaorm::outbox::{self, enqueue, enqueue_many};
use hare_seaorm::wakeup::{OutboxWakeup, Signals, WakeupError};
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, OutboxRelay};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::plain;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{Shop, TestDb, on_backends, on_every_backend};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, DbBackend, EntityTrait, PaginatorTrait,
    Set, TransactionTrait,
};
use tokio::sync::Barrier;

fn message(topic: impl Into<String>) -> OutboxMessage {
    OutboxMessage::new(topic, &1).unwrap()
}

/// Returns one message per idempotency key, where `""` means no key. The topic is the message's
/// index.
fn keyed(keys: &[&str]) -> Vec<OutboxMessage> {
    keys.iter()
        .enumerate()
        .map(|(index, key)| match *key {
            "" => message(index.to_string()),
            key => message(index.to_string()).idempotency_key(key),
        })
        .collect()
}

/// Returns the number of INSERTs and of idempotency key lookups since the last call.
fn inserts_and_lookups(statements: &Statements) -> (usize, usize) {
    let seen = statements.take();
    let count = |word| seen.iter().filter(|sql| sql.starts_with(word)).count();
    // On MySQL, reading back the inserted rows and inspecting the unique indexes do not count as
    // key lookups.
    let is_key_lookup = |sql: &&String| {
        sql.starts_with("SELECT") && sql.contains("WHERE") && sql.contains("idempotency_key") && {
            let condition = sql.split("WHERE").last().unwrap();
            condition.contains("idempotency_key")
        }
    };
    (count("INSERT"), seen.iter().filter(is_key_lookup).count())
}

/// Records how many events another connection can see at each signal.
struct CountingWakeup {
    elsewhere: DatabaseConnection,
    seen: Mutex<Vec<u64>>,
}

#[async_trait::async_trait]
impl OutboxWakeup for CountingWakeup {
    async fn signal(&self, _topics: &[String]) -> Result<(), WakeupError> {
        let events = outbox::Entity::find().count(&self.elsewhere).await.unwrap();
        self.seen.lock().unwrap().push(events);
        Ok(())
    }

    async fn listen(
        &self,
        _db: &DatabaseConnection,
        _signals: &Signals,
    ) -> Result<(), WakeupError> {
        std::future::pending().await
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn events_are_returned_in_the_order_of_the_messages(t: TestDb) {
    let messages =
        (0..1000).map(|n| message(format!("topic {n}")).ordering_key(format!("key {}", n % 7)));
    let enqueued = enqueue_many(&t.db, messages).await.unwrap();
    assert_eq!(enqueued.len(), 1000);
    for (n, enqueued) in enqueued.iter().enumerate() {
        assert!(enqueued.is_new);
        assert_eq!(enqueued.event.topic, format!("topic {n}"));
    }
    let stored = t.outbox().await;
    assert_eq!(
        enqueued
            .into_iter()
            .map(|enqueued| enqueued.event)
            .collect::<Vec<_>>(),
        stored
    );
}

#[on_backends(sqlite)]
async fn an_empty_batch_runs_no_statement(t: TestDb) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let none: [OutboxMessage; 0] = [];
    assert_eq!(enqueue_many(&db, none).await.unwrap(), []);
    assert_eq!(statements.take(), Vec::<String>::new());
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failed_batch_writes_nothing_and_leaves_the_transaction_usable(t: Shop) {
    t.execute("CREATE UNIQUE INDEX one_topic ON hare_outbox (topic)")
        .await;
    enqueue(&t.db, message("2")).await.unwrap();
    let five = || keyed(&["a", "", "", "b", ""]);

    let error = enqueue_many(&t.db, five()).await.unwrap_err();
    assert!(
        matches!(
            error,
            Error::Integrity {
                source: Some(_),
                ..
            }
        ),
        "{error:?}"
    );
    assert_eq!(t.count("hare_outbox").await, 1);

    let txn = t.db.begin().await.unwrap();
    plain::ActiveModel {
        name: Set("row".into()),
        ..Default::default()
    }
    .insert(&txn)
    .await
    .unwrap();
    enqueue_many(&txn, five()).await.unwrap_err();
    enqueue(&txn, message("after")).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("plain").await, 1);
    let topics: Vec<_> = t
        .events()
        .await
        .into_iter()
        .map(|event| event.topic)
        .collect();
    assert_eq!(topics, ["2", "after"]);

    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue_many(&txn, five()).await.unwrap_err();
    enqueue_many(&txn, [message("ours")]).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.events().await.last().unwrap().topic, "ours");
    assert_eq!(t.count("hare_outbox").await, 3);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn messages_with_and_without_idempotency_keys_are_delivered_in_order(t: TestDb) {
    let messages = keyed(&["d", "b", "", "", "c", "", "a", ""])
        .into_iter()
        .map(|message| message.ordering_key("one"));
    enqueue_many(&t.db, messages).await.unwrap();
    let delivery = MemoryDelivery::new();
    OutboxRelay::new(t.db.clone(), delivery.clone())
        .flush(100)
        .await
        .unwrap();
    assert_eq!(delivery.topics(), ["0", "1", "2", "3", "4", "5", "6", "7"]);
}

#[on_every_backend]
async fn consecutive_messages_of_the_same_kind_share_an_insert(t: TestDb) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    enqueue_many(&db, (0..30).map(|n| message(n.to_string())))
        .await
        .unwrap();
    assert_eq!(inserts_and_lookups(&statements), (1, 0));
    enqueue_many(&db, keyed(&["a", "b", "", "", "c"]))
        .await
        .unwrap();
    assert_eq!(inserts_and_lookups(&statements), (3, 0));
    // An option that only some messages set needs no separate INSERT, and applies only to those
    // messages.
    let time = chrono::DateTime::UNIX_EPOCH + chrono::TimeDelta::days(365 * 100);
    let some = [
        message("x"),
        message("y").max_attempts(3),
        message("z").not_before(time),
    ];
    let some = enqueue_many(&db, some).await.unwrap();
    assert_eq!(inserts_and_lookups(&statements), (1, 0));
    assert_eq!(
        [0, 1, 2].map(|index| some[index].event.max_attempts),
        [None, Some(3), None]
    );
    assert_eq!(
        [0, 1, 2].map(|index| some[index].event.next_attempt_at),
        [None, None, Some(time)]
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_batch_over_the_bind_parameter_limit_is_split(t: TestDb) {
    let enqueued = enqueue_many(&t.db, (0..9000).map(|n| message(n.to_string())))
        .await
        .unwrap();
    assert!(
        enqueued
            .iter()
            .enumerate()
            .all(|(n, enqueued)| enqueued.event.topic == n.to_string())
    );
    assert!(enqueued.is_sorted_by_key(|enqueued| enqueued.event.sequence));
    assert_eq!(t.count("hare_outbox").await, 9000);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_batch_over_the_statement_size_limit_is_split(t: TestDb) {
    // Four of these fit into a statement of 4 MiB.
    let long = "x".repeat(1_000_000);
    let messages = (0..9).map(|n| OutboxMessage::new(n.to_string(), &long).unwrap());
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let unkeyed = enqueue_many(&db, messages.clone()).await.unwrap();
    assert_eq!(inserts_and_lookups(&statements).0, 3);
    let keyed = enqueue_many(
        &db,
        messages
            .enumerate()
            .map(|(n, message)| message.idempotency_key(n.to_string())),
    )
    .await
    .unwrap();
    assert_eq!(inserts_and_lookups(&statements).0, 3);
    for enqueued in [unkeyed, keyed] {
        assert!(
            enqueued
                .iter()
                .enumerate()
                .all(|(n, enqueued)| enqueued.event.topic == n.to_string())
        );
        assert!(enqueued.is_sorted_by_key(|enqueued| enqueued.event.sequence));
    }
    assert_eq!(t.count("hare_outbox").await, 18);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_existing_or_repeated_key_returns_the_same_event(t: TestDb) {
    let known: Vec<_> = enqueue_many(&t.db, keyed(&["k1", "k2", "k3"]))
        .await
        .unwrap();
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let enqueued = enqueue_many(&db, keyed(&["k2", "new", "", "k3", "new", "k1", "k2"]))
        .await
        .unwrap();
    assert_eq!(
        inserts_and_lookups(&statements).1,
        1,
        "all known events are read by one SELECT"
    );
    let is_new: Vec<bool> = enqueued.iter().map(|enqueued| enqueued.is_new).collect();
    assert_eq!(is_new, [false, true, true, false, false, false, false]);
    for (index, holder) in [(0, 1), (3, 2), (5, 0), (6, 1)] {
        assert_eq!(enqueued[index].event, known[holder].event);
    }
    assert_eq!(enqueued[4].event, enqueued[1].event);
    assert_eq!(t.count("hare_outbox").await, 5);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_repeated_id_does_not_return_another_messages_event(t: TestDb) {
    let known = enqueue(&t.db, message("known").idempotency_key("k"))
        .await
        .unwrap()
        .event;
    let id = uuid::Uuid::now_v7();
    let with = |topic: &str, key: &str| message(topic).id(id).idempotency_key(key);
    let enqueued = enqueue_many(
        &t.db,
        [with("taken", "k"), with("new", "n"), with("again", "n")],
    )
    .await
    .unwrap();
    assert_eq!(
        [0, 1, 2].map(|index| enqueued[index].is_new),
        [false, true, false]
    );
    assert_eq!(
        [0, 1, 2].map(|index| enqueued[index].event.topic.as_str()),
        ["known", "new", "new"]
    );
    assert_eq!((&enqueued[0].event, enqueued[1].event.id), (&known, id));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_batch_that_violates_another_constraint_reports_that_constraint(t: TestDb) {
    let known = enqueue(&t.db, message("known").idempotency_key("k"))
        .await
        .unwrap()
        .event;
    let broken = message("t").idempotency_key("broken").id(known.id);
    let around = |broken| {
        [
            message("t").idempotency_key("k"),
            message("t"),
            broken,
            message("t"),
            message("t").idempotency_key("k"),
        ]
    };
    let error = enqueue_many(&t.db, around(broken)).await.unwrap_err();
    let Error::Integrity {
        source: Some(source),
        ..
    } = &error
    else {
        panic!("{error:?}")
    };
    assert!(!error.is_retryable());
    let names_the_id = ["hare_outbox_id", "hare_outbox.id"]
        .iter()
        .any(|name| source.to_string().contains(name));
    assert!(
        names_the_id,
        "the error must name the violated constraint: {source}"
    );
    assert_eq!(t.outbox().await, [known]);
}

#[on_every_backend]
async fn each_events_wakeup_is_signalled_after_the_commit(t: TestDb) {
    let counting = Arc::new(CountingWakeup {
        elsewhere: t.another_pool(1).await,
        seen: Mutex::default(),
    });
    enqueue_many(&t.db, [message("a").wakeup(counting.clone()), message("b")])
        .await
        .unwrap();
    enqueue(&t.db, message("c").wakeup(counting.clone()))
        .await
        .unwrap();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue_many(&txn, [message("d").wakeup(counting.clone())])
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(
        std::mem::take(&mut *counting.seen.lock().unwrap()),
        [2, 3, 4]
    );

    let (one, other) = (
        Arc::new(RecordingWakeup::default()),
        Arc::new(RecordingWakeup::default()),
    );
    enqueue_many(
        &t.db,
        [
            message("x").wakeup(one.clone()),
            message("y").wakeup(other.clone()),
        ],
    )
    .await
    .unwrap();
    assert_eq!(
        (one.take(), other.take()),
        (vec![vec!["x".to_owned()]], vec![vec!["y".to_owned()]])
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn one_signal_names_the_topics_that_were_written(t: TestDb) {
    let wakeup = Arc::new(RecordingWakeup::default());
    let with_wakeup =
        |topic: &str, key: &str| message(topic).idempotency_key(key).wakeup(wakeup.clone());
    enqueue(&t.db, message("t").idempotency_key("known"))
        .await
        .unwrap();
    enqueue_many(
        &t.db,
        [
            with_wakeup("b", "1"),
            with_wakeup("duplicate", "known"),
            with_wakeup("a", "2"),
            with_wakeup("b", "3"),
        ],
    )
    .await
    .unwrap();
    assert_eq!(wakeup.take(), [["a", "b"]]);
    enqueue_many(&t.db, [with_wakeup("c", "1"), with_wakeup("d", "known")])
        .await
        .unwrap();
    assert_eq!(wakeup.take(), Vec::<Vec<String>>::new());

    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue_many(&txn, [with_wakeup("e", "4")]).await.unwrap();
    assert_eq!(wakeup.take(), Vec::<Vec<String>>::new());
    txn.commit().await.unwrap();
    assert_eq!(wakeup.take(), [["e"]]);
}

#[on_backends(sqlite)]
async fn every_message_is_checked_before_anything_is_written(t: TestDb) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let error = enqueue_many(
        &db,
        [message("a"), message("b"), message("c").ordering_key("")],
    )
    .await
    .unwrap_err();
    assert!(matches!(error, Error::Validation { .. }), "{error:?}");
    let refusing = Arc::new(RecordingWakeup {
        refuses: true,
        ..Default::default()
    });
    let error = enqueue_many(&db, [message("a"), message("b").wakeup(refusing)])
        .await
        .unwrap_err();
    assert!(matches!(error, Error::Config(_)), "{error:?}");
    assert_eq!(statements.take(), Vec::<String>::new());
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_backends(postgres, mariadb, mysql)]
async fn one_of_two_deadlocked_calls_gets_a_retryable_error(t: TestDb) {
    let both_hold_one = Arc::new(Barrier::new(2));
    let call = |first: &'static str, second: &'static str| {
        let (db, barrier) = (t.db.clone(), Arc::clone(&both_hold_one));
        tokio::spawn(async move {
            let txn = db.begin().await.unwrap();
            enqueue(&txn, message("t").idempotency_key(first))
                .await
                .unwrap();
            barrier.wait().await;
            match enqueue_many(&txn, [message("t").idempotency_key(second)]).await {
                Ok(_) => txn
                    .commit()
                    .await
                    .map_err(|error| error.to_string())
                    .map_err(|_| unreachable!()),
                Err(error) => {
                    drop(txn.rollback().await);
                    Err(error)
                }
            }
        })
    };
    let (one, other) = (call("a", "b"), call("b", "a"));
    let results = [one.await.unwrap(), other.await.unwrap()];
    let errors: Vec<_> = results.into_iter().filter_map(Result::err).collect();
    assert_eq!(
        errors.len(),
        1,
        "exactly one call is the deadlock victim: {errors:?}"
    );
    assert!(
        matches!(errors[0], Error::Retryable { .. }) && errors[0].is_retryable(),
        "{errors:?}"
    );
    assert_eq!(
        errors[0]
            .to_string()
            .contains("rolled back the whole transaction"),
        t.is(DbBackend::MySql),
        "{}",
        errors[0]
    );
    // A retry finds both events.
    let again = enqueue_many(&t.db, keyed(&["a", "b"])).await.unwrap();
    assert!(again.iter().all(|enqueued| !enqueued.is_new));
    assert_eq!(t.count("hare_outbox").await, 2);
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn calls_that_write_keys_in_the_same_order_do_not_deadlock(t: TestDb) {
    for round in 0..100 {
        let barrier = Arc::new(Barrier::new(2));
        let calls = [0, 1].map(|_| {
            let (db, barrier) = (t.db.clone(), Arc::clone(&barrier));
            tokio::spawn(async move {
                let messages = (0..5).map(|n| message("t").idempotency_key(format!("{round}-{n}")));
                let messages: Vec<_> = messages.collect();
                barrier.wait().await;
                enqueue_many(&db, messages).await
            })
        });
        let mut new = 0;
        for call in calls {
            let enqueued = call.await.unwrap().unwrap();
            new += enqueued.iter().filter(|enqueued| enqueued.is_new).count();
        }
        assert_eq!(new, 5);
    }
}

#[on_backends(postgres, mariadb, mysql)]
async fn calls_that_share_no_key_do_not_wait_for_each_other(t: TestDb) {
    let ids: Vec<_> = std::iter::repeat_with(uuid::Uuid::now_v7).take(6).collect();
    let event = |index: usize| {
        message("t")
            .id(ids[index])
            .idempotency_key(index.to_string())
    };
    let first = t.db.begin().await.unwrap();
    enqueue(&first, event(5)).await.unwrap();
    enqueue_many(&first, [event(2), event(3)]).await.unwrap();
    let second = t.db.begin().await.unwrap();
    let limit = if t.is(DbBackend::MySql) {
        "SET innodb_lock_wait_timeout = 1"
    } else {
        "SET LOCAL lock_timeout = '1s'"
    };
    second.execute_unprepared(limit).await.unwrap();
    enqueue(&second, event(4)).await.unwrap();
    enqueue_many(&second, [event(0), event(1)]).await.unwrap();
    second.commit().await.unwrap();
    first.commit().await.unwrap();
    assert_eq!(t.count("hare_outbox").await, 6);
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_call_waits_for_a_transaction_that_writes_the_same_key(t: TestDb) {
    let first = t.db.begin().await.unwrap();
    let theirs = enqueue(&first, message("theirs").idempotency_key("b"))
        .await
        .unwrap()
        .event;
    let second = tokio::spawn({
        let db = t.db.clone();
        async move { enqueue_many(&db, keyed(&["a", "b", "c"])).await }
    });
    until_someone_waits_for_a_lock(&t).await;
    assert!(!second.is_finished());
    first.commit().await.unwrap();
    let enqueued = second.await.unwrap().unwrap();
    assert_eq!(
        enqueued
            .iter()
            .map(|enqueued| enqueued.is_new)
            .collect::<Vec<_>>(),
        [true, false, true]
    );
    assert_eq!(enqueued[1].event, theirs);
}
