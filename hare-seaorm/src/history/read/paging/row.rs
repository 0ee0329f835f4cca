//! Reads one page of a row's history.
//!
//! The row's state at a given time depends only on the horizon and the two changes around that
//! time. A page therefore keeps the change that follows it, and delegates to a [`History`] of the
//! neighbouring changes.

use derive_where::derive_where;
use futures_util::FutureExt;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::IntoValueTuple;
use sea_orm::{ConnectionTrait, EntityTrait, ModelTrait, PrimaryKeyTrait};

use super::cursor::{Cursor, Position, RowPosition, fingerprint, mismatch_error};
use super::options::{PageBuffer, PageOptions};
use crate::capture::{AnyEntity, CapturedEntity, Key};
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::keys::key_text;
use crate::history::read::key_path::KeyPath;
use crate::history::read::load::{
    check_earlier_events, keep_time_monotonic, load_current_row, may_lack_last_change, with_horizon,
};
use crate::history::read::timeline::{History, RowState, split_at};
use crate::history::source::{check_readable, check_source, history_table};
use crate::store::history::Direction;

/// Loads one page of a row's history. This is the bounded form of [`of`](crate::history::of).
///
/// The pages return the same changes as `of`, oldest first. They are separate reads, so a later
/// page includes changes that were made in the meantime. Later pages do not follow a change of the
/// primary key that is made after the first page was read.
///
/// To find changes of the primary key, the first page reads through all of the row's events, a few
/// at a time. It takes as long as `of`. Each later page reads only its own events.
///
/// # Errors
///
/// - The errors of [`of`](crate::history::of).
/// - [`Error::Validation`] if the limit or the memory budget is 0, or if the cursor belongs to
///   another read.
/// - [`Error::Unsupported`] if an event after the cursor changed the row's primary key, and has
///   been deleted or erased since the previous page.
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn of_paged<M>(
    row: &M,
    options: PageOptions,
    db: &impl ConnectionTrait,
) -> Result<HistoryPage<M::Entity>, Error>
where
    M: ModelTrait,
    M::Entity: CapturedEntity,
{
    let key = row.get_primary_key_value();
    load(key.into_iter().collect(), options, Conn::new(db)).await
}

/// Loads one page of a row's history by its primary key, even if the row was deleted. This is the
/// bounded form of [`of_id`](crate::history::of_id).
///
/// # Errors
///
/// Returns the same errors as [`of_paged`].
///
/// # Cancel safety
///
/// This function is cancel safe. It only reads.
pub async fn of_id_paged<E: CapturedEntity>(
    id: impl Into<<E::PrimaryKey as PrimaryKeyTrait>::ValueType>,
    options: PageOptions,
    db: &impl ConnectionTrait,
) -> Result<HistoryPage<E>, Error> {
    let key = id.into().into_value_tuple();
    load(key.into_iter().collect(), options, Conn::new(db)).await
}

/// A part of one row's [`History`], returned by [`of_paged`] and [`of_id_paged`].
#[derive_where(Clone, Debug)]
pub struct HistoryPage<E: EntityTrait> {
    /// The page's changes, oldest first.
    ///
    /// Changes before [`known_since`](Self::known_since) may be missing.
    pub changes: Vec<Change>,
    /// The cursor for the next page, or `None` if this is the last page.
    pub next: Option<Cursor>,
    known_since: Option<DateTimeUtc>,
    /// The earliest time that the page covers. `None` on the first page.
    #[derive_where(skip(Debug))]
    starts_at: Option<DateTimeUtc>,
    /// The rest of the history, as far as [`at`](Self::at) needs it: the first change of the next
    /// page, or the current row on the last page.
    #[derive_where(skip(Debug))]
    rest: History<E>,
}

impl<E: CapturedEntity> HistoryPage<E> {
    /// Returns the time from which the history is complete up to the end of this page, or `None` if
    /// it is complete from the start of the row's life.
    ///
    /// Each page checks for deleted events after it has read its changes. A later page can return a
    /// later time, for example if a cleanup ran in between. The result of the last page applies to
    /// the whole history, like [`History::known_since`].
    pub fn known_since(&self) -> Option<DateTimeUtc> {
        self.known_since
    }

    /// Returns true if [`at`](Self::at) on this page accepts `time`.
    ///
    /// A page covers the time from its first change until the first change of the next page. The
    /// first page also covers all earlier times, and the last page all later ones.
    pub fn covers(&self, time: DateTimeUtc) -> bool {
        let following = self.rest.changes.first();
        self.starts_at.is_none_or(|start| start <= time)
            && following.is_none_or(|following| time < following.occurred_at)
    }

    /// Returns the row as it was at `time`, or `None` if it did not exist then. See
    /// [`History::at`].
    ///
    /// # Errors
    ///
    /// - [`Error::Validation`] if the page does not [cover](Self::covers) `time`.
    /// - The errors of [`History::at`], for example if `time` is in a gap. A gap between two pages
    ///   is reported by the earlier page.
    pub fn at(&self, time: DateTimeUtc) -> Result<Option<E::ActiveModel>, Error> {
        if !self.covers(time) {
            return Err(Error::validation(
                format!("the time {time}"),
                "it is outside this page of the history; call `at` on the page for which `covers` \
                 returns true",
            ));
        }
        let (earlier, later) = split_at(&self.changes, time);
        let mut neighbours = self.rest.clone();
        if let Some(next) = later.first() {
            neighbours.changes = vec![next.clone()];
            neighbours.current = RowState::Unknown;
        }
        if let Some(last) = earlier.last() {
            neighbours.changes.insert(0, last.clone());
        }
        neighbours.at(time)
    }
}

/// Loads a page of the history of the row with this primary key.
async fn load<E: CapturedEntity>(
    key: Key,
    options: PageOptions,
    conn: Conn<'_>,
) -> Result<HistoryPage<E>, Error> {
    let entity = E::captured();
    let position = match &options.after {
        None => None,
        Some(Cursor(Position::Row(position))) => Some(position),
        Some(_) => return Err(mismatch_error()),
    };
    let window = read_window(conn, entity, key, position, &options)
        .boxed()
        .await?;
    let mut history = with_horizon::<E>(conn, window.changes, window.current).await?;

    let previous_since = position
        .and_then(|position| position.known_since)
        .map(DateTimeUtc::from_timestamp_nanos);
    let known_since = if position.is_some() && history.horizon.is_none() {
        // Nothing was deleted, so the result depends only on the first page.
        previous_since
    } else {
        previous_since.max(history.known_since())
    };
    let first_change_at = history.changes.first().map(|first| first.occurred_at);
    let starts_at = position.map(|_| first_change_at.unwrap_or(history.loaded_at));

    let following = history.changes.split_off(window.page_len);
    let changes = std::mem::replace(&mut history.changes, following);
    let next = if history.changes.is_empty() {
        None
    } else {
        let last_change_at = changes.last().map(|last| last.occurred_at);
        Some(Cursor(Position::Row(RowPosition {
            query: query_of(entity, &window.unread.key)?,
            after: window.unread.after,
            key_changes: window.unread.key_change_sequences(),
            latest: last_change_at.and_then(|time| time.timestamp_nanos_opt()),
            known_since: known_since.and_then(|time| time.timestamp_nanos_opt()),
        })))
    };
    Ok(HistoryPage {
        changes,
        next,
        known_since,
        starts_at,
        rest: history,
    })
}

/// The changes of a page, and what follows them.
struct Window {
    /// The page's changes, and then the first change of the next page if there is one.
    changes: Vec<Change>,
    /// The number of `changes` that belong to the page.
    page_len: usize,
    /// The row in its table. Unknown unless this is the last page.
    current: RowState,
    /// The history after the page.
    unread: KeyPath,
}

/// Reads the page that starts at `position`, or the first page for `None`.
async fn read_window(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: Key,
    position: Option<&RowPosition>,
    options: &PageOptions,
) -> Result<Window, Error> {
    let mut page = options.empty_page()?;
    check_readable(conn, history_table(entity))?;
    let mut path = match position {
        None => first_path(conn, entity, key).await?,
        Some(position) => resumed_path(conn, entity, key, position).await?,
    };
    check_source(conn, entity, history_table(entity)).await?;

    let mut following = fill(conn, &mut page, &mut path, options).await?;
    let mut current = RowState::Unknown;
    if following.is_none() {
        let page_len = page.changes.len();
        let has_events = page_len > 0 || position.is_some();
        let row = load_current_row(conn, entity, &path.key, has_events).await?;
        current = row.state_under(entity, &path.key)?;
        if may_lack_last_change(entity, &page.changes, &current) {
            following = fill(conn, &mut page, &mut path, options).await?;
            if following.is_some() || page.changes.len() > page_len {
                current = RowState::Unknown;
            }
        }
    }

    let mut changes = page.changes;
    let page_len = changes.len();
    changes.extend(following);
    let mut latest = position
        .and_then(|position| position.latest)
        .map_or(DateTimeUtc::MIN_UTC, DateTimeUtc::from_timestamp_nanos);
    for change in &mut changes {
        keep_time_monotonic(change, &mut latest);
    }
    if position.is_none() {
        check_earlier_events(conn, entity, &path.key, changes.first(), &current).await?;
    }
    Ok(Window {
        changes,
        page_len,
        current,
        unread: path,
    })
}

/// Moves changes from `path` to `page`. Returns the first change that does not fit, or `None` at
/// the end of the history.
async fn fill(
    conn: Conn<'_>,
    page: &mut PageBuffer,
    path: &mut KeyPath,
    options: &PageOptions,
) -> Result<Option<Change>, Error> {
    let (mut unread, expected) = (path.clone(), options.changes_to_read());
    loop {
        let mut scan = unread.scan_oldest_key(conn, Direction::OldestFirst, expected)?;
        while let Some(change) = scan.next_change().await? {
            if !page.has_room_for(&change) {
                return Ok(Some(change));
            }
            path.advance_to(change.location.sequence);
            page.push(change);
        }
        if !unread.leave_oldest_key() {
            return Ok(None);
        }
    }
}

/// Returns the path of the row's whole history.
async fn first_path(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    key: Key,
) -> Result<KeyPath, Error> {
    if let Some(path) = KeyPath::trace(conn, entity, &key).await? {
        return Ok(path);
    }
    // Under a case-insensitive collation, `"ada"` finds the row `"Ada"`. Events are looked up by
    // exact spelling, so switch to the key as the table spells it.
    let row = load_current_row(conn, entity, &key, false).await?;
    let Some(stored_key) = row.stored_key else {
        return Ok(KeyPath::new(entity, key));
    };
    let path = KeyPath::trace(conn, entity, &stored_key).await?;
    Ok(path.unwrap_or_else(|| KeyPath::new(entity, stored_key)))
}

/// Returns the path after `position`. Fails if the position belongs to another row.
async fn resumed_path(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    mut key: Key,
    position: &RowPosition,
) -> Result<KeyPath, Error> {
    if query_of(entity, &key)? != position.query {
        // The first page may have switched to the table's spelling of the key.
        let row = load_current_row(conn, entity, &key, false).await?;
        key = row.stored_key.ok_or_else(mismatch_error)?;
        if query_of(entity, &key)? != position.query {
            return Err(mismatch_error());
        }
    }
    KeyPath::resume(conn, entity, key, position.after, &position.key_changes).await
}

/// Returns the value by which a cursor identifies this row.
fn query_of(entity: &'static AnyEntity, key: &Key) -> Result<u64, Error> {
    Ok(fingerprint(&entity.label, &key_text(entity, key.clone())?))
}
