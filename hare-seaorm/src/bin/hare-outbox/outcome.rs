//! How a command ended, if it ran without an error.

use crate::errors::BoxError;
use crate::terminal::write_stderr;

pub(crate) type CommandResult = Result<Outcome, BoxError>;

/// The result of a command that ran without an error. It determines the exit status.
pub(crate) enum Outcome {
    Success,
    /// A check found problems, an event or pause was not found, or the user declined a prompt. The
    /// command has already printed the reason.
    Unsuccessful,
}

/// Prints why a command is unsuccessful, and a hint.
pub(crate) fn unsuccessful(problem: &str, hint: &str) -> Outcome {
    write_stderr(&format!("error: {problem}\nhint: {hint}\n"));
    Outcome::Unsuccessful
}
