//! Repeats a write in the form that Citus needs, and explains what Citus cannot do.

use sea_orm::DbErr;

use crate::capture::schema::citus::{read_layouts, revision};
use crate::connection::Conn;
use crate::error::{CitusLimit, Error, may_be_citus_rejection};

/// Runs `attempt`, which must undo its writes if it fails. If Citus may have rejected one of its
/// statements, this reads the [layouts](crate::capture::schema::citus), and runs it again if they
/// have changed.
pub(crate) async fn adapt<T, F: Future<Output = Result<T, DbErr>>>(
    conn: Conn<'_>,
    mut attempt: impl FnMut() -> F,
) -> Result<T, DbErr> {
    let mut is_repeated = false;
    loop {
        let known = revision();
        let error = match attempt().await {
            Err(error) if may_be_citus_rejection(&error) => error,
            result => return result,
        };
        // If the layouts cannot be read, the attempt's error is the more useful one.
        match Box::pin(read_layouts(conn)).await {
            Ok(layouts) if layouts.is_empty() => return Err(error),
            Ok(_) if revision() != known && !is_repeated => is_repeated = true,
            _ => return Err(explain(error)),
        }
    }
}

/// Replaces the error of a statement that only capture runs. Other errors are those that the
/// caller's statement gets without capture.
fn explain(error: DbErr) -> DbErr {
    let (what, reason) = match CitusLimit::of(&error) {
        Some(CitusLimit::RowLocks) => (
            "locking the rows of this write",
            "Citus locks rows in only one shard at a time, and not in a view or a replicated \
             table; filter the write and each of its subqueries by one value of the distribution \
             column, or select the keys first",
        ),
        Some(CitusLimit::SystemColumn) => (
            "an upsert into a partitioned table",
            "on Citus, its inserts cannot be distinguished from its updates; insert with \
             `on_conflict_do_nothing`, and update the existing rows in a separate statement",
        ),
        None => return error,
    };
    Error::unsupported(what, reason).into()
}
