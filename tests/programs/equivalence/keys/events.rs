//! Compares events with the rows that a step has changed.

use std::collections::BTreeSet;

use hare_seaorm_tests::Event;
use sea_orm::Value;
use serde_json::Value as Json;

use super::fields::{Key, Table};
use super::tables::{Candidate, Row, Rows, Schema};
use crate::together::Failure;

/// An event that a step must or may emit.
pub struct Expected {
    summary: Summary,
    /// Whether `k` may have any value, because the field cannot represent the stored one.
    is_lossy: bool,
    is_required: bool,
}

/// The content of an event.
#[derive(Debug, PartialEq)]
struct Summary {
    /// Everything except the values of `k`.
    rest: String,
    /// `k` in the primary key and in each image, where the event has it.
    keys: Vec<String>,
}

pub struct Checker<'a> {
    schema: &'a Schema<'a>,
    /// The stored forms of the lossy keys.
    lossy: BTreeSet<&'a Option<String>>,
}

impl<'a> Checker<'a> {
    pub fn new(schema: &'a Schema<'a>, candidates: &'a [Candidate]) -> Self {
        let lossy = candidates.iter().filter(|it| it.is_lossy);
        let lossy = lossy.map(|it| &it.row.stored).collect();
        Self { schema, lossy }
    }

    fn table(&self, name: &str) -> Table {
        let tables = [self.schema.parent, self.schema.child];
        let table = tables.into_iter().find(|table| table.name == name);
        table.expect("an event of the program's tables")
    }

    /// Returns an event for each captured row that differs. With `may_touch_children`, a cascade
    /// may also emit an update for a child that already had the new key.
    pub fn changes(&self, before: &Rows, after: &Rows, may_touch_children: bool) -> Vec<Expected> {
        let labels = BTreeSet::from_iter(before.keys().chain(after.keys()));
        Vec::from_iter(labels.into_iter().filter_map(|label| {
            let (old, new) = (before.get(label), after.get(label));
            let table = self.table(old.or(new)?.0);
            let [old, new] = [old, new].map(|entry| entry.map(|(_, row)| row));
            let operation = match (old, new) {
                (None, _) => "insert",
                (_, None) => "delete",
                _ => "update",
            };
            let may_be_touched = may_touch_children && table.name == self.schema.child.name;
            // A cascade emits no update if only the stored form changes, which no image shows.
            let decoded = |row: Option<&Row>| row.map(|row| (row.a, row.n, row.value.clone()));
            let is_required = old != new && !(may_be_touched && decoded(old) == decoded(new));
            (table.capture.is_some() && (old != new || may_be_touched))
                .then(|| self.expected(table, operation, [old, new], is_required))
        }))
    }

    pub fn snapshot(&self, table: Table, row: &Row, is_required: bool) -> Expected {
        self.expected(table, "snapshot", [None, Some(row)], is_required)
    }

    fn expected(
        &self,
        table: Table,
        operation: &str,
        [old, new]: [Option<&Row>; 2],
        is_required: bool,
    ) -> Expected {
        let row = new.or(old).expect("a row");
        let images = match table.capture.expect("a captured table").payload {
            "keys" => [None, None],
            "after" => [old.filter(|_| new.is_none()), new],
            _ => [old, new],
        };
        let key = match table.key {
            Key::Single => None,
            Key::Pair => row.a,
            Key::Label => Some(row.label),
        };
        let numbers = images.map(|image| image.map(|row| [Some(row.label), row.a, Some(row.n)]));
        let with_k = [
            (table.key != Key::Label).then_some(row),
            images[0],
            images[1],
        ];
        Expected {
            summary: Summary {
                rest: format!("{operation} {} {key:?} {numbers:?}", table.name),
                keys: Vec::from_iter(
                    (with_k.iter().flatten()).map(|row| describe(row.value.as_ref())),
                ),
            },
            is_lossy: (with_k.iter().flatten()).any(|row| self.lossy.contains(&row.stored)),
            is_required,
        }
    }

    fn summary(&self, event: &Event) -> Summary {
        let table = self.table(&event.topic);
        let number = |json: &Json| json.as_i64();
        let pk = &event.payload["pk"];
        let (key, k) = match table.key {
            Key::Single => (None, Some(pk)),
            Key::Pair => (number(&pk["a"]), Some(&pk["k"])),
            Key::Label => (number(pk), None),
        };
        let images = ["before", "after"].map(|name| &event.payload[name]);
        let images = images.map(|image| (!image.is_null()).then_some(image));
        let numbers =
            images.map(|image| image.map(|image| ["label", "a", "n"].map(|it| number(&image[it]))));
        let keys = k
            .into_iter()
            .chain(images.iter().flatten().map(|image| &image["k"]));
        Summary {
            rest: format!("{} {} {key:?} {numbers:?}", event.operation(), table.name),
            keys: Vec::from_iter(keys.map(|json| self.describe_json(json))),
        }
    }

    fn describe_json(&self, json: &Json) -> String {
        let text = match json {
            Json::Null => return describe(None),
            Json::String(text) => text.clone(),
            _ => json.to_string(),
        };
        let value = (self.schema.column.field.parse)(&text);
        value.map_or(text, |value| describe(Some(&value)))
    }

    /// Checks that `events` has each required event once, and only expected events.
    pub fn check(&self, mut expected: Vec<Expected>, events: &[Event]) -> Result<(), Failure> {
        let mut unexpected = Vec::from_iter(events.iter().map(|event| self.summary(event)));
        // An event goes to the strictest expectation that it satisfies.
        expected.sort_by_key(|it| (!it.is_required, it.is_lossy));
        for is_exact in [true, false] {
            expected.retain(|it| {
                let index = unexpected.iter().position(|emitted| match is_exact {
                    true => *emitted == it.summary,
                    false => it.is_lossy && emitted.rest == it.summary.rest,
                });
                index.map(|index| unexpected.remove(index)).is_none()
            });
        }
        let missing = expected.iter().filter(|it| it.is_required);
        let missing = Vec::from_iter(missing.map(|it| &it.summary));
        if missing.is_empty() && unexpected.is_empty() {
            return Ok(());
        }
        Err(format!(
            "the events are wrong\n{} missing: {:?}\n{} unexpected: {:?}",
            missing.len(),
            &missing[..missing.len().min(5)],
            unexpected.len(),
            &unexpected[..unexpected.len().min(5)],
        ))
    }
}

/// Formats a value without the differences that its JSON form need not preserve.
fn describe(value: Option<&Value>) -> String {
    match value {
        // serde_json can parse a float to a neighbouring value.
        Some(Value::Double(Some(number))) => format!("{number:.13e}"),
        Some(Value::Decimal(Some(number))) => number.normalize().to_string(),
        Some(Value::ChronoDateTimeWithTimeZone(Some(time))) => time.to_utc().to_string(),
        Some(value) => format!("{value:?}"),
        None => "NULL".to_owned(),
    }
}
