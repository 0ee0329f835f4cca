//! Removes secrets from the text of an error. HTTP clients quote the URL of a failed request, and
//! servers echo parts of the request.
//!
//! Invariant: only the scheme, host and port of a URL remain. If it is unclear where the host
//! starts, the host is removed too. Redacting a text again does not change it.

use itertools::Itertools;
use percent_encoding::percent_decode_str;

use super::unescaped::Unescaped;

const PASSWORD_KEY: &str = "password=";

/// Secrets with fewer bytes are not redacted, because they can occur in any text by chance.
const MIN_SECRET_BYTES: usize = 6;

/// The length up to which a lower-case part of a URL is taken for a word, such as `webhooks`.
const MAX_WORD_BYTES: usize = 8;

/// The length at which a text is cut, because each token in it costs a pass over all of it.
const MAX_TEXT_BYTES: usize = 32 * 1024;

/// Redacts the credentials, path, query and fragment of each URL in `text`, their
/// tokens elsewhere in `text`, and the value of each `password=`.
#[must_use]
pub fn redact(text: &str) -> String {
    redact_with(text, Vec::new())
}

/// Like [`redact`], but also replaces `secrets`.
pub(crate) fn redact_with(text: &str, mut secrets: Vec<String>) -> String {
    let text = without_passwords(&text[..text.floor_char_boundary(MAX_TEXT_BYTES)]);
    let mut redacted = String::new();
    let mut rest = text.as_str();
    while let Some((before, after_scheme)) = rest.split_once("://") {
        redacted.extend([before, "://"]);
        rest = after_scheme;
        // The library's own errors describe the form of a URL in this way.
        if rest.starts_with("[user[:password]@]") {
            continue;
        }
        let word = rest.split(char::is_whitespace).next().unwrap_or_default();
        // A password can contain quotes, brackets and `@`.
        let host_start = split_authority(word).0.rfind('@').map_or(0, |at| at + 1);
        let url = word[host_start..].split(['"', '<', '>', '`']).next();
        let punctuation = [')', ']', '\'', ',', '.', ':', ';', '\\'];
        let url = url.unwrap_or_default().trim_end_matches(punctuation);
        let (host, tail) = split_authority(url);
        let tokens = possible_tokens(tail).into_iter();
        secrets.extend(tokens.filter(|token| !host.contains(token.as_str())));

        // With an unencoded `/`, `?` or `#` in the password, `host` is a part of the credentials.
        let port = host.rsplit_once(':').map(|(_, port)| port);
        let is_http = before.ends_with("http") || before.ends_with("https");
        let has_no_login = is_http && host_start == 0 && port.is_none();
        let has_bad_port = port.is_some_and(|port| !port.bytes().all(|it| it.is_ascii_digit()));
        if (tail.contains('@') && !has_no_login) || (has_bad_port && !host.starts_with('[')) {
            redacted.push('…');
            rest = &rest[word.len()..];
        } else {
            let login = if host_start > 0 { "…@" } else { "" };
            redacted.extend([login, host, if tail.len() > 1 { "/…" } else { tail }]);
            rest = &rest[host_start + url.len()..];
        }
    }
    replace_secrets(redacted + rest, &secrets)
}

/// Splits the text after a URL's `://` before its path, query or fragment.
fn split_authority(url: &str) -> (&str, &str) {
    url.split_at(url.find(['/', '?', '#']).unwrap_or(url.len()))
}

/// Returns the segments and values in a URL's path or query, encoded and decoded, except for words.
pub(crate) fn possible_tokens(path: &str) -> Vec<String> {
    let both = format!("{path}/{}", percent_decode_str(path).decode_utf8_lossy());
    let is_word =
        |it: &str| it.len() <= MAX_WORD_BYTES && it.bytes().all(|b| b.is_ascii_lowercase());
    both.split(['/', '?', '#', '&', ';', ':', '@'])
        // Base64 ends with `=`. Any other `=` follows the name of a parameter.
        .map(|part| part.trim_end_matches('='))
        .map(|part| part.split_once('=').map_or(part, |(_, value)| value))
        .filter(|part| !is_word(part))
        .map(str::to_owned)
        .collect()
}

/// Replaces `secrets` in `text`, also where they are [escaped](Unescaped). Each word of a secret is
/// also replaced separately, because a server may echo only the token of `Bearer <token>`.
pub(crate) fn replace_secrets(text: String, secrets: &[String]) -> String {
    if secrets.is_empty() {
        return text;
    }
    let secrets = secrets
        .iter()
        .flat_map(|secret| secret.split_whitespace().chain([secret.as_str()]))
        .filter(|secret| secret.len() >= MIN_SECRET_BYTES)
        .unique();
    let (unescaped, mut ranges) = (Unescaped::new(&text), Vec::new());
    for secret in secrets {
        // The other search fails if the secret forms an escape with the text around it.
        let literal = text.match_indices(secret);
        ranges.extend(literal.map(|(start, _)| start..start + secret.len()));
        let secret = Unescaped::new(secret);
        if secret.len() >= MIN_SECRET_BYTES {
            ranges.extend(unescaped.find(&secret));
        }
    }
    let (mut redacted, mut end) = (String::new(), 0);
    for range in ranges.into_iter().sorted_by_key(|range| range.start) {
        let start = text.floor_char_boundary(range.start);
        // Overlapping secrets, such as `abcdef` and `abcdef-123`, get one replacement.
        if start >= end {
            redacted.extend([&text[end..start], "[redacted]"]);
        }
        end = end.max(text.ceil_char_boundary(range.end));
    }
    redacted + &text[end..]
}

/// Redacts the value of each `password=`, ignoring case.
fn without_passwords(text: &str) -> String {
    let mut redacted = String::new();
    let mut rest = text;
    while let Some(start) = rest.to_ascii_lowercase().find(PASSWORD_KEY) {
        let (up_to_value, value) = rest.split_at(start + PASSWORD_KEY.len());
        redacted.extend([up_to_value, "…"]);
        rest = after_password(value);
    }
    redacted + rest
}

/// Returns the text after the password at the start of `value`. The password includes punctuation,
/// and ends at the first unquoted, unescaped whitespace.
fn after_password(value: &str) -> &str {
    let quote = value.chars().next().filter(|it| matches!(it, '\'' | '"'));
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (index, character) in value.char_indices() {
        if is_escaped || character == '\\' {
            is_escaped = !is_escaped;
        } else if Some(character) == quote {
            is_quoted = !is_quoted;
        } else if !is_quoted && character.is_whitespace() {
            return &value[index..];
        }
    }
    ""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn assert_redacts(cases: &[(&str, &str)]) {
        for &(text, expected) in cases {
            assert_eq!(redact(text), expected);
            assert_eq!(redact(expected), expected);
        }
    }

    #[test]
    fn only_the_scheme_host_and_port_of_a_url_remain() {
        assert_redacts(&[
            ("no URL? ada@example.com", "no URL? ada@example.com"),
            ("://", "://"),
            ("http://h:1/ or http://[::a]", "http://h:1/ or http://[::a]"),
            ("see https://h:1/a/b.", "see https://h:1/…."),
            ("(https://h/p?t=s): reset", "(https://h/…): reset"),
            ("https://h#t=s http://[::1]/s", "https://h/… http://[::1]/…"),
            ("https://h/a@b/s?to=a@b", "https://h/…"),
            ("https://h/?next=https://u:s@i/é", "https://h/…"),
            ("(amqp://me:p)a's\"s>@@host/v)", "(amqp://…@host/…)"),
            (
                r#"{"url":"http://h/s","to":"a@b"}"#,
                r#"{"url":"http://h/…","to":"a@b"}"#,
            ),
            ("db://[user[:password]@]h/d", "db://[user[:password]@]h/d"),
        ]);
    }

    #[test]
    fn a_host_that_may_be_part_of_a_password_is_removed() {
        assert_redacts(&[
            ("redis://:s/s@h/0 failed", "redis://… failed"),
            ("http://u:12?s@h/db", "http://…"),
            ("amqp://me:s3@cr/et@host/x", "amqp://…"),
            ("amqp://me:s/\"s@host", "amqp://…"),
            ("amqp://me:password=1@host", "amqp://…"),
            ("nats://s/s@a", "nats://…"),
            ("nats://s3cret@a,nats://s3cret@b", "nats://…"),
        ]);
    }

    #[test]
    fn an_echo_is_redacted_if_it_could_be_a_token() {
        assert_redacts(&[
            (
                "https://h/services/T0/SECRET: no services for SECRET in T0",
                "https://h/…: no services for [redacted] in T0",
            ),
            (
                "api_key p@ss%20w0rd, abcdefghi== (http://h/abcdefghi==?api_key=ss%2520w0rd)",
                "api_key p@[redacted], [redacted]== (http://h/…)",
            ),
            ("https://shop-12.test/shop-12", "https://shop-12.test/…"),
        ]);
        let secrets = ["Bearer s3cret/key", "s3cret", "/hooks/T0/B1", "a"];
        assert_eq!(
            redact_with(
                "a `s3cret/key`: /hooks/T0/B1",
                secrets.map(String::from).into()
            ),
            "a `[redacted]`: [redacted]"
        );
    }

    #[test]
    fn a_secret_is_redacted_in_any_encoding() {
        for (secret, text, expected) in [
            ("a/b+c=", r#""a\/b\u002Bc\u003d""#, r#""[redacted]""#),
            ("a/b+c=", "é a%252fb c&#X3d; é", "é [redacted] é"),
            ("a&b<c>", r"a\u0026amp;b&lt;c%26gt%3B.", "[redacted]."),
            ("süß-1", r"s\u00fc%C3%9F-1!", "[redacted]!"),
            ("20abcdef", "100%20abcdef", "100%[redacted]"),
            ("abc%3D", "abc%3D abc=", "[redacted] abc="),
            ("abcdef", r"%ff &; &#; \ud800 %", r"%ff &; &#; \ud800 %"),
        ] {
            assert_eq!(redact_with(text, vec![secret.to_owned()]), expected);
        }
    }

    #[test]
    fn a_long_text_is_cut_before_it_is_searched() {
        let urls = (0..100_000).map(|id| format!("https://h/item-{id}"));
        let redacted = redact(&urls.collect::<Vec<_>>().join(" "));
        assert!(redacted.starts_with("https://h/… ") && redacted.len() < MAX_TEXT_BYTES);
        let unaligned = format!("a{}", "é".repeat(MAX_TEXT_BYTES));
        assert_eq!(redact(&unaligned).len(), MAX_TEXT_BYTES - 1);
    }

    #[test]
    fn the_value_of_a_password_is_redacted() {
        assert_redacts(&[
            ("(db://h?password=p@a)s\"s>) x", "(db://h/… x"),
            ("password=a> password=b&c, x", "password=… password=… x"),
            (r"password='a\' b' user=me", "password=… user=me"),
            ("Host=db;Password=s3cret", "Host=db;Password=…"),
        ]);
    }
}
