//! `hare-outbox`: [`hare_seaorm::admin`] on the command line.

mod arguments;
mod commands;
mod serve;
mod show;
mod waits;

use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;

use clap::Parser;

use arguments::Arguments;

/// Exit code: a check found problems, something named is not there, or the user said no.
const NOT_DONE: u8 = 1;
/// Exit code: the command failed, or its arguments are wrong.
const FAILED: u8 = 2;

type Failure = Box<dyn Error>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(refusal) if refusal.use_stderr() => {
            // It may hold the URL: a value that stands at the wrong place.
            tell(&without_passwords(&refusal.to_string()));
            return ExitCode::from(FAILED);
        }
        Err(help) => help.exit(),
    };
    match commands::run(arguments).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(NOT_DONE),
        Err(failure) if is_closed_pipe(&*failure) => ExitCode::SUCCESS,
        Err(failure) => {
            tell(&format!("error: {}\n", without_passwords(&chain(&*failure))));
            ExitCode::from(FAILED)
        }
    }
}

/// Writes to standard error.
fn tell(text: &str) {
    // A failure to write there cannot be reported anywhere.
    drop(io::stderr().write_all(text.as_bytes()));
}

/// Whoever read the output has seen enough: `hare-outbox tail | head`.
fn is_closed_pipe(failure: &(dyn Error + 'static)) -> bool {
    failure
        .downcast_ref::<io::Error>()
        .is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}

/// An error with its causes, each said once.
fn chain(error: &(dyn Error + 'static)) -> String {
    let mut text = error.to_string();
    for cause in std::iter::successors(error.source(), |&cause| cause.source()) {
        let more = cause.to_string();
        if !text.ends_with(&more) {
            text = format!("{text}: {more}");
        }
    }
    text
}

/// The text with its passwords taken out: `user:password@` in URLs, and `password=` anywhere.
fn without_passwords(text: &str) -> String {
    const REDACTED: &str = "[redacted]";
    let (mut safe, mut rest) = (String::new(), text);
    while let Some((before, url)) = rest.split_once("://") {
        safe.extend([before, "://"]);
        rest = url;
        if let Some(end) = end_of_login(url) {
            // NATS takes a token in place of a user, also in each URL of a list.
            let is_nats = before.ends_with("nats") || before.ends_with("tls");
            match url[..end].split_once(':') {
                Some((user, _)) if !(is_nats && user.contains('@')) => safe.extend([user, ":", REDACTED]),
                _ if is_nats => safe.push_str(REDACTED),
                _ => safe.push_str(&url[..end]),
            }
            rest = &url[end..];
        }
    }
    safe.push_str(rest);
    let (mut shown, mut rest) = (String::new(), safe.as_str());
    while let Some((before, value)) = rest.split_once("password=") {
        shown.extend([before, "password=", REDACTED]);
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
    let secret = rest[..end.unwrap_or(rest.len())].trim_end_matches(['\'', '"', '`']);
    &rest[secret.len()..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_password_of_a_url_is_shown() {
        for (text, safe) in [
            ("nothing to hide: 7", "nothing to hide: 7"),
            (
                "`postgres://me:s3cret@host/db` is wrong",
                "`postgres://me:[redacted]@host/db` is wrong",
            ),
            ("mysql://me:s3@cr/et@host", "mysql://me:[redacted]@host"),
            ("nats://s3cret@host", "nats://[redacted]@host"),
            ("nats://s3cret@a,nats://s3cret@b", "nats://[redacted]@b"),
            ("'db://me:p'a\"s`s@host'", "'db://me:[redacted]@host'"),
            ("db://me:password=1@host", "db://me:[redacted]@host"),
            ("'db://h?password=p@a'ss'", "'db://h?password=[redacted]'"),
            ("password='pa ss' user=me", "password=[redacted] user=me"),
            (
                "postgres://me@host/db?password=s3cret&a=1 x",
                "postgres://me@host/db?password=[redacted]&a=1 x",
            ),
            (
                "sqlite://a.db, http://b:c@d",
                "sqlite://a.db, http://b:[redacted]@d",
            ),
        ] {
            assert_eq!(without_passwords(text), safe);
        }
    }

    #[test]
    fn a_chain_says_each_cause_once() {
        let cause = hare_seaorm::ConfigError::new("`topics` is empty");
        let outer = hare_seaorm::Error::from(cause);
        assert_eq!(chain(&outer), "`topics` is empty");
    }
}
