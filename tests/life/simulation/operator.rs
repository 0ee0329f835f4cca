//! An operator's actions, and the checks of what they report.

use std::time::Duration;

use anyhow::{Result, ensure};
use hare_seaorm::admin::{MissedEvents, OutboxAdmin, WaitOutcome};
use hare_seaorm::history::{self, TenantErasureReport};
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm_tests::subscriptions::HOUR;

use super::copies::{compare, load};
use super::receivers::{Owed, stored_events};
use super::steps::{Consumer, Entity, Step, TOPICS, Write};
use super::world::{World, is_refused};
use super::writes::TENANT_DATA;
use crate::firm::account;
use crate::tenants::columns_with;

impl World<'_> {
    pub async fn admin_of(&self, who: Consumer) -> Result<OutboxAdmin> {
        Ok(self.admin.subscription(who.name()).await?)
    }

    pub async fn clean_up(&self) -> Result<()> {
        for (topic, hours) in std::iter::zip(TOPICS, self.env.setup.retention_hours) {
            if let Some(hours) = hours {
                let admin = self.admin.clone().topics([topic]);
                admin.cleanup_published(hours * HOUR).await?;
            }
        }
        Ok(())
    }

    pub async fn retry_dead_letters(&self, who: Consumer) -> Result<()> {
        let admin = self.admin_of(who).await?;
        admin.retry_dead_letters(&DeadLetterFilter::all()).await?;
        Ok(())
    }

    /// Enables the endpoint, and accepts a gap if there is one.
    pub async fn enable(&mut self, sends_missed: bool) -> Result<()> {
        let enable = |missed| (self.admin).enable_subscription(Consumer::Endpoint.name(), missed);
        let (stored, now) = (stored_events(self.t).await, self.env.clock.now());
        let is_past_retention = |owed: &Owed| match stored.get(&owed.event.id) {
            Some(event) => event.releases_key && owed.not_before <= event.published_at,
            None => true,
        };
        if !sends_missed {
            if enable(MissedEvents::Skip).await? {
                for owed in self.model.debts.of_endpoint() {
                    owed.is_waived |= owed.not_before <= Some(now);
                }
            }
        } else if is_refused(enable(MissedEvents::Send).await)? {
            enable(MissedEvents::SendRetained).await?;
            let mut has_gap = false;
            for owed in self.model.debts.of_endpoint() {
                has_gap |= is_past_retention(owed);
                owed.is_waived |= is_past_retention(owed);
            }
            ensure!(has_gap, "enabling was refused without a gap");
        }
        Ok(())
    }

    /// Catches up on lines. It need not send any, but must leave none outdated.
    pub async fn catch_up(&self) -> Result<()> {
        let catch_up = (self.admin).catch_up_subscription("ledger", ["firm.invoiceline.*"]);
        is_refused(catch_up.await).map(drop)
    }

    fn entities_of(&self, who: Consumer) -> &'static [Entity] {
        match who {
            Consumer::Accounts => &[Entity::Account],
            _ if self.model.has_lines => &[Entity::Invoice, Entity::Line],
            _ => &[Entity::Invoice],
        }
    }

    pub async fn backfill(&mut self, who: Consumer) -> Result<()> {
        self.admin.backfill_subscription(who.name()).await?;
        for &entity in self.entities_of(who) {
            self.model.require_all(entity);
        }
        Ok(())
    }

    /// Asks whether a read model is up to date, and checks it if so.
    pub async fn wait(&self, who: Consumer) -> Result<WaitOutcome> {
        let outcome = (self.admin.wait_until_handled(who.name(), Duration::ZERO)).await?;
        if outcome.is_handled() {
            let table = load(&self.env.db, None).await?;
            let (copy, entities) = (&self.env.outside.lock().rows, self.entities_of(who));
            compare(who.name(), entities, (copy, &table), &self.model.required)?;
        }
        Ok(outcome)
    }

    pub async fn erase_tenant(&mut self, cancels: bool) -> Result<TenantErasureReport> {
        for id in [0, 2] {
            self.write(0, Write::Delete(Entity::Invoice, id)).await?;
        }
        let before = stored_events(self.t).await;
        let erasure = history::erase_tenant(self.env.setup.tenants[0], &["public"], &self.env.db);
        let erasure = erasure.shared_topics(["firm.account.*", "mail.*", "hare.disabled"]);
        let erasure = erasure.clock(self.env.clock.clone());
        let report = match cancels {
            true => erasure.cancel_scheduled().await?,
            false => erasure.await?,
        };
        let after = stored_events(self.t).await;
        for owed in &mut self.model.debts.0 {
            let id = &owed.event.id;
            // An erased event is not sent to an endpoint that has missed it.
            let may_be_lost = owed.consumer == Consumer::Endpoint || !after.contains_key(id);
            owed.is_waived |= may_be_lost && before.get(id) != after.get(id);
        }
        for (id, event) in &before {
            let is_foreign = event.payload.as_str().contains(TENANT_DATA[1]);
            let is_kept = !is_foreign || after.get(id) == Some(event);
            ensure!(
                is_kept,
                "an erasure has changed another tenant's: {event:?}"
            );
        }
        if report.is_complete() {
            let left = columns_with(self.t, TENANT_DATA[0]).await;
            ensure!(left.is_empty(), "a complete erasure has left: {left:?}");
        }
        Ok(report)
    }

    /// Erases the tenant of a settled life. Only children without a parent may be left.
    pub async fn offboard(&mut self) -> Result<()> {
        let _ = self.erase_tenant(true).await?;
        self.apply(Step::Flush(0)).await?;
        let report = self.erase_tenant(true).await?;
        let is_orphan = |topic: &String| topic == "log.memo" || topic.contains("invoiceline");
        let is_done =
            report.undelivered_topics.is_empty() && report.skipped_topics.iter().all(is_orphan);
        ensure!(is_done, "an erasure does not end: {report:?}");
        Ok(())
    }

    pub async fn erase_account(&mut self, id: i32) -> Result<()> {
        self.write(0, Write::Delete(Entity::Account, id)).await?;
        let db = &self.env.db;
        let changes = history::of_id::<account::Entity>(id, db).await?.changes;
        if is_refused(history::erase(&changes, db).await)? {
            return Ok(());
        }
        let key = Some(format!("firm.Account:{id}"));
        for event in stored_events(self.t).await.into_values() {
            let is_left = event.ordering_key == key && event.payload.as_str().contains("write-");
            ensure!(!is_left, "an erasure has left: {event:?}");
        }
        Ok(())
    }
}
