//! The reports that an observer receives, and the log output.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::{Entity, Model};
use hare_seaorm::relay::{
    DeadLettered, Delivered, Failed, LeasesLost, PollFailed, RelayObserver, Released,
};
use hare_seaorm::{CallableDelivery, DeadLetterPolicy, MemoryDelivery, TopicRouter};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, at, foreign_token, manual_delivery, relay, relay_with_clock, row, set, write,
    write_keys,
};
use hare_seaorm_tests::{TestDb, logs, on_backends, within};
use sea_orm::{DatabaseConnection, EntityTrait};
use tokio::sync::Semaphore;

/// Reports, each with the event's row at the time of the report.
type Reports<R> = Arc<Mutex<Vec<(R, Option<Model>)>>>;

/// An observer that records every report.
#[derive(Debug, Clone)]
struct RecordingObserver {
    db: Option<DatabaseConnection>,
    delivered: Reports<Delivered>,
    failed: Reports<Failed>,
    dead_lettered: Reports<DeadLettered>,
    released: Arc<Mutex<Vec<i64>>>,
    leases_lost: Arc<Mutex<Vec<i64>>>,
    polls_failed: Arc<Mutex<Vec<String>>>,
    /// Gains a permit for each failed poll.
    poll_failed: Arc<Semaphore>,
}

impl Default for RecordingObserver {
    fn default() -> Self {
        Self {
            db: None,
            delivered: Arc::default(),
            failed: Arc::default(),
            dead_lettered: Arc::default(),
            released: Arc::default(),
            leases_lost: Arc::default(),
            polls_failed: Arc::default(),
            poll_failed: Arc::new(Semaphore::new(0)),
        }
    }
}

impl RecordingObserver {
    fn reading(db: &DatabaseConnection) -> Self {
        Self {
            db: Some(db.clone()),
            ..Self::default()
        }
    }

    async fn row(&self, sequence: i64) -> Option<Model> {
        let db = self.db.as_ref()?;
        Entity::find_by_id(sequence).one(db).await.ok().flatten()
    }
}

#[async_trait::async_trait]
impl RelayObserver for RecordingObserver {
    async fn delivered(&self, report: &Delivered) {
        let row = self.row(report.sequence).await;
        self.delivered.lock().unwrap().push((report.clone(), row));
    }
    async fn failed(&self, report: &Failed) {
        let row = self.row(report.sequence).await;
        self.failed.lock().unwrap().push((report.clone(), row));
    }
    async fn dead_lettered(&self, report: &DeadLettered) {
        let row = self.row(report.sequence).await;
        self.dead_lettered
            .lock()
            .unwrap()
            .push((report.clone(), row));
    }
    async fn released(&self, report: &Released) {
        self.released.lock().unwrap().extend(&report.sequences);
    }
    async fn leases_lost(&self, report: &LeasesLost) {
        self.leases_lost.lock().unwrap().extend(&report.sequences);
    }
    async fn poll_failed(&self, report: &PollFailed) {
        self.polls_failed.lock().unwrap().push(report.error.clone());
        self.poll_failed.add_permits(1);
    }
}

/// An observer that overrides no method.
struct NoopObserver;

impl RelayObserver for NoopObserver {}

/// An observer that panics for one sequence and hangs for another.
struct FaultyObserver {
    panics_at: i64,
    hangs_at: i64,
    completed: Arc<AtomicUsize>,
}

#[async_trait::async_trait]
impl RelayObserver for FaultyObserver {
    async fn delivered(&self, report: &Delivered) {
        assert_ne!(
            report.sequence, self.panics_at,
            "the observer panics on purpose"
        );
        if report.sequence == self.hangs_at {
            std::future::pending::<()>().await;
        }
        self.completed.fetch_add(1, Ordering::SeqCst);
    }
}

/// Counts, at each report, the events that are leased and those that are published.
struct Counting {
    db: DatabaseConnection,
    seen: Arc<Mutex<Vec<(usize, usize)>>>,
}

#[async_trait::async_trait]
impl RelayObserver for Counting {
    async fn delivered(&self, _: &Delivered) {
        let rows = Entity::find().all(&self.db).await.unwrap();
        let count = |is: fn(&Model) -> bool| rows.iter().filter(|row| is(row)).count();
        let counts = (
            count(|row| row.lease_token.is_some()),
            count(|row| row.published_at.is_some()),
        );
        self.seen.lock().unwrap().push(counts);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_delivery_is_reported_after_it_is_stored_and_counts_earlier_failures(t: TestDb) {
    let [event] = write_keys(&t, ["a"]).await;
    set(&t, event, &format!("created_at = {}", at(&t, -100.0))).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_next(1);
    let observer = RecordingObserver::reading(&t.db);
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.observer(NoopObserver).observer(observer.clone());
    relay.poll_once().await.unwrap();
    assert!(observer.delivered.lock().unwrap().is_empty());
    clock.advance(60 * SECOND);
    relay.poll_once().await.unwrap();
    let reports = observer.delivered.lock().unwrap().clone();
    assert_eq!(reports.len(), 1);
    let (report, seen) = &reports[0];
    let row = row(&t, event).await;
    assert_eq!(
        (
            report.outbox,
            report.sequence,
            report.event_id,
            report.topic.as_str(),
            report.ordering_key.as_deref(),
            report.attempts
        ),
        ("hare_outbox", event, row.id, "shop.order", Some("a"), 1)
    );
    let delay = report.delay.as_secs_f64();
    assert!((159.9..190.0).contains(&delay), "{delay}");
    let seen = seen.as_ref().unwrap();
    assert!(
        seen.published_at.is_some() && seen.lease_token.is_none(),
        "the outcome is stored before it is reported"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_delay_counts_the_time_that_the_delivery_took(t: TestDb) {
    write_keys(&t, [""]).await;
    let (delivery, mut sends) = manual_delivery();
    let observer = RecordingObserver::default();
    let (relay, clock) = relay_with_clock(&t.db, delivery);
    let relay = relay.observer(observer.clone());
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let send = sends.next().await;
    clock.advance(10 * SECOND);
    send.answer.send(Ok(())).unwrap();
    polling.await.unwrap().unwrap();
    let delay = observer.delivered.lock().unwrap()[0].0.delay.as_secs_f64();
    assert!((10.0..40.0).contains(&delay), "{delay}");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_delivery_is_reported_although_another_relay_published_it_first(t: TestDb) {
    let [event] = write_keys(&t, ["a"]).await;
    let (delivery, mut sends) = manual_delivery();
    let observer = RecordingObserver::default();
    let relay = relay(&t.db, delivery).observer(observer.clone());
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let send = sends.next().await;
    set(
        &t,
        event,
        &format!("published_at = {}, lease_token = NULL", at(&t, -10.0)),
    )
    .await;
    send.answer.send(Ok(())).unwrap();
    polling.await.unwrap().unwrap();
    assert_eq!(observer.delivered.lock().unwrap().len(), 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn failures_are_reported_with_their_attempt_number_and_the_last_as_a_dead_letter(t: TestDb) {
    let [event] = write_keys(&t, ["a"]).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(|_: &Model| Some(DeliveryError::failed("refused")));
    let observer = RecordingObserver::reading(&t.db);
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay
        .max_delivery_attempts(3)
        .dead_letter_policy("*", DeadLetterPolicy::Skip)
        .observer(observer.clone());
    for _ in 0..3 {
        relay
            .poll_once()
            .await
            .expect("a failed delivery does not fail the poll");
        clock.advance(MINUTE);
    }
    let id = row(&t, event).await.id;
    let failed = observer.failed.lock().unwrap().clone();
    let expected = [(1, SECOND), (2, 2 * SECOND)];
    assert_eq!(
        failed
            .iter()
            .map(|(report, _)| (report.attempts, report.retry_after))
            .collect::<Vec<_>>(),
        expected
    );
    for (report, seen) in &failed {
        assert_eq!(
            (
                report.outbox,
                report.sequence,
                report.event_id,
                report.topic.as_str(),
                report.ordering_key.as_deref(),
                report.error.as_str()
            ),
            (
                "hare_outbox",
                event,
                Some(id),
                "shop.order",
                Some("a"),
                "refused"
            )
        );
        let seen = seen.as_ref().unwrap();
        assert_eq!((seen.attempts, seen.lease_token), (report.attempts, None));
    }
    let dead = observer.dead_lettered.lock().unwrap().clone();
    assert_eq!(dead.len(), 1);
    let (report, seen) = &dead[0];
    assert_eq!(
        (
            report.attempts,
            report.event_id,
            report.error.as_str(),
            report.releases_key
        ),
        (3, Some(id), "refused", true)
    );
    assert!(report.delay.unwrap() >= 2 * MINUTE);
    assert!(seen.as_ref().unwrap().dead_lettered_at.is_some());
}

// PostgreSQL's `json` type rejects invalid JSON.
#[on_backends(sqlite, matrix(mariadb, mysql))]
async fn an_unreadable_event_is_reported_with_its_readable_fields(t: TestDb) {
    let [broken] = write_keys(&t, ["a"]).await;
    let id = row(&t, broken).await.id;
    set(&t, broken, "payload = '{not json'").await;
    let observer = RecordingObserver::default();
    relay(&t.db, MemoryDelivery::new())
        .observer(observer.clone())
        .poll_once()
        .await
        .unwrap();
    let failed = observer.failed.lock().unwrap().clone();
    let (report, _) = &failed[0];
    assert_eq!(
        (
            report.sequence,
            report.event_id,
            report.topic.as_str(),
            report.ordering_key.as_deref()
        ),
        (broken, Some(id), "shop.order", Some("a"))
    );
    assert!(report.delay.is_some() && report.error.contains("cannot be read"));
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failure_that_was_not_recorded_is_not_reported(t: TestDb) {
    let [stolen, own] = write_keys(&t, ["", ""]).await;
    let (delivery, mut sends) = manual_delivery();
    let observer = RecordingObserver::default();
    let relay = relay(&t.db, delivery).observer(observer.clone());
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let sends = [sends.next().await, sends.next().await];
    set(&t, stolen, &format!("lease_token = {}", foreign_token(&t))).await;
    for send in sends {
        send.answer
            .send(Err(DeliveryError::failed("refused")))
            .unwrap();
    }
    polling.await.unwrap().unwrap();
    let failed: Vec<_> = observer
        .failed
        .lock()
        .unwrap()
        .iter()
        .map(|(report, _)| report.sequence)
        .collect();
    assert_eq!(failed, [own]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn nothing_is_reported_until_all_outcomes_of_the_poll_are_stored(t: TestDb) {
    let (delivery, mut sends) = manual_delivery();
    let seen = Arc::new(Mutex::new(Vec::new()));
    let observer = Counting {
        db: t.db.clone(),
        seen: Arc::clone(&seen),
    };
    let router = TopicRouter::new()
        .route("dead", delivery)
        .default_route(MemoryDelivery::new());
    let (relay, clock) = relay_with_clock(&t.db, router);
    let relay = Arc::new(relay.observer(observer));
    let poll = || {
        let relay = Arc::clone(&relay);
        tokio::spawn(async move { relay.poll_once().await.unwrap() })
    };
    let dead = write(&t, "dead", None).await;
    let first = poll();
    sends
        .next()
        .await
        .answer
        .send(Err(DeliveryError::unavailable("away")))
        .unwrap();
    within(first).await.unwrap();
    let live = write(&t, "live", None).await;
    clock.advance(SECOND);
    // Two claims, of which one is recorded long before the other.
    let second = poll();
    let send = sends.next().await;
    within(async {
        while row(&t, live).await.published_at.is_none() {
            tokio::task::yield_now().await;
        }
    })
    .await;
    send.answer.send(Ok(())).unwrap();
    assert_eq!(within(second).await.unwrap().delivered, 2);
    assert_eq!(*seen.lock().unwrap(), [(0, 2), (0, 2)]);
    assert!(row(&t, dead).await.published_at.is_some());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_observer_is_notified_of_released_events(t: TestDb) {
    let [failing, behind] = write_keys(&t, ["a", "a"]).await;
    let observer = RecordingObserver::default();
    let delivery =
        CallableDelivery::new(|_: Model| async { Err::<(), _>(DeliveryError::failed("refused")) });
    relay(&t.db, delivery)
        .observer(observer.clone())
        .poll_once()
        .await
        .unwrap();
    assert_eq!(observer.failed.lock().unwrap()[0].0.sequence, failing);
    assert_eq!(*observer.released.lock().unwrap(), [behind]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_observer_is_notified_of_lost_leases(t: TestDb) {
    let [stolen, kept] = write_keys(&t, ["", ""]).await;
    let (delivery, mut sends) = manual_delivery();
    let observer = RecordingObserver::default();
    let relay = relay(&t.db, delivery)
        .lease(SECOND)
        .delivery_timeout(SECOND / 2 + SECOND / 4)
        .observer(observer.clone());
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let answers = [sends.next().await, sends.next().await];
    set(&t, stolen, &format!("lease_token = {}", foreign_token(&t))).await;
    let renewed = async {
        let first = row(&t, kept).await.lease_until;
        while row(&t, kept).await.lease_until == first {}
    };
    within(renewed).await;
    for send in answers {
        send.answer.send(Ok(())).unwrap();
    }
    within(polling).await.unwrap().unwrap();
    assert_eq!(*observer.leases_lost.lock().unwrap(), [stolen]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_observer_is_notified_of_a_failed_poll_of_a_running_relay(t: TestDb) {
    let observer = RecordingObserver::default();
    let relay = relay(&t.db, MemoryDelivery::new()).observer(observer.clone());
    // The relay verifies its tables only once.
    relay.flush(0).await.unwrap();
    t.execute("ALTER TABLE hare_outbox RENAME TO elsewhere")
        .await;
    let handle = relay.start().await.unwrap();
    within(observer.poll_failed.acquire())
        .await
        .unwrap()
        .forget();
    within(handle.stop()).await;
    assert!(observer.polls_failed.lock().unwrap()[0].contains("hare_outbox"));
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_observer_that_panics_is_logged_and_stops_nothing(t: TestDb) {
    logs::listen();
    let all = write_keys(&t, ["", "", ""]).await;
    let completed = Arc::new(AtomicUsize::new(0));
    let observer = FaultyObserver {
        panics_at: all[1],
        hangs_at: 0,
        completed: completed.clone(),
    };
    let relay = relay(&t.db, MemoryDelivery::new()).observer(observer);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 3);
    assert_eq!(completed.load(Ordering::SeqCst), 2);
    let lines = logs::about(&"the observer panics on purpose");
    let is_warning = |line: &logs::Line| {
        line.name == "hare.observer_panicked" && line.level == tracing::Level::WARN
    };
    assert!(lines.iter().any(is_warning), "{lines:?}");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_observer_that_hangs_times_out_after_every_event_is_settled(t: TestDb) {
    logs::listen();
    let all = write_keys(&t, ["", "", ""]).await;
    let completed = Arc::new(AtomicUsize::new(0));
    let observer = FaultyObserver {
        panics_at: 0,
        hangs_at: all[1],
        completed: completed.clone(),
    };
    let relay = relay(&t.db, MemoryDelivery::new())
        .concurrency(1)
        .delivery_timeout(Duration::from_millis(300))
        .observer(observer);
    let outcome = within(relay.poll_once()).await.unwrap();
    assert_eq!(outcome.delivered, 3);
    assert_eq!(completed.load(Ordering::SeqCst), 1);
    for sequence in all {
        assert!(row(&t, sequence).await.published_at.is_some());
    }
    assert!(
        logs::about(&"the observer took longer")
            .iter()
            .any(|line| line.name == "hare.observer_too_slow" && line.fields["untold"] == "2")
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn failures_are_logged_under_fixed_names_with_every_cause(t: TestDb) {
    #[derive(Debug)]
    struct NoAnswer(std::io::Error);
    impl std::fmt::Display for NoAnswer {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("no answer")
        }
    }
    impl std::error::Error for NoAnswer {
        fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
            Some(&self.0)
        }
    }
    logs::listen();
    let [event] = write_keys(&t, ["a"]).await;
    let delivery = CallableDelivery::new(|_: Model| async {
        Err::<(), _>(NoAnswer(std::io::Error::other("connection reset")))
    });
    let (relay, clock) = relay_with_clock(&t.db, delivery);
    let relay = relay.max_delivery_attempts(2);
    relay.poll_once().await.unwrap();
    clock.advance(MINUTE);
    relay.poll_once().await.unwrap();
    let row = row(&t, event).await;
    let stored = row.last_error.as_deref();
    assert_eq!(stored, Some("no answer: connection reset"));
    let lines = logs::about(&row.id);
    assert_eq!(lines.len(), 2);
    let table = include_str!("../../hare-seaorm/src/docs/logs.md");
    for (line, (name, level, last)) in lines.iter().zip([
        (
            "hare.delivery_failed",
            tracing::Level::WARN,
            ("retry_after_ms", "1000"),
        ),
        (
            "hare.dead_lettered",
            tracing::Level::ERROR,
            ("releases_key", "false"),
        ),
    ]) {
        assert_eq!((line.name, line.level), (name, level));
        let attempt = if level == tracing::Level::WARN {
            "1"
        } else {
            "2"
        };
        let (sequence, id) = (event.to_string(), row.id.to_string());
        let expected = [
            ("outbox", "hare_outbox"),
            ("sequence", &sequence),
            ("event_id", &id),
            ("topic", "shop.order"),
            ("attempt", attempt),
            ("error", "no answer: connection reset"),
            last,
        ];
        for (field, value) in expected {
            assert_eq!(
                line.fields.get(field).map(String::as_str),
                Some(value),
                "{field}"
            );
        }
        // The logged fields are exactly the documented ones.
        let documented = table
            .lines()
            .find(|row| row.starts_with(&format!("| `{name}`")))
            .unwrap()
            .split('|')
            .nth(3)
            .unwrap();
        let mut documented: Vec<_> = documented
            .split(',')
            .map(|field| field.trim().trim_matches('`'))
            .collect();
        // A direct relay omits this one.
        documented.retain(|field| *field != "subscription");
        documented.sort_unstable();
        let logged: Vec<_> = line
            .fields
            .keys()
            .copied()
            .filter(|field| *field != "message")
            .collect();
        assert_eq!(logged, documented, "{name}");
    }
}
