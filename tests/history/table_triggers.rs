//! Undo on tables that have the application's own triggers, or more columns than their entity.

use hare_seaorm::history::{self, Change};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::TransactionTrait;
use sea_orm::sea_query::Expr;

use crate::entities::{
    Items, add_item, count_events, item, item_history, move_item, refused_undo, undo_losing,
};

/// Returns the timings at which a trigger can change its own row.
fn timings(t: &TestDb) -> &'static [&'static str] {
    match t.backend {
        Backend::Postgres => &["BEFORE", "AFTER"],
        Backend::MariaDb | Backend::MySql => &["BEFORE"],
        Backend::Sqlite => &["AFTER"],
    }
}

/// Replaces the table's trigger with one that sets `column` to the expression `value`.
async fn set_trigger(t: &TestDb, timing: &str, operation: &str, column: &str, value: &str) {
    let create = format!("CREATE TRIGGER stamp {timing} {operation} ON cases_item FOR EACH ROW");
    let body = match timing {
        "BEFORE" => format!("NEW.{column} = {value}"),
        _ => format!("UPDATE cases_item SET {column} = {value} WHERE id = NEW.id"),
    };
    let sql = match t.backend {
        Backend::Postgres => format!(
            "DROP FUNCTION IF EXISTS stamp CASCADE;
            CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql
                AS $$ BEGIN {body}; RETURN NEW; END $$;
            {create} WHEN (pg_trigger_depth() = 0) EXECUTE FUNCTION stamp()"
        ),
        Backend::Sqlite => format!("DROP TRIGGER IF EXISTS stamp; {create} BEGIN {body}; END"),
        _ => format!("DROP TRIGGER IF EXISTS stamp; {create} SET {body}"),
    };
    t.execute(&sql).await;
}

/// Makes `note` an `updated_at` column, and inserts a row in which it is `NULL`.
async fn add_stamped_item(t: &TestDb, timing: &str, id: i32) {
    let now = match t.backend {
        Backend::MariaDb | Backend::MySql => "NOW(6)",
        _ => "CURRENT_TIMESTAMP",
    };
    set_trigger(t, timing, "UPDATE", "note", now).await;
    let new = item::ActiveModel {
        id: sea_orm::Set(id),
        pos: sea_orm::Set(0),
        note: sea_orm::Set(None),
    };
    new.insert(&t.db).await.unwrap();
}

async fn set_note(t: &TestDb, note: &str) {
    let update = item::Entity::update_many().col_expr(item::Column::Note, Expr::val(note));
    update.exec(&t.db).await.unwrap();
}

async fn changes(t: &TestDb, id: i32) -> Vec<Change> {
    item_history(&t.db, id).await.changes
}

#[on_every_backend]
async fn an_undo_refuses_to_lose_a_column_that_the_entity_lacks(t: Items) {
    let storage = match t.backend {
        Backend::Postgres => "STORED",
        _ => "VIRTUAL",
    };
    t.execute(&format!(
        "ALTER TABLE cases_item ADD total int;
        ALTER TABLE cases_item ADD twice int GENERATED ALWAYS AS (pos * 2) {storage}"
    ))
    .await;
    add_item(&t.db, 1, 0).await;
    move_item(&t.db, 1, 1).await;
    item::Entity::delete_many().exec(&t.db).await.unwrap();
    let changes = changes(&t, 1).await;
    let other = history::undo_accepting_loss(&changes[2..], &["cases_item.pos"], &t.db).await;
    other.unwrap_err();
    undo_losing(&t, &changes[2..], "cases_item.total").await;
    history::undo(&changes[1..2], &t.db).await.unwrap();
    undo_losing(&t, &changes[..1], "cases_item.total").await;
    assert_eq!(t.count("cases_item").await, 0);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_undo_fails_if_a_trigger_overwrites_a_restored_value(t: Items) {
    let mut id = 0;
    for operation in ["UPDATE", "INSERT"] {
        for timing in timings(&t) {
            id += 1;
            add_item(&t.db, id, 0).await;
            if operation == "UPDATE" {
                move_item(&t.db, id, 1).await;
            } else {
                item::Entity::delete_by_id(id).exec(&t.db).await.unwrap();
            }
            set_trigger(&t, timing, operation, "note", &format!("'secret {id}'")).await;
            let changes = changes(&t, id).await;
            let error = undo_losing(&t, &changes[1..], "cases_item.note").await;
            assert!(!error.contains("secret"), "{timing} {operation}: {error}");
        }
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_updated_at_trigger_is_not_a_conflict(t: Items) {
    for (id, timing) in (1..).zip(timings(&t)) {
        add_stamped_item(&t, timing, id).await;
        for pos in 1..=4 {
            move_item(&t.db, id, pos).await;
        }
        let changes = changes(&t, id).await;
        let events = count_events(&t).await;
        let error = refused_undo(&t, &changes[3..4]).await;
        assert!(error.contains(&changes[4].event_id.to_string()), "{error}");

        // PostgreSQL's `now()` does not advance within a transaction.
        let transaction = t.db.begin().await.unwrap();
        history::undo(&changes[4..], &transaction).await.unwrap();
        history::undo(&changes[3..4], &transaction).await.unwrap();
        transaction.commit().await.unwrap();
        history::undo(&changes[1..3], &t.db).await.unwrap();
        assert_eq!(t.count("cases_item WHERE pos = 0").await, 1);
        history::undo(&changes[..1], &t.db).await.unwrap();
        assert_eq!(t.count("cases_item").await, 0);
        assert_eq!(count_events(&t).await, events + 5);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_version_trigger_is_not_a_conflict(t: Items) {
    set_trigger(&t, timings(&t)[0], "UPDATE", "pos", "OLD.pos + 1").await;
    add_item(&t.db, 1, 0).await;
    set_note(&t, "first").await;
    set_note(&t, "second").await;
    for change in changes(&t, 1).await[1..].chunks(1).rev() {
        history::undo(change, &t.db).await.unwrap();
    }
    let restored = "cases_item WHERE note = 'private' AND pos = 4";
    assert_eq!(t.count(restored).await, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn other_changes_of_a_time_are_conflicts(t: Items) {
    let timing = timings(&t)[0];
    add_stamped_item(&t, timing, 1).await;
    // The stamp is the only sign of this write, which could have set a column that events omit.
    t.execute("UPDATE cases_item SET pos = pos").await;
    let error = refused_undo(&t, &changes(&t, 1).await).await;
    assert!(error.contains("unknown write"), "{error}");

    // One trigger normalises the time, and the other lets it be set only once.
    for (id, value) in [(2, "TRIM(NEW.note)"), (3, "COALESCE(OLD.note, NEW.note)")] {
        add_stamped_item(&t, timing, id).await;
        set_trigger(&t, timing, "UPDATE", "note", value).await;
        set_note(&t, "2020-01-01 00:00:00").await;
        let error = refused_undo(&t, &changes(&t, id).await[..1]).await;
        assert!(error.contains("changed again by event"), "{error}");
    }
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn a_sum_that_a_trigger_maintains_is_a_conflict(t: Items) {
    for (id, value, is_counter) in [(1, "OLD.pos + 10", false), (2, "NEW.pos + 1", true)] {
        set_trigger(&t, timings(&t)[0], "UPDATE", "pos", value).await;
        add_item(&t.db, id, 0).await;
        set_note(&t, "first").await;
        set_note(&t, "first").await;
        let result = history::undo(&changes(&t, id).await[1..2], &t.db).await;
        assert_eq!(result.is_ok(), is_counter, "{value}: {result:?}");
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stamp_between_two_changes_reveals_an_uncaptured_write(t: Items) {
    add_stamped_item(&t, timings(&t)[0], 1).await;
    t.execute("UPDATE cases_item SET pos = pos").await;
    move_item(&t.db, 1, 1).await;
    refused_undo(&t, &changes(&t, 1).await).await;
}

mod visit {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "stamped_visit")]
    #[hare(capture(app = "stamped", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub began_at: DateTimeUtc,
        pub ended_at: DateTimeUtc,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

#[on_backends(sqlite)]
async fn an_undo_restores_the_text_of_a_default_time_and_refuses_to_change_others(t: Items) {
    t.execute(
        "CREATE TABLE stamped_visit (id integer PRIMARY KEY,
            began_at timestamp_text DEFAULT CURRENT_TIMESTAMP, ended_at text);
        INSERT INTO stamped_visit VALUES (1, '2026-01-01 08:00:00', '2026-01-01 09:00:00'),
            (2, '2026-01-01T08:00:00.500+00:00', '2026-01-01 09:00:00')",
    )
    .await;
    visit::Entity::delete_many().exec(&t.db).await.unwrap();
    for (id, text) in [
        (1, "2026-01-01 08:00:00"),
        (2, "2026-01-01T08:00:00.500+00:00"),
    ] {
        let history = history::of_id::<visit::Entity>(id, &t.db).await.unwrap();
        undo_losing(&t, &history.changes, "stamped_visit.ended_at").await;
        let restored = format!("stamped_visit WHERE began_at = '{text}'");
        assert_eq!(t.count(&restored).await, 1);
    }
}

#[on_backends(mariadb, mysql)]
async fn on_update_may_advance_a_time_that_the_undone_update_kept(t: Items) {
    t.execute(
        "CREATE TABLE stamped_visit (id int PRIMARY KEY,
            began_at timestamp NULL, ended_at timestamp NULL ON UPDATE CURRENT_TIMESTAMP);
        INSERT INTO stamped_visit VALUES (1, '2020-01-01', '2020-01-01')",
    )
    .await;
    let update = visit::Entity::update_many()
        .col_expr(visit::Column::BeganAt, Expr::cust("'2021-01-01'"))
        .col_expr(visit::Column::EndedAt, Expr::col("ended_at"));
    update.exec(&t.db).await.unwrap();
    let history = history::of_id::<visit::Entity>(1, &t.db).await.unwrap();
    history::undo(&history.changes, &t.db).await.unwrap();
    let restored = "stamped_visit WHERE began_at = '2020-01-01' AND ended_at > began_at";
    assert_eq!(t.count(restored).await, 1);
}
