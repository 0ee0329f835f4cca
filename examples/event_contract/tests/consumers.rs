//! Generates types with the commands in each consumer's header, then runs the consumers.
#![cfg(unix)]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::path::Path;
use std::process::Command;

/// Where `scripts/services` installs the generators.
const TOOLS: &str = "/var/tmp/hare-contract";

fn run(folder: &Path, program: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(folder);
    let output = command.output();
    let output = output
        .unwrap_or_else(|error| panic!("{program}: {error}: run `scripts/services up` first"));
    let [stdout, stderr] =
        [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
    assert!(
        output.status.success(),
        "{program} {arguments:?}: {stdout}{stderr}"
    );
    stdout
}

/// Creates a directory with the schemas, the events and the consumers.
fn folder() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    run(
        folder.path(),
        env!("CARGO_BIN_EXE_event-contract"),
        &["target/event-contract"],
    );
    for consumer in ["consumer.ts", "consumer.py"] {
        let from = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("consumers")
            .join(consumer);
        std::fs::copy(from, folder.path().join(consumer)).unwrap();
    }
    folder
}

#[test]
fn a_typescript_consumer_reads_real_events_with_generated_types() {
    let folder = folder();
    let folder = folder.path();
    std::os::unix::fs::symlink(format!("{TOOLS}/node_modules"), folder.join("node_modules"))
        .unwrap();
    let tool = |name: &str| format!("{TOOLS}/node_modules/.bin/{name}");
    run(
        folder,
        &tool("json2ts"),
        &[
            "target/event-contract/library.loan.updated.json",
            "loan_updated.ts",
        ],
    );
    run(
        folder,
        &tool("tsc"),
        &["--strict", "--types", "node", "consumer.ts"],
    );
    let stdout = run(
        folder,
        "node",
        &["consumer.js", "target/event-contract/events.jsonl"],
    );
    assert_eq!(stdout, "Walden: open, then returned (a page is missing)\n");
}

#[test]
fn a_python_consumer_reads_real_events_with_generated_types() {
    let folder = folder();
    let folder = folder.path();
    let tool = |name: &str| format!("{TOOLS}/python/bin/{name}");
    let schema = [
        "--input",
        "target/event-contract/library.loan.updated.json",
        "--input-file-type",
        "jsonschema",
    ];
    let types = [
        "--output-model-type",
        "pydantic_v2.BaseModel",
        "--output",
        "loan_updated.py",
    ];
    run(
        folder,
        &tool("datamodel-codegen"),
        &[schema, types].concat(),
    );
    let stdout = run(
        folder,
        &tool("python"),
        &["consumer.py", "target/event-contract/events.jsonl"],
    );
    assert!(
        stdout.starts_with("Walden: open, then returned after "),
        "{stdout}"
    );
}
