//! The inbox of a subscription whose handler runs once per event.
//!
//! Invariant: each id is stored under every name that the subscription has had. Processes that know
//! it by different names therefore conflict on at least one row. Tested in
//! `tests/it/subscriptions/handlers/once.rs`.

use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::Mutex;
use sea_orm::DbErr;
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::handler::Handled;
use super::once::{Inbox, Processed};
use crate::connection::{Conn, Connection, Transaction};
use crate::delivery::{DeliveryError, Receipt};
use crate::error::{Error, is_unknown_table};
use crate::event::subscription::StoredSubscription;
use crate::store::inbox;

/// A handler that only awaits its transaction.
pub(crate) type Work = Box<dyn for<'t> FnOnce(&'t Transaction) -> Handled<'t> + Send>;

#[derive(Debug)]
pub(crate) struct SubscriptionInbox {
    db: Connection,
    /// The name that the application declares.
    name: String,
    /// The other names of the stored subscription.
    aliases: Mutex<Vec<String>>,
}

/// The error of a handler, or of its transaction.
struct Failure(DeliveryError);

impl From<DbErr> for Failure {
    fn from(error: DbErr) -> Self {
        Self(DeliveryError::failed(error))
    }
}

impl SubscriptionInbox {
    pub(crate) fn new(db: Connection, name: String) -> Self {
        Self {
            db,
            name,
            aliases: Mutex::default(),
        }
    }

    /// Adopts the current and former names of `stored`.
    pub(crate) fn follow(&self, stored: &StoredSubscription) {
        let mut aliases = stored.former_names.clone();
        aliases.push(stored.name.to_string());
        *self.aliases.lock() = aliases;
    }

    fn inbox(&self) -> Inbox {
        Inbox::new(&self.name).with_aliases(&self.aliases.lock())
    }

    /// Runs `work` in a transaction, unless the event `id` has been processed.
    pub(crate) fn process(&self, id: Uuid, work: Work) -> Handled<'static> {
        let (inbox, db) = (self.inbox(), self.db.clone());
        async move {
            let work =
                async move |transaction: &Transaction| work(transaction).await.map_err(Failure);
            match inbox.process_once(&db, id, work).await {
                Ok(Processed::Now(receipt)) => Ok(receipt),
                Ok(Processed::Before) => Ok(Receipt::default()),
                Err(Failure(error)) => Err(error),
            }
        }
        .boxed()
    }

    /// Deletes the ids that are older than `retention`, and returns their number.
    pub(crate) async fn cleanup(&self, retention: Duration) -> Result<u64, Error> {
        self.inbox().cleanup(self.db.plain(), retention).await
    }

    /// Fails if the inbox table is missing.
    pub(crate) async fn require_table(&self) -> Result<(), Error> {
        let conn = Conn::new(self.db.plain());
        match inbox::lookup(conn, &self.name, "", DateTimeUtc::UNIX_EPOCH).await {
            Err(error) if is_unknown_table(&error) => {
                Err(Error::database("checking the inbox", error))
            }
            // On MySQL, a handler needs only `INSERT`. Its first attempt reports any other problem.
            _ => Ok(()),
        }
    }
}
