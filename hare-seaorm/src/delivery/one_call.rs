//! Delivers a batch with a single call of a batch handler.
//!
//! The relay, and not this module, splits a call that has failed. Each part then has its own
//! timeout, and starts only if the relay still holds its leases and is not stopping.

use std::collections::HashSet;
use std::iter::zip;
use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::batch::DeliveryResult;
use super::one_by_one::send_within;
use super::{BatchLimits, DeliveryError, Receipt, panic_text};
use crate::context::{Cause, with_cause};
use crate::outbox::OutboxEvent;

/// A call of a batch handler, whose argument is being collected.
pub(crate) trait BatchCall<M>: Send {
    /// Decodes `event` and adds it to the argument. Returns `false` if the handler skips it.
    fn add<'a>(&'a mut self, event: &'a M) -> BoxFuture<'a, Result<bool, DeliveryError>>;

    /// Calls the handler.
    fn start(self: Box<Self>) -> BoxFuture<'static, DeliveryResult>;
}

/// Passes `events` to `call`, and returns their results in the same order.
///
/// An event that cannot be added fails alone, and the later events of its key are not started. If
/// no event is added, there is no call. If the call fails, each of its events gets the error.
pub(crate) async fn deliver_in_one_call<M: OutboxEvent>(
    mut call: Box<dyn BatchCall<M>>,
    events: &[M],
    limits: BatchLimits,
) -> Vec<DeliveryResult> {
    let mut blocked_keys: HashSet<&str> = HashSet::new();
    let mut added = Vec::new();
    let mut results = Vec::with_capacity(events.len());
    for (index, event) in events.iter().enumerate() {
        let key = event.ordering_key();
        let is_blocked = key.is_some_and(|key| blocked_keys.contains(key));
        let is_added = if is_blocked || !limits.may_start(event) {
            Err(DeliveryError::not_started())
        } else {
            // Decoding runs the application's `upcast` and `Deserialize`.
            let adding = with_cause(limits.cause(event), call.add(event));
            (AssertUnwindSafe(adding).catch_unwind().await)
                .unwrap_or_else(|panic| Err(DeliveryError::failed(panic_text(&*panic))))
        };
        match is_added {
            Ok(true) => added.push(index),
            Ok(false) => {}
            Err(_) => blocked_keys.extend(key),
        }
        results.push(is_added.map(|_| Receipt::default()));
    }
    if added.is_empty() {
        return results;
    }
    let cause_of = |&index: &usize| limits.cause(&events[index]);
    let cause = Cause::of_call(added.iter().filter_map(cause_of).collect());
    let calling = send_within(async move { call.start().await }, limits.timeout, None);
    if let Err(error) = with_cause(cause, calling).await {
        fail_call(events, &added, error, &mut results);
    }
    results
}

/// Gives `error` to the events at the indexes `added`, of which there is at least one. The other
/// events that follow one of them in its key count as not started.
fn fail_call<M: OutboxEvent>(
    events: &[M],
    added: &[usize],
    error: DeliveryError,
    results: &mut [DeliveryResult],
) {
    let error = error.shared_by(added.len());
    let mut failed_keys: HashSet<&str> = HashSet::new();
    for (index, (event, result)) in zip(events, results.iter_mut()).enumerate() {
        let key = event.ordering_key();
        if added.binary_search(&index).is_ok() {
            *result = Err(error.flattened());
            failed_keys.extend(key);
        } else if key.is_some_and(|key| failed_keys.contains(key)) {
            *result = Err(DeliveryError::not_started());
        }
    }
    results[added[0]] = Err(error);
}
