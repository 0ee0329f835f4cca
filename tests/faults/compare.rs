//! Pure functions that compare the committed events with the deliveries.

use std::collections::{HashMap, HashSet};
use std::time::{Instant, SystemTime};

use uuid::Uuid;

use crate::receiver::Delivery;
use crate::routes::Answer;
use crate::writers::SHARED_PREFIX;

/// An event of the outbox. Only its id identifies it: sequences are reused after a failover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Event {
    pub(crate) sequence: i64,
    pub(crate) id: Uuid,
    pub(crate) topic: String,
    pub(crate) key: Option<String>,
    /// The preceding event of its key. The events of a shared key have no order.
    pub(crate) previous: Option<Uuid>,
}

/// The ids of the events that violate a delivery guarantee.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Violations {
    /// In the surviving outbox, but never arrived.
    pub(crate) lost: Vec<Uuid>,
    /// Sent, but never committed with this sequence, topic and key.
    pub(crate) invented: Vec<Uuid>,
    /// Pairs of an event and its predecessor in the key, which had not arrived when it was sent.
    pub(crate) out_of_order: Vec<(Uuid, Uuid)>,
}

/// Compares the outbox with everything that was sent. Events that a failover `discarded` need not
/// arrive, but those that do must be in order too.
pub(crate) fn compare(
    events: &[Event],
    discarded: &[Event],
    deliveries: &[Delivery],
) -> Violations {
    let mut violations = Violations::default();
    let committed = events.iter().chain(discarded);
    let committed: HashMap<Uuid, &Event> = committed.map(|event| (event.id, event)).collect();
    let mut arrived = HashSet::new();
    for delivery in deliveries {
        let sent = &delivery.sent;
        match committed.get(&sent.id) {
            Some(event)
                if event.sequence == sent.sequence
                    && event.topic == sent.topic
                    && event.key == sent.key =>
            {
                let missing = event
                    .previous
                    .filter(|previous| !arrived.contains(previous));
                violations
                    .out_of_order
                    .extend(missing.map(|previous| (sent.id, previous)));
            }
            _ => violations.invented.push(sent.id),
        }
        if delivery.is_accepted() {
            arrived.insert(sent.id);
        }
    }
    let ids = events.iter().map(|event| event.id);
    violations.lost = ids.filter(|id| !arrived.contains(id)).collect();
    violations
}

/// Finds the keys whose last delivery is not their last event, and returns the ids of both.
///
/// A late duplicate is exempt only if its call had started when the loss of its lease was logged.
/// `events` must be in sequence order. Deliveries of other events are ignored.
pub(crate) fn stale_keys(
    events: &[Event],
    deliveries: &[Delivery],
    lost_leases: &HashMap<Uuid, SystemTime>,
) -> Vec<(Uuid, Uuid)> {
    let keyed = events
        .iter()
        .filter_map(|event| Some((event.id, event.key.as_deref()?)))
        .filter(|(_, key)| !key.starts_with(SHARED_PREFIX));
    let key_of: HashMap<Uuid, &str> = keyed.clone().collect();
    let last_event: HashMap<&str, Uuid> = keyed.map(|(id, key)| (key, id)).collect();
    let mut last_delivery = HashMap::new();
    for Delivery { sent, .. } in deliveries.iter().filter(|one| one.is_accepted()) {
        let logged_at = lost_leases.get(&sent.lease_token);
        let is_exempt = logged_at.is_some_and(|logged_at| sent.at <= *logged_at);
        if let Some(key) = key_of.get(&sent.id)
            && (!is_exempt || sent.id == last_event[key])
        {
            last_delivery.insert(*key, sent.id);
        }
    }
    let pairs = last_delivery.iter().map(|(key, id)| (*id, last_event[key]));
    pairs
        .filter(|(delivered, last)| delivered != last)
        .collect()
}

/// Returns the wanted ones among `events` and among `discarded`. The `previous` of each is the last
/// wanted event before it in its key.
pub(crate) fn select(
    events: &[Event],
    discarded: &[Event],
    is_wanted: impl Fn(&Event) -> bool,
) -> (Vec<Event>, Vec<Event>) {
    let committed = events.iter().chain(discarded);
    let committed: HashMap<Uuid, &Event> = committed.map(|event| (event.id, event)).collect();
    let relink = |event: &Event| {
        let mut previous = event.previous;
        while let Some(id) = previous
            && !is_wanted(committed[&id])
        {
            previous = committed[&id].previous;
        }
        Event {
            previous,
            ..event.clone()
        }
    };
    let select_from = |events: &[Event]| {
        let wanted = events.iter().filter(|event| is_wanted(event));
        Vec::from_iter(wanted.map(relink))
    };
    (select_from(events), select_from(discarded))
}

/// The number of duplicate deliveries, by what happened to the previous delivery of the event.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Duplicates {
    /// Its relay was killed afterwards.
    pub(crate) by_kills: usize,
    /// The receiver did not respond.
    pub(crate) by_silence: usize,
    /// Its relay was frozen or could not reach the database.
    pub(crate) by_others: usize,
}

pub(crate) fn duplicates(deliveries: &[Delivery], killed: &HashMap<u32, Instant>) -> Duplicates {
    let mut duplicates = Duplicates::default();
    let mut last = HashMap::new();
    for delivery in deliveries.iter().filter(|delivery| delivery.is_accepted()) {
        let Some(before) = last.insert(delivery.sent.id, delivery) else {
            continue;
        };
        let killed_at = killed.get(&before.sent.relay);
        if before.answer == Answer::AcceptedInSilence {
            duplicates.by_silence += 1;
        } else if killed_at.is_some_and(|killed_at| *killed_at < delivery.at) {
            duplicates.by_kills += 1;
        } else {
            duplicates.by_others += 1;
        }
    }
    duplicates
}

#[cfg(test)]
pub(crate) mod tests {
    use std::time::Duration;

    use super::*;
    use crate::receiver::Sent;
    use crate::routes::Route;

    pub(crate) fn event(sequence: i64, key: Option<&str>) -> Event {
        Event {
            sequence,
            id: Uuid::now_v7(),
            topic: "shop.order".to_owned(),
            key: key.map(str::to_owned),
            previous: None,
        }
    }

    fn after(previous: &Event, sequence: i64) -> Event {
        Event {
            previous: Some(previous.id),
            ..event(sequence, previous.key.as_deref())
        }
    }

    pub(crate) fn sent(relay: u32, event: &Event, answer: Answer) -> Delivery {
        Delivery {
            sent: Sent {
                relay,
                subscriber: None,
                route: Route::Default,
                topic: event.topic.clone(),
                at: SystemTime::UNIX_EPOCH,
                duration: Duration::ZERO,
                call_size: 1,
                lease_until: SystemTime::UNIX_EPOCH,
                sequence: event.sequence,
                id: event.id,
                key: event.key.clone(),
                lease_token: Uuid::from_u128(relay.into()),
                failure: None,
            },
            at: Instant::now(),
            answer,
        }
    }

    #[test]
    fn lost_invented_and_reordered_events_are_detected() {
        let (a, keyless) = (event(1, Some("k")), event(3, None));
        let b = after(&a, 2);
        let c = after(&b, 4);
        let events = [a.clone(), b.clone(), keyless.clone(), c.clone()];
        let accepted = |event| sent(1, event, Answer::Accepted);
        let good = [&keyless, &a, &b, &a, &b, &c].map(accepted);
        assert_eq!(compare(&events, &[], &good), Violations::default());

        let refused = [
            accepted(&keyless),
            accepted(&a),
            sent(1, &b, Answer::Refused),
            accepted(&c),
        ];
        let violations = compare(&events, &[], &refused);
        assert_eq!(
            (violations.lost, violations.out_of_order),
            (vec![b.id], vec![(c.id, b.id)])
        );

        let (unknown, moved) = (
            event(1, Some("k")),
            Event {
                sequence: 9,
                ..a.clone()
            },
        );
        let deliveries = [&a, &unknown, &moved, &keyless, &b, &c].map(accepted);
        assert_eq!(
            compare(&events, &[], &deliveries).invented,
            [unknown.id, a.id]
        );
    }

    #[test]
    fn a_discarded_event_may_arrive_but_does_not_replace_the_one_with_its_sequence() {
        let first = event(1, Some("k"));
        let events = [first.clone(), after(&first, 2)];
        let discarded = [after(&first, 2)];
        let (new, old) = (&events[1], &discarded[0]);
        let violations = |arrived: &[&Event]| {
            let deliveries = arrived.iter().map(|event| sent(1, event, Answer::Accepted));
            compare(&events, &discarded, &Vec::from_iter(deliveries))
        };
        assert_eq!(violations(&[&first, new]), Violations::default());
        assert_eq!(violations(&[&first, old, new]), Violations::default());
        assert_eq!(violations(&[&first, old]).lost, [new.id]);
        assert_eq!(
            violations(&[old, &first, new]).out_of_order,
            [(old.id, first.id)]
        );
    }

    #[test]
    fn a_subscription_must_get_its_own_events_in_order_and_no_others() {
        let first = event(1, Some("k"));
        let other = after(&first, 2);
        let last = after(&other, 3);
        let old = after(&other, 3);
        let (events, discarded) = select(
            &[first.clone(), other.clone(), last.clone()],
            std::slice::from_ref(&old),
            |event| event.id != other.id,
        );
        let violations = |arrived: &[&Event]| {
            let deliveries = arrived.iter().map(|event| sent(1, event, Answer::Accepted));
            compare(&events, &discarded, &Vec::from_iter(deliveries))
        };
        assert_eq!(violations(&[&first, &old, &last]), Violations::default());
        assert_eq!(violations(&[&first]).lost, [last.id]);
        assert_eq!(violations(&[&first, &other, &last]).invented, [other.id]);
        assert_eq!(
            violations(&[&old, &last, &first]).out_of_order,
            [(old.id, first.id), (last.id, first.id)]
        );
    }

    #[test]
    fn a_key_may_end_on_an_old_event_only_in_flight_under_a_logged_lost_lease() {
        let a = event(1, Some("k"));
        let b = after(&a, 2);
        let events = [a.clone(), b.clone()];
        let logged = HashMap::from([(Uuid::from_u128(2), SystemTime::UNIX_EPOCH)]);
        let accepted = |relay, event| sent(relay, event, Answer::Accepted);
        let ending_with = |last: &[Delivery]| {
            let deliveries = [&[accepted(1, &a), accepted(2, &b)], last].concat();
            stale_keys(&events, &deliveries, &logged)
        };
        assert_eq!(ending_with(&[]), []);
        assert_eq!(ending_with(&[accepted(1, &a), accepted(1, &b)]), []);
        assert_eq!(ending_with(&[sent(1, &a, Answer::Refused)]), []);
        assert_eq!(ending_with(&[accepted(2, &a)]), []);
        assert_eq!(ending_with(&[accepted(1, &a)]), [(a.id, b.id)]);
        let mut after_the_warning = accepted(2, &a);
        after_the_warning.sent.at += Duration::from_secs(1);
        assert_eq!(ending_with(&[after_the_warning]), [(a.id, b.id)]);
    }

    #[test]
    fn duplicates_are_counted_by_cause() {
        let (a, b) = (event(1, None), event(2, None));
        let first = [
            sent(1, &a, Answer::Accepted),
            sent(2, &a, Answer::AcceptedInSilence),
            sent(3, &b, Answer::Accepted),
        ];
        let killed = HashMap::from([(1, Instant::now())]);
        let mut second = [sent(4, &a, Answer::Accepted), sent(4, &b, Answer::Accepted)];
        for delivery in &mut second {
            delivery.at += Duration::from_secs(1);
        }
        let [a1, a2, b1] = first;
        let a2 = Delivery {
            at: second[0].at,
            ..a2
        };
        let [a3, b2] = second;
        let found = duplicates(&[a1, b1, a2, a3, b2], &killed);
        assert_eq!(
            found,
            Duplicates {
                by_kills: 1,
                by_silence: 1,
                by_others: 1
            }
        );
    }
}
