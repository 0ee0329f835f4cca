//! Capturing connections, and support for custom connection types.
//!
//! A captured write accepts any [`sea_orm::ConnectionTrait`], but it must know what kind of
//! connection it has in order to stay atomic. A write that takes several statements opens its own
//! transaction on a pool, and uses a savepoint in a transaction. A write on an unknown connection
//! type is rejected until you [register](register_wrapper) the type.
//!
//! [`Connection`] wraps a SeaORM pool so that writes from generic code are captured too.

mod abortable;
mod any_pool;
pub(crate) mod attribution;
mod cancellation;
mod catalog;
mod conn;
mod downcast;
mod erased_output;
mod exclusive;
mod extensions;
mod fingerprint;
mod identifier;
mod indexes;
mod kind;
mod last_id;
mod outside_snapshot;
#[cfg(feature = "_sqlx")]
mod per_pool;
mod pool;
mod pool_limit;
mod recovery;
pub(crate) mod reservation;
#[cfg(feature = "rbac")]
mod restricted;
mod rollback;
mod schema_cache;
mod server;
mod session;
#[cfg(feature = "sqlx-mysql")]
mod side;
#[cfg(feature = "sqlx-mysql")]
mod side_login;
#[cfg(feature = "sqlx-mysql")]
mod side_query;
mod termination;
pub(crate) mod transaction;
mod transaction_state;
mod visibility;
pub(crate) mod wrapper;

use sea_orm::DbBackend;

use crate::error::ConfigError;

pub(crate) use abortable::AbortableTransaction;
pub use any_pool::AnyPool;
pub(crate) use cancellation::{
    begin_in_current_task, begin_reserved, in_new_transaction, run_to_completion,
};
pub(crate) use catalog::CatalogScope;
pub(crate) use conn::KnownLastId;
pub(crate) use conn::{CallbackConn, Conn, unknown_connection};
pub use downcast::{ConnectionRef, register, register_wrapper};
pub(crate) use downcast::{DataStatement, downcast_statement};
pub(crate) use erased_output::{AnyOutput, ErasedFuture, erase_output, restore_output};
pub(crate) use exclusive::ExclusiveConn;
pub(crate) use extensions::{Extension, is_citus_view};
pub(crate) use fingerprint::{MARIADB_FINGERPRINT, SESSION_FINGERPRINT};
#[cfg(feature = "macros")]
pub use hare_seaorm_derive::ConnectionWrapper;
pub(crate) use identifier::backticked;
pub(crate) use indexes::MysqlIndex;
pub(crate) use kind::Kind;
pub(crate) use last_id::SavedId;
pub use pool::Connection;
pub(crate) use pool_limit::{Concurrency, PoolLimit, PoolPermit};
pub(crate) use recovery::{CloseOnCancel, close_idle_connections, spare_pool};
#[cfg(feature = "rbac")]
pub use restricted::Restricted;
pub(crate) use rollback::log_rollback_failure;
#[cfg(feature = "sqlx-postgres")]
pub(crate) use server::postgres_pool;
pub(crate) use server::{
    MIN_VERSION_FOR_RETURNING_OLD, PRIMARY_HINT, SessionDefaults, session_defaults,
};
pub(crate) use session::{Fact, LINGERING_SAVEPOINTS, LastResultUse, LockedFacts};
pub(crate) use transaction::{Transaction, begin};
pub(crate) use transaction_state::RollbackReason;
pub(crate) use visibility::Visibility;
pub use wrapper::ConnectionWrapper;

/// Fails if this crate's driver feature for `backend`, such as `sqlx-postgres`, is disabled. The
/// caller has a connection to `backend`, so SeaORM's feature of the same name is enabled.
///
/// Without the feature the library cannot classify the driver's errors, so it would miss deadlocks.
pub(crate) fn check_driver(backend: DbBackend) -> Result<(), ConfigError> {
    let (is_enabled, feature) = match backend {
        DbBackend::Postgres => (cfg!(feature = "sqlx-postgres"), "sqlx-postgres"),
        DbBackend::MySql => (cfg!(feature = "sqlx-mysql"), "sqlx-mysql"),
        _ => (cfg!(feature = "sqlx-sqlite"), "sqlx-sqlite"),
    };
    if is_enabled {
        return Ok(());
    }
    Err(ConfigError::new(format!(
        "the cargo feature `{feature}` is enabled on `sea-orm` but not on `hare-seaorm`: enable it on both"
    )))
}
