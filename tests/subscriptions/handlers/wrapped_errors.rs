//! A handler's error keeps its kind and its causes inside the errors of `anyhow` and `thiserror`.

use std::time::Duration;

use anyhow::Context;
use hare_seaorm::outbox::Model;
use hare_seaorm::{
    CallableDelivery, Connection, DeliveryError, OutboxDelivery, Subscription, Transaction, testing,
};
use hare_seaorm_tests::bench::{message, write_messages};
use hare_seaorm_tests::subscriptions::{flush, permanent};
use hare_seaorm_tests::{TestDb, logs, on_backends};

use super::fixtures::{errors, relay};

const WAIT: Duration = Duration::from_secs(600);

type Boxed = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug, thiserror::Error)]
enum AppError {
    #[error(transparent)]
    Transparent(DeliveryError),
    #[error("charging")]
    Source(#[from] DeliveryError),
    #[error("charging: {0}")]
    Interpolated(DeliveryError),
    #[error("charging ({0}) for the shop")]
    Both(#[source] DeliveryError),
    #[error(transparent)]
    Other(anyhow::Error),
}

fn with_context(error: DeliveryError) -> anyhow::Error {
    Err::<(), _>(error).context("charging").unwrap_err()
}

const WRAPPERS: [fn(DeliveryError) -> Boxed; 11] = [
    |error| anyhow::Error::from(error).into(),
    |error| anyhow::anyhow!(error).into(),
    |error| with_context(error).into(),
    |error| with_context(error).context("shipping").into(),
    |error| anyhow::anyhow!("timed out").context(error).into(),
    |error| AppError::Transparent(error).into(),
    |error| AppError::Source(error).into(),
    |error| AppError::Interpolated(error).into(),
    |error| AppError::Both(error).into(),
    |error| AppError::Other(error.into()).into(),
    |error| anyhow::Error::from(AppError::Transparent(error)).into(),
];

/// Returns the error that a relay gets from a function that fails with `error()`.
async fn delivered(error: impl Fn() -> Boxed + Send + Sync + 'static) -> DeliveryError {
    let delivery = CallableDelivery::new(move |_: Model| std::future::ready(Err::<(), _>(error())));
    let event = testing::event("mail", &1);
    delivery.deliver(&event).await.unwrap_err()
}

fn kind(error: &DeliveryError) -> ([bool; 6], Option<Duration>) {
    let flags = [
        error.is_unavailable(),
        error.is_busy(),
        error.is_throttled(),
        error.is_permanent(),
        error.is_untried(),
        error.is_not_started(),
    ];
    (flags, error.wait())
}

#[tokio::test]
async fn every_kind_survives_every_wrapper() {
    let kinds: [fn() -> DeliveryError; 6] = [
        || DeliveryError::unavailable("down").retry_after(WAIT),
        || DeliveryError::busy("503"),
        || DeliveryError::throttled("quota", WAIT),
        || DeliveryError::failed("open").untried(),
        DeliveryError::not_started,
        permanent,
    ];
    for (index, wrap) in WRAPPERS.into_iter().enumerate() {
        for make in kinds {
            let error = delivered(move || wrap(make())).await;
            assert_eq!(kind(&error), kind(&make()), "wrapper {index}: {error:?}");
        }
    }
}

#[tokio::test]
async fn the_outermost_kind_applies() {
    let failed = kind(&DeliveryError::failed(""));
    let nested = || with_context(DeliveryError::failed(with_context(permanent()))).into();
    assert_eq!(kind(&delivered(nested).await), failed);
    // Only the text of this error remains, and the earlier search leaves nothing behind.
    let formatted = || anyhow::anyhow!("charging: {}", permanent()).into();
    assert_eq!(kind(&delivered(formatted).await), failed);
}

fn fail(topic: &str) -> anyhow::Result<()> {
    let error = match topic {
        "permanent" => permanent(),
        "throttled" => DeliveryError::throttled("quota", WAIT),
        _ => DeliveryError::unavailable("down"),
    };
    Err(error).context("charging")
}

#[on_backends(sqlite)]
async fn a_relay_acts_on_the_wrapped_kind_in_every_kind_of_handler(t: TestDb) {
    async fn one(event: Model) -> anyhow::Result<()> {
        fail(&event.topic)
    }
    async fn batch(events: Vec<Model>) -> anyhow::Result<()> {
        fail(&events[0].topic)
    }
    async fn once(_: &Transaction, event: Model) -> anyhow::Result<()> {
        fail(&event.topic)
    }
    let subscriptions: [&dyn Fn(&str) -> Subscription; 4] = [
        &|name| Subscription::new(name, CallableDelivery::new(one)),
        &|name| Subscription::typed(name, one),
        &|name| Subscription::typed(name, batch),
        &|name| Subscription::once(name, t.db.clone(), once),
    ];
    for (index, subscription) in subscriptions.into_iter().enumerate() {
        for (topic, state) in [
            ("permanent", "dead_lettered_at IS NOT NULL"),
            (
                "throttled",
                "attempts = 0 AND datetime(next_attempt_at) > datetime('now', '+9 minutes')",
            ),
            ("unavailable", "attempts = 0 AND published_at IS NULL"),
        ] {
            let name = format!("{topic}-{index}");
            let relay = relay(&t, subscription(&name));
            relay.register_subscriptions().await.unwrap();
            write_messages(&t, [message(topic)]).await;
            let outcome = flush(&relay).await;
            let rows = format!("hare_delivery WHERE last_error LIKE '%charging: %' AND {state}");
            assert_eq!(t.count(&rows).await, 1, "{name}: {outcome:?}");
            t.execute("DELETE FROM hare_delivery; DELETE FROM hare_subscription")
                .await;
        }
    }
}

#[on_backends(sqlite)]
async fn the_stored_error_has_each_cause_once(t: TestDb) {
    fn declined() -> DeliveryError {
        let cause = anyhow::anyhow!("connection reset").context("declined");
        DeliveryError::failed(cause).answer("try later")
    }
    async fn charge(event: Model) -> Result<(), Boxed> {
        match event.topic.parse::<usize>() {
            Ok(wrapper) => Err(WRAPPERS[wrapper](declined())),
            Err(_) => Err(anyhow::anyhow!("x".repeat(5_000))
                .context("charging")
                .into()),
        }
    }
    let relay = relay(&t, Subscription::typed("charge", charge));
    write_messages(&t, ["0", "3", "5", "6", "8", "long"].map(message)).await;
    flush(&relay).await;
    let long = format!("charging: {}", "x".repeat(3_990));
    let expected = [
        "declined: connection reset: try later",
        "shipping: charging: declined: connection reset: try later",
        "declined: connection reset: try later",
        "charging: declined: connection reset: try later",
        "charging (declined) for the shop: connection reset: try later",
        &long,
    ];
    assert_eq!(errors(&t).await, expected);
}

#[on_backends(sqlite)]
async fn each_event_of_a_failed_batch_stores_the_causes(t: TestDb) {
    async fn index(_: Vec<Model>) -> anyhow::Result<()> {
        fail("throttled")
    }
    write_messages(&t, ["a", "b", "c"].map(message)).await;
    flush(&relay(&t, Subscription::typed("index", index))).await;
    assert_eq!(errors(&t).await, ["deferred: charging: quota"; 3]);
}

#[on_backends(sqlite)]
async fn a_transaction_hides_neither_the_kind_nor_the_causes(t: TestDb) {
    async fn charge(db: Connection, event: Model) -> anyhow::Result<()> {
        let declined = || {
            let cause = anyhow::anyhow!("no funds").context("declined");
            DeliveryError::failed(cause).permanent()
        };
        let in_anyhow = async |_: &Transaction| Err::<(), _>(declined()).context("charging");
        match event.topic.as_str() {
            "anyhow" => db.transaction_async(in_anyhow).await?,
            "outer" => db.transaction_async(in_anyhow).await.context("paying")?,
            "nested" => {
                let outer = async |txn: &Transaction| {
                    txn.transaction_async(in_anyhow).await.context("paying")
                };
                db.transaction_async(outer).await?;
            }
            "thiserror" => {
                let work = async |_: &Transaction| Err::<(), _>(AppError::Source(declined()));
                db.transaction_async(work).await?;
            }
            _ => {
                let cause = std::io::Error::other("disk full");
                let work = async |_: &Transaction| Err::<(), _>(cause).context("saving");
                db.transaction_async(work).await?;
            }
        }
        Ok(())
    }
    let db = Connection::new(t.db.clone());
    let topics = ["anyhow", "outer", "nested", "thiserror", "other"];
    write_messages(&t, topics.map(message)).await;
    let outcome = flush(&relay(&t, Subscription::with_state("charge", db, charge))).await;
    assert_eq!((outcome.dead_lettered, outcome.failed), (4, 1));
    let expected = [
        "charging: declined: no funds",
        "paying: charging: declined: no funds",
        "paying: charging: declined: no funds",
        "charging: declined: no funds",
        "saving: disk full",
    ];
    assert_eq!(errors(&t).await, expected);
}

#[on_backends(sqlite)]
async fn the_credentials_path_and_query_of_a_url_are_neither_stored_nor_logged(t: TestDb) {
    const URL: &str = "http://ada:s3cret@127.0.0.1/charge/s3cret-path?token=s3cret";
    async fn charge(event: Model) -> anyhow::Result<()> {
        let cause = anyhow::anyhow!("error sending request for url ({URL})").context("charging");
        Err(match event.topic.as_str() {
            "a" => cause,
            "b" => DeliveryError::throttled(cause, WAIT).into(),
            "c" => DeliveryError::failed(cause).answer("no s3cret-path").into(),
            _ => DeliveryError::unavailable(cause).into(),
        })
    }
    logs::listen();
    write_messages(&t, ["a", "b", "c", "d"].map(message)).await;
    flush(&relay(
        &t,
        Subscription::typed("charge", charge).concurrency(1),
    ))
    .await;
    let url = "http://…@127.0.0.1/…";
    let error = format!("charging: error sending request for url ({url})");
    let expected = [
        error.clone(),
        format!("deferred: {error}"),
        format!("{error}: no [redacted]"),
        format!("receiver unavailable: {error}"),
    ];
    assert_eq!(errors(&t).await, expected);
    assert_eq!(t.count("hare_attempt WHERE error LIKE '%s3cret%'").await, 0);
    assert!(!logs::about(&url).is_empty());
    assert_eq!(logs::about(&"s3cret").len(), 0);
}
