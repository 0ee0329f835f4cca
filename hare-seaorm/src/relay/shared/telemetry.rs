//! Records a relay's metrics through the `metrics` crate.
//!
//! Without the `metrics` feature, nothing is recorded. `docs/telemetry.md` is the reference
//! for users, and the tests below keep it and the alert rules consistent with this file.
//!
//! Invariant: every metric goes to both `metrics` 0.24 and 0.25, through `record!` and `describe!`.
//! Each version has its own global recorder, and an exporter installs itself in only one of them.
//! Tested in `tests/relay/telemetry.rs`.

use std::sync::Arc;
use std::time::Duration;

use super::health::{ReceiverState, RelayHealth};
use crate::event::Backlog;
use crate::relay::observer::Report;

/// Whether metrics are recorded. If not, callers can skip collecting their inputs.
pub(in crate::relay) const IS_ENABLED: bool = cfg!(feature = "metrics");

/// The name and HELP text of each counter.
#[cfg(any(feature = "metrics", test))]
const COUNTERS: &[(&str, &str)] = &[
    (
        "hare_outbox_delivered_total",
        "Events that were delivered and marked as published",
    ),
    (
        "hare_outbox_failed_total",
        "Failed delivery attempts that will be retried",
    ),
    (
        "hare_outbox_dead_lettered_total",
        "Events that became dead letters",
    ),
    (
        "hare_outbox_released_total",
        "Events that were released undelivered, without using up an attempt",
    ),
    (
        "hare_outbox_leases_lost_total",
        "Events whose leases were lost while they were in flight",
    ),
    (
        "hare_outbox_polls_failed_total",
        "Polls in which a running relay failed to claim events or record outcomes",
    ),
    (
        "hare_outbox_subscription_starts_failed_total",
        "Failed attempts to copy a subscription's retained events or to run its backfill",
    ),
];

/// The name and HELP text of each histogram.
#[cfg(any(feature = "metrics", test))]
const HISTOGRAMS: &[(&str, &str)] = &[
    (
        "hare_outbox_delay_seconds",
        "End-to-end latency, from writing an event to recording its delivery",
    ),
    (
        "hare_outbox_attempts",
        "Attempts per delivered event, including the successful one",
    ),
    (
        "hare_outbox_batch_size",
        "Events per claim, excluding empty claims",
    ),
    ("hare_outbox_claim_seconds", "Duration of a claim"),
];

/// The name and HELP text of each gauge.
#[cfg(any(feature = "metrics", test))]
const GAUGES: &[(&str, &str)] = &[
    (
        "hare_outbox_pending",
        "Backlog: events of the relay's topics that are still to be delivered",
    ),
    (
        "hare_outbox_oldest_pending_seconds",
        "Lag: how long the oldest pending event has been due, or 0 if there is none",
    ),
    (
        "hare_outbox_dead_letters",
        "Dead letters of the relay's topics",
    ),
    (
        "hare_outbox_healthy",
        "1 if the relay is running and can use its outbox, otherwise 0",
    ),
    (
        "hare_outbox_receiver_available",
        "0 if the relay has found the receiver unavailable, otherwise 1",
    ),
    (
        "hare_outbox_receiver_in_flight",
        "Events that the relay has claimed for the receiver and whose outcomes are not recorded",
    ),
    (
        "hare_outbox_receiver_pending",
        "Events that are still to be delivered to the receiver",
    ),
    (
        "hare_outbox_receiver_lag_seconds",
        "How long the receiver's oldest pending event has been due, or 0 if there is none",
    ),
    (
        "hare_outbox_subscription_dead_letters",
        "Dead letters of the subscription",
    ),
    (
        "hare_outbox_subscription_unserved",
        "1 if no relay serves the subscription, otherwise 0",
    ),
];

/// Updates a metric in both versions of `metrics`.
///
/// The handle is not cached, because the application can install its recorder later.
macro_rules! record {
    ($kind:ident($name:literal, $labels:expr).$update:ident($value:expr)) => {{
        let (labels, value) = ($labels, $value);
        #[cfg(feature = "metrics")]
        {
            metrics::$kind!($name, labels).$update(value);
            metrics_0_25::$kind!($name, labels).$update(value);
        }
        #[cfg(not(feature = "metrics"))]
        let _ = (labels, value);
    }};
}

/// Describes a metric in both versions of `metrics`, with the unit that its name states.
///
/// The Prometheus exporter can be configured to append the unit to a name that lacks it. It never
/// appends `Count`. Deriving the unit from the name therefore keeps the exported name unchanged.
#[cfg(feature = "metrics")]
macro_rules! describe {
    ($describe:ident, $name:ident, $help:ident) => {{
        let units = if $name.ends_with("_seconds") {
            (metrics::Unit::Seconds, metrics_0_25::Unit::Seconds)
        } else {
            (metrics::Unit::Count, metrics_0_25::Unit::Count)
        };
        metrics::$describe!($name, units.0, $help);
        metrics_0_25::$describe!($name, units.1, $help);
    }};
}

/// Registers the HELP text and unit of every metric.
///
/// It can be called repeatedly, which covers a recorder that is installed after the first call.
#[cfg(feature = "metrics")]
pub(in crate::relay) fn describe() {
    for &(name, help) in COUNTERS {
        describe!(describe_counter, name, help);
    }
    for &(name, help) in HISTOGRAMS {
        describe!(describe_histogram, name, help);
    }
    for &(name, help) in GAUGES {
        describe!(describe_gauge, name, help);
    }
}

#[cfg(not(feature = "metrics"))]
pub(in crate::relay) fn describe() {}

/// Records delivery outcomes and failed polls.
pub(in crate::relay) fn record_reports(reports: &[Report], subscription: Option<&str>) {
    let labels = |outbox: &str, topic: Option<&str>| {
        let labels = [
            ("outbox", Some(outbox)),
            ("topic", topic),
            ("subscription", subscription),
        ];
        let present = labels
            .into_iter()
            .filter_map(|(name, value)| Some((name, Arc::<str>::from(value?))));
        Vec::from_iter(present)
    };
    for report in reports.iter().filter(|_| IS_ENABLED) {
        match report {
            Report::Delivered(event) => {
                let labels = labels(event.outbox, Some(&event.topic));
                let attempts = f64::from(event.attempts) + 1.0;
                record!(counter("hare_outbox_delivered_total", &labels).increment(1));
                record!(histogram("hare_outbox_delay_seconds", &labels).record(event.delay));
                record!(histogram("hare_outbox_attempts", &labels).record(attempts));
            }
            Report::Failed(event) => {
                let labels = labels(event.outbox, Some(&event.topic));
                record!(counter("hare_outbox_failed_total", &labels).increment(1));
            }
            Report::DeadLettered(event) => {
                let labels = labels(event.outbox, Some(&event.topic));
                record!(counter("hare_outbox_dead_lettered_total", &labels).increment(1));
            }
            Report::Released(events) => {
                let (labels, count) = (labels(events.outbox, None), events.sequences.len() as u64);
                record!(counter("hare_outbox_released_total", &labels).increment(count));
            }
            Report::LeasesLost(events) => {
                let (labels, count) = (labels(events.outbox, None), events.sequences.len() as u64);
                record!(counter("hare_outbox_leases_lost_total", &labels).increment(count));
            }
            Report::PollFailed(poll) => {
                let labels = labels(poll.outbox, None);
                record!(counter("hare_outbox_polls_failed_total", &labels).increment(1));
            }
        }
    }
}

/// Records the duration of a claim and the number of events that it returned.
pub(in crate::relay) fn record_claim(outbox: &'static str, events: usize, duration: Duration) {
    record!(histogram("hare_outbox_claim_seconds", &[("outbox", outbox)]).record(duration));
    if events > 0 {
        record!(histogram("hare_outbox_batch_size", &[("outbox", outbox)]).record(events as f64));
    }
}

/// Records the backlog of all of a relay's topics.
pub(in crate::relay) fn record_backlog(outbox: &'static str, backlog: &Backlog) {
    let lag = backlog.oldest_pending_age.unwrap_or_default();
    let labels = [("outbox", outbox)];
    record!(gauge("hare_outbox_pending", &labels).set(backlog.pending as f64));
    record!(gauge("hare_outbox_oldest_pending_seconds", &labels).set(lag));
    record!(gauge("hare_outbox_dead_letters", &labels).set(backlog.dead_lettered as f64));
}

/// Records the health of a relay and the state of its receivers.
pub(in crate::relay) fn record_health(health: &RelayHealth) {
    let outbox = health.outbox;
    let of_relay = [("outbox", outbox)];
    record!(gauge("hare_outbox_healthy", &of_relay).set(f64::from(health.is_healthy)));
    // Export these counters before their first increment. If a series first appears with a value
    // above 0, Prometheus sees no increase, and the alert misses the first incident.
    record!(counter("hare_outbox_leases_lost_total", &of_relay).increment(0));
    record!(counter("hare_outbox_polls_failed_total", &of_relay).increment(0));

    for receiver in &health.receivers {
        let labels = labels(outbox, "receiver", &receiver.name);
        let is_available = !matches!(receiver.state, ReceiverState::Unavailable);
        record!(gauge("hare_outbox_receiver_available", &labels).set(f64::from(is_available)));
        record!(gauge("hare_outbox_receiver_in_flight", &labels).set(receiver.in_flight as f64));
        // Before the first measurement, 0 would wrongly report an empty backlog.
        if let Some(pending) = receiver.pending {
            let lag = receiver.lag.unwrap_or_default();
            record!(gauge("hare_outbox_receiver_pending", &labels).set(pending as f64));
            record!(gauge("hare_outbox_receiver_lag_seconds", &labels).set(lag));
        }
        if let Some(dead_letters) = receiver.dead_lettered {
            let is_unserved = receiver.state == ReceiverState::Unserved;
            record_subscription(outbox, &receiver.name, dead_letters, is_unserved);
        }
    }
}

fn record_subscription(outbox: &str, name: &str, dead_letters: u64, is_unserved: bool) {
    let labels = labels(outbox, "subscription", name);
    record!(gauge("hare_outbox_subscription_dead_letters", &labels).set(dead_letters as f64));
    record!(gauge("hare_outbox_subscription_unserved", &labels).set(f64::from(is_unserved)));
    // As in `record_health`, so that the first incident is an increase.
    record!(counter("hare_outbox_leases_lost_total", &labels).increment(0));
    record!(counter("hare_outbox_polls_failed_total", &labels).increment(0));
}

/// Counts a failed attempt to start the subscription `name`.
pub(in crate::relay) fn record_failed_start(outbox: &str, name: &str) {
    let labels = labels(outbox, "subscription", name);
    record!(counter("hare_outbox_subscription_starts_failed_total", &labels).increment(1));
}

/// Resets the gauges of a subscription that this relay no longer reports, which ends its alerts.
pub(in crate::relay) fn clear_subscription(outbox: &str, name: &str) {
    let labels = labels(outbox, "receiver", name);
    record!(gauge("hare_outbox_receiver_available", &labels).set(1.0));
    record!(gauge("hare_outbox_receiver_in_flight", &labels).set(0.0));
    record!(gauge("hare_outbox_receiver_pending", &labels).set(0.0));
    record!(gauge("hare_outbox_receiver_lag_seconds", &labels).set(0.0));
    record_subscription(outbox, name, 0, false);
}

/// Returns the `outbox` label and a second label.
///
/// Each update clones its labels twice, even without a recorder. An `Arc` avoids the allocations.
fn labels(outbox: &str, name: &'static str, value: &str) -> [(&'static str, Arc<str>); 2] {
    [("outbox", outbox.into()), (name, value.into())]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    const REFERENCE: &str = include_str!("../../docs/telemetry.md");

    /// Returns the type, name and HELP text of every described metric.
    fn described() -> BTreeSet<(&'static str, &'static str, &'static str)> {
        let tables = [
            ("counter", COUNTERS),
            ("histogram", HISTOGRAMS),
            ("gauge", GAUGES),
        ];
        tables
            .into_iter()
            .flat_map(|(kind, table)| table.iter().map(move |&(name, help)| (kind, name, help)))
            .collect()
    }

    /// Returns the cells of the reference's table rows whose first cell starts with `prefix`.
    fn reference_rows(prefix: &str) -> Vec<Vec<&'static str>> {
        let cells = |line: &'static str| -> Vec<&'static str> {
            line.split('|')
                .map(|cell| cell.trim_matches([' ', '`']))
                .collect()
        };
        REFERENCE
            .lines()
            .filter_map(|line| line.strip_prefix('|'))
            .map(cells)
            .filter(|cells| cells[0].starts_with(prefix))
            .collect()
    }

    /// Returns the words of `text` that start with `prefix`.
    fn words<'t>(text: &'t str, prefix: &str) -> BTreeSet<&'t str> {
        text.split(|character: char| !character.is_alphanumeric() && character != '_')
            .filter(|word| word.starts_with(prefix))
            .collect()
    }

    fn read_repository_file(path: &str) -> String {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        std::fs::read_to_string(root.join(path)).unwrap()
    }

    #[test]
    fn every_recorded_metric_has_a_description() {
        let (code, _) = include_str!("telemetry.rs")
            .split_once("mod tests")
            .unwrap();
        let code: String = code.split_whitespace().collect();
        let mut recorded = BTreeSet::new();
        for kind in ["counter", "histogram", "gauge"] {
            for call in code.split(&format!("record!({kind}(")).skip(1) {
                recorded.insert((kind, call.split('"').nth(1).unwrap()));
            }
        }
        let described = described().into_iter().map(|(kind, name, _)| (kind, name));
        assert_eq!(recorded, described.collect::<BTreeSet<_>>());
    }

    #[test]
    fn the_reference_lists_every_metric_with_its_type_and_description() {
        let listed: BTreeSet<_> = reference_rows("hare_outbox_")
            .iter()
            .map(|cells| (cells[1], cells[0], cells[3]))
            .collect();
        assert_eq!(listed, described());
    }

    #[test]
    fn the_reference_lists_every_span() {
        let source = [
            include_str!("../pipeline/mod.rs"),
            include_str!("../../delivery/span.rs"),
        ]
        .concat();
        let created: BTreeSet<&str> = source
            .split("_span!(")
            .skip(1)
            .filter_map(|call| call.split('"').find(|text| text.starts_with("hare.")))
            .collect();
        let listed: BTreeSet<&str> = reference_rows("hare.")
            .iter()
            .map(|cells| cells[0])
            .collect();
        assert_eq!(listed, created);
    }

    #[test]
    fn the_alert_rules_use_only_metrics_that_exist() {
        let rules = read_repository_file("monitoring/alerts.yml");
        let used = words(&rules, "hare_");
        let existing: BTreeSet<&str> = described().into_iter().map(|(_, name, _)| name).collect();
        assert!(!used.is_empty());
        let unknown: Vec<_> = used.difference(&existing).collect();
        assert!(unknown.is_empty(), "{unknown:?}");
    }

    #[test]
    fn every_alert_is_tested_and_documented() {
        let rules = read_repository_file("monitoring/alerts.yml");
        for path in ["monitoring/alerts_test.yml", "docs/reference/monitoring.md"] {
            let text = read_repository_file(path);
            assert_eq!(
                words(&text, "HareOutbox"),
                words(&rules, "HareOutbox"),
                "{path}"
            );
        }
    }

    #[cfg(feature = "metrics")]
    mod gauges {
        use std::collections::BTreeMap;
        use std::sync::Arc;
        use std::sync::atomic::{AtomicU64, Ordering};
        use std::time::Duration;

        use metrics::{
            Counter, Gauge, Histogram, Key, KeyName, Label, Metadata, Recorder, SharedString, Unit,
        };
        use parking_lot::Mutex;

        use crate::relay::shared::health::{ReceiverHealth, ReceiverState, RelayHealth};
        use crate::relay::shared::telemetry::record_health;

        /// Stores the bits of each gauge under its name and label values.
        #[derive(Default)]
        struct GaugeRecorder(Mutex<BTreeMap<String, Arc<AtomicU64>>>);

        impl Recorder for GaugeRecorder {
            fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

            fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

            fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

            fn register_counter(&self, _: &Key, _: &Metadata<'_>) -> Counter {
                Counter::noop()
            }

            fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
                let labels: Vec<&str> = key.labels().map(Label::value).collect();
                let series = format!("{} {}", key.name(), labels.join(" "));
                let bits: Arc<AtomicU64> = self.0.lock().entry(series).or_default().clone();
                Gauge::from_arc(bits)
            }

            fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
                Histogram::noop()
            }
        }

        #[test]
        fn health_is_recorded_per_receiver_and_an_unmeasured_backlog_is_omitted() {
            let receiver = |name: &str, state, in_flight, pending, lag| ReceiverHealth {
                name: name.to_owned(),
                state,
                in_flight,
                pending,
                lag,
                dead_lettered: None,
            };
            let lag = Some(Duration::from_millis(1500));
            let health = RelayHealth {
                outbox: "shop",
                is_running: true,
                is_healthy: false,
                last_round_trip_at: None,
                receivers: vec![
                    receiver("down", ReceiverState::Unavailable, 1, Some(7), lag),
                    receiver("idle", ReceiverState::Idle, 0, Some(0), None),
                    receiver("new", ReceiverState::RateLimited, 3, None, None),
                ],
            };
            let recorder = GaugeRecorder::default();
            metrics::with_local_recorder(&recorder, || record_health(&health));

            let gauges = recorder.0.into_inner();
            let value = |bits: &AtomicU64| f64::from_bits(bits.load(Ordering::Relaxed));
            let recorded: Vec<String> = gauges
                .iter()
                .map(|(series, bits)| format!("{series} = {}", value(bits)))
                .collect();
            assert_eq!(
                recorded,
                [
                    "hare_outbox_healthy shop = 0",
                    "hare_outbox_receiver_available shop down = 0",
                    "hare_outbox_receiver_available shop idle = 1",
                    "hare_outbox_receiver_available shop new = 1",
                    "hare_outbox_receiver_in_flight shop down = 1",
                    "hare_outbox_receiver_in_flight shop idle = 0",
                    "hare_outbox_receiver_in_flight shop new = 3",
                    "hare_outbox_receiver_lag_seconds shop down = 1.5",
                    "hare_outbox_receiver_lag_seconds shop idle = 0",
                    "hare_outbox_receiver_pending shop down = 7",
                    "hare_outbox_receiver_pending shop idle = 0",
                ]
            );
        }
    }
}
