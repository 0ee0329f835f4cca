//! Compiles a file against the workspace's built libraries, and compares the compiler's messages
//! with the `.stderr` file next to it.
//!
//! `trybuild` would do the same, but first checks the library and its dependencies again in a
//! target directory of its own.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::path::Path;
use std::process::Command;

use regex_lite::Regex;
use serde_json::Value;

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");
const DEPENDENCIES: [&str; 2] = ["hare_seaorm", "sea_orm"];

/// Asserts that each `.rs` file in `folder` fails to compile, with the expected messages.
pub(crate) fn assert_compile_errors(folder: &str) {
    let libraries = library_arguments();
    let entries = fs::read_dir(Path::new(PACKAGE).join(folder)).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let sources = Vec::from_iter(names.filter(|name| name.ends_with(".rs")));
    assert!(!sources.is_empty(), "{folder} has no source files");
    let mut mismatches = String::new();
    for name in sources {
        let source = format!("{folder}/{name}");
        let actual = normalize(&compile(&source, &libraries), &source);
        let path = Path::new(PACKAGE).join(&source).with_extension("stderr");
        let expected = fs::read_to_string(&path).unwrap_or_default();
        if std::env::var_os("HARE_TEST_OVERWRITE").is_some() {
            fs::write(path, actual).unwrap();
        } else if actual != expected {
            mismatches += &format!("{source}\nEXPECTED:\n{expected}\nACTUAL:\n{actual}\n");
        }
    }
    assert!(mismatches.is_empty(), "{mismatches}");
}

/// Returns the arguments with which rustc finds [`DEPENDENCIES`], and those that they need in turn.
/// Cargo builds nothing after `cargo test --workspace`.
fn library_arguments() -> Vec<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["test", "--workspace", "--locked", "--no-run"]);
    cargo.args(["--test=derive", "--message-format=json"]);
    // Some build scripts watch these variables, which the test runner has set for this package.
    for (name, _) in std::env::vars() {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(name);
        }
    }
    let output = cargo.current_dir(PACKAGE).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    let messages = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let messages = Vec::from_iter(messages.map(Result::unwrap));
    let mut arguments = Vec::from(DEPENDENCIES.map(|name| {
        let is_named = |message: &&Value| message["target"]["name"] == name;
        let mut named = messages.iter().filter(is_named);
        let file = named.find_map(|message| message["filenames"][0].as_str());
        format!("--extern={name}={}", file.unwrap())
    }));
    // Each library has a folder of its own.
    let files = messages.iter().filter_map(|it| it["filenames"][0].as_str());
    let folders = files.filter_map(|file| Path::new(file).parent());
    arguments.extend(folders.map(|folder| format!("-Ldependency={}", folder.display())));
    arguments
}

/// Returns the compiler's messages for a file that must not compile.
fn compile(source: &str, libraries: &[String]) -> String {
    let out = tempfile::tempdir().unwrap();
    let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or("rustc".into()));
    rustc.arg(Path::new(PACKAGE).join(source));
    rustc.args(["--edition=2024", "--crate-name=ui"]);
    rustc.args(["--emit=metadata", "--allow=dead_code"]);
    // Without `--verbose`, rustc writes long type names to a file with a random name.
    rustc.args(["--verbose", "--color=never", "--diagnostic-width=140"]);
    rustc.arg("--out-dir").arg(out.path());
    rustc.args(libraries);
    rustc.env("CARGO_PKG_NAME", env!("CARGO_PKG_NAME"));
    // The library's source paths are relative to the workspace.
    let workspace = Path::new(PACKAGE).join("../..");
    let output = rustc.current_dir(workspace).output().unwrap();
    assert!(!output.status.success(), "{source} compiles");
    String::from_utf8(output.stderr).unwrap()
}

/// Removes what depends on the machine, or changes with unrelated edits to the library: absolute
/// paths, line numbers in other files, and the lists of a trait's other implementations.
fn normalize(messages: &str, source: &str) -> String {
    let replacements = [
        (
            r"(?m)^(error: aborting due|For more information|Some errors have).*\n",
            "",
        ),
        (r"(-->|:::) hare-", "$1 $$WORKSPACE/hare-"),
        (
            r"/\S*(rustc/[0-9a-f]{40}|rustlib/src/rust)/library/",
            "$$RUST/",
        ),
        (r"/\S*/registry/src/[^/]+/([\w-]+)-\d[^/]*/", "$$CARGO/$1/"),
        (r"(\$[A-Z]+/\S+\.rs):\d+:\d+", "$1"),
        (r"(implements? trait .*:\n)(?: {10,}.*\n)+", "$1"),
    ];
    let mut messages = messages.replace(&format!("{PACKAGE}/"), "");
    for (pattern, replacement) in replacements {
        let pattern = Regex::new(pattern).unwrap();
        messages = pattern.replace_all(&messages, replacement).into_owned();
    }
    let diagnostics = messages.trim_end().split("\n\n");
    let diagnostics = diagnostics.map(|diagnostic| without_other_line_numbers(diagnostic, source));
    let mut diagnostics = Vec::from_iter(diagnostics);
    diagnostics.dedup(); // as Cargo does
    diagnostics.join("\n")
}

/// Keeps only the line numbers of `source`, and narrows the margin to fit them.
fn without_other_line_numbers(diagnostic: &str, source: &str) -> String {
    let mut lines = Vec::new();
    let mut is_in_source = true;
    let mut width = 0;
    for line in diagnostic.lines() {
        let text = line.trim_start();
        if text.starts_with("--> ") || text.starts_with("::: ") {
            is_in_source = text[4..].starts_with(source);
            width = line.len() - text.len();
        }
        let number = line.get(..width).map(str::trim_start);
        lines.push(match number {
            Some(number) if width > 0 && number.bytes().all(|byte| byte.is_ascii_digit()) => {
                (Some(if is_in_source { number } else { "" }), &line[width..])
            }
            _ => (None, line),
        });
    }
    let widths = lines.iter().filter_map(|(number, _)| number.map(str::len));
    let width = widths.max().unwrap_or_default().max(1);
    let lines = lines.iter().map(|(number, text)| match number {
        Some(number) => format!("{number:>width$}{text}\n"),
        None => format!("{text}\n"),
    });
    lines.collect()
}
