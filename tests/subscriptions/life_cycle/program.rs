//! Chooses random steps, and applies each to the library and to the model.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::outbox::{self, Cancellation};
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Error, OutboxMessage, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::TestDb;
use hare_seaorm_tests::backup::Backup;
use hare_seaorm_tests::bench::{SECOND, at, relay, write_messages};
use hare_seaorm_tests::subscriptions::{HOUR, admin, assert_error, empty_relay, flush};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use tokio::sync::MutexGuard;

use super::consumer::{Consumer, Consumers, Received};
use super::listener::Client;
use super::model::{Database, Event, Failure, State, Topics};

const STEPS: usize = 22;
const TOPICS: [&str; 3] = ["a", "b", "c"];
const SCHEDULE_KEYS: [&str; 2] = ["p", "q"];
const DAY: Duration = Duration::from_hours(24);

/// A process that declares one subscription.
struct Service {
    relay: OutboxRelay,
    name: String,
    topics: Topics,
    start: Start,
}

pub(super) struct Program<'t> {
    t: &'t TestDb,
    backup: &'t Backup<'t>,
    random: StdRng,
    trace: Vec<String>,
    /// How often each kind of step has run, in all programs.
    totals: &'t mut BTreeMap<&'static str, usize>,

    clock: TestClock,
    consumer: Consumer,
    direct: OutboxRelay,
    /// Serves the subscriptions that are created at run time.
    customers: OutboxRelay,
    services: Vec<Service>,
    client: Client,

    model: Database,
    /// The model and the last number at the time of the backup.
    saved: (Database, u32),
    expected: Vec<Received>,
    day: u32,
    /// The last number that was given to an event, a subscription or a name.
    last_number: u32,
    has_had_direct_relay: bool,
}

fn configured(relay: OutboxRelay, clock: &TestClock) -> OutboxRelay {
    relay
        .clock(clock.clone())
        .retry_base(HOUR)
        .retry_max(HOUR)
        .max_delivery_attempts(100)
}

impl<'t> Program<'t> {
    pub(super) fn new(
        t: &'t TestDb,
        backup: &'t Backup<'t>,
        seed: u64,
        totals: &'t mut BTreeMap<&'static str, usize>,
    ) -> Self {
        let clock = TestClock::new();
        let consumer = Consumer {
            name: "direct".to_owned(),
            db: t.db.clone(),
            shared: Arc::default(),
        };
        let customer = consumer.clone();
        let customers = empty_relay(&t.db).serve_subscriptions("customer-*", move |name| {
            Subscription::new(name, customer.named(name))
        });
        let direct = relay(&t.db, consumer.clone());
        Self {
            t,
            backup,
            random: StdRng::seed_from_u64(seed),
            trace: vec![format!("seed {seed}")],
            totals,
            direct: configured(direct, &clock),
            customers: configured(customers, &clock),
            clock,
            consumer,
            services: Vec::new(),
            client: Client::default(),
            model: Database::default(),
            saved: Default::default(),
            expected: Vec::new(),
            day: 0,
            last_number: 0,
            has_had_direct_relay: false,
        }
    }

    pub(super) async fn run(mut self) {
        for _ in 0..STEPS {
            Box::pin(self.step()).await;
        }
        self.next_day();
        for index in 0..self.services.len() {
            self.flush_service(index, None).await;
        }
        self.flush_others(None).await;
        self.check_backlogs().await;
    }

    async fn step(&mut self) {
        // Relays cache the absence of pauses for a second.
        self.clock.advance(2 * SECOND);
        let subscription = self.pick(self.model.subscriptions.len());
        match (self.random.random_range(0..128), subscription) {
            (0..20, _) => self.flush_any().await,
            (20..28, _) => self.deploy().await,
            (28..34, _) => self.create().await,
            (34..38, Some(index)) => self.set_topics(index).await,
            (38..43, Some(index)) => self.rename(index).await,
            (43..46, Some(index)) => self.remove(index).await,
            (46..49, Some(index)) => self.toggle_pause(index).await,
            (49..53, Some(_)) => self.switch_back().await,
            (53..57, _) => self.retry(subscription).await,
            (57..62, _) => self.clean_up().await,
            (62..65, _) => self.replay(subscription).await,
            (65..67, _) => self.replay(None).await,
            (67..71, _) => self.back_up().await,
            (71..75, _) => self.restore().await,
            (75..78, _) => self.next_day(),
            (78..85, _) => self.listen().await,
            (100..117, _) => self.schedule(None, 0.5).await,
            (117..122, _) => self.cancel_all().await,
            (122.., _) => self.change_failing_reminder().await,
            _ => self.write(3).await,
        }
    }

    async fn write(&mut self, count: usize) {
        let messages = Vec::from_iter((0..count).map(|_| self.new_message(0.1, None)));
        let first = write_messages(self.t, messages).await[0];
        self.backdate(first).await;
    }

    /// Adds an event to the model, which is due tomorrow with the probability `of_delay`.
    fn new_message(&mut self, of_delay: f64, schedule_key: Option<&'static str>) -> OutboxMessage {
        let number = self.next_number();
        let event = Event {
            topic: TOPICS.choose(&mut self.random).unwrap(),
            key: *[None, Some("x"), Some("y")]
                .choose(&mut self.random)
                .unwrap(),
            due: self.day + u32::from(self.random.random_bool(of_delay)),
            is_expired: false,
            schedule_key,
        };
        self.log("write", &(number, event));
        let mut message = OutboxMessage::new(event.topic, &number).unwrap();
        if let Some(key) = event.key {
            message = message.ordering_key(key);
        }
        if event.due > self.day {
            message = message.not_before(chrono::Utc::now() + self.day * DAY + HOUR);
        }
        self.model.events.insert(number, event);
        self.model.outbox.insert(number, State::Pending);
        self.client.record_write(number);
        message
    }

    /// The feed cannot tell deleted events from those that were written a few seconds later.
    async fn backdate(&self, first: i64) {
        let created_at = at(self.t, 60.0 * f64::from(self.last_number) - 36_000.0);
        let backdate =
            format!("UPDATE hare_outbox SET created_at = {created_at} WHERE sequence >= {first}");
        self.t.execute(&backdate).await;
    }

    /// Schedules an event for now or tomorrow, which replaces the previous one of its key.
    async fn schedule(&mut self, key: Option<&'static str>, of_delay: f64) {
        let key = key.unwrap_or_else(|| SCHEDULE_KEYS.choose(&mut self.random).unwrap());
        let mut message = self.new_message(of_delay, Some(key)).schedule_key(key);
        if self.model.events[&self.last_number].due == self.day {
            message = message.not_before(chrono::Utc::now());
        }
        let written = outbox::enqueue(&self.t.db, message).await.unwrap();
        self.backdate(written.event.sequence).await;
        self.record_cancellation("replace", key, written.replaced)
            .await;
        self.model.assign(key, self.last_number);
    }

    /// Makes the first attempt of a reminder fail, and moves or cancels it before the retry.
    async fn change_failing_reminder(&mut self) {
        let key = Some(SCHEDULE_KEYS[0]);
        self.schedule(key, 0.0).await;
        let failure = Failure {
            topic: self.model.events[&self.last_number].topic,
            is_permanent: false,
        };
        self.flush_with(Some(failure)).await;
        if self.random.random() {
            self.schedule(key, 0.5).await;
        }
        if self.random.random() {
            self.cancel_all().await;
        }
        self.next_day();
        self.flush_with(None).await;
    }

    async fn cancel_all(&mut self) {
        for key in SCHEDULE_KEYS {
            let result = outbox::cancel(&self.t.db, key).await.unwrap();
            self.record_cancellation("cancel", key, result).await;
        }
    }

    async fn record_cancellation(
        &mut self,
        step: &'static str,
        key: &'static str,
        result: Cancellation,
    ) {
        self.log(step, &(key, result));
        let total = match result {
            Cancellation::Cancelled => "cancelled",
            Cancellation::NotFound => "not found",
            Cancellation::TooLate => "too late",
        };
        *self.totals.entry(total).or_default() += 1;
        let stored = self.stored(|_| true).await;
        self.model.cancel(key, self.day, result, &stored);
    }

    /// Returns the numbers of the events in the outbox that match `filter`.
    async fn stored(&self, filter: impl Fn(&outbox::Model) -> bool) -> BTreeSet<u32> {
        let events = self.t.outbox().await.into_iter().filter(filter);
        events.map(|it| it.payload.parse().unwrap()).collect()
    }

    /// Flushes `relay`, whose handlers schedule the successors of most events with a schedule key.
    async fn flush_repeating(&mut self, relay: fn(&Self, usize) -> &OutboxRelay, index: usize) {
        let keyed = self
            .model
            .events
            .iter()
            .filter(|(number, _)| **number % 4 != 0);
        let keyed = keyed.filter_map(|(number, event)| Some((*number, event.schedule_key?)));
        let repeating = BTreeMap::from_iter(keyed);
        let mut shared = self.consumers().await;
        (shared.repeating, shared.last_number) = (repeating.clone(), self.last_number);
        drop(shared);
        flush(relay(self, index)).await;
        self.consumers().await.repeating.clear();
        let successors = std::mem::take(&mut self.consumers().await.successors);
        let Some((_, first)) = successors.first() else {
            return;
        };
        // This dispatches the last successors.
        flush(relay(self, index)).await;
        let stored = self.stored(|_| true).await;
        for (cause, written) in &successors {
            let number = self.next_number();
            let event = Event {
                topic: TOPICS
                    .into_iter()
                    .find(|it| *it == written.event.topic)
                    .unwrap(),
                key: None,
                due: self.day + 1,
                is_expired: false,
                schedule_key: Some(repeating[cause]),
            };
            let step = if written.is_superseded {
                "superseded"
            } else {
                "successor"
            };
            self.log(step, &(cause, number));
            assert_eq!(
                written.is_new,
                self.model.succeed(*cause, number, event, &stored)
            );
            if written.is_new {
                self.client.record_write(number);
            }
        }
        self.backdate(first.event.sequence).await;
    }

    /// Gives a subscription the scheduled events of `topics` as an `OutboxAdmin` does, which has no
    /// test clock.
    async fn copy_by_real_time(&mut self, index: usize, topics: &Topics) {
        let now = Some(chrono::Utc::now());
        let waiting = self
            .stored(|it| it.next_attempt_at > now && it.last_error.is_none())
            .await;
        let day = self.day;
        let is_waiting = |number, event: Event| event.due > day || waiting.contains(&number);
        self.model.copy_scheduled(index, topics, is_waiting);
    }

    fn next_day(&mut self) {
        self.log("next day", &());
        self.day += 1;
        self.clock.advance(DAY);
    }

    async fn flush_any(&mut self) {
        let failure = self.random.random_bool(0.5).then(|| Failure {
            topic: TOPICS.choose(&mut self.random).unwrap(),
            is_permanent: self.random.random(),
        });
        self.flush_with(failure).await;
    }

    async fn flush_with(&mut self, failure: Option<Failure>) {
        self.consumers().await.failure = failure;
        match self.pick(self.services.len()) {
            Some(index) if self.random.random_bool(0.6) => self.flush_service(index, failure).await,
            _ => self.flush_others(failure).await,
        }
        self.consumers().await.failure = None;
    }

    async fn flush_service(&mut self, index: usize, failure: Option<Failure>) {
        let name = self.services[index].name.clone();
        self.log("flush", &(&name, failure));
        self.flush_repeating(|this, index| &this.services[index].relay, index)
            .await;
        let service = &self.services[index];
        self.model.dispatch();
        if let Some(index) = self.model.find(&name) {
            let delivered = self
                .model
                .deliver(Some(index), &service.topics, self.day, failure);
            self.expect(&name, delivered);
        }
        self.check_received().await;
    }

    /// Runs the direct relay, and the customers' relay if the outbox has subscriptions.
    async fn flush_others(&mut self, failure: Option<Failure>) {
        self.log("flush", &("others", failure));
        if self.model.subscriptions.is_empty() {
            self.flush_repeating(|this, _| &this.direct, 0).await;
            self.has_had_direct_relay = true;
            let delivered = self.model.deliver(None, &TOPICS.into(), self.day, failure);
            self.expect("direct", delivered);
            return self.check_received().await;
        }
        let result = self.direct.poll_once().await;
        assert!(
            matches!(result, Ok(_) | Err(Error::Config(_))),
            "{result:?}"
        );
        self.flush_repeating(|this, _| &this.customers, 0).await;
        self.model.dispatch();
        for index in 0..self.model.subscriptions.len() {
            let name = self.name_of(index);
            if name.starts_with("customer-") {
                let delivered = self
                    .model
                    .deliver(Some(index), &TOPICS.into(), self.day, failure);
                self.expect(&name, delivered);
            }
        }
        self.check_received().await;
    }

    /// Starts a service, or restarts one with other topics and possibly its new name.
    async fn deploy(&mut self) {
        let mut name = format!("service-{}", self.next_number());
        let replaced = self.random.random_range(0..2);
        if replaced < self.services.len() {
            name = self.services.remove(replaced).name;
            if let Some(index) = self
                .model
                .find(&name)
                .filter(|_| self.random.random_bool(0.7))
            {
                name = self.name_of(index);
            }
        }
        let topics = self.some_topics();
        let start = *[Start::Now, Start::Now, Start::Retained]
            .choose(&mut self.random)
            .unwrap();
        self.log("deploy", &(&name, &topics, start));
        let subscription = Subscription::new(&name, self.consumer.named(&name))
            .topics(topics.clone())
            .start_at(start);
        let relay = empty_relay(&self.t.db)
            .subscribe(subscription)
            .abandon_topics(["*"]);
        let relay = configured(relay, &self.clock);
        self.services.push(Service {
            relay,
            name,
            topics: topics.clone(),
            start,
        });
        let service = self.services.len() - 1;
        self.register(service, &topics);
        self.flush_service(service, None).await;
    }

    /// Stores the service's subscription in the model, or adds `topics` to it. Returns its index.
    fn register(&mut self, service: usize, topics: &Topics) -> usize {
        let id = self.next_number();
        let Service { name, start, .. } = &self.services[service];
        let stored = self.model.find(name);
        let index = stored.unwrap_or_else(|| self.model.add(id, name, &Topics::new()));
        let gained = topics - &self.model.subscriptions[index].topics;
        self.model.subscriptions[index].topics.extend(topics);
        if stored.is_none() && *start == Start::Retained {
            self.model.copy(index, &self.model.published(), topics);
        }
        self.model
            .copy_scheduled(index, &gained, |_, event| event.due > self.day);
        index
    }

    async fn create(&mut self) {
        let name = format!("customer-{}", ["a", "b"].choose(&mut self.random).unwrap());
        let topics = self.some_topics();
        self.log("create", &(&name, &topics));
        let result = admin(self.t)
            .create_subscription(&name)
            .topics(topics.clone())
            .await;
        let is_first = self.model.subscriptions.is_empty();
        match self.model.subscriptions.iter().find(|one| one.name == name) {
            Some(existing) if existing.topics == topics => assert!(!result.unwrap()),
            Some(_) => assert_error(result, &["already exists"]),
            None if is_first
                && (self.model.has_direct_topic_outside(&topics)
                    || (self.has_had_direct_relay
                        && topics.len() < TOPICS.len()
                        && result.is_err())) =>
            {
                self.log("refused switch", &());
                assert_error(result, &["abandon_topics"]);
            }
            None => {
                assert!(result.unwrap());
                self.model.dispatch();
                let id = self.next_number();
                let index = self.model.add(id, &name, &topics);
                self.copy_by_real_time(index, &topics).await;
            }
        }
    }

    async fn set_topics(&mut self, index: usize) {
        let name = self.name_of(index);
        let topics = self.some_topics();
        self.log("set topics", &(&name, &topics));
        let discarded = admin(self.t)
            .set_subscription_topics(&name, topics.clone())
            .await;
        let gained = &topics - &self.model.subscriptions[index].topics;
        self.copy_by_real_time(index, &gained).await;
        self.model.subscriptions[index].topics.clone_from(&topics);
        self.model.dispatch();
        assert_eq!(discarded.unwrap(), self.model.discard(index, &topics));
    }

    async fn rename(&mut self, index: usize) {
        let from = self.name_of(index);
        let to = format!("{from}.{}", self.next_number());
        self.log("rename", &to);
        assert!(admin(self.t).rename_subscription(&from, &to).await.unwrap());
        self.model.rename(index, &to);
    }

    async fn remove(&mut self, index: usize) {
        let name = self.name_of(index);
        self.log("remove", &name);
        let discarded = admin(self.t).remove_subscription(&name).await.unwrap();
        assert_eq!(discarded, self.model.discard(index, &Topics::new()));
        self.model.subscriptions.remove(index);
    }

    async fn toggle_pause(&mut self, index: usize) {
        let handle = self.handle("pause or resume", Some(index)).await;
        let is_paused = &mut self.model.subscriptions[index].is_paused;
        *is_paused = !*is_paused;
        if *is_paused {
            handle.pause("*").await.unwrap();
        } else {
            assert!(handle.resume("*").await.unwrap());
        }
    }

    async fn switch_back(&mut self) {
        self.log("switch back", &());
        while let Some(index) = self.model.obstacle() {
            assert_error(admin(self.t).switch_back().await, &["direct relays"]);
            self.remove(index).await;
        }
        assert_eq!(
            admin(self.t).switch_back().await.unwrap(),
            self.model.switch_back()
        );
        self.has_had_direct_relay = true;
    }

    async fn retry(&mut self, index: Option<usize>) {
        let handle = self.handle("retry", index).await;
        let retried = handle.dead_letters().retry(&DeadLetterFilter::all()).await;
        let mut expected = 0;
        for state in self
            .model
            .queue(index)
            .values_mut()
            .filter(|state| **state == State::Dead)
        {
            *state = State::Pending;
            expected += 1;
        }
        assert_eq!(retried.unwrap(), expected);
    }

    async fn clean_up(&mut self) {
        let expected = self.model.clean_up(self.day);
        self.log("cleanup", &expected);
        let deleted = admin(self.t)
            .clock(self.clock.clone())
            .cleanup_published(Duration::ZERO)
            .batch_size(5)
            .await;
        assert_eq!(deleted.unwrap(), expected.len() as u64);
        self.client.record_cleanup(&expected);
    }

    async fn replay(&mut self, index: Option<usize>) {
        if index.is_none() {
            // This replay leaves out cancellable events, which the model cannot always identify.
            self.cancel_all().await;
        }
        let relay = self
            .handle("replay", index)
            .await
            .relay_to(self.consumer.named("replay"));
        relay
            .clock(self.clock.clone())
            .replay()
            .to_another_receiver()
            .await
            .unwrap();
        self.expect("replay", self.model.replay(index, self.day));
        self.check_received().await;
    }

    async fn back_up(&mut self) {
        self.log("backup", &());
        self.backup.renew().await;
        self.saved = (self.model.clone(), self.last_number);
    }

    /// Restores the backup under the running services. Each must get every later event of the
    /// topics that it had, whichever of them polls first.
    async fn restore(&mut self) {
        self.services.shuffle(&mut self.random);
        for service in 0..self.services.len() {
            self.flush_service(service, None).await;
        }
        self.log("restore", &());
        self.backup.restore().await;
        self.clock.advance(2 * SECOND);
        let lost = std::mem::replace(&mut self.model, self.saved.0.clone());
        self.client.record_restore(self.saved.1);
        let published_before = self.model.published();
        self.write(2).await;
        for service in 0..self.services.len() {
            let name = self.services[service].name.clone();
            let mut topics = self.services[service].topics.clone();
            if let Some(before) = lost.find(&name).map(|index| &lost.subscriptions[index]) {
                if let Some(index) = self
                    .model
                    .subscriptions
                    .iter()
                    .position(|one| one.id == before.id)
                {
                    topics = &topics & &before.topics;
                    if self.model.find(&name).is_none() {
                        self.log("lost name", &name);
                        self.model.rename(index, &name);
                    }
                }
                let mut since = self.model.published();
                since.retain(|number| !published_before.contains(number));
                let index = self.register(service, &topics);
                self.model.copy(index, &since, &topics);
            }
            self.flush_service(service, None).await;
        }
    }

    async fn listen(&mut self) {
        self.log("listen", &());
        let listener = self.client.connect(self.t).await;
        self.write(1).await;
        if self
            .client
            .read_until(listener, self.last_number, &self.model.cancelled)
            .await
        {
            self.log("notice", &());
        }
    }

    fn expect(&mut self, consumer: &str, numbers: Vec<u32>) {
        for number in numbers {
            let key = self.model.events[&number].key.map(str::to_owned);
            self.expected.push((consumer.to_owned(), key, number));
        }
    }

    async fn check_received(&mut self) {
        let mut received = std::mem::take(&mut self.consumers().await.received);
        // The sort is stable, so it keeps the order within a key.
        received.sort_by_key(|(name, key, number)| {
            (name.clone(), key.clone(), key.is_none().then_some(*number))
        });
        self.expected.sort();
        assert_eq!(received, std::mem::take(&mut self.expected));
        *self.totals.entry("delivery").or_default() += received.len();
    }

    /// Checks the events that are still paused, blocked, unserved or dead letters.
    async fn check_backlogs(&self) {
        let stored = admin(self.t).subscriptions().await.unwrap();
        assert_eq!(stored.len(), self.model.subscriptions.len());
        for expected in &self.model.subscriptions {
            let status = stored.iter().find(|one| one.name == expected.name).unwrap();
            let count = |wanted| {
                expected
                    .queue
                    .values()
                    .filter(|&&state| state == wanted)
                    .count()
            };
            let dead = count(State::Dead);
            let pending = expected.queue.len() - dead - count(State::Delivered);
            assert_eq!(
                (status.pending, status.dead_lettered),
                (pending as u64, dead as u64),
                "{expected:?}"
            );
        }
    }

    /// Logs a step on a subscription or on the whole outbox, and returns the handle for it.
    async fn handle(&mut self, step: &'static str, index: Option<usize>) -> OutboxAdmin {
        let name = index.map(|index| self.name_of(index));
        self.log(step, &name);
        match name {
            Some(name) => admin(self.t).subscription(&name).await.unwrap(),
            None => admin(self.t),
        }
    }

    async fn consumers(&self) -> MutexGuard<'_, Consumers> {
        self.consumer.shared.lock().await
    }

    fn name_of(&self, index: usize) -> String {
        self.model.subscriptions[index].name.clone()
    }

    fn next_number(&mut self) -> u32 {
        self.last_number += 1;
        self.last_number
    }

    fn pick(&mut self, count: usize) -> Option<usize> {
        (count > 0).then(|| self.random.random_range(0..count))
    }

    fn some_topics(&mut self) -> Topics {
        (0..3)
            .map(|_| *TOPICS.choose(&mut self.random).unwrap())
            .collect()
    }

    fn log(&mut self, step: &'static str, details: &dyn Debug) {
        self.trace.push(format!("{step} {details:?}"));
        *self.totals.entry(step).or_default() += 1;
    }
}

impl Drop for Program<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}\n{:?}", self.trace.join("\n"), self.model);
        }
    }
}
