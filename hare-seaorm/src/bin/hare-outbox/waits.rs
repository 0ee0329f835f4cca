//! Explains to the user why an event has not been delivered.

use hare_seaorm::__private::is_deferral;
use hare_seaorm::admin::WaitsFor;
use hare_seaorm::outbox::Status;
use uuid::Uuid;

use crate::text::{
    counted, describe_pause, format_time, last_error_suffix, quote, resume_command, sanitize,
    sanitize_error, subscription_flag,
};

/// Explains why the event `id`, which has failed `attempts` times, has not been delivered.
///
/// `subscription` is the subscription in which it waits, or `None` for the outbox table.
pub(crate) fn explain_wait(
    waits_for: &WaitsFor,
    id: Uuid,
    attempts: i32,
    last_error: Option<&str>,
    subscription: Option<&str>,
) -> String {
    let flag = subscription_flag(subscription);
    match waits_for {
        WaitsFor::Outcome { relay, lease_until } => format!(
            "in flight: relay {} holds the lease until {}; if it has crashed, another relay \
             takes over then",
            sanitize(relay),
            format_time(*lease_until)
        ),
        WaitsFor::Time { due_at } if is_deferral(last_error) => format!(
            "retry at {}, because the receiver cannot take the event yet; to retry now, run \
             `hare-outbox retry{flag}`",
            format_time(*due_at)
        ),
        WaitsFor::Time { due_at } if attempts > 0 => format!(
            "retry at {}, after {}; to retry now, run `hare-outbox retry{flag}`",
            format_time(*due_at),
            counted(attempts.unsigned_abs().into(), "failed attempt")
        ),
        WaitsFor::Time { due_at } => format!("scheduled for {}", format_time(*due_at)),
        // Do not suggest `hare-outbox resume`, which cannot end the pause of a replay.
        WaitsFor::Paused(pause) if pause.is_replay => format!("paused: {}", describe_pause(pause)),
        WaitsFor::Paused(pause) => format!(
            "paused: {}; to resume now, run `{}`",
            describe_pause(pause),
            resume_command(&pause.topic, pause.subscription.as_deref())
        ),
        WaitsFor::Decision => format!(
            "dead letter: run `hare-outbox dead retry {id}{flag}` or \
             `hare-outbox dead delete {id}{flag}`"
        ),
        WaitsFor::Earlier { event, .. } => {
            let kind = match event.status {
                Status::DeadLettered => "dead letter",
                _ => "event",
            };
            let (id, error) = (event.id, last_error_suffix(event.last_error.as_deref()));
            format!("blocked by {kind} {id} with the same ordering key{error}")
        }
        WaitsFor::Receiver { error, other_topic } => format!(
            "receiver unavailable{}: {}; a running relay delivers the event once the receiver \
             recovers; to probe it now, run `hare-outbox retry{flag}`",
            (other_topic.as_deref()).map_or_default(|topic| {
                format!(", if it is also that of `{}`", sanitize(topic))
            }),
            sanitize_error(error)
        ),
        WaitsFor::Disabled(disabled) => format!(
            "subscription disabled since {} ({}); to send the event, run \
             `hare-outbox subscriptions enable --send-missed -- {}`",
            format_time(disabled.at),
            disabled.reason.as_str(),
            quote(subscription.unwrap_or_default())
        ),
        WaitsFor::Subscription { is_switching_back } if *is_switching_back => {
            "switching back to direct relays; if that was interrupted, run \
             `hare-outbox subscriptions switch-back` again"
                .to_owned()
        }
        WaitsFor::Subscription { .. } => {
            "subscription changing; a relay that serves it must first queue or discard earlier \
             events"
                .to_owned()
        }
        WaitsFor::Relay if subscription.is_some() => {
            "waiting for a relay; if this lasts, check that a relay serves the subscription and \
             that its `topics` include this topic"
                .to_owned()
        }
        // This arm handles `WaitsFor::Relay`. It is a wildcard because the enum is non-exhaustive.
        _ => "waiting for a relay; if this lasts, check that a relay is running and that its \
              `topics` include this topic"
            .to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use sea_orm::prelude::DateTimeUtc;

    use super::*;

    #[test]
    fn a_deferral_is_recognised_by_its_error_and_not_by_the_attempts() {
        let waits_for = WaitsFor::Time {
            due_at: DateTimeUtc::UNIX_EPOCH,
        };
        for (attempts, last_error, expected) in [
            (0, Some("deferred: busy"), "cannot take the event yet"),
            (2, Some("deferred: busy"), "cannot take the event yet"),
            (2, Some("refused"), "after 2 failed attempts"),
            (0, Some("refused"), "scheduled for"),
            (0, None, "scheduled for"),
        ] {
            let reason = explain_wait(&waits_for, Uuid::nil(), attempts, last_error, None);
            assert!(reason.contains(expected), "{reason}");
        }
    }
}
