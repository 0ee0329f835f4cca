//! The steps that only a campaign with subscriptions has: adding the archive, and checking each.

use std::collections::HashSet;

use hare_seaorm_tests::waiting::eventually;
use uuid::Uuid;

use crate::campaign::{Addition, Campaign};
use crate::compare::{Event, select};
use crate::coverage::Requirement;
use crate::receiver::Delivery;
use crate::reckoning::read_events;
use crate::retention::{Cleaner, count_retained};
use crate::subscribers::Subscriber;
use crate::topology::Topology;

/// A check of fewer events proves too little, and fails the campaign.
const MIN_EVENTS: usize = 100;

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
            last_sequence,
            expired: cleaner.expired(t).await,
        });
    }

    /// Requires enough events for each subscription and for the cleanup.
    pub(crate) async fn subscription_requirements(&self) -> Vec<Requirement> {
        let events = read_events(&self.t.db, self.consumers).await;
        let mut requirements = Vec::from(Subscriber::ORDERED.map(|subscriber| {
            let wanted = events.iter().filter(|one| subscriber.matches(&one.topic));
            let what = format!("events of {subscriber:?}");
            Requirement::new(what, wanted.count(), MIN_EVENTS)
        }));
        // Only events that have arrived count, so that the archive receives them during the faults.
        let arrived = accepted(&self.deliveries_to(Subscriber::Archive));
        let new = self.addition.as_ref().map_or(0, |addition| {
            let is_new = |event: &&Event| event.sequence > addition.last_sequence;
            let new = events.iter().filter(is_new);
            new.filter(|event| arrived.contains(&event.id)).count()
        });
        let deleted = self.t.count("deleted_event").await.try_into().unwrap();
        let searched = self.deliveries_to(Subscriber::Search);
        let batched = searched.iter().filter(|one| one.sent.call_size > 1);
        requirements.extend([
            Requirement::new(
                "events shared a call of a batch handler",
                batched.count(),
                1,
            ),
            Requirement::new("new events of Archive", new, MIN_EVENTS),
            Requirement::new("events deleted", deleted, MIN_EVENTS),
        ]);
        requirements.extend(self.failure_requirements().await);
        requirements
    }

    /// Waits until the archive has a row for each retained event. A failover can undo its start.
    pub(crate) async fn until_archive_is_started(&self) {
        const UNSTARTED: &str = "hare_subscription WHERE NOT is_started";
        eventually(async || self.t.count(UNSTARTED).await == 0).await;
    }

    /// Compares each subscription's deliveries with the committed `events` of its topics.
    pub(crate) async fn check_subscriptions(&self, events: &[Event]) {
        for subscriber in Subscriber::ORDERED {
            let is_wanted = |event: &Event| subscriber.matches(&event.topic);
            self.check_subscription(subscriber, events, is_wanted).await;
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
        let what = "retained events of Archive";
        self.require(&Requirement::new(what, retained, MIN_EVENTS));

        self.check_failure_events(events).await;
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

    pub(crate) fn deliveries_to(&self, subscriber: Subscriber) -> Vec<Delivery> {
        let mut deliveries = self.receiver.deliveries();
        deliveries.retain(|delivery| delivery.sent.subscriber == Some(subscriber));
        deliveries
    }
}

/// Returns the ids of the events that the receiver accepted.
pub(crate) fn accepted(deliveries: &[Delivery]) -> HashSet<Uuid> {
    let accepted = deliveries.iter().filter(|delivery| delivery.is_accepted());
    accepted.map(|delivery| delivery.sent.id).collect()
}
