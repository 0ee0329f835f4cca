//! The `replay` command, which reports its progress on standard error.

use hare_seaorm::admin::{OutboxAdmin, receiver};
use hare_seaorm::{Error, OutboxDelivery, Receiver};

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
    let url = options.to.trim();
    let delivery = receiver(url, options.destination.as_deref())?;
    if url.starts_with("kafka://") && !options.default_encoding {
        let refusal = "cannot replay: this command cannot apply a Kafka delivery's `encode_with`\n\
            hint: if yours has one, replay from the application; otherwise pass --default-encoding";
        return Err(refusal.into());
    }
    // Without the flag, the list is empty. Events can be published after the scan below.
    let allowed = options.forward_headers.iter().flatten();
    let delivery: Receiver = Receiver::new("default", delivery).forward_headers(allowed);
    if let Err(problem) = delivery.check() {
        return Err(format!(
            "cannot replay: {}",
            explain_failure(url, &problem.to_string())
        )
        .into());
    }
    if options.forward_headers.is_none() {
        let found = admin.replayed_headers(options.key.clone(), options.since, options.after);
        let names = sanitize(&Vec::from_iter(found.await?).join("`, `"));
        if !names.is_empty() {
            return Err(format!(
                "cannot replay: events have headers that the receiver may not be allowed to see, \
                 such as `{names}`\n\
                 hint: pass the allowed names to --forward-headers, or the flag alone to allow none"
            )
            .into());
        }
    }
    let relay = admin.relay_to(delivery);

    let bar = spinner(if options.another_receiver {
        "Replaying events"
    } else {
        "Waiting for in-flight deliveries, then replaying events"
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
    if options.another_receiver {
        replay = replay.to_another_receiver();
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
