//! The migrations close the library's tables to `PUBLIC` and to the roles of data APIs, and the
//! checks report later grants.

use hare_seaorm::capture::Finding;
use hare_seaorm_migration::{OutboxTable, inbox_migrations, install};
use hare_seaorm_tests::cli::run;
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::{Empty, Migrator, TestDb, on_backends};
use sea_orm::{ConnectionTrait, Set};
use sea_orm_migration::{MigratorTrait, SchemaManager};

use super::{direct, flush, pay, payslip, protect, statement_in};

/// Returns what other roles than the owner may do with the tables, columns and sequences.
async fn privileges(t: &TestDb) -> Vec<String> {
    let sql = "SELECT DISTINCT concat(g.privilege_type, ' ', c.oid::regclass) COLLATE \"C\" \
               FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid, \
                 LATERAL (SELECT * FROM aclexplode(c.relacl) \
                   UNION SELECT * FROM aclexplode(a.attacl)) g \
               WHERE c.relnamespace::regnamespace::text IN ('public', 'billing') \
                 AND c.relname NOT IN ('payslip', 'seaql_migrations') AND g.grantee <> c.relowner \
               ORDER BY 1";
    let rows = t.rows(sql).await;
    Vec::from_iter(rows.iter().map(|row| row.try_get_by_index(0).unwrap()))
}

const ROLES: [&str; 4] = ["anon", "anonymous", "authenticated", "web_anon"];

const NOTHING: [&str; 0] = [];

/// Gives the API roles every privilege on the tables and sequences that are created later.
async fn grant_by_default(t: &TestDb) {
    // Roles belong to the server, so these outlive the test. They cannot log in.
    for role in ROLES {
        t.execute(&format!(
            "DO $$ BEGIN CREATE ROLE {role}; \
             EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$; \
             ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO {role}; \
             ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO {role}"
        ))
        .await;
    }
}

/// Returns the exit status and the problems of `hare-outbox check` with further `arguments`.
async fn run_check(t: &TestDb, arguments: &[&str]) -> (i32, String) {
    let (status, problems, _) = run(&t.url, &[&["check"], arguments].concat()).await;
    (status, problems)
}

/// Asserts that a relay and `hare-outbox check` report `finding`, and runs the fixes.
async fn fix_problems(t: &TestDb, finding: &str) {
    let error = flush(&direct(&t.db)).await.unwrap_err().to_string();
    assert!(error.contains(finding), "{error}");
    let (status, problems) = run_check(t, &[]).await;
    assert!(status == 1 && problems.contains(finding), "{problems}");
    for problem in problems.lines() {
        t.execute(&statement_in(problem, "REVOKE")).await;
    }
    assert_eq!(privileges(t).await, NOTHING);
    flush(&direct(&t.db)).await.unwrap();
}

#[on_backends(postgres)]
async fn default_grants_leave_public_roles_nothing(t: Empty) {
    grant_by_default(&t).await;
    let manager = SchemaManager::new(&t.db);
    for migration in inbox_migrations() {
        migration.up(&manager).await.unwrap();
    }
    assert_eq!(privileges(&t).await, NOTHING);
    install(&t.db).await.unwrap();
    assert_eq!(privileges(&t).await, NOTHING);

    t.execute("CREATE SCHEMA billing").await;
    let custom = OutboxTable::new("outbox").schema("billing");
    custom.create(&manager).await.unwrap();
    custom.drop_subscription_tables(&manager).await.unwrap();
    custom.create_subscription_tables(&manager).await.unwrap();
    assert_eq!(privileges(&t).await, NOTHING);

    t.execute("GRANT INSERT ON billing.outbox TO anon").await;
    assert_eq!(run_check(&t, &["--table", "billing.outbox"]).await.0, 1);
    custom.upgrade(&manager).await.unwrap();
    assert_eq!(privileges(&t).await, NOTHING);
}

#[on_backends(postgres)]
async fn an_upgrade_revokes_what_earlier_migrations_left(t: Empty) {
    grant_by_default(&t).await;
    // The migrations of 0.2.0.
    Migrator::up(&t.db, Some(24)).await.unwrap();
    assert!(privileges(&t).await.contains(&"SELECT hare_form".into()));
    Migrator::up(&t.db, None).await.unwrap();
    assert_eq!(privileges(&t).await, NOTHING);
}

#[on_backends(postgres)]
async fn later_grants_are_problems_with_or_without_row_security(t: TestDb) {
    grant_by_default(&t).await;
    // This is what `pg_restore` leaves in a database with default grants.
    let restore = "GRANT ALL ON ALL TABLES IN SCHEMA public TO anon, anonymous; \
                   GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO anon, anonymous";
    t.execute(restore).await;
    fix_problems(&t, "[Finding::PublicEvents]").await;

    protect(&t, "hare_outbox", &[]).await;
    for grant in [
        "SELECT (payload) ON hare_outbox TO PUBLIC",
        "UPDATE ON hare_outbox_sequence_seq TO web_anon",
        "INSERT ON hare_inbox TO authenticated",
    ] {
        t.execute(&format!("GRANT {grant}")).await;
        fix_problems(&t, "[Finding::PublicEvents]").await;
    }

    let group = Role::new(&t).await;
    group.grant_only(&["INSERT ON hare_outbox"]).await;
    t.execute(&format!("GRANT {} TO web_anon", group.name))
        .await;
    fix_problems(&t, "[Finding::PublicInsert]").await;
    group.drop().await;
}

#[on_backends(postgres)]
async fn a_writer_with_a_public_role_gets_the_grant_which_can_be_accepted(t: Empty) {
    grant_by_default(&t).await;
    install(&t.db).await.unwrap();
    t.create_table(payslip::Entity).await;
    let user = t.another_pool(1).await;
    let role = user.execute_unprepared("SET ROLE authenticated").await;
    role.unwrap();
    // One error for the outbox, and one for `hare_history`.
    for _ in 0..2 {
        let payslip = payslip::ActiveModel {
            id: Set(1),
            employee: Set("ada".to_owned()),
        };
        let error = payslip.insert(&user).await.unwrap_err().to_string();
        let grant = &error[error.find("GRANT INSERT ON").expect(&error)..];
        let (grant, _) = grant.split_once("<role>").expect(&error);
        t.execute(&format!("{grant} authenticated")).await;
    }
    pay(&user, 1).await;

    let error = flush(&direct(&t.db)).await.unwrap_err().to_string();
    assert!(error.contains("[Finding::PublicInsert]"), "{error}");
    assert_eq!(run_check(&t, &[]).await.0, 1);
    assert_eq!(run_check(&t, &["--accept", "PublicInsert"]).await.0, 0);
    let relay = |finding| direct(&t.db).accept(finding);
    assert_eq!(flush(&relay(Finding::PublicInsert)).await.unwrap(), 1);
    flush(&relay(Finding::PublicEvents)).await.unwrap();

    t.execute("GRANT ALL ON hare_outbox TO anon").await;
    flush(&relay(Finding::PublicInsert)).await.unwrap_err();
    assert_eq!(run_check(&t, &["--accept", "PublicInsert"]).await.0, 1);
    assert_eq!(run_check(&t, &["--accept", "PublicEvents"]).await.0, 0);
    // An accepted problem does not end the check.
    t.execute("DROP TABLE hare_attempt").await;
    assert_eq!(run_check(&t, &["--accept", "PublicEvents"]).await.0, 1);
}

#[on_backends(postgres)]
async fn an_upgrade_closes_existing_tables_or_fails_without_their_owner(t: Empty) {
    // The migrations of the last release that left the privileges alone.
    Migrator::up(&t.db, Some(20)).await.unwrap();
    t.execute(
        "CREATE SCHEMA billing; \
         CREATE TABLE own_outbox (LIKE hare_outbox) PARTITION BY RANGE (sequence); \
         CREATE TABLE billing.own_events PARTITION OF own_outbox DEFAULT; \
         GRANT ALL ON own_outbox, billing.own_events, hare_operation, seaql_migrations TO PUBLIC; \
         GRANT SELECT (payload) ON hare_history TO PUBLIC; \
         GRANT CREATE ON SCHEMA public TO PUBLIC",
    )
    .await;

    // For a role that is not the owner, `REVOKE` only warns.
    let other = Role::new(&t).await;
    let error = Migrator::up(&other.db, None).await.unwrap_err().to_string();
    assert!(error.contains("owner"), "{error}");
    t.execute(&statement_in(&error, "REVOKE")).await;
    other.drop().await;

    Migrator::up(&t.db, None).await.unwrap();
    assert_eq!(privileges(&t).await, NOTHING);
}
