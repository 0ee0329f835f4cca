//! Publishes messages to RabbitMQ with publisher confirms.
//!
//! The connection is opened on first use, and reopened after it is lost.
//!
//! The broker responds to most errors by closing the channel, which loses the confirms for all
//! other messages on it. Each batch therefore has exclusive use of a channel. If the broker does
//! not report which message it rejected, the messages are resent in halves until the rejected
//! message is isolated.

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use lapin::options::{BasicPublishOptions, ConfirmSelectOptions};
use lapin::types::ShortString;
use lapin::{Channel, Confirmation, Connection};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::broker::{Broker, declare_fanout};
use super::message::{Message, short_string};
use super::outcome::{Outcome, PublishError, Response, classify};
use crate::delivery::batch::{DeliveryResult, Indexed, fail_all, in_order};
use crate::delivery::gate::BatchPermit;
use crate::delivery::pending::PendingSends;
use crate::delivery::{BatchLimits, DeliveryError, Receipt};
use crate::logs::Chain;
use crate::outbox::{self, OutboxEvent};

/// How long to keep waiting for confirms after the broker has blocked the connection.
const BLOCKED_GRACE: Duration = Duration::from_secs(1);

/// How long to wait for a connection to close gracefully.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The upper bound for a batch's timeout, so that computing the deadline cannot overflow.
const MAX_TIMEOUT: Duration = Duration::from_hours(24);

/// The advice for messages that have been written to a blocked or unresponsive connection.
const ABANDONED_ADVICE: &str = "RabbitMQ consumers must deduplicate by event id";

/// Publishes messages and waits until they are confirmed.
pub(crate) struct Publisher {
    pub(crate) broker: Broker,
    /// A fanout exchange to declare on each new channel before it is used.
    pub(crate) fanout_exchange: Option<ShortString>,
    pool: Mutex<Option<ChannelPool>>,
    /// Held while connecting, so that concurrent batches open only one connection.
    connect_lock: tokio::sync::Mutex<()>,
}

/// The current connection and its reusable channels.
struct ChannelPool {
    connection: Arc<Connection>,
    /// Channels that have no outstanding confirms.
    idle: Vec<Channel>,
    /// Detects the shutdown of the tokio runtime that performs the connection's I/O, which the
    /// connection itself does not notice. A task on that runtime holds the receiver, so `is_closed`
    /// returns `true` after the shutdown.
    runtime_alive: oneshot::Sender<()>,
}

/// The settings that all messages of one [`Publisher::publish_batch`] call share.
struct BatchSettings {
    exchange: ShortString,
    timeout: Duration,
    deadline: Instant,
    limits: BatchLimits,
}

/// A message that has no result yet.
struct Outgoing<'a, M> {
    /// The position of the message's result.
    index: usize,
    /// `None` for a wakeup's signal.
    event: Option<&'a M>,
    message: Message,
}

impl<M: OutboxEvent> Outgoing<'_, M> {
    fn may_start(&self, limits: &BatchLimits) -> bool {
        self.event.is_none_or(|event| limits.may_start(event))
    }

    fn report_failure(&self, limits: &BatchLimits, error: &DeliveryError) {
        if let Some(event) = self.event {
            limits.report_failure(event, error);
        }
    }
}

impl fmt::Debug for Publisher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.broker.fmt(f)
    }
}

impl Publisher {
    pub(crate) fn new(broker: Broker) -> Self {
        Self {
            broker,
            fanout_exchange: None,
            pool: Mutex::default(),
            connect_lock: tokio::sync::Mutex::default(),
        }
    }

    /// Publishes a wakeup's signal to `exchange`. `timeout` includes the time to connect.
    ///
    /// # Cancel safety
    /// If this is cancelled, the message may or may not have arrived. Later calls are unaffected.
    pub(crate) async fn publish_signal(
        &self,
        exchange: &str,
        message: Message,
        timeout: Duration,
    ) -> Result<(), DeliveryError> {
        let signal = Outgoing::<outbox::Model> {
            index: 0,
            event: None,
            message,
        };
        let limits = BatchLimits::new(1, timeout);
        let exchange = short_string(exchange)?;
        let results = self.publish_batch(exchange, vec![signal], limits).await;
        results
            .into_iter()
            .try_for_each(|(_, result)| result.map(drop))
    }

    /// Publishes the messages of `batch` to `exchange` concurrently, and returns one result per
    /// event, in order.
    ///
    /// An error in `batch` is passed through as that event's result. `limits.timeout` bounds the
    /// whole call, including the time to connect.
    ///
    /// Reports an outage to `limits` without waiting for the rest of the batch. A message is not
    /// sent or resent if [`BatchLimits::may_start`] returns `false` for its event.
    ///
    /// # Cancel safety
    /// If this is cancelled, the messages may or may not have arrived. Later calls are unaffected.
    pub(crate) async fn publish_events<M: OutboxEvent>(
        &self,
        exchange: &str,
        batch: Vec<(&M, Result<Message, DeliveryError>)>,
        limits: BatchLimits,
    ) -> Vec<DeliveryResult> {
        let exchange = match short_string(exchange) {
            Ok(exchange) => exchange,
            Err(error) => return fail_all(&batch, || DeliveryError::failed(error.to_string())),
        };
        let mut messages = Vec::with_capacity(batch.len());
        let mut results = Vec::with_capacity(batch.len());
        for (index, (event, message)) in batch.into_iter().enumerate() {
            match message {
                Ok(message) => messages.push(Outgoing {
                    index,
                    event: Some(event),
                    message,
                }),
                Err(error) => results.push((index, limits.check_may_start(event).and(Err(error)))),
            }
        }
        results.extend(self.publish_batch(exchange, messages, limits).await);
        in_order(results)
    }

    /// Publishes `messages`, and returns the result of each with its index, in any order.
    async fn publish_batch<M: OutboxEvent>(
        &self,
        exchange: ShortString,
        messages: Vec<Outgoing<'_, M>>,
        mut limits: BatchLimits,
    ) -> Indexed<DeliveryResult> {
        // The relay's next batch cannot start until this permit and all its clones are dropped.
        let mut permit = limits.permit.take();
        let timeout = limits.timeout.min(MAX_TIMEOUT);
        let settings = BatchSettings {
            exchange,
            timeout,
            deadline: Instant::now() + timeout,
            limits,
        };
        // Hold the `Arc` of this publisher's send semaphore until this call returns, without
        // acquiring the semaphore. Once `permit` is dropped, the relay counts each such `Arc` as a
        // batch that only waits for confirms, and may start one additional batch for it.
        let _send_semaphore = permit
            .as_ref()
            .map(|permit| permit.send_semaphore(std::ptr::from_ref(self).addr()));
        let mut results = Vec::with_capacity(messages.len());
        let mut groups = vec![messages];
        while let Some(group) = groups.pop() {
            if group.is_empty() {
                continue;
            }
            let outcomes = self.publish_group(&settings, &group, permit.take()).await;
            let mut ambiguous = Vec::new();
            for (outgoing, outcome) in group.into_iter().zip(outcomes) {
                let index = outgoing.index;
                match outcome {
                    Outcome::Confirmed => results.push((index, Ok(Receipt::default()))),
                    Outcome::Failed(error) => {
                        let error = DeliveryError::from(error);
                        outgoing.report_failure(&settings.limits, &error);
                        results.push((index, Err(error)));
                    }
                    Outcome::Ambiguous => ambiguous.push(outgoing),
                }
            }
            // The broker rejected one of the `ambiguous` messages without reporting which. Resend
            // them in halves to isolate that message. This terminates, because the outcome of a
            // single message is never ambiguous.
            let second_half = ambiguous.split_off(ambiguous.len() / 2);
            groups.extend([second_half, ambiguous]);
        }
        results
    }

    /// Publishes `messages` once, on one channel, and returns their outcomes in order.
    ///
    /// Drops `permit` when all messages are written, so that the relay can start its next batch.
    async fn publish_group<M: OutboxEvent>(
        &self,
        settings: &BatchSettings,
        messages: &[Outgoing<'_, M>],
        permit: Option<BatchPermit>,
    ) -> Vec<Outcome> {
        let limits = &settings.limits;
        let fail_group = |error| vec![Outcome::Failed(error); messages.len()];
        if Instant::now() >= settings.deadline {
            return fail_group(PublishError::Unconfirmed(settings.timeout));
        }
        // Do not wait for a connection if no message may be sent.
        let Some(first) = messages
            .iter()
            .position(|outgoing| outgoing.may_start(limits))
        else {
            return fail_group(PublishError::NotStarted);
        };
        let acquiring = timeout_at(settings.deadline, self.acquire_channel());
        let acquired = acquiring.await.unwrap_or_else(|_| {
            self.discard_connection();
            Err(PublishError::ChannelTimedOut(settings.timeout))
        });
        let (connection, channel) = match acquired {
            Ok(acquired) => acquired,
            Err(error) => {
                // `first` has waited for the connection, so it reports the outage in any case.
                let mut outcomes = fail_group(error);
                for (index, outgoing) in messages.iter().enumerate() {
                    if index != first && !outgoing.may_start(limits) {
                        outcomes[index] = Outcome::Failed(PublishError::NotStarted);
                    }
                }
                return outcomes;
            }
        };

        let frame_max =
            usize::try_from(connection.configuration().frame_max()).unwrap_or(usize::MAX);
        // An element is `None` while its message is in flight.
        let mut responses: Vec<Option<Response>> = Vec::with_capacity(messages.len());
        let pending = &PendingSends::new(ABANDONED_ADVICE);
        let mut in_flight = FuturesUnordered::new();
        for (index, outgoing) in messages.iter().enumerate() {
            let message = &outgoing.message;
            // An outage may have been reported while this batch waited for its channel, or since
            // the message was first sent.
            let checked = if outgoing.may_start(limits) {
                message.check_frame_size(frame_max)
            } else {
                Err(PublishError::NotStarted)
            };
            if let Err(error) = checked {
                responses.push(Some(Response::Missing(error)));
                continue;
            }
            responses.push(None);
            let publishing = publish_one(&channel, &settings.exchange, message, permit.clone());
            in_flight.push(async move {
                if let Some(event) = outgoing.event {
                    pending.insert(event);
                }
                let response = publishing.await;
                if let Some(event) = outgoing.event {
                    pending.remove(event);
                }
                (index, response)
            });
        }
        drop(permit);

        let mut blocked = pin!(wait_until_blocked(&connection));
        let unconfirmed = PublishError::Unconfirmed(settings.timeout);
        // Collect responses until all have arrived, the broker blocks the connection, or the
        // deadline passes. `pending_error` is the error for any message that is then still in
        // flight.
        let pending_error = loop {
            tokio::select! {
                biased;
                next = in_flight.next() => match next {
                    Some((index, Ok(confirm))) => {
                        // Report a nack at once. The other confirms can take until the deadline,
                        // and the relay would start further batches in the meantime.
                        if matches!(confirm, Confirmation::Nack(_)) {
                            let error = DeliveryError::from(PublishError::Nacked);
                            messages[index].report_failure(limits, &error);
                        }
                        responses[index] = Some(Response::Confirm(confirm));
                    }
                    Some((index, Err(error))) => responses[index] = Some(Response::Error(error)),
                    None => break unconfirmed,
                },
                () = &mut blocked => break PublishError::Blocked,
                () = tokio::time::sleep_until(settings.deadline) => break unconfirmed,
            }
        };
        drop(in_flight);

        // Check whether every message that was sent has a confirm. So far, `Missing` marks only the
        // messages that failed the checks above, and those were never sent.
        let has_all_confirms = responses
            .iter()
            .all(|response| matches!(response, Some(Response::Missing(_) | Response::Confirm(_))));
        // An AMQP soft error means that the broker closed the channel but not the connection.
        let is_channel_closed = responses.iter().any(|response| match response {
            Some(Response::Error(error)) => error.is_amqp_soft_error(),
            _ => false,
        });
        if has_all_confirms {
            self.release_channel(&connection, channel);
        } else if !is_channel_closed && !matches!(pending_error, PublishError::Blocked) {
            // Confirms are missing, and neither a closed channel nor a blocked connection explains
            // it. Reconnect, because the connection may be dead even if lapin reports it as
            // connected.
            self.discard_connection();
        }

        let ids: Vec<&ShortString> = messages
            .iter()
            .map(|outgoing| &outgoing.message.id)
            .collect();
        let responses = responses
            .into_iter()
            .map(|response| response.unwrap_or_else(|| Response::Missing(pending_error.clone())))
            .collect();
        classify(&ids, responses, has_all_confirms)
    }

    /// Returns an idle or new channel in confirm mode, together with its connection.
    async fn acquire_channel(&self) -> Result<(Arc<Connection>, Channel), PublishError> {
        let connection = self
            .get_or_connect()
            .await
            .map_err(PublishError::Unreachable)?;
        if connection.status().blocked() {
            return Err(PublishError::Blocked);
        }
        if let Some(channel) = self.take_idle_channel(&connection) {
            return Ok((connection, channel));
        }
        let opened = tokio::select! {
            biased;
            opened = self.open_channel(&connection) => opened,
            () = wait_until_blocked(&connection) => return Err(PublishError::Blocked),
        };
        match opened {
            Ok(channel) => Ok((connection, channel)),
            Err(error) => {
                self.discard_connection();
                Err(PublishError::Unreachable(error))
            }
        }
    }

    /// Opens a channel in confirm mode, and declares the fanout exchange if there is one.
    async fn open_channel(&self, connection: &Connection) -> lapin::Result<Channel> {
        let channel = connection.create_channel().await?;
        channel
            .confirm_select(ConfirmSelectOptions::default())
            .await?;
        if let Some(exchange) = &self.fanout_exchange {
            declare_fanout(&channel, exchange).await?;
        }
        Ok(channel)
    }

    /// Returns the current connection, and connects first if there is none or it was lost.
    async fn get_or_connect(&self) -> lapin::Result<Arc<Connection>> {
        if let Some(connection) = self.live_connection() {
            return Ok(connection);
        }
        let _connecting = self.connect_lock.lock().await;
        // Another batch may have connected while this one waited for the lock.
        if let Some(connection) = self.live_connection() {
            return Ok(connection);
        }
        let connection = self.broker.connect().await?;
        let (runtime_alive, receiver) = oneshot::channel();
        // Spawn a task that only holds `receiver`. If the runtime shuts down, it drops the task,
        // which closes `runtime_alive`. `live_connection` then discards the connection, which needs
        // that runtime for its I/O. The task also ends when the pool is dropped.
        tokio::spawn(receiver);
        *self.pool.lock() = Some(ChannelPool {
            connection: Arc::clone(&connection),
            idle: Vec::new(),
            runtime_alive,
        });
        Ok(connection)
    }

    /// Returns the current connection if it is still usable, and discards it otherwise.
    fn live_connection(&self) -> Option<Arc<Connection>> {
        let mut pool = self.pool.lock();
        pool.take_if(|pool| {
            !pool.connection.status().connected() || pool.runtime_alive.is_closed()
        });
        Some(Arc::clone(&pool.as_ref()?.connection))
    }

    /// Takes an open channel from the pool. Returns `None` if there is none, or if `connection` is
    /// no longer the current connection.
    fn take_idle_channel(&self, connection: &Arc<Connection>) -> Option<Channel> {
        let mut pool = self.pool.lock();
        let pool = (pool.as_mut()).filter(|pool| Arc::ptr_eq(&pool.connection, connection))?;
        // The broker may have closed some of the idle channels.
        std::iter::from_fn(|| pool.idle.pop()).find(|channel| channel.status().connected())
    }

    /// Returns `channel` to the pool, unless `connection` is no longer the current connection.
    fn release_channel(&self, connection: &Arc<Connection>, channel: Channel) {
        if let Some(pool) = self.pool.lock().as_mut()
            && Arc::ptr_eq(&pool.connection, connection)
        {
            pool.idle.push(channel);
        }
    }

    /// Makes the next batch reconnect. Batches that still use the current connection keep it open.
    fn discard_connection(&self) {
        *self.pool.lock() = None;
    }

    /// Closes the connection, unless it belongs to the application. A connection that is still in
    /// use closes when its last batch ends.
    ///
    /// # Cancel safety
    /// This method is cancel safe. If it is cancelled, the connection is still closed.
    pub(crate) async fn close(&self) {
        let pool = self.pool.lock().take();
        let Some(ChannelPool {
            connection, idle, ..
        }) = pool
        else {
            return;
        };
        drop(idle);
        if let Broker::Url(_) = self.broker
            && let Some(connection) = Arc::into_inner(connection)
        {
            // `into_inner` succeeded, so no batch uses the connection and a failure to close it
            // loses no message. 200 is AMQP's reply code for success.
            let closing = connection.close(200, ShortString::default());
            match tokio::time::timeout(CLOSE_TIMEOUT, closing).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => log_close_failure(&error),
                Err(elapsed) => log_close_failure(&elapsed),
            }
        }
    }
}

fn log_close_failure(error: &(dyn std::error::Error + 'static)) {
    tracing::debug!(
        name: "hare.close_failed",
        error = %Chain(error),
        "failed to close the RabbitMQ connection gracefully"
    );
}

/// Publishes a message and waits for the broker's ack or nack.
///
/// Drops `permit` as soon as the message is written, so that waiting for the confirm does not delay
/// the relay's next batch.
async fn publish_one(
    channel: &Channel,
    exchange: &ShortString,
    message: &Message,
    permit: Option<BatchPermit>,
) -> lapin::Result<Confirmation> {
    let options = BasicPublishOptions {
        mandatory: message.is_mandatory,
        immediate: false,
    };
    let confirmation = channel
        .basic_publish(
            exchange.clone(),
            message.routing_key.clone(),
            options,
            &message.body,
            message.properties.clone(),
        )
        .await?;
    drop(permit);
    confirmation.await
}

/// Waits until the broker has blocked the connection and still blocks it [`BLOCKED_GRACE`] later.
///
/// A broker that is low on memory or disk space stops reading from the connection. The grace period
/// lets the broker confirm the messages that it has already read. See
/// <https://www.rabbitmq.com/docs/connection-blocked>.
async fn wait_until_blocked(connection: &Connection) {
    let mut events = pin!(connection.events_listener());
    loop {
        if connection.status().blocked() {
            tokio::time::sleep(BLOCKED_GRACE).await;
            if connection.status().blocked() {
                return;
            }
        }
        if events.next().await.is_none() {
            return std::future::pending().await;
        }
    }
}
