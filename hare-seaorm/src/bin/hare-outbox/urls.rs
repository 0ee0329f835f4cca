//! Checks the scheme of a database URL, and detects URLs whose password is not percent-encoded.
//!
//! A URL parser ends the host at the first `/`, `?` or `#`, even inside a password. The driver then
//! uses pieces of the password as the host, port or database name, and may quote them in an error.
//! Such a URL is not rejected in advance, because a database name can contain an `@` as well.

const HINT: &str = "hint: percent-encode special characters in the password, database name or vhost: \
                    `#` as %23, `/` as %2F, `?` as %3F, `@` as %40 and `%` as %25";

/// Returns a database URL with the scheme that SeaORM has for its driver.
pub(crate) fn driver_url(url: &str) -> Result<String, &'static str> {
    let url = url.trim();
    let (scheme, rest) = url.split_once(':').unwrap_or_default();
    match scheme.to_ascii_lowercase().as_str() {
        "postgres" | "postgresql" | "mysql" | "sqlite" => Ok(url.to_owned()),
        "mariadb" => Ok(format!("mysql:{rest}")),
        "sqlite3" => Ok(format!("sqlite:{rest}")),
        // Do not quote the URL. Without a scheme, a password in it cannot be recognised.
        _ => Err(
            "cannot connect to the database: its URL must start with postgres://, mysql://, \
                  mariadb:// or sqlite://",
        ),
    }
}

/// Returns the text to print when using `url` has failed with the error message `cause`.
///
/// Normally the text is `cause`. A hint is appended if the URL seems to need percent-encoding. If a
/// parser would split the password, a fixed explanation replaces `cause`, which could quote a piece
/// of the password.
pub(crate) fn explain_failure(url: &str, cause: &str) -> String {
    let has_unencoded_character =
        |address: &str| address.contains('#') || authority(address).matches('@').count() > 1;
    if has_split_password(url) {
        format!(
            "the URL has an `@` after a `/`, `?` or `#`, so its password was probably misread\n{HINT}"
        )
    } else if addresses(url).into_iter().any(has_unencoded_character) {
        format!("{cause}\n{HINT}")
    } else {
        cause.to_owned()
    }
}

/// Returns true if the password in `url` seems to contain an unencoded `/`, `?` or `#`, at which a
/// parser would split it. The evidence is an `@` somewhere after that character.
fn has_split_password(url: &str) -> bool {
    addresses(url).into_iter().any(|address| {
        let (authority, rest) = address.split_at(authority(address).len());
        let Some((before_at, _)) = rest.split_once('@') else {
            return false;
        };
        // Accept an `@` in a query value, as in `?user=me@example.com`, but only if the port is
        // valid. An invalid port suggests a split password: in `me:pw?a=b@host`, a parser reads
        // `me` as the host and `pw` as the port.
        let is_in_query_value = !before_at.contains('#')
            && before_at
                .split_once('?')
                .is_some_and(|(_, query)| query.contains('='));
        !(is_in_query_value && has_valid_port(authority))
    })
}

/// Returns the text after `://` for each server in `url`. Only a NATS URL can have several. The
/// result is empty if the URL has no scheme, or if its scheme does not support a password.
fn addresses(url: &str) -> Vec<&str> {
    match url.split_once("://") {
        None | Some(("sqlite" | "sqlite3" | "kafka", _)) => Vec::new(),
        Some(("nats" | "tls", list)) => list.split("://").collect(),
        Some((_, address)) => vec![address],
    }
}

/// Returns the part of `address` that a parser reads as the user, password, host and port.
fn authority(address: &str) -> &str {
    address.split(['/', '?', '#']).next().unwrap_or_default()
}

/// Returns true if `authority` has a numeric port or none.
fn has_valid_port(authority: &str) -> bool {
    // Skip the login and an IPv6 address, which can contain colons too.
    let host_and_port = authority.rsplit(['@', ']']).next().unwrap_or_default();
    host_and_port
        .split_once(':')
        .is_none_or(|(_, port)| port.parse::<u16>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_scheme_of_a_url_is_translated() {
        for (url, expected) in [
            ("MariaDB://mariadb:a@b/c", Some("mysql://mariadb:a@b/c")),
            ("sqlite3://a.db", Some("sqlite://a.db")),
            ("sqlite::memory:", Some("sqlite::memory:")),
            ("postgresql://a/b", Some("postgresql://a/b")),
            ("oracle://a/b", None),
            ("a.db", None),
        ] {
            assert_eq!(driver_url(url).ok().as_deref(), expected, "{url}");
        }
    }

    #[test]
    fn a_split_password_gets_a_hint_instead_of_the_cause() {
        for password in [
            "a#b",
            "a/b",
            "a?b",
            "#a",
            "12/ab",
            "12#a=b",
            "a@b/c",
            "a?password=b",
        ] {
            for scheme in ["postgres", "mysql", "amqp", "redis", "nats"] {
                let url = format!("{scheme}://me:{password}@host/db");
                let text = explain_failure(&url, "the cause");
                assert!(
                    text.ends_with(HINT) && !text.contains("the cause"),
                    "{url}: {text}"
                );
            }
        }
    }

    #[test]
    fn other_special_characters_get_the_cause_and_a_hint() {
        for url in [
            "postgres://me:a@b@host/db",
            "postgres://host/db?password=a#b",
        ] {
            assert_eq!(
                explain_failure(url, "the cause"),
                format!("the cause\n{HINT}")
            );
        }
    }

    #[test]
    fn a_well_formed_url_gets_no_hint() {
        for url in [
            "postgres://me:a%23b@host:5432/db",
            "postgres://host:5432/db?user=me@example.com",
            "postgres://me:a@[::1]/db?application_name=a@b",
            "nats://me:a@one:4222,nats://me:a@two:4222",
            "sqlite:///home/me@example.com/#1.db",
            "kafka://one:9092,two:9092",
            "sqlite::memory:",
        ] {
            assert_eq!(explain_failure(url, "the cause"), "the cause", "{url}");
        }
    }
}
