//! Compares the `tracing` calls in the library's source with `docs/logs.md` and `targets.txt`.
//!
//! Invariant: a log event or span keeps its target, because users' filters refer to it. The target
//! is the module path unless the call sets `target:`, so a call that moves must set its old one.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const LEVELS: [&str; 5] = ["error", "warn", "info", "debug", "trace"];

/// A source file of the library.
struct Source {
    /// The module path, such as `hare_seaorm::relay::listen`.
    module: String,
    /// The text without the lines that are comments.
    code: String,
}

/// A call of a macro that logs an event or creates a span.
struct Call<'s> {
    level: &'static str,
    name: &'s str,
    target: String,
    /// The code after the name and the target.
    rest: &'s str,
}

impl Source {
    fn new(module: String, text: &str) -> Self {
        let lines = text.split_inclusive('\n');
        let code = lines
            .filter(|line| !line.trim_start().starts_with("//"))
            .collect();
        Self { module, code }
    }

    fn events(&self) -> Vec<Call<'_>> {
        self.calls("!(", |arguments| {
            let (name, rest) = string_argument(arguments, "name:")?;
            let (target, rest) = target_argument(rest);
            Some((name, target, rest))
        })
    }

    fn spans(&self) -> Vec<Call<'_>> {
        self.calls("_span!(", |arguments| {
            let (target, rest) = target_argument(arguments);
            let (name, rest) = string_argument(rest, "")?;
            Some((name, target, rest))
        })
    }

    /// Returns the calls of the macros whose name is a level followed by `suffix`. `parse` splits
    /// their arguments into the name, the explicit target and the rest. Panics if that fails.
    fn calls(
        &self,
        suffix: &str,
        parse: impl Fn(&str) -> Option<(&str, Option<&str>, &str)>,
    ) -> Vec<Call<'_>> {
        let mut calls = Vec::new();
        for level in LEVELS {
            for (start, opening) in self.code.match_indices(&format!("{level}{suffix}")) {
                // Skip other macros, such as `compile_error!`.
                if self.code[..start].ends_with('_') {
                    continue;
                }
                let arguments = &self.code[start + opening.len()..];
                let (name, target, rest) = parse(arguments).unwrap_or_else(|| {
                    panic!("a call without a name in {}: {arguments:.60}", self.module)
                });
                let target = target.map_or_else(|| self.module_at(start), str::to_owned);
                calls.push(Call {
                    level,
                    name,
                    target,
                    rest,
                });
            }
        }
        calls
    }

    /// Returns the module path at `offset`, including an inline module at the file's top level.
    fn module_at(&self, offset: usize) -> String {
        let mut lines = self.code[..offset].lines().rev();
        let item = lines.find(|line| line.starts_with(char::is_alphabetic));
        match item.and_then(|line| line.strip_suffix(" {")?.split_once("mod ")) {
            Some((_, inline)) => format!("{}::{inline}", self.module),
            None => self.module.clone(),
        }
    }
}

/// Splits off the first of `arguments` if it is `label` followed by a string literal.
fn string_argument<'s>(arguments: &'s str, label: &str) -> Option<(&'s str, &'s str)> {
    let argument = arguments.trim_start_matches([',', ' ', '\n']);
    let literal = argument.strip_prefix(label)?.trim_start();
    literal.strip_prefix('"')?.split_once('"')
}

fn target_argument(arguments: &str) -> (Option<&str>, &str) {
    match string_argument(arguments, "target:") {
        Some((target, rest)) => (Some(target), rest),
        None => (None, arguments),
    }
}

/// Reads all source files of the library except this one, which quotes the macros.
fn library() -> Vec<Source> {
    fn read(folder: &Path, module: &str, sources: &mut Vec<Source>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let module = match path.file_stem().unwrap().to_str().unwrap() {
                "lib" | "mod" => module.to_owned(),
                name => format!("{module}::{name}"),
            };
            if path.is_dir() {
                read(&path, &module, sources);
            } else if path.extension().is_some_and(|extension| extension == "rs")
                && module != module_path!()
            {
                sources.push(Source::new(module, &fs::read_to_string(path).unwrap()));
            }
        }
    }
    let mut sources = Vec::new();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    read(&root, "hare_seaorm", &mut sources);
    sources
}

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

/// Returns the name and the target of each event and span, as the lines of `targets.txt`.
fn targets(sources: &[Source]) -> BTreeSet<String> {
    let events = sources.iter().flat_map(Source::events);
    let calls = events.chain(sources.iter().flat_map(Source::spans));
    calls
        .map(|call| format!("{} {}", call.name, call.target))
        .collect()
}

#[test]
fn the_table_lists_every_event_that_is_logged_with_its_level_and_fields() {
    let table: BTreeSet<LogEvent> = include_str!("../docs/logs.md")
        .lines()
        .filter(|line| line.starts_with("| `hare."))
        .map(|line| {
            let cells: Vec<&str> = line.split('|').map(str::trim).collect();
            log_event(cells[2], cells[1].trim_matches('`'), cells[3].split(','))
        })
        .collect();
    let logged: BTreeSet<LogEvent> = library()
        .iter()
        .flat_map(Source::events)
        .map(|call| {
            // The fields end at the opening quote of the message.
            let fields = call.rest.split('"').next().unwrap().split(',');
            let names = fields.map(|field| field.split('=').next().unwrap());
            log_event(call.level, call.name, names)
        })
        .collect();
    assert_eq!(table, logged);
}

#[test]
fn every_event_and_span_keeps_its_target() {
    let lines: Vec<&str> = include_str!("targets.txt").lines().collect();
    assert!(
        lines.is_sorted_by(|a, b| a < b),
        "logs/targets.txt must be sorted, without duplicates"
    );
    let listed: BTreeSet<String> = lines.into_iter().map(str::to_owned).collect();
    let found = targets(&library());
    assert!(
        listed == found,
        "only in logs/targets.txt: {:#?}\nonly in the source: {:#?}\n\
         give a moved call its old target with `target:`, and add a new call to the file",
        Vec::from_iter(listed.difference(&found)),
        Vec::from_iter(found.difference(&listed)),
    );
}

#[test]
fn the_target_is_the_module_path_unless_the_call_sets_one() {
    let text = r#"
mod inline {
    fn f() {
        tracing::info!(name: "nested", "text");
    }
}

fn f() {
    compile_error!("text");
    warn!(name: "plain", field, "text");
    tracing::warn!(name: "same_line", target: "old", "text");
    tracing::debug!(
        name: "next_line",
        // A comment.
        target: "old",
        "text"
    );
    info_span!("span", field);
    debug_span!(target: "old", "moved_span");
}"#;
    assert_eq!(
        Vec::from_iter(targets(&[Source::new("file".to_owned(), text)])),
        [
            "moved_span old",
            "nested file::inline",
            "next_line old",
            "plain file",
            "same_line old",
            "span file",
        ]
    );
}
