#![doc = include_str!("../docs/logs.md")]

pub(crate) mod redaction;
#[cfg(test)]
mod source_tests;
mod unescaped;

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Limits a warning to one per minute.
#[derive(Debug, Default)]
pub(crate) struct WarningLimit(Mutex<Option<Instant>>);

impl WarningLimit {
    const INTERVAL: Duration = Duration::from_secs(60);

    /// Returns whether the caller may warn at `now`, and if so counts the warning.
    pub(crate) fn allows(&self, now: Instant) -> bool {
        let mut warned_at = self.0.lock();
        let is_due = warned_at.is_none_or(|at| now >= at + Self::INTERVAL);
        if is_due {
            *warned_at = Some(now);
        }
        is_due
    }
}

/// Limits a warning to one for as long as the latch lives. It takes no lock.
#[derive(Debug, Default)]
pub(crate) struct WarningLatch(AtomicBool);

impl WarningLatch {
    /// Returns whether the caller may warn, and closes the latch. Call it after all other
    /// conditions of the warning.
    pub(crate) fn allows(&self) -> bool {
        !self.0.swap(true, Ordering::Relaxed)
    }
}

/// Limits a warning to one per key, for the first `MAX_KEYS` keys. Later keys get none.
///
/// The latch stores each key, so set `MAX_KEYS` if the keys come from events.
#[derive(Debug, Default)]
pub(crate) struct KeyedWarningLatch<K, const MAX_KEYS: usize = { usize::MAX }>(Mutex<BTreeSet<K>>);

impl<K: Ord, const MAX_KEYS: usize> KeyedWarningLatch<K, MAX_KEYS> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(BTreeSet::new()))
    }

    /// Returns whether the caller may warn about `key`, and closes the latch for that key.
    pub(crate) fn allows(&self, key: K) -> bool {
        let mut keys = self.0.lock();
        keys.len() < MAX_KEYS && keys.insert(key)
    }
}

/// Displays an error followed by its chain of sources, separated by `: `, without
/// [secrets](redaction::redact).
///
/// A source is skipped if the earlier messages already contain it as whole words.
pub(crate) struct Chain<'a>(pub(crate) &'a (dyn Error + 'static));

impl fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&redaction::redact(&error_chain(self.0)))
    }
}

/// Returns the text of a `Chain` before its secrets are redacted.
#[doc(hidden)]
pub fn error_chain(error: &(dyn Error + 'static)) -> String {
    let mut chain = String::new();
    for error in std::iter::successors(Some(error), |&error| error.source()) {
        add_cause(&mut chain, &error.to_string());
    }
    chain
}

/// Appends `cause` to the text of a [`Chain`], unless that already contains it.
pub(crate) fn add_cause(chain: &mut String, cause: &str) {
    // Many errors include their source in their message.
    if !cause.is_empty() && !contains_words(chain, cause) {
        chain.extend([if chain.is_empty() { "" } else { ": " }, cause]);
    }
}

/// Returns whether `part` occurs in `text` without an adjacent letter or digit.
fn contains_words(text: &str, part: &str) -> bool {
    text.match_indices(part).any(|(start, _)| {
        !text[..start].ends_with(char::is_alphanumeric)
            && !text[start + part.len()..].starts_with(char::is_alphanumeric)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::DeliveryError;

    #[test]
    fn a_latch_allows_one_warning() {
        let latch = WarningLatch::default();
        assert_eq!([latch.allows(), latch.allows()], [true, false]);
    }

    #[test]
    fn a_keyed_latch_allows_one_warning_per_key() {
        let latch = KeyedWarningLatch::<&str>::new();
        let allowed = ["a", "b", "a", "c", "b"].map(|key| latch.allows(key));
        assert_eq!(allowed, [true, true, false, true, false]);
    }

    #[test]
    fn a_full_keyed_latch_neither_allows_nor_stores_another_key() {
        let latch = KeyedWarningLatch::<&str, 2>::new();
        let allowed = ["a", "a", "b", "c", "a"].map(|key| latch.allows(key));
        assert_eq!(allowed, [true, false, true, false, false]);
        assert_eq!(latch.0.lock().len(), 2);
    }

    #[derive(Debug, thiserror::Error)]
    #[error("no answer")]
    struct Outer(#[source] std::io::Error);

    #[test]
    fn a_chain_prints_each_cause_once() {
        let chain = |error: &(dyn Error + 'static)| Chain(error).to_string();
        let reset = || std::io::Error::other("connection reset");
        assert_eq!(chain(&DeliveryError::failed("refused")), "refused");
        assert_eq!(
            chain(&DeliveryError::failed(Outer(reset()))),
            "no answer: connection reset"
        );
        assert_eq!(chain(&DeliveryError::failed(reset())), "connection reset");
        for (context, expected) in [
            ("order 1404", "order 1404: 404"),
            ("status 404 for order 7", "status 404 for order 7"),
            ("", "404"),
        ] {
            assert_eq!(chain(&*anyhow::anyhow!("404").context(context)), expected);
        }
    }
}
