//! Checks the rows of an undo: beforehand that no other write has changed them, and afterwards that
//! they were restored.
//!
//! An *undone change* is one of the changes that the undo reverts. An *image* is the JSON object in
//! which an event records a row.

use std::any::TypeId;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use itertools::Itertools;
use sea_orm::DbErr;
use uuid::Uuid;

use super::errors::{REVERT_MANUALLY, skipped_update_hint, undo_error};
use super::losses::Losses;
use super::rows::lock_rows;
use super::stamps::{Candidate, are_stamps};
use super::unwritable::Tables;
use crate::capture::{
    AnyEntity, Column, Key, Operation, TableName, history_key, keys_per_chunk, same_name,
};
use crate::connection::Conn;
use crate::history::change::Change;
use crate::history::change::keys::{key_from_image, key_from_pk, key_text, key_text_from_pk};
use crate::history::change::recorded::RecordedRow;
use crate::history::source::table_names;
use crate::store::history::{self as store, ReadMode};

const OVERWRITTEN: &str = "a trigger or a foreign key changed the row during the undo";

/// The state that a row must have before the undo. If the row's primary key was changed, there is
/// one `ExpectedRow` for each key that has undone changes.
pub(super) struct ExpectedRow {
    pub(super) entity: &'static AnyEntity,
    /// The oldest undone change under this key.
    pub(super) oldest_change: Arc<Change>,
    /// The newest undone change under this key.
    pub(super) newest_change: Arc<Change>,
    pub(super) key: Key,
    /// `key` in the form in which events record it.
    pub(super) key_text: String,
    /// The row's values after `newest_change`. `None` if that change deleted the row.
    pub(super) row: Option<RecordedRow>,
    /// The sequence of an undone change that later gave the row another primary key. If it is set,
    /// the row is not expected under this key, and only the key's events are checked.
    pub(super) moved_at_sequence: Option<i64>,
    /// The gaps between the row's undone changes, newest first.
    pub(super) gaps: Vec<Gap>,
}

/// A difference between the row after one undone change and the row before the next. It is a
/// conflict unless all of its columns are [stamps](super::stamps).
pub(super) struct Gap {
    /// The older of the two changes.
    pub(super) change: Arc<Change>,
    /// The row after `change`.
    pub(super) row: RecordedRow,
    pub(super) columns: Vec<&'static Column>,
}

/// The state that a row must have after the undo.
pub(super) struct RestoredRow {
    pub(super) entity: &'static AnyEntity,
    /// The oldest undone change that involves this key.
    pub(super) change: Arc<Change>,
    pub(super) key: Key,
    /// The restored values. `None` if no row has this key after the undo.
    pub(super) row: Option<RecordedRow>,
}

/// The number of events that one query loads from `hare_history`.
const RELOAD_CHUNK_SIZE: usize = 256;

/// Replaces changes from an outbox with their copies in `hare_history`, if `skip_unchanged` keeps
/// some of the entity's updates out of that outbox.
///
/// [`lock_and_check`] searches for later writes in the table that a change came from. In the outbox
/// it would miss an update of a column that events omit, and the undo could destroy that value.
///
/// # Errors
/// Fails if such a change has no copy.
pub(super) async fn use_history_copies(
    conn: Conn<'_>,
    changes: &[Change],
) -> Result<Vec<Change>, DbErr> {
    let mut result = Vec::with_capacity(changes.len());
    let mut to_reload: HashMap<&TableName, Vec<&Change>> = HashMap::new();
    for change in changes {
        match table_to_reload_from(change) {
            Some(history) => to_reload.entry(history).or_default().push(change),
            None => result.push(change.clone()),
        }
    }
    for (history, originals) in to_reload {
        for chunk in originals.chunks(RELOAD_CHUNK_SIZE) {
            result.extend(load_copies(conn, history, chunk).await?);
        }
    }
    Ok(result)
}

/// Returns the entity's history table, if it can have updates that the change's own table lacks.
fn table_to_reload_from(change: &Change) -> Option<&'static TableName> {
    let entity = change.entity()?;
    let history = &entity.history.as_ref()?.table;
    let has_history_only_updates =
        entity.tracked_columns().count() > entity.compared_columns().count();
    let is_from_outbox = change.location.outbox != *history;
    (has_history_only_updates && is_from_outbox && !change.is_snapshot).then_some(history)
}

/// Loads the copies of `originals` from `history`, in any order. Fails if one is missing.
async fn load_copies(
    conn: Conn<'_>,
    history: &TableName,
    originals: &[&Change],
) -> Result<Vec<Change>, DbErr> {
    let names = table_names(conn, history);
    let ids = originals.iter().map(|change| change.event_id).collect_vec();
    let found = store::read_payloads(conn, &names, &ids).await?;
    let sequences = found.into_iter().map(|event| event.sequence).collect_vec();
    let mut copies = Vec::with_capacity(sequences.len());
    if !sequences.is_empty() {
        for event in store::events_at(conn, &names, &sequences).await? {
            copies.extend(Change::from_stored(history, event));
        }
    }
    let copied_ids: HashSet<Uuid> = copies.iter().map(|copy| copy.event_id).collect();
    let missing = originals
        .iter()
        .find(|original| !copied_ids.contains(&original.event_id));
    match missing {
        Some(original) => Err(undo_error(original.cannot_undo(format!(
            "the event has no copy in `{history}`, so later updates that `skip_unchanged` kept out \
             of the outbox cannot be ruled out; {REVERT_MANUALLY}"
        )))),
        None => Ok(copies),
    }
}

/// Locks the rows, and fails if a write whose event is not in `undone_ids` has changed one of them.
///
/// Later writes are accepted if they cancel each other out, so that the row has its expected values
/// again. There are two exceptions. A later write is rejected if it may have set a column whose
/// value cannot be compared, such as one that events omit. It is also rejected if the event of the
/// row's oldest undone change no longer exists, for example after a failover.
///
/// A row may differ from its expected values in its [stamps](super::stamps).
pub(super) async fn lock_and_check(
    conn: Conn<'_>,
    rows: &[ExpectedRow],
    undone_ids: &HashSet<Uuid>,
) -> Result<(), DbErr> {
    let mut locked_rows = HashMap::new();
    let unmoved = rows
        .iter()
        .filter(|row| row.moved_at_sequence.is_none())
        .collect_vec();
    for group in group_by_entity(unmoved, |row| row.entity) {
        let entity = group[0].entity;
        for chunk in group.chunks(keys_per_chunk(entity)) {
            let keys = chunk.iter().map(|row| row.key.clone()).collect();
            let mut locked = lock_rows(conn, entity, keys)
                .await
                .map_err(|error| chunk[0].newest_change.redact_decode_error(error))?;
            for &row in chunk {
                locked_rows.insert(row.id(), locked.remove(&row.key_text));
            }
        }
    }
    let later_changes = load_later_changes(conn, rows, undone_ids).await?;
    let mut current = CurrentRows {
        rows: locked_rows,
        later: later_changes
            .iter()
            .map(|later| (later.row.id(), &later.change))
            .into_group_map(),
    };
    for row in rows {
        if let Some(gap) = row.gaps.first()
            && !current.accept_stamps(conn, row).await?
        {
            return Err(undo_error(gap.change.gap_error(row.entity)));
        }
    }
    // Check the rows that have later events first, so that the error can name the conflicting
    // event.
    for later in &later_changes {
        let row = later.row;
        if later.is_oldest_event_lost
            || may_have_written_hidden_column(row, &later.change)
            || (current.differs_from(row) && !current.accept_stamps(conn, row).await?)
            || current.exact_values_differ_from(row)
        {
            let reason = format!(
                "the row was changed again by event {}; include that event in the undo",
                later.change.event_id
            );
            return Err(undo_error(row.oldest_change.cannot_undo(reason)));
        }
    }
    for row in rows {
        if current.differs_from(row) && !current.accept_stamps(conn, row).await? {
            let hint = skipped_update_hint(row.entity).unwrap_or_default();
            let reason =
                format!("the row was changed again by an unknown write{hint}; {REVERT_MANUALLY}");
            return Err(undo_error(row.newest_change.cannot_undo(reason)));
        }
    }
    Ok(())
}

/// Reads the restored rows back after the undo, and fails if the entity cannot decode one.
///
/// A column without its restored value is a loss, unless it is generated or a stamp. The cause can
/// be a trigger, or a postponed write to a parent that cascades to a restored child.
pub(super) async fn check_restored(
    conn: Conn<'_>,
    rows: &[RestoredRow],
    tables: &Tables,
    losses: &mut Losses,
) -> Result<(), DbErr> {
    let existing = rows.iter().filter(|row| row.row.is_some()).collect_vec();
    for group in group_by_entity(existing, |row| row.entity) {
        let entity = group[0].entity;
        let table = &tables[&entity.id];
        // A probe takes several statements, so each column is probed only once.
        let mut known = [&table.generated[..], &table.auto_updated[..]].concat();
        for chunk in group.chunks(keys_per_chunk(entity)) {
            let keys = chunk.iter().map(|row| row.key.clone()).collect();
            // Reading the rows also checks that the entity can decode them.
            let locked = lock_rows(conn, entity, keys)
                .await
                .map_err(|error| chunk[0].change.redact_decode_error(error))?;
            for restored in chunk {
                let text = key_text(entity, restored.key.clone()).map_err(undo_error)?;
                let Some((current, recorded)) = locked.get(&text).zip(restored.row.as_ref()) else {
                    let reason = format!("{OVERWRITTEN}; {REVERT_MANUALLY}");
                    return Err(undo_error(restored.change.cannot_undo(reason)));
                };
                for column in current.differing_columns(recorded, entity) {
                    let is_named = |name: &String| same_name(name, column.name, conn.backend());
                    if known.iter().any(is_named) {
                        continue;
                    }
                    known.push(column.name.to_owned());
                    let candidates = [Candidate { column, recorded }];
                    let test = are_stamps(conn, entity, &restored.key, current, &candidates, &[]);
                    if !Box::pin(test).await? {
                        losses.add(&entity.table, &restored.change, column.name, OVERWRITTEN);
                    }
                }
            }
        }
    }
    Ok(())
}

/// Returns true if the rows are equal in every column that both record. `None` is an absent row,
/// and agrees only with `None`.
pub(super) fn rows_agree(
    entity: &AnyEntity,
    a: Option<&RecordedRow>,
    b: Option<&RecordedRow>,
) -> bool {
    match (a, b) {
        (Some(a), Some(b)) => a.agrees_with(b, entity.model_columns()),
        (None, None) => true,
        _ => false,
    }
}

impl ExpectedRow {
    /// Returns the entity and key text, which identify the row.
    fn id(&self) -> (TypeId, &str) {
        (self.entity.id, self.key_text.as_str())
    }

    /// Returns the columns of the gaps and those `differing` from the expected `row`, each with its
    /// oldest value.
    fn stamp_candidates<'a>(
        &'a self,
        row: &'a RecordedRow,
        differing: &[&'static Column],
    ) -> Vec<Candidate<'a>> {
        let gaps = self.gaps.iter().rev();
        gaps.map(|gap| (&gap.row, gap.columns.as_slice()))
            .chain([(row, differing)])
            .flat_map(|(recorded, columns)| {
                columns
                    .iter()
                    .map(move |&column| Candidate { column, recorded })
            })
            .unique_by(|candidate| candidate.column.name)
            .collect()
    }

    /// Returns the ordering keys under which the row can have later events.
    ///
    /// Normally that is just the ordering key of its newest undone change. A renamed entity adds
    /// one ordering key for each label (name in events) that the entity has had. Without
    /// `history`, the entity's template may also have changed since then.
    fn ordering_keys(&self) -> Vec<String> {
        let mut keys = Vec::new();
        if !self.entity.former_labels.is_empty() || self.entity.history.is_none() {
            keys.extend(self.entity.labels().filter_map(|label| {
                history_key(self.entity, label, self.key.clone())
                    .ok()
                    .flatten()
            }));
        }
        keys.extend(self.newest_change.location.ordering_key.clone());
        keys
    }

    /// Returns true if `change`, which has this row's key, wrote the row after its oldest undone
    /// change.
    ///
    /// Normally the sequences decide. If the oldest change's event no longer exists, a later
    /// `created_at` counts too, because a failover or restore may have lost that event and rewound
    /// the sequence counter. Later events can then have lower sequences.
    fn is_followed_by(&self, change: &Change, is_oldest_event_lost: bool) -> bool {
        let oldest = &self.oldest_change.location;
        let other = &change.location;
        let is_later = other.sequence >= oldest.sequence
            || (is_oldest_event_lost && other.created_at > oldest.created_at);
        // After the row has moved to another key, changes under this key are of a different row.
        is_later
            && self
                .moved_at_sequence
                .is_none_or(|moved| other.sequence < moved)
    }
}

/// The expected rows as they were read from their tables.
struct CurrentRows<'r> {
    /// The rows by [`ExpectedRow::id`]. The value is `None` if the table has no such row. A key
    /// from which the row has moved is not read, and has no entry.
    rows: HashMap<(TypeId, &'r str), Option<RecordedRow>>,
    /// The [later changes](LaterChange) of each row that has any.
    later: HashMap<(TypeId, &'r str), Vec<&'r Change>>,
}

impl<'r> CurrentRows<'r> {
    /// Returns true if [stamps](super::stamps) explain all of the row's gaps and unexpected values.
    /// The row then no longer [differs](Self::differs_from). Otherwise the undo must be refused.
    async fn accept_stamps(
        &mut self,
        conn: Conn<'_>,
        expected: &'r ExpectedRow,
    ) -> Result<bool, DbErr> {
        let (id, entity) = (expected.id(), expected.entity);
        let (Some(Some(current)), Some(row)) = (self.rows.get_mut(&id), &expected.row) else {
            return Ok(false);
        };
        let later = self.later.get(&id).map_or(&[][..], Vec::as_slice);
        if has_uncaptured_write(expected, current, later) {
            return Ok(false);
        }
        let differing = current.differing_columns(row, entity);
        let candidates = expected.stamp_candidates(row, &differing);
        let test = are_stamps(conn, entity, &expected.key, current, &candidates, later);
        if !Box::pin(test).await? {
            return Ok(false);
        }
        for column in differing {
            current.copy_column(row, column);
        }
        Ok(true)
    }

    /// Returns true if the row was read, and its existence or its image is not as expected.
    fn differs_from(&self, expected: &ExpectedRow) -> bool {
        self.rows.get(&expected.id()).is_some_and(|current| {
            !rows_agree(expected.entity, current.as_ref(), expected.row.as_ref())
        })
    }

    /// Returns true if the current and the expected row both exist, and their [exact
    /// values](RecordedRow::exact) differ. These are the values that an image cannot represent,
    /// such as times with nanoseconds.
    ///
    /// A stored event may have no exact values, so this can return true for an unchanged
    /// row. Treat the result as a conflict only if the row also has a later event.
    fn exact_values_differ_from(&self, expected: &ExpectedRow) -> bool {
        match (self.rows.get(&expected.id()), &expected.row) {
            (Some(Some(current)), Some(row)) => !current.has_same_exact_values(row),
            _ => false,
        }
    }
}

/// Returns true if a value that the row's last event wrote has changed since. That is a conflict
/// even in a stamp, because the write that advanced it may also have set a column that events omit.
fn has_uncaptured_write(expected: &ExpectedRow, current: &RecordedRow, later: &[&Change]) -> bool {
    let newest = &*expected.newest_change;
    let changes = later.iter().copied().chain([newest]);
    let last = changes
        .max_by_key(|change| change.location.sequence)
        .unwrap_or(newest);
    let Some(after) = last.recorded_after() else {
        return true;
    };
    let written = match last.recorded_before() {
        Some(before) => before.differing_columns(&after, expected.entity),
        None => expected.entity.model_columns().collect(),
    };
    // Without an ordering key, the row's later events are unknown.
    last.location.ordering_key.is_some() && !current.agrees_with(&after, written.into_iter())
}

/// A change that is not undone, but wrote a row after one of the row's undone changes.
struct LaterChange<'r> {
    row: &'r ExpectedRow,
    change: Change,
    /// Whether the event of the row's oldest undone change no longer exists.
    is_oldest_event_lost: bool,
}

/// Returns the changes of `rows` that are not in `undone_ids` and came after their row's oldest
/// undone change. Snapshots and ignored columns are omitted.
async fn load_later_changes<'r>(
    conn: Conn<'_>,
    rows: &'r [ExpectedRow],
    undone_ids: &HashSet<Uuid>,
) -> Result<Vec<LaterChange<'r>>, DbErr> {
    let mut later = Vec::new();
    for (outbox, rows) in rows
        .iter()
        .into_group_map_by(|row| &row.newest_change.location.outbox)
    {
        let keys = rows
            .iter()
            .flat_map(|row| row.ordering_keys())
            .sorted()
            .dedup()
            .collect_vec();
        // The query returns events after `after_sequence`. Subtract 1 so that it includes the
        // oldest undone event, because `has_lost_oldest_event` below checks that this event still
        // exists.
        let after_sequence = rows
            .iter()
            .map(|row| row.oldest_change.location.sequence)
            .min()
            .unwrap_or_default()
            .saturating_sub(1);
        let rows: HashMap<(TypeId, &str), &ExpectedRow> =
            rows.into_iter().map(|row| (row.id(), row)).collect();
        let names = table_names(conn, outbox);
        let mode = ReadMode::LatestCommitted;
        let mut events = store::events_of_keys(conn, &names, &keys, after_sequence, mode).await?;
        let stored_ids: HashSet<Uuid> = events.iter().map(|event| event.id).collect();
        let has_lost_oldest_event = |row: &ExpectedRow| {
            let oldest = &row.oldest_change;
            oldest.location.ordering_key.is_some() && !stored_ids.contains(&oldest.event_id)
        };
        // A failover or restore that loses an event can also rewind the sequence counter. Later
        // events may then lie below `after_sequence`, so read again from sequence 0.
        if rows.values().any(|row| has_lost_oldest_event(row)) {
            events = store::events_of_keys(conn, &names, &keys, 0, mode).await?;
        }
        let other_changes = events
            .into_iter()
            .filter(|event| !undone_ids.contains(&event.id))
            .filter_map(|event| Change::from_stored(outbox, event))
            .filter(|change| !change.is_snapshot)
            .filter_map(Change::without_ignored_columns);
        for change in other_changes {
            let Some(row) = find_changed_row(&rows, &change) else {
                continue;
            };
            let is_oldest_event_lost = has_lost_oldest_event(row);
            if row.is_followed_by(&change, is_oldest_event_lost) {
                later.push(LaterChange {
                    row,
                    change,
                    is_oldest_event_lost,
                });
            }
        }
    }
    Ok(later)
}

/// Returns the row that has the change's entity and primary key, if `rows` contains it.
fn find_changed_row<'r>(
    rows: &HashMap<(TypeId, &str), &'r ExpectedRow>,
    change: &Change,
) -> Option<&'r ExpectedRow> {
    let entity = change.entity()?;
    let text = key_text_from_pk(entity, &change.pk)?;
    rows.get(&(entity.id, text.as_str())).copied()
}

/// Returns true if `change` may have written a *hidden* column. A non-key column is hidden if
/// events omit it, if it uses `json_with`, or if it was added after the expected row was recorded.
///
/// Comparing the row with its expected state cannot reliably detect such a write.
fn may_have_written_hidden_column(expected: &ExpectedRow, change: &Change) -> bool {
    let entity = expected.entity;
    let is_comparable = |field: &str| {
        entity
            .image_columns()
            .any(|column| column.field == field && column.json_with.is_none())
            && expected
                .row
                .as_ref()
                .is_none_or(|row| row.image.contains_key(field))
    };
    let mut hidden = entity
        .model_columns()
        .filter(|column| !column.is_key && !column.is_ignored && !is_comparable(column.field));
    let old_key = change
        .recorded_before()
        .and_then(|before| key_from_image(entity, &before.image));
    let is_update_in_place = change.operation == Operation::Update
        && old_key.is_none_or(|old_key| Some(old_key) == key_from_pk(entity, &change.pk));
    match &change.changed {
        Some(assigned) if is_update_in_place => {
            hidden.any(|column| assigned.iter().any(|name| name == column.field))
        }
        // An insert, a delete or a move to this key replaces the whole row.
        _ => hidden.next().is_some(),
    }
}

/// Groups rows by entity, in the order in which the entities first appear.
fn group_by_entity<T>(rows: Vec<&T>, entity_of: fn(&T) -> &'static AnyEntity) -> Vec<Vec<&T>> {
    let ids = rows
        .iter()
        .map(|row| entity_of(row).id)
        .unique()
        .collect_vec();
    let mut groups = rows.into_iter().into_group_map_by(|row| entity_of(row).id);
    ids.iter().filter_map(|id| groups.remove(id)).collect()
}
