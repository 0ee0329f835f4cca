//! Runs the real taskiq through `worker.py`: its brokers, a worker, and its client for sending
//! tasks.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use hare_seaorm::TaskiqDelivery;
use hare_seaorm_tests::{unique_name, within};
use redis::AsyncCommands;
use redis::aio::MultiplexedConnection;
use serde_json::Value;
use tempfile::TempDir;

use crate::node::Forwarder;
use crate::redis_server::connect;
use crate::{rabbitmq, redis as redis_tests};

/// Where `scripts/services up` puts taskiq.
const PROGRAMS: &str = "/var/tmp/hare-taskiq/bin";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    List,
    Stream,
    RabbitMq,
}

/// One of taskiq's brokers on the shared server, with a queue that only this test uses.
#[derive(Debug, Clone)]
pub(super) struct Broker {
    pub(super) kind: Kind,
    pub(super) url: String,
    pub(super) queue: String,
}

impl Broker {
    pub(super) fn new(kind: Kind) -> Self {
        let url = match kind {
            Kind::List | Kind::Stream => redis_tests::url(),
            Kind::RabbitMq => rabbitmq::url(),
        };
        Self {
            kind,
            url,
            queue: unique_name(),
        }
    }

    pub(super) fn delivery(&self) -> TaskiqDelivery {
        let delivery = match self.kind {
            Kind::List => TaskiqDelivery::redis_list(&self.url),
            Kind::Stream => TaskiqDelivery::redis_stream(&self.url).max_length(1_000),
            Kind::RabbitMq => TaskiqDelivery::rabbitmq(&self.url)
                .exchange(&self.queue)
                .delay_queue(format!("{}.delay", self.queue)),
        };
        delivery.queue(&self.queue)
    }

    /// Returns the same broker behind a forwarder that is not open yet.
    pub(super) fn behind_forwarder(&self) -> (Self, Forwarder) {
        let mut url: reqwest::Url = self.url.parse().unwrap();
        let forwarder = Forwarder::closed(format!(
            "{}:{}",
            url.host_str().unwrap(),
            url.port().expect("the URL of the server has a port")
        ));
        url.set_host(Some("127.0.0.1")).unwrap();
        url.set_port(Some(forwarder.port)).unwrap();
        let forwarded = Self {
            url: url.into(),
            ..self.clone()
        };
        (forwarded, forwarder)
    }

    /// Sends a task with taskiq's own client.
    pub(super) async fn kick(&self, arguments: &[&str]) {
        let mut python = self.command("python", "");
        python.arg("worker.py").args(arguments);
        let output = tokio::task::spawn_blocking(move || python.output().unwrap());
        let output = within(output).await.unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }

    fn command(&self, program: &str, report_list: &str) -> Command {
        let program = Path::new(PROGRAMS).join(program);
        assert!(
            program.exists(),
            "taskiq is not on this machine: run `scripts/services up` first"
        );
        let kind = match self.kind {
            Kind::List => "list",
            Kind::Stream => "stream",
            Kind::RabbitMq => "rabbitmq",
        };
        let mut command = Command::new(program);
        command
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/transports/taskiq"))
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("BROKER", kind)
            .env("BROKER_URL", &self.url)
            .env("QUEUE", &self.queue)
            .env("TOLD_URL", redis_tests::url())
            .env("TOLD", report_list)
            .stdin(Stdio::null());
        command
    }
}

/// A worker that executes one task at a time, and reports each call to a Redis list.
pub(super) struct Worker {
    /// The leader of the worker's process group.
    process: Child,
    report_list: String,
    connection: MultiplexedConnection,
    folder: TempDir,
}

impl Worker {
    /// Starts a worker and waits until its broker has started.
    pub(super) async fn start(broker: &Broker) -> Self {
        let (folder, report_list) = (tempfile::tempdir().unwrap(), unique_name());
        let log = File::create(folder.path().join("log")).unwrap();
        let process = broker
            .command("taskiq", &report_list)
            .args([
                "worker",
                "worker:broker",
                "--workers",
                "1",
                "--max-async-tasks",
                "1",
            ])
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .process_group(0)
            .spawn()
            .unwrap();
        let mut worker = Self {
            process,
            report_list,
            connection: connect(&redis_tests::url()).await.unwrap(),
            folder,
        };
        assert_eq!(worker.next().await, "ready");
        if broker.kind == Kind::Stream {
            // Workers do not delete processed entries, so let the stream expire.
            let _: bool = worker.connection.expire(&broker.queue, 600).await.unwrap();
        }
        worker
    }

    /// Returns the id, arguments and labels of the next executed task.
    pub(super) async fn next_call(&mut self) -> Value {
        serde_json::from_str(&self.next().await).unwrap()
    }

    pub(super) async fn next(&mut self) -> String {
        let mut next = redis::cmd("BLPOP");
        next.arg(&self.report_list).arg(50);
        let report: Option<(String, String)> =
            next.query_async(&mut self.connection).await.unwrap();
        let log = || std::fs::read_to_string(self.folder.path().join("log")).unwrap();
        report
            .unwrap_or_else(|| panic!("the worker reported nothing:\n{}", log()))
            .1
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        // Kill the whole process group, including the worker's child process.
        let group = self.process.id().to_string();
        let killed = Command::new("sh")
            .args(["-c", "kill -s KILL -- \"-$0\"", &group])
            .status();
        drop((killed, self.process.wait()));
    }
}
