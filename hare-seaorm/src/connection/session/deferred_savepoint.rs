//! Sends the savepoint of a write on SQLite in the same call as the write's first statement.
//!
//! A call to sqlx's thread takes longer than most statements. The call also releases the savepoint
//! of the previous write, which *lingers* for that reason. Any other statement that may write
//! releases it first. If the [facts](super::locked_facts) are discarded, it stays open until the
//! transaction ends, and no further savepoint is deferred.
//!
//! Invariant: a failed write is never rolled back to the savepoint of an earlier write. An error
//! does not show how far the call got, so consecutive writes use different names. If the call has
//! failed before its savepoint, the rollback fails too, and the transaction becomes rollback-only.
//! Tested in `tests/databases/deferred_savepoints.rs`.

use sea_orm::DbErr;

use super::{Fact, Session, SessionGuard};

/// The names that the savepoints of writes in a [`crate::Transaction`] on SQLite take in turn.
pub(crate) const LINGERING_SAVEPOINTS: [&str; 2] = ["hare_write_odd", "hare_write_even"];

impl Session {
    /// Makes the next statement open a savepoint, and returns its name. The caller must hold the
    /// lock. Does nothing unless the transaction is known to be open.
    pub(crate) fn defer_savepoint(&self) -> Option<&'static str> {
        let facts = (self.locked_facts()).filter(|facts| facts.contains(Fact::IsOpen))?;
        let mut names = LINGERING_SAVEPOINTS.into_iter();
        let name = names.find(|name| !facts.contains(Fact::HasLingeringSavepoint(name)));
        *self.deferred_savepoint.lock() = name;
        name
    }

    /// Cancels the deferred savepoint, and returns its name. Returns `None` if it has been sent.
    pub(crate) fn take_deferred_savepoint(&self) -> Option<&'static str> {
        self.deferred_savepoint.lock().take()
    }

    /// Returns the SQL that releases the lingering savepoint, if any, and forgets that savepoint.
    fn take_release_sql(&self) -> Option<String> {
        let facts = self.locked_facts()?;
        let mut names = LINGERING_SAVEPOINTS.into_iter();
        let name = names.find(|name| facts.remove(Fact::HasLingeringSavepoint(name)))?;
        Some(format!("RELEASE SAVEPOINT {name}; "))
    }

    /// Returns the SQL that must precede the next statement, if a savepoint is deferred.
    pub(super) fn take_savepoint_sql(&self) -> Option<String> {
        let name = self.take_deferred_savepoint()?;
        let release = self.take_release_sql().unwrap_or_default();
        Some(format!("{release}SAVEPOINT {name}; "))
    }
}

impl SessionGuard<'_> {
    /// Releases the lingering savepoint, which makes SQLite journal every changed page twice.
    pub(super) async fn release_lingering_savepoint(&self) -> Result<(), DbErr> {
        let Some(sql) = self.session.take_release_sql() else {
            return Ok(());
        };
        // If the savepoint stays open, no later write may use its name.
        (self.execute_directly(sql).await).inspect_err(|_| self.session.facts.reset())
    }
}
