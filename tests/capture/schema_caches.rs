//! The process-wide caches of schema facts. Each test runs in a process of its own.

use std::sync::{Arc, OnceLock};

use hare_seaorm_tests::child::{in_another_process, parent_database};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{on_backends, within};
use sea_orm::{ConnectionTrait, DbBackend, Statement, TransactionTrait};
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use super::cascade::{Market, event_summaries, purchase, shelf};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by the test below, in a child process"]
async fn dropped_connection() {
    let Some(mut db) = parent_database().await else {
        return;
    };
    let session = Arc::new(OnceLock::<u64>::new());
    let (other, victim) = (db.clone(), Arc::clone(&session));
    // The query that validates the cache follows the table lock.
    db.set_metric_callback(move |info| {
        if info.statement.sql.ends_with("FOR UPDATE") {
            let kill = format!("KILL {}", victim.get().unwrap());
            block_in_place(|| Handle::current().block_on(other.execute_unprepared(&kill))).unwrap();
        }
    });
    let txn = db.begin().await.unwrap();
    let query = Statement::from_string(DbBackend::MySql, "SELECT CONNECTION_ID()");
    let row = txn.query_one_raw(query).await.unwrap().unwrap();
    session.set(row.try_get_by_index(0).unwrap()).unwrap();
    within(shelf::Entity::delete_by_id(2).exec(&txn))
        .await
        .unwrap_err();
    drop(txn);

    let statements = Statements::watch(&mut db);
    shelf::Entity::delete_by_id(2).exec(&db).await.unwrap();
    assert!(
        statements
            .take_all()
            .concat()
            .contains("INNODB_SYS_FOREIGN")
    );
}

#[on_backends(mariadb)]
async fn a_dropped_connection_does_not_disable_the_foreign_key_cache(t: Market) {
    in_another_process(&t, "schema_caches::dropped_connection").await;
    assert_eq!(event_summaries(&t.take_events().await), ["delete Volume 3"]);
}

#[tokio::test]
#[ignore = "run by the test below, in a child process"]
async fn earlier_version() {
    let Some(mut db) = parent_database().await else {
        return;
    };
    let statements = Statements::watch(&mut db);
    for ddl in [
        "DO 0",
        "CREATE TABLE tag (id INT, FOREIGN KEY (id) REFERENCES shelf (id) ON DELETE CASCADE)",
        // InnoDB's list can look the same while the table is being renamed.
        "DROP TABLE tag",
    ] {
        db.execute_unprepared(ddl).await.unwrap();
        shelf::Entity::delete_by_id(9).exec(&db).await.unwrap();
        let sent = statements.take_all().concat();
        assert!(sent.contains("key_column_usage"), "{ddl}");
    }
}

#[on_backends(mariadb)]
async fn foreign_keys_are_read_again_if_an_earlier_version_reappears(t: Market) {
    in_another_process(&t, "schema_caches::earlier_version").await;
}

#[tokio::test]
#[ignore = "run by the test below, in a child process"]
async fn missing_view() {
    let Some(db) = parent_database().await else {
        return;
    };
    let delete = || purchase::Entity::delete_by_id(21).exec(&db);
    delete().await.unwrap_err();
    db.execute_unprepared("CREATE VIEW purchase AS SELECT * FROM stored")
        .await
        .unwrap();
    delete().await.unwrap();
}

#[on_backends(postgres)]
async fn a_write_before_a_view_exists_does_not_hide_its_cascades(t: Market) {
    t.execute("ALTER TABLE purchase RENAME TO stored").await;
    in_another_process(&t, "schema_caches::missing_view").await;
    assert_eq!(
        event_summaries(&t.take_events().await),
        ["delete Item 211", "delete Purchase 21"]
    );
}
