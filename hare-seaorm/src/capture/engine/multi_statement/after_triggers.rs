//! Reads written rows again on SQLite, whose triggers can change a row only after it is written.
//!
//! Tested in `tests/databases/triggers.rs`.

use sea_orm::DbErr;

use super::writer::Writer;
use crate::capture::engine::find::{RowOrKey, read_by_keys};

impl Writer<'_> {
    /// Returns true if a trigger may have changed the values that `RETURNING` has reported.
    pub(super) async fn may_have_stale_rows(&self) -> Result<bool, DbErr> {
        Ok(self.reader().whole_rows
            && !self.plan.is_redirected
            && self.plan.known.may_have_triggers(self.conn).await?)
    }

    /// Replaces the last of the returned `rows` of each key with the stored row, if it may differ.
    pub(super) async fn stored(&self, mut rows: Vec<RowOrKey>) -> Result<Vec<RowOrKey>, DbErr> {
        if self.may_have_stale_rows().await? {
            let keys = Vec::from_iter(rows.iter().map(RowOrKey::key));
            let mut stored = read_by_keys(self.conn, self.entity, &keys, true, None).await?;
            for (row, key) in rows.iter_mut().zip(&keys).rev() {
                if let Some(stored) = stored.remove(key) {
                    *row = stored;
                }
            }
        }
        Ok(rows)
    }
}
