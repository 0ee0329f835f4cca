//! Writes while another session changes the definitions of tables.

use std::sync::Once;

use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::connection::{ConnectionWrapper, register_wrapper};
use hare_seaorm::{Connection, Error, OutboxMessage, history, outbox};
use hare_seaorm_tests::database::{until_sessions_wait_for_a_lock, until_someone_waits_for_a_lock};
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, within};
use sea_orm::sea_query::{Expr, OnConflict};
use sea_orm::{
    ColumnTrait, ConnectionTrait, DatabaseTransaction, DbBackend, DbErr, ExecResult, QueryFilter,
    QueryResult, Set, Statement, TransactionTrait,
};
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, block_in_place};

use super::cascade::{Market, build_station, event_summaries, folder, shelf, station};
use super::computed::{self, bale};

#[on_backends(postgres)]
async fn a_foreign_key_added_during_a_lookup_is_not_cached_after_it_is_dropped(t: Market) {
    t.execute("ALTER TABLE volume DROP CONSTRAINT volume_shelf_id_fkey")
        .await;
    let (mut db, other, once) = (
        t.another_pool(1).await,
        t.another_pool(1).await,
        Once::new(),
    );
    // Adds the foreign key between the query for the catalog version and the query for the keys.
    db.set_metric_callback(move |info| {
        if info.statement.sql.contains("pg_postmaster_start_time") {
            let add = "ALTER TABLE volume ADD CONSTRAINT late FOREIGN KEY (shelf_id) \
                REFERENCES shelf (id) ON DELETE CASCADE";
            once.call_once(|| {
                block_in_place(|| Handle::current().block_on(other.execute_unprepared(add)))
                    .unwrap();
            });
        }
    });
    folder::Entity::delete_by_id(-1).exec(&db).await.unwrap();
    t.execute("ALTER TABLE volume DROP CONSTRAINT late").await;
    shelf::Entity::delete_by_id(1).exec(&db).await.unwrap();
    assert_eq!(
        (
            event_summaries(&t.take_events().await),
            t.count("volume").await
        ),
        (vec![], 3)
    );
}

#[on_backends(postgres)]
async fn a_delete_that_waits_for_the_transaction_of_a_new_foreign_key_follows_it(t: Market) {
    t.execute("DROP TABLE volume").await;
    t.execute("CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT NOT NULL)")
        .await;
    t.execute("INSERT INTO shelf VALUES (3, 1), (4, 1)").await;
    for (parent, id, expected) in [
        ("shelf", 1, vec!["delete Volume 1"]),
        ("shelf", 2, vec!["delete Volume 2"]),
        ("shelf", 3, vec!["delete Volume 3"]),
        ("shelf", 4, vec!["delete Volume 4"]),
        ("folder", 5, vec!["delete Volume 5", "delete Folder 5"]),
    ] {
        t.execute(&format!("INSERT INTO volume VALUES ({id}, {id})"))
            .await;
        let adding = t.db.begin().await.unwrap();
        let add = format!(
            "ALTER TABLE volume ADD CONSTRAINT late FOREIGN KEY (shelf_id) \
             REFERENCES {parent} (id) ON DELETE CASCADE"
        );
        adding.execute_unprepared(&add).await.unwrap();
        let db = t.another_pool(1).await;
        let deleting = tokio::spawn(async move {
            let rows = match id {
                1 => {
                    shelf::Entity::delete_by_id(1)
                        .exec(&db)
                        .await?
                        .rows_affected
                }
                5 => {
                    folder::Entity::delete_by_id(5)
                        .exec(&db)
                        .await?
                        .rows_affected
                }
                // A statement from code that is unaware of capture.
                3 => {
                    let delete = sea_orm::sea_query::Query::delete()
                        .from_table("shelf")
                        .and_where(Expr::cust("id = 3"))
                        .take();
                    Connection::new(db).execute(&delete).await?.rows_affected()
                }
                4 => {
                    let capturing = hare_seaorm::begin(&db).await?;
                    let deleted = shelf::Entity::delete_by_id(4).exec(&capturing).await?;
                    capturing.commit().await?;
                    deleted.rows_affected
                }
                _ => {
                    let txn = db.begin().await?;
                    let deleted = shelf::Entity::delete_many()
                        .filter(shelf::Column::Id.eq(id))
                        .exec(&txn)
                        .await?;
                    txn.commit().await?;
                    deleted.rows_affected
                }
            };
            Ok::<_, DbErr>(rows)
        });
        until_someone_waits_for_a_lock(&t).await;
        adding.commit().await.unwrap();
        assert_eq!(within(deleting).await.unwrap().unwrap(), 1);
        assert_eq!(event_summaries(&t.take_events().await), expected);
        t.execute("ALTER TABLE volume DROP CONSTRAINT late").await;
    }
}

#[on_backends(mariadb, mysql)]
async fn a_delete_that_waits_for_a_new_foreign_key_follows_it(t: Market) {
    // First a parent that emits no events itself, then one that does.
    for (parent, parent_event) in [("shelf", None), ("folder", Some("delete Folder 5"))] {
        t.execute("DROP TABLE IF EXISTS volume").await;
        t.execute("CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT NOT NULL)")
            .await;
        t.execute(if parent_event.is_some() {
            "INSERT INTO volume VALUES (1, 5)"
        } else {
            "INSERT INTO volume VALUES (1, 1)"
        })
        .await;
        let (db, add) = (
            t.another_pool(1).await,
            format!(
                "ALTER TABLE volume ADD FOREIGN KEY (shelf_id) \
                 REFERENCES {parent} (id) ON DELETE CASCADE"
            ),
        );
        let writing = t.db.begin().await.unwrap();
        let (may_add, is_allowed) = tokio::sync::oneshot::channel();
        let is_mysql = t.backend == Backend::MySql;
        if is_mysql {
            // MySQL locks the parent table only at the end of the `ALTER TABLE`.
            db.execute_unprepared(&format!("LOCK TABLES volume WRITE, {parent} WRITE"))
                .await
                .unwrap();
        } else {
            // The `ALTER TABLE` locks the parent table, and then waits for this writer.
            writing
                .execute_unprepared("UPDATE volume SET id = 1")
                .await
                .unwrap();
        }
        let adding = tokio::spawn(async move {
            if is_mysql {
                is_allowed.await.unwrap();
            }
            db.execute_unprepared(&format!("{add}; UNLOCK TABLES"))
                .await
        });
        let waiting = i64::from(!is_mysql);
        until_sessions_wait_for_a_lock(&t, waiting).await;
        let db = t.another_pool(1).await;
        let deleting = tokio::spawn(async move {
            match parent_event {
                None => shelf::Entity::delete_by_id(1).exec(&db).await,
                Some(_) => folder::Entity::delete_by_id(5).exec(&db).await,
            }
        });
        until_sessions_wait_for_a_lock(&t, waiting + 1).await;
        may_add.send(()).unwrap();
        writing.commit().await.unwrap();
        within(adding).await.unwrap().unwrap();
        assert_eq!(within(deleting).await.unwrap().unwrap().rows_affected, 1);
        let expected: Vec<&str> = ["delete Volume 1"]
            .into_iter()
            .chain(parent_event)
            .collect();
        assert_eq!(event_summaries(&t.take_events().await), expected);
    }
}

/// A DDL statement on MySQL or MariaDB that holds an exclusive lock on a table, as every `ALTER
/// TABLE` briefly does, but leaves the table unchanged.
struct PendingDdl {
    blocker: DatabaseTransaction,
    statement: JoinHandle<Result<ExecResult, DbErr>>,
}

impl PendingDdl {
    async fn begin(t: &TestDb, table: &str) -> Self {
        logs::listen();
        // Tables are locked in name order, so this one is locked last.
        t.execute("CREATE TABLE zz (id INT)").await;
        let db = t.another_pool(2).await;
        let blocker = db.begin().await.unwrap();
        blocker
            .execute_unprepared("SELECT * FROM zz")
            .await
            .unwrap();
        let rename = format!("RENAME TABLE {table} TO aside, aside TO {table}, zz TO zzz");
        let statement = tokio::spawn(async move { db.execute_unprepared(&rename).await });
        until_someone_waits_for_a_lock(t).await;
        Self { blocker, statement }
    }

    async fn end(self) {
        self.blocker.commit().await.unwrap();
        within(self.statement).await.unwrap().unwrap();
    }

    /// Runs `write`, and lets the DDL finish as soon as the write waits for the table, either in
    /// the library or in the server.
    async fn run_blocked<T>(self, t: &TestDb, write: impl Future<Output = T>) -> T {
        let (_, database) = t.url.rsplit_once('/').unwrap();
        let database = format!("'{database}'");
        tokio::pin!(write);
        tokio::select! {
            _ = &mut write => panic!("the write did not wait for the table"),
            _ = logs::named("hare.schema_changing", &database) => {}
            () = until_sessions_wait_for_a_lock(t, 2) => {}
        }
        self.end().await;
        within(write).await
    }
}

/// Returns a transaction that has already used a table, so its catalog queries do not wait for DDL.
async fn active_transaction(t: &TestDb) -> DatabaseTransaction {
    let txn = t.db.begin().await.unwrap();
    txn.execute_unprepared("UPDATE wagon SET id = id")
        .await
        .unwrap();
    txn
}

#[on_backends(mariadb, mysql)]
async fn a_delete_follows_the_foreign_key_of_a_table_locked_by_ddl(t: Market) {
    let ddl = PendingDdl::begin(&t, "volume").await;
    ddl.run_blocked(&t, shelf::Entity::delete_by_id(1).exec(&t.db))
        .await
        .unwrap();
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["delete Volume 1", "delete Volume 2"]
    );
}

#[on_backends(mariadb, mysql)]
async fn a_delete_waits_for_ddl_while_its_transaction_runs_other_statements(t: Market) {
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    let reads = async {
        for _ in 0..50 {
            capturing.execute_unprepared("SELECT * FROM wagon").await?;
        }
        Ok(())
    };
    let both = async { tokio::try_join!(shelf::Entity::delete_by_id(2).exec(&capturing), reads) };
    let deleted = PendingDdl::begin(&t, "volume")
        .await
        .run_blocked(&t, both)
        .await;
    if t.backend == Backend::MySql {
        // MySQL's DDL also locks the parent table, which this transaction has locked for its rows.
        let error = deleted.unwrap_err();
        assert!(
            Error::find(&error).is_some_and(Error::is_retryable),
            "{error:?}"
        );
        capturing.commit().await.unwrap_err();
        assert_eq!(
            (t.count("volume").await, t.count("hare_outbox").await),
            (3, 0)
        );
        return;
    }
    deleted.unwrap();
    capturing.commit().await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["delete Volume 3"]);
}

/// A plain transaction on which another statement runs right after each query for several rows.
#[derive(ConnectionWrapper)]
struct Shared {
    #[hare(connection)]
    txn: DatabaseTransaction,
}

#[async_trait::async_trait]
impl ConnectionTrait for Shared {
    fn get_database_backend(&self) -> DbBackend {
        self.txn.get_database_backend()
    }
    async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
        self.txn.execute_raw(statement).await
    }
    async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
        self.txn.execute_unprepared(sql).await
    }
    async fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
        self.txn.query_one_raw(statement).await
    }
    async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
        let rows = self.txn.query_all_raw(statement).await?;
        self.txn.execute_unprepared("SELECT * FROM wagon").await?;
        Ok(rows)
    }
}

#[on_backends(mariadb)]
async fn a_delete_waits_for_ddl_while_its_plain_transaction_runs_other_statements(t: Market) {
    register_wrapper::<Shared>();
    let shared = Shared {
        txn: active_transaction(&t).await,
    };
    let ddl = PendingDdl::begin(&t, "volume").await;
    ddl.run_blocked(&t, shelf::Entity::delete_by_id(2).exec(&shared))
        .await
        .unwrap();
    shared.txn.commit().await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["delete Volume 3"]);
}

#[on_backends(mariadb, mysql)]
async fn a_delete_can_be_retried_if_a_table_stays_locked(t: Market) {
    let ddl = PendingDdl::begin(&t, "volume").await;
    let db = t.another_pool(1).await;
    db.execute_unprepared("SET lock_wait_timeout = 1")
        .await
        .unwrap();
    let error = within(shelf::Entity::delete_by_id(2).exec(&db))
        .await
        .unwrap_err();
    if t.backend == Backend::MySql {
        // The server waits for the child table itself, as it does without capture.
        assert!(error.to_string().contains("Lock wait timeout"), "{error}");
    } else {
        assert!(
            Error::find(&error).is_some_and(Error::is_retryable),
            "{error:?}"
        );
        assert!(error.to_string().contains("'volume'"), "{error}");
    }
    ddl.end().await;
    shelf::Entity::delete_by_id(2).exec(&t.db).await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["delete Volume 3"]);
}

#[on_backends(mariadb, mysql)]
async fn an_update_of_a_table_locked_by_ddl_emits_its_dependent_rows(t: Market) {
    build_station(&t, true).await;
    let txn = active_transaction(&t).await;
    let update = station::Entity::update_many().col_expr(station::Column::Code, 20.into());
    PendingDdl::begin(&t, "station")
        .await
        .run_blocked(&t, update.exec(&txn))
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["update Halt 1", "update Station 1"]
    );
}

#[on_backends(mariadb, mysql)]
async fn an_upsert_finds_the_unique_keys_of_a_table_locked_by_ddl(t: Market) {
    let txn = active_transaction(&t).await;
    let rows = [1, 2].map(|parent| folder::ActiveModel {
        id: Set(9),
        parent_id: Set(Some(parent)),
    });
    let conflict = OnConflict::column(folder::Column::Id)
        .do_nothing_on([folder::Column::Id])
        .to_owned();
    let upsert = folder::Entity::insert_many(rows)
        .on_conflict(conflict)
        .exec_without_returning(&txn);
    PendingDdl::begin(&t, "folder")
        .await
        .run_blocked(&t, upsert)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["insert Folder 9"]);
}

#[on_backends(mariadb, mysql)]
async fn an_outbox_locked_by_ddl_accepts_an_idempotency_key(t: Market) {
    let txn = active_transaction(&t).await;
    let message = OutboxMessage::new("paid", &1)
        .unwrap()
        .idempotency_key("once");
    PendingDdl::begin(&t, "hare_outbox")
        .await
        .run_blocked(&t, outbox::enqueue(&txn, message))
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(t.count("hare_outbox").await, 1);
}

#[on_backends(mariadb, mysql)]
async fn changes_are_found_by_header_in_an_outbox_locked_by_ddl(t: Market) {
    let request = ContextHeaders::new().header("request", "one").unwrap();
    with_context(request, folder::Entity::delete_by_id(5).exec(&t.db))
        .await
        .unwrap();
    let txn = active_transaction(&t).await;
    let reading = history::with_header("request", "one", &txn);
    let changes = PendingDdl::begin(&t, "hare_outbox")
        .await
        .run_blocked(&t, reading)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(changes.len(), 1);
}

#[on_backends(mariadb, mysql)]
async fn an_undo_finds_the_generated_columns_of_a_table_locked_by_ddl(t: Market) {
    computed::create(&t).await;
    t.execute("INSERT INTO bale (id, label, weight) VALUES (1, 'HAY', 3)")
        .await;
    bale::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    let changes = history::of_id::<bale::Entity>(1, &t.db)
        .await
        .unwrap()
        .changes;
    let txn = active_transaction(&t).await;
    PendingDdl::begin(&t, "bale")
        .await
        .run_blocked(&t, history::undo(&changes, &txn))
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["delete Bale 1", "insert Bale 1"]
    );
}
