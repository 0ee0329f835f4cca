//! The `replay` command, which reports its progress and its failed attempts on standard error.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use hare_seaorm::admin::{OutboxAdmin, receiver};
use hare_seaorm::{Error, Receiver};
use indicatif::ProgressBar;
use tracing::field::Field;
use tracing::{Event, Metadata, Subscriber, span};

use crate::arguments::ReplayOptions;
use crate::errors::{BoxError, error_chain, redact_passwords};
use crate::output::ReplayCounts;
use crate::progress::{spinner, with_progress};
use crate::terminal::write_stderr;
use crate::text::sanitize;
use crate::urls::explain_failure;

/// Replays the events of `admin`'s topics, and returns how many were delivered and skipped.
pub(crate) async fn replay(
    admin: &OutboxAdmin,
    options: &ReplayOptions,
) -> Result<ReplayCounts, BoxError> {
    let url = options.to.as_str();
    let since = options.since.map(time_ago).transpose()?;
    let mut delivery = receiver(url, options.destination.as_deref())?;
    if let Some(names) = &options.forward_headers {
        let filtered: Receiver = Receiver::new("default", delivery).forward_headers(names);
        delivery = Arc::new(filtered);
    }
    if let Err(problem) = delivery.check() {
        return Err(format!(
            "cannot replay: {}",
            explain_failure(url, &problem.to_string())
        )
        .into());
    }
    let relay = admin.relay_to(delivery);

    let bar = spinner(if options.hold_new {
        "Waiting for in-flight deliveries, then replaying events"
    } else {
        "Replaying events"
    });
    // Without a terminal, no spinner is drawn, so print its message once.
    if bar.is_hidden() {
        write_stderr(&format!("{}\n", bar.message()));
    }
    tracing::subscriber::set_global_default(FailureReporter {
        url: url.to_owned(),
        bar: bar.clone(),
    })?;

    let mut last_sequence = options.after;
    let mut skipped = 0;
    let mut replay = relay
        .replay()
        .sequences(options.after.saturating_add(1)..)
        .on_progress(|progress| {
            last_sequence = progress.last();
            skipped = progress.skipped();
            let counts = ReplayCounts {
                replayed: progress.events(),
                skipped,
            };
            bar.set_message(format!(
                "{} so far, up to sequence {last_sequence}",
                counts.summary()
            ));
        });
    if options.hold_new {
        replay = replay.hold_new_events();
    }
    if let Some(key) = &options.key {
        replay = replay.ordering_key(key);
    }
    if let Some(since) = since {
        replay = replay.written_since(since);
    }
    let result = with_progress(&bar, replay).await;
    if result.is_err() && last_sequence > options.after {
        write_stderr(&format!(
            "note: events up to sequence {last_sequence} were replayed; to continue, add `--after {last_sequence}`\n"
        ));
    }
    match result {
        Ok(replayed) => Ok(ReplayCounts { replayed, skipped }),
        Err(ref error @ Error::Undelivered { ref source, .. }) => {
            let cause = explain_failure(url, &sanitize(&error_chain(source)));
            Err(format!("{error}: {cause}").into())
        }
        Err(error) => Err(error.into()),
    }
}

/// Returns the time `age` before now, by the local clock. Fails if that time is out of range.
fn time_ago(age: Duration) -> Result<DateTime<Utc>, &'static str> {
    TimeDelta::from_std(age)
        .ok()
        .and_then(|age| Utc::now().checked_sub_signed(age))
        .ok_or("invalid value for `--since`: the duration is too long")
}

/// Prints a warning for each failed attempt that the replay is going to retry.
///
/// The library retries for about ten minutes before it returns an error. Until then, it reports
/// failures only as `hare.replay_failed` log events, so this type is a `tracing` subscriber. It
/// disables all other log events, because a driver's log can contain payloads.
struct FailureReporter {
    /// The broker URL that was passed to `--to`.
    url: String,
    /// The spinner, which is hidden while a warning is printed.
    bar: ProgressBar,
}

impl Subscriber for FailureReporter {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.name() == "hare.replay_failed"
    }

    /// Prints a `hare.replay_failed` log event as a warning.
    fn event(&self, event: &Event<'_>) {
        let mut sequence = String::new();
        let mut error = String::new();
        let mut retry_after_ms = String::new();
        event.record(
            &mut |field: &Field, value: &dyn fmt::Debug| match field.name() {
                "sequence" => sequence = format!("{value:?}"),
                "error" => error = format!("{value:?}"),
                "retry_after_ms" => retry_after_ms = format!("{value:?}"),
                _ => {}
            },
        );
        let seconds = retry_after_ms.parse::<f64>().unwrap_or_default() / 1000.0;
        let cause = explain_failure(&self.url, &sanitize(&redact_passwords(&error)));
        let warning = format!(
            "warning: delivery failed at sequence {sequence}, retrying in {seconds:.1}s: {cause}\n"
        );
        self.bar.suspend(|| write_stderr(&warning));
    }

    // No span is ever enabled, so the remaining methods are stubs.
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}
