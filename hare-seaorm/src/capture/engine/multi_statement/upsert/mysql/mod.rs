//! Runs an upsert on MySQL, which has no `RETURNING`.
//!
//! The statement records the existing rows that it conflicts with, which yields their before images
//! (see `conflicts.rs`). The after images of the inserted and updated rows are read afterwards. If
//! the new rows could not be identified after a single statement, each row is upserted separately.

mod conflicts;
mod unique_key;

use std::collections::{HashMap, HashSet};

use itertools::Itertools;
use sea_orm::sea_query::OnConflict;
use sea_orm::{Condition, DbBackend, DbErr, ExecResult};

use self::conflicts::{ConflictingRow, Recording, execute_recording_conflicts, read_conflicts};
use self::unique_key::UniqueKey;
use crate::capture::data::{AnyEntity, Key, Row, key_from_json};
use crate::capture::engine::assignments::upserted_fields;
use crate::capture::engine::emit::{EventBatch, build_events, emit};
use crate::capture::engine::find::keys::{DistinctKeys, missed_rows, padded};
use crate::capture::engine::find::mysql::Index;
use crate::capture::engine::find::{Reader, RowOrKey, read_by_keys};
use crate::capture::engine::multi_statement::mysql_insert::{
    KeySource, RowGroup, build_insert, check_explicit_keys, group_by_key_source,
    read_by_generated_keys,
};
use crate::capture::engine::multi_statement::mysql_insert_result::{
    IdSource, InsertedRows, reject_split_of_id_reader,
};
use crate::capture::engine::multi_statement::resolve::ResolvedInsert;
use crate::capture::engine::multi_statement::statement_time::StatementTime;
use crate::capture::engine::multi_statement::writer::Writer;
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::write::ResultMode;
use crate::capture::engine::zero_key::ZeroKey;
use crate::capture::sql::{Assignment, Conflict, InsertParts};
use crate::connection::LastResultUse;
use crate::error::Error;
use crate::sql::Fragment;
use crate::transaction::Written;

/// Runs an `INSERT ... ON DUPLICATE KEY UPDATE` and emits its events.
pub(crate) async fn run(
    writer: &Writer<'_>,
    insert: &ResolvedInsert<'_>,
) -> Result<Written<Outcome>, DbErr> {
    let Writer { conn, entity, .. } = *writer;
    let parts = insert.parts;
    // Only an upsert from a SELECT lists no rows, and `resolve` has already rejected it.
    let rows = parts.rows.as_deref().unwrap_or_default();
    let zero = ZeroKey::of(conn, entity, parts).await?;
    let indexes = insert.indexes.as_deref().unwrap_or_default();
    // Use `Count` instead of `writer.mode`, to read whole rows only if the events need them.
    let whole_rows = ResultMode::Count.needs_whole_rows(entity);
    let upsert = Upsert {
        reader: Reader::new(conn, entity, whole_rows),
        parts,
        zero,
        sets_id: LastResultUse::of(writer.plan.write.body.as_str(), DbBackend::MySql).sets_id,
        unique_keys: UniqueKey::all_of(entity, indexes, zero)?,
    };

    let mut written = WrittenRows::default();
    let write = &writer.plan.write;
    let is_split = !upsert.can_run_as_one_statement(rows)?;
    let time = StatementTime::of(conn, write, is_split).await?;
    if is_split {
        let groups = group_by_key_source(entity, parts, rows, zero)?;
        let is_generated = |group: &RowGroup<'_>| matches!(group.key_source, KeySource::Generated);
        if upsert.sets_id || groups.iter().any(is_generated) {
            reject_split_of_id_reader(entity, write)?;
        }
        let mut earlier_id = None;
        for (number, row) in (1..).zip(rows.chunks(1)) {
            let statement = upsert.statement_for(row);
            let reports_key = number == rows.len()
                && writer.mode == ResultMode::InsertId
                && entity.generates_keys
                && written.inserted.needs_last_key();
            if reports_key {
                earlier_id = conn.save_last_id().await?.id();
            }
            upsert
                .execute(statement, row, reports_key, &time, &mut written)
                .await?;
        }
        conn.set_last_id(written.inserted.id_of_split().or(earlier_id))
            .await?;
    } else {
        upsert
            .execute(write.body.clone(), rows, false, &time, &mut written)
            .await?;
    }

    let events = written.events(entity, parts.assignments());
    let outcome = written.inserted.into_outcome(entity, writer.mode)?;
    // Free the images before the events are written.
    drop(written.updated);
    emit(conn, events, outcome).await
}

/// An upsert, with the facts about its table that are needed to find its rows again.
struct Upsert<'a> {
    reader: Reader<'a>,
    parts: &'a InsertParts,
    zero: ZeroKey,
    /// Whether the statement calls `LAST_INSERT_ID(expr)`.
    sets_id: bool,
    /// Empty for an upsert of one row, for which the indexes are not read.
    unique_keys: Vec<UniqueKey>,
}

impl Upsert<'_> {
    /// Returns `true` if the new rows can be identified after one statement has written all `rows`.
    ///
    /// This is always true for one row. Several rows must meet two conditions. First, they can be
    /// looked up: all primary keys are explicit, or every row has values for a unique key. Second,
    /// they do not conflict with each other.
    fn can_run_as_one_statement(&self, rows: &[Vec<Fragment>]) -> Result<bool, Error> {
        if rows.len() < 2 {
            return Ok(true);
        }
        let has_explicit_keys = matches!(self.key_source(rows)?, Some(KeySource::Explicit(_)));
        let can_find_rows =
            has_explicit_keys || rows.iter().all(|row| self.first_unique_key(row).is_some());
        let may_conflict = |key: &UniqueKey| key.may_conflict_among(self.parts, rows);
        Ok(can_find_rows && !self.unique_keys.iter().any(may_conflict))
    }

    /// Returns the source that the primary keys of all `rows` share, or `None` if some keys are
    /// explicit and some are generated.
    fn key_source(&self, rows: &[Vec<Fragment>]) -> Result<Option<KeySource>, Error> {
        let mut groups = group_by_key_source(self.reader.entity, self.parts, rows, self.zero)?;
        let only_group = groups.pop().filter(|_| groups.is_empty());
        Ok(only_group.map(|group| group.key_source))
    }

    /// Finds the first unique key for which `row` has all values. Returns its index in
    /// `unique_keys`, and the condition that matches the row by that key.
    fn first_unique_key(&self, row: &[Fragment]) -> Option<(usize, Condition)> {
        self.unique_keys
            .iter()
            .enumerate()
            .find_map(|(index, key)| {
                let condition = key.condition_for(self.reader.entity, self.parts, row)?;
                Some((index, condition))
            })
    }

    /// Builds an upsert of only `rows`, which handles conflicts as the caller's statement does.
    fn statement_for(&self, rows: &[Vec<Fragment>]) -> Fragment {
        let mut statement = build_insert(self.reader.entity, &self.parts.columns, rows);
        statement.on_conflict(match &self.parts.conflict {
            Conflict::Updates(assignments) => {
                let mut on_conflict = OnConflict::new();
                for Assignment { column, expr } in assignments {
                    on_conflict.value(column.clone(), expr.clone().into_expr(DbBackend::MySql));
                }
                on_conflict
            }
            Conflict::Fails | Conflict::Skips => {
                let key = self.reader.entity.key().map(|column| column.name);
                OnConflict::new().do_nothing_on(key).to_owned()
            }
        });
        Fragment::of(&statement, DbBackend::MySql)
    }

    /// Executes `statement`, which upserts `rows`, and adds the rows that it wrote to `written`.
    /// For `reports_key`, see [`Recording`].
    async fn execute(
        &self,
        statement: Fragment,
        rows: &[Vec<Fragment>],
        reports_key: bool,
        time: &StatementTime,
        written: &mut WrittenRows,
    ) -> Result<(), DbErr> {
        let Reader { conn, entity, .. } = self.reader;
        let key_source = self.key_source(rows)?;
        let has_explicit_keys = matches!(key_source, Some(KeySource::Explicit(_)));
        let is_mixed = key_source.is_none();
        let recording = Recording {
            has_explicit_keys,
            reports_key,
        };
        let result =
            execute_recording_conflicts(conn, entity, statement, self.parts, recording, time)
                .await?;
        let conflicts = read_conflicts(conn, entity).await?;
        let conflict_keys: Vec<Key> = conflicts
            .iter()
            .map(|conflict| key_from_json(entity, conflict.row.get()))
            .collect::<Result<_, _>>()?;
        DistinctKeys::default().check(entity, &conflict_keys)?;

        let inserted = self
            .read_inserted_rows(rows, key_source, &result, &conflicts, &conflict_keys)
            .await?;
        let after_images = self.read_updated_rows(&conflict_keys).await?;
        let updated = pair_images(&conflicts, &conflict_keys, after_images)?;
        written.updated.extend(updated);
        let source = if !has_explicit_keys && !inserted.is_empty() {
            IdSource::Generated
        } else if self.sets_id && !conflicts.is_empty() {
            IdSource::Function
        } else {
            IdSource::LastRow
        };
        if reports_key && !conflicts.is_empty() {
            conn.record_library_id(result.last_insert_id());
        }
        let may_have_generated = is_mixed && !inserted.is_empty();
        written.inserted.add(conn, inserted, result, source);
        if may_have_generated {
            // All new rows may have explicit keys, which do not become the session's id.
            conn.record_own_id(None);
        }
        Ok(())
    }

    /// Reads the rows that a statement inserted: the `rows` that had no conflict. `conflict_keys`
    /// holds the primary key of each existing row in `conflicts`.
    ///
    /// Fails if the number of rows found is not `rows.len()` minus the number of conflicts.
    async fn read_inserted_rows(
        &self,
        rows: &[Vec<Fragment>],
        key_source: Option<KeySource>,
        result: &ExecResult,
        conflicts: &[ConflictingRow],
        conflict_keys: &[Key],
    ) -> Result<Vec<RowOrKey>, DbErr> {
        let new_count = rows.len().saturating_sub(conflicts.len());
        if new_count == 0 {
            return Ok(Vec::new());
        }
        let inserted = match key_source {
            Some(KeySource::Explicit(keys)) => {
                check_explicit_keys(&self.reader, &keys, result).await?;
                self.read_by_explicit_keys(keys, conflicts).await?
            }
            // Generated keys are only known to be consecutive if every row was inserted.
            Some(KeySource::Generated) if conflicts.is_empty() => {
                read_by_generated_keys(&self.reader, result, new_count as u64).await?
            }
            Some(KeySource::Generated) | None => {
                let mut found = self.read_by_unique_keys(rows).await?;
                let existing: HashSet<&Key> = conflict_keys.iter().collect();
                found.retain(|row| !existing.contains(&row.key()));
                found
            }
        };
        if inserted.len() != new_count {
            return Err(Error::unsupported(
                format!(
                    "an upsert of `{}` whose new rows cannot be read back",
                    self.reader.entity.label
                ),
                "a row conflicts with several existing rows, or its key is stored in a different format; \
                 insert the rows one by one, or set their keys in the format that the database stores",
            )
            .into());
        }
        Ok(inserted)
    }

    /// Reads the rows with `keys`, except for the keys that a conflict kept from being inserted.
    async fn read_by_explicit_keys(
        &self,
        mut keys: Vec<Key>,
        conflicts: &[ConflictingRow],
    ) -> Result<Vec<RowOrKey>, DbErr> {
        let not_inserted: HashSet<Key> = conflicts
            .iter()
            .map(|conflict| key_from_json(self.reader.entity, conflict.proposed_key.get()))
            .collect::<Result<_, _>>()?;
        // Do not look up the keys that were not inserted. If the conflict was on another unique
        // key, the proposed key may have no row, and the lookup would take a gap lock.
        keys.retain(|key| !not_inserted.contains(key));
        let mut found = self.reader.read_in_order(&keys).await?;
        found.retain(|row| !not_inserted.contains(&row.key()));
        Ok(found)
    }

    /// Reads the stored row for each of `rows`, by its [first unique key](Self::first_unique_key).
    async fn read_by_unique_keys(&self, rows: &[Vec<Fragment>]) -> Result<Vec<RowOrKey>, DbErr> {
        let mut conditions_by_key = vec![Vec::new(); self.unique_keys.len()];
        for (index, condition) in rows.iter().filter_map(|row| self.first_unique_key(row)) {
            conditions_by_key[index].push(condition);
        }
        let any_of = |list: &[Condition]| {
            let list = padded(list.to_vec(), DbBackend::MySql);
            list.into_iter().fold(Condition::any(), Condition::add)
        };
        let mut found = Vec::new();
        for (key, conditions) in self.unique_keys.iter().zip(conditions_by_key) {
            let columns = Vec::from_iter(key.columns.iter().map(|column| column.name.as_str()));
            let index = Index {
                name: &key.name,
                columns: &columns,
            };
            let rows = self.reader.read_by_unique_key(index, &conditions, any_of);
            found.extend(rows.await?);
        }
        Ok(found)
    }

    /// Returns the after images of the conflicting rows with these keys. The map is empty if the
    /// upsert skips conflicting rows.
    async fn read_updated_rows(&self, keys: &[Key]) -> Result<HashMap<Key, RowOrKey>, DbErr> {
        let Reader { conn, entity, .. } = self.reader;
        if !self.parts.may_update() {
            return Ok(HashMap::new());
        }
        if self.reader.whole_rows {
            let found = read_by_keys(conn, entity, keys, true, None).await?;
            if !keys.iter().all(|key| found.contains_key(key)) {
                return Err(missed_rows(&entity.table).into());
            }
            return Ok(found);
        }
        Ok(keys
            .iter()
            .map(|key| (key.clone(), RowOrKey::Key(key.clone())))
            .collect())
    }
}

/// The rows that the statements of one upsert have written.
///
/// They cannot be a field of [`Upsert`], which is borrowed across awaits and must therefore be
/// `Sync`. `Row` is not `Sync`.
#[derive(Default)]
struct WrittenRows {
    inserted: InsertedRows,
    updated: Vec<UpdatedRow>,
}

impl WrittenRows {
    /// Builds the insert events and then the update events, for the operations that `entity`
    /// captures.
    fn events(
        &self,
        entity: &'static AnyEntity,
        assignments: &[Assignment],
    ) -> Result<EventBatch, Error> {
        let assigned_fields = upserted_fields(entity, assignments);
        let inserts = self.inserted.rows.iter().map(|row| row.inserted(entity));
        let updates = self.updated.iter().map(|row| {
            let mut update = row.after.updated(entity);
            update.changed = Some(assigned_fields.clone());
            update.set_old_row(row.before.row());
            update
        });
        let changes: Vec<_> = inserts
            .chain(updates)
            .filter(|change| entity.observes(change.operation))
            .collect();
        build_events(entity, &changes)
    }
}

/// The before and after images of one update.
struct UpdatedRow {
    before: RowOrKey,
    after: RowOrKey,
}

/// Pairs each conflict with its after image, in the order of `conflicts`. `keys` holds the primary
/// key of each conflict. `after_images` is empty if the upsert skips conflicting rows.
///
/// If a row was updated twice, `after_images` holds only its final state. The after image of the
/// first update is the before image of the second, so the conflicts are processed in reverse.
fn pair_images(
    conflicts: &[ConflictingRow],
    keys: &[Key],
    mut after_images: HashMap<Key, RowOrKey>,
) -> Result<Vec<UpdatedRow>, Error> {
    let repeated_keys: HashSet<&Key> = keys.iter().duplicates().collect();
    let mut updated = Vec::with_capacity(conflicts.len());
    for (conflict, key) in conflicts.iter().zip(keys).rev() {
        let Some(after) = after_images.remove(key) else {
            continue;
        };
        let before = before_image(conflict, &after)?;
        if repeated_keys.contains(key) {
            // `before` is also the after image of this row's previous update. `RowOrKey` cannot be
            // cloned, so decode the image a second time.
            after_images.insert(key.clone(), before_image(conflict, &after)?);
        }
        updated.push(UpdatedRow { before, after });
    }
    updated.reverse();
    Ok(updated)
}

/// Decodes the row that `conflict` recorded, or returns only its key if `after` is only a key.
fn before_image(conflict: &ConflictingRow, after: &RowOrKey) -> Result<RowOrKey, Error> {
    match after {
        RowOrKey::Row(after) => Row::from_json(after, conflict.row.get()).map(RowOrKey::Row),
        RowOrKey::Key(key) => Ok(RowOrKey::Key(key.clone())),
    }
}
