//! Routes a request to its page or action.
//!
//! An *action* is a change that an operator makes: retry, dead-letter, delete, cancel, resend,
//! pause, resume, probe or enable. The `act` parameter names it. A GET shows its confirmation page,
//! and only a POST performs it.

mod audit_log;
mod delivery_status;
mod event;
mod event_actions;
mod event_cancellation;
mod event_cause;
mod event_resend;
mod event_selection;
mod event_subscriptions;
mod event_timeline;
mod events;
mod filters;
mod operations;
mod outages;
mod overview;
mod pagination;
mod subscription_alerts;
mod subscription_enabling;
mod subscriptions;
mod topic_actions;
mod topics;

use axum::http::StatusCode;
use maud::{Html, html};

use super::params::Params;
use super::submission::{Outcome, once};
use super::view::{BACK, Reply, View};
use super::widgets::link_button;
use crate::error::Error;

/// Handles a GET. Returns the page that the query string selects, or an error page.
pub(super) async fn render(mut view: View<'_>) -> Reply {
    if let Some(error_page) = view.select_scope().await {
        return error_page;
    }
    match route(&view).await {
        Ok(reply) => reply,
        Err(error) => view.failure_page(&error).await,
    }
}

/// Renders the page that the `act`, `event` or `show` parameter selects, in that order of
/// precedence. The default is the overview.
async fn route(view: &View<'_>) -> Result<Reply, Error> {
    if let Some(action) = view.params.get("act") {
        return confirm_action(view, action).await;
    }
    if view.params.get("event").is_some() {
        return event::page(view).await;
    }
    match view.params.get("show") {
        Some("events") => events::page(view).await,
        // An audit log table has no topics, pauses or operations page. Show its own overview for
        // all remaining values.
        _ if view.admin.is_audit_log() => audit_log::page(view).await,
        Some("topics") => topics::page(view).await,
        Some("pauses") => topics::pauses_page(view).await,
        Some("operations") => operations::page(view).await,
        Some("subscriptions") => subscriptions::page(view).await,
        None => overview::page(view).await,
        Some(_) => Ok(view.error_page(
            StatusCode::NOT_FOUND,
            "Page not found",
            "The dashboard has no page with this name.",
        )),
    }
}

/// Returns the page that asks the operator to confirm `action`.
async fn confirm_action(view: &View<'_>, action: &str) -> Result<Reply, Error> {
    if view.admin.is_audit_log() {
        return Ok(audit_log::reject_action(view));
    }
    if view.operator.is_none() {
        return Ok(view.read_only_page());
    }
    match action {
        "pause" => Ok(topic_actions::confirm_pause(view)),
        "resume" => topic_actions::confirm_resume(view).await,
        "probe" => Ok(outages::confirm_probe(view)),
        "cancel" => event_cancellation::confirm(view).await,
        "resend" => event_resend::confirm(view).await,
        "enable" => Ok(subscription_enabling::confirm(view)),
        "retry" | "delete" | "dead_letter" => event_actions::confirm(view).await,
        _ => Ok(unknown_action_page(view)),
    }
}

/// Handles a POST. The caller must have checked the request's origin, and that the user may make
/// changes.
pub(super) async fn submit(mut view: View<'_>) -> Reply {
    if let Some(error_page) = view.select_scope().await {
        return error_page;
    }
    if view.admin.is_audit_log() {
        return audit_log::reject_action(&view);
    }
    let outcome = once(&view, Box::pin(perform_action(&view))).await;
    // A failed action may have changed some events.
    view.outbox.invalidate().await;
    match outcome {
        Ok(Outcome::Done(result)) => Reply::Redirect(return_link(&view, &result)),
        Ok(Outcome::Refused(page)) => page,
        Err(error) => view.failure_page(&error).await,
    }
}

/// Performs the action that the form names.
async fn perform_action(view: &View<'_>) -> Result<Outcome, Error> {
    match view.params.get("act") {
        Some("pause") => topic_actions::pause_topic(view).await,
        Some("resume") => topic_actions::resume_topic(view).await,
        Some("probe") => outages::probe(view).await,
        Some("cancel") => event_cancellation::perform(view).await,
        Some("resend") => event_resend::perform(view).await,
        Some("enable") => subscription_enabling::perform(view).await,
        Some(action @ ("retry" | "delete" | "dead_letter")) => {
            event_actions::perform(view, action).await
        }
        _ => Ok(Outcome::Refused(unknown_action_page(view))),
    }
}

/// Returns the link that leaves the confirmation page of the request's action. `result` is the
/// notice for the target page, or empty for the Cancel button.
///
/// The link leads to the page on which the action began. If that is the page of an event that the
/// action has deleted, it leads to the list of events.
fn return_link(view: &View<'_>, result: &str) -> String {
    let default = view.link([("event", view.params.get("event").unwrap_or_default())]);
    // The link is built anew, so that it cannot lead to another site.
    let back = Params::parse(
        view.params
            .get(BACK)
            .unwrap_or(&default)
            .trim_start_matches('?'),
    );
    let is_same = |name| back.get(name) == view.params.get(name);
    let is_gone = match result.split_once('-') {
        Some(("cancel", _)) => is_same("event"),
        Some(("delete", count)) => count != "0" && is_same("event") && is_same("subscription"),
        _ => false,
    };
    if is_gone && back.get("event").is_some() {
        return view.events_link(
            [("done", result)]
                .into_iter()
                .chain(filters::filter_params(view)),
        );
    }
    back.page_link(result)
}

/// Renders the button that leaves a confirmation page without a change.
fn cancel_button(view: &View<'_>) -> Html {
    link_button("Cancel", &return_link(view, ""))
}

/// Renders the form that submits `fields` with a button, and the button to cancel.
fn confirmation_form(view: &View<'_>, label: &str, fields: &[(&str, &str)]) -> Html {
    html! {
        form method="post" { (view.hidden_fields(fields)) button { (label) } (cancel_button(view)) }
    }
}

fn unknown_action_page(view: &View<'_>) -> Reply {
    let text = "No changes were made, because the request does not name a known action.";
    view.error_page(StatusCode::BAD_REQUEST, "Invalid request", text)
}
