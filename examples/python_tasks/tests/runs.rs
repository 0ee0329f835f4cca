//! Runs the example against a private Redis server and a real taskiq worker.
#![cfg(unix)]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::io::{BufRead, BufReader};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Where `scripts/services up` installs taskiq.
const TASKIQ: &str = "/var/tmp/hare-taskiq/bin/taskiq";

/// A child process. Dropping it kills its whole process group.
struct Program(Child);

impl Program {
    fn start(command: &mut Command) -> Self {
        let started = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn();
        let missing = |error| panic!("{command:?}: {error}; run `scripts/services up` first");
        Self(started.unwrap_or_else(missing))
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let group = self.0.id().to_string();
        let killed = Command::new("sh")
            .args(["-c", "kill -s KILL -- \"-$0\"", &group])
            .status();
        drop((killed, self.0.wait()));
    }
}

fn start_redis(socket: &Path) -> Program {
    let mut command = Command::new("redis-server");
    command
        .args(["--port", "0", "--save", "", "--unixsocket"])
        .arg(socket);
    let mut redis = Program::start(&mut command);
    while UnixStream::connect(socket).is_err() {
        assert!(redis.0.try_wait().unwrap().is_none(), "Redis exited");
        std::thread::sleep(Duration::from_millis(10));
    }
    redis
}

fn run(redis_url: &str) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_python-tasks"))
        .env("REDIS_URL", redis_url)
        .output()
        .unwrap();
    (
        output.status.success(),
        String::from_utf8(output.stdout).unwrap(),
    )
}

#[test]
fn a_python_worker_runs_the_committed_task() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("redis.sock");
    let url = format!("unix://{}", socket.display());
    let (is_sent, stdout) = run(&url);
    assert!(!is_sent && stdout.contains("0 sent"), "{stdout}");

    let _redis = start_redis(&socket);
    let (is_sent, stdout) = run(&url);
    assert!(
        is_sent && stdout.contains("Bob cancelled: no task\n1 sent\n"),
        "{stdout}"
    );
    let task_id = stdout.lines().next().unwrap().rsplit(' ').next().unwrap();

    let mut worker = Command::new(TASKIQ);
    worker
        .args([
            "worker",
            "worker:broker",
            "--app-dir",
            env!("CARGO_MANIFEST_DIR"),
        ])
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("REDIS_URL", &url);
    let mut worker = Program::start(&mut worker);
    let lines = BufReader::new(worker.0.stdout.take().unwrap()).lines();
    let welcome = lines
        .map(Result::unwrap)
        .find(|line| line.starts_with("Welcome"))
        .unwrap();
    assert_eq!(
        welcome,
        format!("Welcome, Ada! You are member 1 (task {task_id})")
    );
}
