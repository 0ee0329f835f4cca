//! A RabbitMQ of a test's own, to be killed, started again and kept short of memory; and a line to
//! a server, to be cut.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use hare_seaorm_tests::free_port;
use lapin::{Connection, ConnectionProperties};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Debian's user and group `nobody`: the server is not to run as root.
const NOBODY: u32 = 65_534;

/// Where Debian has the server's programs without what makes them run as its own user.
const PROGRAMS: &str = "/usr/lib/rabbitmq/bin";

/// How long it may take to start or to do what it is told, on a busy machine.
const START: Duration = Duration::from_secs(90);

/// A node with a data folder and a cookie of its own. Survives a kill of its processes, not of the
/// machine.
#[derive(Debug)]
pub(crate) struct Node {
    port: u16,
    distribution_port: u16,
    /// The shell that started the server and waits for it; the first of their process group.
    process: Child,
    folder: TempDir,
}

impl Node {
    /// Starts one and waits until it lets clients in.
    pub(crate) async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let port = free_port();
        let configuration = format!(
            "listeners.tcp.1 = 127.0.0.1:{port}\ndisk_free_limit.absolute = 1MB\nlog.file = false\nlog.console = true\n"
        );
        std::fs::write(folder.path().join("node.conf"), configuration).unwrap();
        std::fs::write(folder.path().join("plugins"), "[].").unwrap();
        if folder.path().metadata().unwrap().uid() == 0 {
            chown(folder.path(), Some(NOBODY), Some(NOBODY)).unwrap();
        }
        let distribution_port = free_port();
        let node = Self {
            port,
            distribution_port,
            process: spawn(folder.path(), port, distribution_port),
            folder,
        };
        node.wait_until_it_answers().await;
        node
    }

    pub(crate) fn url(&self) -> String {
        format!("amqp://guest:guest@127.0.0.1:{}/%2f", self.port)
    }

    /// Ends it without a warning.
    pub(crate) fn kill(&mut self) {
        // With everything that it has started.
        let killed = Command::new("sh")
            .args([
                "-c",
                "kill -s KILL -- \"-$0\"",
                &self.process.id().to_string(),
            ])
            .status();
        assert!(killed.unwrap().success());
        self.process.wait().unwrap();
    }

    pub(crate) async fn start_again(&mut self) {
        self.process = spawn(self.folder.path(), self.port, self.distribution_port);
        self.wait_until_it_answers().await;
    }

    /// Lets it use this part of the machine's memory before it takes no more messages. Its own is
    /// 0.4.
    pub(crate) async fn limit_memory(&self, part: &'static str) {
        self.control(["set_vm_memory_high_watermark", part]).await;
    }

    /// Has it write what was declared to its disk, which it otherwise does some seconds later.
    pub(crate) async fn sync(&self) {
        self.control(["eval", "mnesia:sync_log()."]).await;
    }

    async fn control(&self, arguments: [&'static str; 2]) {
        let mut control = command(
            "rabbitmqctl",
            self.folder.path(),
            self.port,
            self.distribution_port,
        );
        control.args(arguments);
        let done = tokio::time::timeout(
            START,
            tokio::process::Command::from(control)
                .kill_on_drop(true)
                .status(),
        )
        .await;
        let done = done.unwrap_or_else(|_| {
            panic!("{arguments:?} takes longer than {START:?}: {}", self.log())
        });
        assert!(done.unwrap().success(), "{}", self.log());
    }

    async fn wait_until_it_answers(&self) {
        let url = self.url();
        let answers = async {
            loop {
                let connecting = Connection::connect(&url, ConnectionProperties::default());
                // One that comes while the node starts may never be answered.
                if let Ok(Ok(connection)) =
                    tokio::time::timeout(Duration::from_secs(5), connecting).await
                {
                    return connection.close(200, "".into()).await.unwrap();
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        let started = tokio::time::timeout(START, answers).await;
        started.unwrap_or_else(|_| panic!("the node does not start: {}", self.log()));
    }

    /// The end of its log, for a failure.
    fn log(&self) -> String {
        let text = std::fs::read_to_string(self.folder.path().join("log")).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Ok(None) = self.process.try_wait() {
            self.kill();
        }
    }
}

fn spawn(folder: &Path, port: u16, distribution_port: u16) -> Child {
    command("rabbitmq-server", folder, port, distribution_port)
        .spawn()
        .unwrap()
}

/// One of the server's programs, run by the folder's owner.
fn command(program: &str, folder: &Path, port: u16, distribution_port: u16) -> Command {
    let program = Path::new(PROGRAMS).join(program);
    assert!(
        program.is_file(),
        "RabbitMQ is not on this machine: run `scripts/services up` first"
    );
    let (log, owner) = (open_log(folder), folder.metadata().unwrap());
    let mut command = Command::new(program);
    command
        .current_dir(folder)
        .env("HOME", folder) // for its cookie
        .env("RABBITMQ_CONFIG_FILE", folder.join("node.conf"))
        .env("RABBITMQ_ENABLED_PLUGINS_FILE", folder.join("plugins"))
        .env("RABBITMQ_MNESIA_BASE", folder)
        .env("RABBITMQ_LOG_BASE", folder)
        .env("RABBITMQ_NODENAME", format!("hare_test_{port}@localhost"))
        .env("RABBITMQ_DIST_PORT", distribution_port.to_string())
        // By default, Erlang's distribution port and its port mapper listen on all interfaces.
        .env("ERL_AFLAGS", "-kernel inet_dist_use_interface {127,0,0,1}")
        .env("ERL_EPMD_ADDRESS", "127.0.0.1")
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .uid(owner.uid())
        .gid(owner.gid())
        .process_group(0);
    command
}

fn open_log(folder: &Path) -> File {
    let log = OpenOptions::new()
        .create(true)
        .append(true)
        .open(folder.join("log"));
    log.unwrap()
}

/// A port that leads to a server, while it is open. What is sent while it is silent arrives when it
/// is not.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) port: u16,
    to: String,
    is_silent: watch::Sender<bool>,
    /// Ends, with every connection, when it is cut.
    carrying: JoinSet<()>,
}

impl Line {
    /// A line to this host and port, on which nobody answers yet.
    pub(crate) fn closed(to: impl Into<String>) -> Self {
        Self {
            port: free_port(),
            to: to.into(),
            is_silent: watch::Sender::new(false),
            carrying: JoinSet::new(),
        }
    }

    pub(crate) async fn open(&mut self) {
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", self.port))
            .await
            .unwrap();
        let (to, is_silent) = (self.to.clone(), self.is_silent.clone());
        self.carrying.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (client, _) = listener.accept().await.unwrap();
                let (from_client, to_client) = client.into_split();
                let server = tokio::net::TcpStream::connect(&to).await.unwrap();
                let (from_server, to_server) = server.into_split();
                connections.spawn(carry(from_client, to_server, is_silent.subscribe()));
                connections.spawn(carry(from_server, to_client, is_silent.subscribe()));
            }
        });
    }

    /// Ends all connections and refuses new ones.
    pub(crate) async fn cut(&mut self) {
        self.carrying.shutdown().await;
    }

    pub(crate) fn silence(&self, is_silent: bool) {
        self.is_silent.send_replace(is_silent);
    }
}

async fn carry(
    mut from: tokio::net::tcp::OwnedReadHalf,
    mut to: tokio::net::tcp::OwnedWriteHalf,
    mut is_silent: watch::Receiver<bool>,
) {
    let mut buffer = vec![0; 65_536];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        let heard = is_silent.wait_for(|is_silent| !is_silent).await.is_ok();
        if !heard || to.write_all(&buffer[..length]).await.is_err() {
            return;
        }
    }
}
