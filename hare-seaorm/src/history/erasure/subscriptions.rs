//! The parts of an erasure that concern subscriptions.

use std::collections::{BTreeSet, HashSet};

use itertools::Itertools;
use sea_orm::DbErr;

use crate::capture::{AnyEntity, RowChange};
use crate::connection::Conn;
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::keys::{key_from_pk, key_text_from_pk};
use crate::history::source::{entities_of, table_names};
use crate::store::queue::publish::EventRef;
use crate::store::sql::table::TableNames;
use crate::store::subscriptions::erasure::{self as store, BACKFILL_PAGE_SIZE, MAX_SEARCHED_KEYS};

/// Fails if a subscription may still receive one of `events`, which have all been dispatched.
pub(super) async fn check_received(
    conn: Conn<'_>,
    names: &TableNames,
    events: &[EventRef],
) -> Result<(), Error> {
    let read_error = |source| Error::database("checking subscriptions for an erasure", source);
    // In the opposite order, a copy could add the events and end between the two queries.
    let copying = store::copying_subscription(conn, names).await;
    if let Some((name, event)) = copying.map_err(read_error)?.zip(events.first()) {
        return Err(Error::cannot(
            format!("erase event {}", event.id),
            format!(
                "the new subscription `{name}` is still copying the retained events; wait until a \
                 relay has started it, or remove it"
            ),
        ));
    }
    let undelivered = store::find_undelivered(conn, names, events).await;
    match undelivered.map_err(read_error)? {
        None => Ok(()),
        Some(event) => Err(Error::cannot(
            format!("erase event {}", event.id),
            format!(
                "it is not delivered to the subscription `{}` yet, which would receive it without \
                 its values; wait until it is delivered, or discard it first if it is a dead letter",
                event.subscription
            ),
        )),
    }
}

/// Returns the snapshots that the backfills of subscriptions have taken of the rows of `changes`.
///
/// These events are not copied to `hare_history`, so a history that is read from there omits them.
/// Entities without such copies are skipped, because their history includes the snapshots.
pub(super) async fn unlisted_snapshots(
    conn: Conn<'_>,
    changes: &[Change],
) -> Result<Vec<Change>, DbErr> {
    let entities = entities_of(changes)
        .filter(|entity| entity.history.is_some())
        .unique_by(|entity| entity.id)
        .collect_vec();
    let mut snapshots = Vec::new();
    for entity in entities {
        snapshots.extend(snapshots_of(conn, entity, changes).await?);
    }
    Ok(snapshots)
}

async fn snapshots_of(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    changes: &[Change],
) -> Result<Vec<Change>, DbErr> {
    let outbox = &entity.outbox.table;
    let names = table_names(conn, outbox);
    if conn.is_mock() {
        return Ok(Vec::new());
    }
    let rows: HashSet<_> = changes.iter().filter_map(|it| row_of(entity, it)).collect();
    let is_wanted = |change: &Change| {
        change.is_snapshot && row_of(entity, change).is_some_and(|row| rows.contains(&row))
    };
    let own = changes.iter().filter(|it| it.model == entity.label);
    let lists: Option<Vec<_>> = own.map(|it| it.location.backfilled.as_ref()).collect();
    if let Some(lists) = lists {
        let lists = lists.into_iter().unique_by(|list| list.as_ptr().addr());
        let snapshots = lists.flat_map(|list| list.iter());
        return Ok(snapshots.filter(|it| is_wanted(it)).cloned().collect());
    }
    let keys = ordering_keys(entity, changes)?;
    let searches: Vec<Option<&[String]>> = match &keys {
        Some(keys) => keys.chunks(MAX_SEARCHED_KEYS).map(Some).collect(),
        None => vec![None],
    };
    let mut snapshots = Vec::new();
    for keys in searches {
        let mut after = 0;
        loop {
            let page = store::backfill_events(conn, &names, keys, after).await?;
            let is_last = page.len() < BACKFILL_PAGE_SIZE;
            for event in page {
                after = event.sequence;
                snapshots.extend(Change::from_stored(outbox, event).filter(is_wanted));
            }
            if is_last {
                break;
            }
        }
    }
    Ok(snapshots)
}

/// Returns the primary key of the changed row as text, or `None` if it is not a row of `entity`.
fn row_of(entity: &'static AnyEntity, change: &Change) -> Option<String> {
    (change.model == entity.label).then(|| key_text_from_pk(entity, &change.pk))?
}

/// Returns the ordering keys that the changed rows of `entity` have in its outbox. Returns `None`
/// if its events are unordered, or if their keys depend on more than the primary key.
fn ordering_keys(
    entity: &'static AnyEntity,
    changes: &[Change],
) -> Result<Option<Vec<String>>, Error> {
    if entity.ordering_key.is_none() || entity.ordering_key_needs_row() {
        return Ok(None);
    }
    let mut keys = BTreeSet::new();
    for change in changes.iter().filter(|change| change.model == entity.label) {
        if let Some(key) = key_from_pk(entity, &change.pk) {
            let row = RowChange::deleted_key(entity, key);
            for label in entity.labels() {
                keys.extend(row.templated_ordering_key_for_label(label)?);
            }
        }
    }
    Ok(Some(Vec::from_iter(keys)))
}
