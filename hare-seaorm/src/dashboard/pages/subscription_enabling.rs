//! Enabling a disabled subscription: the confirmation page and the action.

use axum::http::StatusCode;

use crate::admin::MissedEvents;
use crate::dashboard::html::html;
use crate::dashboard::view::{Reply, Tab, View};
use crate::error::Error;

/// Returns the form that asks whether to send the missed events. Neither choice is a default.
pub(super) fn confirm(view: &View<'_>) -> Reply {
    let Some(selected) = view.subscription() else {
        return incomplete(view);
    };
    let body = html!(
        "<section class=\"message\"><h1>Enable {}?</h1><p>The outbox may still hold events that it \
         has missed. A relay can send those first, in order per key.</p>\
         <form method=\"post\" class=\"stacked\">{}<label>Missed events \
         <select name=\"missed\" required><option value=\"\">Choose\u{2026}</option>\
         <option value=\"send\">Send</option><option value=\"skip\">Skip</option></select></label>\
         <div><button>Enable</button><a class=\"button\" href=\"{}\">Cancel</a></div>\
         </form></section>",
        &*selected.name,
        view.hidden_fields(&[("act", "enable")]),
        view.link([])
    );
    view.page(Tab::None, "Enable a subscription", body)
}

/// Enables the selected subscription, and redirects to its overview.
pub(super) async fn perform(view: &View<'_>) -> Result<Reply, Error> {
    let (name, missed) = match (view.subscription(), view.params.get("missed")) {
        (Some(selected), Some("send")) => (&selected.name, MissedEvents::Send),
        (Some(selected), Some("skip")) => (&selected.name, MissedEvents::Skip),
        _ => return Ok(incomplete(view)),
    };
    let enabled = view.admin.enable_subscription(name, missed).await?;
    let done = if enabled { "enable-1" } else { "enable-0" };
    Ok(Reply::Redirect(view.link([("done", done)])))
}

fn incomplete(view: &View<'_>) -> Reply {
    let text = "No changes were made. Select a subscription, and send or skip its missed events.";
    view.error_page(StatusCode::BAD_REQUEST, "Invalid request", text)
}
