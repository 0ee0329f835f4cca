//! Creates, changes, enables and removes subscriptions in a transaction of the application or of an
//! operator.
//!
//! A call writes only its subscription's rows in `hare_subscription`. Relays or the operator's call
//! then [discard](super::discard) and [copy](super::scheduled) events.
//!
//! Invariant: an open transaction delays only other changes of the same subscription. Relays skip
//! its row. It finds a row without a lock, and then locks that by its id, because InnoDB would also
//! [lock the gap](https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html) next to a name.
//! Tested in `tests/subscriptions/transactions.rs`.

use std::collections::BTreeSet;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, Statement};

use super::records::{change_statement, conflict, remove_statement};
use super::registry::{
    decode, insert_statement, new_id, new_revision, select_statement, topics_statement, with_ids,
};
use super::retained::write_lock_statement;
use super::scheduled::{PendingCopy, gained_topics};
use super::start::{backfill_statement, backfills_statement, cancel_statement};
use crate::connection::{Conn, Visibility};
use crate::error::{ConfigError, Error};
use crate::event::disabling::{MissedEvents, RecentAttempts};
use crate::event::subscription::{
    NewSubscription, STILL_COPYING, SWITCHING_BACK, Start, StoredSubscription, SubscriptionSet,
    about_subscription,
};
use crate::event::topics::{coverage, quote, stored_patterns};
use crate::store::row_security::{Command, Table, require_rows};
use crate::store::run::Store;
use crate::store::run::caller::Caller;
use crate::store::sql::conventions::subscription::{CHANGES_SUFFIX, is_switching_back};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, sql, statement, table_sql};

pub(crate) const DURING: &str = "changing a subscription";

const PAST_RETENTION: &str = "some are past their retention; to send the rest, enable it with \
    `MissedEvents::SendRetained` or `--send-retained`";

#[derive(Clone)]
pub(crate) enum Change {
    /// The subscriptions, and the abandoned topics.
    Create(Vec<NewSubscription>, Vec<String>),
    SetTopics(String, Vec<String>),
    Enable(String, MissedEvents),
    /// Has the name, and the tenant to which the backfill is restricted.
    Backfill(String, Option<String>),
    CancelBackfill(String),
    DismissBackfill(String),
    Remove(String),
}

/// Who makes a [`Change`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Author {
    Application,
    /// An operator's call discards the events of removed topics itself, in order to count them.
    Operator {
        sees_all_rows: bool,
    },
}

impl Store {
    /// Applies an operator's change in a transaction, like [`Registry::apply`].
    pub(crate) async fn apply_change(&self, change: Change) -> Result<bool, Error> {
        let sees_all_rows = self.sees_all_events().await?;
        let (names, author) = (self.names.clone(), Author::Operator { sees_all_rows });
        self.in_transaction(DURING, move |db| {
            Box::pin(async move {
                let registry =
                    Registry::open(Conn::from_write_transaction(db), &names, author).await?;
                registry.apply(change).await
            })
        })
        .await
    }
}

/// The subscriptions of one outbox, as a transaction sees them. The caller must roll back after an
/// error.
pub(crate) struct Registry<'a> {
    caller: Caller<'a>,
    names: &'a TableNames,
    author: Author,
    now: DateTimeUtc,
    /// Whether the outbox has a subscription.
    pub(crate) has_any: bool,
}

impl<'a> Registry<'a> {
    pub(crate) async fn open(
        conn: Conn<'a>,
        names: &'a TableNames,
        author: Author,
    ) -> Result<Self, DbErr> {
        let caller = Caller::new(conn);
        if names.backend == DbBackend::Sqlite {
            caller.execute(write_lock_statement(names, 0)).await?;
        }
        let state = caller.unlocked_rows(state_statement(names), Visibility::Committed);
        let row = state.await?.pop();
        let row = row.ok_or_else(|| conflict(DURING))?;
        let needs = [Command::Select, Command::Update].map(|it| (Table::Subscription, it));
        require_rows(conn, names, &needs).await?;
        let position: Option<String> = row.try_get("", "any_position")?;
        // An operator can remove a subscription that keeps a switch back from finishing.
        if author == Author::Application && is_switching_back(position.as_deref()) {
            return Err(refusal(SWITCHING_BACK));
        }
        let has_any = position.is_some()
            || (author == Author::Application && has_own_subscription(&caller, names).await?);
        Ok(Self {
            caller,
            names,
            author,
            now: row.try_get("", "hare_now")?,
            has_any,
        })
    }

    /// Applies `change`. Returns false if the first subscription to create exists, the one to
    /// enable is not disabled, there is no backfill to cancel or dismiss, or the one to remove does
    /// not exist.
    pub(crate) async fn apply(&self, change: Change) -> Result<bool, DbErr> {
        match change {
            Change::Create(wanted, _) => return self.create(&wanted).await,
            Change::SetTopics(name, topics) => self.set_topics(&name, &topics).await?,
            Change::Enable(name, missed) => return self.enable(&name, missed).await,
            Change::Backfill(name, tenant) => self.backfill(&name, tenant).await?,
            Change::CancelBackfill(name) => return self.cancel_backfill(&name).await,
            Change::DismissBackfill(name) => return self.dismiss_backfill(&name).await,
            Change::Remove(name) => {
                let Some(stored) = self.lock(&name, true).await? else {
                    return Ok(false);
                };
                self.change(stored.id, remove_statement(self.names, stored.id))
                    .await?;
                let records = former_names_statement(self.names, stored.id, &name);
                let records = self.caller.unlocked_rows(records, Visibility::Committed);
                for record in records.await? {
                    let remove = remove_statement(self.names, record.try_get("", "id")?);
                    self.caller.execute(remove).await?;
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
            .map(|(id, new)| (*id, self.copy_of(&new.topics).text()));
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
        let stored = &self.require(name).await?;
        if stored.start == Start::Retained && !stored.is_started {
            return Err(refusal(about_subscription(name, STILL_COPYING)));
        }
        let gained = gained_topics(stored, topics);
        let copy = self.copy_of(&gained).including(stored)?;
        // A running copy must start again, because it could add events of a removed topic.
        let copy = (!gained.is_empty() || stored.pending_copy.is_some()).then(|| copy.text());
        let keeps_all = stored.topics.iter().all(coverage(&stored_patterns(topics)));
        let discards = self.author == Author::Application && !keeps_all;
        let change = topics_statement(
            self.names,
            stored.id,
            stored.revision,
            topics,
            copy,
            None,
            discards,
        );
        self.change(stored.id, change).await
    }

    async fn enable(&self, name: &str, missed: MissedEvents) -> Result<bool, DbErr> {
        let stored = &self.require(name).await?;
        if stored.disabled.is_none() {
            return Ok(false);
        }
        if stored.has_gap && missed == MissedEvents::Send {
            let action = format!("send all missed events of the subscription {}", quote(name));
            return Err(Error::cannot(action, PAST_RETENTION).into());
        }
        let copy = self.copy_of(&stored.patterns()).including(stored)?;
        let recent = stored.recent.restarted(self.now);
        let change = enable_statement(self.names, stored.id, missed, &recent, copy.text());
        self.change(stored.id, change).await.map(|()| true)
    }

    async fn backfill(&self, name: &str, tenant: Option<String>) -> Result<(), DbErr> {
        let stored = &self.require(name).await?;
        stored.require_enabled().map_err(Error::from)?;
        if stored.is_switching_back {
            return Err(refusal(SWITCHING_BACK));
        }
        // A subscription has one start at a time, and replacing a copy would lose its events.
        if !stored.is_started && !stored.is_backfilling() {
            let problem = "it is still getting its retained or missed events: wait for that";
            return Err(refusal(about_subscription(name, problem)));
        }
        let mut backfills = stored.backfills.clone();
        // The new backfill replaces an unfinished one, so it must cover that one's tenants too.
        let unfinished = match stored.is_backfilling() || backfills.is_cancelled {
            _ if !backfills.pending.is_empty() => None,
            true => backfills.tenants.clone(),
            false => Some(BTreeSet::new()),
        };
        if stored.is_backfilling() {
            backfills.pending.append(&mut backfills.running);
        } else if let Some(known) = backfills.known.as_mut().filter(|_| backfills.is_cancelled) {
            // This backfill may run in a version without those entities.
            known.retain(|label| !backfills.running.contains(label));
        } else if stored.start != Start::Backfill {
            // The new `start_mode` must not look like a first start with `Start::Backfill`.
            backfills.known.get_or_insert_default();
        }
        backfills.is_cancelled = false;
        let (id, mut backfills) = (stored.id, backfills.begun());
        backfills.tenants = unfinished.zip(tenant).map(|(mut tenants, tenant)| {
            tenants.insert(tenant);
            tenants
        });
        let change = backfill_statement(self.names, id, stored.revision, None, &backfills);
        self.change(id, change).await
    }

    async fn cancel_backfill(&self, name: &str) -> Result<bool, DbErr> {
        let stored = &self.require(name).await?;
        let mut backfills = stored.backfills.clone();
        if stored.is_backfilling() {
            let cancel = cancel_statement(self.names, stored.id);
            self.caller.execute(cancel).await?;
        } else if backfills.pending.is_empty() {
            return Ok(false);
        } else if !backfills.is_cancelled {
            backfills.running.clear();
        }
        backfills.tenants.take_if(|_| !backfills.pending.is_empty());
        backfills.running.append(&mut backfills.pending);
        backfills.is_cancelled = true;
        let change = backfills_statement(self.names, stored.id, &backfills);
        self.change(stored.id, change).await.map(|()| true)
    }

    async fn dismiss_backfill(&self, name: &str) -> Result<bool, DbErr> {
        let mut stored = self.require(name).await?;
        if !std::mem::take(&mut stored.backfills.is_cancelled) {
            return Ok(false);
        }
        let change = backfills_statement(self.names, stored.id, &stored.backfills);
        self.change(stored.id, change).await.map(|()| true)
    }

    fn copy_of(&self, topics: &[String]) -> PendingCopy {
        let needs_all_rows = self.author
            == Author::Operator {
                sees_all_rows: true,
            };
        PendingCopy::new(topics, self.now, needs_all_rows)
    }

    /// Locks the subscription `name`, which must exist.
    async fn require(&self, name: &str) -> Result<StoredSubscription, DbErr> {
        let mut set = SubscriptionSet::default();
        set.list.extend(self.lock(name, true).await?);
        Ok(set.require(name).map_err(Error::from)?.clone())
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

    /// Locks the subscription `name`. On MariaDB and MySQL, one that [`find`](Self::find) misses is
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
        let rows = self.caller.unlocked_rows(query, Visibility::Uncommitted);
        let row = rows.await?.pop();
        row.map(|row| row.try_get_many_by_index()).transpose()
    }
}

/// Returns true if the transaction has created a subscription on MySQL, which a committed read
/// misses. Those of other open transactions are locked, and do not count.
async fn has_own_subscription(caller: &Caller<'_>, names: &TableNames) -> Result<bool, DbErr> {
    if names.backend != DbBackend::MySql {
        return Ok(false);
    }
    let ids = caller.unlocked_rows(ids_statement(names), Visibility::Uncommitted);
    for row in ids.await? {
        let id: i64 = row.try_get("", "id")?;
        let by_id = table_sql!(names, "{by_primary} WHERE s.id = {id}", id);
        let lock = select_statement(names, by_id, " FOR UPDATE SKIP LOCKED");
        if !caller.rows(lock).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn ids_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT s.id FROM {subscription_table} AS s WHERE s.outbox = {outbox_key} LIMIT 16",
    )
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
    select_statement(names, clause, " FOR UPDATE")
}

/// Builds the query for the former names of the subscription `id`. It also finds the record by
/// which `name` would refer again to the subscription that had it before.
fn former_names_statement(names: &TableNames, id: i64, name: &str) -> Statement {
    statement!(
        names,
        "SELECT s.id FROM {subscription_table} AS s\
         \nWHERE s.outbox = {names_key} AND (s.revision = {id} OR s.name = {name})",
        id,
        name,
    )
}

/// Builds the `UPDATE` that enables a subscription. A relay's [start](super::start) adds the
/// missed events.
fn enable_statement(
    names: &TableNames,
    id: i64,
    missed: MissedEvents,
    recent: &RecentAttempts,
    copy: String,
) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET disabled_at = NULL, disabled_reason = NULL, {start},\
         \n  recent_attempts = {recent}, pending_copy = {copy}, revision = {revision} WHERE id = {id}",
        start = Fragment::text(match missed {
            MissedEvents::Send | MissedEvents::SendRetained =>
                "is_started = FALSE, lease_until = NULL",
            MissedEvents::Skip => "missed_since = NULL",
        }),
        recent = serde_json::json!(recent).to_string(),
        copy,
        revision = new_revision(),
        id,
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
        former_names_statement(names, 1, "mail"),
        enable_statement(
            names,
            1,
            MissedEvents::Send,
            &RecentAttempts::default(),
            String::new()
        ),
        renumber_statement(names, 1, 2),
    ]);
}
