//! A private database server, which a test can kill and restart, or start with custom settings.

use std::fs::OpenOptions;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use sea_orm::{ConnectOptions, Database};
use tempfile::TempDir;

use crate::template::template_name;
use crate::{Backend, free_port};

/// Debian's user and group `nobody`: the servers refuse to run as root.
const NOBODY: u32 = 65_534;

/// How long a server may take to start, on a busy machine and after a crash.
const START: Duration = Duration::from_secs(60);

/// A server that does not flush to disk. Its data survives a killed process, but not a power loss.
#[derive(Debug)]
pub struct Server {
    backend: Backend,
    port: u16,
    /// Additional command-line arguments.
    settings: Vec<String>,
    process: Child,
    folder: Folder,
}

impl Server {
    /// Starts an empty server and waits until it accepts connections.
    pub async fn start(backend: Backend) -> Self {
        Self::start_with(backend, &[]).await
    }

    /// Like [`start`](Self::start), with additional command-line arguments.
    pub async fn start_with(backend: Backend, settings: &[&str]) -> Self {
        let folder = Folder::new();
        folder.copy_empty_data(backend).await;
        Self::start_in(backend, folder, settings).await
    }

    /// Starts a server on the data that `folder` already holds.
    pub(crate) async fn start_in(backend: Backend, folder: Folder, settings: &[&str]) -> Self {
        let port = free_port();
        let settings: Vec<String> = settings.iter().map(ToString::to_string).collect();
        let mut server = Self {
            backend,
            port,
            process: spawn(backend, port, &folder, &settings),
            settings,
            folder,
        };
        server.wait_until_it_answers().await;
        server
    }

    /// Returns the URL of a database that always exists on this server.
    pub fn url(&self) -> String {
        match self.backend {
            Backend::Postgres => format!("postgres://postgres@127.0.0.1:{}/postgres", self.port),
            _ => format!("mysql://root@127.0.0.1:{}/mysql", self.port),
        }
    }

    pub(crate) fn backend(&self) -> Backend {
        self.backend
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn folder(&self) -> &Folder {
        &self.folder
    }

    pub fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// Crashes PostgreSQL, as `pg_ctl stop -m immediate` does. WAL that is only in memory is lost.
    pub fn stop_immediately(&mut self) {
        assert_eq!(self.backend, Backend::Postgres);
        send("QUIT", &self.process);
        self.process.wait().unwrap();
    }

    /// Shuts the server down cleanly, without waiting for its clients.
    pub fn stop(&mut self) {
        let signal = match self.backend {
            Backend::Postgres => "INT", // does not wait for clients
            _ => "TERM",
        };
        send(signal, &self.process);
        self.process.wait().unwrap();
    }

    /// Adds an argument for the next start. It overrides an earlier one of the same name.
    pub fn add_setting(&mut self, setting: &str) {
        self.settings.push(setting.to_owned());
    }

    pub async fn start_again(&mut self) {
        self.process = spawn(self.backend, self.port, &self.folder, &self.settings);
        self.wait_until_it_answers().await;
    }

    async fn wait_until_it_answers(&mut self) {
        let begun = Instant::now();
        let mut options = ConnectOptions::new(self.url());
        options
            .max_connections(1)
            .connect_timeout(Duration::from_secs(1))
            .sqlx_logging(false);
        loop {
            // PostgreSQL does not start while processes of a server that was killed are still
            // there.
            if self.process.try_wait().unwrap().is_some() {
                self.process = spawn(self.backend, self.port, &self.folder, &self.settings);
            }
            if let Ok(connection) = Database::connect(options.clone()).await {
                return connection.close().await.unwrap();
            }
            assert!(begun.elapsed() < START, "{}", self.folder.log_tail());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.folder.0.disable_cleanup(true);
            eprintln!("the server's log is in {}", self.folder.log().display());
        }
        if let Ok(None) = self.process.try_wait() {
            self.stop();
        }
    }
}

/// Holds a server's data and its log.
#[derive(Debug)]
pub(crate) struct Folder(TempDir);

impl Folder {
    pub(crate) fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        if folder.path().metadata().unwrap().uid() == 0 {
            chown(folder.path(), Some(NOBODY), Some(NOBODY)).unwrap();
        }
        Self(folder)
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.0.path().join("data")
    }

    /// Fills the data directory from a template, which the first caller creates. Initialising MySQL
    /// takes ten seconds of CPU time.
    async fn copy_empty_data(&self, backend: Backend) {
        let program = find(match backend {
            Backend::Postgres => "postgres",
            Backend::MySql => "mysqld",
            _ => "mariadbd",
        });
        let template = std::env::temp_dir().join(template_name(&program, ()));
        if !template.exists() {
            let source = Self::new();
            source.initialise(backend).await;
            // This fails if another test has created the template in the meantime.
            let renamed = std::fs::rename(source.data(), &template);
            assert!(template.exists(), "{renamed:?}");
        }
        let mut copy = self.command("cp");
        copy.arg("-a").arg(template).arg(self.data());
        self.run(copy).await;
    }

    async fn initialise(&self, backend: Backend) {
        let mut install;
        match backend {
            Backend::Postgres => {
                install = self.command("initdb");
                install.args(["--username=postgres", "--auth=trust", "--locale=C"]);
                install.args(["--encoding=UTF8", "--no-sync", "-D"]);
                install.arg(self.data());
            }
            Backend::MySql => {
                install = self.mysqld();
                install.arg("--initialize-insecure");
            }
            _ => {
                install = self.command("mariadb-install-db");
                install.args(["--no-defaults", "--auth-root-authentication-method=normal"]);
                install.arg("--skip-test-db");
                install.arg(self.tmpdir_option());
                install.arg(format!("--datadir={}", self.data().display()));
            }
        }
        self.run(install).await;
        if backend == Backend::MySql {
            // It has the server's UUID, which must differ between a primary and its replicas.
            std::fs::remove_file(self.data().join("auto.cnf")).unwrap();
        }
    }

    /// A starting server deletes every `#sql*` file in its `tmpdir`, including those that another
    /// server is using, so each needs its own.
    fn tmpdir_option(&self) -> String {
        format!("--tmpdir={}", self.0.path().display())
    }

    fn log(&self) -> PathBuf {
        self.0.path().join("log")
    }

    /// Returns the end of the log, for a failure message.
    fn log_tail(&self) -> String {
        let text = std::fs::read_to_string(self.log()).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }

    /// Prepares one of the server's programs to run as the folder's owner and write to the log.
    pub(crate) fn command(&self, program: &str) -> Command {
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.log())
            .unwrap();
        let owner = self.0.path().metadata().unwrap();
        let mut command = Command::new(find(program));
        command
            .current_dir(self.0.path())
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .uid(owner.uid())
            .gid(owner.gid());
        command
    }

    /// Prepares `mysqld` for this folder, with the settings that make it start fastest.
    fn mysqld(&self) -> Command {
        let mut command = self.command("mysqld");
        command.args(["--no-defaults", "--character-set-server=utf8mb4"]);
        command.args(["--innodb-flush-method=nosync", "--innodb-doublewrite=OFF"]);
        command.args([
            "--innodb-redo-log-capacity=16M",
            "--innodb-use-native-aio=OFF",
        ]);
        command.arg(format!("--datadir={}", self.data().display()));
        command.arg(self.tmpdir_option());
        command
    }

    /// Runs a [`command`](Self::command), and panics if it fails.
    pub(crate) async fn run(&self, command: Command) {
        let status = tokio::process::Command::from(command).status().await;
        assert!(status.unwrap().success(), "{}", self.log_tail());
    }
}

fn spawn(backend: Backend, port: u16, folder: &Folder, settings: &[String]) -> Child {
    let mut command = match backend {
        Backend::Postgres => {
            let mut command = folder.command("postgres");
            command.arg("-D").arg(folder.data()).arg("--fsync=off");
            command.args(["--listen_addresses=127.0.0.1", "--unix_socket_directories="]);
            command.args(["-p", &port.to_string()]);
            command
        }
        _ => {
            let mut command;
            if backend == Backend::MySql {
                command = folder.mysqld();
                command.args(["--mysqlx=OFF", "--sync-binlog=0"]);
            } else {
                command = folder.command("mariadbd");
                command.arg("--no-defaults").arg(folder.tmpdir_option());
                command.arg(format!("--datadir={}", folder.data().display()));
            }
            command.arg("--innodb-flush-log-at-trx-commit=2");
            command.arg(format!(
                "--socket={}",
                folder.0.path().join("socket").display()
            ));
            command.args(["--bind-address=127.0.0.1", "--port", &port.to_string()]);
            command
        }
    };
    command.args(settings).spawn().unwrap()
}

/// Finds a server's program: in `HARE_TEST_SERVER_BIN`, where `scripts/services` installs MySQL,
/// where Debian installs PostgreSQL, or on the path.
fn find(program: &str) -> PathBuf {
    let chosen = std::env::var_os("HARE_TEST_SERVER_BIN").map(PathBuf::from);
    let mut versions: Vec<PathBuf> = std::fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .map(|version| version.unwrap().path().join("bin"))
        .collect();
    versions.sort();
    let path = std::env::var_os("PATH").unwrap_or_default();
    chosen
        .into_iter()
        .chain([PathBuf::from("/var/tmp/hare-mysql-8.4/bin")])
        .chain(versions.into_iter().rev())
        .chain(std::env::split_paths(&path))
        .chain([PathBuf::from("/usr/sbin")])
        .map(|folder| folder.join(program))
        .find(|program| program.is_file())
        .unwrap_or_else(|| {
            panic!("`{program}` is not on this machine: run `scripts/services up` first")
        })
}

/// Sends a signal to a process that has not been waited for.
pub fn send(signal: &str, process: &Child) {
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
