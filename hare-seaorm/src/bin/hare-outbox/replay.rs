//! The `replay` command, which reports its progress on standard error.

use std::sync::Arc;

use hare_seaorm::admin::{OutboxAdmin, receiver};
use hare_seaorm::{Error, Receiver};

use crate::arguments::ReplayOptions;
use crate::errors::{BoxError, error_chain};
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
    if options.forward_headers.is_none() {
        write_stderr(
            "warning: the replay sends all event headers, including any that your application's \
             allow-list withholds\n\
             hint: pass the allowed names to --forward-headers, or the flag alone to allow none\n",
        );
    }

    let bar = spinner(if options.hold_new {
        "Waiting for in-flight deliveries, then replaying events"
    } else {
        "Replaying events"
    });
    // Without a terminal, no spinner is drawn, so print its message once.
    if bar.is_hidden() {
        write_stderr(&format!("{}\n", bar.message()));
    }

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
    if let Some(since) = options.since {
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
