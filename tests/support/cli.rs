//! Runs the `hare-outbox` program as a child process.

use std::process::{Output, Stdio};

use serde_json::Value as Json;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use crate::within;

/// Returns the program's path. Cargo does not provide it while it compiles a library.
fn executable() -> String {
    std::env::var("CARGO_BIN_EXE_outbox-program").unwrap_or_else(|_| {
        // A debugger, for example, starts the test binary without Cargo.
        let test = std::env::current_exe().unwrap();
        let mut programs = test.ancestors().map(|folder| folder.join("outbox-program"));
        let program = programs.find(|program| program.exists()).unwrap();
        program.display().to_string()
    })
}

pub fn program(url: &str, arguments: &[&str]) -> Command {
    // A plain `cargo test` builds the program without transports. A test's thread has its name.
    let test = std::thread::current();
    assert!(
        !(arguments.contains(&"--to") && test.name().unwrap_or_default().ends_with("::sqlite")),
        "a replay needs a transport: use the backend `sqlite_with_services` for this test"
    );
    let mut program = Command::new(executable());
    program
        .args(arguments)
        .env("DATABASE_URL", url)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    program
}

/// Runs the program, and returns its exit code, standard output and standard error.
pub async fn run(url: &str, arguments: &[&str]) -> (i32, String, String) {
    let Output {
        status,
        stdout,
        stderr,
    } = within(program(url, arguments).output()).await.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (status.code().unwrap(), text(stdout), text(stderr))
}

/// Starts the program with a pseudo-terminal as its input and output.
pub fn start_at_a_terminal(url: &str, arguments: &[&str]) -> tokio::process::Child {
    let command = format!("{} {}", executable(), arguments.join(" "));
    Command::new("script")
        .args(["--quiet", "--return", "--command", &command, "/dev/null"])
        .env("DATABASE_URL", url)
        .env("TERM", "xterm")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("`script` from util-linux is needed to create a pseudo-terminal")
}

/// Runs the program in a pseudo-terminal with `typed` as its input. Returns the exit code and the
/// terminal's output.
pub async fn run_at_a_terminal(url: &str, arguments: &[&str], typed: &str) -> (i32, String) {
    let mut terminal = start_at_a_terminal(url, arguments);
    // Keep the input open until the program exits, or the terminal would hang up.
    let mut keyboard = terminal.stdin.take().unwrap();
    keyboard.write_all(typed.as_bytes()).await.unwrap();
    let finished = within(terminal.wait_with_output()).await.unwrap();
    drop(keyboard);
    (
        finished.status.code().unwrap(),
        String::from_utf8(finished.stdout).unwrap(),
    )
}

/// Runs the program with `--json`, and parses each line of its output.
pub async fn objects(url: &str, arguments: &[&str]) -> Vec<Json> {
    let (code, output, errors) = run(url, &[arguments, &["--json"]].concat()).await;
    assert_eq!(code, 0, "{output}{errors}");
    output
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

pub fn redis_url() -> String {
    std::env::var("HARE_TEST_REDIS_URL").unwrap_or_else(|_| "redis://127.0.0.1:6379/0".to_owned())
}
