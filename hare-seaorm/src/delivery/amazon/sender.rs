//! Splits a batch of events into SQS or SNS requests and sends them.

use std::ops::Range;
use std::sync::OnceLock;

use derive_where::derive_where;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, timeout_at};

use super::error::{Cause, SendError};
use super::message::Message;
use super::service::{SendResult, Service};
use crate::delivery::batch::{DeliveryResult, in_order, split_failures};
use crate::delivery::limits::response_timeout;
use crate::delivery::ordering::OrderMonitor;
use crate::delivery::{BatchLimits, DeliveryError, HeaderNames, Receipt};
use crate::outbox::OutboxEvent;

const MAX_REQUEST_MESSAGES: usize = 10;

/// The maximum size of a request. This is SNS's default limit, which is lower than that of SQS
/// (<https://docs.aws.amazon.com/sns/latest/api/API_PublishBatch.html>).
const MAX_REQUEST_BYTES: usize = 256 * 1024;

/// The implementation behind `SqsDelivery` and `SnsDelivery`.
#[derive_where(Debug)]
pub(super) struct BatchSender<S> {
    #[derive_where(skip)]
    service: S,
    /// The queue URL or the topic ARN.
    pub(super) destination: String,
    pub(super) names: HeaderNames,
    order: OrderMonitor,
}

impl<S: Service> BatchSender<S> {
    pub(super) fn new(service: S, destination: String) -> Self {
        Self {
            service,
            destination,
            names: HeaderNames::default(),
            order: OrderMonitor::for_unordered_destination("use a FIFO queue or topic"),
        }
    }

    /// Sends the events and returns one result per event, in order.
    ///
    /// Up to `limits.concurrency` requests are in flight at a time. That cannot reorder the events
    /// of an ordering key, because a batch has at most one event per key.
    pub(super) async fn deliver_batch<M: OutboxEvent>(
        &self,
        events: &[M],
        limits: &BatchLimits,
    ) -> Vec<DeliveryResult> {
        let batch = Batch {
            sender: self,
            limits,
            outage: OnceLock::new(),
        };
        let requests = split_into_requests(events)
            .into_iter()
            .map(|range| batch.deliver_request(&events[range]));
        stream::iter(requests)
            .buffered(limits.concurrency.max(1))
            .concat()
            .await
    }

    fn is_fifo(&self) -> bool {
        self.destination.ends_with(".fifo")
    }

    /// Converts `error` into the error for the relay. If the queue URL or topic ARN is at fault,
    /// the message includes a hint on what to check.
    fn delivery_error(&self, error: SendError) -> DeliveryError {
        error.into_delivery_error(S::NAME, || self.service.destination_hint(&self.destination))
    }

    /// Sends one request, which fails if there is no response by `deadline`.
    async fn send(
        &self,
        messages: &[Message],
        deadline: Instant,
    ) -> Result<Vec<SendResult>, SendError> {
        let sending = self.service.send_batch(&self.destination, messages);
        timeout_at(deadline, sending).await.unwrap_or_else(|_| {
            let reason = "the request timed out (`delivery_timeout`)";
            Err(SendError::NoResponse(reason.to_owned()))
        })
    }
}

/// Splits `events` into consecutive index ranges, one per request. An event that exceeds the size
/// limit on its own gets a separate request.
///
/// Message sizes are estimated. If the service rejects a request as too large, its messages are
/// resent individually.
fn split_into_requests<M: OutboxEvent>(events: &[M]) -> Vec<Range<usize>> {
    let mut requests: Vec<Range<usize>> = Vec::new();
    let mut bytes = 0;
    for (index, event) in events.iter().enumerate() {
        // Count the headers twice. A message can carry each header as an attribute, and all headers
        // again in one JSON attribute. The 1024 bytes are a margin for the library's headers and
        // other overhead. Percent-encoding can triple the length of the ordering key.
        let header_bytes =
            event.headers().as_str().len() + 3 * event.ordering_key().map_or(0, str::len);
        let size = event.payload().as_str().len() + 2 * header_bytes + 1024;
        match requests.last_mut() {
            Some(last)
                if last.len() < MAX_REQUEST_MESSAGES && bytes + size <= MAX_REQUEST_BYTES =>
            {
                last.end += 1;
            }
            _ => {
                requests.push(index..index + 1);
                bytes = 0;
            }
        }
        bytes += size;
    }
    requests
}

/// The state that the requests of one [`BatchSender::deliver_batch`] call share.
struct Batch<'a, S> {
    sender: &'a BatchSender<S>,
    limits: &'a BatchLimits,
    /// The first error that [stops the batch](SendError::stops_batch). Once this is set, no more
    /// requests are started.
    outage: OnceLock<SendError>,
}

impl<S: Service> Batch<'_, S> {
    /// Delivers events that fit into one request, and returns one result per event, in order.
    async fn deliver_request<M: OutboxEvent>(&self, events: &[M]) -> Vec<DeliveryResult> {
        let (messages, mut results) =
            split_failures(events.iter().map(|event| self.prepare_message(event)));
        let (indexes, messages): (Vec<_>, Vec<_>) = messages.into_iter().unzip();
        let send_results = self.send_with_fallback(&messages).await;
        for (index, result) in indexes.into_iter().zip(send_results) {
            if let Err(error) = &result
                && error.stops_batch()
            {
                self.outage.get_or_init(|| error.clone());
            }
            let result = result
                .map(|()| Receipt::default())
                .map_err(|error| self.sender.delivery_error(error));
            results.push((index, result));
        }
        in_order(results)
    }

    /// Checks that `event` may still be sent, and builds its message.
    ///
    /// # Errors
    ///
    /// Fails if an earlier request of this batch got no response or was throttled. Fails if the
    /// relay is stopping or has lost the event's lease. Fails if the event's stored headers are not
    /// a JSON object.
    fn prepare_message<M: OutboxEvent>(&self, event: &M) -> Result<Message, DeliveryError> {
        if let Some(error) = self.outage.get() {
            return Err(self.sender.delivery_error(error.clone()));
        }
        self.limits.check_may_start(event)?;
        if !self.sender.is_fifo() {
            self.sender.order.record(event, &self.sender.destination);
        }
        Message::from_event(event, &self.sender.names, self.sender.is_fifo())
    }

    /// Sends `messages` in one request and returns one result per message, in order.
    ///
    /// One invalid message can make the service reject the whole request, without reporting which
    /// message is at fault. Each message is then resent in a separate request. These requests must
    /// finish by the deadline of the original request.
    async fn send_with_fallback(&self, messages: &[Message]) -> Vec<SendResult> {
        if messages.is_empty() {
            return Vec::new();
        }
        let deadline = Instant::now() + response_timeout(self.limits.timeout);
        match self.sender.send(messages, deadline).await {
            Ok(results) => results,
            Err(error) if error.cause() == Cause::Message && messages.len() > 1 => {
                let requests = messages
                    .chunks(1)
                    .map(|message| self.sender.send(message, deadline));
                let responses = join_all(requests).await;
                // Each response is either an error or a list with a single result.
                responses
                    .into_iter()
                    .map(|response| response?.into_iter().collect())
                    .collect()
            }
            Err(error) => vec![Err(error); messages.len()],
        }
    }
}

#[cfg(feature = "testing")]
#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use super::*;
    use crate::testing::event;

    /// Rejects every request with `code`.
    struct Rejecting {
        code: &'static str,
        requests: AtomicUsize,
    }

    #[async_trait::async_trait]
    impl Service for Rejecting {
        const NAME: &'static str = "SQS";

        fn destination_hint(&self, _: &str) -> String {
            String::new()
        }

        async fn send_batch(&self, _: &str, _: &[Message]) -> Result<Vec<SendResult>, SendError> {
            self.requests.fetch_add(1, Ordering::Relaxed);
            Err(SendError::rejected(self.code, None))
        }
    }

    #[tokio::test]
    async fn no_request_starts_after_throttling_or_an_outage() {
        let events: Vec<_> = (0..30).map(|number| event("a", &number)).collect();
        let limits = BatchLimits::new(1, Duration::from_secs(30));
        for (code, expected_requests) in [
            ("RequestThrottled", 1),
            ("KMSThrottling", 1),
            ("ServiceUnavailable", 1),
            // A message may have caused this error, so the other requests are still sent.
            ("InternalError", 3),
        ] {
            let requests = AtomicUsize::new(0);
            let sender = BatchSender::new(Rejecting { code, requests }, "events".to_owned());
            let results = sender.deliver_batch(&events, &limits).await;
            let requests = sender.service.requests.load(Ordering::Relaxed);
            assert_eq!(requests, expected_requests, "{code}");
            assert_eq!(results.len(), events.len());
            for result in results {
                assert!(result.is_err_and(|error| error.is_busy()), "{code}");
            }
        }
    }

    #[test]
    fn requests_respect_the_message_and_byte_limits() {
        let split = |sizes: &[usize]| {
            let events: Vec<_> = sizes
                .iter()
                .map(|size| event("a", &"x".repeat(*size)))
                .collect();
            split_into_requests(&events)
        };
        assert!(split(&[]).is_empty());
        assert_eq!(split(&[1; 21]), [0..10, 10..20, 20..21]);
        assert_eq!(
            split(&[100_000, 100_000, 100_000, 300_000, 1]),
            [0..2, 2..3, 3..4, 4..5]
        );
    }
}
