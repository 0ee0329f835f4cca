//! Deletes old events from `hare_history`.

use std::time::Duration;

use futures_util::FutureExt;
use sea_orm::ConnectionTrait;

use super::entity::Entity;
use super::source::{check_visible, table_names};
use crate::capture::TableName;
#[cfg(feature = "rbac")]
use crate::capture::{Operation, check_permission, table_ref};
use crate::connection::{Conn, attribution};
use crate::error::Error;
use crate::store::history as store;
use crate::store::history::horizon;
use crate::store::row_security::Command;

/// How many events a cleanup reads at a time.
const BATCH_SIZE: usize = 1_000;

/// Deletes events older than `older_than` from `hare_history` and returns how many it deleted.
///
/// Age is measured by the database clock. Nothing is deleted automatically, so call this
/// periodically, for example once a day. Other outboxes are cleaned up by their relays: see
/// [`OutboxRelay::retention`](crate::OutboxRelay::retention).
///
/// # Errors
///
/// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Earlier batches stay
/// deleted.
///
/// # Cancel safety
///
/// If cancelled, some events may already be deleted. Call it again to delete the rest.
#[doc(alias = "retention", alias = "prune", alias = "purge")]
pub async fn cleanup(older_than: Duration, db: &impl ConnectionTrait) -> Result<u64, Error> {
    attribution::as_library(cleanup_on(Conn::new(db), older_than))
        .boxed()
        .await
}

/// Implements [`cleanup`].
async fn cleanup_on(conn: Conn<'_>, older_than: Duration) -> Result<u64, Error> {
    let cleanup_error = |source| Error::database("cleaning up the history", source);
    let table = TableName::of::<Entity>();
    #[cfg(feature = "rbac")]
    check_permission(conn, &table_ref(&table), Operation::Delete).map_err(cleanup_error)?;
    check_visible(conn, &table, Command::Delete).await?;
    let names = table_names(conn, &table);
    let mut deleted = 0;
    let mut after_sequence = 0;
    loop {
        let batch = store::event_ages(conn, &names, older_than, after_sequence, BATCH_SIZE as u64)
            .await
            .map_err(cleanup_error)?;
        let old = batch.iter().filter(|event| event.is_old);
        let expired: Vec<i64> = old.map(|event| event.sequence).collect();
        let Some(last_sequence) = expired.last() else {
            return Ok(deleted);
        };
        after_sequence = *last_sequence;
        // Before deleting, raise the horizon: the recorded time up to which events may have been
        // deleted. If the delete came first, a history with missing events could look complete.
        Box::pin(horizon::record(conn, &names, &expired))
            .await
            .map_err(cleanup_error)?;
        deleted += store::delete(conn, &names, &expired, older_than)
            .await
            .map_err(cleanup_error)?;
        if batch.len() < BATCH_SIZE {
            return Ok(deleted);
        }
    }
}
