//! The alerts about subscriptions, for the overview of an outbox and that of a subscription.

use itertools::Itertools;
use maud::{Html, html};
use sea_orm::Iterable;
use sea_orm::prelude::DateTimeUtc;

use super::delivery_status::explain_disabled;
use super::outages;
use crate::dashboard::format::{format_duration, format_number, pluralize};
use crate::dashboard::stats::OVERDUE_AFTER;
use crate::dashboard::subscription_stats::{Condition, SubscriptionState, SubscriptionStats};
use crate::dashboard::view::View;
use crate::dashboard::widgets::link_button;
use crate::event::subscription::Start;

const MAX_NAMES_PER_ALERT: usize = 3;

/// How the pages present a [`Condition`].
pub(super) struct Wording {
    /// The value of the `state` parameter that lists the subscriptions in this condition.
    pub(super) value: &'static str,
    pub(super) label: &'static str,
    /// The CSS class: `bad` or `warn`.
    pub(super) class: &'static str,
}

pub(super) fn wording(condition: Condition) -> Wording {
    let (value, label, class) = match condition {
        Condition::Unserved => ("unserved", "Unserved", "bad"),
        Condition::StartFailed => ("start_failed", "Start failed", "bad"),
        Condition::Unavailable => ("unavailable", "Unavailable", "bad"),
        Condition::DeadLetters => ("dead", "Dead letters", "bad"),
        Condition::Lagging => ("lagging", "Lagging", "warn"),
        Condition::Retrying => ("retrying", "Retrying", "warn"),
        Condition::Paused => ("paused", "Paused", "warn"),
        Condition::Starting => ("starting", "Starting", "warn"),
        Condition::Disabled => ("disabled", "Disabled", "warn"),
    };
    Wording {
        value,
        label,
        class,
    }
}

/// Says that `count` subscriptions are in `condition`, as in `2 subscriptions have no relay`.
fn summary(condition: Condition, count: usize) -> String {
    let (has, is) = match count {
        1 => ("has", "is"),
        _ => ("have", "are"),
    };
    let subject = pluralize(count as u64, "subscription", "subscriptions");
    match condition {
        Condition::Unserved => format!("{subject} {has} no relay"),
        Condition::StartFailed => format!("{subject} failed to start"),
        Condition::Unavailable => format!("{subject} {has} an unavailable receiver"),
        Condition::DeadLetters => format!("{subject} {has} dead letters"),
        Condition::Lagging => format!("{subject} {is} lagging"),
        Condition::Retrying => format!("{subject} {is} retrying events"),
        Condition::Paused => format!("{subject} {has} paused topics"),
        Condition::Starting => format!("{subject} {is} starting"),
        Condition::Disabled => format!("{subject} {is} disabled"),
    }
}

/// Renders the `<li>` elements for the overview of the outbox or of the selected subscription.
/// `is_lag_explained` returns whether another alert accounts for the lag of a subscription.
pub(super) fn overview_alerts(
    view: &View<'_>,
    stats: &SubscriptionStats,
    is_lag_explained: impl Fn(&str) -> bool,
    now: DateTimeUtc,
) -> Html {
    html! {
        @if let Some(selected) = view.subscription() {
            (dispatch_alerts(view, stats))
            @if let Some(state) = stats.get(selected.id) { (own_alerts(view, state, now)) }
        } @else {
            // That page has its own alerts for undispatched events.
            @for condition in Condition::iter() {
                @if condition == Condition::Unavailable {
                    (outage_alerts(view, stats, now))
                } @else {
                    @let affected = stats.subscriptions.iter().filter(|state| {
                        state.needs_alert(condition, || is_lag_explained(state.name()))
                    });
                    @let lagging_first = affected.sorted_by_key(|it| !it.has(Condition::Lagging));
                    (condition_alert(view, lagging_first.as_slice(), condition))
                }
            }
        }
    }
}

/// Renders the alerts of the selected subscription. The page derives the alerts for the other
/// conditions from the subscription's events.
fn own_alerts(view: &View<'_>, state: &SubscriptionState, now: DateTimeUtc) -> Html {
    let (work, progress) = match state.stored.start {
        _ if state.stored.missed_since.is_some() => (
            "the copy of the missed events",
            "Delivery resumes once a relay has queued the missed events",
        ),
        Start::Retained => (
            "the copy of the retained events",
            "Delivery begins once a relay has copied the retained events",
        ),
        Start::Now | Start::Backfill => ("its backfill", "Its backfill has not finished"),
    };
    html! {
        @if let Some(disabled) = state.stored.disabled {
            li {
                (explain_disabled(view, disabled, now))
            }
        }
        @if state.has(Condition::Unserved) {
            li.bad {
                p {
                    b { "No relay serves this subscription." }
                    " Its events accumulate and are never deleted. Start a relay for it, or run "
                    code { "hare-outbox subscriptions remove" } "."
                }
            }
        }
        @if state.has(Condition::StartFailed) {
            li.bad {
                p {
                    b { "This subscription failed to start." } " Relays retry " (work)
                    " at each poll. The log event " code { "hare.subscription_start_failed" }
                    " has the error."
                }
            }
        }
        @if state.has(Condition::Starting) {
            li { p { b { "This subscription is starting." } " " (progress) "." } }
        }
    }
}

/// Renders the `<li>` elements for events that do not reach any subscription.
pub(super) fn dispatch_alerts(view: &View<'_>, stats: &SubscriptionStats) -> Html {
    let backlog = &stats.undispatched;
    let link = view.outbox_link([("show", "events"), ("state", "pending")]);
    html! {
        @if let Some(age) = backlog.oldest_pending_age.filter(|age| *age >= OVERDUE_AFTER) {
            li {
                p {
                    b {
                        (pluralize(backlog.pending, "event is", "events are"))
                        " waiting to be dispatched"
                    }
                    ", the oldest for " (format_duration(age))
                    ". Check that a relay with subscriptions is running."
                }
                (link_button("View", &link))
            }
        }
    }
}

/// Renders an alert for each loaded outage. If they do not cover every unavailable subscription,
/// the alert for that condition comes first.
fn outage_alerts(view: &View<'_>, stats: &SubscriptionStats, now: DateTimeUtc) -> Html {
    let unavailable = stats.with(Condition::Unavailable);
    html! {
        @if unavailable.iter().any(|state| state.outages.is_empty()) {
            (condition_alert(view, &unavailable, Condition::Unavailable))
        }
        @for state in unavailable {
            @for outage in &state.outages {
                (outages::alert(view, Some(state.name()), outage, now))
            }
        }
    }
}

/// Renders the alert for the `affected` subscriptions in `condition`, if there are any.
fn condition_alert(view: &View<'_>, affected: &[&SubscriptionState], condition: Condition) -> Html {
    if affected.is_empty() {
        return Html::default();
    }
    let omitted = affected.len().saturating_sub(MAX_NAMES_PER_ALERT) as u64;
    let words = wording(condition);
    let list = match condition {
        Condition::DeadLetters => view.events_link([("state", "dead")]),
        Condition::Retrying => view.events_link([("state", "retrying")]),
        Condition::Paused => view.link([("show", "pauses")]),
        _ => view.link([("show", "subscriptions"), ("state", words.value)]),
    };
    html! {
        li.(words.class) {
            p {
                b { (summary(condition, affected.len())) } ": "
                @for (index, state) in affected.iter().take(MAX_NAMES_PER_ALERT).enumerate() {
                    @if index > 0 { ", " }
                    a href=(view.subscription_link(state.name(), [])) { (state.name()) }
                    @if let Some(lag) = state.backlog.lag.filter(|lag| *lag >= OVERDUE_AFTER) {
                        " (" (format_duration(lag)) " behind)"
                    }
                }
                @if omitted > 0 { " and " (format_number(omitted)) " more" }
            }
            (link_button("View", &list))
        }
    }
}
