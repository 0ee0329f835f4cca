//! A private RabbitMQ node that a test can kill, restart and starve of memory, and a TCP forwarder
//! that simulates network failures.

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

/// Debian's user and group `nobody`. The server must not run as root.
const NOBODY: u32 = 65_534;

/// The directory of the server's programs on Debian, without the wrappers that switch to the
/// `rabbitmq` user.
const PROGRAMS: &str = "/usr/lib/rabbitmq/bin";

/// The time that a start or a `rabbitmqctl` command may take on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);

/// A node with its own data directory and Erlang cookie. Its data survives a kill of its processes,
/// but not a crash of the machine.
#[derive(Debug)]
pub(crate) struct Node {
    port: u16,
    distribution_port: u16,
    /// The shell that started the server and waits for it. It leads their process group.
    process: Child,
    folder: TempDir,
}

impl Node {
    /// Starts a node and waits until it accepts connections.
    pub(crate) async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let port = free_port();
        let configuration = format!(
            "listeners.tcp.1 = 127.0.0.1:{port}\ndisk_free_limit.absolute = 1MB\n\
             log.file = false\nlog.console = true\n"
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
        node.wait_until_ready().await;
        node
    }

    pub(crate) fn url(&self) -> String {
        format!("amqp://guest:guest@127.0.0.1:{}/%2f", self.port)
    }

    /// Kills the node with `SIGKILL`.
    pub(crate) fn kill(&mut self) {
        // Kill the whole process group.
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
        self.wait_until_ready().await;
    }

    /// Sets the fraction of the machine's memory above which the node blocks publishers. The
    /// default is 0.4.
    pub(crate) async fn limit_memory(&self, fraction: &'static str) {
        self.control(["set_vm_memory_high_watermark", fraction])
            .await;
    }

    /// Flushes declarations to disk, which the node otherwise does a few seconds later.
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
        let status = tokio::time::timeout(
            TIMEOUT,
            tokio::process::Command::from(control)
                .kill_on_drop(true)
                .status(),
        )
        .await;
        let status = status.unwrap_or_else(|_| {
            panic!(
                "{arguments:?} takes longer than {TIMEOUT:?}: {}",
                self.log()
            )
        });
        assert!(status.unwrap().success(), "{}", self.log());
    }

    async fn wait_until_ready(&self) {
        let url = self.url();
        let ready = async {
            loop {
                let connecting = Connection::connect(&url, ConnectionProperties::default());
                // A connection attempt during startup may never get a response.
                if let Ok(Ok(connection)) =
                    tokio::time::timeout(Duration::from_secs(5), connecting).await
                {
                    return connection.close(200, "".into()).await.unwrap();
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        let started = tokio::time::timeout(TIMEOUT, ready).await;
        started.unwrap_or_else(|_| panic!("the node does not start: {}", self.log()));
    }

    /// Returns the end of the log, for a failure message.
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

/// Prepares one of the server's programs to run as the owner of `folder`.
fn command(program: &str, folder: &Path, port: u16, distribution_port: u16) -> Command {
    let programs = std::env::var_os("HARE_TEST_RABBITMQ_BIN").unwrap_or_else(|| PROGRAMS.into());
    let program = Path::new(&programs).join(program);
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

/// Forwards a local port to a server while it is open. While it is silent, it holds data back and
/// delivers it afterwards.
#[derive(Debug)]
pub(crate) struct Forwarder {
    pub(crate) port: u16,
    to: String,
    is_silent: watch::Sender<bool>,
    /// The accept loop, which owns all connections. `cut` aborts it.
    tasks: JoinSet<()>,
}

impl Forwarder {
    /// Creates a forwarder to the address `to`. It refuses connections until it is opened.
    pub(crate) fn closed(to: impl Into<String>) -> Self {
        Self {
            port: free_port(),
            to: to.into(),
            is_silent: watch::Sender::new(false),
            tasks: JoinSet::new(),
        }
    }

    pub(crate) async fn open(&mut self) {
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", self.port))
            .await
            .unwrap();
        let (to, is_silent) = (self.to.clone(), self.is_silent.clone());
        self.tasks.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (client, _) = listener.accept().await.unwrap();
                let (from_client, to_client) = client.into_split();
                let server = tokio::net::TcpStream::connect(&to).await.unwrap();
                let (from_server, to_server) = server.into_split();
                connections.spawn(forward(from_client, to_server, is_silent.subscribe()));
                connections.spawn(forward(from_server, to_client, is_silent.subscribe()));
            }
        });
    }

    /// Closes all connections and refuses new ones.
    pub(crate) async fn cut(&mut self) {
        self.tasks.shutdown().await;
    }

    pub(crate) fn silence(&self, is_silent: bool) {
        self.is_silent.send_replace(is_silent);
    }
}

async fn forward(
    mut from: tokio::net::tcp::OwnedReadHalf,
    mut to: tokio::net::tcp::OwnedWriteHalf,
    mut is_silent: watch::Receiver<bool>,
) {
    let mut buffer = vec![0; 65_536];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        let is_resumed = is_silent.wait_for(|is_silent| !is_silent).await.is_ok();
        if !is_resumed || to.write_all(&buffer[..length]).await.is_err() {
            return;
        }
    }
}
