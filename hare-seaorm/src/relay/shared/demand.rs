//! Tracks which pipelines may have events to claim, and wakes them.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::activity::{Active, Activity};
use crate::outbox::topics::TopicFilter;
use crate::wakeup::PendingSignals;

/// The reasons for which the scheduler looks for events.
#[derive(Debug, Default)]
pub(in crate::relay) struct Reasons {
    pub(in crate::relay) signals: PendingSignals,
    pub(in crate::relay) is_poll_due: bool,
}

impl Reasons {
    pub(in crate::relay) fn add(&mut self, signals: PendingSignals) {
        self.signals.any |= signals.any;
        self.signals.topics.extend(signals.topics);
    }
}

/// The wake-up flags of a queue's pipelines, which are identified by their indexes.
#[derive(Debug)]
pub(in crate::relay) struct Demand {
    pipelines: Vec<Waker>,
    flags: Mutex<Flags>,
    activity: Activity,
}

#[derive(Debug)]
struct Waker {
    topics: TopicFilter,
    notify: Notify,
}

#[derive(Debug)]
struct Flags {
    woken: BTreeSet<usize>,
    /// The pipelines that are not idle.
    active: BTreeMap<usize, Active>,
}

impl Demand {
    /// Creates the flags for pipelines with these topics.
    pub(in crate::relay) fn new(topics: Vec<TopicFilter>, activity: Activity) -> Self {
        let active = (0..topics.len()).map(|index| (index, activity.begin()));
        let flags = Flags {
            woken: BTreeSet::new(),
            active: active.collect(),
        };
        let waker = |topics| Waker {
            topics,
            notify: Notify::new(),
        };
        Self {
            pipelines: topics.into_iter().map(waker).collect(),
            flags: Mutex::new(flags),
            activity,
        }
    }

    /// Returns the index of the pipeline that delivers `topic`, if the relay has one.
    pub(in crate::relay) fn pipeline_of(&self, topic: &str) -> Option<usize> {
        self.pipelines
            .iter()
            .position(|waker| waker.topics.includes(topic))
    }

    /// Returns the topics that a pipeline delivers.
    pub(in crate::relay) fn topics_of(&self, index: usize) -> &TopicFilter {
        &self.pipelines[index].topics
    }

    pub(in crate::relay) fn wake(&self, index: usize) {
        self.flags.lock().woken.insert(index);
        self.set_idle(index, false);
        self.pipelines[index].notify.notify_one();
    }

    pub(in crate::relay) fn wake_all(&self) {
        (0..self.pipelines.len()).for_each(|index| self.wake(index));
    }

    /// Wakes the pipelines of the signalled topics.
    pub(in crate::relay) fn dispatch(&self, signals: &PendingSignals) {
        if signals.any {
            return self.wake_all();
        }
        let topics = signals.topics.iter();
        topics
            .filter_map(|topic| self.pipeline_of(topic))
            .for_each(|index| self.wake(index));
    }

    /// Clears the flag of a pipeline, and returns whether it was set.
    pub(in crate::relay) fn take(&self, index: usize) -> bool {
        self.flags.lock().woken.remove(&index)
    }

    /// Waits until the flag of a pipeline is set, and clears it.
    ///
    /// # Cancel safety
    /// If cancelled, the flag is unchanged.
    pub(in crate::relay) async fn woken(&self, index: usize) {
        while !self.take(index) {
            self.pipelines[index].notify.notified().await;
        }
    }

    /// Records whether a pipeline is idle. One that has been woken stays active.
    pub(in crate::relay) fn set_idle(&self, index: usize, is_idle: bool) {
        let mut flags = self.flags.lock();
        if is_idle && !flags.woken.contains(&index) {
            flags.active.remove(&index);
        } else {
            let begin = || self.activity.begin();
            flags.active.entry(index).or_insert_with(begin);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_wakes_the_pipelines_of_its_topics() {
        let topics = vec![
            TopicFilter::of_patterns(&["a"], &[]),
            TopicFilter::of_patterns(&["b.*"], &["b.secret.*"]),
        ];
        let demand = Demand::new(topics, Activity::default());
        let woken = |topics: &[&str]| {
            let mut signals = PendingSignals::default();
            signals.add(&Vec::from_iter(topics.iter().map(ToString::to_string)));
            demand.dispatch(&signals);
            [demand.take(0), demand.take(1)]
        };
        assert_eq!(woken(&["x", "a"]), [true, false]);
        assert_eq!(woken(&["b.open"]), [false, true]);
        assert_eq!(woken(&["x", "A", "b.secret.x"]), [false, false]);
        assert_eq!(woken(&[]), [true, true]);
    }
}
