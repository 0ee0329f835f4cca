//! Runs an example service next to a test, and reads its output. The first line has its address.

use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

/// A running service. Dropping it kills the process.
#[derive(Debug)]
pub struct Service {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    pub url: String,
}

impl Service {
    /// Starts the program on a free port, with these variables in its environment.
    pub async fn start(program: &str, settings: &[(&str, &str)]) -> Self {
        let mut process = Command::new(program)
            // The `service_profile` example would send webhooks to this URL.
            .env_remove("BILLING_URL")
            .envs(settings.iter().copied())
            .env("LISTEN", "127.0.0.1:0")
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let mut service = Self {
            process,
            lines,
            url: String::new(),
        };
        let first = service.line().await;
        service.url = first
            .strip_prefix("listening on ")
            .expect(&first)
            .to_owned();
        service
    }

    /// Returns the next line of output.
    pub async fn line(&mut self) -> String {
        let line = tokio::time::timeout(Duration::from_secs(60), self.lines.next_line()).await;
        let line = line.expect("the service prints a line within a minute");
        line.unwrap().expect("the service runs")
    }

    /// Sends JSON, and returns the status and the body of the response.
    pub async fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        json: &str,
    ) -> (u16, String) {
        let url = format!("{}{path}", self.url);
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let mut request = client
            .request(method.parse().unwrap(), url)
            .header("content-type", "application/json");
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        let response = request.body(json.to_owned()).send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    }

    /// Sends `SIGTERM`, as a service manager does, and waits for a successful exit.
    #[cfg(unix)]
    pub async fn stop(mut self) {
        let id = self.process.id().expect("the service runs").to_string();
        let kill = Command::new("kill").args(["-TERM", &id]).status().await;
        assert!(kill.unwrap().success());
        assert_eq!(self.line().await, "stopped");
        assert!(self.process.wait().await.unwrap().success());
    }
}

/// The address of the Kafka broker that the tests use.
pub fn kafka_broker() -> String {
    let url = std::env::var("HARE_TEST_KAFKA_URL")
        .unwrap_or_else(|_| "kafka://127.0.0.1:9092".to_owned());
    url.trim_start_matches("kafka://").to_owned()
}
