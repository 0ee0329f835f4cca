//! The library's tables are never captured, even if a generator has made entities for them.

use hare_seaorm::capture::{backfill, check_only, triggers};
use hare_seaorm::{Connection, Error};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Query;
use sea_orm::{ConnectionTrait, Set};
use sea_orm_migration::SchemaManager;

use crate::fixture::{CREATE_LOAN, entity, install, named};
use crate::installation::{assert_healthy, findings, refresh};

entity!(hare_inbox, "hare_inbox", [triggers], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub consumer: String,
    #[sea_orm(primary_key, auto_increment = false)]
    pub event_id: String,
});

// A custom outbox that no `outbox_event` in this program declares.
entity!(mail_queue, "mail_queue", [triggers], {
    #[sea_orm(primary_key)]
    pub sequence: i64,
    pub attempts: i32,
    pub claims: i32,
    pub releases_key: bool,
});

const NAMES: &[&str] = &["HareInbox", "MailQueue"];

struct AllTables;

impl AllTables {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        OutboxTable::new("mail_queue")
            .create(&SchemaManager::new(&t.db))
            .await
            .unwrap();
        t
    }
}

#[on_every_backend]
async fn their_entities_get_no_events_and_no_triggers(t: AllTables) {
    let setup = triggers::install().only(named(NAMES));
    assert_eq!(setup.run(&t.db).await.unwrap(), [""; 0]);

    let row = hare_inbox::ActiveModel {
        consumer: Set("search".to_owned()),
        event_id: Set("1".to_owned()),
    };
    hare_inbox::Entity::insert(row).exec(&t.db).await.unwrap();
    t.insert_event("mail_queue", &[]).await.unwrap();
    let error = backfill::<mail_queue::Entity>(&t.db).await.unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Config(_))),
        "{error:?}"
    );
    let delete = Query::delete().from_table("mail_queue").take();
    Connection::new(t.db.clone())
        .execute(&delete)
        .await
        .unwrap();
    assert_eq!(t.events().await, []);

    let report = check_only(&t.db, named(NAMES)).await.unwrap();
    assert_eq!(report.problems(), [""; 0]);
}

#[on_backends(postgres)]
async fn installed_triggers_are_reported_and_dropped_without_their_entities(t: AllTables) {
    t.execute(
        "DO $$ DECLARE name text; BEGIN
         FOR name IN SELECT tablename FROM pg_tables WHERE tablename ~ '^(hare_|mail_queue)' LOOP
           EXECUTE format('CREATE FUNCTION hare_capture_%s() RETURNS trigger LANGUAGE plpgsql
             AS ''BEGIN RETURN NULL; END''', name);
           EXECUTE format('CREATE TRIGGER \"0_hare\" AFTER INSERT ON %1$s FOR EACH ROW
             EXECUTE FUNCTION hare_capture_%1$s()', name);
         END LOOP; END $$",
    )
    .await;
    let found = findings(&t.db, &[]).await;
    assert_eq!(found.len(), 1, "{found:?}");
    let (_, others) = found[0].split_once("the same applies to").unwrap();
    assert_eq!(others.split(", ").count(), 11, "{found:?}");
    assert!(found.concat().contains("`hare_delivery`"), "{found:?}");
    assert_eq!(refresh(&t.db, &[]).await.len(), 12);
    assert_eq!(t.count("pg_trigger WHERE tgname = '0_hare'").await, 0);

    install(&t, CREATE_LOAN, &["Loan"]).await;
    assert_eq!(refresh(&t.db, &[]).await, [""; 0]);
    assert_healthy(&t.db, &["Loan"]).await;
}
