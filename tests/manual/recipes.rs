//! The manual's recipes: a nightly job, trying again later, soft deletes and expiring events.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::{DateTime, Days, NaiveDate, NaiveTime, TimeDelta, Utc};
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    CallableDelivery, CustomEvent, DeliveryError, EntityChange, Error, OutboxMessage, OutboxRelay,
    ReceivedEvent, Subscription, capture, outbox,
};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, DatabaseConnection, EntityTrait, Schema, Set, Unchanged};
use serde::{Deserialize, Serialize};

type BoxError = Box<dyn std::error::Error + Send + Sync>;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_hours(1);

/// The effects of a handler.
#[derive(Clone, Default)]
struct Calls(Arc<Mutex<Vec<String>>>);

impl Calls {
    fn record(&self, call: String) {
        self.0.lock().unwrap().push(call);
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.0.lock().unwrap())
    }
}

#[rustfmt::skip]
async fn schedule_report(db: &DatabaseConnection, today: NaiveDate) -> Result<(), Error> {
    let date = today + Days::new(1);
    let due = date.and_time(NaiveTime::MIN).and_utc() + TimeDelta::hours(3);
    let run = OutboxMessage::new("report.nightly", &date)?.not_before(due);
    outbox::enqueue(db, run.idempotency_key(format!("report:{date}"))).await?;
    Ok(())
}

/// Moves a test clock to the hours of numbered days. Day 0 is the day on which the test starts.
struct Calendar {
    clock: TestClock,
    start: NaiveDate,
    now: DateTime<Utc>,
}

impl Calendar {
    fn new() -> Self {
        let (clock, now) = (TestClock::new(), Utc::now());
        let start = now.date_naive();
        Self { clock, start, now }
    }

    fn date(&self, day: u64) -> NaiveDate {
        self.start + Days::new(day)
    }

    fn time(&self, day: u64, hour: u32) -> DateTime<Utc> {
        self.date(day).and_hms_opt(hour, 0, 0).unwrap().and_utc()
    }

    fn go_to(&mut self, day: u64, hour: u32) {
        let time = self.time(day, hour);
        self.clock.advance((time - self.now).to_std().unwrap());
        self.now = time;
    }
}

/// Records the date of a run, and fails if it is `bad_date`.
async fn report(
    (calls, bad_date): (Calls, NaiveDate),
    event: outbox::Model,
) -> Result<(), BoxError> {
    let date: NaiveDate = event.payload.parse()?;
    calls.record(date.to_string());
    if date == bad_date {
        return Err("the report has failed".into());
    }
    Ok(())
}

#[on_backends(postgres, sqlite)]
async fn a_nightly_job_survives_restarts_failures_and_retention(t: TestDb) {
    let (mut calendar, calls) = (Calendar::new(), Calls::default());
    let pools = [t.db.clone(), t.another_pool(2).await];
    // At each of these times, two processes start, work and stop.
    let steps = [
        (1, 12, None, "the first start"),
        (2, 2, None, "before the due time"),
        (2, 4, Some(2), "a restart across the due time"),
        (2, 5, None, "the run has been deleted"),
        (3, 4, Some(3), "the run fails"),
        (3, 5, Some(3), "the run becomes a dead letter"),
        (4, 4, Some(4), "the night after the dead letter"),
        (7, 12, Some(5), "no process ran on days 5 and 6"),
        (8, 4, Some(8), "the night after the outage"),
    ];
    for (day, hour, expected, step) in steps {
        calendar.go_to(day, hour);
        let relays = pools.each_ref().map(|db| {
            let state = (calls.clone(), calendar.date(3));
            let nightly = Subscription::with_state("report", state, report).delivery_timeout(HOUR);
            OutboxRelay::with_subscriptions(db.clone())
                .subscribe(nightly)
                .max_delivery_attempts(2)
                .retry_base(30 * MINUTE)
                .clock(calendar.clock.clone())
        });
        OutboxAdmin::new(pools[0].clone())
            .clock(calendar.clock.clone())
            .cleanup_published(Duration::ZERO)
            .await
            .unwrap();
        let today = calendar.date(day);
        tokio::try_join!(
            schedule_report(&pools[0], today),
            schedule_report(&pools[1], today),
        )
        .unwrap();
        let mut dead_letters = 0;
        for relay in &relays {
            dead_letters += relay.flush(10).await.unwrap().dead_lettered;
        }
        let expected = expected.map(|day| calendar.date(day).to_string());
        assert_eq!(calls.take(), Vec::from_iter(expected), "{step}");
        assert_eq!(dead_letters, usize::from((day, hour) == (3, 5)), "{step}");
    }

    let events = t.outbox().await;
    let dates = events.iter().map(|event| event.payload.parse().unwrap());
    let dates: Vec<NaiveDate> = dates.collect();
    assert_eq!(dates, [3, 8, 9].map(|day| calendar.date(day)));
}

/// The manual warns against this way.
#[tokio::test]
async fn a_schedule_key_that_is_set_at_startup_skips_a_night() -> Result<(), BoxError> {
    let db = crate::database().await;
    let (mut calendar, calls) = (Calendar::new(), Calls::default());
    let state = (calls.clone(), NaiveDate::MIN);
    let relay = OutboxRelay::with_subscriptions(db.clone())
        .subscribe(Subscription::with_state("report", state, report))
        .clock(calendar.clock.clone());
    for day in [1, 2] {
        calendar.go_to(day, 4);
        let next = OutboxMessage::new("report.nightly", &calendar.date(day + 1))?;
        let next = next.not_before(calendar.time(day + 1, 3));
        outbox::enqueue(&db, next.schedule_key("report")).await?;
        relay.flush(10).await?;
    }
    calendar.go_to(3, 4);
    relay.flush(10).await?;
    assert_eq!(calls.take(), [calendar.date(3).to_string()]);
    Ok(())
}

/// An outbox with one event, whose delivery always fails.
struct Failing {
    db: DatabaseConnection,
    clock: TestClock,
    error: fn(Duration) -> DeliveryError,
    delay: Duration,
}

impl Failing {
    async fn new(error: fn(Duration) -> DeliveryError, delay: Duration) -> Self {
        let (db, clock) = (crate::database().await, TestClock::new());
        let message = OutboxMessage::new("mail.receipt", &7).unwrap();
        outbox::enqueue(&db, message).await.unwrap();
        Self {
            db,
            clock,
            error,
            delay,
        }
    }

    /// Runs a relay after `time`. Returns how many events it claimed, and the attempts so far.
    async fn flush_after(&self, time: Duration) -> (usize, i32) {
        self.clock.advance(time);
        let (error, delay) = (self.error, self.delay);
        let delivery =
            CallableDelivery::new(
                move |_: outbox::Model| async move { Err::<(), _>(error(delay)) },
            );
        let relay = OutboxRelay::new(self.db.clone(), delivery).clock(self.clock.clone());
        let claimed = relay.flush(1).await.unwrap().claimed;
        let event = outbox::Entity::find().one(&self.db).await.unwrap();
        (claimed, event.unwrap().attempts)
    }
}

fn retry_after(delay: Duration) -> DeliveryError {
    let error = "not yet";
    DeliveryError::failed(error).retry_after(delay)
}

fn throttled(delay: Duration) -> DeliveryError {
    let error = "not yet";
    DeliveryError::throttled(error, delay)
}

fn unavailable(_: Duration) -> DeliveryError {
    let error = "not yet";
    DeliveryError::unavailable(error)
}

#[tokio::test]
async fn both_errors_delay_an_event_but_only_retry_after_uses_an_attempt() {
    let cases = [
        (Failing::new(retry_after, 2 * HOUR).await, 2 * HOUR, 1),
        (Failing::new(retry_after, 48 * HOUR).await, 12 * HOUR, 1),
        (Failing::new(throttled, 20 * MINUTE).await, 20 * MINUTE, 0),
        (Failing::new(throttled, 2 * HOUR).await, HOUR, 0),
    ];
    let margin = 5 * MINUTE;
    for (failing, wait, attempts) in cases {
        let results = [
            failing.flush_after(Duration::ZERO).await,
            failing.flush_after(wait - margin).await,
            failing.flush_after(2 * margin).await,
        ];
        let expected = [(1, attempts), (0, attempts), (1, 2 * attempts)];
        assert_eq!(results, expected, "{wait:?}");
    }
}

#[tokio::test]
async fn throttled_and_unavailable_use_attempts_after_a_day() {
    for error in [throttled, unavailable] {
        let failing = Failing::new(error, MINUTE).await;
        assert_eq!(failing.flush_after(Duration::ZERO).await, (1, 0));
        assert_eq!(failing.flush_after(23 * HOUR).await, (1, 0));
        assert_eq!(failing.flush_after(2 * HOUR).await, (1, 1));
    }
}

mod line {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "recipes_line")]
    #[hare(capture(app = "recipes"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub book: String,
        pub deleted_at: Option<DateTimeUtc>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

#[rustfmt::skip]
async fn index(calls: Calls, changes: Vec<EntityChange<line::Entity>>) -> Result<(), BoxError> {
    let mut actions = Vec::new();
    for change in &changes {
        actions.push(match change.after().filter(|line| line.deleted_at.is_none()) {
            Some(line) => format!("put {} {}", line.id, line.book),
            None => format!("remove {}", change.key()),
        });
    }
    calls.record(actions.join(", "));
    Ok(())
}

#[tokio::test]
async fn an_index_has_no_soft_deleted_rows() -> Result<(), BoxError> {
    let db = crate::database().await;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(line::Entity))
        .await?;
    let calls = Calls::default();
    let relay = OutboxRelay::with_subscriptions(db.clone()).subscribe(Subscription::with_state(
        "catalog",
        calls.clone(),
        index,
    ));
    let requests = async || {
        relay.flush(10).await.unwrap();
        calls.take()
    };
    let line = |deleted_at| line::ActiveModel {
        id: Unchanged(1),
        book: Set("Dune".to_owned()),
        deleted_at: Set(deleted_at),
    };

    line(None).insert(&db).await?;
    assert_eq!(requests().await, ["put 1 Dune"]);
    line(Some(Utc::now())).update(&db).await?;
    assert_eq!(requests().await, ["remove 1"]);
    capture::backfill::<line::Entity>(&db).await?;
    assert_eq!(requests().await, ["remove 1"]);
    line(None).update(&db).await?;
    assert_eq!(requests().await, ["put 1 Dune"]);
    line::Entity::delete_by_id(1).exec(&db).await?;
    assert_eq!(requests().await, ["remove 1"]);
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct Offer {
    text: String,
    expires_at: DateTime<Utc>,
}

impl CustomEvent for Offer {
    const TOPIC: &'static str = "mail.offer";
}

async fn send_offer(calls: Calls, offer: ReceivedEvent<Offer>) -> Result<(), BoxError> {
    if offer.expires_at <= Utc::now() {
        return Ok(()); // too late to send
    }
    calls.record(offer.text.clone());
    Ok(())
}

#[tokio::test]
async fn an_expired_event_is_skipped_and_unblocks_its_key() -> Result<(), BoxError> {
    let db = crate::database().await;
    for (text, hours) in [("expired", -1), ("valid", 1)] {
        let (text, expires_at) = (text.to_owned(), Utc::now() + TimeDelta::hours(hours));
        let message = Offer { text, expires_at }.to_message()?;
        outbox::enqueue(&db, message.ordering_key("member:7")).await?;
    }
    let calls = Calls::default();
    let offers = Subscription::with_state("offers", calls.clone(), send_offer);
    let relay = OutboxRelay::with_subscriptions(db).subscribe(offers);
    assert_eq!(relay.flush(10).await?.delivered, 2);
    assert_eq!(calls.take(), ["valid"]);
    Ok(())
}
