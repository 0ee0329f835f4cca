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
use crate::text::{counted, sanitize};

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
    let tenant = &options.tenant;
    let counting = erase_tenant(admin, tenant, &namespaces, &fields, None);
    let mut report = with_progress(&spinner("Counting events"), counting).await?;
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
        let on_progress: &(dyn Fn(usize) + Sync) = &|erased| {
            bar.set_position(erased as u64);
            bar.set_message(format!("Erased {erased} of {expected} events"));
        };
        let progress = Some((expected, on_progress));
        let erasure = erase_tenant(admin, tenant, &namespaces, &fields, progress);
        report = with_progress(&bar, erasure).await?;
    }
    if output.json {
        let mut line = serde_json::to_value(&report)?;
        line["dry_run"] = options.dry_run.into();
        output.print_json(&line)?;
    } else if options.dry_run {
        output.print_line(&format!("Would erase {}", describe(&report)))?;
        note("Topics", &report.topics);
    } else {
        output.print_line(&format!("Erased {}", describe(&report)))?;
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
    let undelivered = counted(report.undelivered as u64, "undelivered event");
    let dead_letters = counted(report.dead_letters as u64, "dead letter");
    let heading = format!("Not erased: {undelivered} and {dead_letters}, with the topics");
    note(&heading, &report.undelivered_topics);
    write_stderr("hint: deliver, cancel or delete them, and run the command again\n");
    Ok(Outcome::Unsuccessful)
}

fn describe(report: &TenantErasureReport) -> String {
    let events = counted(report.outbox_events as u64, "event");
    let copies = report.history_events;
    format!("{events} in the outbox and {copies} in the history")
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
