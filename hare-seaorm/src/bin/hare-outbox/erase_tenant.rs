//! The `erase-tenant` command.

use std::collections::BTreeSet;

use hare_seaorm::__private::erase_tenant;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::history::{EraseTenant, TenantErasureReport};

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
    let (tenant, fields) = (&options.tenant, &options.fields);
    let counting = erase_tenant(
        admin,
        tenant,
        &namespaces,
        fields,
        |it| configure(it, options),
        None,
    );
    let mut report = with_progress(&spinner("Counting events"), counting).await?;
    let expected = report.outbox_events + report.history_events;
    let discarded = [
        (
            options.cancel_scheduled && report.undelivered > 0,
            ", and its scheduled events",
        ),
        (
            options.delete_dead_letters && report.dead_letters > 0,
            ", and its dead letters",
        ),
    ];
    let discarded = String::from_iter(discarded.iter().filter(|it| it.0).map(|it| it.1));
    if expected == 0 && report.undelivered_topics.is_empty() {
        write_stderr(&format!(
            "warning: the tenant `{}` has no events to erase; ids are case-sensitive\n",
            sanitize(&options.tenant)
        ));
    } else if (expected > 0 || !discarded.is_empty()) && !options.dry_run {
        if !options.yes {
            note("Topics", &report.topics);
            if !confirm_deletion(&format!("the contents of {}{discarded}", describe(&report)))? {
                return Ok(Outcome::Unsuccessful);
            }
        }
        let bar = counting_bar("Erasing events", "erased", expected as u64)?;
        let on_progress: &(dyn Fn(usize) + Sync) = &|erased| {
            bar.set_position(erased as u64);
            bar.set_message(format!("Erased {erased} of {expected} events"));
        };
        let progress = Some((expected, on_progress));
        let erasure = erase_tenant(
            admin,
            tenant,
            &namespaces,
            fields,
            |it| configure(it, options),
            progress,
        );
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
        "Not erased: these custom columns; clear them, or pass --keep-column",
        &report.remaining_columns,
    );
    note(
        "Not erased: events of these topics; pass their --namespace or --field, or --shared",
        &report.skipped_topics,
    );
    if report.is_complete() {
        return Ok(Outcome::Success);
    }
    if report.undelivered_topics.is_empty() {
        return Ok(Outcome::Unsuccessful);
    }
    let undelivered = counted(report.undelivered as u64, "undelivered event");
    let dead_letters = counted(report.dead_letters as u64, "dead letter");
    let heading = format!("Not erased: {undelivered} and {dead_letters}, with the topics");
    note(&heading, &report.undelivered_topics);
    write_stderr(
        "hint: run it again once they are delivered, or add --cancel-scheduled or \
         --delete-dead-letters\n",
    );
    Ok(Outcome::Unsuccessful)
}

fn configure<'a>(erasure: EraseTenant<'a>, options: &EraseTenantOptions) -> EraseTenant<'a> {
    let mut erasure = erasure
        .shared_topics(&options.shared_topics)
        .keep_columns(&options.kept_columns);
    if options.cancel_scheduled {
        erasure = erasure.cancel_scheduled();
    }
    if options.delete_dead_letters {
        erasure = erasure.delete_dead_letters();
    }
    erasure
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
