//! In a `Transaction`, the session's last id and row count are right, or reading them fails.

use std::time::Duration;

use futures_util::TryStreamExt;
use hare_seaorm::capture::{BoxError, CapturedChange, CapturedEntity, ChangeSink};
use hare_seaorm::inbox::Inbox;
use hare_seaorm::{Error, OutboxMessage, Transaction, history, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::shop::outbox::audit;
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::sea_query::{Expr, OnConflict};
use sea_orm::{
    ColumnTrait, ConnectionTrait, DbBackend, DbErr, EntityTrait, MockDatabase, MockExecResult,
    QueryFilter, Statement, StreamTrait, TransactionTrait,
};
use sea_orm_migration::SchemaManager;

use super::tables::{create, row, seat, seat_both, seat_plain};

crate::entities::entity!(seat_history, "seat_history", [payload = "before_and_after", history], {
    #[sea_orm(primary_key)]
    pub id: i32,
    pub code: i32,
    pub n: i32,
});

crate::entities::entity!(seat_sink, "seat_sink", [sink = super::CountingSink], {
    #[sea_orm(primary_key)]
    pub id: i32,
    pub code: i32,
    pub n: i32,
});

/// Updates both rows of `seat_plain`, and stores SQLite's count of them.
pub struct CountingSink;

impl<E: CapturedEntity> ChangeSink<E> for CountingSink {
    async fn write<C: ConnectionTrait>(db: &C, _: Vec<CapturedChange<E>>) -> Result<(), BoxError> {
        for value in ["1", "changes()"] {
            let update = format!("UPDATE seat_plain SET n = {value}");
            db.execute_unprepared(&update).await?;
        }
        Ok(())
    }
}

fn row_count(t: &TestDb) -> &'static str {
    match t.backend {
        Backend::Sqlite => "changes()",
        _ => "ROW_COUNT()",
    }
}

fn last_id(t: &TestDb) -> &'static str {
    match t.backend {
        Backend::Postgres => "lastval()",
        Backend::Sqlite => "last_insert_rowid()",
        Backend::MariaDb | Backend::MySql => "CAST(LAST_INSERT_ID() AS SIGNED)",
    }
}

fn select(t: &TestDb, expr: &str) -> Statement {
    Statement::from_string(t.get_database_backend(), format!("SELECT {expr}"))
}

/// Returns the value of `expr`, or `None` if the library refuses to read it.
async fn read(t: &TestDb, txn: &Transaction, expr: &str) -> Option<i64> {
    let row = unless_refused(txn.query_one_raw(select(t, expr)).await)?;
    Some(row.unwrap().try_get_by_index(0).unwrap())
}

fn unless_refused<T>(result: Result<T, DbErr>) -> Option<T> {
    match result {
        Err(error) if matches!(Error::find(&error), Some(Error::Unsupported { .. })) => None,
        result => Some(result.unwrap()),
    }
}

/// Begins a transaction, and inserts the captured row 101.
async fn after_insert(t: &TestDb) -> Transaction {
    for table in ["seat", "seat_plain"] {
        create(t, table).await;
    }
    t.execute("DROP TABLE IF EXISTS link; CREATE TABLE link (id bigint)")
        .await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    assert_eq!(row!(seat, code: 3).insert(&txn).await.unwrap().id, 101);
    txn
}

/// Returns `id` on the databases that can restore it.
fn restored(t: &TestDb, id: i64) -> Option<i64> {
    t.backend.is_mysql_family().then_some(id)
}

#[on_backends(postgres, mariadb, mysql, sqlite)]
async fn a_raw_child_never_gets_the_id_of_an_event(t: TestDb) {
    let txn = after_insert(&t).await;
    row!(seat, id: 99, n: 1).update(&txn).await.unwrap();
    let message = OutboxMessage::new("booked", &1).unwrap();
    outbox::enqueue(&txn, message).await.unwrap();
    let nested = txn.begin().await.unwrap();
    let child = format!("INSERT INTO link VALUES ({})", last_id(&t));
    let result = unless_refused(nested.execute_unprepared(&child).await);
    assert_eq!(result.is_some(), t.backend.is_mysql_family());
    nested.commit().await.unwrap();
    // A refusal leaves the transaction usable.
    txn.commit().await.unwrap();
    assert_eq!(t.count("link WHERE id <> 101").await, 0);
    assert_eq!(t.count("link").await, i64::from(result.is_some()));
}

#[on_backends(mariadb, mysql)]
async fn a_plain_transaction_keeps_the_id_of_its_row(t: TestDb) {
    create(&t, "seat").await;
    let txn = t.db.begin().await.unwrap();
    let id = async || -> i64 {
        let row = txn.query_one_raw(select(&t, last_id(&t))).await.unwrap();
        row.unwrap().try_get_by_index(0).unwrap()
    };
    row!(seat, code: 3).insert(&txn).await.unwrap();
    assert_eq!(id().await, 101);
    let generic = sea_orm::ActiveModelTrait::insert(row!(seat, code: 4), &txn);
    generic.await.unwrap();
    assert_eq!(id().await, 102);

    row!(seat, id: 7, code: 7).insert(&txn).await.unwrap();
    row!(seat, id: 99, n: 1).update(&txn).await.unwrap();
    seat::Entity::delete_by_id(100).exec(&txn).await.unwrap();
    let enqueue = || outbox::enqueue(&txn, OutboxMessage::new("booked", &1).unwrap());
    tokio::try_join!(enqueue(), enqueue()).unwrap();
    assert_eq!(id().await, 102);

    // Capture splits both statements.
    let rows = [
        row!(seat, code: 11),
        row!(seat, id: 8, code: 8),
        row!(seat, code: 12),
    ];
    seat::Entity::insert_many(rows).exec(&txn).await.unwrap();
    assert_eq!(id().await, 103);
    let rows = [row!(seat, code: 1, n: 5), row!(seat, code: 1, n: 6)];
    let update = OnConflict::new().update_column("n").to_owned();
    let upsert = seat::Entity::insert_many(rows).on_conflict(update);
    upsert.exec(&txn).await.unwrap();
    assert_eq!(id().await, 103);
}

/// An entity whose hook inserts a seat, and links to it.
pub mod seat_hooked {
    use sea_orm::entity::prelude::*;

    use super::{row, seat};

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "seat_hooked")]
    #[hare(capture(app = "shop", hooks))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub code: i32,
        pub n: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    #[hare_seaorm::behavior]
    impl ActiveModelBehavior for ActiveModel {
        async fn after_save<C>(model: Model, db: &C, _insert: bool) -> Result<Model, DbErr>
        where
            C: ConnectionTrait,
        {
            row!(seat, code: model.id).insert(db).await?;
            let link = "INSERT INTO link (seat) VALUES (LAST_INSERT_ID())";
            db.execute_unprepared(link).await?;
            Ok(model)
        }
    }
}

#[on_backends(mariadb, mysql)]
async fn a_hook_of_update_each_gets_the_id_of_its_row(t: TestDb) {
    for table in ["seat", "seat_hooked"] {
        create(&t, table).await;
    }
    t.execute("CREATE TABLE link (id serial, seat bigint) AUTO_INCREMENT = 501")
        .await;
    let txn = t.db.begin().await.unwrap();
    let rows = [99, 100].map(|id| row!(seat_hooked, id: id, n: 1));
    hare_seaorm::capture::update_each(&txn, rows).await.unwrap();
    let id = txn.query_one_raw(select(&t, last_id(&t))).await.unwrap();
    assert_eq!(id.unwrap().try_get_by_index::<i64>(0).unwrap(), 502);
    txn.commit().await.unwrap();
    assert_eq!(t.count("link WHERE seat = id - 400").await, 2);
}

#[on_backends(mariadb)]
async fn a_mock_transaction_needs_no_result_for_restoring_the_id(t: TestDb) {
    let message = || OutboxMessage::new("booked", &1).unwrap();
    let stored = outbox::enqueue(&t.db, message()).await.unwrap().event;
    let message = message().id(stored.id);
    let db = MockDatabase::new(DbBackend::MySql)
        .append_exec_results([MockExecResult::default()])
        .append_query_results([[stored]])
        .into_connection();
    let txn = db.begin().await.unwrap();
    outbox::enqueue(&txn, message).await.unwrap();
}

#[on_backends(postgres, mariadb, sqlite)]
async fn a_stream_never_gets_the_id_of_an_event(t: TestDb) {
    let txn = after_insert(&t).await;
    let id = match unless_refused(txn.stream_raw(select(&t, last_id(&t))).await) {
        Some(mut rows) => rows.try_next().await.unwrap(),
        None => None,
    };
    let id = id.map(|row| row.try_get_by_index(0).unwrap());
    assert_eq!(id, restored(&t, 101));
}

#[on_backends(postgres, mariadb, mysql, sqlite)]
async fn a_later_insert_sets_the_id_as_usual(t: TestDb) {
    let insert = "INSERT INTO seat_plain (code) VALUES (3)";
    // The second event gets the same number as the row.
    for first_digits in ["10", "20"] {
        let txn = after_insert(&t).await;
        txn.execute_unprepared(insert).await.unwrap();
        assert_eq!(read(&t, &txn, last_id(&t)).await, Some(101));
        txn.commit().await.unwrap();
        let advance = match t.backend {
            Backend::Postgres => "ALTER TABLE hare_outbox ALTER sequence RESTART 101",
            Backend::Sqlite => "UPDATE sqlite_sequence SET seq = 100 WHERE name = 'hare_outbox'",
            _ => "ALTER TABLE hare_outbox AUTO_INCREMENT = 101",
        };
        t.take_events().await;
        t.execute(&advance.replace("10", first_digits)).await;
    }

    let txn = after_insert(&t).await;
    let script = format!("{insert}; INSERT INTO link VALUES ({})", last_id(&t));
    txn.execute_unprepared(&script).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("link WHERE id = 101").await, 1);

    let txn = after_insert(&t).await;
    let unobserved = "INSERT INTO seat_plain (code) VALUES (3); \
                      INSERT INTO seat_plain (code) VALUES (4); \
                      DELETE FROM seat_plain WHERE code = 4";
    txn.plain().execute_unprepared(unobserved).await.unwrap();
    assert_eq!(read(&t, &txn, last_id(&t)).await, Some(102));
}

#[on_backends(postgres, mariadb, mysql, sqlite)]
async fn an_insert_that_sets_no_id_does_not_hide_the_event(t: TestDb) {
    let txn = after_insert(&t).await;
    let insert = match t.backend {
        Backend::Sqlite => {
            "CREATE TABLE bare (id integer PRIMARY KEY) WITHOUT ROWID; INSERT INTO bare VALUES (1)"
        }
        _ => "INSERT INTO seat_plain (id, code) VALUES (7, 7)",
    };
    txn.execute_unprepared(insert).await.unwrap();
    assert_eq!(read(&t, &txn, last_id(&t)).await, None);
}

#[on_backends(mariadb, mysql)]
async fn a_counter_can_return_its_value_through_the_last_id(t: TestDb) {
    let txn = after_insert(&t).await;
    for expected in [7, 14] {
        let counter = seat::Entity::update_many()
            .col_expr(seat::Column::N, Expr::cust("LAST_INSERT_ID(n + 7)"))
            .filter(seat::Column::Code.eq(1));
        counter.exec(&txn).await.unwrap();
        let variable = "CAST(@@last_insert_id AS SIGNED)";
        assert_eq!(read(&t, &txn, variable).await, Some(expected));
    }
}

#[on_backends(mariadb, mysql)]
async fn captured_children_get_the_id_of_their_parent(t: TestDb) {
    let txn = after_insert(&t).await;
    for id in [99, 100] {
        let link = seat::Entity::update_many()
            .col_expr(seat::Column::N, Expr::cust("LAST_INSERT_ID()"))
            .filter(seat::Column::Id.eq(id));
        link.exec(&txn).await.unwrap();
    }
    txn.commit().await.unwrap();
    assert_eq!(t.count("seat WHERE n = 101").await, 2);
}

#[on_backends(postgres)]
async fn the_events_of_a_statement_do_not_change_lastval_between_its_rows(t: TestDb) {
    after_insert(&t).await.commit().await.unwrap();
    let txn = t.begin().await.unwrap();
    let parent = "INSERT INTO seat_plain (code) VALUES (3)";
    txn.execute_unprepared(parent).await.unwrap();
    let link = seat::Entity::update_many().col_expr(seat::Column::N, Expr::cust("lastval()"));
    link.exec(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("seat WHERE n = 101").await, 3);
}

#[on_backends(mariadb, mysql, sqlite)]
async fn the_row_count_is_refused_only_directly_after_an_event(t: TestDb) {
    let count = row_count(&t);
    let txn = after_insert(&t).await;
    assert_eq!(read(&t, &txn, count).await, None);
    if t.backend == Backend::Sqlite {
        drop(txn.stream_raw(select(&t, "1")).await.unwrap());
        assert_eq!(read(&t, &txn, count).await, None);
    }
    let insert = "INSERT INTO seat_plain (code) VALUES (3), (4), (5)";
    txn.execute_unprepared(insert).await.unwrap();
    // Checking MySQL's id would replace the count.
    let both = format!("{count} + 0 * {}", last_id(&t));
    let expected = (t.backend == Backend::Sqlite).then_some(3);
    assert_eq!(read(&t, &txn, &both).await, expected);
    assert_eq!(read(&t, &txn, count).await, Some(3));
}

#[on_backends(postgres, mariadb, mysql, sqlite)]
async fn a_row_with_the_number_of_the_event_does_not_hide_it(t: TestDb) {
    for table in ["seat", "seat_plain"] {
        create(&t, table).await;
    }
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let before = match t.backend {
        Backend::Postgres => {
            "ALTER TABLE seat_plain ALTER id RESTART 1; INSERT INTO seat_plain (code) VALUES (3)"
        }
        _ => "INSERT INTO seat_plain (id, code) VALUES (1, 3)",
    };
    txn.execute_unprepared(before).await.unwrap();
    row!(seat, code: 3).insert(&txn).await.unwrap();
    let after: &[&str] = match t.backend {
        Backend::Postgres => &[],
        Backend::Sqlite => &[
            "INSERT INTO seat_plain (id, code) VALUES (1, 3) ON CONFLICT DO UPDATE SET n = 1",
            "INSERT OR IGNORE INTO seat_plain (id, code) VALUES (1, 3)",
        ],
        _ => &[
            "DELETE FROM seat_plain WHERE id = 1",
            "INSERT INTO seat_plain (id, code) VALUES (1, 3)",
        ],
    };
    for sql in after {
        txn.execute_unprepared(sql).await.unwrap();
    }
    assert_eq!(read(&t, &txn, last_id(&t)).await, None);
}

#[on_backends(mariadb)]
async fn a_script_that_generates_no_id_gets_the_restored_one(t: TestDb) {
    let txn = after_insert(&t).await;
    let script = "INSERT INTO seat_plain (id, code) VALUES (7, 7); \
                  INSERT INTO link VALUES (LAST_INSERT_ID())";
    txn.execute_unprepared(script).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("link WHERE id = 101").await, 1);
}

#[on_backends(mariadb)]
async fn an_id_from_before_an_unobserved_insert_is_not_restored(t: TestDb) {
    let txn = after_insert(&t).await;
    let borrowed = txn.plain();
    row!(seat, code: 4).insert(borrowed).await.unwrap();
    let insert = "INSERT INTO seat_plain (code) VALUES (3)";
    borrowed.execute_unprepared(insert).await.unwrap();
    let message = OutboxMessage::new("booked", &1).unwrap();
    outbox::enqueue(borrowed, message).await.unwrap();
    assert_eq!(read(&t, &txn, last_id(&t)).await, None);
}

#[on_backends(postgres)]
async fn a_sequence_that_is_locked_but_unused_does_not_fail_the_read(t: TestDb) {
    create(&t, "seat_plain").await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let script = "SELECT last_value FROM pg_sequences WHERE schemaname = current_schema(); \
                  INSERT INTO seat_plain (code) VALUES (3)";
    txn.execute_unprepared(script).await.unwrap();
    assert_eq!(read(&t, &txn, "lastval()").await, Some(101));
    txn.commit().await.unwrap();
    assert_eq!(t.count("seat_plain").await, 3);
}

#[on_backends(postgres)]
async fn a_role_that_may_only_insert_events_gets_a_refusal(t: TestDb) {
    for table in ["seat", "seat_plain"] {
        create(&t, table).await;
    }
    let role = Role::new(&t).await;
    role.grant_only(&[
        "ALL ON seat, seat_plain",
        "USAGE ON SEQUENCE seat_id_seq, seat_plain_id_seq",
        "INSERT ON hare_outbox",
    ])
    .await;
    let txn = hare_seaorm::begin(&role.db).await.unwrap();
    row!(seat, code: 3).insert(&txn).await.unwrap();
    assert_eq!(read(&t, &txn, "lastval()").await, None);
    assert_eq!(read(&t, &txn, "currval('seat_id_seq')").await, Some(101));
    let insert = "INSERT INTO seat_plain (code) VALUES (3)";
    txn.execute_unprepared(insert).await.unwrap();
    assert_eq!(read(&t, &txn, "lastval()").await, Some(101));

    row!(seat, code: 4).insert(&txn).await.unwrap();
    let sets_no_id = "INSERT INTO seat_plain (id, code) VALUES (7, 7)";
    txn.execute_unprepared(sets_no_id).await.unwrap();
    assert_eq!(read(&t, &txn, "lastval()").await, None);
    txn.commit().await.unwrap();
    assert_eq!(t.count("hare_outbox").await, 2);

    // The role may not read its own sequence, so the statement fails as it does without capture.
    role.grant_only(&["ALL ON seat, seat_plain", "INSERT ON hare_outbox"])
        .await;
    let txn = hare_seaorm::begin(&role.db).await.unwrap();
    row!(seat, code: 5).insert(&txn).await.unwrap();
    let insert = "INSERT INTO seat_plain (code) VALUES (5)";
    txn.execute_unprepared(insert).await.unwrap();
    let read = txn.query_one_raw(select(&t, "lastval()")).await;
    assert!(read.unwrap_err().to_string().contains("seat_plain_id_seq"));
    txn.rollback().await.unwrap();
    role.drop().await;
}

/// A call of the library in the application's transaction.
#[derive(Debug, Clone, Copy)]
enum Call {
    Cancel,
    CancelUnknownKey,
    CancelInCustomOutbox,
    Replace,
    EnqueueDuplicateInCustomOutbox,
    Erase,
    EraseColumn,
    CleanUpHistory,
    Undo,
    UpdateNoRows,
    DeleteNoRows,
    ProcessOnce,
}

impl Call {
    const ALL: [Self; 12] = [
        Self::Cancel,
        Self::CancelUnknownKey,
        Self::CancelInCustomOutbox,
        Self::Replace,
        Self::EnqueueDuplicateInCustomOutbox,
        Self::Erase,
        Self::EraseColumn,
        Self::CleanUpHistory,
        Self::Undo,
        Self::UpdateNoRows,
        Self::DeleteNoRows,
        Self::ProcessOnce,
    ];

    /// Stores the events that the calls need, and returns the changes of a row.
    async fn prepare(t: &TestDb) -> Vec<history::Change> {
        for table in ["seat_both", "seat_history", "seat_plain"] {
            create(t, table).await;
        }
        let (table, manager) = (OutboxTable::new("audit_outbox"), SchemaManager::new(&t.db));
        table.create(&manager).await.unwrap();
        let row = row!(seat_history, code: 3).insert(&t.db).await.unwrap();
        // An erasure leaves pending events unchanged.
        t.execute("DELETE FROM hare_outbox").await;
        outbox::enqueue(&t.db, reminder()).await.unwrap();
        outbox::enqueue(&t.db, custom_reminder()).await.unwrap();
        history::of(&row, &t.db).await.unwrap().changes
    }

    /// Makes the call, and then returns the value of `expr`, unless it is refused.
    async fn read_after(
        self,
        t: &TestDb,
        txn: &Transaction,
        changes: &[history::Change],
        expr: &str,
    ) -> Option<i64> {
        let no_rows = seat_both::Column::Code.eq(0);
        match self {
            Self::Cancel => _ = outbox::cancel(txn, "a").await.unwrap(),
            Self::CancelUnknownKey => _ = outbox::cancel(txn, "b").await.unwrap(),
            Self::CancelInCustomOutbox => {
                let cancel = outbox::cancel_for_outbox::<audit::Entity>(txn, "a");
                _ = cancel.await.unwrap();
            }
            Self::Replace => _ = outbox::enqueue(txn, reminder()).await.unwrap(),
            Self::EnqueueDuplicateInCustomOutbox => {
                let message = OutboxMessage::for_outbox::<audit::Entity>("due", &1).unwrap();
                let enqueued = outbox::enqueue(txn, message.idempotency_key("a")).await;
                assert!(!enqueued.unwrap().is_new);
            }
            Self::Erase => history::erase(changes, txn).await.unwrap(),
            Self::EraseColumn => {
                let erasure = history::erase_column::<seat_history::Entity>("n", txn);
                assert_eq!(erasure.await.unwrap().history_events, 1);
            }
            Self::CleanUpHistory => {
                assert_eq!(history::cleanup(Duration::ZERO, txn).await.unwrap(), 1);
            }
            Self::Undo => history::undo(changes, txn).await.unwrap(),
            Self::UpdateNoRows => {
                let update = seat_both::Entity::update_many().filter(no_rows);
                let update = update.col_expr(seat_both::Column::N, Expr::val(1));
                update.exec(txn).await.unwrap();
            }
            Self::DeleteNoRows => {
                let delete = seat_both::Entity::delete_many().filter(no_rows);
                delete.exec(txn).await.unwrap();
            }
            Self::ProcessOnce => {
                let mut value = None;
                let handler = async |txn: &Transaction| {
                    value = read(t, txn, expr).await;
                    Ok::<_, DbErr>(())
                };
                let inbox = Inbox::new("billing");
                _ = inbox.process_once(txn, 1, handler).await.unwrap();
                return value;
            }
        }
        read(t, txn, expr).await
    }
}

const DAY: Duration = Duration::from_hours(24);

fn reminder() -> OutboxMessage {
    let message = OutboxMessage::new("due", &1).unwrap();
    message.delay(DAY).schedule_key("a")
}

fn custom_reminder() -> OutboxMessage<audit::Entity> {
    let message = OutboxMessage::for_outbox::<audit::Entity>("due", &1).unwrap();
    message.delay(DAY).schedule_key("a").idempotency_key("a")
}

#[on_backends(mariadb, mysql, sqlite)]
async fn no_call_leaves_a_row_count_of_the_library(t: TestDb) {
    let changes = Call::prepare(&t).await;
    let mut wrong = Vec::new();
    for call in Call::ALL {
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        let insert = "INSERT INTO seat_plain (code) VALUES (3), (4), (5)";
        txn.execute_unprepared(insert).await.unwrap();
        let count = call.read_after(&t, &txn, &changes, row_count(&t)).await;
        let own = matches!(call, Call::UpdateNoRows | Call::DeleteNoRows).then_some(0);
        wrong.extend(count.filter(|_| count != own).map(|count| (call, count)));

        seat_plain::Entity::delete_many().exec(&txn).await.unwrap();
        assert_eq!(read(&t, &txn, row_count(&t)).await, Some(5), "{call:?}");
        txn.rollback().await.unwrap();
    }
    assert!(wrong.is_empty(), "{wrong:?}");
}

#[on_backends(postgres, mariadb, mysql, sqlite)]
async fn no_call_leaves_an_id_of_the_library(t: TestDb) {
    let changes = Call::prepare(&t).await;
    let mut wrong = Vec::new();
    for (call, own_id) in Call::ALL.into_iter().zip(200..) {
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        let set_id = match t.backend {
            Backend::Postgres => format!(
                "SELECT setval('seat_plain_id_seq', {own_id}, false); \
                 INSERT INTO seat_plain (code) VALUES (3)"
            ),
            Backend::Sqlite => format!("INSERT INTO seat_plain (id, code) VALUES ({own_id}, 3)"),
            _ => format!("DO LAST_INSERT_ID({own_id})"),
        };
        txn.execute_unprepared(&set_id).await.unwrap();
        let id = call.read_after(&t, &txn, &changes, last_id(&t)).await;
        wrong.extend(id.filter(|id| *id != own_id).map(|id| (call, id)));
        txn.rollback().await.unwrap();
    }
    assert!(wrong.is_empty(), "{wrong:?}");
}

#[on_backends(sqlite)]
async fn an_insert_of_the_application_keeps_its_id_whatever_the_table_is_called(t: TestDb) {
    for table in ["hare_seat", "seat_sink", "seat_plain"] {
        create(&t, table).await;
    }
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let insert = "INSERT INTO hare_seat (id, code) VALUES (7, 3)";
    txn.execute_unprepared(insert).await.unwrap();
    assert_eq!(read(&t, &txn, "changes()").await, Some(1));
    assert_eq!(read(&t, &txn, last_id(&t)).await, Some(7));
    // The library runs this insert, but writes no event after it.
    row!(seat_sink, code: 3).insert(&txn).await.unwrap();
    assert_eq!(read(&t, &txn, last_id(&t)).await, Some(101));
}

#[on_backends(sqlite)]
async fn only_a_sink_reads_its_own_row_count(t: TestDb) {
    for table in ["seat_sink", "seat_plain"] {
        create(&t, table).await;
    }
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    row!(seat_sink, code: 3).insert(&txn).await.unwrap();
    let copy = seat_sink::Entity::update_many();
    let copy = copy.col_expr(seat_sink::Column::N, Expr::cust("changes()"));
    assert!(unless_refused(copy.exec(&txn).await).is_none());
    assert_eq!(read(&t, &txn, "changes()").await, None);
    txn.commit().await.unwrap();
    assert_eq!(t.count("seat_plain WHERE n = 2").await, 2);
}
