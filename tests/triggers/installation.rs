//! Helpers for the tests of the triggers' installation and status.

use hare_seaorm::capture::{check_only, triggers};
use sea_orm::DatabaseConnection;

use crate::fixture::{entity, named};

entity!(permit, "permit", [triggers, topic = "permits"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    #[hare(sensitive)]
    pub holder: Option<String>,
    pub status: Option<String>,
});

// `Permit` before its holder became sensitive.
entity!(old_permit, "permit", [triggers, topic = "permits", name = "OldPermit"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub holder: Option<String>,
    pub status: Option<String>,
});

pub const CREATE_PERMIT: &str =
    "CREATE TABLE permit (id int PRIMARY KEY, status text, holder text)";

pub const CREATE_PARTITIONED_LOAN: &str = "
    CREATE TABLE loan (id int PRIMARY KEY, status text NOT NULL DEFAULT 'open')
        PARTITION BY RANGE (id);
    CREATE TABLE loan_low PARTITION OF loan FOR VALUES FROM (0) TO (100)";

/// Refreshes the triggers of the entities called `names`, and returns the labels that changed.
pub async fn refresh(db: &DatabaseConnection, names: &[&str]) -> Vec<String> {
    let setup = triggers::refresh().only(named(names));
    setup.run(db).await.unwrap()
}

/// Returns the findings of `check` about triggers, each after `problem: ` or `warning: `.
pub async fn findings(db: &DatabaseConnection, names: &[&str]) -> Vec<String> {
    let report = check_only(db, named(names)).await.unwrap();
    [
        ("problem", report.problems()),
        ("warning", report.warnings()),
    ]
    .into_iter()
    .flat_map(|(level, texts)| texts.iter().map(move |text| format!("{level}: {text}")))
    // A finding can name an entity's module, which is in the crate `triggers`.
    .filter(|text| text.replace("<triggers::", "").contains("trigger"))
    .collect()
}

pub async fn assert_healthy(db: &DatabaseConnection, names: &[&str]) {
    assert_eq!(findings(db, names).await, [""; 0]);
}

/// Asserts that the entity called `name` has one finding, which has `level` and contains `part`.
pub async fn assert_finding(db: &DatabaseConnection, name: &str, level: &str, part: &str) {
    let found = findings(db, &[name]).await;
    assert!(
        matches!(&found[..], [text] if text.starts_with(level) && text.contains(part)),
        "expected a {level} with {part:?}, found {found:?}"
    );
}
