//! Loads the history of a row, and the changes that have a given header.
//!
//! A *label* is an entity's name in its events, such as `library.Loan`.

use std::collections::{BTreeSet, HashMap};
use std::marker::PhantomData;

use futures_util::FutureExt;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::IntoValueTuple;
use sea_orm::{ConnectionTrait, DbErr, ModelTrait, PrimaryKeyTrait, QueryResult};
use serde::Serialize;
use serde_json::value::RawValue;

use super::key_path::load_row_changes;
use super::timeline::{History, RowState};
use crate::capture::{
    self, AnyEntity, CapturedEntity, Code, Key, Row, TableName, matches_keys, resolve_stored_keys,
    select_rows, topic_patterns,
};
use crate::connection::{Conn, Kind};
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::image::{json_eq, parse_object};
use crate::history::change::keys::key_text;
use crate::history::change::order::sort_changes;
use crate::history::change::recorded::RecordedRow;
use crate::history::renames::{find_undeclared_label, has_former_template, oldest_events};
use crate::history::source::{
    check_readable, check_source, check_sources, check_visible, history_table, read_error,
    table_names,
};
use crate::history::warnings::warn_incomplete;
use crate::json::JsonText;
use crate::store::catalog::table_exists;
use crate::store::history::horizon::{self, Horizon};
use crate::store::history::{self as store, EventKey};
use crate::store::row_security::Command;

const FORMER_TEMPLATE: &str = "the entity has events from before its current `ordering_key` \
    template, which a lookup by row omits; use `history::with_key` to find them";

/// Loads the history of a row from the events that are still stored.
///
/// The history reaches back past changes of the primary key whose events show the old key. It omits
/// an earlier row whose key this row took in an update.
///
/// The result is unbounded: it holds all of the row's changes in memory. To read a long history,
/// use [`of_paged`](crate::history::of_paged).
///
/// The call also reads the row, to compare it with its last event. If the role may not read the
/// table, the call fails in a transaction. On a pool, only [`History::at`] fails, for times after
/// the last event.
///
/// # Errors
///
/// - [`Error::Unsupported`] if the entity has a `sink`, because no outbox stores its changes.
/// - [`Error::Unsupported`] if the entity lacks `history`, and uses `unordered`,
///   `ordering_key_with` or an `ordering_key` with a column outside the primary key. Only
///   [`with_key`](crate::history::with_key) finds the events of its rows.
/// - [`Error::Unsupported`] if several tenants share the outbox, or if the entity seems to have
///   been renamed without `renamed_from`.
/// - [`Error::Unsupported`] if neither the row nor an event is found, but the entity has events
///   from a former `ordering_key` template. Only `with_key` finds those. Another history that
///   may lack such events logs `hare.history_incomplete`.
/// - [`Error::Database`] or [`Error::Retryable`] if a query fails.
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn of<M>(row: &M, db: &impl ConnectionTrait) -> Result<History<M::Entity>, Error>
where
    M: ModelTrait,
    M::Entity: CapturedEntity,
{
    let key = row.get_primary_key_value();
    load(key.into_iter().collect(), Conn::new(db)).await
}

/// Loads the history of a row by its primary key, even if the row was deleted.
///
/// A deleted row is found only by the exact spelling of its key. For an erasure request, use
/// [`with_key`](crate::history::with_key), which finds more events.
///
/// If the row's key was changed, pass the new key. The history of the old key ends at the last
/// event before the change, and [`History::at`] fails for later times.
///
/// The result is unbounded: it holds all of the row's changes in memory. To read a long history,
/// use [`of_id_paged`](crate::history::of_id_paged).
///
/// # Errors
///
/// Returns the same errors as [`of`].
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn of_id<E: CapturedEntity>(
    id: impl Into<<E::PrimaryKey as PrimaryKeyTrait>::ValueType>,
    db: &impl ConnectionTrait,
) -> Result<History<E>, Error> {
    let key = id.into().into_value_tuple();
    load(key.into_iter().collect(), Conn::new(db)).await
}

/// Returns all changes that have the given header value, oldest first.
///
/// Use it to find the changes of one user or request, across all captured entities. Headers are set
/// with [`with_context`](crate::capture::with_context).
///
/// It scans every outbox table that has no [index on the header](crate::history#performance).
///
/// The result is unbounded: it holds all matching changes in memory. If there can be many, use
/// [`with_header_paged`](crate::history::with_header_paged).
///
/// # Errors
///
/// - [`Error::Validation`] if `value` cannot be serialised as JSON.
/// - [`Error::Unsupported`] if several tenants share the outbox.
/// - [`Error::Database`] or [`Error::Retryable`] if a query fails.
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn with_header<T: Serialize + ?Sized>(
    name: &str,
    value: &T,
    db: &impl ConnectionTrait,
) -> Result<Vec<Change>, Error> {
    let value = JsonText::of(value)?;
    load_with_header(Conn::new(db), name, value).boxed().await
}

/// Implements [`with_header`].
async fn load_with_header(
    conn: Conn<'_>,
    name: &str,
    value: JsonText,
) -> Result<Vec<Change>, Error> {
    let tables = event_tables(conn).await?;
    search_header(conn, &tables, name, &value).await
}

/// Returns the changes in `tables` that have the header `name` with this value, oldest first.
pub(super) async fn search_header(
    conn: Conn<'_>,
    tables: &[&TableName],
    name: &str,
    value: &JsonText,
) -> Result<Vec<Change>, Error> {
    let mut changes = Vec::new();
    for &outbox in tables {
        let names = table_names(conn, outbox);
        let filters = store::header_filters(conn, &names, name, value).await;
        let events = store::events_matching(conn, &names, &filters.map_err(read_error)?).await;
        // Check the header again, because the query only compares text and can return false
        // positives. On PostgreSQL, for example, a search for `7` also finds `"7"`.
        let matching = events
            .map_err(read_error)?
            .into_iter()
            .filter_map(|event| Change::from_stored(outbox, event))
            .filter(|change| has_header(change, name, value));
        changes.extend(matching);
    }
    check_sources(conn, &changes).await?;
    let mut changes = sort_changes(conn, changes).await.map_err(read_error)?;
    keep_times_monotonic_per_row(&mut changes);
    Ok(changes)
}

/// Returns the existing tables that hold the events of captured entities, sorted by name.
pub(super) async fn event_tables(conn: Conn<'_>) -> Result<Vec<&'static TableName>, Error> {
    let declared: BTreeSet<&'static TableName> = capture::all_captured()
        .filter(|entity| entity.code != Code::Sink)
        .flat_map(|entity| [&entity.outbox.table, history_table(entity)])
        .collect();
    let mut existing = Vec::new();
    for table in declared {
        check_readable(conn, table)?;
        // Skip a missing table. Some of the program's entities may be in another database.
        let names = table_names(conn, table);
        if table_exists(conn, &names).await.map_err(read_error)? {
            check_visible(conn, table, Command::Select).await?;
            existing.push(table);
        }
    }
    Ok(existing)
}

/// Applies [`keep_time_monotonic`] to the changes of each row.
pub(super) fn keep_times_monotonic_per_row(changes: &mut [Change]) {
    let mut latest_by_row = HashMap::new();
    for change in changes {
        let row = (change.model.clone(), change.pk.as_str().to_owned());
        let latest = latest_by_row.entry(row).or_insert(change.occurred_at);
        keep_time_monotonic(change, latest);
    }
}

/// Returns true if the change has the header `name` with this JSON value.
pub(super) fn has_header(change: &Change, name: &str, value: &JsonText) -> bool {
    let headers = parse_object(Some(&change.headers));
    let expected = value.parse::<Box<RawValue>>();
    match (headers.get(name), expected) {
        (Some(actual), Ok(expected)) => json_eq(actual, &expected),
        _ => false,
    }
}

/// Keeps a row's change times from decreasing after a clock step or a failover.
///
/// `latest` is the time of the row's previous change. Both `latest` and the change's time are set
/// to the later of the two.
pub(super) fn keep_time_monotonic(change: &mut Change, latest: &mut DateTimeUtc) {
    *latest = change.occurred_at.max(*latest);
    change.occurred_at = *latest;
}

/// Loads the history of the row with this primary key.
async fn load<E: CapturedEntity>(key: Key, conn: Conn<'_>) -> Result<History<E>, Error> {
    let (changes, current) = load_changes_and_state(conn, E::captured(), &key)
        .boxed()
        .await?;
    with_horizon(conn, changes, current).await
}

/// Reads the horizon, and returns the history that consists of `changes` and `current`.
pub(super) async fn with_horizon<E: CapturedEntity>(
    conn: Conn<'_>,
    changes: Vec<Change>,
    current: RowState,
) -> Result<History<E>, Error> {
    Ok(History {
        changes,
        current,
        // The horizon is the time up to which events may have been deleted. Read it after the
        // events: a cleanup raises the horizon before it deletes, so this horizon covers every
        // deleted event that is missing from `changes`.
        horizon: load_horizon(conn, E::captured()).boxed().await?,
        loaded_at: chrono::Utc::now(),
        entity: PhantomData,
    })
}

/// Returns a row's changes, oldest first, and its current state in its table.
async fn load_changes_and_state(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: &Key,
) -> Result<(Vec<Change>, RowState), Error> {
    let mut changes = load_row_changes(conn, entity, key).await?;
    check_source(conn, entity, history_table(entity)).await?;
    let row = load_current_row(conn, entity, key, !changes.is_empty()).await?;
    // Events are looked up by exact spelling, so switch to the table's spelling if `key` has no
    // events. If it has some, return that history.
    let mut key = key;
    if changes.is_empty()
        && let Some(stored_key) = row.other_spelling(entity, key)?
    {
        key = stored_key;
        changes = load_row_changes(conn, entity, key).await?;
    }
    let mut state = row.state_under(entity, key)?;
    if may_lack_last_change(entity, &changes, &state) {
        let last_id = changes.last().map(|last| last.event_id);
        changes = load_row_changes(conn, entity, key).await?;
        if changes.last().map(|last| last.event_id) != last_id {
            state = RowState::Unknown;
        }
    }
    let mut latest = DateTimeUtc::MIN_UTC;
    for change in &mut changes {
        keep_time_monotonic(change, &mut latest);
    }
    check_earlier_events(conn, entity, key, changes.first(), &state).await?;
    Ok((changes, state))
}

/// Returns true if there are no changes, or if the last one disagrees with the `current` row.
///
/// A write may then have committed between reading the events and reading the row, so the caller
/// reads the events again. If a new one has appeared, it must discard `current`, which may have
/// been read before or after that write.
pub(super) fn may_lack_last_change(
    entity: &AnyEntity,
    changes: &[Change],
    current: &RowState,
) -> bool {
    let last = changes.last();
    last.is_none_or(|last| RowState::after(last).contradicts(current, entity))
}

/// Looks for the reason if a history's `first` change is not the row's insert. Fails for an
/// undeclared rename, or if a former ordering key template may hide that the row ever existed.
pub(super) async fn check_earlier_events(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: &Key,
    first: Option<&Change>,
    current: &RowState,
) -> Result<(), Error> {
    if first.is_some_and(Change::creates_row) {
        return Ok(());
    }
    let sample = oldest_events(conn, entity).await?;
    if has_former_template(conn, entity, &sample).await? {
        if first.is_none() && matches!(current, RowState::Absent) {
            let what = format!("determine whether a row of `{}` existed", entity.label);
            return Err(Error::cannot(what, FORMER_TEMPLATE));
        }
        warn_incomplete(entity, FORMER_TEMPLATE);
    }
    let earliest = first.map_or_else(|| current.clone(), RowState::before);
    check_undeclared_rename(conn, entity, &[(key.clone(), earliest)], &sample).await
}

/// Fails if a row seems to have earlier events under a label that the entity does not declare.
/// `rows` has the key and the earliest known state of each.
pub(super) async fn check_undeclared_rename(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    rows: &[(Key, RowState)],
    sample: &[EventKey],
) -> Result<(), Error> {
    let rows = Vec::from_iter(rows.iter().map(|(key, earliest)| match earliest {
        RowState::Present(recorded) => (key, Some(recorded)),
        _ => (key, None),
    }));
    let Some(label) = find_undeclared_label(conn, entity, &rows, sample).await? else {
        return Ok(());
    };
    Err(Error::cannot(
        format!("load the history of a row of `{}`", entity.label),
        format!(
            "the row has earlier events under the name `{label}`; add `renamed_from(\"{label}\")` \
             to the entity's capture options"
        ),
    ))
}

/// Returns the entity's horizon: the time up to which its events may have been deleted.
pub(super) async fn load_horizon(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
) -> Result<Horizon, Error> {
    let names = table_names(conn, history_table(entity));
    horizon::read(conn, &names, topic_patterns(entity))
        .await
        .map_err(read_error)
}

/// The result of reading a row from its table.
pub(super) struct CurrentRow {
    state: RowState,
    /// The primary key as the table spells it. `None` unless the row was found and decoded.
    pub(super) stored_key: Option<Key>,
}

impl CurrentRow {
    /// Returns the row's key if the table spells it differently from `key`. Under a
    /// case-insensitive collation, for example, `"ada"` finds the row `"Ada"`.
    fn other_spelling(&self, entity: &'static AnyEntity, key: &Key) -> Result<Option<&Key>, Error> {
        let Some(stored_key) = &self.stored_key else {
            return Ok(None);
        };
        let differs = key_text(entity, stored_key.clone())? != key_text(entity, key.clone())?;
        Ok(differs.then_some(stored_key))
    }

    /// Returns the state of the row whose key is spelled exactly like `key`.
    pub(super) fn state_under(
        &self,
        entity: &'static AnyEntity,
        key: &Key,
    ) -> Result<RowState, Error> {
        Ok(match self.other_spelling(entity, key)? {
            Some(_) => RowState::Absent,
            None => self.state.clone(),
        })
    }

    fn decode(entity: &'static AnyEntity, result: &QueryResult) -> Result<Self, Error> {
        let row = Row::read(entity, result).map_err(read_error)?;
        Ok(Self {
            state: RowState::Present(RecordedRow::from_row(&row)?),
            stored_key: Some(row.key()),
        })
    }

    fn without_key(state: RowState) -> Self {
        Self {
            state,
            stored_key: None,
        }
    }
}

/// Reads a row from its table.
///
/// If `has_events` is false, every failure is an error. If it is true, the history is useful even
/// without the row, so missing RBAC permission, a failed query on a pool and a row that the entity
/// cannot decode give [`RowState::Unreadable`]. They are not logged, because they can quote values.
pub(super) async fn load_current_row(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: &Key,
    has_events: bool,
) -> Result<CurrentRow, Error> {
    let permission = check_readable(conn, &entity.table);
    let unreadable = || Ok(CurrentRow::without_key(RowState::Unreadable));
    if has_events && permission.is_err() {
        return unreadable();
    }
    permission?;
    let result = match select_row(conn, entity, key).await {
        Ok(Some(result)) => result,
        Ok(None) => return Ok(CurrentRow::without_key(RowState::Absent)),
        // Tolerate a failed query only on a pool. In a transaction, PostgreSQL rejects all
        // statements after an error, so the caller's next query would fail anyway.
        Err(_) if has_events && matches!(conn.kind(), Kind::Pool(_)) => return unreadable(),
        Err(source) => return Err(read_error(source)),
    };
    match CurrentRow::decode(entity, &result) {
        Err(_) if has_events => unreadable(),
        decoded => decoded,
    }
}

/// Selects the row with this primary key, without locking it.
async fn select_row(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: &Key,
) -> Result<Option<QueryResult>, DbErr> {
    // SQLite can store a key such as a timestamp in several formats. Find the one in the table.
    let stored = resolve_stored_keys(conn, entity, vec![key.clone()]).await?;
    let select = select_rows(entity, conn.backend(), true)
        .cond_where(matches_keys(conn.backend(), entity, &stored))
        .take();
    conn.query_one(&select).await
}
