//! Searches each table for a tenant's events, in two passes.
//!
//! The first pass reads the events without a tenant's header or column. It erases those that belong
//! to the tenant by their parent or their cause. The second pass erases those that name the tenant.
//!
//! Invariant: a parent's changes are erased after all events that depend on them. A later call
//! could not find the owner of those events otherwise.

use std::collections::{BTreeMap, HashMap, HashSet};

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr};

use super::batch::{self, Discards, Found};
use super::parents::{Parents, parent_key};
use super::report::TenantErasureReport;
use super::selector::{Owner, TenantSelector, tenant_of};
use crate::capture::schema::tenant_topics::find_segment;
#[cfg(feature = "rbac")]
use crate::capture::{Operation, check_permission, table_ref};
use crate::capture::{TableName, all_captured};
use crate::connection::Conn;
use crate::error::{ConfigError, Error, is_unknown_table};
use crate::event::failure::FAILURE_TOPIC_PREFIX;
use crate::event::topics::{DISABLED_TOPIC, TopicFilter};
use crate::history::change::Change;
use crate::history::entity::Entity;
use crate::history::erasure::erased_table::ErasedTable;
use crate::history::erasure::{erase_error, reference};
use crate::history::scanner::Scanner;
use crate::history::source::{check_erasable, check_source, table_names};
use crate::outbox;
use crate::store::catalog::{column_names, table_exists};
use crate::store::history::{
    self as store, Direction, EventFilter, EventSearch, FailureOf, StoredEvent, TenantSearch,
};
use crate::store::sql::conventions::erased::{TOMBSTONE, is_erased};
use crate::store::sql::table::is_library_column;

/// An erasure of a tenant from some outboxes and from `hare_history`.
pub(super) struct Erasure<'a> {
    pub(super) conn: Conn<'a>,
    pub(super) selector: &'a TenantSelector,
    pub(super) shared: TopicFilter,
    pub(super) discards: Discards,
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
            let target = ErasedTable::new(self.conn, &table);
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

    /// Returns the sequence of the last change that it has left to the second pass.
    async fn first_pass(
        &self,
        table: &Table,
        parents: &mut Parents<'_>,
        state: &mut State,
    ) -> Result<i64, DbErr> {
        let (target, mut last) = (&table.target, 0);
        let filter = TenantSearch::untagged(&target.names, table.column.as_deref());
        let mut scanner = self.scanner(table, filter);
        while let Some(mut events) = scanner.next_events().await? {
            events.retain(|event| event.payload.as_str() != TOMBSTONE);
            let causes = self.causes_of(target, &events).await?;
            let (mut found, mut children) = (Vec::new(), Vec::new());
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
                    // The second pass finds a custom event by its topic.
                    Some(Owner::Tenant) if cause.is_none() => {
                        last = change.map_or(last, |_| event.sequence);
                    }
                    Some(owner) => self.sort(event, owner, None, &mut found, state),
                    None => {
                        children.push((event, subject.id, parent_key(subject, change.as_ref())))
                    }
                }
            }
            let keys = children.iter().filter_map(|(_, _, key)| key.clone());
            parents.load(keys.unique().collect()).await?;
            for (event, id, key) in children {
                let owner = key.as_deref().and_then(|key| parents.owner(key, id));
                self.sort(
                    event,
                    owner.unwrap_or(Owner::Doubtful),
                    key,
                    &mut found,
                    state,
                );
            }
            if target.is_outbox {
                self.erase_copies(&found, state).await?;
            }
            self.erase(target, found, state).await?;
        }
        Ok(last)
    }

    /// Returns the cause of each failure event and `hare.disabled` event, by that event's id.
    async fn causes_of(
        &self,
        target: &ErasedTable,
        events: &[StoredEvent],
    ) -> Result<HashMap<uuid::Uuid, StoredEvent>, DbErr> {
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
        let likely = (search.likely(&target.names, column.as_deref(), last), false);
        let certain = (column.as_ref()).map(|it| (search.certain(&target.names, it), true));
        for (filter, is_certain) in [likely].into_iter().chain(certain) {
            let mut scanner = self.scanner(table, filter);
            while let Some(events) = scanner.next_events().await? {
                let mut found = Vec::new();
                for event in events.iter().filter(|it| it.payload.as_str() != TOMBSTONE) {
                    let change = Change::from_stored(&target.table, event.clone());
                    let owner = match is_certain {
                        true => Some(Owner::Tenant),
                        false => self.selector.owner(event, change.as_ref()),
                    };
                    let is_needed = change.is_some()
                        && (event.ordering_key.iter()).any(|it| state.needed_parents.contains(it));
                    if let Some(owner) = owner.filter(|_| !is_needed) {
                        self.sort(event, owner, None, &mut found, state);
                    }
                }
                if is_certain {
                    self.erase_copies(&found, state).await?;
                }
                self.erase(target, found, state).await?;
            }
        }
        Ok(())
    }

    /// Adds `event` to `found` or to the skipped topics, unless it is another tenant's.
    fn sort(
        &self,
        event: &StoredEvent,
        owner: Owner,
        parent: Option<String>,
        found: &mut Vec<Found>,
        state: &mut State,
    ) {
        let topic = event.topic.as_deref().unwrap_or_default();
        // A failure event has only ids and names, and an erased change has no values.
        let may_have_data = || {
            !topic.starts_with(FAILURE_TOPIC_PREFIX)
                && !is_erased(event.id, &event.payload, &event.headers)
        };
        match owner {
            Owner::Tenant => found.push(Found::new(event, parent)),
            Owner::Doubtful if !self.shared.includes(topic) && may_have_data() => {
                state.report.skipped_topics.insert(topic.to_owned());
            }
            Owner::Doubtful | Owner::Other => {}
        }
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
            let original = found.iter().find(|it| it.event.id == event.id)?.clone();
            Some(Found { event, ..original })
        });
        self.erase(&history, copies.collect(), state).await
    }
}

/// Returns false if the catalog lacks `table`. MySQL's also [hides] the tables that the role has no
/// privileges on, so a built-in table is read there, which then fails.
///
/// [hides]: https://dev.mysql.com/doc/refman/8.4/en/information-schema-introduction.html
async fn exists(conn: Conn<'_>, table: &TableName) -> Result<bool, DbErr> {
    let names = table_names(conn, table);
    let built_in = [TableName::of::<Entity>(), TableName::of::<outbox::Entity>()];
    if conn.backend() != DbBackend::MySql || !built_in.contains(table) {
        return table_exists(conn, &names).await;
    }
    match store::oldest_keys(conn, &names, 0).await {
        Err(error) if is_unknown_table(&error) => Ok(false),
        result => result.map(|_| true),
    }
}
