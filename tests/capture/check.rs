//! The startup check, run against databases with missing tables, columns or indexes.

use std::sync::Arc;

use hare_seaorm::capture::{Report, check, check_only};
use hare_seaorm::{Connection, Error, InProcessWakeup};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::shop::outbox::Notifying;
use hare_seaorm_tests::{Backend, Empty, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::TransactionTrait;
use sea_orm_migration::prelude::SchemaManager;

macro_rules! checked {
    ($module:ident, $table:literal, $($capture:tt)*) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "checked", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
                pub name: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

checked!(
    tenant,
    "checked_tenant",
    outbox = hare_seaorm_tests::shop::outbox::tenants::Entity
);
checked!(
    refused,
    "checked_refused",
    outbox = hare_seaorm_tests::shop::outbox::refusing::Entity
);
checked!(
    accounted,
    "checked_accounted",
    outbox = hare_seaorm_tests::shop::outbox::accounts::Entity
);
checked!(child, "checked_child", fields(id, name));
checked!(
    inserted,
    "checked_child",
    operations(insert),
    fields(id, name)
);
checked!(one, "checked_shared",);
checked!(other, "checked_shared",);

async fn report_for(t: &TestDb, label: &str) -> Report {
    check_only(&t.db, |known| known == label).await.unwrap()
}

/// Returns the findings in `after` that are not in `before`, and replaces `before` with `after`.
fn new_findings(before: &mut Report, after: Report) -> Vec<String> {
    let all = |report: &Report| [report.problems(), report.warnings()].concat();
    let known = all(before);
    let findings = all(&after)
        .into_iter()
        .filter(|finding| !known.contains(finding))
        .collect();
    *before = after;
    findings
}

async fn drop_index(t: &TestDb, index: &str) {
    let on = if t.backend.is_mysql_family() {
        " ON hare_outbox"
    } else {
        ""
    };
    t.execute(&format!("DROP INDEX {index}{on}")).await;
}

#[on_every_backend]
async fn a_migrated_database_has_no_problems_or_warnings(t: Shop) {
    t.create_outboxes().await;
    t.create_table(tenant::Entity).await;
    for label in [
        "shop.Customer",
        "shop.Order",
        "shop.Line",
        "shop.Hooked",
        "checked.Tenant",
    ] {
        let report = report_for(&t, label).await;
        assert_eq!(
            (report.problems(), report.warnings()),
            ([].as_slice(), [].as_slice()),
            "{label}"
        );
        let text = report.to_string();
        assert!(
            text.starts_with("no problems found in the database\nnote: on a plain connection"),
            "{text}"
        );
        report.into_result().unwrap();
    }
    let txn = t.db.begin().await.unwrap();
    check_only(&txn, |label| label == "shop.Order")
        .await
        .unwrap()
        .into_result()
        .unwrap();
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    let report = check_only(&capturing, |label| label == "shop.Order")
        .await
        .unwrap();
    assert_eq!(
        report.notes().len(),
        usize::from(t.backend == Backend::MySql),
        "only MySQL's isolation level limits a capturing transaction: {report}"
    );
    report.into_result().unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn every_missing_table_is_reported_as_a_problem(t: Empty) {
    let report = report_for(&t, "shop.Customer").await;
    assert_eq!(report.problems().len(), 2, "{report}");
    assert!(
        report.problems()[1].contains("`hare_outbox`, used by `shop.Customer`, is missing"),
        "{report}"
    );
    assert!(
        report.problems()[0].contains("the table `customer` of `shop.Customer` is missing"),
        "{report}"
    );
    let text = report.to_string();
    assert_eq!(
        text.lines()
            .filter(|line| line.starts_with("problem: "))
            .count(),
        2,
        "{text}"
    );
    let error = report.clone().into_result().unwrap_err();
    let Error::Config(error) = error else {
        panic!("{error}")
    };
    assert_eq!(error.problems, report.problems());
    let _wakeup = Notifying::through(Arc::new(InProcessWakeup::new())).await;
    // Checks every entity in this binary. Each problem is reported once.
    let all = check(&t.db).await.unwrap();
    for table in ["customer", "order", "checked_tenant", "tenants_outbox"] {
        let named = all
            .problems()
            .iter()
            .filter(|problem| problem.contains(&format!("`{table}`")));
        assert_eq!(named.count(), 1, "{table}: {all}");
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn missing_columns_are_problems(t: Shop) {
    t.execute("ALTER TABLE hare_outbox DROP COLUMN claims")
        .await;
    t.execute("ALTER TABLE hare_outbox DROP COLUMN last_error")
        .await;
    t.execute("ALTER TABLE customer DROP COLUMN name").await;
    let report = report_for(&t, "shop.Customer").await;
    assert_eq!(report.warnings(), [] as [String; 0], "{report}");
    assert_eq!(report.problems().len(), 2, "{report}");
    assert!(
        report.problems()[1].contains("`hare_outbox` has no column `last_error`, `claims`"),
        "{report}"
    );
    assert!(
        report.problems()[0]
            .contains("the table `customer` has no column `name`, which `shop.Customer` declares"),
        "{report}"
    );
}

#[on_every_backend]
async fn a_missing_unique_key_is_a_problem_and_a_missing_index_a_warning(t: Shop) {
    let mut report = report_for(&t, "shop.Customer").await;
    let unique = [("id", "`id`"), ("idempotency_key", "`idempotency_key`")];
    for (suffix, columns) in unique {
        drop_index(&t, &format!("hare_outbox_{suffix}")).await;
        let findings = new_findings(&mut report, report_for(&t, "shop.Customer").await);
        assert_eq!(findings.len(), 1, "{findings:?}");
        assert!(
            findings[0].contains(&format!("no unique key on {columns}:")),
            "{findings:?}"
        );
        assert!(report.problems().contains(&findings[0]));
    }
    let plain: &[(&str, &str)] = if t.backend.is_mysql_family() {
        &[
            (
                "pending",
                "no index on `published_at`, `dead_lettered_at`, `next_attempt_at`, `sequence`",
            ),
            (
                "lane",
                "no index on `ordering_key`, `published_at`, `sequence`",
            ),
        ]
    } else {
        &[
            (
                "pending",
                "no partial index on `next_attempt_at`, `sequence`",
            ),
            ("lane", "no partial index on `ordering_key`, `sequence`"),
            ("published", "no partial index on `published_at`"),
            ("dead", "no partial index on `dead_lettered_at`"),
        ]
    };
    for (suffix, missing) in plain {
        drop_index(&t, &format!("hare_outbox_{suffix}")).await;
        let findings = new_findings(&mut report, report_for(&t, "shop.Customer").await);
        assert_eq!(findings.len(), 1, "{findings:?}");
        assert!(findings[0].contains(missing), "{findings:?}");
        assert!(report.warnings().contains(&findings[0]));
    }
    assert_eq!(report.problems().len(), 2);

    // A unique index with extra columns, or a non-unique index, does not count as the unique key.
    // The right index under another name does, and a lane index may have extra columns.
    t.execute("CREATE UNIQUE INDEX a ON hare_outbox (id, sequence)")
        .await;
    t.execute("CREATE INDEX b ON hare_outbox (id)").await;
    assert_eq!(
        report_for(&t, "shop.Customer").await.problems(),
        report.problems()
    );
    t.execute("CREATE UNIQUE INDEX c ON hare_outbox (id)").await;
    let lane = match t.backend {
        Backend::MariaDb | Backend::MySql => "(ordering_key, published_at, sequence, id)",
        _ => "(ordering_key, sequence, id) WHERE published_at IS NULL",
    };
    t.execute(&format!("CREATE INDEX d ON hare_outbox {lane}"))
        .await;
    let better = report_for(&t, "shop.Customer").await;
    assert_eq!(
        (better.problems().len(), better.warnings().len()),
        (1, report.warnings().len() - 1),
        "{better}"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_custom_outbox_is_checked_for_its_own_unique_key(t: Shop) {
    t.create_table(tenant::Entity).await;
    let table = OutboxTable::new("tenants_outbox").column(
        sea_orm_migration::prelude::ColumnDef::new("tenant")
            .string()
            .not_null(),
    );
    table.create(&SchemaManager::new(&t.db)).await.unwrap();
    let report = report_for(&t, "checked.Tenant").await;
    assert_eq!(report.problems().len(), 1, "{report}");
    assert!(
        report.problems()[0]
            .contains("`tenants_outbox` has no unique key on `tenant`, `idempotency_key`"),
        "{report}"
    );
}

#[on_every_backend]
async fn an_incompatible_wakeup_is_a_problem(t: Shop) {
    t.create_table(refused::Entity).await;
    let report = report_for(&t, "checked.Refused").await;
    assert_eq!(
        report.problems(),
        [
            "the wakeup of the outbox `hare_outbox` cannot be used with this database: \
             this database is refused"
        ]
    );
}

#[on_every_backend]
async fn an_invalid_declaration_is_a_problem(t: Shop) {
    t.execute("CREATE TABLE account (iban varchar(40) PRIMARY KEY, owner varchar(40) NOT NULL)")
        .await;
    let report = report_for(&t, "shop.Expanded").await;
    assert_eq!(report.problems().len(), 1, "{report}");
    let problem = &report.problems()[0];
    assert!(
        problem.starts_with(
            "cannot capture `shop.Expanded`: \
             cannot mark `iban` of the table `account` as `sensitive`"
        ),
        "{report}"
    );
}

#[on_every_backend]
async fn two_entities_of_one_table_are_a_warning(t: Shop) {
    t.create_table(one::Entity).await;
    assert_eq!(
        report_for(&t, "checked.One").await.warnings(),
        [] as [String; 0]
    );
    let both = check_only(&t.db, |label| {
        matches!(label, "checked.One" | "checked.Other")
    })
    .await
    .unwrap();
    assert_eq!(both.warnings().len(), 1, "{both}");
    assert!(
        both.warnings()[0]
            .contains("`checked_shared` is captured by 2 entities, `checked.One`, `checked.Other`"),
        "{both}"
    );
    both.into_result().unwrap();
}

#[on_backends(sqlite)]
async fn missing_tables_are_one_problem(t: TestDb) {
    let labels = ["checked.Child", "checked.One"];
    let report = check_only(&t.db, |label| labels.contains(&label));
    let report = report.await.unwrap();
    let [problem] = report.problems() else {
        panic!("{report}")
    };
    assert!(problem.contains("`checked.Child` is missing"), "{problem}");
    let others = "; the same applies to `checked.One` (`checked_shared`)";
    assert!(problem.ends_with(others), "{problem}");
}

#[on_every_backend]
async fn cascades_from_uncaptured_tables_are_one_problem_on_a_plain_connection(t: Shop) {
    t.execute("CREATE TABLE checked_parent (id INT PRIMARY KEY, code INT UNIQUE)")
        .await;
    t.execute(
        "CREATE TABLE checked_child (id INT PRIMARY KEY, name VARCHAR(9) NOT NULL, \
         parent_id INT, code INT, other INT, \
         CONSTRAINT checked_a FOREIGN KEY (parent_id) \
         REFERENCES checked_parent (id) ON DELETE CASCADE ON UPDATE RESTRICT, \
         CONSTRAINT checked_b FOREIGN KEY (code) \
         REFERENCES checked_parent (code) ON DELETE SET NULL ON UPDATE CASCADE, \
         CONSTRAINT checked_c FOREIGN KEY (other) REFERENCES checked_parent (id))",
    )
    .await;
    let report = report_for(&t, "checked.Child").await;
    assert_eq!(
        (report.problems().len(), report.warnings().len()),
        (1, 0),
        "{report}"
    );
    let capturing = Connection::new(t.db.clone());
    let wrapped = check_only(&capturing, |label| label == "checked.Child");
    let wrapped = wrapped.await.unwrap();
    assert!(wrapped.problems().is_empty(), "{wrapped}");
    // Other programs' writes to the parent still lose events.
    for findings in [report.problems().concat(), wrapped.notes().concat()] {
        for part in [
            "`checked_parent` (",
            "ON DELETE CASCADE to `checked.Child`",
            "ON DELETE SET NULL to `checked.Child`",
            "ON UPDATE CASCADE to `checked.Child`",
        ] {
            assert_eq!(findings.matches(part).count(), 1, "{part}: {findings}");
        }
    }
    // There is no finding about operations that the entity does not capture.
    assert_eq!(
        report_for(&t, "checked.Inserted").await.problems(),
        [] as [String; 0]
    );
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_table_is_looked_up_in_its_schema(t: Empty) {
    // On MySQL and MariaDB a schema is a database, which all tests would share.
    if t.backend.is_mysql_family() {
        let report = report_for(&t, "checked.Accounted").await;
        assert!(
            report.problems()[1].contains("`accounts.outbox`"),
            "{report}"
        );
        return;
    }
    t.create_table(accounted::Entity).await;
    OutboxTable::new("outbox")
        .create(&SchemaManager::new(&t.db))
        .await
        .unwrap();
    t.execute("CREATE SCHEMA accounts").await;
    let report = report_for(&t, "checked.Accounted").await;
    assert!(
        report.problems()[0].contains("`accounts.outbox`, used by `checked.Accounted`, is missing"),
        "{report}"
    );
    OutboxTable::new("outbox")
        .schema("accounts")
        .create(&SchemaManager::new(&t.db))
        .await
        .unwrap();
    report_for(&t, "checked.Accounted")
        .await
        .into_result()
        .unwrap();
}

#[on_backends(postgres)]
async fn a_partial_unique_index_does_not_count_as_a_unique_key(t: Shop) {
    drop_index(&t, "hare_outbox_id").await;
    t.execute("CREATE UNIQUE INDEX a ON hare_outbox (id) WHERE published_at IS NULL")
        .await;
    t.execute("CREATE UNIQUE INDEX b ON hare_outbox ((id::text))")
        .await;
    t.execute("CREATE UNIQUE INDEX c ON hare_outbox (topic) INCLUDE (id)")
        .await;
    assert_eq!(report_for(&t, "shop.Customer").await.problems().len(), 1);
    t.execute("CREATE UNIQUE INDEX d ON hare_outbox (id) INCLUDE (topic)")
        .await;
    report_for(&t, "shop.Customer").await.into_result().unwrap();
}

#[tokio::test]
async fn a_catalogue_that_cannot_be_read_is_an_error() {
    let t = Shop::make(Backend::Sqlite).await;
    let db = t.another_pool(1).await;
    db.close_by_ref().await.unwrap();
    let error = check(&db).await.unwrap_err();
    assert!(
        matches!(
            error,
            Error::Database {
                during: "reading the database's catalogue",
                ..
            }
        ),
        "{error}"
    );
}
