//! The lists of topics and of pauses. The overview shows the start of each.

use chrono::Utc;
use sea_orm::prelude::DateTimeUtc;

use super::delivery_status::{describe_pause, pause_scope_note, resume_button};
use super::filters::topic_param;
use super::pagination::paginate;
use crate::admin::TopicPause;
use crate::dashboard::format::{format_number, pluralize, relative_time};
use crate::dashboard::html::{Html, html};
use crate::dashboard::params::quote_if_needed;
use crate::dashboard::stats::OutboxStats;
use crate::dashboard::view::{Reply, Tab, View};
use crate::dashboard::widgets::link_button;
use crate::error::Error;
use crate::store::inspect::statistics::{MAX_SCANNED_EVENTS, UndeliveredCounts};

const MAX_TOPICS_ON_OVERVIEW: usize = 25;
const MAX_PAUSES_ON_OVERVIEW: usize = 5;

/// Returns the active pauses of everything that the page covers, oldest first.
pub(super) async fn load_pauses(view: &View<'_>) -> Result<Vec<TopicPause>, Error> {
    if view.covers_subscriptions() {
        return view.admin.across_subscriptions().stored_pauses().await;
    }
    view.admin.stored_pauses().await
}

/// Renders a page of the topics that have undelivered events, most urgent first.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let stats = view
        .outbox
        .stats(&view.admin, view.covers_subscriptions())
        .await?;
    let pauses = load_pauses(view).await?;
    let (topics, navigation) = paginate(view, &[("show", "topics")], "topics", &stats.topics);
    let body = html!(
        "{}<section><h1>Topics with undelivered events</h1>{}</section>{}",
        view.subscription_filter(&[("show", "topics")]),
        topics_table(view, &stats, topics, &pauses),
        navigation
    );
    Ok(view.page(Tab::Topics, "Topics", body))
}

/// Renders a page of the active pauses, oldest first.
pub(super) async fn pauses_page(view: &View<'_>) -> Result<Reply, Error> {
    view.admin.require_table().await?;
    let pauses = load_pauses(view).await?;
    let (pauses, navigation) = paginate(view, &[("show", "pauses")], "pauses", &pauses);
    let list = if pauses.is_empty() {
        html!("<p class=\"none\">No topics are paused.</p>")
    } else {
        html!(
            "<ul class=\"needs\">{}</ul>",
            pause_items(view, pauses, Utc::now())
        )
    };
    let body = html!(
        "{}<div class=\"title\"><h1>Paused topics</h1></div>{}{}",
        view.subscription_filter(&[("show", "pauses")]),
        list,
        navigation
    );
    Ok(view.page(Tab::None, "Paused topics", body))
}

/// Returns the overview's section with the most urgent topics.
pub(super) fn overview_section(
    view: &View<'_>,
    stats: &OutboxStats,
    pauses: &[TopicPause],
) -> Html {
    let (shown, omitted) = stats
        .topics
        .split_at(stats.topics.len().min(MAX_TOPICS_ON_OVERVIEW));
    let more = (!omitted.is_empty()).then(|| {
        html!(
            "<p class=\"pages\"><span class=\"soft\">{} not shown.</span>{}</p>",
            pluralize(omitted.len() as u64, "more topic", "more topics"),
            link_button("View all topics", &view.link([("show", "topics")]))
        )
    });
    html!(
        "<section><h2>Topics with undelivered events</h2>{}{}</section>",
        topics_table(view, stats, shown, pauses),
        more
    )
}

/// Returns the overview's alerts for the oldest pauses.
pub(super) fn pause_alerts(view: &View<'_>, pauses: &[TopicPause], now: DateTimeUtc) -> Html {
    let (shown, omitted) = pauses.split_at(pauses.len().min(MAX_PAUSES_ON_OVERVIEW));
    let more = (!omitted.is_empty()).then(|| {
        html!(
            "<li><p>{} not shown.</p>{}</li>",
            pluralize(omitted.len() as u64, "more pause", "more pauses"),
            link_button("View all pauses", &view.link([("show", "pauses")]))
        )
    });
    html!("{}{}", pause_items(view, shown, now), more)
}

/// Renders an `<li>` for each pause.
fn pause_items(view: &View<'_>, pauses: &[TopicPause], now: DateTimeUtc) -> Html {
    pauses
        .iter()
        .map(|pause| {
            let subscription = (pause.subscription.as_deref())
                .filter(|_| view.covers_subscriptions())
                .map(|name| html!("<b>{}</b>: ", name));
            html!(
                "<li><p>{}{}{}</p>{}</li>",
                subscription,
                describe_pause(pause, now),
                pause_scope_note(view, pause),
                resume_button(view, pause)
            )
        })
        .collect()
}

/// Renders the heading of the column of subscriptions, if the page covers them all.
pub(super) fn subscription_heading(view: &View<'_>) -> Option<Html> {
    view.covers_subscriptions()
        .then(|| html!("<th>Subscription</th>"))
}

/// Renders a cell of that column. `subscription` is `None` for the events in the outbox table.
pub(super) fn subscription_cell(view: &View<'_>, subscription: Option<Html>) -> Option<Html> {
    let content =
        subscription.unwrap_or_else(|| html!("<span class=\"soft\">not dispatched</span>"));
    view.covers_subscriptions()
        .then(|| html!("<td class=\"in\">{}</td>", content))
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
    match events {
        0 => html!("<td class=\"number soft\" data-label=\"{}\">0</td>", label),
        _ => html!(
            "<td class=\"number\" data-label=\"{}\"><a href=\"{}\">{}</a></td>",
            label,
            view.queue_link(subscription, [("show", "events"), ("state", state), filter]),
            format_number(events)
        ),
    }
}

/// Renders a table with the counts of each of `topics`, which is a subset of `stats.topics`.
fn topics_table(
    view: &View<'_>,
    stats: &OutboxStats,
    topics: &[UndeliveredCounts],
    pauses: &[TopicPause],
) -> Html {
    if topics.is_empty() {
        return html!("<p class=\"soft\">No undelivered events.</p>");
    }
    let rows = topics.iter().map(|topic| {
        let name = topic.topic.as_str();
        let filter = topic_param(name);
        let queue = topic.subscription.as_deref();
        let applies = |pause: &TopicPause| {
            let is_of_queue = pause.subscription.is_none()
                || !view.covers_subscriptions()
                || pause.subscription.as_deref() == queue;
            is_of_queue && pause.includes(name)
        };
        let pause_control = if pauses.iter().any(applies) {
            Some(html!("<span class=\"chip\">paused</span>"))
        } else {
            view.queue_action_button(queue, "Pause\u{2026}", &[("act", "pause"), filter])
        };
        let subscription = queue.map(|name| {
            let link = view.subscription_link(name, [("show", "topics")]);
            html!("<a href=\"{}\">{}</a>", link, name)
        });
        html!(
            "<tr><td class=\"wide topic\"><a href=\"{}\">{}</a></td>{}{}\
             <td class=\"number\" data-label=\"Oldest\">{}</td>{}{}<td class=\"act\">{}</td></tr>",
            view.events_link([filter]),
            quote_if_needed(name),
            subscription_cell(view, subscription),
            count_cell(view, queue, "Pending", topic.pending, "pending", filter),
            topic.due_since.map(|since| relative_time(since, stats.now)),
            count_cell(view, queue, "Retrying", topic.retrying, "retrying", filter),
            count_cell(view, queue, "Dead letters", topic.dead, "dead", filter),
            pause_control
        )
    });
    let partial_note = stats.is_partial().then(|| {
        html!(
            "<p class=\"soft\">Topic and error counts cover only {} of the pending events.</p>",
            format_number(MAX_SCANNED_EVENTS as u64)
        )
    });
    html!(
        "{}<table class=\"counts\"><thead><tr><th>Topic</th>{}<th class=\"number\">Pending</th>\
         <th class=\"number\">Oldest</th><th class=\"number\">Retrying</th>\
         <th class=\"number\">Dead letters</th><th></th></tr></thead><tbody>{}</tbody></table>",
        partial_note,
        subscription_heading(view),
        rows.collect::<Html>()
    )
}
