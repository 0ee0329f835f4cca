//! Prints the results of commands to standard output, as text or, with `--json`, as JSON lines.

use std::cell::Cell;
use std::collections::{BTreeMap, HashSet};
use std::io::{self, Write};
use std::time::Duration;

use hare_seaorm::admin::{
    AuditLogStatus, Counts, EventInSubscription, ListedEvent, Outage, OutboxStatus,
    RecordedChanges, RetryingEvent, ShownDeadLetter, ShownEvent, Stage, SubscriptionState,
    SubscriptionStatus, TopicPause, WaitsFor,
};
use hare_seaorm::capture::Report;
use hare_seaorm::outbox::{self, DeadLetter, Status};
use serde::Serialize;
use uuid::Uuid;

use crate::json::{Breakdown, StatusLine, SubscriptionLine, TailLine};
use crate::outages::{describe_outage, of_subscription};
use crate::terminal::write_stderr;
use crate::text::{
    counted, describe_disabled, format_duration, format_time, last_error_suffix, sanitize,
    sanitize_error, sanitize_or_dash, time_or_dash, truncate,
};
use crate::waits::explain_wait;

/// Stands for the outbox table in a column of subscription names.
const UNDISPATCHED: &str = "(undispatched)";

/// The columns of `status` that [`count_cells`] fills.
const COUNT_COLUMNS: [&str; 7] = [
    "PENDING",
    "OLDEST",
    "IN-FLIGHT",
    "SCHEDULED",
    "RETRYING",
    "BLOCKED",
    "DEAD-LETTERS",
];

/// The cells of one line of a table.
type Row = Vec<String>;

/// How many events a replay delivered, and how many it skipped because their data had been erased.
///
/// The field names appear in the `--json` output and must not change.
#[derive(Serialize)]
pub(crate) struct ReplayCounts {
    pub(crate) replayed: u64,
    pub(crate) skipped: u64,
}

impl ReplayCounts {
    /// Returns the counts as a sentence, such as `Replayed 3 events`.
    pub(crate) fn summary(&self) -> String {
        let replayed = counted(self.replayed, "event");
        if self.skipped == 0 {
            return format!("Replayed {replayed}");
        }
        let skipped = counted(self.skipped, "erased event");
        format!("Replayed {replayed} and skipped {skipped}")
    }
}

/// How many events a cleanup deleted, or would delete. A count is `None` if the user did not select
/// that kind of event.
///
/// The field names appear in the `--json` output and must not change.
#[derive(Serialize)]
pub(crate) struct CleanupCounts {
    pub(crate) published: Option<u64>,
    pub(crate) dead_lettered: Option<u64>,
    pub(crate) dry_run: bool,
}

impl CleanupCounts {
    /// Returns a phrase such as `3 dead letters` for each count that is set.
    pub(crate) fn descriptions(&self) -> Vec<String> {
        let published = self.published.map(|it| counted(it, "delivered event"));
        let dead_lettered = self.dead_lettered.map(|it| counted(it, "dead letter"));
        published.into_iter().chain(dead_lettered).collect()
    }
}

/// Prints results in the format that the user selected.
pub(crate) struct Output {
    /// Whether to print JSON lines instead of text.
    pub(crate) json: bool,
    /// The name of the outbox table, as passed to `--table`.
    pub(crate) table: String,
    pub(crate) is_audit_log: bool,
    /// Set once the reader has closed standard output, as in `hare-outbox tail | head`.
    pub(crate) is_stdout_closed: Cell<bool>,
}

impl Output {
    /// Prints an outbox's backlog: a row for each topic if `by_topic` is set, and then the total.
    /// If the outbox has subscriptions, a second table breaks the total down.
    pub(crate) fn print_status(&self, status: &OutboxStatus, by_topic: bool) -> io::Result<()> {
        let rows = status_rows(&status.topics, &status.total, by_topic);
        let has_subscriptions = !status.subscriptions.is_empty();
        if self.json {
            for (topic, counts) in rows {
                let has_topic = |outage: &&Outage| {
                    topic.is_none_or(|topic| outage.topics.iter().any(|known| known == topic))
                };
                let breakdown = (has_subscriptions && topic.is_none()).then_some(Breakdown {
                    undispatched: status.undispatched,
                    subscriptions: &status.subscriptions,
                    unsubscribed_topics: &status.unsubscribed_topics,
                });
                self.print_json(&StatusLine {
                    outbox: &self.table,
                    topic,
                    counts: *counts,
                    outages: status.outages.iter().filter(has_topic).collect(),
                    breakdown,
                    ..StatusLine::default()
                })?;
            }
        } else {
            let mut table = vec![join_cells(["TOPIC"], COUNT_COLUMNS)];
            for (topic, counts) in rows {
                let topic = topic.map_or_else(|| "(all)".to_owned(), sanitize);
                table.push(join_cells([topic], count_cells(counts)));
            }
            self.print_rows(&table)?;
            if has_subscriptions {
                self.print_breakdown(status)?;
            }
            self.print_outages(&status.outages)?;
            if !status.outages.is_empty() {
                self.print_line(
                    "An outage delays all pending events of its receiver. RETRYING counts only \
                     those that were sent, and BLOCKED those behind them.",
                )?;
            }
        }
        warn_about_unserved(status.subscriptions.iter().map(|it| &it.subscription));
        Ok(())
    }

    fn print_outages(&self, outages: &[Outage]) -> io::Result<()> {
        if !outages.is_empty() {
            self.print_line("")?;
        }
        // The errors of one receiver can differ, for example in a request id.
        let mut receivers = HashSet::new();
        for outage in outages {
            if receivers.insert((&outage.subscription, &outage.topics)) {
                self.print_line(&format!("Unavailable: {}", describe_outage(outage)))?;
            }
        }
        Ok(())
    }

    fn print_breakdown(&self, breakdown: &OutboxStatus) -> io::Result<()> {
        let mut table = vec![
            join_cells(["SUBSCRIPTION", "STATE"], COUNT_COLUMNS),
            join_cells([UNDISPATCHED, "-"], count_cells(&breakdown.undispatched)),
        ];
        for listed in &breakdown.subscriptions {
            let name = sanitize(&listed.subscription.name);
            let state = state_cell(&listed.subscription, &breakdown.outages);
            table.push(join_cells([&*name, state], count_cells(&listed.counts)));
        }
        self.print_line("")?;
        self.print_rows(&table)?;
        self.print_disabled(breakdown.subscriptions.iter().map(|it| &it.subscription))?;
        self.print_unsubscribed(&breakdown.unsubscribed_topics)
    }

    fn print_disabled<'a>(
        &self,
        all: impl Iterator<Item = &'a SubscriptionStatus>,
    ) -> io::Result<()> {
        all.filter_map(describe_disabled)
            .try_for_each(|text| self.print_line(&format!("\n{text}")))
    }

    fn print_unsubscribed(&self, topics: &BTreeMap<String, u64>) -> io::Result<()> {
        const MAX_TOPICS: usize = 20;
        if topics.is_empty() {
            return Ok(());
        }
        let shown = topics.iter().take(MAX_TOPICS);
        let items = shown.map(|(topic, events)| format!("{} ({events})", sanitize(topic)));
        let mut list = Vec::from_iter(items).join(", ");
        if topics.len() > MAX_TOPICS {
            list += ", and more (see --json)";
        }
        self.print_line(&format!("\nRecent topics with no subscription: {list}"))
    }

    pub(crate) fn print_subscriptions(
        &self,
        subscriptions: &[SubscriptionStatus],
        outages: &[Outage],
    ) -> io::Result<()> {
        if self.json {
            for subscription in subscriptions {
                let outages = of_subscription(outages, &subscription.name).collect();
                self.print_json(&SubscriptionLine {
                    subscription,
                    outages,
                })?;
            }
        } else {
            let header = [
                "NAME",
                "STATE",
                "PENDING",
                "LAG",
                "DEAD-LETTERS",
                "LAST-SERVED",
                "TOPICS",
            ];
            let to_cells = |subscription: &SubscriptionStatus| {
                [
                    sanitize(&subscription.name),
                    state_cell(subscription, outages).to_owned(),
                    subscription.pending.to_string(),
                    duration_or_dash(subscription.lag),
                    subscription.dead_lettered.to_string(),
                    time_or_dash(subscription.served_at),
                    truncate(&sanitize(&subscription.topics.join(", "))),
                ]
            };
            self.print_table(header, subscriptions.iter().map(to_cells))?;
            self.print_disabled(subscriptions.iter())?;
            self.print_outages(outages)?;
        }
        warn_about_unserved(subscriptions.iter());
        Ok(())
    }

    /// Prints an audit log's counts: a row for each topic if `by_topic` is set, and then the total.
    pub(crate) fn print_audit_log_status(
        &self,
        status: &AuditLogStatus,
        by_topic: bool,
    ) -> io::Result<()> {
        let rows = status_rows(&status.topics, &status.total, by_topic);
        if self.json {
            for (topic, changes) in rows {
                self.print_json(&StatusLine {
                    outbox: &self.table,
                    topic,
                    audit_log: true,
                    changes: Some(changes),
                    ..StatusLine::default()
                })?;
            }
            return Ok(());
        }
        write_stderr(&format!(
            "note: `{}` is an audit log; its events are stored and never delivered\n",
            sanitize(&self.table)
        ));
        let to_cells = |(topic, changes): (Option<&str>, &RecordedChanges)| {
            [
                topic.map_or_else(|| "(all)".to_owned(), sanitize),
                changes.count.to_string(),
                time_or_dash(changes.oldest_at),
                time_or_dash(changes.newest_at),
            ]
        };
        let header = ["TOPIC", "CHANGES", "OLDEST", "NEWEST"];
        self.print_table(header, rows.into_iter().map(to_cells))
    }

    /// Prints one line of `tail`. `with_payload` affects only the JSON form. The text form includes
    /// the payload whenever `event` has one.
    pub(crate) fn print_event(
        &self,
        mut event: ListedEvent,
        with_payload: bool,
        has_subscriptions: bool,
    ) -> io::Result<()> {
        let stage = match event.status {
            _ if self.is_audit_log => Stage::Recorded,
            Status::Published if has_subscriptions => Stage::Dispatched,
            _ => Stage::Delivery,
        };
        if self.json {
            let payload = with_payload.then_some(event.payload.take());
            let status = stage.describe(event.status);
            let mut event = serde_json::to_value(event)?;
            event["status"] = status.into();
            return self.print_json(&TailLine { event, payload });
        }
        let mut text = format!(
            "{} {:>8} {} {:11} {}",
            format_time(event.created_at),
            event.sequence,
            event.id,
            text_status(stage, event.status),
            sanitize(&event.topic)
        );
        if let Some(key) = &event.ordering_key {
            text += &format!(" [{}]", sanitize(key));
        }
        if let Some(payload) = &event.payload {
            text += &format!(" {}", sanitize(payload.as_str()));
        }
        self.print_line(&text)
    }

    /// Prints a list of dead letters, without their payloads.
    pub(crate) fn print_dead_letters(&self, dead_letters: &[DeadLetter]) -> io::Result<()> {
        let rows = dead_letters.iter().map(|dead_letter| {
            let last_error = dead_letter.last_error.as_deref().unwrap_or_default();
            let cells = [
                dead_letter.id.to_string(),
                format_time(dead_letter.dead_lettered_at),
                dead_letter.attempts.to_string(),
                sanitize(&dead_letter.topic),
                sanitize_or_dash(dead_letter.ordering_key.as_deref()),
                truncate(&sanitize_error(last_error)),
            ];
            (dead_letter.subscription.as_deref(), cells)
        });
        let table = with_subscriptions(failure_columns("FAILED-AT"), rows.collect(), UNDISPATCHED);
        self.print_list(dead_letters, &table, "No dead letters found\n")
    }

    /// Prints a row for each retrying event.
    pub(crate) fn print_retrying(&self, events: &[RetryingEvent]) -> io::Result<()> {
        let rows = events.iter().map(|event| {
            let next_attempt = match event.is_leased {
                true => "in flight".to_owned(),
                false => time_or_dash(event.next_attempt_at),
            };
            let last_error = event.last_error.as_deref().unwrap_or_default();
            let cells = [
                event.id.to_string(),
                next_attempt,
                event.attempts.to_string(),
                sanitize(&event.topic),
                sanitize_or_dash(event.ordering_key.as_deref()),
                truncate(&sanitize_error(last_error)),
            ];
            (event.subscription.as_deref(), cells)
        });
        let header = failure_columns("NEXT-ATTEMPT");
        let table = with_subscriptions(header, rows.collect(), UNDISPATCHED);
        self.print_list(events, &table, "No retrying events found\n")
    }

    /// Prints one dead letter in full, including its payload.
    pub(crate) fn print_dead_letter(&self, shown: &ShownDeadLetter) -> io::Result<()> {
        if self.json {
            return self.print_json(shown);
        }
        let (dead_letter, subscription) = (&shown.event, shown.subscription.as_deref());
        let mut extra_fields = Vec::from_iter(subscription.map(subscription_field));
        extra_fields.push(("Failed at", time_or_dash(dead_letter.dead_lettered_at)));
        extra_fields.push(("Blocks key", describe_key_blocking(dead_letter)));
        self.print_event_fields(dead_letter, &extra_fields, true)
    }

    /// Prints one event in full, with its failed attempts and the reason why it is undelivered.
    pub(crate) fn print_shown_event(&self, shown: &ShownEvent) -> io::Result<()> {
        if self.json {
            return self.print_json(shown);
        }
        let is_dispatched = shown.stage == Stage::Dispatched;
        let (event, subscription) = (&shown.event, shown.subscription.as_deref());
        let mut extra_fields = Vec::from_iter(subscription.map(subscription_field));
        extra_fields.push(("Status", text_status(shown.stage, shown.status)));
        if let Some(published_at) = event.published_at {
            let label = if is_dispatched {
                "Dispatched at"
            } else {
                "Delivered at"
            };
            extra_fields.push((label, format_time(published_at)));
        }
        if is_dispatched {
            for state in &shown.subscriptions {
                extra_fields.push(("Subscription", describe_state(event.id, state)));
            }
            for name in &shown.missing_from {
                let state = format!("{}: not delivered, and not queued", sanitize(name));
                extra_fields.push(("Subscription", state));
            }
            if shown.subscriptions.is_empty() && shown.missing_from.is_empty() {
                extra_fields.push(("Subscriptions", "none".to_owned()));
            }
        }
        if let Some(failed_at) = event.dead_lettered_at {
            extra_fields.push(("Failed at", format_time(failed_at)));
            extra_fields.push(("Blocks key", describe_key_blocking(event)));
        }
        let explain = |waits_for, id, attempts, last_error: &Option<String>| {
            explain_wait(waits_for, id, attempts, last_error.as_deref(), subscription)
        };
        if shown.stage == Stage::Undispatched {
            let reason = "waiting for a relay to dispatch it; if this lasts, check that a relay \
                          with subscriptions is running";
            extra_fields.push(("Reason", reason.to_owned()));
        } else if let Some(waits_for) = &shown.waits_for {
            let reason = explain(waits_for, event.id, event.attempts, &event.last_error);
            extra_fields.push(("Reason", reason));
        }
        if let Some(WaitsFor::Earlier {
            event, waits_for, ..
        }) = &shown.waits_for
        {
            let reason = explain(waits_for, event.id, event.attempts, &event.last_error);
            extra_fields.push(("Blocking event", reason));
        }
        for attempt in &shown.failed_attempts {
            let description = format!(
                "#{} at {} on relay {}: {}",
                attempt.number,
                format_time(attempt.failed_at),
                sanitize(&attempt.relay),
                sanitize_error(&attempt.error)
            );
            extra_fields.push(("Failed attempt", description));
        }
        // An audit log's events are never delivered, and each subscription has its own attempts.
        self.print_event_fields(event, &extra_fields, !self.is_audit_log && !is_dispatched)
    }

    pub(crate) fn print_pauses(&self, pauses: &[TopicPause]) -> io::Result<()> {
        let rows = pauses.iter().map(|pause| {
            let until = match pause.is_replay {
                true => "end of replay".to_owned(),
                false => time_or_dash(pause.until),
            };
            let cells = [
                sanitize(&pause.topic),
                format_time(pause.since),
                until,
                sanitize_or_dash(pause.operator.as_deref()),
                truncate(&sanitize_or_dash(pause.reason.as_deref())),
            ];
            (pause.subscription.as_deref(), cells)
        });
        let header = ["TOPIC", "SINCE", "UNTIL", "OPERATOR", "REASON"];
        let table = with_subscriptions(header, rows.collect(), "(all)");
        self.print_list(pauses, &table, "No topics are paused\n")
    }

    /// Prints an event as `Label: value` lines. `extra_fields` are printed after `Created at`.
    fn print_event_fields(
        &self,
        event: &outbox::Model,
        extra_fields: &[(&str, String)],
        with_attempts: bool,
    ) -> io::Result<()> {
        let ordering_key = sanitize_or_dash(event.ordering_key.as_deref());
        let idempotency_key = sanitize_or_dash(event.idempotency_key.as_deref());
        let mut fields = vec![
            ("ID", event.id.to_string()),
            ("Sequence", event.sequence.to_string()),
            ("Topic", sanitize(&event.topic)),
            ("Ordering key", ordering_key),
            ("Idempotency key", idempotency_key),
            ("Created at", format_time(event.created_at)),
        ];
        fields.extend_from_slice(extra_fields);
        if with_attempts {
            let last_error = event.last_error.as_deref().unwrap_or("-");
            fields.push(("Attempts", event.attempts.to_string()));
            fields.push(("Last error", sanitize_error(last_error)));
        }
        fields.push(("Headers", sanitize(event.headers.as_str())));
        fields.push(("Payload", sanitize(event.payload.as_str())));
        for (name, value) in fields {
            let label = format!("{name}:");
            self.print_line(&format!("{label:17} {value}"))?;
        }
        Ok(())
    }

    /// Prints the result of a command: `{"name": value}` with `--json`, and `message` otherwise.
    pub(crate) fn print_result(
        &self,
        name: &str,
        value: impl Serialize,
        message: &str,
    ) -> io::Result<()> {
        self.print_either(&BTreeMap::from([(name, value)]), message)
    }

    /// Prints `object` with `--json`, and `message` otherwise.
    pub(crate) fn print_either(&self, object: &impl Serialize, message: &str) -> io::Result<()> {
        if self.json {
            return self.print_json(object);
        }
        self.print_line(message)
    }

    pub(crate) fn print_cleanup_counts(&self, counts: &CleanupCounts) -> io::Result<()> {
        let verb = if counts.dry_run {
            "Would delete"
        } else {
            "Deleted"
        };
        let lines = counts.descriptions().into_iter();
        let message = Vec::from_iter(lines.map(|events| format!("{verb} {events}"))).join("\n");
        self.print_either(counts, &message)
    }

    /// Prints the problems and warnings that `check` found.
    pub(crate) fn print_report(&self, report: &Report) -> io::Result<()> {
        let problems = report.problems();
        let warnings = report.warnings();
        // Notes go to standard error, so that they do not affect scripts that parse the output.
        for note in report.notes() {
            write_stderr(&format!("note: {note}\n"));
        }
        if self.json {
            let line = BTreeMap::from([("problems", problems), ("warnings", warnings)]);
            return self.print_json(&line);
        }
        if problems.is_empty() && warnings.is_empty() {
            let table = &self.table;
            return self.print_line(&format!("No problems found in outbox table `{table}`"));
        }
        for problem in problems {
            self.print_line(&format!("problem: {problem}"))?;
        }
        for warning in warnings {
            self.print_line(&format!("warning: {warning}"))?;
        }
        Ok(())
    }

    /// Prints `value` as JSON on a single line.
    pub(crate) fn print_json(&self, value: &impl Serialize) -> io::Result<()> {
        // Payloads and headers are copied verbatim and may contain line breaks. JSON allows line
        // breaks only between tokens, so replacing them with spaces changes no value.
        self.print_line(&serde_json::to_string(value)?.replace(['\n', '\r'], " "))
    }

    /// Prints a line. A closed pipe is not an error, so that the command still finishes and its
    /// result determines the exit status.
    pub(crate) fn print_line(&self, text: &str) -> io::Result<()> {
        if let Err(error) = writeln!(io::stdout(), "{text}") {
            if error.kind() != io::ErrorKind::BrokenPipe {
                let message = format!("cannot write to standard output: {error}");
                return Err(io::Error::other(message));
            }
            self.is_stdout_closed.set(true);
        }
        Ok(())
    }

    /// Prints rows under a header, in aligned columns.
    fn print_table<const N: usize>(
        &self,
        header: [&str; N],
        rows: impl Iterator<Item = [String; N]>,
    ) -> io::Result<()> {
        let rows = std::iter::once(header.map(str::to_owned)).chain(rows);
        self.print_rows(&Vec::from_iter(rows.map(Vec::from)))
    }

    /// Prints `items` with `--json`, and otherwise their `table`, or `note` if there are none.
    fn print_list(&self, items: &[impl Serialize], table: &[Row], note: &str) -> io::Result<()> {
        if self.json {
            return items.iter().try_for_each(|item| self.print_json(item));
        }
        if items.is_empty() {
            write_stderr(note);
            return Ok(());
        }
        self.print_rows(table)
    }

    /// Prints rows of equal length in aligned columns.
    fn print_rows(&self, rows: &[Row]) -> io::Result<()> {
        let width_of = |column: usize| {
            let cell_widths = rows.iter().map(|row| row[column].chars().count());
            cell_widths.max().unwrap_or(0)
        };
        let columns = rows.first().map_or(0, Vec::len);
        let widths: Vec<usize> = (0..columns).map(width_of).collect();
        for row in rows {
            let cells: Vec<_> = row
                .iter()
                .zip(&widths)
                // A format width above 65,535 would panic.
                .map(|(cell, &width)| cell.clone() + &" ".repeat(width - cell.chars().count()))
                .collect();
            self.print_line(cells.join("  ").trim_end())?;
        }
        Ok(())
    }
}

/// Returns the status as it is printed without `--json`.
fn text_status(stage: Stage, status: Status) -> String {
    match (stage, status) {
        (Stage::Delivery, Status::Published) => "delivered".to_owned(),
        (Stage::Delivery, Status::DeadLettered) => "dead letter".to_owned(),
        _ => stage.describe(status),
    }
}

/// Describes the state of the event `id` in one subscription, on one line.
fn describe_state(id: Uuid, state: &EventInSubscription) -> String {
    let name = sanitize(&state.subscription);
    if let Some(published_at) = state.published_at {
        return format!("{name}: delivered at {}", format_time(published_at));
    }
    let last_error = state.last_error.as_deref();
    let subscription = Some(state.subscription.as_str());
    let reason = match &state.waits_for {
        Some(waits_for) => explain_wait(waits_for, id, state.attempts, last_error, subscription),
        None => text_status(Stage::Delivery, state.status),
    };
    let is_quoted = matches!(state.waits_for, Some(WaitsFor::Receiver { .. }));
    let suffix = last_error_suffix(last_error.filter(|_| !is_quoted));
    format!("{name}: {reason}{suffix}")
}

/// Returns the header of a list of failed events, in which the column of the time is named `time`.
fn failure_columns(time: &str) -> [&str; 6] {
    [
        "ID",
        time,
        "ATTEMPTS",
        "TOPIC",
        "ORDERING-KEY",
        "LAST-ERROR",
    ]
}

/// Returns a table that starts with a column of subscription names if any row has one. The other
/// rows show `placeholder` there.
fn with_subscriptions<const N: usize>(
    header: [&str; N],
    rows: Vec<(Option<&str>, [String; N])>,
    placeholder: &str,
) -> Vec<Row> {
    let has_names = rows.iter().any(|(name, _)| name.is_some());
    let mut table = vec![join_cells(has_names.then_some("SUBSCRIPTION"), header)];
    for (name, cells) in rows {
        let name = has_names.then(|| sanitize(name.unwrap_or(placeholder)));
        table.push(join_cells(name, cells));
    }
    table
}

/// Returns a row with the cells of `first`, followed by those of `rest`.
fn join_cells(
    first: impl IntoIterator<Item = impl Into<String>>,
    rest: impl IntoIterator<Item = impl Into<String>>,
) -> Vec<String> {
    let mut cells: Vec<String> = first.into_iter().map(Into::into).collect();
    cells.extend(rest.into_iter().map(Into::<String>::into));
    cells
}

/// Returns the cell under `STATE`. An outage replaces `served`, which suggests that all is well.
fn state_cell(subscription: &SubscriptionStatus, outages: &[Outage]) -> &'static str {
    let mut own = of_subscription(outages, &subscription.name);
    match subscription.state {
        SubscriptionState::Served if own.next().is_some() => "unavailable",
        state => state.into(),
    }
}

/// Returns the cells under [`COUNT_COLUMNS`].
fn count_cells(counts: &Counts) -> [String; 7] {
    // `waiting` counts both scheduled and retrying events. Subtract the retrying ones, which have a
    // separate column.
    let scheduled = counts.waiting.saturating_sub(counts.retrying);
    [
        counts.pending.to_string(),
        duration_or_dash(counts.oldest_pending_age),
        counts.leased.to_string(),
        scheduled.to_string(),
        (counts.retrying + counts.retry_due).to_string(),
        counts.held_back.to_string(),
        counts.dead_lettered.to_string(),
    ]
}

fn duration_or_dash(duration: Option<Duration>) -> String {
    duration.map_or_else(|| "-".to_owned(), format_duration)
}

fn subscription_field(name: &str) -> (&'static str, String) {
    ("Subscription", sanitize(name))
}

/// Prints a warning for each of the `subscriptions` that no relay serves.
fn warn_about_unserved<'a>(subscriptions: impl Iterator<Item = &'a SubscriptionStatus>) {
    for subscription in subscriptions.filter(|subscription| subscription.is_unserved) {
        write_stderr(&format!(
            "warning: no relay serves the subscription `{}`, so its events accumulate; start a \
             relay for it, or run `hare-outbox subscriptions remove`\n",
            sanitize(&subscription.name)
        ));
    }
}

/// Returns the rows of `status` as pairs of a topic and its counts: one for each topic if
/// `by_topic` is set, and then the total, whose topic is `None`.
fn status_rows<'a, T>(
    topics: &'a BTreeMap<String, T>,
    total: &'a T,
    by_topic: bool,
) -> Vec<(Option<&'a str>, &'a T)> {
    let topics = topics.iter().filter(|_| by_topic);
    let rows = topics.map(|(topic, counts)| (Some(topic.as_str()), counts));
    rows.chain([(None, total)]).collect()
}

/// Returns the value of the `Blocks key` field: whether the dead letter blocks the later events of
/// its ordering key.
fn describe_key_blocking(dead_letter: &outbox::Model) -> String {
    let text = if dead_letter.ordering_key.is_none() {
        "no (the event has no ordering key)"
    } else if dead_letter.releases_key {
        "no (later events are delivered without it)"
    } else {
        "yes"
    };
    text.to_owned()
}
