//! The steps that only a campaign with subscriptions has: adding the fourth, and checking each.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use hare_seaorm_tests::waiting::eventually;
use uuid::Uuid;

use crate::campaign::{Addition, Campaign};
use crate::compare::{Event, select};
use crate::consumers::Consumers;
use crate::receiver::Delivery;
use crate::retention::{Cleaner, count_retained};
use crate::subscribers::Subscriber;
use crate::topology::Topology;

/// A check of fewer events proves too little, and fails the campaign.
const MIN_EVENTS: usize = 100;

/// How long after the archive's addition the faults go on, at most, if it has too few new events.
const MAX_CATCH_UP: Duration = Duration::from_secs(90);

impl<T: Topology> Campaign<T> {
    /// Adds the archive as a rolling deploy would. The new processes race to store it, while the
    /// writers, the cleanup and the other relays keep running.
    pub(crate) async fn add_archive(&mut self, cleaner: &Cleaner) {
        self.relays.thaw_all();
        // The margin is for the events that expire during the addition.
        eventually(async || count_retained(&self.t).await >= MIN_EVENTS * 3 / 2).await;
        let last_sequence = self.last_sequence().await;
        self.relays.subscribers.push(Subscriber::Archive);
        for &slot in Subscriber::Archive.slots() {
            self.relays.kill(slot);
            self.tally.kills += 1;
        }
        let t = &self.t;
        eventually(async || t.count("hare_subscription WHERE name = 'archive'").await == 1).await;
        self.addition = Some(Addition {
            at: Instant::now(),
            last_sequence,
            expired: cleaner.expired(t).await,
        });
    }

    /// Returns whether the faults must go on, so that the archive receives new events during them.
    pub(crate) fn is_archive_behind(&self) -> bool {
        let Some(addition) = &self.addition else {
            return self.consumers == Consumers::Subscriptions;
        };
        let mut deliveries = self.deliveries_to(Subscriber::Archive);
        deliveries.retain(|delivery| delivery.sent.sequence > addition.last_sequence);
        accepted(&deliveries).len() < MIN_EVENTS && addition.at.elapsed() < MAX_CATCH_UP
    }

    /// Waits until the archive has a row for each retained event. A failover can undo its start.
    pub(crate) async fn until_archive_is_started(&self) {
        const UNSTARTED: &str = "hare_subscription WHERE NOT is_started";
        eventually(async || self.t.count(UNSTARTED).await == 0).await;
    }

    /// Compares each subscription's deliveries with the committed `events` of its topics.
    pub(crate) async fn check_subscriptions(&self, events: &[Event]) {
        for subscriber in Subscriber::INITIAL {
            let is_wanted = |event: &Event| subscriber.matches(&event.topic);
            let wanted = self.check_subscription(subscriber, events, is_wanted).await;
            self.require_enough(&format!("events of {subscriber:?}"), wanted.len());
        }

        // An event that expired during the addition may still have been copied.
        let addition = self.addition.as_ref().expect("the archive was added");
        let arrived = accepted(&self.deliveries_to(Subscriber::Archive));
        let is_wanted =
            |event: &Event| !addition.expired.contains(&event.id) || arrived.contains(&event.id);
        let wanted = self
            .check_subscription(Subscriber::Archive, events, is_wanted)
            .await;
        let retained = wanted.partition_point(|event| event.sequence <= addition.last_sequence);
        self.require_enough("retained events of Archive", retained);
        self.require_enough("new events of Archive", wanted.len() - retained);

        let deleted = self.t.count("deleted_event").await;
        self.require_enough("events deleted", usize::try_from(deleted).unwrap());
    }

    /// Checks that the subscription has received exactly the wanted events, and returns those.
    async fn check_subscription(
        &self,
        subscriber: Subscriber,
        events: &[Event],
        is_wanted: impl Fn(&Event) -> bool,
    ) -> Vec<Event> {
        let (wanted, discarded) = select(events, &self.discarded, is_wanted);
        let deliveries = self.deliveries_to(subscriber);
        self.check_deliveries(subscriber.name(), &wanted, &discarded, &deliveries)
            .await;
        wanted
    }

    fn deliveries_to(&self, subscriber: Subscriber) -> Vec<Delivery> {
        let mut deliveries = self.receiver.deliveries();
        deliveries.retain(|delivery| delivery.sent.subscriber == Some(subscriber));
        deliveries
    }

    fn require_enough(&self, what: &str, count: usize) {
        println!("{count} {what}");
        assert!(
            count >= MIN_EVENTS,
            "HARE_TEST_SEED={}: only {count} {what}, but the check needs {MIN_EVENTS}",
            self.seed
        );
    }
}

/// Returns the ids of the events that the receiver accepted.
fn accepted(deliveries: &[Delivery]) -> HashSet<Uuid> {
    let accepted = deliveries.iter().filter(|delivery| delivery.is_accepted());
    accepted.map(|delivery| delivery.sent.id).collect()
}
