//! Suspends a test's private server. The kernel still accepts connections and buffers their input.

use std::process::{Child, Command};

/// Suspends a process, and returns when all of its threads have stopped. One thread receives
/// `SIGSTOP`, and the others keep running for a moment.
pub fn freeze(process: &Child) {
    send("STOP", process);
    let runs = |task: std::io::Result<std::fs::DirEntry>| {
        let state = std::fs::read_to_string(task.unwrap().path().join("stat"));
        // The state follows the name, which is in brackets. A process that has ended is a `Z`.
        state.is_ok_and(|state| {
            !state
                .rsplit(") ")
                .next()
                .unwrap_or_default()
                .starts_with(['T', 'Z'])
        })
    };
    while std::fs::read_dir(format!("/proc/{}/task", process.id()))
        .is_ok_and(|mut tasks| tasks.any(runs))
    {
        std::thread::yield_now();
    }
}

/// Resumes a suspended process.
pub fn thaw(process: &Child) {
    send("CONT", process);
}

fn send(signal: &str, process: &Child) {
    let sent = Command::new("sh")
        .args([
            "-c",
            "kill -s \"$0\" \"$1\"",
            signal,
            &process.id().to_string(),
        ])
        .status();
    assert!(sent.unwrap().success(), "{signal}");
}
