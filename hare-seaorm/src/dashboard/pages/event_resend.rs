//! Resending a delivered event: its button on the event page, the confirmation and the action.

use axum::http::StatusCode;
use maud::{Html, html};
use uuid::Uuid;

use super::confirmation_form;
use super::event_actions::event_summary;
use crate::admin::{Resend, ShownEvent};
use crate::dashboard::submission::Outcome;
use crate::dashboard::view::{Reply, View};
use crate::error::Error;
use crate::outbox::Status;

fn is_resendable(view: &View<'_>, shown: &ShownEvent) -> bool {
    view.subscription().is_some() && shown.status == Status::Published
}

/// Renders the button, if the selected subscription has received the event.
pub(super) fn button(view: &View<'_>, shown: &ShownEvent) -> Html {
    let id = shown.event.id.to_string();
    let params = [("act", "resend"), ("event", id.as_str())];
    html! {
        @if is_resendable(view, shown) {
            div.acts { (view.action_button("Resend\u{2026}", &params)) }
        }
    }
}

/// Returns the page that asks the operator to confirm.
pub(super) async fn confirm(view: &View<'_>) -> Result<Reply, Error> {
    let shown = view.requested_event().await?;
    let Some(ShownEvent { event, .. }) = shown.filter(|shown| is_resendable(view, shown)) else {
        return Ok(not_resent(view));
    };
    let id = event.id.to_string();
    let has_later = view.admin.store()?.has_later_events(&event).await?;
    let body = html! {
        (event_summary(&event))
        p {
            "A relay sends it again, with the same id. A " code { "once" }
            " handler skips it if it has processed it, and needs "
            code { "hare-outbox subscriptions backfill" } " instead. "
            @if has_later {
                b {
                    "Its ordering key has later events, so the receiver may end on an older \
                     state."
                }
            }
        }
        (view.scope_note())
        (confirmation_form(view, "Resend", &[("act", "resend"), ("event", &id)]))
    };
    Ok(view.dialog("Resend an event", "Resend this event?", body))
}

/// Queues the event.
pub(super) async fn perform(view: &View<'_>) -> Result<Outcome, Error> {
    if let Some(id) = view.params.get_parsed::<Uuid>("event")
        && view.subscription().is_some()
        && let Resend::Queued | Resend::QueuedOutOfOrder = view.admin.resend(id).await?
    {
        return Ok(Outcome::Done("resend-1".to_owned()));
    }
    Ok(Outcome::Refused(not_resent(view)))
}

fn not_resent(view: &View<'_>) -> Reply {
    view.error_page(
        StatusCode::CONFLICT,
        "The event cannot be resent",
        "The selected subscription has not received it, it is already queued again, or it has \
         been erased or deleted.",
    )
}
