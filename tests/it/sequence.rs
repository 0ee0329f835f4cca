//! Events are ordered by `sequence`, so `check` and a starting relay verify how it is allocated.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::capture::{Report, check_only};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::bench::{set, write};
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends};
use sea_orm::{ConnectionTrait, DatabaseConnection, TransactionTrait};
use sea_orm_migration::SchemaManager;

async fn check(db: &DatabaseConnection, table: &str) -> Report {
    OutboxAdmin::new(db.clone())
        .table(table)
        .check()
        .await
        .unwrap()
}

#[track_caller]
fn assert_clean(report: &Report) {
    assert!(
        report.problems().is_empty() && report.warnings().is_empty(),
        "{report}"
    );
}

/// Runs the SQL that ends each finding.
async fn apply_fixes(t: &TestDb, report: &Report) {
    for finding in report.problems().iter().chain(report.warnings()) {
        let (_, sql) = finding.rsplit_once("run `").unwrap();
        t.execute(sql.strip_suffix('`').unwrap()).await;
    }
}

/// Inserts an event through `db` and returns its sequence.
async fn insert(db: &DatabaseConnection) -> i64 {
    let message = hare_seaorm::OutboxMessage::new("a", &1).unwrap();
    hare_seaorm::outbox::enqueue(db, message)
        .await
        .unwrap()
        .event
        .sequence
}

#[on_backends(postgres, postgres18)]
async fn a_cached_sequence_is_a_problem_and_the_suggested_sql_restores_the_order(t: Shop) {
    t.execute("ALTER TABLE hare_outbox ALTER sequence SET CACHE 100")
        .await;
    let (a, b) = (t.another_pool(1).await, t.another_pool(1).await);
    assert_eq!(
        [insert(&a).await, insert(&b).await, insert(&a).await],
        [1, 101, 2]
    );

    let report = check(&t.db, "hare_outbox").await;
    assert!(
        matches!(report.problems(), [problem] if problem.contains("CACHE 100")),
        "{report}"
    );
    let captured = check_only(&t.db, |label| label == "shop.Customer")
        .await
        .unwrap();
    assert_eq!(captured.problems(), report.problems());

    apply_fixes(&t, &report).await;
    assert_clean(&check(&t.db, "hare_outbox").await);
    let after = [101, insert(&a).await, insert(&b).await, insert(&a).await];
    assert!(
        after.is_sorted(),
        "open connections discard their cached values: {after:?}"
    );
}

#[on_backends(postgres, postgres18)]
async fn a_sequence_behind_its_table_is_a_problem(t: TestDb) {
    let mut last = 5000;
    set(&t, write(&t, "a", None).await, "sequence = 5000").await;
    for rewind in [
        "ALTER TABLE hare_outbox ALTER sequence RESTART WITH 1",
        "SELECT setval('hare_outbox_sequence_seq', 17)",
        "SELECT setval('hare_outbox_sequence_seq', max(sequence), false) FROM hare_outbox",
        "ALTER TABLE hare_outbox ALTER sequence SET INCREMENT BY -1",
    ] {
        t.execute(rewind).await;
        let report = check(&t.db, "hare_outbox").await;
        let expected = if rewind.contains("INCREMENT") {
            "descending"
        } else {
            "is behind"
        };
        assert!(
            matches!(report.problems(), [problem] if problem.contains(expected)),
            "{rewind}: {report}"
        );
        apply_fixes(&t, &report).await;
        assert_clean(&check(&t.db, "hare_outbox").await);
        let next = insert(&t.db).await;
        assert!(next > last, "{rewind}: {next}");
        last = next;
    }
    t.execute(&format!(
        "ALTER TABLE hare_outbox ALTER sequence RESTART WITH {}",
        last + 1
    ))
    .await;
    assert_clean(&check(&t.db, "hare_outbox").await);
}

#[on_backends(postgres)]
async fn a_cycling_sequence_is_a_problem(t: TestDb) {
    t.execute("ALTER TABLE hare_outbox ALTER sequence SET MAXVALUE 2 SET CYCLE")
        .await;
    let report = check(&t.db, "hare_outbox").await;
    assert!(
        matches!(report.problems(), [problem] if problem.contains("CYCLE")),
        "{report}"
    );
    apply_fixes(&t, &report).await;
    assert_clean(&check(&t.db, "hare_outbox").await);
    assert_eq!(
        [
            insert(&t.db).await,
            insert(&t.db).await,
            insert(&t.db).await
        ],
        [1, 2, 3]
    );
}

#[on_backends(postgres)]
async fn custom_outboxes_and_the_history_are_checked_whatever_feeds_the_column(t: TestDb) {
    let manager = SchemaManager::new(&t.db);
    t.execute("ALTER TABLE hare_history ALTER sequence SET CACHE 20")
        .await;
    t.execute(r#"CREATE SCHEMA "Ada's""#).await;
    OutboxTable::new("Out box")
        .schema("Ada's")
        .create(&manager)
        .await
        .unwrap();
    t.execute(
        r#"CREATE SEQUENCE "Ada's"."Not owned" CACHE 20;
        ALTER TABLE "Ada's"."Out box" ALTER sequence DROP IDENTITY;
        ALTER TABLE "Ada's"."Out box" ALTER sequence SET DEFAULT nextval('"Ada''s"."Not owned"')"#,
    )
    .await;
    for (name, table) in [
        ("hare_history", "hare_history"),
        ("Ada's.Out box", r#""Ada's"."Out box""#),
    ] {
        t.insert_event(table, &[("sequence", "5000".to_owned())])
            .await
            .unwrap();
        let report = check(&t.db, name).await;
        assert_eq!(report.problems().len(), 2, "{report}");
        apply_fixes(&t, &report).await;
        assert_clean(&check(&t.db, name).await);
    }
}

#[on_backends(postgres)]
async fn concurrent_inserts_raise_no_false_alarm(t: TestDb) {
    let uncommitted = t.db.begin().await.unwrap();
    hare_seaorm::outbox::enqueue(
        &uncommitted,
        hare_seaorm::OutboxMessage::new("a", &1).unwrap(),
    )
    .await
    .unwrap();
    let checks = async {
        for _ in 0..20 {
            assert_clean(&check(&t.db, "hare_outbox").await);
        }
    };
    let inserts = async {
        loop {
            insert(&t.db).await;
        }
    };
    tokio::select! {
        () = checks => {}
        () = inserts => {}
    }
    uncommitted.rollback().await.unwrap();
}

#[on_backends(mariadb, mysql, sqlite)]
async fn an_auto_increment_counter_cannot_fall_behind_its_table(t: TestDb) {
    t.insert_event("hare_outbox", &[("sequence", "5000".to_owned())])
        .await
        .unwrap();
    t.execute(match t.backend {
        Backend::MariaDb | Backend::MySql => "ALTER TABLE hare_outbox AUTO_INCREMENT = 1",
        _ => "UPDATE sqlite_sequence SET seq = 0",
    })
    .await;
    assert_clean(&check(&t.db, "hare_outbox").await);
    assert!(insert(&t.db).await > 5000);
}

#[on_backends(mariadb, mysql)]
async fn interleaved_allocation_as_in_a_galera_cluster_is_a_warning(t: TestDb) {
    let node = t.another_pool(1).await;
    node.execute_unprepared("SET SESSION auto_increment_increment = 3")
        .await
        .unwrap();
    let report = check(&node, "hare_outbox").await;
    assert!(
        matches!(
            report.warnings(),
            [warning] if warning.contains("`auto_increment_increment` is 3")
        ),
        "{report}"
    );
    report.into_result().unwrap();
}
