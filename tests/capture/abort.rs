//! Cancelling a captured write at any await point never leaves a row without its event, or the
//! reverse. The caller's other writes commit or roll back with the transaction. These tests cover
//! the multi-statement strategy; `one_statement/abort.rs` covers the single-statement strategy.

use std::fmt::Debug;

use hare_seaorm::Error;
use hare_seaorm_tests::gate::{Cut, Gate, drop_after, slow_down};
use hare_seaorm_tests::shop::{plain, widget};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseTransaction, DbErr, EntityTrait, Set,
    TransactionTrait, Unchanged,
};

type Widget = widget::portable::ActiveModel;

/// The writes that are slowed down on SQLite.
const SLOW_WRITES: [(&str, &str); 4] = [
    ("widget", "INSERT"),
    ("widget", "UPDATE"),
    ("widget", "DELETE"),
    ("hare_outbox", "INSERT"),
];

fn plain_row(name: &str) -> plain::ActiveModel {
    plain::ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

/// The writes in which a cancellation could separate the row from its event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Write {
    Insert,
    Update,
    Delete,
    GenericInsert,
    GenericUpdate,
    GenericDelete,
}

const WRITES: [Write; 3] = [Write::Insert, Write::Update, Write::Delete];

/// The writes to test in a transaction, where generic inserts and deletes are also allowed.
const ALL_WRITES: [Write; 6] = [
    Write::Insert,
    Write::Update,
    Write::Delete,
    Write::GenericInsert,
    Write::GenericUpdate,
    Write::GenericDelete,
];

impl Write {
    async fn run<C: ConnectionTrait>(self, db: &C, id: i32) -> Result<(), DbErr> {
        let new = || Widget {
            id: Set(id),
            name: Set("new".to_owned()),
            ..Default::default()
        };
        let changed = || Widget {
            id: Unchanged(id),
            name: Set("changed".to_owned()),
            ..Default::default()
        };
        let to_delete = || Widget {
            id: Unchanged(id),
            ..Default::default()
        };
        match self {
            Self::Insert => new().insert(db).await.map(drop),
            Self::Update => changed().update(db).await.map(drop),
            Self::Delete => to_delete().delete(db).await.map(drop),
            Self::GenericInsert => ActiveModelTrait::insert(new(), db).await.map(drop),
            Self::GenericUpdate => ActiveModelTrait::update(changed(), db).await.map(drop),
            Self::GenericDelete => ActiveModelTrait::delete(to_delete(), db).await.map(drop),
        }
    }

    /// Resets the tables to their state before the write, with an empty outbox.
    async fn prepare(self, t: &TestDb) -> i32 {
        t.execute("DELETE FROM plain").await;
        t.execute("DELETE FROM widget").await;
        if !matches!(self, Self::Insert | Self::GenericInsert) {
            Widget {
                id: Set(1),
                name: Set("old".to_owned()),
                ..Default::default()
            }
            .insert(&t.db)
            .await
            .unwrap();
        }
        t.execute("DELETE FROM hare_outbox").await;
        1
    }

    async fn happened(self, t: &TestDb) -> bool {
        let row = widget::portable::Entity::find_by_id(1)
            .one(&t.db)
            .await
            .unwrap();
        match self {
            Self::Insert | Self::GenericInsert => row.is_some(),
            Self::Update | Self::GenericUpdate => {
                row.expect("the row still exists").name == "changed"
            }
            Self::Delete | Self::GenericDelete => row.is_none(),
        }
    }
}

/// Asserts that the row change and its event either both exist or are both missing.
async fn assert_atomic(write: Write, cut: impl Debug, t: &TestDb) {
    let events = t.events().await;
    assert_eq!(
        events.len(),
        usize::from(write.happened(t).await),
        "{write:?} dropped at {cut:?}: {events:#?}"
    );
}

/// Runs `case` with a cancellation between the row and its event, and then with one at every await
/// point. `case` returns whether the write completed before it was cancelled.
async fn at_every_await<F>(write: Write, t: &TestDb, mut case: F)
where
    F: AsyncFnMut(Cut) -> bool,
{
    write.prepare(t).await;
    assert!(
        !case(Cut::AfterWrite).await,
        "{write:?} has no await point between its row and its event"
    );
    let mut awaits = 0;
    loop {
        write.prepare(t).await;
        if case(Cut::AfterAwaits(awaits)).await {
            break;
        }
        awaits += 1;
        assert!(awaits < 500, "{write:?} never completes");
    }
    // SQLite needs only the write, which can include its savepoint, and the event.
    let minimum = if t.backend == Backend::Sqlite { 2 } else { 4 };
    assert!(
        awaits >= minimum,
        "{write:?} was dropped at only {awaits} points"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cancelled_write_on_a_pool_is_atomic_and_leaves_the_connection_clean(t: Shop) {
    slow_down(&t, &SLOW_WRITES).await;
    let mut one = t.another_pool(1).await;
    let mut completed_statements = Statements::count(&mut one);
    for write in WRITES {
        for statements in 0.. {
            write.prepare(&t).await;
            completed_statements.mark_unchanged();
            let start = *completed_statements.borrow();
            let completed = tokio::select! {
                biased;
                _ = completed_statements.wait_for(|count| count - start >= statements) => false,
                result = write.run(&one, 1) => { result.unwrap(); true }
            };
            // The write runs in its own task, and can end before this one notices the count.
            let completed = completed && *completed_statements.borrow() - start < statements;
            // This is the pool's only connection, so a transaction left open on it would swallow
            // this write.
            plain_row("after").insert(&one).await.unwrap();
            assert_eq!(
                t.count("plain").await,
                1,
                "{write:?} dropped after {statements} statements"
            );
            assert_atomic(write, statements, &t).await;
            if completed {
                assert!(
                    statements >= 2,
                    "{write:?} was dropped after {statements} statements at most"
                );
                break;
            }
        }
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_write_on_a_pool_is_atomic_when_cancelled_at_any_await(t: Shop) {
    let (one, gate) = t.gated_pool(1).await;
    for write in WRITES {
        for polls in 0.. {
            write.prepare(&t).await;
            let completed = drop_after(&gate, polls, write.run(&one, 1)).await.is_some();
            plain_row("after").insert(&one).await.unwrap();
            assert_eq!(
                t.count("plain").await,
                1,
                "{write:?} dropped after {polls} polls"
            );
            assert_atomic(write, polls, &t).await;
            if completed {
                break;
            }
        }
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cancelled_write_makes_a_capturing_transaction_rollback_only(t: Shop) {
    let (db, gate) = t.gated_pool(5).await;
    for write in ALL_WRITES {
        let mut refused = 0;
        at_every_await(write, &t, async |cut| {
            let txn = hare_seaorm::begin(&db).await.unwrap();
            plain_row("before").insert(&txn).await.unwrap();
            let completed = drop_after(&gate, cut, write.run(&txn, 1)).await.is_some();
            let after = plain_row("after").insert(&txn).await;
            let committed = txn.commit().await;
            if let Err(error) = &committed {
                refused += 1;
                // Between two hooks, another write is indistinguishable from SeaORM's own.
                let is_generic = !WRITES.contains(&write);
                assert!(
                    after.is_err() || is_generic,
                    "a rollback-only transaction refuses further writes"
                );
                assert!(!completed);
                assert!(
                    Error::find(error).is_some_and(Error::is_retryable),
                    "{error:?}"
                );
            }
            let kept = if committed.is_ok() { 2 } else { 0 };
            assert_eq!(
                t.count("plain").await,
                kept,
                "{write:?} dropped at {cut:?}: {committed:?}"
            );
            assert_atomic(write, cut, &t).await;
            completed
        })
        .await;
        assert!(
            refused > 0,
            "{write:?} was never cancelled between its row and its event"
        );
    }
}

#[on_every_backend]
async fn a_write_cancelled_on_the_inner_seaorm_transaction_also_prevents_the_commit(t: Shop) {
    async fn service(write: Write, txn: &DatabaseTransaction) -> Result<(), DbErr> {
        write.run(txn, 1).await
    }
    let (db, gate) = t.gated_pool(5).await;
    // MySQL and MariaDB need a cancelled statement to run to completion. On the inner transaction,
    // the library cannot do that for the statement that SeaORM runs in a generic write.
    let writes = if t.backend.is_mysql_family() {
        &WRITES[..]
    } else {
        &ALL_WRITES[..]
    };
    for write in writes.iter().copied() {
        let mut refused = 0;
        at_every_await(write, &t, async |cut| {
            let txn = hare_seaorm::begin(&db).await.unwrap();
            plain_row("before").insert(&txn).await.unwrap();
            let completed = drop_after(&gate, cut, service(write, txn.plain()))
                .await
                .is_some();
            let committed = txn.commit().await;
            refused += usize::from(committed.is_err());
            assert_eq!(
                t.count("plain").await,
                i64::from(committed.is_ok()),
                "{write:?} dropped at {cut:?}"
            );
            assert_atomic(write, cut, &t).await;
            completed
        })
        .await;
        assert!(
            refused > 0,
            "{write:?} was never cancelled between its row and its event"
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cancelled_write_rolls_back_only_its_nested_transaction(t: Shop) {
    let (db, gate) = t.gated_pool(5).await;
    for write in ALL_WRITES {
        at_every_await(write, &t, async |cut| {
            let outer = hare_seaorm::begin(&db).await.unwrap();
            plain_row("before").insert(&outer).await.unwrap();
            let inner = outer.begin().await.unwrap();
            plain_row("inside").insert(&inner).await.unwrap();
            let completed = drop_after(&gate, cut, write.run(&inner, 1)).await.is_some();
            let committed = inner.commit().await;
            plain_row("after").insert(&outer).await.unwrap();
            outer.commit().await.unwrap();
            let kept = if committed.is_ok() { 3 } else { 2 };
            assert_eq!(
                t.count("plain").await,
                kept,
                "{write:?} dropped at {cut:?}: {committed:?}"
            );
            assert_atomic(write, cut, &t).await;
            completed
        })
        .await;
    }
}

#[on_every_backend]
async fn a_rolled_back_transaction_keeps_nothing(t: Shop) {
    let (db, gate) = t.gated_pool(5).await;
    for write in ALL_WRITES {
        at_every_await(write, &t, async |cut| {
            let txn = hare_seaorm::begin(&db).await.unwrap();
            plain_row("before").insert(&txn).await.unwrap();
            let completed = drop_after(&gate, cut, write.run(&txn, 1)).await.is_some();
            txn.rollback().await.unwrap();
            assert_eq!(t.count("plain").await, 0, "{write:?} dropped at {cut:?}");
            assert_eq!(
                (write.happened(&t).await, t.events().await),
                (false, vec![])
            );

            if !t.backend.is_mysql_family() {
                let plain = db.begin().await.unwrap();
                plain_row("before").insert(&plain).await.unwrap();
                let _ = drop_after(&gate, cut, write.run(&plain, 1)).await;
                plain_row("after").insert(&plain).await.unwrap();
                plain.rollback().await.unwrap();
            }
            assert_eq!(t.count("plain").await, 0, "{write:?} dropped at {cut:?}");
            assert_eq!(
                (write.happened(&t).await, t.events().await),
                (false, vec![])
            );
            completed
        })
        .await;
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cancelled_nested_begin_leaves_the_outer_transaction_intact(t: Shop) {
    let (db, gate) = t.gated_pool(5).await;
    for polls in 0.. {
        t.execute("DELETE FROM plain").await;
        let txn = hare_seaorm::begin(&db).await.unwrap();
        plain_row("before").insert(&txn).await.unwrap();
        let completed = drop_after(&gate, polls, txn.begin()).await.is_some();
        plain_row("after").insert(&txn).await.unwrap();
        txn.commit().await.unwrap();
        assert_eq!(t.count("plain").await, 2, "dropped after {polls} polls");
        if completed {
            assert!(polls > 0);
            break;
        }
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_write_cancelled_while_waiting_for_a_connection_never_starts(t: Shop) {
    let mut one = t.another_pool(1).await;
    let statements = Statements::watch(&mut one);
    let busy = one.begin().await.unwrap();
    let waiting = drop_after(&Gate::unused(), 0, Write::Insert.run(&one, 1)).await;
    assert!(waiting.is_none());
    busy.rollback().await.unwrap();
    plain_row("after").insert(&one).await.unwrap();
    let statements = statements.take();
    assert!(
        statements
            .iter()
            .all(|statement| statement.contains("plain")),
        "{statements:?}"
    );
}

#[on_every_backend]
async fn a_cancelled_begin_leaves_the_pool_clean(t: Shop) {
    let (one, gate) = t.gated_pool(1).await;
    for polls in 0..10 {
        let began = drop_after(&gate, polls, hare_seaorm::begin(&one)).await;
        drop(began);
        t.execute("DELETE FROM plain").await;
        plain_row("after").insert(&one).await.unwrap();
        assert_eq!(t.count("plain").await, 1, "dropped after {polls} polls");
    }
}

// Not on MySQL or MariaDB: after any statement is cancelled, sqlx's MySQL connection mistakes one
// statement's response for another's. A capturing transaction closes such a connection, but the
// library cannot monitor a plain transaction.
#[on_backends(postgres, sqlite)]
async fn a_plain_transaction_that_commits_keeps_the_callers_other_writes(t: Shop) {
    let (db, gate) = t.gated_pool(5).await;
    // Known limitation: here the row may be left without its event, and nothing can prevent that.
    for write in ALL_WRITES {
        at_every_await(write, &t, async |cut| {
            let txn = db.begin().await.unwrap();
            plain_row("before").insert(&txn).await.unwrap();
            let completed = drop_after(&gate, cut, write.run(&txn, 1)).await.is_some();
            plain_row("after").insert(&txn).await.unwrap();
            txn.commit().await.unwrap();
            assert_eq!(t.count("plain").await, 2, "{write:?} dropped at {cut:?}");
            let events = t.events().await.len();
            assert!(
                events <= usize::from(write.happened(&t).await),
                "an event without its row"
            );
            completed
        })
        .await;
    }
}
