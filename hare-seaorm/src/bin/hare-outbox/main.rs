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

/// The text with the passwords of its URLs taken out: `user:password@`, and `?password=`.
fn without_passwords(text: &str) -> String {
    const REDACTED: &str = "[redacted]";
    let is_end = |letter: char| letter.is_whitespace() || matches!(letter, '\'' | '"' | '`');
    let mut safe = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find("://") {
        let (before, url) = rest.split_at(at + 3);
        let (url, after) = url.split_at(url.find(is_end).unwrap_or(url.len()));
        safe.push_str(before);
        // A password may hold an `@` itself.
        let mut place = url;
        if let Some((login, host)) = url.rsplit_once('@') {
            place = host;
            match login.split_once(':') {
                Some((user, _)) => safe.extend([user, ":", REDACTED, "@"]),
                // A token of NATS's.
                None if before.ends_with("nats://") || before.ends_with("tls://") => {
                    safe.extend([REDACTED, "@"])
                }
                None => safe.extend([login, "@"]),
            }
        }
        while let Some((known, secret)) = place.split_once("password=") {
            safe.extend([known, "password=", REDACTED]);
            place = &secret[secret.find('&').unwrap_or(secret.len())..];
        }
        safe.push_str(place);
        rest = after;
    }
    safe.push_str(rest);
    safe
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
