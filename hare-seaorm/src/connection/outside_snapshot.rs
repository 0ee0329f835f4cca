//! Lets a write on MariaDB or MySQL read the library's tables without a lock or a snapshot.
//!
//! In the application's transaction, a plain read would [start the snapshot][read], and a locking
//! read would delay relays until the commit. Such reads therefore use a side connection
//! (`side.rs`).
//!
//! Invariant: if the pool is known, only calls that read events for the application start its
//! snapshot. Tested in `tests/databases/snapshots.rs`.
//!
//! [read]: https://dev.mysql.com/doc/refman/8.4/en/innodb-consistent-read.html

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use super::conn::Conn;
use super::visibility::Visibility;

impl<'a> Conn<'a> {
    /// Returns a connection whose queries do not start the snapshot of the application's
    /// transaction on MariaDB or MySQL. They must not lock rows.
    ///
    /// Without a side connection, the transaction runs them itself, as on other databases. The
    /// caller must therefore also be correct with rows from the snapshot.
    pub(crate) fn outside_snapshot(mut self, visibility: Visibility) -> Self {
        self.side_reads = (self.backend() == DbBackend::MySql).then_some(visibility);
        self
    }

    /// Runs a query of a connection from [`outside_snapshot`](Self::outside_snapshot).
    pub(super) fn query_outside_snapshot(
        mut self,
        query: Statement,
    ) -> BoxFuture<'a, Result<Vec<QueryResult>, DbErr>> {
        let visibility = self.side_reads.take();
        async move {
            match self.query_aside_with(&query, visibility).await? {
                Some(rows) => Ok(rows),
                None => self.query_all_raw(query).await,
            }
        }
        .boxed()
    }
}
