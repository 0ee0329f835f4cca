//! An unavailable receiver, as the pending events show it.

use sea_orm::prelude::DateTimeUtc;
use serde::Serialize;

use super::serialize;

/// A receiver that the last send of some pending events found unavailable.
///
/// If an operator dead-letters those events, the outage is still reported until the next probe.
///
/// The database has no names for the receivers of a direct relay, so `topics` identifies those.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Outage {
    /// The subscription that delivers to the receiver, or `None` for a direct relay.
    pub subscription: Option<String>,
    /// The sorted topics of those events. The receiver may have further topics.
    pub topics: Vec<String>,
    /// The delivery's error.
    #[serde(serialize_with = "serialize::error")]
    pub error: String,
    /// When the oldest of those events became due. The start of the outage is not stored.
    #[serde(serialize_with = "serialize::time")]
    pub waiting_since: DateTimeUtc,
}
