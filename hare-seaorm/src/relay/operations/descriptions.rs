//! Describes the events of an operator's action for `hare_operation`.

use std::time::Duration;

use itertools::Itertools;

use crate::error::Error;
use crate::event::topics::{MAX_TOPIC_CHARS, TopicFilter};
use crate::store::Store;
use crate::store::operate::dead_letters::FailedEventFilter;
use crate::store::operate::operations::SINGLE_EVENT_PREFIX;

/// The maximum number of events that a description names.
const MAX_NAMED_EVENTS: usize = 10;

/// Names the selected events if they are selected by id, and otherwise their topics.
///
/// Call it before the action, which may delete the events.
pub(super) async fn describe_selection(
    store: &Store,
    selection: &FailedEventFilter,
) -> Result<String, Error> {
    if selection.ids.is_none() {
        let mut filters = selection.topics.iter().rev();
        let narrowest = filters.find(|filter| filter.included.is_some());
        return Ok(describe_topics(
            narrowest.unwrap_or(&TopicFilter::default()),
        ));
    }
    let limit = MAX_NAMED_EVENTS as u64 + 1;
    let events = store.failed_events(selection, i64::MIN, limit).await?;
    let names = events
        .iter()
        .take(MAX_NAMED_EVENTS)
        .map(|event| format!("{} (topic {})", event.id, event.topic))
        .join(", ");
    Ok(match events.len() {
        0 => "Selected by id".to_owned(),
        1 => format!("{SINGLE_EVENT_PREFIX}{names}"),
        2..=MAX_NAMED_EVENTS => format!("Events: {names}"),
        _ => format!("Events: {names} and more"),
    })
}

pub(in crate::relay) fn describe_topics(filter: &TopicFilter) -> String {
    match &filter.included {
        Some(patterns) => format!("Topic: {}", patterns.iter().join(", ")),
        None => "All topics".to_owned(),
    }
}

/// Formats `age` in the largest unit that divides it, as in `7d` or `90m`.
pub(super) fn describe_age(age: Duration) -> String {
    let seconds = age.as_secs();
    let (length, unit) = [(24 * 60 * 60, 'd'), (60 * 60, 'h'), (60, 'm')]
        .into_iter()
        .find(|&(length, _)| seconds > 0 && seconds.is_multiple_of(length))
        .unwrap_or((1, 's'));
    format!("{}{unit}", seconds / length)
}

/// Returns the value for the column `topic`, if `filter` includes exactly one pattern.
pub(in crate::relay) fn only_pattern(filter: &TopicFilter) -> Option<String> {
    let [pattern] = filter.included.as_deref()? else {
        return None;
    };
    Some(pattern.to_string()).filter(|text| text.chars().count() <= MAX_TOPIC_CHARS)
}
