//! Undoing changes: what was inserted is deleted, what was deleted inserted, what was updated set back, the newest change first.
//!
//! Invariant: a row is written only if it is as the last of these changes left it. All rows are locked and looked at before the first is
//! written, and everything is one transaction. Tested in `tests/history/undo.rs`.

use std::any::TypeId;
use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, HashSet};

use sea_orm::{ConnectionTrait, DbBackend, DbErr};
use uuid::Uuid;

use super::change::Change;
use super::image::{Image, agree, image_in, key_in, key_of, key_text, text_of};
use super::order::{entity_of, in_order};
use super::read::names_of;
use super::steps::{Step, What, most_at_once, run};
use crate::capture::registry::TableName;
use crate::capture::{
    AnyEntity, ForeignKey, Key, LockFor, as_stored, by_keys, check_capture, chunk_of, foreign_keys, route,
};
use crate::connection::{Conn, Kind, begin, report_rollback};
use crate::error::Error;
use crate::store::history as store;
use crate::transaction::{Written, atomic};

/// Undoes changes, all or none: those of a request, or the last ones of a row.
///
/// Rows that were inserted are deleted, deleted ones are there again with what was deleted along with them, links too, and updated ones have
/// their old values. Each is a captured write, with an event of its own and the headers that surround this call; SeaORM's hooks are not run.
/// On a pool it is one transaction, in a transaction one savepoint.
///
/// ```
/// # use hare_seaorm::capture::{ContextHeaders, with_context};
/// # use hare_seaorm::history;
/// # async fn undo(db: &sea_orm::DatabaseConnection, request: &str) -> Result<(), Box<dyn std::error::Error>> {
/// let changes = history::with_header("request", request, db).await?;
/// let who = ContextHeaders::new().header("user", "Ada")?;
/// with_context(who, history::undo(&changes, db)).await?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// [`Error::Unsupported`], before anything is written, if a row was changed since by somebody else, or the events do not hold what is needed:
/// it takes `payload = "before_and_after"`, for a deleted row every column that is not generated, for an updated one those that were set. The same
/// if other rows would go with one that is deleted. The database's own, such as for a unique key that another row has taken. Nothing of it is left.
/// # Cancel safety
/// As every captured write: dropped half-way on a pool, nothing is kept; a [`Transaction`](crate::Transaction) can only be rolled back
/// afterwards.
pub async fn undo<C: ConnectionTrait>(changes: &[Change], db: &C) -> Result<(), DbErr> {
    let conn = Conn::new(db);
    if changes.is_empty() || conn.is_mock() {
        return Ok(());
    }
    let changes = in_order(conn, changes.to_vec()).await?;
    let generated = generated_columns(conn, &changes).await?;
    let plan = Plan::of(changes, &generated, conn.backend())?;
    for step in &plan.steps {
        route(conn, step.entity, step.operation())?;
        check_capture(conn, step.entity)?;
    }
    let Kind::Pool(pool) = conn.kind() else {
        let undone = atomic(conn, move |conn| {
            Box::pin(async move { plan.run(conn.inside_a_write()).await.map(Written::nothing) })
        });
        return undone.await;
    };
    let transaction = begin(pool).await?;
    match plan.run(Conn::new(&transaction)).await {
        Ok(()) => transaction.commit().await,
        Err(cause) => {
            report_rollback(transaction.rollback().await);
            Err(cause)
        }
    }
}

/// The columns of each table that only the database can write.
type Generated = HashMap<&'static TableName, Vec<String>>;

async fn generated_columns(conn: Conn<'_>, changes: &[Change]) -> Result<Generated, DbErr> {
    let mut generated = Generated::new();
    for change in changes {
        if let Some(entity) = entity_of(change)
            && let Entry::Vacant(table) = generated.entry(&entity.table)
        {
            let columns = store::generated_columns(conn, &names_of(conn, &entity.table)).await?;
            table.insert(columns);
        }
    }
    Ok(generated)
}

/// What is written, in its order, and what must be there before.
struct Plan {
    steps: Vec<Step>,
    rows: Vec<Expected>,
    /// The events of the changes.
    events: HashSet<Uuid>,
}

/// A row as the last of its changes left it, under each key that it had.
struct Expected {
    entity: &'static AnyEntity,
    what: What,
    key: Key,
    key_text: String,
    image: Option<Image>,
    outbox: TableName,
    ordering_key: Option<String>,
    /// The sequence of its first change.
    first: i64,
    /// The sequence of the change that gave it another key, if that is undone, too: then it is not looked for under this one.
    moved: Option<i64>,
}

/// What to do where somebody else has written a row.
const WAY_OUT: &str = "undo that, too, or write the row yourself";

impl Plan {
    fn of(changes: Vec<Change>, generated: &Generated, backend: DbBackend) -> Result<Self, Error> {
        let mut plan = Self {
            steps: Vec::new(),
            rows: Vec::new(),
            events: changes.iter().map(|change| change.event_id).collect(),
        };
        // The rows as they are once the changes so far are undone, each with the sequence of the one that was undone last.
        let mut now: HashMap<(TypeId, String), (Option<Image>, i64)> = HashMap::new();
        let mut first: HashMap<(TypeId, String), i64> = HashMap::new();
        for change in changes.iter().rev().filter(|change| !change.is_snapshot) {
            let what = What::of(change);
            let entity = entity_of(change).ok_or_else(|| {
                what.refused("no captured entity that is linked into this program has that name")
            })?;
            let [before, after] = change.images().map_err(|side| {
                what.refused(format!(
                    "the event does not hold the row {side} it: it was erased, or the entity's declaration had another `payload` than \
                     \"before_and_after\""
                ))
            })?;
            let key = key_in(entity, &change.pk).ok_or_else(|| {
                what.refused("the primary key has another type since; write the row yourself")
            })?;
            let text = key_text(entity, key.clone())?;
            let sequence = change.place.sequence;
            let next = now.get(&(entity.id, text.clone()));
            if next.is_some_and(|(state, _)| !are_one(state.as_ref(), after.as_ref())) {
                let reason =
                    format!("somebody else has changed the row before the next of these changes; {WAY_OUT}");
                return Err(what.refused(reason));
            }
            // Later events of the row are not found.
            if next.is_none()
                && change.place.ordering_key.is_none()
                && let Some(after) = &after
                && let Some(unseen) = entity.stored().find(|column| !after.contains_key(column.field))
            {
                return Err(what.lacks(unseen.field));
            }
            let is_last_under_key = first.insert((entity.id, text.clone()), sequence).is_none();
            if is_last_under_key {
                plan.rows.push(Expected {
                    entity,
                    what: what.clone(),
                    key: key.clone(),
                    key_text: text.clone(),
                    image: after.clone(),
                    outbox: change.place.outbox.clone(),
                    ordering_key: change.place.ordering_key.clone(),
                    first: 0,
                    moved: next.map(|(_, moved)| *moved),
                });
            }
            let old_key = before.as_ref().and_then(|before| key_of(entity, before));
            let old_key = old_key.unwrap_or_else(|| key.clone());
            let old_text = key_text(entity, old_key.clone())?;
            now.insert((entity.id, text), (None, sequence));
            now.insert((entity.id, old_text), (before.clone(), sequence));
            let (keys, images) = ((old_key, key), (before, after));
            let generated = generated.get(&entity.table).map(Vec::as_slice);
            let generated = generated.unwrap_or_default();
            plan.steps
                .extend(Step::of(entity, what, change, keys, images, generated, backend)?);
        }
        for row in &mut plan.rows {
            let first = first.get(&(row.entity.id, row.key_text.clone()));
            row.first = first.copied().unwrap_or_default();
        }
        Ok(plan)
    }

    async fn run(self, conn: Conn<'_>) -> Result<(), DbErr> {
        self.check_rows(conn).await?;
        self.check_events(conn).await?;
        let keys = foreign_keys(conn).await?;
        for alike in self.steps.chunk_by(Step::is_alike) {
            let Some(Step { entity, .. }) = alike.first() else {
                continue;
            };
            let to_table: Vec<&ForeignKey> = keys.to(&entity.table).collect();
            for alike in alike.chunks(most_at_once(entity)) {
                run(conn, &to_table, alike).await?;
            }
        }
        Ok(())
    }

    /// Locks the rows, and looks whether they are as they were left.
    async fn check_rows(&self, conn: Conn<'_>) -> Result<(), DbErr> {
        let mut entities: Vec<&'static AnyEntity> = Vec::new();
        for row in &self.rows {
            if !entities.iter().any(|known| known.id == row.entity.id) {
                entities.push(row.entity);
            }
        }
        for entity in entities {
            let of_entity = |row: &&Expected| row.entity.id == entity.id && row.moved.is_none();
            let rows: Vec<&Expected> = self.rows.iter().filter(of_entity).collect();
            for rows in rows.chunks(chunk_of(entity)) {
                let keys: Vec<Key> = rows.iter().map(|row| row.key.clone()).collect();
                let keys = as_stored(conn, entity, keys).await?;
                let found = by_keys(conn, entity, &keys, true, Some(LockFor::Delete)).await?;
                let mut now = HashMap::with_capacity(found.len());
                for (key, seen) in found {
                    let text = seen.row().map(text_of).transpose()?;
                    now.insert(key_text(entity, key)?, image_in(text.as_ref()));
                }
                for row in rows {
                    if !are_one(now.get(&row.key_text), row.image.as_ref()) {
                        let reason = format!("somebody else has changed the row since; {WAY_OUT}");
                        return Err(row.what.refused(reason).into());
                    }
                }
            }
        }
        Ok(())
    }

    /// Looks for other changes of the rows since the first of these: of columns that events do not hold, above all.
    async fn check_events(&self, conn: Conn<'_>) -> Result<(), DbErr> {
        let mut outboxes: HashMap<&TableName, Vec<&Expected>> = HashMap::new();
        for row in &self.rows {
            outboxes.entry(&row.outbox).or_default().push(row);
        }
        for (outbox, rows) in outboxes {
            let keys = rows.iter().filter_map(|row| row.ordering_key.clone());
            let keys: Vec<String> = keys.collect::<BTreeSet<_>>().into_iter().collect();
            let first = rows.iter().map(|row| row.first).min();
            let rows: HashMap<(TypeId, &str), &Expected> = rows
                .into_iter()
                .map(|row| ((row.entity.id, &*row.key_text), row))
                .collect();
            let (names, first) = (names_of(conn, outbox), first.unwrap_or_default());
            let events = store::of_keys(conn, &names, &keys, first, true).await?;
            let others = events
                .into_iter()
                .filter(|event| !self.events.contains(&event.id));
            let others = others.filter_map(|event| Change::of(outbox, event));
            for other in others.filter(|other| !other.is_snapshot) {
                let Some(entity) = entity_of(&other) else {
                    continue;
                };
                let key = key_in(entity, &other.pk).and_then(|key| key_text(entity, key).ok());
                let row = rows.get(&(entity.id, key.as_deref().unwrap_or_default()));
                let sequence = other.place.sequence;
                // Once the row has another key, somebody else's may have had this one.
                let is_before_move = |row: &Expected| row.moved.is_none_or(|moved| sequence < moved);
                if let Some(row) = row.filter(|row| sequence > row.first && is_before_move(row)) {
                    let reason = format!(
                        "somebody else has changed the row since, as the event {} tells; {WAY_OUT}",
                        other.event_id
                    );
                    return Err(row.what.refused(reason).into());
                }
            }
        }
        Ok(())
    }
}

fn are_one(one: Option<&Image>, other: Option<&Image>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => agree(one, other),
        (None, None) => true,
        _ => false,
    }
}
