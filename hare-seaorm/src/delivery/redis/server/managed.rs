//! A Redis connection that the library opens on first use, and reopens after it is lost.
//!
//! Invariant: as far as the client can ensure it, no command is executed after a command that was
//! sent later. Redis preserves order only within *one* connection. A connection without a recent
//! reply is therefore checked with `PING`. If the server responds, all earlier commands have been
//! executed and the connection is reused. If the server does not respond, the connection is
//! replaced, as it is after a pipeline times out. The old connection is closed in a way that
//! discards its unsent data.
//!
//! A command that is delayed in the network or in a stalled server can still be executed late, even
//! if its event has since been redelivered or abandoned.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use redis::aio::{MultiplexedConnection, PubSub};
use redis::io::tcp::TcpSettings;
use redis::{
    AsyncConnectionConfig, Client, ConnectionAddr, IntoConnectionInfo, Pipeline, RedisError,
};
use tokio::time::Instant;

use super::error::CommandError;
use super::pipeline::{PipelineSender, Reply, one_reply_per_command};
use super::sentinel::Sentinels;
use crate::delivery::tls::install_default_crypto_provider;

/// A connection whose last reply is older than this is checked with `PING` before it is used.
const MAX_IDLE_WITHOUT_PING: Duration = Duration::from_secs(1);

/// The source of a server's address.
enum Address {
    Fixed(Box<Client>),
    Sentinel(Box<Sentinels>),
}

/// A Redis server, with one lazily opened connection for all commands.
pub(crate) struct RedisServer {
    /// The address, or the reason why the URL is invalid. The reason is a sentence without its
    /// subject, such as "is not valid". Error messages put "the Redis URL" or similar before it.
    address: Result<Address, String>,
    current: tokio::sync::Mutex<Option<OpenConnection>>,
}

impl RedisServer {
    /// Parses `url` without connecting. An invalid URL is reported by `problem` and on use.
    pub(crate) fn from_url(url: &str) -> Self {
        // `nodelay` sends small commands immediately. A linger time of zero discards unsent data
        // when the connection closes, so that abandoned commands do not arrive late. If every
        // command has had its reply, there is no unsent data to lose.
        let settings = TcpSettings::default()
            .set_nodelay(true)
            .set_linger_time(Duration::ZERO);
        if let Some(sentinels) = Sentinels::from_url(url, &settings) {
            return Self::at(sentinels.map(Box::new).map(Address::Sentinel));
        }
        let client = url
            .into_connection_info()
            .and_then(|address| Client::open(address.set_tcp_settings(settings)));
        Self::new(client.map_err(|error| {
            format!(
                "is not valid ({error}): use the form `redis://[user[:password]@]host[:port][/database]`, \
                 or `rediss://` for TLS"
            )
        }))
    }

    pub(crate) fn new(client: Result<Client, String>) -> Self {
        Self::at(client.map(Box::new).map(Address::Fixed))
    }

    /// Makes a server behind Sentinel unavailable while a failover would lose its events.
    pub(super) fn storing_events(mut self) -> Self {
        if let Ok(Address::Sentinel(sentinels)) = &mut self.address {
            sentinels.stores_events = true;
        }
        self
    }

    fn at(address: Result<Address, String>) -> Self {
        Self {
            address,
            current: tokio::sync::Mutex::default(),
        }
    }

    /// Returns a configuration error message if the URL is invalid. `owner` is the public type that
    /// has the URL.
    pub(crate) fn problem(&self, owner: &str) -> Option<String> {
        let problem = self.address.as_ref().err()?;
        Some(format!("the URL of `{owner}` {problem}"))
    }

    /// Returns the client for a new connection, or an error if the URL is invalid or Sentinel names
    /// no primary. If the URL uses TLS, also ensures that rustls has a crypto provider.
    async fn client(&self) -> Result<Client, CommandError> {
        let client = match &self.address {
            Ok(Address::Fixed(client)) => Client::clone(client),
            Ok(Address::Sentinel(sentinels)) => return sentinels.find_primary().await,
            Err(problem) => return Err(CommandError::Failed(format!("the Redis URL {problem}"))),
        };
        if let ConnectionAddr::TcpTls { .. } = client.get_connection_info().addr() {
            install_default_crypto_provider();
        }
        Ok(client)
    }

    /// Sends `commands` as one pipeline, and returns one reply per command, in order. `timeout`
    /// includes the time to connect.
    pub(crate) async fn run(&self, commands: Pipeline, timeout: Duration) -> Vec<Reply> {
        let count = commands.len();
        let mut is_sent = false;
        let sending = async {
            let open = self.get_or_connect(timeout / 2).await?;
            is_sent = true;
            let replies = PipelineSender::send(&open.connection, commands).await;
            *open.last_reply_at.lock() = replies.is_ok().then(Instant::now);
            replies.map_err(|error| CommandError::from_send_error(&error))
        };
        let result = match tokio::time::timeout(timeout, sending).await {
            Ok(result) => result,
            Err(_) if is_sent => Err(CommandError::Unanswered(format!(
                "Redis did not respond within {timeout:?}"
            ))),
            Err(_) => Err(CommandError::Unavailable(format!(
                "the connection to Redis timed out after {timeout:?}"
            ))),
        };
        let replies = one_reply_per_command(result, count);
        let needs_reconnect = |reply: &Reply| {
            matches!(
                reply,
                Err(CommandError::Unanswered(_) | CommandError::Unavailable(_))
            )
        };
        if replies.iter().any(needs_reconnect)
            && let Ok(mut current) = self.current.try_lock()
        {
            // Drop the connection, so that the next pipeline reconnects. The server may have become
            // a read-only replica in a failover. It would then keep rejecting writes on this
            // connection, whereas a new connection reaches the new primary through the same host
            // name or through Sentinel. After a timeout, closing discards the commands that are
            // unsent or paused. Another relay may take over their events, so this cannot wait for
            // the next pipeline.
            *current = None;
        }
        replies
    }

    /// Returns the current connection if it is alive, and opens a new one otherwise. `ping_timeout`
    /// bounds only the liveness check.
    async fn get_or_connect(&self, ping_timeout: Duration) -> Result<OpenConnection, CommandError> {
        let mut current = self.current.lock().await;
        if let Some(open) = &*current
            && open.is_alive(ping_timeout).await
        {
            return Ok(open.clone());
        }
        *current = None;
        let client = self.client().await?;
        // Disable the client's timeouts, because `run` applies a single timeout to connecting and
        // sending together.
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(None)
            .set_response_timeout(None);
        let connection = client
            .get_multiplexed_async_connection_with_config(&config)
            .await
            .map_err(|error| CommandError::from_connect_error(&error))?;
        let open = OpenConnection {
            connection,
            last_reply_at: Arc::new(Mutex::new(Some(Instant::now()))),
        };
        Ok(current.insert(open).clone())
    }

    /// Subscribes to `channel` on a new, dedicated connection.
    pub(crate) async fn subscribe(
        &self,
        channel: &str,
        timeout: Duration,
    ) -> Result<PubSub, CommandError> {
        let subscribing = async {
            let client = self.client().await?;
            let failed = |error: RedisError| CommandError::from_connect_error(&error);
            let mut subscription = client.get_async_pubsub().await.map_err(failed)?;
            subscription.subscribe(channel).await.map_err(failed)?;
            Ok::<_, CommandError>(subscription)
        };
        tokio::time::timeout(timeout, subscribing)
            .await
            .map_err(|_| {
                CommandError::Unavailable(format!(
                    "subscribing to Redis timed out after {timeout:?}"
                ))
            })?
    }

    /// Closes the connection once no pipeline uses it. The next pipeline reconnects.
    pub(crate) async fn close(&self) {
        *self.current.lock().await = None;
    }
}

/// An open connection. It closes when the last clone is dropped.
#[derive(Clone)]
struct OpenConnection {
    connection: MultiplexedConnection,
    /// When the server last responded, or `None` if the last pipeline failed as a whole.
    last_reply_at: Arc<Mutex<Option<Instant>>>,
}

impl OpenConnection {
    /// Returns `true` if the server has responded recently, or responds to a `PING` within
    /// `ping_timeout`.
    async fn is_alive(&self, ping_timeout: Duration) -> bool {
        let last_reply_at = *self.last_reply_at.lock();
        if last_reply_at.is_some_and(|at| at.elapsed() < MAX_IDLE_WITHOUT_PING) {
            return true;
        }
        let mut connection = self.connection.clone();
        let ping = redis::cmd("PING");
        // `send_packed_command` returns an error reply, such as `NOPERM`, as `Ok`. Such a reply
        // also shows that the server is alive: the Redis user may just lack the permission for
        // `PING`.
        tokio::time::timeout(ping_timeout, connection.send_packed_command(&ping))
            .await
            .is_ok_and(|reply| reply.is_ok())
    }
}
