//! Compares the outbox with the change log of `schema.sql`, and with the tables.

use std::collections::BTreeMap;

use hare_seaorm_tests::TestDb;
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
}

/// The changes of one key, in order.
#[derive(Default)]
struct History {
    log: Vec<Logged>,
    /// Each event and its origin.
    events: Vec<(Change, &'static str)>,
}

/// Returns the coverage cases of the events, or describes the first difference.
pub async fn compare(t: &TestDb) -> Result<Vec<String>, String> {
    let mut cases = Vec::new();
    let mut histories = BTreeMap::<_, History>::new();
    for mut logged in read::<Logged>(t, "change_log t ORDER BY position").await {
        logged.change.model.insert_str(0, "library.");
        for key in logged.change.keys() {
            histories.entry(key).or_default().log.push(logged.clone());
        }
    }
    let mut replica = BTreeMap::new();
    for event in t.outbox().await {
        let origin = if is_from_trigger(&event) {
            "trigger"
        } else {
            "library"
        };
        cases.push(format!("event from {origin}"));
        let change: Change = serde_json::from_value(payload(&event)).unwrap();
        if let Some(before) = change.before {
            replica.remove(&(change.model.clone(), before.id));
        }
        if let Some(after) = change.after {
            replica.insert((change.model.clone(), after.id), after);
        }
        for change in change.split_move() {
            for key in change.keys() {
                let history = histories.entry(key).or_default();
                history.events.push((change.clone(), origin));
            }
        }
    }

    for (key, History { log, events }) in histories {
        for index in 0..log.len().max(events.len()) {
            match (log.get(index), events.get(index)) {
                (Some(logged), Some((change, origin))) if logged.change == *change => {
                    cases.push(format!("{} from {origin}", logged.cause));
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

    let mut stored = BTreeMap::new();
    for table in Table::iter() {
        for image in read::<Image>(t, &format!("{} t", table.name())).await {
            stored.insert((format!("library.{table:?}"), image.id), image);
        }
    }
    if replica != stored {
        return Err(format!(
            "the events produce {replica:?}\nthe tables hold {stored:?}"
        ));
    }
    Ok(cases)
}

/// Reads the rows of a `FROM` clause whose table has the alias `t`.
async fn read<T: DeserializeOwned>(t: &TestDb, from: &str) -> Vec<T> {
    let rows = t.rows(&format!("SELECT to_json(t) FROM {from}")).await;
    rows.iter()
        .map(|row| serde_json::from_value(row.try_get_by_index(0).unwrap()).unwrap())
        .collect()
}
