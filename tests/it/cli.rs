//! The `hare-outbox` program, run as a child process from a terminal or a script.

use std::process::Stdio;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::{ListenNotifyWakeup, MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::bench::{MINUTE, at, sequences, set, write, write_keys};
use hare_seaorm_tests::cli::{
    objects, program, redis_url, run, run_at_a_terminal, start_at_a_terminal,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, unique_name, within};
use serde_json::{Value as Json, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

/// Returns the exit code of a run whose standard output is a pipe that has no reader.
async fn run_with_closed_output(url: &str, arguments: &[&str]) -> i32 {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut program = program(url, arguments);
    program.stdout(writer).stderr(Stdio::null());
    within(program.status()).await.unwrap().code().unwrap()
}

async fn dead(t: &TestDb, topic: &str) -> i64 {
    let sequence = write(t, topic, None).await;
    let dead = format!(
        "dead_lettered_at = {}, attempts = 5, last_error = 'refused'",
        at(t, -7200.0)
    );
    set(t, sequence, &dead).await;
    sequence
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn status_prints_counts_as_a_table_and_as_json(t: TestDb) {
    write(&t, "a", None).await;
    write(&t, "b", None).await;
    dead(&t, "b").await;
    let (code, output, errors) = run(&t.url, &["status"]).await;
    let lines: Vec<Vec<&str>> = output
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    assert_eq!((code, errors.as_str(), lines.len()), (0, "", 2), "{output}");
    assert_eq!(
        lines[0],
        [
            "TOPIC",
            "PENDING",
            "OLDEST",
            "IN-FLIGHT",
            "SCHEDULED",
            "RETRYING",
            "BLOCKED",
            "DEAD-LETTERS"
        ]
    );
    assert_eq!(
        (lines[1][0], lines[1][1], lines[1].last()),
        ("(all)", "2", Some(&"1"))
    );
    let mut objects = objects(&t.url, &["status", "--by-topic", "--topic", "b*"]).await;
    for object in &mut objects {
        assert!(
            object["oldest_pending_age_seconds"].take().is_f64(),
            "{object}"
        );
    }
    let line = |topic: Json| {
        json!({
            "outbox": "hare_outbox", "topic": topic, "pending": 1, "leased": 0, "waiting": 0,
            "retrying": 0, "retry_due": 0, "held_back": 0, "outages": [],
            "oldest_pending_age_seconds": null,
            "dead_lettered": 1, "audit_log": false,
        })
    };
    assert_eq!(objects, [line(json!("b")), line(Json::Null)]);
}

#[on_every_backend]
async fn the_history_table_is_shown_as_an_audit_log(t: TestDb) {
    for (topic, seconds) in [("'a'", -7200.0), ("'b'", -3600.0), ("'a'", 0.0)] {
        let columns = [
            ("topic", topic.to_owned()),
            ("ordering_key", "'k'".to_owned()),
            ("created_at", at(&t, seconds)),
        ];
        t.insert_event("hare_history", &columns).await.unwrap();
    }
    let tail = ["tail", "--no-follow", "--table", "hare_history"];
    let events = objects(&t.url, &tail).await;
    assert!(
        events.len() == 3 && events.iter().all(|event| event["status"] == "recorded"),
        "{events:?}"
    );

    let status = ["status", "--by-topic", "--table", "hare_history"];
    let line = |topic: Json, changes: u64, oldest: usize, newest: usize| {
        json!({
            "outbox": "hare_history", "topic": topic, "pending": 0, "leased": 0, "waiting": 0,
            "retrying": 0, "retry_due": 0, "held_back": 0, "outages": [],
            "oldest_pending_age_seconds": null,
            "dead_lettered": 0, "audit_log": true, "changes": changes,
            "oldest_change_at": events[oldest]["created_at"],
            "newest_change_at": events[newest]["created_at"],
        })
    };
    assert_eq!(
        objects(&t.url, &status).await,
        [
            line(json!("a"), 2, 0, 2),
            line(json!("b"), 1, 1, 1),
            line(Json::Null, 3, 0, 2)
        ]
    );
    assert_eq!(
        objects(
            &t.url,
            &["status", "--topic", "b*", "--table", "hare_history"]
        )
        .await,
        [line(Json::Null, 1, 1, 1)]
    );

    let show = [
        "show",
        events[2]["id"].as_str().unwrap(),
        "--table",
        "hare_history",
    ];
    let shown = objects(&t.url, &show).await;
    assert_eq!(
        (&shown[0]["status"], &shown[0]["waits_for"]),
        (&json!("recorded"), &Json::Null)
    );
    for (arguments, expected) in [(status, "CHANGES"), (tail, "recorded"), (show, "recorded")] {
        let (code, output, _) = run(&t.url, &arguments).await;
        assert!(code == 0 && output.contains(expected), "{output}");
        let output = output.to_lowercase();
        assert!(
            !["pending", "relay", "blocked"]
                .iter()
                .any(|word| output.contains(word)),
            "{output}"
        );
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn status_counts_scheduled_and_retrying_events_separately(t: TestDb) {
    for (sequence, attempts) in write_keys(&t, [""; 3]).await.into_iter().zip([0, 1, 1]) {
        set(
            &t,
            sequence,
            &format!(
                "attempts = {attempts}, next_attempt_at = {}",
                at(&t, 3600.0)
            ),
        )
        .await;
    }
    let (_, output, _) = run(&t.url, &["status"]).await;
    let last_columns: Vec<&str> = output.split_whitespace().rev().take(4).collect();
    // From the right: DEAD-LETTERS, BLOCKED, RETRYING, SCHEDULED.
    assert_eq!(last_columns, ["0", "0", "2", "1"], "{output}");
    assert_eq!(objects(&t.url, &["status"]).await[0]["waiting"], 3);
}

#[on_backends(postgres, mariadb, mysql, sqlite_with_services)]
async fn every_command_warns_about_an_unknown_topic(t: TestDb) {
    let delivered = write(&t, "mail.sent", None).await;
    set(&t, delivered, &format!("published_at = {}", at(&t, 0.0))).await;
    let redis = redis_url();
    let warning =
        "warning: `Mail.*` matches no recently used topic\nhint: did you mean `mail.*`?\n";
    for command in [
        &["status", "--topic"][..],
        &["tail", "--no-follow", "--topic"],
        &["retry", "--topic"],
        &[
            "replay",
            "--to",
            &redis,
            "--key",
            "none",
            "--forward-headers",
            "--topic",
        ],
        &["dead", "list", "--topic"],
        &["dead", "retry", "--topic"],
        &["dead", "delete", "--yes", "--topic"],
        &["cleanup", "--published", "1h", "--yes", "--topic"],
        &["pause"],
    ] {
        let (code, _, errors) = run(&t.url, &[command, &["Mail.*"]].concat()).await;
        assert!(
            code == 0 && errors.ends_with(warning),
            "{command:?}: {errors}"
        );
        let (code, _, errors) = run(&t.url, &[command, &["mail.*"]].concat()).await;
        assert!(
            code == 0 && !errors.contains("warning"),
            "{command:?}: {errors}"
        );
    }
    assert_eq!(
        objects(&t.url, &["paused"]).await[0]["topic"],
        "Mail.*",
        "the topic is paused despite the warning"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn pause_prints_when_the_pause_ends(t: TestDb) {
    write(&t, "mail.sent", None).await;
    let (_, output, errors) = run(&t.url, &["pause", "mail.sent", "--for", "2h"]).await;
    let paused = objects(&t.url, &["paused"]).await;
    let until = paused[0]["until"].as_str().unwrap();
    assert_eq!(
        (output, errors.as_str()),
        (format!("Paused `mail.sent` until {until}\n"), "")
    );
    let (_, listed, _) = run(&t.url, &["paused"]).await;
    assert!(
        listed.starts_with("TOPIC") && listed.contains(until),
        "{listed}"
    );

    let (_, output, _) = run(&t.url, &["pause", "mail.*"]).await;
    assert_eq!(
        output,
        "Paused `mail.*` until you run `hare-outbox resume 'mail.*'`\n"
    );
    for command in [
        &["pause", "mail.sent", "--for", "3h"][..],
        &["resume", "mail.sent"],
    ] {
        let (code, _, errors) = run(&t.url, command).await;
        assert_eq!(
            (code, errors.lines().count()),
            (0, 1),
            "{command:?}: {errors}"
        );
        assert!(
            errors.starts_with("warning: another pause still applies: mail.* since"),
            "{errors}"
        );
    }
    for mistake in ["mail.sent", "Mail.*"] {
        let (code, _, errors) = run(&t.url, &["resume", mistake]).await;
        assert!(
            code == 1 && errors.ends_with("hint: did you mean `mail.*`?\n"),
            "{errors}"
        );
    }
}

#[on_backends(mariadb)]
async fn a_mariadb_url_and_a_printed_date_are_accepted(t: TestDb) {
    let url = t.url.replacen("mysql:", "mariadb:", 1);
    let until = async || {
        let paused = objects(&url, &["paused"]).await;
        paused[0]["until"].as_str().unwrap().to_owned()
    };
    objects(&url, &["pause", "a", "--for", "1D 30min"]).await;
    let printed = until().await;
    objects(&url, &["resume", "a"]).await;
    objects(&url, &["pause", "a", "--until", &printed]).await;
    let parse = |text: &str| chrono::DateTime::parse_from_rfc3339(text).unwrap();
    let difference = parse(&until().await) - parse(&printed);
    assert_eq!(difference.num_minutes(), 0);
}

#[tokio::test]
async fn retry_with_an_id_names_the_right_commands() {
    let id = uuid::Uuid::now_v7().to_string();
    let arguments = ["retry", &id, "--subscription", "mail"];
    let (code, _, errors) = run("sqlite::memory:", &arguments).await;
    let command = format!("`hare-outbox dead retry {id} --subscription 'mail'`");
    assert!(
        code == 2 && errors.contains(&command) && errors.contains("retry --topic"),
        "{errors}"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_dashboard_is_served_on_loopback_and_rejects_other_host_names(t: TestDb) {
    write(&t, "mail.sent", None).await;
    let mut server = program(&t.url, &["serve", "--listen", "localhost:0"])
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stderr = BufReader::new(server.stderr.take().unwrap()).lines();
    let line = within(stderr.next_line()).await.unwrap().unwrap();
    let url = line.strip_prefix("Serving the dashboard on ").unwrap();
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let page = within(client.get(url).send()).await.unwrap();
    assert_eq!(page.status(), 200);
    let page = page.text().await.unwrap();
    assert!(
        page.contains("mail.sent") && page.contains("read-only"),
        "{page}"
    );
    let with_other_host = client.get(url).header("host", "shop.example").send();
    assert_eq!(within(with_other_host).await.unwrap().status(), 403);
    server.kill().await.unwrap();
}

#[on_backends(sqlite)]
async fn the_served_dashboard_asks_for_its_password(t: TestDb) {
    let mut server = program(&t.url, &["serve", "--listen", "127.0.0.1:0"])
        .env("HARE_DASHBOARD_PASSWORD", "open:sesame\n")
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stderr = BufReader::new(server.stderr.take().unwrap()).lines();
    let line = within(stderr.next_line()).await.unwrap().unwrap();
    let url = line.strip_prefix("Serving the dashboard on ").unwrap();
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let anonymous = within(client.get(url).send()).await.unwrap();
    assert_eq!(anonymous.status(), 401);
    assert!(anonymous.headers().contains_key("www-authenticate"));
    for (password, status) in [("", 401), ("open", 401), ("open:sesame", 200)] {
        let request = client.get(url).basic_auth("ada", Some(password));
        assert_eq!(within(request.send()).await.unwrap().status(), status);
    }
    // `ada:open:sesame` in base64.
    for (scheme, status) in [("basic", 200), ("BASIC  ", 200), ("Bearer", 401)] {
        let login = format!("{scheme} YWRhOm9wZW46c2VzYW1l");
        let response = within(client.get(url).header("authorization", login).send()).await;
        assert_eq!(response.unwrap().status(), status, "{scheme}");
    }
    server.kill().await.unwrap();
}

#[on_backends(sqlite)]
async fn a_date_needs_no_leading_zeros(t: TestDb) {
    let year = chrono::Datelike::year(&chrono::Utc::now()) + 9;
    let until = format!("{year}-1-31 10:30");
    let (code, output, errors) = run(&t.url, &["pause", "mail", "--until", &until]).await;
    assert_eq!(code, 0, "{errors}");
    assert!(output.contains(&format!("{year}-01-31T10:")), "{output}");
}

#[on_backends(sqlite_with_services)]
async fn whitespace_around_a_url_is_ignored(t: TestDb) {
    let (database, receiver) = (format!(" {}\n", t.url), format!(" {}\n", redis_url()));
    let (code, _, errors) = run(&database, &["status"]).await;
    assert_eq!(code, 0, "{errors}");
    let (_, _, expected) = run(&t.url, &["replay", "--to", receiver.trim()]).await;
    let (_, _, errors) = run(&t.url, &["replay", "--to", &receiver]).await;
    assert_eq!(errors, expected);
}

#[on_every_backend]
async fn tail_follows_until_it_is_stopped(t: TestDb) {
    let [_, last] = write_keys(&t, ["", "key"]).await;
    let mut program = program(&t.url, &["tail", "--lines", "1", "--json"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(program.stdout.take().unwrap()).lines();
    let first: Json =
        serde_json::from_str(&within(lines.next_line()).await.unwrap().unwrap()).unwrap();
    assert_eq!(
        (&first["sequence"], &first["ordering_key"], &first["status"]),
        (&json!(last), &json!("key"), &json!("pending"))
    );
    assert_eq!(first.get("payload"), None, "the payload needs `--payload`");
    let new = write(&t, "new", None).await;
    let next: Json =
        serde_json::from_str(&within(lines.next_line()).await.unwrap().unwrap()).unwrap();
    assert_eq!(
        (&next["sequence"], &next["topic"]),
        (&json!(new), &json!("new"))
    );
    program.kill().await.unwrap();
    let shown = objects(
        &t.url,
        &["tail", "--no-follow", "--payload", "--topic", "new"],
    )
    .await;
    assert_eq!((shown.len(), &shown[0]["payload"]), (1, &json!("body")));
    let (_, output, _) = run(&t.url, &["tail", "--no-follow", "-n", "2"]).await;
    assert!(
        output.lines().count() == 2 && output.contains("[key]") && !output.contains("body"),
        "{output}"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn show_explains_why_an_event_is_not_delivered(t: TestDb) {
    let [first, _] = write_keys(&t, ["key", "key"]).await;
    set(
        &t,
        first,
        &format!("dead_lettered_at = {}, last_error = 'refused'", at(&t, 0.0)),
    )
    .await;
    let events = t.outbox().await;
    let (dead, blocked) = (events[0].id.to_string(), events[1].id.to_string());
    let (code, output, errors) = run(&t.url, &["show", &blocked]).await;
    assert_eq!((code, errors.as_str()), (0, ""));
    for part in [
        "Status:           pending",
        &format!(
            "Reason:           blocked by dead letter {dead} with the same ordering key \
             (last error: refused)"
        ),
        &format!("Blocking event:   dead letter: run `hare-outbox dead retry {dead}`"),
    ] {
        assert!(output.contains(part), "{part} is missing in\n{output}");
    }
    let shown = objects(&t.url, &["show", &blocked]).await;
    assert_eq!(
        (&shown[0]["payload"], &shown[0]["waits_for"]["kind"]),
        (&json!("body"), &json!("earlier_event"))
    );
    assert_eq!(
        (
            &shown[0]["waits_for"]["event"]["id"],
            &shown[0]["waits_for"]["waits_for"]
        ),
        (&json!(dead), &json!({"kind": "decision"}))
    );
    assert_eq!(
        run(&t.url, &["show", "0190163d-8694-739b-aea5-966c26f8ad91"])
            .await
            .0,
        1
    );

    set(
        &t,
        first,
        &format!(
            "dead_lettered_at = NULL, attempts = 3, next_attempt_at = {}",
            at(&t, 3600.0)
        ),
    )
    .await;
    let (_, output, _) = run(&t.url, &["show", &blocked]).await;
    for part in [
        format!("blocked by event {dead} with the same ordering key (last error: refused)"),
        "after 3 failed attempts; to retry now, run `hare-outbox retry`".to_owned(),
    ] {
        assert!(output.contains(&part), "{part} is missing in\n{output}");
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn show_lists_failed_attempts(t: TestDb) {
    write(&t, "mail.sent", None).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_next(1);
    OutboxRelay::new(t.db.clone(), receiver)
        .name("mailer")
        .flush(10)
        .await
        .unwrap();
    let id = t.outbox().await[0].id.to_string();
    let shown = objects(&t.url, &["show", &id]).await;
    let attempt = &shown[0]["failed_attempts"][0];
    assert_eq!(
        (&attempt["number"], &attempt["relay"], &attempt["error"]),
        (&json!(1), &json!("mailer"), &shown[0]["last_error"])
    );
    let error = attempt["error"].as_str().unwrap();
    let (_, output, _) = run(&t.url, &["show", &id]).await;
    assert!(
        output.contains("Failed attempt:   #1 at 2")
            && output.contains(&format!(" on relay mailer: {error}\n")),
        "{output}"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_topic_is_paused_and_resumed(t: TestDb) {
    write(&t, "mail.sent", None).await;
    let pause = [
        "pause",
        "mail.*",
        "--reason",
        "no\nreceiver",
        "--for",
        "2h",
        "--operator",
        "ada",
    ];
    let (code, output, errors) = run(&t.url, &pause).await;
    assert_eq!((code, errors.as_str()), (0, ""));
    assert!(output.starts_with("Paused `mail.*` until 2"), "{output}");
    let paused = objects(&t.url, &["paused"]).await;
    assert_eq!(
        (
            &paused[0]["topic"],
            &paused[0]["operator"],
            &paused[0]["is_replay"]
        ),
        (&json!("mail.*"), &json!("ada"), &json!(false))
    );
    let (_, status, _) = run(&t.url, &["status"]).await;
    let line = status.lines().last().unwrap();
    assert!(
        line.starts_with("Paused: mail.* since") && line.ends_with(", by ada (no receiver)"),
        "{status}"
    );
    let id = t.outbox().await[0].id.to_string();
    assert_eq!(
        objects(&t.url, &["show", &id]).await[0]["waits_for"]["kind"],
        "pause"
    );
    let (_, shown, _) = run(&t.url, &["show", &id]).await;
    assert!(shown.contains("`hare-outbox resume 'mail.*'`"), "{shown}");
    assert_eq!(
        objects(&t.url, &["resume", "mail.*"]).await,
        [json!({"resumed": "mail.*"})]
    );
    let (code, _, errors) = run(&t.url, &["resume", "mail.*"]).await;
    assert!(
        code == 1 && errors.contains("no pause found for `mail.*`"),
        "{errors}"
    );
}

#[on_backends(postgres, mariadb, mysql, sqlite_with_services)]
async fn a_replay_delivers_to_a_broker_by_its_url(t: TestDb) {
    let keys = write_keys(&t, ["a", "b", "a"]).await;
    write(&t, "shop.mail", None).await;
    OutboxRelay::new(t.db.clone(), MemoryDelivery::new())
        .flush(10)
        .await
        .unwrap();
    let redis = redis_url();
    let stream = unique_name();
    let after = keys[0].to_string();
    let replay = [
        "replay",
        "--another-receiver",
        "--to",
        &redis,
        "--destination",
        &stream,
        "--topic",
        "shop.order",
        "--key",
        "a",
        "--since",
        "1h",
    ];
    assert_eq!(
        objects(&t.url, &replay).await,
        [json!({"replayed": 2, "skipped": 0})]
    );
    assert_eq!(
        objects(&t.url, &[&replay[..], &["--after", &after]].concat()).await,
        [json!({"replayed": 1, "skipped": 0})]
    );
    let erased = concat!(
        r#"{"changed":null,"model":"shop.Order","occurred_at":"2026-12-01T12:00:00+00:00","#,
        r#""operation":"insert","pk":1}"#
    );
    set(&t, keys[0], &format!("payload = '{erased}'")).await;
    set(&t, keys[2], &format!("payload = '{erased}'")).await;
    assert_eq!(
        objects(&t.url, &replay).await,
        [json!({"replayed": 0, "skipped": 2})]
    );
    let (code, output, _) = run(&t.url, &replay).await;
    assert_eq!(
        (code, output.as_str()),
        (0, "Replayed 0 events and skipped 2 erased events\n")
    );
    let client = redis::Client::open(redis).unwrap();
    let mut connection = client.get_multiplexed_async_connection().await.unwrap();
    let arrived: usize = redis::cmd("XLEN")
        .arg(&stream)
        .query_async(&mut connection)
        .await
        .unwrap();
    assert_eq!(arrived, 3);
    let entry = "hare_operation WHERE action = 'replay' AND topic = 'shop.order' AND events = 2 \
                 AND reason LIKE 'Topic: shop.order, ordering key a, written since 2%' \
                 AND operator LIKE '% (CLI)'";
    assert_eq!(t.count(entry).await, 1);

    set(
        &t,
        keys[1],
        r#"headers = '{"traceparent":"00-1","user":"ada"}'"#,
    )
    .await;
    let replay = [
        "replay",
        "--another-receiver",
        "--to",
        &redis_url(),
        "--destination",
        &stream,
        "--key",
        "b",
        "--forward-headers",
    ];
    for (names, has_trace) in [(&["tenant,traceparent"][..], true), (&[][..], false)] {
        assert_eq!(
            objects(&t.url, &[&replay[..], names].concat()).await,
            [json!({"replayed": 1, "skipped": 0})]
        );
        let last: redis::streams::StreamRangeReply = redis::cmd("XREVRANGE")
            .arg(&stream)
            .arg("+")
            .arg("-")
            .arg("COUNT")
            .arg(1)
            .query_async(&mut connection)
            .await
            .unwrap();
        let sent: String = last.ids[0].get("event").unwrap();
        assert!(
            sent.contains("hare-outbox-replay") && !sent.contains("user"),
            "{sent}"
        );
        assert_eq!(sent.contains("traceparent"), has_trace, "{sent}");
    }
    let (code, _, error) = run(&t.url, &[&replay[..], &["trace*"]].concat()).await;
    assert!(code == 2 && error.contains("`trace*`"), "{error}");

    let (code, _, error) = run(&t.url, &["replay", "--to", "ftp://me:s3cret@127.0.0.1:1"]).await;
    assert!(
        code == 2 && error.contains("must start with amqp://") && !error.contains("s3cret"),
        "{error}"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn dead_letters_are_listed_shown_retried_and_deleted(t: TestDb) {
    let mut letters = Vec::new();
    for topic in ["a", "a", "b", "c", "c"] {
        letters.push(dead(&t, topic).await);
    }
    let listed = objects(&t.url, &["dead", "list"]).await;
    let id = |index: usize| listed[index]["id"].as_str().unwrap();
    assert_eq!(
        (
            listed.len(),
            &listed[0]["last_error"],
            listed[0].get("payload")
        ),
        (5, &json!("refused"), None)
    );
    let page = run(
        &t.url,
        &[
            "dead",
            "list",
            "-n",
            "2",
            "--after",
            &letters[0].to_string(),
        ],
    )
    .await;
    assert!(
        page.1.contains(id(1)) && page.1.contains(id(2)) && !page.1.contains(id(3)),
        "{page:?}"
    );
    assert!(
        page.2.contains(&format!("--after {}", letters[2])),
        "{page:?}"
    );
    let shown = objects(&t.url, &["dead", "show", id(0)]).await;
    assert_eq!(
        (
            &shown[0]["payload"],
            &shown[0]["headers"],
            &shown[0]["attempts"]
        ),
        (&json!("body"), &json!({}), &json!(5))
    );

    assert_eq!(
        objects(&t.url, &["dead", "retry", id(0)]).await,
        [json!({"retried": 1})]
    );
    let (code, _, errors) = run(&t.url, &["dead", "retry", id(0)]).await;
    assert!(
        code == 1 && errors.starts_with(&format!("error: {} is not a dead letter", id(0))),
        "{errors}"
    );
    assert_eq!(run(&t.url, &["dead", "show", id(0)]).await.0, 1);
    assert_eq!(
        objects(&t.url, &["dead", "retry", "--topic", "b"]).await,
        [json!({"retried": 1})]
    );
    assert_eq!(
        objects(&t.url, &["dead", "delete", id(1)]).await,
        [json!({"deleted": 1})]
    );

    let (code, output, errors) = run(&t.url, &["dead", "delete", "--all"]).await;
    assert_eq!((code, output.as_str()), (2, ""));
    assert!(errors.contains("add --yes"), "{errors}");
    assert_eq!(
        t.count("hare_outbox").await,
        4,
        "the deletion was not confirmed"
    );
    assert_eq!(
        objects(
            &t.url,
            &["dead", "delete", "--all", "--yes", "--operator", "ada"]
        )
        .await,
        [json!({"deleted": 2})]
    );
    assert_eq!(t.count("hare_operation WHERE action = 'retry'").await, 2);
    let deletion = "hare_operation WHERE action = 'delete' AND operator = 'ada' AND events = 2 \
                    AND reason = 'All topics'";
    assert_eq!(t.count(deletion).await, 1);
    assert_eq!(sequences(&t.outbox().await), [letters[0], letters[2]]);
}

#[on_backends(sqlite)]
async fn the_audit_log_says_who_did_what(t: TestDb) {
    for topic in ["a", "b", "c"] {
        dead(&t, topic).await;
    }
    let ids = Vec::from_iter(t.outbox().await.iter().map(|event| event.id.to_string()));
    let retried = format!("the event {} (topic a)", ids[0]);
    let deleted = format!("Events: {} (topic b), {} (topic c)", ids[1], ids[2]);
    let assert_recorded = async |arguments: &[&str], action: &str, reason: &str| {
        let mut program = program(&t.url, arguments);
        let output = within(program.env_remove("USER").output()).await.unwrap();
        assert!(output.status.success(), "{output:?}");
        let entry = format!(
            "hare_operation WHERE action = '{action}' AND reason = '{reason}' \
             AND operator LIKE '_%@_% (CLI)'"
        );
        assert_eq!(t.count(&entry).await, 1, "{arguments:?}");
    };
    assert_recorded(&["dead", "retry", &ids[0]], "retry", &retried).await;
    assert_recorded(&["dead", "delete", &ids[1], &ids[2]], "delete", &deleted).await;
    dead(&t, "d").await;
    let cleanup = ["cleanup", "--dead-lettered", "1h", "--topic", "d", "--yes"];
    assert_recorded(&cleanup, "delete", "Dead letters older than 1h. Topic: d").await;
    for (arguments, reason) in [
        (
            &["create", "mail"][..],
            "Created the subscription mail with the topics `*`",
        ),
        (
            &["rename", "mail", "post"],
            "Renamed the subscription mail to post",
        ),
        (
            &["set-topics", "post", "--topic", "a", "--yes"],
            "Set the topics of the subscription post to `a`",
        ),
        (
            &["remove", "post", "--yes"],
            "Removed the subscription post",
        ),
    ] {
        let arguments = [&["subscriptions"][..], arguments].concat();
        assert_recorded(&arguments, "subscription", reason).await;
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_dead_letter_that_is_named_twice_counts_once(t: TestDb) {
    for (command, done) in [
        ("retry", json!({"retried": 1})),
        ("delete", json!({"deleted": 1})),
    ] {
        dead(&t, "a").await;
        let listed = objects(&t.url, &["dead", "list"]).await;
        let id = listed[0]["id"].as_str().unwrap();
        assert_eq!(objects(&t.url, &["dead", command, id, id]).await, [done]);
        let (code, _, errors) = run(&t.url, &["dead", command, id, id]).await;
        assert!(
            code == 1 && errors.starts_with(&format!("error: {id} is not a dead letter")),
            "{errors}"
        );
    }
}

#[on_every_backend]
async fn cleanup_deletes_only_after_confirmation(t: TestDb) {
    let [old, recent] = write_keys(&t, [""; 2]).await;
    set(&t, old, &format!("published_at = {}", at(&t, -7200.0))).await;
    set(&t, recent, &format!("published_at = {}", at(&t, -60.0))).await;
    dead(&t, "a").await;
    let (code, _, errors) = run(&t.url, &["cleanup", "--published", "1h"]).await;
    assert!(code == 2 && errors.contains("add --yes"), "{errors}");
    let both = ["cleanup", "--published", "1h", "--dead-lettered", "60m"];
    let counted = objects(&t.url, &[&both[..], &["--dry-run"]].concat()).await;
    assert_eq!(
        counted,
        [json!({"published": 1, "dead_lettered": 1, "dry_run": true})]
    );
    assert_eq!(t.count("hare_outbox").await, 3);
    let (code, output, errors) = run(&t.url, &[&both[..3], &["--yes"]].concat()).await;
    assert_eq!(
        (code, output.as_str(), errors.as_str()),
        (0, "Deleted 1 delivered event\n", ""),
        "no progress without a terminal"
    );
    assert_eq!(
        objects(&t.url, &[&both[..], &["-y"]].concat()).await,
        [json!({"published": 0, "dead_lettered": 1, "dry_run": false})]
    );
    assert_eq!(sequences(&t.outbox().await), [recent]);
}

#[on_backends(postgres, sqlite_with_services, matrix(mariadb, mysql))]
async fn cleanup_asks_for_confirmation_and_shows_progress_at_a_terminal(t: TestDb) {
    let [old] = write_keys(&t, [""]).await;
    set(&t, old, &format!("published_at = {}", at(&t, -7200.0))).await;
    let cleanup = ["cleanup", "--published", "1h"];
    for refusal in ["n\n", "\n"] {
        let (code, screen) = run_at_a_terminal(&t.url, &cleanup, refusal).await;
        assert_eq!(code, 1, "{screen}");
        assert!(
            screen.contains("Permanently delete 1 delivered event? [y/N] ")
                && screen.contains("nothing was deleted"),
            "{screen}"
        );
    }
    assert_eq!(t.count("hare_outbox").await, 1);
    let (code, screen) = run_at_a_terminal(&t.url, &cleanup, "y\n").await;
    assert_eq!(code, 0, "{screen}");
    assert!(
        screen.contains("1 of 1 deleted") && screen.contains("Deleted 1 delivered event"),
        "{screen}"
    );
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_backends(postgres, sqlite_with_services, matrix(mariadb, mysql))]
async fn a_delete_asks_again_if_dead_letters_appear_while_it_waits(t: TestDb) {
    dead(&t, "a").await;
    let mut terminal = start_at_a_terminal(&t.url, &["dead", "delete", "--all"]);
    let mut keyboard = terminal.stdin.take().unwrap();
    let mut screen = BufReader::new(terminal.stdout.take().unwrap());
    for (question, answer) in [
        ("delete 1 dead letter?", "y\n"),
        ("delete 2 dead letters?", "n\n"),
    ] {
        let mut shown = Vec::new();
        within(screen.read_until(b'?', &mut shown)).await.unwrap();
        let shown = String::from_utf8(shown).unwrap();
        assert!(shown.ends_with(question), "{shown}");
        dead(&t, "a").await;
        keyboard.write_all(answer.as_bytes()).await.unwrap();
    }
    assert_eq!(within(terminal.wait()).await.unwrap().code(), Some(1));
    assert_eq!(t.count("hare_outbox").await, 3);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_suggested_command_quotes_its_topic_for_the_shell(t: TestDb) {
    let (_, output, _) = run(&t.url, &["pause", "--", "-it's"]).await;
    assert!(
        output.contains(r"`hare-outbox resume -- '-it'\''s'`"),
        "{output}"
    );
}

#[on_every_backend]
async fn check_exits_with_1_if_a_column_is_missing(t: TestDb) {
    t.create_outboxes().await;
    for table in ["hare_outbox", "audit_outbox"] {
        let (code, output, _) = run(&t.url, &["check", "--table", table]).await;
        assert_eq!(
            (code, output),
            (0, format!("No problems found in outbox table `{table}`\n"))
        );
    }
    t.execute("ALTER TABLE audit_outbox DROP COLUMN claims")
        .await;
    let (code, output, _) = run(&t.url, &["check", "--table", "audit_outbox", "--json"]).await;
    let report: Json = serde_json::from_str(&output).unwrap();
    assert_eq!((code, &report["warnings"]), (1, &json!([])));
    assert!(
        report["problems"][0]
            .as_str()
            .unwrap()
            .contains("no column `claims`"),
        "{report}"
    );
    let (code, output, errors) = run(&t.url, &["status", "--table", "nowhere"]).await;
    assert_eq!((code, output.as_str()), (2, ""));
    assert!(
        errors.contains("the outbox table `nowhere` is missing") && errors.contains("--table"),
        "{errors}"
    );
}

#[on_backends(postgres)]
async fn a_retry_wakes_relays_that_listen(t: TestDb) {
    dead(&t, "a").await;
    let delivery = MemoryDelivery::new();
    let relay = OutboxRelay::new(t.db.clone(), delivery.clone())
        .wakeup(std::sync::Arc::new(ListenNotifyWakeup::new(&t.db)))
        .poll_interval(1000 * MINUTE);
    let handle = relay.start().await.unwrap();
    // Wait for a first delivery, so that the relay is listening.
    write(&t, "b", None).await;
    within(delivery.wait_for(1)).await;
    assert_eq!(run(&t.url, &["dead", "retry", "--all"]).await.0, 0);
    within(delivery.wait_for(2)).await;
    within(handle.stop()).await;
}

#[tokio::test]
async fn no_password_is_ever_shown() {
    const URL: &str = "postgres://me:s3cret@127.0.0.1:1/db?password=s3cret";
    for (url, arguments) in [
        (URL, &["status", "--help"][..]),
        (URL, &["--help"]),
        (URL, &["status", URL]),
        (URL, &["--databaseurl", URL, "status"]),
        ("oracle://me:s3cret@127.0.0.1:1/db", &["status"]),
        ("postgres://me:s3cret@127.0.0.1:port/db", &["check"]),
        ("mysql://me:s3cret@:1/", &["check"]),
    ] {
        let (code, output, errors) = run(url, arguments).await;
        let all = format!("{output}{errors}");
        assert!(
            !all.contains("s3cret") && !all.is_empty(),
            "{url} {arguments:?}: {all}"
        );
        assert_eq!(
            code,
            if arguments.contains(&"--help") { 0 } else { 2 },
            "{all}"
        );
    }
}

#[tokio::test]
async fn missing_or_invalid_arguments_exit_with_2() {
    let mut without = program("", &["status"]);
    let finished = within(without.env_remove("DATABASE_URL").output())
        .await
        .unwrap();
    assert_eq!(finished.status.code(), Some(2));
    assert!(
        String::from_utf8(finished.stderr)
            .unwrap()
            .contains("set DATABASE_URL or pass --database-url")
    );
    for arguments in [
        &["dead", "retry"][..],
        &["cleanup", "--yes"],
        &["dead", "delete", "--all", "--topic", "a"],
        &["cleanup", "--published", "7"],
        &["show", "7"],
    ] {
        assert_eq!(
            run("sqlite::memory:", arguments).await.0,
            2,
            "{arguments:?}"
        );
    }
}

#[on_backends(sqlite)]
async fn no_command_shows_a_password_in_the_error_of_a_delivery(t: TestDb) {
    write_keys(&t, ["a", "a"]).await;
    let receiver = MemoryDelivery::new();
    let refusal = "no answer from amqp://me:s3cret@broker";
    receiver.fail_when(move |_: &Model| Some(DeliveryError::failed(refusal)));
    OutboxRelay::new(t.db.clone(), receiver)
        .max_delivery_attempts(1)
        .poll_once()
        .await
        .unwrap();
    let events = t.outbox().await;
    let [dead, blocked] = [0, 1].map(|index| events[index].id.to_string());
    let commands = [
        &["dead", "list"][..],
        &["dead", "show", &dead],
        &["show", &dead],
        &["show", &blocked],
    ];
    let commands = commands
        .iter()
        .flat_map(|command| [command.to_vec(), [command, &["--json"][..]].concat()]);
    for command in commands.chain([vec!["tail", "--no-follow", "--json"]]) {
        let (_, output, errors) = run(&t.url, &command).await;
        assert!(
            output.contains("@broker") && !output.contains("s3cret"),
            "{command:?}: {output}{errors}"
        );
    }
}

#[tokio::test]
async fn a_password_with_a_space_is_not_shown() {
    let url = "nodb://me:s3cret w0rd@127.0.0.1:1/shop";
    let flag = format!("--database-url={url}");
    for (variable, arguments) in [
        (url, &["status"][..]),
        ("", &["status", url]),
        ("", &["status", &flag]),
    ] {
        let (code, _, errors) = run(variable, arguments).await;
        assert!(
            code == 2 && !errors.contains("s3cret") && !errors.contains("w0rd"),
            "{errors}"
        );
    }
}

#[tokio::test]
async fn the_last_character_of_a_password_is_hidden_too() {
    for last in [")", ">", ",", ";"] {
        let url = format!("postgres://127.0.0.1:port/shop?password=s3cret{last}");
        let (code, _, errors) = run(&url, &["status"]).await;
        assert!(
            code == 2 && errors.contains("'postgres://\u{2026}' "),
            "{errors}"
        );
    }
}

#[on_every_backend]
async fn every_command_fails_for_a_table_that_does_not_exist(t: TestDb) {
    const ID: &str = "0190163d-8694-739b-aea5-966c26f8ad91";
    for command in [
        &["pause", "mail.*"][..],
        &["resume", "mail.*"],
        &["paused"],
        &["status"],
        &["show", ID],
        &["tail", "--no-follow"],
        &["retry"],
        &["dead", "list"],
        &["dead", "show", ID],
        &["dead", "retry", "--all"],
        &["dead", "delete", ID],
        &["cleanup", "--published", "1h", "--yes"],
        &["serve", "--listen", "127.0.0.1:0"],
    ] {
        let (code, output, errors) =
            run(&t.url, &[command, &["--table", "nowhere"]].concat()).await;
        assert_eq!((code, output.as_str()), (2, ""), "{command:?}: {errors}");
        assert!(
            errors.contains("`nowhere` is missing") && errors.contains("--table"),
            "{command:?}: {errors}"
        );
    }
    assert_eq!(t.count("hare_operation").await, 0);
}

#[on_backends(postgres)]
async fn a_cached_sequence_fails_the_check_and_hides_no_other_error(t: TestDb) {
    t.execute("ALTER TABLE hare_outbox ALTER sequence SET CACHE 100")
        .await;
    let (code, output, _) = run(&t.url, &["check"]).await;
    assert!(
        code == 1 && output.contains("ALTER SEQUENCE public.hare_outbox_sequence_seq CACHE 1"),
        "{output}"
    );
    t.execute("ALTER TABLE hare_operation ADD CONSTRAINT refused CHECK (false)")
        .await;
    let (code, _, errors) = run(&t.url, &["pause", "a"]).await;
    assert!(
        code == 2 && errors.contains("refused") && !errors.contains("CACHE"),
        "{errors}"
    );
}

#[tokio::test]
async fn a_database_password_that_needs_encoding_gets_a_hint() {
    for password in [
        "s3cret#w0rd",
        "s3cret/w0rd",
        "s3cret?w0rd",
        "s3cret?password=w0rd",
        "s3cret@w0rd",
    ] {
        // The port is invalid, so that no variant opens a connection. The user name is a loopback
        // address, because a parser that splits the password reads the user name as the host.
        let url = format!("postgres://127.0.0.1:{password}@127.0.0.1:port/shop");
        for (arguments, has_hint) in [(&["status"][..], true), (&["status", &url], false)] {
            let (code, _, errors) = run(&url, arguments).await;
            assert_eq!(
                (code, errors.contains("percent-encode")),
                (2, has_hint),
                "{errors}"
            );
            assert!(
                !errors.contains("s3cret") && !errors.contains("w0rd"),
                "{errors}"
            );
        }
    }
}

#[on_backends(sqlite_with_services)]
async fn a_broker_password_that_needs_encoding_gets_a_hint(t: TestDb) {
    for scheme in ["amqp", "nats", "redis"] {
        for character in ['#', '/', '?'] {
            // A parser that splits the password reads the user name as the host.
            let url = format!("{scheme}://127.0.0.1:s3cret{character}w0rd@127.0.0.1:1");
            let (code, _, errors) = run(&t.url, &["replay", "--to", &url]).await;
            assert!(
                code == 2 && errors.contains("percent-encode"),
                "{url}: {errors}"
            );
            assert!(
                !errors.contains("s3cret") && !errors.contains("w0rd"),
                "{errors}"
            );
        }
    }
}

#[on_backends(sqlite_with_services)]
async fn a_replay_reports_its_first_failure_while_it_retries(t: TestDb) {
    let sequence = write(&t, "mail.sent", None).await;
    set(&t, sequence, &format!("published_at = {}", at(&t, 0.0))).await;
    let url = redis_url().replacen("://", "://unknown:s3cret@", 1);
    let mut replay = program(
        &t.url,
        &[
            "replay",
            "--to",
            &url,
            "--another-receiver",
            "--json",
            "--forward-headers",
        ],
    )
    .stdout(Stdio::piped())
    .stderr(Stdio::piped())
    .spawn()
    .unwrap();
    let mut lines = BufReader::new(replay.stderr.take().unwrap()).lines();
    let warning = within(async {
        assert_eq!(
            lines.next_line().await.unwrap().unwrap(),
            "Replaying events"
        );
        loop {
            let line = lines.next_line().await.unwrap().unwrap();
            // On a slow machine, more progress lines come first.
            if !line.starts_with("Replaying events") {
                break line;
            }
        }
    })
    .await;
    let start = format!("warning: delivery failed at sequence {sequence}, retrying in ");
    assert!(
        warning.starts_with(&start) && warning.contains("Redis"),
        "{warning}"
    );
    assert!(
        !warning.contains("s3cret") && !warning.contains("body"),
        "{warning}"
    );
    replay.start_kill().unwrap();
    assert!(
        within(replay.wait_with_output())
            .await
            .unwrap()
            .stdout
            .is_empty()
    );
}

#[on_backends(sqlite)]
async fn a_closed_output_pipe_does_not_change_the_exit_status(t: TestDb) {
    const UNKNOWN: &str = "0190163d-8694-739b-aea5-966c26f8ad91";
    dead(&t, "a").await;
    for (command, code) in [
        (&["check"][..], 0),
        (&["check", "--table", "nowhere"], 1),
        (&["check", "--table", "nowhere", "--json"], 1),
        (&["dead", "retry", UNKNOWN], 1),
        (&["dead", "delete", UNKNOWN], 1),
        (&["status"], 0),
        // `tail` stops following when its output is closed.
        (&["tail"], 0),
        (&["dead", "delete", "--all", "--yes"], 0),
    ] {
        assert_eq!(
            run_with_closed_output(&t.url, command).await,
            code,
            "{command:?}"
        );
    }
    assert_eq!(t.count("hare_outbox").await, 0);
}
