//! How a command ended, if it ran without an error.

/// The result of a command that ran without an error. It determines the exit status.
pub(crate) enum Outcome {
    Success,
    /// A check found problems, an event or pause was not found, or the user declined a prompt. The
    /// command has already printed the reason.
    Unsuccessful,
}
