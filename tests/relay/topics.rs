//! Which topics a relay serves: names, prefixes and exclusions, all compared byte for byte.

use std::sync::Arc;

use hare_seaorm::wakeup::{InProcessWakeup, OutboxWakeup};
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::bench::{
    Seen, at, is_for, relay, relay_with_clock, row, set, write, write_keys,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};

/// Makes all events pending again, and returns the topics of those that a relay with these patterns
/// delivers.
async fn served(t: &TestDb, included: &[&str], excluded: &[&str]) -> Vec<String> {
    t.execute(
        "UPDATE hare_outbox SET published_at = NULL, lease_until = NULL, lease_token = NULL, \
         claims = 0",
    )
    .await;
    let receiver = MemoryDelivery::new();
    let mut relay = relay(&t.db, receiver.clone()).concurrency(1);
    if !included.is_empty() {
        relay = relay.topics(included.iter().copied());
    }
    if !excluded.is_empty() {
        relay = relay.exclude_topics(excluded.iter().copied());
    }
    relay.flush(1000).await.unwrap();
    receiver.topics()
}

async fn config_error(relay: OutboxRelay) -> String {
    match relay.poll_once().await {
        Err(Error::Config(error)) => error.to_string(),
        other => panic!("expected a configuration error, got {other:?}"),
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_relay_claims_the_included_topics_except_the_excluded_ones(t: TestDb) {
    for topic in [
        "library",
        "library.loan.created",
        "library.book.created",
        "library.",
        "shop.order",
        "library.loan",
    ] {
        write(&t, topic, None).await;
    }
    assert_eq!(
        served(&t, &["library.*"], &["library.loan.*"]).await,
        ["library.book.created", "library.", "library.loan"]
    );
    assert_eq!(
        served(&t, &["shop.order", "library"], &[]).await,
        ["library", "shop.order"]
    );
    assert_eq!(
        served(&t, &["shop.order", "library.l*"], &["library.loan"]).await,
        ["library.loan.created", "shop.order"]
    );
    assert_eq!(served(&t, &["*"], &["library*"]).await, ["shop.order"]);
    assert_eq!(
        served(&t, &[], &["library*", "nothing"]).await,
        ["shop.order"]
    );
    assert_eq!(served(&t, &["*"], &[]).await.len(), 6);
    assert_eq!(served(&t, &["a", "*"], &[]).await.len(), 6);
}

#[on_every_backend]
async fn patterns_are_compared_byte_for_byte(t: TestDb) {
    let topics = [
        "a_b",
        "axb",
        "a%b",
        "Library.x",
        "library.x",
        "library.x ",
        "größe.x",
        "gr\u{f6}\u{df}e",
        "gro\u{308}ße.x",
        "e\u{301}.x",
        "é.x",
        "\u{1f407}.x",
        "[a]",
        "a\\b",
        "ab",
    ];
    for topic in topics {
        write(&t, topic, None).await;
    }
    let patterns: [&[&str]; 15] = [
        &["a_*"],
        &["a%*"],
        &["library.*"],
        &["Library.*"],
        &["library.x"],
        &["LIBRARY.X"],
        &["größe*"],
        &["größe"],
        &["é*"],
        &["\u{1f407}*"],
        &["\u{1f407}.*"],
        &["[a]*"],
        &["a\\*"],
        &["a*"],
        &["library.x *"],
    ];
    let mut counts = Vec::new();
    for included in patterns {
        let delivered = served(&t, included, &[]).await;
        // The delivered topics are those that match the pattern literally.
        let expected: Vec<&str> = topics
            .into_iter()
            .filter(|topic| {
                included
                    .iter()
                    .any(|pattern| match pattern.strip_suffix('*') {
                        Some(prefix) => topic.as_bytes().starts_with(prefix.as_bytes()),
                        None => topic == pattern,
                    })
            })
            .collect();
        assert_eq!(delivered, expected, "{included:?}");
        counts.push(delivered.len());
        // Excluding the same pattern selects the complement.
        assert_eq!(
            served(&t, &[], included).await.len(),
            topics.len() - expected.len(),
            "{included:?}"
        );
    }
    assert_eq!(counts, [1, 1, 2, 1, 1, 0, 2, 1, 1, 1, 1, 1, 1, 5, 1]);
}

// PostgreSQL cannot store NUL in text.
#[on_backends(mariadb, mysql, sqlite)]
async fn a_nul_in_a_topic_is_an_ordinary_character(t: TestDb) {
    for topic in ["n\0a", "n\0b", "n", "na"] {
        write(&t, topic, None).await;
    }
    assert_eq!(served(&t, &["n\0*"], &[]).await, ["n\0a", "n\0b"]);
    assert_eq!(served(&t, &["n*"], &["n\0a*", "n"]).await, ["n\0b", "na"]);
}

#[on_backends(sqlite)]
async fn all_invalid_patterns_are_reported_in_one_error(t: TestDb) {
    let receiver = MemoryDelivery::new();
    let text = config_error(
        relay(&t.db, receiver.clone())
            .batch_size(0)
            .topics(["a*b", "ok", "what?", ""])
            .exclude_topics(["*x"]),
    )
    .await;
    for part in [
        "`batch_size` is 0",
        "`topics` contains the invalid pattern `a*b`",
        "`topics` contains the invalid pattern `what?`",
        "an empty pattern",
        "`exclude_topics` contains the invalid pattern `*x`",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let text = config_error(
        relay(&t.db, receiver.clone())
            .topics([""; 0])
            .exclude_topics([""; 0]),
    )
    .await;
    assert!(
        text.contains("`topics` is empty") && text.contains("`exclude_topics` is empty"),
        "{text}"
    );
    let text = config_error(relay(&t.db, receiver.clone()).exclude_topics(["*"])).await;
    assert!(text.contains("excludes every topic"), "{text}");
    let error = relay(&t.db, receiver)
        .topics(["a*b"])
        .start()
        .await
        .unwrap_err();
    assert!(error.to_string().contains("`a*b`"), "{error}");
}

#[on_every_backend]
async fn an_event_of_a_topic_that_is_not_served_holds_its_key(t: TestDb) {
    let foreign = write(&t, "a.foreign", Some("k")).await;
    let own = write(&t, "a.own", Some("k")).await;
    write(&t, "a.foreign", Some("k")).await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone())
        .topics(["a.*"])
        .exclude_topics(["a.f*"]);
    assert_eq!(relay.flush(100).await.unwrap().claimed, 0);
    set(&t, foreign, &format!("published_at = {}", at(&t, 0.0))).await;
    assert_eq!(relay.flush(100).await.unwrap().delivered, 1);
    assert!(row(&t, own).await.published_at.is_some());
}

#[on_every_backend]
async fn only_signals_of_its_patterns_wake_a_relay(t: TestDb) {
    let wakeup = Arc::new(InProcessWakeup::new());
    let mut db = t.another_pool(2).await;
    let mut seen = Seen::watch(&mut db);
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&db, receiver.clone());
    let relay = relay
        .topics(["mine.*"])
        .exclude_topics(["mine.not.*"])
        .wakeup(wakeup.clone());
    let handle = relay.start().await.unwrap();
    within(clock.until_idle()).await;
    seen.drain();
    // This event has no signal, so any wakeup of the relay delivers it.
    write(&t, "mine.first", None).await;
    for other in ["other", "mine", "Mine.x", "mine.not.x"] {
        wakeup.signal(&[other.to_owned()]).await.unwrap();
    }
    let own: Arc<dyn OutboxWakeup> = wakeup.clone();
    let message = OutboxMessage::new("mine.second", &1).unwrap().wakeup(own);
    outbox::enqueue(&t.db, message).await.unwrap();
    within(receiver.wait_for(2)).await;
    within(handle.stop()).await;
    // One claim finds both events. A second finds nothing, unless the relay stops first.
    let polls = seen
        .drain()
        .iter()
        .filter(|sql| is_for(sql, "claiming events"))
        .count();
    assert!((1..=2).contains(&polls), "{polls}");
}

#[on_every_backend]
async fn a_relay_may_name_very_many_topics(t: TestDb) {
    for number in 0..40 {
        let key = format!("key {number}");
        write(&t, "shop.order", Some(&key)).await;
        write(&t, "shop.order", Some(&key)).await;
    }
    let topics = (0..1_500)
        .map(|number| format!("topic.{number}"))
        .chain(["shop.order".to_owned()]);
    let relay = relay(&t.db, MemoryDelivery::new()).topics(topics);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 80);
}

#[on_every_backend]
async fn a_relay_of_few_topics_finds_them_behind_many_others(t: TestDb) {
    write_keys(&t, [""; 30]).await;
    write(&t, "rare.one", None).await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone())
        .topics(["rare.*"])
        .batch_size(2);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
}
