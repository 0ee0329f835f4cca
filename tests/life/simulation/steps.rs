//! Derives a setup and its steps from a seed. Every step is valid in every state, so that any of
//! them can be removed.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

/// The number of ids of each entity. Few ids make steps meet on one row.
pub const IDS: i32 = 4;

/// The topics that can have their own retention.
pub const TOPICS: [&str; 5] = [
    "firm.account.*",
    "firm.invoice.*",
    "firm.invoiceline.*",
    "public.*",
    "mail.*",
];

const STEPS: usize = 90;

#[derive(Debug, Clone)]
pub struct Setup {
    /// The `published` retention of each of the [`TOPICS`].
    pub retention_hours: [Option<u32>; 5],
    pub processes: usize,
    pub version: Version,
    /// Whether the tables have rows from before the first event.
    pub has_old_rows: bool,
    /// Whether the read model of invoices has `Start::Backfill`.
    pub backfills_ledger: bool,
    /// Whether the first attempt to deploy the topic of lines misspells it.
    pub has_typo: bool,
    /// Whether the client and the endpoint also take `mail.*`.
    pub shares_mail: bool,
    /// The tenant of the client and the endpoint, and another one.
    pub tenants: [&'static str; 2],
}

/// What the code of a process has.
#[derive(Debug, Clone, Copy)]
pub struct Version {
    /// Accounts have the field `branch`.
    pub has_field: bool,
    /// The read model of invoices and the client also copy lines.
    pub has_topic: bool,
    /// The read model of accounts has `Start::Backfill`.
    pub has_start_at: bool,
}

#[derive(Debug, Clone, Copy)]
pub enum Feature {
    Field,
    Topic,
    StartAt,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Consumer {
    Accounts,
    Ledger,
    Reminders,
    Endpoint,
}

impl Consumer {
    pub const ALL: [Self; 4] = [
        Self::Accounts,
        Self::Ledger,
        Self::Reminders,
        Self::Endpoint,
    ];
    pub const READ_MODELS: [Self; 2] = [Self::Accounts, Self::Ledger];

    pub fn name(self) -> &'static str {
        match self {
            Self::Accounts => "accounts",
            Self::Ledger => "ledger",
            Self::Reminders => "reminders",
            Self::Endpoint => "endpoint-1",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Entity {
    Account,
    Invoice,
    Line,
}

#[derive(Debug, Clone, Copy)]
pub enum Write {
    /// Inserts the row, or updates its status.
    Save(Entity, i32),
    /// Also sets an account's branch, if the process has that field.
    Move(i32, Option<&'static str>),
    Delete(Entity, i32),
    Mail,
    /// A public event of the first tenant, with the key of this invoice.
    Notice(i32, TenantFrom),
    /// An event without a tenant, with the key of this invoice if it exists.
    Memo(i32),
    Remind {
        key: i32,
        days: u32,
        is_ordered: bool,
    },
    CancelReminder(i32),
    /// A backfill of invoices for all consumers.
    Snapshots,
}

/// How a custom event gets its tenant.
#[derive(Debug, Clone, Copy)]
pub enum TenantFrom {
    Message,
    Request,
    TenantTopics,
}

/// A `usize` is the number of a process.
#[derive(Debug, Clone, Copy)]
pub enum Step {
    Write(usize, Write),
    Flush(usize),
    Pull {
        process: usize,
        limit: usize,
    },
    Hours(u32),
    CleanUp,
    /// The consumer answers with this HTTP status, or its handler fails unless that is 200. With
    /// 503, it is unavailable.
    Answer(Consumer, u16),
    Enable {
        sends_missed: bool,
    },
    Pause(Consumer),
    Resume(Consumer),
    RetryDeadLetters(Consumer),
    /// Asks why the consumer's newest undelivered event waits, and acts on each answer.
    Troubleshoot(Consumer),
    CatchUp,
    Backfill(Consumer),
    CancelBackfill(Consumer),
    Wait(Consumer),
    EraseTenant {
        cancels: bool,
    },
    EraseAccount(i32),
    Dump,
    Restore {
        restarts: bool,
    },
    /// Releases a version with this feature, and deploys it to one process.
    Release(usize, Feature),
    Restart {
        process: usize,
        upgrades: bool,
    },
}

pub fn generate(seed: u64) -> (Setup, Vec<Step>) {
    let random = &mut StdRng::seed_from_u64(seed);
    let retentions = [None, Some(0), Some(24), Some(7 * 24), Some(7 * 24)];
    let usual = pick(random, &retentions);
    let setup = Setup {
        retention_hours: TOPICS.map(|topic| match random.random_range(0..4) {
            0 => pick(random, &retentions),
            1 | 2 if topic == "mail.*" => Some(0),
            _ => usual,
        }),
        processes: pick(random, &[1, 2, 2]),
        version: Version {
            has_field: random.random_bool(0.3),
            has_topic: random.random_bool(0.3),
            has_start_at: random.random_bool(0.3),
        },
        has_old_rows: random.random(),
        backfills_ledger: random.random_bool(0.7),
        has_typo: random.random_bool(0.1),
        shares_mail: random.random_bool(0.3),
        tenants: pick(random, &[["7", "8"], ["shop.example", "shop"], ["é", "7"]]),
    };
    // Each life leaves out some themes, so that the others meet more often.
    let mut themes: Vec<Theme> = vec![write, write, write, write, write, routine, routine, routine];
    for theme in [pull, outage, incident, deploy, operate, restore, erase] as [Theme; _] {
        themes.extend(random.random_bool(0.6).then_some(theme));
    }
    let mut steps = Vec::new();
    while steps.len() < STEPS {
        let process = random.random_range(0..setup.processes);
        steps.extend(pick(random, &themes)(random, process));
    }
    (setup, steps)
}

/// Returns one step, or a few that usually follow each other.
type Theme = fn(&mut StdRng, usize) -> Vec<Step>;

fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(random).unwrap()
}

fn write(random: &mut StdRng, process: usize) -> Vec<Step> {
    use TenantFrom::{Message, Request, TenantTopics};
    let id = random.random_range(0..IDS);
    let entity = pick(random, &[Entity::Account, Entity::Invoice, Entity::Line]);
    let id = id.min(random.random_range(0..IDS)); // some rows are busier
    let write = match random.random_range(0..27) {
        0..9 => Write::Save(entity, id),
        9..13 => Write::Move(id, pick(random, &[Some("east"), Some("west"), None])),
        13..15 => Write::Delete(entity, id),
        15..18 => Write::Mail,
        18 | 23 => Write::Notice(id, pick(random, &[Message, Request, TenantTopics])),
        24 | 25 => Write::Memo(id),
        19..22 => Write::Remind {
            key: id,
            days: pick(random, &[1, 3, 10]),
            is_ordered: random.random(),
        },
        22 => Write::CancelReminder(id),
        _ => Write::Snapshots,
    };
    vec![Step::Write(process, write)]
}

fn routine(random: &mut StdRng, process: usize) -> Vec<Step> {
    match random.random_range(0..8) {
        0..3 => vec![Step::Flush(process)],
        3 => vec![Step::Flush(process), Step::CleanUp],
        4 => vec![
            Step::Write(process, Write::Mail),
            Step::Flush(process),
            Step::CleanUp,
        ],
        5 => vec![Step::Wait(pick(random, &Consumer::READ_MODELS))],
        _ => vec![Step::Hours(pick(random, &[1, 13, 48, 8 * 24, 8 * 24]))],
    }
}

fn pull(random: &mut StdRng, process: usize) -> Vec<Step> {
    let limit = pick(random, &[1, 1000, 1000]);
    vec![Step::Pull { process, limit }]
}

fn outage(random: &mut StdRng, process: usize) -> Vec<Step> {
    let consumer = pick(random, &Consumer::ALL);
    let sends_missed = random.random_bool(0.8);
    match random.random_range(0..8) {
        0 => vec![Step::Answer(consumer, 500)],
        1 => vec![Step::Answer(consumer, 200)],
        2 => vec![Step::Answer(Consumer::Endpoint, 500)],
        3 | 4 => vec![
            Step::Answer(Consumer::Endpoint, 410),
            Step::Write(process, Write::Save(Entity::Invoice, 0)),
            Step::Flush(process),
        ],
        5 => vec![Step::RetryDeadLetters(consumer)],
        _ => vec![
            Step::Answer(Consumer::Endpoint, 200),
            Step::Enable { sends_missed },
        ],
    }
}

fn incident(random: &mut StdRng, process: usize) -> Vec<Step> {
    let (who, entity) = pick(
        random,
        &[
            (Consumer::Accounts, Entity::Account),
            (Consumer::Ledger, Entity::Invoice),
            (Consumer::Endpoint, Entity::Invoice),
        ],
    );
    let mut steps = Vec::new();
    for _ in 0..2 {
        let answer = Step::Answer(who, pick(random, &[200, 410, 422, 500, 503, 503]));
        steps.push(pick(random, &[answer, answer, answer, Step::Pause(who)]));
        let write = Write::Save(entity, pick(random, &[0, 0, 2]));
        steps.extend([Step::Write(process, write), Step::Flush(process)]);
    }
    steps.push(Step::Troubleshoot(pick(
        random,
        &[who, who, Consumer::Reminders],
    )));
    steps
}

fn deploy(random: &mut StdRng, process: usize) -> Vec<Step> {
    let feature = pick(random, &[Feature::Field, Feature::Topic, Feature::StartAt]);
    let upgrades = random.random_bool(0.3);
    vec![match random.random() {
        true => Step::Release(process, feature),
        false => Step::Restart { process, upgrades },
    }]
}

fn operate(random: &mut StdRng, _: usize) -> Vec<Step> {
    let consumer = pick(random, &Consumer::ALL);
    let model = pick(random, &Consumer::READ_MODELS);
    match random.random_range(0..8) {
        0 => vec![Step::Pause(consumer)],
        1 | 2 => vec![Step::Resume(consumer)],
        3 | 4 => vec![Step::CatchUp],
        5 => vec![Step::Backfill(model)],
        6 => vec![Step::Backfill(model), Step::CancelBackfill(model)],
        _ => vec![Step::CancelBackfill(model)],
    }
}

fn restore(random: &mut StdRng, process: usize) -> Vec<Step> {
    let (restarts, limit) = (random.random(), 1000);
    match random.random_bool(0.6) {
        true => vec![Step::Dump],
        false => vec![Step::Pull { process, limit }, Step::Restore { restarts }],
    }
}

fn erase(random: &mut StdRng, process: usize) -> Vec<Step> {
    let id = random.random_range(0..IDS);
    let cancels = random.random();
    let step = pick(
        random,
        &[Step::EraseTenant { cancels }, Step::EraseAccount(id)],
    );
    vec![step, Step::Flush(process), step]
}
