//! Searches each table for a tenant's events, in two passes.
//!
//! The first pass reads the events without a tenant's header or column. It erases those that belong
//! to the tenant by their parent or their cause. The second pass erases those that name the tenant.
//!
//! Invariant: a parent's changes are erased after all events that depend on them. A later call
//! could not find the owner of those events otherwise.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::mem::take;

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr};
use uuid::Uuid;

use super::batch::{self, Discards, Found};
use super::parents::{MAX_CHILDREN, Parents, parent_key};
use super::report::TenantErasureReport;
use super::selector::{Owner, TenantSelector, tenant_of};
use crate::capture::schema::tenant_topics::find_segment;
use crate::capture::{Operation, TableName, all_captured};
#[cfg(feature = "rbac")]
use crate::capture::{check_permission, table_ref};
use crate::connection::{Conn, Kind};
use crate::error::{ConfigError, Error, is_unknown_database, is_unknown_table};
use crate::event::failure::FAILURE_TOPIC_PREFIX;
use crate::event::topics::{DISABLED_TOPIC, TopicFilter};
use crate::history::change::Change;
use crate::history::entity::Entity;
use crate::history::erasure::erased_table::ErasedTable;
use crate::history::erasure::{erase_error, reference};
use crate::history::scanner::Scanner;
use crate::history::source::{check_erasable, check_source, table_names};
use crate::store::catalog::{column_names, table_exists};
use crate::store::history::{
    self as store, Direction, EventFilter, EventSearch, FailureOf, StoredEvent, TenantSearch,
};
use crate::store::sql::clock::Clock;
use crate::store::sql::conventions::erased::TOMBSTONE;
use crate::store::sql::table::is_library_column;

/// An erasure of a tenant from some outboxes and from `hare_history`.
pub(super) struct Erasure<'a> {
    pub(super) conn: Conn<'a>,
    pub(super) selector: &'a TenantSelector,
    pub(super) shared: TopicFilter,
    pub(super) discards: Discards,
    pub(super) clock: Clock,
    /// `None` if the events are only counted.
    pub(super) on_progress: Option<&'a (dyn Fn(usize) + Sync)>,
}

/// An outbox or `hare_history`, with the name of its tenant's column.
struct Table {
    target: ErasedTable,
    column: Option<String>,
}

/// The results so far.
#[derive(Default)]
struct State {
    report: TenantErasureReport,
    history: Option<ErasedTable>,
    /// The keys of the parents whose changes must remain.
    needed_parents: HashSet<String>,
}

impl Erasure<'_> {
    /// `outboxes` has the names that each one's tenant column may have.
    pub(super) async fn run(
        &self,
        mut outboxes: BTreeMap<TableName, Vec<String>>,
    ) -> Result<TenantErasureReport, Error> {
        let (mut state, mut tables) = (State::default(), Vec::new());
        // The history comes last, because an outbox can show the owner of its copies.
        let history = TableName::of::<Entity>();
        outboxes.remove(&history);
        // Check all tables before writing to any, so that a rejected call erases nothing.
        for (table, candidates) in outboxes.into_iter().chain([(history, Vec::new())]) {
            if !exists(self.conn, &table).await.map_err(erase_error)? {
                state.report.skipped_tables.insert(table.to_string());
                continue;
            }
            self.check(&table).await?;
            let mut target = ErasedTable::new(self.conn, &table);
            target.names.clock = self.clock.clone();
            let columns = column_names(self.conn, &target.names).await;
            let mut columns = columns.map_err(erase_error)?;
            let column = candidates.into_iter().find(|it| columns.contains(it));
            columns.retain(|name| !is_library_column(name) && Some(name) != column.as_ref());
            state.report.remaining_columns.extend(columns);
            state.history = (!target.is_outbox).then(|| target.clone());
            tables.push(Table { target, column });
        }
        if tables.is_empty() {
            let problem = "the database has no outbox: check the URL, and run the migrations";
            return Err(ConfigError::new(problem).into());
        }
        let passes = async {
            let names = tables.iter().map(|it| it.target.table.clone()).collect();
            let (mut parents, mut ends) = (Parents::new(self.conn, self.selector, names), vec![]);
            for table in &tables {
                ends.push(self.first_pass(table, &mut parents, &mut state).await?);
            }
            for (table, last) in tables.iter().zip(ends) {
                self.second_pass(table, last, &mut state).await?;
                // The key of a deleted dead letter has no event that could show its owner.
                if let (Kind::Pool(pool), Some(_)) = (self.conn.kind(), self.on_progress)
                    && table.target.is_outbox
                {
                    let store = batch::handle_of(pool, &table.target).store();
                    store.prune_schedule_keys().await?;
                }
            }
            Ok(())
        };
        passes.await.map_err(erase_error)?;
        Ok(state.report)
    }

    async fn check(&self, table: &TableName) -> Result<(), Error> {
        let conn = self.conn;
        #[cfg(feature = "rbac")]
        check_permission(conn, &table_ref(table), Operation::Update).map_err(erase_error)?;
        let writers = all_captured().filter(|entity| {
            let is_writer = entity.outboxes().any(|outbox| outbox.table == *table);
            is_writer && tenant_of(entity).is_some() && self.selector.fields.is_none()
        });
        for entity in writers.collect_vec() {
            check_source(conn, entity, table).await?;
        }
        check_erasable(conn, table).await?;
        ErasedTable::new(conn, table).check_snapshot(conn).await
    }

    fn scanner<'s>(&'s self, table: &'s Table, filter: EventFilter) -> Scanner<'s> {
        let search = EventSearch::all(filter, Direction::OldestFirst);
        Scanner::new(
            self.conn,
            &table.target.table,
            search,
            store::MAX_LOCKED_EVENTS,
        )
    }

    /// Returns the sequence of the last event that it has left to the second pass.
    async fn first_pass(
        &self,
        table: &Table,
        parents: &mut Parents<'_>,
        state: &mut State,
    ) -> Result<i64, DbErr> {
        let (target, mut last, mut children) = (&table.target, 0, Vec::new());
        let filter = TenantSearch::untagged(&target.names, table.column.as_deref());
        let mut scanner = self.scanner(table, filter);
        while let Some(mut events) = scanner.next_events().await? {
            events.retain(|event| event.payload.as_str() != TOMBSTONE);
            let causes = self.causes_of(target, &events).await?;
            if children.len() + events.len() > MAX_CHILDREN {
                self.erase_children(target, take(&mut children), parents, state)
                    .await?;
            }
            let mut found = Vec::new();
            for event in &events {
                let cause = causes.get(&event.id);
                let subject = cause.unwrap_or(event);
                let change = Change::from_stored(&target.table, subject.clone());
                // The topic is all that remains of an erased cause.
                let owner = self.selector.owner(subject, change.as_ref()).or_else(|| {
                    let topic = cause.filter(|it| it.payload.as_str() == TOMBSTONE)?;
                    let topic = topic.topic.as_deref()?;
                    let (_, segment) = find_segment(topic).next()?;
                    Some(self.selector.of_segment(&topic[segment]))
                });
                match owner {
                    Some(Owner::Tenant) if cause.is_none() => last = event.sequence,
                    Some(owner) => found.push((Found::new(event, None), owner)),
                    None => {
                        let key = parent_key(subject, change.as_ref());
                        let is_delete = change.is_some_and(|it| it.operation == Operation::Delete);
                        children.push((Found::new(event, key), subject.id, is_delete));
                    }
                }
            }
            self.sort_and_erase(target, found, true, state).await?;
        }
        self.erase_children(target, children, parents, state)
            .await?;
        Ok(last)
    }

    /// Erases the `children` whose parents belong to the tenant. Each has the id that dates it, and
    /// whether it is a delete.
    async fn erase_children(
        &self,
        target: &ErasedTable,
        children: Vec<(Found, Uuid, bool)>,
        parents: &mut Parents<'_>,
        state: &mut State,
    ) -> Result<(), DbErr> {
        let keys = children.iter().filter_map(|(it, ..)| it.parent.clone());
        parents.load(keys.unique().collect()).await?;
        let with_owner = |(child, id, is_delete): (Found, _, _)| {
            let owner = (child.parent.as_ref()).and_then(|key| parents.owner(key, id, is_delete));
            (child, owner.unwrap_or(Owner::Doubtful))
        };
        let found = children.into_iter().map(with_owner).collect();
        self.sort_and_erase(target, found, true, state).await
    }

    /// Returns the cause of each failure event and `hare.disabled` event, by that event's id.
    async fn causes_of(
        &self,
        target: &ErasedTable,
        events: &[StoredEvent],
    ) -> Result<HashMap<Uuid, StoredEvent>, DbErr> {
        let cause_id = |event: &StoredEvent| {
            let topic = event.topic.as_deref()?;
            (topic == DISABLED_TOPIC || topic.starts_with(FAILURE_TOPIC_PREFIX)).then_some(())?;
            Some((event.id, event.payload.parse::<FailureOf>().ok()?.event_id))
        };
        let (notices, ids): (Vec<_>, Vec<_>) = events.iter().filter_map(cause_id).unzip();
        if ids.is_empty() {
            return Ok(HashMap::new());
        }
        let causes = store::events_with_ids(self.conn, &target.names, &ids).await?;
        let with_cause =
            |(notice, id)| Some((notice, causes.iter().find(|it| it.id == id)?.clone()));
        Ok(notices
            .into_iter()
            .zip(ids)
            .filter_map(with_cause)
            .collect())
    }

    /// `last` is the result of the first pass.
    async fn second_pass(&self, table: &Table, last: i64, state: &mut State) -> Result<(), DbErr> {
        let (Table { target, column }, search) = (table, &self.selector.search);
        let mut searches = vec![(search.likely(&target.names, column.as_deref(), last), None)];
        if let Some(column) = column {
            searches.push((search.certain(&target.names, column), Some(Owner::Tenant)));
            let similar = search.similar(&target.names, column);
            searches.extend(similar.map(|it| (it, Some(Owner::Doubtful))));
        }
        for (filter, in_column) in searches {
            let mut scanner = self.scanner(table, filter);
            while let Some(events) = scanner.next_events().await? {
                let mut found = Vec::new();
                for event in events.iter().filter(|it| it.payload.as_str() != TOMBSTONE) {
                    let change = Change::from_stored(&target.table, event.clone());
                    let owner = in_column.or_else(|| self.selector.owner(event, change.as_ref()));
                    let mut it = Found::new(event, None);
                    it.is_needed = change.is_some()
                        && (event.ordering_key.iter()).any(|it| state.needed_parents.contains(it));
                    found.extend(owner.map(|owner| (it, owner)));
                }
                self.sort_and_erase(target, found, in_column.is_some(), state)
                    .await?;
            }
        }
        Ok(())
    }

    /// Erases the tenant's `events`, and reports the doubtful ones. `with_copies` is true if their
    /// copies in `hare_history` may not show their owner.
    async fn sort_and_erase(
        &self,
        target: &ErasedTable,
        events: Vec<(Found, Owner)>,
        with_copies: bool,
        state: &mut State,
    ) -> Result<(), DbErr> {
        let mut found = Vec::new();
        for (event, owner) in events {
            match owner {
                Owner::Tenant => found.push(event),
                Owner::Doubtful if event.may_have_data && !self.shared.includes(&event.topic) => {
                    state.report.skipped_topics.insert(event.topic);
                    // Without the tenant's changes, the next call could take it for another's.
                    state.needed_parents.extend(event.parent);
                }
                Owner::Doubtful | Owner::Other => {}
            }
        }
        for found in found.chunks(store::MAX_LOCKED_EVENTS) {
            if with_copies && target.is_outbox {
                self.erase_copies(found, state).await?;
            }
            self.erase(target, found.to_vec(), state).await?;
        }
        Ok(())
    }

    async fn erase(
        &self,
        target: &ErasedTable,
        found: Vec<Found>,
        state: &mut State,
    ) -> Result<(), DbErr> {
        let discards = self.on_progress.map(|_| self.discards);
        let report = &mut state.report;
        let remaining = batch::erase(self.conn, target, found, discards, report).await?;
        (state.needed_parents).extend(remaining.into_iter().filter_map(|it| it.parent));
        if let Some(on_progress) = self.on_progress {
            on_progress(report.outbox_events + report.history_events);
        }
        Ok(())
    }

    /// Erases the copies that an outbox's events have in `hare_history`, which lacks the outbox's
    /// columns and ordering keys.
    async fn erase_copies(&self, found: &[Found], state: &mut State) -> Result<(), DbErr> {
        let Some(history) = state.history.clone().filter(|_| self.on_progress.is_some()) else {
            return Ok(());
        };
        let ids = found.iter().map(|it| it.event.id).collect_vec();
        let mut copies = store::read_payloads(self.conn, &history.names, &ids).await?;
        copies.retain(|copy| copy.payload.as_str() != TOMBSTONE);
        let copies = copies.iter().map(reference).filter_map(|event| {
            let mut copy = found.iter().find(|it| it.event.id == event.id)?.clone();
            copy.event = event;
            Some(copy)
        });
        self.erase(&history, copies.collect(), state).await
    }
}

/// Returns false if the catalog lacks `table`. MySQL's also [hides] the tables that the role has no
/// privileges on, so the table is read there, which then fails.
///
/// [hides]: https://dev.mysql.com/doc/refman/8.4/en/information-schema-introduction.html
async fn exists(conn: Conn<'_>, table: &TableName) -> Result<bool, DbErr> {
    let names = table_names(conn, table);
    if conn.backend() != DbBackend::MySql {
        return table_exists(conn, &names).await;
    }
    match store::oldest_keys(conn, &names, 0).await {
        Err(error) if is_unknown_table(&error) || is_unknown_database(&error) => Ok(false),
        result => result.map(|_| true),
    }
}
