//! Entities, tables and databases that cannot have triggers. `tests/derive` has the compile errors.

use hare_seaorm::capture::{CaptureProfile, OnPool, ProfileFunctions, triggers};
use hare_seaorm::{Error, outbox};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ActiveModelTrait, Set, TransactionTrait};

use crate::fixture::{CREATE_LOAN, entity, install, loan, named, take_summaries};
use crate::installation::{CREATE_PERMIT, assert_finding, assert_healthy, refresh};

pub struct WithFunctions;

impl CaptureProfile for WithFunctions {
    type Outbox = outbox::Entity;
    type Functions = Self;
    const TRIGGERS: bool = true;
}

impl ProfileFunctions<outbox::Entity> for WithFunctions {}

pub struct NonAtomic;

impl CaptureProfile for NonAtomic {
    type Outbox = outbox::Entity;
    type Functions = ();
    const ON_POOL: OnPool = OnPool::NonAtomic;
    const TRIGGERS: bool = true;
}

entity!(routed_notice, "routed_notice", [profile = super::WithFunctions], {
    #[sea_orm(primary_key)]
    pub id: i32,
});

entity!(pooled_notice, "pooled_notice", [profile = super::NonAtomic], {
    #[sea_orm(primary_key)]
    pub id: i32,
});

entity!(timed_notice, "timed_notice", [triggers], {
    #[sea_orm(primary_key)]
    pub id: i32,
    pub sent_at: DateTimeLocal,
});

entity!(quiet_notice, "quiet_notice", [profile = super::WithFunctions, triggers = false], {
    #[sea_orm(primary_key)]
    pub id: i32,
});

entity!(notice, "notice", [profile = super::NonAtomic, on_pool = "refuse", exclude(sent_at)], {
    #[sea_orm(primary_key)]
    pub id: i32,
    pub sent_at: DateTimeLocal,
});

const COLUMNS: &str = "(id int PRIMARY KEY, sent_at timestamptz NOT NULL DEFAULT now())";

/// Asserts that installing fails for `reason` and creates nothing.
async fn assert_refused(t: &TestDb, names: &[&str], reason: &str) {
    let setup = triggers::install().only(named(names));
    let error = setup.run(&t.db).await.unwrap_err();
    assert!(matches!(error, Error::Config(_)), "{error}");
    assert!(error.to_string().contains(reason), "{error}");
    assert_eq!(t.count("pg_proc WHERE proname ~ '^hare_capture'").await, 0);
}

#[on_backends(postgres, postgres18)]
async fn an_entity_that_needs_rust_is_refused(t: TestDb) {
    t.execute(CREATE_LOAN).await;
    for (name, table, reason) in [
        (
            "RoutedNotice",
            "routed_notice",
            "cannot call the Rust functions",
        ),
        ("PooledNotice", "pooled_notice", "would get two events"),
        (
            "TimedNotice",
            "timed_notice",
            "only Rust can encode its field `sent_at`",
        ),
    ] {
        t.execute(&format!("CREATE TABLE {table} {COLUMNS}")).await;
        assert_refused(&t, &["Loan", name], reason).await;
        assert_finding(&t.db, name, "problem", reason).await;
    }
}

#[on_backends(postgres, postgres18)]
async fn an_entity_inherits_the_option_from_its_profile_unless_it_opts_out(t: TestDb) {
    let ddl = format!("CREATE TABLE notice {COLUMNS}; CREATE TABLE quiet_notice {COLUMNS}");
    install(&t, &ddl, &["Notice"]).await;
    let setup = triggers::install().only(named(&["QuietNotice"]));
    assert!(setup.run(&t.db).await.unwrap().is_empty());
    assert_healthy(&t.db, &["Notice", "QuietNotice"]).await;
    t.execute("INSERT INTO notice VALUES (1); INSERT INTO quiet_notice VALUES (1)")
        .await;
    assert_eq!(take_summaries(&t).await, ["insert Notice:1"]);
}

#[on_backends(postgres, matrix(postgres18))]
async fn a_table_whose_changes_triggers_cannot_see_is_refused(t: TestDb) {
    let mut cases = vec![
        (
            "CREATE TABLE other (id int, status text); CREATE VIEW loan AS TABLE other",
            "is a view",
        ),
        (
            "CREATE TABLE loan (id int, status text); CREATE TABLE other () INHERITS (loan)",
            "has inheritance children",
        ),
        (
            "CREATE TABLE other (id int, status text) PARTITION BY LIST (id); \
             CREATE TABLE loan PARTITION OF other DEFAULT",
            "is a partition",
        ),
        ("CREATE TABLE loan (id int)", "has no column `status`"),
    ];
    if t.is_postgres_from(18).await {
        cases.push((
            "CREATE TABLE loan (id int, status text GENERATED ALWAYS AS ('open') VIRTUAL)",
            "virtual generated column `status`",
        ));
    }
    for (ddl, reason) in cases {
        t.execute(ddl).await;
        assert_refused(&t, &["Loan"], reason).await;
        let report = hare_seaorm::capture::check_only(&t.db, named(&["Loan"])).await;
        let problems = report.unwrap().problems().concat();
        assert!(problems.contains(reason), "{problems}");
        t.execute("DROP TABLE IF EXISTS other CASCADE; DROP TABLE IF EXISTS loan")
            .await;
    }
}

#[on_backends(postgres, postgres18)]
async fn installing_needs_the_table_and_the_outbox(t: TestDb) {
    assert_refused(&t, &["Loan"], "`loan` is missing").await;
    assert!(refresh(&t.db, &["Loan"]).await.is_empty());
    t.execute(&format!("{CREATE_LOAN}; DROP TABLE hare_outbox CASCADE"))
        .await;
    assert_refused(&t, &["Loan"], "`hare_outbox` is missing").await;
}

#[on_backends(postgres, postgres18)]
async fn two_entities_cannot_have_triggers_on_one_table(t: TestDb) {
    t.execute(CREATE_PERMIT).await;
    assert_refused(&t, &["OldPermit", "Permit"], "on only one of them").await;
}

#[on_backends(sqlite, mariadb, mysql)]
async fn on_other_databases_the_option_only_causes_a_warning(t: TestDb) {
    t.execute("CREATE TABLE loan (id int PRIMARY KEY, status text NOT NULL)")
        .await;
    for setup in [triggers::install(), triggers::refresh(), triggers::remove()] {
        assert!(setup.run(&t.db).await.unwrap().is_empty());
        assert_eq!(setup.sql(&t.db).await.unwrap(), "");
    }
    assert_finding(&t.db, "Loan", "warning", "needs PostgreSQL").await;
    t.execute("CREATE TABLE timed_notice (id int PRIMARY KEY, sent_at text)")
        .await;
    assert_finding(&t.db, "TimedNotice", "problem", "only Rust can encode").await;

    let row = |id| loan::ActiveModel {
        id: Set(id),
        status: Set("open".to_owned()),
    };
    row(1).insert(&t.db).await.unwrap();
    let error = ActiveModelTrait::insert(row(2), &t.db).await.unwrap_err();
    assert!(error.to_string().contains("on a pool"), "{error}");
    let txn = t.db.begin().await.unwrap();
    triggers::disable_for(&txn).await.unwrap();
    ActiveModelTrait::insert(row(2), &txn).await.unwrap();
    txn.commit().await.unwrap();
    t.execute("DELETE FROM loan").await;
    assert_eq!(
        take_summaries(&t).await,
        ["*insert Loan:1", "*insert Loan:2"]
    );
}
