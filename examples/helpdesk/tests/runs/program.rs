//! Starts the example, reads its output and sends it requests.

use std::process::Stdio;

use hare_seaorm_tests::within;
use reqwest::{Client, Response};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

/// Returns the command that runs the example on a free port, with a temporary database.
pub fn command() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_helpdesk"));
    command
        .env_remove("DATABASE_URL")
        .env_remove("PARTNER_OUTAGE_SECS")
        .env("PORT", "0")
        .kill_on_drop(true);
    command
}

/// The running example, killed on drop.
pub struct Helpdesk {
    pub url: String,
    process: Child,
    stdout: Lines<BufReader<ChildStdout>>,
    /// The messages that have been read, each with its time in seconds.
    output: Vec<(f64, String)>,
    client: Client,
}

impl Helpdesk {
    /// Starts the example with these environment variables, and waits until it has made its writes.
    pub async fn start(settings: &[(&str, &str)]) -> Self {
        let mut process = command()
            .envs(settings.iter().copied())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut desk = Self {
            url: String::new(),
            stdout: BufReader::new(process.stdout.take().unwrap()).lines(),
            process,
            output: Vec::new(),
            client: Client::builder().no_proxy().build().unwrap(),
        };
        desk.wait_for("audit: ticket 1 updated", 1).await;
        desk.url = desk.messages("listening on ").remove(0);
        desk
    }

    /// Reads a line, and returns false at the end of the output.
    async fn read_line(&mut self) -> bool {
        let Some(line) = within(self.stdout.next_line()).await.unwrap() else {
            return false;
        };
        println!("{line}");
        let (time, message) = line.trim_start().split_once("s ").unwrap();
        self.output
            .push((time.parse().unwrap(), message.to_owned()));
        true
    }

    /// Waits until `count` messages have started with `prefix`.
    pub async fn wait_for(&mut self, prefix: &str, count: usize) {
        while self.messages(prefix).len() < count {
            assert!(self.read_line().await, "exited before printing {prefix:?}");
        }
    }

    /// Returns the rest of each message that starts with `prefix`.
    pub fn messages(&self, prefix: &str) -> Vec<String> {
        let lines = self.output.iter();
        let rests = lines.filter_map(|(_, message)| message.strip_prefix(prefix));
        rests.map(str::to_owned).collect()
    }

    /// Returns the time of each message that starts with `prefix`.
    pub fn times(&self, prefix: &str) -> Vec<f64> {
        let lines = self.output.iter();
        let matching = lines.filter(|(_, message)| message.starts_with(prefix));
        matching.map(|(time, _)| *time).collect()
    }

    /// Returns the body of a successful response.
    pub async fn get(&self, path: &str) -> String {
        let request = self.client.get(format!("{}{path}", self.url));
        let response = within(request.send()).await.unwrap();
        assert_eq!(response.status(), 200, "{path}");
        response.text().await.unwrap()
    }

    pub async fn get_json(&self, path: &str) -> Value {
        serde_json::from_str(&self.get(path).await).unwrap()
    }

    /// Creates a ticket, and returns the response's status.
    pub async fn create(&self, subject: &str) -> u16 {
        let request = self.client.post(format!("{}/tickets", self.url));
        send_json(request, &json!({"subject": subject})).await
    }

    /// Updates some fields of a ticket, and returns the response's status.
    pub async fn update(&self, id: i32, fields: Value) -> u16 {
        let request = self.client.patch(format!("{}/tickets/{id}", self.url));
        send_json(request, &fields).await
    }

    /// Returns the ticket with this id.
    pub async fn ticket(&self, id: i32) -> Value {
        let tickets = self.get_json("/tickets").await;
        let mut tickets = tickets.as_array().unwrap().iter();
        tickets.find(|ticket| ticket["id"] == id).unwrap().clone()
    }

    /// Opens the stream of server-sent events. `last_event_id` is empty for a new client.
    pub async fn events(&self, last_event_id: &str) -> Events {
        let request = self
            .client
            .get(format!("{}/events", self.url))
            .header("last-event-id", last_event_id);
        Events {
            response: within(request.send()).await.unwrap(),
            unread: String::new(),
        }
    }

    /// Sends the signal of Ctrl-C, reads the remaining output and checks that the example succeeds.
    pub async fn stop(&mut self) {
        let id = self.process.id().unwrap().to_string();
        let kill = Command::new("kill").args(["-INT", &id]).status().await;
        assert!(kill.unwrap().success());
        while self.read_line().await {}
        assert_eq!(self.output.last().unwrap().1, "stopped");
        assert!(self.process.wait().await.unwrap().success());
    }
}

/// A stream of server-sent events in ASCII.
pub struct Events {
    response: Response,
    unread: String,
}

impl Events {
    /// Returns the next value of the field `name`.
    pub async fn next_field(&mut self, name: &str) -> String {
        let mut is_position = false;
        loop {
            while let Some(end) = self.unread.find('\n') {
                let line: String = self.unread.drain(..=end).collect();
                is_position = line == "event: position\n" || (is_position && line != "\n");
                // Only the id of a `position` message is of interest.
                if let Some(value) = line.strip_prefix(&format!("{name}:"))
                    && (name == "id" || !is_position)
                {
                    return value.trim().to_owned();
                }
            }
            let chunk = within(self.response.chunk()).await.unwrap().unwrap();
            self.unread.push_str(str::from_utf8(&chunk).unwrap());
        }
    }
}

/// Sends `request` with a JSON body, and returns the response's status.
async fn send_json(request: reqwest::RequestBuilder, body: &Value) -> u16 {
    let request = request
        .header("content-type", "application/json")
        .body(body.to_string());
    within(request.send()).await.unwrap().status().as_u16()
}
