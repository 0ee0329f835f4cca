//! Generic inserts and deletes on plain connections, whose statements cannot set a mark.

use futures_util::future::join_all;
use hare_seaorm::Error;
use hare_seaorm::capture::triggers;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ConnectionTrait, DatabaseTransaction, DbErr, Delete,
    Insert, IntoActiveModel, TransactionTrait,
};

use crate::fixture::{named, take_summaries};
use crate::lending::{
    add_parent, assert_events, reader, reader_link, renewal, row, seed, set_up, trigger,
};

async fn insert(db: &impl ConnectionTrait, id: i32) -> Result<(), DbErr> {
    ActiveModelTrait::insert(row!(reader, id), db)
        .await
        .map(drop)
}

async fn delete(db: &impl ConnectionTrait, id: i32) -> Result<(), DbErr> {
    ActiveModelTrait::delete(row!(reader, id), db)
        .await
        .map(drop)
}

/// Links a reader to `renewals`. With `replace`, also deletes its other links.
async fn link(txn: &DatabaseTransaction, id: i32, renewals: &[i32], replace: bool) {
    let renewals: Vec<_> = renewals.iter().map(|&id| row!(renewal, id)).collect();
    let reader = row!(reader, id);
    ActiveModelTrait::establish_links(&reader, reader_link::Entity, &renewals, replace, txn)
        .await
        .unwrap();
}

/// Commits, and compares the sorted events with `expected`. First checks that the triggers still
/// capture statements that look like those of generic writes.
async fn assert_commits(t: &TestDb, txn: DatabaseTransaction, expected: &str) {
    let link = reader_link::Model {
        reader_id: 9,
        renewal_id: 9,
    }
    .into_active_model();
    Insert::one(row!(reader, 9)).exec(&txn).await.unwrap();
    Delete::one(row!(reader, 9)).exec(&txn).await.unwrap();
    Insert::one(link.clone()).exec(&txn).await.unwrap();
    Delete::one(link).exec(&txn).await.unwrap();
    txn.commit().await.unwrap();
    let mut events = take_summaries(t).await;
    assert_eq!(
        events.split_off(events.len() - 4).join(", "),
        "insert Reader:9, delete Reader:9, insert ReaderLink:9:9, delete ReaderLink:9:9"
    );
    events.sort();
    assert_eq!(events.join(", "), expected);
}

fn assert_unsupported(result: Result<(), DbErr>, reason: &str) {
    let error = result.unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "{error}"
    );
    assert!(error.to_string().contains(reason), "{error}");
}

#[on_backends(postgres, postgres18)]
async fn concurrent_writes_in_a_transaction_are_captured_once(t: TestDb) {
    set_up(&t).await;
    let txn = t.db.begin().await.unwrap();
    let marked = row!(reader, 3).insert(&txn);
    tokio::try_join!(insert(&txn, 1), insert(&txn, 2), marked).unwrap();
    tokio::try_join!(delete(&txn, 1), delete(&txn, 2), delete(&txn, 8)).unwrap();
    let expected = "*delete Reader:1, *delete Reader:2, \
        *insert Reader:1, *insert Reader:2, *insert Reader:3";
    assert_commits(&t, txn, expected).await;
}

#[on_backends(postgres, postgres18)]
async fn raw_sql_between_the_hooks_is_captured(t: TestDb) {
    set_up(&t).await;
    let txn = t.db.begin().await.unwrap();
    let raw = async |id| {
        let sql = format!("INSERT INTO reader VALUES ({id}) ON CONFLICT DO NOTHING");
        txn.execute_unprepared(&sql).await.unwrap();
    };
    let new = ActiveModelBehavior::before_save(row!(reader, 1), &txn, true)
        .await
        .unwrap();
    raw(2).await;
    raw(2).await;
    let model = Insert::one(new).exec_with_returning(&txn).await.unwrap();
    raw(3).await;
    reader::ActiveModel::after_save(model, &txn, true)
        .await
        .unwrap();
    assert_commits(
        &t,
        txn,
        "*insert Reader:1, insert Reader:2, insert Reader:3",
    )
    .await;
}

#[on_backends(postgres, postgres18)]
async fn an_ambiguous_statement_between_the_hooks_fails(t: TestDb) {
    set_up(&t).await;
    let txn = t.db.begin().await.unwrap();
    let new = ActiveModelBehavior::before_save(row!(reader, 1), &txn, true)
        .await
        .unwrap();
    Insert::one(row!(reader, 2)).exec(&txn).await.unwrap();
    let error = Insert::one(new).exec(&txn).await.unwrap_err();
    assert!(error.to_string().contains("one write at a time"), "{error}");
}

#[on_backends(postgres, postgres18)]
async fn links_are_captured_once_despite_conflicts(t: TestDb) {
    set_up(&t).await;
    seed(&t, "INSERT INTO reader_link VALUES (1, 1), (1, 2)").await;
    let txn = t.db.begin().await.unwrap();
    link(&txn, 1, &[1, 2], false).await;
    link(&txn, 1, &[1, 3, 2], false).await;
    link(&txn, 1, &[3], true).await;
    ActiveModelTrait::delete_links(&row!(reader, 1), reader_link::Entity, &txn)
        .await
        .unwrap();
    let expected = "*delete ReaderLink:1:1, *delete ReaderLink:1:2, *insert ReaderLink:1:3, \
        delete ReaderLink:1:3";
    assert_commits(&t, txn, expected).await;
}

#[on_backends(postgres, postgres18)]
async fn concurrent_links_are_captured_once(t: TestDb) {
    set_up(&t).await;
    seed(&t, "INSERT INTO reader_link VALUES (1, 1), (1, 2), (2, 1)").await;
    let txn = t.db.begin().await.unwrap();
    join_all([1, 2, 3].map(|id| link(&txn, id, &[1, 2], false))).await;
    let expected = "*insert ReaderLink:2:2, *insert ReaderLink:3:1, *insert ReaderLink:3:2";
    assert_commits(&t, txn, expected).await;
}

#[on_backends(postgres, postgres18)]
async fn a_skipped_row_does_not_hide_a_later_write(t: TestDb) {
    set_up(&t).await;
    let skip = "IF NEW.id = 2 OR OLD.id = 1 THEN RETURN NULL; END IF";
    t.execute(&trigger("BEFORE INSERT OR DELETE ON reader", skip))
        .await;
    let txn = t.db.begin().await.unwrap();
    insert(&txn, 2).await.unwrap_err();
    let results = join_all([1, 2, 3].map(async |id| insert(&txn, id).await.is_ok())).await;
    assert_eq!(results, [true, false, true]);
    tokio::try_join!(delete(&txn, 1), delete(&txn, 3)).unwrap();
    assert_commits(
        &t,
        txn,
        "*delete Reader:3, *insert Reader:1, *insert Reader:3",
    )
    .await;
}

#[on_backends(postgres, postgres18)]
async fn a_skipped_link_does_not_hide_later_raw_sql(t: TestDb) {
    set_up(&t).await;
    seed(&t, "INSERT INTO reader_link VALUES (1, 1), (2, 1)").await;
    let skip = "IF OLD.reader_id = 1 THEN RETURN NULL; END IF";
    t.execute(&trigger("BEFORE DELETE ON reader_link", skip))
        .await;
    let txn = t.db.begin().await.unwrap();
    link(&txn, 1, &[], true).await;
    txn.execute_unprepared("DELETE FROM reader_link")
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_events(&t, "delete ReaderLink:2:1").await;
}

#[on_backends(postgres, postgres18)]
async fn a_failed_write_does_not_hide_a_later_write(t: TestDb) {
    set_up(&t).await;
    let txn = t.db.begin().await.unwrap();
    insert(&txn, 1).await.unwrap();
    let savepoint = txn.begin().await.unwrap();
    insert(&savepoint, 1).await.unwrap_err();
    savepoint.rollback().await.unwrap();
    assert_commits(&t, txn, "*insert Reader:1").await;
}

#[on_backends(postgres, postgres18)]
async fn only_a_pool_needs_working_triggers(t: TestDb) {
    set_up(&t).await;
    insert(&t.db, 1).await.unwrap();
    delete(&t.db, 1).await.unwrap();
    assert_events(&t, "insert Reader:1, delete Reader:1").await;

    let remove = triggers::remove()
        .only(named(&["Reader"]))
        .sql(&t.db)
        .await
        .unwrap();
    for (ddl, reason) in [
        ("ALTER TABLE reader ALTER status TYPE varchar", "stale"),
        ("ALTER TABLE reader DISABLE TRIGGER \"0_hare\"", "disabled"),
        (&remove, "not installed"),
    ] {
        t.execute(ddl).await;
        let db = t.another_pool(1).await;
        let error = insert(&db, 1).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
        // A stale trigger rejects the write itself, and therefore only if there is a row.
        if reason != "stale" {
            assert_unsupported(delete(&db, 1).await, reason);
        }
        let txn = db.begin().await.unwrap();
        insert(&txn, 1).await.unwrap();
        delete(&txn, 1).await.unwrap();
        txn.commit().await.unwrap();
        assert_events(&t, "*insert Reader:1, *delete Reader:1").await;
    }
}

#[on_backends(postgres, postgres18)]
async fn a_delete_that_cascades_to_captured_rows_is_rejected(t: TestDb) {
    set_up(&t).await;
    for (id, child) in [(1, "shelf"), (2, "renewal")] {
        add_parent(&t, child, "reader", "CASCADE").await;
        let rows =
            format!("INSERT INTO reader VALUES ({id}); INSERT INTO {child} VALUES (1, {id})");
        t.execute(&rows).await;
        assert_unsupported(delete(&t.db, id).await, "cascades");
    }
}
