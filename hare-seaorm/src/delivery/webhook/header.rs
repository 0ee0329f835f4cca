//! Validates the names and values of HTTP headers.

use reqwest::header::{HeaderName, HeaderValue};

/// The headers that control how a request is transmitted. Only the HTTP client may set them.
const TRANSPORT_HEADERS: [&str; 12] = [
    "connection",
    "content-encoding",
    "content-length",
    "expect",
    "host",
    "keep-alive",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Returns `true` if `name` is reserved for the HTTP client, ignoring case.
pub(super) fn is_transport_header(name: &str) -> bool {
    TRANSPORT_HEADERS
        .iter()
        .any(|reserved| reserved.eq_ignore_ascii_case(name))
}

/// Returns an error message for each configured header that is invalid or reserved for the HTTP
/// client.
pub(super) fn header_problems(headers: &[(String, String)]) -> Vec<String> {
    let problem = |(name, value): &(String, String)| {
        if is_transport_header(name) {
            return Some(format!(
                "the webhook header `{name}` is reserved for the HTTP client: remove it"
            ));
        }
        parse_header(name, value).err()
    };
    headers.iter().filter_map(problem).collect()
}

/// Parses the name and the value of a header. The value may contain UTF-8. It is trimmed, because
/// [HTTP/2 forbids](https://www.rfc-editor.org/rfc/rfc9113.html#name-field-validity) whitespace
/// around it.
///
/// # Errors
///
/// Returns a message if the name or the value is invalid. The message never includes the value,
/// which can be a secret.
pub(super) fn parse_header(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), String> {
    let parsed_name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| {
        format!(
            "`{}` is not a valid HTTP header name: use ASCII letters, digits and `-`",
            name.escape_debug()
        )
    })?;
    let parsed_value = HeaderValue::from_bytes(value.as_bytes().trim_ascii()).map_err(|_| {
        format!(
            "the value of the header `{name}` contains a line break or another control character"
        )
    })?;
    Ok((parsed_name, parsed_value))
}
