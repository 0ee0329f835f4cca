//! The manual's steps for `pg_restore --data-only`. `setup.rs` tests a full restore.

use std::path::Path;
use std::process::Output;

use hare_seaorm_tests::{TestDb, on_backends};
use tokio::process::Command;

use crate::fixture::{install, take_summaries};
use crate::installation::{CREATE_PARTITIONED_LOAN, assert_healthy};

const SWITCH: &str = "PGOPTIONS='-c hare_seaorm.triggers=off'";

async fn shell(script: &str, t: &TestDb, folder: &Path) -> Output {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).current_dir(folder);
    command.env("DATABASE_URL", &t.url).output().await.unwrap()
}

/// The system's `pg_dump` refuses a newer server, such as PostgreSQL 18.
#[on_backends(postgres)]
async fn a_data_only_restore_adds_no_events_with_the_triggers_switched_off(t: TestDb) {
    let copy = t.twin().await;
    for db in [&t, &copy] {
        install(db, CREATE_PARTITIONED_LOAN, &["Loan"]).await;
    }
    t.execute("INSERT INTO loan VALUES (1), (2); DELETE FROM loan WHERE id = 2")
        .await;
    let folder = tempfile::tempdir().unwrap();
    let dump = r#"pg_dump --format=custom --file=app.dump "$DATABASE_URL""#;
    let output = shell(dump, &t, folder.path()).await;
    assert!(output.status.success(), "{output:?}");

    let page = include_str!("../../docs/reference/failover.md");
    let (_, steps) = page.split_once("```sh").expect("the steps of a restore");
    let (steps, _) = steps.split_once("```").unwrap();
    // Without the switch, the row gets a new event, whose sequence number may be taken.
    let output = shell(&steps.replace(SWITCH, ""), &copy, folder.path()).await;
    let errors = String::from_utf8_lossy(&output.stderr);
    let has_invented_event = copy.outbox().await.len() == 4;
    assert!(
        has_invented_event || errors.contains("duplicate key"),
        "{errors}"
    );
    copy.execute("TRUNCATE loan; TRUNCATE hare_outbox RESTART IDENTITY")
        .await;

    let output = shell(steps, &copy, folder.path()).await;
    assert!(output.status.success(), "{output:?}");
    assert_eq!(copy.outbox().await, t.outbox().await);
    assert_healthy(&copy.db, &["Loan"]).await;
    copy.execute("DELETE FROM loan").await;
    assert_eq!(
        take_summaries(&copy).await,
        [
            "insert Loan:1",
            "insert Loan:2",
            "delete Loan:2",
            "delete Loan:1"
        ]
    );
}
