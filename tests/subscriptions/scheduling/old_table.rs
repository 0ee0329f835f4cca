//! A `hare_schedule` that lacks the columns of its later migrations.

use std::time::Duration;

use hare_seaorm::outbox;
use hare_seaorm::outbox::Cancellation::{Cancelled, NotFound, TooLate};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::bench::message;
use hare_seaorm_tests::subscriptions::{HOUR, assert_error, clean_up, flush};
use hare_seaorm_tests::{TestDb, logs, on_every_backend};
use sea_orm_migration::SchemaManager;

use super::{Mode, Setup, cancel, overdue, reminder, schedule};

#[on_every_backend]
async fn keys_work_before_the_migration_and_gain_its_features_after_it(t: TestDb) {
    logs::listen();
    let (table, manager) = (OutboxTable::new("hare_outbox"), SchemaManager::new(&t.db));
    table.drop_earlier_causes(&manager).await.unwrap();
    table.revert_schedule_extension(&manager).await.unwrap();
    let setup = Setup::new(&t, Mode::Direct).await;
    // The one connection keeps its prepared statements across the migration.
    let db = t.another_pool(1).await;
    let debounced = || message("index").debounce("d", HOUR, HOUR);
    let warnings = || logs::about(&"extend_schedule_table").len();

    let sent = schedule(&db, overdue("sent")).await.event.sequence;
    setup.assert_sends(Duration::ZERO, &[sent]).await;
    let txn = hare_seaorm::begin(&db).await.unwrap();
    assert_error(
        outbox::enqueue(&txn, debounced()).await,
        &["`debounce`", "extend_schedule_table"],
    );
    assert_eq!(schedule(&txn, reminder("a")).await.replaced, NotFound);
    assert_eq!(schedule(&txn, reminder("a")).await.replaced, Cancelled);
    assert_eq!(cancel(&txn, "a").await, Cancelled);
    txn.commit().await.unwrap();
    if t.backend.is_mysql_family() {
        t.rows("ANALYZE TABLE hare_schedule").await;
    }
    assert_eq!(clean_up(&setup.relay, &setup.clock).await, 1);
    assert_eq!((t.count("hare_schedule").await, warnings()), (0, 0));

    schedule(&db, overdue("a")).await;
    setup.receivers[0].fail_next(1);
    assert_eq!(flush(&setup.relay).await.failed, 1);
    assert_eq!(cancel(&db, "a").await, TooLate);
    assert_eq!(warnings(), 1);

    table.extend_schedule_table(&manager).await.unwrap();
    assert_eq!(schedule(&db, reminder("a")).await.replaced, TooLate);
    assert_eq!(cancel(&db, "a").await, TooLate);
    assert!(schedule(&db, debounced()).await.is_new);

    table.add_earlier_causes(&manager).await.unwrap();
    assert_eq!(cancel(&db, "a").await, TooLate);
    assert_eq!(cancel(&db, "d").await, Cancelled);
}
