//! An operator asks why an event waits. The reason must be true, and its action must remove it.

use std::cmp::Reverse;
use std::mem::discriminant;

use anyhow::{Result, bail, ensure};
use hare_seaorm::admin::{Stage, WaitsFor};
use uuid::Uuid;

use super::receivers::stored_events;
use super::steps::{Consumer, Step};
use super::world::World;

/// Each earlier event of a key can need a few actions.
const MAX_ACTIONS: usize = 40;

impl World<'_> {
    /// Acts on the reasons of the newest event that `who` awaits, until it is sent or scheduled.
    pub async fn troubleshoot(&mut self, who: Consumer) -> Result<()> {
        let mut events = Vec::from_iter(stored_events(self.t).await.into_values());
        events.sort_by_key(|event| Reverse(event.sequence));
        for event in events.iter().take(8) {
            if self.reason(who, event.id).await?.is_some() {
                return self.resolve(who, event.id).await;
            }
        }
        Ok(())
    }

    async fn resolve(&mut self, who: Consumer, id: Uuid) -> Result<()> {
        for _ in 0..MAX_ACTIONS {
            let now = self.env.clock.now();
            let Some((cause, reason)) = self.reason(who, id).await? else {
                return Ok(());
            };
            let admin = self.admin_of(who).await?;
            let row = admin.show(cause).await?.map(|shown| shown.event);
            let has_failed = row.as_ref().is_some_and(|row| row.last_error.is_some());
            let has_outage = !admin.status().await?.outages.is_empty();
            let is_true = match &reason {
                WaitsFor::Paused(_) => self.model.paused.contains(&who),
                WaitsFor::Disabled(_) => who == Consumer::Endpoint,
                WaitsFor::Decision => row.is_some_and(|row| row.dead_lettered_at.is_some()),
                WaitsFor::Time { due_at } => *due_at > now,
                WaitsFor::Receiver { error, .. } => has_outage && error.contains("503"),
                WaitsFor::Relay => !self.model.paused.contains(&who) && !has_outage,
                _ => true,
            };
            ensure!(is_true, "a reason is false: {who:?} {reason:?}");

            self.apply(Step::Answer(who, 200)).await?;
            match &reason {
                WaitsFor::Paused(_) => self.apply(Step::Resume(who)).await?,
                WaitsFor::Disabled(_) => self.apply(Step::Enable { sends_missed: true }).await?,
                WaitsFor::Decision => self.apply(Step::RetryDeadLetters(who)).await?,
                WaitsFor::Time { .. } if !has_failed => return Ok(()),
                WaitsFor::Time { .. } => drop(admin.retry_waiting().await?),
                WaitsFor::Receiver { .. } => {
                    admin.retry_waiting().await?;
                    self.flush_all().await?;
                }
                WaitsFor::Relay | WaitsFor::Subscription { .. } => self.flush_all().await?,
                _ => bail!("a reason is false: {who:?} {reason:?}"),
            }
            let next = self.reason(who, cause).await?;
            let remains = next.is_some_and(|(next_cause, next)| {
                next_cause == cause && discriminant(&next) == discriminant(&reason)
            });
            ensure!(!remains, "an action has no effect: {who:?} {reason:?}");
        }
        bail!("an event stays stuck: {who:?} {id}")
    }

    async fn flush_all(&mut self) -> Result<()> {
        for process in 0..self.processes.len() {
            self.apply(Step::Flush(process)).await?;
        }
        Ok(())
    }

    /// Returns why `who` lacks the dispatched event `id`, with the event to which that applies.
    async fn reason(&self, who: Consumer, id: Uuid) -> Result<Option<(Uuid, WaitsFor)>> {
        let shown = self.admin.show(id).await?;
        let Some(shown) = shown.filter(|shown| shown.stage == Stage::Dispatched) else {
            return Ok(None);
        };
        let mut states = shown.subscriptions.into_iter();
        let state = states.find(|state| state.subscription == who.name());
        let is_owed = self.model.debts.0.iter().any(|owed| {
            (owed.consumer, owed.event.id) == (who, id) && !owed.has_arrived && !owed.is_waived
        });
        let is_reported = state.is_some() || shown.missing_from.iter().any(|it| it == who.name());
        ensure!(is_reported || !is_owed, "an event is hidden: {who:?} {id}");
        Ok(match state.and_then(|state| state.waits_for) {
            Some(WaitsFor::Earlier { event, waits_for }) => {
                let is_earlier = event.sequence < shown.event.sequence
                    && event.ordering_key == shown.event.ordering_key;
                ensure!(is_earlier, "a reason is false: {who:?} {event:?}");
                Some((event.id, *waits_for))
            }
            reason => reason.map(|reason| (id, reason)),
        })
    }
}
