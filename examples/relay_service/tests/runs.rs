//! Runs the example, checks its output and its health endpoint, and stops it with a signal.
#![cfg(unix)]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

/// The running example, killed on drop.
struct Service(Child);

impl Drop for Service {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the raw HTTP response to a request for `/healthz`.
fn get_health(address: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(b"GET /healthz HTTP/1.0\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn the_service_delivers_and_is_healthy_until_a_signal_stops_it() {
    for signal in ["-TERM", "-INT"] {
        let mut service = Service(
            Command::new(env!("CARGO_BIN_EXE_relay-service"))
                .env("LISTEN", "127.0.0.1:0")
                .stdout(Stdio::piped())
                .spawn()
                .unwrap(),
        );
        let mut lines = BufReader::new(service.0.stdout.take().unwrap())
            .lines()
            .map(Result::unwrap);
        let announcement = lines.next().unwrap();
        let address = announcement.split('/').nth(2).unwrap();

        // A delivered event proves that the relay has reached the database.
        assert_eq!(lines.next().unwrap(), "service.tick 1");
        let response = get_health(address);
        assert_eq!(response.split(' ').nth(1), Some("200"), "{response}");
        assert!(response.contains(r#""is_healthy":true"#), "{response}");

        let sent = Command::new("kill")
            .args([signal, &service.0.id().to_string()])
            .status()
            .unwrap();
        assert!(sent.success());
        let rest: Vec<String> = lines.collect();
        assert!(service.0.wait().unwrap().success(), "{rest:?}");
        assert_eq!(rest.last().unwrap(), "stopped");
    }
}
