//! The `resend` command.

use hare_seaorm::admin::{OutboxAdmin, Resend};
use uuid::Uuid;

use crate::outcome::{CommandResult, Outcome, unsuccessful};
use crate::output::Output;
use crate::terminal::write_stderr;

/// Queues the event `id` again for the subscription of `admin`. Fails unless it has done so.
pub(crate) async fn resend(admin: &OutboxAdmin, output: &Output, id: Uuid) -> CommandResult {
    let hint = format!("`hare-outbox show {id}` lists the event's subscriptions and states");
    if admin.subscription_name().is_none() {
        let problem = "`resend` applies to one subscription: add --subscription";
        return Err(format!("{problem}\nhint: {hint}").into());
    }
    let problem = match admin.resend(id).await? {
        result @ (Resend::Queued | Resend::QueuedOutOfOrder) => {
            let message = format!(
                "Queued event {id}; a relay sends it again. A `once` handler skips it if it has \
                 processed it, and needs `hare-outbox subscriptions backfill` instead"
            );
            output.print_result("resent", id.to_string(), &message)?;
            if result == Resend::QueuedOutOfOrder {
                write_stderr(
                    "warning: the event's ordering key has later events, so the receiver may end \
                     on an older state\n",
                );
            }
            return Ok(Outcome::Success);
        }
        Resend::NotDelivered => "is still pending or a dead letter; use `retry` or `dead retry`",
        Resend::Erased => "has been erased",
        _ => "was not found in the subscription",
    };
    Ok(unsuccessful(&format!("event {id} {problem}"), &hint))
}
