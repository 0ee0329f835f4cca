//! A short-lived, per-pool cache of schema information. Capture stores foreign keys, views and
//! routines in it.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use sea_orm::{DatabaseConnection, DbErr};

/// How long a cached value is used before it is loaded again.
const MAX_AGE: Duration = Duration::from_secs(1);

/// Caches one value, one fact per entity, and the descriptions of objects for [`MAX_AGE`].
#[derive(Debug, Default)]
pub(crate) struct SchemaCache {
    entry: Mutex<Option<Entry>>,
    confirmed_at: Mutex<HashMap<TypeId, Instant>>,
    objects: Arc<Objects>,
}

type Objects = Mutex<HashMap<String, Entry>>;

#[derive(Debug, Clone)]
struct Entry {
    loaded_at: Instant,
    /// Type-erased, so that this module does not depend on `capture`.
    value: Arc<dyn Any + Send + Sync>,
}

impl Entry {
    fn is_fresh(&self) -> bool {
        self.loaded_at.elapsed() < MAX_AGE
    }
}

impl SchemaCache {
    /// Returns an empty cache that shares the descriptions of objects with the others of `db`.
    /// Otherwise each transaction would take a round trip for each uncaptured table that it writes.
    pub(super) fn of_transaction(db: &DatabaseConnection) -> Self {
        #[cfg(any(feature = "sqlx-mysql", feature = "sqlx-postgres"))]
        static OBJECTS: super::per_pool::PerConnectOptions<Objects> =
            super::per_pool::PerConnectOptions::new();
        let objects = match db.inner {
            #[cfg(feature = "sqlx-mysql")]
            sea_orm::DatabaseConnectionType::SqlxMySqlPoolConnection(_) => {
                OBJECTS.get(db.get_mysql_connection_pool())
            }
            #[cfg(feature = "sqlx-postgres")]
            sea_orm::DatabaseConnectionType::SqlxPostgresPoolConnection(_) => {
                OBJECTS.get(db.get_postgres_connection_pool())
            }
            _ => Arc::default(),
        };
        Self {
            objects,
            ..Self::default()
        }
    }

    /// Returns true if the cache holds a value that has not expired.
    pub(crate) fn is_fresh(&self) -> bool {
        self.entry.lock().as_ref().is_some_and(Entry::is_fresh)
    }

    /// Returns the cached value if it is a `T` and has not expired. Otherwise awaits `load` and
    /// caches its value. Concurrent callers may each run their `load`.
    pub(crate) async fn get_or_load<T: Any + Send + Sync>(
        &self,
        load: impl Future<Output = Result<Arc<T>, DbErr>>,
    ) -> Result<Arc<T>, DbErr> {
        let cached = self.entry.lock().clone();
        if let Some(entry) = cached
            && entry.is_fresh()
            && let Ok(value) = entry.value.downcast()
        {
            return Ok(value);
        }
        let value = load.await?;
        *self.entry.lock() = Some(Entry {
            loaded_at: Instant::now(),
            value: Arc::<T>::clone(&value),
        });
        Ok(value)
    }

    /// Like [`get_or_load`](Self::get_or_load), for the description of the object `key`.
    pub(crate) async fn get_or_load_object<T: Any + Send + Sync>(
        &self,
        key: String,
        load: impl Future<Output = Result<T, DbErr>>,
    ) -> Result<Arc<T>, DbErr> {
        let cached = self.objects.lock().get(&key).cloned();
        if let Some(entry) = cached.filter(Entry::is_fresh)
            && let Ok(value) = entry.value.downcast()
        {
            return Ok(value);
        }
        let value = Arc::new(load.await?);
        let entry = Entry {
            loaded_at: Instant::now(),
            value: Arc::<T>::clone(&value),
        };
        let mut objects = self.objects.lock();
        objects.retain(|_, entry| entry.is_fresh());
        objects.insert(key, entry);
        Ok(value)
    }

    /// Discards the descriptions of objects, because the application is about to run DDL.
    pub(crate) fn forget_objects(&self) {
        self.objects.lock().clear();
    }

    /// Returns the result of `check`, which is skipped if it was recently true for `entity`.
    pub(crate) async fn confirm(
        &self,
        entity: TypeId,
        check: impl Future<Output = Result<bool, DbErr>>,
    ) -> Result<bool, DbErr> {
        let last = self.confirmed_at.lock().get(&entity).copied();
        if last.is_none_or(|at| at.elapsed() >= MAX_AGE) {
            if !check.await? {
                return Ok(false);
            }
            self.confirmed_at.lock().insert(entity, Instant::now());
        }
        Ok(true)
    }
}
