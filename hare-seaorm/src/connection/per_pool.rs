//! Associates a value with a pool and all of its clones.
//!
//! `Pool::set_connect_options` replaces the connect options of a running pool, for example to
//! rotate a password. A [`PerPool`] value outlives that, unlike a [`PerConnectOptions`] value.
//! Tested in `tests/databases/side_connections.rs`.
#![cfg_attr(
    not(all(feature = "sqlx-mysql", feature = "sqlx-postgres")),
    allow(dead_code, reason = "each database needs only a part")
)]

use std::any::Any;
use std::sync::{Arc, Weak};

use futures_util::FutureExt;
use parking_lot::Mutex;
use sea_orm::sqlx::pool::CloseEvent;
use sea_orm::sqlx::{Database, Pool};

/// One value per pool, for state that must not exist twice.
///
/// The clones of a pool share its pool options, whose address identifies the pool. A later pool can
/// get the same address, but only after the close event, which also fires when a pool is dropped.
pub(super) struct PerPool<T>(Mutex<Vec<(usize, CloseEvent, Arc<T>)>>);

impl<T> PerPool<T> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(Vec::new()))
    }

    /// Returns the value of `pool`, which starts as `new`. A closed pool keeps no value.
    pub(super) fn get<DB: Database>(&self, pool: &Pool<DB>, new: impl FnOnce() -> T) -> Arc<T> {
        let key = std::ptr::from_ref(pool.options()).addr();
        let mut entries = self.0.lock();
        if let Some((_, closed, value)) = entries.iter_mut().find(|(other, ..)| *other == key)
            && is_open(closed)
        {
            return Arc::clone(value);
        }
        entries.retain_mut(|(_, closed, _)| is_open(closed));
        let value = Arc::new(new());
        if !pool.is_closed() {
            entries.push((key, pool.close_event(), Arc::clone(&value)));
        }
        value
    }

    /// Returns the values of all open pools.
    pub(super) fn all(&self) -> Vec<Arc<T>> {
        let mut entries = self.0.lock();
        entries.retain_mut(|(_, closed, _)| is_open(closed));
        Vec::from_iter(entries.iter().map(|(.., value)| Arc::clone(value)))
    }
}

fn is_open(closed: &mut CloseEvent) -> bool {
    closed.now_or_never().is_none()
}

/// A pool keeps its connect options in an `Arc`, whose address identifies them. The `Weak` keeps
/// the address reserved, so later options cannot get the same key.
type OptionsKey = Weak<dyn Any + Send + Sync>;

/// One value per pool and set of connect options, for facts about the server or the account.
pub(super) struct PerConnectOptions<T>(Mutex<Vec<(OptionsKey, Arc<T>)>>);

impl<T: Default> PerConnectOptions<T> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(Vec::new()))
    }

    /// Returns the value for the current options of `pool`, which starts as the default.
    pub(super) fn get<DB: Database>(&self, pool: &Pool<DB>) -> Arc<T> {
        let key = Arc::downgrade(&pool.connect_options()) as OptionsKey;
        let mut entries = self.0.lock();
        if let Some((_, value)) = entries.iter().find(|(other, _)| other.ptr_eq(&key)) {
            return Arc::clone(value);
        }
        // Evicts the entries of options that have been replaced or dropped.
        entries.retain(|(other, _)| other.strong_count() > 0);
        let value = Arc::default();
        entries.push((key, Arc::clone(&value)));
        value
    }
}
