//! PgBouncer between an application and PostgreSQL.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::outbox::enqueue;
use hare_seaorm::wakeup::{OutboxWakeup, Signals};
use hare_seaorm::{
    ListenNotifyWakeup, MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, Transaction,
    outbox,
};
use hare_seaorm_tests::shop::outbox::Notifying;
use hare_seaorm_tests::shop::{plain, widget};
use hare_seaorm_tests::{Shop, TestDb, on_backends, within};
use sea_orm::{
    ColumnTrait, ConnectionTrait, DatabaseConnection, DbErr, EntityTrait, IntoActiveModel,
    QueryFilter, Set, TransactionTrait,
};

use crate::pgbouncer::{PgBouncer, Pooling};

const HOUR: Duration = Duration::from_hours(1);

const IGNORE_FLOAT_DIGITS: &str = "ignore_startup_parameters = extra_float_digits";

/// Allows fewer server connections than the application has, so that its statements move between
/// server connections.
const SMALL_POOL: &str = "ignore_startup_parameters = extra_float_digits\ndefault_pool_size = 3";

fn widget(name: &str) -> widget::both::ActiveModel {
    widget::both::ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

/// Inserts, updates and deletes a row, which emits three events.
async fn write<C: ConnectionTrait>(db: &C) -> Result<(), DbErr> {
    let mut row = widget("nut").insert(db).await?.into_active_model();
    row.name = Set("bolt".to_owned());
    row.update(db).await?.delete(db).await?;
    Ok(())
}

/// Runs captured writes and an enqueue on the pool and in both kinds of transaction, then a bulk
/// insert. Emits `WRITE_ALL_EVENTS` events.
async fn write_all(db: &DatabaseConnection) -> Result<(), DbErr> {
    let custom = || OutboxMessage::new("own", &1).expect("a message");
    write(db).await?;
    enqueue(db, custom()).await?;
    let txn = db.begin().await?;
    write(&txn).await?;
    enqueue(&txn, custom()).await?;
    txn.commit().await?;
    let txn = hare_seaorm::begin(db).await?;
    write(&txn).await?;
    enqueue(&txn, custom()).await?;
    txn.commit().await?;
    let rows = ["a", "b"].map(widget);
    widget::both::Entity::insert_many(rows)
        .exec_without_returning(db)
        .await?;
    Ok(())
}

const WRITE_ALL_EVENTS: usize = 14;

async fn assert_concurrent_writes_are_delivered(db: &DatabaseConnection, count: usize) {
    let writers: Vec<_> = (0..count)
        .map(|_| {
            let db = db.clone();
            tokio::spawn(async move { write_all(&db).await })
        })
        .collect();
    for writer in writers {
        writer.await.unwrap().unwrap();
    }
    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(db.clone(), receiver.clone())
        .start()
        .await
        .unwrap();
    within(receiver.wait_for(count * WRITE_ALL_EVENTS)).await;
    within(relay.stop()).await;
    assert_eq!(receiver.events().len(), count * WRITE_ALL_EVENTS);
}

#[on_backends(postgres, postgres18)]
async fn transaction_pooling_works_with_prepared_statements(t: Shop) {
    let pooler = PgBouncer::start(&t, Pooling::TransactionsWithStatements, SMALL_POOL).await;
    assert_concurrent_writes_are_delivered(&pooler.pool(10).await, 8).await;
}

#[on_backends(postgres, postgres18)]
async fn session_pooling_works(t: Shop) {
    let pooler = PgBouncer::start(&t, Pooling::Sessions, IGNORE_FLOAT_DIGITS).await;
    assert_concurrent_writes_are_delivered(&pooler.pool(10).await, 8).await;
}

#[on_backends(postgres)]
async fn transaction_pooling_without_prepared_statements_breaks_plain_seaorm_too(t: Shop) {
    let one = "ignore_startup_parameters = extra_float_digits\ndefault_pool_size = 1";
    let pooler = PgBouncer::start(&t, Pooling::Transactions, one).await;
    let [first, second, third] = [
        pooler.pool(1).await,
        pooler.pool(1).await,
        pooler.pool(1).await,
    ];
    plain::Entity::find().all(&first).await.unwrap();
    let error = plain::Entity::find()
        .filter(plain::Column::Id.eq(1))
        .all(&second)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("already exists"), "{error}");
    let error = widget("nut").insert(&third).await.unwrap_err();
    assert!(error.to_string().contains("already exists"), "{error}");
    assert_eq!((t.count("widget").await, t.events().await.len()), (0, 0));
}

#[on_backends(postgres)]
async fn transactions_work_without_prepared_statements_if_the_statement_cache_is_off(t: Shop) {
    let pooler = PgBouncer::start(
        &t,
        Pooling::Transactions,
        &format!("{SMALL_POOL}\nserver_reset_query_always = 1"),
    )
    .await;
    let db = pooler
        .pool_with(10, |options| options.statement_cache_capacity(0))
        .await;
    let writers: Vec<_> = (0..20)
        .map(|index| {
            let db = db.clone();
            tokio::spawn(async move {
                if index % 2 == 0 {
                    let txn = db.begin().await?;
                    write(&txn).await?;
                    txn.commit().await
                } else {
                    let txn = hare_seaorm::begin(&db).await?;
                    write(&txn).await?;
                    txn.commit().await
                }
            })
        })
        .collect();
    for writer in writers {
        writer.await.unwrap().unwrap();
    }
    assert_eq!(t.events().await.len(), 60);
    let error = plain::Entity::find().all(&db).await.unwrap_err();
    assert!(error.to_string().contains("does not exist"), "{error}");
}

#[on_backends(postgres)]
async fn a_pooler_refuses_a_setting_that_sqlx_sends_unless_it_is_ignored(t: Shop) {
    let pooler = PgBouncer::start(&t, Pooling::TransactionsWithStatements, "").await;
    let error = sea_orm::Database::connect(&pooler.url).await.unwrap_err();
    assert!(error.to_string().contains("extra_float_digits"), "{error}");
    let db = pooler
        .pool_with(2, |options| options.extra_float_digits(None))
        .await;
    write_all(&db).await.unwrap();
}

#[on_backends(postgres)]
async fn listening_through_a_transaction_pooler_fails_with_an_explanation(t: Shop) {
    let pooler = PgBouncer::start(&t, Pooling::TransactionsWithStatements, SMALL_POOL).await;
    let db = pooler.pool(3).await;
    let wakeup = ListenNotifyWakeup::new(&db);
    let error = within(wakeup.listen(&db, &Signals::default()))
        .await
        .unwrap_err();
    let text = error.to_string();
    assert!(
        text.contains("pool_mode") && text.contains("directly to the server"),
        "{text}"
    );
}

#[on_backends(postgres)]
async fn writes_through_a_pooler_wake_a_directly_connected_relay(t: Shop) {
    let pooler = PgBouncer::start(&t, Pooling::TransactionsWithStatements, SMALL_POOL).await;
    let db = pooler.pool(3).await;
    let wakeup: Arc<dyn OutboxWakeup> = Arc::new(ListenNotifyWakeup::new(&db));
    let _notifying = Notifying::through(Arc::clone(&wakeup)).await;
    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(t.db.clone(), receiver.clone())
        .wakeup(wakeup)
        .poll_interval(HOUR)
        .start()
        .await
        .unwrap();
    for count in 1..=3 {
        let new = widget::notified::ActiveModel {
            name: Set("nut".to_owned()),
            ..Default::default()
        };
        new.insert(&db).await.unwrap();
        within(receiver.wait_for(count)).await;
    }
    within(relay.stop()).await;
}

#[on_backends(postgres)]
async fn timed_out_once_calls_release_their_locks_although_they_fill_the_pooler(t: TestDb) {
    /// Locks the first account, and then waits in the way that the event's topic names.
    async fn book(txn: &Transaction, event: outbox::Model) -> Result<(), DbErr> {
        txn.execute_unprepared("UPDATE account SET cents = 1 WHERE id = 1")
            .await?;
        let wait = match event.topic.as_str() {
            "lock" => "UPDATE account SET cents = 1 WHERE id = 2",
            "commit" => "INSERT INTO booking VALUES (2)",
            _ => "SELECT pg_sleep(600)",
        };
        txn.execute_unprepared(wait).await.map(drop)
    }
    t.execute(
        "CREATE TABLE account (id INT PRIMARY KEY, cents INT NOT NULL); \
         CREATE TABLE booking (account INT REFERENCES account INITIALLY DEFERRED); \
         INSERT INTO account VALUES (1, 0), (2, 0)",
    )
    .await;
    let blocker = t.db.begin().await.unwrap();
    let lock = "SELECT id FROM account WHERE id = 2 FOR UPDATE";
    blocker.execute_unprepared(lock).await.unwrap();
    let one = "ignore_startup_parameters = extra_float_digits\ndefault_pool_size = 1";
    let pooler = PgBouncer::start(&t, Pooling::TransactionsWithStatements, one).await;
    let pool = pooler.pool(4).await;
    let subscription =
        Subscription::once("book", pool.clone(), book).delivery_timeout(Duration::from_millis(300));
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .retry_base(HOUR)
        .retry_max(HOUR)
        .subscribe(subscription);
    for topic in ["lock", "sleep", "commit"] {
        enqueue(&t.db, OutboxMessage::new(topic, &1).unwrap())
            .await
            .unwrap();
        assert_eq!(
            within(relay.poll_once()).await.unwrap().failed,
            1,
            "{topic}"
        );
        let update = pool.execute_unprepared("UPDATE account SET cents = cents WHERE id = 1");
        let updated = tokio::time::timeout(Duration::from_secs(20), update).await;
        updated.expect(topic).unwrap();
        assert_eq!(t.count("account WHERE cents > 0").await, 0);
    }
    assert_eq!(t.count("hare_inbox").await, 0);
    blocker.rollback().await.unwrap();
}
