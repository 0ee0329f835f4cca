//! Transaction isolation levels and snapshots.

use futures_util::future::join_all;
use hare_seaorm::outbox::enqueue;
use hare_seaorm::{CallableDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::widget::both::{ActiveModel, Column, Entity};
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, start_all};
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, DatabaseConnection, DbBackend, QueryFilter, Set,
    Statement, TransactionTrait,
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

/// Runs each write in its own transaction, and returns the names of those that start its snapshot.
macro_rules! starting_the_snapshot {
    ($t:ident, $($label:literal: |$txn:ident| $write:expr;)*) => {{
        let mut starting = Vec::<&str>::new();
        $(
            let $txn = hare_seaorm::begin(&$t.db).await.unwrap();
            $write.await.unwrap_or_else(|error| panic!("{}: {error:?}", $label));
            $t.execute(concat!("UPDATE plain SET name = '", $label, "'")).await;
            if !has_name(&$txn, $label).await {
                starting.push($label);
            }
            $txn.commit().await.unwrap();
        )*
        starting
    }};
}

async fn has_name(db: &impl ConnectionTrait, name: &str) -> bool {
    let sql = format!("SELECT 1 FROM plain WHERE name = '{name}'");
    let row = db.query_one_raw(Statement::from_string(DbBackend::MySql, sql));
    row.await.unwrap().is_some()
}

#[on_backends(mariadb, mysql)]
async fn no_write_starts_the_snapshot_of_a_capturing_transaction(t: Shop) {
    t.execute("INSERT INTO plain (name) VALUES ('hot')").await;
    let row = |name: &str| ActiveModel {
        name: Set(name.to_owned()),
        ..Default::default()
    };
    let with_id = |id| ActiveModel {
        id: Set(id),
        ..row("given")
    };
    let replaced = || {
        OnConflict::column(Column::Id)
            .update_column(Column::Name)
            .to_owned()
    };
    let message = |key: &str| OutboxMessage::new("own", &1).unwrap().idempotency_key(key);
    t.execute("CREATE TABLE tally (id int PRIMARY KEY, n int)")
        .await;
    let insert = Query::insert()
        .into_table("tally")
        .columns(["id"])
        .values_panic([1.into()])
        .take();
    let update = Query::update().table("tally").value("n", 1).take();
    t.execute("CREATE INDEX widget_size ON widget (size)").await;
    let delete = Query::delete().from_table("tally").take();
    let resized = || {
        OnConflict::column(Column::Id)
            .update_columns([Column::Id, Column::Size])
            .to_owned()
    };
    let starting = starting_the_snapshot! { t,
        "rows with generated keys": |txn|
            Entity::insert_many(["a", "b"].map(row)).exec_without_returning(&txn);
        "rows with given keys": |txn|
            Entity::insert_many([50, 51].map(with_id)).exec_without_returning(&txn);
        "an upsert": |txn|
            Entity::insert_many([51, 52].map(with_id))
                .on_conflict(replaced())
                .exec_without_returning(&txn);
        "an update of many": |txn|
            Entity::update_many().col_expr(Column::Size, Expr::value(3)).exec(&txn);
        "an update": |txn| ActiveModel { size: Set(4), ..with_id(50) }.update(&txn);
        "an upsert of keys": |txn|
            Entity::insert(with_id(51)).on_conflict(resized()).exec_without_returning(&txn);
        "a delete with a subquery": |txn|
            Entity::delete_many().filter(Expr::cust("id IN (SELECT id FROM tally)")).exec(&txn);
        "a delete": |txn| with_id(50).delete(&txn);
        "a delete of many": |txn| Entity::delete_many().exec(&txn);
        "an event": |txn| enqueue(&txn, OutboxMessage::new("own", &1).unwrap());
        "an event with a key": |txn| enqueue(&txn, message("once"));
        "an uncaptured insert": |txn| txn.execute(&insert);
        "an uncaptured update": |txn| txn.execute(&update);
        "an uncaptured delete": |txn| txn.execute(&delete);
    };
    assert_eq!(starting, [""; 0]);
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
