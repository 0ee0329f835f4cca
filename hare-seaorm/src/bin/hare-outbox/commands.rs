//! Runs the commands through [`OutboxAdmin`] and prints their results.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::__private::{correct_topic, has_subscriptions, require_table, retry_and_probe};
use hare_seaorm::admin::{Cleanup, Counts, OutboxAdmin, TopicPause};
use hare_seaorm::capture::{Finding, Report};
use hare_seaorm::outbox::Cancellation;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{Error, ListenNotifyWakeup, OutboxWakeup};
use sea_orm::{ConnectOptions, Database, DatabaseConnection, DbBackend};
use uuid::Uuid;

use crate::arguments::{
    Arguments, CleanupOptions, Command, DeadLetterCommand, EventSelection, PageOptions,
    PauseOptions, ReplayOptions, RetryingCommand, ServeOptions, SubscriptionCommand, TailOptions,
};
use crate::erase_tenant;
use crate::errors::{BoxError, error_chain};
use crate::json::RetryLine;
use crate::operator::default_operator;
use crate::outages::describe_retry;
use crate::outcome::{CommandResult, Outcome, unsuccessful};
use crate::output::{CleanupCounts, Output};
use crate::progress::{counting_bar, spinner, with_progress};
use crate::replay::replay;
use crate::resend::resend;
use crate::retrying::{check_all_dead_lettered, explain_retry_by_id, suggest_dead_lettering};
use crate::serve::serve;
use crate::sql::print_sql;
use crate::subscriptions::Subscriptions;
use crate::terminal::{confirm_deletion, write_stderr};
use crate::text::{
    counted, describe_pause, format_duration, format_time, pluralize, resume_command, sanitize,
    sanitize_error,
};
use crate::topics::unknown_topic_warning;
use crate::urls::{driver_url, explain_failure};

/// How long `tail` sleeps after a query that found no new events.
const TAIL_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The connection and the global options, which all commands share.
struct Session {
    db: DatabaseConnection,
    /// The name that the audit log records with each action.
    operator: String,
    /// The value of `--subscription`.
    subscription: Option<String>,
    output: Output,
}

/// Runs the command. Every command except `sql` connects to the database.
pub(crate) async fn run(arguments: Arguments) -> CommandResult {
    if arguments.subscription.is_some()
        && let Some(problem) = arguments.command.subscription_problem()
    {
        return Err(format!("cannot use --subscription: {problem}").into());
    }
    if let Command::Retry { ids, .. } = &arguments.command
        && !ids.is_empty()
    {
        return Err(explain_retry_by_id(ids, arguments.subscription.as_deref()).into());
    }
    let mut output = Output {
        json: arguments.json,
        table: arguments.table,
        is_audit_log: false,
        is_stdout_closed: Cell::new(false),
    };
    if let Command::Sql(options) = &arguments.command {
        return print_sql(&output, options).await;
    }
    let url = arguments
        .database_url
        .ok_or("no database URL: set DATABASE_URL or pass --database-url")?;
    if needs_confirmation(&arguments.command) && !io::stdin().is_terminal() {
        return Err(
            "cannot ask for confirmation without a terminal: add --yes to delete permanently"
                .into(),
        );
    }
    crate::warnings::install(&arguments.command)?;
    let db = connect(&url).await?;
    let admin = OutboxAdmin::new(db.clone()).table(&output.table);
    output.is_audit_log = admin.is_audit_log();
    let session = Session {
        db,
        operator: arguments.operator.unwrap_or_else(default_operator),
        subscription: arguments.subscription,
        output,
    };
    let result = session.run(arguments.command).await;
    // If the table is missing or is not an outbox, report that problem instead of the command's
    // less specific error.
    if let Err(error) = &result
        && let Some(Error::Database { .. } | Error::Config(_)) = error.downcast_ref()
        && let Err(Error::Config(problem)) = require_table(&session.admin()).await
    {
        return Err(format!("{problem}\nhint: to use another outbox table, pass --table").into());
    }
    result
}

/// Returns true if `command` may prompt the user before it deletes events.
fn needs_confirmation(command: &Command) -> bool {
    match command {
        Command::Cleanup(options) => !options.yes && !options.dry_run,
        Command::EraseTenant(options) => !options.yes && !options.dry_run,
        Command::Dead(DeadLetterCommand::Delete { yes, selection }) => {
            !yes && selection.ids.is_empty()
        }
        Command::Subscriptions(
            SubscriptionCommand::SetTopics { yes, .. }
            | SubscriptionCommand::Remove { yes, .. }
            | SubscriptionCommand::SwitchBack { yes },
        ) => !yes,
        _ => false,
    }
}

/// Opens a small connection pool. If that fails, the error includes a troubleshooting hint.
async fn connect(url: &str) -> Result<DatabaseConnection, BoxError> {
    let mut options = ConnectOptions::new(driver_url(url)?);
    options
        .max_connections(2)
        .connect_timeout(Duration::from_secs(10))
        .acquire_timeout(Duration::from_secs(10))
        .sqlx_logging(false);
    Database::connect(options).await.map_err(|error| {
        let hint = "hint: check the URL and that the server is reachable";
        let cause = explain_failure(url, &format!("{}\n{hint}", error_chain(&error)));
        format!("cannot connect to the database: {cause}").into()
    })
}

impl Session {
    /// Returns a handle for all topics of the selected table.
    fn admin(&self) -> OutboxAdmin {
        OutboxAdmin::new(self.db.clone())
            .table(&self.output.table)
            .operator(&self.operator)
    }

    /// Returns a handle for the patterns in `topics`, or for all topics if `topics` is empty. It is
    /// restricted to the subscription if the user has selected one.
    async fn selected(&self, topics: &[String]) -> Result<OutboxAdmin, Error> {
        let mut admin = self.admin();
        if !topics.is_empty() {
            admin = admin.topics(topics);
        }
        match &self.subscription {
            Some(name) => admin.subscription(name).await,
            None => Ok(admin),
        }
    }

    /// Returns true if the outbox has subscriptions and the user has selected none.
    async fn covers_subscriptions(&self) -> Result<bool, Error> {
        Ok(self.subscription.is_none() && has_subscriptions(&self.admin()).await?)
    }

    /// Fails if the outbox has subscriptions and the user has selected none for `command`.
    async fn require_selection(&self, command: &str) -> Result<(), BoxError> {
        if self.covers_subscriptions().await? {
            return Err(format!(
                "`{command}` applies to one subscription at a time: add --subscription\n\
                 hint: `hare-outbox subscriptions list` lists them"
            )
            .into());
        }
        Ok(())
    }

    /// Runs `work` with the [selected](Self::selected) handle for `topics`. On PostgreSQL, the
    /// handle notifies relays when `work` makes events due.
    ///
    /// The notification uses `LISTEN`/`NOTIFY` on the default channel. Relays that are not notified
    /// find the events at their next poll.
    async fn with_wakeup<T, E: From<Error>>(
        &self,
        topics: &[String],
        work: impl AsyncFnOnce(OutboxAdmin) -> Result<T, E>,
    ) -> Result<T, E> {
        let admin = self.selected(topics).await?;
        if self.db.get_database_backend() != DbBackend::Postgres {
            return work(admin).await;
        }
        let wakeup: Arc<dyn OutboxWakeup> = Arc::new(ListenNotifyWakeup::new(&self.db));
        let value = work(admin.wakeup(Arc::clone(&wakeup))).await?;
        // Closing sends any pending notifications before the process exits.
        wakeup.close().await;
        Ok(value)
    }

    /// Dispatches `command` to the method that implements it.
    async fn run(&self, command: Command) -> CommandResult {
        match command {
            Command::Status { by_topic, filter } => self.status(&filter.topics, by_topic).await,
            Command::Show { id } => self.show(id).await,
            Command::Tail(options) => self.tail(&options).await,
            Command::Retry { filter, .. } => self.retry(&filter.topics).await,
            Command::Resend { id } => {
                let run = async |admin: OutboxAdmin| resend(&admin, &self.output, id).await;
                self.with_wakeup(&[], run).await
            }
            Command::Cancel { key } => self.cancel(&key).await,
            Command::Replay(options) => self.replay(&options).await,
            Command::Pause(options) => self.pause(options).await,
            Command::Resume { topic } => self.resume(&topic).await,
            Command::Paused => {
                self.output.print_pauses(&self.pauses().await?)?;
                Ok(Outcome::Success)
            }
            Command::Retrying(RetryingCommand::List(page)) => self.list_retrying(&page).await,
            Command::Retrying(RetryingCommand::DeadLetter(selection)) => {
                self.dead_letter_retrying(&selection).await
            }
            Command::Dead(DeadLetterCommand::List(page)) => self.list_dead_letters(&page).await,
            Command::Dead(DeadLetterCommand::Show { id }) => self.show_dead_letter(id).await,
            Command::Dead(DeadLetterCommand::Retry(selection)) => {
                self.retry_dead_letters(&selection).await
            }
            Command::Dead(DeadLetterCommand::Delete { selection, yes }) => {
                self.delete_dead_letters(&selection, yes).await
            }
            Command::Subscriptions(command) => {
                let output = &self.output;
                let run = async |admin| Subscriptions { admin, output }.run(&command).await;
                self.with_wakeup(&[], run).await
            }
            Command::Cleanup(options) => self.cleanup(&options).await,
            Command::Serve(options) => self.serve(&options).await,
            Command::EraseTenant(options) => {
                erase_tenant::run(&self.admin(), &self.output, &options).await
            }
            Command::Check { accept } => self.check(accept).await,
            Command::Sql(_) => unreachable!("`sql` runs without a session"),
        }
    }

    /// Prints the backlog, or the number of changes that an audit log has recorded. The text output
    /// of a backlog also lists the active pauses.
    async fn status(&self, topics: &[String], by_topic: bool) -> CommandResult {
        let admin = self.selected(topics).await?;
        let is_empty = if self.output.is_audit_log && self.subscription.is_none() {
            let status = admin.audit_log_status().await?;
            self.output.print_audit_log_status(&status, by_topic)?;
            status.topics.is_empty()
        } else {
            let status = admin.status().await?;
            self.output.print_status(&status, by_topic)?;
            if !self.output.json {
                for pause in self.pauses().await? {
                    self.output
                        .print_line(&format!("Paused: {}", describe_pause(&pause)))?;
                }
            }
            status.topics.is_empty()
        };
        if is_empty {
            self.warn_about_unknown_topics(topics).await;
        }
        Ok(Outcome::Success)
    }

    /// Prints an event and the reason why it has not been delivered.
    async fn show(&self, id: Uuid) -> CommandResult {
        let Some(shown) = self.selected(&[]).await?.show(id).await? else {
            write_stderr(&match &self.subscription {
                Some(name) => format!(
                    "error: event {id} not found in the subscription `{}`\n\
                     hint: `hare-outbox show {id}` lists the event's subscriptions\n",
                    sanitize(name)
                ),
                None => format!("error: event {id} not found in `{}`\n", self.output.table),
            });
            return Ok(Outcome::Unsuccessful);
        };
        self.output.print_shown_event(&shown)?;
        Ok(Outcome::Success)
    }

    /// Prints the latest `lines` events. Unless `no_follow` is set, it then prints new events until
    /// standard output is closed.
    async fn tail(&self, options: &TailOptions) -> CommandResult {
        let (topics, with_payload) = (&options.filter.topics, options.payload);
        let admin = self.selected(topics).await?;
        let mut tail = admin.tail(options.lines);
        if with_payload {
            tail = tail.with_payload();
        }
        let mut events = tail.next().await?;
        if events.is_empty() {
            self.warn_about_unknown_topics(topics).await;
        }
        let mut is_dispatching = false;
        loop {
            // The outbox can get its first subscription while this command runs.
            if !is_dispatching && !events.is_empty() {
                is_dispatching = has_subscriptions(&admin).await?;
            }
            let is_idle = events.is_empty();
            for event in events {
                self.output
                    .print_event(event, with_payload, is_dispatching)?;
            }
            if options.no_follow || self.output.is_stdout_closed.get() {
                return Ok(Outcome::Success);
            }
            if is_idle {
                tokio::time::sleep(TAIL_POLL_INTERVAL).await;
            }
            events = tail.next().await?;
        }
    }

    /// Skips the backoff of the events that are waiting for a retry, and has relays probe.
    async fn retry(&self, topics: &[String]) -> CommandResult {
        // After the retry, a relay may already have delivered the events that show an outage.
        let mut outages = self.selected(&[]).await?.outages().await?;
        let retry = async |admin: OutboxAdmin| retry_and_probe(&admin).await;
        let bar = spinner("Queueing failed events for retry");
        let (retried, is_recorded) = with_progress(&bar, self.with_wakeup(topics, retry)).await?;
        if !is_recorded {
            outages.clear();
        }
        let message = describe_retry(retried, topics, &outages);
        let outages = &outages;
        self.output
            .print_either(&RetryLine { retried, outages }, &message)?;
        if retried == 0 {
            self.warn_about_unknown_topics(topics).await;
        }
        Ok(Outcome::Success)
    }

    /// Sends delivered events to a broker again, and prints how many were sent and skipped.
    async fn replay(&self, options: &ReplayOptions) -> CommandResult {
        let topics = &options.filter.topics;
        if !options.another_receiver {
            // A replay of the outbox table would not wait for the subscriptions' in-flight events.
            self.require_selection("replay without --another-receiver")
                .await?;
        } else if self.covers_subscriptions().await? {
            write_stderr(
                "note: replaying all dispatched events, whether or not a subscription has received \
                 them; to replay those of one subscription, add --subscription\n",
            );
        }
        let counts = replay(&self.selected(topics).await?, options).await?;
        self.output.print_either(&counts, &counts.summary())?;
        if counts.replayed + counts.skipped == 0 {
            self.warn_about_unknown_topics(topics).await;
        }
        Ok(Outcome::Success)
    }

    /// Pauses `topic` and prints when the pause ends. Warns if another pause covers the topic for
    /// longer than the requested `duration`.
    async fn pause(&self, options: PauseOptions) -> CommandResult {
        let (topic, duration) = (options.topic, options.duration);
        let admin = self.selected(&[]).await?;
        let mut pause = admin.pause(&topic);
        if let Some(reason) = options.reason {
            pause = pause.reason(reason);
        }
        if let Some(duration) = duration {
            pause = pause.lasting(duration);
        }
        pause.await?;

        // Read the new pause back, because the database's clock determines when it ends. `topic`
        // may have older pauses too. `pauses` is sorted oldest first, so the last match is the new
        // one.
        let pauses = self.pauses_for_hints().await;
        let stored = pauses.iter().rfind(|pause| {
            !pause.is_replay && pause.topic == topic && pause.subscription == self.subscription
        });
        let until = stored.and_then(|pause| pause.until);
        let name = self.describe_topic(&topic);
        let resume = resume_command(&topic, self.subscription.as_deref());
        let message = match (duration, until) {
            (None, _) => format!("Paused {name} until you run `{resume}`"),
            (Some(_), Some(until)) => format!("Paused {name} until {}", format_time(until)),
            (Some(duration), None) => format!("Paused {name} for {}", format_duration(duration)),
        };
        self.output.print_result("paused", &topic, &message)?;
        if let Some(end) = until {
            let ends_later = |other: &&TopicPause| other.until.is_none_or(|until| until > end);
            warn_if_still_paused(&topic, pauses.iter().filter(ends_later));
        }
        self.warn_about_unknown_topics(&[topic]).await;
        Ok(Outcome::Success)
    }

    /// Cancels a scheduled event. Fails unless it has done so.
    async fn cancel(&self, key: &str) -> CommandResult {
        let result = self
            .with_wakeup(&[], async |admin| admin.cancel_scheduled(key).await)
            .await?;
        let name = sanitize(key);
        Ok(match result {
            Cancellation::Cancelled => {
                let message = format!("Cancelled the event with the schedule key `{name}`");
                self.output.print_result("cancelled", key, &message)?;
                Outcome::Success
            }
            Cancellation::NotFound => unsuccessful(
                &format!("no event has the schedule key `{name}`"),
                "the event may already have been cancelled, or delivered and deleted",
            ),
            Cancellation::TooLate => unsuccessful(
                &format!(
                    "too late to cancel `{name}`: a relay may have sent its event or an earlier one"
                ),
                "if it keeps failing, use `hare-outbox retrying dead-letter`",
            ),
        })
    }

    /// Ends the pauses of exactly `topic`. If there is no such pause, prints an error and suggests
    /// a paused pattern that covers or resembles `topic`.
    async fn resume(&self, topic: &str) -> CommandResult {
        let was_paused = self
            .with_wakeup(&[], async |admin| admin.resume(topic).await)
            .await?;
        let pauses = self.pauses_for_hints().await;
        let name = self.describe_topic(topic);
        if was_paused {
            self.output
                .print_result("resumed", topic, &format!("Resumed {name}"))?;
            warn_if_still_paused(topic, pauses.iter());
            return Ok(Outcome::Success);
        }
        let mut resumable = pauses.iter().filter(|pause| !pause.is_replay);
        let similar = correct_topic(topic, resumable.clone().map(|pause| pause.topic.clone()));
        let covering = resumable.clone().find(|pause| pause.includes(topic));
        let similar = resumable.find(|pause| Some(&pause.topic) == similar.as_ref());
        let hint = match covering.or(similar) {
            Some(pause) if pause.subscription == self.subscription => {
                format!("did you mean `{}`?", sanitize(&pause.topic))
            }
            Some(pause) => {
                let command = resume_command(&pause.topic, pause.subscription.as_deref());
                format!("did you mean `{command}`?")
            }
            None => "`hare-outbox paused` lists the paused topics".to_owned(),
        };
        Ok(unsuccessful(&format!("no pause found for {name}"), &hint))
    }

    /// Returns `topic` in backticks, followed by the selected subscription.
    fn describe_topic(&self, topic: &str) -> String {
        let topic = sanitize(topic);
        match &self.subscription {
            Some(name) => format!("`{topic}` in the subscription `{}`", sanitize(name)),
            None => format!("`{topic}`"),
        }
    }

    async fn pauses(&self) -> Result<Vec<TopicPause>, Error> {
        self.selected(&[]).await?.pauses().await
    }

    /// Prints a page of the retrying events.
    async fn list_retrying(&self, page: &PageOptions) -> CommandResult {
        let admin = self.selected(&page.filter.topics).await?;
        let all = DeadLetterFilter::all();
        let events = admin.retrying().list(&all, page.limit, page.after).await?;
        self.output.print_retrying(&events)?;
        let sequences = Vec::from_iter(events.iter().map(|event| event.sequence));
        self.explain_page(page, "retrying events", &sequences).await;
        Ok(Outcome::Success)
    }

    /// Turns the selected retrying events into dead letters.
    async fn dead_letter_retrying(&self, selection: &EventSelection) -> CommandResult {
        // An event that can never succeed in one subscription may still succeed in another.
        self.require_selection("retrying dead-letter").await?;
        let admin = self.selected(&selection.topics).await?;
        let filter = selection.id_filter();
        let bar = spinner("Turning retrying events into dead letters");
        let count = with_progress(&bar, admin.retrying().dead_letter(&filter)).await?;
        let message = format!("Dead-lettered {}", counted(count, "event"));
        self.output.print_result("dead_lettered", count, &message)?;
        if count == 0 {
            self.warn_about_unknown_topics(&selection.topics).await;
        } else {
            write_stderr(
                "note: a dead letter blocks its ordering key until you run \
                 `hare-outbox dead delete` or `hare-outbox dead retry`\n",
            );
        }
        Ok(check_all_dead_lettered(&admin, selection, count).await?)
    }

    /// Prints a page of the dead letters.
    async fn list_dead_letters(&self, page: &PageOptions) -> CommandResult {
        let admin = self.selected(&page.filter.topics).await?;
        let (dead, all) = (admin.dead_letters(), DeadLetterFilter::all());
        let dead_letters = dead.list(&all, page.limit, page.after).await?;
        self.output.print_dead_letters(&dead_letters)?;
        let sequences = Vec::from_iter(dead_letters.iter().map(|event| event.sequence));
        self.explain_page(page, "dead letters", &sequences).await;
        Ok(Outcome::Success)
    }

    /// Explains how to get the next page after a full one, or why the first one may be empty.
    async fn explain_page(&self, page: &PageOptions, noun: &str, sequences: &[i64]) {
        match sequences.last() {
            Some(last) if sequences.len() as u64 >= page.limit => write_stderr(&format!(
                "note: there may be more {noun}; to list them, add `--after {last}`\n"
            )),
            None if page.after.is_none() => {
                self.warn_about_unknown_topics(&page.filter.topics).await;
            }
            _ => {}
        }
    }

    async fn show_dead_letter(&self, id: Uuid) -> CommandResult {
        let found = self.selected(&[]).await?.dead_letters().show(id).await?;
        if found.is_empty() {
            return Ok(not_a_dead_letter(&id.to_string()));
        }
        for (index, dead_letter) in found.iter().enumerate() {
            if index > 0 && !self.output.json {
                self.output.print_line("")?;
            }
            self.output.print_dead_letter(dead_letter)?;
        }
        Ok(Outcome::Success)
    }

    /// Makes the selected dead letters pending again.
    async fn retry_dead_letters(&self, selection: &EventSelection) -> CommandResult {
        let retry = async |admin: OutboxAdmin| {
            // An event can be a dead letter in several subscriptions, so the total does not show
            // whether each id was found.
            let found = count_dead_ids(&admin, selection).await?;
            let retried = admin.retry_dead_letters(&selection.id_filter()).await?;
            Ok::<_, Error>((retried, found))
        };
        let bar = spinner("Queueing dead letters for retry");
        let (retried, found) =
            with_progress(&bar, self.with_wakeup(&selection.topics, retry)).await?;
        let message = format!("Queued {} for retry", counted(retried, "dead letter"));
        self.output.print_result("retried", retried, &message)?;
        if retried == 0 {
            self.warn_about_unknown_topics(&selection.topics).await;
        }
        Ok(check_all_ids_affected(&selection.ids, found.min(retried)))
    }

    /// Deletes the selected dead letters. Prompts for confirmation first. The prompt is skipped if
    /// `skip_prompt` is set or the dead letters are selected by id.
    async fn delete_dead_letters(
        &self,
        selection: &EventSelection,
        skip_prompt: bool,
    ) -> CommandResult {
        // The subscriptions fail for different reasons, so one deletion must not affect them all.
        self.require_selection("dead delete").await?;
        let admin = self.selected(&selection.topics).await?;
        let needs_prompt = !skip_prompt && selection.ids.is_empty();
        let total = match needs_prompt {
            true => Some(admin.status().await?.total),
            false => None,
        };
        let deleted = match total {
            // There are no dead letters, so the user sees no prompt. Skip the deletion, which could
            // remove a dead letter that has appeared since, without confirmation.
            Some(total) if total.dead_lettered == 0 => 0,
            Some(total) if !confirm_dead_letters(&admin, total).await? => {
                return Ok(Outcome::Unsuccessful);
            }
            _ => {
                let filter = selection.id_filter();
                let bar = spinner("Deleting dead letters");
                with_progress(&bar, admin.dead_letters().remove(&filter)).await?
            }
        };
        let message = format!("Deleted {}", counted(deleted, "dead letter"));
        self.output.print_result("deleted", deleted, &message)?;
        if deleted == 0 {
            self.warn_about_unknown_topics(&selection.topics).await;
        }
        let outcome = check_all_ids_affected(&selection.ids, deleted);
        if deleted == 0 || matches!(outcome, Outcome::Unsuccessful) {
            suggest_dead_lettering(&admin, selection).await?;
        }
        Ok(outcome)
    }

    /// Deletes the delivered events and dead letters that are older than `ages`, and prints how
    /// many.
    ///
    /// Counts the events first and prompts for confirmation. With `yes`, deletes without a prompt.
    /// With `dry_run`, only prints the counts.
    async fn cleanup(&self, options: &CleanupOptions) -> CommandResult {
        let (topics, ages) = (&options.filter.topics, &options.ages);
        let (dry_run, skip_prompt) = (options.dry_run, options.yes);
        let admin = self.selected(topics).await?;
        let published = ages.published.map(|age| admin.cleanup_published(age));
        let dead_lettered = ages
            .dead_lettered
            .map(|age| admin.cleanup_dead_lettered(age));
        let count_events = async |cleanup: &Option<Cleanup<'_>>| match cleanup {
            Some(cleanup) => cleanup.count().await.map(Some),
            None => Ok(None),
        };
        let mut counts = CleanupCounts {
            published: count_events(&published).await?,
            dead_lettered: count_events(&dead_lettered).await?,
            dry_run,
        };
        let found_any = counts.published.unwrap_or(0) + counts.dead_lettered.unwrap_or(0) > 0;
        if !dry_run && (skip_prompt || found_any) {
            if !skip_prompt && !confirm_deletion(&counts.descriptions().join(" and "))? {
                return Ok(Outcome::Unsuccessful);
            }
            if let Some(cleanup) = published {
                let expected = counts.published.unwrap_or(0);
                counts.published = Some(run_cleanup(cleanup, expected).await?);
            }
            if let Some(cleanup) = dead_lettered {
                let expected = counts.dead_lettered.unwrap_or(0);
                counts.dead_lettered = Some(run_cleanup(cleanup, expected).await?);
            }
        }
        self.output.print_cleanup_counts(&counts)?;
        if !found_any {
            self.warn_about_unknown_topics(topics).await;
        }
        Ok(Outcome::Success)
    }

    /// Checks that the table is an outbox, and serves the dashboard until the process ends.
    async fn serve(&self, options: &ServeOptions) -> CommandResult {
        require_table(&self.admin()).await?;
        let operator = options.allow_changes.then(|| self.operator.clone());
        let table = self.output.table.clone();
        serve(self.db.clone(), table, options.listen, operator).await?;
        Ok(Outcome::Success)
    }

    /// Checks the table and prints the report. Only problems fail the check, not warnings.
    async fn check(&self, accepted: Vec<Finding>) -> CommandResult {
        let report = self.admin().check().await?;
        let report = accepted.into_iter().fold(report, Report::accept);
        self.output.print_report(&report)?;
        if report.problems().is_empty() {
            Ok(Outcome::Success)
        } else {
            Ok(Outcome::Unsuccessful)
        }
    }

    /// Warns about each pattern that matches no topic of a recent or undelivered event.
    ///
    /// If the topics cannot be listed, only prints a warning. The result is just a hint, so a
    /// failed query must not fail the command that calls this method.
    async fn warn_about_unknown_topics(&self, patterns: &[String]) {
        if patterns.is_empty() {
            return;
        }
        match self.admin().known_topics().await {
            Ok(known) => {
                for pattern in patterns {
                    if let Some(warning) = unknown_topic_warning(pattern, &known) {
                        write_stderr(&warning);
                    }
                }
            }
            Err(error) => warn_cannot_list("topics", &error),
        }
    }

    /// Returns the active pauses. If the query fails, prints a warning and returns an empty list.
    /// `pause` and `resume` call this after their main work and use the list only for messages, so
    /// a failed query must not fail the command.
    async fn pauses_for_hints(&self) -> Vec<TopicPause> {
        self.pauses().await.unwrap_or_else(|error| {
            warn_cannot_list("pauses", &error);
            Vec::new()
        })
    }
}

fn warn_cannot_list(noun: &str, error: &Error) {
    let cause = sanitize_error(&error_chain(error));
    write_stderr(&format!("warning: cannot list the {noun}: {cause}\n"));
}

/// Prints a warning for each pause in `pauses` that still covers `pattern`. A pause that covers
/// only some of the pattern's topics is not reported, such as a pause of `mail.sent` if `pattern`
/// is `mail.*`.
fn warn_if_still_paused<'a>(pattern: &str, pauses: impl Iterator<Item = &'a TopicPause>) {
    for pause in pauses.filter(|pause| pause.includes(pattern)) {
        let pause = describe_pause(pause);
        write_stderr(&format!("warning: another pause still applies: {pause}\n"));
    }
}

/// Counts the ids of `selection` that are a dead letter in at least one queue of `admin`.
async fn count_dead_ids(admin: &OutboxAdmin, selection: &EventSelection) -> Result<u64, Error> {
    const PAGE_SIZE: u64 = 10_000;
    let filter = selection.id_filter();
    let mut found: BTreeSet<Uuid> = BTreeSet::new();
    let mut after = None;
    while found.len() < selection.ids.len() {
        let page = admin.dead_letters().list(&filter, PAGE_SIZE, after).await?;
        let Some(last) = page.last() else { break };
        after = Some(last.sequence);
        found.extend(page.iter().map(|letter| letter.id));
    }
    Ok(found.len() as u64)
}

/// Checks that an action affected as many dead letters as there are distinct `ids`, and prints an
/// error if not. The check always passes if `ids` is empty.
fn check_all_ids_affected(ids: &[Uuid], affected: u64) -> Outcome {
    let distinct_ids: BTreeSet<_> = ids.iter().collect();
    match distinct_ids.first() {
        _ if affected >= distinct_ids.len() as u64 => Outcome::Success,
        Some(id) if distinct_ids.len() == 1 => not_a_dead_letter(&id.to_string()),
        _ => not_a_dead_letter("at least one of the events"),
    }
}

/// Prints the error that `subject`, such as an event id, is not a dead letter.
fn not_a_dead_letter(subject: &str) -> Outcome {
    let hint = "`hare-outbox show <ID>` shows an event's status";
    unsuccessful(&format!("{subject} is not a dead letter"), hint)
}

/// Runs a cleanup with a progress bar of length `expected`, and returns the number of deleted
/// events.
async fn run_cleanup(cleanup: Cleanup<'_>, expected: u64) -> Result<u64, BoxError> {
    let bar = counting_bar("Deleting events", "deleted", expected)?;
    let cleanup = cleanup.on_progress(|deleted| {
        bar.set_position(deleted);
        bar.set_message(format!("Deleted {deleted} of {expected} events"));
    });
    Ok(with_progress(&bar, cleanup).await?)
}

/// Prompts the user to confirm the deletion of `admin`'s dead letters. Prompts again if the number
/// of dead letters has grown while the prompt was waiting. `total` has the current counts.
async fn confirm_dead_letters(admin: &OutboxAdmin, total: Counts) -> Result<bool, BoxError> {
    let mut count = total.dead_lettered;
    if total.held_back > 0 {
        write_stderr(&format!(
            "warning: {} blocked; those behind a deleted dead letter are delivered without it\n",
            pluralize(total.held_back, "event is", "events are")
        ));
    }
    while confirm_deletion(&counted(count, "dead letter"))? {
        let current = admin.status().await?.total.dead_lettered;
        if current <= count {
            return Ok(true);
        }
        count = current;
    }
    Ok(false)
}
