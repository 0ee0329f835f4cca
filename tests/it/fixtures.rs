//! The fixtures themselves: a test must not see an earlier one's database or process.

use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, Empty, Shop, TestDb, on_backends};
use tokio::process::Command;

const BACKEND: &str = "HARE_TEST_REUSE_BACKEND";
const CHANGES: &str = "HARE_TEST_REUSE_CHANGES";

/// Prints its database's name, tables and rows, and then changes them.
#[tokio::test]
#[ignore = "run by the test below"]
async fn user_of_a_database() {
    let backend = match std::env::var(BACKEND).as_deref() {
        Ok("MySql") => Backend::MySql,
        Ok(_) => Backend::MariaDb,
        Err(_) => return,
    };
    let t = Shop::make(backend).await;
    println!("database: {}", t.url);
    for table in texts(&t, "table_name", "tables", "table_schema").await {
        let definition = t.rows(&format!("SHOW CREATE TABLE `{table}`")).await;
        let definition: String = definition[0].try_get_by_index(1).unwrap();
        let rows = t.count(&format!("`{table}`")).await;
        println!("state: {definition:?} with {rows} rows");
    }
    let triggers = texts(&t, "trigger_name", "triggers", "trigger_schema").await;
    println!("state: triggers {triggers:?}");
    t.execute(&std::env::var(CHANGES).unwrap()).await;
}

async fn texts(t: &TestDb, column: &str, view: &str, schema: &str) -> Vec<String> {
    let sql = format!(
        "SELECT CAST({column} AS CHAR) FROM information_schema.{view} \
         WHERE {schema} = DATABASE() ORDER BY 1"
    );
    let rows = t.rows(&sql).await;
    Vec::from_iter(rows.iter().map(|row| row.try_get_by_index(0).unwrap()))
}

#[on_backends(mariadb, mysql)]
async fn a_reused_database_equals_a_new_one(t: Empty) {
    // The processes share their databases only with each other.
    let folder = tempfile::tempdir().unwrap();
    let run = async |changes: &str| {
        let process = Command::new(std::env::current_exe().unwrap())
            .args(["fixtures::user_of_a_database", "--exact"])
            .args(["--ignored", "--nocapture", "--quiet"])
            .env("TMPDIR", folder.path())
            .env(BACKEND, format!("{:?}", t.backend))
            .env(CHANGES, changes)
            .output()
            .await
            .unwrap();
        let errors = String::from_utf8_lossy(&process.stderr);
        assert!(process.status.success(), "{errors}");
        let output = String::from_utf8(process.stdout).unwrap();
        let lines = |prefix| Vec::from_iter(output.lines().filter(|it| it.starts_with(prefix)));
        let (_, name) = lines("database: ")[0].rsplit_once('/').unwrap();
        // The server ends the sessions of a process a little later, and they prevent a reuse.
        let sessions = format!("{} WHERE db = '{name}'", t.backend.processlist());
        eventually(async || t.count(&sessions).await == 0).await;
        (name.to_owned(), lines("state: ").join("\n"))
    };

    // The first process runs the migrations, and leaves the template.
    let (_, new) = run("DO 0").await;
    assert!(new.contains("hare_schedule"), "{new}");
    let (first, state) = run(
        "INSERT INTO hare_inbox (consumer, event_id) VALUES ('billing', '1');
         INSERT INTO hare_outbox (id, topic, payload, headers) VALUES (REPEAT('a', 16), 't', 1, 1);
         DELETE FROM hare_outbox;
         DELETE FROM seaql_migrations;
         ALTER TABLE hare_history ADD COLUMN note INT;
         RENAME TABLE hare_attempt TO renamed",
    )
    .await;
    assert_eq!(state, new);

    let trigger = "CREATE TRIGGER leftover BEFORE INSERT ON hare_inbox FOR EACH ROW SET @a = 1";
    assert_eq!(run(trigger).await, (first.clone(), new.clone()));

    let (replacement, state) = run("DO 0").await;
    assert_ne!(replacement, first);
    assert_eq!(state, new);
}

#[tokio::test]
async fn tests_of_one_run_have_separate_processes_and_report_their_failures() {
    let run = Command::new(std::env::current_exe().unwrap())
        .args(["fixtures::isolated::", "--ignored"])
        .env(isolated::MUST_FAIL, "1")
        .output();
    let output = String::from_utf8(run.await.unwrap().stdout).unwrap();
    assert!(output.contains("FAILED. 2 passed; 1 failed"), "{output}");
    assert!(output.contains("fails on purpose"), "{output}");
}

mod isolated {
    use std::sync::atomic::{AtomicBool, Ordering};

    use hare_seaorm_tests::{Private, on_backends, own_process};

    pub(super) const MUST_FAIL: &str = "HARE_TEST_MUST_FAIL";

    static SWITCH: AtomicBool = AtomicBool::new(false);

    #[on_backends(sqlite)]
    #[ignore = "run by the test above"]
    async fn database_test(_backend: Private) {
        assert!(!SWITCH.swap(true, Ordering::Relaxed));
    }

    #[tokio::test]
    #[own_process]
    #[ignore = "run by the test above"]
    async fn tokio_test() {
        assert!(!SWITCH.swap(true, Ordering::Relaxed));
    }

    #[test]
    #[own_process]
    #[ignore = "run by the test above"]
    fn failing_test() {
        assert!(std::env::var_os(MUST_FAIL).is_none(), "fails on purpose");
    }
}
