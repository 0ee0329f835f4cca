//! Checks that a webhook is signed with a known secret, and is recent.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use itertools::Itertools;

use crate::delivery::HeaderNames;
use crate::delivery::signature::{decode_standard_secret, verify_plain, verify_standard};
use crate::error::ConfigError;

/// No database stores a larger event, so this fits any `max_payload_size` of a sender.
const MAX_BODY_BYTES: usize = 1 << 30;

/// This fits the 1,000 signatures that a `Target` can have, of 48 bytes each.
const MAX_HEADER_BYTES: usize = 64 * 1024;

/// Verifies webhook signatures, in either of the formats that `WebhookDelivery` sends.
///
/// It also works with other senders that use these formats.
///
/// Pass the headers as name and value pairs. Names are case-insensitive. With axum, actix, hyper,
/// poem, warp or a map of strings, pass `&headers`. The body must be the exact bytes that were
/// received, so verify it before you parse it.
///
/// ```
/// use hare_seaorm::inbox::{WebhookError, WebhookVerifier};
///
/// fn event_id(headers: &[(&str, &str)], body: &[u8]) -> Result<String, WebhookError> {
///     # let secrets = ["Jefe", "a newer one"];
///     // To rotate a secret, accept both until every sender uses the new one.
///     let verifier = WebhookVerifier::plain(secrets).expect("the secrets are not empty");
///     verifier.verify(headers.iter().copied(), body)
/// }
///
/// let headers = [
///     ("Hare-Outbox-Event-Id", "0190163d-8694-739b-aea5-966c26f8ad91"),
///     ("Hare-Outbox-Signature", "sha256=5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"),
/// ];
/// assert!(event_id(&headers, b"what do ya want for nothing?").is_ok());
/// assert_eq!(event_id(&headers, b"something else"), Err(WebhookError::WrongSignature));
/// ```
#[doc(alias = "HMAC", alias = "signature", alias = "Standard Webhooks")]
#[derive(Clone)]
pub struct WebhookVerifier {
    format: SignatureFormat,
    /// One HMAC key per accepted secret.
    keys: Vec<Vec<u8>>,
    names: HeaderNames,
    /// Overrides the name of the signature header. If `None`, the name comes from `names`.
    signature_header: Option<String>,
    /// Overrides the name of the event id's header in the same way.
    id_header: Option<String>,
    tolerance: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SignatureFormat {
    /// An HMAC of the body alone.
    Plain,
    /// Standard Webhooks, which also signs the event id and a timestamp.
    Standard,
}

/// The reason that a webhook failed verification.
///
/// Respond with status 400 or 401, and do not process the request. The messages never contain a
/// secret or the expected signature.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WebhookError {
    /// A required header is absent or empty.
    #[error("the header `{name}` is missing")]
    MissingHeader {
        /// The name of the header.
        name: String,
    },
    /// A header appears twice or is not valid UTF-8, or the timestamp header is not a Unix time.
    #[error("the header `{name}` is malformed or repeated")]
    InvalidHeader {
        /// The name of the header.
        name: String,
    },
    /// The body exceeds 1 GiB, or the header of the id, the timestamp or the signatures 64 KiB.
    #[error("{what} exceeds the limit of {max_bytes} bytes")]
    TooLarge {
        /// The part of the request that is too large.
        what: String,
        /// The limit for that part.
        max_bytes: usize,
    },
    /// No signature matches the body with any of the verifier's secrets.
    ///
    /// The request was forged or modified in transit, or the sender uses a different secret.
    #[error("the signature does not match")]
    WrongSignature,
    /// The signature is valid, but its timestamp is too old. This may be a replay attack.
    #[error("the webhook was signed {} s ago; the tolerance is {} s", .age.as_secs(), .allowed.as_secs())]
    TooOld {
        /// How long ago the webhook was signed.
        age: Duration,
        /// The verifier's [tolerance](WebhookVerifier::tolerance).
        allowed: Duration,
    },
    /// The signature is valid, but its timestamp is in the future. The sender's clock or this
    /// host's clock is wrong.
    #[error(
        "the webhook's timestamp is {} s ahead of this host's clock; the tolerance is {} s",
        .ahead.as_secs(),
        .allowed.as_secs()
    )]
    FromTheFuture {
        /// How far the timestamp is ahead of this host's clock.
        ahead: Duration,
        /// The verifier's [tolerance](WebhookVerifier::tolerance).
        allowed: Duration,
    },
}

impl WebhookVerifier {
    /// Creates a verifier for the plain signature format, which GitHub's webhooks also use.
    ///
    /// The header `hare-outbox-signature` contains `sha256=` followed by the hexadecimal
    /// HMAC-SHA256 of the body. A secret is accepted with and without its surrounding whitespace.
    ///
    /// ```
    /// # use hare_seaorm::inbox::WebhookVerifier;
    /// let github = WebhookVerifier::plain(["a secret"]).expect("the secret is not empty")
    ///     .signature_header("X-Hub-Signature-256")
    ///     .id_header("X-GitHub-Delivery");
    /// ```
    ///
    /// This format signs only the body, so it does not protect against replay attacks. A recorded
    /// request stays valid indefinitely, and an attacker can change its event id to pass it off as
    /// a new event. If that matters, use [`standard`](Self::standard).
    ///
    /// # Errors
    ///
    /// Returns an error if `secrets` is empty or contains an empty secret.
    pub fn plain(secrets: impl IntoIterator<Item: AsRef<str>>) -> Result<Self, ConfigError> {
        let secrets = Vec::from_iter(secrets);
        let secrets = secrets.iter().map(|secret| secret.as_ref());
        let trimmed = secrets.clone().map(str::trim);
        let keys = trimmed.map(|key| (!key.is_empty()).then(|| key.into()));
        let names = HeaderNames::default();
        let mut verifier = Self::new(SignatureFormat::Plain, names, keys, "is empty")?;
        // The sender may have read the same file, and sign with its final newline.
        let untrimmed = secrets.filter(|secret| secret.trim() != *secret);
        verifier.keys.extend(untrimmed.map(Vec::from));
        Ok(verifier)
    }

    /// Creates a verifier for the [Standard Webhooks](https://www.standardwebhooks.com) format.
    ///
    /// The header `webhook-signature` signs the body together with the headers `webhook-id` and
    /// `webhook-timestamp`. Each secret is base64, with an optional `whsec_` prefix. Padding is
    /// optional, and line breaks and surrounding whitespace are ignored.
    ///
    /// # Errors
    ///
    /// Returns an error if `secrets` is empty, or if a secret is empty or not valid base64.
    pub fn standard(secrets: impl IntoIterator<Item: AsRef<str>>) -> Result<Self, ConfigError> {
        let keys = secrets
            .into_iter()
            .map(|secret| decode_standard_secret(secret.as_ref()));
        let invalid_reason = "is empty or not valid base64 (the `whsec_` prefix is optional)";
        Self::new(
            SignatureFormat::Standard,
            HeaderNames::with_prefix("webhook-"),
            keys,
            invalid_reason,
        )
    }

    /// Creates a verifier from the decoded secrets.
    ///
    /// `keys` yields `None` for an invalid secret. Each invalid secret is reported by its position,
    /// with `invalid_reason` as the end of the message.
    fn new(
        format: SignatureFormat,
        names: HeaderNames,
        keys: impl Iterator<Item = Option<Vec<u8>>>,
        invalid_reason: &str,
    ) -> Result<Self, ConfigError> {
        let problem =
            |number: usize| format!("secret {number} of the webhook verifier {invalid_reason}");
        let (keys, mut problems): (Vec<_>, Vec<_>) = keys
            .zip(1..)
            .map(|(key, number)| key.ok_or_else(|| problem(number)))
            .partition_result();
        if keys.is_empty() && problems.is_empty() {
            problems.push("the webhook verifier has no secret; pass at least one".to_owned());
        }
        ConfigError::check(problems)?;
        Ok(Self {
            format,
            keys,
            names,
            signature_header: None,
            id_header: None,
            tolerance: Duration::from_mins(5),
        })
    }

    /// Sets how far a webhook's timestamp may differ from this host's clock, in either direction.
    ///
    /// The default is 5 minutes. Senders sign each attempt separately, so a late delivery still has
    /// a fresh timestamp. This option has no effect on the plain format, which has no timestamp.
    #[doc(alias = "clock skew", alias = "replay window")]
    #[must_use]
    pub fn tolerance(mut self, tolerance: Duration) -> Self {
        self.tolerance = tolerance;
        self
    }

    /// Sets the prefix of the header names.
    ///
    /// The default is `hare-outbox-` for the plain format and `webhook-` for the standard format.
    #[must_use]
    pub fn header_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.names = HeaderNames::with_prefix(prefix);
        self
    }

    /// Sets the full name of the signature header, such as `X-Hub-Signature-256`.
    ///
    /// The default is the [prefix](Self::header_prefix) followed by `signature`.
    #[must_use]
    pub fn signature_header(mut self, name: impl Into<String>) -> Self {
        self.signature_header = Some(name.into());
        self
    }

    /// Sets the full name of the header for the event id, such as `X-GitHub-Delivery`.
    ///
    /// The default is the [prefix](Self::header_prefix) followed by `event-id` for the plain
    /// format, and by `id` for the standard format.
    #[must_use]
    pub fn id_header(mut self, name: impl Into<String>) -> Self {
        self.id_header = Some(name.into());
        self
    }

    /// Verifies a webhook and returns its event id, for use with
    /// [`Inbox::process_once`](super::Inbox::process_once).
    ///
    /// Signatures are compared in constant time.
    ///
    /// # Errors
    ///
    /// Returns a [`WebhookError`] if a header is missing or malformed, if the request is
    /// [too large](WebhookError::TooLarge), if no signature matches, or if the timestamp is outside
    /// the tolerance.
    pub fn verify<N, V>(
        &self,
        headers: impl IntoIterator<Item = (N, V)>,
        body: &[u8],
    ) -> Result<String, WebhookError>
    where
        N: AsRef<str>,
        V: AsRef<[u8]>,
    {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        self.verify_at(now, headers, body)
    }

    /// Verifies a webhook as of `now`, which is the time since the Unix epoch.
    fn verify_at(
        &self,
        now: Duration,
        headers: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<[u8]>)>,
        body: &[u8],
    ) -> Result<String, WebhookError> {
        check_size(format_args!("the body"), body, MAX_BODY_BYTES)?;
        let name = |suffix| self.names.name(suffix);
        let signature_name = self
            .signature_header
            .clone()
            .unwrap_or_else(|| name("signature"));
        let id_name = |default| self.id_header.clone().unwrap_or(default);
        match self.format {
            SignatureFormat::Plain => {
                let names = [id_name(self.names.event_id()), signature_name];
                let [id, signature] = required_headers(names, headers)?;
                self.check_signature(|key| verify_plain(&signature, key, body))?;
                Ok(id)
            }
            SignatureFormat::Standard => {
                let names = [id_name(name("id")), signature_name, name("timestamp")];
                let [id, signature, timestamp] = required_headers(names, headers)?;
                self.check_signature(|key| {
                    verify_standard(&signature, key, &id, &timestamp, body)
                })?;
                self.check_timestamp(now, &timestamp)?;
                Ok(id)
            }
        }
    }

    /// Checks that `verifies` returns true for at least one of the keys.
    fn check_signature(&self, verifies: impl Fn(&[u8]) -> bool) -> Result<(), WebhookError> {
        // `|` does not short-circuit. Every key is tried, so timing does not reveal which matched.
        let is_signed = self
            .keys
            .iter()
            .fold(false, |found, key| found | verifies(key));
        is_signed.ok_or(WebhookError::WrongSignature)
    }

    /// Checks that `timestamp`, a Unix time in seconds, is within the tolerance of `now`.
    fn check_timestamp(&self, now: Duration, timestamp: &str) -> Result<(), WebhookError> {
        let Ok(signed_at) = timestamp.parse().map(Duration::from_secs) else {
            return Err(invalid_header(&self.names.name("timestamp")));
        };
        let allowed = self.tolerance;
        let age = now.saturating_sub(signed_at);
        let ahead = signed_at.saturating_sub(now);
        if age > allowed {
            return Err(WebhookError::TooOld { age, allowed });
        }
        if ahead > allowed {
            return Err(WebhookError::FromTheFuture { ahead, allowed });
        }
        Ok(())
    }
}

/// Returns the trimmed values of the headers in `names`, in the same order.
///
/// Each header must appear exactly once, with a non-empty UTF-8 value. A repeated header is
/// rejected because only one of its values could be verified, and other code that reads the request
/// might use a different one.
fn required_headers<N: AsRef<str>, V: AsRef<[u8]>, const COUNT: usize>(
    names: [String; COUNT],
    headers: impl IntoIterator<Item = (N, V)>,
) -> Result<[String; COUNT], WebhookError> {
    let mut found = [const { None }; COUNT];
    for (name, value) in headers {
        let has_this_name = |known: &String| known.eq_ignore_ascii_case(name.as_ref());
        if let Some(index) = names.iter().position(has_this_name) {
            let what = format_args!("the header `{}`", names[index]);
            check_size(what, value.as_ref(), MAX_HEADER_BYTES)?;
            match std::str::from_utf8(value.as_ref()) {
                Ok(text) if found[index].is_none() => found[index] = Some(text.trim().to_owned()),
                _ => return Err(invalid_header(&names[index])),
            }
        }
    }
    let found = found.map(Option::unwrap_or_default);
    match found.iter().position(String::is_empty) {
        Some(index) => Err(missing_header(&names[index])),
        None => Ok(found),
    }
}

fn check_size(what: fmt::Arguments<'_>, part: &[u8], max_bytes: usize) -> Result<(), WebhookError> {
    if part.len() <= max_bytes {
        return Ok(());
    }
    let what = what.to_string();
    Err(WebhookError::TooLarge { what, max_bytes })
}

fn missing_header(name: &str) -> WebhookError {
    WebhookError::MissingHeader { name: name.into() }
}

fn invalid_header(name: &str) -> WebhookError {
    WebhookError::InvalidHeader { name: name.into() }
}

/// Omits the secrets.
impl fmt::Debug for WebhookVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WebhookVerifier")
            .field("form", &self.format)
            .field("secrets", &format_args!("[redacted; {}]", self.keys.len()))
            .field("tolerance", &self.tolerance)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::signature::{sign_plain, sign_standard};

    const NOW: Duration = Duration::from_secs(1_800_000_000);
    const BODY: &[u8] = br#"{"a":1}"#;
    const OLD: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    const NEW: &str = "bmV3IHNlY3JldA==";

    /// Returns the headers of a standard webhook, signed with these secrets.
    fn signed(timestamp: &str, secrets: &[&str]) -> Vec<(&'static str, String)> {
        let sign = |secret: &&str| {
            sign_standard(
                &decode_standard_secret(secret).unwrap(),
                "event-1",
                timestamp,
                BODY,
            )
        };
        let signatures: Vec<String> = secrets.iter().map(sign).collect();
        vec![
            ("Webhook-ID", "event-1".to_owned()),
            ("webhook-timestamp", timestamp.to_owned()),
            ("WEBHOOK-SIGNATURE", signatures.join(" ")),
            ("content-type", "application/json".to_owned()),
        ]
    }

    /// Returns the timestamp header for a time this many seconds after `NOW`.
    fn at(seconds: i64) -> String {
        (i64::try_from(NOW.as_secs()).unwrap() + seconds).to_string()
    }

    #[test]
    fn any_secret_is_accepted_during_rotation() {
        let verifier = |secrets: &[&str]| WebhookVerifier::standard(secrets).unwrap();
        let verify = |secrets: &[&str], signers: &[&str]| {
            verifier(secrets).verify_at(NOW, signed(&at(0), signers), BODY)
        };
        let good = Ok("event-1".to_owned());
        assert_eq!(verify(&[OLD], &[OLD]), good);
        assert_eq!(verify(&[OLD, NEW], &[OLD]), good);
        assert_eq!(verify(&[OLD, NEW], &[NEW]), good);
        assert_eq!(verify(&[OLD], &[NEW, OLD]), good);
        assert_eq!(verify(&[OLD], &[NEW]), Err(WebhookError::WrongSignature));
        assert_eq!(
            verify(&[NEW], &[OLD, OLD]),
            Err(WebhookError::WrongSignature)
        );
    }

    #[test]
    fn changing_the_body_or_a_signed_header_fails_verification() {
        let verifier = WebhookVerifier::standard([OLD]).unwrap();
        let wrong = Err(WebhookError::WrongSignature);
        assert_eq!(
            verifier.verify_at(NOW, signed(&at(0), &[OLD]), br#"{"a":2}"#),
            wrong
        );
        for (index, other) in [
            (0, "event-2".to_owned()),
            (1, at(1)),
            (2, "v1,AAAA".to_owned()),
        ] {
            let mut headers = signed(&at(0), &[OLD]);
            headers[index].1 = other;
            assert_eq!(verifier.verify_at(NOW, headers, BODY), wrong);
        }
    }

    #[test]
    fn a_timestamp_outside_the_tolerance_is_rejected() {
        let verifier = WebhookVerifier::standard([OLD]).unwrap();
        let verify = |verifier: &WebhookVerifier, seconds| {
            verifier.verify_at(NOW, signed(&at(seconds), &[OLD]), BODY)
        };
        let allowed = Duration::from_secs(300);
        for near in [-300, -1, 0, 300] {
            verify(&verifier, near).unwrap();
        }
        let age = Duration::from_secs(301);
        let old = WebhookError::TooOld { age, allowed };
        assert_eq!(
            old.to_string(),
            "the webhook was signed 301 s ago; the tolerance is 300 s"
        );
        assert_eq!(verify(&verifier, -301), Err(old));
        let early = WebhookError::FromTheFuture {
            ahead: age,
            allowed,
        };
        assert_eq!(verify(&verifier, 301), Err(early));

        let lenient = verifier.tolerance(Duration::from_secs(1000));
        verify(&lenient, -1000).unwrap();
        verify(&lenient, -1001).unwrap_err();
        let malformed = signed("yesterday", &[OLD]);
        assert_eq!(
            lenient.verify_at(NOW, malformed, BODY),
            Err(invalid_header("webhook-timestamp"))
        );
    }

    #[test]
    fn each_header_must_appear_exactly_once() {
        let verifier = WebhookVerifier::standard([OLD]).unwrap();
        for (index, name) in ["webhook-id", "webhook-timestamp", "webhook-signature"]
            .iter()
            .enumerate()
        {
            let mut headers = signed(&at(0), &[OLD]);
            headers.push(headers[index].clone());
            assert_eq!(
                verifier.verify_at(NOW, headers.clone(), BODY),
                Err(invalid_header(name))
            );
            headers.pop();
            headers.remove(index);
            assert_eq!(
                verifier.verify_at(NOW, headers, BODY),
                Err(missing_header(name))
            );
        }
        let headers = [("webhook-id", &b"\xff"[..])];
        assert_eq!(
            verifier.verify_at(NOW, headers, BODY),
            Err(invalid_header("webhook-id"))
        );
    }

    #[test]
    fn the_plain_form_signs_the_body_and_its_headers_may_have_other_names() {
        let signature = sign_plain(b"secret", BODY);
        let verify = |verifier: &WebhookVerifier, names: [&str; 2], body| {
            verifier.verify([(names[0], "1"), (names[1], signature.as_str())], body)
        };
        let verifier = WebhookVerifier::plain(["other", "secret"]).unwrap();
        let names = ["hare-outbox-event-id", "hare-outbox-signature"];
        assert_eq!(verify(&verifier, names, BODY), Ok("1".to_owned()));
        assert_eq!(
            verify(&verifier, names, b"{}"),
            Err(WebhookError::WrongSignature)
        );

        let renamed = verifier
            .header_prefix("x-shop-")
            .signature_header("X-Hub-Signature-256");
        assert_eq!(
            verify(&renamed, ["X-Shop-Event-Id", "x-hub-signature-256"], BODY),
            Ok("1".to_owned())
        );
        assert_eq!(
            verify(&renamed, names, BODY),
            Err(missing_header("x-shop-event-id"))
        );
    }

    #[test]
    fn a_verifier_needs_secrets_and_shows_none() {
        let error_text =
            |result: Result<WebhookVerifier, ConfigError>| result.unwrap_err().to_string();
        assert!(error_text(WebhookVerifier::plain([""; 0])).contains("no secret"));
        assert!(error_text(WebhookVerifier::plain(["hush", ""])).starts_with("secret 2 "));
        let text = error_text(WebhookVerifier::standard(["hush hush", OLD]));
        assert!(
            text.starts_with("secret 1 ") && !text.contains("hush"),
            "{text}"
        );
        let shown = format!("{:?}", WebhookVerifier::plain(["hush"]).unwrap());
        assert!(
            shown.contains("[redacted; 1]") && !shown.contains("104"),
            "{shown}"
        );
    }
}
