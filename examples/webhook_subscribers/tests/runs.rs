//! Runs the example and checks its output.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::process::Command;

#[test]
fn each_subscriber_has_its_own_outcome() {
    let output = Command::new(env!("CARGO_BIN_EXE_webhook-subscribers"))
        .output()
        .unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{stdout}{stderr}");
    assert_eq!(stderr, "");
    let expected = [
        ("Ada received ", r#"{"order":7}, event "#),
        ("disabled Carol: ", "410 Gone"),
        ("Ada: ", "published"),
        ("Bob: pending, ", "the signature does not match"),
        (
            "Mallory: pending, ",
            "its host is not on the public internet",
        ),
        ("Carol (disabled): ", "no subscription"),
    ];
    for (start, part) in expected {
        let matches = |line: &str| line.starts_with(start) && line.contains(part);
        assert!(stdout.lines().any(matches), "{start}{part} in:\n{stdout}");
    }
    // Bob and the internal service would each print a line if they accepted a request.
    assert_eq!(stdout.lines().count(), expected.len(), "{stdout}");
}
