//! A role that can write a captured table gains no other way to write the outbox.

use hare_seaorm::capture::triggers;
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::ConnectionTrait;
use serde_json::json;

use crate::fixture::{CREATE_LOAN, install, named, payload, take, take_summaries};
use crate::installation::{CREATE_PARTITIONED_LOAN, assert_finding, assert_healthy, refresh};

const ATTACH: &str = "CREATE TEMP TABLE loan (id int, status text); \
    CREATE TRIGGER copy AFTER INSERT ON loan FOR EACH ROW EXECUTE FUNCTION hare_capture_loan()";

async fn run(role: &Role<'_>, sql: &str) {
    role.db.execute_unprepared(sql).await.unwrap();
}

async fn assert_fails(role: &Role<'_>, sql: &str, reason: &str) {
    let error = role.db.execute_unprepared(sql).await.unwrap_err();
    assert!(error.to_string().contains(reason), "{error}");
}

#[on_backends(postgres, postgres18)]
async fn a_writer_needs_and_gains_no_other_privilege(t: TestDb) {
    let writer = Role::new(&t).await;
    let defaults = "ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO";
    let ddl = format!("{CREATE_LOAN}; {defaults} {}", writer.name);
    install(&t, &ddl, &["Loan"]).await;
    writer
        .grant_only(&["INSERT, UPDATE, TRUNCATE ON loan"])
        .await;
    let sql = "INSERT INTO loan VALUES (1); UPDATE loan SET status = 'late'; TRUNCATE loan";
    run(&writer, sql).await;
    assert_eq!(
        take_summaries(&t).await,
        ["insert Loan:1", "update Loan:1", "delete Loan:1"]
    );
    assert_fails(
        &writer,
        "INSERT INTO hare_outbox DEFAULT VALUES",
        "permission denied",
    )
    .await;
    assert_fails(&writer, ATTACH, "permission denied for function").await;
    assert!(refresh(&writer.db, &["Loan"]).await.is_empty());
    assert_healthy(&writer.db, &["Loan"]).await;
    writer.drop().await;
}

#[on_backends(postgres, postgres18)]
async fn the_function_rejects_another_table_even_if_execute_was_granted(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let writer = Role::new(&t).await;
    writer
        .grant_only(&["EXECUTE ON ALL FUNCTIONS IN SCHEMA public"])
        .await;
    let insert = format!("{ATTACH}; INSERT INTO loan VALUES (1, 'open')");
    assert_fails(&writer, &insert, "are stale").await;
    assert_finding(&t.db, "Loan", "warning", "other roles can execute").await;
    assert_eq!(refresh(&t.db, &["Loan"]).await, ["library.Loan"]);
    assert_fails(&writer, ATTACH, "permission denied for function").await;
    writer.drop().await;
}

#[on_backends(postgres, postgres18)]
async fn the_function_ignores_the_writers_search_path_and_temporary_objects(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let writer = Role::new(&t).await;
    writer
        .grant_only(&["ALL ON loan", "CREATE ON SCHEMA public"])
        .await;
    let sql = "
        CREATE FUNCTION concat(text) RETURNS text LANGUAGE sql AS $$SELECT 'shadow'$$;
        CREATE TEMP TABLE hare_outbox (); CREATE TEMP TABLE loan ();
        CREATE TEMP TABLE pg_trigger (); CREATE TEMP TABLE uuid (); CREATE TEMP TABLE regclass ();
        SET search_path = pg_temp, public, pg_catalog;
        INSERT INTO public.loan VALUES (1); TRUNCATE public.loan; DISCARD TEMP";
    run(&writer, sql).await;
    writer.drop().await;
    let (events, row) = (take(&t).await, json!({"id": 1, "status": "open"}));
    assert_eq!(payload(&events[0])["after"], row);
    assert_eq!(payload(&events[1])["before"], row);
}

#[on_backends(postgres, postgres18)]
async fn a_writer_cannot_choose_the_time_of_an_event(t: TestDb) {
    let ddl = format!("{CREATE_LOAN}; INSERT INTO loan VALUES (1)");
    install(&t, &ddl, &["Loan"]).await;
    for time in [r#"{"a":1}"#, r#""1999-01-01T00:00:00+00:00""#] {
        t.execute(&format!(
            "SET LOCAL hare_seaorm.moved = '0 {time}'; UPDATE loan SET id = id + 1"
        ))
        .await;
        let event = payload(&take(&t).await[0]);
        assert!(event["occurred_at"].as_str() > Some("2000"), "{event}");
    }
}

#[on_backends(postgres, postgres18)]
async fn the_owner_can_add_partitions_after_an_administrator_installed(t: TestDb) {
    let owner = Role::new(&t).await;
    owner
        .grant_only(&["CREATE ON SCHEMA public", "INSERT ON hare_outbox"])
        .await;
    run(&owner, CREATE_PARTITIONED_LOAN).await;
    let setup = triggers::install().only(named(&["Loan"]));
    setup.run(&t.db).await.unwrap();
    let sql = "CREATE TABLE loan_high PARTITION OF loan DEFAULT; INSERT INTO loan VALUES (100)";
    run(&owner, sql).await;
    assert_finding(&t.db, "Loan", "warning", "new partition `loan_high`").await;
    assert_eq!(refresh(&owner.db, &["Loan"]).await, ["library.Loan"]);
    run(&owner, "TRUNCATE loan_high").await;
    assert_eq!(
        take_summaries(&t).await,
        ["insert Loan:100", "delete Loan:100"]
    );
    for setup in [triggers::remove().only(named(&["Loan"])), setup] {
        assert_eq!(setup.run(&owner.db).await.unwrap(), ["library.Loan"]);
    }
    owner.drop().await;
}

#[on_backends(postgres, postgres18)]
async fn refresh_gives_the_function_to_the_tables_new_owner(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let owner = Role::new(&t).await;
    let name = &owner.name;
    t.execute(&format!("ALTER TABLE loan OWNER TO {name}"))
        .await;
    run(&owner, "INSERT INTO loan VALUES (1)").await;
    let grant = format!(r#"GRANT INSERT ON "public"."hare_outbox" TO "{name}""#);
    assert_finding(&t.db, "Loan", "problem", &grant).await;
    t.execute(&grant).await;
    assert_finding(&t.db, "Loan", "warning", "are stale").await;
    assert_eq!(refresh(&t.db, &["Loan"]).await, ["library.Loan"]);
    let functions = format!("pg_proc WHERE proowner = to_regrole('{name}')");
    assert_eq!(t.count(&functions).await, 1);
    run(&owner, "DELETE FROM loan").await;
    assert_eq!(take_summaries(&t).await, ["insert Loan:1", "delete Loan:1"]);
    owner.drop().await;
}

#[on_backends(postgres, matrix(postgres18))]
async fn errors_name_the_schema_that_the_owner_cannot_use(t: TestDb) {
    let owner = Role::new(&t).await;
    let name = &owner.name;
    let ddl = format!(
        "CREATE SCHEMA types; CREATE TYPE types.tier AS ENUM ('red');
         CREATE SCHEMA unused; CREATE TYPE unused.tier AS ENUM ('red');
         CREATE SCHEMA app;
         CREATE TABLE app.card (id serial PRIMARY KEY, status types.tier, other unused.tier);
         ALTER TABLE app.card OWNER TO {name}; GRANT INSERT ON hare_outbox TO {name};
         GRANT USAGE ON SCHEMA types, app TO {name}"
    );
    t.execute(&ddl).await;
    for schema in ["types", "app"] {
        // A new session, because a cached plan has already resolved the names.
        let db = t.another_pool(1).await;
        let path = "SET search_path = app, public";
        db.execute_unprepared(path).await.unwrap();
        let setups = [triggers::install(), triggers::refresh()].map(|s| s.only(named(&["Card"])));
        setups[0].run(&db).await.unwrap();
        t.execute(&format!("REVOKE USAGE ON SCHEMA {schema} FROM {name}"))
            .await;
        let grant = format!(r#"GRANT USAGE ON SCHEMA "{schema}" TO "{name}""#);
        let insert = "INSERT INTO card DEFAULT VALUES";
        let error = db.execute_unprepared(insert).await.unwrap_err();
        assert!(
            error.to_string().contains(&grant.replace('"', "")),
            "{error}"
        );
        assert_finding(&db, "Card", "problem", &grant).await;
        for setup in setups {
            let error = setup.run(&db).await.unwrap_err();
            assert!(error.to_string().contains(&grant), "{error}");
        }
        t.execute(&grant).await;
        assert_healthy(&db, &["Card"]).await;
        db.execute_unprepared(insert).await.unwrap();
        assert_eq!(take(&t).await.len(), 1);
    }
    owner.drop().await;
}
