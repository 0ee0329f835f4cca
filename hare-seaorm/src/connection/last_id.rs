//! Keeps events from replacing `LAST_INSERT_ID()` in a plain transaction on MariaDB or MySQL, whose
//! statements the library cannot [check](super::session).
//!
//! The insert of an event saves the id in a user variable. The release of the write's savepoint
//! [restores] it, and without a savepoint that takes one more round trip.
//!
//! Tested in `tests/databases/same_results/last_result.rs`.
//!
//! [restores]: https://dev.mysql.com/doc/refman/8.4/en/information-functions.html#function_last-insert-id

use sea_orm::{ConnectionTrait, DbErr};

use super::conn::Conn;

pub(crate) const FORGET_LAST_ID: &str = "SET @hare_last_id = NULL";

/// The saved id, or the current one if none is saved.
const SAVED_ID: &str = "COALESCE(CAST(@hare_last_id AS UNSIGNED), LAST_INSERT_ID())";

pub(crate) fn restore_last_id() -> String {
    format!("DO LAST_INSERT_ID({SAVED_ID})")
}

impl Conn<'_> {
    /// Returns true if the caller has to restore the id after inserting events.
    pub(crate) fn must_restore_last_id(&self) -> bool {
        self.is_plain_on_mysql() && !self.is_in_savepoint
    }

    /// Returns SQL that has the value of its one placeholder, and saves the id. In a savepoint,
    /// only the first event saves it.
    pub(crate) fn saving_last_id(&self) -> Option<String> {
        let id = match self.is_in_savepoint {
            _ if !self.is_plain_on_mysql() => return None,
            true => SAVED_ID,
            false => "LAST_INSERT_ID()",
        };
        Some(format!("ELT(1 + 0 * (@hare_last_id := {id}), ?)"))
    }

    /// Handles an insert of events that has left `id` as the session's last id.
    pub(crate) async fn after_event_insert(&self, id: u64) -> Result<(), DbErr> {
        self.record_library_id(id);
        if self.must_restore_last_id() {
            self.execute_unprepared(&restore_last_id()).await?;
        }
        Ok(())
    }
}
