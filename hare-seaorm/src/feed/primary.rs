//! Checks that a feed's server shows all events and all open transactions.

use std::time::Duration;

use crate::connection::close_idle_connections;
use crate::error::Error;
use crate::store::Store;
use crate::store::verify::Needs;

/// How often a feed repeats the check. Shorter than [`GRACE`](super::writers::GRACE).
pub(super) const PRIMARY_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Fails if the server is a replica, a table or privilege is missing, or row-level security hides
/// the outbox. For a replica, the error is [`Error::Unsupported`].
///
/// If the server `was_primary`, a replica means a switchover. The pool's idle connections are then
/// closed, because new ones may reach the new primary.
pub(super) async fn require_primary(store: &Store, was_primary: bool) -> Result<(), Error> {
    if store.is_replica().await? {
        if was_primary {
            // Wait for the connection that ran the check to return to the pool.
            close_idle_connections(store.db(), Duration::from_secs(1)).await;
        }
        return Err(Error::unsupported(
            "a live feed on a read-only server",
            "a replica cannot see the open transactions of its primary, so the feed would miss \
             late commits; connect the feed to the primary",
        ));
    }
    store.verify(Needs::FEED).await?;
    store.require_queue(&[]).await
}
