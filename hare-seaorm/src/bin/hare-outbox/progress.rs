//! Progress output on standard error: a bar or spinner on a terminal, and periodic lines elsewhere.

use std::cell::RefCell;
use std::pin::pin;
use std::time::Duration;

use indicatif::style::TemplateError;
use indicatif::{ProgressBar, ProgressStyle};

use crate::terminal::write_stderr;
use crate::text::format_duration;

/// The time between two progress lines if standard error is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

thread_local! {
    /// The latest progress bar. The program's runtime has a single thread.
    static BAR: RefCell<ProgressBar> = RefCell::new(ProgressBar::hidden());
}

/// Writes `text` to standard error without garbling a progress bar.
pub(crate) fn write_above_bar(text: &str) {
    BAR.with_borrow(|bar| bar.suspend(|| write_stderr(text)));
}

/// Starts a spinner, which is only drawn on a terminal.
pub(crate) fn spinner(message: &'static str) -> ProgressBar {
    let bar = ProgressBar::new_spinner().with_message(message);
    bar.enable_steady_tick(Duration::from_millis(100));
    bar
}

/// Returns a bar that counts to `total`, as in "5 of 9 deleted" for the participle `done`.
pub(crate) fn counting_bar(
    message: &'static str,
    done: &str,
    total: u64,
) -> Result<ProgressBar, TemplateError> {
    let template = format!("{{wide_bar}} {{human_pos}} of {{human_len}} {done}, {{eta}} remaining");
    let style = ProgressStyle::with_template(&template)?;
    Ok(ProgressBar::new(total)
        .with_style(style)
        .with_message(message))
}

/// Awaits `work` and then clears `bar`. Without a terminal, prints the bar's message periodically.
pub(crate) async fn with_progress<W: IntoFuture>(bar: &ProgressBar, work: W) -> W::Output {
    BAR.set(bar.clone());
    let print_progress = || {
        if bar.is_hidden() {
            let elapsed = format_duration(bar.elapsed());
            write_stderr(&format!("{} ({elapsed} elapsed)\n", bar.message()));
        }
    };
    let result = report_until_done(work, LOG_INTERVAL, print_progress).await;
    bar.finish_and_clear();
    result
}

/// Awaits `work`, and calls `report` after each `interval` in which it has not finished.
async fn report_until_done<W: IntoFuture>(
    work: W,
    interval: Duration,
    mut report: impl FnMut(),
) -> W::Output {
    let mut work = pin!(work.into_future());
    loop {
        match tokio::time::timeout(interval, work.as_mut()).await {
            Ok(result) => return result,
            Err(_) => report(),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Notify;

    use super::*;

    #[tokio::test]
    async fn progress_is_reported_until_the_work_is_done() {
        let reported = Notify::new();
        let work = async {
            reported.notified().await;
            reported.notified().await;
            "done"
        };
        let result =
            report_until_done(work, Duration::from_millis(1), || reported.notify_one()).await;
        assert_eq!(result, "done");
    }
}
