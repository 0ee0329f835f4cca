//! Changing the triggers of one table leaves those of other tables in place, even if they call the
//! same function.

use hare_seaorm::capture::triggers;
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{Empty, TestDb, on_backends};
use sea_orm::{ConnectionTrait, DatabaseConnection};
use sea_orm_migration::SchemaManager;

use crate::drift::assert_stale;
use crate::fixture::{CREATE_LOAN, install, named};
use crate::installation::{CREATE_PARTITIONED_LOAN, assert_finding, assert_healthy, refresh};

const WRITE: &str = "INSERT INTO loan VALUES (1); TRUNCATE loan";
const FUNCTIONS: &str = "pg_proc WHERE proname ~ '^hare_capture'";

/// Creates the schemas `north` and `south`, and returns a connection to each.
async fn tenants(t: &TestDb) -> [DatabaseConnection; 2] {
    let pools = [t.another_pool(1).await, t.another_pool(1).await];
    for (db, name) in pools.iter().zip(["north", "south"]) {
        let sql =
            format!("CREATE SCHEMA {name}; SET search_path = {name}; {CREATE_PARTITIONED_LOAN}");
        db.execute_unprepared(&sql).await.unwrap();
        let outbox = OutboxTable::new("hare_outbox");
        outbox.create(&SchemaManager::new(db)).await.unwrap();
    }
    pools
}

/// Installs triggers in `north`, and replaces those in `south` with copies that call its function.
async fn clone_triggers(t: &TestDb, north: &DatabaseConnection) {
    let setup = triggers::install().only(named(&["Loan"]));
    setup.run(north).await.unwrap();
    t.execute(
        "DROP FUNCTION IF EXISTS south.hare_capture_loan CASCADE;
         DO $$ DECLARE ddl text; BEGIN
           FOR ddl IN SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgparentid = 0 LOOP
             EXECUTE replace(ddl, 'north.loan', 'south.loan');
           END LOOP;
         END $$",
    )
    .await;
}

/// Writes a row with raw SQL, and asserts how many events the tenant's outbox gets.
async fn assert_event_count(db: &DatabaseConnection, expected: u64) {
    db.execute_unprepared(WRITE).await.unwrap();
    let events = db.execute_unprepared("DELETE FROM hare_outbox").await;
    assert_eq!(events.unwrap().rows_affected(), expected);
}

#[on_backends(postgres, postgres18)]
async fn changing_a_copy_keeps_the_triggers_of_the_original(t: Empty) {
    let [north, south] = tenants(&t).await;
    for (setup, events) in [
        (triggers::refresh(), 2),
        (triggers::install(), 2),
        (triggers::remove(), 0),
    ] {
        clone_triggers(&t, &north).await;
        let setup = setup.only(named(&["Loan"]));
        assert_eq!(setup.run(&south).await.unwrap(), ["library.Loan"]);
        assert_event_count(&north, 2).await;
        assert_event_count(&south, events).await;
    }
    assert_healthy(&north, &["Loan"]).await;
    assert_eq!(
        t.count("pg_trigger WHERE tgrelid::regclass::text ~ 'south'")
            .await,
        0
    );
}

#[on_backends(postgres, matrix(postgres18))]
async fn changing_the_original_keeps_the_triggers_of_a_copy(t: Empty) {
    let [north, south] = tenants(&t).await;
    for (setup, events, functions) in [(triggers::refresh(), 2, 2), (triggers::remove(), 0, 1)] {
        clone_triggers(&t, &north).await;
        t.execute("ALTER TABLE north.loan DISABLE TRIGGER USER")
            .await;
        let setup = setup.only(named(&["Loan"]));
        assert_eq!(setup.run(&north).await.unwrap(), ["library.Loan"]);
        assert!(refresh(&north, &["Loan"]).await.is_empty());
        assert_stale(south.execute_unprepared(WRITE).await);
        assert_eq!(refresh(&south, &["Loan"]).await, ["library.Loan"]);
        assert_event_count(&north, events).await;
        assert_event_count(&south, 2).await;
        assert_eq!(t.count(FUNCTIONS).await, functions);
    }
}

#[on_backends(postgres, postgres18)]
async fn a_recreated_original_gets_its_triggers_back_after_the_copy(t: Empty) {
    let [north, south] = tenants(&t).await;
    clone_triggers(&t, &north).await;
    let ddl = format!("DROP TABLE loan; {CREATE_LOAN}");
    north.execute_unprepared(&ddl).await.unwrap();
    for db in [&south, &north] {
        assert_eq!(refresh(db, &["Loan"]).await, ["library.Loan"]);
        assert_event_count(db, 2).await;
    }
}

#[on_backends(postgres, postgres18)]
async fn refreshing_one_of_two_swapped_tables_keeps_the_triggers_of_the_other(t: TestDb) {
    let ddl = format!("{CREATE_LOAN}; CREATE TABLE card (LIKE loan INCLUDING ALL)");
    install(&t, &ddl, &["Loan", "Card"]).await;
    t.execute(
        "ALTER TABLE loan RENAME TO spare; ALTER TABLE card RENAME TO loan;
         ALTER TABLE spare RENAME TO card",
    )
    .await;
    assert_eq!(refresh(&t.db, &["Card"]).await, ["library.Card"]);
    assert_stale(t.db.execute_unprepared(WRITE).await);
    assert_finding(&t.db, "Loan", "problem", "triggers::refresh").await;
    assert_eq!(refresh(&t.db, &["Loan"]).await, ["library.Loan"]);
    assert_event_count(&t.db, 2).await;
    assert_eq!(t.count(FUNCTIONS).await, 2);
}
