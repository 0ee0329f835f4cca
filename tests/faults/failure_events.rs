//! Checks that each dead letter of [`Subscriber::Billing`] has exactly one failure event, and that
//! [`Subscriber::Failures`] has handled it.
//!
//! A trigger records each dead letter. That record commits and replicates with the dead letter, and
//! survives its retry.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::time::Instant;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::json::JsonText;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{Error, FailedEvent, outbox};
use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::{ConnectionTrait, DatabaseConnection, QueryResult, Statement};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use uuid::Uuid;

use crate::campaign::Campaign;
use crate::compare::Event;
use crate::coverage::Requirement;
use crate::receiver::Sent;
use crate::routes::PAYMENT_TOPIC;
use crate::subscribers::Subscriber;
use crate::subscriptions::accepted;
use crate::topology::Topology;

pub(crate) const FAILURE_TOPIC: &str = "hare.failed.billing";

/// How many dead letters are retried after each fault, at most.
const RETRIES_PER_FAULT: usize = 3;

/// Why a subscription gave up on an event.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Failure {
    subscription: String,
    error: String,
    attempts: i32,
}

impl Failure {
    pub(crate) fn of(failed: &FailedEvent<outbox::Model>) -> Self {
        Self {
            subscription: failed.subscription().to_owned(),
            error: failed.error().to_owned(),
            attempts: failed.attempts(),
        }
    }
}

/// One occasion on which an event became a dead letter.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct DeadLetter {
    sequence: i64,
    id: Uuid,
    topic: String,
    failure: Failure,
}

impl DeadLetter {
    /// Returns the dead letter that a handler of `FailedEvent` was given.
    fn reported_by(sent: &Sent) -> Self {
        Self {
            sequence: sent.sequence,
            id: sent.id,
            topic: sent.topic.clone(),
            failure: sent.failure.clone().expect("a failure"),
        }
    }

    fn is_of_billing(&self) -> bool {
        self.failure.subscription == Subscriber::Billing.name()
    }

    fn has_failure_event(&self) -> bool {
        self.is_of_billing() && self.topic != FAILURE_TOPIC
    }

    /// Returns the topic, ordering key, headers and payload of its failure event.
    fn failure_event(&self, subscription_id: i64) -> Json {
        let headers = json!({"hare-cause-id": self.id, "hare-cause-depth": 1});
        let payload = json!({
            "subscription": self.failure.subscription,
            "subscription_id": subscription_id,
            "sequence": self.sequence,
            "event_id": self.id,
            "topic": self.topic,
        });
        json!([FAILURE_TOPIC, null, headers, payload])
    }
}

/// Creates a trigger that copies each new dead letter to the table `dead_letter`.
pub(crate) async fn record_dead_letters(t: &TestDb) {
    const COPY: &str = "INSERT INTO dead_letter VALUES \
        (NEW.subscription_id, NEW.sequence, NEW.id, NEW.topic, NEW.last_error, NEW.attempts)";
    const IS_NEW: &str = "OLD.dead_lettered_at IS NULL AND NEW.dead_lettered_at IS NOT NULL";
    t.execute(
        "CREATE TABLE dead_letter AS SELECT subscription_id, sequence, id, topic, last_error, \
         attempts FROM hare_delivery WHERE 1 = 0",
    )
    .await;
    let action = if t.backend == Backend::Postgres {
        t.execute(&format!(
            "CREATE FUNCTION record_dead_letter() RETURNS trigger LANGUAGE plpgsql \
             AS 'BEGIN {COPY}; RETURN NULL; END'"
        ))
        .await;
        format!("WHEN ({IS_NEW}) EXECUTE FUNCTION record_dead_letter()")
    } else {
        format!("IF {IS_NEW} THEN {COPY}; END IF")
    };
    t.execute(&format!(
        "CREATE TRIGGER record_dead_letter AFTER UPDATE ON hare_delivery FOR EACH ROW {action}"
    ))
    .await;
}

/// Reads the trigger's records, for all subscriptions.
pub(crate) async fn read_dead_letters(db: &DatabaseConnection) -> Vec<DeadLetter> {
    const SQL: &str = "SELECT d.sequence, d.id, d.topic, s.name, d.last_error, d.attempts \
        FROM dead_letter d JOIN hare_subscription s ON s.id = d.subscription_id";
    let rows = db.query_all_raw(Statement::from_string(db.get_database_backend(), SQL));
    let read = |row: &QueryResult| DeadLetter {
        sequence: row.try_get_by_index(0).unwrap(),
        id: row.try_get_by_index(1).unwrap(),
        topic: row.try_get_by_index(2).unwrap(),
        failure: Failure {
            subscription: row.try_get_by_index(3).unwrap(),
            error: row.try_get_by_index(4).unwrap(),
            attempts: row.try_get_by_index(5).unwrap(),
        },
    };
    rows.await.unwrap().iter().map(read).collect()
}

impl<T: Topology> Campaign<T> {
    /// Retries a few payments, each only once, so that some become dead letters again.
    pub(crate) async fn retry_handled_payments(&mut self) {
        match self.try_to_retry_handled_payments().await {
            // The last fault may have closed the connection.
            Ok(()) | Err(Error::Database { .. } | Error::Retryable { .. }) => {}
            Err(error) => panic!("{error:?}"),
        }
    }

    /// Selects only failures that are recorded as handled, because the handler skips a dead letter
    /// that has been retried. A failover cannot lose that record and keep the retry.
    async fn try_to_retry_handled_payments(&mut self) -> Result<(), Error> {
        let sql = format!(
            "SELECT e.payload FROM hare_delivery d \
             JOIN hare_outbox e ON e.sequence = d.sequence \
             JOIN hare_subscription s ON s.id = d.subscription_id \
             WHERE s.name = '{}' AND d.published_at IS NOT NULL \
             ORDER BY d.sequence DESC LIMIT {RETRIES_PER_FAULT}",
            Subscriber::Failures.name()
        );
        let db = &self.t.db;
        let handled = db.query_all_raw(Statement::from_string(db.get_database_backend(), sql));
        let mut ids = Vec::new();
        for row in handled.await.unwrap_or_default() {
            let payload: JsonText = row.try_get_by_index(0).unwrap();
            let payload: Json = payload.parse().unwrap();
            let id: Uuid = payload["event_id"].as_str().unwrap().parse().unwrap();
            if let Entry::Vacant(entry) = self.retried_at.entry(id) {
                entry.insert(Instant::now());
                ids.push(id);
            }
        }
        let admin = OutboxAdmin::new(db.clone());
        let billing = admin.subscription(Subscriber::Billing.name()).await?;
        let filter = DeadLetterFilter::all().ids(ids);
        billing.dead_letters().retry(&filter).await.map(drop)
    }

    /// Requires enough dead letters of each kind.
    pub(crate) async fn failure_requirements(&self) -> [Requirement; 4] {
        let mut letters = read_dead_letters(&self.t.db).await;
        letters.retain(DeadLetter::is_of_billing);
        let (payments, failure_events): (Vec<_>, Vec<_>) =
            letters.iter().partition(|one| one.topic == PAYMENT_TOPIC);
        let with_error = |text: &str| {
            let errors = payments.iter().map(|payment| &payment.failure.error);
            errors.filter(|error| error.contains(text)).count()
        };
        let distinct: HashSet<Uuid> = payments.iter().map(|payment| payment.id).collect();
        [
            (
                "dead letters by a permanent error",
                with_error("declined"),
                5,
            ),
            (
                "dead letters by a timeout",
                with_error("not delivered within"),
                3,
            ),
            (
                "dead letters after a retry",
                payments.len() - distinct.len(),
                1,
            ),
            ("dead letters of failure events", failure_events.len(), 1),
        ]
        .map(|(what, count, minimum)| Requirement::new(what, count, minimum))
    }

    /// Compares the dead letters with the committed `events`, and with the handlers' calls.
    pub(crate) async fn check_failure_events(&self, events: &[Event]) {
        let letters = read_dead_letters(&self.t.db).await;
        let mut settled = accepted(&self.deliveries_to(Subscriber::Billing));
        settled.extend(
            letters
                .iter()
                .filter(|one| one.is_of_billing())
                .map(|one| one.id),
        );
        for event in events {
            if Subscriber::Billing.matches(&event.topic) && !settled.contains(&event.id) {
                let problem = "`billing` has neither received this event nor given up on it";
                self.fail_for(event.id, problem).await;
            }
        }
        let letters = Vec::from_iter(letters.iter().filter(|one| one.has_failure_event()));
        self.check_one_event_each(&letters).await;
        self.check_handled(&letters).await;
        println!(
            "{} dead letters have one failure event each; failovers discarded {} failure events",
            letters.len(),
            self.discarded
                .iter()
                .filter(|one| one.topic == FAILURE_TOPIC)
                .count(),
        );
    }

    /// Checks that the outbox has the failure event of each of `letters`, and no other.
    async fn check_one_event_each(&self, letters: &[&DeadLetter]) {
        let sql = "SELECT id FROM hare_subscription WHERE name = 'billing'";
        let subscription_id: i64 = self.t.rows(sql).await[0].try_get_by_index(0).unwrap();
        let mut missing = HashMap::<Json, Vec<Uuid>>::new();
        for letter in letters {
            let event = letter.failure_event(subscription_id);
            missing.entry(event).or_default().push(letter.id);
        }
        // No cleanup deletes these events.
        let mut events = self.t.outbox().await;
        events.retain(|event| event.topic.starts_with("hare."));
        for event in events {
            let parse = |text: &JsonText| text.parse::<Json>().unwrap();
            let (headers, payload) = (parse(&event.headers), parse(&event.payload));
            let found = json!([event.topic, event.ordering_key, headers, payload]);
            if missing.get_mut(&found).and_then(Vec::pop).is_none() {
                let problem = format!("no dead letter is left for the failure event {found}");
                self.fail_for(event.id, &problem).await;
            }
        }
        if let Some(id) = missing.into_values().flatten().next() {
            self.fail_for(id, "a dead letter has no failure event")
                .await;
        }
    }

    /// Checks that the handler has had each of `letters`, and only real dead letters.
    async fn check_handled(&self, letters: &[&DeadLetter]) {
        let mut by_event = HashMap::<Uuid, Vec<&DeadLetter>>::new();
        for &letter in letters {
            by_event.entry(letter.id).or_default().push(letter);
        }
        // The two dead letters of a retried event can be equal, but its retry lies between them.
        let mut handled = HashMap::<Uuid, HashSet<bool>>::new();
        for call in self.deliveries_to(Subscriber::Failures) {
            let reported = DeadLetter::reported_by(&call.sent);
            let id = reported.id;
            if !by_event
                .get(&id)
                .is_some_and(|known| known.contains(&&reported))
            {
                if !self.before_failovers.contains(&reported) {
                    self.fail_for(id, &format!("{reported:?} is invented"))
                        .await;
                }
            } else if call.is_accepted() {
                let is_after_retry = self.retried_at.get(&id).is_some_and(|at| *at < call.at);
                handled.entry(id).or_default().insert(is_after_retry);
            }
        }
        for (id, letters) in by_event {
            if handled.get(&id).map_or(0, HashSet::len) < letters.len() {
                self.fail_for(id, &format!("the handler has missed one of {letters:?}"))
                    .await;
            }
        }
    }

    async fn fail_for(&self, id: Uuid, problem: &str) {
        panic!(
            "HARE_TEST_SEED={}: {problem}\n{}faults:\n{}",
            self.seed,
            self.history(id).await,
            self.timeline.join("\n")
        );
    }
}
