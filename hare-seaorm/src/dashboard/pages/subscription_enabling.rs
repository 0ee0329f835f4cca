//! Enabling a disabled subscription: the confirmation page and the action.

use axum::http::StatusCode;
use maud::html;

use super::cancel_button;
use crate::admin::MissedEvents;
use crate::dashboard::submission::Outcome;
use crate::dashboard::view::{Reply, View};
use crate::error::Error;

/// Returns the form that asks whether to send the missed events. Neither choice is a default.
pub(super) fn confirm(view: &View<'_>) -> Reply {
    let Some(selected) = view.subscription() else {
        return incomplete(view);
    };
    let body = html! {
        p {
            "A relay can first send the events that it has missed, in order per key. If some are \
             past their retention, it can send only the retained ones."
        }
        form method="post" class="stacked" {
            (view.hidden_fields(&[("act", "enable")]))
            label {
                "Missed events "
                select name="missed" required {
                    option value="" { "Choose\u{2026}" }
                    option value="send" { "Send" }
                    option value="retained" { "Send the retained ones" }
                    option value="skip" { "Skip" }
                }
            }
            div { button { "Enable" } (cancel_button(view)) }
        }
    };
    let heading = format!("Enable {}?", selected.name);
    view.dialog("Enable a subscription", &heading, body)
}

/// Enables the selected subscription.
pub(super) async fn perform(view: &View<'_>) -> Result<Outcome, Error> {
    let (name, missed) = match (view.subscription(), view.params.get("missed")) {
        (Some(selected), Some("send")) => (&selected.name, MissedEvents::Send),
        (Some(selected), Some("retained")) => (&selected.name, MissedEvents::SendRetained),
        (Some(selected), Some("skip")) => (&selected.name, MissedEvents::Skip),
        _ => return Ok(Outcome::Refused(incomplete(view))),
    };
    let enabled = match view.admin.enable_subscription(name, missed).await {
        Err(Error::Unsupported { .. }) if missed == MissedEvents::Send => {
            let text = "No changes were made. Some missed events are past their retention. Go \
                        back, and choose to send the retained ones.";
            let page = view.error_page(StatusCode::CONFLICT, "Not enabled", text);
            return Ok(Outcome::Refused(page));
        }
        result => result?,
    };
    Ok(Outcome::Done(format!("enable-{}", u8::from(enabled))))
}

fn incomplete(view: &View<'_>) -> Reply {
    let text = "No changes were made. Select a subscription, and send or skip its missed events.";
    view.error_page(StatusCode::BAD_REQUEST, "Invalid request", text)
}
