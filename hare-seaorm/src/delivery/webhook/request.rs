//! Builds the headers of a webhook request, including its signatures.

use reqwest::header::{ACCEPT_ENCODING, AUTHORIZATION, CONTENT_TYPE, HeaderMap};

use super::header::{is_transport_header, parse_header};
use super::target::Target;
use crate::delivery::cloud_events::{Content, encode_http_attribute};
use crate::delivery::headers::{encoded_name, encoded_value};
use crate::delivery::{DeliveryError, HeaderNames};
use crate::outbox::{OutboxEvent, TENANT_HEADER};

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
    /// 1. The event's own headers
    /// 2. The content type
    /// 3. The delivery's headers
    /// 4. The target's headers
    /// 5. The event's id, topic, idempotency key and ordering key
    /// 6. The CloudEvent attributes
    /// 7. The signatures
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
        // signature headers are reserved even if the request is not signed. The HTTP client would
        // prefer an `authorization` header to the credentials in the URL.
        let is_reserved = |name: &str| {
            is_transport_header(name)
                || (target.has_credentials() && AUTHORIZATION == name)
                || signature_header.eq_ignore_ascii_case(name)
                || STANDARD_WEBHOOK_HEADERS
                    .iter()
                    .any(|reserved| reserved.eq_ignore_ascii_case(name))
        };
        let (mut event_headers, ordering_key) = names.headers_and_ordering_key(event)?;
        let topic = target.visible_topic(event.topic())?;
        event_headers.push((names.topic(), topic.to_owned()));
        // A list says what a third party may see, and the payload may omit the key and the tenant.
        let allowed = names.filter.and_enclosing();
        let ordering_key = ordering_key.filter(|(name, _)| allowed.lists(name));
        event_headers.retain(|(name, _)| name != TENANT_HEADER || allowed.lists(name));
        let library_names = [names.event_id(), names.topic(), names.idempotency_key()];
        let (library_headers, own_headers): (Vec<_>, Vec<_>) = event_headers
            .into_iter()
            .partition(|(name, _)| library_names.contains(name));
        let encode = |(name, value): (String, String)| {
            let name = encoded_name(&name);
            (!is_reserved(&name)).then(|| (name, encoded_value(value)))
        };
        let library_headers = library_headers.into_iter().chain(ordering_key);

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
        for (name, value) in (own_headers.into_iter().filter_map(encode))
            .chain([(CONTENT_TYPE.to_string(), content.content_type.to_string())])
            .chain(configured)
            .chain(library_headers.filter_map(encode))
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
        // The client does not decompress responses, and errors and reports quote their body.
        headers.remove(ACCEPT_ENCODING);
        Ok(headers)
    }
}
