//! Logs the failures of statements that their callers can do without.

use super::run::Store;
use crate::error::Error;
use crate::logs::Chain;

impl Store {
    /// Like [`Result::ok`], but logs the error, which names the purpose of its statement.
    ///
    /// The level is DEBUG, because the next poll reports a failing database.
    pub(crate) fn ok_or_log<T>(&self, result: Result<T, Error>) -> Option<T> {
        if let Err(error) = &result {
            tracing::debug!(
                name: "hare.statement_failed",
                outbox = self.outbox(), error = %Chain(error),
                "a statement failed; continuing without it"
            );
        }
        result.ok()
    }
}
