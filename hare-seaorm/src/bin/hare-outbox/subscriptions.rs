//! The `subscriptions` command, which lists, creates, changes, enables and removes subscriptions.

use std::collections::{BTreeMap, BTreeSet};

use hare_seaorm::__private::{matches_any, require_table};
use hare_seaorm::admin::{CaughtUp, MissedEvents, OutboxAdmin, OutboxStatus};
use hare_seaorm::{Error, Start};
use serde::Serialize;

use crate::arguments::{CatchUpOptions, StartAt, SubscriptionCommand, SwitchOptions};
use crate::errors::BoxError;
use crate::outcome::Outcome;
use crate::output::Output;
use crate::progress::{spinner, with_progress};
use crate::terminal::{confirm_deletion, write_stderr};
use crate::text::{pluralize, sanitize, truncate};

/// The result of a command that changes subscriptions.
///
/// The field names appear in the `--json` output and must not change.
#[derive(Serialize)]
#[serde(untagged)]
enum ChangeLine<'a> {
    Created {
        name: &'a str,
        created: bool,
    },
    Discarded {
        name: &'a str,
        discarded: u64,
    },
    Renamed {
        name: &'a str,
        renamed: bool,
    },
    CaughtUp {
        name: &'a str,
        queued: u64,
        outdated: u64,
        repeated: u64,
        erased: u64,
    },
    Enabled {
        name: &'a str,
        enabled: bool,
    },
    Backfill {
        name: &'a str,
        backfill: &'a str,
    },
    SwitchedBack {
        returned: u64,
    },
}

pub(crate) async fn run(
    admin: &OutboxAdmin,
    output: &Output,
    command: &SubscriptionCommand,
) -> Result<Outcome, BoxError> {
    match command {
        SubscriptionCommand::List => list(admin, output).await,
        SubscriptionCommand::Create {
            name,
            start_at,
            filter,
            switch,
        } => create(admin, output, name, &filter.topics, *start_at, switch).await,
        SubscriptionCommand::Rename { name, new_name } => {
            rename(admin, output, name, new_name).await
        }
        SubscriptionCommand::SwitchBack { yes } => switch_back(admin, output, *yes).await,
        SubscriptionCommand::SetTopics { name, topics, yes } => {
            set_topics(admin, output, name, topics, *yes).await
        }
        SubscriptionCommand::CatchUp(options) => catch_up(admin, output, options).await,
        SubscriptionCommand::Backfill { name, cancel } => {
            backfill(admin, output, name, *cancel).await
        }
        SubscriptionCommand::Enable {
            name, send_missed, ..
        } => enable(admin, output, name, *send_missed).await,
        SubscriptionCommand::Remove { name, yes } => remove(admin, output, name, *yes).await,
    }
}

async fn list(admin: &OutboxAdmin, output: &Output) -> Result<Outcome, BoxError> {
    // A mistyped table name would otherwise look like an outbox without subscriptions.
    require_table(admin).await?;
    let subscriptions = admin.subscriptions().await?;
    if subscriptions.is_empty() && !output.json {
        write_stderr("No subscriptions found\n");
    } else {
        let outages = admin.outages().await?;
        output.print_subscriptions(&subscriptions, &outages)?;
    }
    Ok(Outcome::Success)
}

async fn create(
    admin: &OutboxAdmin,
    output: &Output,
    name: &str,
    topics: &[String],
    start_at: StartAt,
    switch: &SwitchOptions,
) -> Result<Outcome, BoxError> {
    if admin.is_audit_log() {
        return Err(format!(
            "cannot subscribe to `{}`: it is an audit log, whose events are never delivered\n\
             hint: pass an outbox to --table",
            sanitize(&output.table)
        )
        .into());
    }
    let every_topic = ["*".to_owned()];
    let topics = if topics.is_empty() {
        &every_topic[..]
    } else {
        topics
    };
    let shown_name = sanitize(name);
    let existing = admin.subscriptions().await?;
    if let Some(other) = existing.iter().find(|other| other.name == name)
        && BTreeSet::from_iter(&other.topics) != BTreeSet::from_iter(topics)
    {
        return Err(format!(
            "the subscription `{shown_name}` already exists with the topics `{}`\n\
             hint: to change them, run `hare-outbox subscriptions set-topics`",
            truncate(&sanitize(&other.topics.join("`, `")))
        )
        .into());
    }
    let start = match start_at {
        StartAt::Now => Start::Now,
        StartAt::Retained => Start::Retained,
        StartAt::Backfill => Start::Backfill,
    };
    let mut create = admin
        .create_subscription(name)
        .topics(topics)
        .start_at(start)
        .abandon_topics(&switch.abandoned);
    let mut others: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (other, topic) in &switch.with {
        others.entry(other).or_default().push(topic);
    }
    for (other, topics) in others {
        create = create.together_with(other, topics);
    }
    let created = with_progress(&spinner("Creating the subscription"), create).await?;
    let message = if created {
        format!("Created the subscription `{shown_name}`")
    } else {
        format!("The subscription `{shown_name}` already exists, and was not changed")
    };
    output.print_either(&ChangeLine::Created { name, created }, &message)?;
    if created && existing.is_empty() {
        write_stderr(
            "warning: this is the outbox's first subscription, so relays without subscriptions no \
             longer deliver its events\n",
        );
    }
    Ok(Outcome::Success)
}

async fn rename(
    admin: &OutboxAdmin,
    output: &Output,
    from: &str,
    name: &str,
) -> Result<Outcome, BoxError> {
    let renamed = admin.rename_subscription(from, name).await?;
    let message = if renamed {
        format!(
            "Renamed the subscription `{}` to `{}`",
            sanitize(from),
            sanitize(name)
        )
    } else {
        format!("The subscription already has the name `{}`", sanitize(name))
    };
    output.print_either(&ChangeLine::Renamed { name, renamed }, &message)?;
    Ok(Outcome::Success)
}

async fn switch_back(
    admin: &OutboxAdmin,
    output: &Output,
    skip_prompt: bool,
) -> Result<Outcome, BoxError> {
    let description = "all subscriptions, and return their undelivered events to the outbox";
    if !skip_prompt && !confirm_deletion(description)? {
        return Ok(Outcome::Unsuccessful);
    }
    let returned = with_progress(&spinner("Switching back"), admin.switch_back()).await?;
    let events = pluralize(returned, "undelivered event", "undelivered events");
    let message = format!("Returned {events} to the outbox, which has no subscription now");
    output.print_either(&ChangeLine::SwitchedBack { returned }, &message)?;
    Ok(Outcome::Success)
}

async fn set_topics(
    admin: &OutboxAdmin,
    output: &Output,
    name: &str,
    topics: &[String],
    skip_prompt: bool,
) -> Result<Outcome, BoxError> {
    let shown_name = sanitize(name);
    if !skip_prompt {
        let events = describe_discarded(&status_of(admin, name).await?, topics);
        let description = format!(
            "the undelivered events of all other topics from the subscription \
             `{shown_name}` ({events})"
        );
        if !confirm_deletion(&description)? {
            return Ok(Outcome::Unsuccessful);
        }
    }
    let change = admin.set_subscription_topics(name, topics);
    let discarded = with_progress(&spinner("Changing the subscription"), change).await?;
    let action = format!("Set the topics of the subscription `{shown_name}`");
    print_discarded(output, name, &action, discarded)
}

async fn catch_up(
    admin: &OutboxAdmin,
    output: &Output,
    options: &CatchUpOptions,
) -> Result<Outcome, BoxError> {
    let name = &options.name;
    write_stderr(
        "note: this command compares ordering keys as text; if a rename has changed them, call \
         `catch_up_subscription` from the application instead\n",
    );
    let mut catch_up = admin.catch_up_subscription(name, &options.topics);
    if let Some(since) = options.since {
        catch_up = catch_up.written_since(since);
    }
    if options.include_outdated {
        catch_up = catch_up.include_outdated();
    }
    let CaughtUp {
        queued,
        outdated,
        repeated,
        erased,
        ..
    } = with_progress(&spinner("Catching up"), catch_up).await?;
    let events = pluralize(queued, "missed event", "missed events");
    let mut message = format!("Queued {events} in the subscription `{}`", sanitize(name));
    if repeated > 0 {
        message += &format!(
            ", followed by {}",
            pluralize(repeated, "later event", "later events")
        );
    }
    if erased > 0 {
        message += &format!(
            ", and skipped {}",
            pluralize(erased, "erased event", "erased events")
        );
    }
    let line = ChangeLine::CaughtUp {
        name,
        queued,
        outdated,
        repeated,
        erased,
    };
    output.print_either(&line, &message)?;
    let events = pluralize(outdated, "outdated event", "outdated events");
    match (outdated, options.include_outdated) {
        (0, _) => {}
        (_, false) => write_stderr(&format!(
            "warning: left out {events}, whose keys may have a later event that is delivered, not \
             selected, erased or deleted by retention\n\
             hint: if the consumer needs every event, add --include-outdated\n"
        )),
        (_, true) => write_stderr(&format!(
            "warning: included {events}, so the consumer keeps an older state if it skips \
             duplicates, or if a later event is erased or deleted\n\
             hint: `hare-outbox subscriptions backfill` sends the current state of each row\n"
        )),
    }
    Ok(Outcome::Success)
}

async fn backfill(
    admin: &OutboxAdmin,
    output: &Output,
    name: &str,
    cancel: bool,
) -> Result<Outcome, BoxError> {
    let (backfill, result) = if !cancel {
        admin.backfill_subscription(name).await?;
        ("requested", "is `starting` until a relay has backfilled it")
    } else if admin.cancel_backfill(name).await? {
        ("cancelled", "will not get the rest of its backfill")
    } else {
        ("none", "has no unfinished backfill, and was not changed")
    };
    let message = format!("The subscription `{}` {result}", sanitize(name));
    output.print_either(&ChangeLine::Backfill { name, backfill }, &message)?;
    Ok(Outcome::Success)
}

async fn enable(
    admin: &OutboxAdmin,
    output: &Output,
    name: &str,
    send_missed: bool,
) -> Result<Outcome, BoxError> {
    let missed = if send_missed {
        MissedEvents::Send
    } else {
        MissedEvents::Skip
    };
    let enabled = admin.enable_subscription(name, missed).await?;
    let result = match (enabled, send_missed) {
        (false, _) => "is not disabled, and was not changed",
        (true, true) => "is enabled, and a relay will send its missed events first",
        (true, false) => "is enabled, without its missed events",
    };
    let message = format!("The subscription `{}` {result}", sanitize(name));
    output.print_either(&ChangeLine::Enabled { name, enabled }, &message)?;
    Ok(Outcome::Success)
}

async fn remove(
    admin: &OutboxAdmin,
    output: &Output,
    name: &str,
    skip_prompt: bool,
) -> Result<Outcome, BoxError> {
    let shown_name = sanitize(name);
    if !skip_prompt {
        let events = describe_discarded(&status_of(admin, name).await?, &[]);
        let description =
            format!("the subscription `{shown_name}` and its undelivered events ({events})");
        if !confirm_deletion(&description)? {
            return Ok(Outcome::Unsuccessful);
        }
    }
    let removal = admin.remove_subscription(name);
    let discarded = with_progress(&spinner("Removing the subscription"), removal).await?;
    let action = format!("Removed the subscription `{shown_name}`");
    print_discarded(output, name, &action, discarded)
}

async fn status_of(admin: &OutboxAdmin, name: &str) -> Result<OutboxStatus, Error> {
    let queue = admin.subscription(name).await?;
    queue.status().await
}

/// Describes the events in `status` whose topics match none of the `kept` patterns.
fn describe_discarded(status: &OutboxStatus, kept: &[String]) -> String {
    let mut pending = 0;
    let mut dead_letters = 0;
    for (topic, counts) in &status.topics {
        if !matches_any(kept, topic) {
            pending += counts.pending;
            dead_letters += counts.dead_lettered;
        }
    }
    format!(
        "currently {} and {}",
        pluralize(pending, "pending event", "pending events"),
        pluralize(dead_letters, "dead letter", "dead letters")
    )
}

fn print_discarded(
    output: &Output,
    name: &str,
    action: &str,
    discarded: u64,
) -> Result<Outcome, BoxError> {
    let events = pluralize(discarded, "undelivered event", "undelivered events");
    let message = format!("{action} and discarded {events}");
    output.print_either(&ChangeLine::Discarded { name, discarded }, &message)?;
    Ok(Outcome::Success)
}
