//! The round trips of scheduling, replacing and cancelling, and the rows that they read.

use std::time::Duration;

use hare_seaorm::outbox::Cancellation::{Cancelled, NotFound};
use hare_seaorm::{OutboxMessage, outbox};
use hare_seaorm_tests::cost::read_from_tables;
use hare_seaorm_tests::gate::Gate;
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, on_backends, within};

use super::{Mode, Setup, cancel, overdue, reminder, schedule};

/// Returns the round trips of scheduling, replacing and cancelling.
fn expected_round_trips(backend: Backend) -> [usize; 3] {
    match backend {
        Backend::Postgres => [3, 6, 6],
        _ => [7, 14, 12],
    }
}

/// Returns the round trips of the call at `index` in [`expected_round_trips`], without the ping of
/// a side connection. sqlx sends that in the background, so it may end after the call.
async fn take_round_trips(t: &TestDb, gate: &Gate, index: usize) -> usize {
    let mut count = gate.take_round_trips();
    if t.backend.is_mysql_family() && index > 0 {
        eventually(async || {
            count += gate.take_round_trips();
            count > expected_round_trips(t.backend)[index]
        })
        .await;
        count -= 1;
    }
    count
}

fn reminders(count: usize) -> Vec<OutboxMessage> {
    Vec::from_iter((0..count).map(|number| reminder(&format!("key-{number}"))))
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_call_in_a_transaction_takes_few_round_trips(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    admin(&t).pause("*").await.unwrap();
    let (db, gate) = t.gated_pool(1).await;
    let count = async |index, message: Option<OutboxMessage>, expected| {
        let txn = hare_seaorm::begin(&db).await.unwrap();
        gate.take_round_trips();
        let result = match message {
            Some(message) => schedule(&txn, message).await.replaced,
            None => cancel(&txn, "a").await,
        };
        let round_trips = take_round_trips(&t, &gate, index).await;
        assert_eq!(result, expected);
        txn.commit().await.unwrap();
        setup.assert_sends(Duration::ZERO, &[]).await;
        round_trips
    };
    let mut messages = vec![reminder("a")];
    if t.backend == Backend::Postgres {
        messages.push(overdue("a"));
    }
    for message in messages {
        let mut round_trips = [0; 3];
        // The first pass also prepares the statements.
        for _ in 0..2 {
            round_trips = [
                count(0, Some(message.clone()), NotFound).await,
                count(1, Some(message.clone()), Cancelled).await,
                count(2, None, Cancelled).await,
            ];
        }
        assert_eq!(round_trips, expected_round_trips(t.backend));
    }
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_batch_takes_as_many_round_trips_as_one_message(t: TestDb) {
    let setup = Setup::new(&t, Mode::Subscriptions).await;
    let (db, gate) = t.gated_pool(1).await;
    let mut round_trips = 0;
    for (index, expected) in [(0, NotFound), (1, Cancelled), (1, Cancelled)] {
        let txn = hare_seaorm::begin(&db).await.unwrap();
        gate.take_round_trips();
        // MariaDB and MySQL would split a longer batch.
        let written = outbox::enqueue_many(&txn, reminders(32)).await.unwrap();
        round_trips = take_round_trips(&t, &gate, index).await;
        assert!(written.iter().all(|one| one.replaced == expected));
        txn.commit().await.unwrap();
        setup.assert_sends(Duration::ZERO, &[]).await;
    }
    assert_eq!(round_trips, expected_round_trips(t.backend)[1]);
    assert_eq!(t.count("hare_outbox").await, 32);
    assert_eq!(t.count("hare_delivery").await, 64);
}

#[on_backends(postgres)]
async fn an_import_reads_a_constant_number_of_rows_per_key(t: TestDb) {
    const KEYS: usize = 600;
    let tables = "'hare_schedule', 'hare_outbox', 'hare_delivery'";
    t.execute("ALTER TABLE hare_schedule SET (autovacuum_enabled = false)")
        .await;
    // The tables are new at first, and then have the statistics of an almost empty table.
    for has_statistics in [false, true] {
        if has_statistics {
            t.execute("TRUNCATE hare_schedule, hare_outbox").await;
            schedule(&t.db, reminder("only")).await;
            t.execute("ANALYZE").await;
        }
        let db = t.another_pool(1).await;
        let before = read_from_tables(&db, t.backend, tables).await;
        let txn = hare_seaorm::begin(&db).await.unwrap();
        for message in reminders(KEYS) {
            schedule(&txn, message).await;
        }
        within(outbox::enqueue_many(&txn, reminders(KEYS)))
            .await
            .unwrap();
        for number in 0..KEYS / 10 {
            assert_eq!(cancel(&txn, &format!("key-{number}")).await, Cancelled);
        }
        txn.commit().await.unwrap();
        let read = read_from_tables(&db, t.backend, tables).await - before;
        assert!(
            read < 20 * KEYS as i64,
            "{read} rows, with statistics: {has_statistics}"
        );
        db.close().await.unwrap();
    }
}
