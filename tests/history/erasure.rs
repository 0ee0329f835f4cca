//! Finding all events of a row, and erasing their headers and keys.

use hare_seaorm::history::{self, Change, EraseOptions};
use hare_seaorm::{Error, outbox};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{EntityTrait, Set, TransactionTrait};

use crate::entities::*;
use crate::library::{Library, add_shelf, in_request, keyed, renumber, shelf};

/// An entity whose primary key is personal data.
mod member {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "cases_member")]
    #[hare(capture(
        app = "cases",
        payload = "before_and_after",
        envelope = "cloudevents",
        history
    ))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub name: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Like `member`, but its updates have no old row.
mod guest {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "cases_guest")]
    #[hare(capture(app = "cases", ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub name: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Creates the table of `member`, and returns the type of its key.
async fn create_members(t: &TestDb, ignores_case: bool) -> String {
    let collation = match (t.backend, ignores_case) {
        (Backend::Postgres, true) => {
            t.execute(
                "CREATE COLLATION nocase \
                 (provider = icu, locale = 'und-u-ks-level2', deterministic = false)",
            )
            .await;
            "nocase"
        }
        (Backend::Postgres, false) => "\"C\"",
        (Backend::Sqlite, true) => "NOCASE",
        (Backend::Sqlite, false) => "BINARY",
        (_, true) => "utf8mb4_general_ci",
        (_, false) => "utf8mb4_bin",
    };
    let key = format!("varchar(20) COLLATE {collation}");
    t.execute(&format!(
        "CREATE TABLE cases_member (name {key} PRIMARY KEY)"
    ))
    .await;
    key
}

async fn add_member(t: &TestDb, name: &str) -> member::Model {
    let new = member::ActiveModel {
        name: Set(name.to_owned()),
    };
    new.insert(&t.db).await.unwrap()
}

async fn member_changes(t: &TestDb, name: &str) -> Vec<Change> {
    history::with_key::<member::Entity>(name, &t.db)
        .await
        .unwrap()
}

/// Returns the payloads, headers and ordering keys in both tables.
async fn stored_text(t: &TestDb) -> String {
    let copies = history::Entity::find().all(&t.db).await.unwrap();
    let copies = copies
        .into_iter()
        .map(|event| (event.payload, event.headers, event.ordering_key));
    let events = t.outbox().await.into_iter();
    events
        .map(|event| (event.payload, event.headers, event.ordering_key))
        .chain(copies)
        .map(|(payload, headers, key)| format!("{} {} {key:?}", payload.as_str(), headers.as_str()))
        .collect::<Vec<_>>()
        .join("\n")
}

#[on_every_backend]
async fn headers_and_keys_are_erased_or_reported(t: TestDb) {
    create_members(&t, false).await;
    let zoe = in_request("by Zoe", add_member(&t, "Zoe")).await;
    zoe.delete(&t.db).await.unwrap();
    in_request("by Max", add_member(&t, "Max")).await;
    deliver(&t.db).await;
    let changes = member_changes(&t, "Zoe").await;

    let first = history::erase_with(&changes, EraseOptions::new(), &t.db)
        .await
        .unwrap();
    for _ in 0..2 {
        let options = EraseOptions::new().header("request").keys();
        let report = history::erase_with(&changes, options, &t.db).await.unwrap();
        let stored = stored_text(&t).await;
        assert!(!stored.contains("Zoe"), "{stored}");
        assert!(report.remaining_headers.is_empty() && !report.has_remaining_keys);
    }
    assert_eq!((first.events, first.has_remaining_keys), (2, true));
    assert_eq!(Vec::from_iter(first.remaining_headers), ["request"]);
    assert!(changes_of(&t.db, "by Max").await[0].after.is_some());
    let relay = hare_seaorm::OutboxRelay::new(t.db.clone(), hare_seaorm::MemoryDelivery::new());
    assert_eq!(relay.replay().await.unwrap(), 1);
}

#[on_every_backend]
async fn a_header_can_be_erased_without_the_values(t: Items) {
    in_request("by Zoe", add_item(&t.db, 1, 1)).await;
    deliver(&t.db).await;
    let before = payloads(&t, "hare_outbox").await;
    let options = EraseOptions::new().header("request").keep_values();
    history::erase_with(&changes_of(&t.db, "by Zoe").await, options, &t.db)
        .await
        .unwrap();
    assert_eq!(t.outbox().await[0].headers.as_str(), "{}");
    assert_eq!(payloads(&t, "hare_outbox").await, before);
}

#[on_backends(postgres, mariadb, mysql)]
async fn an_erasure_does_not_restore_what_a_concurrent_one_removed(t: Items) {
    add_item(&t.db, 1, 1).await;
    t.execute(r#"UPDATE hare_outbox SET headers = '{"ip":"::1","user":"Zoe"}'"#)
        .await;
    deliver(&t.db).await;
    let changes = history::with_header("user", "Zoe", &t.db).await.unwrap();
    let txn = t.begin().await.unwrap();
    let options = EraseOptions::new().header("user").keys();
    history::erase_with(&changes, options, &txn).await.unwrap();
    let second = history::erase_with(&changes, EraseOptions::new().header("ip"), &t.db);
    let commit = async {
        until_someone_waits_for_a_lock(&t).await;
        txn.commit().await.unwrap();
    };
    tokio::join!(second, commit).0.unwrap();
    assert_eq!(t.outbox().await[0].headers.as_str(), "{}");
    assert!(t.event().await.payload["pk"].is_null());
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn unsafe_erasures_change_nothing(t: Items) {
    add_item(&t.db, 1, 1).await;
    move_item(&t.db, 1, 2).await;
    deliver(&t.db).await;
    let before = stored_text(&t).await;
    let changes = item_history(&t.db, 1).await.changes;

    let partial = history::erase_with(&changes[1..], EraseOptions::new().keys(), &t.db).await;
    assert_unsupported(&partial.unwrap_err(), &changes[0].event_id.to_string());
    for options in [
        EraseOptions::new().keys().keep_values(),
        EraseOptions::new().header("hare-outbox-backfill-for"),
        EraseOptions::new().column::<outbox::Entity>(outbox::Column::Topic, ""),
    ] {
        let result = history::erase_with(&changes, options, &t.db).await;
        assert!(
            matches!(result, Err(Error::Validation { .. })),
            "{result:?}"
        );
    }
    assert_eq!(stored_text(&t).await, before);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn with_key_finds_events_under_a_former_template(t: Items) {
    add_item(&t.db, 1, 1).await;
    add_item(&t.db, 11, 1).await;
    t.execute("UPDATE hare_outbox SET ordering_key = 'items'")
        .await;
    move_item(&t.db, 1, 2).await;
    let changes = history::with_key::<item::Entity>(1, &t.db).await.unwrap();
    assert_eq!(
        Vec::from_iter(changes.iter().map(|change| change.pk.as_str())),
        ["1", "1"]
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn with_key_finds_events_that_predate_the_history_option(t: TestDb) {
    create_members(&t, false).await;
    let zoe = add_member(&t, "Zoe").await;
    t.execute("DELETE FROM hare_history").await;
    zoe.delete(&t.db).await.unwrap();
    assert_eq!(member_changes(&t, "Zoe").await.len(), 2);
}

#[on_every_backend]
async fn with_key_compares_spellings_as_the_table_does(t: TestDb) {
    create_members(&t, false).await;
    add_member(&t, "Zoe \"Z\" ë")
        .await
        .delete(&t.db)
        .await
        .unwrap();
    assert_eq!(member_changes(&t, "zoe \"z\" ë").await.len(), 0);
    t.execute("DROP TABLE cases_member").await;
    create_members(&t, true).await;
    assert_eq!(member_changes(&t, "zoe \"z\" ë").await.len(), 2);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn with_key_finds_every_owner_of_a_key(t: Library) {
    let cellar = add_shelf(&t.db, "cellar").await;
    let attic = add_shelf(&t.db, "attic").await;
    renumber(&t, cellar.id, 77).await;
    shelf::Entity::delete_by_id(77).exec(&t.db).await.unwrap();
    renumber(&t, attic.id, 77).await;
    // This row never had the key 77.
    let hall = shelf::ActiveModel {
        id: Set(cellar.id),
        room: Set("hall".to_owned()),
    };
    hall.insert(&t.db).await.unwrap();
    // The event of a key change has the values that the row had under its old key.
    renumber(&t, 77, 78).await;

    let changes = history::with_key::<shelf::Entity>(77, &t.db).await.unwrap();
    history::erase(&changes, &t.db).await.unwrap();
    let stored = stored_text(&t).await;
    let remains = ["cellar", "attic", "hall"].map(|room| stored.contains(room));
    assert_eq!(remains, [false, false, true], "{stored}");
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_keys_of_a_deleted_row_are_erased_without_those_of_its_successor(t: Items) {
    add_item(&t.db, 1, 1).await;
    item::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    add_item(&t.db, 1, 2).await;
    deliver(&t.db).await;
    let changes = history::with_key::<item::Entity>(1, &t.db).await.unwrap();
    history::erase_with(&changes[..2], EraseOptions::new().keys(), &t.db)
        .await
        .unwrap();
    let remaining = item_history(&t.db, 1).await.changes;
    assert!(matches!(&remaining[..], [insert] if insert.event_id == changes[2].event_id));
}

#[on_backends(postgres, sqlite)]
async fn a_former_key_is_found_and_erased_without_the_old_row(t: TestDb) {
    t.execute("CREATE TABLE cases_guest (name varchar(20) PRIMARY KEY)")
        .await;
    let zoe = guest::ActiveModel {
        name: Set("Zoe".to_owned()),
    };
    zoe.insert(&t.db).await.unwrap();
    let rename = guest::Entity::update_many().col_expr(guest::Column::Name, Expr::val("Max"));
    rename.exec(&t.db).await.unwrap();
    deliver(&t.db).await;

    let changes = history::with_key::<guest::Entity>("Zoe", &t.db)
        .await
        .unwrap();
    history::erase_with(&changes, EraseOptions::new().keys(), &t.db)
        .await
        .unwrap();
    assert!(!stored_text(&t).await.contains("Zoe"));
}

#[on_backends(sqlite)]
async fn with_key_warns_if_an_erasure_has_removed_a_former_key(t: Library) {
    logs::listen();
    let cellar = add_shelf(&t.db, "cellar").await;
    renumber(&t, cellar.id, 77).await;
    let changes = history::with_key::<shelf::Entity>(77, &t.db).await.unwrap();
    history::erase(&changes, &t.db).await.unwrap();
    history::with_key::<shelf::Entity>(77, &t.db).await.unwrap();
    assert_eq!(warnings(&changes[0].model, "former key"), 1);
}

#[on_backends(sqlite)]
async fn erase_refuses_to_leave_values_in_a_computed_ordering_key(t: Library) {
    let loan = keyed::ActiveModel {
        id: Set(1),
        status: Set("open".to_owned()),
        reader: Set(Some("Zoe".to_owned())),
    };
    in_request("one", loan.insert(&t.db)).await.unwrap();
    deliver(&t.db).await;
    let result = history::erase(&changes_of(&t.db, "one").await, &t.db).await;
    assert_unsupported(&result.unwrap_err(), "erase_with");

    let changes = history::with_key::<keyed::Entity>(1, &t.db).await.unwrap();
    history::erase_with(&changes, EraseOptions::new().keys(), &t.db)
        .await
        .unwrap();
    assert!(!stored_text(&t).await.contains("Zoe"));
}

#[on_every_backend]
async fn undo_refuses_a_cascade_that_may_respell_references(t: TestDb) {
    let key = create_members(&t, true).await;
    t.execute(&format!(
        "CREATE TABLE card (name {key}, \
         FOREIGN KEY (name) REFERENCES cases_member (name) ON UPDATE CASCADE)"
    ))
    .await;
    add_member(&t, "zoe").await;
    // Not `ZOE`, because MySQL 9.6 abandons an update whose cascade leaves a row unchanged.
    t.execute("INSERT INTO card VALUES ('Zoe')").await;
    for name in ["ZOE", "max"] {
        let rename = member::Entity::update_many().col_expr(member::Column::Name, Expr::val(name));
        in_request(name, rename.exec(&t.db)).await.unwrap();
        if name == "ZOE" {
            undo_losing(&t, &changes_of(&t.db, name).await, "cases_member.name").await;
        } else {
            undo_request(&t.db, name).await;
        }
    }
}
