//! The alerts about subscriptions, for the overview of an outbox and that of a subscription.

use sea_orm::prelude::DateTimeUtc;

use super::outages;
use crate::dashboard::format::{format_duration, format_number, pluralize, relative_time};
use crate::dashboard::html::{Html, html};
use crate::dashboard::stats::OVERDUE_AFTER;
use crate::dashboard::subscription_stats::{Condition, SubscriptionStats};
use crate::dashboard::view::View;
use crate::dashboard::widgets::link_button;
use crate::event::disabling::DisableReason;
use crate::event::subscription::Start;

const MAX_NAMES_PER_ALERT: usize = 3;

/// How the pages present a [`Condition`].
pub(super) struct Wording {
    /// The value of the `state` parameter that lists the subscriptions in this condition.
    pub(super) value: &'static str,
    pub(super) label: &'static str,
    /// The CSS class: `bad` or `warn`.
    pub(super) class: &'static str,
    /// The text after the number of subscriptions, in the singular and the plural.
    alert: [&'static str; 2],
}

pub(super) fn wording(condition: Condition) -> Wording {
    match condition {
        Condition::Unserved => Wording {
            value: "unserved",
            label: "Unserved",
            class: "bad",
            alert: ["subscription has no relay", "subscriptions have no relay"],
        },
        Condition::StartFailed => Wording {
            value: "start_failed",
            label: "Start failed",
            class: "bad",
            alert: [
                "subscription failed to start",
                "subscriptions failed to start",
            ],
        },
        Condition::Unavailable => Wording {
            value: "unavailable",
            label: "Unavailable",
            class: "bad",
            alert: [
                "subscription has an unavailable receiver",
                "subscriptions have an unavailable receiver",
            ],
        },
        Condition::DeadLetters => Wording {
            value: "dead",
            label: "Dead letters",
            class: "bad",
            alert: [
                "subscription has dead letters",
                "subscriptions have dead letters",
            ],
        },
        Condition::Lagging => Wording {
            value: "lagging",
            label: "Lagging",
            class: "warn",
            alert: ["subscription is lagging", "subscriptions are lagging"],
        },
        Condition::Retrying => Wording {
            value: "retrying",
            label: "Retrying",
            class: "warn",
            alert: [
                "subscription is retrying events",
                "subscriptions are retrying events",
            ],
        },
        Condition::Paused => Wording {
            value: "paused",
            label: "Paused",
            class: "warn",
            alert: [
                "subscription has paused topics",
                "subscriptions have paused topics",
            ],
        },
        Condition::Starting => Wording {
            value: "starting",
            label: "Starting",
            class: "warn",
            alert: ["subscription is starting", "subscriptions are starting"],
        },
        Condition::Disabled => Wording {
            value: "disabled",
            label: "Disabled",
            class: "warn",
            alert: ["subscription is disabled", "subscriptions are disabled"],
        },
    }
}

/// Renders the `<li>` elements for the overview of the outbox or of the selected subscription.
pub(super) fn overview_alerts(
    view: &View<'_>,
    stats: &SubscriptionStats,
    now: DateTimeUtc,
) -> Html {
    let Some(selected) = view.subscription() else {
        // That page has its own alerts for undispatched events.
        let mut alerts = Html::default();
        for condition in Condition::ALL {
            if condition == Condition::Unavailable {
                alerts.push(outage_alerts(view, stats, now));
            } else {
                alerts.push(condition_alert(view, stats, condition));
            }
        }
        return alerts;
    };
    let mut alerts = dispatch_alerts(view, stats);
    let Some(state) = stats.get(selected.id) else {
        return alerts;
    };
    // The page derives the alerts for the other conditions from the subscription's events.
    if let Some(disabled) = state.stored.disabled {
        let reason = match disabled.reason {
            DisableReason::Gone => "its endpoint responded with status 410 (Gone)",
            DisableReason::Failing => "all its attempts had failed for too long",
        };
        alerts.push(html!(
            "<li><p><b>This subscription was disabled</b> {}, because {}. It gets no events.</p>\
             {}</li>",
            relative_time(disabled.at, now),
            reason,
            view.action_button("Enable\u{2026}", &[("act", "enable")])
        ));
    }
    let gets_missed = state.stored.missed_since.is_some();
    if state.has(Condition::Unserved) {
        alerts.push(html!(
            "<li class=\"bad\"><p><b>No relay serves this subscription.</b> Its events accumulate and \
             are never deleted. Start a relay for it, or run \
             <code>hare-outbox subscriptions remove</code>.</p></li>"
        ));
    }
    if state.has(Condition::StartFailed) {
        let work = match state.stored.start {
            _ if gets_missed => "the copy of the missed events",
            Start::Retained => "the copy of the retained events",
            Start::Now | Start::Backfill => "its backfill",
        };
        alerts.push(html!(
            "<li class=\"bad\"><p><b>This subscription failed to start.</b> Relays retry {} at each \
             poll. The log event <code>hare.subscription_start_failed</code> has the error.</p></li>",
            work
        ));
    }
    if state.has(Condition::Starting) {
        let reason = match state.stored.start {
            _ if gets_missed => "Delivery resumes once a relay has queued the missed events",
            Start::Retained => "Delivery begins once a relay has copied the retained events",
            Start::Now | Start::Backfill => "Its backfill has not finished",
        };
        alerts.push(html!(
            "<li><p><b>This subscription is starting.</b> {}.</p></li>",
            reason
        ));
    }
    alerts
}

/// Renders the `<li>` elements for events that do not reach any subscription.
pub(super) fn dispatch_alerts(view: &View<'_>, stats: &SubscriptionStats) -> Html {
    let mut alerts = Html::default();
    let backlog = &stats.undispatched;
    if let Some(age) = backlog
        .oldest_pending_age
        .filter(|age| *age >= OVERDUE_AFTER)
    {
        let link = view.outbox_link([("show", "events"), ("state", "pending")]);
        alerts.push(html!(
            "<li><p><b>{} to be dispatched</b>, the oldest for {}. Check that a relay with \
             subscriptions is running.</p>{}</li>",
            pluralize(backlog.pending, "event is waiting", "events are waiting"),
            format_duration(age),
            link_button("View", &link)
        ));
    }
    alerts
}

/// Renders an alert for each loaded outage. If they do not cover every unavailable subscription,
/// the alert for that condition comes first.
fn outage_alerts(view: &View<'_>, stats: &SubscriptionStats, now: DateTimeUtc) -> Html {
    let unavailable = stats.with(Condition::Unavailable);
    let mut alerts = Html::default();
    if unavailable.iter().any(|state| state.outages.is_empty()) {
        alerts.push(condition_alert(view, stats, Condition::Unavailable));
    }
    for state in unavailable {
        for outage in &state.outages {
            alerts.push(outages::alert(view, Some(state.name()), outage, now));
        }
    }
    alerts
}

/// Renders the alert for all subscriptions in `condition`, or returns `None` if there are none.
fn condition_alert(
    view: &View<'_>,
    stats: &SubscriptionStats,
    condition: Condition,
) -> Option<Html> {
    let affected = stats.with(condition);
    if affected.is_empty() {
        return None;
    }
    let mut names = Html::default();
    for (index, state) in affected.iter().take(MAX_NAMES_PER_ALERT).enumerate() {
        names.push((index > 0).then_some(", "));
        let link = view.subscription_link(state.name(), []);
        names.push(html!("<a href=\"{}\">{}</a>", link, state.name()));
    }
    let omitted = affected.len().saturating_sub(MAX_NAMES_PER_ALERT) as u64;
    let words = wording(condition);
    let [singular, plural] = words.alert;
    let list = match condition {
        Condition::DeadLetters => view.events_link([("state", "dead")]),
        Condition::Retrying => view.events_link([("state", "retrying")]),
        Condition::Paused => view.link([("show", "pauses")]),
        _ => view.link([("show", "subscriptions"), ("state", words.value)]),
    };
    Some(html!(
        "<li class=\"{}\"><p><b>{}</b>: {}{}</p>{}</li>",
        words.class,
        pluralize(affected.len() as u64, singular, plural),
        names,
        (omitted > 0).then(|| format!(" and {} more", format_number(omitted))),
        link_button("View", &list)
    ))
}
