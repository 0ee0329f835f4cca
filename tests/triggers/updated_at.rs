//! Undo on a table that has both capture triggers and an `updated_at` trigger.

use hare_seaorm::history;
use hare_seaorm_tests::{TestDb, on_backends};

use crate::fixture::{entity, install};

entity!(due_note, "due_note", [triggers, payload = "before_and_after"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub due_at: DateTimeUtc,
    pub updated_at: DateTimeUtc,
});

#[on_backends(postgres, postgres18)]
async fn raw_updates_are_undone_one_after_the_other(t: TestDb) {
    let ddl = "CREATE TABLE due_note (
            id int PRIMARY KEY, due_at timestamptz NOT NULL, updated_at timestamptz NOT NULL);
        INSERT INTO due_note VALUES (1, '2020-01-01', now());
        CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN NEW.updated_at = now(); RETURN NEW; END $$;
        CREATE TRIGGER stamp BEFORE UPDATE ON due_note FOR EACH ROW
            WHEN (OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION stamp()";
    install(&t, ddl, &["DueNote"]).await;
    t.execute("UPDATE due_note SET due_at = '2020-02-01'").await;
    t.execute("UPDATE due_note SET due_at = '2020-03-01'").await;
    let history = history::of_id::<due_note::Entity>(1, &t.db).await.unwrap();
    let (first, second) = history.changes.split_at(1);

    let error = history::undo(first, &t.db).await.unwrap_err();
    assert!(error.to_string().contains("changed again"), "{error}");
    history::undo(second, &t.db).await.unwrap();
    history::undo(first, &t.db).await.unwrap();
    assert_eq!(t.count("due_note WHERE due_at = '2020-01-01'").await, 1);
    assert_eq!(t.count("hare_outbox").await, 4);
}
