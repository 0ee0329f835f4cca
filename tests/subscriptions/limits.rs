//! Topic lists may come from customers, so they are limited and never printed raw.

use hare_seaorm::Error;
use hare_seaorm_tests::bench::write;
use hare_seaorm_tests::cli::run;
use hare_seaorm_tests::subscriptions::{admin, flush, relay_of, status_of, taken};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

fn numbered(count: usize, suffix: &str) -> Vec<String> {
    (0..count)
        .map(|number| format!("topic.{number}{suffix}"))
        .collect()
}

#[track_caller]
fn assert_printable(error: &Error, part: &str) {
    assert!(matches!(error, Error::Config(_)), "{error:?}");
    let text = error.to_string();
    assert!(text.len() < 2_000, "{} bytes", text.len());
    assert!(
        text.contains(part) && !text.contains(['\0', '\x1b']),
        "{text:?}"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_invalid_topic_list_is_refused_before_any_write(t: TestDb) {
    let admin = admin(&t);
    let stored = numbered(1_000, "\x1b[2J");
    admin
        .create_subscription("old")
        .topics(&stored)
        .await
        .unwrap();
    for (topics, part) in [
        (vec!["a\0b".to_owned()], "NUL"),
        (numbered(1_000, "*"), "at most 500"),
        (numbered(70_000, ""), "at most 10000"),
        (vec!["x".repeat(100_000)], "at most 255"),
        (numbered(5_000, "\x1b[2J?"), "invalid pattern"),
        (vec!["?".repeat(100_000)], "???..."),
    ] {
        let changed = admin.set_subscription_topics("old", &topics).await;
        assert_printable(&changed.unwrap_err(), part);
        let created = admin.create_subscription("new").topics(&topics).await;
        assert_printable(&created.unwrap_err(), part);
    }
    assert_printable(
        &admin.create_subscription("old").await.unwrap_err(),
        "already exists",
    );
    assert_eq!(status_of(&t, "old").await.topics, stored);
    assert_eq!(admin.subscriptions().await.unwrap().len(), 1);
}

#[on_every_backend]
async fn the_longest_topic_list_works(t: TestDb) {
    let topics = [numbered(9_500, ""), numbered(500, ".*")].concat();
    admin(&t).create_subscription("mail").await.unwrap();
    admin(&t)
        .set_subscription_topics("mail", &topics)
        .await
        .unwrap();
    let (relay, mail) = relay_of(
        &t,
        "mail",
        &Vec::from_iter(topics.iter().map(String::as_str)),
    );
    let written = [
        write(&t, "topic.9499", Some("k")).await,
        write(&t, "topic.499.a", Some("k")).await,
    ];
    flush(&relay).await;
    assert_eq!(taken(&mail), written);
}

#[on_backends(sqlite)]
async fn the_command_line_shortens_a_long_topic_list(t: TestDb) {
    admin(&t)
        .create_subscription("mail")
        .topics(numbered(10_000, ""))
        .await
        .unwrap();
    for arguments in [
        &["subscriptions", "list"][..],
        &["subscriptions", "create", "mail"],
    ] {
        let (_, output, errors) = run(&t.url, arguments).await;
        let text = output + &errors;
        assert!(
            text.contains("topic.0") && text.len() < 1_000,
            "{text:.1000}"
        );
    }
}
