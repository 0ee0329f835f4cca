//! Associates a value with a pool and all of its clones.

use std::any::Any;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use sea_orm::sqlx::{Database, Pool};

/// A pool keeps its connect options in an `Arc`, whose address identifies the pool. The `Weak`
/// keeps the address reserved after the pool is dropped, so a later pool cannot get the same key.
type PoolKey = Weak<dyn Any + Send + Sync>;

/// One value per pool.
pub(super) struct PerPool<T>(Mutex<Vec<(PoolKey, Arc<T>)>>);

impl<T: Default> PerPool<T> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(Vec::new()))
    }

    /// Returns the value of `pool`, which starts as the default.
    pub(super) fn get<DB: Database>(&self, pool: &Pool<DB>) -> Arc<T> {
        let key = Arc::downgrade(&pool.connect_options()) as PoolKey;
        let mut entries = self.0.lock();
        if let Some((_, value)) = entries.iter().find(|(other, _)| other.ptr_eq(&key)) {
            return Arc::clone(value);
        }
        // Evicts the entries of pools that have been dropped.
        entries.retain(|(other, _)| other.strong_count() > 0);
        let value = Arc::default();
        entries.push((key, Arc::clone(&value)));
        value
    }
}
