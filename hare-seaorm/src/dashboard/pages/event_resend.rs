//! Resending a delivered event: its button on the event page, the confirmation and the action.

use axum::http::StatusCode;
use uuid::Uuid;

use crate::admin::{Resend, ShownEvent};
use crate::dashboard::html::{Html, html};
use crate::dashboard::payload::payload_summary;
use crate::dashboard::view::{Reply, Tab, View};
use crate::error::Error;
use crate::outbox::Status;

fn is_resendable(view: &View<'_>, shown: &ShownEvent) -> bool {
    view.subscription().is_some() && shown.status == Status::Published
}

/// Renders the button, if the selected subscription has received the event.
pub(super) fn button(view: &View<'_>, shown: &ShownEvent) -> Option<Html> {
    let id = shown.event.id.to_string();
    let params = [("act", "resend"), ("event", id.as_str())];
    is_resendable(view, shown).then(|| {
        let button = view.action_button("Resend\u{2026}", &params);
        html!("<div class=\"acts\">{}</div>", button)
    })
}

/// Returns the page that asks the operator to confirm.
pub(super) async fn confirm(view: &View<'_>) -> Result<Reply, Error> {
    let shown = match view.params.get_parsed::<Uuid>("event") {
        Some(id) => view.admin.show_in_queue(id).await?,
        None => None,
    };
    let Some(ShownEvent { event, .. }) = shown.filter(|shown| is_resendable(view, shown)) else {
        return Ok(not_resent(view));
    };
    let has_later = view.admin.store()?.has_later_events(&event).await?;
    let warning = "Its ordering key has later events, so the receiver may end on an older state.";
    let id = event.id.to_string();
    let body = html!(
        "<section class=\"message\"><h1>Resend this event?</h1><div><b>{}</b><br>{}</div>\
         <p>A relay sends it again, with the same id. A <code>once</code> handler skips it if it \
         has processed it, and needs <code>hare-outbox subscriptions backfill</code> instead. \
         <b>{}</b></p>{}<form method=\"post\">{}\
         <button>Resend</button><a class=\"button\" href=\"{}\">Cancel</a></form></section>",
        event.topic,
        payload_summary(Some(event.payload.as_str())),
        has_later.then_some(warning),
        view.scope_note(),
        view.hidden_fields(&[("act", "resend"), ("event", &id)]),
        view.link([("event", id.as_str())])
    );
    Ok(view.page(Tab::None, "Resend an event", body))
}

/// Queues the event, and redirects to its page.
pub(super) async fn perform(view: &View<'_>) -> Result<Reply, Error> {
    if let Some(id) = view.params.get_parsed::<Uuid>("event")
        && view.subscription().is_some()
        && let Resend::Queued | Resend::QueuedOutOfOrder = view.admin.resend(id).await?
    {
        let id = id.to_string();
        let link = view.link([("event", id.as_str()), ("done", "resend-1")]);
        return Ok(Reply::Redirect(link));
    }
    Ok(not_resent(view))
}

fn not_resent(view: &View<'_>) -> Reply {
    view.error_page(
        StatusCode::CONFLICT,
        "The event cannot be resent",
        "The selected subscription has not received it, it is already queued again, or it has \
         been erased or deleted.",
    )
}
