//! The headers that a relay adds to an event before delivering it.

use std::collections::{BTreeMap, HashMap};
use std::str::FromStr;

use sea_orm::ModelTrait;
use serde::Serialize;
use serde_json::value::RawValue;

use crate::capture::TableName;
use crate::check::lacks_index;
use crate::json::JsonText;
use crate::logs::Chain;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::store::Store;

/// The header that marks a [replayed](crate::relay::OutboxRelay::replay) event. Its value is
/// `true`.
pub const REPLAY_HEADER: &str = "hare-outbox-replay";

/// The header that contains the id of the previous event with the same topic and ordering key.
///
/// Relays add it if [`previous_events`](crate::relay::OutboxRelay::previous_events) is enabled.
pub const PREVIOUS_HEADER: &str = "hare-outbox-previous-event-id";

/// Sets a header of the event in memory, or removes it if `value` is `None`.
pub(in crate::relay) fn set_header<E: OutboxEntity>(
    event: &mut E::Model,
    header: &str,
    value: Option<&impl Serialize>,
) {
    let headers: Result<BTreeMap<String, Box<RawValue>>, _> = event.headers().parse();
    // Leave headers that are not a JSON object unchanged. The delivery rejects them.
    let (Ok(mut headers), Ok(column)) = (headers, E::Column::from_str("headers")) else {
        return;
    };
    match value.map(serde_json::value::to_raw_value) {
        Some(Ok(value)) => drop(headers.insert(header.to_owned(), value)),
        _ => drop(headers.remove(header)),
    }
    if let Ok(text) = JsonText::of(&headers) {
        event.set(column, text.into());
    }
}

/// Warns if the queue of `store` lacks the index that finds previous events.
pub(in crate::relay) async fn warn_if_not_indexed(store: &Store) {
    let index = store.previous_index();
    let table = TableName {
        schema: index.schema,
        table: index.table,
    };
    let method = index.method;
    let outbox = store.outbox();
    match lacks_index(store, table.clone(), index.columns).await {
        Ok(false) => {}
        Ok(true) => tracing::warn!(
            name: "hare.previous_not_indexed",
            outbox, table = %table,
            "`previous_events` is slow, because its index is missing; call `OutboxTable::{method}` \
             in a migration"
        ),
        Err(error) => tracing::debug!(
            name: "hare.previous_index_not_checked",
            outbox, error = %Chain(&error),
            "failed to look up the index of previous events"
        ),
    }
}

/// Sets [`PREVIOUS_HEADER`] on each event that has a predecessor. If the lookup fails, the events
/// are delivered without the header instead of being delayed.
pub(in crate::relay) async fn set_previous_headers<'e, E: OutboxEntity>(
    store: &Store,
    events: impl Iterator<Item = &'e mut E::Model>,
) {
    let events = Vec::from_iter(events.filter(|event| event.ordering_key().is_some()));
    let sequences: Vec<i64> = events.iter().map(|event| event.sequence()).collect();
    let previous = store.previous(&sequences).await.unwrap_or_else(|error| {
        let outbox = store.outbox();
        tracing::warn!(
            name: "hare.previous_not_named",
            outbox, error = %Chain(&error),
            "failed to look up previous events; delivering without the previous event header"
        );
        HashMap::new()
    });
    for event in events {
        let id = previous.get(&event.id());
        // Headers that were copied from a received event may contain that event's predecessor,
        // which must be replaced or removed.
        if id.is_some() || event.headers().as_str().contains(PREVIOUS_HEADER) {
            set_header::<E>(event, PREVIOUS_HEADER, id);
        }
    }
}
