//! Per-minute charts of the last hour, as inline SVG.
//!
//! A chart is [`HEIGHT`] units high and [`MINUTE_WIDTH`] units wide per minute, and is stretched to
//! fill its container. Its values are also included as text, for screen readers.

use std::time::Duration;

use chrono::DateTime;
use maud::{Html, html};

use super::format::{format_duration, format_number};
use super::stats::MinuteStats;

const HEIGHT: u64 = 100;
const MINUTE_WIDTH: usize = 10;

/// Renders the events per minute: delivered events as bars, and written events as a line.
pub(super) fn throughput(minutes: &[MinuteStats]) -> Html {
    let peak = |minute: &MinuteStats| minute.written.max(minute.delivered);
    let max = minutes.iter().map(peak).max().unwrap_or(0);
    let plot = html! {
        @for (index, minute) in minutes.iter().enumerate() {
            @let height = scale(minute.delivered, max);
            rect.bar x=(index * MINUTE_WIDTH + 1) y=(HEIGHT - height) width=(MINUTE_WIDTH - 2)
                height=(height) {}
        }
        path.line d={ "M" (step_path(minutes.iter().map(|minute| minute.written), max)) } {}
    };
    let tooltip = |minute: &MinuteStats| {
        let written = format_number(minute.written);
        let delivered = format_number(minute.delivered);
        format!("{delivered} delivered, {written} written")
    };
    let title = "Events per minute";
    let legend = html! { i.bars {} "delivered " i.lines {} "written, " };
    figure_element(minutes, title, legend, &format_number(max), plot, tooltip)
}

/// Renders the number of pending events. Returns `None` if that number is unknown for any minute.
pub(super) fn backlog(minutes: &[MinuteStats]) -> Option<Html> {
    let is_known = minutes.iter().all(|minute| minute.pending.is_some());
    let pending = |minute: &MinuteStats| minute.pending.unwrap_or(0);
    is_known.then(|| area_chart(minutes, "Pending", pending, format_number, " pending"))
}

/// Renders how long the oldest pending event had been due at the end of each minute.
pub(super) fn oldest_pending_age(minutes: &[MinuteStats]) -> Html {
    let format_age = |seconds| format_duration(Duration::from_secs(seconds));
    let age = |minute: &MinuteStats| minute.oldest_age_secs;
    area_chart(minutes, "Oldest pending", age, format_age, "")
}

/// Renders one `value` per minute as a line with the area below it filled.
fn area_chart(
    minutes: &[MinuteStats],
    title: &str,
    value: fn(&MinuteStats) -> u64,
    format_value: fn(u64) -> String,
    tooltip_suffix: &str,
) -> Html {
    let max = minutes.iter().map(value).max().unwrap_or(0);
    let path = step_path(minutes.iter().map(value), max);
    let width = minutes.len() * MINUTE_WIDTH;
    let plot = html! {
        path.area d={ "M0 " (HEIGHT) "L" (path) "L" (width) " " (HEIGHT) "Z" } {}
        path.line d={ "M" (path) } {}
    };
    let tooltip = |minute: &MinuteStats| format_value(value(minute)) + tooltip_suffix;
    let max_label = format_value(max);
    figure_element(minutes, title, Html::default(), &max_label, plot, tooltip)
}

/// Returns SVG path data for a step line with one horizontal segment per value. The caller must
/// prepend the first command, `M` or `L`.
fn step_path(values: impl Iterator<Item = u64>, max: u64) -> String {
    let segments = values.enumerate().map(|(index, value)| {
        let x = index * MINUTE_WIDTH;
        let y = HEIGHT - scale(value, max);
        format!("{} {y}L{} {y}", x, x + MINUTE_WIDTH)
    });
    segments.collect::<Vec<_>>().join("L")
}

/// Converts `value` to a height in chart units, such that `max` ends just below the top. A nonzero
/// value is at least 2 units high, so that it stays visible.
fn scale(value: u64, max: u64) -> u64 {
    if value == 0 || max == 0 {
        return 0;
    }
    (value.saturating_mul(HEIGHT - 4) / max).clamp(2, HEIGHT)
}

/// Wraps the SVG shapes in `plot` in a `<figure>` with a caption, a time axis, and a tooltip for
/// each minute.
fn figure_element(
    minutes: &[MinuteStats],
    title: &str,
    legend: Html,
    max_label: &str,
    plot: Html,
    tooltip: impl Fn(&MinuteStats) -> String,
) -> Html {
    let middle = minutes.get(minutes.len() / 2).filter(|_| minutes.len() > 2);
    let current = minutes.last().map(&tooltip).unwrap_or_default();
    html! {
        figure {
            figcaption { (title) span.soft { (legend) "max " (max_label) } }
            svg viewBox={ "0 0 " (minutes.len() * MINUTE_WIDTH) " " (HEIGHT) }
                preserveAspectRatio="none" role="img"
                aria-label={ (title) " in the last hour; now " (current) } {
                (plot)
                @for (index, minute) in minutes.iter().enumerate() {
                    rect.point x=(index * MINUTE_WIDTH) y="0" width=(MINUTE_WIDTH) height=(HEIGHT) {
                        title { (time_of_day(minute)) ": " (tooltip(minute)) }
                    }
                }
            }
            div.axis aria-hidden="true" {
                @for minute in [minutes.first(), middle, minutes.last()].into_iter().flatten() {
                    span { (time_of_day(minute)) }
                }
            }
        }
    }
}

/// Formats the start of `minute` as `HH:MM` in UTC.
fn time_of_day(minute: &MinuteStats) -> String {
    let time = DateTime::from_timestamp(minute.epoch_minute * 60, 0).unwrap_or_default();
    time.format("%H:%M").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_maximum_fills_the_chart_and_small_values_stay_visible() {
        assert_eq!(
            [0, 1, 500, 1000].map(|value| scale(value, 1000)),
            [0, 2, 48, 96]
        );
        assert_eq!(scale(0, 0), 0);
        assert_eq!(step_path([1, 0].into_iter(), 1), "0 4L10 4L10 100L20 100");
    }

    #[test]
    fn the_backlog_chart_is_omitted_if_the_backlog_is_unknown() {
        let minute = MinuteStats {
            written: 3,
            delivered: 2,
            ..MinuteStats::default()
        };
        assert!(backlog(&[minute]).is_none());
        let shown = throughput(&[minute]).into_string();
        assert!(
            shown.contains("<title>00:00: 2 delivered, 3 written</title>"),
            "{shown}"
        );
    }
}
