//! The lists of topics and of pauses. The overview shows the start of each.

use std::collections::HashSet;

use chrono::Utc;
use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;

use super::delivery_status::{describe_pause, pause_scope_note, resume_button};
use super::filters::topic_param;
use super::pagination::paginate;
use crate::admin::TopicPause;
use crate::admin::obstacles::Obstacles;
use crate::dashboard::format::{format_number, pluralize, relative_time};
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::stats::OutboxStats;
use crate::dashboard::view::{Reply, Tab, View};
use crate::dashboard::widgets::{alert_list, link_button};
use crate::error::Error;
use crate::event::topics::TopicPattern;
use crate::store::check::survey::Survey;
use crate::store::inspect::statistics::{MAX_SCANNED_EVENTS, UndeliveredCounts};

const MAX_TOPICS_ON_OVERVIEW: usize = 25;
const MAX_PAUSES_ON_OVERVIEW: usize = 5;
const MAX_IDLE_TOPICS: usize = 100;

/// Returns the sorted topics of the outbox's newest events, as far as the selected queue has them.
pub(super) async fn recent_topics(view: &View<'_>) -> Result<Vec<String>, Error> {
    let store = view.admin.store()?.for_outbox();
    let mut topics = Survey::Store(&store).recent_topics().await?;
    if let Some(selected) = view.subscription() {
        let subscriptions = store.subscriptions().await?;
        let stored = subscriptions.get(selected.id);
        topics.retain(|topic, _| stored.is_some_and(|stored| stored.matches(topic)));
    }
    Ok(topics.into_keys().collect())
}

/// Renders a page of the topics that have undelivered events, most urgent first. The first page
/// also lists the other recent topics.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let stats = view.stats().await?;
    let obstacles = view.admin.obstacles().await?;
    let mut idle = Vec::new();
    if view.params.get_parsed::<usize>("page").unwrap_or(1) <= 1 {
        idle = recent_topics(view).await?;
        let listed: HashSet<_> = stats.topics.iter().map(|counts| &counts.topic).collect();
        idle.retain(|topic| !listed.contains(topic));
    }
    let (topics, navigation) = paginate(view, &[("show", "topics")], "topics", &stats.topics);
    let body = html! {
        (view.subscription_filter(&[("show", "topics")]))
        (alert_list(pause_alerts(view, &obstacles.pauses, Utc::now())).unwrap_or_default())
        section {
            h1 { "Topics with undelivered events" }
            (topics_table(view, &stats, topics, &obstacles))
        }
        (navigation)
        @if !idle.is_empty() { (idle_section(view, &idle, &obstacles)) }
        div.acts { (view.action_button("Pause another topic\u{2026}", &[("act", "pause")])) }
    };
    Ok(view.page(Tab::Topics, "Topics", body))
}

/// Renders the recent topics that have no undelivered events.
fn idle_section(view: &View<'_>, topics: &[String], obstacles: &Obstacles) -> Html {
    html! {
        section {
            h2 { "Other recent topics" }
            table.counts {
                thead { tr { th { "Topic" } th {} } }
                tbody {
                    @for topic in topics.iter().take(MAX_IDLE_TOPICS) {
                        tr { (topic_cell(view, topic)) (pause_cell(view, None, topic, obstacles)) }
                    }
                }
            }
            @if topics.len() > MAX_IDLE_TOPICS {
                @let omitted = (topics.len() - MAX_IDLE_TOPICS) as u64;
                p.soft { (format_number(omitted)) " more not shown." }
            }
        }
    }
}

/// Renders a page of the active pauses, oldest first.
pub(super) async fn pauses_page(view: &View<'_>) -> Result<Reply, Error> {
    view.admin.require_table().await?;
    let pauses = view.admin.obstacles().await?.pauses;
    let (pauses, navigation) = paginate(view, &[("show", "pauses")], "pauses", &pauses);
    let body = html! {
        (view.subscription_filter(&[("show", "pauses")]))
        div.title { h1 { "Paused topics" } }
        @if pauses.is_empty() {
            p.none { "No topics are paused." }
        } @else {
            ul.needs { (pause_items(view, pauses, Utc::now())) }
        }
        (navigation)
    };
    Ok(view.page(Tab::None, "Paused topics", body))
}

/// Returns the overview's section with the most urgent topics.
pub(super) fn overview_section(
    view: &View<'_>,
    stats: &OutboxStats,
    obstacles: &Obstacles,
) -> Html {
    let all = &stats.topics;
    let (shown, omitted) = all.split_at(all.len().min(MAX_TOPICS_ON_OVERVIEW));
    html! {
        section {
            h2 { "Topics with undelivered events" }
            (topics_table(view, stats, shown, obstacles))
            @if !omitted.is_empty() {
                p.pages {
                    span.soft {
                        (pluralize(omitted.len() as u64, "more topic", "more topics")) " not shown."
                    }
                    (link_button("View all topics", &view.link([("show", "topics")])))
                }
            }
        }
    }
}

/// Returns the overview's alerts for the oldest pauses.
pub(super) fn pause_alerts(view: &View<'_>, pauses: &[TopicPause], now: DateTimeUtc) -> Html {
    let (shown, omitted) = pauses.split_at(pauses.len().min(MAX_PAUSES_ON_OVERVIEW));
    html! {
        (pause_items(view, shown, now))
        @if !omitted.is_empty() {
            li {
                p { (pluralize(omitted.len() as u64, "more pause", "more pauses")) " not shown." }
                (link_button("View all pauses", &view.link([("show", "pauses")])))
            }
        }
    }
}

/// Renders an `<li>` for each pause.
fn pause_items(view: &View<'_>, pauses: &[TopicPause], now: DateTimeUtc) -> Html {
    html! {
        @for pause in pauses {
            li {
                p {
                    @if view.covers_subscriptions() && let Some(name) = &pause.subscription {
                        b { (name) } ": "
                    }
                    (describe_pause(pause, now)) (pause_scope_note(view, pause))
                }
                (resume_button(view, pause))
            }
        }
    }
}

/// Renders a cell of the column of subscriptions, if the page covers them all. `subscription` is
/// `None` for the events in the outbox table.
pub(super) fn subscription_cell(view: &View<'_>, subscription: Option<Html>) -> Html {
    let content = subscription.unwrap_or(html! { span.soft { "not dispatched" } });
    html! { @if view.covers_subscriptions() { td class="in" { (content) } } }
}

/// Renders a table cell with the count `events`. A nonzero count links to the list of events,
/// filtered by `subscription`, `state` and the query parameter `filter`, a name-value pair.
pub(super) fn count_cell(
    view: &View<'_>,
    subscription: Option<&str>,
    label: &str,
    events: u64,
    state: &str,
    filter: (&str, &str),
) -> Html {
    let link = view.queue_link(subscription, [("show", "events"), ("state", state), filter]);
    html! {
        td.number.soft[events == 0] data-label=(label) {
            @if events == 0 { "0" } @else { a href=(link) { (format_number(events)) } }
        }
    }
}

/// Renders a table with the counts of each of `topics`, which is a subset of `stats.topics`.
fn topics_table(
    view: &View<'_>,
    stats: &OutboxStats,
    topics: &[UndeliveredCounts],
    obstacles: &Obstacles,
) -> Html {
    if topics.is_empty() {
        return html! { p.soft { "No undelivered events." } };
    }
    html! {
        @if stats.is_partial() {
            p.soft {
                "Topic and error counts cover only " (format_number(MAX_SCANNED_EVENTS as u64))
                " of the pending events."
            }
        }
        table.counts {
            thead {
                tr {
                    th { "Topic" }
                    @if view.covers_subscriptions() { th { "Subscription" } }
                    th.number { "Pending" } th.number { "Oldest" } th.number { "Retrying" }
                    th.number { "Dead letters" } th {}
                }
            }
            tbody { @for topic in topics { (topic_row(view, topic, obstacles, stats.now)) } }
        }
    }
}

fn topic_row(
    view: &View<'_>,
    topic: &UndeliveredCounts,
    obstacles: &Obstacles,
    now: DateTimeUtc,
) -> Html {
    let filter = topic_param(&topic.topic);
    let queue = topic.subscription.as_deref();
    let subscription = queue.map(|name| {
        html! { a href=(view.subscription_link(name, [("show", "topics")])) { (name) } }
    });
    html! {
        tr {
            (topic_cell(view, &topic.topic))
            (subscription_cell(view, subscription))
            (count_cell(view, queue, "Pending", topic.pending, "pending", filter))
            td.number data-label="Oldest" {
                @if let Some(since) = topic.due_since { (relative_time(since, now)) }
            }
            (count_cell(view, queue, "Retrying", topic.retrying, "retrying", filter))
            (count_cell(view, queue, "Dead letters", topic.dead, "dead", filter))
            (pause_cell(view, queue, &topic.topic, obstacles))
        }
    }
}

fn topic_cell(view: &View<'_>, topic: &str) -> Html {
    let link = view.events_link([topic_param(topic)]);
    html! { td.wide.topic { a href=(link) { (quote_if_needed(topic)) } } }
}

/// Renders the cell with the pauses of `topic` in the subscription `queue`, or in the selected
/// scope, and with the button that pauses it there unless one of them covers all of that.
fn pause_cell(view: &View<'_>, queue: Option<&str>, topic: &str, obstacles: &Obstacles) -> Html {
    let scope = queue.or(view.subscription().map(|selected| &*selected.name));
    let pauses = obstacles.pauses_of(scope, &TopicPattern::Name(topic.to_owned()));
    let whole = pauses
        .iter()
        .find(|it| it.subscription.is_none() || scope.is_some());
    html! {
        td.act {
            @if let Some(pause) = whole.or(pauses.first()) {
                span.chip {
                    "paused"
                    @if let (None, Some(name)) = (whole, &pause.subscription) { " in " (name) }
                }
                " " (resume_button(view, pause))
            }
            @if whole.is_none() {
                @let params = [("act", "pause"), topic_param(topic)];
                (view.queue_action_button(queue, "Pause\u{2026}", &params))
            }
        }
    }
}
