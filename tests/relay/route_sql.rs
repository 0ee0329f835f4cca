//! Tests that each pipeline's SQL claims exactly the topics that the router sends to its delivery.
//!
//! The router delivers an event correctly whichever pipeline has claimed it. To identify that
//! pipeline, each receiver has a different concurrency, which its batches carry in their limits.

use std::sync::{Arc, Mutex};

use hare_seaorm::delivery::{BatchLimits, DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::{OutboxMessage, Receiver, TopicRouter};
use hare_seaorm_tests::bench::relay;
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};

/// A delivered event, with the numbers of the receivers that were involved.
#[derive(Debug)]
struct Arrival {
    topic: String,
    claimed_by: usize,
    routed_to: usize,
}

/// The events that the receivers of one router have got.
#[derive(Debug, Clone, Default)]
struct Arrivals(Arc<Mutex<Vec<Arrival>>>);

struct Recorder {
    number: usize,
    arrivals: Arrivals,
}

#[async_trait::async_trait]
impl OutboxDelivery for Recorder {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        unreachable!("the relay sends batches")
    }

    async fn deliver_batch(
        &self,
        events: &[Model],
        limits: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        let arrivals = events.iter().map(|event| Arrival {
            topic: event.topic.clone(),
            claimed_by: limits.concurrency,
            routed_to: self.number,
        });
        self.arrivals.0.lock().unwrap().extend(arrivals);
        events.iter().map(|_| Ok(Receipt::default())).collect()
    }
}

impl Arrivals {
    /// Returns a receiver whose concurrency is its number.
    fn receiver(&self, number: usize) -> Receiver {
        let arrivals = self.clone();
        Receiver::new(number.to_string(), Recorder { number, arrivals }).concurrency(number)
    }

    /// Delivers all events of the outbox again. Returns the arrivals in no particular order.
    async fn deliver_all(&self, t: &TestDb, router: TopicRouter) -> Vec<Arrival> {
        t.execute(
            "UPDATE hare_outbox \
             SET published_at = NULL, lease_until = NULL, lease_token = NULL, claims = 0",
        )
        .await;
        within(relay(&t.db, router).flush(1_000)).await.unwrap();
        std::mem::take(&mut *self.0.lock().unwrap())
    }
}

async fn write_topics(t: &TestDb, topics: &[&str]) {
    let wakeup = Arc::new(RecordingWakeup::default());
    let mut messages = Vec::new();
    for topic in topics {
        messages.push(
            OutboxMessage::new(*topic, &1)
                .unwrap()
                .wakeup(wakeup.clone()),
        );
    }
    outbox::enqueue_many(&t.db, messages).await.unwrap();
}

/// Asserts that each of `topics` arrived once, through the pipeline of its route.
fn assert_claimed_by_route(arrivals: &[Arrival], topics: &[&str], context: &str) {
    assert_eq!(arrivals.len(), topics.len(), "{context}: {arrivals:?}");
    for arrival in arrivals {
        assert_eq!(
            arrival.claimed_by, arrival.routed_to,
            "{context}: {:?}",
            arrival.topic
        );
    }
}

/// Asserts that the database and the router agree on which of `topics` each pattern matches.
async fn assert_sql_matches_like_the_router(t: &TestDb, patterns: &[&str], topics: &[&str]) {
    write_topics(t, topics).await;
    let recorded = Arrivals::default();
    for pattern in patterns {
        let router = TopicRouter::new()
            .route(*pattern, recorded.receiver(1))
            .default_route(recorded.receiver(2));
        let arrivals = recorded.deliver_all(t, router).await;
        assert_claimed_by_route(&arrivals, topics, &format!("{pattern:?}"));
        for number in [1, 2] {
            assert!(
                arrivals.iter().any(|arrival| arrival.routed_to == number),
                "{pattern:?} must match some topics, but not all"
            );
        }
    }
}

#[on_every_backend]
async fn wildcards_respect_case_spaces_line_breaks_and_unicode(t: TestDb) {
    let patterns = [
        "a.b",
        "é*",
        "*.b",
        "a?b",
        "a??b",
        "?.b",
        "*[ ]",
        "*\n*b",
        "*\u{1f407}*",
        "*(+|$^\\{#*",
    ];
    let topics = [
        "a.b",
        "A.b",
        "a.B",
        "a.b ",
        "a.b\n",
        "x\na.b",
        "axb",
        "a\nb",
        "a\r\nb",
        "aéb",
        "é.b",
        "É.b",
        "e\u{301}.b",
        "\u{1f407}.b",
        "\u{1f408}.b",
        "a(+|$^\\{#b",
    ];
    assert_sql_matches_like_the_router(&t, &patterns, &topics).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn sets_contain_exactly_their_members(t: TestDb) {
    let patterns = [
        "[a-c]",
        "[!a-c]",
        "[]-a]",
        "[+--]",
        "[^]",
        "[^-]",
        "[!]^-]",
        "[[:a:&&\\*?]",
        "[ä-\u{1f407}]",
    ];
    let topics = [
        "a",
        "b",
        "B",
        "d",
        "]",
        "[",
        "^",
        "-",
        "_",
        ",",
        ".",
        ":",
        "&",
        "\\",
        "*",
        "?",
        " ",
        "\n",
        "é",
        "É",
        "\u{1f407}",
        "\u{1f408}",
        "ab",
    ];
    assert_sql_matches_like_the_router(&t, &patterns, &topics).await;
}

#[on_every_backend]
async fn many_stars_do_not_exceed_the_regex_limits(t: TestDb) {
    let pattern = "*a".repeat(20) + "*b";
    let mismatch = "a".repeat(254) + "c";
    let matching = "a".repeat(254) + "b";
    assert_sql_matches_like_the_router(&t, &[&pattern], &[&mismatch, &matching]).await;
}

#[on_every_backend]
async fn names_precede_globs_and_nested_routers_divide_their_topics(t: TestDb) {
    let expected = [
        ("shop.mail", 1),
        ("shop.order.sent", 1),
        ("mail.sent", 1),
        ("shop.order.paid", 2),
        ("shop.stock", 3),
        ("shop.order.test", 4),
        ("mail.test", 4),
        ("bank.paid", 5),
        ("mail.bounced", 5),
    ];
    let topics = expected.map(|(topic, _)| topic);
    write_topics(&t, &topics).await;
    let recorded = Arrivals::default();
    let mail = Arc::new(recorded.receiver(1));
    let rest = Arc::new(recorded.receiver(5));
    let shop = TopicRouter::new()
        .route("*.sent", mail.clone())
        .route("*.paid", recorded.receiver(2))
        .default_route(recorded.receiver(3));
    let router = TopicRouter::new()
        .route("*.test", recorded.receiver(4))
        .route("shop.*", shop)
        .route("mail.*", mail.clone())
        .route("shop.mail", mail)
        .route("mail.bounced", rest.clone())
        .default_route(rest);
    let arrivals = recorded.deliver_all(&t, router).await;
    assert_claimed_by_route(&arrivals, &topics, "nested routers");
    for arrival in &arrivals {
        assert!(
            expected.contains(&(arrival.topic.as_str(), arrival.routed_to)),
            "{arrival:?}"
        );
    }
}

#[on_every_backend]
async fn nul_characters_neither_fail_a_claim_nor_strand_an_event(t: TestDb) {
    // PostgreSQL cannot store a NUL character, but must still accept the routes.
    let topics: &[&str] = match t.backend {
        Backend::Postgres => &["a", "b"],
        _ => &["a", "b", "a\0", "b\0c", "c\0d", "a\0.x"],
    };
    write_topics(&t, topics).await;
    let recorded = Arrivals::default();
    let router = TopicRouter::new()
        .route("a\0", recorded.receiver(1))
        .route("b\0*", recorded.receiver(2))
        .route("?\0?", recorded.receiver(3))
        .route("*.x", recorded.receiver(4))
        .default_route(recorded.receiver(5));
    let arrivals = recorded.deliver_all(&t, router).await;
    if t.backend == Backend::Sqlite {
        // `GLOB` ends a topic at a NUL character, so another pipeline may claim the event.
        assert_eq!(arrivals.len(), topics.len(), "{arrivals:?}");
    } else {
        assert_claimed_by_route(&arrivals, topics, "NUL");
    }
}
