//! Compares the emitted events with the trigger log.

use std::collections::BTreeMap;

use hare_seaorm_tests::TestDb;
use serde_json::{Value as Json, json};

use super::program::Program;
use super::run::Failure;
use super::schema::{self, Table};
use super::write::Write;

/// One change to one row.
#[derive(Clone, PartialEq)]
struct Change {
    operation: String,
    before: Json,
    after: Json,
}

impl std::fmt::Debug for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} -> {}", self.operation, self.before, self.after)
    }
}

/// Identifies a row by its table and its key after the change, or before it for a delete.
type Row = (&'static str, String);

/// Compares the events with the trigger log and with the stored rows. Returns the number of events.
pub async fn compare(t: &TestDb, program: &Program) -> Result<usize, Failure> {
    let logged = logged(t).await;
    let emitted = emitted(t).await?;
    let count = emitted.len();
    compare_rows(t, &emitted).await?;
    let (mut logged, mut emitted) = (by_row(logged), by_row(emitted));
    let rows: Vec<Row> = logged.keys().chain(emitted.keys()).cloned().collect();
    for row in rows {
        let writes = program.writes();
        let any = |is: fn(&Write) -> bool| {
            writes
                .iter()
                .any(|write| write.table.name() == row.0 && is(write))
        };
        // MariaDB updates a row to itself in order to skip it.
        let skips = t.backend.is_mysql_family() && any(Write::skips);
        // An upsert that writes a row twice emits one event, with the final result.
        let merges = any(Write::writes_a_row_twice);
        let [logged, emitted] =
            [&mut logged, &mut emitted].map(|changes| changes.remove(&row).unwrap_or_default());
        let [logged, emitted] = [logged, emitted].map(|changes| normalize(changes, skips, merges));
        let is_consistent = if t.backend.is_mysql_family() {
            // Foreign key actions do not fire triggers on MariaDB and MySQL, so the log may lack
            // some of the events. `compare_rows` checks those.
            let mut emitted = emitted.iter();
            merges
                || logged
                    .iter()
                    .all(|change| emitted.any(|event| event == change))
        } else {
            logged == emitted
        };
        if !is_consistent {
            return Err(format!(
                "{} {}\nthe log has    {logged:#?}\nthe events have {emitted:#?}",
                row.0, row.1
            ));
        }
    }
    Ok(count)
}

fn key(table: Table, image: &Json) -> Json {
    match table.key() {
        [one] => image[*one].clone(),
        several => several
            .iter()
            .map(|column| ((*column).to_owned(), image[*column].clone()))
            .collect(),
    }
}

fn table(name: &str) -> Table {
    *Table::ALL
        .iter()
        .find(|table| table.name() == name)
        .expect("a table of the programs")
}

async fn logged(t: &TestDb) -> Vec<(Table, Change)> {
    let log = t
        .rows("SELECT entity, operation, before_image, after_image FROM shadow_log ORDER BY id")
        .await;
    log.iter()
        .map(|row| {
            let text = |index: usize| {
                row.try_get_by_index::<Option<String>>(index)
                    .expect("a text")
            };
            let image =
                |index: usize| text(index).map_or(Json::Null, |image| image.parse().expect("JSON"));
            let change = Change {
                operation: text(1).expect("an operation"),
                before: image(2),
                after: image(3),
            };
            (table(&text(0).expect("a table")), change)
        })
        .collect()
}

async fn emitted(t: &TestDb) -> Result<Vec<(Table, Change)>, Failure> {
    let events = t.events().await.into_iter().map(|event| {
        let part = |name: &str| event.payload[name].clone();
        let table = table(&event.topic);
        let change = Change {
            operation: event.operation().to_owned(),
            before: part("before"),
            after: part("after"),
        };
        let image = if change.after.is_null() {
            &change.before
        } else {
            &change.after
        };
        if part("pk") != key(table, image) {
            return Err(format!(
                "an event's `pk` differs from the key in its image: {}",
                event.text
            ));
        }
        // `compare` checks the image against the log and the stored rows.
        let ordering_key = table.ordering_key(image);
        if event.ordering_key.as_ref() != Some(&ordering_key) {
            return Err(format!(
                "an event has the ordering key {:?} instead of {ordering_key}: {}",
                event.ordering_key, event.text
            ));
        }
        if let (Some(before), Some(after)) = (change.before.as_object(), change.after.as_object()) {
            if table == Table::Label && before["folder_id"] != after["folder_id"] {
                return Err(format!("a label moved to another folder: {}", event.text));
            }
            let changed = part("changed");
            let is_named = |column: &String| {
                changed
                    .as_array()
                    .is_some_and(|names| names.contains(&json!(column)))
            };
            if before
                .iter()
                .any(|(column, value)| after[column] != *value && !is_named(column))
            {
                return Err(format!(
                    "an event's `changed` omits a changed column: {}",
                    event.text
                ));
            }
        }
        Ok((table, change))
    });
    events.collect()
}

/// Replays the events on empty tables, and compares the result with the stored rows.
async fn compare_rows(t: &TestDb, emitted: &[(Table, Change)]) -> Result<(), Failure> {
    let mut rows: BTreeMap<Row, Json> = BTreeMap::new();
    for (table, change) in emitted {
        let row = |image: &Json| (table.name(), key(*table, image).to_string());
        let previous = if change.before.is_null() {
            None
        } else {
            rows.remove(&row(&change.before))
        };
        if previous.as_ref().unwrap_or(&Json::Null) != &change.before {
            return Err(format!(
                "{}: {change:?} does not follow from {previous:?}",
                table.name()
            ));
        }
        if !change.after.is_null()
            && let Some(other) = rows.insert(row(&change.after), change.after.clone())
        {
            return Err(format!("{}: {change:?} overwrites {other}", table.name()));
        }
    }
    let mut stored = BTreeMap::new();
    for (name, image) in schema::rows(t).await {
        let (table, image) = (table(&name), image.parse().expect("JSON"));
        stored.insert((table.name(), key(table, &image).to_string()), image);
    }
    let differs = |row: &&Row| rows.get(*row) != stored.get(*row);
    match rows.keys().chain(stored.keys()).find(differs) {
        None => Ok(()),
        Some(row) => Err(format!(
            "{} {}: replaying the events gives {:?}, but the table has {:?}",
            row.0,
            row.1,
            rows.get(row).map(Json::to_string),
            stored.get(row).map(Json::to_string),
        )),
    }
}

fn by_row(changes: Vec<(Table, Change)>) -> BTreeMap<Row, Vec<Change>> {
    let mut rows: BTreeMap<Row, Vec<Change>> = BTreeMap::new();
    for (table, change) in changes {
        let image = if change.after.is_null() {
            &change.before
        } else {
            &change.after
        };
        rows.entry((table.name(), key(table, image).to_string()))
            .or_default()
            .push(change);
    }
    rows
}

/// Removes or merges the changes to a row that have no event of their own.
fn normalize(changes: Vec<Change>, skips: bool, merges: bool) -> Vec<Change> {
    let mut normalized: Vec<Change> = Vec::new();
    for change in changes {
        match normalized.last_mut() {
            _ if skips && change.before == change.after => {}
            Some(last) if merges && change.operation == "update" && last.after == change.before => {
                last.after = change.after
            }
            // SQLite logs a foreign key action before the update that caused it.
            Some(last) if merges && change.operation == "update" && last.before == change.after => {
                last.before = change.before
            }
            _ => normalized.push(change),
        }
    }
    normalized
}
