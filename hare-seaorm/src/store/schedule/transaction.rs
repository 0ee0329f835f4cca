//! Runs the statements on schedule keys in the caller's transaction, and repeats a call that has
//! conflicted with a relay.

use sea_orm::{DbErr, QueryResult};

use crate::connection::{Conn, Visibility};
use crate::error::{ConfigError, Error, is_serialization_failure};
use crate::store::run::caller::Caller;
use crate::store::sql::Fragment;
use crate::store::sql::table::TableNames;

const CONFLICT_REASON: &str = "another session has changed the scheduled event, or a trigger \
                               prevents its deletion; retry the transaction";

/// One try at a cancellation or a replacement.
///
/// On PostgreSQL, the first attempt assumes that no relay interferes. If one does, the caller's
/// savepoint is rolled back, which also releases the locks that would delay that relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attempt {
    First,
    /// Leaves the events that are due to the relays.
    Repeated,
}

impl Attempt {
    /// Calls `run` until it has no [`conflict`], at most three times. `run` must write nothing when
    /// it fails.
    pub(crate) async fn repeat<T, F>(run: impl Fn(Self) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        for attempt in [Self::First, Self::Repeated] {
            match run(attempt).await {
                Err(Error::Retryable { reason, .. }) if reason == CONFLICT_REASON => {}
                result => return result,
            }
        }
        run(Self::Repeated).await
    }
}

/// Returns the error that ends an [`Attempt`].
pub(super) fn conflict(source: Option<DbErr>) -> DbErr {
    DbErr::from(Error::Retryable {
        what: "cancelling a scheduled event",
        reason: CONFLICT_REASON.to_owned(),
        source,
    })
}

/// Converts the error of locking an event. Above READ COMMITTED, PostgreSQL can neither lock nor
/// read a row that has changed since the snapshot. If the event is due, a relay may have claimed
/// it.
pub(super) fn lock_error(error: DbErr) -> DbErr {
    if is_serialization_failure(&error) {
        conflict(Some(error))
    } else {
        error
    }
}

/// The schedule keys of one outbox, as a transaction sees them.
///
/// The caller must roll back after an error, because a locked key may have a row without an event.
pub(crate) struct Schedule<'a> {
    pub(super) conn: Conn<'a>,
    pub(super) names: &'a TableNames,
    pub(super) attempt: Attempt,
    /// Whether row-level security applies to the events.
    pub(super) is_protected: bool,
    caller: Caller<'a>,
}

impl<'a> Schedule<'a> {
    pub(crate) fn new(conn: Conn<'a>, names: &'a TableNames, attempt: Attempt) -> Self {
        Self {
            conn,
            names,
            attempt,
            is_protected: false,
            caller: Caller::new(conn),
        }
    }

    pub(super) async fn rows(&self, query: Fragment) -> Result<Vec<QueryResult>, DbErr> {
        let query = query.into_statement(self.names.backend);
        self.caller.rows(query).await
    }

    /// Runs a query that locks no rows. On MySQL, it may miss the transaction's own changes, or the
    /// commits that follow its snapshot.
    pub(super) async fn unlocked_rows(&self, query: Fragment) -> Result<Vec<QueryResult>, DbErr> {
        let query = query.into_statement(self.names.backend);
        // A dispatch in progress would make its event look delivered.
        (self.caller.unlocked_rows(query, Visibility::Committed)).await
    }

    /// Runs a statement, and returns the number of rows that it has changed.
    pub(super) async fn execute(&self, change: Fragment) -> Result<u64, DbErr> {
        let change = change.into_statement(self.names.backend);
        self.caller.execute(change).await
    }

    /// Runs a statement that must change `expected` rows.
    pub(super) async fn change(&self, change: Fragment, expected: usize) -> Result<(), DbErr> {
        require_count(self.execute(change).await?, expected)
    }
}

/// Fails unless a statement has changed the `expected` number of rows.
pub(super) fn require_count(changed: impl TryInto<usize>, expected: usize) -> Result<(), DbErr> {
    if changed.try_into().is_ok_and(|changed| changed == expected) {
        return Ok(());
    }
    let problem = "a trigger or a row-level security policy keeps this role from changing a \
                   scheduled event: allow its writes to `hare_schedule`, `hare_delivery` and the \
                   outbox";
    Err(Error::from(ConfigError::new(problem)).into())
}
