//! Publishes events to NATS JetStream and waits for the streams to acknowledge them.

mod connect;

use std::error::Error as StdError;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use async_nats::connection::State;
use async_nats::jetstream::context::{PublishAckFuture, PublishError, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::publish::PublishAck;
use async_nats::jetstream::{self, Context, ErrorCode};
use async_nats::{Client, HeaderMap, HeaderName, HeaderValue};
use derive_where::derive_where;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use self::connect::{connect, parse_addresses};
use super::batch::{DeliveryResult, fail_all, in_order};
use super::cloud_events::Content;
use super::header_filter::HeaderFilter;
use super::headers::{encoded_name, encoded_value};
use super::limits::response_timeout;
use super::ordering::OrderMonitor;
use super::pending::PendingSends;
use super::{
    BatchLimits, DeliveryError, HeaderNames, OutboxDelivery, Receipt, deduplication_id, deliver_one,
};
use crate::error::ConfigError;
use crate::logs::Chain;
use crate::outbox::OutboxEvent;

/// How often a batch checks that its connection is still up. This is also the delay before retrying
/// a message that the client rejected because too many acknowledgements were pending.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long the server may take to look up the stream for a subject.
const STREAM_LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The advice for messages that the client may still send.
const ABANDONED_ADVICE: &str = "JetStream drops them only within the stream's duplicate window";

/// Publishes each event to NATS JetStream, with the payload as the message body and the topic as
/// the subject.
///
/// ```no_run
/// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{NatsDelivery, OutboxRelay};
///
/// let delivery = NatsDelivery::new("nats://shop:password@nats.example.com").subject_prefix("events");
/// let relay = OutboxRelay::new(db, delivery).start().await?;
/// # relay.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// The delivery does not create streams. Create one for the subjects beforehand, for example with
/// `nats stream add EVENTS --subjects "events.>"`.
///
/// # Deduplication
///
/// Each message has the [event's headers](HeaderNames) and `Nats-Msg-Id`, which is set to the
/// [`deduplication_id`]. JetStream drops a retry that arrives within the stream's [duplicate
/// window](https://docs.nats.io/using-nats/developer/develop_jetstream/model_deep_dive#message-deduplication)
/// (2 minutes by default). Each subscription, replay and catch-up stores an event under its own
/// `Nats-Msg-Id`, so consumers must read the event id from `hare-outbox-event-id`.
///
/// # Delivery guarantees
///
/// An event is delivered when the stream acknowledges it. It is then on disk only if the server has
/// [`sync_interval: always`](https://docs.nats.io/reference/config/jetstream/sync_interval).
///
/// The events of an ordering key are stored in order, but a duplicate can appear after later events
/// if it is delayed for longer than the duplicate window. The delivery logs `hare.sends_abandoned`
/// when it stops waiting for a message that can still arrive.
///
/// There is no order between streams or between consumers, so let one of each cover all subjects of
/// an entity. The delivery logs `hare.order_not_preserved` once if a second stream stores a key.
///
/// # Error classification
///
/// | Condition | Classified as |
/// |---|---|
/// | No connection | [Unavailable](DeliveryError::unavailable) |
/// | The stream has too many requests | Unavailable |
/// | The stream is full or has no leader | [Busy](DeliveryError::busy) |
/// | The server is low on memory or disk space | Busy |
/// | JetStream is not enabled for the server or the account | Busy |
/// | The batch times out before the event is sent | Busy |
/// | The stream is still storing an earlier copy of the event | Failed, with [ten extra attempts](DeliveryError::untried) |
/// | No stream matches the subject | [Failed](DeliveryError::failed) |
/// | The message is too large | Failed |
/// | The stream has a leader but does not acknowledge the message in time | Failed |
///
/// A message also goes unacknowledged if the NATS user may not publish to the subject. A busy
/// receiver counts as unavailable, unless it accepts a later event of the same batch.
///
/// # Permissions
///
/// If an event is not acknowledged in time, the delivery queries the JetStream API. It counts an
/// attempt only if the stream has a leader or does not exist. Allow the user to publish to
/// `$JS.API.STREAM.NAMES` and `$JS.API.STREAM.INFO.*`. Without these permissions, the query fails
/// and JetStream counts as busy.
#[doc(alias = "JetStream")]
#[derive_where(Debug)]
pub struct NatsDelivery {
    #[derive_where(skip)] // the URLs can contain a password
    server: Server,
    subject_prefix: Option<String>,
    names: HeaderNames,
    order: OrderMonitor,
}

/// The source of the delivery's JetStream context.
enum Server {
    /// The delivery opens and closes the connection.
    Managed {
        /// The server URLs, separated by commas.
        urls: String,
        /// The context of the current connection, if there is one.
        current: Mutex<Option<Context>>,
    },
    /// The application's context, whose client the delivery never closes.
    External(Context),
}

impl NatsDelivery {
    /// Creates a delivery for the server at `nats://[user:password@]host[:port]`.
    ///
    /// A token can replace the user and password. Use `tls://` to require TLS. For a cluster,
    /// separate the URLs with commas. They are tried in a random order until one connects.
    ///
    /// The delivery connects when it sends the first event, and reconnects if the connection is
    /// lost.
    pub fn new(urls: impl Into<String>) -> Self {
        Self::from_server(Server::Managed {
            urls: urls.into(),
            current: Mutex::default(),
        })
    }

    /// Creates a delivery that uses an existing JetStream context, whose client it never closes.
    ///
    /// Use this to configure credentials, certificates or a JetStream domain.
    ///
    /// The client sends its queued messages when it reconnects, even if another relay has delivered
    /// their events since. Make the stream's duplicate window longer than any disconnection.
    pub fn with_context(context: Context) -> Self {
        Self::from_server(Server::External(context))
    }

    fn from_server(server: Server) -> Self {
        Self {
            server,
            subject_prefix: None,
            names: HeaderNames::default(),
            order: OrderMonitor::new("store all subjects of a key in one JetStream stream"),
        }
    }

    /// Sets a prefix for every subject, which becomes `{prefix}.{topic}`.
    ///
    /// By default, the subject is the event's topic.
    #[must_use]
    pub fn subject_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.subject_prefix = Some(prefix.into());
        self
    }

    /// Sets the name prefix of the [library's headers](HeaderNames). The default is `hare-outbox-`.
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
    /// The list does not affect `Content-Type` or `Nats-Msg-Id`.
    #[doc(alias = "allow-list", alias = "filter headers")]
    #[must_use]
    pub fn forward_headers(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.names.filter = HeaderFilter::only(names);
        self
    }

    /// Returns the subject and the message for `event`. Fails if the subject or a header is
    /// invalid.
    fn build_message<M: OutboxEvent>(
        &self,
        event: &M,
    ) -> Result<(String, PublishMessage), DeliveryError> {
        let subject = match &self.subject_prefix {
            Some(prefix) => format!("{prefix}.{}", event.topic()),
            None => event.topic().to_owned(),
        };
        if let Some(problem) = subject_problem(&subject) {
            return Err(DeliveryError::failed(problem));
        }
        let content = Content::of(event.payload().as_str(), false);
        let mut headers = HeaderMap::new();
        let content_type = ("Content-Type".to_owned(), content.content_type.into_owned());
        let pairs = self
            .names
            .headers_of(event)?
            .into_iter()
            .filter(|(name, _)| !is_reserved_header(name))
            .chain([content_type]);
        for (name, value) in pairs {
            let name: HeaderName = encoded_name(&name).parse().map_err(DeliveryError::failed)?;
            let value: HeaderValue = encoded_value(value)
                .parse()
                .map_err(DeliveryError::failed)?;
            headers.insert(name, value);
        }
        let message = PublishMessage::build()
            .payload(content.body.into_owned().into())
            .headers(headers)
            .message_id(deduplication_id(event));
        Ok((subject, message))
    }

    /// Publishes `event`, and returns its subject and the future for its acknowledgement.
    ///
    /// The client limits the number of unacknowledged messages, so this call may have to wait for a
    /// free slot. The event is not sent if `interruption` completes first, which means that the
    /// connection is lost or the batch has timed out. It is also not sent if
    /// [`BatchLimits::may_start`] returns `false`.
    async fn publish<M: OutboxEvent>(
        &self,
        context: &Context,
        event: &M,
        limits: &BatchLimits,
        interruption: impl Future<Output = Interruption> + Clone,
    ) -> Result<(String, PublishAckFuture), DeliveryError> {
        loop {
            let (subject, message) = self.build_message(event)?;
            let mut publishing = pin!(context.send_publish(subject.clone(), message));
            // Call `check_may_start` before every poll, because the relay can stop, lose the lease
            // or learn of an outage while the message waits for the client.
            let checked_publishing = poll_fn(|task| match limits.check_may_start(event) {
                Ok(()) => publishing.as_mut().poll(task).map(Ok),
                Err(error) => Poll::Ready(Err(error)),
            });
            let published = tokio::select! {
                biased;
                reason = interruption.clone() => return Err(match reason {
                    Interruption::Disconnected => {
                        DeliveryError::unavailable(ConnectionLost::default())
                    }
                    Interruption::TimedOut => DeliveryError::busy(
                        "the event was not sent: the batch timed out waiting for NATS acknowledgements",
                    ),
                }),
                published = checked_publishing => published?,
            };
            match published {
                Ok(ack) => return Ok((subject, ack)),
                // Too many acknowledgements are pending, and the application has configured its
                // client to fail instead of waiting. Retry after a delay.
                Err(error) if error.kind() == PublishErrorKind::MaxAckPending => {
                    sleep(POLL_INTERVAL).await;
                }
                Err(error) => return Err(classify_publish_error(&subject, &error)),
            }
        }
    }
}

/// Returns `true` if an event must not set this header, because the delivery sets it or the server
/// acts on it. For example, `Nats-Expected-Stream` can make the server reject the message.
fn is_reserved_header(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.starts_with("nats-") || name == "content-type"
}

/// Returns an error message if `subject` is not a valid subject to publish to. See
/// <https://docs.nats.io/nats-concepts/subjects>.
fn subject_problem(subject: &str) -> Option<String> {
    let is_token = |token: &str| {
        let is_token_char = |c: char| !c.is_whitespace() && !c.is_control();
        !["", "*", ">"].contains(&token) && token.chars().all(is_token_char)
    };
    (!subject.split('.').all(is_token)).then(|| {
        format!(
            "`{}` is not a valid NATS subject: use non-empty tokens separated by dots, without whitespace, \
             control characters or the wildcards `*` and `>`",
            subject.escape_debug()
        )
    })
}

impl Server {
    /// Returns a connected context, or the reason why there is none. A `Managed` server connects
    /// first if it has no live connection.
    async fn context(&self) -> Result<Context, String> {
        let (urls, mut current) = match self {
            Self::External(context) if is_connected(&context.client()) => {
                return Ok(context.clone());
            }
            Self::External(_) => return Err("the client is not connected to NATS".to_owned()),
            Self::Managed { urls, current } => (urls, current.lock().await),
        };
        if let Some(context) = &*current
            && is_connected(&context.client())
        {
            return Ok(context.clone());
        }
        let client = connect(urls)
            .await
            .map_err(|error| format!("cannot connect to NATS: {}", Chain(&*error)))?;
        Ok(current.insert(jetstream::new(client)).clone())
    }

    /// Closes the connection, unless it belongs to the application. The next batch reconnects.
    async fn close(&self) {
        if let Self::Managed { current, .. } = self
            && let Some(context) = current.lock().await.take()
        {
            // This fails only if the client is already closed.
            let _ = context.client().drain().await;
        }
    }
}

fn is_connected(client: &Client) -> bool {
    client.connection_state() == State::Connected
}

/// Returns how many times the client has connected. A change means that it has reconnected.
fn connect_count(client: &Client) -> u64 {
    client.statistics().connects.load(Ordering::Relaxed)
}

/// The error for a lost connection. After this error, the delivery replaces the connection, unless
/// it belongs to the application.
///
/// The field is a suffix for the message: either empty, or `": "` followed by the cause.
#[derive(Debug, Default, thiserror::Error)]
#[error("the connection to NATS was lost{0}")]
struct ConnectionLost(String);

fn is_connection_lost(error: &DeliveryError) -> bool {
    error.source.is::<ConnectionLost>()
}

/// The reason why a batch stops sending messages and waiting for acknowledgements.
#[derive(Debug, Clone, Copy)]
enum Interruption {
    Disconnected,
    TimedOut,
}

/// Waits until the connection is lost or `deadline` passes.
///
/// `initial_connects` is the client's [`connect_count`] at the start of the batch. A higher count
/// means that the connection was lost, even if the client has reconnected between two checks.
async fn wait_for_interruption(
    client: &Client,
    initial_connects: u64,
    deadline: Instant,
) -> Interruption {
    while is_connected(client) && connect_count(client) == initial_connects {
        let now = Instant::now();
        if now >= deadline {
            return Interruption::TimedOut;
        }
        sleep_until(deadline.min(now + POLL_INTERVAL)).await;
    }
    Interruption::Disconnected
}

/// Waits until the stream acknowledges the message, or until `interruption` completes. Returns the
/// name of the stream.
///
/// If there is no acknowledgement by `diagnose_at`, this function queries the stream's state and
/// keeps waiting. After a timeout, that state decides whether the event failed or JetStream is
/// unavailable.
///
/// The query is needed because an outage can look like a plain timeout. The server reports "no
/// responders" only if nothing subscribes to the subject. If an ordinary client subscribes to it,
/// the server reports nothing, even if the stream is missing.
async fn wait_for_ack(
    context: &Context,
    subject: String,
    ack: impl Future<Output = Result<PublishAck, PublishError>>,
    diagnose_at: Instant,
    interruption: impl Future<Output = Interruption>,
) -> Result<String, DeliveryError> {
    let mut ack = pin!(ack);
    let mut interruption = pin!(interruption);
    let diagnosis = async {
        sleep_until(diagnose_at).await;
        // Box the query to keep the future of `wait_for_ack` small. A batch holds one such future
        // for each event, and most of them never run the query.
        Box::pin(check_stream(context, &subject)).await
    };
    let mut diagnosis = pin!(diagnosis);
    let mut stream_state = None;
    let result = loop {
        tokio::select! {
            biased;
            result = &mut ack => break result,
            state = &mut diagnosis, if stream_state.is_none() => stream_state = Some(state),
            reason = &mut interruption => match reason {
                Interruption::Disconnected => {
                    return Err(DeliveryError::unavailable(ConnectionLost::default()));
                }
                Interruption::TimedOut => break Err(PublishError::new(PublishErrorKind::TimedOut)),
            },
        }
    };
    let error = match result {
        Ok(ack) => return Ok(ack.stream),
        Err(error) => error,
    };
    match error.kind() {
        // The server reported "no responders": the stream is missing or has no leader.
        // `find_stream` fails if the stream is missing, so success means that it has no leader.
        PublishErrorKind::StreamNotFound => {
            find_stream(context, &subject).await?;
            Err(no_leader_error(&subject))
        }
        // The timeout counts against the event if the diagnosis found a healthy stream. If the
        // diagnosis failed, return its error. If it has not finished, JetStream is not responding.
        PublishErrorKind::TimedOut => match stream_state {
            Some(Ok(())) => Err(classify_publish_error(&subject, &error)),
            Some(Err(stream_error)) => Err(stream_error),
            None => Err(no_jetstream_error()),
        },
        _ => Err(classify_publish_error(&subject, &error)),
    }
}

/// Returns the name of the stream that stores `subject`.
///
/// Fails the event if no stream matches. Any other error counts as a busy receiver.
async fn find_stream(context: &Context, subject: &str) -> Result<String, DeliveryError> {
    let mut context = context.clone();
    context.set_timeout(STREAM_LOOKUP_TIMEOUT);
    match context.stream_by_subject(subject).await {
        Ok(name) => Ok(name),
        Err(error) if error.kind() == jetstream::context::GetStreamByNameErrorKind::NotFound => {
            Err(DeliveryError::failed(format!(
                "no stream matches the subject `{subject}`: add it to a stream"
            )))
        }
        Err(error) => {
            log_lookup_failure(&error);
            Err(no_jetstream_error())
        }
    }
}

/// Checks that a stream stores this subject and has a leader.
async fn check_stream(context: &Context, subject: &str) -> Result<(), DeliveryError> {
    let name = find_stream(context, subject).await?;
    // Report a failed request as a missing leader. The stream exists, but the request fails or
    // times out if all of the stream's servers are offline.
    let stream = context.get_stream(name).await.map_err(|error| {
        log_lookup_failure(&error);
        no_leader_error(subject)
    })?;
    match &stream.cached_info().cluster {
        Some(cluster) if cluster.leader.is_none() => Err(no_leader_error(subject)),
        _ => Ok(()),
    }
}

fn log_lookup_failure(error: &(dyn StdError + 'static)) {
    tracing::debug!(
        name: "hare.stream_lookup_failed",
        error = %Chain(error),
        "failed to look up the JetStream stream of an unacknowledged event"
    );
}

fn no_leader_error(subject: &str) -> DeliveryError {
    DeliveryError::busy(format!(
        "the stream for the subject `{subject}` has no leader"
    ))
}

fn no_jetstream_error() -> DeliveryError {
    DeliveryError::busy(
        "JetStream is not responding: check that it is enabled for this account and that the user may call \
         its API",
    )
}

/// Converts an error from publishing to `subject` into the error for the relay. A timeout or an
/// oversized message fails the event. An error response from JetStream is classified by its code.
/// Any other error counts as a lost connection.
fn classify_publish_error(subject: &str, error: &PublishError) -> DeliveryError {
    let api_error = error
        .source()
        .and_then(|source| source.downcast_ref::<jetstream::Error>());
    match (error.kind(), api_error) {
        (PublishErrorKind::TimedOut, _) => DeliveryError::failed(format!(
            "NATS did not acknowledge the event in time: check that the user may publish to `{subject}`"
        )),
        (PublishErrorKind::MaxPayloadExceeded, _) => {
            DeliveryError::failed(Chain(error).to_string())
        }
        (_, Some(api_error)) => {
            let text = format!("NATS returned an error: {api_error}");
            // <https://github.com/nats-io/nats-server/blob/main/server/errors.json>
            match (api_error.code(), api_error.error_code()) {
                (500.., _) | (_, ErrorCode::ACCOUNT_RESOURCES_EXCEEDED) => {
                    DeliveryError::busy(text)
                }
                (_, ErrorCode::STREAM_TOO_MANY_REQUESTS) => DeliveryError::unavailable(text),
                // The stream is still storing an earlier message with the same id. That can last
                // for the stream's whole deduplication window (2 minutes by default). Report a
                // failure of this event, because reporting an outage would pause the other events
                // too.
                (_, ErrorCode::STREAM_DUPLICATE_MESSAGE_CONFLICT) => {
                    DeliveryError::failed(text).untried()
                }
                _ => DeliveryError::failed(text),
            }
        }
        _ => DeliveryError::unavailable(ConnectionLost(format!(": {}", Chain(error)))),
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for NatsDelivery {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        deliver_one(self, event).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        let deadline = Instant::now() + response_timeout(limits.timeout);
        let connected = timeout_at(deadline, self.server.context())
            .await
            .unwrap_or_else(|_| Err("timed out connecting to NATS".into()));
        let mut context = match connected {
            Ok(context) => context,
            Err(reason) => return fail_all(events, || DeliveryError::unavailable(reason.clone())),
        };
        // Make the client's acknowledgement timeout expire after the deadline. The client has a
        // limited number of slots for unacknowledged messages, and a timeout frees a slot. If that
        // happened just before the deadline, a waiting event would be sent with no time left for
        // its acknowledgement.
        let remaining = deadline.saturating_duration_since(Instant::now());
        context.set_timeout(remaining + POLL_INTERVAL);
        let diagnose_at = deadline - STREAM_LOOKUP_TIMEOUT.min(remaining / 2);

        let client = context.client();
        let interruption =
            wait_for_interruption(&client, connect_count(&client), deadline).shared();
        let mut results = Vec::with_capacity(events.len());
        let pending = PendingSends::new(ABANDONED_ADVICE);
        let mut pending_acks = FuturesUnordered::new();
        for (index, event) in events.iter().enumerate() {
            let mut publishing = pin!(self.publish(&context, event, &limits, interruption.clone()));
            // Keep collecting acknowledgements while `publishing` waits. It may be waiting for one
            // of the client's slots, and collecting an acknowledgement frees a slot. Collect them
            // first, so that a rejection that has already arrived stops this event.
            let published = loop {
                tokio::select! {
                    biased;
                    Some(result) = pending_acks.next() => results.push(result),
                    published = &mut publishing => break published,
                }
            };
            match published {
                Ok((subject, ack)) => {
                    pending.insert(event);
                    let ack = ack.into_future().inspect(|result| {
                        let error_kind = result.as_ref().err().map(PublishError::kind);
                        if error_kind != Some(PublishErrorKind::TimedOut) {
                            pending.remove(event);
                        }
                    });
                    let waiting =
                        wait_for_ack(&context, subject, ack, diagnose_at, interruption.clone());
                    let limits = &limits;
                    pending_acks.push(async move {
                        let result = waiting.await;
                        match &result {
                            Ok(stream) => self.order.record(event, stream),
                            Err(error) => limits.report_failure(event, error),
                        }
                        (index, result.map(|_| Receipt::default()))
                    });
                }
                Err(error) => results.push((index, Err(error))),
            }
        }
        results.extend(pending_acks.collect::<Vec<_>>().await);
        let results = in_order(results);
        let mut errors = results.iter().filter_map(|result| result.as_ref().err());
        if errors.any(is_connection_lost) {
            self.server.close().await;
        }
        results
    }

    fn check(&self) -> Result<(), ConfigError> {
        let mut problems = Vec::new();
        if let Server::Managed { urls, .. } = &self.server
            && parse_addresses(urls).is_err()
        {
            problems.push(
                "the URL of `NatsDelivery` is not valid: use the form `nats://[user[:password]@]host[:port]`"
                    .to_owned(),
            );
        }
        if let Some(problem) = self.subject_prefix.as_deref().and_then(subject_problem) {
            problems.push(format!("the `subject_prefix` of `NatsDelivery`: {problem}"));
        }
        problems.extend(self.names.filter.problems());
        ConfigError::check(problems)
    }

    async fn close(&self) -> Result<(), DeliveryError> {
        self.server.close().await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_consists_of_dot_separated_tokens() {
        for subject in ["shop", "shop.order.paid", "shop.Zoë", "a*b"] {
            assert_eq!(subject_problem(subject), None);
        }
        for subject in ["", ".", "shop.", "a..b", "a b", "a.*", "a.>", "a\r\nPUB b"] {
            assert!(subject_problem(subject).is_some(), "{subject}");
        }
    }

    #[test]
    fn a_transient_rejection_counts_no_attempt_and_keeps_the_connection() {
        let classify = |json| {
            let api_error: jetstream::Error = serde_json::from_str(json).unwrap();
            classify_publish_error(
                "a",
                &PublishError::with_source(PublishErrorKind::Other, api_error),
            )
        };
        let error = classify(r#"{"code":429,"err_code":10167,"description":"too many requests"}"#);
        assert!(
            error.is_unavailable() && !error.is_busy() && !is_connection_lost(&error),
            "{error}"
        );
        let error = classify(
            r#"{"code":400,"err_code":10054,"description":"message size exceeds maximum allowed"}"#,
        );
        assert!(!error.is_unavailable(), "{error}");
        // This error affects only one event.
        let error =
            classify(r#"{"code":409,"err_code":10158,"description":"message id is still stored"}"#);
        assert!(!error.is_unavailable() && error.is_untried(), "{error}");
        let error = classify_publish_error("a", &PublishError::new(PublishErrorKind::BrokenPipe));
        assert!(
            error.is_unavailable() && is_connection_lost(&error),
            "{error}"
        );
    }
}
