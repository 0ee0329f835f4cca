//! The value that a delivery returns for a delivered event.

/// The result of a successful delivery.
///
/// Use `Receipt::default()` unless the delivery has a [report](Self::report) to store.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Receipt {
    pub(super) report: Option<serde_json::Value>,
    /// Whether a `once` handler skipped the event, because its inbox has the id.
    pub(crate) is_duplicate: bool,
}

impl Receipt {
    /// Attaches a report, which the relay stores in the
    /// [`report_column`](super::OutboxDelivery::report_column).
    #[must_use]
    pub fn report(mut self, report: serde_json::Value) -> Self {
        self.report = Some(report);
        self
    }

    /// Removes and returns the attached report.
    pub(crate) fn take_report(&mut self) -> Option<serde_json::Value> {
        self.report.take()
    }
}
