//! Taking passwords out of the errors that the dashboard and `hare-outbox` show.

/// The text without what stands before the `@` of its URLs, which may be a password, and without what follows a `password=`.
#[must_use]
pub fn without_logins(text: &str) -> String {
    const HIDDEN: &str = "\u{2026}";
    let (mut safe, mut rest) = (String::new(), text);
    while let Some((before, url)) = rest.split_once("://") {
        safe.extend([before, "://"]);
        rest = url;
        if let Some(end) = end_of_login(url) {
            safe.push_str(HIDDEN);
            rest = &url[end..];
        }
    }
    safe.push_str(rest);
    let (mut shown, mut rest) = (String::new(), safe.as_str());
    while let Some((before, value)) = rest.split_once("password=") {
        shown.extend([before, "password=", HIDDEN]);
        rest = after_password(value);
    }
    shown + rest
}

/// Where the `@` is that ends the login of a URL, which is given from behind its `://`.
///
/// A password may hold quotes, brackets and `@`, so it is the last one before a space or a password in the query.
fn end_of_login(url: &str) -> Option<usize> {
    let url = url.split(char::is_whitespace).next()?;
    let query = url.find('?').unwrap_or(url.len());
    let end = url[query..].find("password=").map_or(url.len(), |at| query + at);
    url[..end].rfind('@')
}

/// What follows the value of a `password=`. Unless the value is quoted, it goes up to a space or `&`, without closing punctuation.
fn after_password(value: &str) -> &str {
    let quoted = |quote| value.strip_prefix(quote)?.split_once(quote);
    let rest = quoted('\'').or(quoted('"')).map_or(value, |(_, rest)| rest);
    let end = rest.find(|letter: char| letter.is_whitespace() || letter == '&');
    let secret = rest[..end.unwrap_or(rest.len())].trim_end_matches(['\'', '"', '`', ')', '>', ',', ';']);
    &rest[secret.len()..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_login_is_shown() {
        for (text, safe) in [
            ("nothing to hide: 7", "nothing to hide: 7"),
            ("(amqp://me:p)a's\"s>@host)", "(amqp://\u{2026}@host)"),
            ("nats://s3cret@a,nats://s3cret@b", "nats://\u{2026}@b"),
            ("db://h?password=s3cret&a=1", "db://h?password=\u{2026}&a=1"),
            ("amqp://me:password=1@host", "amqp://\u{2026}@host"),
            ("(db://h?password=p@a)s,s)", "(db://h?password=\u{2026})"),
            ("password='pa ss' user=me", "password=\u{2026} user=me"),
            (
                "no answer (amqp://me:s3@cr/et@host/x) today",
                "no answer (amqp://\u{2026}@host/x) today",
            ),
            (
                "http://host/a and https://k@host",
                "http://host/a and https://\u{2026}@host",
            ),
            (
                "host=db password=s3cret user=me",
                "host=db password=\u{2026} user=me",
            ),
        ] {
            assert_eq!(without_logins(text), safe);
        }
    }
}
