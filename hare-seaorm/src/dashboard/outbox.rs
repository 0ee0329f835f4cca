//! The dashboard's state for one outbox table.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sea_orm::DatabaseConnection;

use super::cache::Cache;
use super::stats::{OutboxStats, load_topics};
use super::subscription_stats::SubscriptionStats;
use crate::admin::{OutboxAdmin, RecordedChanges};
use crate::error::Error;
use crate::store::inspect::statistics::UndeliveredCounts;

/// The number of queues whose statistics are kept while no request uses them.
const MAX_CACHED_QUEUES: usize = 32;

/// The statistics of one queue. The list of events needs only the cheaper counts.
#[derive(Default)]
struct QueueCaches {
    stats: Cache<OutboxStats>,
    counts: Cache<Vec<UndeliveredCounts>>,
}

/// An outbox table and its cached statistics, which all requests share.
pub(super) struct Outbox {
    pub(super) table: String,
    /// Requests use clones of it, so the tables and privileges are verified once.
    pub(super) admin: OutboxAdmin,
    /// The statistics of the outbox (`None`) and of its subscriptions. The key is the id, because a
    /// new subscription can have the name of a removed one.
    stats_caches: Mutex<HashMap<Option<i64>, Arc<QueueCaches>>>,
    subscriptions_cache: Cache<SubscriptionStats>,
    /// Used instead of the other caches if the table is an audit log (`hare_history`).
    pub(super) audit_log_cache: Cache<RecordedChanges>,
}

impl Outbox {
    pub(super) fn new(db: &DatabaseConnection, table: impl Into<String>) -> Self {
        let table = table.into();
        Self {
            admin: OutboxAdmin::new(db.clone()).table(&table),
            table,
            stats_caches: Mutex::default(),
            subscriptions_cache: Cache::default(),
            audit_log_cache: Cache::default(),
        }
    }

    /// Returns the cached statistics of the outbox or subscription that `admin` manages. Loads them
    /// if they are missing or expired.
    pub(super) async fn stats(
        &self,
        admin: &OutboxAdmin,
        covers_subscriptions: bool,
    ) -> Result<Arc<OutboxStats>, Error> {
        let load = OutboxStats::load(admin, covers_subscriptions);
        self.caches_of(admin)?.stats.get_or_load(load).await
    }

    /// Like [`stats`](Self::stats), but loads only [`OutboxStats::topics`].
    pub(super) async fn counts(
        &self,
        admin: &OutboxAdmin,
        covers_subscriptions: bool,
    ) -> Result<Arc<Vec<UndeliveredCounts>>, Error> {
        let load = load_topics(admin, covers_subscriptions);
        self.caches_of(admin)?.counts.get_or_load(load).await
    }

    fn caches_of(&self, admin: &OutboxAdmin) -> Result<Arc<QueueCaches>, Error> {
        let subscription_id = admin.store()?.subscription().map(|selected| selected.id);
        let mut caches = self.stats_caches.lock();
        if caches.len() >= MAX_CACHED_QUEUES && !caches.contains_key(&subscription_id) {
            caches.retain(|id, cache| id.is_none() || Arc::strong_count(cache) > 1);
        }
        Ok(Arc::clone(caches.entry(subscription_id).or_default()))
    }

    /// Returns the cached state of all subscriptions. Loads it if it is missing or expired, or if
    /// it is older than the subscription that `admin` manages.
    pub(super) async fn subscriptions(
        &self,
        admin: &OutboxAdmin,
    ) -> Result<Arc<SubscriptionStats>, Error> {
        let id = admin.store()?.subscription().map(|selected| selected.id);
        let cache = &self.subscriptions_cache;
        let stats = cache.get_or_load(SubscriptionStats::load(admin)).await?;
        if id.is_none_or(|id| stats.get(id).is_some()) {
            return Ok(stats);
        }
        cache.invalidate().await;
        cache.get_or_load(SubscriptionStats::load(admin)).await
    }

    /// Discards the cached statistics, so that the next page shows the effect of an action.
    pub(super) async fn invalidate(&self) {
        self.stats_caches.lock().clear();
        self.subscriptions_cache.invalidate().await;
    }
}
