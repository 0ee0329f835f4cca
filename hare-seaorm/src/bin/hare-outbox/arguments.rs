//! The command-line arguments.
//!
//! clap turns the doc comments of these types into the `--help` text, so notes for maintainers must
//! be plain `//` comments.

use std::net::SocketAddr;
use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::{Args, Parser, Subcommand, ValueEnum};
use hare_seaorm::capture::Finding;
use hare_seaorm::relay::DeadLetterFilter;
use uuid::Uuid;

use crate::findings::finding_parser;
use crate::times::{parse_age, parse_since, parse_until};

const EXIT_STATUS: &str = "\
Exit status:
  0  Success
  1  A check failed, an event or pause was not found, an event was in flight
     or could not be cancelled, resent or erased, or you declined a prompt
  2  Invalid arguments or any other error";

const REPLAY_EXAMPLES: &str = "\
Examples:
  hare-outbox replay --to amqp://localhost --destination library --since 7d
  hare-outbox replay --to redis://localhost --topic 'mail.*' --after 4711";

const PAUSE_EXAMPLES: &str = "\
Examples:
  hare-outbox pause mail.sent
  hare-outbox pause 'mail.*' --for 2h --reason 'the provider is down'";

const CLEANUP_EXAMPLES: &str = "\
Examples:
  hare-outbox cleanup --published 7d --dry-run
  hare-outbox cleanup --published 7d --dead-lettered 4w --yes";

const ERASE_TENANT_EXAMPLES: &str = "\
Examples:
  hare-outbox erase-tenant 7 --dry-run
  hare-outbox erase-tenant 7 --shared 'shop.plan.*' --cancel-scheduled --yes";

const SUBSCRIPTION_EXAMPLES: &str = "\
Examples:
  hare-outbox subscriptions create customer-7 --topic 'order.*' --start-at retained
  hare-outbox subscriptions set-topics customer-7 --topic order.paid --topic order.sent
  hare-outbox subscriptions enable customer-7 --send-missed
  hare-outbox subscriptions remove customer-7";

/// Inspect and manage a hare-seaorm outbox
#[derive(Parser)]
#[command(name = "hare-outbox", version, after_help = EXIT_STATUS)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Arguments {
    /// Database URL (postgres://, mysql://, mariadb:// or sqlite://)
    ///
    /// Prefer the environment variable: other users can see command-line arguments.
    #[arg(
        long,
        global = true,
        env = "DATABASE_URL",
        hide_env_values = true,
        value_name = "URL"
    )]
    pub(crate) database_url: Option<String>,
    /// Outbox table, optionally with its schema, such as accounts.outbox
    #[arg(
        long,
        global = true,
        default_value = "hare_outbox",
        value_name = "NAME"
    )]
    pub(crate) table: String,
    /// Restrict the command to one subscription
    ///
    /// It applies to status, show, retry, resend, replay, pause, resume, paused, retrying, dead and
    /// cleanup --dead-lettered.
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) subscription: Option<String>,
    /// Print one JSON object per line, with stable field names
    ///
    /// Progress, warnings and errors still go to standard error.
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Name to record in the audit log, instead of your user and host
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) operator: Option<String>,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Count pending events and dead letters, and list unavailable receivers
    ///
    /// If the outbox has subscriptions, also count the events of each. The JSON object then has the
    /// fields `undispatched`, `subscriptions` and `unsubscribed_topics`.
    ///
    /// In JSON, `outages` lists the `subscription`, `topics`, `error` and `waiting_since` of each
    /// unavailable receiver. The time is when its oldest failed event became due.
    ///
    /// For the audit log (--table hare_history), count the recorded changes, including erased ones.
    /// This takes longer as the table grows. In JSON, `audit_log` is then true, and the result is
    /// in `changes`, `oldest_change_at` and `newest_change_at`.
    Status {
        /// Add a row for each topic
        #[arg(long)]
        by_topic: bool,
        #[command(flatten)]
        filter: TopicOptions,
    },
    /// Show an event and why it has not been delivered
    ///
    /// If the outbox has subscriptions, list the event's state in each. To see its failed attempts,
    /// select a subscription.
    Show {
        /// Event ID
        #[arg(value_parser = parse_id)]
        id: Uuid,
    },
    /// List recent events and follow new ones
    ///
    /// If the outbox has subscriptions, a published event has the status `dispatched` instead of
    /// `delivered`. Every event of the audit log has the status `recorded`.
    ///
    /// The command warns if it may have missed events, for example because they are deleted on
    /// delivery.
    Tail(TailOptions),
    /// Retry failed events now, skipping their backoff
    ///
    /// Relays also probe the receivers that are unavailable, at their next poll.
    ///
    /// To retry dead letters, use `hare-outbox dead retry`.
    Retry {
        // Accepted only so that the error can name the right command.
        #[arg(hide = true, value_name = "ID", value_parser = parse_retry_id)]
        ids: Vec<Uuid>,
        #[command(flatten)]
        filter: TopicOptions,
    },
    /// Send a delivered event to one subscription again
    ///
    /// The command queues the event, and a relay sends it with the same id. It requires
    /// --subscription.
    Resend {
        /// Event ID
        #[arg(value_parser = parse_id)]
        id: Uuid,
    },
    /// Cancel a scheduled event by its schedule key
    ///
    /// The event is deleted, also from every subscription, unless a relay has claimed it.
    Cancel {
        /// Schedule key (case-sensitive)
        key: String,
    },
    /// Send delivered events to a broker again
    ///
    /// Only events that are still in the outbox table can be replayed. Erased events are skipped,
    /// and counted separately.
    ///
    /// The command fails if a send fails 25 times.
    #[command(after_help = REPLAY_EXAMPLES)]
    Replay(ReplayOptions),
    /// Pause delivery of a topic on all relays
    ///
    /// New events are still written, and stay pending until the pause ends.
    #[command(after_help = PAUSE_EXAMPLES)]
    Pause(PauseOptions),
    /// Resume delivery of a paused topic
    Resume {
        /// Topic or pattern, exactly as it was paused
        topic: String,
    },
    /// List paused topics
    Paused,
    /// List retrying events, or turn them into dead letters
    #[command(subcommand)]
    Retrying(RetryingCommand),
    /// Manage dead letters (events that failed their last attempt)
    #[command(subcommand)]
    Dead(DeadLetterCommand),
    /// List, create, change, enable or remove subscriptions
    #[command(subcommand, after_help = SUBSCRIPTION_EXAMPLES)]
    Subscriptions(SubscriptionCommand),
    /// Permanently delete old delivered events or dead letters
    #[command(after_help = CLEANUP_EXAMPLES)]
    Cleanup(CleanupOptions),
    /// Permanently erase a tenant's delivered events and its history
    ///
    /// It erases the events that have the tenant in their header, in --field or in a --namespace,
    /// and those that share the ordering key of its rows. They lose their payloads, headers, keys
    /// and failed attempts. Run it for each outbox.
    ///
    /// The exit status is 1 if undelivered events, dead letters or custom columns remain, or events
    /// without a tenant whose topics are not --shared. The command can be interrupted and repeated.
    #[command(after_help = ERASE_TENANT_EXAMPLES)]
    EraseTenant(EraseTenantOptions),
    /// Serve the web dashboard
    Serve(ServeOptions),
    /// Check the outbox table's columns, indexes, sequence and privileges
    Check {
        /// Report the problems of this kind as notes; can be repeated
        #[arg(long, value_name = "FINDING", value_parser = finding_parser())]
        accept: Vec<Finding>,
    },
    /// Print the library's migrations as SQL, without connecting
    ///
    /// Apply each step once, in order, with your migration tool. Later releases only append steps.
    Sql(SqlOptions),
}

#[derive(Args)]
pub(crate) struct TailOptions {
    /// Number of recent events to list, at most 10000
    #[arg(
        short = 'n',
        long,
        value_name = "COUNT",
        default_value_t = 10,
        value_parser = clap::value_parser!(u64).range(..=10_000)
    )]
    pub(crate) lines: u64,
    /// Exit after listing the recent events
    #[arg(long)]
    pub(crate) no_follow: bool,
    /// Include payloads
    #[arg(long)]
    pub(crate) payload: bool,
    #[command(flatten)]
    pub(crate) filter: TopicOptions,
}

#[derive(Args)]
pub(crate) struct PauseOptions {
    /// Topic, or a prefix pattern such as 'mail.*' (case-sensitive)
    pub(crate) topic: String,
    /// Reason to show to other operators
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: Option<String>,
    /// Resume automatically after a duration such as 1h30m, or at a date (UTC by default)
    #[arg(long = "for", visible_alias = "until", value_name = "TIME", value_parser = parse_until)]
    pub(crate) duration: Option<Duration>,
}

#[derive(Args)]
pub(crate) struct CleanupOptions {
    #[command(flatten)]
    pub(crate) ages: CleanupAges,
    /// Count the events without deleting them
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) filter: TopicOptions,
}

#[derive(Args)]
pub(crate) struct ServeOptions {
    /// Address to listen on. Any but loopback needs a password in `HARE_DASHBOARD_PASSWORD`
    #[arg(
        long,
        value_name = "ADDRESS",
        default_value = "127.0.0.1:8080",
        value_parser = parse_listen
    )]
    pub(crate) listen: SocketAddr,
    /// Allow retrying, deleting and pausing from the dashboard
    #[arg(long)]
    pub(crate) allow_changes: bool,
}

#[derive(Args)]
pub(crate) struct EraseTenantOptions {
    /// Tenant's id, as its rows have it (case-sensitive)
    #[arg(value_parser = parse_name, allow_negative_numbers = true)]
    pub(crate) tenant: String,
    /// Name of the tenant's field in entities, or of its column in a custom outbox; repeatable
    #[arg(long = "field", value_name = "NAME")]
    #[arg(value_delimiter = ',', value_parser = parse_name)]
    pub(crate) fields: Vec<String>,
    /// Namespace of custom events, such as `public` for `public.7.invoice.paid`; repeatable
    #[arg(long = "namespace", value_name = "NAME")]
    #[arg(value_delimiter = ',', value_parser = parse_name)]
    pub(crate) namespaces: Vec<String>,
    /// Topic, or prefix followed by `*`, that holds no tenant's data; repeatable
    #[arg(long = "shared", value_name = "PATTERN")]
    pub(crate) shared_topics: Vec<String>,
    /// Custom outbox column that holds no tenant's data, or that you clear yourself; repeatable
    #[arg(long = "keep-column", value_name = "NAME")]
    #[arg(value_delimiter = ',', value_parser = parse_name)]
    pub(crate) kept_columns: Vec<String>,
    /// Also cancel the tenant's scheduled events
    #[arg(long)]
    pub(crate) cancel_scheduled: bool,
    /// Also delete the tenant's dead letters
    #[arg(long)]
    pub(crate) delete_dead_letters: bool,
    /// Count the events without erasing them
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub(crate) yes: bool,
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.trim() != text {
        return Err("it is empty or has surrounding whitespace; pass the value alone");
    }
    Ok(text.to_owned())
}

#[derive(Args)]
pub(crate) struct SqlOptions {
    /// Database to write the SQL for
    #[arg(value_enum)]
    pub(crate) database: SqlDatabase,
    /// Print only the steps after this one, for an upgrade
    #[arg(long, value_name = "STEP", default_value_t = 0)]
    pub(crate) after: usize,
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum SqlDatabase {
    Postgres,
    Mysql,
    Mariadb,
    Sqlite,
}

impl Command {
    /// Returns why `--subscription` cannot be used with this command, and a hint.
    pub(crate) fn subscription_problem(&self) -> Option<&'static str> {
        Some(match self {
            Self::Tail(_) => {
                "`tail` lists the events of the whole outbox\n\
                 hint: pass the subscription's topics to --topic instead"
            }
            Self::Cleanup(options) if options.ages.published.is_some() => {
                "all subscriptions share the events that `cleanup --published` deletes\n\
                 hint: omit --subscription; events that a subscription still needs are kept"
            }
            Self::Subscriptions(_) => {
                "`subscriptions` takes the name as an argument\n\
                 hint: see `hare-outbox subscriptions --help`"
            }
            Self::Serve(_)
            | Self::EraseTenant(_)
            | Self::Check { .. }
            | Self::Cancel { .. }
            | Self::Sql(_) => "this command covers the whole outbox\nhint: omit --subscription",
            _ => return None,
        })
    }
}

#[derive(Subcommand)]
pub(crate) enum SubscriptionCommand {
    /// List subscriptions with their state, backlog and topics
    ///
    /// The backlog includes only dispatched events.
    ///
    /// In JSON, `disabled` is null or has the fields `at` and `reason`. Relays record
    /// `last_success_at` and `last_errors` only for a subscription with `disable_after`.
    List,
    /// Create a subscription
    ///
    /// Its events accumulate until a relay serves it. While an outbox has a subscription, relays
    /// without subscriptions deliver none of its events.
    Create(CreateOptions),
    /// Rename a subscription, keeping its events
    ///
    /// Run this before you deploy the new name. Relays that declare the former name keep serving
    /// the subscription.
    Rename {
        /// Current name
        name: String,
        /// New name
        new_name: String,
    },
    /// Remove all subscriptions, returning their undelivered events to direct relays
    SwitchBack {
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
    /// Replace a subscription's topics, discarding its undelivered events of other topics
    ///
    /// A relay that declares other topics adds them again when it restarts.
    SetTopics {
        /// Subscription name
        name: String,
        /// New topic, or a prefix pattern such as 'library.*' (repeatable)
        #[arg(short, long = "topic", value_name = "TOPIC", required = true)]
        topics: Vec<String>,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
    /// Queue the retained events that a subscription has missed, after a topic was added to it
    ///
    /// The subscription is paused meanwhile. An event is outdated, and left out, if a later event
    /// of its ordering key has been delivered, or might not follow it.
    CatchUp(CatchUpOptions),
    /// Send a snapshot of each existing row to one subscription, to rebuild its copy of the data
    ///
    /// A relay that serves the subscription runs the backfill, and a running backfill starts over.
    /// `subscriptions list` shows `starting` until all snapshots are written.
    Backfill {
        /// Subscription name
        name: String,
        /// Send only the rows of this tenant
        #[arg(long, value_name = "ID", value_parser = parse_name, allow_negative_numbers = true)]
        #[arg(conflicts_with_all = ["cancel", "dismiss"])]
        tenant: Option<String>,
        /// End an unfinished backfill instead; its written snapshots are still delivered
        #[arg(long)]
        cancel: bool,
        /// Accept a cancelled backfill instead, so that `wait_until_handled` stops reporting it
        #[arg(long, conflicts_with = "cancel")]
        dismiss: bool,
    },
    /// Enable a subscription that a relay has disabled
    #[command(group = clap::ArgGroup::new("missed").required(true))]
    Enable {
        /// Subscription name
        name: String,
        /// First send all events that it has missed; fails if some are past their retention
        #[arg(long, group = "missed")]
        send_missed: bool,
        /// First send the missed events that are not past their retention
        #[arg(long, group = "missed")]
        send_retained: bool,
        /// Send only new events, and the scheduled ones that are not due yet
        #[arg(long, group = "missed")]
        skip_missed: bool,
    },
    /// Permanently remove a subscription, discarding its undelivered events
    ///
    /// A relay that still declares the subscription creates it again when it restarts.
    Remove {
        /// Subscription name
        name: String,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(clap::Args)]
pub(crate) struct CatchUpOptions {
    /// Subscription name
    pub(crate) name: String,
    /// Missed topic, or a prefix pattern such as 'library.*' (repeatable)
    #[arg(short, long = "topic", value_name = "TOPIC", required = true)]
    pub(crate) topics: Vec<String>,
    /// Queue only events newer than a duration such as 7d, or than a date (UTC by default)
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    pub(crate) since: Option<DateTime<Utc>>,
    /// Also queue outdated events, and repeat the later events of their keys
    #[arg(long)]
    pub(crate) include_outdated: bool,
}

#[derive(Args)]
pub(crate) struct CreateOptions {
    /// Subscription name
    pub(crate) name: String,
    /// First events that the subscription receives
    #[arg(long, value_enum, value_name = "START", default_value = "now")]
    pub(crate) start_at: StartAt,
    #[command(flatten)]
    pub(crate) filter: TopicOptions,
    // The remaining options are for an outbox that switches from direct relays.
    /// Also create this subscription atomically (repeatable, also for several topics of one name)
    #[arg(long, value_name = "NAME=TOPIC", value_parser = parse_name_and_topic)]
    pub(crate) with: Vec<(String, String)>,
    /// Topic or prefix pattern of a direct relay that nobody needs any more (repeatable)
    #[arg(long = "abandon-topic", value_name = "TOPIC")]
    pub(crate) abandoned: Vec<String>,
}

fn parse_name_and_topic(text: &str) -> Result<(String, String), &'static str> {
    let (name, topic) = text
        .split_once('=')
        .ok_or("use NAME=TOPIC, as in 'mail=mail.*'")?;
    Ok((name.to_owned(), topic.to_owned()))
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum StartAt {
    /// New events
    Now,
    /// The matching events that the outbox still holds
    Retained,
    /// A snapshot of each existing row
    Backfill,
}

#[derive(Subcommand)]
pub(crate) enum RetryingCommand {
    /// List pending events that have failed or were deferred, oldest first
    List(PageOptions),
    /// Stop retrying events, and turn them into dead letters
    ///
    /// They block their ordering keys until you run `hare-outbox dead delete` or
    /// `hare-outbox dead retry`. Events that are in flight are skipped.
    DeadLetter(EventSelection),
}

#[derive(Subcommand)]
pub(crate) enum DeadLetterCommand {
    /// List dead letters, oldest first
    List(PageOptions),
    /// Show a dead letter with its payload
    Show {
        /// Event ID
        #[arg(value_parser = parse_id)]
        id: Uuid,
    },
    /// Retry dead letters, resetting their attempt count
    Retry(EventSelection),
    /// Permanently delete dead letters, unblocking their ordering keys
    Delete {
        #[command(flatten)]
        selection: EventSelection,
        /// Skip the confirmation prompt for --topic and --all
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(Args)]
pub(crate) struct ReplayOptions {
    /// Broker URL (amqp://, kafka://, nats:// or redis://)
    ///
    /// Prefer the environment variable: other users can see command-line arguments.
    #[arg(long, env = "RECEIVER_URL", hide_env_values = true, value_name = "URL")]
    pub(crate) to: String,
    /// RabbitMQ exchange, Kafka topic, NATS subject prefix or Redis stream to send to
    #[arg(long, value_name = "NAME")]
    pub(crate) destination: Option<String>,
    /// Event headers to send, separated by commas; required if the events have any
    ///
    /// The hare-outbox-* headers are always sent. Without a value, no other header is sent.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', num_args = 0..=1)]
    pub(crate) forward_headers: Option<Vec<String>>,
    /// Confirm that the application's Kafka delivery has no `encode_with`; required for kafka://
    #[arg(long)]
    pub(crate) default_encoding: bool,
    /// Replay only events with this ordering key
    #[arg(long)]
    pub(crate) key: Option<String>,
    /// Replay only events newer than a duration such as 7d, or than a date (UTC by default)
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    pub(crate) since: Option<DateTime<Utc>>,
    /// Start after this sequence number
    #[arg(long, value_name = "SEQUENCE", default_value_t = 0)]
    pub(crate) after: i64,
    /// Do not pause new events during the replay, because no running relay delivers to --to
    #[arg(long)]
    pub(crate) another_receiver: bool,
    #[command(flatten)]
    pub(crate) filter: TopicOptions,
}

#[derive(Args)]
pub(crate) struct PageOptions {
    /// Maximum number of events to list, at most 10000
    #[arg(
        short = 'n',
        long,
        value_name = "COUNT",
        default_value_t = 100,
        value_parser = clap::value_parser!(u64).range(1..=10_000)
    )]
    pub(crate) limit: u64,
    /// Start after this sequence number
    #[arg(long, value_name = "SEQUENCE")]
    pub(crate) after: Option<i64>,
    #[command(flatten)]
    pub(crate) filter: TopicOptions,
}

#[derive(Args)]
pub(crate) struct TopicOptions {
    /// Filter by topic, or by a prefix pattern such as 'library.*' (repeatable)
    #[arg(short, long = "topic", value_name = "TOPIC")]
    pub(crate) topics: Vec<String>,
}

// clap requires exactly one of the three fields. If `ids` and `topics` are both empty, `--all` was
// passed.
#[derive(Args)]
#[group(required = true, multiple = false)]
pub(crate) struct EventSelection {
    /// Event IDs
    #[arg(value_name = "ID", value_parser = parse_id)]
    pub(crate) ids: Vec<Uuid>,
    /// Select by topic, or by a prefix pattern such as 'library.*' (repeatable)
    #[arg(short, long = "topic", value_name = "TOPIC")]
    pub(crate) topics: Vec<String>,
    /// Select all events
    #[arg(long)]
    pub(crate) all: bool,
}

impl EventSelection {
    /// Returns a filter for the ids, or for all events if there are none. It ignores the topics.
    pub(crate) fn id_filter(&self) -> DeadLetterFilter {
        if self.ids.is_empty() {
            DeadLetterFilter::all()
        } else {
            DeadLetterFilter::all().ids(self.ids.iter().copied())
        }
    }
}

#[derive(Args)]
#[group(required = true, multiple = true)]
pub(crate) struct CleanupAges {
    /// Delete events delivered more than this long ago, such as 12h, 7d or 4w
    #[arg(long, value_name = "DURATION", value_parser = parse_age)]
    pub(crate) published: Option<Duration>,
    /// Delete dead letters whose last attempt failed more than this long ago
    #[arg(long, value_name = "DURATION", value_parser = parse_age)]
    pub(crate) dead_lettered: Option<Duration>,
}

fn parse_id(text: &str) -> Result<Uuid, &'static str> {
    text.parse()
        .map_err(|_| "expected a UUID; `hare-outbox tail` lists recent event IDs")
}

fn parse_retry_id(text: &str) -> Result<Uuid, &'static str> {
    text.parse().map_err(|_| "to select a topic, use --topic")
}

/// Parses `HOST:PORT`, either part alone, or the URL that `serve` prints. A missing host means
/// loopback, which needs no password.
fn parse_listen(text: &str) -> Result<SocketAddr, &'static str> {
    let text = text.to_ascii_lowercase();
    let text = text.strip_prefix("http://").unwrap_or(&text);
    let text = text.trim_end_matches('/');
    let parse = |address: &str| match address.split_once(':') {
        Some(("localhost" | "", port)) => format!("127.0.0.1:{port}").parse::<SocketAddr>(),
        _ => address.parse(),
    };
    parse(text)
        .or_else(|_| parse(&format!(":{text}")))
        .or_else(|_| parse(&format!("{text}:8080")))
        .map_err(|_| "expected `localhost` or an IP address, and a port, such as localhost:8080")
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_argument_definitions_are_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn an_address_needs_only_its_host_or_its_port() {
        for (text, expected) in [
            ("0.0.0.0:80", Some("0.0.0.0:80")),
            ("[::1]:80", Some("[::1]:80")),
            ("localhost:80", Some("127.0.0.1:80")),
            ("http://LocalHost:80/", Some("127.0.0.1:80")),
            (":80", Some("127.0.0.1:80")),
            ("80", Some("127.0.0.1:80")),
            ("localhost", Some("127.0.0.1:8080")),
            ("[::1]", Some("[::1]:8080")),
            ("localhost:65536", None),
            ("localhost1:80", None),
            ("localhost.example:80", None),
            ("https://localhost:80", None),
        ] {
            let address = parse_listen(text).ok().map(|address| address.to_string());
            assert_eq!(address.as_deref(), expected, "{text}");
        }
    }
}
