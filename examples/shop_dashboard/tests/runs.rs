//! Runs the example and checks the pages that a new user sees.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use base64::prelude::{BASE64_STANDARD, Engine};

/// The running example, killed on drop.
struct Shop(Child);

impl Drop for Shop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts the shop, and returns it with its address and the password that it prints.
fn start() -> (Shop, String, String) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_shop-dashboard"));
    let mut shop = Shop(
        program
            .arg("127.0.0.1:0")
            .stdout(Stdio::piped())
            .spawn()
            .unwrap(),
    );
    let mut lines = BufReader::new(shop.0.stdout.as_mut().unwrap()).lines();
    let mut after = |mark| {
        lines
            .next()
            .unwrap()
            .unwrap()
            .rsplit_once(mark)
            .unwrap()
            .1
            .to_owned()
    };
    let (address, password) = (after("http://"), after("password "));
    (shop, address, password)
}

/// Sends a request with an empty body. `target` is the method and the path.
fn send(address: &str, target: &str, host: &str, password: Option<&str>) -> String {
    let login = password.map_or_else(String::new, |password| {
        let credentials = BASE64_STANDARD.encode(format!("admin:{password}"));
        format!("Authorization: basic {credentials}\r\n")
    });
    let request = format!("{target} HTTP/1.1\r\nHost: {host}\r\n{login}Connection: close\r\n\r\n");
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn the_dashboard_requires_the_password_and_an_allowed_host() {
    let (_shop, address, password) = start();
    for target in [
        "GET /outbox",
        "POST /outbox",
        "GET /outbox/",
        "POST /outbox/",
    ] {
        for (host, password, status) in [
            ("localhost", None, 401),
            ("localhost", Some("wrong"), 401),
            ("other.example", Some(password.as_str()), 403),
        ] {
            let response = send(&address, target, host, password);
            assert!(
                response.starts_with(&format!("HTTP/1.1 {status}")),
                "{target} {host}: {response}"
            );
        }
    }
    for target in ["GET /outbox?act=pause", "GET /outbox/?act=pause"] {
        let response = send(&address, target, "localhost", Some(&password));
        assert!(response.contains("Pause a topic"), "{target}: {response}");
    }
}

#[test]
fn the_dashboard_shows_why_an_event_is_stuck_and_who_changed_a_price() {
    let (_shop, address, password) = start();
    let page = |query| {
        send(
            &address,
            &format!("GET /outbox?{query}"),
            &address,
            Some(&password),
        )
    };
    let overview = page("");
    assert!(overview.starts_with("HTTP/1.1 200"), "{overview}");
    for wanted in [
        "550 no such mailbox",
        "refunds are closed",
        "inventory count in progress",
    ] {
        assert!(overview.contains(wanted), "{wanted}: {overview}");
    }
    let prices = page("show=events&topic=shop.product.updated");
    for wanted in ["<del>3900</del> <ins>2900</ins>", "barbara", "winter sale"] {
        assert!(prices.contains(wanted), "{wanted}: {prices}");
    }
}
