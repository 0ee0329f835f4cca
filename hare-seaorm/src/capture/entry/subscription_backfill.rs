//! The backfill of a new subscription: a [backfill](super::backfill) of each matching entity, whose
//! events only that subscription receives.
//!
//! Invariant: a saved position never makes the backfill skip a row, even in a process with other
//! entities. It names each finished entity, and a key counts only for the entity that it was read
//! from. Tested in `tests/subscriptions/backfill.rs`.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use itertools::Itertools;
use sea_orm::{Condition, ConnectionTrait, DbErr};
use uuid::Uuid;

use super::backfill::TableScan;
use super::backfill_order::parents_first;
use crate::capture::data::row_change::Recipient;
use crate::capture::data::{AnyEntity, Code, TableName};
use crate::capture::engine::backfill_position::{Emitted, Position, entity_id};
use crate::capture::engine::checkpoint::Checkpoint;
use crate::capture::engine::find::paging::Pager;
use crate::capture::event::envelope::SNAPSHOT;
use crate::capture::event::routing::{tenant_in, topic_of, topic_parts};
use crate::capture::event::tenant::{is_one_of, parse_text};
use crate::capture::schema::registry;
use crate::connection::{Conn, Extension};
use crate::error::{ConfigError, Error, is_unknown_table};
use crate::event::backfills::Backfills;
use crate::event::subscription::{Start, StoredSubscription};
use crate::event::tenant::{from_segment, is_separator, segment_between};
use crate::event::topics::{TopicFilter, TopicPattern, coverage};
use crate::store::Store;
use crate::store::check::citus::prepared_transactions;

/// The maximum number of snapshot topics that an error message lists.
const MAX_LISTED_TOPICS: usize = 10;

/// The maximum number of times that a backfill looks for the end of a two-phase commit.
const PREPARED_POLLS: usize = 20;

/// Returns a message if no entity of this process writes snapshots of `topics` to `outbox`.
pub(crate) fn problem(outbox: &TableName, topics: &TopicFilter) -> Option<String> {
    matching_entities(outbox, topics)
        .is_empty()
        .then(|| no_match_message(outbox))
}

/// Returns the backfills of `stored` once a relay has declared it with `Start::Backfill` and the
/// topics `declared`. An entity becomes pending if it is new, or if it gains topics.
pub(crate) fn requested(
    outbox: &TableName,
    stored: &StoredSubscription,
    declared: &TopicFilter,
) -> Backfills {
    let mut backfills = stored.backfills.clone();
    let known = backfills.known.get_or_insert_with(|| {
        let covered = matching_entities(outbox, &stored.topic_filter()).into_iter();
        let covered = covered.filter(|_| stored.start == Start::Backfill);
        covered.map(|entity| entity.label.clone()).collect()
    });
    let (gained, had) = (
        declared.clone().without(&stored.topics),
        coverage(&stored.topics),
    );
    for entity in matching_entities(outbox, declared) {
        let snapshots = match topic_parts(entity, &entity.label, SNAPSHOT) {
            _ if entity.computes_topics() => TopicPattern::Prefix(String::new()),
            (start, Some(_)) => TopicPattern::Prefix(start),
            (topic, None) => TopicPattern::Name(topic),
        };
        let lacks_rows = match known.insert(entity.label.clone()) {
            true => !entity.former_labels.iter().any(|it| known.contains(it)),
            false => !gained.matches_nothing() && may_match(entity, &gained) && !had(&snapshots),
        };
        (backfills.pending).extend(lacks_rows.then(|| entity.label.clone()));
    }
    backfills
}

/// Returns one of `labels` for which this process has no entity.
pub(crate) fn unknown_label<'l>(
    outbox: &TableName,
    labels: &'l BTreeSet<String>,
) -> Option<&'l str> {
    let is_known = |label: &String| writers_of(outbox).any(|it| it.labels().contains(label));
    labels.iter().find(|it| !is_known(it)).map(String::as_str)
}

/// Returns the position from which a backfill reads only the entities with one of these `labels`.
pub(crate) fn position_for(outbox: &TableName, labels: &BTreeSet<String>) -> String {
    let mut position = Position::default();
    let others = writers_of(outbox).filter(|it| !it.labels().any(|own| labels.contains(own)));
    position.finished.extend(others.map(entity_id));
    position.to_text()
}

/// Emits a snapshot of each row of the matching entities, addressed to one subscription.
///
/// It resumes from the saved position, and awaits `after_batch` after each committed batch. `token`
/// must hold the lease on the subscription's start. Returns the final position, for
/// [`Store::finish_start`]. An entity whose table does not exist is skipped, because a program can
/// have entities for several databases. `tenants` restricts the backfill to the rows of these.
///
/// # Errors
/// Returns [`Error::Config`] if none of the tables exists, or can have `tenants`. Otherwise fails
/// as a [backfill](super::backfill::backfill) does. The caller must check for a [`problem`] first.
///
/// # Cancel safety
/// If cancelled, another call may repeat the last batch.
pub(crate) async fn run<'f>(
    store: &Store,
    outbox: &TableName,
    topics: &TopicFilter,
    tenants: Option<&BTreeSet<String>>,
    subscription_id: i64,
    token: Uuid,
    after_batch: &(dyn Fn() -> BoxFuture<'f, ()> + Sync),
) -> Result<String, Error> {
    let conn = store.conn();
    let backfill_error = |source| Error::database("backfilling a subscription", source);
    let mut entities = matching_entities(outbox, topics);
    if let Some(tenants) = tenants {
        let fits = |column| tenants.iter().any(|it| parse_text(column, it).is_some());
        entities.retain(|entity| entity.tenant().is_some_and(fits));
        let problem = "no entity of the subscription can have the backfill's tenant: cancel the \
                       backfill, and dismiss it";
        ConfigError::check(entities.is_empty().then(|| problem.to_owned()))?;
    }
    let entities = parents_first(conn, entities).await;
    let entities = entities.map_err(backfill_error)?;
    wait_for_prepared_rows(conn).await?;
    let checkpoint = Arc::new(Checkpoint::load(store, subscription_id, token).await?);
    let mut missing = Vec::new();
    for &entity in &entities {
        let id = entity_id(entity);
        if checkpoint.position().finished.contains(&id) {
            continue;
        }
        if !table_exists(conn, entity).await.map_err(backfill_error)? {
            missing.push(entity);
            continue;
        }
        let mut scan = TableScan::new(entity);
        scan.emitted = checkpoint.position().emitted(entity);
        if let Some(column) = entity.tenant() {
            let requested = tenants.map(|it| it.iter().cloned().map(Some).collect());
            for tenants in requested.into_iter().chain(named_tenants(entity, topics)) {
                scan.spec.condition = scan.spec.condition.add(is_one_of(column, tenants));
            }
        }
        scan.spec.checkpoint = Some(Arc::clone(&checkpoint));
        scan.spec.snapshot.recipient = Some(Recipient {
            subscription_id,
            topics: topics.clone(),
        });
        let mut on_batch = |_rows: u64, emitted: Emitted| {
            checkpoint.position().set_current(entity, &emitted);
            async {
                checkpoint.save_between_batches().await;
                after_batch().await;
            }
            .boxed()
        };
        scan.run(conn, &mut on_batch)
            .await
            .map_err(backfill_error)?;
        checkpoint.position().finish(id);
    }
    report_missing_tables(&missing, entities.len())?;
    Ok(checkpoint.saved())
}

/// Waits until the workers of a Citus cluster have committed the transactions that are prepared
/// now. The backfill would not see their inserts, whose events may predate the subscription.
async fn wait_for_prepared_rows(conn: Conn<'_>) -> Result<(), Error> {
    let database_error = |source| Error::database("reading prepared transactions", source);
    let is_citus = Extension::Citus.is_installed(conn).await;
    if !is_citus.map_err(database_error)? {
        return Ok(());
    }
    let read = async || prepared_transactions(conn).await.map_err(database_error);
    let awaited = read().await?;
    for _ in 0..PREPARED_POLLS {
        if read().await?.is_disjoint(&awaited) {
            return Ok(());
        }
        let pause = conn.execute_unprepared("SELECT pg_catalog.pg_sleep(0.1)");
        pause.await.map_err(database_error)?;
    }
    let reason = "Citus has not finished a two-phase commit; wait for its recovery, or run \
                  `SELECT recover_prepared_transactions()`";
    Err(Error::retryable("backfilling a subscription", reason))
}

/// Returns the entities that write events to `outbox`.
fn writers_of(outbox: &TableName) -> impl Iterator<Item = &'static AnyEntity> {
    registry::all().filter(move |entity| {
        entity.operations.any() && entity.code != Code::Sink && entity.outbox.table == *outbox
    })
}

/// Returns the entities whose snapshots may match `topics`, in an order that does not depend on the
/// linker.
///
/// A consumer cannot distinguish entities with the same table, label and topic. Only the one with
/// the most fields in its events is returned, so that each row gets one complete snapshot.
fn matching_entities(outbox: &TableName, topics: &TopicFilter) -> Vec<&'static AnyEntity> {
    let mut entities: Vec<_> = writers_of(outbox)
        .filter(|entity| may_match(entity, topics))
        .collect();
    entities.sort_by_key(|&entity| {
        let fields = if entity.has_images() {
            entity.image_columns().count()
        } else {
            0
        };
        let is_unordered = entity.ordering_key.is_none() && entity.ordering_key_with.is_none();
        let preference = (Reverse(fields), is_unordered, entity.has_callbacks());
        (&entity.table, preference, entity.module)
    });
    entities
        .into_iter()
        .unique_by(|&entity| {
            // The topics that a function computes are unknown, so they count as distinct.
            let topic = snapshot_topic(entity).ok_or(entity.id);
            (&entity.table, &entity.label, topic)
        })
        .collect()
}

/// Returns the topic of the entity's snapshots, or `None` if a function computes it for each row.
fn snapshot_topic(entity: &AnyEntity) -> Option<String> {
    (!entity.computes_topics()).then(|| topic_of(entity, &entity.label, SNAPSHOT, "{tenant}"))
}

/// Returns the tenants whose snapshots of `entity` can match `topics`, or `None` if any can.
fn named_tenants(entity: &AnyEntity, topics: &TopicFilter) -> Option<BTreeSet<Option<String>>> {
    let (start, end) = topic_parts(entity, &entity.label, SNAPSHOT);
    let (end, mut tenants) = (end?, BTreeSet::new());
    for pattern in topics.included.as_ref()? {
        let segment = match pattern {
            TopicPattern::Name(topic) => segment_between(topic, &start, &end),
            TopicPattern::Prefix(prefix) if start.starts_with(prefix) => return None,
            TopicPattern::Prefix(prefix) => match prefix.strip_prefix(&start) {
                // A prefix without a separator leaves the end of the tenant open.
                Some(rest) => {
                    let (part, _) = rest.split_once(is_separator)?;
                    part.strip_suffix(end.split(is_separator).next()?)
                }
                None => None,
            },
        };
        tenants.extend(segment.map(from_segment));
    }
    Some(tenants)
}

fn may_match(entity: &AnyEntity, topics: &TopicFilter) -> bool {
    let (start, Some(_)) = topic_parts(entity, &entity.label, SNAPSHOT) else {
        return snapshot_topic(entity).is_none_or(|topic| topics.includes(&topic));
    };
    let matches = |pattern: &TopicPattern| match pattern {
        TopicPattern::Name(name) => tenant_in(entity, name)
            .is_some_and(|tenant| topic_of(entity, &entity.label, SNAPSHOT, tenant) == *name),
        TopicPattern::Prefix(prefix) => prefix.starts_with(&start) || start.starts_with(prefix),
    };
    (topics.included.as_ref()).is_none_or(|patterns| patterns.iter().any(matches))
}

fn no_match_message(outbox: &TableName) -> String {
    let topics = writers_of(outbox)
        .filter_map(snapshot_topic)
        .sorted()
        .dedup()
        .take(MAX_LISTED_TOPICS)
        .join("`, `");
    if topics.is_empty() {
        return format!(
            "`Start::Backfill` found no captured entity that writes to `{outbox}`: serve the \
             subscription from a program that has the entities, or use another start"
        );
    }
    format!(
        "`Start::Backfill` found no captured entity with a matching topic: the topics must also \
         match the `snapshot` operation, so add a topic such as `{topics}`, or use another start"
    )
}

/// Returns whether the entity's table exists. It reads the table instead of the catalog, in which
/// MySQL [omits](https://dev.mysql.com/doc/refman/8.4/en/information-schema-introduction.html) the
/// tables that the user has no privileges on.
async fn table_exists(conn: Conn<'_>, entity: &AnyEntity) -> Result<bool, DbErr> {
    let pager = Pager::new(conn, entity).await?;
    match pager.page(&Condition::all(), None, 0).await {
        Ok(_) => Ok(true),
        Err(error) if is_unknown_table(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Logs the entities whose tables are missing. Fails if these are all `matching` entities, which
/// suggests a missing migration or the wrong schema.
fn report_missing_tables(missing: &[&AnyEntity], matching: usize) -> Result<(), Error> {
    if missing.len() == matching {
        let tables = missing
            .iter()
            .map(|entity| &entity.table)
            .dedup()
            .join("`, `");
        return Err(ConfigError::new(format!(
            "`Start::Backfill` found none of its tables (`{tables}`): run the application's \
             migrations, and connect the relay to their database and schema"
        ))
        .into());
    }
    for entity in missing {
        tracing::warn!(
            name: "hare.backfill_table_missing",
            table = %entity.table,
            "a subscription's backfill skipped a table that does not exist in this database"
        );
    }
    Ok(())
}
