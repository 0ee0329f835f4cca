//! Builds the headers of a webhook request, including its signatures.

use reqwest::header::{CONTENT_TYPE, HeaderMap};

use super::header::{is_transport_header, parse_header};
use super::target::Target;
use crate::delivery::cloud_events::{Content, encode_http_attribute};
use crate::delivery::headers::{encoded_name, encoded_value};
use crate::delivery::{DeliveryError, HeaderNames};
use crate::outbox::OutboxEvent;

/// The maximum number of headers in a request. This is far more than servers accept, but below the
/// size at which a [`HeaderMap`] panics.
const MAX_HEADERS: usize = 10_000;

/// The headers that Standard Webhooks defines.
const STANDARD_WEBHOOK_HEADERS: [&str; 3] =
    ["webhook-id", "webhook-timestamp", "webhook-signature"];

/// The options that apply to every request of a delivery.
#[derive(Clone, Default)]
pub(super) struct RequestOptions {
    pub(super) headers: Vec<(String, String)>,
    pub(super) header_names: HeaderNames,
    /// A custom name for the header of the *plain* signature, an HMAC-SHA256 of the body alone.
    pub(super) signature_header: Option<String>,
    /// Whether CloudEvents are sent in binary mode, with their data as the body and their
    /// attributes as headers.
    pub(super) is_binary_mode: bool,
}

impl RequestOptions {
    /// Returns the name of the header for the plain signature.
    pub(super) fn signature_header(&self) -> String {
        self.signature_header
            .clone()
            .unwrap_or_else(|| self.header_names.name("signature"))
    }

    /// Builds the headers of the request for `event`. `timestamp` is in seconds since the Unix
    /// epoch.
    ///
    /// Headers are added in this order. Each replaces an earlier one of the same name, ignoring
    /// case.
    ///
    /// 1. The delivery's headers
    /// 2. The target's headers
    /// 3. The event's headers, followed by its id, topic, idempotency key and ordering key
    /// 4. The CloudEvent attributes
    /// 5. The signatures
    /// 6. The content type
    ///
    /// # Errors
    ///
    /// Fails if the event's stored headers are not a JSON object, if a header is invalid (for
    /// example, its name is empty), if there are more than [`MAX_HEADERS`], or if the event is not
    /// that of the target's tenant.
    pub(super) fn build_headers<M: OutboxEvent>(
        &self,
        event: &M,
        names: &HeaderNames,
        content: &Content<'_>,
        target: &Target,
        timestamp: i64,
    ) -> Result<HeaderMap, DeliveryError> {
        let signature_header = self.signature_header();
        // An event must not set a transport header, such as `host`, or a signature header. The
        // signature headers are reserved even if the request is not signed.
        let is_reserved = |name: &str| {
            is_transport_header(name)
                || signature_header.eq_ignore_ascii_case(name)
                || STANDARD_WEBHOOK_HEADERS
                    .iter()
                    .any(|reserved| reserved.eq_ignore_ascii_case(name))
        };
        let (mut event_headers, ordering_key) = names.headers_and_ordering_key(event)?;
        let topic = target.visible_topic(event.topic())?;
        event_headers.push((names.topic(), topic.to_owned()));
        // A list says what a third party may see, and the key can have a value that the payload
        // omits.
        let ordering_key =
            ordering_key.filter(|(name, _)| names.filter.and_enclosing().lists(name));
        let event_headers = event_headers
            .into_iter()
            .chain(ordering_key)
            .map(|(name, value)| (encoded_name(&name), encoded_value(value)))
            .filter(|(name, _)| !is_reserved(name));

        let attributes = content
            .attributes
            .iter()
            .map(|(name, value)| (format!("ce-{name}"), encode_http_attribute(value)));

        let body = content.body.as_bytes();
        let id = event.id().to_string();
        let timestamp = timestamp.to_string();
        let mut signatures = Vec::new();
        if let Some(signature) = target.plain_signature(body) {
            signatures.push((signature_header.clone(), signature));
        }
        if let Some(signature) = target.standard_signature(&id, &timestamp, body) {
            let names = STANDARD_WEBHOOK_HEADERS.map(str::to_owned);
            signatures.extend(names.into_iter().zip([id, timestamp, signature]));
        }

        let configured = self.headers.iter().chain(&target.headers).cloned();
        let mut headers = HeaderMap::new();
        for (name, value) in configured
            .chain(event_headers)
            .chain(attributes)
            .chain(signatures)
        {
            let (name, value) = parse_header(&name, &value).map_err(DeliveryError::failed)?;
            headers.insert(name, value);
            if headers.len() > MAX_HEADERS {
                return Err(DeliveryError::failed(format!(
                    "the request has more than {MAX_HEADERS} headers: \
                     move the data into the payload"
                )));
            }
        }
        let (_, content_type) = parse_header(CONTENT_TYPE.as_str(), &content.content_type)
            .map_err(DeliveryError::failed)?;
        headers.insert(CONTENT_TYPE, content_type);
        Ok(headers)
    }
}
