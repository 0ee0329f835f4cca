//! The `subscriptions` command, which lists, creates, changes, enables and removes subscriptions.

use std::collections::{BTreeMap, BTreeSet};

use hare_seaorm::__private::{matches_any, require_table};
use hare_seaorm::Start;
use hare_seaorm::admin::{MissedEvents, OutboxAdmin};
use serde::Serialize;
use serde_json::json;

use crate::arguments::{CatchUpOptions, CreateOptions, StartAt, SubscriptionCommand};
use crate::errors::BoxError;
use crate::outcome::{CommandResult, Outcome};
use crate::output::Output;
use crate::progress::{spinner, with_progress};
use crate::terminal::{confirm_deletion, write_stderr};
use crate::text::{counted, sanitize, truncate};

/// The JSON of a command that changes one subscription: its name, and then further fields.
///
/// The field names appear in the `--json` output and must not change.
#[derive(Serialize)]
struct ChangeLine<'a, T: Serialize> {
    name: &'a str,
    #[serde(flatten)]
    fields: T,
}

/// Runs the commands on the subscriptions of one outbox.
pub(crate) struct Subscriptions<'a> {
    pub(crate) admin: OutboxAdmin,
    pub(crate) output: &'a Output,
}

impl Subscriptions<'_> {
    pub(crate) async fn run(&self, command: &SubscriptionCommand) -> CommandResult {
        match command {
            SubscriptionCommand::List => self.list().await,
            SubscriptionCommand::Create(options) => self.create(options).await,
            SubscriptionCommand::Rename { name, new_name } => self.rename(name, new_name).await,
            SubscriptionCommand::SwitchBack { yes } => self.switch_back(*yes).await,
            SubscriptionCommand::SetTopics { name, topics, yes } => {
                self.set_topics(name, topics, *yes).await
            }
            SubscriptionCommand::CatchUp(options) => self.catch_up(options).await,
            SubscriptionCommand::Backfill {
                name,
                tenant,
                cancel,
                dismiss,
            } => {
                self.backfill(name, tenant.as_deref(), *cancel, *dismiss)
                    .await
            }
            SubscriptionCommand::Enable {
                name,
                send_missed,
                send_retained,
                ..
            } => {
                let missed = match (send_missed, send_retained) {
                    (true, _) => MissedEvents::Send,
                    (_, true) => MissedEvents::SendRetained,
                    _ => MissedEvents::Skip,
                };
                self.enable(name, missed).await
            }
            SubscriptionCommand::Remove { name, yes } => self.remove(name, *yes).await,
        }
    }

    async fn list(&self) -> CommandResult {
        // A mistyped table name would otherwise look like an outbox without subscriptions.
        require_table(&self.admin).await?;
        let subscriptions = self.admin.subscriptions().await?;
        if subscriptions.is_empty() && !self.output.json {
            write_stderr("No subscriptions found\n");
        } else {
            let outages = self.admin.outages().await?;
            self.output.print_subscriptions(&subscriptions, &outages)?;
        }
        Ok(Outcome::Success)
    }

    async fn create(&self, options: &CreateOptions) -> CommandResult {
        let (admin, name) = (&self.admin, options.name.as_str());
        if admin.is_audit_log() {
            return Err(format!(
                "cannot subscribe to `{}`: it is an audit log, whose events are never delivered\n\
                 hint: pass an outbox to --table",
                sanitize(&self.output.table)
            )
            .into());
        }
        let topics = match options.filter.topics.as_slice() {
            [] => &["*".to_owned()],
            topics => topics,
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
        let start = match options.start_at {
            StartAt::Now => Start::Now,
            StartAt::Retained => Start::Retained,
            StartAt::Backfill => Start::Backfill,
        };
        let mut create = admin
            .create_subscription(name)
            .topics(topics)
            .start_at(start)
            .abandon_topics(&options.abandoned);
        let mut others: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (other, topic) in &options.with {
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
        self.report(name, json!({"created": created}), &message)?;
        if created && existing.is_empty() {
            write_stderr(
                "warning: this is the outbox's first subscription, so relays without subscriptions \
                 no longer deliver its events\n",
            );
        }
        Ok(Outcome::Success)
    }

    async fn rename(&self, from: &str, name: &str) -> CommandResult {
        let renamed = self.admin.rename_subscription(from, name).await?;
        let (from, to) = (sanitize(from), sanitize(name));
        let message = if renamed {
            format!("Renamed the subscription `{from}` to `{to}`")
        } else {
            format!("The subscription already has the name `{to}`")
        };
        self.report(name, json!({"renamed": renamed}), &message)
    }

    async fn switch_back(&self, skip_prompt: bool) -> CommandResult {
        let description = "all subscriptions, and return their undelivered events to the outbox";
        if !skip_prompt && !confirm_deletion(description)? {
            return Ok(Outcome::Unsuccessful);
        }
        let returned = with_progress(&spinner("Switching back"), self.admin.switch_back()).await?;
        let events = counted(returned, "undelivered event");
        let message = format!("Returned {events} to the outbox, which has no subscription now");
        self.output.print_result("returned", returned, &message)?;
        Ok(Outcome::Success)
    }

    async fn set_topics(&self, name: &str, topics: &[String], skip_prompt: bool) -> CommandResult {
        let subject = format!("the subscription `{}`", sanitize(name));
        let description = format!("the undelivered events of all other topics from {subject}");
        if !skip_prompt && !self.confirm_discarding(name, topics, &description).await? {
            return Ok(Outcome::Unsuccessful);
        }
        let change = self.admin.set_subscription_topics(name, topics);
        let discarded = with_progress(&spinner("Changing the subscription"), change).await?;
        self.report_discarded(name, &format!("Set the topics of {subject}"), discarded)
    }

    async fn catch_up(&self, options: &CatchUpOptions) -> CommandResult {
        let name = &options.name;
        write_stderr(
            "note: this command compares ordering keys as text; if a rename has changed them, call \
             `catch_up_subscription` from the application instead\n",
        );
        let mut catch_up = self.admin.catch_up_subscription(name, &options.topics);
        if let Some(since) = options.since {
            catch_up = catch_up.written_since(since);
        }
        if options.include_outdated {
            catch_up = catch_up.include_outdated();
        }
        let result = with_progress(&spinner("Catching up"), catch_up).await?;
        let events = counted(result.queued, "missed event");
        let mut message = format!("Queued {events} in the subscription `{}`", sanitize(name));
        if result.repeated > 0 {
            message += &format!(", followed by {}", counted(result.repeated, "later event"));
        }
        if result.erased > 0 {
            message += &format!(", and skipped {}", counted(result.erased, "erased event"));
        }
        self.report(name, result, &message)?;
        let events = counted(result.outdated, "outdated event");
        match (result.outdated, options.include_outdated) {
            (0, _) => {}
            (_, false) => write_stderr(&format!(
                "warning: left out {events}, whose keys may have a later event that is delivered, \
                 not selected, erased or deleted by retention\n\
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
        &self,
        name: &str,
        tenant: Option<&str>,
        cancel: bool,
        dismiss: bool,
    ) -> CommandResult {
        let (backfill, result) = if !cancel && !dismiss {
            let request = self.admin.backfill_subscription(name);
            match tenant {
                Some(tenant) => request.tenant(tenant).await?,
                None => request.await?,
            }
            ("requested", "is `starting` until a relay has backfilled it")
        } else if dismiss && self.admin.dismiss_backfill(name).await? {
            ("dismissed", "no longer reports its cancelled backfill")
        } else if dismiss {
            ("none", "has no cancelled backfill, and was not changed")
        } else if self.admin.cancel_backfill(name).await? {
            (
                "cancelled",
                "will not get the rest of its backfill, and reports that until `--dismiss`",
            )
        } else {
            ("none", "has no unfinished backfill, and was not changed")
        };
        let message = format!("The subscription `{}` {result}", sanitize(name));
        self.report(name, json!({"backfill": backfill}), &message)
    }

    async fn enable(&self, name: &str, missed: MissedEvents) -> CommandResult {
        let enabled = self.admin.enable_subscription(name, missed).await?;
        let result = match missed {
            _ if !enabled => "is not disabled, and was not changed",
            MissedEvents::Send => "is enabled, and a relay will send its missed events first",
            MissedEvents::SendRetained => "is enabled, with the missed events that are retained",
            MissedEvents::Skip => "is enabled, without its missed events",
        };
        let message = format!("The subscription `{}` {result}", sanitize(name));
        self.report(name, json!({"enabled": enabled}), &message)
    }

    async fn remove(&self, name: &str, skip_prompt: bool) -> CommandResult {
        let subject = format!("the subscription `{}`", sanitize(name));
        let description = format!("{subject} and its undelivered events");
        if !skip_prompt && !self.confirm_discarding(name, &[], &description).await? {
            return Ok(Outcome::Unsuccessful);
        }
        let removal = self.admin.remove_subscription(name);
        let discarded = with_progress(&spinner("Removing the subscription"), removal).await?;
        self.report_discarded(name, &format!("Removed {subject}"), discarded)
    }

    /// Prompts with `description` and the number of the subscription's events whose topics match
    /// none of the `kept` patterns.
    async fn confirm_discarding(
        &self,
        name: &str,
        kept: &[String],
        description: &str,
    ) -> Result<bool, BoxError> {
        let mut topics = self.admin.subscription(name).await?.status().await?.topics;
        topics.retain(|topic, _| !matches_any(kept, topic));
        let pending = counted(topics.values().map(|it| it.pending).sum(), "pending event");
        let dead = topics.values().map(|it| it.dead_lettered).sum();
        let events = format!("currently {pending} and {}", counted(dead, "dead letter"));
        Ok(confirm_deletion(&format!("{description} ({events})"))?)
    }

    fn report_discarded(&self, name: &str, action: &str, discarded: u64) -> CommandResult {
        let events = counted(discarded, "undelivered event");
        let message = format!("{action} and discarded {events}");
        self.report(name, json!({"discarded": discarded}), &message)
    }

    /// Prints `message`, or with `--json` the subscription's name and `fields`.
    fn report(&self, name: &str, fields: impl Serialize, message: &str) -> CommandResult {
        let line = ChangeLine { name, fields };
        self.output.print_either(&line, message)?;
        Ok(Outcome::Success)
    }
}
