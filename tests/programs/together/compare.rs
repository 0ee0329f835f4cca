//! Compares a program's captured run with its uncaptured run, and its events with the stored rows.

use std::collections::BTreeMap;

use hare_seaorm_tests::{Backend, TestDb};
use serde_json::Value as Json;

use super::entities::{Mode, Table};
use super::program::{Contention, Program};
use super::run::{Fault, Response};
use super::tables::{self, Kind};

/// Describes a violated invariant.
pub type Failure = String;

/// The responses that each session received, and the rows that remain.
pub struct Outcome {
    pub responses: Vec<Vec<Response>>,
    pub rows: Vec<Json>,
}

impl Outcome {
    fn faults(&self) -> impl Iterator<Item = (&Response, &Fault)> {
        let responses = self.responses.iter().flatten();
        responses.filter_map(|response| Some((response, response.result.as_ref().err()?)))
    }

    /// Returns the number of calls that the database aborted because of contention.
    pub fn aborted_calls(&self) -> usize {
        self.faults()
            .filter(|(_, fault)| matches!(fault, Fault::Aborted(_)))
            .count()
    }

    /// Returns the rows in sorted order, without the values that depend on the interleaving.
    fn rows(&self, table: Table) -> Vec<String> {
        let rows = self.rows.iter().cloned();
        let mut rows: Vec<_> = rows
            .map(|row| table.without_generated_key(row).to_string())
            .collect();
        rows.sort();
        rows
    }
}

/// Compares the parts of the two outcomes that are deterministic.
pub fn compare(
    backend: Backend,
    program: &Program,
    captured: &Outcome,
    plain: &Outcome,
) -> Result<(), Failure> {
    // InnoDB also locks gaps, and the order of inserts into a gap is not deterministic.
    let has_gap_lock_conflict = backend.is_mysql_family() && plain.aborted_calls() > 0;
    let is_free_of_deadlocks = program.is_free_of_deadlocks(backend) && !has_gap_lock_conflict;
    if is_free_of_deadlocks && plain.aborted_calls() > 0 {
        return Err(format!(
            "not a library bug: the uncaptured run should be free of deadlocks, but has {:?}",
            plain.faults().collect::<Vec<_>>()
        ));
    }
    for (response, fault) in captured.faults() {
        let is_known = match fault {
            Fault::Aborted(_) => !is_free_of_deadlocks,
            Fault::Refused { .. } => {
                (program.contention != Contention::Disjoint && response.call.may_lose_race(fault))
                    || plain.faults().any(|(_, known)| known.is_like(fault))
            }
        };
        if !is_known {
            return Err(format!(
                "only the captured run has this failure: {:?}\n{fault:?}",
                response.call
            ));
        }
    }
    if program.contention != Contention::Disjoint
        || captured.aborted_calls() + plain.aborted_calls() > 0
    {
        return Ok(());
    }
    let responses = captured.responses.iter().flatten();
    for (one, other) in responses.zip(plain.responses.iter().flatten()) {
        if one.result != other.result {
            return Err(format!(
                "{:?}\ncaptured:   {:?}\nuncaptured: {:?}",
                one.call, one.result, other.result
            ));
        }
    }
    let [captured, plain] = [captured, plain].map(|outcome| outcome.rows(program.table));
    if captured != plain {
        return Err(format!(
            "captured rows: {captured:#?}\nuncaptured rows: {plain:#?}"
        ));
    }
    Ok(())
}

/// One change to a row, reconstructed from its event and the preceding ones.
struct Change {
    operation: String,
    key: Json,
    before: Json,
    after: Json,
}

/// Replays the events on an empty table and compares the result with the stored rows. Also compares
/// the events with the trigger log, if there is one. Returns the number of events.
pub async fn replay_events(
    t: &TestDb,
    kind: Kind,
    program: &Program,
    outcome: &Outcome,
) -> Result<usize, Failure> {
    let key = |row: &Json| match program.table.primary_key() {
        [one] => row[*one].clone(),
        several => several
            .iter()
            .map(|column| ((*column).to_owned(), row[*column].clone()))
            .collect::<Json>(),
    };
    let mut rows: BTreeMap<String, Json> = BTreeMap::new();
    let mut changes = Vec::new();
    for event in t.events().await {
        let [before, after] = ["before", "after"].map(|image| event.payload[image].clone());
        let (operation, pk) = (event.operation().to_owned(), event.payload["pk"].clone());
        let previous = rows.remove(&pk.to_string());
        let follows_previous = match (&previous, &*operation) {
            (None, "insert") => before.is_null(),
            (Some(previous), "update" | "delete") => {
                *previous == before || !program.mode.has_before_image()
            }
            _ => false,
        };
        let has_valid_after_image = match program.mode {
            Mode::Keys => after.is_null(),
            _ if operation == "delete" => after.is_null(),
            _ => key(&after) == pk,
        };
        if !follows_previous || !has_valid_after_image {
            return Err(format!(
                "the row was {previous:?}, but its next event is {}",
                event.text
            ));
        }
        if operation != "delete" {
            rows.insert(pk.to_string(), after.clone());
        }
        changes.push(Change {
            operation,
            key: pk,
            before: previous.unwrap_or_default(),
            after,
        });
    }
    let mut stored: BTreeMap<_, _> = outcome
        .rows
        .iter()
        .map(|row| (key(row).to_string(), row.clone()))
        .collect();
    if program.mode == Mode::Keys {
        stored.values_mut().for_each(|row| *row = Json::Null);
    }
    if rows != stored {
        return Err(format!(
            "replaying the events gives {rows:#?}\nthe table has {stored:#?}"
        ));
    }
    if kind == Kind::Triggers {
        compare_with_log(t, program, &changes).await?;
    }
    Ok(changes.len())
}

/// The changes to each row, by row name.
type Changes = BTreeMap<String, Vec<String>>;

async fn compare_with_log(
    t: &TestDb,
    program: &Program,
    changes: &[Change],
) -> Result<(), Failure> {
    let (mut logged, mut emitted) = (Changes::new(), Changes::new());
    let has_images = program.mode != Mode::Keys;
    // MariaDB updates a row to itself in order to skip it, which without images looks like any
    // other update.
    let has_updates_to_itself = t.backend.is_mysql_family();
    if has_updates_to_itself && !has_images {
        return Ok(());
    }
    let add = |to: &mut Changes, name: String, [operation, before, after]: [&str; 3]| {
        if has_updates_to_itself && operation == "update" && before == after {
            return;
        }
        to.entry(name).or_default().push(match has_images {
            true => format!("{operation}: {before} -> {after}"),
            false => operation.to_owned(),
        });
    };
    for [operation, before, after] in tables::logged(t).await {
        let row = if after.is_empty() { &before } else { &after };
        let name = row.split('|').next().expect("a name").to_owned();
        add(&mut logged, name, [&operation, &before, &after]);
    }
    let columns = program.table.logged_columns();
    for change in changes {
        let [before, after] = [&change.before, &change.after].map(|row| {
            let values = columns.iter().filter_map(|column| text(&row[column]));
            values.collect::<Vec<_>>().join("|")
        });
        let rows = [&change.after, &change.before, &change.key];
        let name = rows.iter().find_map(|row| text(&row[columns[0]]));
        add(
            &mut emitted,
            name.expect("a name"),
            [&change.operation, &before, &after],
        );
    }
    match logged == emitted {
        true => Ok(()),
        false => Err(format!(
            "the log has {logged:#?}\nthe events have {emitted:#?}"
        )),
    }
}

fn text(value: &Json) -> Option<String> {
    match value {
        Json::Null => None,
        Json::String(text) => Some(text.clone()),
        number => Some(number.to_string()),
    }
}
