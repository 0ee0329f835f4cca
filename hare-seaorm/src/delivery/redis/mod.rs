//! Appends events to Redis streams, one entry per event.

pub(crate) mod server;

use derive_where::derive_where;
use redis::aio::ConnectionLike;
use redis::{Cmd, Value};
use serde::Serialize;
use uuid::Uuid;

use self::server::{Redis, max_length_problem, xadd};
use super::destination::Destinations;
use super::header_filter::HeaderFilter;
use super::ordering::OrderMonitor;
use super::{
    BatchLimits, DeliveryError, DeliveryResult, HeaderNames, OutboxDelivery, Receipt, deliver_one,
};
use crate::error::ConfigError;
use crate::json::JsonText;
use crate::outbox::OutboxEvent;

/// Appends each event to a Redis stream, by default [one per entity](Self#ordering).
///
/// ```no_run
/// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{OutboxRelay, RedisStreamsDelivery};
///
/// let delivery = RedisStreamsDelivery::new("rediss://shop:password@redis.example.com/0");
/// let relay = OutboxRelay::new(db, delivery).start().await?;
/// # relay.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// Each entry has these fields:
///
/// | Field | Value |
/// |---|---|
/// | `hare-outbox-event-id` | The event id, which consumers use to deduplicate events |
/// | `event` | A JSON object with `id`, `topic`, `ordering_key`, the [forwarded](Self::forward_headers) `headers` and the unmodified `payload` |
/// | `hare-outbox-idempotency-key` | The idempotency key, if the event has one |
///
/// # Delivery guarantees
///
/// An event is delivered when Redis acknowledges the entry. Durability depends on the server's
/// [persistence
/// settings](https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/):
///
/// - With the append-only file and `appendfsync always`, an acknowledged entry survives a crash.
///   With the default `appendfsync everysec`, the last second of entries can be lost.
/// - After a failover, the entries that had not reached the replica are lost.
/// - With a `maxmemory-policy` other than `noeviction`, Redis can evict whole streams.
///
/// A batch is sent as one pipeline, without a transaction. A rejected entry fails only its own
/// event. If the connection is lost, the whole batch is sent again, including the entries that were
/// already stored.
///
/// # Ordering
///
/// A stream stores the events of an ordering key in order, but a duplicate can appear after later
/// events. There is no order between streams, so a captured change goes to its entity's stream:
/// `shop.order.updated` goes to `shop.order`. So does a change of an order's line, if its ordering
/// key starts with `shop.Order:`. So does a custom event with such a key, if its topic starts with
/// `shop.order.`. Any other goes to the stream that its topic names. A stream has no tenant. The
/// delivery logs `hare.order_not_preserved` once if it still sends a key to a second stream.
///
/// A command that has timed out can still be executed. The delivery logs `hare.sends_abandoned`,
/// and closes the connection unless it belongs to the application.
///
/// # Error classification
///
/// | Condition | Classified as |
/// |---|---|
/// | No connection | [Unavailable](DeliveryError::unavailable) |
/// | `BUSY`, `LOADING`, `MISCONF` (such as a full disk), `NOAUTH`, `OOM` | Unavailable |
/// | `MASTERDOWN`, `NOREPLICAS`, `READONLY` | Unavailable |
/// | `CLUSTERDOWN`, `TRYAGAIN` | Unavailable |
/// | `MOVED`, `ASK` (the delivery needs a [cluster connection](Self::with_connection)) | Unavailable |
/// | Any other error reply, such as `WRONGTYPE` or `NOPERM` | [Failed](DeliveryError::failed) |
/// | A single server does not reply within the relay's `delivery_timeout` | Failed |
/// | The server still does not respond when the next batch is sent | Unavailable |
///
/// # Failover and Redis Sentinel
///
/// To follow a failover, create the delivery [from a URL](Self::new). It reconnects after
/// `READONLY`, and resolves the host name again. With a Sentinel URL, it queries the Sentinels for
/// the primary instead:
///
/// ```text
/// redis+sentinel://[user[:password]@]host:port[,host:port]/name[/database]
/// ```
///
/// The hosts are the Sentinels, and `name` is their name for the primary. The user and password are
/// for the primary. For those of the Sentinels, append
/// `?sentinel_username=...&sentinel_password=...`. Percent-encode both passwords. Both users need
/// permission for `ROLE`, and that of the Sentinels also for `SENTINEL MASTERS`. With
/// `rediss+sentinel://`, all connections use TLS. Redis is unavailable while no Sentinel names a
/// working primary.
///
/// **The old primary acknowledges entries until Sentinel demotes it, and then discards them.** This
/// takes about ten seconds after `SENTINEL FAILOVER`, and longer in a network partition. To limit
/// the loss, set
/// [`min-replicas-to-write`](https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/#consistency-under-partitions)
/// on every server. With a Sentinel URL, Redis counts as unavailable while that setting is 0 on the
/// primary. The check is skipped if the user may not run `CONFIG GET`.
///
/// # Redis Cluster
///
/// With a [cluster connection](Self::with_connection), batches are not pipelined. Each stream has
/// one entry in flight at a time, so a slot migration neither duplicates nor reorders entries.
/// Streams are written concurrently, and each receives at most one event per network round trip.
///
/// The cluster client retries `CLUSTERDOWN` without reporting it, so a timeout counts as
/// unavailable and uses no attempt.
#[doc(alias = "XADD")]
#[derive_where(Debug)]
pub struct RedisStreamsDelivery {
    #[derive_where(skip)] // the URL can contain a password
    redis: Redis,
    stream: Destinations,
    max_length: Option<u64>,
    names: HeaderNames,
    order: OrderMonitor,
}

/// The JSON object in the `event` field of a stream entry.
#[derive(Serialize)]
struct EventField<'a> {
    id: Uuid,
    topic: &'a str,
    ordering_key: Option<&'a str>,
    headers: &'a JsonText,
    payload: &'a JsonText,
}

impl RedisStreamsDelivery {
    /// Creates a delivery for the server at `redis://[user[:password]@]host[:port][/database]`.
    ///
    /// Use `rediss://` for TLS with the operating system's root certificates. The delivery connects
    /// when it sends the first event, and reconnects if the connection is lost. It also accepts a
    /// [Sentinel URL](Self#failover-and-redis-sentinel).
    pub fn new(url: impl AsRef<str>) -> Self {
        Self::from_redis(Redis::from_url(url.as_ref()))
    }

    /// Creates a delivery that uses an existing connection, which it never closes.
    ///
    /// For a server without failover, pass a [`ConnectionManager`](redis::aio::ConnectionManager)
    /// or a [`MultiplexedConnection`](redis::aio::MultiplexedConnection). A `MultiplexedConnection`
    /// does not reconnect after the connection is lost.
    ///
    /// **Neither type follows a failover.** A `ConnectionManager` does not reconnect after
    /// `READONLY`, so it stays on the demoted primary and events wait. If the server can fail over,
    /// [use a URL](Self#failover-and-redis-sentinel).
    ///
    /// For Redis Cluster, pass a `redis::cluster_async::ClusterConnection` (feature `cluster-async`
    /// of the `redis` crate). Every type other than the two above, including a wrapper around one
    /// of them, is treated as a [cluster connection](Self#redis-cluster).
    ///
    /// The connection's own response timeout also applies, and defaults to 500 ms. Raise it to the
    /// relay's `delivery_timeout`.
    pub fn with_connection(
        connection: impl ConnectionLike + Clone + Send + Sync + 'static,
    ) -> Self {
        Self::from_redis(Redis::with_connection(connection))
    }

    fn from_redis(redis: Redis) -> Self {
        Self {
            redis,
            stream: Destinations::default(),
            max_length: None,
            names: HeaderNames::default(),
            order: OrderMonitor::new("set the `stream` of `RedisStreamsDelivery`"),
        }
    }

    /// Sets a fixed stream for all events. The default is [one per entity](Self#ordering).
    ///
    /// The name must not be empty.
    #[must_use]
    pub fn stream(mut self, name: impl Into<String>) -> Self {
        self.stream = Destinations::Fixed(name.into());
        self
    }

    /// Sends each event to the stream that its own topic names. A row's insert, update and delete
    /// then go to three streams, so **a consumer can get the delete before the insert**.
    ///
    /// Of this method and [`stream`](Self::stream), the last call applies.
    #[must_use]
    pub fn unordered_destination_per_topic(mut self) -> Self {
        self.stream = Destinations::PerTopic;
        self
    }

    /// Gives each tenant of an entity its own stream, such as `shop.order.7`.
    ///
    /// A custom event keeps the `{tenant}` in its topic. A tenant is percent-encoded, with a dot
    /// for each `%`. If that is too long, it is hashed. An event without a tenant goes to
    /// `shop.order`, so **give a tenant to every entity and custom event that shares a key**.
    ///
    /// Of this method and [`stream`](Self::stream), the last call applies.
    #[must_use]
    pub fn destination_per_tenant(mut self) -> Self {
        self.stream = Destinations::PerTenant;
        self
    }

    /// Trims the stream to about `entries` entries after each write, removing the oldest first.
    ///
    /// The length must be at least 1. By default, streams are not trimmed. A stream can be somewhat
    /// longer than `entries`, because Redis
    /// [removes whole nodes](https://redis.io/docs/latest/commands/xtrim/).
    ///
    /// **Trimmed entries are lost to every consumer that has not read them**, including consumer
    /// groups. The relay has already marked them as published. Choose a length that covers the
    /// longest expected consumer outage.
    #[doc(alias = "MAXLEN", alias = "trim")]
    #[must_use]
    pub fn max_length(mut self, entries: u64) -> Self {
        self.max_length = Some(entries);
        self
    }

    /// Sets the name prefix of the fields for the event id and the idempotency key. The default is
    /// `hare-outbox-`.
    #[must_use]
    pub fn header_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.names.prefix = prefix.into();
        self
    }

    /// Sends only the listed headers of each event. By default, all of them are sent.
    ///
    /// The library's headers are always sent. See [`HeaderNames`](HeaderNames#allow-list) for how
    /// names are matched and validated.
    ///
    /// The list applies to the `headers` object in the `event` field.
    #[doc(alias = "allow-list", alias = "filter headers")]
    #[must_use]
    pub fn forward_headers(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.names.filter = HeaderFilter::only(names);
        self
    }

    /// Builds the `XADD` command that appends `event` to its stream.
    fn build_command<M: OutboxEvent>(&self, event: &M) -> Result<Cmd, DeliveryError> {
        let headers = self.names.filter.apply(event.headers())?;
        let field = EventField {
            id: event.id(),
            topic: event.topic(),
            ordering_key: event.ordering_key(),
            headers: &headers,
            payload: event.payload(),
        };
        let json = serde_json::to_vec(&field).map_err(DeliveryError::failed)?;
        let stream = self.stream.of(event);
        if self.stream.follow_keys() {
            self.order.record(event, &stream);
        }
        let mut command = xadd(&stream, self.max_length);
        command
            .arg(self.names.event_id())
            .arg(event.id().to_string());
        command.arg("event").arg(json);
        if let Some(key) = event.idempotency_key() {
            command.arg(self.names.idempotency_key()).arg(key);
        }
        Ok(command)
    }
}

/// Returns a receipt if `reply` is an entry id, which is what a successful `XADD` returns.
fn parse_reply(reply: Value) -> DeliveryResult {
    match reply {
        Value::BulkString(_) | Value::SimpleString(_) => Ok(Receipt::default()),
        _ => Err(DeliveryError::failed(
            "Redis did not return an entry id for `XADD`",
        )),
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for RedisStreamsDelivery {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        deliver_one(self, event).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        let build_command = |event: &M| self.build_command(event);
        self.redis
            .deliver(events, &limits, build_command, parse_reply)
            .await
    }

    fn check(&self) -> Result<(), ConfigError> {
        let mut problems = Vec::from_iter(self.redis.problem("RedisStreamsDelivery"));
        if self.stream == Destinations::Fixed(String::new()) {
            let problem = "the `stream` of `RedisStreamsDelivery` is empty: set a name, or omit it";
            problems.push(problem.to_owned());
        }
        problems.extend(max_length_problem("RedisStreamsDelivery", self.max_length));
        problems.extend(self.names.filter.problems());
        ConfigError::check(problems)
    }

    async fn close(&self) -> Result<(), DeliveryError> {
        self.redis.close().await;
        Ok(())
    }
}
