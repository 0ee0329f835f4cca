//! Log messages about the state of the outbox: leases of other relays, reads from a replica,
//! misspelled topics and unbounded growth.
//!
//! Invariant: only a relay's first poll waits for a notice. It must wait, or the relay would report
//! its own leases as those of other relays. A notice whose query fails is skipped.

use std::time::Duration;

use crate::check::deploys::Writers;
use crate::event::topics::spelling::KnownTopics;
use crate::relay::options::DAY;
use crate::relay::shared::context::RunContext;
use crate::store::check::survey::Survey;
use crate::store::inspect::leases::RelayLeases;
use crate::text::join_first;

/// The number of published events at which a relay without retention warns about growth.
const GROWTH_WARNING_THRESHOLD: u64 = 1_000_000;

/// The maximum number of relay names in one log message.
const MAX_LOGGED_RELAYS: usize = 5;

/// Logs the notices of a starting run.
///
/// # Cancel safety
/// If cancelled, the remaining notices are not logged.
pub(in crate::relay) async fn log_startup_notices(context: &RunContext) {
    let store = &context.store;
    // If the database is unavailable, the first poll reports that without further delay.
    if let Some(held) = store.ok_or_log(store.leases_by_relay(&context.topics).await) {
        log_leases(context, &held);
        store.ok_or_log(store.detect_split_reads().await);
    }
}

/// Logs the `mistakes` in some topic patterns. It reads the topics of recent events only to confirm
/// a suspicion, because those of custom events are unknown otherwise.
pub(in crate::relay) async fn warn_of_topics(
    context: &RunContext,
    writers: &Writers,
    mistakes: impl Fn(&KnownTopics) -> Vec<String>,
) {
    let known = writers.topics_with([]);
    if mistakes(&known).is_empty() {
        return;
    }
    let recent = Survey::Store(&context.store).recent_topics().await;
    let recent = context.store.ok_or_log(recent);
    for problem in mistakes(&known.accepting(recent.unwrap_or_default().into_keys())) {
        if !context.state.reported_topics.allows(problem.clone()) {
            continue;
        }
        tracing::warn!(
            name: "hare.topic_mismatch",
            outbox = context.store.outbox(), problem,
            "a consumer probably misses events because of a misspelled or outdated topic"
        );
    }
}

/// Logs the relays whose leases this relay must wait for. They are either delivering those events
/// or have crashed.
fn log_leases(context: &RunContext, held: &[RelayLeases]) {
    if held.is_empty() {
        return;
    }
    let outbox = context.store.outbox();
    let events: u64 = held.iter().map(|held| held.events).sum();
    let remaining = held.iter().map(|held| held.ends_in);
    let max_remaining = remaining.max().unwrap_or_default();
    let relays = join_first(held.iter().map(|held| &held.relay), MAX_LOGGED_RELAYS);
    let ends_in_ms = u64::try_from(max_remaining.as_millis()).unwrap_or(u64::MAX);
    tracing::info!(
        name: "hare.events_held",
        outbox, events, relays, ends_in_ms,
        "other relays hold leases; if they have crashed, this relay takes over their events in \
         {max_remaining:.0?}"
    );
}

/// Checks daily whether published events are accumulating, and warns once if they are. It runs only
/// in a relay that deletes no published events.
pub(in crate::relay) async fn warn_of_growth(context: &RunContext) -> ! {
    let store = context.store.for_background();
    // Add jitter, so that relays that start together do not all count at the same time.
    let mut wait = Duration::from_secs(60).mul_f64(rand::random());
    loop {
        store.clock().sleep(wait).await;
        let has_grown = store.has_published_at_least(&context.topics, GROWTH_WARNING_THRESHOLD);
        if store.ok_or_log(has_grown.await) == Some(true) {
            let outbox = store.outbox();
            tracing::warn!(
                name: "hare.outbox_grows",
                outbox,
                "the outbox contains at least a million delivered events and this relay deletes none; \
                 set `.retention(Retention::new().published(Duration::from_hours(7 * 24)))`, \
                 or run `hare-outbox cleanup --published 7d`"
            );
            std::future::pending::<!>().await;
        }
        wait = DAY;
    }
}
