//! `hare-outbox`, the command-line interface to [`hare_seaorm::admin`].

mod arguments;
mod commands;
mod erase_tenant;
mod errors;
mod findings;
mod json;
mod operator;
mod outages;
mod outcome;
mod output;
mod progress;
mod replay;
mod resend;
mod retrying;
mod serve;
mod sql;
mod subscriptions;
mod terminal;
mod text;
mod times;
mod topics;
mod urls;
mod waits;
mod warnings;

use std::process::ExitCode;

use clap::Parser;

use arguments::Arguments;
use errors::{error_chain, redact_passwords};
use outcome::Outcome;
use terminal::write_stderr;

/// The exit status for [`Outcome::Unsuccessful`].
const EXIT_UNSUCCESSFUL: u8 = 1;

/// The exit status for invalid arguments and all other errors.
const EXIT_ERROR: u8 = 2;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(usage_error) if usage_error.use_stderr() => {
            // Redact the message. clap's error repeats a misplaced argument, which may be a URL
            // with a password.
            write_stderr(&redact_passwords(&usage_error.to_string()));
            return ExitCode::from(EXIT_ERROR);
        }
        Err(help_or_version) => help_or_version.exit(),
    };
    match commands::run(arguments).await {
        Ok(Outcome::Success) => ExitCode::SUCCESS,
        Ok(Outcome::Unsuccessful) => ExitCode::from(EXIT_UNSUCCESSFUL),
        Err(error) => {
            let message = redact_passwords(&error_chain(&*error));
            write_stderr(&format!("error: {message}\n"));
            ExitCode::from(EXIT_ERROR)
        }
    }
}
