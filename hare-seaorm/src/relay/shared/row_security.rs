//! Stops a relay whose queues row-level security hides.

use std::sync::atomic::{AtomicBool, Ordering};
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
    pub(in crate::relay) accepts_hidden_subscription: AtomicBool,
}

impl PolicyCheck {
    /// Fails if policies hide the rows in `needs`, or only some subscriptions. A recent success
    /// is reused.
    pub(super) async fn require(&self, store: &Store, needs: &[Need]) -> Result<(), Error> {
        let now = store.clock().monotonic();
        if self.valid_until.lock().is_some_and(|until| now < until) {
            return Ok(());
        }
        let policies = store.policies().await?;
        policies.require(needs)?;
        if !self.accepts_hidden_subscription.load(Ordering::Relaxed) {
            policies.require_no_problem()?;
        }
        *self.valid_until.lock() = Some(now + MAX_CHECK_AGE);
        Ok(())
    }
}
