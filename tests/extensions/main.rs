//! Captured writes on Citus and TimescaleDB. The tests are ignored, because `scripts/services`
//! installs neither. `scripts/soak citus` and `scripts/soak timescaledb` run them.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test may panic")]

mod citus;
mod entities;
mod timescaledb;

use std::collections::BTreeMap;
use std::fmt::Debug;

use hare_seaorm::Error;
use hare_seaorm::capture::{Report, check_only};
use hare_seaorm_tests::TestDb;
use sea_orm::DbErr;
use serde_json::Value as Json;

/// Checks the entities with these names.
async fn check(t: &TestDb, names: &[&str]) -> Report {
    let is_wanted = |label: &str| names.iter().any(|name| label == format!("store.{name}"));
    check_only(&t.db, is_wanted).await.unwrap()
}

/// Asserts that `result` is an `Error::Unsupported` that contains all of `words`.
#[track_caller]
fn assert_refused<T: Debug>(result: Result<T, DbErr>, words: &[&str]) {
    let error = result.unwrap_err();
    let Some(refusal @ Error::Unsupported { .. }) = Error::find(&error) else {
        panic!("{error:?}");
    };
    let message = refusal.to_string();
    assert!(words.iter().all(|word| message.contains(word)), "{message}");
}

/// Asserts that each event of `table` starts from the previous image of its row, and that the last
/// images are the stored rows. Returns the number of events.
async fn assert_mirrored(t: &TestDb, table: &str) -> usize {
    let mut rows = BTreeMap::new();
    let mut events = t.events().await;
    events.retain(|event| event.topic == table);
    for event in &events {
        let (key, after) = (event.payload["pk"].to_string(), &event.payload["after"]);
        let previous = match after {
            Json::Null => rows.remove(&key),
            _ => rows.insert(key, after.clone()),
        };
        if event.operation() != "snapshot" {
            let before = &event.payload["before"];
            assert_eq!(&previous.unwrap_or_default(), before, "{}", event.text);
        }
    }
    let stored = format!("SELECT CAST(to_json(t) AS text) FROM {table} t");
    let stored = t.rows(&stored).await.into_iter();
    let stored = stored.map(|row| row.try_get_by_index::<String>(0).unwrap().parse().unwrap());
    assert!(
        canonical(stored) == canonical(rows.into_values()),
        "the events of `{table}` do not lead to its rows"
    );
    events.len()
}

/// Returns the rows in an order that does not depend on that of the rows or their columns.
fn canonical(rows: impl Iterator<Item = Json>) -> Vec<Vec<(String, String)>> {
    let mut rows = Vec::from_iter(rows.map(|row| {
        let columns = row.as_object().unwrap().iter();
        let columns = columns.map(|(name, value)| (name.clone(), value.to_string()));
        Vec::from_iter(BTreeMap::from_iter(columns))
    }));
    rows.sort();
    rows
}
