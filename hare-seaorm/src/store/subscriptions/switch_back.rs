//! Returns the undelivered events of all subscriptions to the outbox, and removes the
//! subscriptions.
//!
//! Invariant: an undelivered event is at all times in its subscription's queue, or unpublished in
//! the outbox. Direct relays resume only after the last step, so they find each key complete.
//! Tested in `tests/subscriptions/switching_back.rs`.

use std::sync::Arc;
use std::time::Duration;

use sea_orm::{DbBackend, Statement};

use super::catch_up::guard_statement;
use super::discard::InFlight;
use super::records::{change_statement, conflict, next_change};
use super::registry::{new_revision, revision_query};
use crate::error::{ConfigError, Error};
use crate::event::subscription::SubscriptionSet;
use crate::store::run::Store;
use crate::store::sql::conventions::subscription::SWITCHING_BACK;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, statement, table_sql, unindexed};

const DURING: &str = "switching back to direct relays";

impl Store {
    /// Switches back, and returns the number of returned events. No two of the subscriptions in
    /// `checked` may share a topic.
    ///
    /// # Cancel safety
    /// If cancelled, no relay may be able to deliver events until another call has completed.
    pub(crate) async fn switch_back(
        &self,
        checked: &SubscriptionSet,
        idle_timeout: Duration,
    ) -> Result<u64, Error> {
        let names = &self.names;
        // From here on, relays neither dispatch nor claim. The revision stops an earlier call.
        let revision = new_revision();
        self.execute(DURING, begin_statement(names, checked.revision(), revision))
            .await?;
        let set = Arc::new(self.subscriptions().await?);
        // This waits for the dispatches that have already locked their events.
        if set.list.iter().any(|stored| stored.revision != revision)
            || !self
                .dispatch_until(&set, self.newest_sequence().await?, false, idle_timeout)
                .await?
        {
            return Err(conflict(DURING));
        }
        let number = next_change(&set);
        let (all, mut returned) = (Fragment::default(), 0);
        let mut finish = vec![
            finish_statement(names, revision, set.revision()),
            forget_names_statement(names),
        ];
        for stored in &set.list {
            let queue = self.for_subscription(stored.reference());
            let prepare = |sequences: &[i64]| {
                vec![
                    guard_statement(names, stored.id, revision, revision),
                    return_statement(&queue.names, sequences),
                ]
            };
            queue
                .take_undelivered(&all, InFlight::Wait, &prepare, &mut returned)
                .await?;
            let topics = stored.patterns();
            finish.push(change_statement(names, stored.id, number, &topics));
        }
        let backlogs = self.subscription_backlogs().await?;
        let mut undelivered = backlogs.values().map(|it| it.pending + it.dead_lettered);
        if undelivered.any(|count| count > 0) {
            let problem = "events are still being dispatched during the switch back: stop the \
                           relays with subscriptions, and switch back again";
            return Err(ConfigError::new(problem).into());
        }
        let is_finished = self.execute_guarded(DURING, finish).await? > 0;
        is_finished.ok_or_else(|| conflict(DURING))?;
        Ok(returned)
    }
}

/// Builds the `UPDATE` that flags all subscriptions, if the set still has the revision `sum`.
fn begin_statement(names: &TableNames, sum: i64, revision: i64) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET start_position = {switching_back}, revision = {revision}\
         \nWHERE outbox = {outbox_key} AND (SELECT r.revision FROM ({current}) AS r) = {sum}",
        switching_back = SWITCHING_BACK,
        revision,
        current = revision_query(names),
        sum,
    )
}

/// Builds the `UPDATE` that gives each event `x` the state of its undelivered row `o`.
fn return_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    let (template, of) = match names.backend {
        DbBackend::MySql => (
            "{by_key_is_safe}UPDATE {table} AS o{by_primary} STRAIGHT_JOIN {outbox_table} AS x{by_primary}\nSET {state}\nWHERE {condition}",
            "x.",
        ),
        _ => (
            "UPDATE {outbox_table} AS x SET {state}\nFROM {table} AS o WHERE {condition}",
            "",
        ),
    };
    let state = table_sql!(
        names,
        "{of}published_at = NULL, {of}leased_by = NULL, {of}attempts = o.attempts, {of}last_error = o.last_error,\
         \n  {of}dead_lettered_at = o.dead_lettered_at, {of}releases_key = o.releases_key,\
         \n  {of}next_attempt_at = NULLIF(o.next_attempt_at, {parked})",
        of = Fragment::text(of),
    );
    let is_undelivered = Fragment::text("x.id = o.id AND o.published_at IS NULL");
    let condition = table_sql!(
        names,
        "{o_scope}{is_listed} AND x.sequence = o.sequence AND {is_undelivered}",
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
        is_undelivered = unindexed(names.backend, &is_undelivered),
    );
    statement!(names, template, state, condition)
}

/// Builds the `DELETE` of all subscriptions, if each still has `revision` and the set has `sum`.
fn finish_statement(names: &TableNames, revision: i64, sum: i64) -> Statement {
    statement!(
        names,
        "DELETE FROM {subscription_table} WHERE outbox = {outbox_key} AND revision = {revision}\
         \n  AND (SELECT r.revision FROM ({current}) AS r) = {sum}",
        revision,
        current = revision_query(names),
        sum,
    )
}

fn forget_names_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "DELETE FROM {subscription_table} WHERE outbox = {names_key}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![
        begin_statement(names, 1, 2),
        return_statement(names, &[1, 3]),
        finish_statement(names, 1, 2),
        forget_names_statement(names),
    ]);
}
