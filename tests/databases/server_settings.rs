//! Settings that MariaDB and MySQL servers have in production.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::inbox::Inbox;
use hare_seaorm::outbox::enqueue;
use hare_seaorm::relay::{DeadLetterFilter, Retention};
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, OutboxRelay, Receiver};
use hare_seaorm_tests::{Backend, Empty, Migrator, Private, Server, TestDb, on_backends};
use sea_orm::sea_query::OnConflict;
use sea_orm::{ConnectOptions, Database, DatabaseConnection, DbErr, Set, TransactionTrait};
use sea_orm_migration::MigratorTrait;

use crate::entities::entity;

entity!(memo, "memo", [name = "Memo", payload = "before_and_after"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub body: String,
});

const MEMO: &str = "CREATE TABLE memo (id int PRIMARY KEY, body longtext NOT NULL)";

fn memo(id: i32, body: impl Into<String>) -> memo::ActiveModel {
    memo::ActiveModel {
        id: Set(id),
        body: Set(body.into()),
    }
}

async fn upsert(rows: Vec<memo::ActiveModel>, db: &DatabaseConnection) -> Result<u64, DbErr> {
    let mut conflict = OnConflict::column(memo::Column::Id);
    conflict.update_column(memo::Column::Body);
    let upsert = memo::Entity::insert_many(rows).on_conflict(conflict);
    upsert.exec_without_returning(db).await
}

/// Returns a pool whose sessions run `SET SESSION {setting}` first.
async fn pool_with(t: &TestDb, setting: &'static str) -> DatabaseConnection {
    let mut options = ConnectOptions::new(&t.url);
    options
        .sqlx_logging(false)
        .map_sqlx_mysql_pool_opts(move |pool| {
            pool.after_connect(move |connection, _| {
                let set = sea_orm::sqlx::AssertSqlSafe(format!("SET SESSION {setting}"));
                Box::pin(async move {
                    sea_orm::sqlx::Executor::execute(connection, set)
                        .await
                        .map(drop)
                })
            })
        });
    Database::connect(options).await.unwrap()
}

/// Runs each kind of write that the library has, on empty tables.
async fn exercise(db: &DatabaseConnection) -> Result<(), Box<dyn std::error::Error>> {
    memo(1, "a").insert(db).await?;
    memo(1, "b").update(db).await?;
    upsert(vec![memo(1, "c"), memo(2, "c")], db).await?;
    memo::Entity::delete_by_id(1).exec(db).await?;
    memo::Entity::delete_by_id(2).exec(db).await?;
    let relay = OutboxRelay::new(db.clone(), MemoryDelivery::new());
    assert_eq!(relay.flush(100).await?.delivered, 6);
    assert_eq!(
        OutboxAdmin::new(db.clone())
            .cleanup_published(Duration::ZERO)
            .await?,
        6
    );

    let failing = MemoryDelivery::new();
    failing.fail_next(9);
    let failing = OutboxRelay::new(db.clone(), failing).max_delivery_attempts(1);
    let all = DeadLetterFilter::all();
    let enqueue_three = async || {
        for key in ["a", "b", "c"] {
            enqueue(db, OutboxMessage::new("own", &1)?.idempotency_key(key)).await?;
        }
        Ok::<_, Error>(())
    };
    enqueue_three().await?;
    failing.flush(100).await?;
    assert_eq!(
        OutboxAdmin::new(db.clone())
            .dead_letters()
            .retry(&all)
            .await?,
        3
    );
    failing.flush(100).await?;
    assert_eq!(
        OutboxAdmin::new(db.clone())
            .dead_letters()
            .remove(&all)
            .await?,
        3
    );
    enqueue_three().await?;
    failing.flush(100).await?;
    assert_eq!(
        OutboxAdmin::new(db.clone())
            .cleanup_dead_lettered(Duration::ZERO)
            .await?,
        3
    );

    let admin = OutboxAdmin::new(db.clone());
    admin.pause("own").await?;
    assert!(admin.resume("own").await?);
    admin.check().await?.into_result()?;
    enqueue_three().await?;
    assert_eq!(
        relay
            .retention(Retention::new().published(Duration::ZERO))
            .flush(100)
            .await?
            .delivered,
        3
    );
    admin.cleanup_published(Duration::ZERO).await?;

    enqueue_three().await?;
    let hour = Duration::from_hours(1);
    let receiver = Receiver::new("mail", MemoryDelivery::new()).rate_limit(2, hour);
    let limited = OutboxRelay::new(db.clone(), receiver);
    assert_eq!(limited.flush(100).await?.delivered, 2);
    let unlimited = OutboxRelay::new(db.clone(), MemoryDelivery::new());
    assert_eq!(unlimited.flush(100).await?.delivered, 1);
    admin.cleanup_published(Duration::ZERO).await?;

    let inbox = Inbox::new("billing");
    for id in 0..3 {
        let _new = inbox
            .process_once(db, id, async |_| Ok::<_, DbErr>(()))
            .await?;
    }
    assert_eq!(inbox.cleanup(db, Duration::ZERO).await?, 3);
    Ok(())
}

#[on_backends(mariadb, mysql)]
async fn everything_works_under_common_session_settings(t: Empty) {
    t.execute(MEMO).await;
    let mut settings = vec![
        "sql_safe_updates = ON",
        "sql_mode = 'ANSI,TRADITIONAL'",
        "sql_mode = 'NO_BACKSLASH_ESCAPES'",
        "sql_quote_show_create = OFF",
        "auto_increment_increment = 7",
    ];
    settings.extend((t.backend == Backend::MySql).then_some("sql_require_primary_key = ON"));
    for setting in settings {
        let db = pool_with(&t, setting).await;
        Migrator::up(&db, None).await.unwrap();
        exercise(&db)
            .await
            .unwrap_or_else(|error| panic!("{setting}: {error:?}"));
        Migrator::down(&t.db, None).await.unwrap();
        db.close().await.unwrap();
    }
}

#[on_backends(mariadb, mysql)]
async fn a_group_replication_conflict_is_retryable(t: TestDb) {
    let conflict = "SIGNAL SQLSTATE '40000' SET MYSQL_ERRNO = 3101";
    t.execute(&format!(
        "CREATE TRIGGER conflict BEFORE INSERT ON hare_outbox FOR EACH ROW {conflict}"
    ))
    .await;
    let error = enqueue(&t.db, OutboxMessage::new("own", &1).unwrap())
        .await
        .unwrap_err();
    assert!(
        error.is_retryable() && error.to_string().contains("another member of the group"),
        "{error:?}"
    );
}

// One test, because both settings need a private server.
#[on_backends(mariadb, mysql)]
async fn a_compact_row_format_and_a_small_packet_limit(backend: Private) {
    const MB: usize = 1_000_000;
    // With `utf8mb4`, SeaORM could not create its own `seaql_migrations`.
    let settings = [
        "--innodb-default-row-format=compact",
        "--max-allowed-packet=2M",
        "--character-set-server=latin1",
    ];
    let server = Server::start_with(backend, &settings).await;
    let t = TestDb::on_server(backend, server.url()).await;
    t.execute(MEMO).await;
    exercise(&t.db).await.unwrap();

    // Events that fit one by one are split over several statements.
    for id in 0..8 {
        memo(id, "x".repeat(MB / 4)).insert(&t.db).await.unwrap();
    }
    memo::Entity::delete_many().exec(&t.db).await.unwrap();
    assert_eq!(t.take_events().await.len(), 16);

    let large = |letter: &str| memo(1, letter.repeat(3 * MB / 2));
    large("a").insert(&t.db).await.unwrap();
    let txn = t.db.begin().await.unwrap();
    memo(2, "small").insert(&txn).await.unwrap();
    let message = OutboxMessage::new("own", &"x".repeat(3 * MB)).unwrap();
    let errors = [
        large("b").update(&t.db).await.unwrap_err().to_string(),
        upsert(vec![large("b")], &t.db)
            .await
            .unwrap_err()
            .to_string(),
        large("b").update(&txn).await.unwrap_err().to_string(),
        enqueue(&txn, message).await.unwrap_err().to_string(),
    ];
    for error in errors {
        for part in [
            "`max_allowed_packet`",
            "2097152 bytes",
            "payload = \"after\"",
        ] {
            assert!(error.contains(part), "{error}");
        }
    }
    // The connection and its transaction survive.
    txn.commit().await.unwrap();
    assert_eq!(
        (
            t.count("memo WHERE body LIKE 'a%' OR id = 2").await,
            t.count("hare_outbox").await
        ),
        (2, 2)
    );
}
