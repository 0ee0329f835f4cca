//! Records the attempts of a subscription with `disable_after`, and disables it.
//!
//! Invariant: a subscription is disabled if and only if its `hare.disabled` event commits. The
//! update follows a locking read, so relays that fail at the same time write one event. Tested in
//! `tests/subscriptions/disabling.rs` and `tests/faults/sign_ups.rs`.

use sea_orm::{ConnectionTrait, DatabaseTransaction, DbBackend, DbErr, Statement};
use uuid::Uuid;

use super::gaps::{expired_statement, skipped_statement};
use super::registry::{decode, new_revision, select_statement};
use super::retained::write_lock_statement;
use crate::error::Error;
use crate::event::disabling::{AttemptReport, DisableReason, RecentAttempts, SubscriptionDisabled};
use crate::event::topics::DISABLED_TOPIC;
use crate::store::queue::failure_events::{Notice, is_rejection, notice_statement};
use crate::store::queue::publish::EventRef;
use crate::store::run::idle::DEFAULT_IDLE_TIMEOUT;
use crate::store::run::{Store, all, with_label};
use crate::store::sql::table::TableNames;
use crate::store::sql::{statement, table_sql};

const DURING: &str = "recording a subscription's attempts";

/// The event that has failed, its tenant, and the custom columns to copy from it.
type Cause = (EventRef, Option<String>, Vec<String>);

/// The result of [`Store::record_attempts`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recorded {
    /// Another transaction has locked the subscription, or it has been removed.
    Nothing,
    Enabled,
    /// It is still enabled, but must be [disabled](Store::disable).
    Overdue,
    /// This call has disabled it.
    Disabled(DisableReason),
    AlreadyDisabled,
}

impl Store {
    /// Adds `report` to the recent attempts of this store's subscription.
    pub(crate) async fn record_attempts(&self, report: &AttemptReport) -> Result<Recorded, Error> {
        self.record_or_disable(report, None).await
    }

    /// Disables this store's subscription and writes its event, if it is still overdue after
    /// `report`. The event takes the tenant and custom columns of `cause`, which has failed.
    pub(crate) async fn disable(
        &self,
        report: &AttemptReport,
        cause: EventRef,
    ) -> Result<Recorded, Error> {
        let columns = self.custom_columns().await?;
        let tenant = self
            .tenants_of(&[cause.sequence])
            .await?
            .into_values()
            .next();
        let disable =
            |columns| self.record_or_disable(report, Some((cause, tenant.clone(), columns)));
        match disable(columns).await {
            // A copy can violate a unique constraint, which the column's default does not.
            Err(error) if is_rejection(&error) => disable(Vec::new()).await,
            result => result,
        }
    }

    async fn record_or_disable(
        &self,
        report: &AttemptReport,
        cause: Option<Cause>,
    ) -> Result<Recorded, Error> {
        let (names, report) = (self.names.clone(), report.clone());
        self.in_timed_transaction(DURING, DEFAULT_IDLE_TIMEOUT, |db| {
            Box::pin(write(db, names, report, cause))
        })
        .await
    }
}

async fn write(
    db: &DatabaseTransaction,
    names: TableNames,
    report: AttemptReport,
    cause: Option<Cause>,
) -> Result<Recorded, DbErr> {
    let execute = |statement| db.execute_raw(with_label(DURING, statement));
    let Some(id) = names.subscription.as_ref().map(|it| it.id) else {
        return Ok(Recorded::Nothing);
    };
    if names.backend == DbBackend::Sqlite {
        execute(write_lock_statement(&names, id)).await?;
    }
    let lock = with_label(DURING, lock_statement(&names, id));
    let Some(mut stored) = all(db, lock, decode).await?.pop() else {
        return Ok(Recorded::Nothing);
    };
    if stored.disabled.is_some() {
        return Ok(Recorded::AlreadyDisabled);
    }
    // A start or a copy would keep adding rows.
    let may_disable = stored.is_started && stored.is_claimable();
    let reason = stored.recent.add(&report).filter(|_| may_disable);
    let (Some(reason), Some((cause, tenant, columns))) = (reason, cause) else {
        execute(update_statement(&names, id, &stored.recent, None)).await?;
        return Ok(reason.map_or(Recorded::Enabled, |_| Recorded::Overdue));
    };
    let skipped = all(db, with_label(DURING, skipped_statement(&names)), |row| {
        row.try_get("", "sequence")
    });
    stored.recent.skipped = skipped.await?;
    let expired = with_label(DURING, expired_statement(&names));
    let disabling = Some((reason, db.query_one_raw(expired).await?.is_some()));
    execute(update_statement(&names, id, &stored.recent, disabling)).await?;
    let notice = Notice {
        topic: DISABLED_TOPIC,
        payload: serde_json::json!(SubscriptionDisabled {
            subscription: stored.name.to_string(),
            reason,
            last_error: stored.recent.errors.swap_remove(0).error,
            event_id: cause.id,
        }),
        cause_sequence: cause.sequence,
        cause_id: Some(cause.id),
        depth: 1,
        tenant: tenant.as_deref(),
    };
    execute(notice_statement(&names, Uuid::now_v7(), &notice, &columns)).await?;
    Ok(Recorded::Disabled(reason))
}

/// Builds the query that locks the subscription. A relay must not wait for the application's lock.
fn lock_statement(names: &TableNames, id: i64) -> Statement {
    let clause = table_sql!(names, "{by_primary} WHERE s.id = {id}", id);
    select_statement(names, clause, " FOR UPDATE SKIP LOCKED")
}

/// Builds the `UPDATE` that stores `recent`. With `disabling`, it disables the subscription for
/// that reason, and stores whether it has a [gap](super::gaps).
fn update_statement(
    names: &TableNames,
    id: i64,
    recent: &RecentAttempts,
    disabling: Option<(DisableReason, bool)>,
) -> Statement {
    let disable = |(reason, has_gap): (DisableReason, bool)| {
        table_sql!(
            names,
            ", revision = {revision}, has_gap = {has_gap},\
             \n  disabled_reason = {reason}, disabled_at = {now}, missed_since = {now}, discard_before = {now}",
            revision = new_revision(),
            has_gap,
            reason = reason.as_str(),
        )
    };
    statement!(
        names,
        "UPDATE {subscription_table} SET recent_attempts = {recent}{disable}\nWHERE id = {id}",
        recent = serde_json::json!(recent).to_string(),
        disable = disabling.map_or_default(disable),
        id,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        lock_statement(names, 1),
        update_statement(names, 1, &RecentAttempts::default(), None),
        update_statement(
            names,
            1,
            &RecentAttempts::default(),
            Some((DisableReason::Gone, false))
        ),
    ]);
}
