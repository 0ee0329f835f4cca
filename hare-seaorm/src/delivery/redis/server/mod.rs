//! Sends batches of commands to Redis, for the Redis-based deliveries and for the Redis wakeup,
//! which notifies relays of new events.
//!
//! This module never resends a command. A command without a reply may or may not have been
//! executed, so the caller decides whether to retry it.

mod error;
mod external;
mod managed;
mod pipeline;
mod sentinel;

use std::any::Any;
use std::iter::zip;

use redis::aio::{ConnectionLike, ConnectionManager, MultiplexedConnection};
use redis::{Cmd, Pipeline, Value};

use self::error::CommandError;
use self::external::{ClusterConnection, NodeConnection};
pub(crate) use self::managed::RedisServer;
use self::pipeline::{IndexedReplies, Reply};
use crate::delivery::batch::{DeliveryResult, Indexed, in_order, split_failures};
use crate::delivery::pending::PendingSends;
use crate::delivery::{BatchLimits, DeliveryError};
use crate::outbox::OutboxEvent;

/// The connection on which a delivery sends its commands.
pub(crate) enum Redis {
    /// A connection that the library opens and closes.
    Server(Box<RedisServer>),
    /// The application's connection to a single server.
    Node(NodeConnection),
    /// The application's connection to a cluster, or a connection of an unknown type.
    Cluster(ClusterConnection),
}

impl Redis {
    pub(crate) fn from_url(url: &str) -> Self {
        Self::Server(Box::new(RedisServer::from_url(url).storing_events()))
    }

    /// Wraps the application's connection, which the library never closes.
    pub(crate) fn with_connection(
        connection: impl ConnectionLike + Clone + Send + Sync + 'static,
    ) -> Self {
        // Only these two types are known to be single-server connections. Any other type may wrap a
        // cluster connection, so treat it as a cluster. That mode does not pipeline commands, and
        // also works with a single server.
        let any: &dyn Any = &connection;
        if any.is::<MultiplexedConnection>() || any.is::<ConnectionManager>() {
            Self::Node(NodeConnection::new(connection))
        } else {
            Self::Cluster(ClusterConnection::new(connection))
        }
    }

    /// Returns a configuration error message if the URL is invalid. `owner` is the public type that
    /// has the URL.
    pub(crate) fn problem(&self, owner: &str) -> Option<String> {
        match self {
            Self::Server(server) => server.problem(owner),
            Self::Node(_) | Self::Cluster(_) => None,
        }
    }

    /// Sends one command per event, and returns one result per event, in order. An event is not
    /// sent if `build_command` fails, or if the relay is stopping or has lost the event's lease.
    ///
    /// `parse_reply` converts a successful reply into the event's result. A rejected command fails
    /// only its event. For a single server, `limits.timeout` bounds the whole call, including the
    /// time to connect. For a cluster, it applies to each command.
    ///
    /// # Cancel safety
    /// If this is cancelled, the commands that were sent may or may not be executed.
    pub(crate) async fn deliver<M: OutboxEvent>(
        &self,
        events: &[M],
        limits: &BatchLimits,
        build_command: impl Fn(&M) -> Result<Cmd, DeliveryError>,
        parse_reply: fn(Value) -> DeliveryResult,
    ) -> Vec<DeliveryResult> {
        let (commands, mut results) = split_failures(events.iter().map(|event| {
            limits.check_may_start(event)?;
            build_command(event)
        }));
        let pending = PendingSends::new("Redis consumers must deduplicate by event id");
        let replies = match self {
            _ if commands.is_empty() => Vec::new(),
            Self::Server(server) => {
                let send = |pipeline| server.run(pipeline, limits.timeout);
                send_as_pipeline(commands, events, &pending, send).await
            }
            Self::Node(node) => {
                let send = |pipeline| node.send_pipeline(pipeline, limits.timeout);
                send_as_pipeline(commands, events, &pending, send).await
            }
            Self::Cluster(cluster) => {
                cluster
                    .send_commands(commands, events, limits, &pending)
                    .await
            }
        };
        for (index, reply) in replies {
            results.push((index, reply.and_then(parse_reply)));
        }
        in_order(results)
    }

    /// Closes the connection, unless it belongs to the application. The next batch reconnects.
    pub(crate) async fn close(&self) {
        if let Self::Server(server) = self {
            server.close().await;
        }
    }
}

/// Passes `commands` to `send` as one pipeline, and pairs each reply with the index of its event.
/// The events of unanswered commands remain in `pending`.
async fn send_as_pipeline<Sending: Future<Output = Vec<Reply>>>(
    commands: Indexed<Cmd>,
    events: &[impl OutboxEvent],
    pending: &PendingSends,
    send: impl FnOnce(Pipeline) -> Sending,
) -> IndexedReplies {
    let mut indexes = Vec::new();
    let mut pipeline = Pipeline::new();
    for (index, command) in commands {
        indexes.push(index);
        pipeline.add_command(command);
        pending.insert(&events[index]);
    }
    let mut replies = Vec::with_capacity(indexes.len());
    for (index, reply) in zip(indexes, send(pipeline).await) {
        if !matches!(reply, Err(CommandError::Unanswered(_))) {
            pending.remove(&events[index]);
        }
        replies.push((index, reply.map_err(Into::into)));
    }
    replies
}

/// Starts an `XADD` command for `stream`, to which the caller appends the entry's fields. With
/// `max_length`, the command also trims the stream to about that many entries.
pub(crate) fn xadd(stream: &str, max_length: Option<u64>) -> Cmd {
    let mut command = redis::cmd("XADD");
    let trim = max_length.map(|entries| ("MAXLEN", "~", entries));
    command.arg(stream).arg(trim).arg("*");
    command
}

/// Returns a configuration error message if `max_length` is out of range. `owner` is the public
/// type that has the option.
pub(crate) fn max_length_problem(owner: &str, max_length: Option<u64>) -> Option<String> {
    let entries = max_length.filter(|entries| *entries == 0 || i64::try_from(*entries).is_err())?;
    Some(format!(
        "the `max_length` of `{owner}` is {entries}: it must be from 1 to {}; omit it to keep every entry",
        i64::MAX
    ))
}
