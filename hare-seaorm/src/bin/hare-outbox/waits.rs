//! Explains to the user why an event has not been delivered.

use hare_seaorm::admin::WaitsFor;
use hare_seaorm::outbox::Status;
use uuid::Uuid;

use crate::text::{
    describe_pause, format_time, pluralize, resume_command, sanitize, sanitize_error, truncate,
};

/// Explains why the event `id`, which has failed `attempts` times, has not been delivered.
pub(crate) fn explain_wait(
    waits_for: &WaitsFor,
    id: Uuid,
    attempts: i32,
    last_error: Option<&str>,
) -> String {
    match waits_for {
        WaitsFor::Outcome { relay, lease_until } => format!(
            "in flight: relay {} holds the lease until {}; if it has crashed, another relay takes over then",
            sanitize(relay),
            format_time(*lease_until)
        ),
        WaitsFor::Time { due_at } if attempts > 0 => format!(
            "retry at {}, after {}; to retry now, run `hare-outbox retry`",
            format_time(*due_at),
            pluralize(
                attempts.unsigned_abs().into(),
                "failed attempt",
                "failed attempts"
            )
        ),
        // Only a deferral delays an event that has an error and no failed attempt.
        WaitsFor::Time { due_at } if last_error.is_some() => format!(
            "retry at {}, because the receiver cannot take the event yet; to retry now, run \
             `hare-outbox retry`",
            format_time(*due_at)
        ),
        WaitsFor::Time { due_at } => format!("scheduled for {}", format_time(*due_at)),
        // Do not suggest `hare-outbox resume`, which cannot end the pause of a replay.
        WaitsFor::Paused(pause) if pause.is_replay => format!("paused: {}", describe_pause(pause)),
        WaitsFor::Paused(pause) => format!(
            "paused: {}; to resume now, run `{}`",
            describe_pause(pause),
            resume_command(&pause.topic)
        ),
        WaitsFor::Decision => {
            format!("dead letter: run `hare-outbox dead retry {id}` or `hare-outbox dead delete {id}`")
        }
        WaitsFor::Earlier { event, .. } => {
            let kind = match event.status {
                Status::DeadLettered => "dead letter",
                _ => "event",
            };
            let mut text = format!("blocked by {kind} {} with the same ordering key", event.id);
            if let Some(error) = &event.last_error {
                text += &format!(" (last error: {})", truncate(&sanitize_error(error)));
            }
            text
        }
        // This arm handles `WaitsFor::Relay`. It is a wildcard because the enum is non-exhaustive.
        _ => "waiting for a relay; if this lasts, check that a relay is running and that its `topics` \
              include this topic"
            .to_owned(),
    }
}
