//! Errors and hints for `retry`, `retrying dead-letter` and `dead delete`.

use std::collections::BTreeSet;

use hare_seaorm::Error;
use hare_seaorm::admin::OutboxAdmin;
use uuid::Uuid;

use crate::arguments::EventSelection;
use crate::outcome::{Outcome, unsuccessful};
use crate::terminal::write_stderr;
use crate::text::subscription_flag;

/// The maximum number of events that get a hint each.
const MAX_HINTS: u64 = 10;

/// Returns the error for `retry` with event ids.
pub(crate) fn explain_retry_by_id(ids: &[Uuid], subscription: Option<&str>) -> String {
    let ids = Vec::from_iter(ids.iter().map(Uuid::to_string)).join(" ");
    let flag = subscription_flag(subscription);
    format!(
        "`retry` selects events by topic, not by ID\n\
         hint: for a dead letter, run `hare-outbox dead retry {ids}{flag}`\n\
         hint: for an event that is still retrying, run `hare-outbox retry --topic <TOPIC>{flag}`"
    )
}

/// Checks that all selected events have become dead letters, and prints an error if not.
pub(crate) async fn check_all_dead_lettered(
    admin: &OutboxAdmin,
    selection: &EventSelection,
    dead_lettered: u64,
) -> Result<Outcome, Error> {
    let filter = selection.id_filter();
    let remaining = admin.retrying().list(&filter, 1, None).await?;
    if !remaining.is_empty() {
        let problem = "at least one event is still retrying, because it was in flight";
        let hint = "repeat the command; `hare-outbox pause` prevents further attempts";
        return Ok(unsuccessful(problem, hint));
    }
    let distinct_ids: BTreeSet<_> = selection.ids.iter().collect();
    if dead_lettered < distinct_ids.len() as u64 {
        let problem = "at least one of the events is not retrying";
        let hint = "`hare-outbox show <ID>` shows an event's status";
        return Ok(unsuccessful(problem, hint));
    }
    Ok(Outcome::Success)
}

/// Prints how to delete the selected events that are still retrying.
pub(crate) async fn suggest_dead_lettering(
    admin: &OutboxAdmin,
    selection: &EventSelection,
) -> Result<(), Error> {
    let filter = selection.id_filter();
    for event in admin.retrying().list(&filter, MAX_HINTS, None).await? {
        write_stderr(&format!(
            "hint: to delete a retrying event, first run `hare-outbox retrying dead-letter {}{}`\n",
            event.id,
            subscription_flag(event.subscription.as_deref())
        ));
    }
    Ok(())
}
