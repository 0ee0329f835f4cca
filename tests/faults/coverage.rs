//! The situations that a campaign must have produced, or else its checks would prove too little.
//!
//! They depend on chance and on the machine's load, so the faults go on until all have occurred.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, SystemTime};

use crate::campaign::Campaign;
use crate::consumers::Consumers;
use crate::handlers::{self, Mode, SLOW};
use crate::receiver::Delivery;
use crate::routes::{Answer, HANGING_TOPIC, Route, THROTTLING_TOPIC};
use crate::topology::Topology;
use crate::writers::SHARED_PREFIX;

/// How often a situation has occurred, and how often it must.
#[derive(Debug)]
pub(crate) struct Requirement {
    what: String,
    count: usize,
    minimum: usize,
}

impl Requirement {
    pub(crate) fn new(what: impl Into<String>, count: usize, minimum: usize) -> Self {
        Self {
            what: what.into(),
            count,
            minimum,
        }
    }

    fn is_met(&self) -> bool {
        self.count >= self.minimum
    }
}

impl<T: Topology> Campaign<T> {
    /// Returns whether every required situation has occurred. A failover can undo that.
    pub(crate) async fn is_covered(&self) -> bool {
        self.requirements().await.iter().all(Requirement::is_met)
    }

    pub(crate) async fn check_coverage(&self) {
        for requirement in self.requirements().await {
            self.require(&requirement);
        }
    }

    /// Prints the count, and panics if it is too low.
    pub(crate) fn require(&self, requirement: &Requirement) {
        let Requirement {
            what,
            count,
            minimum,
        } = requirement;
        println!("{count} {what}");
        assert!(
            requirement.is_met(),
            "HARE_TEST_SEED={}: only {count} {what}, but the check needs {minimum}",
            self.seed
        );
    }

    async fn requirements(&self) -> Vec<Requirement> {
        let mut deliveries = self.receiver.deliveries();
        // The order of these calls is not checked.
        deliveries.retain(|Delivery { sent, .. }| {
            sent.route != Route::Declining && sent.failure.is_none()
        });
        let mut requirements = required_calls(&deliveries);
        for (what, rows) in self.required_rows() {
            let count = self.t.count(&rows).await.try_into().unwrap();
            requirements.push(Requirement::new(what, count, 1));
        }
        if self.consumers == Consumers::Subscriptions {
            requirements.extend(self.subscription_requirements().await);
        }
        requirements
    }

    /// Returns the `FROM` items that must have a row, each after its description.
    fn required_rows(&self) -> Vec<(&'static str, String)> {
        // The hanging receiver rejects nothing, so its failed attempts are timeouts.
        let table = self.consumers.queue_table();
        let timed_out = format!("{table} WHERE topic = '{HANGING_TOPIC}' AND attempts > 0");
        // Every key also has captured events, which take the default route.
        let spanning = format!(
            "(SELECT ordering_key FROM hare_outbox WHERE ordering_key IS NOT NULL \
             AND topic IN ('{HANGING_TOPIC}', '{THROTTLING_TOPIC}') GROUP BY ordering_key) AS k"
        );
        let mut rows = vec![
            ("events timed out", timed_out),
            ("keys spanned receivers", spanning),
        ];
        let has_backfill = self.servers.endpoints().len() == 1;
        if has_backfill {
            let committed = self.consumers.committed();
            let snapshots = format!("{committed} WHERE topic = 'shop.account.snapshot'");
            rows.push(("events came from a backfill", snapshots));
        }
        rows
    }
}

fn required_calls(deliveries: &[Delivery]) -> Vec<Requirement> {
    let count = |route: Route, answer: Answer| {
        deliveries
            .iter()
            .filter(|delivery| delivery.sent.route == route && delivery.answer == answer)
            .count()
    };
    let hung =
        count(Route::Hanging, Answer::None) + count(Route::Hanging, Answer::AcceptedInSilence);
    let throttled = count(Route::Throttling, Answer::Throttled);
    let unavailable = count(Route::Throttling, Answer::Unavailable);
    let skewed = deliveries.iter().filter(|call| is_an_hour_off(call));
    let mut requirements = vec![
        Requirement::new("calls hung", hung, 1),
        Requirement::new("calls were throttled", throttled, 1),
        Requirement::new("calls were answered as unavailable", unavailable, 1),
        Requirement::new("calls had a wrong clock", skewed.count(), 1),
        Requirement::new(
            "events of shared keys were late",
            late_events(deliveries),
            1,
        ),
    ];
    for (is_batched, what) in [
        (true, "slow calls in batches"),
        (false, "slow individual calls"),
    ] {
        let slow = deliveries.iter().filter(|Delivery { sent, .. }| {
            (Mode::of(sent.relay) == Mode::Batched) == is_batched
                && handlers::duration(sent.id, sent.key.as_deref()) == SLOW
        });
        requirements.push(Requirement::new(what, slow.count(), 1));
    }
    requirements
}

/// Counts the events of shared keys whose first calls followed that of a later event.
fn late_events(deliveries: &[Delivery]) -> usize {
    let (mut seen, mut newest) = (HashSet::new(), HashMap::new());
    let is_late = |Delivery { sent, .. }: &&Delivery| {
        let key = sent
            .key
            .as_ref()
            .filter(|key| key.starts_with(SHARED_PREFIX));
        key.filter(|_| seen.insert(sent.id)).is_some_and(|key| {
            let newest = newest.entry(key.clone()).or_insert(sent.sequence);
            *newest = sent.sequence.max(*newest);
            sent.sequence < *newest
        })
    };
    deliveries.iter().filter(is_late).count()
}

fn is_an_hour_off(delivery: &Delivery) -> bool {
    let off = SystemTime::now()
        .duration_since(delivery.sent.at)
        .unwrap_or_else(|ahead| ahead.duration());
    off.abs_diff(delivery.at.elapsed()) > Duration::from_secs(3_000)
}
