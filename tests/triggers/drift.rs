//! Tables and entities that change while triggers are installed.

use hare_seaorm::Connection;
use hare_seaorm::capture::triggers;
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::{Migrator, TestDb, on_backends};
use sea_orm::sea_query::{Expr, OnConflict};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, DbErr, EntityTrait, Set,
    TransactionTrait,
};
use sea_orm_migration::{MigrationName, MigrationTrait, MigratorTrait, SchemaManager};
use serde_json::json;

use crate::fixture::{CREATE_LOAN, entity, install, loan, named, payload, take, take_summaries};
use crate::installation::{
    CREATE_PARTITIONED_LOAN, CREATE_PERMIT, assert_finding, assert_healthy, refresh,
};
use crate::lending::{assert_events, trigger};

entity!(card, "card", [triggers, strategy = "portable"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    #[sea_orm(select_as = "text")]
    pub status: String,
});

/// A migration step that stands for `triggers::refresh`.
const REFRESH: &str = "refresh";
const RETYPE: &str = "ALTER TABLE loan ALTER status TYPE varchar";
const UPDATE: &str = "UPDATE loan SET status = status || '!'";

tokio::task_local! {
    static STEPS: Vec<&'static str>;
}

/// A migrator whose only migration runs [`STEPS`].
struct Steps;

impl MigratorTrait for Steps {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        vec![Box::new(Self)]
    }
}

impl MigrationName for Steps {
    fn name(&self) -> &str {
        "steps"
    }
}

#[expect(
    elided_lifetimes_in_paths,
    reason = "the signature must match the trait"
)]
#[async_trait::async_trait]
impl MigrationTrait for Steps {
    async fn up(&self, manager: &SchemaManager) -> Result<(), DbErr> {
        let db = manager.get_connection();
        for step in STEPS.get() {
            if step == REFRESH {
                triggers::refresh().only(named(&["Loan"])).run(db).await?;
            } else {
                db.execute_unprepared(step).await?;
            }
        }
        Ok(())
    }
}

async fn migrate(db: &DatabaseConnection, steps: &[&'static str]) -> Result<(), DbErr> {
    db.execute_unprepared("DELETE FROM seaql_migrations")
        .await?;
    STEPS
        .scope(steps.to_vec(), <Steps as MigratorTrait>::up(db, None))
        .await
}

/// Installs the triggers of `Loan` on a table with one row.
async fn install_loan(t: &TestDb) {
    let ddl = format!("{CREATE_LOAN}; INSERT INTO loan VALUES (1)");
    install(t, &ddl, &["Loan"]).await;
}

#[track_caller]
pub fn assert_stale<T: std::fmt::Debug>(result: Result<T, DbErr>) {
    let error = result.unwrap_err().to_string();
    for part in ["are stale", "triggers::refresh", "triggers = off"] {
        assert!(error.contains(part), "{error}");
    }
}

#[on_backends(postgres, matrix(postgres18))]
async fn a_write_after_a_breaking_change_fails_the_migration_but_not_the_session(t: TestDb) {
    install_loan(&t).await;
    for steps in [
        [RETYPE, UPDATE],
        [RETYPE, "TRUNCATE loan"],
        ["ALTER TABLE loan ALTER id TYPE bigint", "DELETE FROM loan"],
        [
            "ALTER TABLE loan RENAME status TO state",
            "UPDATE loan SET state = ''",
        ],
        [
            "ALTER TABLE loan DROP status",
            "INSERT INTO loan VALUES (2)",
        ],
        ["ALTER TABLE loan RENAME TO lent", "UPDATE lent SET id = 2"],
        [
            "CREATE SCHEMA attic; ALTER TABLE loan SET SCHEMA attic",
            "DELETE FROM attic.loan",
        ],
        [
            "ALTER SCHEMA public RENAME TO attic",
            "DELETE FROM attic.loan",
        ],
    ] {
        // In the second round, the session has cached plans for the function.
        let db = t.another_pool(1).await;
        for _ in 0..2 {
            assert_stale(migrate(&db, &steps).await);
            db.execute_unprepared(UPDATE).await.unwrap();
            assert_eq!(take_summaries(&t).await, ["update Loan:1"], "{steps:?}");
        }
        db.close().await.unwrap();
    }
}

#[on_backends(postgres, postgres18)]
async fn a_migration_can_refresh_before_it_updates(t: TestDb) {
    install_loan(&t).await;
    migrate(&t.db, &[UPDATE, RETYPE, REFRESH, UPDATE])
        .await
        .unwrap();
    assert_eq!(take_summaries(&t).await, ["update Loan:1"; 2]);
    assert_healthy(&t.db, &["Loan"]).await;
}

#[on_backends(postgres, postgres18)]
async fn a_migration_can_update_without_events_and_refresh_repairs_every_session(t: TestDb) {
    install_loan(&t).await;
    let (warm, fresh) = (t.another_pool(1).await, t.another_pool(1).await);
    warm.execute_unprepared(UPDATE).await.unwrap();
    let off = "SET LOCAL hare_seaorm.triggers = off";
    migrate(&t.db, &[RETYPE, off, UPDATE]).await.unwrap();
    for db in [&warm, &fresh] {
        assert_stale(db.execute_unprepared(UPDATE).await);
    }
    assert_eq!(refresh(&t.db, &["Loan"]).await, ["library.Loan"]);
    for db in [&warm, &fresh] {
        db.execute_unprepared(UPDATE).await.unwrap();
    }
    assert_eq!(take_summaries(&t).await, ["update Loan:1"; 3]);
}

#[on_backends(postgres, postgres18)]
async fn a_column_that_the_entity_lacks_is_never_exposed(t: TestDb) {
    install_loan(&t).await;
    let db = t.another_pool(1).await;
    db.execute_unprepared(UPDATE).await.unwrap();
    take(&t).await;
    // `secret` takes the position that `status` had when the session planned the function.
    let ddl = "ALTER TABLE loan RENAME status TO secret; \
               ALTER TABLE loan ADD status text NOT NULL DEFAULT 'new', ADD pin text";
    let update = "UPDATE loan SET secret = random(), pin = random()";
    migrate(&db, &[ddl, update, REFRESH, update]).await.unwrap();
    let events = take(&t).await;
    assert_eq!(events.len(), 2);
    for event in events.iter().map(payload) {
        assert_eq!(event["changed"], json!([]));
        assert_eq!(event["before"], json!({"id": 1, "status": "new"}));
        assert_eq!(event["after"], event["before"]);
    }
}

#[on_backends(postgres, postgres18)]
async fn a_replaced_enum_needs_no_refresh(t: TestDb) {
    let ddl = "CREATE TYPE tier AS ENUM ('red', 'blue'); \
               CREATE TABLE card (id int PRIMARY KEY, status tier NOT NULL)";
    install(&t, ddl, &["Card"]).await;
    let write =
        "INSERT INTO card VALUES (1, 'red'); UPDATE card SET status = 'blue'; TRUNCATE card";
    let replace = "ALTER TYPE tier RENAME TO old_tier; CREATE TYPE tier AS ENUM ('blue', 'red'); \
                   ALTER TABLE card ALTER status TYPE tier USING status::text::tier; \
                   DROP TYPE old_tier";
    let warm = t.another_pool(1).await;
    warm.execute_unprepared(write).await.unwrap();
    migrate(&t.db, &[write, replace, write]).await.unwrap();
    warm.execute_unprepared(write).await.unwrap();
    let events = take(&t).await;
    let statuses = events
        .iter()
        .map(|event| payload(event)["after"]["status"].clone());
    let expected = [Some("red"), Some("blue"), None].repeat(4);
    assert_eq!(json!(Vec::from_iter(statuses)), json!(expected));
    let setup = triggers::refresh().only(named(&["Card"]));
    assert_eq!(setup.sql(&t.db).await.unwrap(), "");
}

/// Inserts, updates and deletes a row of the entity in `$module` on each of the library's paths.
macro_rules! write_on_every_path {
    ($module:ident, $db:expr) => {{
        use $module::{ActiveModel, Column, Entity};
        let row = || ActiveModel {
            id: Set(1),
            status: Set("open".to_owned()),
        };
        row().insert($db).await.unwrap();
        row().update($db).await.unwrap();
        row().delete($db).await.unwrap();

        let mut conflict = OnConflict::column(Column::Id);
        conflict.update_column(Column::Status);
        for _ in 0..2 {
            let upsert = Entity::insert(row()).on_conflict(conflict.clone());
            upsert.exec($db).await.unwrap();
        }
        Entity::delete_many().exec($db).await.unwrap();

        let txn = $db.begin().await.unwrap();
        ActiveModelTrait::insert(row(), &txn).await.unwrap();
        ActiveModelTrait::update(row(), &txn).await.unwrap();
        ActiveModelTrait::delete(row(), &txn).await.unwrap();
        txn.commit().await.unwrap();

        let connection = Connection::new($db.clone());
        ActiveModelTrait::insert(row(), &connection).await.unwrap();
        let update = <Entity as EntityTrait>::update_many();
        let update = update.col_expr(Column::Status, Expr::value("late"));
        update.exec(&connection).await.unwrap();
        ActiveModelTrait::delete(row(), &connection).await.unwrap();
    }};
}
pub(crate) use write_on_every_path;

#[on_backends(postgres, matrix(postgres18))]
async fn stale_triggers_do_not_affect_the_librarys_writes(t: TestDb) {
    let names = ["Loan", "Card"];
    let ddl = format!("{CREATE_LOAN}; CREATE TABLE card (LIKE loan INCLUDING ALL)");
    install(&t, &ddl, &names).await;
    for change in [
        "ALTER TABLE loan ALTER status TYPE varchar; ALTER TABLE card ALTER status TYPE varchar",
        "ALTER TABLE loan RENAME TO spare; ALTER TABLE card RENAME TO loan; \
         ALTER TABLE spare RENAME TO card",
        "CREATE SCHEMA attic; ALTER TABLE loan SET SCHEMA attic; ALTER TABLE card SET SCHEMA attic",
    ] {
        let db = t.another_pool(1).await;
        migrate(&db, &[change, "SET search_path = public, attic"])
            .await
            .unwrap();
        write_on_every_path!(loan, &db);
        write_on_every_path!(card, &db);
        let expected = names.iter().flat_map(|name| {
            let operations = ["insert", "update", "delete"].repeat(4).into_iter();
            operations.map(move |operation| format!("*{operation} {name}:1"))
        });
        assert_eq!(
            take_summaries(&t).await,
            Vec::from_iter(expected),
            "{change}"
        );

        let raw = "INSERT INTO loan VALUES (1); INSERT INTO card VALUES (1); TRUNCATE loan, card";
        assert_stale(db.execute_unprepared(raw).await);
        assert_eq!(refresh(&db, &names).await, ["library.Card", "library.Loan"]);
        assert_healthy(&db, &names).await;
        assert_eq!(t.count("pg_proc WHERE proname ~ '^hare_capture'").await, 2);
        db.execute_unprepared(raw).await.unwrap();
        assert_eq!(
            take_summaries(&t).await,
            [
                "insert Loan:1",
                "insert Card:1",
                "delete Loan:1",
                "delete Card:1"
            ]
        );
    }
}

#[on_backends(postgres, postgres18)]
async fn a_nested_write_needs_a_refresh_in_the_transaction_of_the_migration(t: TestDb) {
    let ddl = format!(
        "CREATE TABLE loan (id int PRIMARY KEY, status varchar(80)); CREATE TABLE card (LIKE loan);
         INSERT INTO loan VALUES (1, 'open'); {}",
        trigger("AFTER INSERT ON card", UPDATE)
    );
    install(&t, &ddl, &["Loan", "Card"]).await;
    let insert = async |id| {
        let (id, status) = (Set(id), Set("open".to_owned()));
        card::ActiveModel { id, status }.insert(&t.db).await
    };
    let retype = "ALTER TABLE loan ALTER status TYPE text";
    migrate(&t.db, &[retype]).await.unwrap();
    assert_stale(insert(1).await);
    refresh(&t.db, &["Loan"]).await;
    insert(1).await.unwrap();
    assert_events(&t, "update Loan:1, *insert Card:1").await;

    t.execute("DELETE FROM seaql_migrations").await;
    let txn = t.db.begin().await.unwrap();
    let up = <Steps as MigratorTrait>::up(&txn, None);
    STEPS.scope(vec![RETYPE], up).await.unwrap();
    let (inserted, ()) = tokio::join!(insert(2), async {
        until_someone_waits_for_a_lock(&t).await;
        let setup = triggers::refresh().only(named(&["Loan"]));
        setup.run(&txn).await.unwrap();
        txn.commit().await.unwrap();
    });
    inserted.unwrap();
    assert_events(&t, "update Loan:1, *insert Card:2").await;
}

#[on_backends(postgres, postgres18)]
async fn errors_name_remove_after_the_librarys_migrations_are_reverted(t: TestDb) {
    install_loan(&t).await;
    let (warm, fresh) = (t.another_pool(1).await, t.another_pool(1).await);
    warm.execute_unprepared(UPDATE).await.unwrap();
    Migrator::down(&t.db, None).await.unwrap();
    let setup = triggers::refresh().only(named(&["Loan"]));
    for error in [
        warm.execute_unprepared(UPDATE).await.unwrap_err(),
        fresh.execute_unprepared(UPDATE).await.unwrap_err(),
        fresh.execute_unprepared("TRUNCATE loan").await.unwrap_err(),
        setup.run(&t.db).await.unwrap_err().into(),
    ] {
        for part in ["hare_outbox", "is missing", "triggers::remove"] {
            assert!(error.to_string().contains(part), "{error}");
        }
    }
    let setup = triggers::remove().only(named(&["Loan"]));
    assert_eq!(setup.run(&t.db).await.unwrap(), ["library.Loan"]);
    warm.execute_unprepared(UPDATE).await.unwrap();
}

#[on_backends(postgres, postgres18)]
async fn refresh_moves_the_triggers_to_a_recreated_table(t: TestDb) {
    install(&t, CREATE_PARTITIONED_LOAN, &["Loan"]).await;
    for retire in ["DROP TABLE loan", "ALTER TABLE loan RENAME TO lent"] {
        migrate(&t.db, &[retire, CREATE_LOAN]).await.unwrap();
        assert_finding(&t.db, "Loan", "problem", "are missing").await;
        assert_eq!(refresh(&t.db, &["Loan"]).await, ["library.Loan"]);
        t.execute("INSERT INTO loan VALUES (1)").await;
    }
    t.execute("DELETE FROM lent").await;
    assert_eq!(take_summaries(&t).await, ["insert Loan:1"; 2]);
}

#[on_backends(postgres, postgres18)]
async fn an_entity_on_a_partition_does_not_affect_the_parents_triggers(t: TestDb) {
    let ddl = format!("{CREATE_PARTITIONED_LOAN}; CREATE TABLE card PARTITION OF loan DEFAULT");
    install(&t, &ddl, &["Loan"]).await;
    let remove = triggers::remove().only(named(&["Card"]));
    assert!(remove.run(&t.db).await.unwrap().is_empty());
    t.execute("ALTER TABLE loan DETACH PARTITION card").await;
    assert!(refresh(&t.db, &["Card"]).await.is_empty());
    install(&t, "INSERT INTO card VALUES (100)", &["Card"]).await;
    t.execute("TRUNCATE card; INSERT INTO loan VALUES (1)")
        .await;
    assert_eq!(
        take_summaries(&t).await,
        ["delete Card:100", "insert Loan:1"]
    );
}

#[on_backends(postgres, postgres18)]
async fn refresh_hides_a_field_that_became_sensitive(t: TestDb) {
    t.execute(CREATE_PERMIT).await;
    let old = triggers::install().only(named(&["OldPermit"]));
    let sql = old.sql(&t.db).await.unwrap();
    t.execute(&sql.replace("OldPermit", "Permit")).await;
    let warm = t.another_pool(1).await;
    let insert = "INSERT INTO permit SELECT count(*), 'open', 'Ada' FROM permit";
    warm.execute_unprepared(insert).await.unwrap();
    assert_eq!(refresh(&t.db, &["Permit"]).await, ["library.Permit"]);
    warm.execute_unprepared(insert).await.unwrap();
    let events = take(&t).await;
    assert_eq!(payload(&events[0])["after"]["holder"], "Ada");
    assert_eq!(
        payload(&events[1])["after"],
        json!({"id": 1, "status": "open"})
    );
}
