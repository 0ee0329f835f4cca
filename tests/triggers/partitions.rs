//! Partitioned tables get one event per row, whichever partition a statement names.

use hare_seaorm::Connection;
use hare_seaorm::capture::{check_only, triggers};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ActiveModelTrait, ConnectionTrait, TransactionTrait};
use serde_json::json;

use crate::fixture::{install, named, payload, take};
use crate::lending::{
    COLUMNS, add_parent, assert_events, assert_script, change_key, delete_all, reader, row, seed,
};

/// Creates a table with partitions for the ids from 0, 10 and 20. The second has another column
/// order, and the third is a sub-partition.
async fn partition(t: &TestDb, name: &str) {
    let ddl = format!(
        "CREATE TABLE {name} {COLUMNS} PARTITION BY RANGE (id);
         CREATE TABLE {name}_0 PARTITION OF {name} FOR VALUES FROM (0) TO (10);
         CREATE TABLE {name}_10 (status text DEFAULT 'open', parent_id int, id int NOT NULL);
         ALTER TABLE {name} ATTACH PARTITION {name}_10 FOR VALUES FROM (10) TO (20);
         CREATE TABLE {name}_high PARTITION OF {name} FOR VALUES FROM (20) TO (90)
           PARTITION BY RANGE (id);
         CREATE TABLE {name}_20 PARTITION OF {name}_high FOR VALUES FROM (20) TO (30)"
    );
    install(t, &ddl, &[name]).await;
}

#[on_backends(postgres, postgres18)]
async fn raw_writes_are_captured_at_every_level(t: TestDb) {
    partition(&t, "Reader").await;
    let script = "\
        INSERT INTO reader VALUES (1), (11) => insert Reader:1, insert Reader:11
        INSERT INTO reader_high VALUES (21) => insert Reader:21
        UPDATE reader_10 SET id = 12 => update Reader:12
        UPDATE reader SET id = id + 1 => update Reader:2, update Reader:13, update Reader:22
        TRUNCATE reader_10 => delete Reader:13
        TRUNCATE reader_high => delete Reader:22
        UPDATE reader SET id = 14 => delete Reader:2, insert Reader:14
        INSERT INTO reader_20 VALUES (23) => insert Reader:23
        TRUNCATE reader, reader_10 => delete Reader:14, delete Reader:23";
    assert_script(&t, script).await;
}

#[on_backends(postgres, postgres18)]
async fn a_library_move_is_one_update(t: TestDb) {
    let db = Connection::new(t.db.clone());
    for (table, name) in [("reader", "Reader"), ("renewal", "Renewal")] {
        partition(&t, name).await;
        seed(&t, &format!("INSERT INTO {table} VALUES (1)")).await;
        db.execute(&change_key(table, 1, 11)).await.unwrap();
        assert_events(&t, &format!("*update {name}:11")).await;
    }
    add_parent(&t, "renewal", "reader", "CASCADE").await;
    seed(&t, "UPDATE renewal SET parent_id = 11").await;
    // Before PostgreSQL 15, a move runs the `ON DELETE` action.
    if t.is_postgres_from(15).await {
        let raw = "UPDATE reader SET id = 1 \
            => delete Reader:11, insert Reader:1, update Renewal:11";
        assert_script(&t, raw).await;
        db.execute(&change_key("reader", 1, 11)).await.unwrap();
        assert_events(&t, "*update Renewal:11, *update Reader:11").await;
    }
    db.execute(&delete_all("reader")).await.unwrap();
    assert_events(&t, "*delete Renewal:11, *delete Reader:11").await;
}

#[on_backends(postgres, postgres18)]
async fn a_raw_move_has_no_event_if_only_updates_are_captured(t: TestDb) {
    partition(&t, "Visit").await;
    assert_script(
        &t,
        "INSERT INTO visit VALUES (1); UPDATE visit SET id = 11 =>",
    )
    .await;
}

#[on_backends(postgres, postgres18)]
async fn generic_writes_are_captured_once(t: TestDb) {
    partition(&t, "Reader").await;
    let txn = t.db.begin().await.unwrap();
    ActiveModelTrait::insert(row!(reader, 21), &txn)
        .await
        .unwrap();
    ActiveModelTrait::delete(row!(reader, 21), &txn)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_events(&t, "*insert Reader:21, *delete Reader:21").await;
}

#[on_backends(postgres, postgres18)]
async fn new_partitions_need_a_refresh_only_for_a_direct_truncate(t: TestDb) {
    partition(&t, "Renewal").await;
    let script = "\
        CREATE TABLE renewal_30 PARTITION OF renewal_high FOR VALUES FROM (30) TO (40) =>
        CREATE TABLE renewal_rest (status text, parent_id int, id int NOT NULL) =>
        INSERT INTO renewal_rest VALUES ('open', 7, 91) =>
        ALTER TABLE renewal ATTACH PARTITION renewal_rest DEFAULT =>
        INSERT INTO renewal VALUES (31) => insert Renewal:31
        TRUNCATE renewal_high =>
        INSERT INTO renewal VALUES (1, 7), (32, 7) => insert Renewal:1, insert Renewal:32";
    assert_script(&t, script).await;
    t.execute("TRUNCATE renewal").await;
    let events = take(&t).await;
    let mut rows: Vec<_> = events
        .iter()
        .map(|event| payload(event)["before"].take())
        .collect();
    rows.sort_by_key(|row| row["id"].as_i64());
    assert_eq!(
        rows,
        [1, 32, 91].map(|id| json!({"id": id, "parent_id": 7, "status": "open"}))
    );

    let report = check_only(&t.db, named(&["Renewal"])).await.unwrap();
    assert!(
        report.warnings().concat().contains("`renewal_30`"),
        "{report}"
    );
    triggers::refresh()
        .only(named(&["Renewal"]))
        .run(&t.db)
        .await
        .unwrap();
    seed(&t, "INSERT INTO renewal VALUES (33)").await;
    assert_script(&t, "TRUNCATE renewal_30 => delete Renewal:33").await;
}

#[on_backends(postgres, postgres18)]
async fn detached_and_dropped_partitions_have_no_events(t: TestDb) {
    partition(&t, "Reader").await;
    seed(&t, "INSERT INTO reader VALUES (1), (11), (21)").await;
    let script = "\
        DROP TABLE reader_10 =>
        ALTER TABLE reader DETACH PARTITION reader_0 =>
        ALTER TABLE reader DETACH PARTITION reader_high =>
        TRUNCATE reader_0, reader_high =>
        INSERT INTO reader_0 VALUES (2); INSERT INTO reader_high VALUES (22) =>
        ALTER TABLE reader ATTACH PARTITION reader_0 DEFAULT =>
        TRUNCATE reader => delete Reader:2";
    assert_script(&t, script).await;
}
