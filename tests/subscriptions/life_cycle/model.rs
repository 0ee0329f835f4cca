//! What the manual promises about an outbox and its subscriptions, without SQL or concurrency.

use std::collections::{BTreeMap, BTreeSet};

use hare_seaorm::outbox::Cancellation;

pub(super) type Topics = BTreeSet<&'static str>;

/// The state of each event in a queue, by the event's number.
pub(super) type Queue = BTreeMap<u32, State>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Pending,
    /// The event awaits a retry on this day.
    Backoff(u32),
    Dead,
    Delivered,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Event {
    pub(super) topic: &'static str,
    pub(super) key: Option<&'static str>,
    /// The day on which it becomes due.
    pub(super) due: u32,
    /// Whether a cleanup has kept it beyond its retention.
    pub(super) is_expired: bool,
    /// Its schedule key, until a new subscription gets it after it has been delivered.
    pub(super) schedule_key: Option<&'static str>,
}

/// Makes a consumer fail the events of one topic.
#[derive(Debug, Clone, Copy)]
pub(super) struct Failure {
    pub(super) topic: &'static str,
    pub(super) is_permanent: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Subscription {
    /// Is never reused, even after a restore.
    pub(super) id: u32,
    pub(super) name: String,
    pub(super) former_names: Vec<String>,
    pub(super) topics: Topics,
    pub(super) is_paused: bool,
    pub(super) queue: Queue,
}

/// A schedule key.
#[derive(Debug, Clone, Default)]
pub(super) struct Schedule {
    /// The latest event, unless it has been cancelled, even if too late.
    current: Option<u32>,
    /// The event whose handler has scheduled the current one.
    predecessor: Option<u32>,
    events: Vec<u32>,
}

/// Everything that a backup holds.
#[derive(Debug, Clone, Default)]
pub(super) struct Database {
    pub(super) events: BTreeMap<u32, Event>,
    /// The events that have not been dispatched, including those that a direct relay has delivered.
    pub(super) outbox: Queue,
    pub(super) subscriptions: Vec<Subscription>,
    pub(super) schedule: BTreeMap<&'static str, Schedule>,
    pub(super) cancelled: BTreeSet<u32>,
}

impl Database {
    /// Returns the index of the subscription that has or had this name.
    pub(super) fn find(&self, name: &str) -> Option<usize> {
        self.subscriptions.iter().position(|one| {
            one.name == name || one.former_names.iter().any(|former| former == name)
        })
    }

    pub(super) fn add(&mut self, id: u32, name: &str, topics: &Topics) -> usize {
        for other in &mut self.subscriptions {
            other.former_names.retain(|former| former != name);
        }
        self.subscriptions.push(Subscription {
            id,
            name: name.to_owned(),
            former_names: Vec::new(),
            topics: topics.clone(),
            is_paused: false,
            queue: Queue::new(),
        });
        self.subscriptions.len() - 1
    }

    pub(super) fn rename(&mut self, index: usize, name: &str) {
        let subscription = &mut self.subscriptions[index];
        let former = std::mem::replace(&mut subscription.name, name.to_owned());
        subscription.former_names.push(former);
    }

    pub(super) fn dispatch(&mut self) {
        if self.subscriptions.is_empty() {
            return;
        }
        for (number, state) in self
            .outbox
            .extract_if(.., |_, state| *state != State::Delivered)
        {
            let state = if state == State::Dead {
                state
            } else {
                State::Pending
            };
            for subscription in &mut self.subscriptions {
                if subscription.topics.contains(self.events[&number].topic) {
                    subscription.queue.insert(number, state);
                }
            }
        }
    }

    /// Gives a subscription those of the events `numbers` that have one of `topics`.
    pub(super) fn copy(&mut self, index: usize, numbers: &[u32], topics: &Topics) {
        for &number in numbers {
            let event = self.events[&number];
            if topics.contains(event.topic) && !event.is_expired {
                self.add_to_queue(index, number);
            }
        }
    }

    /// Gives a subscription the dispatched events of `topics` that are not due, even if they have
    /// expired.
    pub(super) fn copy_scheduled(
        &mut self,
        index: usize,
        topics: &Topics,
        is_waiting: impl Fn(u32, Event) -> bool,
    ) {
        for (number, event) in self.events.clone() {
            let is_dispatched = !self.outbox.contains_key(&number);
            if is_dispatched && topics.contains(event.topic) && is_waiting(number, event) {
                self.add_to_queue(index, number);
            }
        }
    }

    fn add_to_queue(&mut self, index: usize, number: u32) {
        let is_current = self.schedule.values().any(|it| it.current == Some(number));
        if !is_current && !self.is_pending(number) {
            self.events.get_mut(&number).unwrap().schedule_key = None;
        }
        let queue = &mut self.subscriptions[index].queue;
        queue.entry(number).or_insert(State::Pending);
    }

    fn queues(&self) -> impl Iterator<Item = &Queue> {
        let queues = self.subscriptions.iter().map(|one| &one.queue);
        queues.chain([&self.outbox])
    }

    fn is_pending(&self, number: u32) -> bool {
        self.queues().any(|queue| is_undelivered(queue, number))
    }

    /// Returns the queue of a subscription, or that of direct relays for `None`.
    pub(super) fn queue(&mut self, index: Option<usize>) -> &mut Queue {
        match index {
            Some(index) => &mut self.subscriptions[index].queue,
            None => &mut self.outbox,
        }
    }

    /// Sends the due events of `topics` from a queue, and returns those that are delivered.
    pub(super) fn deliver(
        &mut self,
        index: Option<usize>,
        topics: &Topics,
        day: u32,
        failure: Option<Failure>,
    ) -> Vec<u32> {
        if index.is_some_and(|index| self.subscriptions[index].is_paused) {
            return Vec::new();
        }
        let events = self.events.clone();
        let mut blocked_keys = BTreeSet::new();
        let mut delivered = Vec::new();
        for (number, state) in self.queue(index) {
            let event = events[number];
            let is_due = match *state {
                State::Pending => event.due <= day,
                State::Backoff(due) => due <= day,
                State::Dead | State::Delivered => false,
            };
            if is_due && topics.contains(event.topic) && !blocked_keys.contains(&event.key) {
                *state = match failure.filter(|failure| failure.topic == event.topic) {
                    Some(failure) if failure.is_permanent => State::Dead,
                    Some(_) => State::Backoff(day + 1),
                    None => {
                        delivered.push(*number);
                        State::Delivered
                    }
                };
            }
            if *state != State::Delivered && event.key.is_some() {
                blocked_keys.insert(event.key);
            }
        }
        delivered
    }

    /// Discards a subscription's undelivered events outside `kept`, and returns their number.
    pub(super) fn discard(&mut self, index: usize, kept: &Topics) -> u64 {
        let discarded = self.subscriptions[index]
            .queue
            .extract_if(.., |number, state| {
                *state != State::Delivered && !kept.contains(self.events[number].topic)
            });
        discarded.count() as u64
    }

    /// Returns whether the outbox shows that direct relays deliver a topic outside `topics`.
    pub(super) fn has_direct_topic_outside(&self, topics: &Topics) -> bool {
        let newest_first = self.events.iter().rev();
        newest_first
            .map_while(|(number, event)| Some((*self.outbox.get(number)?, event.topic)))
            .any(|(state, topic)| state != State::Pending && !topics.contains(topic))
    }

    /// Returns a subscription that prevents a switch back.
    pub(super) fn obstacle(&self) -> Option<usize> {
        self.subscriptions.iter().position(|one| {
            let overlaps =
                |other: &Subscription| other.id != one.id && !other.topics.is_disjoint(&one.topics);
            one.is_paused || self.subscriptions.iter().any(overlaps)
        })
    }

    pub(super) fn switch_back(&mut self) -> u64 {
        self.dispatch();
        let mut returned = 0;
        for (number, state) in self.subscriptions.drain(..).flat_map(|one| one.queue) {
            if state != State::Delivered {
                self.outbox.insert(number, state);
                self.events.get_mut(&number).unwrap().is_expired = false;
                returned += 1;
            }
        }
        returned
    }

    pub(super) fn published(&self) -> Vec<u32> {
        let numbers = self.events.keys().copied();
        numbers
            .filter(|number| !is_undelivered(&self.outbox, *number))
            .collect()
    }

    /// Deletes the published events that are due and that no subscription needs, and returns them.
    pub(super) fn clean_up(&mut self, day: u32) -> Vec<u32> {
        let (kept, deleted): (Vec<_>, Vec<_>) = self
            .published()
            .into_iter()
            .partition(|&number| self.is_pending(number) || self.events[&number].due > day);
        for number in kept {
            let event = self.events.get_mut(&number).unwrap();
            event.is_expired = event.key.is_some();
        }
        for number in &deleted {
            self.delete(*number);
        }
        deleted
    }

    fn delete(&mut self, number: u32) {
        self.events.remove(&number);
        self.outbox.remove(&number);
        for subscription in &mut self.subscriptions {
            subscription.queue.remove(&number);
        }
    }

    /// Cancels the current event of `key`, and returns whether that has deleted it. `stored` has
    /// the events that the outbox still has. If the event is due and pending everywhere, a relay
    /// may or may not have claimed it together with an earlier event.
    fn delete_current(&mut self, key: &'static str, day: u32, stored: &BTreeSet<u32>) -> bool {
        let current = self.schedule.entry(key).or_default().current.take();
        let Some((number, event)) = current.and_then(|it| Some((it, *self.events.get(&it)?)))
        else {
            return false;
        };
        let is_deleted = !stored.contains(&number);
        let has_outcome =
            |queue: &Queue| queue.get(&number).is_some_and(|it| *it != State::Pending);
        if self.queues().any(has_outcome) {
            assert!(!is_deleted, "{number} has been attempted");
        } else if event.due > day {
            assert!(is_deleted, "{number} is not due");
        }
        if is_deleted {
            self.delete(number);
            self.cancelled.insert(number);
        }
        is_deleted
    }

    /// Checks the `result` of the application's cancellation of `key`, and applies it.
    pub(super) fn cancel(
        &mut self,
        key: &'static str,
        day: u32,
        result: Cancellation,
        stored: &BTreeSet<u32>,
    ) {
        let is_deleted = self.delete_current(key, day, stored);
        let schedule = self.schedule.get_mut(key).unwrap();
        schedule.predecessor = None;
        schedule.events.retain(|it| self.events.contains_key(it));
        let events = schedule.events.clone();
        let pending = Vec::from_iter(events.iter().filter(|it| self.is_pending(**it)));
        if pending
            .iter()
            .any(|it| self.events[it].schedule_key.is_some())
        {
            assert_eq!(result, Cancellation::TooLate, "{pending:?} can be sent");
        } else if is_deleted && pending.is_empty() {
            assert_eq!(result, Cancellation::Cancelled);
        } else if !is_deleted {
            assert_ne!(result, Cancellation::Cancelled);
        }
    }

    /// Makes `number` the current event of `key`.
    pub(super) fn assign(&mut self, key: &'static str, number: u32) {
        let schedule = self.schedule.entry(key).or_default();
        schedule.current = Some(number);
        schedule.events.push(number);
    }

    /// Applies the attempt of a handler of `cause` to schedule the successor `number`. Returns
    /// whether that is written.
    pub(super) fn succeed(
        &mut self,
        cause: u32,
        number: u32,
        event: Event,
        stored: &BTreeSet<u32>,
    ) -> bool {
        let key = event.schedule_key.unwrap();
        let schedule = self.schedule.get_mut(key).unwrap();
        if schedule.predecessor == Some(cause) {
            let current = schedule.current;
            // A successor that may have been claimed stays.
            if current.is_some() && !self.delete_current(key, event.due - 1, stored) {
                self.schedule.get_mut(key).unwrap().current = current;
                return false;
            }
        } else if schedule.current == Some(cause) {
            schedule.predecessor = Some(cause);
        } else {
            return false;
        }
        self.events.insert(number, event);
        self.outbox.insert(number, State::Pending);
        self.assign(key, number);
        true
    }

    /// Returns the events that a replay of a subscription, or of the whole outbox, sends.
    pub(super) fn replay(&self, index: Option<usize>, day: u32) -> Vec<u32> {
        let mut numbers = self.published();
        numbers.retain(|number| !self.events[number].is_expired);
        if let Some(index) = index {
            let queue = &self.subscriptions[index].queue;
            numbers.retain(|number| queue.get(number) == Some(&State::Delivered));
        }
        let mut waiting_keys = BTreeSet::new();
        numbers.retain(|number| {
            let event = self.events[number];
            waiting_keys.extend(event.key.filter(|_| event.due > day));
            event.due <= day && event.key.is_none_or(|key| !waiting_keys.contains(key))
        });
        numbers
    }
}

fn is_undelivered(queue: &Queue, number: u32) -> bool {
    queue
        .get(&number)
        .is_some_and(|state| *state != State::Delivered)
}
