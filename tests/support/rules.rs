//! Checks a relay's warnings about rules that can never match.

use hare_seaorm::{MemoryDelivery, OutboxRelay, TopicRouter};

use crate::{logs, within};

pub const WARNING: &str = "hare.rule_never_matches";

pub fn router(patterns: &[&str]) -> TopicRouter {
    let add = |router: TopicRouter, pattern: &&str| router.route(*pattern, MemoryDelivery::new());
    patterns.iter().fold(TopicRouter::new(), add)
}

/// Flushes `relay` twice, and asserts that it logs one warning for each of `expected`.
pub async fn assert_warnings(relay: OutboxRelay, expected: &[&str]) {
    logs::listen();
    for _ in 0..2 {
        within(relay.flush(10)).await.unwrap();
    }
    let lines = logs::take_own(WARNING);
    assert_eq!(lines.len(), expected.len(), "{lines:#?}");
    for (line, part) in lines.iter().zip(expected) {
        assert!(line.text.contains(part), "{part}: {}", line.text);
    }
}
