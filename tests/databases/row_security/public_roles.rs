//! The migrations close the library's tables to `PUBLIC` and to the API roles of Supabase.

use hare_seaorm_migration::{OutboxTable, inbox_migrations, install};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::{Empty, Migrator, TestDb, on_backends};
use sea_orm::ConnectionTrait;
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

#[on_backends(postgres)]
async fn supabases_default_grants_allow_only_captured_writes(t: Empty) {
    // Roles belong to the server, so these two outlive the test. They cannot log in.
    for role in ["anon", "authenticated"] {
        t.execute(&format!(
            "DO $$ BEGIN CREATE ROLE {role}; \
             EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$; \
             ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO {role}; \
             ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO {role}"
        ))
        .await;
    }
    for migration in inbox_migrations() {
        migration.up(&SchemaManager::new(&t.db)).await.unwrap();
    }
    assert_eq!(privileges(&t).await, [""; 0]);
    install(&t.db).await.unwrap();
    let mut expected = vec!["INSERT hare_history", "INSERT hare_outbox"];
    assert_eq!(privileges(&t).await, expected);

    t.execute("CREATE SCHEMA billing").await;
    let custom = OutboxTable::new("outbox").schema("billing");
    custom.create(&SchemaManager::new(&t.db)).await.unwrap();
    expected.insert(0, "INSERT billing.outbox");
    let manager = SchemaManager::new(&t.db);
    custom.drop_subscription_tables(&manager).await.unwrap();
    custom.create_subscription_tables(&manager).await.unwrap();
    assert_eq!(privileges(&t).await, expected);

    t.create_table(payslip::Entity).await;
    protect(
        &t,
        "payslip",
        &["TO authenticated USING (employee = 'ada')"],
    )
    .await;
    let user = t.another_pool(1).await;
    let role = user.execute_unprepared("SET ROLE authenticated").await;
    role.unwrap();
    pay(&user, 1).await;
    assert_eq!(t.count("hare_outbox").await, 1);
    let read = user.execute_unprepared("SELECT FROM hare_outbox").await;
    read.unwrap_err();

    // `anon` cannot write a payslip, so it could use its `INSERT` only to forge events.
    let error = flush(&direct(&t.db)).await.unwrap_err().to_string();
    assert!(error.contains("Finding::PublicEvents"), "{error}");
    t.execute(&statement_in(&error, "REVOKE")).await;
    assert_eq!(flush(&direct(&t.db)).await.unwrap(), 1);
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
    assert_eq!(privileges(&t).await, ["INSERT own_outbox"]);
}
