//! The application's writes, and what the consumers are owed for them.

use anyhow::Result;
use hare_seaorm::capture::{ContextHeaders, backfill, tenant_topics, with_context};
use hare_seaorm::{CustomEvent, OutboxMessage, TenantTopics, outbox};
use hare_seaorm_tests::subscriptions::HOUR;
use sea_orm::{DbErr, EntityTrait};

use super::copies::load;
use super::process::Reminder;
use super::receivers::{Owed, stored_events};
use super::steps::{Consumer, Entity, IDS, TenantFrom, Write};
use super::world::World;
use crate::firm::{account, invoice, invoice_line, old_account, save, save_new, save_old};

/// The start of each value that belongs to the first tenant, which has the invoices with even ids,
/// and to the second.
pub const TENANT_DATA: [&str; 2] = ["data-of-first", "data-of-second"];

impl World<'_> {
    /// Inserts rows without events.
    pub async fn import(&mut self) -> Result<()> {
        let [first, second] = self.env.setup.tenants;
        self.t
            .execute(&format!(
                "INSERT INTO account VALUES (0, 'old', NULL), (1, 'old', 'north'); \
                 INSERT INTO invoice VALUES (0, 'old', '{first}'), (1, 'old', '{second}'); \
                 INSERT INTO invoice_line VALUES (0, 'old', 0), (2, 'old', 1)"
            ))
            .await;
        self.record_accounts().await
    }

    pub async fn record_accounts(&mut self) -> Result<()> {
        let mut rows = load(&self.env.db, None).await?;
        let states = (0..IDS).map(|id| (id, rows.remove(&(Entity::Account, id))));
        self.account_states.extend(states);
        Ok(())
    }

    pub async fn write(&mut self, process: usize, write: Write) -> Result<()> {
        let before = stored_events(self.t).await;
        self.writes += 1;
        let not_before = match write {
            Write::Remind { days, .. } => Some(self.env.clock.now() + days * 24 * HOUR),
            _ => None,
        };
        self.run_write(process, write, not_before).await?;

        let mut after = stored_events(self.t).await;
        for owed in &mut self.model.debts.0 {
            let id = &owed.event.id;
            owed.is_waived |= before.contains_key(id) && !after.contains_key(id); // cancelled
        }
        after.retain(|id, _| !before.contains_key(id));
        let mut events = Vec::from_iter(after.into_values());
        events.sort_by_key(|event| event.sequence);
        let tenant = self.env.setup.tenants[0];
        let invoices = tenant_topics::<invoice::Entity>(tenant)?;
        let public = TenantTopics::new("public", tenant)?;
        for event in events {
            let has = |prefix| event.topic.starts_with(prefix);
            let is_shared = has("mail.") && self.env.setup.shares_mail;
            let for_endpoint = invoices.contains(&event.topic)
                || public.event_type(&event.topic).is_some()
                || is_shared;
            let consumers = (for_endpoint.then_some(Consumer::Endpoint).into_iter())
                .chain(not_before.map(|_| Consumer::Reminders));
            self.model.debts.0.extend(consumers.map(|consumer| Owed {
                consumer,
                event: event.clone(),
                not_before,
                has_arrived: false,
                is_waived: false,
            }));
        }
        Ok(())
    }

    async fn run_write(
        &mut self,
        process: usize,
        write: Write,
        not_before: Option<sea_orm::prelude::DateTimeUtc>,
    ) -> Result<()> {
        let (db, number) = (&self.env.db.clone(), self.writes);
        let has_field = self.processes[process].version.has_field;
        let status = format!("write-{number}");
        let tenants = self.env.setup.tenants;
        let data_of = |invoice: i32| format!("{}-{number}", TENANT_DATA[invoice as usize % 2]);
        let has_invoice =
            async |id| Ok::<_, DbErr>(invoice::Entity::find_by_id(id).one(db).await?.is_some());
        let schedule_key = |key: i32| format!("{}-key-{key}", TENANT_DATA[0]);
        match write {
            Write::Move(id, branch) if has_field => save_new(db, id, &status, branch).await,
            Write::Save(Entity::Account, id) if has_field => save!(db, account, id, status: status),
            Write::Save(Entity::Account, id) | Write::Move(id, _) => {
                save_old(db, id, &status).await
            }
            Write::Save(Entity::Invoice, id) => {
                let tenant = tenants[id as usize % 2].to_owned();
                save!(db, invoice, id, status: data_of(id), tenant_id: tenant);
            }
            Write::Save(Entity::Line, id) => {
                if !has_invoice(id / 2).await? {
                    return Ok(());
                }
                save!(db, invoice_line, id, status: data_of(id / 2), invoice_id: id / 2);
            }
            Write::Delete(entity, id) => {
                let _ = match entity {
                    Entity::Account if has_field => {
                        account::Entity::delete_by_id(id).exec(db).await?
                    }
                    Entity::Account => old_account::Entity::delete_by_id(id).exec(db).await?,
                    Entity::Invoice => invoice::Entity::delete_by_id(id).exec(db).await?,
                    Entity::Line => invoice_line::Entity::delete_by_id(id).exec(db).await?,
                };
            }
            Write::Mail => {
                drop(outbox::enqueue(db, OutboxMessage::new("mail.sent", &number)?).await?)
            }
            Write::Notice(id, from) => {
                let (mut topic, mut request) = ("public.{tenant}.notice".to_owned(), None);
                match from {
                    TenantFrom::TenantTopics => {
                        topic = TenantTopics::new("public", tenants[0])?.topic("notice")?;
                    }
                    TenantFrom::Request => request = Some(tenants[0]),
                    TenantFrom::Message => {}
                }
                let mut notice = OutboxMessage::new(topic, &data_of(0))?;
                if let TenantFrom::Message = from {
                    notice = notice.tenant(tenants[0]);
                }
                let notice = notice.ordering_key(format!("firm.Invoice:{id}"));
                let request = ContextHeaders::new().tenant(request)?;
                with_context(request, outbox::enqueue(db, notice)).await?;
            }
            Write::Memo(id) => {
                if has_invoice(id).await? {
                    let memo = OutboxMessage::new("log.memo", &data_of(id))?;
                    outbox::enqueue(db, memo.ordering_key(format!("firm.Invoice:{id}"))).await?;
                }
            }
            Write::Remind {
                key, is_ordered, ..
            } => {
                let reminder = Reminder(data_of(0)).to_message()?.tenant(tenants[0]);
                let mut reminder = reminder.schedule_key(schedule_key(key));
                if is_ordered {
                    reminder = reminder.ordering_key(format!("reminder:{number}"));
                }
                outbox::enqueue(db, reminder.not_before(not_before.unwrap())).await?;
            }
            Write::CancelReminder(key) => drop(outbox::cancel(db, &schedule_key(key)).await?),
            Write::Snapshots => {
                backfill::<invoice::Entity>(db).await?;
                self.model.require_all(Entity::Invoice);
            }
        }
        let key = match write {
            Write::Save(entity, id) | Write::Delete(entity, id) => (entity, id),
            Write::Move(id, _) => (Entity::Account, id),
            _ => return Ok(()),
        };
        if key.0 != Entity::Line || self.model.has_lines {
            self.model.required.insert(key);
        }
        self.record_accounts().await
    }
}
