//! Tables that were created from the library's entities, as SeaORM's schema sync does.
//! `tests/frameworks/actix` runs the sync itself.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::{Report, check_only};
use hare_seaorm::{OutboxMessage, outbox};
use hare_seaorm_migration::{OutboxTable, inbox_migrations};
use hare_seaorm_tests::{Backend, Empty, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::{DbErr, Schema};
use sea_orm_migration::SchemaManager;

/// Returns the report of `hare-outbox check`, after comparing it with that of the startup check.
async fn check(t: &TestDb) -> Report {
    let by_name = OutboxAdmin::new(t.db.clone()).check().await.unwrap();
    let declared = check_only(&t.db, |label| label == "shop.Customer");
    let declared = declared.await.unwrap();
    assert_eq!(
        (declared.problems(), declared.warnings()),
        (by_name.problems(), by_name.warnings())
    );
    by_name
}

async fn migrate(t: &TestDb) -> Result<(), DbErr> {
    let manager = SchemaManager::new(&t.db);
    OutboxTable::new("hare_outbox").create(&manager).await
}

/// Runs the SQL that ends each finding.
async fn apply_fixes(t: &TestDb, findings: &[String]) {
    for finding in findings {
        let (_, sql) = finding.rsplit_once("run `").unwrap();
        t.execute(sql.strip_suffix('`').unwrap()).await;
    }
}

#[track_caller]
fn assert_findings(findings: &[String], expected: &[&str]) {
    assert_eq!(findings.len(), expected.len(), "{findings:#?}");
    for (finding, expected) in findings.iter().zip(expected) {
        assert!(finding.contains(expected), "{finding}");
    }
}

#[on_every_backend]
async fn an_outbox_created_from_its_entity_is_rejected_until_it_is_fixed(t: Shop) {
    const MISSING: &str = "for `created_at`, `attempts`, `claims`, `releases_key`, so it cannot";
    t.execute("DROP TABLE hare_outbox").await;
    let backend = t.db.get_database_backend();
    let table = Schema::new(backend).create_table_from_entity(outbox::Entity);
    t.execute(&backend.build(&table).sql).await;
    let error = migrate(&t).await.unwrap_err().to_string();
    assert!(error.contains(MISSING), "{error}");
    let report = check(&t).await;
    let is_missing = |problem: &&String| problem.contains(MISSING);
    let missing = Vec::from_iter(report.problems().iter().filter(is_missing).cloned());
    assert_findings(&missing, &[MISSING]);

    let is_mysql = t.backend.is_mysql_family();
    if is_mysql {
        // A row may have been written with the help of a trigger that the user cannot see.
        t.execute(
            "INSERT INTO hare_outbox \
                 (id, topic, payload, headers, created_at, attempts, claims, releases_key) \
             VALUES ('0123456789abcdef', 'a', '1', '{}', NOW(), 0, 0, FALSE)",
        )
        .await;
        migrate(&t).await.unwrap();
        let report = check(&t).await;
        assert!(!report.problems().concat().contains(MISSING), "{report}");
        assert!(report.warnings().iter().any(|text| text.contains(MISSING)));
    }

    if t.backend == Backend::Sqlite {
        t.execute("DROP TABLE hare_outbox").await;
    } else {
        apply_fixes(&t, &missing).await;
    }
    // The table can be written now, so the migration accepts it whatever its types.
    migrate(&t).await.unwrap();
    let report = check(&t).await;
    let expected: &[&str] = match t.backend {
        Backend::MySql => &["byte for byte", "as `json`", "other than `datetime(6)`"],
        Backend::MariaDb => &["byte for byte", "other than `datetime(6)`"],
        _ => &[],
    };
    assert_findings(report.problems(), expected);
    assert_findings(report.warnings(), &[]);

    apply_fixes(&t, report.problems()).await;
    assert_findings(check(&t).await.problems(), &[]);
    let message = OutboxMessage::new("a", &1).unwrap();
    outbox::enqueue(&t.db, message).await.unwrap();
}

#[on_backends(mariadb, mysql)]
async fn an_inbox_that_ignores_case_is_rejected_until_it_is_fixed(t: Empty) {
    t.execute(
        "CREATE TABLE hare_inbox (consumer varchar(255), event_id varchar(255), \
             processed_at datetime(6) DEFAULT NOW(6), PRIMARY KEY (consumer, event_id))",
    )
    .await;
    let (manager, migrations) = (SchemaManager::new(&t.db), inbox_migrations());
    let error = migrations[0].up(&manager).await.unwrap_err();
    apply_fixes(&t, &[error.to_string()]).await;
    migrations[0].up(&manager).await.unwrap();
    t.execute("INSERT INTO hare_inbox (consumer, event_id) VALUES ('a', 'id'), ('a', 'ID')")
        .await;
}

#[on_backends(postgres)]
async fn lossy_types_and_a_missing_identity_are_problems(t: Shop) {
    t.insert_event("hare_outbox", &[]).await.unwrap();
    t.execute(
        "CREATE COLLATION lax (provider = icu, locale = 'und-u-ks-level2', deterministic = false); \
         ALTER TABLE hare_outbox ALTER ordering_key TYPE text COLLATE lax, \
             ALTER payload TYPE jsonb, ALTER lease_until TYPE timestamptz(0)",
    )
    .await;
    t.execute("ALTER TABLE hare_outbox ALTER sequence DROP IDENTITY")
        .await;
    let report = check(&t).await;
    assert_findings(
        report.problems(),
        &[
            "has no default or auto-increment for `sequence`",
            "`ordering_key` without comparing byte for byte",
            "`payload` as `jsonb`",
            "`lease_until` in a type other than",
        ],
    );
    apply_fixes(&t, report.problems()).await;
    assert_findings(check(&t).await.problems(), &[]);
    // The new identity continues after the existing row.
    t.insert_event("hare_outbox", &[]).await.unwrap();
}
