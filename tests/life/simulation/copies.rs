//! The read models and the pulling client, and their comparison with the tables.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use hare_seaorm::capture::tenant_topics;
use hare_seaorm::feed::{PullStatus, Pulled};
use hare_seaorm::{Connection, EntityChange, outbox};
use sea_orm::EntityTrait;

use super::process::Process;
use super::steps::{Entity, Version};
use crate::firm::{account, invoice, invoice_line, old_account};

pub type Key = (Entity, i32);
pub type Rows = BTreeMap<Key, Row>;

#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    pub status: String,
    /// `None` if the code that stored the row has no such field.
    pub branch: Option<Option<String>>,
}

impl Row {
    pub fn new(status: &str) -> Self {
        Self {
            status: status.to_owned(),
            branch: None,
        }
    }

    pub fn of_account(account: &account::Model) -> Self {
        Self {
            status: account.status.clone(),
            branch: Some(account.branch.clone()),
        }
    }
}

/// Loads all rows. `tenant` restricts the invoices.
pub async fn load(db: &Connection, tenant: Option<&str>) -> Result<Rows> {
    let mut rows = Rows::new();
    for account in account::Entity::find().all(db).await? {
        rows.insert((Entity::Account, account.id), Row::of_account(&account));
    }
    for invoice in invoice::Entity::find().all(db).await? {
        if tenant.is_none_or(|tenant| tenant == invoice.tenant_id.trim_end()) {
            rows.insert((Entity::Invoice, invoice.id), Row::new(&invoice.status));
        }
    }
    for line in invoice_line::Entity::find().all(db).await? {
        rows.insert((Entity::Line, line.id), Row::new(&line.status));
    }
    Ok(rows)
}

/// Returns the key of a change and the row after it, or `None` for a custom event.
pub async fn decode(
    db: &Connection,
    version: Version,
    event: outbox::Model,
) -> Result<Option<(Key, Option<Row>)>> {
    Ok(Some(match event.topic.split('.').nth(1) {
        Some("account") if version.has_field => {
            let change = EntityChange::<account::Entity>::load(event, db).await?;
            let row = change.after().map(Row::of_account);
            ((Entity::Account, *change.key()), row)
        }
        Some("account") => {
            let change = EntityChange::<old_account::Entity>::load(event, db).await?;
            let row = change.after().map(|it| Row::new(&it.status));
            ((Entity::Account, *change.key()), row)
        }
        Some("invoice") => {
            let change = EntityChange::<invoice::Entity>::load(event, db).await?;
            let row = change.after().map(|it| Row::new(&it.status));
            ((Entity::Invoice, *change.key()), row)
        }
        Some("invoiceline") => {
            let change = EntityChange::<invoice_line::Entity>::load(event, db).await?;
            let row = change.after().map(|it| Row::new(&it.status));
            ((Entity::Line, *change.key()), row)
        }
        _ => return Ok(None),
    }))
}

pub fn store(copy: &mut Rows, key: Key, row: Option<Row>) {
    match row {
        Some(row) => copy.insert(key, row),
        None => copy.remove(&key),
    };
}

/// Fails if `copy` has a row of `entities` that differs from `table`, or lacks a `required` one.
pub fn compare(
    name: &str,
    entities: &[Entity],
    (copy, table): (&Rows, &Rows),
    required: &BTreeSet<Key>,
) -> Result<()> {
    for key in copy.keys().chain(required) {
        let (copied, actual) = (copy.get(key), table.get(key));
        let fault = match (copied, actual) {
            _ if !entities.contains(&key.0) => continue,
            (None, Some(_)) => "lacks",
            (Some(_), None) => "has kept a deleted",
            (Some(it), Some(row)) if it.status != row.status => "has an outdated",
            (Some(it), Some(row)) if it.branch.is_some() && it != row => "has a wrong field in",
            _ => continue,
        };
        let entity = key.0;
        anyhow::bail!("{name} {fault} {entity:?}: {key:?} is {copied:?} instead of {actual:?}");
    }
    Ok(())
}

/// A client of the first tenant that follows the manual's sync recipe.
#[derive(Default)]
pub struct Client {
    rows: Rows,
    position: String,
}

impl Client {
    /// Pulls one page from `process`, and checks the copy if it is said to be complete.
    pub async fn pull(&mut self, process: &Process, limit: usize) -> Result<PullStatus> {
        let (db, version) = (&process.db, process.version);
        let mut entities = vec![Entity::Account, Entity::Invoice];
        let mut topics = tenant_topics::<invoice::Entity>(process.tenant)?;
        topics.push("firm.account.*".to_owned());
        topics.extend(process.shares_mail.then(|| "mail.*".to_owned()));
        if version.has_topic {
            entities.push(Entity::Line);
            topics.push("firm.invoiceline.*".to_owned());
        }
        let mut table = load(db, Some(process.tenant)).await?;
        table.retain(|key, _| entities.contains(&key.0));
        let (events, status) = match process.feed.pull(&self.position, topics, limit).await? {
            Pulled::Reload { position, .. } => {
                (self.rows, self.position) = (table, position);
                return Ok(PullStatus::More);
            }
            Pulled::Events {
                events,
                position,
                status,
            } => {
                self.position = position;
                (events, status)
            }
        };
        ensure!(events.len() <= limit, "a page exceeds its limit");
        for event in events {
            if let Some((key, row)) = decode(db, version, event).await? {
                store(&mut self.rows, key, row);
            }
        }
        if status == PullStatus::CaughtUp {
            let required = table.keys().copied().collect();
            compare("the client", &entities, (&self.rows, &table), &required)?;
        }
        Ok(status)
    }
}
