//! A write looks up each fact about the schema once, under a lock that blocks new foreign keys.

use hare_seaorm::Error;
use hare_seaorm_tests::database::until_sessions_wait_for_a_lock;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, on_backends, within};
use sea_orm::sea_query::OnConflict;
use sea_orm::{ActiveModelTrait, ConnectionTrait, Set, TransactionTrait};
use tokio::sync::oneshot;

use super::cascade::{Market, build_station, event_summaries, shelf, station, volume};

// Only one test may use this entity, because a fired guard is remembered for the whole process.
mod jetty {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "jetty")]
    #[hare(capture(app = "schema_lookups", payload = "after"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub code: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

const ADD_FOREIGN_KEY: &str =
    "ALTER TABLE volume ADD FOREIGN KEY (shelf_id) REFERENCES shelf (id) ON DELETE CASCADE";

/// Runs `write` while another session adds a foreign key from `volume` to `shelf`. That session
/// finishes as soon as the write waits for it.
async fn while_a_foreign_key_is_added<T>(t: &TestDb, write: impl Future<Output = T>) -> T {
    let transaction = t.db.begin().await.unwrap();
    let other = t.another_pool(1).await;
    let (allow, allowed) = oneshot::channel();
    let backend = t.backend;
    let held = match backend {
        Backend::Postgres => transaction.execute_unprepared(ADD_FOREIGN_KEY).await,
        // MySQL locks the parent table only at the end of the `ALTER TABLE`.
        Backend::MySql => {
            other
                .execute_unprepared("LOCK TABLES volume WRITE, shelf WRITE")
                .await
        }
        // MariaDB locks the parent table first, and then waits for this writer.
        _ => {
            transaction
                .execute_unprepared("UPDATE volume SET id = 1")
                .await
        }
    };
    held.unwrap();
    let adding = tokio::spawn(async move {
        if backend == Backend::MySql {
            allowed.await.unwrap();
        }
        if backend != Backend::Postgres {
            let add = format!("{ADD_FOREIGN_KEY}; UNLOCK TABLES");
            other.execute_unprepared(&add).await.unwrap();
        }
    });
    let waiting = i64::from(!matches!(backend, Backend::Postgres | Backend::MySql));
    until_sessions_wait_for_a_lock(t, waiting).await;
    let finish = async {
        until_sessions_wait_for_a_lock(t, waiting + 1).await;
        // Only the task on MySQL still listens.
        let _ = allow.send(());
        transaction.commit().await.unwrap();
        adding.await.unwrap();
    };
    within(async { tokio::join!(write, finish).0 }).await
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_generic_delete_on_a_pool_sees_a_foreign_key_that_is_being_added(t: Market) {
    t.execute("DROP TABLE volume").await;
    t.execute("CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT NOT NULL)")
        .await;
    t.execute("INSERT INTO volume VALUES (1, 1)").await;
    let db = t.another_pool(1).await;
    let row = shelf::ActiveModel {
        id: Set(1),
        ..Default::default()
    };
    let deleted = while_a_foreign_key_is_added(&t, ActiveModelTrait::delete(row, &db)).await;

    let error = deleted.expect_err("the volume was deleted without an event");
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "{error:?}"
    );
    assert_eq!(
        (t.count("volume").await, t.count("hare_outbox").await),
        (1, 0)
    );
}

#[on_backends(postgres)]
async fn an_upsert_on_a_pool_sees_a_foreign_key_that_is_being_added(t: Market) {
    build_station(&t, false).await;
    t.execute("CREATE TABLE halt (id INT PRIMARY KEY, station_code INT NOT NULL)")
        .await;
    t.execute("INSERT INTO halt VALUES (1, 10)").await;
    let adding = t.db.begin().await.unwrap();
    let add = "ALTER TABLE halt ADD FOREIGN KEY (station_code) REFERENCES station (code) \
                   ON UPDATE CASCADE";
    adding.execute_unprepared(add).await.unwrap();

    let db = t.another_pool(1).await;
    let mut conflict = OnConflict::column(station::Column::Id);
    conflict.update_column(station::Column::Code);
    let upsert = station::Entity::insert(station::ActiveModel {
        id: Set(1),
        code: Set(20),
    });
    let finish = async {
        until_sessions_wait_for_a_lock(&t, 1).await;
        adding.commit().await.unwrap();
    };
    let both = async { tokio::join!(upsert.on_conflict(conflict).exec(&db), finish) };
    let (upserted, ()) = within(both).await;

    let error = upserted.expect_err("the halt was updated without an event");
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "{error:?}"
    );
    assert_eq!(t.count("halt WHERE station_code = 10").await, 1);
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_backends(postgres)]
async fn upserts_that_cascade_to_uncaptured_rows_hit_the_guard_only_once(t: Market) {
    t.execute("CREATE TABLE jetty (id INT PRIMARY KEY, code INT UNIQUE)")
        .await;
    t.execute("INSERT INTO jetty VALUES (1, 10)").await;
    t.execute("CREATE TABLE sign (code INT REFERENCES jetty (code) ON UPDATE CASCADE)")
        .await;
    t.execute("INSERT INTO sign VALUES (10)").await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    // Each number of rows is a different statement.
    for count in 1..=3 {
        let code = |id| Set(100 * count + id);
        let rows = (1..=count).map(|id| jetty::ActiveModel {
            id: Set(id),
            code: code(id),
        });
        let mut conflict = OnConflict::column(jetty::Column::Id);
        conflict.update_column(jetty::Column::Code);
        let upsert = jetty::Entity::insert_many(rows).on_conflict(conflict);
        upsert.exec_without_returning(&db).await.unwrap();
    }

    let mut sent = statements.take_all();
    sent.retain(|sql| sql.contains("retrying_with_foreign_keys"));
    assert_eq!(sent.len(), 1, "{sent:#?}");
    assert_eq!(t.count("sign WHERE code = 301").await, 1);
    assert_eq!(t.count("hare_outbox").await, 1 + 2 + 3);
}

#[on_backends(postgres)]
async fn a_generic_delete_on_a_pool_works_on_a_foreign_table(t: Market) {
    t.execute("ALTER TABLE shelf RENAME TO remote_shelf").await;
    t.execute("DROP TABLE volume").await;
    t.execute("CREATE EXTENSION postgres_fdw").await;
    t.execute(
        "DO $$ BEGIN EXECUTE format('CREATE SERVER itself FOREIGN DATA WRAPPER postgres_fdw \
             OPTIONS (host ''127.0.0.1'', port %L, dbname %L)', \
             current_setting('port'), current_database()); END $$",
    )
    .await;
    // Without the option, the connection uses the name of the server's operating system user.
    t.execute(
        "DO $$ BEGIN EXECUTE format('CREATE USER MAPPING FOR CURRENT_USER SERVER itself \
             OPTIONS (user %L)', current_user); END $$",
    )
    .await;
    t.execute(
        "CREATE FOREIGN TABLE shelf (id INT, room INT) SERVER itself \
             OPTIONS (table_name 'remote_shelf')",
    )
    .await;

    let row = shelf::ActiveModel {
        id: Set(1),
        ..Default::default()
    };
    assert_eq!(
        ActiveModelTrait::delete(row, &t.db)
            .await
            .unwrap()
            .rows_affected,
        1
    );
    assert_eq!(t.count("remote_shelf").await, 1);
}

// SQLite has no cache of foreign keys, so each lookup is exactly one statement.
#[on_backends(sqlite)]
async fn a_generic_update_looks_up_foreign_keys_once(t: Market) {
    build_station(&t, true).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let row = station::ActiveModel {
        id: Set(1),
        code: Set(20),
    };
    ActiveModelTrait::update(row, &db).await.unwrap();

    let mut sent = statements.take_all();
    sent.retain(|sql| sql.contains("pragma_foreign_key_list"));
    assert_eq!(sent.len(), 1);
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["update Halt 1", "update Station 1"]
    );
}

#[on_backends(mariadb, mysql)]
async fn an_upsert_reads_the_indexes_of_its_table_once(t: Market) {
    t.execute("DROP TABLE volume").await;
    t.execute("CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT NOT NULL)")
        .await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let rows = [1, 2].map(|id| volume::ActiveModel {
        id: Set(id),
        shelf_id: Set(1),
    });
    let mut conflict = OnConflict::column(volume::Column::Id);
    conflict.update_column(volume::Column::ShelfId);
    let upsert = volume::Entity::insert_many(rows).on_conflict(conflict);
    upsert.exec_without_returning(&db).await.unwrap();

    let mut sent = statements.take_all();
    sent.retain(|sql| sql.starts_with("SHOW CREATE TABLE"));
    assert_eq!(sent, ["SHOW CREATE TABLE `volume`"]);
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["insert Volume 1", "insert Volume 2"]
    );
}
