//! Transaction isolation levels and snapshots.

use futures_util::future::join_all;
use hare_seaorm::{CallableDelivery, OutboxRelay, outbox};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::widget::both::{ActiveModel, Entity};
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, start_all};
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, DatabaseConnection, DbBackend, Set, Statement,
    TransactionTrait,
};

const WRITERS: usize = 6;
const WRITES: usize = 100;

/// Makes SERIALIZABLE the database's default isolation level, then opens a pool that uses it.
async fn serializable_pool(t: &TestDb) -> DatabaseConnection {
    let name = t.url.rsplit('/').next().unwrap();
    t.execute(&format!(
        "ALTER DATABASE {name} SET default_transaction_isolation = 'serializable'"
    ))
    .await;
    let options = ConnectOptions::new(&t.url)
        .max_connections(10)
        .sqlx_logging(false)
        .to_owned();
    Database::connect(options).await.unwrap()
}

#[on_backends(postgres, postgres18)]
async fn a_relay_causes_no_write_failures_when_the_default_isolation_is_serializable(t: Shop) {
    let db = serializable_pool(&t).await;
    let deliver =
        || CallableDelivery::new(|_: outbox::Model| async { Ok::<_, std::io::Error>(()) });
    let relays = start_all([(); 2].map(|()| OutboxRelay::new(db.clone(), deliver()))).await;
    let writer = async |writer: usize| {
        let mut failed = Vec::new();
        for number in 0..WRITES {
            let row = ActiveModel {
                name: Set(format!("{writer}/{number}")),
                ..Default::default()
            };
            failed.extend(row.insert(&db).await.err());
        }
        failed
    };
    let failed: Vec<_> = join_all((0..WRITERS).map(writer))
        .await
        .into_iter()
        .flatten()
        .collect();
    for relay in relays {
        relay.stop().await;
    }
    assert_eq!(failed.len(), 0, "{:?}", failed.first());
    assert_eq!(t.count("hare_outbox").await, (WRITERS * WRITES) as i64);
    assert_eq!(t.backend, Backend::Postgres);
}

pub(crate) async fn has_name(db: &impl ConnectionTrait, name: &str) -> bool {
    let sql = format!("SELECT 1 FROM plain WHERE name = '{name}'");
    let row = db.query_one_raw(Statement::from_string(DbBackend::MySql, sql));
    row.await.unwrap().is_some()
}

#[on_backends(mariadb, mysql)]
async fn a_delete_that_waited_for_a_lock_sees_the_commit_of_the_lock_holder(t: Shop) {
    t.execute("INSERT INTO widget (id, name, size) VALUES (1, 'a', 1)")
        .await;
    let (holder, txn) = (t.db.begin().await.unwrap(), t.db.begin().await.unwrap());
    holder
        .execute_unprepared(
            "UPDATE widget SET size = 2; INSERT INTO plain (name) VALUES ('theirs')",
        )
        .await
        .unwrap();
    let commit = async {
        until_someone_waits_for_a_lock(&t).await;
        holder.commit().await.unwrap();
    };
    tokio::join!(Entity::delete_by_id(1).exec(&txn), commit)
        .0
        .unwrap();
    assert!(has_name(&txn, "theirs").await);
    txn.commit().await.unwrap();
}
