//! Runs the example with the `psql` session from its README.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::process::Stdio;

use hare_seaorm_tests::{Empty, on_backends, within};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

/// Returns the text of the README between `start` and `end`.
fn from_readme(start: &str, end: &str) -> &'static str {
    let (_, rest) = include_str!("../README.md").split_once(start).unwrap();
    rest.split_once(end).unwrap().0
}

fn example(url: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raw-sql"));
    command.env("DATABASE_URL", url).kill_on_drop(true);
    command
}

async fn psql(url: &str, sql: &str) {
    let status = within(Command::new("psql").args(["-wqX", "-c", sql, url]).status()).await;
    let status = status.unwrap_or_else(|error| {
        panic!("cannot run psql ({error}): install it with `scripts/services up`")
    });
    assert!(status.success(), "{sql}");
}

#[on_backends(postgres)]
async fn an_update_from_psql_reaches_the_subscriber_without_a_poll(t: Empty) {
    let mut service = example(&t.url).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(service.stdout.take().unwrap()).lines();
    let mut next_line = async || within(lines.next_line()).await.unwrap().unwrap();
    let (inserted, updated) = from_readme("```text\n", "\n```").split_once('\n').unwrap();
    assert_eq!(next_line().await, inserted);

    // `refresh` has not installed the triggers, so this update produces no event.
    psql(&t.url, "UPDATE loan SET status = 'open'").await;
    let installed = within(example(&t.url).arg("install").status()).await;
    assert!(installed.unwrap().success());

    // The next poll is an hour away, so only a notification delivers these events in time.
    psql(&t.url, from_readme("<<'SQL'\n", "\nSQL")).await;
    assert_eq!(next_line().await, updated);
    psql(&t.url, "DELETE FROM loan").await;
    assert_eq!(
        next_line().await,
        "loan 1: returned -> none (origin: trigger, actor: unknown)"
    );
    service.kill().await.unwrap();
}
