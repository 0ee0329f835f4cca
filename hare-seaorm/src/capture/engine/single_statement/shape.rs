//! The key of the statement cache.

use super::request::Request;
use super::table::TableKind;
use crate::capture::engine::write::ResultMode;
use crate::connection::{Conn, Kind, MIN_VERSION_FOR_RETURNING_OLD};

/// The inputs that determine the SQL generated for a write of an entity.
///
/// Writes with the same shape differ only in their bound values, so they share a cached statement.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct StatementShape {
    /// The text of the caller's statement, with a placeholder for each bound value.
    pub(super) text: String,
    pub(super) mode: ResultMode,
    /// Whether `RETURNING old.*` is available and reliable.
    pub(super) can_return_old: bool,
    /// Whether the statement needs a *guard*: a condition that stops the write if it would trigger
    /// a foreign key action. See [`Request::checks_cascades`].
    pub(super) checks_cascades: bool,
    /// Whether the statement runs on a pool. There, its foreign key guard raises an error instead
    /// of matching no rows.
    pub(super) is_on_pool: bool,
}

impl StatementShape {
    /// Returns the shape of `request` on `conn`.
    pub(super) async fn new(conn: Conn<'_>, request: &Request<'_>, table_kind: TableKind) -> Self {
        // Avoid `RETURNING old.*` on a table with a BEFORE UPDATE trigger. If the statement waits
        // for a concurrent update there, PostgreSQL 18.4 returns a stale `old`: the row from before
        // that concurrent update.
        let can_return_old = conn.server_version().await >= MIN_VERSION_FOR_RETURNING_OLD
            && table_kind != TableKind::HasUpdateTrigger;
        Self {
            text: request.write.body.as_str().to_owned(),
            mode: request.mode,
            can_return_old,
            checks_cascades: request.checks_cascades,
            is_on_pool: matches!(conn.kind(), Kind::Pool(_)),
        }
    }
}
