//! The list of an outbox's subscriptions. The overview shows its start.

use chrono::Utc;

use super::pagination::paginate;
use super::subscription_alerts::{dispatch_alerts, wording};
use super::topics::pause_alerts;
use crate::dashboard::format::{
    error_preview, format_duration, format_number, pluralize, preview, relative_time, truncated,
};
use crate::dashboard::html::{Html, html};
use crate::dashboard::subscription_stats::{Condition, SubscriptionState, SubscriptionStats};
use crate::dashboard::view::{Reply, Tab, View};
use crate::dashboard::widgets::{link_button, nav_link, text_input};
use crate::error::Error;

const MAX_SUBSCRIPTIONS_ON_OVERVIEW: usize = 10;

const MAX_UNSUBSCRIBED_TOPICS: usize = 20;

/// Renders a page of the subscriptions, most urgent first.
///
/// The `q` parameter filters them by a part of their name, and `state` by a [`Condition`].
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    if view.subscription().is_some() {
        return Ok(Reply::Redirect(
            view.outbox_link([("show", "subscriptions")]),
        ));
    }
    let content = if view.covers_subscriptions() {
        let stats = view.outbox.subscriptions(&view.admin).await?;
        let pauses = view.admin.stored_pauses().await?;
        let mut alerts = dispatch_alerts(view, &stats);
        alerts.push(pause_alerts(view, &pauses, Utc::now()));
        let alerts = (!alerts.is_empty()).then(|| html!("<ul class=\"needs\">{}</ul>", alerts));
        html!(
            "{}<div id=\"subscriptions\" data-live>{}{}{}{}</div>",
            search_form(view),
            condition_links(view, &stats),
            alerts,
            matching_subscriptions(view, &stats),
            unsubscribed_topics(&stats)
        )
    } else {
        html!("<p class=\"none\">This outbox has no subscriptions.</p>")
    };
    let body = html!("<h1 class=\"hidden\">Subscriptions</h1>{}", content);
    Ok(view.page(Tab::Subscriptions, "Subscriptions", body))
}

/// Returns the section of the outbox's overview with the most urgent subscriptions.
pub(super) fn overview_section(view: &View<'_>, stats: &SubscriptionStats) -> Html {
    let all = &stats.subscriptions;
    let shown = Vec::from_iter(all.iter().take(MAX_SUBSCRIPTIONS_ON_OVERVIEW));
    let omitted = (all.len() - shown.len()) as u64;
    let more = (omitted > 0).then(|| {
        html!(
            "<p class=\"pages\"><span class=\"soft\">{} not shown.</span>{}</p>",
            pluralize(omitted, "more subscription", "more subscriptions"),
            link_button(
                "View all subscriptions",
                &view.link([("show", "subscriptions")])
            )
        )
    });
    html!(
        "<section><h2>Subscriptions</h2>{}{}{}</section>",
        table(view, &shown),
        more,
        unsubscribed_topics(stats)
    )
}

/// Lists the topics that no subscription has. That can be intended, so it is not an alert.
fn unsubscribed_topics(stats: &SubscriptionStats) -> Option<Html> {
    let topics = &stats.unsubscribed_topics;
    let shown = topics.iter().take(MAX_UNSUBSCRIBED_TOPICS);
    let mut items = Vec::from_iter(
        shown.map(|(topic, &events)| format!("{} ({})", preview(topic), format_number(events))),
    );
    if topics.len() > items.len() {
        items.push(format!("and {} more", topics.len() - items.len()));
    }
    (!items.is_empty()).then(|| {
        html!(
            "<p class=\"soft\">Recent topics with no subscription: <code>{}</code></p>",
            items.join(", ")
        )
    })
}

/// Returns the section of a subscription's overview with its definition.
pub(super) fn details_section(view: &View<'_>, state: &SubscriptionState) -> Html {
    let now = Utc::now();
    let served_at = state.backlog.served_at;
    let pause = view.action_button(
        "Pause all topics\u{2026}",
        &[("act", "pause"), ("topic", "*")],
    );
    let recent = &state.stored.recent;
    let success = (recent.last_success_at)
        .map(|time| html!("<dt>Last success</dt><dd>{}</dd>", relative_time(time, now)));
    let errors = recent.errors.iter().map(|it| {
        let (time, error) = (relative_time(it.failed_at, now), error_preview(&it.error));
        html!("<dt>Failed {}</dt><dd class=\"error\">{}</dd>", time, error)
    });
    html!(
        "<section><h2>Subscription</h2><dl><dt>Topics</dt><dd><code>{}</code></dd>\
         <dt>Start</dt><dd>{}</dd><dt>Created</dt><dd>{}</dd><dt>Last served</dt><dd>{}</dd>{}{}</dl>\
         {}</section>",
        topic_list(state, truncated),
        state.stored.start.as_str(),
        relative_time(state.stored.created_at, now),
        served_at.map_or_else(|| html!("never"), |time| relative_time(time, now)),
        success,
        errors.collect::<Html>(),
        pause.map(|button| html!("<div class=\"acts\">{}</div>", button))
    )
}

/// Lists the subscription's topic patterns. If `shorten` cuts the list, their number follows.
fn topic_list(state: &SubscriptionState, shorten: fn(&str) -> String) -> String {
    let patterns = state.stored.patterns();
    let list = patterns.join(", ");
    let shown = shorten(&list);
    if shown == list {
        return list;
    }
    format!(
        "{shown} ({} in total)",
        format_number(patterns.len() as u64)
    )
}

/// Returns the condition that the `state` parameter selects. An unknown value is ignored.
fn selected_condition(view: &View<'_>) -> Option<Condition> {
    let value = view.params.get("state")?;
    Condition::ALL
        .into_iter()
        .find(|condition| wording(*condition).value == value)
}

/// Returns the parameters of the list for `condition` and the request's search text.
fn list_params<'a>(view: &View<'a>, condition: Option<Condition>) -> [(&'a str, &'a str); 3] {
    [
        ("show", "subscriptions"),
        (
            "state",
            condition.map_or("", |condition| wording(condition).value),
        ),
        ("q", view.params.get("q").unwrap_or_default()),
    ]
}

fn search_form(view: &View<'_>) -> Html {
    let [show, state, _] = list_params(view, selected_condition(view));
    let attributes = html!("type=\"search\" size=\"24\" autocapitalize=\"none\"");
    html!(
        "<form class=\"search\" method=\"get\" role=\"search\">{}<label>Name {}</label>\
         <button>Search</button></form>",
        view.hidden_fields(&[show, state]),
        text_input("q", view.params.get("q"), attributes)
    )
}

/// Renders the links that filter by condition, each with its number of subscriptions.
fn condition_links(view: &View<'_>, stats: &SubscriptionStats) -> Html {
    let link = |label: &str, count: usize, condition: Option<Condition>| {
        nav_link(
            &format!("{label} ({})", format_number(count as u64)),
            &view.link(list_params(view, condition)),
            (condition == selected_condition(view)).then_some("true"),
        )
    };
    let mut links = link("All", stats.subscriptions.len(), None);
    for condition in Condition::ALL {
        let count = stats.with(condition).len();
        links.push(link(wording(condition).label, count, Some(condition)));
    }
    html!(
        "<nav class=\"states\" aria-label=\"Filter by status\">{}</nav>",
        links
    )
}

/// Renders the requested page of the subscriptions that match the request's filters.
fn matching_subscriptions(view: &View<'_>, stats: &SubscriptionStats) -> Html {
    let condition = selected_condition(view);
    let text = view.params.get("q").unwrap_or_default().to_lowercase();
    let matching: Vec<_> = stats
        .subscriptions
        .iter()
        .filter(|state| condition.is_none_or(|condition| state.has(condition)))
        .filter(|state| state.name().to_lowercase().contains(&text))
        .collect();
    if matching.is_empty() {
        return html!("<p class=\"none\">No matching subscriptions.</p>");
    }
    let params = list_params(view, condition);
    let (page, navigation) = paginate(view, &params, "subscriptions", &matching);
    html!("<section>{}</section>{}", table(view, page), navigation)
}

fn table(view: &View<'_>, subscriptions: &[&SubscriptionState]) -> Html {
    let rows = subscriptions.iter().map(|state| row(view, state));
    html!(
        "<table class=\"counts\"><thead><tr><th>Subscription</th><th>Status</th><th>Topics</th>\
         <th class=\"number\">Pending</th><th class=\"number\">Lag</th>\
         <th class=\"number\">Dead letters</th></tr></thead><tbody>{}</tbody></table>",
        rows.collect::<Html>()
    )
}

fn row(view: &View<'_>, state: &SubscriptionState) -> Html {
    // A nonzero count links to the subscription's events with this status.
    let count_cell = |label: &str, events: u64, status: &str| match events {
        0 => html!("<td class=\"number soft\" data-label=\"{}\">0</td>", label),
        _ => html!(
            "<td class=\"number\" data-label=\"{}\"><a href=\"{}\">{}</a></td>",
            label,
            view.subscription_link(state.name(), [("show", "events"), ("state", status)]),
            format_number(events)
        ),
    };
    let backlog = &state.backlog;
    html!(
        "<tr><td class=\"name\"><a href=\"{}\">{}</a></td><td>{}</td><td class=\"soft\">{}</td>{}\
         <td class=\"number\" data-label=\"Lag\">{}</td>{}</tr>",
        view.subscription_link(state.name(), []),
        state.name(),
        condition_chips(state),
        topic_list(state, preview),
        count_cell("Pending", backlog.pending, "pending"),
        backlog
            .lag
            .map_or_else(|| "\u{2013}".to_owned(), format_duration),
        count_cell("Dead letters", backlog.dead_lettered, "dead")
    )
}

/// Renders a label for each condition of the subscription, or "ok" if it has none.
fn condition_chips(state: &SubscriptionState) -> Html {
    let chips: Html = Condition::ALL
        .into_iter()
        .filter(|condition| state.has(*condition))
        .map(wording)
        .map(|words| {
            html!(
                "<span class=\"chip {}\">{}</span> ",
                words.class,
                words.label.to_lowercase()
            )
        })
        .collect();
    if chips.is_empty() {
        html!("<span class=\"chip good\">ok</span>")
    } else {
        chips
    }
}
