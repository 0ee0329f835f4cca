//! Cancelling `enqueue` or `enqueue_many` at any await point writes all of the events or none. The
//! caller's other writes commit or roll back with the transaction.

use hare_seaorm::outbox::{enqueue, enqueue_many};
use hare_seaorm::{Error, OutboxMessage};
use hare_seaorm_tests::gate::{Cut, Gate, drop_after, slow_down};
use hare_seaorm_tests::shop::plain;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Shop, TestDb, on_backends};
use sea_orm::{ActiveModelTrait, ConnectionTrait, Set, TransactionTrait};

/// Returns messages that need three statements: some have a new idempotency key, one has none, and
/// one has a key that is in use. Each round uses different names, because a cancelled call on a
/// pool may finish later.
fn messages(round: usize) -> Vec<OutboxMessage> {
    let message = |name: &str| OutboxMessage::new(format!("{round}:{name}"), &1).unwrap();
    vec![
        message("a").idempotency_key(format!("{round}:a")),
        message("b"),
        message("c").idempotency_key("taken"),
        message("d").idempotency_key(format!("{round}:d")),
    ]
}

/// The number of new events among [`messages`].
const NEW_EVENTS: i64 = 3;

async fn prepare(t: &TestDb) {
    t.execute("DELETE FROM plain").await;
    t.execute("DELETE FROM hare_outbox").await;
    enqueue(
        &t.db,
        OutboxMessage::new("c", &1)
            .unwrap()
            .idempotency_key("taken"),
    )
    .await
    .unwrap();
}

async fn insert<C: ConnectionTrait>(db: &C, name: &str) -> Result<plain::Model, sea_orm::DbErr> {
    let row = plain::ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    };
    row.insert(db).await
}

/// Runs `case` once with a cancellation between its statements, and then once for each await point.
/// `case` returns true if the call completed without being cancelled.
async fn at_every_await(t: &TestDb, mut case: impl AsyncFnMut(usize, Cut) -> bool) {
    prepare(t).await;
    assert!(
        !case(0, Cut::AfterWrite).await,
        "the call must need more than one statement"
    );
    for round in 1.. {
        prepare(t).await;
        if case(round, Cut::AfterAwaits(round - 1)).await {
            assert!(
                round >= 5,
                "the call was cancelled at only {} points",
                round - 1
            );
            break;
        }
        assert!(round < 500, "the call never completes");
    }
}

/// Returns the number of stored events of a round.
async fn written(t: &TestDb, round: usize) -> i64 {
    t.count(&format!("hare_outbox WHERE topic LIKE '{round}:%'"))
        .await
}

async fn is_cancelled<C: ConnectionTrait>(gate: &Gate, round: usize, cut: Cut, db: &C) -> bool {
    drop_after(gate, cut, enqueue_many(db, messages(round)))
        .await
        .is_none()
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cancelled_call_on_a_pool_is_atomic_and_leaves_no_open_transaction(t: Shop) {
    slow_down(&t, &[("hare_outbox", "INSERT")]).await;
    let mut pool = t.another_pool(1).await;
    let mut finished_statements = Statements::count(&mut pool);
    for statements in 0.. {
        prepare(&t).await;
        finished_statements.mark_unchanged();
        let start = *finished_statements.borrow();
        let completed = tokio::select! {
            biased;
            _ = finished_statements.wait_for(|count| count - start >= statements) => false,
            result = enqueue_many(&pool, messages(statements)) => { result.unwrap(); true }
        };
        // The pool has one connection. If a transaction were left open on it, this write would not
        // be committed.
        insert(&pool, "after").await.unwrap();
        assert_eq!(
            t.count("plain").await,
            1,
            "cancelled after {statements} statements"
        );
        let written = written(&t, statements).await;
        assert!(
            written == NEW_EVENTS || !completed && written == 0,
            "{written} after {statements} statements"
        );
        if completed {
            assert!(
                statements >= 4,
                "the call completed after only {statements} statements"
            );
            break;
        }
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_capturing_transaction_commits_all_events_or_none(t: Shop) {
    let (db, gate) = t.gated_pool(5).await;
    let mut refused = 0;
    at_every_await(&t, async |round, cut| {
        let txn = hare_seaorm::begin(&db).await.unwrap();
        insert(&txn, "before").await.unwrap();
        let was_cancelled = is_cancelled(&gate, round, cut, &txn).await;
        let committed = txn.commit().await;
        if let Err(error) = &committed {
            refused += 1;
            assert!(was_cancelled);
            assert!(
                Error::find(error).is_some_and(Error::is_retryable),
                "{error:?}"
            );
        }
        assert_eq!(
            t.count("plain").await,
            i64::from(committed.is_ok()),
            "cancelled at {cut:?}"
        );
        let written = written(&t, round).await;
        assert!(
            written == NEW_EVENTS && committed.is_ok() || written == 0,
            "{written} at {cut:?}"
        );
        !was_cancelled
    })
    .await;
    assert!(
        refused > 0,
        "the call was never cancelled between its statements"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn cancellation_in_a_nested_transaction_leaves_the_outer_one_usable(t: Shop) {
    let (db, gate) = t.gated_pool(5).await;
    at_every_await(&t, async |round, cut| {
        let outer = hare_seaorm::begin(&db).await.unwrap();
        insert(&outer, "before").await.unwrap();
        let inner = outer.begin().await.unwrap();
        let was_cancelled = is_cancelled(&gate, round, cut, &inner).await;
        let committed = inner.commit().await;
        insert(&outer, "after").await.unwrap();
        outer.commit().await.unwrap();
        assert_eq!(
            t.count("plain").await,
            2,
            "cancelled at {cut:?}: {committed:?}"
        );
        let written = written(&t, round).await;
        assert!(
            written == NEW_EVENTS && committed.is_ok() || written == 0,
            "{written} at {cut:?}"
        );
        !was_cancelled
    })
    .await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cancelled_enqueue_on_a_pool_stores_the_event_and_its_key_or_neither(t: Shop) {
    let (pool, gate) = t.gated_pool(1).await;
    for polls in 0.. {
        prepare(&t).await;
        let message = || {
            OutboxMessage::new(format!("{polls}:a"), &1)
                .unwrap()
                .idempotency_key(format!("{polls}:a"))
        };
        let completed = drop_after(&gate, polls, enqueue(&pool, message()))
            .await
            .is_some();
        insert(&pool, "after").await.unwrap();
        let again = enqueue(&pool, message()).await.unwrap();
        assert!(!(completed && again.is_new));
        assert_eq!(
            (t.count("plain").await, written(&t, polls).await),
            (1, 1),
            "cancelled after {polls} polls"
        );
        if completed {
            break;
        }
    }
}
