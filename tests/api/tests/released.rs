//! Checks that every public item and Cargo feature of each baseline still exists, with the same
//! signature. `CHANGED` lists the signatures that have changed without breaking any caller.
//!
//! A released item must still exist after it becomes `#[doc(hidden)]`, so the check includes hidden
//! items. A new baseline records only the visible ones: a hidden item is either listed by an older
//! baseline, or supports the macros and may change.
//!
//! A listing does not cover attributes, flags or JSON names. The program in `tests/released` and
//! the tests in `tests/upgrade` use those.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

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

/// A released item that is hidden from the rustdoc.
const HIDDEN_ITEM: &str = "pub fn hare_seaorm::DeliveryError::for_good(self) -> Self";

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

/// Removes the private modules from the path of each sealed trait. Callers cannot name the trait,
/// so it may move.
fn without_private_paths(line: &str) -> String {
    let words = line.split(' ').map(|word| {
        let is_own = word.starts_with("hare_seaorm::");
        let start = word.find("::sealed::").filter(|_| is_own);
        &word[start.unwrap_or(0)..]
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Generates rustdoc's JSON for the workspace in `folder`.
fn describe(flags: &[&str], folder: &Path) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("describe");
    let status = Command::new(script).args(flags).arg(folder).status();
    assert!(status.unwrap().success());
}

fn is_hidden(item: &Value) -> bool {
    let attributes = item["attrs"].as_array();
    attributes.is_some_and(|all| all.contains(&json!({"other": "#[doc(hidden)]"})))
}

/// Reads rustdoc's JSON for a crate, without the hidden re-exports and `__private`.
///
/// Only the macros use these paths. A listing would otherwise name public types by them, because
/// they are as short as the public paths.
fn rustdoc_json(name: &str) -> Value {
    let file = target().join(format!("doc/{}.json", name.replace('-', "_")));
    let mut json: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    json["index"].as_object_mut().unwrap().retain(|_, item| {
        let is_for_macros = item["name"] == "__private" || item["inner"]["use"].is_object();
        !(is_for_macros && is_hidden(item))
    });
    json
}

fn public_api(name: &str, json: &Value) -> public_api::PublicApi {
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.json"));
    std::fs::write(&file, json.to_string()).unwrap();
    public_api::Builder::from_rustdoc_json(file)
        .omit_blanket_impls(true)
        .omit_auto_trait_impls(true)
        .omit_auto_derived_impls(false)
        .build()
        .unwrap()
}

/// Returns the rustdoc links from visible items to hidden ones. They lead nowhere, and rustdoc does
/// not warn about them.
fn links_to_hidden_items(api: &public_api::PublicApi, json: &Value) -> BTreeSet<String> {
    let mut links = BTreeSet::new();
    for listed in api.items() {
        let item = &json["index"][listed.id().0.to_string()];
        for (link, id) in item["links"].as_object().unwrap() {
            if !is_hidden(item) && is_hidden(&json["index"][id.to_string()]) {
                links.insert(format!("{link} in {listed}"));
            }
        }
    }
    links
}

/// Returns a line for each public item and each feature of a crate.
fn offered(folder: &Path, name: &str, api: &public_api::PublicApi) -> BTreeSet<String> {
    let items = api
        .items()
        .map(|item| without_private_paths(&item.to_string()));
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

/// The checks share one test, because concurrent runs of `describe` delete each other's output.
#[test]
fn every_released_item_and_feature_still_exists() {
    describe(&[], &workspace());
    let mut missing = Vec::new();
    let mut dead_links = BTreeSet::new();
    for name in CRATES {
        let json = rustdoc_json(name);
        let api = public_api(name, &json);
        dead_links.extend(links_to_hidden_items(&api, &json));
        let offered = offered(&workspace(), name, &api);
        if name == "hare-seaorm" {
            assert!(offered.contains(HIDDEN_ITEM), "hidden items are not listed");
        }
        let is_missing = |line: &&str| {
            let line = without_private_paths(line);
            !offered.contains(&line)
                && !offered.contains(&with_shortest_paths(&line))
                && !CHANGED.iter().any(|(old, _)| *old == line)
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
    assert!(
        dead_links.is_empty(),
        "these links lead to hidden items: {dead_links:#?}"
    );
}

/// Writes the listings of the commit in `HARE_BASELINE`.
#[test]
#[ignore = "run by `scripts/released add`"]
fn record_a_baseline() {
    let baseline = std::env::var("HARE_BASELINE").unwrap();
    let folder = workspace().join(format!("target/released/{baseline}-workspace"));
    describe(&["--visible"], &folder);
    for name in CRATES {
        let api = public_api(name, &rustdoc_json(name));
        let lines: Vec<String> = offered(&folder, name, &api).into_iter().collect();
        let listing = listing(&baseline, name);
        std::fs::create_dir_all(listing.parent().unwrap()).unwrap();
        std::fs::write(listing, lines.join("\n") + "\n").unwrap();
    }
}
