#![doc = include_str!("docs/logs.md")]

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

    pub(crate) const fn new() -> Self {
        Self(Mutex::new(None))
    }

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
    pub(crate) const fn new() -> Self {
        Self(AtomicBool::new(false))
    }

    /// Returns whether the caller may warn, and closes the latch. Call it after all other
    /// conditions of the warning.
    pub(crate) fn allows(&self) -> bool {
        !self.0.swap(true, Ordering::Relaxed)
    }

    /// Returns true if no warning is allowed, so that the caller can skip an expensive check.
    pub(crate) fn is_closed(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Closes the latch without a warning.
    pub(crate) fn close(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Allows one more warning.
    pub(crate) fn reopen(&self) {
        self.0.store(false, Ordering::Relaxed);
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

/// Displays an error followed by its chain of sources, separated by `: `.
///
/// A source is skipped if the previous message already ends with it.
pub(crate) struct Chain<'a>(pub(crate) &'a (dyn Error + 'static));

impl fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut previous = self.0.to_string();
        f.write_str(&previous)?;
        let mut next = self.0.source();
        while let Some(cause) = next {
            let text = cause.to_string();
            // Many errors already include their source at the end of their message.
            if !previous.ends_with(&text) {
                write!(f, ": {text}")?;
                previous = text;
            }
            next = cause.source();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::*;
    use crate::delivery::DeliveryError;

    #[test]
    fn a_latch_allows_one_warning_until_it_is_reopened() {
        let latch = WarningLatch::new();
        assert!(!latch.is_closed());
        assert_eq!([latch.allows(), latch.allows()], [true, false]);
        assert!(latch.is_closed());
        latch.reopen();
        assert_eq!([latch.allows(), latch.allows()], [true, false]);
    }

    #[test]
    fn a_closed_latch_allows_no_warning() {
        let latch = WarningLatch::new();
        latch.close();
        assert!(!latch.allows());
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
    }

    /// Adds all Rust source files under `folder` to `files`, recursively.
    fn collect_source_files(folder: &Path, files: &mut Vec<PathBuf>) {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                collect_source_files(&path, files);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                files.push(path);
            }
        }
    }

    /// A log event, as found in the source code or in the table in `docs/logs.md`.
    #[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
    struct LogEvent {
        level: String,
        name: String,
        fields: Vec<String>,
    }

    /// Creates a [`LogEvent`], normalised so that the source code and the table can be compared.
    fn log_event<'a>(level: &str, name: &str, fields: impl Iterator<Item = &'a str>) -> LogEvent {
        let mut fields: Vec<String> = fields
            .map(|field| field.trim().trim_matches(['`', '?', '%']).to_owned())
            .filter(|field| !field.is_empty())
            .collect();
        fields.sort();
        LogEvent {
            level: level.to_uppercase(),
            name: name.to_owned(),
            fields,
        }
    }

    /// Returns every log event in the library's source code. Panics if one has no name.
    fn events_in_source() -> BTreeSet<LogEvent> {
        let mut files = Vec::new();
        collect_source_files(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("src"),
            &mut files,
        );
        let mut events = BTreeSet::new();
        for file in files.iter().filter(|file| !file.ends_with("logs.rs")) {
            let text = std::fs::read_to_string(file).unwrap();
            for level in ["error", "warn", "info", "debug", "trace"] {
                for (start, call) in text.match_indices(&format!("tracing::{level}!(")) {
                    let arguments = text[start + call.len()..].trim_start();
                    let (name, rest) = arguments
                        .strip_prefix("name: \"")
                        .and_then(|rest| rest.split_once('"'))
                        .unwrap_or_else(|| {
                            panic!(
                                "an event without a name in {}: {arguments:.60}",
                                file.display()
                            )
                        });
                    // Skip an explicit target, which a moved module sets to keep its old one.
                    let rest = match rest.strip_prefix(", target: \"") {
                        Some(target) => target.split_once('"').unwrap().1,
                        None => rest,
                    };
                    // The fields end at the opening quote of the message.
                    let fields = rest.split('"').next().unwrap().split(',');
                    events.insert(log_event(
                        level,
                        name,
                        fields.map(|field| field.split('=').next().unwrap()),
                    ));
                }
            }
        }
        events
    }

    #[test]
    fn the_table_lists_every_event_that_is_logged_with_its_level_and_fields() {
        let table: BTreeSet<LogEvent> = include_str!("docs/logs.md")
            .lines()
            .filter(|line| line.starts_with("| `hare."))
            .map(|line| {
                let cells: Vec<&str> = line.split('|').map(str::trim).collect();
                log_event(cells[2], cells[1].trim_matches('`'), cells[3].split(','))
            })
            .collect();
        assert_eq!(table, events_in_source());
    }
}
