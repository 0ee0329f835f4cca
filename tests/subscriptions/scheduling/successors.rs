//! A reminder whose handler schedules its successor, and the application that stops or moves it.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::delivery::{DeliveryError, Receipt};
use hare_seaorm::outbox::Cancellation::{Cancelled, TooLate};
use hare_seaorm::outbox::{Enqueued, Model};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{OutboxDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::bench::{message, relay};
use hare_seaorm_tests::subscriptions::{HOUR, empty_relay, flush};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::DatabaseConnection;
use tokio::sync::{mpsc, oneshot};
use uuid::Uuid;

use super::{MODES, Mode, cancel, overdue, reminder, schedule};

/// A step of a handler's call.
#[derive(Clone, Copy)]
enum Step {
    /// Lets the application act.
    Yield,
    Schedule,
    /// Schedules a successor that is due in a week.
    ScheduleFar,
    Debounce,
    Cancel,
    Fail,
}

/// A handler that runs the steps of the test.
#[derive(Clone)]
struct Handler {
    db: DatabaseConnection,
    steps: Arc<Mutex<Vec<Step>>>,
    successors: Arc<Mutex<Vec<Enqueued<Model>>>>,
    yields: mpsc::UnboundedSender<oneshot::Sender<()>>,
}

#[async_trait::async_trait]
impl OutboxDelivery for Handler {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        let steps = std::mem::take(&mut *self.steps.lock().unwrap());
        for step in steps {
            match step {
                Step::Yield => {
                    let (resume, resumed) = oneshot::channel();
                    self.yields.send(resume).unwrap();
                    resumed.await.unwrap();
                }
                Step::Schedule => {
                    let successor = schedule(&self.db, reminder("a")).await;
                    self.successors.lock().unwrap().push(successor);
                }
                Step::ScheduleFar => {
                    let successor = schedule(&self.db, reminder("a").delay(7 * 24 * HOUR)).await;
                    self.successors.lock().unwrap().push(successor);
                }
                Step::Debounce => {
                    let last = schedule(&self.db, reminder("a").debounce("a", HOUR, HOUR)).await;
                    self.successors.lock().unwrap().push(last);
                }
                Step::Cancel => drop(cancel(&self.db, "a").await),
                Step::Fail => return Err(DeliveryError::failed("refused")),
            }
        }
        Ok(Receipt::default())
    }

    fn sends_individually(&self) -> bool {
        true
    }
}

struct Chain {
    relay: OutboxRelay,
    clock: TestClock,
    handler: Handler,
    yields: mpsc::UnboundedReceiver<oneshot::Sender<()>>,
}

impl Chain {
    /// Empties the outbox, and schedules a reminder that is due.
    async fn start(t: &TestDb, mode: Mode) -> Self {
        t.execute("DELETE FROM hare_delivery; DELETE FROM hare_outbox; DELETE FROM hare_schedule")
            .await;
        let (sender, yields) = mpsc::unbounded_channel();
        let handler = Handler {
            db: t.db.clone(),
            steps: Arc::default(),
            successors: Arc::default(),
            yields: sender,
        };
        let relay = match mode {
            Mode::Direct => relay(&t.db, handler.clone()),
            Mode::Subscriptions => {
                empty_relay(&t.db).subscribe(Subscription::new("remind", handler.clone()))
            }
        };
        let clock = TestClock::new();
        schedule(&t.db, overdue("a")).await;
        Self {
            relay: relay.clock(clock.clone()),
            clock,
            handler,
            yields,
        }
    }

    /// Runs one call, and returns its successors.
    async fn call(&self, steps: &[Step]) -> Vec<Enqueued<Model>> {
        self.handler.steps.lock().unwrap().extend(steps);
        within(self.relay.poll_once()).await.unwrap();
        std::mem::take(&mut self.handler.successors.lock().unwrap())
    }

    /// Like [`call`](Self::call), and runs `meanwhile` at the [`Step::Yield`].
    async fn call_with(
        &mut self,
        steps: &[Step],
        meanwhile: impl Future<Output = ()>,
    ) -> Vec<Enqueued<Model>> {
        let mut yields = std::mem::replace(&mut self.yields, mpsc::unbounded_channel().1);
        let application = async {
            let resume = within(yields.recv()).await.unwrap();
            meanwhile.await;
            resume.send(()).unwrap();
        };
        tokio::join!(self.call(steps), application).0
    }

    /// Returns the number of events that are delivered within `time`.
    async fn delivered_within(&self, time: Duration) -> usize {
        self.clock.advance(time);
        flush(&self.relay).await.delivered
    }
}

#[track_caller]
fn assert_superseded(successors: &[Enqueued<Model>]) {
    assert!(
        matches!(successors, [one] if one.is_superseded && !one.is_new),
        "{successors:?}"
    );
}

#[on_every_backend]
async fn a_cancellation_during_the_call_stops_the_reminder(t: TestDb) {
    for mode in MODES {
        let stop = || async { assert_eq!(cancel(&t.db, "a").await, TooLate) };
        let mut chain = Chain::start(&t, mode).await;
        assert_superseded(
            &chain
                .call_with(&[Step::Yield, Step::Schedule], stop())
                .await,
        );
        assert_eq!(chain.delivered_within(2 * HOUR).await, 0);

        // The call has scheduled its successor already, but fails and is repeated.
        let mut chain = Chain::start(&t, mode).await;
        let steps = [Step::Schedule, Step::Yield, Step::Fail];
        assert!(chain.call_with(&steps, stop()).await[0].is_new);
        chain.clock.advance(HOUR / 2);
        assert_superseded(&chain.call(&[Step::Schedule]).await);
        assert_eq!(chain.delivered_within(2 * HOUR).await, 0);
        assert_eq!(t.count("hare_outbox").await, 1);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_move_during_the_call_wins_over_the_successor(t: TestDb) {
    for mode in MODES {
        for steps in [
            &[Step::Yield, Step::Schedule][..],
            &[Step::Yield, Step::Cancel, Step::Schedule],
        ] {
            let mut chain = Chain::start(&t, mode).await;
            let moved = reminder("a").not_before(chrono::Utc::now() + 5 * HOUR);
            let meanwhile = async { assert_eq!(schedule(&t.db, moved).await.replaced, TooLate) };
            assert_superseded(&chain.call_with(steps, meanwhile).await);
            assert_eq!(chain.delivered_within(2 * HOUR).await, 0);
            assert_eq!(chain.delivered_within(4 * HOUR).await, 1);
        }
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_repeated_call_replaces_its_own_successor(t: TestDb) {
    for mode in MODES {
        let chain = Chain::start(&t, mode).await;
        let first = chain.call(&[Step::Schedule, Step::Fail]).await;
        chain.clock.advance(HOUR / 2);
        let steps = [Step::Schedule, Step::Cancel, Step::Schedule];
        let repeated = chain.call(&steps).await;
        assert!(first.iter().chain(&repeated).all(|one| one.is_new));
        assert_eq!(t.count("hare_outbox").await, 2);
        assert_eq!(cancel(&t.db, "a").await, Cancelled);
        assert_eq!(chain.delivered_within(2 * HOUR).await, 0);
    }
}

#[track_caller]
fn assert_sends_without_successor(successors: &[Enqueued<Model>]) {
    assert!(
        matches!(successors, [one] if !one.is_superseded && !one.is_new),
        "{successors:?}"
    );
}

/// Fails the first reminder after it has scheduled a successor, and delays its retry by a day.
async fn fail_after_scheduling(t: &TestDb, mode: Mode) -> Chain {
    let mut chain = Chain::start(t, mode).await;
    chain.relay = chain.relay.retry_base(24 * HOUR).retry_max(24 * HOUR);
    chain.call(&[Step::Schedule, Step::Fail]).await;
    chain.clock.advance(2 * HOUR);
    chain
}

#[on_every_backend]
async fn a_retry_after_its_successors_sends_and_starts_no_second_chain(t: TestDb) {
    for mode in MODES {
        for is_moved in [false, true] {
            let chain = fail_after_scheduling(&t, mode).await;
            assert!(chain.call(&[Step::Schedule, Step::Fail]).await[0].is_new);
            if is_moved {
                schedule(&t.db, reminder("a")).await;
            }
            assert!(chain.call(&[Step::ScheduleFar]).await[0].is_new);
            chain.clock.advance(24 * HOUR);
            // Both failed reminders are retried, and the first call runs the steps.
            let retry = chain.call(&[Step::Schedule]).await;
            if is_moved {
                assert_superseded(&retry);
            } else {
                assert_sends_without_successor(&retry);
            }
            assert_eq!(chain.delivered_within(30 * 24 * HOUR).await, 1);
        }
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_retry_does_not_supersede_a_successor_that_has_been_attempted(t: TestDb) {
    for mode in MODES {
        let chain = fail_after_scheduling(&t, mode).await;
        chain.call(&[Step::Fail]).await;
        chain.clock.advance(23 * HOUR);
        assert_sends_without_successor(&chain.call(&[Step::Schedule]).await);
        chain.clock.advance(2 * HOUR);
        assert!(chain.call(&[Step::ScheduleFar]).await[0].is_new);
    }
}

#[on_every_backend]
async fn a_key_forgets_none_of_many_undelivered_events(t: TestDb) {
    let chain = Chain::start(&t, Mode::Direct).await;
    // Each value is overdue, so the next one leaves it to the relays. They share an ordering key.
    let value = message("index").debounce("a", Duration::ZERO, Duration::ZERO);
    let mut values = Vec::new();
    for _ in 0..40 {
        values.push(schedule(&t.db, value.clone()).await.event.sequence);
    }
    // Deleted events make the list longer than a chunk, and than MySQL's `text`.
    let deleted = |n| format!("[{n},\"{}\"],", Uuid::nil());
    let padding = String::from_iter((10_000..12_000).map(deleted));
    t.execute(&format!(
        "UPDATE hare_schedule SET late_events = REPLACE(late_events, '[[', '[{padding}[')"
    ))
    .await;
    assert_eq!(schedule(&t.db, reminder("a")).await.replaced, TooLate);
    // A pending event at the end of the list saves reading the others.
    let long_lists = "hare_schedule WHERE LENGTH(late_events) > 65535";
    let has_skipped_events = t.count(long_lists).await == 1;

    // Only one value stays, like a dead letter that later events skip.
    let (pending, last) = (values[19], values[39]);
    t.execute(&format!(
        "DELETE FROM hare_outbox WHERE sequence <> {pending} AND sequence <= {last}"
    ))
    .await;
    assert_superseded(&chain.call(&[Step::Schedule, Step::Fail]).await);
    assert_eq!(cancel(&t.db, "a").await, TooLate);
    assert_eq!(chain.delivered_within(2 * HOUR).await, 1);
    schedule(&t.db, reminder("a")).await;
    assert_eq!(cancel(&t.db, "a").await, Cancelled);
    assert!(has_skipped_events);
}

#[on_backends(sqlite)]
async fn the_handler_of_another_event_schedules_like_the_application(t: TestDb) {
    let chain = Chain::start(&t, Mode::Direct).await;
    chain.call(&[]).await;
    assert_eq!(cancel(&t.db, "a").await, TooLate);
    schedule(&t.db, overdue("other")).await;
    assert!(chain.call(&[Step::Schedule]).await[0].is_new);
    assert_eq!(chain.delivered_within(2 * HOUR).await, 1);
}

#[on_backends(sqlite)]
async fn a_value_that_the_handler_debounces_is_not_superseded(t: TestDb) {
    let mut chain = Chain::start(&t, Mode::Direct).await;
    let meanwhile = async { drop(schedule(&t.db, reminder("a").debounce("a", HOUR, HOUR)).await) };
    let last = chain
        .call_with(&[Step::Yield, Step::Debounce], meanwhile)
        .await;
    assert_eq!(t.outbox().await[1..], [last[0].event.clone()]);
}
