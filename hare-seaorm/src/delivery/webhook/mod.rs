//! Webhook delivery, which sends each event as an HTTP request.
//!
//! [`WebhookDelivery`] sends all events to one URL, or looks up a URL for each event. A [`Target`]
//! holds a URL with its headers and signing secrets. [`PublicUrlPolicy`] protects against
//! server-side request forgery (SSRF) through URLs that customers provide.

mod addresses;
mod attempt;
mod client;
mod endpoints;
mod header;
mod policy;
mod request;
mod response;
mod target;

use std::error::Error as StdError;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use derive_where::derive_where;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
#[doc(no_inline)]
pub use reqwest::{ClientBuilder, Url};

use super::header_filter::HeaderFilter;
use super::one_by_one::deliver_one_by_one;
use super::{BatchLimits, DeliveryError, DeliveryResult, OutboxDelivery};
use crate::error::ConfigError;
use crate::outbox::{self, OutboxEvent};
use client::{ClientCustomizer, Clients, Resolution};
use endpoints::Endpoints;
use header::{header_problems, parse_header};
pub use policy::{Allowed, PublicUrlPolicy, UrlPolicy};
use request::RequestOptions;
pub use target::Target;

/// The upper bound for `time_limit` and for the pause of the circuit breaker.
const MAX_CONFIGURED_DURATION: Duration = Duration::from_hours(1);

/// Sends each event as an HTTP POST request, with the unmodified payload as the body.
///
/// ```
/// use hare_seaorm::WebhookDelivery;
/// use hare_seaorm::delivery::webhook::Target;
///
/// let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"; // from your configuration
/// let delivery = WebhookDelivery::new(Target::new("https://stock.example/events").standard_secret(secret));
/// # fn is_delivery(_: &impl hare_seaorm::OutboxDelivery) {} is_delivery(&delivery);
/// ```
///
/// Clones share their connections. A clone gets its own when you call [`client`](Self::client),
/// [`time_limit`](Self::time_limit) or [`url_policy`](Self::url_policy) on it.
///
/// # Failure events
///
/// A [failure event](crate::Subscription::failures_of) names another subscription, which may be
/// another customer's. In a relay, a webhook sends it only if a matching pattern of the
/// subscription, the direct relay or a route starts with `hare.failed`. Otherwise the event counts
/// as delivered without a request.
///
/// # Error classification
///
/// The result depends on whether the delivery has [one URL](Self::new) or a
/// [target per event](Self::with_target):
///
/// | Condition | One URL | Target per event |
/// |---|---|---|
/// | Status 200 to 299 | Delivered | Delivered |
/// | No connection | [Unavailable](DeliveryError::unavailable) | Failed |
/// | Status 429 with `Retry-After` | Unavailable | [Throttled](DeliveryError::throttled) |
/// | Status 429 without `Retry-After` | Unavailable | Failed, with a pause of 5 seconds |
/// | Status 502, 503 or 504 | [Busy](DeliveryError::busy) | Failed |
/// | Status 410 (Gone) | [Failed](DeliveryError::failed) | Dead letter immediately |
/// | Any other status | Failed | Failed |
/// | No response in time | Failed | Failed |
///
/// Redirects are never followed. The delivery honours `Retry-After` on a 429 or 503 response, for
/// up to an hour. After a 429 response, that pause lasts at least one second. Of several values,
/// the longest applies. If the header is no number or date, it is ignored, and the error says so.
///
/// # Per-customer webhooks
///
/// With a target per event, an outage counts as a failure, so that one customer's dead endpoint
/// cannot block events indefinitely. Its events are retried and eventually become dead letters.
///
/// An endpoint is a URL, including its query and credentials, so put values that differ per event
/// into headers. Three mechanisms keep one endpoint from slowing down the others:
///
/// - **Pauses.** A 429 response, or a 503 response with `Retry-After`, pauses the endpoint. The
///   events that are not sent during the pause are [throttled](DeliveryError::throttled), so they
///   use up no attempts.
/// - **[Concurrency limit](Self::endpoint_concurrency).** An endpoint that hangs can occupy only
///   part of the relay's concurrency. Its other events are throttled.
/// - **[Circuit breaker](Self::circuit_breaker).** While the circuit is open, the endpoint's events
///   are throttled. After eight pauses they fail instead, and get ten extra attempts; see
///   [`DeliveryError::untried`].
///
/// The throttled events of an endpoint become due again in a burst of 100, and then at 100 per
/// second, so that a large backlog cannot crowd out other endpoints. All of this state is kept in
/// memory, and clones of the delivery share it.
///
/// # Headers
///
/// Each request has the [event's headers](super::HeaderNames) and `content-type: application/json`.
/// If the payload is a CloudEvent, the content type is `application/cloudevents+json`. With a
/// target per event, the event's own headers and its ordering key are sent only if
/// [`forward_headers`](Self::forward_headers) lists them.
///
/// If several headers have the same name, ignoring case, only one is sent. The target's header
/// takes precedence over the delivery's, and both over the event's and the default content type.
/// None of them can override the event id, the topic or the signatures. An event cannot set the
/// content type or a transport header such as `host`, or replace the credentials in the URL.
/// `accept-encoding` is omitted, because responses are not decompressed.
///
/// Invalid characters in the name of an event's header are percent-encoded, so `user name` is sent
/// as `user%20name`. A value that contains a line break or another control character is sent as a
/// quoted JSON string. Values are sent in UTF-8, without surrounding whitespace.
#[doc(alias = "HTTP", alias = "POST")]
#[derive_where(Clone)]
pub struct WebhookDelivery<M = outbox::Model> {
    source: TargetSource<M>,
    options: Arc<Options>,
    /// Shared only by clones with the same client settings, timeout and URL policy.
    clients: Arc<Clients>,
    /// Shared by all clones. Unused with a fixed target, for which the relay handles outages.
    endpoints: Arc<Endpoints>,
}

/// The user's function that looks up the target of an event.
type TargetLookup<M> = dyn Fn(M) -> BoxFuture<'static, Result<Target, DeliveryError>> + Send + Sync;

/// Provides the target of each event.
#[derive_where(Clone)]
enum TargetSource<M> {
    Fixed(Arc<Target>),
    PerEvent(Arc<TargetLookup<M>>),
}

/// The options that the setters of [`WebhookDelivery`] configure.
#[derive(Clone)]
struct Options {
    request: RequestOptions,
    time_limit: Duration,
    max_payload_size: usize,
    /// The number of consecutive failures that opens an endpoint's circuit.
    breaker_threshold: u32,
    /// How long a circuit stays open the first time.
    breaker_pause: Duration,
    /// The maximum number of requests in flight per endpoint. `None` selects the default.
    endpoint_concurrency: Option<usize>,
    policy: Option<Arc<dyn UrlPolicy>>,
    report_column: Option<String>,
    client_customizer: Option<ClientCustomizer>,
}

impl<M> fmt::Debug for WebhookDelivery<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let target: &dyn fmt::Debug = match &self.source {
            TargetSource::Fixed(target) => target,
            TargetSource::PerEvent(_) => &"per event",
        };
        f.debug_struct("WebhookDelivery")
            .field("target", target)
            .field("time_limit", &self.options.time_limit)
            .field("report_column", &self.options.report_column)
            .finish_non_exhaustive()
    }
}

impl<M: OutboxEvent> WebhookDelivery<M> {
    /// Creates a delivery that sends every event to one URL or [`Target`].
    pub fn new(target: impl Into<Target>) -> Self {
        Self::from_source(TargetSource::Fixed(Arc::new(target.into())))
    }

    /// Creates a delivery that looks up the [`Target`] for each event.
    ///
    /// Such targets usually belong to customers. By default, the delivery therefore calls only
    /// [public addresses](PublicUrlPolicy), and [forwards](Self::forward_headers) no headers.
    ///
    /// `target` is called with a clone of the event before each attempt. If it returns an error,
    /// only that event fails. If the error is [`permanent`](DeliveryError::permanent), the event
    /// becomes a dead letter immediately. If it is [`throttled`](DeliveryError::throttled), the
    /// event is deferred without using up an attempt.
    ///
    /// `target` sees the headers that [`forward_headers`](Self::forward_headers) excludes, but not
    /// those that an enclosing [`Receiver`](super::Receiver::forward_headers) has removed.
    #[doc(alias = "multi-tenant")]
    pub fn with_target<F, Found, E>(target: F) -> Self
    where
        F: Fn(M) -> Found + Send + Sync + 'static,
        Found: Future<Output = Result<Target, E>> + Send + 'static,
        E: Into<Box<dyn StdError + Send + Sync>> + 'static,
    {
        Self::from_source(TargetSource::PerEvent(Arc::new(move |event| {
            target(event).map_err(DeliveryError::from_any).boxed()
        })))
        .url_policy(PublicUrlPolicy::new())
    }

    fn from_source(source: TargetSource<M>) -> Self {
        let options = Options {
            request: RequestOptions::default(),
            time_limit: Duration::from_secs(20),
            max_payload_size: 16 * 1024 * 1024,
            breaker_threshold: 5,
            breaker_pause: Duration::from_secs(5),
            endpoint_concurrency: None,
            policy: None,
            report_column: None,
            client_customizer: None,
        };
        Self {
            source,
            options: Arc::new(options),
            clients: Arc::default(),
            endpoints: Arc::default(),
        }
    }

    /// Applies `update` to the options, after copying them if a clone of the delivery shares them.
    fn update_options(mut self, update: impl FnOnce(&mut Options)) -> Self {
        update(Arc::make_mut(&mut self.options));
        self
    }

    /// Updates an option that determines how or where connections are opened, and stops sharing
    /// connections with earlier clones.
    fn update_connection_options(mut self, update: impl FnOnce(&mut Options)) -> Self {
        self.clients = Arc::default();
        self.update_options(update)
    }

    /// Adds a header to every request.
    ///
    /// It overrides a header of the same name on the event. One on the target takes precedence.
    #[must_use]
    pub fn header(self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.update_options(|options| options.request.headers.push((name.into(), value.into())))
    }

    /// Sets the name prefix of the [library's headers](super::HeaderNames) and of the
    /// [plain signature](Target::secret) header. The default is `hare-outbox-`.
    #[must_use]
    pub fn header_prefix(self, prefix: impl Into<String>) -> Self {
        self.update_options(|options| options.request.header_names.prefix = prefix.into())
    }

    /// Sends only the listed headers of each event.
    ///
    /// Without this list or that of an enclosing `Receiver` or `Subscription`, [one URL](Self::new)
    /// gets all headers, and a [target per event](Self::with_target) gets only the library's. The
    /// ordering key counts as an event header, `hare-outbox-ordering-key`. See
    /// [`HeaderNames`](super::HeaderNames#allow-list) for how names are matched and validated.
    ///
    /// The list does not affect the content type, the signatures, the attributes of a CloudEvent,
    /// or the headers that you set on the [delivery](Self::header) or the [target](Target::header).
    /// The [target lookup](Self::with_target) still sees all headers of the event.
    ///
    /// ```
    /// use hare_seaorm::{OutboxDelivery, WebhookDelivery};
    ///
    /// let delivery = WebhookDelivery::new("https://partner.example/events")
    ///     .forward_headers(["traceparent", "tracestate"]);
    /// # fn is_delivery(_: &impl OutboxDelivery) {} is_delivery(&delivery);
    /// ```
    #[doc(alias = "allow-list", alias = "filter headers")]
    #[must_use]
    pub fn forward_headers(self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let filter = HeaderFilter::only(names);
        self.update_options(|options| options.request.header_names.filter = filter)
    }

    /// Sets the name of the header for the [plain signature](Target::secret).
    ///
    /// The default is the [prefix](Self::header_prefix) followed by `signature`.
    ///
    /// Set the same name on the consumer's `WebhookVerifier`.
    #[must_use]
    pub fn signature_header(self, name: impl Into<String>) -> Self {
        self.update_options(|options| options.request.signature_header = Some(name.into()))
    }

    /// Sends CloudEvents in binary mode, with the data as the body and the attributes as headers
    /// such as `ce-id`.
    ///
    /// The default is structured mode, with the content type `application/cloudevents+json`. Other
    /// payloads are not affected.
    #[must_use]
    pub fn binary_cloud_events(self) -> Self {
        self.update_options(|options| options.request.is_binary_mode = true)
    }

    /// Sets the timeout for one event, from the target lookup to the end of the response.
    ///
    /// The target lookup and connecting may each take up to half of this time. The timeout must be
    /// greater than zero and at most one hour. The default is 20 seconds. The relay's
    /// `delivery_timeout` applies instead if it is shorter.
    #[doc(alias = "timeout")]
    #[must_use]
    pub fn time_limit(self, limit: Duration) -> Self {
        self.update_connection_options(|options| options.time_limit = limit)
    }

    /// Sets the maximum size of a request body, in bytes. The default is 16 MiB.
    ///
    /// An event with a larger payload fails without being sent.
    #[must_use]
    pub fn max_payload_size(self, bytes: usize) -> Self {
        self.update_options(|options| options.max_payload_size = bytes)
    }

    /// Sets the policy that checks the URL before each request.
    ///
    /// The policy can be a [`PublicUrlPolicy`], or an async function from [`Url`] to `bool`. If it
    /// rejects the URL, the event fails. The policy is checked again on the event's next attempt.
    ///
    /// [One URL](Self::new) has no policy by default. For a [target per event](Self::with_target),
    /// this replaces `PublicUrlPolicy::new()`, including its checks of addresses.
    #[doc(alias = "SSRF", alias = "allowlist")]
    #[must_use]
    pub fn url_policy(self, policy: impl UrlPolicy) -> Self {
        self.update_connection_options(|options| options.policy = Some(Arc::new(policy)))
    }

    /// Stores the result of each event's last attempt in `column`, which must be a JSON column of a
    /// custom outbox.
    ///
    /// A report has the form `{"status_code": 500, "body": "...", "error": "..."}`. Strings are
    /// truncated to 4000 characters. If there was no response, `status_code` and `body` are null.
    /// If the delivery succeeded, `error` is null.
    ///
    /// If the body echoes a signing secret, the value of a configured header, or the URL's
    /// credentials, path or query, that text becomes `[redacted]`. So does a path segment, unless
    /// it has only up to eight lower-case letters. Values shorter than six bytes are kept. After a
    /// success, so are short lower-case words and numbers, such as `/v1/orders`, and other URLs.
    /// An echo is also recognised if it is percent-encoded, or escaped for JSON or HTML.
    #[must_use]
    pub fn store_reports_in(self, column: impl Into<String>) -> Self {
        self.update_options(|options| options.report_column = Some(column.into()))
    }

    /// Sets the maximum number of concurrent requests to each endpoint. It applies only to a
    /// delivery with a [target per event](Self::with_target).
    ///
    /// `requests` must be at least 1. The default is half of the receiver's `concurrency`, rounded
    /// up. Direct calls of [`deliver`](OutboxDelivery::deliver) have no limit by default.
    ///
    /// If an endpoint is at its limit, its events wait in FIFO order. An event stops waiting when
    /// the endpoint's oldest request has been in flight for one second, or when half of its own
    /// [`time_limit`](Self::time_limit) has passed. It is then
    /// [throttled](DeliveryError::throttled) for at least one second. An endpoint that hangs
    /// therefore delays the others by about a second, and then occupies only its own share of the
    /// concurrency.
    ///
    /// ```
    /// use hare_seaorm::delivery::webhook::Target;
    /// use hare_seaorm::{WebhookDelivery, outbox};
    ///
    /// let delivery = WebhookDelivery::with_target(|event: outbox::Model| async move {
    ///     Ok::<_, std::io::Error>(Target::new(format!("https://hooks.example/{}", event.topic)))
    /// })
    /// .endpoint_concurrency(2);
    /// # fn is_delivery(_: &impl hare_seaorm::OutboxDelivery) {} is_delivery(&delivery);
    /// ```
    #[doc(alias = "bulkhead", alias = "noisy neighbour")]
    #[must_use]
    pub fn endpoint_concurrency(self, requests: usize) -> Self {
        self.update_options(|options| options.endpoint_concurrency = Some(requests))
    }

    /// Configures the circuit breaker of each endpoint. It applies only to a delivery with a
    /// [target per event](Self::with_target).
    ///
    /// The circuit opens for `pause` after `count` consecutive requests get no response or status
    /// 502, 503 or 504. After the pause, one request probes the endpoint. Each failed probe doubles
    /// the pause, up to one minute. A `pause` longer than one minute stays constant.
    ///
    /// Unsent events use no attempts during the first eight pauses, which is about five minutes by
    /// default. Their `last_error` has the error of the last request.
    ///
    /// `count` must be at least 1, and defaults to 5. `pause` must be greater than zero and at most
    /// one hour, and defaults to 5 seconds. Keep it shorter than the relay's `retry_max`.
    ///
    /// After an operator's retry, requests pass until one fails. A retry does not end a pause that
    /// the endpoint has requested with `Retry-After`.
    #[must_use]
    pub fn circuit_breaker(self, count: u32, pause: Duration) -> Self {
        self.update_options(|options| {
            options.breaker_threshold = count;
            options.breaker_pause = pause;
        })
    }

    /// Customises the HTTP client, for example to add a root certificate, a client certificate or a
    /// proxy.
    ///
    /// Redirects remain disabled. A proxy resolves host names itself, and so bypasses the address
    /// checks of a [`PublicUrlPolicy`]. That policy also prevents the lookup of the proxy's own
    /// name, so [replace it](Self::url_policy) and let the proxy check the addresses.
    ///
    /// The environment's proxy settings, such as `HTTPS_PROXY`, are ignored. If the client cannot
    /// be built, for example because the system has no CA certificates, the relay fails to start.
    /// For a run-time subscription, it logs `hare.subscription_invalid` and leaves the events
    /// pending.
    ///
    /// Each call replaces the previous one, so make all changes in one function.
    #[doc(alias = "proxy", alias = "TLS", alias = "mTLS")]
    #[must_use]
    pub fn client(
        self,
        customize: impl Fn(ClientBuilder) -> ClientBuilder + Send + Sync + 'static,
    ) -> Self {
        self.update_connection_options(|options| {
            options.client_customizer = Some(Arc::new(customize))
        })
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for WebhookDelivery<M> {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        self.deliver_event(event, None).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        // The relay's next batch waits until every clone of the permit is dropped, and this copy of
        // the limits lives until the last response.
        let mut event_limits = limits.clone();
        event_limits.permit = None;
        let batch = Some(&event_limits);
        let deliver = move |event| self.deliver_event(event, batch).boxed();
        deliver_one_by_one(self.address(), &deliver, events, limits).await
    }

    fn sends_individually(&self) -> bool {
        true
    }

    fn skips_without_sending(&self, event: &M) -> bool {
        super::failure_events::is_unrequested(event.topic())
    }

    fn report_column(&self) -> Option<&str> {
        self.options.report_column.as_deref()
    }

    fn check(&self) -> Result<(), ConfigError> {
        let options = &self.options;
        let mut problems = match &self.source {
            TargetSource::Fixed(target) => target.problems(),
            TargetSource::PerEvent(_) => Vec::new(),
        };
        problems.extend(header_problems(&options.request.headers));
        // The library's header names are the `header_prefix` plus a fixed suffix, so checking the
        // event id header validates the prefix. The signature header can have a custom name, so
        // check it separately.
        for name in [
            options.request.header_names.event_id(),
            options.request.signature_header(),
        ] {
            problems.extend(parse_header(&name, "").err());
        }
        for (option, duration) in [
            ("time_limit", options.time_limit),
            ("circuit_breaker", options.breaker_pause),
        ] {
            if duration.is_zero() || duration > MAX_CONFIGURED_DURATION {
                problems.push(format!(
                    "`{option}` is {duration:?}: \
                     the duration must be greater than 0 and at most 1 hour"
                ));
            }
        }
        if options.breaker_threshold == 0 {
            problems.push("`circuit_breaker` is 0: the count must be at least 1".to_owned());
        }
        if options.endpoint_concurrency == Some(0) {
            problems.push("`endpoint_concurrency` is 0: it must be at least 1".to_owned());
        }
        problems.extend(options.request.header_names.filter.problems());
        // Build the client that requests are most likely to use, because loading the system's
        // certificates is too slow to do twice for each run-time subscription.
        let resolution = match options.policy {
            Some(_) => Resolution::Pinned,
            None => Resolution::Dns,
        };
        let customizer = options.client_customizer.as_ref();
        let client = (self.clients).get_or_build(resolution, options.time_limit, customizer);
        problems.extend(client.err());
        ConfigError::check(problems)
    }

    /// Closes the connections. The delivery reconnects when it sends the next event.
    async fn close(&self) -> Result<(), DeliveryError> {
        self.clients.close();
        Ok(())
    }
}
