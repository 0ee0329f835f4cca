//! Compares the emitted events with the trigger log.

use std::collections::BTreeMap;

use hare_seaorm::history;
use hare_seaorm_tests::TestDb;
use sea_orm::{EntityTrait, QueryOrder};
use serde_json::{Value as Json, json};

use super::program::Program;
use super::run::Failure;
use super::schema::{self, Destination, Table};
use super::write::Write;

/// One change to one row.
#[derive(Clone, PartialEq)]
struct Change {
    operation: String,
    before: Json,
    after: Json,
}

impl Change {
    fn of_event(payload: &Json) -> Self {
        Self {
            operation: payload["operation"].as_str().expect("a text").to_owned(),
            before: payload["before"].clone(),
            after: payload["after"].clone(),
        }
    }

    fn without(&self, columns: &[&str]) -> Self {
        Self {
            operation: self.operation.clone(),
            before: without(&self.before, columns),
            after: without(&self.after, columns),
        }
    }

    /// Returns whether an entity that ignores `columns` has no event for this change.
    fn is_ignored(&self, columns: &[&str]) -> bool {
        !columns.is_empty() && without(&self.before, columns) == without(&self.after, columns)
    }
}

fn without(image: &Json, columns: &[&str]) -> Json {
    let mut image = image.clone();
    if let Some(values) = image.as_object_mut() {
        values.retain(|column, _| !columns.contains(&column.as_str()));
    }
    image
}

impl std::fmt::Debug for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} -> {}", self.operation, self.before, self.after)
    }
}

/// Identifies a row by its table and its key after the change, or before it for a delete.
type Row = (&'static str, String);

pub struct Compared {
    /// The number of events in the outbox.
    pub events: usize,
    /// The table of each update that changed only a column in `ignore`.
    pub ignored: Vec<Table>,
}

/// Compares the outbox and `hare_history` with the trigger log and with the stored rows.
pub async fn compare(t: &TestDb, program: &Program) -> Result<Compared, Failure> {
    let (logged, stored) = (logged(t).await, schema::rows(t).await);
    let emitted = emitted(t).await?;
    let events = emitted.len();
    for (destination, emitted) in [
        (Destination::Outbox, emitted),
        (Destination::History, recorded(t).await),
    ] {
        compare_rows(destination, &emitted, &stored)
            .and_then(|()| compare_changes(t, program, destination, logged.clone(), emitted))
            .map_err(|failure| format!("{destination:?}: {failure}"))?;
    }
    let ignored = logged.iter().filter(|(table, change)| {
        change.before != change.after
            && change.is_ignored(Destination::History.ignored_columns(*table))
    });
    let ignored = ignored.map(|(table, _)| *table).collect();
    Ok(Compared { events, ignored })
}

/// Compares the events of `destination` with the trigger log.
fn compare_changes(
    t: &TestDb,
    program: &Program,
    destination: Destination,
    mut logged: Vec<(Table, Change)>,
    emitted: Vec<(Table, Change)>,
) -> Result<(), Failure> {
    let has_event = |(table, change): &(Table, Change)| {
        destination.records(*table) && !change.is_ignored(destination.ignored_columns(*table))
    };
    if let Some(unwanted) = emitted.iter().find(|change| !has_event(change)) {
        return Err(format!("{unwanted:?} should have no event"));
    }
    logged.retain(has_event);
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
        let ignored = destination.ignored_columns(table(row.0));
        let [logged, emitted] = [logged, emitted].map(|mut changes| {
            // Ignored columns also change between events, which would keep those from merging.
            if merges {
                changes = Vec::from_iter(changes.iter().map(|change| change.without(ignored)));
            }
            let mut changes = normalize(changes, skips, merges);
            changes.retain(|change| !change.is_ignored(ignored));
            changes
        });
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
    Ok(())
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
        let change = Change::of_event(&event.payload);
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

/// Returns the changes in `hare_history`.
async fn recorded(t: &TestDb) -> Vec<(Table, Change)> {
    let select = history::Entity::find().order_by_asc(history::Column::Sequence);
    let events = select.all(&t.db).await.expect("the history can be read");
    let read = |event: &history::Model| {
        let payload: Json = event.payload.parse().expect("JSON");
        (table(&event.topic), Change::of_event(&payload))
    };
    events.iter().map(read).collect()
}

/// Replays the events on empty tables, and compares the result with the stored rows, apart from
/// their ignored columns.
fn compare_rows(
    destination: Destination,
    emitted: &[(Table, Change)],
    stored_rows: &[(String, String)],
) -> Result<(), Failure> {
    let mut rows: BTreeMap<Row, Json> = BTreeMap::new();
    for (table, change) in emitted {
        let change = change.without(destination.ignored_columns(*table));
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
    for (name, image) in stored_rows {
        let (table, image) = (table(name), image.parse().expect("JSON"));
        if destination.records(table) {
            let image = without(&image, destination.ignored_columns(table));
            stored.insert((table.name(), key(table, &image).to_string()), image);
        }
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
