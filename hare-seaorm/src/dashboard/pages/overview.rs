//! The overview page: alerts, summary tiles, charts, top errors and the most urgent topics.
//!
//! The same page serves an outbox with all its subscriptions, and each of them.

use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;

use super::filters::{error_search_text, topic_param};
use super::topics::{self, count_cell};
use super::{outages, subscription_alerts, subscriptions};
use crate::admin::obstacles::Obstacles;
use crate::admin::search::MAX_ACTIVITY_SEQUENCES;
use crate::admin::{ListedEvent, TopicPause, WaitsFor};
use crate::dashboard::chart;
use crate::dashboard::format::{
    describe_set, error_preview, format_capped_count, format_duration, format_number, pluralize,
    relative_time,
};
use crate::dashboard::stats::{OVERDUE_AFTER, OutboxStats};
use crate::dashboard::subscription_stats::SubscriptionStats;
use crate::dashboard::view::{Reply, Scope, Tab, View};
use crate::dashboard::widgets::{alert_list, link_button};
use crate::error::Error;
use crate::event::topics::TopicPattern;
use crate::logs::redaction::redact;
use crate::store::inspect::statistics::{ErrorGroup, MAX_COUNTED_EVENTS, MAX_SCANNED_EVENTS};
use crate::store::sql::conventions::last_error::is_outage;

/// The maximum number of alerts of one kind. Retrying events and overdue topics each have this
/// limit.
const MAX_ALERTS_PER_KIND: usize = 3;

/// The maximum number of overdue topics that are considered for an alert.
const MAX_INSPECTED_TOPICS: usize = 10;

/// Renders the overview. The statistics may come from the cache, but the selected queue's pauses
/// are always current.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let stats = view.stats().await?;
    let obstacles = view.admin.obstacles().await?;
    let all = match view.scope {
        Scope::DirectOutbox => None,
        _ => Some(view.outbox.subscriptions(&view.admin).await?),
    };
    let all = all.as_deref();
    let alerts = alerts_section(view, &stats, all, &obstacles).await?;
    let body = html! {
        h1.hidden { "Overview" }
        (view.subscription_filter(&[]))
        div id="overview" data-live {
            (alerts)
            @match (all, view.subscription()) {
                (None, _) => (tiles(view, &stats)),
                (Some(all), None) => {
                    (total_tiles(view, &stats, all))
                    (subscriptions::overview_section(view, all))
                }
                (Some(all), Some(selected)) => {
                    (tiles(view, &stats))
                    @if let Some(state) = all.get(selected.id) {
                        (subscriptions::details_section(view, state))
                    }
                }
            }
            (charts(view, &stats))
            (top_errors_section(view, &stats.top_errors))
            (topics::overview_section(view, &stats, &obstacles))
        }
    };
    Ok(view.page(Tab::Overview, "Overview", body))
}

/// Renders the alerts for subscriptions, outages, dead letters, retrying events, overdue topics and
/// pauses, or a note that there are none. The alerts for subscriptions summarise their events and
/// pauses, so the others cover only the selected queue.
async fn alerts_section(
    view: &View<'_>,
    stats: &OutboxStats,
    subscriptions: Option<&SubscriptionStats>,
    obstacles: &Obstacles,
) -> Result<Html, Error> {
    let mut pauses = obstacles.pauses.clone();
    pauses.retain(|pause| !view.covers_subscriptions() || pause.subscription.is_none());
    let retrying: Vec<_> = stats
        .top_errors
        .iter()
        .filter(|group| group.subscriptions.is_none())
        .filter(|group| group.retrying > 0 && !is_outage(Some(&group.error)))
        .take(MAX_ALERTS_PER_KIND)
        .collect();
    let mut overdue = Vec::new();
    let selected = subscriptions
        .zip(view.subscription())
        .and_then(|(all, it)| all.get(it.id));
    let is_unserved = selected.is_some_and(|state| state.backlog.is_unserved);
    for topic in most_overdue_topics(stats, &pauses) {
        if is_unserved || overdue.len() == MAX_ALERTS_PER_KIND {
            break;
        }
        overdue.extend(overdue_alert(view, obstacles, topic, &retrying, stats.now).await?);
    }
    // Pauses have their own alerts, and so have the events that wait for a dispatch.
    let is_lag_explained = |name: &str| {
        !stats.is_partial()
            && (stats.topics.iter())
                .filter(|it| it.subscription.as_deref() == Some(name))
                .filter(|it| {
                    it.due_since
                        .is_some_and(|since| since + OVERDUE_AFTER <= stats.now)
                })
                .map(|it| TopicPattern::Name(it.topic.clone()))
                .all(|topic| !obstacles.pauses_of(Some(name), &topic).is_empty())
    };
    let alerts = html! {
        @if let Some(all) = subscriptions {
            (subscription_alerts::overview_alerts(view, all, is_lag_explained, stats.now))
        }
        @for outage in &stats.outages { (outages::alert(view, None, outage, stats.now)) }
        (dead_letter_alert(view, stats.dead_letter_count()))
        @for group in retrying { (retrying_alert(view, group)) }
        @for alert in overdue { (alert) }
        (topics::pause_alerts(view, &pauses, stats.now))
        @if stats.is_partial() {
            li {
                p {
                    b { "The backlog is large." } " Alerts cover only "
                    (format_number(MAX_SCANNED_EVENTS as u64)) " of the pending events."
                }
            }
        }
    };
    let calm = html! { p.calm { "No alerts: no dead letters, overdue events or paused topics." } };
    Ok(alert_list(alerts).unwrap_or(calm))
}

/// Renders the alert for `count` dead letters, if there are any.
fn dead_letter_alert(view: &View<'_>, count: u64) -> Html {
    let counted = count.min(MAX_SCANNED_EVENTS as u64);
    html! {
        @if count > 0 {
            li.bad {
                p {
                    b {
                        @if count > counted { "More than " }
                        (pluralize(counted, "dead letter", "dead letters"))
                    }
                    " to retry or delete."
                }
                (link_button("View", &view.events_link([("state", "dead")])))
            }
        }
    }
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
    html! {
        li {
            p {
                b { (pluralize(group.retrying, "event is retrying", "events are retrying")) }
                " in " (describe_set(&group.retrying_topic, group.retrying_topics)) ": "
                q { (error_preview(&group.error)) }
            }
            (link_button("View", &link))
        }
    }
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

/// Returns up to [`MAX_INSPECTED_TOPICS`] overdue topics that are not paused, oldest first.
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
    overdue.truncate(MAX_INSPECTED_TOPICS);
    overdue
}

/// Renders the alert for an overdue topic. The alert links to the topic's first pending event. If
/// that event is no longer pending, the alert links to the list of the topic's pending events.
///
/// Returns `None` if the reason why the first event waits has an alert of its own, as
/// `reported_errors` do. `stats_time` is when the cached statistics were loaded.
async fn overdue_alert(
    view: &View<'_>,
    obstacles: &Obstacles,
    topic: OverdueTopic<'_>,
    reported_errors: &[&ErrorGroup],
    stats_time: DateTimeUtc,
) -> Result<Option<Html>, Error> {
    // `first_sequence` comes from the cached statistics, so check that it still identifies the same
    // pending event. The event may have been delivered since. After a failover, a newer event may
    // also have reused the sequence. Such an event has another topic, or was created after
    // `stats_time`.
    let first = (view
        .admin
        .pending_by_sequence(obstacles, topic.first_sequence)
        .await?)
        .filter(|(event, _)| event.topic == topic.name && event.created_at <= stats_time);
    let has_alert = |(event, reason): &(ListedEvent, WaitsFor)| {
        let (event, reason) = match reason {
            WaitsFor::Earlier { event, waits_for } => (&**event, &**waits_for),
            _ => (event, reason),
        };
        match reason {
            WaitsFor::Receiver { other_topic, .. } => other_topic.is_none(),
            WaitsFor::Relay | WaitsFor::Outcome { .. } | WaitsFor::Time { .. } => {
                (reported_errors.iter()).any(|it| Some(&it.error) == event.last_error.as_ref())
            }
            WaitsFor::Subscription { .. } => false,
            _ => true,
        }
    };
    let link = match first {
        Some(first) if has_alert(&first) => return Ok(None),
        Some((event, _)) => view.link([("event", event.id.to_string().as_str())]),
        None => view.events_link([("state", "pending"), topic_param(topic.name)]),
    };
    Ok(Some(html! {
        li {
            p {
                b { (topic.name) } " has a backlog: its oldest pending event was due "
                (relative_time(topic.due_since, stats_time)) "."
            }
            (link_button("Inspect", &link))
        }
    }))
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
    let pending = format_capped_count(stats.pending, MAX_COUNTED_EVENTS);
    let retrying_note = format!("{at_least}{} retrying", format_number(retrying));
    let dead = format_capped_count(stats.dead_letter_count(), MAX_SCANNED_EVENTS);
    html! {
        section.tiles aria-label="Summary" {
            (tile(view, "Pending", &pending, &retrying_note, Some("pending")))
            (tile(view, "Oldest pending", &oldest, "time since it was due", None))
            (rate_tile(view, stats))
            (tile(view, "Dead letters", &dead, "not retried automatically", Some("dead")))
        }
    }
}

/// Renders the summary tiles of an outbox with subscriptions. They include the subscriptions'
/// backlogs, because a dispatched event is not yet delivered.
fn total_tiles(view: &View<'_>, stats: &OutboxStats, subscriptions: &SubscriptionStats) -> Html {
    let total = subscriptions.total();
    let undispatched = format_number(subscriptions.undispatched.pending);
    let pending_note = format!("in all subscriptions; {undispatched} undispatched");
    let oldest = (total.oldest_pending_age).map_or_else(|| "\u{2013}".to_owned(), format_duration);
    let [pending, dead] = [total.pending, total.dead_lettered].map(format_number);
    html! {
        section.tiles aria-label="Summary" {
            (tile(view, "Pending", &pending, &pending_note, Some("pending")))
            (tile(view, "Oldest pending", &oldest, "in any subscription", None))
            (rate_tile(view, stats))
            (tile(view, "Dead letters", &dead, "in all subscriptions", Some("dead")))
        }
    }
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
    let note = "5-minute average";
    tile(view, "Delivered per minute", &rate, note, Some("delivered"))
}

/// Renders a summary tile, which links to the events in `state`. It is red if it has dead letters.
fn tile(view: &View<'_>, label: &str, value: &str, note: &str, state: Option<&str>) -> Html {
    let content = html! { span { (label) } strong { (value) } small { (note) } };
    html! {
        @if let Some(state) = state {
            @let link = view.events_link([("state", state)]);
            a.tile.bad[state == "dead" && value != "0"] href=(link) { (content) }
        } @else {
            div.tile { (content) }
        }
    }
}

/// Renders the charts of the last hour, or a note if fewer than two minutes are known.
fn charts(view: &View<'_>, stats: &OutboxStats) -> Html {
    let minutes = &stats.last_hour.minutes;
    let limit = format_number(MAX_ACTIVITY_SEQUENCES);
    html! {
        @if minutes.len() >= 2 {
            section.charts aria-label="The last hour" {
                (chart::throughput(minutes))
                (chart::backlog(minutes).unwrap_or_default())
                (chart::oldest_pending_age(minutes))
                p.soft {
                    @if view.covers_subscriptions() {
                        "An event counts once for each of its subscriptions. "
                    }
                    @if stats.omits_old_events && view.subscription().is_some() {
                        "Only deliveries of the outbox's newest " (limit) " events are counted. "
                    } @else if stats.omits_old_events {
                        "Only the newest " (limit) " deliveries are counted. "
                    }
                    @if stats.last_hour.is_truncated {
                        "Limited to the last " (minutes.len())
                        " minutes because of the event volume. "
                    }
                    "Based on retained events. Times are in UTC."
                }
            }
        } @else if stats.last_hour.is_truncated {
            p.soft { "No charts, because of the event volume." }
        } @else {
            p.soft {
                "No charts yet. Charts require delivered events to be retained for at least a \
                 minute."
            }
        }
    }
}

/// Renders the table of the most frequent errors, or nothing if there are none.
fn top_errors_section(view: &View<'_>, errors: &[ErrorGroup]) -> Html {
    if errors.is_empty() {
        return Html::default();
    }
    html! {
        section {
            h2 { "Top errors" }
            table.counts {
                thead {
                    tr {
                        th { "Last error" } th { "Topic" }
                        @if view.covers_subscriptions() { th { "Subscription" } }
                        th.number { "Retrying" } th.number { "Dead letters" }
                    }
                }
                tbody { @for group in errors { (error_row(view, group)) } }
            }
        }
    }
}

fn error_row(view: &View<'_>, group: &ErrorGroup) -> Html {
    let text = error_search_text(&group.error);
    let subscriptions =
        (group.subscriptions.as_ref()).map(|all| html! { (describe_set(&all.name, all.count)) });
    html! {
        tr {
            td.wide.error { (redact(&group.error)) }
            td.topic { (describe_set(&group.topic, group.topics)) }
            (topics::subscription_cell(view, subscriptions))
            (count_cell(view, None, "Retrying", group.retrying, "retrying", ("q", &text)))
            (count_cell(view, None, "Dead letters", group.dead, "dead", ("q", &text)))
        }
    }
}
