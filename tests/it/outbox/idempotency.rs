//! One event per idempotency key.

use std::sync::Arc;

use hare_seaorm::outbox::{self, Enqueued, enqueue, enqueue_many};
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, OutboxRelay};
use hare_seaorm_tests::database::{isolates_snapshots, until_someone_waits_for_a_lock};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, EntityTrait, IsolationLevel, Set, TransactionTrait,
};
use serde_json::json;
use uuid::Uuid;

fn message(topic: &str, key: &str) -> OutboxMessage {
    OutboxMessage::new(topic, &json!({"n": 1}))
        .unwrap()
        .idempotency_key(key)
}

/// Adds a second unique index, to cause conflicts that do not involve the idempotency key.
async fn make_topics_unique(t: &TestDb) {
    t.execute("CREATE UNIQUE INDEX one_topic ON hare_outbox (topic)")
        .await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_key_has_at_most_one_event(t: TestDb) {
    let wakeup = Arc::new(RecordingWakeup::default());
    let first = enqueue(&t.db, message("first", "k").wakeup(wakeup.clone()))
        .await
        .unwrap();
    assert!(first.is_new);
    t.execute("UPDATE hare_outbox SET attempts = 3").await;
    let other = OutboxMessage::new("second", &json!({"n": 2}))
        .unwrap()
        .idempotency_key("k")
        .ordering_key("o");
    let second = enqueue(&t.db, other.wakeup(wakeup.clone())).await.unwrap();
    assert!(!second.is_new);
    let mut unchanged = first.event;
    unchanged.attempts = 3;
    assert_eq!(second.event, unchanged);
    assert_eq!(second.event, t.outbox().await[0]);
    assert_eq!(t.count("hare_outbox").await, 1);
    assert_eq!(wakeup.take(), [["first"]]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_duplicate_leaves_the_transaction_usable(t: Shop) {
    use hare_seaorm_tests::shop::plain;

    let txn = t.db.begin().await.unwrap();
    let first = enqueue(&txn, message("t", "k")).await.unwrap();
    let second = enqueue(&txn, message("t", "k")).await.unwrap();
    assert_eq!((second.is_new, second.event), (false, first.event));
    plain::ActiveModel {
        name: Set("row".into()),
        ..Default::default()
    }
    .insert(&txn)
    .await
    .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(
        (t.count("plain").await, t.count("hare_outbox").await),
        (1, 1)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_rollback_frees_the_key(t: TestDb) {
    let txn = t.db.begin().await.unwrap();
    enqueue(&txn, message("undone", "k")).await.unwrap();
    txn.rollback().await.unwrap();
    let again = enqueue(&t.db, message("kept", "k")).await.unwrap();
    assert!(again.is_new);
    assert_eq!(t.event().await.topic, "kept");

    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let nested = txn.begin().await.unwrap();
    enqueue(&nested, message("undone", "s")).await.unwrap();
    nested.rollback().await.unwrap();
    assert!(enqueue(&txn, message("kept", "s")).await.unwrap().is_new);
    txn.commit().await.unwrap();
    assert_eq!(t.event().await.topic, "kept");
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_holds_its_key_when_it_is_delivered_or_dead(t: TestDb) {
    let done = enqueue(&t.db, message("t", "done")).await.unwrap().event.id;
    let dead = enqueue(&t.db, message("t", "dead")).await.unwrap().event.id;
    t.execute("UPDATE hare_outbox SET published_at = created_at WHERE idempotency_key = 'done'")
        .await;
    t.execute(
        "UPDATE hare_outbox SET dead_lettered_at = created_at WHERE idempotency_key = 'dead'",
    )
    .await;
    for (key, id) in [("done", done), ("dead", dead)] {
        let again = enqueue(&t.db, message("t", key)).await.unwrap();
        assert_eq!((again.is_new, again.event.id), (false, id));
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn cleaning_up_frees_the_key(t: TestDb) {
    let first = enqueue(&t.db, message("t", "k")).await.unwrap().event;
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
    relay.flush(10).await.unwrap();
    assert!(!enqueue(&t.db, message("t", "k")).await.unwrap().is_new);
    // Repeat until the database's clock has advanced. On SQLite, its resolution is a millisecond.
    while admin(&t)
        .cleanup_published(std::time::Duration::ZERO)
        .await
        .unwrap()
        == 0
    {}
    let again = enqueue(&t.db, message("t", "k")).await.unwrap();
    assert!(again.is_new && again.event.id != first.id);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn only_the_key_is_deduplicated(t: TestDb) {
    let first = enqueue(&t.db, message("taken", "k1")).await.unwrap().event;
    let refused = enqueue(&t.db, message("t", "k2").id(first.id))
        .await
        .unwrap_err();
    assert!(
        matches!(
            &refused,
            Error::Integrity {
                source: Some(_),
                ..
            }
        ),
        "{refused:?}"
    );
    assert!(!refused.is_retryable());
    make_topics_unique(&t).await;
    let refused = enqueue(&t.db, message("taken", "k3")).await.unwrap_err();
    assert!(
        matches!(
            &refused,
            Error::Integrity {
                source: Some(_),
                ..
            }
        ),
        "{refused:?}"
    );
    assert_eq!(t.outbox().await, [first]);
    assert!(
        enqueue(&t.db, message("t", "k2")).await.unwrap().is_new,
        "no row holds the refused key"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_constraint_violation_is_not_hidden_by_a_later_message_with_the_same_key(t: TestDb) {
    make_topics_unique(&t).await;
    enqueue(&t.db, message("taken", "k0")).await.unwrap();
    let error = enqueue_many(&t.db, [message("taken", "k1"), message("free", "k1")])
        .await
        .unwrap_err();
    assert!(
        matches!(
            &error,
            Error::Integrity {
                source: Some(_),
                ..
            }
        ),
        "{error:?}"
    );
    assert_eq!(t.count("hare_outbox").await, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_insert_result_determines_whether_an_event_is_new(t: TestDb) {
    let wakeup = Arc::new(RecordingWakeup::default());
    let id = Uuid::now_v7();
    for is_new in [true, false] {
        let same = message("t", "k").id(id).wakeup(wakeup.clone());
        let Enqueued {
            event,
            is_new: reported_new,
            ..
        } = enqueue(&t.db, same).await.unwrap();
        assert_eq!((event.id, reported_new), (id, is_new));
    }
    assert_eq!(wakeup.take(), [["t"]]);
}

#[on_every_backend]
async fn a_table_without_a_unique_index_on_the_key_is_rejected(t: TestDb) {
    let drop = match t.backend {
        Backend::MariaDb | Backend::MySql => {
            "DROP INDEX hare_outbox_idempotency_key ON hare_outbox"
        }
        Backend::Postgres | Backend::Sqlite => "DROP INDEX hare_outbox_idempotency_key",
    };
    t.execute(drop).await;
    // A non-unique index, an index with more columns and a prefix index are all insufficient.
    t.execute("CREATE INDEX plain ON hare_outbox (idempotency_key)")
        .await;
    t.execute("CREATE UNIQUE INDEX more ON hare_outbox (idempotency_key, sequence)")
        .await;
    if t.backend.is_mysql_family() {
        t.execute("CREATE UNIQUE INDEX beginning ON hare_outbox (idempotency_key(100))")
            .await;
    }
    for _ in 0..2 {
        let refused = enqueue(&t.db, message("t", "k")).await.unwrap_err();
        assert!(matches!(refused, Error::Config(_)), "{refused:?}");
        assert!(
            refused
                .to_string()
                .contains("no table `hare_outbox` with a unique key on exactly (idempotency_key)"),
            "{refused}"
        );
    }
    assert_eq!(t.outbox().await, []);
    enqueue(&t.db, OutboxMessage::new("t", &1).unwrap())
        .await
        .unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn keys_are_compared_byte_for_byte(t: TestDb) {
    let keys = [
        "Order-1",
        "order-1",
        "order-1 ",
        "órder-1",
        "order-1\u{301}",
        "ORDER-1",
        "ss",
        "ß",
    ];
    for key in keys {
        assert!(
            enqueue(&t.db, message("t", key)).await.unwrap().is_new,
            "{key}"
        );
    }
    for key in keys {
        let again = enqueue(&t.db, message("t", key)).await.unwrap();
        assert_eq!(
            (again.is_new, again.event.idempotency_key.as_deref()),
            (false, Some(key))
        );
    }
    assert_eq!(
        t.count("hare_outbox").await,
        i64::try_from(keys.len()).unwrap()
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_key_is_neither_empty_nor_longer_than_255_characters(t: TestDb) {
    assert!(
        enqueue(&t.db, message("t", &"ä".repeat(255)))
            .await
            .unwrap()
            .is_new
    );
    for key in [String::new(), "ä".repeat(256), "k".repeat(1_000_000)] {
        let error = enqueue(&t.db, message("t", &key)).await.unwrap_err();
        assert!(
            matches!(&error, Error::Validation { what, .. } if what == "the idempotency key"),
            "{error}"
        );
        assert!(
            error.to_string().len() < 200,
            "shown values are shortened: {error}"
        );
    }
    assert_eq!(t.count("hare_outbox").await, 1);
}

#[on_every_backend]
async fn enqueue_waits_for_a_transaction_that_writes_the_same_key(t: TestDb) {
    for ends_in_commit in [true, false] {
        let first = t.db.begin().await.unwrap();
        let original = enqueue(&first, message("first", "k")).await.unwrap().event;
        let second = tokio::spawn({
            let db = t.db.clone();
            async move {
                let second = db.begin().await.unwrap();
                // Start the snapshot before the first transaction commits, if the database allows
                // that.
                if db.get_database_backend() != sea_orm::DbBackend::Sqlite && !isolates_snapshots()
                {
                    assert_eq!(outbox::Entity::find().all(&second).await.unwrap(), []);
                }
                let enqueued = enqueue(&second, message("second", "k")).await.unwrap();
                second.commit().await.unwrap();
                enqueued
            }
        });
        // SQLite does not report lock waits, but the outcome is the same.
        if t.backend != Backend::Sqlite {
            until_someone_waits_for_a_lock(&t).await;
            assert!(!second.is_finished());
        }
        if ends_in_commit {
            first.commit().await.unwrap();
            let second = second.await.unwrap();
            assert_eq!((second.is_new, second.event), (false, original));
        } else {
            first.rollback().await.unwrap();
            let second = second.await.unwrap();
            assert_eq!(
                (second.is_new, second.event.topic.as_str()),
                (true, "second")
            );
        }
        assert_eq!(t.take_events().await.len(), 1);
    }
}

#[on_backends(postgres)]
async fn a_key_that_is_invisible_to_the_snapshot_is_a_retryable_error(t: TestDb) {
    for level in [IsolationLevel::RepeatableRead, IsolationLevel::Serializable] {
        let txn = t.db.begin_with_config(Some(level), None).await.unwrap();
        assert_eq!(outbox::Entity::find().all(&txn).await.unwrap(), []);
        let hidden = enqueue(&t.db, message("t", "k")).await.unwrap().event;
        let error = enqueue(&txn, message("t", "k")).await.unwrap_err();
        assert!(
            matches!(
                &error,
                Error::Integrity {
                    source: Some(_),
                    ..
                }
            ),
            "{error:?}"
        );
        assert!(error.is_retryable());
        txn.rollback().await.unwrap();

        let txn = t.db.begin_with_config(Some(level), None).await.unwrap();
        assert_eq!(
            enqueue(&txn, message("t", "k")).await.unwrap().event,
            hidden
        );
        txn.commit().await.unwrap();
        t.take_events().await;
    }
}

#[on_backends(postgres)]
async fn a_nul_in_a_key_is_refused_before_the_statement(t: TestDb) {
    let txn = t.db.begin().await.unwrap();
    assert!(matches!(
        enqueue(&txn, message("t", "a\0b")).await,
        Err(Error::Validation { .. })
    ));
    assert!(enqueue(&txn, message("t", "ab")).await.unwrap().is_new);
    txn.commit().await.unwrap();
}

#[on_backends(mariadb, mysql)]
async fn a_key_committed_after_the_snapshot_is_still_found(t: TestDb) {
    let txn =
        t.db.begin_with_config(Some(IsolationLevel::RepeatableRead), None)
            .await
            .unwrap();
    if t.backend == Backend::MariaDb {
        txn.execute_unprepared("SET SESSION innodb_snapshot_isolation = OFF")
            .await
            .unwrap();
    }
    assert_eq!(outbox::Entity::find().all(&txn).await.unwrap(), []);
    let hidden = enqueue(&t.db, message("t", "k")).await.unwrap().event;
    let found = enqueue(&txn, message("t", "k")).await.unwrap();
    assert_eq!((found.is_new, found.event), (false, hidden));
    txn.commit().await.unwrap();
}

// MySQL has no `innodb_snapshot_isolation`.
#[on_backends(mariadb)]
async fn a_key_hidden_by_snapshot_isolation_leaves_the_transaction_usable(t: TestDb) {
    // The library does not know this user's pool, so no side connection can find the key.
    let role = Role::new(&t).await;
    role.grant_only(&["ALL ON hare_outbox"]).await;
    let level = Some(IsolationLevel::RepeatableRead);
    let txn = role.db.begin_with_config(level, None).await.unwrap();
    txn.execute_unprepared("SET SESSION innodb_snapshot_isolation = ON")
        .await
        .unwrap();
    let first = enqueue(&txn, message("t", "first")).await.unwrap().event;
    assert_eq!(
        outbox::Entity::find().all(&txn).await.unwrap(),
        std::slice::from_ref(&first)
    );
    let hidden = enqueue(&t.db, message("t", "k")).await.unwrap().event;
    let error = enqueue(&txn, message("t", "k")).await.unwrap_err();
    assert!(error.is_retryable(), "{error:?}");
    // This conflict is on the id, not on the key.
    let error = enqueue(&txn, message("t", "another").id(hidden.id))
        .await
        .unwrap_err();
    assert!(
        matches!(error, Error::Integrity { .. }) && !error.is_retryable(),
        "{error:?}"
    );
    txn.commit().await.unwrap();
    role.drop().await;
    let stored = outbox::Entity::find().all(&t.db).await.unwrap();
    assert_eq!(stored, [first, hidden]);
}

#[on_backends(postgres, mariadb, mysql)]
async fn keys_that_are_equal_only_by_collation_are_not_deduplicated(t: TestDb) {
    match t.backend {
        Backend::MariaDb | Backend::MySql => {
            t.execute(
                "ALTER TABLE hare_outbox MODIFY idempotency_key VARCHAR(255) \
                 CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci NULL",
            )
            .await;
        }
        _ => {
            t.execute(
                "CREATE COLLATION lax \
                 (provider = icu, locale = 'und-u-ks-level2', deterministic = false)",
            )
            .await;
            t.execute(
                "ALTER TABLE hare_outbox ALTER COLUMN idempotency_key \
                 TYPE VARCHAR(255) COLLATE lax",
            )
            .await;
        }
    }
    assert!(
        enqueue(&t.db, message("first", "Order-1"))
            .await
            .unwrap()
            .is_new
    );
    assert!(
        !enqueue(&t.db, message("again", "Order-1"))
            .await
            .unwrap()
            .is_new
    );
    let error = enqueue(&t.db, message("another", "order-1"))
        .await
        .unwrap_err();
    assert!(
        matches!(error, Error::Config(_)) && error.to_string().contains("a binary collation"),
        "{error:?}"
    );
    let error = enqueue_many(&t.db, [message("one", "k"), message("another", "K")])
        .await
        .unwrap_err();
    assert!(matches!(error, Error::Config(_)), "{error:?}");
    assert_eq!(t.event().await.topic, "first");
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_lock_timeout_is_retryable(t: TestDb) {
    let first = t.db.begin().await.unwrap();
    enqueue(&first, message("first", "k")).await.unwrap();
    let second = t.db.begin().await.unwrap();
    let limit = if t.backend.is_mysql_family() {
        "SET innodb_lock_wait_timeout = 1"
    } else {
        "SET LOCAL lock_timeout = '100ms'"
    };
    second.execute_unprepared(limit).await.unwrap();
    let error = enqueue(&second, message("second", "k")).await.unwrap_err();
    assert!(error.is_retryable(), "{error:?}");
    second.rollback().await.unwrap();
    first.commit().await.unwrap();
    assert_eq!(t.event().await.topic, "first");
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_deadlock_prevents_the_commit_of_a_capturing_transaction(t: TestDb) {
    let both_hold_one = Arc::new(tokio::sync::Barrier::new(2));
    let call = |first: &'static str, second: &'static str| {
        let (db, barrier) = (t.db.clone(), Arc::clone(&both_hold_one));
        tokio::spawn(async move {
            let txn = hare_seaorm::begin(&db).await.unwrap();
            enqueue(&txn, message("t", first)).await.unwrap();
            barrier.wait().await;
            let Err(error) = enqueue(&txn, message("t", second)).await else {
                txn.commit().await.unwrap();
                return None;
            };
            // Later statements must fail, instead of running after the transaction has ended.
            let after = enqueue(&txn, message("after", "after")).await.unwrap_err();
            let committed = txn.commit().await;
            Some((error, after, committed))
        })
    };
    let (one, other) = (call("a", "b"), call("b", "a"));
    let mut victims: Vec<_> = [one.await.unwrap(), other.await.unwrap()]
        .into_iter()
        .flatten()
        .collect();
    assert_eq!(victims.len(), 1);
    let (error, after, committed) = victims.remove(0);
    assert!(matches!(error, Error::Retryable { .. }), "{error:?}");
    if t.backend.is_mysql_family() {
        assert!(
            error
                .to_string()
                .contains("rolled back the whole transaction"),
            "{error}"
        );
        assert!(matches!(after, Error::Retryable { .. }), "{after:?}");
        assert!(committed.is_err());
    }
    assert_eq!(t.count("hare_outbox").await, 2);
}

#[on_backends(mariadb, mysql)]
async fn an_event_that_cannot_be_read_back_is_not_left_behind(t: TestDb) {
    mod numbered {
        #[hare_seaorm::outbox_event(table_name = "hare_outbox")]
        pub struct Model {
            pub number: i32,
        }
    }
    // The entity declares this column as not nullable.
    t.execute("ALTER TABLE hare_outbox ADD number INT NULL")
        .await;
    let message = OutboxMessage::for_outbox::<numbered::Entity>("t", &1).unwrap();
    let error = enqueue(&t.db, message).await.unwrap_err();
    assert!(matches!(error, Error::Database { .. }), "{error:?}");
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_backends(sqlite)]
async fn a_transaction_with_a_stale_snapshot_gets_a_retryable_error(t: TestDb) {
    let txn = t.db.begin().await.unwrap();
    assert_eq!(outbox::Entity::find().all(&txn).await.unwrap(), []);
    enqueue(&t.db, message("t", "k")).await.unwrap();
    let error = enqueue(&txn, message("t", "k")).await.unwrap_err();
    assert!(
        matches!(error, Error::Retryable { .. }) && error.is_retryable(),
        "{error:?}"
    );
    let error = enqueue_many(&txn, [message("t", "other")])
        .await
        .unwrap_err();
    assert!(matches!(error, Error::Retryable { .. }), "{error:?}");
    txn.rollback().await.unwrap();
    assert_eq!(t.count("hare_outbox").await, 1);
}

#[on_backends(sqlite)]
async fn a_connection_whose_schema_predates_the_unique_index_uses_it(t: TestDb) {
    const CREATE: &str =
        "CREATE UNIQUE INDEX hare_outbox_idempotency_key ON hare_outbox (idempotency_key)";
    for key in ["on a pool", "in a transaction"] {
        let stale = t.another_pool(1).await;
        stale
            .execute_unprepared("DROP INDEX hare_outbox_idempotency_key")
            .await
            .unwrap();
        t.another_pool(1)
            .await
            .execute_unprepared(CREATE)
            .await
            .unwrap();
        let first = if key == "on a pool" {
            enqueue(&stale, message("own", key)).await.unwrap()
        } else {
            let txn = stale.begin().await.unwrap();
            let first = enqueue(&txn, message("own", key)).await.unwrap();
            txn.commit().await.unwrap();
            first
        };
        assert_eq!(
            enqueue(&stale, message("own", key)).await.unwrap().event,
            first.event
        );
    }
    assert_eq!(t.count("hare_outbox").await, 2);
}
