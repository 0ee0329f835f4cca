//! Compares a puller's journal with the committed events and with the table.

use std::collections::{BTreeMap, HashMap, HashSet};

use hare_seaorm::feed::PullStatus;
use hare_seaorm_tests::TestDb;

use super::pullers::{Content, Entry, Puller};
use super::writers::item;
use crate::service::select;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Stored,
    /// Deleted by retention.
    Expired,
    /// Cancelled or replaced, so a puller need not receive it.
    Cancelled,
}

#[derive(Debug)]
pub(super) struct Committed {
    pub(super) topic: String,
    pub(super) fate: Fate,
}

/// Every event that has ever committed, by sequence.
pub(super) type History = BTreeMap<i64, Committed>;

pub(super) async fn read_history(t: &TestDb) -> History {
    const ALL: &str = "SELECT sequence, topic, 'stored' AS fate FROM hare_outbox UNION ALL \
        SELECT sequence, topic, CASE WHEN published_at IS NULL THEN 'cancelled' ELSE 'expired' END \
        FROM deleted_event";
    let mut history = History::new();
    for (sequence, topic, fate) in select::<(i64, String, String)>(&t.db, ALL).await.unwrap() {
        let fate = match fate.as_str() {
            "stored" => Fate::Stored,
            "expired" => Fate::Expired,
            _ => Fate::Cancelled,
        };
        let earlier = history.insert(sequence, Committed { topic, fate });
        assert!(earlier.is_none(), "sequence {sequence} was reused");
    }
    history
}

/// Panics unless the puller received each of its events once and in order, and its copy equals
/// `table`.
pub(super) fn verify(puller: &Puller, journal: &[Entry], history: &History, table: &[item::Model]) {
    // The first load waits while too many gaps are open.
    let journal = &journal[journal.partition_point(|entry| entry.position.is_empty())..];
    let Content::Load { rows, included } = &journal[0].content else {
        panic!("{puller:?} has no first load");
    };
    let included: HashSet<i64> = included.iter().copied().collect();
    let is_required = |sequence: &i64| {
        let event = &history[sequence];
        puller.wants(&event.topic) && event.fate != Fate::Cancelled && !included.contains(sequence)
    };
    let mut received = HashSet::new();
    // The image after each row's last event. The load may already include a row's first events.
    let mut images: HashMap<i64, Option<&item::Model>> = HashMap::new();
    for [previous, entry] in journal.array_windows() {
        let call = format!(
            "{puller:?} from `{}` to `{}`",
            previous.position, entry.position
        );
        let Content::Page {
            events,
            status,
            committed,
        } = &entry.content
        else {
            panic!("{call}: reloaded");
        };
        for event in events {
            let stored = history.get(&event.sequence);
            let is_wanted = stored.is_some_and(|stored| puller.wants(&stored.topic));
            assert!(
                is_wanted,
                "{call}: invented {event:?}, stored as {stored:?}"
            );
            assert!(
                received.insert(event.sequence),
                "{call}: repeated {event:?}"
            );
            if let Some(row) = event.before.as_ref().or(event.after.as_ref())
                && let Some(last) = images.insert(row.id, event.after.as_ref())
            {
                let is_next = last == event.before.as_ref();
                assert!(is_next, "{call}: {event:?} does not follow {last:?}");
            }
        }
        if *status == PullStatus::CaughtUp {
            let mut required = committed.iter().filter(|it| is_required(it));
            let missing = required.find(|it| !received.contains(*it));
            assert_eq!(missing, None, "{call}: caught up without this event");
        }
    }
    let required = history.keys().filter(|it| is_required(it));
    let skipped = Vec::from_iter(required.filter(|it| !received.contains(*it)));
    assert!(skipped.is_empty(), "{puller:?} skipped {skipped:?}");

    let mut copy: HashMap<i64, _> = rows.iter().map(|row| (row.id, Some(row))).collect();
    copy.extend(images);
    for row in table {
        let copied = copy.remove(&row.id).flatten();
        assert_eq!(copied, Some(row), "the copy of {puller:?}");
    }
    let extra = Vec::from_iter(copy.into_values().flatten());
    assert!(extra.is_empty(), "the copy of {puller:?} keeps {extra:?}");
}
