//! Webhook signatures. The webhook delivery creates them, and the inbox verifies them.
//!
//! There are two formats:
//!
//! - A *plain* signature is `sha256=` followed by the hex-encoded HMAC-SHA256 of the body. The key
//!   is the bytes of the secret.
//! - A *standard* signature follows
//!   [Standard Webhooks](https://github.com/standard-webhooks/standard-webhooks/blob/main/spec/standard-webhooks.md).
//!   It covers the message id, the timestamp and the body. The key is the base64-decoded secret.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_PAD_INDIFFERENT;
use base64::prelude::BASE64_STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

const PLAIN_PREFIX: &str = "sha256=";
const STANDARD_PREFIX: &str = "v1,";
const SECRET_PREFIX: &str = "whsec_";

/// Decodes a standard secret, with or without the prefix `whsec_`, into its HMAC key.
///
/// Padding is optional. Returns `None` if the secret is empty or not valid base64.
pub(crate) fn decode_standard_secret(secret: &str) -> Option<Vec<u8>> {
    // `openssl rand -base64 64` wraps its output.
    let secret: String = secret.trim().lines().collect();
    let encoded = secret.strip_prefix(SECRET_PREFIX).unwrap_or(&secret);
    STANDARD_PAD_INDIFFERENT
        .decode(encoded)
        .ok()
        .filter(|key| !key.is_empty())
}

/// Returns the plain signature of `body`.
#[cfg(any(feature = "webhook", test))]
pub(crate) fn sign_plain(key: &[u8], body: &[u8]) -> String {
    let signature = mac(key, &[body]).finalize().into_bytes();
    format!("{PLAIN_PREFIX}{}", hex::encode(signature))
}

/// Returns the standard signature of a message.
///
/// `timestamp` is the value of the `webhook-timestamp` header, in seconds since the Unix epoch.
#[cfg(any(feature = "webhook", test))]
pub(crate) fn sign_standard(key: &[u8], id: &str, timestamp: &str, body: &[u8]) -> String {
    let signature = standard_mac(key, id, timestamp, body)
        .finalize()
        .into_bytes();
    format!("{STANDARD_PREFIX}{}", BASE64_STANDARD.encode(signature))
}

/// Returns `true` if `signature` is the plain signature of `body`. Compares in constant time.
pub(crate) fn verify_plain(signature: &str, key: &[u8], body: &[u8]) -> bool {
    let Some(Ok(decoded)) = signature.strip_prefix(PLAIN_PREFIX).map(hex::decode) else {
        return false;
    };
    mac(key, &[body]).verify_slice(&decoded).is_ok()
}

/// Returns `true` if any of the space-separated `signatures` is the standard signature of the
/// message. Compares in constant time.
///
/// Malformed signatures and those of other versions are ignored.
pub(crate) fn verify_standard(
    signatures: &str,
    key: &[u8],
    id: &str,
    timestamp: &str,
    body: &[u8],
) -> bool {
    let candidates = signatures.split(' ').filter_map(|signature| {
        BASE64_STANDARD
            .decode(signature.strip_prefix(STANDARD_PREFIX)?)
            .ok()
    });
    let expected = standard_mac(key, id, timestamp, body);
    // Check every candidate, so that the timing does not reveal which one matched.
    let mut is_valid = false;
    for candidate in candidates {
        is_valid |= expected.clone().verify_slice(&candidate).is_ok();
    }
    is_valid
}

/// Returns the HMAC of `{id}.{timestamp}.{body}`, ready to be finalised or verified.
fn standard_mac(key: &[u8], id: &str, timestamp: &str, body: &[u8]) -> Hmac<Sha256> {
    mac(
        key,
        &[id.as_bytes(), b".", timestamp.as_bytes(), b".", body],
    )
}

/// Returns the HMAC of the concatenated `parts`, ready to be finalised or verified.
#[expect(clippy::expect_used, reason = "HMAC takes a key of any length")]
fn mac(key: &[u8], parts: &[&[u8]]) -> Hmac<Sha256> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts keys of any length");
    for part in parts {
        mac.update(part);
    }
    mac
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_signature_is_the_hmac_of_the_body() {
        // The test vector from RFC 4231, section 4.3.
        let signature = "sha256=5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843";
        let body = b"what do ya want for nothing?";
        assert_eq!(sign_plain(b"Jefe", body), signature);
        assert!(verify_plain(signature, b"Jefe", body));
        for wrong in [
            "",
            "sha256=",
            "sha256=5",
            &signature[7..],
            &signature[..70],
            &signature.replace("5b", "é"),
        ] {
            assert!(!verify_plain(wrong, b"Jefe", body), "{wrong}");
        }
        assert!(
            !verify_plain(signature, b"jefe", body) && !verify_plain(signature, b"Jefe", b"What")
        );
    }

    #[test]
    fn a_standard_signature_is_one_of_several() {
        // The test vector from the reference libraries of Standard Webhooks.
        let key = decode_standard_secret("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let id = "msg_p5jXN8AQM9LWM0D4loKWxJek";
        let timestamp = "1614265330";
        let body = br#"{"test": 2432232314}"#;
        let signature = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
        assert_eq!(sign_standard(&key, id, timestamp, body), signature);
        for good in [
            signature.to_owned(),
            format!("v1,AAAA v2,x {signature}"),
            format!("{signature} v1,AAAA"),
        ] {
            assert!(verify_standard(&good, &key, id, timestamp, body), "{good}");
        }
        for wrong in ["", "v1,", "v1,AAAA", &signature[3..]] {
            assert!(
                !verify_standard(wrong, &key, id, timestamp, body),
                "{wrong}"
            );
        }
        assert!(!verify_standard(signature, &key, id, "1614265331", body));
        assert_eq!(
            (
                decode_standard_secret("whsec_"),
                decode_standard_secret("no base64!")
            ),
            (None, None)
        );
    }
}
