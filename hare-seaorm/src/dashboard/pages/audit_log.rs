//! The overview page for `hare_history`, the audit log of row changes. The table's events are never
//! delivered, so the page has no backlog, alerts or actions.

use axum::http::StatusCode;
use chrono::Utc;
use maud::{Html, html};
use sea_orm::prelude::DateTimeUtc;

use super::events::event_row;
use crate::admin::RecordedChanges;
use crate::dashboard::format::{absolute_time, format_capped_count, relative_time};
use crate::dashboard::view::{Reply, Tab, View};
use crate::dashboard::widgets::link_button;
use crate::error::Error;
use crate::store::inspect::search::SearchFilter;
use crate::store::inspect::statistics::MAX_COUNTED_EVENTS;

const MAX_CHANGES_ON_OVERVIEW: usize = 10;

/// Renders the overview of an audit log table: a summary and the latest changes.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let (admin, cache) = (&view.admin, &view.outbox.audit_log_cache);
    let recorded = cache.get_or_load(admin.store()?.count_recorded()).await?;
    let unfiltered = SearchFilter::default();
    let latest = admin.search(&unfiltered, MAX_CHANGES_ON_OVERVIEW).await?;
    let now = Utc::now();
    let body = html! {
        h1.hidden { "Overview" }
        div id="overview" data-live {
            p.calm { "This table is an audit log. Its events are stored and never delivered." }
            (tiles(view, &recorded, now))
            @if recorded.count == 0 && latest.events.is_empty() {
                p.none { "No changes have been recorded." }
            } @else {
                section {
                    h2 { "Latest changes" }
                    div.events { @for hit in &latest.events { (event_row(view, hit, now, false)) } }
                    p.pages { (link_button("View all changes", &view.events_link([]))) }
                }
            }
        }
    };
    Ok(view.page(Tab::Overview, "Overview", body))
}

/// Returns the error page for an attempt to retry, delete, pause or resume.
pub(super) fn reject_action(view: &View<'_>) -> Reply {
    view.error_page(
        StatusCode::BAD_REQUEST,
        "Not available for an audit log",
        "No changes were made. The events of an audit log are never delivered, so they cannot be \
         retried or paused. To delete old events, call `history::cleanup`.",
    )
}

/// Renders the summary tiles: the number of changes, and the times of the oldest and the newest.
fn tiles(view: &View<'_>, recorded: &RecordedChanges, now: DateTimeUtc) -> Html {
    let note = if recorded.count > MAX_COUNTED_EVENTS as u64 {
        "run hare-outbox status for the exact number"
    } else {
        "in all topics"
    };
    let times = [
        ("Oldest change", recorded.oldest_at),
        ("Newest change", recorded.newest_at),
    ];
    html! {
        section.tiles.three aria-label="Summary" {
            a.tile href=(view.events_link([])) {
                span { "Recorded changes" }
                strong { (format_capped_count(recorded.count, MAX_COUNTED_EVENTS)) }
                small { (note) }
            }
            @for (label, time) in times {
                div.tile {
                    span { (label) }
                    @if let Some(time) = time {
                        strong { (relative_time(time, now)) } small { (absolute_time(time)) }
                    } @else {
                        strong { "\u{2013}" } small {}
                    }
                }
            }
        }
    }
}
