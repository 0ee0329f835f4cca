//! The destination of a webhook request: a URL with its headers and signing secrets.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD, Engine};
use percent_encoding::percent_decode_str;
use reqwest::Url;

use super::header::header_problems;
use crate::capture::TenantTopics;
use crate::delivery::{DeliveryError, signature};
use crate::error::ConfigError;
use crate::logs::redaction::possible_tokens;

const PASSWORD_HINT: &str = "in a password, write `#` as %23, `/` as %2F and `?` as %3F";

/// The URL of a webhook, with the headers and signing secrets for that receiver.
///
/// `Debug` output, errors and logs show only the scheme, host and port of the URL. They never
/// include secrets or header values.
///
/// ```
/// use hare_seaorm::delivery::webhook::Target;
///
/// let target = Target::new("https://shop.example/hooks/7")
///     .header("x-shop", "7")
///     .standard_secret("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
/// assert!(format!("{target:?}").contains("https://shop.example"));
/// assert!(!format!("{target:?}").contains("MfKQ"));
/// ```
#[doc(alias = "endpoint")]
#[derive(Clone)]
pub struct Target {
    /// The parsed URL, or an error message. The message does not quote the URL, which can be
    /// secret.
    url: Result<Url, String>,
    pub(super) headers: Vec<(String, String)>,
    /// The secret for the *plain* signature, an HMAC-SHA256 of the body alone.
    secret: Option<String>,
    /// The decoded *standard* secrets, which sign requests according to Standard Webhooks. An entry
    /// is `None` if its secret is empty or not valid base64.
    standard_keys: Vec<Option<Vec<u8>>>,
    tenant: Option<TenantTopics>,
}

/// Returns true for a short lower-case word, number or version, which is unlikely to be a token.
fn is_plain_word(text: &str) -> bool {
    let is_number = text
        .trim_start_matches('v')
        .bytes()
        .all(|byte| byte.is_ascii_digit());
    text.len() < 16 && (is_number || text.bytes().all(|byte| byte.is_ascii_lowercase()))
}

/// Returns the values in a query or in a header such as `cookie`, with and without the padding of
/// base64. A parameter without a value can itself be a token.
fn parameter_values(text: &str) -> impl Iterator<Item = String> {
    text.split(['&', ';', ',']).flat_map(|parameter| {
        let name_and_value = parameter.trim_end_matches('=').split_once('=');
        let value = name_and_value.map_or(parameter, |(_, value)| value);
        let value = value.trim_matches([' ', '"']);
        let unpadded = decode(value).trim_end_matches('=').to_owned();
        [value.to_owned(), unpadded]
    })
}

/// Returns the user name and the password if `header` has Basic credentials.
fn basic_credentials(header: &str) -> Option<[String; 2]> {
    let (scheme, encoded) = header.trim().split_once(' ')?;
    let encoded = scheme
        .eq_ignore_ascii_case("basic")
        .then(|| encoded.trim())?;
    let credentials = String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()?;
    let (user, password) = credentials.split_once(':')?;
    Some([user, password].map(str::to_owned))
}

fn decode(part: &str) -> String {
    percent_decode_str(part).decode_utf8_lossy().into_owned()
}

impl Target {
    /// Creates a target for an `http` or `https` URL.
    ///
    /// Credentials in the URL (`https://name:password@host/`) are sent in the `authorization`
    /// header. Percent-encode their special characters, such as `#` as `%23`.
    pub fn new(url: impl AsRef<str>) -> Self {
        let url = match Url::parse(url.as_ref()) {
            // In `https://name:1#2@host/`, the host is `name`, which must not get the request.
            Ok(url) if url.fragment().is_some_and(|it| it.contains('@')) => Err(format!(
                "the webhook URL has an `@` after a `#`: {PASSWORD_HINT}"
            )),
            Ok(url) if ["http", "https"].contains(&url.scheme()) => Ok(url),
            Ok(url) => Err(format!(
                "the webhook URL has the unsupported scheme `{}:`; use `https:` or `http:`",
                url.scheme()
            )),
            Err(error) => Err(format!(
                "the webhook URL is not valid ({error}): use the form `https://host/path`; \
                 {PASSWORD_HINT}"
            )),
        };
        Self {
            url,
            headers: Vec::new(),
            secret: None,
            standard_keys: Vec::new(),
            tenant: None,
        }
    }

    /// Adds a header to each request to this target.
    ///
    /// It overrides a header of the same name on the delivery or the event. See
    /// [Headers](super::WebhookDelivery#headers).
    #[must_use]
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }

    /// Signs each request body with a plain HMAC signature.
    ///
    /// The signature is `sha256=` followed by the hex-encoded HMAC-SHA256 of the body, with the
    /// bytes of `secret` as the key. It is sent in the header `hare-outbox-signature`, which you
    /// can rename with [`signature_header`](super::WebhookDelivery::signature_header).
    ///
    /// This signature never expires, so anyone who captures a request can replay it. Prefer
    /// [`standard_secret`](Self::standard_secret).
    ///
    /// Every byte of `secret` is part of the key, even a final newline. Each call replaces the
    /// secret. Only `standard_secret` supports rotation.
    #[doc(alias = "HMAC", alias = "signature")]
    #[must_use]
    pub fn secret(mut self, secret: impl Into<String>) -> Self {
        self.secret = Some(secret.into());
        self
    }

    /// Signs each request according to [Standard Webhooks](https://www.standardwebhooks.com).
    ///
    /// The request gets the headers `webhook-id` (the event id), `webhook-timestamp` and
    /// `webhook-signature`. The receiver can check the timestamp to prevent replay attacks.
    ///
    /// `secret` should be 24 to 64 random bytes in base64, with or without the prefix `whsec_`. To
    /// rotate secrets, call this method once for each secret. Each request then has one signature
    /// per secret, and there can be 1,000. Padding is optional, and line breaks and surrounding
    /// whitespace are ignored.
    #[doc(alias = "signature", alias = "secret rotation")]
    #[must_use]
    pub fn standard_secret(mut self, secret: impl AsRef<str>) -> Self {
        self.standard_keys
            .push(signature::decode_standard_secret(secret.as_ref()));
        self
    }

    /// Marks the target as an endpoint of one tenant.
    ///
    /// The header `hare-outbox-topic` then has only the event type, such as `invoice.paid` for
    /// `public.7.invoice.paid`. An event that is not the tenant's fails without being sent.
    #[doc(alias = "event type", alias = "strip prefix")]
    #[must_use]
    pub fn tenant(mut self, topics: TenantTopics) -> Self {
        self.tenant = Some(topics);
        self
    }

    /// Returns `true` if the URL has a user name or a password.
    pub(super) fn has_credentials(&self) -> bool {
        (self.url.as_ref()).is_ok_and(|url| url.authority().contains('@'))
    }

    /// Returns `topic` as the receiver sees it.
    pub(super) fn visible_topic<'t>(&self, topic: &'t str) -> Result<&'t str, DeliveryError> {
        let visible = (self.tenant.as_ref()).map_or(Some(topic), |it| it.event_type(topic));
        visible.ok_or_else(|| {
            DeliveryError::failed(
                "the event's topic does not belong to the tenant of the webhook's target: build \
                 the subscription's topics with `TenantTopics::patterns`",
            )
        })
    }

    /// Validates the whole target and returns its URL.
    ///
    /// # Errors
    ///
    /// Returns all [problems](Self::problems) of the target.
    pub(super) fn validated_url(&self) -> Result<&Url, ConfigError> {
        let problems = self.problems();
        match &self.url {
            Ok(url) if problems.is_empty() => Ok(url),
            _ => Err(ConfigError { problems }),
        }
    }

    /// Returns an error message for an invalid URL, for each invalid header, and for invalid
    /// secrets. The list is empty if the target is valid.
    pub(super) fn problems(&self) -> Vec<String> {
        let mut problems = Vec::from_iter(self.url.as_ref().err().cloned());
        problems.extend(header_problems(&self.headers));
        if self.secret.as_ref().is_some_and(String::is_empty) {
            problems.push(
                "the webhook's `secret` is empty: anyone could forge its signatures".to_owned(),
            );
        }
        // `WebhookVerifier` limits the size of the signature header.
        if self.standard_keys.len() > 1_000 {
            problems.push("the webhook has more than 1000 secrets: remove the old ones".to_owned());
        }
        if self.standard_keys.contains(&None) {
            problems.push(
                "the webhook's `standard_secret` is empty or not valid base64: \
                 use 24 to 64 random bytes in base64, with an optional `whsec_` prefix"
                    .to_owned(),
            );
        }
        problems
    }

    /// Returns the strings to redact if a response echoes them: the path, query and credentials of
    /// the URL, the values of the target's headers and of `other_headers`, and the signing secrets.
    ///
    /// The body of a success often names the resource, and applications parse it. For such a body,
    /// the path and the parameters' values are left out if they are [plain words](is_plain_word).
    pub(super) fn secrets(
        &self,
        other_headers: &[(String, String)],
        is_success: bool,
    ) -> Vec<String> {
        let headers = self.headers.iter().chain(other_headers);
        let (mut secrets, mut parts) = (Vec::new(), Vec::new());
        for (_, value) in headers {
            secrets.push(value.clone());
            secrets.extend(basic_credentials(value).into_iter().flatten());
            parts.extend(parameter_values(value));
        }
        secrets.extend(self.secret.clone());
        let keys = self.standard_keys.iter().flatten();
        secrets.extend(keys.map(|key| BASE64_STANDARD_NO_PAD.encode(key)));
        if let Ok(url) = &self.url {
            let query = url.query().unwrap_or_default();
            let (user, password) = (url.username(), url.password().unwrap_or_default());
            for part in [query, user, password] {
                secrets.extend([part.to_owned(), decode(part)]);
            }
            parts.extend(url.query_pairs().map(|(_, value)| value.into_owned()));
            parts.extend(parameter_values(query));
            parts.extend([url.path().to_owned(), decode(url.path())]);
            parts.extend(possible_tokens(url.path()));
            // The credentials as they appear in the `authorization` header.
            secrets.push(BASE64_STANDARD.encode(decode(&format!("{user}:{password}"))));
        }
        parts.retain(|part| !is_success || !part.split('/').all(is_plain_word));
        secrets.extend(parts);
        secrets
    }

    /// Returns the plain signature of `body`, or `None` if the target has no plain secret.
    pub(super) fn plain_signature(&self, body: &[u8]) -> Option<String> {
        let secret = self.secret.as_ref()?;
        Some(signature::sign_plain(secret.as_bytes(), body))
    }

    /// Returns the value of the `webhook-signature` header: one signature per standard secret,
    /// separated by spaces. Returns `None` if the target has no valid standard secret.
    pub(super) fn standard_signature(
        &self,
        id: &str,
        timestamp: &str,
        body: &[u8],
    ) -> Option<String> {
        let sign = |key: &Vec<u8>| signature::sign_standard(key, id, timestamp, body);
        let signatures: Vec<String> = self.standard_keys.iter().flatten().map(sign).collect();
        (!signatures.is_empty()).then(|| signatures.join(" "))
    }
}

impl From<&str> for Target {
    fn from(url: &str) -> Self {
        Self::new(url)
    }
}

impl From<String> for Target {
    fn from(url: String) -> Self {
        Self::new(url)
    }
}

impl From<Url> for Target {
    fn from(url: Url) -> Self {
        Self::new(url)
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&String> = self.headers.iter().map(|(name, _)| name).collect();
        let secret_count = usize::from(self.secret.is_some()) + self.standard_keys.len();
        f.debug_struct("Target")
            .field("url", &self.url.as_ref().map(origin))
            .field("headers", &names)
            .field("secrets", &vec!["[redacted]"; secret_count])
            .finish()
    }
}

/// Returns the scheme, host and port of `url`, which are safe to show in errors and logs.
///
/// The path and the query are omitted along with the credentials, because they often contain
/// secrets too.
pub(super) fn origin(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    match url.port() {
        Some(port) => format!("{}://{host}:{port}", url.scheme()),
        None => format!("{}://{host}", url.scheme()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_has_at_most_1000_secrets() {
        let add = |target: Target, _| target.standard_secret("c2VjcmV0");
        let target = (0..1000).fold(Target::new("https://shop.example"), add);
        assert_eq!(target.problems(), [""; 0]);
        assert!(add(target, 0).problems()[0].contains("1000"));
    }

    #[test]
    fn validation_reports_every_problem_and_no_secret() {
        let target = Target::new("ftp://name:hidden@host/hidden")
            .header("é", "x")
            .header("x-a", "hidden\nx: y")
            .header("Host", "hidden")
            .secret("")
            .standard_secret("hidden!");
        let error = target.validated_url().unwrap_err();
        assert_eq!(error.problems.len(), 6, "{error}");
        assert!(error.problems[0].contains("`ftp:`"), "{error}");
        let shown = format!("{error} {target:?}");
        assert!(!shown.contains("hidden"), "{shown}");
        for invalid in [
            "",
            "/path",
            "host/path",
            "https://",
            "http://[::1",
            "http://1.2.3.4.5/",
        ] {
            assert!(Target::new(invalid).validated_url().is_err(), "{invalid}");
        }
    }

    #[test]
    fn nothing_but_the_host_of_a_url_is_shown() {
        let target = Target::new("https://name:hidden@host.example:8443/hidden?hidden#hidden")
            .header("authorization", "hidden")
            .secret("hidden")
            .standard_secret("hidden");
        let shown = format!("{target:?}");
        assert!(shown.contains("https://host.example:8443") && shown.contains("authorization"));
        assert!(!shown.contains("hidden"), "{shown}");
    }
}
