//! The backfills that deploys have requested for a subscription. No I/O.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The stored form of `hare_subscription.backfills`, as JSON. It names entities by their labels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Backfills {
    /// The entities for which `Start::Backfill` has taken effect. `None` until a relay has recorded
    /// those of the subscription's first start.
    pub(crate) known: Option<BTreeSet<String>>,
    /// The entities whose backfill is still to begin.
    pub(crate) pending: BTreeSet<String>,
    /// The entities that a relay must have to run the latest backfill, or that a cancelled one has
    /// left out.
    pub(crate) running: BTreeSet<String>,
    /// The tenants to which the latest backfill is restricted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tenants: Option<BTreeSet<String>>,
    /// Whether a backfill was cancelled, and has been neither requested again nor dismissed.
    pub(crate) is_cancelled: bool,
}

impl Backfills {
    /// Returns the state once a backfill has begun that covers the pending entities.
    pub(crate) fn begun(mut self) -> Self {
        self.running = std::mem::take(&mut self.pending);
        self.tenants = None;
        self
    }

    pub(crate) fn text(&self) -> String {
        serde_json::json!(self).to_string()
    }
}
