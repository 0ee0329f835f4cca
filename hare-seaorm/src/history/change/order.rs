//! Puts the changes of several outboxes into one order. Sequences cannot do that, because each
//! outbox numbers its events independently.

use std::cmp::Ordering;
use std::collections::HashSet;

use sea_orm::{DbBackend, DbErr};

use super::Change;
use crate::capture::{ForeignKey, Operation, TableName, foreign_keys};
use crate::connection::Conn;
use crate::history::entity::Entity;

/// Sorts changes in the order in which they were written, and removes duplicates.
///
/// The changes of one outbox are ordered by sequence. Different outboxes are interleaved by
/// [`compare_across_outboxes`].
pub(in crate::history) async fn sort_changes(
    conn: Conn<'_>,
    mut changes: Vec<Change>,
) -> Result<Vec<Change>, DbErr> {
    remove_outbox_copies(&mut changes);
    changes.sort_by_key(|change| (change.location.outbox.clone(), change.location.sequence));
    changes.dedup_by_key(|change| change.event_id);
    let mut outboxes: Vec<_> = changes
        .chunk_by(|a, b| a.location.outbox == b.location.outbox)
        .map(|outbox| outbox.iter().peekable())
        .collect();
    let catalog = match conn.backend() {
        DbBackend::Sqlite if outboxes.len() > 1 => Some(foreign_keys(conn).await?),
        _ => None,
    };
    let sqlite_foreign_keys = catalog.as_ref().map_or(&[][..], |catalog| &catalog.all);
    let mut merged = Vec::with_capacity(changes.len());
    loop {
        let earliest = outboxes
            .iter_mut()
            .filter_map(|outbox| Some((*outbox.peek()?, outbox)))
            .min_by(|(a, _), (b, _)| compare_across_outboxes(sqlite_foreign_keys, a, b));
        match earliest.and_then(|(_, outbox)| outbox.next()) {
            Some(change) => merged.push(change.clone()),
            None => return Ok(merged),
        }
    }
}

/// Removes the duplicates caused by `capture(history)`, which stores each event in both its outbox
/// and `hare_history`. If `changes` has both copies, the copy from `hare_history` is kept.
fn remove_outbox_copies(changes: &mut Vec<Change>) {
    let history = TableName::of::<Entity>();
    let is_copy = |change: &Change| change.location.outbox == history;
    let copies = changes.iter().filter(|change| is_copy(change));
    let copied: HashSet<_> = copies.map(|change| change.event_id).collect();
    changes.retain(|change| is_copy(change) || !copied.contains(&change.event_id));
}

/// Orders two changes from different outboxes by the database's clock. On a tie, a change caused by
/// a cascade comes before its cause. The application's clock (`written_at`) breaks any remaining
/// tie.
///
/// The cascade rule is for SQLite, where ties are common because the clock counts whole
/// milliseconds. When a parent's delete cascades to a child, the child's event is stored first but
/// has the later `written_at`. So `written_at` alone would reverse the stored order. On other
/// databases `sqlite_foreign_keys` is empty, which disables the rule.
pub(in crate::history) fn compare_across_outboxes(
    sqlite_foreign_keys: &[ForeignKey],
    a: &Change,
    b: &Change,
) -> Ordering {
    let cascaded_first = || {
        let a_is_cascaded = may_cascade_from(sqlite_foreign_keys, a, b);
        let b_is_cascaded = may_cascade_from(sqlite_foreign_keys, b, a);
        b_is_cascaded.cmp(&a_is_cascaded)
    };
    let by_database_time = a.location.created_at.cmp(&b.location.created_at);
    by_database_time
        .then_with(cascaded_first)
        .then(a.location.written_at.cmp(&b.location.written_at))
}

/// Returns true if `effect` could be the result of `cause` cascading through foreign keys. Only the
/// operations and tables are checked, not the rows.
fn may_cascade_from(sqlite_foreign_keys: &[ForeignKey], effect: &Change, cause: &Change) -> bool {
    let is_insert = |change: &Change| change.operation == Operation::Insert;
    if sqlite_foreign_keys.is_empty() || is_insert(effect) || is_insert(cause) {
        return false;
    }
    match (effect.entity(), cause.entity()) {
        (Some(child), Some(parent)) => references(sqlite_foreign_keys, &child.table, &parent.table),
        _ => false,
    }
}

/// Returns true if `child` references `parent`, directly or through other tables.
fn references(sqlite_foreign_keys: &[ForeignKey], child: &TableName, parent: &TableName) -> bool {
    // A breadth-first search from `parent`. `reached[next..]` is the queue.
    let (mut reached, mut next) = (vec![parent], 0);
    while let Some(&table) = reached.get(next) {
        let keys = sqlite_foreign_keys.iter();
        for key in keys.filter(|key| key.parent.is(table, DbBackend::Sqlite)) {
            if key.child.is(child, DbBackend::Sqlite) {
                return true;
            }
            if !reached.contains(&&key.child.name) {
                reached.push(&key.child.name);
            }
        }
        next += 1;
    }
    false
}
