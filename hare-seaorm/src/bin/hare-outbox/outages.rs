//! Describes unavailable receivers, and what `retry` has done about them.

use hare_seaorm::__private::matches_any;
use hare_seaorm::admin::Outage;

use crate::text::{counted, format_time, sanitize, sanitize_error, subscription_flag, truncate};

/// Describes an outage on one line, with the command that ends its backoff.
pub(crate) fn describe_outage(outage: &Outage) -> String {
    format!(
        "{}, with events waiting since {}: {}; once it is back, run `hare-outbox retry{}`",
        describe_receiver(outage),
        format_time(outage.waiting_since),
        sanitize_error(&outage.error),
        subscription_flag(outage.subscription.as_deref())
    )
}

/// Returns the output of `retry`, which has made `retried` events of `topics` due. `outages` are
/// those of all topics, and is empty unless relays have been asked to probe.
pub(crate) fn describe_retry(retried: u64, topics: &[String], outages: &[Outage]) -> String {
    let mut lines = Vec::new();
    if retried > 0 || outages.is_empty() {
        let events = counted(retried, "failed event");
        lines.push(format!("Queued {events} for retry"));
    }
    for outage in outages {
        // An outage lists only the topics of the events that were sent.
        let condition = if is_selected(outage, topics) {
            ""
        } else {
            ", if it also receives the selected topics"
        };
        let receiver = describe_receiver(outage);
        lines.push(format!("Asked the relays to probe {receiver}{condition}"));
    }
    lines.dedup();
    lines.join("\n")
}

/// Returns whether `outage` is known to concern one of `topics`. An empty list selects all.
fn is_selected(outage: &Outage, topics: &[String]) -> bool {
    topics.is_empty() || outage.topics.iter().any(|topic| matches_any(topics, topic))
}

/// Returns the outages of one subscription.
pub(crate) fn of_subscription<'a>(
    outages: &'a [Outage],
    name: &str,
) -> impl Iterator<Item = &'a Outage> {
    outages
        .iter()
        .filter(move |outage| outage.subscription.as_deref() == Some(name))
}

fn describe_receiver(outage: &Outage) -> String {
    match &outage.subscription {
        Some(name) => format!("the receiver of the subscription `{}`", sanitize(name)),
        None => format!(
            "the receiver of `{}`",
            truncate(&sanitize(&outage.topics.join("`, `")))
        ),
    }
}
