//! The `erase-tenant` command.

use std::collections::BTreeSet;

use hare_seaorm::__private::erase_tenant;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::history::TenantErasureReport;

use crate::arguments::EraseTenantOptions;
use crate::errors::BoxError;
use crate::outcome::Outcome;
use crate::output::Output;
use crate::progress::{counting_bar, spinner, with_progress};
use crate::terminal::{confirm_deletion, write_stderr};
use crate::text::{pluralize, sanitize};

/// The most topics that one line names.
const MAX_NAMED: usize = 20;

/// Counts the tenant's events, asks for confirmation and erases them.
pub(crate) async fn run(
    admin: &OutboxAdmin,
    output: &Output,
    options: &EraseTenantOptions,
) -> Result<Outcome, BoxError> {
    let namespaces = Vec::from_iter(options.namespaces.iter().map(String::as_str));
    let fields = Vec::from_iter(options.fields.iter().map(String::as_str));
    let erase =
        |on_progress| erase_tenant(admin, &options.tenant, &namespaces, &fields, on_progress);
    let mut report = with_progress(&spinner("Counting events"), erase(None)).await?;
    let expected = report.outbox_events + report.history_events;
    if expected == 0 && report.is_complete() {
        write_stderr(&format!(
            "warning: the tenant `{}` has no events to erase; ids are case-sensitive\n",
            sanitize(&options.tenant)
        ));
    } else if expected > 0 && !options.dry_run {
        if !options.yes {
            note("Topics", &report.topics);
            if !confirm_deletion(&format!("the contents of {}", describe(&report)))? {
                return Ok(Outcome::Unsuccessful);
            }
        }
        let bar = counting_bar("Erasing events", "erased", expected as u64)?;
        let on_progress = |erased: usize| {
            bar.set_position(erased as u64);
            bar.set_message(format!("Erased {erased} of {expected} events"));
        };
        let erasure = erase_tenant(
            admin,
            &options.tenant,
            &namespaces,
            &fields,
            Some((expected, &on_progress)),
        );
        report = with_progress(&bar, erasure).await?;
    }
    if output.json {
        let mut line = serde_json::to_value(&report)?;
        line["dry_run"] = options.dry_run.into();
        output.print_json(&line)?;
    } else {
        let verb = if options.dry_run {
            "Would erase"
        } else {
            "Erased"
        };
        output.print_line(&format!("{verb} {}", describe(&report)))?;
        if options.dry_run {
            note("Topics", &report.topics);
        }
    }
    note(
        "note: these custom columns keep their values",
        &report.remaining_columns,
    );
    note(
        "note: if these topics are the tenant's, pass their --namespace or --field",
        &report.skipped_topics,
    );
    if report.is_complete() {
        return Ok(Outcome::Success);
    }
    let remaining = format!(
        "Not erased: {} and {}",
        pluralize(
            report.undelivered as u64,
            "undelivered event",
            "undelivered events"
        ),
        pluralize(report.dead_letters as u64, "dead letter", "dead letters"),
    );
    note(
        &format!("{remaining}, with the topics"),
        &report.undelivered_topics,
    );
    write_stderr("hint: deliver, cancel or delete them, and run the command again\n");
    Ok(Outcome::Unsuccessful)
}

fn describe(report: &TenantErasureReport) -> String {
    let events = pluralize(report.outbox_events as u64, "event", "events");
    format!(
        "{events} in the outbox and {} in the history",
        report.history_events
    )
}

/// Prints the first of `names` after `heading`, unless there are none.
fn note(heading: &str, names: &BTreeSet<String>) {
    let first = Vec::from_iter(names.iter().take(MAX_NAMED).map(|name| sanitize(name))).join(", ");
    match names.len().saturating_sub(MAX_NAMED) {
        _ if names.is_empty() => {}
        0 => write_stderr(&format!("{heading}: {first}\n")),
        others => write_stderr(&format!("{heading}: {first} and {others} more\n")),
    }
}
