//! Erases all events of one tenant.
//!
//! Each event becomes a [tombstone](TOMBSTONE). Deleting it would raise the horizon, which shortens
//! the known history of the entity's other rows, and could remove the anchor of a feed position.
//!
//! Invariant: an event that a consumer still awaits is not changed, and is counted in the report.
//! Tested in `tests/history/tenant_erasure.rs`.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::FutureExt;
use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Value};
use serde::Serialize;

use super::erased_table::ErasedTable;
use super::tenant_selector::{Owner, TenantSelector, tenant_of};
use super::{erase_error, reference};
use crate::capture::schema::registration::custom_outboxes;
use crate::capture::schema::tenant_topics::tenant_text;
#[cfg(feature = "rbac")]
use crate::capture::{Operation, check_permission, table_ref};
use crate::capture::{TableName, all_captured};
use crate::connection::{Conn, attribution};
use crate::error::{ConfigError, Error, is_unknown_table};
use crate::history::entity::Entity;
use crate::history::scanner::Scanner;
use crate::history::source::{check_erasable, check_source, table_names};
use crate::outbox;
use crate::store::catalog::{column_names, table_exists};
use crate::store::history::{self as store, Direction, EventSearch};
use crate::store::queue::publish::EventRef;
use crate::store::sql::conventions::erased::TOMBSTONE;
use crate::store::sql::table::is_library_column;

/// The events that [`erase_tenant`] has erased, and the places that can still hold the tenant's
/// data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
#[must_use = "undelivered events and dead letters are not erased; check `is_complete`"]
pub struct TenantErasureReport {
    /// The number of events that this call erased, other than those in `hare_history`.
    pub outbox_events: usize,
    /// The number of events that this call erased in `hare_history`.
    pub history_events: usize,
    /// The topics of the erased events.
    pub topics: BTreeSet<String>,
    /// The number of events that remain because they are pending or scheduled, in an outbox or in
    /// any subscription. It excludes dead letters. While a new subscription is to copy the retained
    /// events, all events of its outbox count.
    pub undelivered: usize,
    /// The number of events that remain because they are dead letters.
    pub dead_letters: usize,
    /// The topics of the undelivered events and the dead letters.
    pub undelivered_topics: BTreeSet<String>,
    /// The topics of events that were left alone, although the topic has the tenant's id between
    /// two dots, or the row has it in a field that is another entity's tenant. Review them for a
    /// forgotten namespace or `#[hare(tenant)]`.
    pub skipped_topics: BTreeSet<String>,
    /// The outboxes that the database lacks or, on MariaDB and MySQL, hides from the role.
    pub skipped_tables: BTreeSet<String>,
    /// The outboxes' custom columns, except for the tenant's. To clear one, update the events by
    /// their topics or their tenant's column.
    pub remaining_columns: BTreeSet<String>,
}

impl TenantErasureReport {
    /// Returns true if the call left no undelivered event and no dead letter.
    pub fn is_complete(&self) -> bool {
        self.undelivered == 0 && self.dead_letters == 0
    }
}

/// Permanently erases a tenant's delivered events from every outbox of this program, and its
/// changes from `hare_history`.
///
/// `namespaces` are those of your [`TenantTopics`](crate::TenantTopics). The call erases:
///
/// - The tenant's changes and snapshots. Those from before the tenant was declared are found if
///   their payload has the tenant's field.
/// - The custom events in `namespaces`.
/// - Every event that has the tenant in the `#[hare(tenant)]` column of a custom outbox.
///
/// An event loses its payload, headers, keys and failed attempts. Its id, topic, times and custom
/// columns remain, and so does its schedule key, until a cleanup deletes the event. Replays and new
/// subscriptions skip it. A listener or pull that has yet to read it is asked to reload.
///
/// Delete the tenant's rows first, because the events of those deletes contain the data again.
/// Undelivered events are left as they are, so repeat the call until the report
/// [is complete](TenantErasureReport::is_complete).
///
/// The call scans each table once, or twice if it has a tenant's column. On a pool, each
/// transaction erases at most 256 events.
///
/// ```
/// # use hare_seaorm::{Error, history};
/// # async fn erase(db: sea_orm::DatabaseConnection) -> Result<(), Error> {
/// let report = history::erase_tenant(7, &["public"], &db).await?;
/// if !report.is_complete() {
///     println!("still undelivered: {:?}", report.undelivered_topics);
/// }
/// # Ok(())
/// # }
/// ```
///
/// # Errors
///
/// - [`Error::Validation`] if `tenant` is NULL, or if a namespace is invalid. Nothing is erased.
/// - [`Error::Unsupported`] if no entity has a tenant and `namespaces` is empty, if several schemas
///   share a table of events, or in a PostgreSQL transaction above `READ COMMITTED`. Nothing is
///   erased.
/// - [`Error::Config`] if the database has no outbox, or if row-level security hides rows from the
///   role. Nothing is erased.
/// - [`Error::Database`] or [`Error::Retryable`] if a statement fails. Call it again.
///
/// # Cancel safety
///
/// If cancelled, some events may already be erased. Call it again.
#[doc(alias = "GDPR", alias = "offboarding", alias = "delete_tenant")]
pub async fn erase_tenant(
    tenant: impl Into<Value>,
    namespaces: &[&str],
    db: &impl ConnectionTrait,
) -> Result<TenantErasureReport, Error> {
    let selector = TenantSelector::of_entities(tenant_text(&tenant.into())?, namespaces)?;
    let mut outboxes = BTreeMap::from([(TableName::of::<outbox::Entity>(), Vec::new())]);
    for outbox in custom_outboxes() {
        let columns = outboxes.entry(outbox.table).or_default();
        columns.extend(outbox.tenant.map(|(column, _)| column));
    }
    let erasure = TenantErasure {
        selector,
        outboxes,
        is_dry_run: false,
        on_progress: &|_| (),
    };
    erasure.run(Conn::new(db)).boxed().await
}

/// An erasure of a tenant from some outboxes and from `hare_history`.
pub(crate) struct TenantErasure<'a> {
    pub(crate) selector: TenantSelector,
    /// Each outbox, with the names that its tenant's column may have.
    pub(crate) outboxes: BTreeMap<TableName, Vec<&'a str>>,
    /// Whether the events are only counted.
    pub(crate) is_dry_run: bool,
    /// Gets the number of erased events after each batch.
    pub(crate) on_progress: &'a (dyn Fn(usize) + Sync),
}

impl TenantErasure<'_> {
    pub(crate) async fn run(mut self, conn: Conn<'_>) -> Result<TenantErasureReport, Error> {
        let mut report = TenantErasureReport::default();
        if conn.is_mock() {
            return Ok(report);
        }
        let history = TableName::of::<Entity>();
        self.outboxes.entry(history.clone()).or_default();
        attribution::as_library(async {
            // Check all tables before writing to any, so that a rejected call erases nothing.
            let mut tables = Vec::new();
            for table in self.outboxes.keys() {
                if exists(conn, table).await.map_err(erase_error)? {
                    self.check(conn, table).await?;
                    tables.push(table);
                } else {
                    report.skipped_tables.insert(table.to_string());
                }
            }
            if tables.is_empty() {
                let problem = "the database has no outbox: check the URL, and run the migrations";
                return Err(ConfigError::new(problem).into());
            }
            let has_history = tables.contains(&&history);
            let copies = has_history.then(|| ErasedTable::new(conn, &history));
            for table in tables {
                let erased = self.erase_in(conn, table, copies.as_ref(), &mut report);
                erased.await.map_err(erase_error)?;
            }
            Ok(report)
        })
        .await
    }

    async fn check(&self, conn: Conn<'_>, table: &TableName) -> Result<(), Error> {
        #[cfg(feature = "rbac")]
        check_permission(conn, &table_ref(table), Operation::Update).map_err(erase_error)?;
        let writers = all_captured().filter(|entity| {
            let is_writer = entity.outboxes().any(|outbox| outbox.table == *table);
            is_writer && tenant_of(entity).is_some() && !self.selector.is_for_any_entity
        });
        for entity in writers.collect_vec() {
            check_source(conn, entity, table).await?;
        }
        check_erasable(conn, table).await?;
        ErasedTable::new(conn, table).check_snapshot(conn).await
    }

    /// Erases the tenant's events in `table`. Those that only a custom column identifies are also
    /// erased in `history`, which lacks that column.
    async fn erase_in(
        &self,
        conn: Conn<'_>,
        table: &TableName,
        history: Option<&ErasedTable>,
        report: &mut TenantErasureReport,
    ) -> Result<(), DbErr> {
        let target = ErasedTable::new(conn, table);
        let columns = column_names(conn, &target.names).await?;
        let mut tenant_columns = self.outboxes[table].iter().copied();
        let column = tenant_columns.find(|name| columns.iter().any(|it| it == name));
        let remains = |name: &String| !is_library_column(name) && Some(name.as_str()) != column;
        let remaining = columns.into_iter().filter(remains);
        report.remaining_columns.extend(remaining);

        let (possible, certain) = self.selector.search.filters(&target.names, column);
        // All events of the second search are the tenant's, because they have it in `column`.
        for (filter, is_certain) in [(Some(possible), false), (certain, true)] {
            let Some(filter) = filter else { continue };
            let search = EventSearch::all(filter, Direction::OldestFirst);
            let mut scanner = Scanner::new(conn, table, search, store::MAX_LOCKED_EVENTS);
            while let Some(mut found) = scanner.next_events().await? {
                found.retain(|event| event.payload.as_str() != TOMBSTONE);
                let mut events = Vec::new();
                for mut event in found {
                    let (sequence, id) = (event.sequence, event.id);
                    let topic = event.topic.take().unwrap_or_default();
                    match (!is_certain).then(|| self.selector.owner(table, &topic, event)) {
                        None | Some(Owner::Tenant) => {
                            events.push((EventRef { sequence, id }, topic))
                        }
                        Some(Owner::Doubtful) => drop(report.skipped_topics.insert(topic)),
                        Some(Owner::Other) => {}
                    }
                }
                if let Some(history) = history.filter(|_| is_certain && !self.is_dry_run) {
                    let copies = copies_of(conn, history, &events).await?;
                    self.erase_batch(conn, history, copies, report).await?;
                }
                self.erase_batch(conn, &target, events, report).await?;
            }
        }
        Ok(())
    }

    /// Erases those of `events` that are delivered.
    async fn erase_batch(
        &self,
        conn: Conn<'_>,
        target: &ErasedTable,
        events: Vec<(EventRef, String)>,
        report: &mut TenantErasureReport,
    ) -> Result<(), DbErr> {
        let mut delivered = events.iter().map(|(event, _)| *event).collect_vec();
        let (undelivered, dead_letters) = target.keep_delivered(conn, &mut delivered).await?;
        report.undelivered += undelivered + delivered.len();
        report.dead_letters += dead_letters;
        if !self.is_dry_run && !delivered.is_empty() {
            let erased = target.in_transaction(conn, move |conn, target| {
                Box::pin(async move { overwrite(conn, &target, delivered).await })
            });
            delivered = erased.await?;
        }
        // The others were queued again meanwhile.
        report.undelivered -= delivered.len();
        if target.is_outbox {
            report.outbox_events += delivered.len();
        } else {
            report.history_events += delivered.len();
        }
        for (event, topic) in events {
            if delivered.contains(&event) {
                report.topics.insert(topic);
            } else {
                report.undelivered_topics.insert(topic);
            }
        }
        (self.on_progress)(report.outbox_events + report.history_events);
        Ok(())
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

/// Returns the copies of `events` in `history` that are not erased yet.
async fn copies_of(
    conn: Conn<'_>,
    history: &ErasedTable,
    events: &[(EventRef, String)],
) -> Result<Vec<(EventRef, String)>, DbErr> {
    let ids = events.iter().map(|(event, _)| event.id).collect_vec();
    let mut copies = store::read_payloads(conn, &history.names, &ids).await?;
    copies.retain(|copy| copy.payload.as_str() != TOMBSTONE);
    let with_topic = |copy| {
        let copy = reference(copy);
        let (_, topic) = events.iter().find(|(event, _)| event.id == copy.id)?;
        Some((copy, topic.clone()))
    };
    Ok(copies.iter().filter_map(with_topic).collect())
}

/// Turns `events` into tombstones, in a transaction. Returns those that no consumer awaits.
async fn overwrite(
    conn: Conn<'_>,
    target: &ErasedTable,
    mut events: Vec<EventRef>,
) -> Result<Vec<EventRef>, DbErr> {
    let locked = target.lock(conn, &events).await?;
    events.retain(|event| !locked.awaited.contains(&event.id));
    target.clear_deliveries(conn, &events, true).await?;
    store::overwrite_with_tombstones(conn, &target.names, &events).await?;
    Ok(events)
}
