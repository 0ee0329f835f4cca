//! Keeps events from replacing `LAST_INSERT_ID()` in a plain transaction on MariaDB or MySQL, whose
//! statements the library cannot [check](super::session).
//!
//! The insert of an event saves the id in a user variable. The release of the write's savepoint
//! [restores] it, and without a savepoint that takes one more round trip.
//!
//! Tested in `tests/databases/same_results/last_result.rs`.
//!
//! [restores]: https://dev.mysql.com/doc/refman/8.4/en/information-functions.html#function_last-insert-id

use sea_orm::{ConnectionTrait, DbErr, ExecResult};

use super::conn::Conn;

pub(crate) const FORGET_LAST_ID: &str = "SET @hare_last_id = NULL";

/// The saved id, or the current one if none is saved.
const SAVED_ID: &str = "COALESCE(CAST(@hare_last_id AS UNSIGNED), LAST_INSERT_ID())";

pub(crate) fn restore_last_id() -> String {
    format!("DO LAST_INSERT_ID({SAVED_ID}); {FORGET_LAST_ID}")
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

    /// Makes the savepoint of a split insert restore `id`, or else the current id.
    pub(crate) async fn save_last_id(&self, id: Option<u64>) -> Result<(), DbErr> {
        if self.is_plain_on_mysql() && self.depth() == 0 {
            let id = id.map_or_else(|| SAVED_ID.to_owned(), |id| id.to_string());
            let sql = format!("SET @hare_last_id = {id}");
            self.execute_unprepared(&sql).await?;
        }
        Ok(())
    }

    /// Handles an insert of events that has replaced the session's last id.
    pub(crate) async fn after_event_insert(&self, result: &ExecResult) -> Result<(), DbErr> {
        self.record_library_id(result.last_insert_id());
        // A mock has no result for a further statement, and only `Debug` reveals its transaction.
        if self.must_restore_last_id() && !format!("{result:?}").contains("Mock") {
            self.execute_unprepared(&restore_last_id()).await?;
        }
        Ok(())
    }
}
