//! Row history and undo work on the events of triggers.

use hare_seaorm::history::{self, Change, PageOptions};
use hare_seaorm_tests::{TestDb, on_backends};

use crate::fixture::{CREATE_LOAN, entity, install, is_from_trigger, loan, take, take_summaries};

entity!(gallery, "gallery", [triggers, payload = "before_and_after", ordering_key_may_change], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub name: String,
});

entity!(exhibit, "exhibit", [triggers, payload = "before_and_after", ordering_key_may_change], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub gallery_id: i32,
    #[sea_orm(primary_key, auto_increment = false)]
    pub number: i32,
    pub lender_id: Option<i32>,
});

/// Returns the states of a loan, such as `1a`, and checks that a paged read finds the same events.
async fn states(t: &TestDb, id: i32) -> Vec<String> {
    let history = history::of_id::<loan::Entity>(id, &t.db).await.unwrap();
    let page = history::of_id_paged::<loan::Entity>(id, PageOptions::new(100), &t.db);
    let ids = |changes: &[Change]| changes.iter().map(|c| c.event_id).collect::<Vec<_>>();
    assert_eq!(ids(&page.await.unwrap().changes), ids(&history.changes));
    assert_eq!(history.known_since(), None);
    let state = |change: &Change| match history.at(change.occurred_at).unwrap() {
        Some(row) => format!("{}{}", row.id.unwrap(), row.status.unwrap()),
        None => "deleted".to_owned(),
    };
    history.changes.iter().map(state).collect()
}

#[on_backends(postgres, postgres18)]
async fn a_history_follows_key_changes_in_one_script(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    t.execute(
        "INSERT INTO loan VALUES (1, 'a'); UPDATE loan SET status = 'b'; UPDATE loan SET id = 2;
        DO $$ BEGIN FOR n IN 3..4 LOOP UPDATE loan SET id = n; END LOOP; END $$",
    )
    .await;
    // Statements of separate transactions can have the same command ID.
    t.execute("BEGIN; UPDATE loan SET id = 5; COMMIT; UPDATE loan SET id = 6")
        .await;
    loan::Entity::delete_by_id(6).exec(&t.db).await.unwrap();
    assert_eq!(
        states(&t, 6).await,
        ["1a", "1b", "2b", "3b", "4b", "5b", "6b", "deleted"]
    );
}

#[on_backends(postgres, postgres18)]
async fn rows_that_swap_their_keys_keep_their_histories(t: TestDb) {
    let ddl = "CREATE TABLE loan (id int PRIMARY KEY DEFERRABLE, status text)";
    install(&t, ddl, &["Loan"]).await;
    t.execute(
        "INSERT INTO loan VALUES (1, 'a'), (2, 'b'), (3, 'c');
        UPDATE loan SET id = 3 - id WHERE id < 3; UPDATE loan SET id = id % 3 + 1",
    )
    .await;
    assert_eq!(states(&t, 1).await, ["3c", "1c"]);
    assert_eq!(states(&t, 2).await, ["2b", "1b", "2b"]);
    assert_eq!(states(&t, 3).await, ["1a", "2a", "3a"]);
}

/// Runs `sql` with a header, and returns the changes that have it.
async fn changes_of(t: &TestDb, sql: &str) -> Vec<Change> {
    take(t).await;
    t.execute(&format!(
        r#"SET LOCAL hare_seaorm.headers = '{{"ticket": 7}}'; {sql}"#
    ))
    .await;
    history::with_header("ticket", &7, &t.db).await.unwrap()
}

async fn contents(t: &TestDb) -> String {
    let sql = "SELECT concat(ARRAY(SELECT g FROM gallery g ORDER BY 1),
        ARRAY(SELECT e FROM exhibit e ORDER BY 1))";
    t.rows(sql).await[0].try_get_by_index(0).unwrap()
}

#[on_backends(postgres, matrix(postgres18))]
async fn raw_cascades_are_undone(t: TestDb) {
    for mode in ["", "INITIALLY DEFERRED"] {
        let ddl = format!(
            "DROP TABLE IF EXISTS gallery, exhibit;
            CREATE TABLE gallery (id int PRIMARY KEY, name text);
            CREATE TABLE exhibit (
                gallery_id int REFERENCES gallery ON UPDATE CASCADE ON DELETE CASCADE {mode},
                number int, PRIMARY KEY (gallery_id, number),
                lender_id int REFERENCES gallery ON UPDATE CASCADE ON DELETE SET NULL {mode})"
        );
        install(&t, &ddl, &["Gallery", "Exhibit"]).await;
        for sql in [
            "DELETE FROM gallery WHERE id = 2",
            "DELETE FROM gallery",
            "TRUNCATE gallery CASCADE",
            "DELETE FROM gallery WHERE id = 2; INSERT INTO gallery VALUES (2, 'new')",
            "UPDATE gallery SET id = id + 10",
            // A gallery takes the former key of another one.
            "UPDATE gallery SET id = id - 1 WHERE id IN (2, 3)",
            "UPDATE gallery SET id = id - 1 WHERE id IN (5, 6)",
            "UPDATE gallery SET id = id - 1",
            "UPDATE gallery SET id = 1 WHERE id = 2; UPDATE gallery SET id = 2 WHERE id = 3;
            UPDATE exhibit SET lender_id = 1 WHERE lender_id = 2",
        ] {
            t.execute(
                "TRUNCATE gallery CASCADE;
                INSERT INTO gallery VALUES (2, 'a'), (3, 'b'), (5, 'c'), (6, 'd'), (9, 'e');
                INSERT INTO exhibit VALUES (2, 1, NULL), (3, 1, NULL),
                    (9, 1, 2), (9, 2, 3), (9, 3, 5), (9, 4, 6), (2, 2, 3), (3, 2, 2)",
            )
            .await;
            let original = contents(&t).await;
            let changes = changes_of(&t, sql).await;
            assert_eq!(changes[0].model, "library.Gallery");
            let result = history::undo(&changes, &t.db).await;
            assert_eq!(contents(&t).await, original, "{mode} {sql}: {result:?}");
            assert!(
                !take(&t).await[changes.len()..].iter().any(is_from_trigger),
                "{sql}"
            );
        }
    }
}

#[on_backends(postgres, postgres18)]
async fn undo_emits_one_event_per_change_and_skips_updates_without_effect(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    t.execute("INSERT INTO loan VALUES (1), (2)").await;
    let sql = "DELETE FROM loan WHERE id = 2; UPDATE loan SET status = 'lost';
        UPDATE loan SET status = status; INSERT INTO loan VALUES (3)";
    let changes = changes_of(&t, sql).await;
    assert!(changes[2].differences().is_empty());
    history::undo(&changes, &t.db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await[4..],
        ["*delete Loan:3", "*update Loan:1", "*insert Loan:2"]
    );
    assert_eq!(t.count("loan WHERE status = 'open' AND id < 3").await, 2);
}

#[on_backends(postgres, postgres18)]
async fn an_undo_that_would_restore_a_wrong_reference_is_refused(t: TestDb) {
    let ddl = "CREATE TABLE gallery (id int PRIMARY KEY, name text);
        CREATE TABLE exhibit (gallery_id int DEFAULT 1, number int PRIMARY KEY,
            lender_id int REFERENCES exhibit ON UPDATE CASCADE INITIALLY DEFERRED);
        INSERT INTO exhibit (number, lender_id) VALUES (2, NULL), (3, NULL), (4, 2)";
    install(&t, ddl, &["Exhibit"]).await;
    let changes = changes_of(&t, "UPDATE exhibit SET number = number - 1").await;
    let shifted = contents(&t).await;
    let error = history::undo(&changes, &t.db)
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("a foreign key changed the row"), "{error}");
    assert_eq!(contents(&t).await, shifted);
}

#[on_backends(postgres, postgres18)]
async fn undo_names_a_later_raw_write(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let changes = changes_of(&t, "INSERT INTO loan VALUES (1)").await;
    t.execute("UPDATE loan SET status = 'lost'").await;
    let error = history::undo(&changes, &t.db).await.unwrap_err();
    let expected = format!("changed again by event {}", take(&t).await[1].id);
    assert!(error.to_string().contains(&expected), "{error}");
}

#[on_backends(postgres, matrix(postgres18))]
async fn an_undo_refuses_to_leave_out_the_rows_of_a_raw_cascade(t: TestDb) {
    let ddl = "CREATE TABLE gallery (id int PRIMARY KEY, name text);
        CREATE TABLE exhibit (gallery_id int REFERENCES gallery ON DELETE CASCADE, number int,
            PRIMARY KEY (gallery_id, number), lender_id int);
        INSERT INTO gallery VALUES (2, 'a'); INSERT INTO exhibit VALUES (2, 1, NULL)";
    install(&t, ddl, &["Gallery", "Exhibit"]).await;
    let changes = changes_of(&t, "DELETE FROM gallery").await;
    let error = history::undo(&changes[..1], &t.db).await.unwrap_err();
    let expected = format!("`exhibit.gallery_id` (event {})", changes[1].event_id);
    assert!(error.to_string().contains(&expected), "{error}");
}
