//! The overview page: alerts, summary tiles, charts, top errors and the most urgent topics.
//!
//! The same page serves an outbox with all its subscriptions, and each of them.

use sea_orm::prelude::DateTimeUtc;

use super::filters::{error_search_text, topic_param};
use super::topics::{self, count_cell};
use super::{outages, subscription_alerts, subscriptions};
use crate::admin::TopicPause;
use crate::admin::search::MAX_ACTIVITY_SEQUENCES;
use crate::dashboard::chart;
use crate::dashboard::format::{
    describe_set, error_preview, format_capped_count, format_duration, format_number, pluralize,
    relative_time,
};
use crate::dashboard::html::{Html, html};
use crate::dashboard::stats::{OVERDUE_AFTER, OutboxStats};
use crate::dashboard::subscription_stats::SubscriptionStats;
use crate::dashboard::view::{Reply, Scope, Tab, View};
use crate::dashboard::widgets::link_button;
use crate::error::Error;
use crate::logs::redaction::redact;
use crate::outbox::Status;
use crate::store::inspect::statistics::{ErrorGroup, MAX_COUNTED_EVENTS, MAX_SCANNED_EVENTS};
use crate::store::sql::conventions::last_error::is_outage;

/// The maximum number of alerts of one kind. Retrying events and overdue topics each have this
/// limit.
const MAX_ALERTS_PER_KIND: usize = 3;

/// Renders the overview. The statistics may come from the cache, but the selected queue's pauses
/// are always current.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let stats = view
        .outbox
        .stats(&view.admin, view.covers_subscriptions())
        .await?;
    let pauses = topics::load_pauses(view).await?;
    let all = match view.scope {
        Scope::DirectOutbox => None,
        _ => Some(view.outbox.subscriptions(&view.admin).await?),
    };
    let all = all.as_deref();
    let alerts = alerts_section(view, &stats, all, &pauses).await?;
    let summary = match (all, view.subscription()) {
        (None, _) => tiles(view, &stats),
        (Some(all), None) => html!(
            "{}{}",
            total_tiles(view, &stats, all),
            subscriptions::overview_section(view, all)
        ),
        (Some(all), Some(selected)) => html!(
            "{}{}",
            tiles(view, &stats),
            all.get(selected.id)
                .map(|state| subscriptions::details_section(view, state))
        ),
    };
    let body = html!(
        "<h1 class=\"hidden\">Overview</h1>{}<div id=\"overview\" data-live>{}{}{}{}{}</div>",
        view.subscription_filter(&[]),
        alerts,
        summary,
        charts(view, &stats),
        top_errors_section(view, &stats.top_errors),
        topics::overview_section(view, &stats, &pauses)
    );
    Ok(view.page(Tab::Overview, "Overview", body))
}

/// Renders the alerts for subscriptions, outages, dead letters, retrying events, overdue topics and
/// pauses, or a note that there are none. The alerts for subscriptions summarise their events and
/// pauses, so the others cover only the selected queue.
async fn alerts_section(
    view: &View<'_>,
    stats: &OutboxStats,
    subscriptions: Option<&SubscriptionStats>,
    pauses: &[TopicPause],
) -> Result<Html, Error> {
    let mut pauses = pauses.to_vec();
    pauses.retain(|pause| !view.covers_subscriptions() || pause.subscription.is_none());
    let mut alerts = Html::default();
    alerts
        .push(subscriptions.map(|all| subscription_alerts::overview_alerts(view, all, stats.now)));
    for outage in &stats.outages {
        alerts.push(outages::alert(view, None, outage, stats.now));
    }
    alerts.push(dead_letter_alert(view, stats.dead_letter_count()));
    let retrying: Vec<_> = stats
        .top_errors
        .iter()
        .filter(|group| group.subscriptions.is_none())
        .filter(|group| group.retrying > 0 && !is_outage(Some(&group.error)))
        .take(MAX_ALERTS_PER_KIND)
        .collect();
    for group in &retrying {
        alerts.push(retrying_alert(view, group));
    }
    for overdue in most_overdue_topics(stats, &pauses) {
        alerts.push(overdue_alert(view, overdue, &retrying, stats.now).await?);
    }
    alerts.push(topics::pause_alerts(view, &pauses, stats.now));
    if stats.is_partial() {
        alerts.push(html!(
            "<li><p><b>The backlog is large.</b> Alerts cover only {} of the pending events.</p></li>",
            format_number(MAX_SCANNED_EVENTS as u64)
        ));
    }
    if alerts.is_empty() {
        return Ok(html!(
            "<p class=\"calm\">No alerts: no dead letters, overdue events or paused topics.</p>"
        ));
    }
    Ok(html!("<ul class=\"needs\">{}</ul>", alerts))
}

/// Renders the alert for `count` dead letters, or returns `None` if there are none.
fn dead_letter_alert(view: &View<'_>, count: u64) -> Option<Html> {
    if count == 0 {
        return None;
    }
    let dead_letters = if count > MAX_SCANNED_EVENTS as u64 {
        format!(
            "More than {} dead letters",
            format_number(MAX_SCANNED_EVENTS as u64)
        )
    } else {
        pluralize(count, "dead letter", "dead letters")
    };
    Some(html!(
        "<li class=\"bad\"><p><b>{}</b> to retry or delete.</p>{}</li>",
        dead_letters,
        link_button("View", &view.events_link([("state", "dead")]))
    ))
}

/// Renders the alert for the events that are being retried after the same error.
fn retrying_alert(view: &View<'_>, group: &ErrorGroup) -> Html {
    // Filter the link by topic only if all the retrying events share one topic. An empty topic adds
    // no filter, because links omit empty parameters.
    let topic = match group.retrying_topics {
        1 => group.retrying_topic.as_str(),
        _ => "",
    };
    let text = error_search_text(&group.error);
    let link = view.events_link([("state", "retrying"), topic_param(topic), ("q", &text)]);
    html!(
        "<li><p><b>{}</b> in {}: <q>{}</q></p>{}</li>",
        pluralize(group.retrying, "event is retrying", "events are retrying"),
        describe_set(&group.retrying_topic, group.retrying_topics),
        error_preview(&group.error),
        link_button("View", &link)
    )
}

/// A topic that has had a pending event due for at least [`OVERDUE_AFTER`]. The field order
/// makes the longest overdue sort first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct OverdueTopic<'a> {
    due_since: DateTimeUtc,
    /// The lowest sequence among the topic's pending events that have become due.
    first_sequence: i64,
    name: &'a str,
}

/// Returns up to [`MAX_ALERTS_PER_KIND`] overdue topics that are not paused, longest overdue first.
fn most_overdue_topics<'a>(stats: &'a OutboxStats, pauses: &[TopicPause]) -> Vec<OverdueTopic<'a>> {
    let mut overdue: Vec<_> = stats
        .own_topics()
        .filter(|counts| !pauses.iter().any(|pause| pause.includes(&counts.topic)))
        .filter_map(|counts| {
            Some(OverdueTopic {
                due_since: counts.due_since?,
                first_sequence: counts.first?,
                name: &counts.topic,
            })
        })
        .filter(|topic| topic.due_since + OVERDUE_AFTER <= stats.now)
        .collect();
    overdue.sort_unstable();
    overdue.truncate(MAX_ALERTS_PER_KIND);
    overdue
}

/// Renders the alert for an overdue topic. The alert links to the topic's first pending event. If
/// that event is no longer pending, the alert links to the list of the topic's pending events.
///
/// Returns `None` if the first event failed with one of `reported_errors`, which already have an
/// alert. `stats_time` is when the cached statistics were loaded.
async fn overdue_alert(
    view: &View<'_>,
    topic: OverdueTopic<'_>,
    reported_errors: &[&ErrorGroup],
    stats_time: DateTimeUtc,
) -> Result<Option<Html>, Error> {
    // `first_sequence` comes from the cached statistics, so check that it still identifies the same
    // pending event. The event may have been delivered since. After a failover, a newer event may
    // also have reused the sequence. Such an event has another topic, or was created after
    // `stats_time`.
    let first_event = view
        .admin
        .event_by_sequence(topic.first_sequence)
        .await?
        .filter(|event| {
            event.status == Status::Pending
                && event.topic == topic.name
                && event.created_at <= stats_time
        });
    let error = first_event
        .as_ref()
        .and_then(|event| event.last_error.as_ref());
    if reported_errors
        .iter()
        .any(|group| Some(&group.error) == error)
    {
        return Ok(None);
    }
    let link = match first_event {
        Some(event) => view.link([("event", event.id.to_string().as_str())]),
        None => view.events_link([("state", "pending"), topic_param(topic.name)]),
    };
    Ok(Some(html!(
        "<li><p><b>{}</b> has a backlog: its oldest pending event was due {}.</p>{}</li>",
        topic.name,
        relative_time(topic.due_since, stats_time),
        link_button("Inspect", &link)
    )))
}

/// Renders the summary tiles: pending events, oldest pending age, delivery rate and dead letters.
fn tiles(view: &View<'_>, stats: &OutboxStats) -> Html {
    let retrying: u64 = stats.topics.iter().map(|topic| topic.retrying).sum();
    let at_least = if stats.is_partial() { "at least " } else { "" };
    let oldest = match stats.oldest_pending_age() {
        Some(oldest) if stats.is_partial() => format!("\u{2265} {}", format_duration(oldest)),
        Some(oldest) => format_duration(oldest),
        None => "\u{2013}".to_owned(),
    };
    let events = |state: &str| Some(view.events_link([("state", state)]));
    let pending = format_capped_count(stats.pending, MAX_COUNTED_EVENTS);
    let retrying_note = format!("{at_least}{} retrying", format_number(retrying));
    let dead = stats.dead_letter_count();
    html!(
        "<section class=\"tiles\" aria-label=\"Summary\">{}{}{}{}</section>",
        tile(
            "tile",
            "Pending",
            &pending,
            &retrying_note,
            events("pending")
        ),
        tile(
            "tile",
            "Oldest pending",
            &oldest,
            "time since it was due",
            None
        ),
        rate_tile(view, stats),
        dead_letter_tile(
            dead,
            &format_capped_count(dead, MAX_SCANNED_EVENTS),
            "not retried automatically",
            events("dead")
        )
    )
}

/// Renders the summary tiles of an outbox with subscriptions. They include the subscriptions'
/// backlogs, because a dispatched event is not yet delivered.
fn total_tiles(view: &View<'_>, stats: &OutboxStats, subscriptions: &SubscriptionStats) -> Html {
    let total = subscriptions.total();
    let list = |state: &str| Some(view.events_link([("state", state)]));
    let undispatched = &subscriptions.undispatched;
    let pending_note = format!(
        "in all subscriptions; {} undispatched",
        format_number(undispatched.pending)
    );
    let oldest = total
        .oldest_pending_age
        .map_or_else(|| "\u{2013}".to_owned(), format_duration);
    let dead = total.dead_lettered;
    html!(
        "<section class=\"tiles\" aria-label=\"Summary\">{}{}{}{}</section>",
        tile(
            "tile",
            "Pending",
            &format_number(total.pending),
            &pending_note,
            list("pending")
        ),
        tile(
            "tile",
            "Oldest pending",
            &oldest,
            "in any subscription",
            None
        ),
        rate_tile(view, stats),
        dead_letter_tile(
            dead,
            &format_number(dead),
            "in all subscriptions",
            list("dead")
        )
    )
}

fn rate_tile(view: &View<'_>, stats: &OutboxStats) -> Html {
    let at_least = if stats.omits_old_events {
        "\u{2265} "
    } else {
        ""
    };
    let rate = match stats.delivery_rate() {
        Some(rate) if rate > 0.0 && rate < 10.0 => format!("{at_least}{rate:.1}"),
        Some(rate) => format!("{at_least}{}", format_number(rate.round() as u64)),
        None => "\u{2013}".to_owned(),
    };
    let link = view.events_link([("state", "delivered")]);
    tile(
        "tile",
        "Delivered per minute",
        &rate,
        "5-minute average",
        Some(link),
    )
}

/// Renders the tile for `count` dead letters, shown as `value`.
fn dead_letter_tile(count: u64, value: &str, note: &str, link: Option<String>) -> Html {
    let class = if count > 0 { "tile bad" } else { "tile" };
    tile(class, "Dead letters", value, note, link)
}

fn tile(class: &str, label: &str, value: &str, note: &str, link: Option<String>) -> Html {
    let content = html!(
        "<span>{}</span><strong>{}</strong><small>{}</small>",
        label,
        value,
        note
    );
    match link {
        Some(link) => html!("<a class=\"{}\" href=\"{}\">{}</a>", class, link, content),
        None => html!("<div class=\"{}\">{}</div>", class, content),
    }
}

/// Renders the charts of the last hour, or a note if fewer than two minutes are known.
fn charts(view: &View<'_>, stats: &OutboxStats) -> Html {
    let minutes = &stats.last_hour.minutes;
    if minutes.len() < 2 && stats.last_hour.is_truncated {
        return html!("<p class=\"soft\">No charts, because of the event volume.</p>");
    }
    if minutes.len() < 2 {
        return html!(
            "<p class=\"soft\">No charts yet. Charts require delivered events to be retained for at least a minute.</p>"
        );
    }
    let truncation_note = stats.last_hour.is_truncated.then(|| {
        let minutes = minutes.len();
        format!("Limited to the last {minutes} minutes because of the event volume. ")
    });
    let limit = format_number(MAX_ACTIVITY_SEQUENCES);
    let limit_note = stats.omits_old_events.then(|| match view.subscription() {
        Some(_) => format!("Only deliveries of the outbox's newest {limit} events are counted. "),
        None => format!("Only the newest {limit} deliveries are counted. "),
    });
    let scope_note = view
        .covers_subscriptions()
        .then_some("An event counts once for each of its subscriptions. ");
    html!(
        "<section class=\"charts\" aria-label=\"The last hour\">{}{}{}\
         <p class=\"soft\">{}{}{}Based on retained events. Times are in UTC.</p></section>",
        chart::throughput(minutes),
        chart::backlog(minutes),
        chart::oldest_pending_age(minutes),
        scope_note,
        limit_note,
        truncation_note
    )
}

/// Renders the table of the most frequent errors, or nothing if there are none.
fn top_errors_section(view: &View<'_>, errors: &[ErrorGroup]) -> Html {
    if errors.is_empty() {
        return Html::default();
    }
    let rows = errors.iter().map(|group| {
        let text = error_search_text(&group.error);
        let subscriptions =
            (group.subscriptions.as_ref()).map(|all| describe_set(&all.name, all.count));
        html!(
            "<tr><td class=\"wide error\">{}</td><td class=\"topic\">{}</td>{}{}{}</tr>",
            redact(&group.error),
            describe_set(&group.topic, group.topics),
            topics::subscription_cell(view, subscriptions.map(|text| html!("{}", text))),
            count_cell(
                view,
                None,
                "Retrying",
                group.retrying,
                "retrying",
                ("q", &text)
            ),
            count_cell(view, None, "Dead letters", group.dead, "dead", ("q", &text))
        )
    });
    html!(
        "<section><h2>Top errors</h2><table class=\"counts\"><thead><tr><th>Last error</th><th>Topic</th>{}\
         <th class=\"number\">Retrying</th><th class=\"number\">Dead letters</th></tr></thead><tbody>{}</tbody></table></section>",
        topics::subscription_heading(view),
        rows.collect::<Html>()
    )
}
