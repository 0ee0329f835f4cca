//! Sends commands on a connection that the application provides.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use redis::{Arg, Cmd, Pipeline};
use tokio::time::Instant;

use super::error::CommandError;
use super::pipeline::{IndexedReplies, PipelineSender, Reply, one_reply_per_command};
use crate::delivery::batch::Indexed;
use crate::delivery::pending::PendingSends;
use crate::delivery::{BatchLimits, DeliveryError};
use crate::outbox::OutboxEvent;

/// The application's connection to a single server. This type never resends a command.
pub(crate) struct NodeConnection {
    connection: Box<dyn PipelineSender>,
    /// Set by a timeout, and cleared when the server replies to a `PING`. The batch that times out
    /// counts as a failed attempt. Later batches count as unavailable, which uses no attempt, for
    /// as long as `PING` gets no reply.
    has_timed_out: AtomicBool,
}

impl NodeConnection {
    pub(super) fn new(connection: impl PipelineSender) -> Self {
        Self {
            connection: Box::new(connection),
            has_timed_out: AtomicBool::new(false),
        }
    }

    /// Sends `commands` as one pipeline, and returns one reply per command, in order.
    pub(super) async fn send_pipeline(&self, commands: Pipeline, timeout: Duration) -> Vec<Reply> {
        let count = commands.len();
        one_reply_per_command(self.try_send_pipeline(commands, timeout).await, count)
    }

    /// Sends `commands`, or returns an error that applies to all of them. After an earlier timeout,
    /// first checks that the server responds to `PING`.
    async fn try_send_pipeline(
        &self,
        commands: Pipeline,
        timeout: Duration,
    ) -> Result<Vec<Reply>, CommandError> {
        let started_at = Instant::now();
        if self.has_timed_out.load(Ordering::Relaxed) {
            self.ping(timeout / 2).await?;
            self.has_timed_out.store(false, Ordering::Relaxed);
        }
        let remaining = timeout.saturating_sub(started_at.elapsed());
        match send_with_timeout(&*self.connection, commands, remaining).await {
            Ok(replies) => replies,
            Err(TimedOut) => {
                self.has_timed_out.store(true, Ordering::Relaxed);
                Err(CommandError::Unanswered(format!(
                    "Redis did not respond within {timeout:?} or the connection's response timeout"
                )))
            }
        }
    }

    /// Checks that the server responds within `timeout`. An error reply counts as a response.
    async fn ping(&self, timeout: Duration) -> Result<(), CommandError> {
        let mut ping = Pipeline::new();
        ping.cmd("PING");
        match send_with_timeout(&*self.connection, ping, timeout).await {
            Ok(replies) => replies.map(drop),
            Err(TimedOut) => Err(CommandError::Unavailable(
                "Redis did not respond to `PING`".to_owned(),
            )),
        }
    }
}

/// The application's connection to a cluster, or a connection of an unknown type.
///
/// The cluster client resends a whole pipeline if any of its commands is redirected. After
/// [`ASK`](https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#ask-redirection)
/// the target node accepts only the pipeline's first command, and executes that command again on
/// each retry. To avoid such duplicates, this type sends each command in a pipeline of its own.
/// Commands for the same Redis key are sent one at a time, which keeps them in order.
///
/// The client also retries `CLUSTERDOWN` and lost connections, by default for minutes, without
/// reporting them. An outage is therefore visible only as a timeout, so this type treats a timeout
/// as an outage.
pub(crate) struct ClusterConnection(Box<dyn PipelineSender>);

impl ClusterConnection {
    pub(super) fn new(connection: impl PipelineSender) -> Self {
        Self(Box::new(connection))
    }

    /// Sends the commands for different Redis keys concurrently, and those for the same key in
    /// order. Each command comes with the index of its event in `events`.
    pub(super) async fn send_commands<M: OutboxEvent>(
        &self,
        commands: Indexed<Cmd>,
        events: &[M],
        limits: &BatchLimits,
        pending: &PendingSends,
    ) -> IndexedReplies {
        let mut by_key: BTreeMap<Vec<u8>, Indexed<Cmd>> = BTreeMap::new();
        for (index, command) in commands {
            // The key is the first argument after the command name.
            let key = match command.args_iter().nth(1) {
                Some(Arg::Simple(key)) => key.to_vec(),
                _ => Vec::new(),
            };
            by_key.entry(key).or_default().push((index, command));
        }
        let send = |commands| self.send_in_order(commands, events, limits, pending);
        let replies_per_key = join_all(by_key.into_values().map(send)).await;
        replies_per_key.into_iter().flatten().collect()
    }

    /// Sends the commands for one key, one at a time. Once the cluster is unavailable, the
    /// remaining commands fail with the same error without being sent. A command is also not sent
    /// if the relay is stopping or has lost the event's lease.
    async fn send_in_order<M: OutboxEvent>(
        &self,
        commands: Indexed<Cmd>,
        events: &[M],
        limits: &BatchLimits,
        pending: &PendingSends,
    ) -> IndexedReplies {
        let mut replies = Vec::with_capacity(commands.len());
        let mut outage: Option<CommandError> = None;
        for (index, command) in commands {
            let reply = if let Some(error) = &outage {
                Err(error.clone().into())
            } else if limits.may_start(&events[index]) {
                // Give each command the full timeout. `send_one` reports a timeout as an outage, so
                // with a shared deadline a long batch would make a healthy cluster look
                // unavailable.
                let reply = self
                    .send_one(command, &events[index], limits.timeout, pending)
                    .await;
                if let Err(error @ CommandError::Unavailable(_)) = &reply {
                    outage = Some(error.clone());
                }
                reply.map_err(Into::into)
            } else {
                Err(DeliveryError::not_started())
            };
            replies.push((index, reply));
        }
        replies
    }

    /// Sends one command. A timeout counts as an outage, because the cluster client keeps retrying
    /// during an outage instead of returning an error.
    async fn send_one(
        &self,
        command: Cmd,
        event: &impl OutboxEvent,
        timeout: Duration,
        pending: &PendingSends,
    ) -> Reply {
        let mut pipeline = Pipeline::new();
        pipeline.add_command(command);
        pending.insert(event);
        let replies = match send_with_timeout(&*self.0, pipeline, timeout).await {
            Ok(replies) => {
                pending.remove(event);
                replies
            }
            Err(TimedOut) => Err(CommandError::Unavailable(
                "Redis did not respond in time: if it is a cluster, check `CLUSTER INFO`"
                    .to_owned(),
            )),
        };
        one_reply_per_command(replies, 1).remove(0)
    }
}

/// The error of [`send_with_timeout`].
struct TimedOut;

/// Sends `commands` and returns the pipeline's result, or [`TimedOut`] if `timeout` or the
/// connection's response timeout elapses first.
async fn send_with_timeout(
    connection: &dyn PipelineSender,
    commands: Pipeline,
    timeout: Duration,
) -> Result<Result<Vec<Reply>, CommandError>, TimedOut> {
    match tokio::time::timeout(timeout, connection.send(commands)).await {
        Err(_) => Err(TimedOut),
        Ok(Err(error)) if error.is_timeout() => Err(TimedOut),
        Ok(replies) => Ok(replies.map_err(|error| CommandError::from_send_error(&error))),
    }
}
