//! Prints the library's warnings, which it reports only as `tracing` events, on standard error.
//!
//! The events of other crates stay disabled, because a driver's log can contain payloads.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

use tracing::field::Field;
use tracing::subscriber::{SetGlobalDefaultError, set_global_default};
use tracing::{Event, Level, Metadata, Subscriber, span};

use crate::arguments::Command;
use crate::errors::redact_passwords;
use crate::progress::write_above_bar;
use crate::text::sanitize;
use crate::urls::explain_failure;

/// Starts printing warnings. Call it once, before `command` runs.
pub(crate) fn install(command: &Command) -> Result<(), SetGlobalDefaultError> {
    let broker_url = match command {
        Command::Replay(options) => options.to.trim().to_owned(),
        _ => String::new(),
    };
    set_global_default(WarningPrinter {
        broker_url,
        has_withheld: AtomicBool::default(),
    })
}

struct WarningPrinter {
    /// The URL that was passed to `--to`. Empty for other commands than `replay`.
    broker_url: String,
    /// Whether `hare.replay_withheld`, which a replay can log for every batch, has been printed.
    has_withheld: AtomicBool,
}

impl Subscriber for WarningPrinter {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        match metadata.name() {
            // The program's pool has no application transactions to protect.
            "hare.pool_not_reserved" => false,
            // `catch-up` has its own warning, which names its flag.
            "hare.catch_up_outdated" => false,
            "hare.replay_withheld" => true,
            name => {
                metadata.is_event() && name.starts_with("hare.") && *metadata.level() <= Level::WARN
            }
        }
    }

    fn event(&self, event: &Event<'_>) {
        if event.metadata().name() == "hare.replay_withheld"
            && self.has_withheld.swap(true, Ordering::Relaxed)
        {
            return;
        }
        let mut fields = BTreeMap::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let mut text = sanitize(&redact_passwords(&format!("{value:?}")));
            if field.name() == "error" {
                text = explain_failure(&self.broker_url, &text);
            }
            fields.insert(field.name(), text);
        });
        let mut take = |name| fields.remove(name).unwrap_or_default();
        let text = if event.metadata().name() == "hare.replay_failed" {
            let seconds = take("retry_after_ms").parse::<f64>().unwrap_or_default() / 1000.0;
            let sequence = take("sequence");
            let cause = take("error");
            format!("delivery failed at sequence {sequence}, retrying in {seconds:.1}s: {cause}")
        } else {
            let message = take("message");
            let details = fields
                .iter()
                .map(|(name, value)| format!("\n  {name}: {value}"));
            std::iter::once(message).chain(details).collect()
        };
        write_above_bar(&format!("warning: {text}\n"));
        if event.metadata().name() == "hare.order_not_preserved" {
            write_above_bar("hint: --destination sends all events to one topic or stream\n");
        }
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
