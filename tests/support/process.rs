//! Gives a test its own process under `cargo test`, as nextest does.
//!
//! Transaction ids, the chunk size, schema caches, warnings that are logged once and the tracing
//! subscriber are all process-wide. Tested in `tests/it/fixtures.rs`.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

/// Runs `test` if this process runs no other test. Otherwise, runs the current test in a
/// subprocess and relays its output.
///
/// To stay in one process, as a debugger needs, select a single test with `--exact`.
///
/// # Panics
/// Panics unless the test ran and passed.
pub fn in_own_process(test: impl FnOnce()) {
    if is_alone() {
        test();
    } else {
        // The test harness names each thread after its test.
        run_in_subprocess(std::thread::current().name().expect("a test's thread"));
    }
}

fn is_alone() -> bool {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let names = arguments.iter().filter(|argument| argument.contains("::"));
    names.count() <= 1 && arguments.iter().any(|argument| argument == "--exact")
}

fn run_in_subprocess(name: &str) {
    let (output, writer) = std::io::pipe().unwrap();
    let mut process = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", name, "--include-ignored", "--nocapture"])
        .args(["--quiet", "--color=never"])
        .stdin(Stdio::null())
        .stdout(writer.try_clone().unwrap())
        .stderr(writer)
        .spawn()
        .unwrap();
    // The harness also exits with 0 if no test has this name.
    let mut has_passed = false;
    for line in BufReader::new(output).split(b'\n') {
        let line = line.unwrap();
        let line = String::from_utf8_lossy(&line);
        if line.starts_with("test result: ok. 1 passed") {
            has_passed = true;
        } else {
            println!("{line}");
        }
    }
    let status = process.wait().unwrap();
    assert!(
        status.success() && has_passed,
        "`{name}` did not pass in its subprocess ({status})"
    );
}
