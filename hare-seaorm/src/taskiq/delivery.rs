//! Delivers tasks to Redis or RabbitMQ in the same format as taskiq's Python client.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Connection};
use redis::aio::ConnectionLike;
use redis::{Cmd, Value};

use super::message::TaskMessage;
use crate::delivery::header_filter::HeaderFilter;
use crate::delivery::ordering::OrderMonitor;
use crate::delivery::rabbitmq::amqp::{
    Broker, MAX_NAME_LEN, Message, PERSISTENT, Publisher, name_problem, short_string,
};
use crate::delivery::redis::server::{Redis, max_length_problem, xadd};
use crate::delivery::{
    BatchLimits, DeliveryError, DeliveryResult, HeaderNames, OutboxDelivery, Receipt, deliver_one,
};
use crate::error::ConfigError;
use crate::outbox::OutboxEvent;

/// The label that routes a task to a queue other than the default.
const QUEUE_LABEL: &str = "queue_name";

/// Headers that RabbitMQ uses for routing: <https://www.rabbitmq.com/docs/sender-selected>.
///
/// RabbitMQ closes the channel if one of these headers holds a string, so labels with these names
/// are not copied into the headers.
const RABBITMQ_ROUTING_HEADERS: [&str; 2] = ["CC", "BCC"];

/// Sends tasks to the broker of [`taskiq`](crate::taskiq) workers.
///
/// | taskiq broker | Constructor |
/// |---|---|
/// | `ListQueueBroker` | [`redis_list`](Self::redis_list) |
/// | `RedisStreamBroker` | [`redis_stream`](Self::redis_stream) |
/// | `AioPikaBroker` | [`rabbitmq`](Self::rabbitmq) |
///
/// An event whose payload is not a task fails. Other errors are classified as for
/// [`RedisStreamsDelivery`](crate::RedisStreamsDelivery) and
/// [`RabbitMqDelivery`](crate::RabbitMqDelivery).
///
/// # Setup
///
/// Start the workers once before you send the first task, because they create their queues on
/// startup. RabbitMQ rejects tasks while the exchange or queue is missing. The consumer group of a
/// `RedisStreamBroker` skips tasks that were added before it was created, unless you set
/// `consumer_id="0"`.
///
/// # Routing, priority and delay labels
///
/// | Label | Broker | Effect |
/// |---|---|---|
/// | `queue_name` | Redis | Sends the task to that queue |
/// | `queue_name` | RabbitMQ | The same, with [`queue_by_label`](Self::queue_by_label) |
/// | `priority` | RabbitMQ | Sets the message priority, from 0 to 255 |
/// | `delay` | RabbitMQ | Holds the task in the [`delay_queue`](Self::delay_queue) for that many seconds |
///
/// These labels can reorder the tasks of an ordering key. The delivery logs
/// `hare.order_not_preserved` once if it sends a key to a second queue or with a second priority.
///
/// To delay a task on any broker, set [`not_before`](crate::OutboxMessage::not_before) on its
/// event.
#[doc(alias = "python", alias = "task queue")]
pub struct TaskiqDelivery {
    transport: Transport,
    queue: String,
    max_length: Option<u64>,
    exchange: Option<String>,
    delay_queue: Option<String>,
    routes_by_label: bool,
    /// Selects the headers that become labels. `None` sends only the ordering key.
    headers: Option<HeaderNames>,
    order: OrderMonitor,
}

/// The kind of taskiq broker, with the client that connects to it.
enum Transport {
    RedisList(Redis),
    RedisStream(Redis),
    RabbitMq(Publisher),
}

/// How a task reaches its queue on RabbitMQ.
#[derive(Clone, Copy)]
enum Route {
    /// Through the configured exchange.
    Immediate,
    /// Through the delay queue, which holds the message until it expires.
    Delayed,
}

impl TaskiqDelivery {
    /// Creates a delivery for a `ListQueueBroker` on the Redis server at `url`.
    ///
    /// The URL has the form `redis://[user[:password]@]host[:port][/database]`. Use `rediss://` for
    /// TLS. A [Sentinel URL](crate::RedisStreamsDelivery#failover-and-redis-sentinel) also works.
    ///
    /// With redis-py 8, pass `socket_timeout=None` to the broker. Otherwise an idle worker exits
    /// every five seconds.
    pub fn redis_list(url: impl AsRef<str>) -> Self {
        Self::with_transport(Transport::RedisList(Redis::from_url(url.as_ref())))
    }

    /// Like [`redis_list`](Self::redis_list), but uses an existing connection.
    ///
    /// A connection to a single server does not follow a failover.
    /// See [`RedisStreamsDelivery::with_connection`](crate::RedisStreamsDelivery::with_connection).
    pub fn redis_list_with(
        connection: impl ConnectionLike + Clone + Send + Sync + 'static,
    ) -> Self {
        Self::with_transport(Transport::RedisList(Redis::with_connection(connection)))
    }

    /// Creates a delivery for a `RedisStreamBroker` on the Redis server at `url`.
    ///
    /// The URL has the same form as for [`redis_list`](Self::redis_list).
    pub fn redis_stream(url: impl AsRef<str>) -> Self {
        Self::with_transport(Transport::RedisStream(Redis::from_url(url.as_ref())))
    }

    /// Like [`redis_stream`](Self::redis_stream), but uses an existing connection.
    ///
    /// A connection to a single server does not follow a failover.
    /// See [`RedisStreamsDelivery::with_connection`](crate::RedisStreamsDelivery::with_connection).
    pub fn redis_stream_with(
        connection: impl ConnectionLike + Clone + Send + Sync + 'static,
    ) -> Self {
        Self::with_transport(Transport::RedisStream(Redis::with_connection(connection)))
    }

    /// Creates a delivery for an `AioPikaBroker` on the RabbitMQ server at `url`.
    ///
    /// The URL has the form `amqp://user:password@host:5672/vhost`. Use `amqps://` for TLS. Write
    /// the virtual host `/` as `%2f`.
    pub fn rabbitmq(url: &str) -> Self {
        Self::with_transport(Transport::RabbitMq(Publisher::new(Broker::from_url(url))))
    }

    /// Like [`rabbitmq`](Self::rabbitmq), but uses an existing connection.
    ///
    /// See [`RabbitMqDelivery::with_connection`](crate::RabbitMqDelivery::with_connection).
    pub fn rabbitmq_with(connection: Arc<Connection>) -> Self {
        Self::with_transport(Transport::RabbitMq(Publisher::new(Broker::External(
            connection,
        ))))
    }

    /// Creates a delivery with the default options.
    fn with_transport(transport: Transport) -> Self {
        Self {
            transport,
            queue: "taskiq".to_owned(),
            max_length: None,
            exchange: None,
            delay_queue: None,
            routes_by_label: false,
            headers: None,
            order: OrderMonitor::new(
                "give the tasks of a key the same `queue_name`, `priority` and `delay` labels",
            ),
        }
    }

    /// Sets the queue that the workers consume.
    ///
    /// On Redis, this is the broker's `queue_name`. On RabbitMQ, it is the `routing_key` of the
    /// `Queue`, or its `name` if it has no routing key. It must not be empty. The default is
    /// `taskiq`, as in taskiq itself.
    #[must_use]
    pub fn queue(mut self, name: impl Into<String>) -> Self {
        self.queue = name.into();
        self
    }

    /// Trims the stream to approximately `entries` entries whenever a task is added.
    ///
    /// This option is only for a `RedisStreamBroker` and corresponds to its `maxlen`. The value
    /// must be at least 1. By default, neither this delivery nor taskiq trims the stream.
    ///
    /// **A task that is trimmed before a worker has read it is lost.**
    #[doc(alias = "maxlen")]
    #[must_use]
    pub fn max_length(mut self, entries: u64) -> Self {
        self.max_length = Some(entries);
        self
    }

    /// Sets the `name` of the `Exchange` of an `AioPikaBroker`.
    ///
    /// The name can have at most 255 bytes. The default is `taskiq`, as in taskiq itself.
    #[must_use]
    pub fn exchange(mut self, name: impl Into<String>) -> Self {
        self.exchange = Some(name.into());
        self
    }

    /// Routes tasks by their `queue_name` label, for an `AioPikaBroker` with several `task_queues`.
    ///
    /// Tasks without that label go to [`queue`](Self::queue). By default, the label is ignored and
    /// all tasks go to `queue`, as they do in taskiq when the broker has a single queue.
    #[must_use]
    pub fn queue_by_label(mut self) -> Self {
        self.routes_by_label = true;
        self
    }

    /// Sets the queue for tasks that have a `delay` label, for an `AioPikaBroker`.
    ///
    /// Pass the `name` of the broker's `delay_queue`, not its `routing_key`. By default there is no
    /// delay queue and such tasks fail, as they do in taskiq. RabbitMQ's delayed message plugin is
    /// not supported.
    #[must_use]
    pub fn delay_queue(mut self, name: impl Into<String>) -> Self {
        self.delay_queue = Some(name.into());
        self
    }

    /// Sends the listed headers of each event, and the library's headers, as `str` labels.
    ///
    /// Unlike other deliveries, this one sends only the ordering key by default, because labels
    /// control how taskiq runs a task. A listed header such as `priority` has the
    /// [effect of that label](Self#routing-priority-and-delay-labels). If the task has its own
    /// label of the same name, that label takes precedence.
    ///
    /// See [`HeaderNames`](HeaderNames#allow-list) for how names are matched and validated.
    ///
    /// ```
    /// use hare_seaorm::{OutboxDelivery, TaskiqDelivery};
    ///
    /// let delivery =
    ///     TaskiqDelivery::redis_stream("redis://localhost").forward_headers(["traceparent"]);
    /// # fn is_delivery(_: &impl OutboxDelivery) {} is_delivery(&delivery);
    /// ```
    #[doc(alias = "allow-list", alias = "filter headers")]
    #[must_use]
    pub fn forward_headers(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.headers = Some(HeaderNames {
            filter: HeaderFilter::only(names),
            ..HeaderNames::default()
        });
        self
    }

    /// Returns the task in `event`, with the forwarded headers as additional labels.
    fn build_task<M: OutboxEvent>(&self, event: &M) -> Result<TaskMessage, DeliveryError> {
        let mut task = TaskMessage::from_event(event)?;
        let headers = match &self.headers {
            Some(names) => names.headers_of(event)?,
            None => Vec::from_iter(HeaderNames::default().ordering_key_header(event)),
        };
        for (name, value) in headers {
            task.add_default_label(name, value);
        }
        Ok(task)
    }

    /// Returns the Redis command that adds the task in `event` to its list or stream.
    fn redis_command<M: OutboxEvent>(&self, event: &M) -> Result<Cmd, DeliveryError> {
        let task = self.build_task(event)?;
        let queue = task.label(QUEUE_LABEL).unwrap_or(&self.queue);
        self.order.record(event, queue);
        if let Transport::RedisList(_) = self.transport {
            // Workers pop from the right, so pushing on the left keeps the tasks in order.
            return Ok(Cmd::lpush(queue, task.to_json()?));
        }
        let mut command = xadd(queue, self.max_length);
        command.arg("data").arg(task.to_json()?);
        Ok(command)
    }

    /// Publishes the tasks in `events` to RabbitMQ, and returns one result per event, in order.
    ///
    /// Immediate and delayed tasks go to different exchanges, so they are published as two
    /// concurrent batches.
    async fn publish_to_rabbitmq<M: OutboxEvent>(
        &self,
        publisher: &Publisher,
        events: &[M],
        limits: BatchLimits,
    ) -> Vec<DeliveryResult> {
        let mut immediate = Vec::new();
        let mut delayed = Vec::new();
        let mut routes = Vec::with_capacity(events.len());
        for event in events {
            let (route, message) = match self.rabbitmq_message(event) {
                Ok((route, message)) => (route, Ok(message)),
                // Add the error to the immediate batch, so that this event still gets a result.
                // The publisher sends nothing for an `Err` entry and returns it unchanged, so
                // either batch would do.
                Err(error) => (Route::Immediate, Err(error)),
            };
            routes.push(route);
            match route {
                Route::Immediate => immediate.push((event, message)),
                Route::Delayed => delayed.push((event, message)),
            }
        }
        let exchange = self.exchange.as_deref().unwrap_or("taskiq");
        // Publish delayed tasks to the default exchange, whose name is empty and which routes by
        // queue name. The delay queue is not bound to any other exchange.
        let (immediate_results, delayed_results) = join(
            publisher.publish_events(exchange, immediate, limits.clone()),
            publisher.publish_events("", delayed, limits),
        )
        .await;
        let mut immediate_results = immediate_results.into_iter();
        let mut delayed_results = delayed_results.into_iter();
        routes
            .into_iter()
            .filter_map(|route| match route {
                Route::Immediate => immediate_results.next(),
                Route::Delayed => delayed_results.next(),
            })
            .collect()
    }

    /// Builds the RabbitMQ message for the task in `event`, and chooses its route.
    ///
    /// The `queue_name`, `priority` and `delay` labels are applied as described on
    /// [`TaskiqDelivery`].
    fn rabbitmq_message<M: OutboxEvent>(
        &self,
        event: &M,
    ) -> Result<(Route, Message), DeliveryError> {
        let task = self.build_task(event)?;
        let id = task.task_id.to_string();
        let headers = rabbitmq_headers(&task, &id)?;
        let mut properties = BasicProperties::default()
            .with_delivery_mode(PERSISTENT)
            .with_headers(headers);
        if let Some(priority) = task.numeric_label("priority") {
            properties = properties.with_priority(validate_priority(priority)?);
        }
        let mut route = Route::Immediate;
        let mut routing_key = match task.label(QUEUE_LABEL) {
            Some(queue) if self.routes_by_label => queue,
            _ => self.queue.as_str(),
        };
        if let Some(seconds) = task.numeric_label("delay") {
            let delay = validate_delay(seconds)?;
            properties = properties.with_expiration(short_string(&delay.as_millis().to_string())?);
            route = Route::Delayed;
            routing_key = self.delay_queue.as_deref().ok_or_else(|| {
                DeliveryError::failed(
                    "the task has a `delay` label, but `TaskiqDelivery` has no `delay_queue`; set one, or \
                     delay the event with `not_before`",
                )
            })?;
        }
        match properties.priority() {
            None => self.order.record(event, routing_key),
            Some(priority) => {
                let destination = format!("{routing_key} (priority {priority})");
                self.order.record(event, &destination);
            }
        }
        let message = Message::new(&id, routing_key, properties, task.to_json()?)?;
        Ok((route, message))
    }
}

/// Returns the RabbitMQ headers of a task: its id, its name and its labels. Labels named in
/// [`RABBITMQ_ROUTING_HEADERS`] are left out.
fn rabbitmq_headers(task: &TaskMessage, task_id: &str) -> Result<FieldTable, DeliveryError> {
    let identity = [("task_id", task_id), ("task_name", task.task_name.as_str())];
    let labels = task.labels.iter().map(|(name, value)| (&**name, &**value));
    let mut headers = FieldTable::default();
    for (name, value) in identity.into_iter().chain(labels) {
        if !RABBITMQ_ROUTING_HEADERS.contains(&name) {
            headers.insert(short_string(name)?, AMQPValue::LongString(value.into()));
        }
    }
    Ok(headers)
}

/// Returns an empty receipt if `reply` confirms that Redis has stored the task.
///
/// `LPUSH` replies with the length of the list, and `XADD` with the id of the new entry.
fn receipt_from_redis_reply(reply: Value) -> DeliveryResult {
    match reply {
        Value::Int(_) | Value::BulkString(_) | Value::SimpleString(_) => Ok(Receipt::default()),
        _ => Err(DeliveryError::failed("Redis did not confirm the task")),
    }
}

/// Converts the `priority` label into an AMQP priority, or fails if it is out of range.
fn validate_priority(priority: i64) -> Result<u8, DeliveryError> {
    u8::try_from(priority).map_err(|_| {
        DeliveryError::failed(format!(
            "the label `priority` is {priority}; it must be from 0 to 255"
        ))
    })
}

/// Converts the value of the `delay` label into a duration, or fails if it is negative, NaN or too
/// large.
fn validate_delay(seconds: f64) -> Result<Duration, DeliveryError> {
    Duration::try_from_secs_f64(seconds).map_err(|_| {
        DeliveryError::failed(format!(
            "the label `delay` is {seconds}; it must be a number of seconds, 0 or more"
        ))
    })
}

impl fmt::Debug for TaskiqDelivery {
    /// Omits the URL, which may contain a password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let broker = match &self.transport {
            Transport::RedisList(_) => "Redis list",
            Transport::RedisStream(_) => "Redis stream",
            Transport::RabbitMq(_) => "RabbitMQ",
        };
        f.debug_struct("TaskiqDelivery")
            .field("broker", &broker)
            .field("queue", &self.queue)
            .field("exchange", &self.exchange)
            .field("delay_queue", &self.delay_queue)
            .finish_non_exhaustive()
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for TaskiqDelivery {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        deliver_one(self, event).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        match &self.transport {
            Transport::RedisList(redis) | Transport::RedisStream(redis) => {
                let build_command = |event: &M| self.redis_command(event);
                redis
                    .deliver(events, &limits, build_command, receipt_from_redis_reply)
                    .await
            }
            Transport::RabbitMq(publisher) => {
                self.publish_to_rabbitmq(publisher, events, limits).await
            }
        }
    }

    fn check(&self) -> Result<(), ConfigError> {
        let mut problems = Vec::new();
        // The options that name a queue or an exchange, as (option, value) pairs.
        let mut name_options = vec![("queue", &self.queue)];
        match &self.transport {
            Transport::RedisList(redis) | Transport::RedisStream(redis) => {
                problems.extend(redis.problem("TaskiqDelivery"));
                if self.exchange.is_some() || self.delay_queue.is_some() || self.routes_by_label {
                    problems.push(
                        "`exchange`, `delay_queue` and `queue_by_label` of `TaskiqDelivery` are only for \
                         RabbitMQ; remove them when using Redis"
                            .to_owned(),
                    );
                }
            }
            Transport::RabbitMq(publisher) => {
                problems.extend(publisher.broker.problem("TaskiqDelivery"));
                name_options.extend(self.exchange.iter().map(|name| ("exchange", name)));
                name_options.extend(self.delay_queue.iter().map(|name| ("delay_queue", name)));
                for (option, name) in &name_options {
                    problems.extend(name_problem("TaskiqDelivery", option, name, MAX_NAME_LEN));
                }
            }
        }
        for (option, name) in name_options {
            if name.is_empty() {
                problems.push(format!(
                    "the `{option}` of `TaskiqDelivery` is empty; use the workers' value, or omit the option"
                ));
            }
        }
        if let Transport::RedisStream(_) = self.transport {
            problems.extend(max_length_problem("TaskiqDelivery", self.max_length));
        } else if self.max_length.is_some() {
            problems.push(
                "the `max_length` of `TaskiqDelivery` is only for Redis streams; remove it"
                    .to_owned(),
            );
        }
        if let Some(headers) = &self.headers {
            problems.extend(headers.filter.problems());
        }
        ConfigError::check(problems)
    }

    async fn close(&self) -> Result<(), DeliveryError> {
        match &self.transport {
            Transport::RedisList(redis) | Transport::RedisStream(redis) => redis.close().await,
            Transport::RabbitMq(publisher) => publisher.close().await,
        }
        Ok(())
    }
}
