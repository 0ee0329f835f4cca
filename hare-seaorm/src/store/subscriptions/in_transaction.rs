//! Creates, changes and removes subscriptions in the application's transaction.
//!
//! A call writes only its subscription's rows in `hare_subscription`, and leaves the
//! [copy of scheduled events](super::scheduled) to the relays.
//!
//! Invariant: an open transaction delays only other changes of the same subscription. Relays skip
//! its row. It finds a row without a lock, and then locks that by its id, because InnoDB would also
//! [lock the gap](https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html) next to a name.
//! Tested in `tests/subscriptions/transactions.rs`.

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, Statement};

use super::records::{change_statement, conflict, remove_statement};
use super::registry::{decode, insert_statement, new_id, topics_statement, with_ids};
use super::retained::write_lock_statement;
use super::scheduled::{PendingCopy, gained_topics};
use crate::connection::Conn;
use crate::error::{ConfigError, Error};
use crate::event::subscription::{
    NewSubscription, STILL_COPYING, SWITCHING_BACK, Start, StoredSubscription, SubscriptionSet,
    about_subscription,
};
use crate::store::row_security::{Command, Table, require_rows};
use crate::store::run::caller::Caller;
use crate::store::sql::conventions::subscription::{
    CHANGES_SUFFIX, NAMES_SUFFIX, is_switching_back,
};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, sql, statement, table_sql};

pub(crate) const DURING: &str = "changing a subscription";

#[derive(Clone)]
pub(crate) enum Change {
    /// The subscriptions, and the abandoned topics.
    Create(Vec<NewSubscription>, Vec<String>),
    SetTopics(String, Vec<String>),
    Remove(String),
}

/// The subscriptions of one outbox, as a transaction sees them. The caller must roll back after an
/// error.
pub(crate) struct Registry<'a> {
    caller: Caller<'a>,
    names: &'a TableNames,
    now: DateTimeUtc,
    /// Whether the outbox has a subscription.
    pub(crate) has_any: bool,
}

impl<'a> Registry<'a> {
    pub(crate) async fn open(conn: Conn<'a>, names: &'a TableNames) -> Result<Self, DbErr> {
        let caller = Caller::new(conn);
        if names.backend == DbBackend::Sqlite {
            caller.execute(write_lock_statement(names, 0)).await?;
        }
        let row = caller.rows(state_statement(names)).await?.pop();
        let row = row.ok_or_else(|| conflict(DURING))?;
        let needs = [Command::Select, Command::Update].map(|it| (Table::Subscription, it));
        require_rows(conn, names, &needs).await?;
        let position: Option<String> = row.try_get("", "any_position")?;
        if is_switching_back(position.as_deref()) {
            return Err(refusal(SWITCHING_BACK));
        }
        Ok(Self {
            caller,
            names,
            now: row.try_get("", "hare_now")?,
            has_any: position.is_some(),
        })
    }

    /// Applies `change`. Returns false if the first subscription to create exists, or if the one to
    /// remove does not.
    pub(crate) async fn apply(&self, change: Change) -> Result<bool, DbErr> {
        match change {
            Change::Create(wanted, _) => return self.create(&wanted).await,
            Change::SetTopics(name, topics) => self.set_topics(&name, &topics).await?,
            Change::Remove(name) => {
                let Some(stored) = self.lock(&name, true).await? else {
                    return Ok(false);
                };
                self.change(stored.id, remove_statement(self.names, stored.id))
                    .await?;
                // Otherwise the name would refer to the subscription that had it before.
                if let Some((id, _)) = self.find(NAMES_SUFFIX, &name).await? {
                    self.caller
                        .execute(remove_statement(self.names, id))
                        .await?;
                }
            }
        }
        Ok(true)
    }

    async fn create(&self, wanted: &[NewSubscription]) -> Result<bool, DbErr> {
        let known = self.lock_all(wanted, false).await?;
        let missing = known.missing(wanted).map_err(Error::from)?;
        if missing.is_empty() {
            return Ok(false);
        }
        let first_id = new_id();
        let numbered = with_ids(&missing, first_id);
        let copies = numbered
            .iter()
            .filter(|(_, new)| new.start != Start::Retained)
            .map(|(id, new)| (*id, PendingCopy::new(&new.topics, self.now, false).text()));
        let insert = insert_statement(self.names, &missing, first_id, &copies.collect());
        self.caller.execute(insert).await?;
        // Another session may have stored the same names first.
        let set = self.lock_all(wanted, true).await?;
        if !set.missing(wanted).map_err(Error::from)?.is_empty() {
            return Err(conflict(DURING).into());
        }
        Ok(numbered.iter().any(|(id, _)| *id == set.list[0].id))
    }

    async fn set_topics(&self, name: &str, topics: &[String]) -> Result<(), DbErr> {
        let mut set = SubscriptionSet::default();
        set.list.extend(self.lock(name, true).await?);
        let stored = set.require(name).map_err(Error::from)?;
        if stored.start == Start::Retained && !stored.is_started {
            return Err(refusal(about_subscription(name, STILL_COPYING)));
        }
        let gained = gained_topics(stored, topics);
        let copy = PendingCopy::new(&gained, self.now, false).including(stored)?;
        let copy = (!gained.is_empty()).then(|| copy.text());
        let change = topics_statement(self.names, stored.id, stored.revision, topics, copy);
        self.change(stored.id, change).await
    }

    /// Runs a change of the locked subscription `id`, and [records](super::records) it.
    async fn change(&self, id: i64, change: Statement) -> Result<(), DbErr> {
        if self.caller.execute(change).await? == 0 {
            return Err(refusal(
                "a trigger or a policy prevents the change: allow writes to `hare_subscription`",
            ));
        }
        let now = chrono::Utc::now().timestamp_micros();
        // An upsert of an existing record would lock a gap.
        let record = match self.find(CHANGES_SUFFIX, &id.to_string()).await? {
            Some((record, number)) => renumber_statement(self.names, record, now.max(number + 1)),
            None => change_statement(self.names, id, now, &[]),
        };
        self.caller.execute(record).await.map(drop)
    }

    /// Locks those of `wanted` that exist, and returns them in the same order.
    async fn lock_all(
        &self,
        wanted: &[NewSubscription],
        is_expected: bool,
    ) -> Result<SubscriptionSet, DbErr> {
        let mut set = SubscriptionSet::default();
        for new in wanted {
            set.list.extend(self.lock(&new.name, is_expected).await?);
        }
        Ok(set)
    }

    /// Locks the subscription `name`. On MariaDB and MySQL, one that is newer than the snapshot is
    /// found only if it `is_expected`, because that search can lock a gap.
    async fn lock(
        &self,
        name: &str,
        is_expected: bool,
    ) -> Result<Option<StoredSubscription>, DbErr> {
        let has_name = has_name(self.names, "", name);
        let by_id = self.find("", name).await?.map(|(id, _)| {
            table_sql!(
                self.names,
                "{by_primary} WHERE s.id = {id} AND {has_name}",
                id,
                has_name
            )
        });
        let by_name = is_expected.then(|| sql!(" WHERE {has_name}", has_name));
        for clause in by_id.into_iter().chain(by_name) {
            if let Some(row) = self
                .caller
                .rows(lock_statement(self.names, clause))
                .await?
                .pop()
            {
                return decode(&row).map(Some);
            }
        }
        Ok(None)
    }

    /// Returns the id and the revision of a subscription or record. `suffix` ends its `outbox`.
    async fn find(&self, suffix: &str, name: &str) -> Result<Option<(i64, i64)>, DbErr> {
        let query = find_statement(self.names, suffix, name);
        let row = self.caller.rows(query).await?.pop();
        row.map(|row| row.try_get_many_by_index()).transpose()
    }
}

fn refusal(problem: impl Into<String>) -> DbErr {
    Error::from(ConfigError::new(problem)).into()
}

fn has_name(names: &TableNames, suffix: &str, name: &str) -> Fragment {
    let key = names.outbox_key(suffix);
    sql!("s.outbox = {key} AND s.name = {name}", key, name)
}

/// Builds the query for the fields of a [`Registry`].
fn state_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT {now} AS hare_now, (SELECT COALESCE(s.start_position, '') FROM {subscription_table} AS s\
         \n  WHERE s.outbox = {outbox_key} LIMIT 1) AS any_position",
    )
}

fn find_statement(names: &TableNames, suffix: &str, name: &str) -> Statement {
    statement!(
        names,
        "SELECT s.id, s.revision FROM {subscription_table} AS s WHERE {has_name}",
        has_name = has_name(names, suffix, name),
    )
}

fn lock_statement(names: &TableNames, clause: Fragment) -> Statement {
    statement!(
        names,
        "SELECT s.id, s.name, s.topics, s.start_mode, s.is_started, s.start_position, s.revision, s.created_at, s.pending_copy\
         \nFROM {subscription_table} AS s{clause}{lock}",
        clause,
        lock = Fragment::text(match names.backend {
            DbBackend::Sqlite => "",
            _ => " FOR UPDATE",
        }),
    )
}

fn renumber_statement(names: &TableNames, id: i64, number: i64) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET revision = {number} WHERE id = {id}",
        number,
        id,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        state_statement(names),
        find_statement(names, "", "mail"),
        lock_statement(names, Fragment::text(" WHERE s.id = 1")),
        renumber_statement(names, 1, 2),
    ]);
}
