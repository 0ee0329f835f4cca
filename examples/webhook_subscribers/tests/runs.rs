//! Runs the example and checks its output.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::process::Command;

#[test]
fn each_endpoint_has_its_own_outcome() {
    let output = Command::new(env!("CARGO_BIN_EXE_webhook-subscribers"))
        .output()
        .unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{stdout}{stderr}");
    assert_eq!(stderr, "");
    let body = r#""cents":1250"#;
    let expected = [
        ("endpoint-1 received invoice.paid: ", body),
        (
            "endpoint-1 received invoice.refunded: ",
            r#""type":"invoice.refunded""#,
        ),
        (
            "endpoint-2 received invoice.paid: ",
            r#""type":"invoice.paid""#,
        ),
        ("endpoint-3 is failing: ", "the signature does not match"),
        (
            "endpoint-4 is failing: ",
            "its host is not on the public internet",
        ),
        ("disabled endpoint-5: ", "410 Gone"),
        ("endpoint-5 received invoice.paid: ", body),
        ("endpoint-5 received invoice.refunded: ", body),
    ];
    let positions = expected.map(|(start, part)| {
        let matches = |line: &str| line.starts_with(start) && line.contains(part);
        let position = stdout.lines().position(matches);
        position.unwrap_or_else(|| panic!("{start}{part} in:\n{stdout}"))
    });
    assert!(positions[0] < positions[1], "{stdout}");
    assert!(positions[5..].is_sorted(), "{stdout}");
    // Any other request that an endpoint accepted would add a line.
    assert_eq!(stdout.lines().count(), expected.len(), "{stdout}");
}
