//! Finds out whether the tables of subscriptions exist.
//!
//! The catalog of MariaDB and MySQL [omits] a table on which the role has no privilege, and the
//! server denies access to such a name whether or not the table exists. A dispatched event is then
//! the only evidence of subscriptions. Tested in `tests/subscriptions/privileges.rs`.
//!
//! [omits]: https://dev.mysql.com/doc/refman/8.4/en/information-schema-introduction.html

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use crate::error::{ConfigError, Error, is_denied, is_unknown_table};
use crate::store::run::{Store, with_label};
use crate::store::sql::conventions::dispatched;
use crate::store::sql::table::{SUBSCRIPTION_TABLE, TableNames};
use crate::store::sql::{Fragment, sql, statement, table_sql};

const DURING: &str = "looking for subscriptions";

impl Store {
    /// Returns whether the tables of subscriptions exist.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the outbox is being dispatched, but the role cannot see them.
    pub(crate) async fn has_subscription_tables(&self) -> Result<bool, Error> {
        self.look_for_tables(is_dispatching(&self.names)).await
    }

    /// Like [`has_subscription_tables`](Self::has_subscription_tables), for a caller that has
    /// already seen the tables or a dispatched event.
    pub(crate) async fn still_has_subscription_tables(&self) -> Result<bool, Error> {
        self.look_for_tables(Fragment::text("TRUE")).await
    }

    /// Like [`has_subscription_tables`](Self::has_subscription_tables), but also evaluates the
    /// condition `other` in the same statement.
    pub(in crate::store) async fn has_subscription_tables_and(
        &self,
        other: Fragment,
    ) -> Result<(bool, bool), Error> {
        let statement = statement!(
            self.names,
            "SELECT {marker} AS found, ({other}) IS TRUE AS other",
            marker = subscription_table_marker(&self.names),
            other,
        );
        let (found, other) = self
            .one(DURING, statement, |row| {
                Ok((row.try_get("", "found")?, row.try_get("", "other")?))
            })
            .await?;
        let evidence = is_dispatching(&self.names);
        Ok((self.confirm_marker(found, evidence).await?, other))
    }

    async fn look_for_tables(&self, evidence: Fragment) -> Result<bool, Error> {
        let statement = statement!(
            self.names,
            "SELECT {marker} AS found",
            marker = subscription_table_marker(&self.names),
        );
        let found = self.one(DURING, statement, |row| row.try_get("", "found"));
        self.confirm_marker(found.await?, evidence).await
    }

    /// Returns whether `marker` has found the tables. Fails if they may be hidden instead.
    async fn confirm_marker(&self, marker: i32, evidence: Fragment) -> Result<bool, Error> {
        let is_found = marker == 1;
        if !is_found && self.backend() == DbBackend::MySql {
            let db = self.pool();
            let names = self.names.clone();
            let is_hidden = async move { is_hidden(&db, &names, &evidence).await };
            if self.run(DURING, is_hidden).await? {
                return Err(missing_grant(&self.names));
            }
        }
        Ok(is_found)
    }

    /// Fails with [`Error::Config`] unless the tables of subscriptions exist.
    pub(crate) async fn require_subscription_tables(&self) -> Result<(), Error> {
        if self.has_subscription_tables().await? {
            return Ok(());
        }
        let method = "OutboxTable::create_subscription_tables";
        Err(self
            .names
            .missing_sibling(SUBSCRIPTION_TABLE, method)
            .into())
    }
}

/// Returns an expression that is 1 if the outbox's schema has `hare_subscription`, and otherwise 0.
/// The migration creates that table last, so `hare_delivery` then exists too.
pub(in crate::store) fn subscription_table_marker(names: &TableNames) -> Fragment {
    names.sibling_marker(SUBSCRIPTION_TABLE)
}

/// Like [`subscription_table_marker`], but 2 if the catalog may have omitted the table, because
/// it is hidden from the role or locked by DDL.
///
/// In a statement that also reads the outbox, MariaDB omits a locked table with a warning instead
/// of waiting for it. `CASE` reads the warning count after the marker. A `LIKE` on the name would
/// avoid the lock, but lists every table of the database.
pub(in crate::store) fn may_have_subscriptions(names: &TableNames) -> Fragment {
    let marker = subscription_table_marker(names);
    match names.backend {
        DbBackend::MySql => sql!(
            "CASE WHEN {marker} = 1 THEN 1 /*M! WHEN @@warning_count > 0 THEN 2 */\
             \n  WHEN {is_dispatching} THEN 2 ELSE 0 END",
            marker,
            is_dispatching = is_dispatching(names),
        ),
        _ => marker,
    }
}

/// Returns the condition that the most recently published event was dispatched.
pub(super) fn is_dispatching(names: &TableNames) -> Fragment {
    let leased_by = table_sql!(
        names,
        "(SELECT p.leased_by FROM {outbox_table} AS p{no_primary} WHERE p.published_at IS NOT NULL\
         \n    ORDER BY p.published_at DESC LIMIT 1)",
    );
    dispatched::condition_on(&leased_by)
}

/// Returns whether the condition `evidence` holds, and the role may not read `hare_subscription`.
/// Only for MariaDB and MySQL, where a failed statement does not abort the transaction.
pub(super) async fn is_hidden(
    db: &impl ConnectionTrait,
    names: &TableNames,
    evidence: &Fragment,
) -> Result<bool, DbErr> {
    let [evidence, probe] =
        hidden_statements(names, evidence).map(|query| with_label(DURING, query));
    let probed = match db.query_one_raw(evidence).await {
        Ok(Some(_)) => db.query_one_raw(probe).await,
        Err(error) if !is_unknown_table(&error) => return Err(error),
        _ => return Ok(false),
    };
    match probed {
        Err(error) if is_denied(&error) => Ok(true),
        Err(error) if !is_unknown_table(&error) => Err(error),
        _ => Ok(false),
    }
}

fn hidden_statements(names: &TableNames, evidence: &Fragment) -> [Statement; 2] {
    [
        statement!(names, "SELECT 1 FROM DUAL WHERE {evidence}", evidence),
        statement!(names, "SELECT 1 FROM {subscription_table} LIMIT 1"),
    ]
}

pub(super) fn missing_grant(names: &TableNames) -> Error {
    ConfigError::new(format!(
        "events of the outbox have been dispatched to subscriptions, but this role may not read \
         {}: grant it `SELECT` on `hare_subscription` and `hare_delivery`; a cleanup also needs \
         `DELETE` on `hare_delivery` and `UPDATE` on the outbox, and an erasure needs `UPDATE` on \
         `hare_delivery`; if you have dropped the tables, clear `leased_by` of all published events",
        names.sibling_name(SUBSCRIPTION_TABLE)
    ))
    .into()
}
