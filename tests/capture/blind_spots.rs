//! The startup check reports the setups in which rows can change without an event.

use hare_seaorm::Connection;
use hare_seaorm::capture::{Report, check_only};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Query;
use sea_orm::{ActiveModelTrait, ConnectionTrait, Set, TransactionTrait};

use super::cascade::{Market, build_station, event_summaries, shelf, volume};

mod login {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "blind_login")]
    #[hare(capture(app = "blind", fields(id), on_pool = "non_atomic"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        #[hare(sensitive)]
        #[sea_orm(unique)]
        pub token: String,
        #[hare(sensitive)]
        pub password: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

async fn check(db: &impl ConnectionTrait, label: &str) -> Report {
    check_only(db, |known| known == label).await.unwrap()
}

/// Asserts that the check finds no warning, and one problem with all of `expected`, if any.
async fn assert_problem(db: &impl ConnectionTrait, label: &str, expected: &[&str]) {
    let report = check(db, label).await;
    let counts = (report.problems().len(), report.warnings().len());
    assert_eq!(counts, (expected.len().min(1), 0), "{report}");
    for part in expected {
        assert!(
            report.problems().concat().contains(part),
            "{part}: {report}"
        );
    }
}

async fn has_note(db: &impl ConnectionTrait, label: &str, part: &str) -> bool {
    check(db, label).await.notes().concat().contains(part)
}

async fn create_trigger(t: &TestDb, name: &str, when: &str, body: &str) {
    let trigger = format!("CREATE TRIGGER {name} {when} FOR EACH ROW");
    t.execute(&match t.backend {
        Backend::Postgres => format!(
            "CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql \
             AS $$BEGIN {body}; RETURN COALESCE(NEW, OLD); END$$; \
             {trigger} EXECUTE FUNCTION {name}()"
        ),
        _ => format!("{trigger} BEGIN {body}; END"),
    })
    .await;
}

/// Renames `table` to `kept`, and puts a view of a view in its place.
async fn replace_with_view(t: &TestDb, table: &str) {
    t.execute(&format!(
        "ALTER TABLE {table} RENAME TO kept; CREATE VIEW middle AS SELECT * FROM kept; \
         CREATE VIEW {table} AS SELECT * FROM middle"
    ))
    .await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_trigger_that_writes_captured_rows_is_a_problem(t: Market) {
    t.execute("CREATE TABLE log (id INT)").await;
    let harmless = "INSERT INTO log SELECT id FROM volume; /* DELETE FROM volume; */ \
                    UPDATE shelf SET room = 2";
    create_trigger(&t, "logs", "AFTER DELETE ON volume", harmless).await;
    assert_problem(&t.db, "shop.Volume", &[]).await;

    create_trigger(
        &t,
        "adds",
        "AFTER INSERT ON wagon",
        "INSERT INTO volume VALUES (NEW.id, 1)",
    )
    .await;
    create_trigger(&t, "clears", "AFTER DELETE ON wagon", "DELETE FROM shelf").await;
    t.execute("INSERT INTO wagon VALUES (9, 1)").await;
    assert_eq!((t.count("volume").await, t.events().await.len()), (4, 0));
    let expected = [
        "`adds` on `wagon` writes rows of `shop.Volume`",
        "`clears` writes `shelf`, which cascades",
    ];
    assert_problem(&t.db, "shop.Volume", &expected).await;
}

#[on_backends(postgres)]
async fn an_after_trigger_that_changes_the_row_is_a_problem(t: Market) {
    let body = "UPDATE volume SET shelf_id = 2 WHERE id = NEW.id";
    create_trigger(&t, "moves", "AFTER INSERT ON volume", body).await;
    assert_problem(&t.db, "shop.Volume", &["`before_save`"]).await;
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_trigger_that_can_change_the_primary_key_is_a_problem(t: Market) {
    let assign = |column: &str, value: &str| match t.backend {
        Backend::Postgres => format!("NEW.{column} := {value}"),
        _ => format!("SET NEW.{column} = {value}"),
    };
    for (name, operation, body) in [
        ("numbers", "INSERT", assign("id", "NEW.id + 100")),
        ("keeps", "UPDATE", assign("id", "OLD.id")),
        ("shelves", "UPDATE", assign("shelf_id", "NEW.id")),
    ] {
        create_trigger(&t, name, &format!("BEFORE {operation} ON volume"), &body).await;
    }
    if t.backend == Backend::Postgres {
        let body = "IF TG_OP = 'INSERT' THEN NEW.id := NEW.id + 100; END IF";
        create_trigger(&t, "both_ways", "BEFORE INSERT OR UPDATE ON volume", body).await;
    }
    assert_problem(&t.db, "shop.Volume", &[]).await;

    let body = assign("id", "NEW.id + 100");
    create_trigger(&t, "renumbers", "BEFORE UPDATE ON volume", &body).await;
    let expected = ["[Finding::ChangingKey]", "the trigger `renumbers`"];
    assert_problem(&t.db, "shop.Volume", &expected).await;
}

// MariaDB and SQLite allow no generated column in a primary key.
#[on_backends(postgres, mysql)]
async fn a_generated_primary_key_is_a_problem_unless_the_key_may_change(t: TestDb) {
    for (table, source) in [("volume", "shelf_id"), ("buyer", "code")] {
        let id = format!("id INT GENERATED ALWAYS AS ({source} * 2) STORED PRIMARY KEY");
        t.execute(&format!("CREATE TABLE {table} ({source} INT, {id})"))
            .await;
    }
    assert_problem(&t.db, "shop.Volume", &["[Finding::ChangingKey]"]).await;
    assert_problem(&t.db, "shop.Buyer", &[]).await;
}

#[on_backends(sqlite)]
async fn an_after_trigger_may_change_only_its_own_row(t: Market) {
    for (rest, expected) in [
        ("WHERE id = NEW.id", &[][..]),
        ("WHERE shelf_id <> 2 AND volume.rowid = old.rowid", &[]),
        ("WHERE id = NEW.id OR id = 1", &["`moves`"]),
        ("WHERE id = NEW.id + 1", &["`moves`"]),
        ("WHERE shelf_id = NEW.shelf_id", &["`moves`"]),
        (", id = 9 WHERE id = NEW.id", &["`moves`"]),
    ] {
        let body = format!("UPDATE volume SET shelf_id = 2 {rest}");
        create_trigger(&t, "moves", "AFTER UPDATE ON volume", &body).await;
        assert_problem(&t.db, "shop.Volume", expected).await;
        t.execute("DROP TRIGGER moves").await;
    }
}

#[on_backends(postgres, postgres18)]
async fn a_rule_that_writes_captured_rows_is_a_problem(t: Market) {
    t.execute("CREATE RULE moves AS ON UPDATE TO wagon DO ALSO UPDATE volume SET shelf_id = 2")
        .await;
    assert_problem(&t.db, "shop.Volume", &["rule `moves` on `wagon` writes"]).await;
}

#[on_backends(sqlite)]
async fn raise_fail_after_a_write_is_a_problem_on_a_plain_connection(t: Market) {
    let fail = "SELECT RAISE(FAIL, 'no')";
    create_trigger(&t, "early", "BEFORE DELETE ON volume", fail).await;
    create_trigger(&t, "late", "AFTER INSERT ON volume", fail).await;
    let txn = t.db.begin().await.unwrap();
    let row = volume::ActiveModel {
        id: Set(9),
        shelf_id: Set(1),
    };
    ActiveModelTrait::insert(row, &txn).await.unwrap_err();
    txn.commit().await.unwrap();
    assert_eq!((t.count("volume").await, t.events().await.len()), (4, 0));
    assert_problem(
        &t.db,
        "shop.Volume",
        &["`late` on `volume` uses `RAISE(FAIL)`"],
    )
    .await;
    assert_problem(&Connection::new(t.db.clone()), "shop.Volume", &[]).await;
}

#[on_backends(sqlite)]
async fn a_constraint_that_replaces_rows_is_a_problem(t: TestDb) {
    t.execute(
        "CREATE TABLE rack (id INT PRIMARY KEY ON CONFLICT REPLACE); \
         CREATE TABLE unrelated (id INT PRIMARY KEY ON CONFLICT REPLACE); \
         CREATE TABLE shelf (id INT PRIMARY KEY, room INT NOT NULL ON CONFLICT REPLACE DEFAULT 1 \
            REFERENCES rack ON DELETE CASCADE); \
         CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT REFERENCES shelf ON DELETE CASCADE, \
            UNIQUE (shelf_id) ON CONFLICT REPLACE); \
         INSERT INTO rack VALUES (1); INSERT INTO shelf VALUES (1, 1); \
         INSERT INTO volume VALUES (1, 1)",
    )
    .await;
    let insert = Query::insert()
        .into_table("rack")
        .columns(["id"])
        .values_panic([1.into()])
        .take();
    Connection::new(t.db.clone())
        .execute(&insert)
        .await
        .unwrap();
    assert_eq!((t.count("volume").await, t.events().await.len()), (0, 0));
    let expected = ["REPLACE` constraint of", "`rack`", "`volume`"];
    assert_problem(&t.db, "shop.Volume", &expected).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cascade_into_the_table_of_a_view_is_a_problem(t: Market) {
    replace_with_view(&t, "volume").await;
    shelf::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    assert_eq!((t.count("kept").await, t.events().await.len()), (1, 0));
    assert_problem(&t.db, "shop.Volume", &["the view `volume`"]).await;
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_cascade_from_the_table_of_a_view_is_a_problem(t: Market) {
    replace_with_view(&t, "shelf").await;
    assert_problem(&t.db, "shop.Shelf", &["the view `shelf`"]).await;
    t.execute("DROP TABLE volume").await;
    assert_problem(&t.db, "shop.Shelf", &[]).await;
}

#[on_backends(postgres)]
async fn a_view_whose_cascades_are_captured_is_no_warning(t: Market) {
    t.execute("ALTER TABLE shelf RENAME TO kept; CREATE VIEW shelf AS SELECT * FROM kept")
        .await;
    let body = "DELETE FROM kept WHERE id = OLD.id";
    create_trigger(&t, "forwards", "INSTEAD OF DELETE ON shelf", body).await;
    shelf::Entity::delete_by_id(2).exec(&t.db).await.unwrap();
    assert_eq!(event_summaries(&t.take_events().await), ["delete Volume 3"]);
    assert_problem(&t.db, "shop.Shelf", &[]).await;
}

#[on_backends(mariadb, mysql)]
async fn a_view_with_a_hidden_definition_is_a_note(t: Market) {
    replace_with_view(&t, "volume").await;
    let role = Role::new(&t).await;
    role.grant_only(&["SELECT ON volume"]).await;
    let is_noted = has_note(&role.db, "shop.Volume", "`SHOW VIEW`").await;
    role.drop().await;
    assert!(is_noted);
}

#[on_backends(postgres)]
async fn an_undeclared_unique_column_is_a_note(t: TestDb) {
    build_station(&t, false).await;
    t.create_table(login::Entity).await;
    assert!(has_note(&t.db, "shop.Station", "`code` as unique").await);
    assert!(!has_note(&t.db, "blind.Login", "as unique").await);
}

#[on_every_backend]
async fn an_isolation_level_that_hides_new_foreign_keys_is_a_note(t: Shop) {
    let db = t.another_pool(1).await;
    let is_noted = || has_note(&db, "shop.Order", "snapshot");
    assert_eq!(is_noted().await, t.backend == Backend::MySql);
    let change = match t.backend {
        Backend::Postgres => "SET default_transaction_isolation = 'repeatable read'",
        Backend::MySql => "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
        _ => return,
    };
    db.execute_unprepared(change).await.unwrap();
    assert_eq!(is_noted().await, t.backend == Backend::Postgres);
}

#[on_backends(sqlite)]
async fn the_limits_of_a_plain_connection_are_notes(t: Market) {
    t.create_table(login::Entity).await;
    let capturing = Connection::new(t.db.clone());
    for (label, part) in [
        ("shop.Volume", "`BypassDetector`"),
        ("blind.Login", "non_atomic"),
        ("shop.Shelf", "new child row"),
    ] {
        assert!(has_note(&t.db, label, part).await, "{part}");
        assert!(!has_note(&capturing, label, part).await, "{part}");
    }
    for part in ["non_atomic", "new child row"] {
        assert!(!has_note(&t.db, "shop.Buyer", part).await, "{part}");
    }
}

#[on_backends(mariadb, mysql)]
async fn a_parent_table_that_the_role_cannot_see_is_a_problem(t: Market) {
    let role = Role::new(&t).await;
    let grants = [
        "SELECT ON hare_outbox",
        "SELECT, DELETE ON volume",
        "SELECT ON shelf",
    ];
    let mut reported = Vec::new();
    for count in [2, 3] {
        role.grant_only(&grants[..count]).await;
        let problems = check(&role.db, "shop.Volume").await.problems().concat();
        reported.push(problems.contains("cannot see `shelf`"));
    }
    // If the server also hides the key's actions from this role, that is a warning instead.
    let sees_actions = role.sees_key_actions().await;
    role.drop().await;
    assert_eq!(reported, [sees_actions, false]);
}

#[on_backends(mariadb, mysql)]
async fn a_foreign_key_between_char_and_varchar_without_padding_is_a_problem(t: TestDb) {
    let no_pad = match t.backend {
        Backend::MariaDb => "utf8mb4_general_nopad_ci",
        _ => "utf8mb4_0900_ai_ci",
    };
    for (parent, child, collation, is_reported) in [
        ("CHAR", "VARCHAR", no_pad, true),
        ("VARCHAR", "CHAR", no_pad, true),
        ("CHAR", "CHAR", no_pad, false),
        ("CHAR", "VARCHAR", "utf8mb4_general_ci", false),
    ] {
        t.execute(&format!(
            "CREATE TABLE bay (code {parent}(4) PRIMARY KEY) COLLATE {collation}; \
             CREATE TABLE volume (id INT PRIMARY KEY, shelf_id INT, bay {child}(4), \
             FOREIGN KEY (bay) REFERENCES bay (code) ON DELETE CASCADE) COLLATE {collation}"
        ))
        .await;
        let problems = check(&t.db, "shop.Volume").await.problems().concat();
        let found = problems.contains("[Finding::MixedPadding]");
        assert_eq!(found, is_reported, "{parent} {child} {collation}");
        t.execute("DROP TABLE volume, bay").await;
    }
}
