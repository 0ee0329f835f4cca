//! Runs the example and checks its output.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

#[test]
fn the_demo_delivers_its_events_and_exits() {
    let output = Command::new(env!("CARGO_BIN_EXE_timer-flush"))
        .env_remove("DATABASE_URL")
        .output()
        .unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success(),
        "{stdout}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    for line in [
        "is_new = false",
        "  mail.welcome   key welcome:ada: {\"to\":\"Ada\"}",
        "2 of 3 sent",
        "1 of 1 sent",
        "pending: 0",
        "published: 3",
        "dead_lettered: 0",
    ] {
        assert!(stdout.contains(line), "{line} is missing in:\n{stdout}");
    }
}

#[test]
fn an_unreachable_database_fails_the_job() {
    let output = Command::new(env!("CARGO_BIN_EXE_timer-flush"))
        .env("DATABASE_URL", "sqlite://no/such/folder.db")
        .output()
        .unwrap();
    assert!(!output.status.success());
}

#[test]
fn the_error_names_a_missing_table() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!(
        "sqlite:{}?mode=rwc",
        folder.path().join("empty.db").display()
    );
    let mut job = Command::new(env!("CARGO_BIN_EXE_timer-flush"))
        .env("DATABASE_URL", url)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first_error = String::new();
    BufReader::new(job.stderr.take().unwrap())
        .read_line(&mut first_error)
        .unwrap();
    job.kill().unwrap();
    job.wait().unwrap();
    assert!(
        first_error.contains("the outbox table `hare_outbox` is missing"),
        "{first_error}"
    );
}
