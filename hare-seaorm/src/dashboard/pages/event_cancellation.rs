//! Cancelling a scheduled event: its section of the event page, the confirmation and the action.

use axum::http::StatusCode;
use maud::{Html, html};

use super::event_actions::event_summary;
use super::return_link;
use crate::admin::ShownEvent;
use crate::dashboard::submission::Outcome;
use crate::dashboard::view::{Reply, View};
use crate::dashboard::widgets::link_button;
use crate::error::Error;
use crate::outbox::{self, Status};
use crate::store::queue::publish::EventRef;
use crate::store::sql::conventions::dispatched::is_dispatched;

/// Returns the schedule key of an event that may still be cancellable.
async fn schedule_key(view: &View<'_>, shown: &ShownEvent) -> Result<Option<String>, Error> {
    let event = &shown.event;
    let is_pending = |status, attempts| status == Status::Pending && attempts == 0;
    let may_be_unclaimed = event.next_attempt_at.is_some()
        && (is_pending(shown.status, event.attempts) || is_dispatched(event.leased_by.as_deref()))
        && (shown.subscriptions.iter()).all(|state| is_pending(state.status, state.attempts));
    if !may_be_unclaimed {
        return Ok(None);
    }
    let store = view.admin.store()?;
    store.schedule_key_of(EventRef::of(event)).await
}

/// Renders the event's schedule key, with a button to cancel it.
pub(super) async fn section(view: &View<'_>, shown: &ShownEvent) -> Result<Html, Error> {
    let Some(key) = schedule_key(view, shown).await? else {
        return Ok(Html::default());
    };
    let id = shown.event.id.to_string();
    Ok(html! {
        section.why {
            h2 { "Schedule" }
            p {
                "This event has the schedule key " code { (key) }
                ". It can be cancelled until a relay claims it."
            }
            div.acts {
                (view.action_button("Cancel event\u{2026}", &[("act", "cancel"), ("event", &id)]))
            }
        }
    })
}

/// Returns the event in the `event` parameter and its schedule key, if it may be cancellable.
async fn selection(view: &View<'_>) -> Result<Option<(outbox::Model, String)>, Error> {
    let Some(shown) = view.requested_event().await? else {
        return Ok(None);
    };
    let key = schedule_key(view, &shown).await?;
    Ok(key.map(|key| (shown.event, key)))
}

/// Returns the page that asks the operator to confirm the cancellation.
pub(super) async fn confirm(view: &View<'_>) -> Result<Reply, Error> {
    let Some((event, key)) = selection(view).await? else {
        return Ok(not_cancelled(view));
    };
    let id = event.id.to_string();
    let body = html! {
        (event_summary(&event))
        p { "Its schedule key is " code { (key) } "." }
        p {
            "This cannot be undone. The event is deleted, also from every subscription, and is \
             never delivered."
        }
        form method="post" {
            (view.hidden_fields(&[("act", "cancel"), ("event", &id)]))
            button.danger { "Cancel event" }
            (link_button("Keep event", &return_link(view, "")))
        }
    };
    let heading = "Cancel this scheduled event?";
    Ok(view.dialog("Cancel a scheduled event", heading, body))
}

/// Cancels the event.
pub(super) async fn perform(view: &View<'_>) -> Result<Outcome, Error> {
    if let Some((event, key)) = selection(view).await? {
        let result = view.admin.cancel_event(&key, event.id, Some(&event.topic));
        if result.await?.has_deleted {
            return Ok(Outcome::Done("cancel-1".to_owned()));
        }
    }
    Ok(Outcome::Refused(not_cancelled(view)))
}

fn not_cancelled(view: &View<'_>) -> Reply {
    view.error_page(
        StatusCode::CONFLICT,
        "The event cannot be cancelled",
        "A relay may have sent it, it has been cancelled or replaced, or it has no schedule key. \
         No event was deleted.",
    )
}
