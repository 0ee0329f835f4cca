//! Checks that every public item and Cargo feature of each baseline still exists, with the same
//! signature. `CHANGED` lists the signatures that have changed without breaking any caller.
//!
//! A listing does not cover attributes, flags or JSON names. The program in `tests/released` and
//! the tests in `tests/upgrade` use those.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The published crates. `released/COMMIT/CRATE.txt` lists the items of each in a baseline.
const CRATES: [&str; 3] = ["hare-seaorm", "hare-seaorm-derive", "hare-seaorm-migration"];

const BASELINES: &str = include_str!("../../released/baselines");

/// Released signatures that are different today, each with the reason why no caller breaks.
const CHANGED: [(&str, &str); 3] = [
    (
        "pub struct hare_seaorm::delivery::Receivers(_)",
        "its fields now have names, and were always private",
    ),
    (
        "pub struct hare_seaorm::inbox::ChangeDelivery<M: hare_seaorm::outbox::OutboxEvent>",
        "the bound has moved to its methods",
    ),
    (
        "impl<M: hare_seaorm::outbox::OutboxEvent> core::fmt::Debug for \
         hare_seaorm::inbox::ChangeDelivery<M>",
        "it is now implemented for every `M`",
    ),
];

/// Released structs that the crate's root now exports too. Listings name a type by its shortest
/// path, except where they declare it.
const EXPORTED_FROM_ROOT: [(&str, &str); 4] = [
    ("delivery", "DeliveryError"),
    ("inbox", "EntityChange"),
    ("relay", "DeadLetterFilter"),
    ("relay", "Retention"),
];

/// Returns a released line as a listing shows it today. A declaration keeps its path, which callers
/// may use.
fn with_shortest_paths(line: &str) -> String {
    let mut line = line.to_owned();
    for (module, name) in EXPORTED_FROM_ROOT {
        let path = format!("hare_seaorm::{module}::{name}");
        if !line.contains(&format!("pub struct {path}")) {
            line = line.replace(&path, &format!("hare_seaorm::{name}"));
        }
    }
    line
}

fn rustdoc_json(target: &Path, name: &str) -> PathBuf {
    target.join("doc").join(name.replace('-', "_") + ".json")
}

/// Generates rustdoc's JSON for the workspace in `folder`.
fn describe(folder: &Path) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("describe");
    assert!(Command::new(script).arg(folder).status().unwrap().success());
}

/// Returns a line for each public item and each feature of a crate.
fn offered(folder: &Path, target: &Path, name: &str) -> BTreeSet<String> {
    let api = public_api::Builder::from_rustdoc_json(rustdoc_json(target, name))
        .omit_blanket_impls(true)
        .omit_auto_trait_impls(true)
        .omit_auto_derived_impls(false)
        .build()
        .unwrap();
    let items = api.items().map(ToString::to_string);
    // Only the macros use `__private`, so it may change.
    let items = items.filter(|item| !item.contains("::__private"));
    let manifest = std::fs::read_to_string(folder.join(name).join("Cargo.toml")).unwrap();
    let features = manifest
        .lines()
        .skip_while(|line| *line != "[features]")
        .skip(1)
        .take_while(|line| !line.starts_with('['))
        .filter_map(|line| Some(line.split_once(" = ")?.0.to_owned()))
        .filter(|feature| !feature.starts_with(['_', '#']))
        .map(|feature| format!("feature {feature}"));
    items.chain(features).collect()
}

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .canonicalize()
        .unwrap()
}

fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| workspace().join("target"), PathBuf::from)
}

fn listing(baseline: &str, name: &str) -> PathBuf {
    workspace().join(format!("tests/api/released/{baseline}/{name}.txt"))
}

#[test]
fn every_released_item_and_feature_still_exists() {
    describe(&workspace());
    let mut missing = Vec::new();
    for name in CRATES {
        let offered = offered(&workspace(), &target(), name);
        let is_missing = |line: &&str| {
            !offered.contains(*line)
                && !offered.contains(&with_shortest_paths(line))
                && !CHANGED.iter().any(|(old, _)| old == line)
        };
        for baseline in BASELINES.lines() {
            let released = std::fs::read_to_string(listing(baseline, name)).unwrap();
            let lines = released.lines().filter(is_missing);
            missing.extend(lines.map(|line| format!("{baseline}: {line}")));
        }
    }
    assert!(
        missing.is_empty(),
        "these released items were removed or changed, which may break callers:\n{}",
        missing.join("\n")
    );
}

/// Writes the listings of the commit in `HARE_BASELINE`.
#[test]
#[ignore = "run by `scripts/released add`"]
fn record_a_baseline() {
    let baseline = std::env::var("HARE_BASELINE").unwrap();
    let folder = workspace().join(format!("target/released/{baseline}-workspace"));
    describe(&folder);
    for name in CRATES {
        let lines: Vec<String> = offered(&folder, &target(), name).into_iter().collect();
        let listing = listing(&baseline, name);
        std::fs::create_dir_all(listing.parent().unwrap()).unwrap();
        std::fs::write(listing, lines.join("\n") + "\n").unwrap();
    }
}
