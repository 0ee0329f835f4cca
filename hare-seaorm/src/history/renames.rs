//! Finds events that were written under a former label or ordering key template of their entity.
//!
//! A *label* is an entity's name in its events, such as `library.Loan`. By default, a row's
//! ordering key starts with the label and a colon, so renaming an entity changes its rows' ordering
//! keys.

use std::collections::HashSet;

use itertools::Itertools;

use super::change::Change;
use super::change::keys::{key_from_pk, key_text, key_text_from_pk};
use super::change::recorded::RecordedRow;
use super::scanner::Scanner;
use super::source::{history_table, read_error, table_names};
use crate::capture::{self, AnyEntity, Key, history_key, topic_patterns};
use crate::connection::Conn;
use crate::error::Error;
use crate::store::history::{self as store, Direction, EventFilter, EventKey, EventSearch};
use crate::store::sql::max_list_len;

/// How many of a table's oldest events are searched for undeclared labels and former templates.
const MAX_SAMPLED_EVENTS: u64 = 1_000;

/// How many of the sampled topics are checked for a former template, with one event each.
const MAX_SAMPLED_TOPICS: usize = 16;

/// Returns a sample of the table that holds the entity's history.
pub(super) async fn oldest_events(
    conn: Conn<'_>,
    entity: &AnyEntity,
) -> Result<Vec<EventKey>, Error> {
    let names = table_names(conn, history_table(entity));
    let sample = store::oldest_keys(conn, &names, MAX_SAMPLED_EVENTS).await;
    sample.map_err(read_error)
}

/// Returns true if one of the entity's first events in `sample` has an ordering key under which a
/// lookup of its row would not find it.
pub(super) async fn has_former_template(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    sample: &[EventKey],
) -> Result<bool, Error> {
    let topics = topic_patterns(entity);
    let sequences = sample
        .iter()
        .filter_map(|event| event.topic.as_ref().zip(event.sequence))
        .filter(|(topic, _)| topics.iter().any(|pattern| pattern.matches(topic)))
        .unique_by(|(topic, _)| *topic)
        .map(|(_, sequence)| sequence)
        .take(MAX_SAMPLED_TOPICS)
        .collect_vec();
    if entity.history.is_some() || conn.is_mock() || sequences.is_empty() {
        return Ok(false);
    }
    let table = history_table(entity);
    let events = store::events_at(conn, &table_names(conn, table), &sequences).await;
    let events = events.map_err(read_error)?;
    let is_hidden = |change: Change| {
        key_from_pk(entity, &change.pk).is_some_and(|key| {
            entity
                .labels()
                .filter_map(|label| history_key(entity, label, key.clone()).ok())
                .all(|expected| expected.is_some() && expected != change.location.ordering_key)
        })
    };
    Ok(events
        .into_iter()
        .filter_map(|event| Change::from_stored(table, event))
        .filter(|change| change.model == entity.label && change.pk.as_str() != "null")
        .filter(|change| !change.location.is_received)
        .any(is_hidden))
}

/// Detects an entity that was renamed without `renamed_from`. Returns a label under which one of
/// `rows` seems to have events, although no entity declares that label. Only the labels in `sample`
/// are tried.
///
/// Each row has its key and its earliest known values, if there are any.
pub(super) async fn find_undeclared_label(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    rows: &[(&Key, Option<&RecordedRow>)],
    sample: &[EventKey],
) -> Result<Option<String>, Error> {
    let table = history_table(entity);
    // Extract the labels from the sample, such as `library.Loan` from `library.Loan:7`. For each
    // label that no entity declares, compute the ordering keys that the rows would have had.
    let rows_by_key = sample
        .iter()
        .filter_map(|event| Some(event.ordering_key.as_ref()?.split_once(':')?.0))
        .unique()
        .filter(|label| label.contains('.') && !is_declared(label))
        .cartesian_product(rows)
        .filter_map(|(label, row)| Some((history_key(entity, label, row.0.clone()).ok()??, row)))
        .into_group_map();
    let candidate_keys = rows_by_key.keys().cloned().collect_vec();
    for keys in candidate_keys.chunks(max_list_len(conn.backend())) {
        let search = EventSearch::all(EventFilter::Keys(keys.to_vec()), Direction::NewestFirst);
        let mut scanner = Scanner::new(conn, table, search, usize::MAX);
        let mut seen = HashSet::new();
        while let Some(changes) = scanner.next_changes().await.map_err(read_error)? {
            for change in changes.into_iter().filter(|it| !is_declared(&it.model)) {
                let ordering_key = change.location.ordering_key.clone().unwrap_or_default();
                let is_last = seen.insert((change.model.clone(), ordering_key.clone()));
                for (key, earliest) in rows_by_key.get(&ordering_key).into_iter().flatten() {
                    let row_key = key_text(entity, (*key).clone())?;
                    if is_last && looks_like_row(&change, entity, &row_key, *earliest) {
                        return Ok(Some(change.model));
                    }
                }
            }
        }
    }
    Ok(None)
}

/// Returns true if `label` is the current or a former label of any captured entity.
fn is_declared(label: &str) -> bool {
    capture::all_captured().any(|entity| entity.labels().any(|it| it == label))
}

/// Returns true if a change under another label seems to belong to the row of `entity` whose
/// primary key, as JSON text, is `row_key`.
///
/// The change must have that key, exactly the fields that the entity's events record, and the
/// values in `earliest`. The key alone could also match a row of another service's entity.
fn looks_like_row(
    change: &Change,
    entity: &'static AnyEntity,
    row_key: &str,
    earliest: Option<&RecordedRow>,
) -> bool {
    let mut change = change.clone();
    change.use_current_names(entity);
    let Some(row) = change.recorded_after().or_else(|| change.recorded_before()) else {
        return false;
    };
    let fields = entity.image_columns().map(|column| column.field).sorted();
    key_text_from_pk(entity, &change.pk).as_deref() == Some(row_key)
        && row.image.keys().eq(fields)
        && earliest.is_none_or(|earliest| earliest.agrees_with(&row, entity.image_columns()))
}
