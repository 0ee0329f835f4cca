//! The type, collation and foreign key of a tenant's column.

use hare_seaorm::capture::{self, Finding, backfill, tenant_topics};
use hare_seaorm::outbox::OutboxEvent;
use hare_seaorm::{Error, TenantTopics, history};
use hare_seaorm_tests::subscriptions::{admin, assert_error, flush, relay_of};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::{ActiveModelTrait, DbErr, TransactionTrait};

use super::{Mart, columns_with, create_tables, doc, new_doc, writer};

async fn check(t: &TestDb) -> capture::Report {
    let db = writer(t);
    let report = capture::check_only(&db, |label: &str| label == "mart.Doc");
    report.await.unwrap()
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn padding_does_not_count(t: TestDb) {
    create_tables(&t, &format!("char(8) {}", t.backend.case_sensitive())).await;
    let topics = tenant_topics::<doc::Entity>("acme").unwrap();
    let (relay, delivery) = relay_of(&t, "acme", &Vec::from_iter(topics.iter().map(|it| &**it)));
    // On PostgreSQL, the first event is built in SQL, and the others in Rust.
    let stored = new_doc(1, "acme").insert(&writer(&t)).await.unwrap();
    let txn = t.db.begin().await.unwrap();
    ActiveModelTrait::insert(new_doc(2, "acme"), &txn)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(backfill::<doc::Entity>(&t.db).tenant("acme").await, Ok(2));
    flush(&relay).await;
    let events = delivery.take();
    assert_eq!(events.len(), 4);
    assert!(
        events
            .iter()
            .all(|it| it.tenant::<String>().unwrap().unwrap() == "acme")
    );

    if t.backend == Backend::Postgres {
        assert_eq!(stored.org.as_deref(), Some("acme    "));
        assert_error(tenant_topics::<doc::Entity>(stored.org), &["trim it"]);
        // These are the events and the subscription of 0.2.0.
        let old = "mart.doc.acme%20%20%20%20.inserted";
        t.execute(&format!(
            "UPDATE hare_outbox SET headers = '{{}}', topic = '{old}'"
        ))
        .await;
        admin(&t)
            .create_subscription("old")
            .topics([old])
            .await
            .unwrap();
        let warnings = check(&t).await.warnings().concat();
        assert!(warnings.contains("lack the padding"), "{warnings}");
    }
    let report = history::erase_tenant("acme", &[], &t.db).await.unwrap();
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(columns_with(&t, "secret of acme").await, [""; 0]);
}

#[on_every_backend]
async fn a_space_that_is_not_padding_fails_an_insert(t: TestDb) {
    let column = match t.backend {
        Backend::Postgres | Backend::Sqlite => "text",
        Backend::MariaDb => "varchar(8) COLLATE utf8mb4_nopad_bin",
        Backend::MySql => "varchar(8) COLLATE utf8mb4_0900_bin",
    };
    create_tables(&t, column).await;
    let assert_refused = |error: DbErr| {
        let is_refused = matches!(Error::find(&error), Some(Error::Validation { .. }));
        assert!(is_refused && error.to_string().contains("trim"), "{error}");
    };
    let refused = new_doc(1, "acme ").insert(&writer(&t)).await;
    assert_refused(refused.unwrap_err());
    let txn = t.db.begin().await.unwrap();
    let refused = ActiveModelTrait::insert(new_doc(1, "acme "), &txn).await;
    assert_refused(refused.unwrap_err());
    txn.rollback().await.unwrap();
    assert_eq!((t.count("doc").await, t.count("hare_outbox").await), (0, 0));
    assert_error(TenantTopics::new("public", "acme "), &["trim it"]);

    // A row that exists can still be deleted.
    t.execute("INSERT INTO doc VALUES (1, '', 'acme ')").await;
    doc::Entity::delete_by_id(1)
        .exec(&writer(&t))
        .await
        .unwrap();
    if t.backend.is_mysql_family() {
        t.execute("ALTER TABLE doc MODIFY org varchar(8) COLLATE utf8mb4_bin")
            .await;
        new_doc(1, "acme ").insert(&writer(&t)).await.unwrap();
    }
}

#[on_every_backend]
async fn a_column_that_ignores_case_keeps_a_relay_from_starting(t: TestDb) {
    let (column, fix) = match t.backend {
        Backend::Postgres => {
            let options = "provider = icu, locale = 'und-u-ks-level2', deterministic = false";
            t.execute(&format!("CREATE COLLATION nocase ({options})"))
                .await;
            ("text COLLATE nocase", "deterministic collation")
        }
        Backend::Sqlite => ("text COLLATE nocase", "remove its `COLLATE`"),
        Backend::MariaDb | Backend::MySql => ("varchar(20)", "`COLLATE utf8mb4_bin`"),
    };
    create_tables(&t, column).await;
    new_doc(1, "Acme").insert(&writer(&t)).await.unwrap();
    let (relay, _) = relay_of(&t, "all", &["*"]);
    assert_error(
        relay.flush(1).await,
        &["LooseTenant", "`org` of `doc`", fix],
    );

    flush(&relay.accept(Finding::LooseTenant)).await;
    let report = history::erase_tenant("acme", &[], &t.db).await.unwrap();
    assert!(!report.is_complete());
    assert!(report.skipped_topics.contains("mart.doc.Acme.inserted"));
}

#[on_backends(postgres)]
async fn citext_ignores_case(t: TestDb) {
    t.execute("CREATE EXTENSION citext").await;
    create_tables(&t, "citext").await;
    assert!(check(&t).await.problems().concat().contains("LooseTenant"));
}

#[on_every_backend]
async fn a_foreign_key_that_clears_the_tenant_is_reported(t: TestDb) {
    let text = format!("varchar(20) {}", t.backend.case_sensitive());
    t.execute(&format!("CREATE TABLE firm (code {text} PRIMARY KEY)"))
        .await;
    let key = "FOREIGN KEY (org) REFERENCES firm (code) ON DELETE SET NULL";
    create_tables(&t, &format!("{text}, {key}")).await;
    let warnings = check(&t).await.warnings().concat();
    let expected = "`ON DELETE SET NULL` would change their tenant `org`";
    assert!(warnings.contains(expected), "{warnings}");
}

#[on_every_backend]
async fn a_tenant_that_is_too_long_for_its_topic_is_a_validation_error(t: Mart) {
    let room = 255 - "mart.doc..inserted".len();
    let longest = [
        "a".repeat(room),
        "é".repeat(room / 6) + &"a".repeat(room % 6),
    ];
    for (id, tenant) in (0..).zip(longest) {
        let error = new_doc(id, &format!("{tenant}a")).insert(&t.db).await;
        let error = error.unwrap_err();
        let is_refused = matches!(Error::find(&error), Some(Error::Validation { .. }));
        assert!(is_refused, "{error}");
        new_doc(id, &tenant).insert(&t.db).await.unwrap();
    }
}
