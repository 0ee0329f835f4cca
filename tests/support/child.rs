//! Runs an ignored test in a child process, on the database of the calling test.

use sea_orm::{Database, DatabaseConnection};
use tokio::process::Command;

use crate::TestDb;

const URL: &str = "HARE_TEST_DATABASE_URL";

/// Runs an ignored test in a child process, because the built-in outbox keeps one wakeup for the
/// lifetime of a process.
pub async fn in_another_process(t: &TestDb, test: &str) {
    let process = Command::new(std::env::current_exe().unwrap())
        .args([test, "--exact", "--ignored", "--nocapture"])
        .env(URL, &t.url)
        .output()
        .await
        .unwrap();
    let output = String::from_utf8_lossy(&process.stdout);
    let errors = String::from_utf8_lossy(&process.stderr);
    assert!(
        process.status.success() && output.contains("1 passed"),
        "{output}{errors}"
    );
}

/// Connects to the database of the test that started this process, if there is one.
pub async fn parent_database() -> Option<DatabaseConnection> {
    let url = std::env::var(URL).ok()?;
    Some(Database::connect(url).await.unwrap())
}
