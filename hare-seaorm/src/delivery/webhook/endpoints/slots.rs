//! Limits the requests in flight per endpoint.
//!
//! A request holds a *slot* of its endpoint. An event that finds no free slot waits for one, in
//! FIFO order. While it waits, it occupies one of the pipeline's concurrent sends, which other
//! endpoints cannot use. It therefore gives up when the endpoint *stalls*, which means that its
//! oldest request in flight is [`STALL_THRESHOLD`] old. An endpoint that hangs blocks the pipeline
//! for that long, and afterwards occupies only its own slots.
//!
//! Memory use is bounded, because an endpoint is tracked only while it has a request in flight.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::EndpointId;

/// The age of a request in flight at which events stop waiting for its endpoint.
const STALL_THRESHOLD: Duration = Duration::from_secs(1);

/// Identifies an event within the [`Queue`] of its endpoint.
type Ticket = u64;

/// The queues of the endpoints that have requests in flight.
#[derive(Default)]
pub(super) struct Slots(Mutex<HashMap<EndpointId, Queue>>);

/// A guard for a slot, or for a position in the queue. Dropping it releases either.
pub(super) struct Slot<'a> {
    slots: &'a Slots,
    endpoint: EndpointId,
    ticket: Ticket,
}

/// The events of one endpoint. Events wait only while at least one request is in flight.
#[derive(Default)]
struct Queue {
    /// The events that hold a slot, oldest first.
    in_flight: Vec<Holder>,
    waiting: VecDeque<Waiter>,
    next_ticket: Ticket,
}

struct Holder {
    ticket: Ticket,
    started_at: Instant,
}

struct Waiter {
    ticket: Ticket,
    /// The limit can differ between events, because clones of a delivery share their endpoints.
    limit: usize,
    /// Notified when the event gets a slot.
    granted: Arc<Notify>,
}

impl Slots {
    /// Waits until `endpoint` has fewer than `limit` requests in flight, and takes a slot.
    ///
    /// Returns `None` if the endpoint stalls or `deadline` passes first. A `limit` of 0 means 1.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, but a cancelled caller loses its position in the queue.
    pub(super) async fn acquire(
        &self,
        endpoint: EndpointId,
        limit: usize,
        deadline: Instant,
    ) -> Option<Slot<'_>> {
        let granted = Arc::new(Notify::new());
        let slot = self.join(endpoint, limit.max(1), Arc::clone(&granted));
        // When the oldest request ends, the endpoint stalls later. So check again after each sleep.
        while let Some(stalls_at) = slot.stalls_at() {
            let until = stalls_at.min(deadline);
            if Instant::now() >= until {
                return None;
            }
            tokio::select! {
                () = granted.notified() => {}
                () = sleep_until(until) => {}
            }
        }
        Some(slot)
    }

    /// Adds an event to the queue of `endpoint`.
    fn join(&self, endpoint: EndpointId, limit: usize, granted: Arc<Notify>) -> Slot<'_> {
        let mut queues = self.0.lock();
        let queue = queues.entry(endpoint).or_default();
        Slot {
            slots: self,
            endpoint,
            ticket: queue.join(limit, granted, Instant::now()),
        }
    }
}

impl Slot<'_> {
    /// Returns when the endpoint stalls, or `None` if this event is no longer waiting.
    fn stalls_at(&self) -> Option<Instant> {
        let queues = self.slots.0.lock();
        queues.get(&self.endpoint)?.stalls_at(self.ticket)
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        let mut queues = self.slots.0.lock();
        if let Some(queue) = queues.get_mut(&self.endpoint) {
            queue.leave(self.ticket, Instant::now());
            if queue.in_flight.is_empty() {
                queues.remove(&self.endpoint);
            }
        }
    }
}

impl Queue {
    /// Appends an event, which gets a slot at once if one is free and no other event waits.
    fn join(&mut self, limit: usize, granted: Arc<Notify>, now: Instant) -> Ticket {
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        self.waiting.push_back(Waiter {
            ticket,
            limit,
            granted,
        });
        self.grant_free_slots(now);
        ticket
    }

    /// Removes an event, whether it is in flight or waiting.
    fn leave(&mut self, ticket: Ticket, now: Instant) {
        self.in_flight.retain(|holder| holder.ticket != ticket);
        self.waiting.retain(|waiter| waiter.ticket != ticket);
        self.grant_free_slots(now);
    }

    fn grant_free_slots(&mut self, now: Instant) {
        while let Some(waiter) = (self.waiting).pop_front_if(|it| self.in_flight.len() < it.limit) {
            waiter.granted.notify_one();
            self.in_flight.push(Holder {
                ticket: waiter.ticket,
                started_at: now,
            });
        }
    }

    /// Returns when the endpoint stalls, or `None` if `ticket` holds a slot.
    fn stalls_at(&self, ticket: Ticket) -> Option<Instant> {
        if self.in_flight.iter().any(|holder| holder.ticket == ticket) {
            return None;
        }
        Some(self.in_flight.first()?.started_at + STALL_THRESHOLD)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn slots_are_granted_in_fifo_order() {
        let now = Instant::now();
        let mut queue = Queue::default();
        let tickets = [(); 5].map(|()| queue.join(2, Arc::default(), now));
        let holders = |queue: &Queue| tickets.map(|ticket| queue.stalls_at(ticket).is_none());
        assert_eq!(holders(&queue), [true, true, false, false, false]);
        queue.leave(tickets[1], now);
        assert_eq!(holders(&queue), [true, false, true, false, false]);
        queue.leave(tickets[3], now);
        assert_eq!(holders(&queue), [true, false, true, false, false]);
        queue.leave(tickets[0], now);
        assert_eq!(holders(&queue), [false, false, true, false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_event_waits_for_as_long_as_the_requests_ahead_of_it_finish_in_time() {
        let slots = &Slots::default();
        let started_at = Instant::now();
        let requests = (0..4).map(|_| async move {
            let _slot = slots.acquire(1, 1, started_at + MINUTE).await?;
            sleep(Duration::from_millis(900)).await;
            Some(started_at.elapsed().as_millis())
        });
        assert_eq!(join_all(requests).await, [900, 1800, 2700, 3600].map(Some));
        assert!(slots.0.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_hanging_endpoint_is_waited_for_only_once() {
        let slots = Slots::default();
        let started_at = Instant::now();
        let deadline = started_at + MINUTE;
        let hanging = slots.acquire(1, 1, deadline).await.unwrap();
        sleep(STALL_THRESHOLD / 2).await;
        for _ in 0..3 {
            assert!(slots.acquire(1, 1, deadline).await.is_none());
            assert_eq!(started_at.elapsed(), STALL_THRESHOLD);
        }
        assert!(slots.acquire(2, 1, deadline).await.is_some());
        assert!(slots.acquire(1, 2, deadline).await.is_some());
        drop(hanging);
        assert!(slots.acquire(1, 1, deadline).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn an_event_does_not_wait_beyond_its_deadline() {
        let slots = Slots::default();
        let deadline = Instant::now() + STALL_THRESHOLD / 4;
        let _hanging = slots.acquire(1, 1, deadline).await.unwrap();
        assert!(slots.acquire(1, 1, deadline).await.is_none());
        assert_eq!(Instant::now(), deadline);
    }

    #[tokio::test(start_paused = true)]
    async fn a_cancelled_event_passes_on_the_slot_that_it_was_granted() {
        let slots = Slots::default();
        let deadline = Instant::now() + MINUTE;
        let in_flight = slots.acquire(1, 1, deadline).await.unwrap();
        let mut cancelled = Box::pin(slots.acquire(1, 1, deadline));
        let mut next = Box::pin(slots.acquire(1, 1, deadline));
        assert!(cancelled.as_mut().now_or_never().is_none());
        assert!(next.as_mut().now_or_never().is_none());
        drop(in_flight);
        drop(cancelled);
        assert!(next.await.is_some());
        assert!(slots.0.lock().is_empty());
    }
}
