//! Erases or discards one batch of a tenant's events.
//!
//! Invariant: an event that a consumer still awaits is not changed, and is counted in the report.

use itertools::Itertools;
use sea_orm::{DatabaseConnection, DbErr};

use super::report::TenantErasureReport;
use crate::capture::table_ref;
use crate::connection::{Conn, Kind};
use crate::error::Error;
use crate::event::failure::FAILURE_TOPIC_PREFIX;
use crate::event::find_header;
use crate::history::erasure::erased_table::ErasedTable;
use crate::outbox;
use crate::relay::{OutboxHandle, Scope};
use crate::store::history::{self as store, StoredEvent};
use crate::store::operate::dead_letters::FailedEventFilter;
use crate::store::queue::publish::EventRef;
use crate::store::sql::conventions::erased::is_erased;
use crate::store::write::not_before;

/// The undelivered events that an erasure may remove.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Discards {
    pub(super) scheduled: bool,
    pub(super) dead_letters: bool,
}

/// An event that may belong to the tenant.
#[derive(Clone)]
pub(super) struct Found {
    pub(super) event: EventRef,
    pub(super) topic: String,
    is_scheduled: bool,
    /// False for a failure event, which has only ids and names, and for an erased change.
    pub(super) may_have_data: bool,
    /// Whether it is not to be erased yet, because it shows the owner of an event that remains.
    pub(super) is_needed: bool,
    /// The ordering key, if only that shows the tenant.
    pub(super) parent: Option<String>,
}

impl Found {
    pub(super) fn new(event: &StoredEvent, parent: Option<String>) -> Self {
        let topic = event.topic.clone().unwrap_or_default();
        Self {
            event: EventRef {
                sequence: event.sequence,
                id: event.id,
            },
            may_have_data: !topic.starts_with(FAILURE_TOPIC_PREFIX)
                && !is_erased(event.id, &event.payload, &event.headers),
            is_needed: false,
            topic,
            is_scheduled: find_header(event.headers.as_str(), not_before::HEADER).is_some(),
            parent,
        }
    }
}

/// Erases those of `found` that are delivered, and returns the others. Without `discards`, it only
/// counts them.
pub(super) async fn erase(
    conn: Conn<'_>,
    target: &ErasedTable,
    mut found: Vec<Found>,
    discards: Option<Discards>,
    report: &mut TenantErasureReport,
) -> Result<Vec<Found>, DbErr> {
    let all = found.iter().map(|it| it.event).collect_vec();
    let mut delivered = all.clone();
    let mut awaited = target.keep_delivered(conn, &mut delivered).await?;
    if let Some(discards) = discards.filter(|it| *it != Discards::default() && awaited != (0, 0))
        && let Kind::Pool(pool) = conn.kind()
    {
        let others = found.iter().filter(|it| !delivered.contains(&it.event));
        discard(pool, target, &others.collect_vec(), discards).await?;
        let before = std::mem::replace(&mut delivered, all).len();
        awaited = target.keep_delivered(conn, &mut delivered).await?;
        report.discarded += delivered.len().saturating_sub(before);
    }
    let needed = found.extract_if(.., |it| it.is_needed && delivered.contains(&it.event));
    let needed = needed.map(|it| it.event).collect_vec();
    delivered.retain(|it| !needed.contains(it));
    if discards.is_some() && !delivered.is_empty() {
        let scheduled = found
            .iter()
            .filter(|it| it.is_scheduled && target.is_outbox);
        let scheduled = scheduled
            .map(|it| it.event)
            .filter(|it| delivered.contains(it));
        let scheduled = scheduled.collect_vec();
        let erased = target.in_transaction(conn, move |conn, target| {
            Box::pin(async move { overwrite(conn, &target, delivered, &scheduled).await })
        });
        delivered = erased.await?;
    }
    // This includes the events that were queued again meanwhile.
    report.undelivered += found.len() - delivered.len() - awaited.1;
    report.dead_letters += awaited.1;
    if target.is_outbox {
        report.outbox_events += delivered.len();
    } else {
        report.history_events += delivered.len();
    }
    let erased = found.extract_if(.., |it| delivered.contains(&it.event));
    report.topics.extend(erased.map(|it| it.topic));
    (report.undelivered_topics).extend(found.iter().map(|it| it.topic.clone()));
    Ok(found)
}

pub(super) fn handle_of(
    pool: &DatabaseConnection,
    target: &ErasedTable,
) -> OutboxHandle<outbox::Entity> {
    let mut handle = OutboxHandle::new(pool.clone().into(), Scope::Outbox);
    handle.set_table(table_ref(&target.table));
    handle.clock = target.names.clock.clone();
    handle
}

/// Cancels or deletes those of the `awaited` events that `discards` allows.
async fn discard(
    pool: &DatabaseConnection,
    target: &ErasedTable,
    awaited: &[&Found],
    discards: Discards,
) -> Result<(), Error> {
    let handle = handle_of(pool, target);
    let store = handle.store();
    if discards.dead_letters {
        let filter = FailedEventFilter {
            ids: Some(awaited.iter().map(|it| it.event.id).collect()),
            ..FailedEventFilter::default()
        };
        let subscriptions = store.failed_subscriptions(&filter).await?.into_iter();
        let queues = Vec::from_iter(subscriptions.map(|it| store.for_subscription(it)));
        for queue in queues.iter().chain([&store]) {
            let dead = queue.failed_events(&filter, i64::MIN, awaited.len() as u64);
            let dead = dead.await?;
            if !dead.is_empty() {
                queue.remove_dead_letters(&dead).await?;
                queue.unpark_all_heads().await?;
            }
        }
    }
    for found in awaited {
        if discards.scheduled && found.is_scheduled {
            store.cancel_any(found.event).await?;
        }
    }
    handle.wake_relays().await;
    Ok(())
}

/// Turns `events` into tombstones, in a transaction. Returns those that no consumer awaits.
async fn overwrite(
    conn: Conn<'_>,
    target: &ErasedTable,
    mut events: Vec<EventRef>,
    scheduled: &[EventRef],
) -> Result<Vec<EventRef>, DbErr> {
    // A writer also locks a key before its event.
    if !scheduled.is_empty() {
        store::remove_schedule_keys(conn, &target.names, scheduled).await?;
    }
    let locked = target.lock(conn, &events).await?;
    events.retain(|event| !locked.awaited.contains(&event.id));
    target.clear_deliveries(conn, &events, true).await?;
    store::overwrite_with_tombstones(conn, &target.names, &events).await?;
    Ok(events)
}
