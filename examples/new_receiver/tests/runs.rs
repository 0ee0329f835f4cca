//! Runs the example and checks its output.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::process::Command;

#[test]
fn the_index_is_complete_after_a_backfill_changes_a_replay_and_a_rebuild() {
    let output = Command::new(env!("CARGO_BIN_EXE_new-receiver"))
        .output()
        .unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success(),
        "{stdout}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    for line in [
        "after a backfill: [Emma, Ivanhoe, Walden]",
        "after two changes: [Emma, Walden; or, Life in the Woods]",
        r#"a client pulled ["library.book.updated", "library.book.deleted"]: CaughtUp"#,
        "after data loss: []",
        "after a replay of 5 events: [Emma, Walden; or, Life in the Woods]",
        "after a rebuild: [Emma, Walden; or, Life in the Woods]",
    ] {
        assert!(stdout.contains(line), "{stdout}");
    }
}
