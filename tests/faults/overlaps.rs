//! Finds calls for one ordering key that ran at the same time under valid leases.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

use uuid::Uuid;

use crate::receiver::Delivery;

const HOUR: Duration = Duration::from_hours(1);

/// How long a relay may take to log that a failover has lost its lease, including a freeze.
const REPORT_TIME: Duration = Duration::from_secs(8);

/// Returns when the call was certainly running, by this process's clock.
fn running_time(delivery: &Delivery) -> Range<SystemTime> {
    let sent = &delivery.sent;
    let arrived_at = SystemTime::now() - delivery.at.elapsed();
    let distance = |time: &SystemTime| {
        let ahead = time.duration_since(arrived_at);
        ahead.unwrap_or_else(|behind| behind.duration())
    };
    // A relay's clock is right, or off by exactly an hour.
    let starts = [sent.at - HOUR, sent.at, sent.at + HOUR];
    let start = starts.into_iter().min_by_key(distance).unwrap();
    start..start + sent.duration
}

/// Returns the ids of the events of each pair of calls that overlap.
///
/// A call counts only until its first lease ends, because the renewals are unknown. A failover can
/// lose that lease, so a call is exempt if its relay has logged the loss or was soon killed.
pub(crate) fn overlaps(
    deliveries: &[Delivery],
    lost_leases: &HashSet<Uuid>,
    killed: &HashMap<u32, Instant>,
) -> Vec<(Uuid, Uuid)> {
    let mut by_key: HashMap<&str, Vec<_>> = HashMap::new();
    for delivery @ Delivery { sent, .. } in deliveries {
        let killed_at = killed.get(&sent.relay);
        let is_exempt = lost_leases.contains(&sent.lease_token)
            || killed_at.is_some_and(|killed_at| *killed_at < delivery.at + REPORT_TIME);
        let time = running_time(delivery);
        if let Some(key) = sent.key.as_deref()
            && !is_exempt
            && time.end < sent.lease_until
        {
            by_key.entry(key).or_default().push((time, sent.id));
        }
    }
    let mut pairs = Vec::new();
    for calls in by_key.values_mut() {
        calls.sort_unstable_by_key(|(time, _)| time.start);
        let overlapping = calls.windows(2).filter(|two| two[1].0.start < two[0].0.end);
        pairs.extend(overlapping.map(|two| (two[0].1, two[1].1)));
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::tests::{event, sent};
    use crate::routes::Answer;

    #[test]
    fn simultaneous_calls_for_a_key_are_found_unless_a_lease_may_be_invalid() {
        let (now, second) = (SystemTime::now(), Duration::from_secs(1));
        let call = |relay, key, at| {
            let mut call = sent(relay, &event(1, Some(key)), Answer::Accepted);
            (call.sent.at, call.sent.duration) = (at, 2 * second);
            call.sent.lease_until = now + 10 * second;
            call
        };
        let count = |other: Delivery, lost: &[Uuid], killed: &[(u32, Instant)]| {
            let lost = lost.iter().copied().collect();
            let killed = killed.iter().copied().collect();
            overlaps(&[call(1, "k", now), other], &lost, &killed).len()
        };
        let during = || call(2, "k", now + second);
        assert_eq!(count(during(), &[], &[]), 1);
        assert_eq!(count(call(2, "k", now + second - HOUR), &[], &[]), 1);
        assert_eq!(count(call(2, "k", now + 3 * second), &[], &[]), 0);
        assert_eq!(count(call(2, "other", now), &[], &[]), 0);
        assert_eq!(count(during(), &[during().sent.lease_token], &[]), 0);
        assert_eq!(count(during(), &[], &[(2, Instant::now())]), 0);
        let mut expired = during();
        expired.sent.lease_until = now;
        assert_eq!(count(expired, &[], &[]), 0);
    }
}
