//! One process of the application, in one version.

use std::time::Duration;

use anyhow::{Result, anyhow};
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::delivery::webhook::{PublicUrlPolicy, Target};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    Connection, CustomEvent, EntityChange, Error, LiveFeed, OutboxMessage, OutboxRelay,
    ReceivedEvent, Start, Subscription, WebhookDelivery, outbox,
};
use serde::{Deserialize, Serialize};

use super::copies::{Row, decode, store};
use super::receivers::{Consumers, Outside};
use super::steps::{Consumer, Entity, Setup, Version};
use crate::firm::{account, old_account};

const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// What all processes of a life share.
pub struct Environment {
    pub setup: Setup,
    pub db: Connection,
    pub clock: TestClock,
    pub outside: Outside,
    pub webhook: WebhookDelivery,
}

pub struct Process {
    pub version: Version,
    pub db: Connection,
    pub relay: OutboxRelay,
    pub feed: LiveFeed,
    pub shares_mail: bool,
    pub tenant: &'static str,
}

impl Environment {
    /// Starts a process. If that fails because of a typo, the developer corrects it.
    pub async fn start(&self, version: Version) -> Result<Process> {
        let mut relay = self.relay(version, self.setup.has_typo);
        match relay.register_subscriptions().await {
            Err(Error::Config(_)) if self.setup.has_typo => {
                relay = self.relay(version, false);
                relay.register_subscriptions().await?;
            }
            result => result?,
        }
        Ok(Process {
            version,
            db: self.db.clone(),
            relay,
            feed: LiveFeed::new(self.db.clone()),
            shares_mail: self.setup.shares_mail,
            tenant: self.setup.tenants[0],
        })
    }

    fn relay(&self, version: Version, has_typo: bool) -> OutboxRelay {
        let start = |backfills| {
            if backfills {
                Start::Backfill
            } else {
                Start::Now
            }
        };
        let outside = self.outside.clone();
        let accounts = match version.has_field {
            true => Subscription::with_state("accounts", outside.clone(), project_account),
            false => Subscription::with_state("accounts", outside.clone(), project_old_account),
        };
        let lines = ["firm.invoiceline.*", "firm.invoice_line.*"][usize::from(has_typo)];
        let topics = ["firm.invoice.*", lines];
        let state = (outside.clone(), self.db.clone(), version);
        let ledger = Subscription::with_state("ledger", state, project_ledger)
            .topics(topics[..=usize::from(version.has_topic)].iter().copied())
            .start_at(start(self.setup.backfills_ledger));
        let reminders = Subscription::with_state("reminders", (outside, self.db.clone()), remind);
        let webhook = self.webhook.clone();
        let endpoint = move |name: &str| {
            Subscription::new(name, webhook.clone()).disable_after(Duration::from_hours(72))
        };
        OutboxRelay::with_subscriptions(self.db.clone())
            .clock(self.clock.clone())
            .subscribe(accounts.start_at(start(version.has_start_at)))
            .subscribe(ledger)
            .subscribe(reminders)
            .serve_subscriptions("endpoint-*", endpoint)
    }
}

pub fn webhook(url: String) -> WebhookDelivery {
    let target = move |_: outbox::Model| {
        std::future::ready(Ok::<_, Error>(Target::new(&url).standard_secret(SECRET)))
    };
    let policy = PublicUrlPolicy::new().except(|address| address.is_loopback());
    WebhookDelivery::with_target(target).url_policy(policy)
}

fn handle(outside: &Outside, consumer: Consumer, work: impl FnOnce(&mut Consumers)) -> Result<()> {
    let mut state = outside.call(consumer).map_err(|it| match it.as_u16() {
        422 => anyhow!(DeliveryError::failed(it.to_string()).permanent()),
        503 => anyhow!(DeliveryError::unavailable(it.to_string())),
        _ => anyhow!("{it}"),
    })?;
    work(&mut state);
    Ok(())
}

async fn project_account(outside: Outside, change: EntityChange<account::Entity>) -> Result<()> {
    let (id, row) = (*change.key(), Row::of_account(change.try_row()?));
    handle(&outside, Consumer::Accounts, |state| {
        state.seen_accounts.push((id, row));
        let row = change.after().map(Row::of_account);
        store(&mut state.rows, (Entity::Account, id), row);
    })
}

async fn project_old_account(
    outside: Outside,
    change: EntityChange<old_account::Entity>,
) -> Result<()> {
    let row = change.after().map(|account| Row::new(&account.status));
    handle(&outside, Consumer::Accounts, |state| {
        store(&mut state.rows, (Entity::Account, *change.key()), row);
    })
}

async fn project_ledger(
    (outside, db, version): (Outside, Connection, Version),
    event: outbox::Model,
) -> Result<()> {
    let (key, row) = decode(&db, version, event).await?.expect("a change");
    handle(&outside, Consumer::Ledger, |it| {
        store(&mut it.rows, key, row)
    })
}

#[derive(Serialize, Deserialize)]
pub struct Reminder(pub String);

impl CustomEvent for Reminder {
    const TOPIC: &'static str = "public.{tenant}.reminder";
}

/// Copies the tenant's data to an event that does not name a tenant.
async fn remind(
    (outside, db): (Outside, Connection),
    event: ReceivedEvent<Reminder>,
) -> Result<()> {
    handle(&outside, Consumer::Reminders, |state| {
        state.arrivals.push((Consumer::Reminders, event.event().id));
    })?;
    outbox::enqueue(&db, OutboxMessage::new("log.reminded", &event.0)?).await?;
    Ok(())
}
