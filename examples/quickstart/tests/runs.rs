//! Runs the example and checks its output. The GitHub workflow also runs these tests on macOS and
//! Windows.
#![allow(dead_code, reason = "the entities are only linked, and never written")]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::process::Command;
use std::sync::mpsc;

use hare_seaorm::capture;
use sea_orm::Database;

#[path = "../src/book.rs"]
mod book;
#[path = "../src/loan.rs"]
mod loan;

#[test]
fn the_example_delivers_its_events_and_exits() {
    let output = Command::new(env!("CARGO_BIN_EXE_quickstart"))
        .output()
        .unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success(),
        "{stdout}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(
        stdout.contains("5 events delivered, 2 attempts failed"),
        "{stdout}"
    );
    let loan_topics = stdout
        .lines()
        .filter_map(|line| line.strip_prefix("library.loan.")?.split(' ').next());
    let expected = ["inserted", "updated", "deleted"];
    assert_eq!(Vec::from_iter(loan_topics), expected, "{stdout}");
}

/// Registration uses a different linker section on each platform. The example's output does not
/// prove that it works, because an entity's own methods capture writes without the registry.
#[tokio::test]
async fn the_entities_are_registered_before_main() {
    let db = Database::connect("sqlite::memory:").await.unwrap();
    let (sender, receiver) = mpsc::channel();
    // `check_only` passes the label of every registered entity to its filter.
    let record = move |label: &str| {
        sender.send(label.to_owned()).unwrap();
        false
    };
    let _report = capture::check_only(&db, record).await.unwrap();

    let mut labels: Vec<String> = receiver.try_iter().collect();
    labels.sort();
    assert_eq!(labels, ["library.Book", "library.Loan"]);
}
