//! Counts the disturbances. A run fails unless each kind has occurred.

use std::collections::BTreeMap;

use hare_seaorm::feed::PullStatus;
use hare_seaorm_tests::Backend;

use super::compare::{Fate, History};
use super::pullers::Entry;
use super::writers::{DIGEST_TOPIC, Note, REMINDER_TOPIC};
use super::{Campaign, LONG_RUN};

pub(super) type Coverage = BTreeMap<&'static str, usize>;

impl Campaign<'_> {
    pub(super) fn coverage(&self, history: &History) -> Coverage {
        let notes = |note: Note| {
            let all = self.writers.iter().flat_map(|writer| &writer.entries);
            all.filter(|it| **it == note).count()
        };
        let entries = || self.pullers.iter().flat_map(|puller| &puller.entries);
        let pages = |status| entries().filter(|it| it.status() == Some(status)).count();
        let events = || entries().flat_map(Entry::events);
        let pulled = || events().filter_map(|event| history.get(&event.sequence));
        let changes = |suffix: &str| pulled().filter(|it| it.topic.ends_with(suffix)).count();
        let cancelled = |topic: &str| {
            let of_topic = history.values().filter(|it| it.topic == topic);
            of_topic.filter(|it| it.fate == Fate::Cancelled).count()
        };
        let cancelled_ends = entries()
            .filter(|entry| entry.status() == Some(PullStatus::CaughtUp))
            .filter_map(|entry| history.get(&entry.events().last()?.sequence))
            .filter(|last| last.fate == Fate::Cancelled);
        let expired = history.values().filter(|it| it.fate == Fate::Expired);
        let puller_kills = self.pullers.iter().map(|puller| puller.kills).min();
        let imports = self.imports.iter().filter(|it| it.ended_at.is_some());

        let mut coverage = Coverage::from([
            ("pulled inserts", changes(".inserted")),
            ("pulled updates", changes(".updated")),
            ("pulled deletes", changes(".deleted")),
            ("bulk writes", notes(Note::BulkWrite)),
            ("rollbacks", notes(Note::Rollback)),
            ("imports", imports.count()),
            ("cancelled reminders", cancelled(REMINDER_TOPIC)),
            ("debounced digests", cancelled(DIGEST_TOPIC)),
            ("positions at a cancelled event", cancelled_ends.count()),
            ("expired events", expired.count()),
            ("pages with more", pages(PullStatus::More)),
            ("kills in a transaction", notes(Note::AwaitingKill)),
            ("kills of each puller", puller_kills.unwrap()),
        ]);
        // SQLite has one writer at a time, so its events commit in order.
        if self.t.backend != Backend::Sqlite {
            let late = self.pullers.iter().map(|it| late_commits(&it.entries));
            coverage.insert("late commits", late.sum());
            coverage.insert("waiting pages", pages(PullStatus::Waiting));
        }
        if self.length >= LONG_RUN {
            let expired = pulled().filter(|it| it.fate == Fate::Expired);
            coverage.insert("pulled events that expired", expired.count());
        }
        coverage
    }
}

/// Counts the pages that start below an event which the puller has already received.
fn late_commits(journal: &[Entry]) -> usize {
    let (mut highest, mut count) = (0, 0);
    for events in journal.iter().map(Entry::events) {
        count += usize::from(events.first().is_some_and(|it| it.sequence < highest));
        highest = events.iter().map(|it| it.sequence).fold(highest, i64::max);
    }
    count
}
