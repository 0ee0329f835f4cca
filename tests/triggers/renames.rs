//! Rolling renames, in which old processes write a table through a view with its former name.

use hare_seaorm::Connection;
use hare_seaorm::capture::triggers;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::{Expr, OnConflict};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, EntityTrait, Set, TransactionTrait,
};

use crate::drift::{assert_stale, write_on_every_path};
use crate::fixture::{CREATE_LOAN, entity, install, named, take_summaries};
use crate::installation::{assert_finding, assert_healthy, refresh};
use crate::lending::{COLUMNS, add_parent, assert_events, change_key, row, seed, set_up, shelf};
use crate::logs;

macro_rules! entities {
    ($($module:ident, $table:literal, $options:tt;)*) => {$(
        entity!($module, $table, $options, {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            pub status: String,
        });
    )*};
}

// A process remembers that a table is a view, so other files must not use these entities.
entities! {
    author, "author", [triggers];
    writer, "writer", [triggers];
    editor, "editor", [triggers, strategy = "portable"];
}

entity!(critic, "critic", [triggers, ordering_key_may_change], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub parent_id: Option<i32>,
    pub status: String,
});

fn create(table: &str) -> String {
    CREATE_LOAN.replace("loan", table)
}

fn rename(from: &str, to: &str) -> String {
    format!("ALTER TABLE {from} RENAME TO {to}; CREATE VIEW {from} AS TABLE {to}")
}

/// Returns the summaries of the writes of [`write_author`] or [`write_editor`]. The triggers of the
/// entity `installed` capture the generic writes on a pool.
fn expected(name: &str, installed: &str) -> Vec<String> {
    let operations = ["insert", "update", "delete"].repeat(4).into_iter();
    let library = operations.map(|operation| format!("*{operation} {name}:1"));
    let pool = ["insert", "delete"].map(|operation| format!("{operation} {installed}:2"));
    library.chain(pool).collect()
}

macro_rules! writers {
    ($($function:ident, $module:ident;)*) => {$(
        async fn $function(db: &DatabaseConnection) {
            write_on_every_path!($module, db);
            let row = $module::ActiveModel {
                id: Set(2),
                status: Set("open".to_owned()),
            };
            ActiveModelTrait::insert(row.clone(), db).await.unwrap();
            ActiveModelTrait::delete(row, db).await.unwrap();
        }
    )*};
}

writers! {
    write_author, author;
    write_editor, editor;
}

#[on_backends(postgres, matrix(postgres18))]
async fn writes_through_the_former_name_get_one_event(t: TestDb) {
    install(&t, &create("author"), &["Author"]).await;
    write_author(&t.db).await;
    assert_eq!(take_summaries(&t).await, expected("Author", "Author"));
    t.execute(&rename("author", "writer")).await;
    assert_finding(&t.db, "Writer", "warning", "are stale").await;
    for installed in ["Author", "Writer"] {
        write_author(&t.db).await;
        assert_eq!(take_summaries(&t).await, expected("Author", installed));
        t.execute("INSERT INTO author VALUES (3); TRUNCATE writer")
            .await;
        assert_events(&t, &format!("insert {installed}:3, delete {installed}:3")).await;

        assert_finding(&t.db, "Author", "warning", "is a view of `writer`").await;
        logs::listen();
        for setup in [triggers::install(), triggers::refresh()] {
            let setup = setup.only(named(&["Author"]));
            assert!(setup.run(&t.db).await.unwrap().is_empty());
        }
        assert_eq!(logs::containing("is a view of `writer`").len(), 2);
        refresh(&t.db, &["Writer"]).await;
        assert_healthy(&t.db, &["Writer"]).await;
    }
    assert_eq!(t.count("pg_proc WHERE proname ~ '^hare_capture'").await, 1);

    let setup = triggers::remove().only(named(&["Author"]));
    assert_eq!(setup.run(&t.db).await.unwrap(), ["library.Author"]);
    assert_finding(&t.db, "Writer", "warning", "are not installed").await;
}

#[on_backends(postgres, matrix(postgres18))]
async fn writes_through_the_former_schema_get_one_event(t: TestDb) {
    let ddl = format!(
        "{} PARTITION BY RANGE (id); CREATE TABLE editor_all PARTITION OF editor DEFAULT",
        create("editor")
    );
    install(&t, &ddl, &["Editor"]).await;
    t.execute(
        "CREATE SCHEMA attic; ALTER TABLE editor SET SCHEMA attic;
         CREATE VIEW editor AS TABLE attic.editor",
    )
    .await;
    let new = t.another_pool(1).await;
    let path = "SET search_path = attic, public";
    new.execute_unprepared(path).await.unwrap();
    for changed in [1, 0] {
        write_editor(&t.db).await;
        assert_eq!(take_summaries(&t).await, expected("Editor", "Editor"));
        assert_eq!(refresh(&new, &["Editor"]).await.len(), changed);
    }
    assert_healthy(&new, &["Editor"]).await;
    assert_eq!(t.count("pg_proc WHERE proname ~ '^hare_capture'").await, 1);

    t.execute("ALTER TABLE editor_all DISABLE TRIGGER USER")
        .await;
    assert_finding(&t.db, "Editor", "problem", "are disabled").await;
}

#[on_backends(postgres, postgres18)]
async fn a_cascade_to_a_renamed_table_gets_one_event_per_row(t: TestDb) {
    set_up(&t).await;
    add_parent(&t, "reader", "shelf", "CASCADE").await;
    seed(
        &t,
        "INSERT INTO shelf VALUES (1); INSERT INTO reader VALUES (7, 1)",
    )
    .await;
    t.execute(&rename("reader", "borrower")).await;
    row!(shelf, 1).delete(&t.db).await.unwrap();
    assert_events(&t, "*delete Reader:7, *delete Shelf:1").await;
}

#[on_backends(postgres, postgres18)]
async fn a_running_process_finds_the_cascades_of_a_renamed_table(t: TestDb) {
    install(&t, &format!("CREATE TABLE critic {COLUMNS}"), &["Critic"]).await;
    add_parent(&t, "critic", "critic", "RESTRICT").await;
    // This write makes the process remember that `critic` is a table.
    row!(critic, 1).insert(&t.db).await.unwrap();
    seed(&t, "INSERT INTO critic VALUES (7, 1)").await;
    t.execute(&rename("critic", "reviewer")).await;
    let connection = Connection::new(t.db.clone());
    let update = change_key("critic", 1, 2);
    connection.execute(&update).await.unwrap();
    assert_events(&t, "*update Critic:7, *update Critic:2").await;
}

#[on_backends(postgres, postgres18)]
async fn a_snapshot_from_before_the_rename_must_be_retried(t: TestDb) {
    install(&t, &create("editor"), &["Editor"]).await;
    let txn = t.db.begin().await.unwrap();
    let snapshot = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1";
    txn.execute_unprepared(snapshot).await.unwrap();
    t.execute(&rename("editor", "writer")).await;
    refresh(&t.db, &["Writer"]).await;
    let row = editor::ActiveModel {
        id: Set(1),
        status: Set("open".to_owned()),
    };
    let error = row.insert(&txn).await.unwrap_err();
    assert!(
        error.to_string().contains("retry the transaction"),
        "{error}"
    );
    txn.rollback().await.unwrap();
}

/// The library could miss cascades through these views, so they must not hide rows from triggers.
#[on_backends(postgres, postgres18)]
async fn other_views_do_not_stand_for_the_table(t: TestDb) {
    install(&t, &create("editor"), &["Editor"]).await;
    t.execute(&format!(
        "{CREATE_LOAN}; ALTER TABLE editor RENAME TO writer"
    ))
    .await;
    for query in [
        "SELECT * FROM writer WHERE status = 'open'",
        "SELECT *, (SELECT count(*) FROM loan) FROM writer",
    ] {
        t.execute(&format!("CREATE VIEW editor AS {query}")).await;
        assert_finding(&t.db, "Editor", "problem", "is a view").await;
        let row = editor::ActiveModel {
            id: Set(1),
            status: Set("open".to_owned()),
        };
        assert_stale(row.insert(&t.db).await);
        t.execute("DROP VIEW editor").await;
    }
}
