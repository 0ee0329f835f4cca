//! The inbox of a subscription whose handler runs once per event.
//!
//! Invariant: each id is stored under every name that the subscription has had. Processes that know
//! it by different names therefore conflict on at least one row. Tested in
//! `tests/subscriptions/handlers/once.rs`.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::Mutex;
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::function::Handled;
use crate::connection::{Concurrency, Conn, Connection, PoolLimit, Transaction};
use crate::delivery::{DeliveryError, Receipt};
use crate::error::{Error, is_unknown_table};
use crate::event::subscription::StoredSubscription;
use crate::inbox::once::Inbox;
use crate::store::write::inbox;

/// A handler that only awaits its transaction.
pub(crate) type Work = Box<dyn for<'t> FnOnce(&'t Transaction) -> Handled<'t> + Send>;

#[derive(Debug)]
pub(crate) struct SubscriptionInbox {
    db: Connection,
    /// The name that the application declares.
    name: String,
    /// The other names of the stored subscription.
    aliases: Mutex<Vec<String>>,
    /// The latest limit, which this field keeps registered with the pool.
    limit: Mutex<Option<Arc<PoolLimit>>>,
}

impl SubscriptionInbox {
    pub(crate) fn new(db: Connection, name: String) -> Self {
        Self {
            db,
            name,
            aliases: Mutex::default(),
            limit: Mutex::default(),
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

    /// Returns the limit from which each call needs a permit.
    pub(crate) fn pool_limit(&self, concurrency: Concurrency) -> Option<Arc<PoolLimit>> {
        let limit = PoolLimit::of(self.db.plain(), &self.name, concurrency);
        self.limit.lock().clone_from(&limit);
        limit
    }

    /// Runs `work` in a transaction, unless the event `id` has been processed.
    ///
    /// # Cancel safety
    /// If cancelled, the transaction is aborted, unless its commit succeeds first.
    pub(crate) fn process(self: &Arc<Self>, id: Uuid, work: Work) -> Handled<'static> {
        let this = Arc::clone(self);
        async move { this.call(id, work).await }.boxed()
    }

    async fn call(&self, id: Uuid, work: Work) -> Result<Receipt, DeliveryError> {
        let (inbox, event_id) = (self.inbox(), id.to_string());
        let begun = inbox.begin_abortable_if_new(&self.db, &event_id).await;
        let Some(transaction) = begun.map_err(DeliveryError::failed)? else {
            let mut receipt = Receipt::default();
            receipt.is_duplicate = true;
            return Ok(receipt);
        };
        let result = work(transaction.get()).await;
        if result.is_ok() {
            transaction.commit().await.map_err(DeliveryError::failed)?;
        } else {
            transaction.roll_back().await;
        }
        result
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
