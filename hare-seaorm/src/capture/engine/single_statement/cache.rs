//! The per-entity cache of generated statements and of table properties.
//!
//! A statement may contain a *guard*: a condition that stops the write if it would trigger a
//! foreign key action. The guard *fires* when it stops a write.

use std::any::TypeId;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use hashlink::LruCache;
use parking_lot::Mutex;
use sea_orm::{DbBackend, DbErr};

use super::cached_statement::CachedStatement;
use super::request::Request;
use super::rewrite::rewrite;
use super::shape::StatementShape;
use super::table::{TableKind, inspect_table};
use crate::capture::data::{AnyEntity, Strategy};
use crate::capture::engine::postgres::json::is_encodable;
use crate::connection::Conn;

/// The number of statements cached per entity. It matches the default capacity of sqlx's prepared
/// statement cache.
const MAX_CACHED_STATEMENTS: usize = 100;

/// A write is cached only if the caller's statement has at most this many bytes. Longer statements
/// list many rows and rarely repeat.
const MAX_CACHED_TEXT_LEN: usize = 4096;

/// An entity's most recently used statements, and the known properties of its table.
///
/// There is one cache per entity and process, which all connections share.
#[derive(Debug)]
pub(super) struct StatementCache {
    statements: Mutex<LruCache<StatementShape, Arc<CachedStatement>>>,
    /// `None` until the table has been inspected.
    table_kind: Mutex<Option<TableKind>>,
    cascades_on_delete: AtomicBool,
    /// Whether the guard of any upsert has fired. A flag on the statement would not be enough,
    /// because an upsert of many rows is too long to be cached. Each such upsert would fail on its
    /// guard again before it falls back.
    upsert_guard_fired: AtomicBool,
}

impl StatementCache {
    /// Returns the entity's cache, or `None` if the entity cannot use the single-statement strategy
    /// on `conn`.
    pub(super) fn for_entity(conn: Conn<'_>, entity: &AnyEntity) -> Option<&'static Self> {
        static CACHES: LazyLock<Mutex<HashMap<TypeId, Option<&'static StatementCache>>>> =
            LazyLock::new(Mutex::default);
        if conn.backend() != DbBackend::Postgres || !conn.can_use_returning() {
            return None;
        }
        // Leak the cache: there is only one per entity type, and it is used until the process
        // exits.
        let create =
            || supports_single_statement(entity).then(|| &*Box::leak(Box::new(Self::new())));
        *CACHES.lock().entry(entity.id).or_insert_with(create)
    }

    fn new() -> Self {
        Self {
            statements: Mutex::new(LruCache::new(MAX_CACHED_STATEMENTS)),
            table_kind: Mutex::new(None),
            cascades_on_delete: AtomicBool::new(false),
            upsert_guard_fired: AtomicBool::new(false),
        }
    }

    /// Returns the cached statement for `shape`, or builds it from `request`. A new statement is
    /// added to the cache unless the caller's SQL is longer than [`MAX_CACHED_TEXT_LEN`].
    ///
    /// Returns `None` if the write cannot be expressed as a single statement.
    pub(super) fn get_or_build(
        &self,
        shape: StatementShape,
        request: &Request<'_>,
    ) -> Option<Arc<CachedStatement>> {
        if let Some(cached) = self.statements.lock().get(&shape) {
            return Some(Arc::clone(cached));
        }
        let write = rewrite(request, &shape)?;
        let built = Arc::new(CachedStatement::build(request.entity, write, request.mode)?);
        if shape.text.len() <= MAX_CACHED_TEXT_LEN {
            self.statements.lock().insert(shape, Arc::clone(&built));
        }
        Some(built)
    }

    /// Returns the kind of the entity's table, and queries the catalog if it is not known yet.
    ///
    /// That query also initialises [`cascades_on_delete`](Self::cascades_on_delete).
    pub(super) async fn table_kind(
        &self,
        conn: Conn<'_>,
        entity: &AnyEntity,
    ) -> Result<TableKind, DbErr> {
        if let Some(kind) = *self.table_kind.lock() {
            return Ok(kind);
        }
        let Some((kind, cascades_on_delete)) = inspect_table(conn, entity).await? else {
            // Cache nothing, because a migration may still create it as a view.
            return Ok(TableKind::Ordinary);
        };
        self.cascades_on_delete
            .fetch_or(cascades_on_delete, Ordering::Relaxed);
        self.set_table_kind(kind);
        Ok(kind)
    }

    /// Returns the flag that records whether the guard of `statement` has fired. It is never reset.
    /// All guarded upserts of an entity share one flag.
    pub(super) fn guard_flag<'a>(&'a self, statement: &'a CachedStatement) -> &'a AtomicBool {
        if statement.is_guarded_upsert {
            &self.upsert_guard_fired
        } else {
            &statement.guard_fired
        }
    }

    pub(super) fn set_table_kind(&self, kind: TableKind) {
        *self.table_kind.lock() = Some(kind);
    }

    /// Returns true if deleting a row is known to trigger a foreign key action.
    ///
    /// Returns false until the table has been inspected, and misses foreign keys added after that.
    pub(super) fn cascades_on_delete(&self) -> bool {
        self.cascades_on_delete.load(Ordering::Relaxed)
    }
}

/// Returns true if the entity's declaration allows PostgreSQL to build its events.
///
/// The entity must use the automatic strategy and have no Rust code that sees its changes. Each
/// column of its before and after images must have a JSON form that SQL can produce.
fn supports_single_statement(entity: &AnyEntity) -> bool {
    entity.strategy == Strategy::Auto
        && !entity.has_callbacks()
        && entity.image_columns().all(is_encodable)
}
