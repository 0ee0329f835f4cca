//! The service as a child process, and its output.

use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::timeout;

/// The limit for each wait. Only a failing test reaches it.
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Process {
    child: Child,
    lines: UnboundedReceiver<String>,
    output: Vec<String>,
}

impl Process {
    pub fn start(database_url: &str) -> Self {
        let mut child = Command::new(env!("CARGO_BIN_EXE_library-service"))
            .env("DATABASE_URL", database_url)
            .env("LISTEN", "127.0.0.1:0")
            .env("DASHBOARD_LISTEN", "127.0.0.1:0")
            // Without polls, the relay depends on wakeups from the workers' pools.
            .env("POLL_SECONDS", "3600")
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let (sender, lines) = unbounded_channel();
        tokio::spawn(forward(child.stdout.take().unwrap(), sender.clone()));
        tokio::spawn(forward(child.stderr.take().unwrap(), sender));
        Self {
            child,
            lines,
            output: Vec::new(),
        }
    }

    /// Waits until `count` lines of the output contain `text`, and returns the rest of the last.
    pub async fn wait_for(&mut self, count: usize, text: &str) -> String {
        loop {
            if let Some(rest) = self.find(count, text) {
                return rest.to_owned();
            }
            assert!(self.read_line().await, "exited before {count} of {text:?}");
        }
    }

    fn find(&self, count: usize, text: &str) -> Option<&str> {
        let mut matches = self.output.iter().filter_map(|line| line.split_once(text));
        matches.nth(count - 1).map(|(_, rest)| rest)
    }

    pub async fn terminate(&self) {
        let kill = format!("kill -TERM {}", self.child.id().unwrap());
        let status = Command::new("sh").args(["-c", &kill]).status().await;
        assert!(status.unwrap().success());
    }

    /// Waits for a successful exit, and returns the whole output.
    pub async fn finish(mut self) -> Vec<String> {
        while self.read_line().await {}
        let status = self.child.wait().await.unwrap();
        assert!(status.success(), "{status}");
        self.output
    }

    /// Returns false at the end of the output.
    async fn read_line(&mut self) -> bool {
        let line = timeout(TIMEOUT, self.lines.recv()).await;
        let Some(line) = line.expect("the service is silent") else {
            return false;
        };
        self.output.push(line);
        true
    }
}

async fn forward(pipe: impl AsyncRead + Unpin, sender: UnboundedSender<String>) {
    let mut lines = BufReader::new(pipe).lines();
    while let Some(line) = lines.next_line().await.unwrap() {
        println!("{line}"); // shown if the test fails
        if sender.send(line).is_err() {
            return;
        }
    }
}
