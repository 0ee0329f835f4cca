//! Stops a relay whose queues row-level security hides, and logs the policies that affect it.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::Error;
use crate::logs::KeyedWarningLatch;
use crate::store::Store;
use crate::store::row_security::{Finding, Need};

/// How long a relay trusts a successful check. A new policy can delay events or hide a pause for
/// that long. Each step that could lose an event makes its own check.
const MAX_CHECK_AGE: Duration = Duration::from_secs(30);

/// The last check of a relay's policies, which all its pipelines share.
#[derive(Debug, Default)]
pub(in crate::relay) struct PolicyCheck {
    valid_until: Mutex<Option<Instant>>,
    logged: KeyedWarningLatch<String>,
}

impl PolicyCheck {
    /// Like [`Store::require_rows`], unless a check has succeeded recently. Logs each finding once.
    pub(super) async fn require(&self, store: &Store, needs: &[Need]) -> Result<(), Error> {
        let now = store.clock().monotonic();
        if self.valid_until.lock().is_some_and(|until| now < until) {
            return Ok(());
        }
        let policies = store.policies().await?;
        for finding in policies.findings(true) {
            self.log(store.outbox(), &finding);
        }
        policies.require(needs)?;
        *self.valid_until.lock() = Some(now + MAX_CHECK_AGE);
        Ok(())
    }

    fn log(&self, outbox: &'static str, finding: &Finding) {
        let (Finding::Warning(problem) | Finding::Note(problem)) = finding;
        if !self.logged.allows(problem.clone()) {
            return;
        }
        match finding {
            Finding::Warning(_) => tracing::warn!(
                name: "hare.rows_hidden",
                outbox, problem,
                "row-level security hides rows of the library's tables from the relay"
            ),
            Finding::Note(_) => tracing::info!(
                name: "hare.outbox_restricted",
                outbox, problem,
                "the relay sees only a part of the outbox"
            ),
        }
    }
}
