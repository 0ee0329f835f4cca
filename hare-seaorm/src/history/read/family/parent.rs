//! Finds the changes of a family's parent, and checks that they cover its life.

use sea_orm::prelude::DateTimeUtc;

use crate::capture::{AnyEntity, Key, Operation, history_key};
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::keys::{key_text, key_text_from_pk};
use crate::history::read::key_search::text_filter;
use crate::history::read::load::{check_earlier_events, load_current_row};
use crate::history::read::timeline::RowState;
use crate::history::scanner::Scanner;
use crate::history::source::{history_table, is_in_history, read_error};
use crate::history::warnings::warn_incomplete;
use crate::store::history::{Direction, EventFilter, EventSearch};

const LATE_START: &str = "a family's history does not start with the parent's insert, \
    which may predate the history; if its primary key has changed, also load the family of the \
    former key";

const EARLY_END: &str = "a family's parent is gone without a recorded delete; if its primary key \
    has changed, also load the family of the new key";

/// The changes that are recorded under the parent's primary key.
pub(in crate::history::read) struct Parent<'f> {
    entity: &'static AnyEntity,
    key: &'f Key,
    pub(crate) key_text: String,
    pub(crate) filter: EventFilter,
}

impl<'f> Parent<'f> {
    pub(crate) fn new(entity: &'static AnyEntity, key: &'f Key) -> Result<Self, Error> {
        let ordering_keys: Option<Vec<String>> = entity
            .labels()
            .map(|label| history_key(entity, label, key.clone()))
            .collect::<Result<_, _>>()?;
        Ok(Self {
            entity,
            key,
            key_text: key_text(entity, key.clone())?,
            filter: ordering_keys.map_or_else(|| text_filter(entity, key), EventFilter::Keys),
        })
    }

    pub(crate) fn includes(&self, change: &Change) -> bool {
        is_in_history(self.entity, change)
            && !change.location.is_received
            && key_text_from_pk(self.entity, &change.pk).as_ref() == Some(&self.key_text)
    }

    /// Warns if the parent's first or last change is missing. Returns the time of its insert, if
    /// the history starts with that.
    pub(crate) async fn check(&self, conn: Conn<'_>) -> Result<Option<DateTimeUtc>, Error> {
        let (entity, key) = (self.entity, self.key);
        let first = self.first_change(conn, Direction::OldestFirst).await?;
        let row = load_current_row(conn, entity, key, first.is_some()).await?;
        let state = row.state_under(entity, key)?;
        check_earlier_events(conn, entity, key, first.as_ref(), &state).await?;
        if first.is_some() && matches!(state, RowState::Absent) {
            let last = self.first_change(conn, Direction::NewestFirst).await?;
            if last.is_some_and(|last| last.operation != Operation::Delete) {
                warn_incomplete(entity, EARLY_END);
            }
        }
        let has_existed = first.is_some() || row.stored_key.is_some();
        let insert = first.filter(Change::creates_row);
        if has_existed && insert.is_none() {
            warn_incomplete(entity, LATE_START);
        }
        Ok(insert.map(|insert| insert.location.created_at))
    }

    async fn first_change(
        &self,
        conn: Conn<'_>,
        direction: Direction,
    ) -> Result<Option<Change>, Error> {
        let search = EventSearch::all(self.filter.clone(), direction);
        let mut scanner = Scanner::new(conn, history_table(self.entity), search, 1);
        while let Some(changes) = scanner.next_changes().await.map_err(read_error)? {
            if let Some(change) = changes.into_iter().find(|change| self.includes(change)) {
                return Ok(Some(change));
            }
        }
        Ok(None)
    }
}
