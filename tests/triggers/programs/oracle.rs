//! Compares the outbox with the change log of `schema.sql`, and with the tables.

use std::collections::BTreeMap;

use hare_seaorm::outbox;
use hare_seaorm_tests::{TestDb, transaction_ids};
use sea_orm::Iterable;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::program::Table;
use crate::fixture::{is_from_trigger, payload};

/// The first key of the upper partitions.
const PARTITION_BOUND: i32 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Image {
    id: i32,
    parent_id: Option<i32>,
    amount: i32,
    views: i32,
}

impl Image {
    /// Returns the values whose changes have events.
    fn compared(self, model: &str) -> Self {
        let views = if ignores_views(model) { 0 } else { self.views };
        Self { views, ..self }
    }
}

fn ignores_views(model: &str) -> bool {
    let mut tables = Table::IGNORING_VIEWS.iter();
    tables.any(|table| model == format!("library.{table:?}"))
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
struct Change {
    model: String,
    operation: String,
    before: Option<Image>,
    after: Option<Image>,
}

impl Change {
    /// Returns the row's key, or both keys if it has changed.
    fn keys(&self) -> Vec<(String, i32)> {
        let images = self.before.iter().chain(&self.after);
        let mut keys = Vec::from_iter(images.map(|image| (self.model.clone(), image.id)));
        keys.dedup();
        keys
    }

    /// Returns the ordering key that the change's event must have, and a coverage case for it.
    fn ordering_key(&self) -> (String, &'static str) {
        let image = self.after.or(self.before).unwrap();
        let default = format!("{}:{}", self.model, image.id);
        match image.parent_id {
            _ if self.model == "library.Depot" => (default, "default key"),
            None => (default, "key with NULL"),
            Some(parent) if self.changes_parent() => (format!("parent:{parent}"), "changed key"),
            Some(parent) => (format!("parent:{parent}"), "parent's key"),
        }
    }

    fn changes_parent(&self) -> bool {
        let images = self.before.zip(self.after);
        images.is_some_and(|(before, after)| before.parent_id != after.parent_id)
    }

    /// Returns whether this is an update that must have no event.
    fn is_ignored(&self) -> bool {
        let compared = |image: Option<Image>| Some(image?.compared(&self.model));
        ignores_views(&self.model) && compared(self.before) == compared(self.after)
    }

    /// Splits a move between partitions into the delete and the insert that row triggers see.
    fn split_move(self) -> Vec<Self> {
        let is_low = |image: Option<Image>| image.unwrap().id < PARTITION_BOUND;
        if !self.model.ends_with("Parcel")
            || self.operation != "update"
            || is_low(self.before) == is_low(self.after)
        {
            return vec![self];
        }
        let (mut delete, mut insert) = (self.clone(), self);
        (delete.operation, delete.after) = ("delete".to_owned(), None);
        (insert.operation, insert.before) = ("insert".to_owned(), None);
        vec![delete, insert]
    }
}

#[derive(Debug, Clone, Deserialize)]
struct Logged {
    #[serde(flatten)]
    change: Change,
    cause: String,
    query: String,
    transaction: i64,
}

/// The changes of one key, in order.
#[derive(Default)]
struct History {
    log: Vec<Logged>,
    /// Each change, with its event's origin and its index in the outbox.
    events: Vec<(Change, &'static str, usize)>,
}

/// Returns the coverage cases of the events, or describes the first difference.
pub async fn compare(t: &TestDb, has_ids: bool) -> Result<Vec<String>, String> {
    let mut cases = Vec::new();
    let mut histories = BTreeMap::<_, History>::new();
    for mut logged in read::<Logged>(t, "change_log t ORDER BY position").await {
        logged.change.model.insert_str(0, "library.");
        let refuses = matches!(
            &*logged.change.model,
            "library.ExpressParcel" | "library.Tally"
        );
        if refuses && logged.change.changes_parent() {
            return Err(format!(
                "a change of the ordering key was not refused: {logged:?}"
            ));
        }
        if logged.change.is_ignored() {
            if logged.change.before != logged.change.after {
                // Only the raw statements leave names unquoted.
                let is_raw = logged.query.contains("SET views");
                let writer = if is_raw { "raw SQL" } else { "SeaORM" };
                cases.push(format!(
                    "ignored update of {} by {writer}",
                    logged.change.model
                ));
            }
            continue;
        }
        for key in logged.change.keys() {
            histories.entry(key).or_default().log.push(logged.clone());
        }
    }
    let mut replica = BTreeMap::new();
    let stored_events = t.outbox().await;
    for (position, event) in stored_events.iter().enumerate() {
        let origin = if is_from_trigger(event) {
            "trigger"
        } else {
            "library"
        };
        cases.push(format!("event from {origin}"));
        let change: Change = serde_json::from_value(payload(event)).unwrap();
        // The change itself is compared with the log below.
        let (ordering_key, case) = change.ordering_key();
        if event.ordering_key.as_ref() != Some(&ordering_key) {
            let found = &event.ordering_key;
            return Err(format!(
                "{change:?} from {origin} has the ordering key {found:?}"
            ));
        }
        cases.push(format!("{case} from {origin}"));
        if let Some(before) = change.before {
            replica.remove(&(change.model.clone(), before.id));
        }
        if let Some(after) = change.after {
            replica.insert(
                (change.model.clone(), after.id),
                after.compared(&change.model),
            );
        }
        for change in change.split_move() {
            for key in change.keys() {
                let history = histories.entry(key).or_default();
                history.events.push((change.clone(), origin, position));
            }
        }
    }

    let mut transactions = Vec::new();
    for (key, History { log, events }) in histories {
        for index in 0..log.len().max(events.len()) {
            match (log.get(index), events.get(index)) {
                (Some(logged), Some((change, origin, position))) if logged.change == *change => {
                    cases.push(format!("{} from {origin}", logged.cause));
                    transactions.push((&stored_events[*position], Some(logged.transaction)));
                }
                (logged, event) => {
                    let queries = Vec::from_iter(log.iter().map(|logged| &logged.query));
                    return Err(format!(
                        "change {index} of {key:?} differs\nlogged: {logged:?}\nevent: {event:?}\n\
                         the row's events: {events:?}\nthe row's statements: {queries:#?}"
                    ));
                }
            }
        }
    }

    if has_ids && has_mixed_transaction(&transactions) {
        cases.push("transaction id from library and trigger".to_owned());
    }
    transaction_ids::check(has_ids, transactions)?;

    let mut stored = BTreeMap::new();
    for table in Table::iter() {
        for image in read::<Image>(t, &format!("{} t", table.name())).await {
            let model = format!("library.{table:?}");
            stored.insert((model.clone(), image.id), image.compared(&model));
        }
    }
    if replica != stored {
        return Err(format!(
            "the events produce {replica:?}\nthe tables hold {stored:?}"
        ));
    }
    compare_history(t).await?;
    Ok(cases)
}

/// Checks that `hare_history` has a copy of each parcel's event, and nothing else.
async fn compare_history(t: &TestDb) -> Result<(), String> {
    const DIFFERENCES: &str = "
        (SELECT id, e.payload AS event, h.payload AS copy
         FROM (SELECT * FROM hare_outbox WHERE topic LIKE 'library.parcel.%') e
         FULL JOIN hare_history h USING (id)
         WHERE e.payload::jsonb IS DISTINCT FROM h.payload::jsonb) t";
    match read::<serde_json::Value>(t, DIFFERENCES).await.first() {
        Some(difference) => Err(format!("the history differs from the outbox: {difference}")),
        None => Ok(()),
    }
}

/// Returns whether a transaction has events from both the library and a trigger.
fn has_mixed_transaction(events: &[(&outbox::Model, Option<i64>)]) -> bool {
    let mut origins = BTreeMap::new();
    events.iter().any(|(event, transaction)| {
        let origin = is_from_trigger(event);
        *origins.entry(*transaction).or_insert(origin) != origin
    })
}

/// Reads the rows of a `FROM` clause whose table has the alias `t`.
async fn read<T: DeserializeOwned>(t: &TestDb, from: &str) -> Vec<T> {
    let rows = t.rows(&format!("SELECT to_json(t) FROM {from}")).await;
    rows.iter()
        .map(|row| serde_json::from_value(row.try_get_by_index(0).unwrap()).unwrap())
        .collect()
}
