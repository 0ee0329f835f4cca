//! `hare-outbox` on an outbox with subscriptions.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::bench::{MINUTE, at, write};
use hare_seaorm_tests::cli::{objects, redis_url, run, run_at_a_terminal};
use hare_seaorm_tests::service::kafka_broker;
use hare_seaorm_tests::subscriptions::{
    disable_hook, expire_missed_event, flush, relay_for, write_scheduled,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, unique_name};
use serde_json::{Value as Json, json};

const UNKNOWN_ID: &str = "0190163d-8694-739b-aea5-966c26f8ad91";

fn failing(name: &str, max_attempts: u32) -> Subscription {
    let delivery = MemoryDelivery::new();
    delivery.fail_when(|_: &Model| Some(DeliveryError::failed("refused by amqp://me:s3cret@host")));
    Subscription::new(name, delivery)
        .max_delivery_attempts(max_attempts)
        .retry_base(10 * MINUTE)
        .retry_max(10 * MINUTE)
}

/// Writes the events `a` and `b`, and returns their ids. Both are then delivered in `search`, and
/// are dead letters in `mail` and `sms`. `partner` subscribes to `a`, which awaits a retry there.
async fn deliver_two_events(t: &TestDb) -> [String; 2] {
    write(t, "a", None).await;
    write(t, "b", None).await;
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .without_wakeup()
        .subscribe(Subscription::new("search", MemoryDelivery::new()))
        .subscribe(failing("mail", 1))
        .subscribe(failing("sms", 1))
        .subscribe(failing("partner", 5).topics(["a"]));
    relay.flush(100).await.unwrap();
    let events = t.outbox().await;
    [events[0].id.to_string(), events[1].id.to_string()]
}

/// Returns the `fields` of each object, as an array of arrays.
fn project(objects: &[Json], fields: &[&str]) -> Json {
    let row = |object: &Json| Json::from_iter(fields.iter().map(|&field| object[field].clone()));
    Json::from_iter(objects.iter().map(row))
}

/// Runs a command, and returns the `fields` of each object that it prints.
async fn fields(t: &TestDb, arguments: &[&str], fields: &[&str]) -> Json {
    project(&objects(&t.url, arguments).await, fields)
}

/// Runs a command, and checks its exit status and that its output or its errors have `parts`.
async fn assert_prints(t: &TestDb, arguments: &[&str], expected_code: i32, parts: &[&str]) {
    let (code, output, errors) = run(&t.url, arguments).await;
    let all = format!("{output}{errors}");
    assert_eq!(code, expected_code, "{arguments:?}: {all}");
    assert!(!all.contains("s3cret"), "{all}");
    for &part in parts {
        assert!(all.contains(part), "{part} is missing in\n{all}");
    }
}

#[on_every_backend]
async fn status_covers_every_subscription_and_reports_unserved_ones(t: TestDb) {
    deliver_two_events(&t).await;
    write(&t, "b", None).await;
    t.execute(&format!(
        "UPDATE hare_subscription SET served_at = {} WHERE name = 'sms'",
        at(&t, -120.0)
    ))
    .await;
    let status = objects(&t.url, &["status"]).await;
    assert_eq!(
        project(&status, &["pending", "retrying", "dead_lettered"]),
        json!([[2, 1, 4]])
    );
    assert_eq!(status[0]["undispatched"]["pending"], 1);
    assert_eq!(
        project(
            status[0]["subscriptions"].as_array().unwrap(),
            &["name", "state", "pending", "dead_lettered"]
        ),
        json!([
            ["mail", "served", 0, 2],
            ["partner", "served", 1, 0],
            ["search", "served", 0, 0],
            ["sms", "unserved", 0, 2]
        ])
    );
    assert_prints(
        &t,
        &["status"],
        0,
        &[
            "(undispatched)",
            "unserved",
            "warning: no relay serves the subscription `sms`",
        ],
    )
    .await;

    let counts = ["topic", "pending", "dead_lettered"];
    assert_eq!(
        fields(&t, &["status", "--by-topic"], &counts).await,
        json!([["a", 1, 2], ["b", 1, 2], [null, 2, 4]])
    );
    assert_eq!(
        fields(&t, &["status", "--topic", "a"], &counts).await,
        json!([[null, 1, 2]])
    );
    // The undispatched event counts for `mail`, but `partner` does not subscribe to its topic.
    assert_eq!(
        fields(&t, &["status", "--subscription", "mail"], &counts).await,
        json!([[null, 1, 2]])
    );
    assert_eq!(
        fields(&t, &["status", "--subscription", "partner"], &counts).await,
        json!([[null, 1, 0]])
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn show_has_the_state_in_each_subscription(t: TestDb) {
    let [a, b] = deliver_two_events(&t).await;
    let shown = objects(&t.url, &["show", &a]).await;
    let states = shown[0]["subscriptions"].as_array().unwrap();
    assert_eq!(shown[0]["status"], "dispatched");
    assert_eq!(
        project(states, &["name", "attempts"]),
        json!([["mail", 1], ["partner", 1], ["search", 0], ["sms", 1]])
    );
    assert_eq!(
        (&states[1]["waits_for"]["kind"], &states[2]["status"]),
        (&json!("time"), &json!("published"))
    );
    let retry =
        format!("mail: dead letter: run `hare-outbox dead retry {a} --subscription 'mail'`");
    assert_prints(
        &t,
        &["show", &a],
        0,
        &[
            "Status:           dispatched",
            "search: delivered at",
            &retry,
        ],
    )
    .await;
    assert_prints(&t, &["show", &a, "--json"], 0, &["refused by"]).await;
    assert_prints(
        &t,
        &["show", &a, "--subscription", "partner"],
        0,
        &["Status:           pending", "Failed attempt:   #1"],
    )
    .await;
    assert_prints(
        &t,
        &["show", &b, "--subscription", "partner"],
        1,
        &["not found in the subscription `partner`"],
    )
    .await;

    write(&t, "a", None).await;
    let tail = objects(&t.url, &["tail", "--no-follow"]).await;
    assert_eq!(
        project(&tail, &["status"]),
        json!([["dispatched"], ["dispatched"], ["pending"]])
    );
    assert_prints(
        &t,
        &["show", tail[2]["id"].as_str().unwrap()],
        0,
        &["waiting for a relay to dispatch it"],
    )
    .await;
}

#[on_every_backend]
async fn dead_letters_and_retries_cover_all_subscriptions_or_the_selected_one(t: TestDb) {
    let [a, b] = deliver_two_events(&t).await;
    let columns = ["subscription", "topic"];
    let page = objects(&t.url, &["dead", "list", "-n", "1"]).await;
    assert_eq!(
        project(&page, &columns),
        json!([["mail", "a"], ["sms", "a"]]),
        "a page does not split an event"
    );
    let after = page[1]["sequence"].to_string();
    assert_eq!(
        fields(&t, &["dead", "list", "--after", &after], &columns).await,
        json!([["mail", "b"], ["sms", "b"]])
    );
    assert_prints(
        &t,
        &["dead", "list", "-n", "1"],
        0,
        &["SUBSCRIPTION", &format!("--after {after}")],
    )
    .await;
    assert_eq!(
        fields(&t, &["dead", "show", &a], &["subscription", "payload"]).await,
        json!([["mail", "body"], ["sms", "body"]])
    );

    assert_eq!(
        objects(&t.url, &["retry", "--subscription", "mail"]).await,
        [json!({"retried": 0})]
    );
    assert_eq!(objects(&t.url, &["retry"]).await, [json!({"retried": 1})]);
    assert_prints(
        &t,
        &["dead", "retry", &a, UNKNOWN_ID],
        1,
        &["Queued 2 dead letters", "is not a dead letter"],
    )
    .await;

    assert_prints(&t, &["dead", "delete", &b], 2, &["add --subscription"]).await;
    assert_eq!(
        objects(&t.url, &["dead", "delete", &b, "--subscription", "mail"]).await,
        [json!({"deleted": 1})]
    );
    assert_eq!(
        fields(&t, &["dead", "list"], &columns).await,
        json!([["sms", "b"]])
    );
    t.execute(&format!(
        "UPDATE hare_delivery SET dead_lettered_at = {} WHERE dead_lettered_at IS NOT NULL",
        at(&t, -7200.0)
    ))
    .await;
    for (name, deleted) in [("mail", 0), ("sms", 1)] {
        let cleanup = [
            "cleanup",
            "--dead-lettered",
            "1h",
            "--yes",
            "--subscription",
            name,
        ];
        assert_eq!(objects(&t.url, &cleanup).await[0]["dead_lettered"], deleted);
    }
    assert_eq!(t.count("hare_outbox").await, 2);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_subscription_is_created_changed_and_removed(t: TestDb) {
    let create = [
        "subscriptions",
        "create",
        "mail",
        "--topic",
        "a",
        "--topic",
        "b",
    ];
    assert_prints(
        &t,
        &create,
        0,
        &["Created the subscription `mail`", "first subscription"],
    )
    .await;
    assert_eq!(
        objects(&t.url, &create).await,
        [json!({"name": "mail", "created": false})]
    );
    assert_prints(&t, &create[..3], 2, &["`a`, `b`", "set-topics"]).await;
    for topic in ["a", "b", "b"] {
        write(&t, topic, None).await;
    }
    // This dispatches the three events to `mail`.
    objects(
        &t.url,
        &["subscriptions", "create", "audit", "--start-at", "retained"],
    )
    .await;
    let list = ["subscriptions", "list"];
    let columns = ["name", "state", "topics", "start_at", "pending"];
    assert_eq!(
        fields(&t, &list, &columns).await,
        json!([
            ["audit", "new", ["*"], "retained", 0],
            ["mail", "new", ["a", "b"], "now", 3]
        ])
    );
    assert_prints(&t, &list, 0, &["LAST-SERVED", "a, b"]).await;

    let set_topics = [
        "subscriptions",
        "set-topics",
        "mail",
        "--topic",
        "a",
        "--yes",
    ];
    let remove = ["subscriptions", "remove", "mail", "--yes"];
    assert_prints(&t, &set_topics[..5], 2, &["add --yes"]).await;
    assert_prints(&t, &remove[..3], 2, &["add --yes"]).await;
    assert_eq!(
        objects(&t.url, &set_topics).await,
        [json!({"name": "mail", "discarded": 2})]
    );
    assert_eq!(
        objects(&t.url, &remove).await,
        [json!({"name": "mail", "discarded": 1})]
    );
    assert_eq!(fields(&t, &list, &["name"]).await, json!([["audit"]]));
    assert_prints(&t, &remove, 2, &["`mail`: it does not exist"]).await;
}

#[on_backends(sqlite, postgres)]
async fn a_pause_of_one_subscription_is_listed_and_resumed_with_its_name(t: TestDb) {
    deliver_two_events(&t).await;
    let resume = "`hare-outbox resume --subscription 'mail' 'a'`";
    assert_prints(&t, &["pause", "a", "--subscription", "mail"], 0, &[resume]).await;
    objects(&t.url, &["pause", "b"]).await;
    let columns = ["topic", "subscription"];
    assert_eq!(
        fields(&t, &["paused"], &columns).await,
        json!([["a", "mail"], ["b", null]])
    );
    assert_eq!(
        fields(&t, &["paused", "--subscription", "sms"], &columns).await,
        json!([["b", null]])
    );
    assert_prints(
        &t,
        &["status"],
        0,
        &["Paused: a in subscription mail since"],
    )
    .await;
    assert_prints(&t, &["resume", "a"], 1, &[resume]).await;
    assert_prints(
        &t,
        &["resume", "b", "--subscription", "mail"],
        1,
        &["`hare-outbox resume 'b'`"],
    )
    .await;
    assert_prints(
        &t,
        &["resume", "a", "--subscription", "mail"],
        0,
        &["Resumed `a` in the subscription `mail`"],
    )
    .await;
    assert_eq!(
        fields(&t, &["paused"], &columns).await,
        json!([["b", null]])
    );
}

#[on_backends(sqlite_with_services)]
async fn a_replay_sends_only_what_the_subscription_has_received(t: TestDb) {
    deliver_two_events(&t).await;
    let redis = redis_url();
    let stream = unique_name();
    let replay = ["replay", "--to", &redis, "--destination", &stream];
    for (name, replayed) in [("search", 2), ("mail", 0)] {
        let arguments = [&replay[..], &["--subscription", name]].concat();
        assert_eq!(objects(&t.url, &arguments).await[0]["replayed"], replayed);
    }
    assert_prints(
        &t,
        &[&replay[..], &["--another-receiver"]].concat(),
        0,
        &["Replayed 2 events", "all dispatched events"],
    )
    .await;
    assert_prints(&t, &replay, 2, &["add --subscription"]).await;
}

#[on_backends(sqlite_with_services)]
async fn a_replay_to_kafka_needs_its_encoding_confirmed(t: TestDb) {
    deliver_two_events(&t).await;
    let kafka = format!("kafka://{}", kafka_broker());
    let replay = ["replay", "--to", &kafka, "--subscription", "mail"];
    assert_prints(&t, &replay, 2, &["`encode_with`", "--default-encoding"]).await;
    let confirmed = [&replay[..], &["--default-encoding"]].concat();
    assert_eq!(objects(&t.url, &confirmed).await[0]["replayed"], 0);
}

#[on_backends(sqlite_with_services)]
async fn discarding_events_asks_first(t: TestDb) {
    deliver_two_events(&t).await;
    let set_topics = ["subscriptions", "set-topics", "mail", "--topic", "a"];
    let remove = ["subscriptions", "remove", "mail"];
    for (arguments, answer, expected_code, count) in [
        (&set_topics[..], "n\n", 1, "1 dead letter)"),
        (&remove[..], "n\n", 1, "2 dead letters)"),
        (&remove[..], "y\n", 0, "2 dead letters)"),
    ] {
        let (code, screen) = run_at_a_terminal(&t.url, arguments, answer).await;
        assert!(code == expected_code && screen.contains(count), "{screen}");
    }
    assert_eq!(
        OutboxAdmin::new(t.db.clone())
            .subscriptions()
            .await
            .unwrap()
            .len(),
        3
    );
}

#[on_backends(sqlite)]
async fn the_option_is_rejected_where_it_cannot_apply(t: TestDb) {
    assert_prints(
        &t,
        &["subscriptions", "list"],
        0,
        &["No subscriptions found"],
    )
    .await;
    assert_prints(
        &t,
        &["subscriptions", "list", "--table", "nowhere"],
        2,
        &["`nowhere` is missing"],
    )
    .await;
    assert_eq!(
        objects(&t.url, &["status"]).await[0].get("subscriptions"),
        None
    );
    for command in [
        &["tail", "--no-follow"][..],
        &["check"],
        &["serve", "--listen", "127.0.0.1:0"],
        &["cleanup", "--published", "1h", "--yes"],
        &["subscriptions", "list"],
    ] {
        assert_prints(
            &t,
            &[command, &["--subscription", "mail"]].concat(),
            2,
            &["cannot use --subscription"],
        )
        .await;
    }
    for command in [
        &["status"][..],
        &["show", UNKNOWN_ID],
        &["retry"],
        &["pause", "a"],
        &["dead", "list"],
    ] {
        assert_prints(
            &t,
            &[command, &["--subscription", "mail"]].concat(),
            2,
            &["`mail`: it does not exist"],
        )
        .await;
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_commands_switch_rename_and_switch_back(t: TestDb) {
    for topic in ["billing", "mail", "sms", "obsolete"] {
        write(&t, topic, None).await;
    }
    let direct = OutboxRelay::new(t.db.clone(), MemoryDelivery::new()).without_wakeup();
    direct.flush(10).await.unwrap();
    let create = ["subscriptions", "create", "billing", "--topic", "billing"];
    assert_prints(&t, &create, 2, &["`mail`, `obsolete`, `sms`", "--with"]).await;
    let others = [
        "--with=mail=mail",
        "--with=mail=sms",
        "--abandon-topic=obsolete",
    ];
    assert_prints(&t, &[&create[..], &others].concat(), 0, &["Created"]).await;

    let rename = ["subscriptions", "rename", "mail", "messages"];
    assert_prints(
        &t,
        &rename,
        0,
        &["Renamed the subscription `mail` to `messages`"],
    )
    .await;
    assert_eq!(
        fields(&t, &rename, &["name", "renamed"]).await,
        json!([["messages", false]])
    );
    assert_eq!(
        fields(
            &t,
            &["subscriptions", "list"],
            &["name", "former_names", "topics"]
        )
        .await,
        json!([
            ["billing", null, ["billing"]],
            ["messages", ["mail"], ["mail", "sms"]]
        ])
    );

    write(&t, "sms", None).await;
    let switch_back = ["subscriptions", "switch-back", "--yes"];
    assert_prints(&t, &switch_back[..2], 2, &["--yes"]).await;
    assert_eq!(fields(&t, &switch_back, &["returned"]).await, json!([[1]]));
    assert_eq!(direct.flush(10).await.unwrap().delivered, 1);
}

#[on_backends(sqlite_with_services)]
async fn a_replay_warns_of_the_events_that_it_leaves_out(t: TestDb) {
    write_scheduled(&t, "reminder", "k").await;
    flush(&relay_for(&t.db, ["mail"]).0).await;
    let replay = [
        "replay",
        "--to",
        &redis_url(),
        "--another-receiver",
        "--forward-headers",
    ];
    let (code, _, errors) = run(&t.url, &replay).await;
    assert!(
        code == 0 && errors.contains("warning: the replay left out"),
        "{errors}"
    );
    assert!(errors.contains("\n  outbox: "), "{errors}");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn resend_queues_a_delivered_event_and_warns_of_later_ones(t: TestDb) {
    for _ in 0..2 {
        write(&t, "a", Some("k")).await;
    }
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    flush(&relay).await;
    let [first, last] = [0, 1].map(|index| mail.events()[index].id.to_string());
    let resend = |id| ["resend", id, "--subscription", "mail", "--operator", "ada"];
    assert_prints(&t, &["resend", &first], 2, &["add --subscription"]).await;
    assert_prints(&t, &resend(UNKNOWN_ID), 1, &["not found"]).await;
    assert_prints(&t, &resend(&first), 0, &["Queued", "has later events"]).await;
    assert_prints(&t, &resend(&first), 1, &["still pending"]).await;
    assert_eq!(
        fields(&t, &resend(&last), &["resent"]).await,
        json!([[last]])
    );
    assert_eq!(t.count("hare_operation WHERE operator = 'ada'").await, 2);
    assert_eq!(flush(&relay).await.delivered, 2);
}

#[on_backends(sqlite)]
async fn status_lists_only_the_subscriptions_that_can_get_the_topic(t: TestDb) {
    let admin = OutboxAdmin::new(t.db.clone());
    for (name, topic) in [
        ("all", "*"),
        ("formerly", "public.3.*"),
        ("paid", "public.3.paid"),
        ("thirty", "public.30.*"),
    ] {
        admin
            .create_subscription(name)
            .topics([topic])
            .await
            .unwrap();
    }
    write(&t, "public.3.paid", None).await;
    flush(&relay_for(&t.db, ["all"]).0).await;
    let changes = admin.in_transaction(&t.db);
    changes
        .set_subscription_topics("formerly", ["other"])
        .await
        .unwrap();
    for (topic, expected) in [
        ("public.3.*", json!([["all"], ["formerly"], ["paid"]])),
        ("public.30.paid", json!([["all"], ["thirty"]])),
    ] {
        let status = objects(&t.url, &["status", "--topic", topic]).await;
        let listed = status[0]["subscriptions"].as_array().unwrap();
        assert_eq!(project(listed, &["name"]), expected);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_disabled_subscription_is_listed_with_its_errors(t: TestDb) {
    let _ = disable_hook(&t, "refused\u{1b}by amqp://me:s3cret@host").await;
    let served_at = at(&t, -120.0);
    t.execute(&format!(
        "UPDATE hare_subscription SET served_at = {served_at}"
    ))
    .await;
    write(&t, "order", None).await;

    let listed = objects(&t.url, &["subscriptions", "list"]).await.remove(0);
    let status = objects(&t.url, &["status"]).await.remove(0);
    assert_eq!(listed["state"], "disabled");
    assert_eq!(listed["disabled"]["reason"], "failing");
    for field in ["state", "disabled", "last_success_at", "last_errors"] {
        assert_eq!(status["subscriptions"][0][field], listed[field]);
    }
    assert_eq!(status["unsubscribed_topics"].get("order"), None);
    assert!(!listed.to_string().contains("s3cret"));
    let text = |pointer| listed.pointer(pointer).unwrap().as_str().unwrap();
    let expected = format!(
        "Disabled: hook since {} (failing), last success: {}\n  {}  refused by amqp://",
        text("/disabled/at"),
        text("/last_success_at"),
        text("/last_errors/0/failed_at")
    );
    for command in [&["status"][..], &["subscriptions", "list"]] {
        let (code, output, errors) = run(&t.url, command).await;
        assert_eq!((code, &*errors), (0, ""));
        assert!(
            output.contains(&expected) && !output.contains("s3cret"),
            "{output}"
        );
    }
    let selected = ["status", "--subscription", "hook"];
    assert_eq!(fields(&t, &selected, &["pending"]).await, json!([[0]]));
    assert_prints(&t, &["check"], 0, &[]).await;
}

#[on_backends(sqlite)]
async fn enable_needs_exactly_one_choice_and_sends_the_missed_events(t: TestDb) {
    let (relay, _) = disable_hook(&t, "refused").await;
    let enable = [
        "subscriptions",
        "enable",
        "hook",
        "--send-missed",
        "--skip-missed",
    ];
    assert_prints(
        &t,
        &enable[..3],
        2,
        &["--send-missed|--send-retained|--skip-missed"],
    )
    .await;
    assert_prints(&t, &enable, 2, &["cannot be used with"]).await;
    assert_prints(
        &t,
        &["subscriptions", "enable", "typo", "--send-missed"],
        2,
        &["typo"],
    )
    .await;
    for enabled in [true, false] {
        let printed = objects(&t.url, &enable[..4]).await;
        assert_eq!(printed, [json!({"name": "hook", "enabled": enabled})]);
    }
    assert_eq!(flush(&relay).await.delivered, 1);
    let listed = fields(&t, &["subscriptions", "list"], &["state", "disabled"]).await;
    assert_eq!(listed, json!([["served", null]]));
}

#[on_backends(sqlite)]
async fn enable_sends_the_rest_only_if_the_gap_is_accepted(t: TestDb) {
    let (relay, _) = disable_hook(&t, "refused").await;
    expire_missed_event(&t, &relay).await;
    let enable = |choice| ["subscriptions", "enable", "hook", choice];
    assert_prints(&t, &enable("--send-missed"), 2, &["--send-retained"]).await;
    assert_prints(&t, &enable("--send-retained"), 0, &["is enabled"]).await;
    assert_eq!(flush(&relay).await.delivered, 1);
}

#[on_backends(sqlite)]
async fn enable_can_skip_the_missed_events(t: TestDb) {
    let (relay, _) = disable_hook(&t, "refused").await;
    let missed = t.outbox().await[1].id.to_string();
    let reason = [
        "hook: subscription disabled since",
        "enable --send-missed -- 'hook'`",
    ];
    assert_prints(&t, &["show", &missed], 0, &reason).await;
    let enable = ["subscriptions", "enable", "hook", "--skip-missed"];
    assert_prints(&t, &enable, 0, &["is enabled, without its missed events"]).await;
    assert_prints(&t, &["show", &missed], 0, &["hook: not delivered"]).await;
    assert_eq!(flush(&relay).await.delivered, 0);
    write(&t, "order", None).await;
    assert_eq!(flush(&relay).await.delivered, 1);
}

#[on_backends(sqlite)]
async fn show_reports_an_outage_for_an_event_that_was_never_sent(t: TestDb) {
    let bank = MemoryDelivery::new();
    bank.fail_when(|_: &Model| Some(DeliveryError::unavailable("amqp://me:s3cret@host is down")));
    let relay =
        OutboxRelay::with_subscriptions(t.db.clone()).subscribe(Subscription::new("bank", bank));
    for _ in 0..2 {
        write(&t, "refund", None).await;
    }
    relay.flush(10).await.unwrap();
    t.execute("UPDATE hare_delivery SET last_error = NULL WHERE sequence = 2")
        .await;
    let id = t.outbox().await[1].id.to_string();
    let reason = [
        "bank: receiver unavailable: amqp://",
        "retry --subscription 'bank'`",
    ];
    assert_prints(&t, &["show", &id], 0, &reason).await;
    assert_prints(&t, &["show", &id, "--json"], 0, &["is down"]).await;
}
