//! One attempt to deliver an event, from the target lookup to the classification of the response.

use std::sync::Arc;
use std::time::Duration;

use chrono::Utc;
use reqwest::Url;
use reqwest::header::HeaderMap;
use tokio::time::{Instant, timeout_at};

use super::client::Resolution;
use super::endpoints::{Admission, Outcome, Rejection, RequestLimits};
use super::policy::{self, Allowed};
use super::response::{WebhookResponse, build_report};
use super::target::{Target, origin};
use super::{TargetSource, WebhookDelivery};
use crate::delivery::cloud_events::Content;
use crate::delivery::failure_events::is_unrequested;
use crate::delivery::header_filter::HeaderFilter;
use crate::delivery::limits::response_timeout;
use crate::delivery::{BatchLimits, DeliveryError, HeaderNames, Receipt};
use crate::logs::Chain;
use crate::outbox::OutboxEvent;

/// The deferral of an event for which the HTTP client cannot be built.
const BROKEN_CLIENT_DELAY: Duration = Duration::from_secs(5);

impl<M: OutboxEvent> WebhookDelivery<M> {
    fn has_target_per_event(&self) -> bool {
        matches!(self.source, TargetSource::PerEvent(_))
    }

    /// Delivers `event` and returns the result for the relay. `batch` has the limits of the event's
    /// batch, if it is part of one.
    ///
    /// If a report column is configured, the result carries a report of the attempt.
    pub(super) async fn deliver_event(
        &self,
        event: &M,
        batch: Option<&BatchLimits>,
    ) -> Result<Receipt, DeliveryError> {
        if is_unrequested(event.topic()) {
            return Ok(Receipt::default());
        }
        let (response, error) = match self.attempt_delivery(event, batch).await {
            Ok((response, error)) => (Some(response), error),
            // The event was only postponed, so keep the report of its previous attempt.
            Err(error) if error.is_throttled() || error.is_not_started() => return Err(error),
            Err(error) => (None, Some(error)),
        };
        let has_report_column = self.options.report_column.is_some();
        let report = has_report_column.then(|| build_report(response.as_ref(), error.as_ref()));
        let Some(error) = error else {
            return Ok(Receipt {
                report,
                is_duplicate: false,
            });
        };
        let mut error = self.reclassify(error);
        error.report = report;
        Err(error)
    }

    /// Adjusts the kind of `error` if the delivery has a target per event.
    ///
    /// An `unavailable` or `busy` error becomes `failed`. The relay sees all endpoints as one
    /// receiver, so reporting one endpoint as unavailable would pause the events of all of them.
    /// Status 410 (Gone) makes the failure permanent.
    fn reclassify(&self, error: DeliveryError) -> DeliveryError {
        if !self.has_target_per_event() {
            error
        } else if error.is_unavailable() {
            error.into_failed()
        } else if error.is_gone() {
            error.permanent()
        } else {
            error
        }
    }

    /// Builds the request for `event`, waits for its endpoint, checks the URL policy and sends it.
    ///
    /// Returns `Ok` if the receiver responded, whatever the status: the response, and the error
    /// that it represents unless the receiver accepted the event.
    ///
    /// # Errors
    ///
    /// Fails if the request was not sent or got no response in time.
    async fn attempt_delivery(
        &self,
        event: &M,
        batch: Option<&BatchLimits>,
    ) -> Result<(WebhookResponse, Option<DeliveryError>), DeliveryError> {
        let timeout = self.timeout(batch);
        let started_at = Instant::now();
        let deadline = started_at + timeout;
        // Keep half of the time for the request. Otherwise a long wait for a slot could make a
        // healthy endpoint time out.
        let send_by = started_at + timeout / 2;
        let target = self.look_up_target(event, send_by).await?;
        let url = target.validated_url().map_err(DeliveryError::failed)?;
        let options = &self.options.request;
        let content = Content::of(event.payload().as_str(), options.is_binary_mode);
        let body = &*content.body;
        self.check_payload_size(body)?;
        let names = self.header_names();
        let headers =
            options.build_headers(event, &names, &content, &target, Utc::now().timestamp())?;

        let control = batch.and_then(BatchLimits::send_control);
        let limits = RequestLimits {
            concurrency: self.concurrency_per_endpoint(batch),
            wait_until: send_by,
            timeout,
            clock_offset: control.map_or_default(|control| control.clock_offset()),
        };
        let admission = self.admit(event, batch, url, limits).await?;
        // The relay may have stopped or lost the lease while the event waited for its endpoint.
        if admission.is_some()
            && let Some(batch) = batch
        {
            batch.check_may_start(event)?;
        }
        let result = match self.check_policy(url, deadline).await {
            Ok(allowed) => {
                self.send(url, allowed, headers, body, timeout, deadline)
                    .await
            }
            // The policy could not check the URL, for example because its DNS lookup failed.
            // Continue, so that the breaker below records a failure.
            Err(error) if error.is_unavailable() => Err(error),
            // A rejected URL is no evidence about the endpoint, so the breaker is not updated.
            Err(rejection) => return Err(rejection),
        };
        // Neither is a client that cannot be built.
        let admission = admission.filter(|_| !result.as_ref().is_err_and(|it| it.is_throttled()));
        let deferral = admission.and_then(|admission| self.record(admission, url, &result));

        let mut response = result?;
        response.redact(target.secrets(&options.headers, response.is_success()));
        let mut error = response.to_error(&origin(url));
        if let Some(wait) = deferral {
            error = error.map(|error| error.into_throttled(wait));
        }
        Ok((response, error))
    }

    /// Returns the header names with their allow-list, which for a target per event is empty unless
    /// the delivery or an enclosing receiver has one.
    fn header_names(&self) -> HeaderNames {
        let mut names = self.options.request.header_names.clone();
        if self.has_target_per_event() && names.filter.and_enclosing().allows_all() {
            names.filter = HeaderFilter::only([""; 0]);
        }
        names
    }

    /// Returns the total time for one attempt.
    fn timeout(&self, batch: Option<&BatchLimits>) -> Duration {
        let time_limit = self.options.time_limit;
        batch.map_or(time_limit, |batch| {
            time_limit.min(response_timeout(batch.timeout))
        })
    }

    /// Returns the maximum number of requests in flight per endpoint, or `None` for no limit.
    fn concurrency_per_endpoint(&self, batch: Option<&BatchLimits>) -> Option<usize> {
        let default = batch.map(|batch| batch.concurrency.div_ceil(2));
        self.options.endpoint_concurrency.or(default)
    }

    /// Returns the target of `event`.
    ///
    /// # Errors
    ///
    /// Fails if the user's lookup function fails or has not finished by `deadline`.
    async fn look_up_target(
        &self,
        event: &M,
        deadline: Instant,
    ) -> Result<Arc<Target>, DeliveryError> {
        match &self.source {
            TargetSource::Fixed(target) => Ok(Arc::clone(target)),
            TargetSource::PerEvent(lookup) => {
                match timeout_at(deadline, lookup(event.clone())).await {
                    Ok(result) => result.map(Arc::new),
                    Err(_) => Err(DeliveryError::failed(
                        "the target lookup timed out: it must finish within half of `time_limit`",
                    )),
                }
            }
        }
    }

    /// Fails if `body` is larger than `max_payload_size`.
    fn check_payload_size(&self, body: &str) -> Result<(), DeliveryError> {
        let size = body.len();
        let max_size = self.options.max_payload_size;
        if size > max_size {
            return Err(DeliveryError::failed(format!(
                "the payload is too large: it has {size} bytes, \
                 but `max_payload_size` is {max_size}"
            )));
        }
        Ok(())
    }

    /// Waits until the endpoint of `url` can take a request.
    ///
    /// Returns `None` for a fixed target, because the relay itself limits the requests to it and
    /// backs off when it is unavailable.
    ///
    /// # Errors
    ///
    /// Fails if the endpoint is paused, its circuit is open, or no slot becomes free in time.
    async fn admit(
        &self,
        event: &M,
        batch: Option<&BatchLimits>,
        url: &Url,
        limits: RequestLimits,
    ) -> Result<Option<Admission<'_>>, DeliveryError> {
        if !self.has_target_per_event() {
            return Ok(None);
        }
        let endpoints = &self.endpoints;
        let mut result = endpoints.admit(url, limits).await;
        // An event that has failed before may be due because an operator has retried it.
        if matches!(result, Err(Rejection::CircuitOpen(_)))
            && event.last_error().is_some()
            && let Some(control) = batch.and_then(BatchLimits::send_control)
        {
            let lookup = timeout_at(limits.wait_until, control.retried_at(event.topic()));
            if let Ok(Some(retried_at)) = lookup.await {
                endpoints.lift_circuit(url, retried_at);
                result = endpoints.admit(url, limits).await;
            }
        }
        result
            .map(Some)
            .map_err(|rejection| rejection.into_error(&origin(url)))
    }

    /// Records the outcome of an admitted request.
    ///
    /// Returns the delay by which to defer the event if the endpoint has rate limited it.
    fn record(
        &self,
        admission: Admission<'_>,
        url: &Url,
        result: &Result<WebhookResponse, DeliveryError>,
    ) -> Option<Duration> {
        // The cause has no response body, because that can quote the payload of this event.
        let (outcome, cause) = match result {
            Ok(response) => {
                let error = response.to_error(&origin(url));
                (response.outcome(), error.map_or_default(|it| it.text()))
            }
            Err(error) => (Outcome::Unreachable, error.text()),
        };
        let (threshold, pause) = (self.options.breaker_threshold, self.options.breaker_pause);
        admission.record(outcome, &cause, threshold, pause)
    }

    /// Checks `url` against the URL policy and returns the addresses that the request may use.
    /// Without a policy, any address is allowed.
    ///
    /// # Errors
    ///
    /// Returns the policy's error if the policy rejects the URL or cannot check it. Fails if the
    /// URL's host is an IP address that the policy did not allow. Returns
    /// [`DeliveryError::unavailable`] if the policy has not finished by `deadline`.
    async fn check_policy(&self, url: &Url, deadline: Instant) -> Result<Allowed, DeliveryError> {
        let Some(policy) = &self.options.policy else {
            return Ok(Allowed::anywhere());
        };
        let Ok(result) = timeout_at(deadline, policy.allow(url)).await else {
            let message = format!("the URL policy timed out for {}", origin(url));
            return Err(DeliveryError::unavailable(message));
        };
        let allowed = result?;
        // If the URL's host is an IP address, check it against the allowed addresses here. For a
        // host name, the HTTP client's resolver enforces them by returning no other address. The
        // client skips its resolver for an IP address.
        if let Some(address) = policy::literal_address(url)
            && let Some(addresses) = &allowed.addresses
            && !addresses.contains(&address)
        {
            return Err(policy::rejection(
                url,
                "the URL policy does not allow this address",
            ));
        }
        Ok(allowed)
    }

    /// Sends the POST request to one of the `allowed` addresses and reads the response.
    ///
    /// The request must finish by `deadline`. `timeout` is the total time for the attempt, and half
    /// of it is the connect timeout.
    ///
    /// # Errors
    ///
    /// Returns [`DeliveryError::unavailable`] if connecting fails, and [`DeliveryError::failed`] if
    /// there is no response for any other reason. Returns [`DeliveryError::throttled`] if the HTTP
    /// client cannot be built, which is the fault of neither the event nor the endpoint.
    async fn send(
        &self,
        url: &Url,
        allowed: Allowed,
        headers: HeaderMap,
        body: &str,
        timeout: Duration,
        deadline: Instant,
    ) -> Result<WebhookResponse, DeliveryError> {
        let clients = &self.clients;
        let resolution = if allowed.addresses.is_some() {
            Resolution::Pinned
        } else {
            Resolution::Dns
        };
        let client = clients
            .get_or_build(resolution, timeout, self.options.client_customizer.as_ref())
            .map_err(|message| DeliveryError::throttled(message, BROKEN_CLIENT_DELAY).untried())?;
        let host = url.host_str().unwrap_or_default();
        // Until this guard is dropped, the client resolves `host` only to the allowed addresses.
        let _pin_guard = allowed
            .addresses
            .map(|addresses| clients.pin(host, addresses));
        let request = client
            .post(url.clone())
            .headers(headers)
            .body(body.to_owned());
        let Ok(result) = timeout_at(deadline, request.send()).await else {
            let message = format!(
                "{} did not respond within {timeout:?} (the shorter of `time_limit` and \
                 `delivery_timeout`)",
                origin(url)
            );
            return Err(DeliveryError::failed(message));
        };
        let response = result.map_err(|error| request_error(url, error))?;
        Ok(WebhookResponse::read(response, deadline).await)
    }
}

/// Converts an error of the HTTP client. A failure to connect means that the receiver is
/// unavailable, and any other error is a failure of the event.
fn request_error(url: &Url, error: reqwest::Error) -> DeliveryError {
    // Remove the URL from the error, because a URL can contain secrets.
    let error = error.without_url();
    let cause = Chain(&error);
    if error.is_connect() {
        DeliveryError::unavailable(format!("{} cannot be reached: {cause}", origin(url)))
    } else {
        DeliveryError::failed(format!("the request to {} failed: {cause}", origin(url)))
    }
}
