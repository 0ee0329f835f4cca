//! Tenants with tables of the same name never read, erase or undo each other's history.

use hare_seaorm::Error;
use hare_seaorm::history::{self, Change};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::{Migrator, Private, Server, TestDb, logs, on_backends, within};
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, DatabaseConnection, EntityTrait, Set,
    TransactionTrait,
};
use sea_orm_migration::{MigratorTrait, SchemaManager};

use crate::entities::*;
use crate::library::in_request;

const CREATE_ITEM: &str =
    "CREATE TABLE cases_item (id INT PRIMARY KEY, pos INT NOT NULL, note TEXT)";

/// An outbox in a database that all tenants share.
mod shared_outbox {
    #[hare_seaorm::outbox_event(table_name = "outbox", schema_name = "hare_test_tenants")]
    pub struct Model {}
}

mod ticket {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "cases_ticket")]
    #[hare(capture(
        app = "cases",
        payload = "before_and_after",
        outbox = super::shared_outbox::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

async fn connect(t: &TestDb, search_path: &str) -> DatabaseConnection {
    let mut options = ConnectOptions::new(t.url.clone());
    options
        .max_connections(2)
        .sqlx_logging(false)
        .set_schema_search_path(search_path);
    Database::connect(options).await.unwrap()
}

/// Creates a schema with the table of `item`. Returns a pool that searches it before `public`.
async fn add_tenant(t: &TestDb, schema: &str) -> DatabaseConnection {
    t.execute(&format!("CREATE SCHEMA {schema}")).await;
    let db = connect(t, &format!("{schema},public")).await;
    db.execute_unprepared(CREATE_ITEM).await.unwrap();
    db
}

#[track_caller]
fn assert_names_the_fix(error: &Error) {
    assert_unsupported(error, "schema_name");
}

/// Asserts that `with_header`, `erase` and `undo` refuse.
async fn assert_changes_are_refused(db: &DatabaseConnection, changes: &[Change]) {
    assert_names_the_fix(
        &history::with_header("request", "one", db)
            .await
            .unwrap_err(),
    );
    assert_names_the_fix(&history::erase(changes, db).await.unwrap_err());
    let error = history::undo(changes, db).await.unwrap_err();
    assert_names_the_fix(Error::find(&error).unwrap_or_else(|| panic!("{error:?}")));
}

/// Writes row 1 as both tenants, then asserts that each tenant's calls affect only its own row.
async fn assert_kept_apart(a: &DatabaseConnection, b: &DatabaseConnection) {
    for (db, pos) in [(a, 10), (b, 20)] {
        add_item(db, 1, pos).await;
        in_request("one", move_item(db, 1, pos + 1)).await;
    }
    for (db, pos) in [(a, 10), (b, 20)] {
        let history = item_history(db, 1).await;
        let versions = Vec::from_iter(
            times(&history.changes)
                .into_iter()
                .map(|time| pos_at(&history, time)),
        );
        assert_eq!(versions, [Some(pos), Some(pos + 1)]);
        assert_eq!(changes_of(db, "one").await.len(), 1);
    }

    undo_request(a, "one").await;
    for (db, pos) in [(a, 10), (b, 21)] {
        assert_eq!(
            item::Entity::find().one(db).await.unwrap().unwrap().pos,
            pos
        );
    }

    assert_eq!((deliver(a).await, deliver(b).await), (3, 2));
    history::erase(&item_history(a, 1).await.changes, a)
        .await
        .unwrap();
    for (db, with_values) in [(a, 0), (b, 2)] {
        let changes = item_history(db, 1).await.changes;
        assert_eq!(
            changes
                .iter()
                .filter(|change| change.after.is_some())
                .count(),
            with_values
        );
    }
}

#[on_backends(postgres)]
async fn history_refuses_when_tenant_schemas_share_an_outbox(t: TestDb) {
    let (a, b) = (add_tenant(&t, "a").await, add_tenant(&t, "b").await);
    let row = in_request("one", add_item(&a, 1, 10)).await;
    in_request("one", add_item(&b, 1, 10)).await;
    assert_eq!(deliver(&a).await, 2);
    let stored = payloads(&t, "hare_outbox").await;
    let changes: Vec<Change> = t
        .outbox()
        .await
        .iter()
        .filter_map(Change::from_event)
        .collect();

    for db in [&a, &b] {
        assert_names_the_fix(&history::of(&row, db).await.unwrap_err());
        let options = history::PageOptions::new(1);
        assert_names_the_fix(
            &history::of_paged(&row, options.clone(), db)
                .await
                .unwrap_err(),
        );
        assert_names_the_fix(
            &history::with_header_paged("request", "one", options, db)
                .await
                .unwrap_err(),
        );
        assert_names_the_fix(&history::of_id::<item::Entity>(1, db).await.unwrap_err());
        assert_changes_are_refused(db, &changes[1..]).await;
    }
    assert_eq!(payloads(&t, "hare_outbox").await, stored);
    assert_eq!(
        (t.count("a.cases_item").await, t.count("b.cases_item").await),
        (1, 1)
    );

    // A refusal leaves the caller's transaction usable.
    let txn = a.begin().await.unwrap();
    assert_names_the_fix(&history::of(&row, &txn).await.unwrap_err());
    move_item(&txn, 1, 11).await;
    txn.commit().await.unwrap();
    assert_eq!(
        (
            t.count("a.cases_item WHERE pos = 11").await,
            deliver(&b).await
        ),
        (1, 1)
    );
}

#[on_backends(postgres)]
async fn history_refuses_when_tenant_schemas_share_hare_history(t: TestDb) {
    // One of the two tenants lives in `public`, next to the outbox.
    t.create_table(post::Entity).await;
    t.execute("CREATE SCHEMA a; CREATE TABLE a.cases_post (LIKE public.cases_post INCLUDING ALL)")
        .await;
    let a = connect(&t, "a,public").await;
    for db in [&a, &t.db] {
        in_request("one", add_post(db, 1, 10)).await;
    }
    let stored = payloads(&t, "hare_history").await;
    let events = history::Entity::find().all(&t.db).await.unwrap();
    let changes: Vec<Change> = events.iter().filter_map(Change::from_event).collect();
    for db in [&a, &t.db] {
        assert_names_the_fix(&history::of_id::<post::Entity>(1, db).await.unwrap_err());
        assert_changes_are_refused(db, &changes[..1]).await;
    }
    assert_eq!(payloads(&t, "hare_history").await, stored);
}

#[on_backends(postgres)]
async fn tables_without_a_namesake_keep_their_history(t: TestDb) {
    let a = add_tenant(&t, "a").await;
    add_item(&a, 1, 10).await;
    let history = item_history(&a, 1).await;
    assert_eq!(pos_at(&history, history.changes[0].occurred_at), Some(10));

    // A table that all tenants share is not affected by a second tenant.
    add_tenant(&t, "b").await;
    t.create_table(post::Entity).await;
    add_post(&a, 1, 10).await;
    assert_eq!(
        history::of_id::<post::Entity>(1, &a)
            .await
            .unwrap()
            .changes
            .len(),
        1
    );
}

#[on_backends(postgres)]
async fn an_outbox_in_each_schema_keeps_tenants_apart(t: TestDb) {
    let (a, b) = (add_tenant(&t, "a").await, add_tenant(&t, "b").await);
    for schema in ["a", "b"] {
        Migrator::up(&connect(&t, schema).await, None)
            .await
            .unwrap();
    }
    assert_kept_apart(&a, &b).await;
    assert_eq!(t.count("public.hare_outbox").await, 0);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_outbox_in_each_database_keeps_tenants_apart(a: TestDb) {
    let b = a.twin().await;
    a.execute(CREATE_ITEM).await;
    b.execute(CREATE_ITEM).await;
    assert_kept_apart(&a.db, &b.db).await;
}

/// Creates the shared outbox, and inserts ticket 1 in both tenant databases.
async fn share_outbox(a: &TestDb, b: &TestDb) {
    a.execute("CREATE DATABASE hare_test_tenants").await;
    let outbox = OutboxTable::new("outbox").schema("hare_test_tenants");
    outbox.create(&SchemaManager::new(&a.db)).await.unwrap();
    for t in [a, b] {
        t.create_table(ticket::Entity).await;
        let new = ticket::ActiveModel { id: Set(1) };
        in_request("one", new.insert(&t.db)).await.unwrap();
    }
}

#[on_backends(mariadb, mysql)]
async fn history_refuses_when_tenant_databases_share_an_outbox(backend: Private) {
    // The outbox has a fixed name. On a shared server, other tests would read it.
    let server = Server::start(backend).await;
    let a = TestDb::on_server(backend, server.url()).await;
    let b = a.twin().await;
    share_outbox(&a, &b).await;
    a.execute("UPDATE hare_test_tenants.outbox SET published_at = created_at")
        .await;
    let stored = payloads(&a, "hare_test_tenants.outbox").await;
    let events = shared_outbox::Entity::find().all(&a.db).await.unwrap();
    let changes: Vec<Change> = events.iter().filter_map(Change::from_event).collect();
    assert_eq!(changes.len(), 2);

    for t in [&a, &b] {
        assert_names_the_fix(
            &history::of_id::<ticket::Entity>(1, &t.db)
                .await
                .unwrap_err(),
        );
        assert_changes_are_refused(&t.db, &changes[1..]).await;
        assert_eq!(t.count("cases_ticket").await, 1);
    }
    assert_eq!(payloads(&a, "hare_test_tenants.outbox").await, stored);
}

#[on_backends(mariadb)]
async fn history_finds_a_tenant_whose_table_is_locked_by_ddl(backend: Private) {
    logs::listen();
    let server = Server::start(backend).await;
    let a = TestDb::on_server(backend, server.url()).await;
    let b = a.twin().await;
    share_outbox(&a, &b).await;

    // Tables are locked in name order, so the `RENAME` holds `cases_ticket` and waits for `zz`.
    b.execute("CREATE TABLE zz (id INT)").await;
    let db = b.another_pool(2).await;
    let blocker = db.begin().await.unwrap();
    blocker
        .execute_unprepared("SELECT * FROM zz")
        .await
        .unwrap();
    let rename = "RENAME TABLE cases_ticket TO aside, aside TO cases_ticket, zz TO zzz";
    let renaming = tokio::spawn(async move { db.execute_unprepared(rename).await });
    until_someone_waits_for_a_lock(&b).await;

    // The transaction reads the events first, so its catalog query does not wait for the DDL.
    let txn = a.db.begin().await.unwrap();
    let reading = history::of_id::<ticket::Entity>(1, &txn);
    tokio::pin!(reading);
    tokio::select! {
        read = &mut reading => panic!("the read did not wait for the table: {read:?}"),
        _ = logs::named("hare.schema_changing", &"'cases_ticket'") => {}
    }
    blocker.commit().await.unwrap();
    within(renaming).await.unwrap().unwrap();
    assert_names_the_fix(&within(reading).await.unwrap_err());
}
