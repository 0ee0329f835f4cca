//! Writes by the application's triggers get events, and `check` reports where these can be wrong.

use hare_seaorm::Connection;
use hare_seaorm::capture::check_only;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::Expr;
use sea_orm::{ActiveModelTrait, ConnectionTrait, TransactionTrait};

use crate::fixture::{install, named, payload, take};
use crate::lending::{
    COLUMNS, add_parent, assert_events, assert_script, change_key, reader, renewal, row, seed,
    set_up, trigger,
};

/// Returns the problems with the trigger or rule `custom` after `ddl`, which is rolled back.
async fn problems(t: &TestDb, ddl: &str) -> Vec<String> {
    let txn = t.db.begin().await.unwrap();
    txn.execute_unprepared(ddl).await.unwrap();
    let report = check_only(&txn, named(&["Reader", "Renewal", "Shelf"]))
        .await
        .unwrap();
    txn.rollback().await.unwrap();
    let mut problems = report.problems().to_vec();
    problems.retain(|problem| problem.contains("`custom`"));
    problems
}

/// Asserts that the only problems are about the order of the `expected` entities' events.
async fn assert_problems(t: &TestDb, ddl: &str, expected: &[&str]) {
    let problems = problems(t, ddl).await;
    assert_eq!(problems.len(), expected.len(), "{ddl}: {problems:?}");
    for (problem, name) in problems.iter().zip(expected) {
        assert!(
            problem.contains(&format!("`library.{name}` during")),
            "{ddl}: {problem}"
        );
    }
}

#[on_backends(postgres, matrix(postgres18))]
async fn writes_to_another_table_are_captured(t: TestDb) {
    set_up(&t).await;
    seed(&t, "INSERT INTO reader VALUES (7)").await;
    t.execute(&trigger(
        "AFTER INSERT ON renewal",
        "UPDATE reader SET status = NEW.id",
    ))
    .await;
    assert_script(
        &t,
        "INSERT INTO renewal VALUES (1) => insert Renewal:1, update Reader:7",
    )
    .await;
    row!(renewal, 2).insert(&t.db).await.unwrap();
    assert_events(&t, "*insert Renewal:2, update Reader:7").await;
    let report = check_only(&t.db, named(&["Reader", "Renewal", "Shelf"]))
        .await
        .unwrap();
    assert!(
        report.problems().is_empty() && report.warnings().is_empty(),
        "{report}"
    );
}

#[on_backends(postgres, postgres18)]
async fn library_writes_do_not_hide_nested_writes_to_the_same_table(t: TestDb) {
    set_up(&t).await;
    for table in ["reader", "renewal"] {
        let body = format!("INSERT INTO {table} SELECT -NEW.id WHERE NEW.id > 0");
        t.execute(&trigger(&format!("BEFORE INSERT ON {table}"), &body))
            .await;
    }
    let txn = t.db.begin().await.unwrap();
    row!(renewal, 1).insert(&txn).await.unwrap();
    row!(reader, 1).insert(&txn).await.unwrap();
    ActiveModelTrait::insert(row!(reader, 2), &txn)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    let expected = "insert Renewal:-1, *insert Renewal:1, insert Reader:-1, *insert Reader:1, \
        insert Reader:-2, *insert Reader:2";
    assert_events(&t, expected).await;
}

#[on_backends(postgres, postgres18)]
async fn the_cascade_of_a_nested_write_is_captured(t: TestDb) {
    set_up(&t).await;
    add_parent(&t, "renewal", "shelf_room", "CASCADE").await;
    seed(
        &t,
        "INSERT INTO shelf_room VALUES (1); INSERT INTO renewal VALUES (1, 1)",
    )
    .await;
    t.execute(&trigger(
        "AFTER INSERT ON renewal",
        "DELETE FROM shelf_room",
    ))
    .await;
    row!(renewal, 2).insert(&t.db).await.unwrap();
    assert_events(&t, "*insert Renewal:2, delete Renewal:1").await;
}

/// A known limit: a function does not increase the trigger depth, so the mark covers its writes.
#[on_backends(postgres, postgres18)]
async fn a_function_in_a_library_write_has_events_only_for_other_tables(t: TestDb) {
    set_up(&t).await;
    let ddl = "INSERT INTO reader VALUES (1);
        CREATE FUNCTION enrol() RETURNS int LANGUAGE sql
          AS 'INSERT INTO reader VALUES (2); INSERT INTO renewal VALUES (2) RETURNING id'";
    seed(&t, ddl).await;
    let update = reader::Entity::update_many();
    let update = update.col_expr(reader::Column::ParentId, Expr::cust("enrol()"));
    update.exec(&t.db).await.unwrap();
    assert_events(&t, "insert Renewal:2, *update Reader:1").await;
}

async fn take_statuses(t: &TestDb) -> Vec<serde_json::Value> {
    let events = take(t).await;
    events
        .iter()
        .map(|event| payload(event)["after"]["status"].take())
        .collect()
}

#[on_backends(postgres, postgres18)]
async fn events_include_assignments_to_new(t: TestDb) {
    set_up(&t).await;
    t.execute(&trigger(
        "BEFORE INSERT OR UPDATE ON reader",
        "NEW.status = TG_OP",
    ))
    .await;
    t.execute("INSERT INTO reader VALUES (1)").await;
    Connection::new(t.db.clone())
        .execute(&change_key("reader", 1, 2))
        .await
        .unwrap();
    assert_eq!(take_statuses(&t).await, ["INSERT", "UPDATE"]);
}

#[on_backends(postgres, matrix(postgres18))]
async fn a_nested_write_to_a_later_row_reverses_its_events(t: TestDb) {
    set_up(&t).await;
    let body = "UPDATE reader SET status = 'final' WHERE id = NEW.id + 1";
    let ddl = trigger("AFTER INSERT ON reader", body);
    assert_problems(&t, &ddl, &["Reader"]).await;
    t.execute(&ddl).await;
    t.execute("INSERT INTO reader VALUES (1), (2)").await;
    assert_eq!(take_statuses(&t).await, ["open", "final", "open"]);
}

#[on_backends(postgres, matrix(postgres18))]
async fn check_warns_if_a_statement_and_its_trigger_can_write_one_table(t: TestDb) {
    set_up(&t).await;
    add_parent(&t, "renewal", "shelf_room", "CASCADE").await;
    t.execute(
        "CREATE VIEW readers AS TABLE reader;
         CREATE FUNCTION purge() RETURNS void LANGUAGE sql AS 'DELETE FROM reader';
         CREATE PROCEDURE tidy() LANGUAGE plpgsql AS 'BEGIN PERFORM purge(); END'",
    )
    .await;
    let cases: [(&str, &str, &[&str]); 11] = [
        ("reader", "NEW.status = 'late'", &[]),
        ("reader", "DELETE FROM renewal", &[]),
        ("reader", "DELETE FROM shelf_room", &[]),
        ("reader", "DELETE FROM public.reader", &["Reader"]),
        ("reader", "DELETE FROM readers", &["Reader"]),
        ("reader", "CALL tidy()", &["Reader"]),
        ("renewal", "CALL tidy()", &[]),
        ("renewal", "UPDATE shelf_room SET status = 'used'", &[]),
        ("renewal", "UPDATE shelf_room SET id = 2", &["Renewal"]),
        ("renewal", "DELETE FROM shelf_room", &["Renewal"]),
        ("shelf_room", "DELETE FROM renewal", &["Renewal"]),
    ];
    for (table, body, expected) in cases {
        assert_problems(
            &t,
            &trigger(&format!("BEFORE UPDATE ON {table}"), body),
            expected,
        )
        .await;
    }
    let chain = trigger("AFTER UPDATE ON reader", "DELETE FROM visit")
        + &trigger("AFTER DELETE ON visit", "DELETE FROM reader");
    assert_problems(&t, &chain, &["Reader"]).await;
    let rule = "CREATE RULE custom AS ON UPDATE TO reader DO ALSO DELETE FROM";
    assert_problems(&t, &format!("{rule} reader"), &["Reader"]).await;
    assert_problems(&t, &format!("{rule} renewal"), &[]).await;
    assert_problems(
        &t,
        &trigger("INSTEAD OF DELETE ON readers", "DELETE FROM reader"),
        &[],
    )
    .await;
}

#[on_backends(postgres, postgres18)]
async fn check_treats_a_partition_as_its_table(t: TestDb) {
    let ddl = format!(
        "CREATE TABLE reader {COLUMNS} PARTITION BY RANGE (id);
         CREATE TABLE reader_rest PARTITION OF reader DEFAULT"
    );
    install(&t, &ddl, &["Reader"]).await;
    for (when, body) in [
        ("AFTER UPDATE ON reader_rest", "DELETE FROM reader"),
        ("AFTER UPDATE ON reader", "DELETE FROM reader_rest"),
    ] {
        assert_problems(&t, &trigger(when, body), &["Reader"]).await;
    }
}

#[on_backends(postgres, matrix(postgres18))]
async fn check_reports_nested_writes_to_entities_without_triggers(t: TestDb) {
    set_up(&t).await;
    add_parent(&t, "shelf", "reader", "CASCADE").await;
    for body in ["DELETE FROM shelf", "DELETE FROM reader"] {
        let problems = problems(&t, &trigger("AFTER UPDATE ON visit", body)).await;
        assert!(
            matches!(&problems[..], [only] if only.contains("no events")),
            "{problems:?}"
        );
    }
}

#[on_backends(postgres, matrix(postgres18))]
async fn check_notes_the_rows_that_a_mark_can_hide(t: TestDb) {
    set_up(&t).await;
    add_parent(&t, "renewal", "reader", "CASCADE").await;
    let has_note = async |part: &str| {
        let report = check_only(&t.db, named(&["Renewal"])).await.unwrap();
        report.notes().iter().any(|note| note.contains(part))
    };
    for (ddl, part) in [
        (
            "ALTER TABLE renewal ENABLE ROW LEVEL SECURITY",
            "row-level security hides",
        ),
        (
            "CREATE FUNCTION purge() RETURNS void LANGUAGE sql AS 'DELETE FROM renewal'",
            "calls `purge`",
        ),
    ] {
        assert!(!has_note(part).await, "{part}");
        t.execute(ddl).await;
        assert!(has_note(part).await, "{part}");
    }
}

#[on_backends(postgres, matrix(postgres18))]
async fn check_notes_unfinished_writes_only_on_a_plain_connection(t: TestDb) {
    set_up(&t).await;
    let plain = check_only(&t.db, named(&["Renewal"])).await;
    let capturing = check_only(&Connection::new(t.db.clone()), named(&["Renewal"])).await;
    let has_note = [plain, capturing].map(|report| {
        report
            .unwrap()
            .to_string()
            .contains("can miss one ORM write")
    });
    assert_eq!(has_note, [true, false]);
}
