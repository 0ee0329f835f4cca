//! Compares the `tracing` calls in the library's source with `docs/logs.md`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The levels whose events have stable names.
const LEVELS: [&str; 3] = ["error", "warn", "info"];

/// A log event, normalised so that the source and the table can be compared.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LogEvent {
    level: String,
    name: String,
    fields: Vec<String>,
}

fn log_event<'a>(level: &str, name: &str, fields: impl Iterator<Item = &'a str>) -> LogEvent {
    let mut fields: Vec<String> = fields
        .map(|field| field.trim().trim_matches(['`', '?', '%']).to_owned())
        .filter(|field| !field.is_empty())
        .collect();
    fields.sort();
    LogEvent {
        level: level.to_uppercase(),
        name: name.to_owned(),
        fields,
    }
}

/// Adds the events that the file at `path` logs. Panics if one has no name.
fn read_file(path: &Path, events: &mut BTreeSet<LogEvent>) {
    let code: String = fs::read_to_string(path)
        .unwrap()
        .split_inclusive('\n')
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    for level in LEVELS {
        for (start, opening) in code.match_indices(&format!("{level}!(")) {
            // Skip other macros, such as `compile_error!`.
            if code[..start].ends_with('_') {
                continue;
            }
            let arguments = code[start + opening.len()..].trim_start();
            let named = arguments.strip_prefix("name: \"");
            let (name, rest) = named
                .and_then(|named| named.split_once('"'))
                .unwrap_or_else(|| panic!("a call without a name in {path:?}: {arguments:.60}"));
            // The fields end at the opening quote of the message.
            let fields = rest.split('"').next().unwrap().split(',');
            let names = fields.map(|field| field.split('=').next().unwrap());
            events.insert(log_event(level, name, names));
        }
    }
}

fn read_folder(folder: &Path, events: &mut BTreeSet<LogEvent>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read_folder(&path, events);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            read_file(&path, events);
        }
    }
}

#[test]
fn the_table_lists_every_event_from_info_up_with_its_level_and_fields() {
    let table: BTreeSet<LogEvent> = include_str!("../docs/logs.md")
        .lines()
        .filter(|line| line.starts_with("| `hare."))
        .map(|line| {
            let cells: Vec<&str> = line.split('|').map(str::trim).collect();
            log_event(cells[2], cells[1].trim_matches('`'), cells[3].split(','))
        })
        .collect();
    let mut logged = BTreeSet::new();
    read_folder(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("src"),
        &mut logged,
    );
    assert!(
        table == logged,
        "only in docs/logs.md: {:#?}\nonly in the source: {:#?}",
        Vec::from_iter(table.difference(&logged)),
        Vec::from_iter(logged.difference(&table)),
    );
}
