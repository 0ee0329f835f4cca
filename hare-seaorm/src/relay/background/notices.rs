//! Log messages about the state of the outbox: leases of other relays, a misconfigured sequence,
//! an unsafe database, capture triggers that do not work, unfinished renames, misspelled topics,
//! rules that can never match and unbounded growth.
//!
//! Invariant: only a relay's first poll waits for a notice. It must wait, or the relay would report
//! its own leases as those of other relays. A notice whose query fails is skipped.

use std::any::TypeId;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::FutureExt;
use sea_orm::DbBackend;

use super::monitor::log_failure;
use crate::capture::triggers::{status, unwanted};
use crate::capture::{TableName, all_captured};
use crate::check::deploys::Writers;
use crate::connection::Conn;
use crate::event::topics::spelling::KnownTopics;
use crate::relay::options::DAY;
use crate::relay::shared::context::RunContext;
use crate::store::check::survey::Survey;
use crate::store::inspect::leases::RelayLeases;

/// The number of published events at which a relay without retention warns about growth.
const GROWTH_WARNING_THRESHOLD: u64 = 1_000_000;

/// The maximum number of relay names in one log message.
const MAX_LOGGED_RELAYS: usize = 5;

/// Logs the notices of a starting relay. `outbox` is the type of its outbox entity, and `table`
/// its table.
///
/// # Cancel safety
/// If cancelled, the remaining notices are not logged.
pub(in crate::relay) async fn log_startup_notices(
    context: &RunContext,
    outbox: TypeId,
    table: TableName,
) {
    let store = &context.store;
    // If the database is unavailable, the first poll reports that without further delay.
    if let Some(held) = store.ok_or_log(store.leases_by_relay(&context.topics).await) {
        log_leases(context, &held);
        log_sequence_findings(context).await;
        log_database_findings(context).await;
        log_trigger_findings(context, outbox).await;
        let writers = Writers::of(&table);
        warn_of_renames(context, &writers).await;
        if let Some(patterns) = &context.topics.included {
            warn_of_topics(context, &writers, |known| known.misspellings(patterns)).await;
        }
    }
}

async fn warn_of_renames(context: &RunContext, writers: &Writers) {
    let warnings = writers.rename_warnings(Survey::Store(&context.store)).await;
    let warnings = warnings.inspect_err(|error| log_failure(context.store.outbox(), error));
    for problem in warnings.unwrap_or_default() {
        tracing::warn!(
            name: "hare.former_label_pending",
            outbox = context.store.outbox(), problem,
            "the events of a renamed entity can be delivered out of order"
        );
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
        if !context.state.reported_rules.allows(problem.clone()) {
            continue;
        }
        tracing::warn!(
            name: "hare.topic_mismatch",
            outbox = context.store.outbox(), problem,
            "a consumer probably misses events because of a misspelled or outdated topic"
        );
    }
}

/// Warns about rules that can never match. A relay logs each problem once.
pub(in crate::relay) fn warn_of_rules(context: &RunContext, problems: Vec<String>) {
    for problem in problems {
        if context.state.reported_rules.allows(problem.clone()) {
            tracing::warn!(
                name: "hare.rule_never_matches",
                outbox = context.store.outbox(), problem,
                "a rule of the relay can never match, so it has no effect"
            );
        }
    }
}

/// Warns about a sequence that reorders events. The relay delivers regardless: events are
/// numbered when they are written, so holding them back would not restore their order.
async fn log_sequence_findings(context: &RunContext) {
    let store = &context.store;
    let Some(findings) = store.ok_or_log(store.inspect_sequence().await) else {
        return;
    };
    let outbox = store.outbox();
    for problem in findings.problems.iter().chain(&findings.warnings) {
        tracing::warn!(
            name: "hare.sequence_misconfigured",
            outbox, problem,
            "events can be delivered out of order"
        );
    }
}

/// Warns about reads from a replica, an untested engine, a hidden outbox, and a setup of Citus that
/// can lose or reorder events.
async fn log_database_findings(context: &RunContext) {
    let store = &context.store;
    store.ok_or_log(store.detect_split_reads().await);
    let findings = store.ok_or_log(store.database_warnings().await);
    let hidden = store.ok_or_log(store.hidden_table_warnings().await);
    for problem in [findings, hidden].into_iter().flatten().flatten() {
        tracing::warn!(
            name: "hare.database_unsafe",
            outbox = store.outbox(), problem,
            "this database can lose or reorder events"
        );
    }
}

/// Warns about missing, disabled, stale or unwanted capture triggers.
async fn log_trigger_findings(context: &RunContext, outbox: TypeId) {
    let store = &context.store;
    let backend = store.conn().backend();
    if backend != DbBackend::Postgres {
        return;
    }
    let db = store.db().clone();
    let writers = Vec::from_iter(all_captured().filter(|entity| entity.outbox.id == outbox));
    let unwanted_triggers = async move {
        let found = unwanted::warnings(Conn::new(&db), &writers).await;
        found.map(|found| Vec::from_iter(found.into_iter().map(|(_, warning)| warning)))
    };
    let mut queries = vec![unwanted_triggers.boxed()];
    for entity in status::entities_of(outbox, backend) {
        let db = store.db().clone();
        queries.push(async move { status::findings(Conn::new(&db), entity).await }.boxed());
    }
    for query in queries {
        let findings = store.run("reading capture triggers", query).await;
        let Some(findings) = store.ok_or_log(findings) else {
            return;
        };
        for problem in findings {
            tracing::warn!(
                name: "hare.triggers_misconfigured",
                outbox = store.outbox(), problem,
                "capture triggers need attention"
            );
        }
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
    let max_remaining = held
        .iter()
        .map(|held| held.ends_in)
        .max()
        .unwrap_or_default();
    let names: Vec<&str> = held.iter().map(|held| held.relay.as_str()).collect();
    let mut relays = names[..names.len().min(MAX_LOGGED_RELAYS)].join(", ");
    if names.len() > MAX_LOGGED_RELAYS {
        relays += &format!(" and {} more", names.len() - MAX_LOGGED_RELAYS);
    }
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
pub(in crate::relay) async fn warn_of_growth(context: &RunContext) -> Infallible {
    let clock = context.store.clock();
    // Add jitter, so that relays that start together do not all count at the same time.
    let mut next = clock.monotonic() + Duration::from_secs(60).mul_f64(rand::random());
    loop {
        clock.wait_until(next).await;
        let has_grown = context
            .store
            .for_background()
            .has_published_at_least(&context.topics, GROWTH_WARNING_THRESHOLD)
            .await;
        if context.store.ok_or_log(has_grown) == Some(true) {
            let outbox = context.store.outbox();
            tracing::warn!(
                name: "hare.outbox_grows",
                outbox,
                "the outbox contains at least a million delivered events and this relay deletes none; \
                 set `.retention(Retention::new().published(Duration::from_secs(7 * 24 * 60 * 60)))`, \
                 or run `hare-outbox cleanup --published 7d`"
            );
            return std::future::pending().await;
        }
        next = clock.monotonic() + DAY;
    }
}
