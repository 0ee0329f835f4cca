//! Why an event does not go out: in a sentence, or as JSON, whose names stay as they are.

use hare_seaorm::admin::WaitsFor;
use hare_seaorm::outbox::Status;
use serde::Serialize;
use uuid::Uuid;

use crate::show::{EventLine, paused, plain, plain_error, short, time};

/// What an event waits for, as JSON.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Wait<'a> {
    Outcome {
        relay: &'a str,
        until: String,
    },
    Time {
        until: String,
    },
    Pause {
        topic: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        until: Option<String>,
    },
    Decision,
    EarlierEvent {
        event: EventLine<'a>,
        waits_for: Box<Self>,
    },
    Relay,
}

impl<'a> Wait<'a> {
    pub(crate) fn of(waits_for: &'a WaitsFor) -> Self {
        match waits_for {
            WaitsFor::Outcome { relay, lease_until } => Self::Outcome {
                relay,
                until: time(*lease_until),
            },
            WaitsFor::Time { due_at } => Self::Time { until: time(*due_at) },
            WaitsFor::Paused(pause) => Self::Pause {
                topic: &pause.topic,
                until: pause.until.map(time),
            },
            WaitsFor::Decision => Self::Decision,
            WaitsFor::Earlier { event, waits_for } => Self::EarlierEvent {
                event: EventLine::of(event, false),
                waits_for: Box::new(Self::of(waits_for)),
            },
            _ => Self::Relay,
        }
    }
}

/// Why the event with this id, which failed so often, does not go out, for people.
pub(crate) fn reason(waits_for: &WaitsFor, id: Uuid, attempts: i32) -> String {
    match waits_for {
        WaitsFor::Outcome { relay, lease_until } => format!(
            "the relay {}, which holds it until {}: while that works it puts this time off, and if it has died another one delivers the event then",
            plain(relay),
            time(*lease_until)
        ),
        WaitsFor::Time { due_at } if attempts > 0 => format!(
            "its next attempt, at {}, after {attempts} that failed; `hare-outbox retry` has it tried now",
            time(*due_at)
        ),
        WaitsFor::Time { due_at } => format!("its time: it was delayed until {}", time(*due_at)),
        WaitsFor::Paused(pause) if pause.is_replay => {
            format!("the end of a replay: {}", paused(pause))
        }
        WaitsFor::Paused(pause) => {
            let topic = plain(&pause.topic);
            format!("somebody who resumes its topic, with `hare-outbox resume '{topic}'`: {}", paused(pause))
        }
        WaitsFor::Decision => {
            format!(
                "a decision: `hare-outbox dead retry {id}` delivers it again, `hare-outbox dead delete {id}` deletes it"
            )
        }
        WaitsFor::Earlier { event, waits_for } => {
            // One that is tried again keeps its error until it is delivered.
            let (what, failed) = match event.status {
                Status::DeadLettered => ("dead letter", "which failed with"),
                _ => ("event", "which last failed with"),
            };
            let error = event.last_error.as_deref();
            let failed = error.map_or_else(String::new, |error| {
                format!(", {failed}: {}", short(&plain_error(error)))
            });
            format!(
                "the {what} {} of the same key{failed}\n{:16} and that one for {}",
                event.id,
                "",
                reason(waits_for, event.id, event.attempts)
            )
        }
        _ => "a relay, which takes it within seconds; if none does, see whether one runs, with this topic among its `topics`".to_owned(),
    }
}
