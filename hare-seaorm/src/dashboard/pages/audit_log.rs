//! The overview page for `hare_history`, the audit log of row changes. The table's events are never
//! delivered, so the page has no backlog, alerts or actions.

use axum::http::StatusCode;
use chrono::Utc;
use sea_orm::prelude::DateTimeUtc;

use super::events::event_row;
use crate::admin::RecordedChanges;
use crate::dashboard::format::{absolute_time, format_capped_count, relative_time};
use crate::dashboard::html::{Html, html};
use crate::dashboard::view::{Reply, Tab, View};
use crate::dashboard::widgets::link_button;
use crate::error::Error;
use crate::store::inspect::search::SearchFilter;
use crate::store::inspect::statistics::MAX_COUNTED_EVENTS;

const MAX_CHANGES_ON_OVERVIEW: usize = 10;

/// Renders the overview of an audit log table: a summary and the latest changes.
pub(super) async fn page(view: &View<'_>) -> Result<Reply, Error> {
    let store = view.admin.store()?;
    let recorded = view
        .outbox
        .audit_log_cache
        .get_or_load(store.count_recorded())
        .await?;
    let unfiltered = SearchFilter::default();
    let latest = view
        .admin
        .search(&unfiltered, MAX_CHANGES_ON_OVERVIEW)
        .await?;
    let now = Utc::now();
    let rows: Html = latest
        .events
        .iter()
        .map(|hit| event_row(view, hit, now, None))
        .collect();
    let list = if recorded.count == 0 && rows.is_empty() {
        html!("<p class=\"none\">No changes have been recorded.</p>")
    } else {
        html!(
            "<section><h2>Latest changes</h2><div class=\"events\">{}</div>\
             <p class=\"pages\">{}</p></section>",
            rows,
            link_button("View all changes", &view.events_link([]))
        )
    };
    let body = html!(
        "<h1 class=\"hidden\">Overview</h1><div id=\"overview\" data-live>\
         <p class=\"calm\">This table is an audit log. Its events are stored and never delivered.</p>\
         {}{}</div>",
        tiles(view, &recorded, now),
        list
    );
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
    let time_tile = |label: &str, time: Option<DateTimeUtc>| {
        html!(
            "<div class=\"tile\"><span>{}</span><strong>{}</strong><small>{}</small></div>",
            label,
            time.map_or_else(|| html!("\u{2013}"), |time| relative_time(time, now)),
            time.map(|time| html!("{} UTC", absolute_time(time)))
        )
    };
    let note = if recorded.count > MAX_COUNTED_EVENTS as u64 {
        "run hare-outbox status for the exact number"
    } else {
        "in all topics"
    };
    html!(
        "<section class=\"tiles three\" aria-label=\"Summary\"><a class=\"tile\" href=\"{}\">\
         <span>Recorded changes</span><strong>{}</strong><small>{}</small></a>{}{}</section>",
        view.events_link([]),
        format_capped_count(recorded.count, MAX_COUNTED_EVENTS),
        note,
        time_tile("Oldest change", recorded.oldest_at),
        time_tile("Newest change", recorded.newest_at)
    )
}
