//! Runs the example and checks its output.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::process::Command;

#[test]
fn the_consumer_detects_a_lost_event_and_a_replay_recovers_it() {
    let output = Command::new(env!("CARGO_BIN_EXE_missed-events"))
        .output()
        .unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let expected = "\
        1. shop.payment.inserted: processed\n\
        2. shop.payment.updated: processed\n\
        4. shop.payment.updated: processed, but the previous event is missing\n\
        replaying all events of the payment:\n\
        5. shop.payment.inserted: duplicate\n\
        6. shop.payment.updated: duplicate\n\
        7. shop.payment.updated: processed\n\
        8. shop.payment.updated: duplicate\n";
    assert_eq!(
        stdout,
        expected,
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
