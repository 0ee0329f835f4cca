//! Keeps PostgreSQL's [row-level security] on the library's tables from hiding rows unnoticed.
//!
//! A policy filters the rows of a `SELECT`, `UPDATE` or `DELETE` without an error, so an operation
//! states which commands it needs, and this module compares that with the role's policies.
//!
//! Invariant: no operation takes hidden rows for missing ones without reporting it. The startup
//! check reports the policies that divide the outbox between tenants. Tested in
//! `tests/databases/row_security/`.
//!
//! | Hidden table | Effect |
//! |---|---|
//! | An outbox | Polls fail, so the relay is unhealthy. Admin calls, replays and feeds fail. |
//! | `hare_subscription`, `hare_delivery` | Dispatches, cleanups, erasures and admin calls fail. |
//! | `hare_subscription` | A direct relay delivers nothing. |
//! | `hare_history` | Histories and erasures fail. |
//! | `hare_operation` | Relays do not start, and polls fail. Admin calls on pauses fail. |
//! | `hare_horizon` | Histories, feeds, catch-ups and cleanups fail. |
//! | `hare_rate_limit` | The receiver gets no events, and its polls fail. |
//! | `hare_schedule` | Cancelling and replacing fail. |
//! | `hare_attempt` | Relays do not start. Polls, cleanups, erasures and `show` fail. |
//! | `hare_inbox` | `has_missed` and `cleanup` fail. |
//!
//! Apart from an outbox and `hare_history`, a table that has never had a row is not reported,
//! because it hides nothing. A starting relay also reports an unused `hare_operation` or
//! `hare_attempt`. A running relay repeats its check every 30 s, and a step that could lose an
//! event always checks first.
//!
//! [row-level security]: https://www.postgresql.org/docs/current/ddl-rowsecurity.html

mod catalog;
mod policies;

use futures_util::FutureExt;
use sea_orm::{DbBackend, DbErr};

use self::catalog::DURING;
pub(crate) use self::policies::{Finding, Need, Policies};
use super::run::Store;
pub(crate) use super::sql::needs::Command;
pub(crate) use super::sql::schema::Table;
use super::sql::table::{SUBSCRIPTION_TABLE, TableNames};
use super::sql::{Fragment, sql};
use crate::connection::Conn;
use crate::error::Error;

/// What an operation needs to read all subscriptions and their queues.
pub(crate) const READ_SUBSCRIPTIONS: [Need; 2] = [
    (Table::Subscription, Command::Select),
    (Table::Delivery, Command::Select),
];

/// Returns the policies that apply on the caller's connection.
pub(crate) async fn policies(conn: Conn<'_>, names: &TableNames) -> Result<Policies, DbErr> {
    catalog::load(conn, names).boxed().await
}

/// Like [`Store::require_rows`], on the caller's connection.
pub(crate) async fn require_rows(
    conn: Conn<'_>,
    names: &TableNames,
    needs: &[Need],
) -> Result<(), Error> {
    let policies = policies(conn, names).await;
    let policies = policies.map_err(|source| Error::database(DURING, source))?;
    Ok(policies.require(needs)?)
}

/// Returns the condition that policies apply to `hare_subscription`. With it, a frequent
/// statement on PostgreSQL needs no further query while there are none.
pub(super) fn subscriptions_are_protected(names: &TableNames) -> Fragment {
    let name = names.sibling_name(SUBSCRIPTION_TABLE);
    sql!("row_security_active({name})", name)
}

impl Store {
    /// Returns the policies that apply to this store's role.
    pub(crate) async fn policies(&self) -> Result<Policies, Error> {
        if self.backend() != DbBackend::Postgres {
            return Ok(Policies::default());
        }
        let (db, names) = (self.db().clone(), self.names.clone());
        let load = async move { policies(Conn::new(&db), &names).await };
        self.run(DURING, load).await
    }

    /// Returns whether no policy hides an event of the outbox from this store's role.
    pub(crate) async fn sees_all_events(&self) -> Result<bool, Error> {
        let policies = self.policies().await?;
        Ok(policies.require_all_rows(Table::Outbox).is_ok())
    }

    /// Fails with [`Error::Config`] if row-level security hides the rows that an operation needs.
    ///
    /// An operation that draws a conclusion from an absent row calls this after its query, because
    /// an unused table passes the check.
    pub(crate) async fn require_rows(&self, needs: &[Need]) -> Result<(), Error> {
        Ok(self.policies().await?.require(needs)?)
    }

    /// Like [`require_rows`](Self::require_rows), for an operation that only reads `table`.
    pub(super) async fn require_visible(&self, table: Table) -> Result<(), Error> {
        self.require_rows(&[(table, Command::Select)]).await
    }

    /// Like [`require_rows`](Self::require_rows), for an operation that reads this store's queue
    /// and its events, and runs `writes` on the queue.
    pub(crate) async fn require_queue(&self, writes: &[Command]) -> Result<(), Error> {
        self.require_rows(&self.queue_needs(writes)).await
    }

    pub(super) fn queue_needs(&self, writes: &[Command]) -> Vec<Need> {
        let queue = if self.names.has_delivery_rows() {
            Table::Delivery
        } else {
            Table::Outbox
        };
        let mut needs = vec![(Table::Outbox, Command::Select), (queue, Command::Select)];
        needs.extend(writes.iter().map(|&command| (queue, command)));
        needs
    }
}
