//! Stops a relay whose queues row-level security hides.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::Error;
use crate::store::Store;
use crate::store::row_security::Need;

/// How long a relay trusts a successful check. A new policy can delay events or hide a pause for
/// that long. Each step that could lose an event makes its own check.
const MAX_CHECK_AGE: Duration = Duration::from_secs(30);

/// The last check of a relay's policies, which all its pipelines share.
#[derive(Debug, Default)]
pub(in crate::relay) struct PolicyCheck {
    valid_until: Mutex<Option<Instant>>,
}

impl PolicyCheck {
    /// Like [`Store::require_rows`], unless a check has succeeded recently.
    pub(super) async fn require(&self, store: &Store, needs: &[Need]) -> Result<(), Error> {
        let now = store.clock().monotonic();
        if self.valid_until.lock().is_some_and(|until| now < until) {
            return Ok(());
        }
        store.require_rows(needs).await?;
        *self.valid_until.lock() = Some(now + MAX_CHECK_AGE);
        Ok(())
    }
}
