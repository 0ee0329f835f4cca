//! The commands of `hare-outbox` on the dumps, and the `--json` fields that users' scripts read.

use std::process::Stdio;

use hare_seaorm::outbox;
use hare_seaorm_tests::{TestDb, on_backends, within};
use serde_json::Value as Json;
use tokio::process::Command;

use crate::baseline::{
    DumpsSince6ae9f33, DumpsSince31edf3e, DumpsSince543e947, DumpsSinceAb0c7f3, DumpsSinceE9e1b68,
    DumpsSinceE72e732,
};

/// The arguments of `hare-outbox`, and the fields of the first object that it prints.
const COMMANDS: [(&str, &str); 12] = [
    (
        "status --by-topic -t paid --topic retried",
        "outbox topic pending leased waiting oldest_pending_age_seconds dead_lettered",
    ),
    (
        "tail -n 5 --no-follow -t paid",
        "sequence id topic ordering_key created_at status attempts last_error",
    ),
    (
        "tail --lines 5 --no-follow --payload --topic paid",
        "payload",
    ),
    (
        "dead list -n 5 --after 0 --topic blocking",
        "sequence id topic ordering_key created_at dead_lettered_at attempts last_error \
         releases_key",
    ),
    ("dead list --limit 5 -t skipped", "sequence"),
    ("dead retry -t blocking", "retried"),
    ("dead delete --topic skipped -y", "deleted"),
    ("dead delete --all --yes", "deleted"),
    ("dead retry --all", "retried"),
    (
        "cleanup --published 1s --dead-lettered 4w --dry-run -t paid",
        "published dead_lettered dry_run",
    ),
    ("cleanup --published 0s -y --topic paid", "published"),
    ("check --table hare_outbox", "problems warnings"),
];

/// The same for pauses and attempts. `DEAD` is the id of a dead letter.
const PAUSE_COMMANDS: [(&str, &str); 7] = [
    ("status", "retrying held_back"),
    (
        "show DEAD",
        "sequence id topic ordering_key created_at status attempts last_error published_at \
         dead_lettered_at waits_for failed_attempts idempotency_key headers payload \
         waits_for/kind failed_attempts/0/number failed_attempts/0/failed_at \
         failed_attempts/0/relay failed_attempts/0/error",
    ),
    (
        "dead show DEAD",
        "releases_key idempotency_key headers payload",
    ),
    ("retry --topic retried", "retried"),
    (
        "pause paid --reason moved --for 2h --operator ada",
        "paused",
    ),
    ("paused", "topic since until operator reason is_replay"),
    ("resume paid", "resumed"),
];

/// The same for subscriptions, on `shipping_outbox`.
const SUBSCRIPTION_COMMANDS: [(&str, &str); 4] = [
    (
        "subscriptions list",
        "name state topics start_at created_at served_at pending lag_seconds dead_lettered",
    ),
    (
        "status",
        "audit_log undispatched/pending subscriptions/0/name subscriptions/0/state \
         subscriptions/0/pending subscriptions/0/dead_lettered",
    ),
    ("dead list", "subscription sequence"),
    ("dead retry --all --subscription courier", "retried"),
];

/// The same for renames and switches, on `fines_outbox`.
const RENAME_COMMANDS: [(&str, &str); 3] = [
    ("subscriptions list", "former_names/0"),
    ("subscriptions rename email post", "name renamed"),
    ("subscriptions switch-back --yes", "returned"),
];

/// The same for cancellations and retries.
const RETRY_COMMANDS: [(&str, &str); 6] = [
    (
        "retrying list -n 5 --after 0 --topic retried",
        "sequence id topic ordering_key created_at attempts last_error next_attempt_at leased",
    ),
    ("retrying list --table shipping_outbox", "subscription"),
    ("retrying dead-letter --topic retried", "dead_lettered"),
    ("status --table holds_outbox", "unsubscribed_topics"),
    ("cancel pending --table holds_outbox", "cancelled"),
    (
        "subscriptions catch-up mail --topic reminder --since 4w --include-outdated \
         --table holds_outbox",
        "name queued outdated repeated erased",
    ),
];

/// The same for outages.
const OUTAGE_COMMANDS: [(&str, &str); 2] = [
    ("status", "retry_due outages"),
    ("subscriptions list --table holds_outbox", "outages"),
];

async fn assert_prints(t: &TestDb, words: &str, names: &str) {
    let run = Command::new(env!("CARGO_BIN_EXE_outbox-program"))
        .args(words.split(' '))
        .args(["--json", "--database-url", &t.url])
        .stdin(Stdio::null())
        .output();
    let output = within(run).await.unwrap();
    assert!(
        output.status.success(),
        "{words}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let printed = String::from_utf8(output.stdout).unwrap();
    let first: Json = serde_json::from_str(printed.lines().next().unwrap()).unwrap();
    for name in names.split(' ') {
        assert!(
            first.pointer(&format!("/{name}")).is_some(),
            "{words}: no `{name}` in {first}"
        );
    }
}

#[on_backends(sqlite)]
async fn the_cli_accepts_the_same_arguments_and_prints_the_same_fields(dumps: DumpsSince543e947) {
    for t in dumps {
        for (words, names) in COMMANDS {
            assert_prints(&t, words, names).await;
        }
    }
}

#[on_backends(sqlite)]
async fn pauses_and_attempts_are_printed_under_the_same_names(dumps: DumpsSince31edf3e) {
    for t in dumps {
        let is_dead = |event: &outbox::Model| event.dead_lettered_at.is_some();
        let dead = t
            .outbox()
            .await
            .into_iter()
            .find(is_dead)
            .unwrap()
            .id
            .to_string();
        for (words, names) in PAUSE_COMMANDS {
            assert_prints(&t, &words.replace("DEAD", &dead), names).await;
        }
    }
}

#[on_backends(sqlite)]
async fn subscriptions_are_printed_under_the_same_names(dumps: DumpsSinceE9e1b68) {
    for t in dumps {
        for (words, names) in SUBSCRIPTION_COMMANDS {
            assert_prints(&t, &format!("{words} --table shipping_outbox"), names).await;
        }
    }
}

#[on_backends(sqlite)]
async fn renames_and_switches_are_printed_under_the_same_names(dumps: DumpsSinceE72e732) {
    for t in dumps {
        for (words, names) in RENAME_COMMANDS {
            assert_prints(&t, &format!("{words} --table fines_outbox"), names).await;
        }
    }
}

#[on_backends(sqlite)]
async fn cancellations_and_retries_are_printed_under_the_same_names(dumps: DumpsSince6ae9f33) {
    for t in dumps {
        for (words, names) in RETRY_COMMANDS {
            assert_prints(&t, words, names).await;
        }
    }
}

#[on_backends(sqlite)]
async fn outages_and_due_retries_are_printed_under_the_same_names(dumps: DumpsSinceAb0c7f3) {
    for t in dumps {
        for (words, names) in OUTAGE_COMMANDS {
            assert_prints(&t, words, names).await;
        }
    }
}
