//! The list of an outbox's subscriptions. The overview shows its start.

use axum::http::StatusCode;
use chrono::Utc;
use maud::{Html, html};
use sea_orm::Iterable;

use super::pagination::paginate;
use super::subscription_alerts::{dispatch_alerts, wording};
use super::topics::{count_cell, pause_alerts};
use crate::dashboard::format::{
    error_preview, format_duration, format_number, pluralize, preview, relative_time, truncated,
};
use crate::dashboard::subscription_stats::{Condition, SubscriptionState, SubscriptionStats};
use crate::dashboard::view::{Reply, Tab, View};
use crate::dashboard::widgets::{TextInput, alert_list, link_button, nav_link};
use crate::error::Error;

const MAX_SUBSCRIPTIONS_ON_OVERVIEW: usize = 10;

const MAX_UNSUBSCRIBED_TOPICS: usize = 20;

/// Renders a page of the subscriptions, most urgent first.
///
/// The `q` parameter filters them by a part of their name, and `state` by a [`Condition`].
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    if view.subscription().is_some() {
        let link = view.outbox_link([("show", "subscriptions")]);
        return Ok(Reply::Redirect(link));
    }
    if view.params.get("state").is_some() && selected_condition(view).is_none() {
        let text = "Subscriptions have no status with this name.";
        return Ok(view.error_page(StatusCode::BAD_REQUEST, "Invalid request", text));
    }
    let content = if view.covers_subscriptions() {
        let stats = view.outbox.subscriptions(&view.admin).await?;
        let pauses = view.admin.stored_pauses().await?;
        let alerts =
            html! { (dispatch_alerts(view, &stats)) (pause_alerts(view, &pauses, Utc::now())) };
        html! {
            (search_form(view))
            div id="subscriptions" data-live {
                (condition_links(view, &stats))
                (alert_list(alerts).unwrap_or_default())
                (matching_subscriptions(view, &stats))
                (unsubscribed_topics(&stats))
            }
        }
    } else {
        html! { p.none { "This outbox has no subscriptions." } }
    };
    let body = html! { h1.hidden { "Subscriptions" } (content) };
    Ok(view.page(Tab::Subscriptions, "Subscriptions", body))
}

/// Returns the section of the outbox's overview with the most urgent subscriptions.
pub(super) fn overview_section(view: &View<'_>, stats: &SubscriptionStats) -> Html {
    let all = &stats.subscriptions;
    let shown = Vec::from_iter(all.iter().take(MAX_SUBSCRIPTIONS_ON_OVERVIEW));
    let omitted = (all.len() - shown.len()) as u64;
    html! {
        section {
            h2 { "Subscriptions" }
            (table(view, &shown))
            @if omitted > 0 {
                p.pages {
                    span.soft {
                        (pluralize(omitted, "more subscription", "more subscriptions"))
                        " not shown."
                    }
                    (link_button("View all subscriptions", &view.link([("show", "subscriptions")])))
                }
            }
            (unsubscribed_topics(stats))
        }
    }
}

/// Lists the topics that no subscription has. That can be intended, so it is not an alert.
fn unsubscribed_topics(stats: &SubscriptionStats) -> Html {
    let topics = &stats.unsubscribed_topics;
    let describe =
        |(topic, &events): (&String, _)| format!("{} ({})", preview(topic), format_number(events));
    let mut items = Vec::from_iter(topics.iter().take(MAX_UNSUBSCRIBED_TOPICS).map(describe));
    if topics.len() > items.len() {
        items.push(format!("and {} more", topics.len() - items.len()));
    }
    html! {
        @if !items.is_empty() {
            p.soft { "Recent topics with no subscription: " code { (items.join(", ")) } }
        }
    }
}

/// Returns the section of a subscription's overview with its definition.
pub(super) fn details_section(view: &View<'_>, state: &SubscriptionState) -> Html {
    let now = Utc::now();
    let recent = &state.stored.recent;
    html! {
        section {
            h2 { "Subscription" }
            dl {
                dt { "Topics" } dd { code { (topic_list(state, truncated)) } }
                dt { "Start" } dd { (state.stored.start.as_str()) }
                dt { "Created" } dd { (relative_time(state.stored.created_at, now)) }
                dt { "Last served" }
                dd {
                    @match state.backlog.served_at {
                        Some(time) => (relative_time(time, now)),
                        None => "never",
                    }
                }
                @if let Some(time) = recent.last_success_at {
                    dt { "Last success" } dd { (relative_time(time, now)) }
                }
                @for failure in &recent.errors {
                    dt { "Failed " (relative_time(failure.failed_at, now)) }
                    dd.error { (error_preview(&failure.error)) }
                }
            }
            @if view.operator.is_some() {
                @let pause = [("act", "pause"), ("topic", "*")];
                div.acts { (view.action_button("Pause all topics\u{2026}", &pause)) }
            }
        }
    }
}

/// Lists the subscription's topic patterns. If `shorten` cuts the list, their number follows.
fn topic_list(state: &SubscriptionState, shorten: fn(&str) -> String) -> String {
    let patterns = state.stored.patterns();
    let list = patterns.join(", ");
    let shown = shorten(&list);
    if shown == list {
        return list;
    }
    let total = format_number(patterns.len() as u64);
    format!("{shown} ({total} in total)")
}

/// Returns the condition that the `state` parameter selects.
fn selected_condition(view: &View<'_>) -> Option<Condition> {
    let value = view.params.get("state")?;
    Condition::iter().find(|condition| wording(*condition).value == value)
}

/// Returns the parameters of the list for `condition` and the request's search text.
fn list_params<'a>(view: &View<'a>, condition: Option<Condition>) -> [(&'a str, &'a str); 3] {
    let state = condition.map_or("", |condition| wording(condition).value);
    let text = view.params.get("q").unwrap_or_default();
    [("show", "subscriptions"), ("state", state), ("q", text)]
}

fn search_form(view: &View<'_>) -> Html {
    let [show, state, _] = list_params(view, selected_condition(view));
    let input = TextInput {
        name: "q",
        size: Some(24),
        is_search: true,
        ..TextInput::default()
    };
    html! {
        form.search method="get" role="search" autocomplete="off" {
            (view.hidden_fields(&[show, state]))
            label { "Name " (input.render(view.params.get("q"))) }
            button { "Search" }
        }
    }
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
    html! {
        nav.states aria-label="Filter by status" {
            (link("All", stats.subscriptions.len(), None))
            @for condition in Condition::iter() {
                (link(wording(condition).label, stats.with(condition).len(), Some(condition)))
            }
        }
    }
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
        return html! { p.none { "No matching subscriptions." } };
    }
    let params = list_params(view, condition);
    let (page, navigation) = paginate(view, &params, "subscriptions", &matching);
    html! { section { (table(view, page)) } (navigation) }
}

fn table(view: &View<'_>, subscriptions: &[&SubscriptionState]) -> Html {
    html! {
        table.counts {
            thead {
                tr {
                    th { "Subscription" } th { "Status" } th { "Topics" }
                    th.number { "Pending" } th.number { "Lag" } th.number { "Dead letters" }
                }
            }
            tbody { @for state in subscriptions { (row(view, state)) } }
        }
    }
}

fn row(view: &View<'_>, state: &SubscriptionState) -> Html {
    let (name, backlog) = (state.name(), &state.backlog);
    let count =
        |label, events, status| count_cell(view, Some(name), label, events, status, ("", ""));
    let conditions = Vec::from_iter(Condition::iter().filter(|it| state.has(*it)));
    html! {
        tr {
            td.name { a href=(view.subscription_link(name, [])) { (name) } }
            td {
                @if conditions.is_empty() { span.chip.good { "ok" } }
                @for words in conditions.into_iter().map(wording) {
                    span.chip.(words.class) { (words.label.to_lowercase()) } " "
                }
            }
            td.soft { (topic_list(state, preview)) }
            (count("Pending", backlog.pending, "pending"))
            td.number data-label="Lag" {
                (backlog.lag.map_or_else(|| "\u{2013}".to_owned(), format_duration))
            }
            (count("Dead letters", backlog.dead_lettered, "dead"))
        }
    }
}
