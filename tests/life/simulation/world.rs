//! The state of a life, and the steps that run, deploy and restore the application.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use hare_seaorm::admin::{OutboxAdmin, WaitOutcome};
use hare_seaorm::capture::tenant_topics;
use hare_seaorm::feed::PullStatus;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Connection, Error, TenantTopics};
use hare_seaorm_tests::TestDb;
use hare_seaorm_tests::backup::Backup;
use hare_seaorm_tests::subscriptions::HOUR;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::copies::{Client, Key, Row};
use super::process::{Environment, Process, webhook};
use super::receivers::{Debts, Outside};
use super::steps::{Consumer, Entity, Feature, IDS, Setup, Step, Version};
use crate::firm::invoice;

/// The least real time between the last lost event and the first one after a restore. A pull takes
/// closer events for concurrent ones, and `TestClock` does not move the times of changes.
const RESTORE_TIME: Duration = Duration::from_millis(1100);

pub struct World<'t> {
    pub t: &'t TestDb,
    backup: &'t Backup<'t>,
    pub env: Environment,
    pub admin: OutboxAdmin,
    pub processes: Vec<Process>,
    latest: Version,
    client: Client,
    pulled_at: Option<Instant>,
    pub model: Model,
    dump: Option<Model>,
    /// Each state that an account has had, in order. `None` is a delete.
    pub account_states: Vec<(i32, Option<Row>)>,
    /// Makes each status unique.
    pub writes: u32,
    _endpoint: JoinSet<std::io::Result<()>>,
}

/// The expectations that a restore rewinds.
#[derive(Clone, Default)]
pub struct Model {
    /// The rows that the read models must have, if they exist.
    pub required: BTreeSet<Key>,
    /// Whether a process has subscribed to lines.
    pub has_lines: bool,
    pub paused: BTreeSet<Consumer>,
    pub debts: Debts,
}

impl Model {
    pub fn require_all(&mut self, entity: Entity) {
        self.required.extend((0..IDS).map(|id| (entity, id)));
    }
}

impl<'t> World<'t> {
    pub async fn new(t: &'t TestDb, backup: &'t Backup<'t>, setup: &Setup) -> Result<Self> {
        let (outside, clock) = (Outside::default(), TestClock::new());
        let (endpoint_url, endpoint) = outside.serve().await?;
        let mut world = Self {
            t,
            backup,
            admin: OutboxAdmin::new(t.db.clone()).clock(clock.clone()),
            env: Environment {
                setup: setup.clone(),
                db: Connection::new(t.db.clone()),
                clock,
                outside,
                webhook: webhook(endpoint_url),
            },
            processes: Vec::new(),
            latest: setup.version,
            client: Client::default(),
            pulled_at: None,
            model: Model::default(),
            dump: None,
            account_states: Vec::new(),
            writes: 0,
            _endpoint: endpoint,
        };
        if setup.has_old_rows {
            world.import().await?;
        }
        for _ in 0..setup.processes {
            let process = world.start(setup.version).await?;
            world.processes.push(process);
        }
        let mut topics = tenant_topics::<invoice::Entity>(setup.tenants[0])?;
        topics.extend(TenantTopics::new("public", setup.tenants[0])?.patterns(["*"])?);
        topics.extend(setup.shares_mail.then(|| "mail.*".to_owned()));
        let endpoint = world.admin.create_subscription(Consumer::Endpoint.name());
        endpoint.topics(topics).await?;
        Ok(world)
    }

    pub async fn apply(&mut self, step: Step) -> Result<()> {
        self.env.clock.advance(Duration::from_secs(1));
        match step {
            Step::Write(process, write) => self.write(process, write).await?,
            Step::Flush(process) => drop(self.processes[process].relay.flush(1000).await?),
            Step::Pull { process, limit } => drop(self.pull(process, limit).await?),
            Step::Hours(hours) => self.env.clock.advance(hours * HOUR),
            Step::CleanUp => self.clean_up().await?,
            Step::Answer(who, status) => drop(self.env.outside.lock().answers.insert(who, status)),
            Step::Enable { sends_missed } => self.enable(sends_missed).await?,
            Step::Pause(who) => {
                self.admin_of(who).await?.pause("*").await?;
                self.model.paused.insert(who);
            }
            Step::Resume(who) => {
                self.admin_of(who).await?.resume("*").await?;
                self.model.paused.remove(&who);
            }
            Step::Troubleshoot(who) => Box::pin(self.troubleshoot(who)).await?,
            Step::RetryDeadLetters(who) => self.retry_dead_letters(who).await?,
            Step::CatchUp => self.catch_up().await?,
            Step::Backfill(who) => self.backfill(who).await?,
            Step::CancelBackfill(who) => drop(self.admin.cancel_backfill(who.name()).await?),
            Step::Wait(who) => drop(self.wait(who).await?),
            Step::EraseTenant { cancels } => drop(self.erase_tenant(cancels).await?),
            Step::EraseAccount(id) => self.erase_account(id).await?,
            Step::Dump => {
                self.backup.renew().await;
                self.dump = Some(self.model.clone());
            }
            Step::Restore { restarts } => self.restore(restarts).await?,
            Step::Release(process, feature) => {
                *match feature {
                    Feature::Field => &mut self.latest.has_field,
                    Feature::Topic => &mut self.latest.has_topic,
                    Feature::StartAt => &mut self.latest.has_start_at,
                } = true;
                self.restart(process, true).await?;
            }
            Step::Restart { process, upgrades } => self.restart(process, upgrades).await?,
        }
        self.check_arrivals()
    }

    async fn start(&mut self, version: Version) -> Result<Process> {
        let process = self.env.start(version).await.context("a start failed")?;
        self.model.has_lines |= version.has_topic;
        let backfills = self.env.setup.backfills_ledger;
        for (entity, is_backfilled) in [
            (Entity::Account, version.has_start_at),
            (Entity::Invoice, backfills),
            (Entity::Line, backfills && version.has_topic),
        ] {
            if is_backfilled {
                self.model.require_all(entity);
            }
        }
        Ok(process)
    }

    async fn restart(&mut self, process: usize, upgrades: bool) -> Result<()> {
        let current = self.processes[process].version;
        let version = if upgrades { self.latest } else { current };
        self.processes[process] = self.start(version).await?;
        Ok(())
    }

    async fn pull(&mut self, process: usize, limit: usize) -> Result<PullStatus> {
        self.pulled_at = Some(Instant::now());
        self.client.pull(&self.processes[process], limit).await
    }

    /// Restores the dump, and rebuilds the read models as the manual says.
    async fn restore(&mut self, restarts: bool) -> Result<()> {
        let Some(dump) = self.dump.clone() else {
            return Ok(());
        };
        self.backup.restore().await;
        if let Some(pulled_at) = self.pulled_at {
            tokio::time::sleep_until(pulled_at + RESTORE_TIME).await;
        }
        self.model = dump;
        self.record_accounts().await?;
        self.env.outside.lock().rows.clear();
        for process in 0..self.processes.len() {
            if restarts {
                self.restart(process, false).await?;
            }
            self.model.has_lines |= self.processes[process].version.has_topic;
            self.processes[process].relay.flush(1000).await?;
        }
        for who in Consumer::READ_MODELS {
            self.backfill(who).await?;
        }
        Ok(())
    }

    /// Checks what the consumers have got during a step.
    fn check_arrivals(&mut self) -> Result<()> {
        let mut state = self.env.outside.lock();
        for (consumer, id) in state.arrivals.drain(..) {
            (self.model.debts).arrive(consumer, id, self.env.clock.now())?;
        }
        // A handler gets a branch that the row has had since the change.
        for (id, seen) in state.seen_accounts.drain(..) {
            let states = self.account_states.iter().filter(|state| state.0 == id);
            let is_it = |row: &Option<Row>| row.as_ref().is_some_and(|it| it.status == seen.status);
            let mut since = states.map(|state| &state.1).skip_while(|row| !is_it(row));
            let is_true = since.any(|row| row.as_ref().is_none_or(|it| it.branch == seen.branch));
            ensure!(is_true, "a handler got a made-up value: {id} {seen:?}");
        }
        Ok(())
    }

    /// Ends the deploy, repairs whatever is broken, and checks every consumer.
    pub async fn settle(&mut self) -> Result<()> {
        for process in 0..self.processes.len() {
            self.restart(process, true).await?;
        }
        for who in Consumer::ALL {
            self.apply(Step::Answer(who, 200)).await?;
            self.apply(Step::Resume(who)).await?;
            self.apply(Step::RetryDeadLetters(who)).await?;
        }
        self.apply(Step::Enable { sends_missed: true }).await?;
        for step in [Step::Flush(0), Step::Hours(11 * 24), Step::Flush(0)] {
            self.apply(step).await?;
        }
        for who in Consumer::READ_MODELS {
            let mut outcome = self.wait(who).await?;
            if outcome == WaitOutcome::BackfillCancelled {
                self.backfill(who).await?;
                self.apply(Step::Flush(0)).await?;
                outcome = self.wait(who).await?;
            }
            ensure!(outcome.is_handled(), "{who:?} does not settle: {outcome:?}");
        }
        self.model.debts.require_all_arrived()?;
        for _ in 0..3 {
            if self.pull(0, 1000).await? != PullStatus::More {
                return self.offboard().await;
            }
        }
        bail!("the client does not settle")
    }
}

/// Returns whether a call has been refused. Any other error is a failure.
pub fn is_refused<T>(result: Result<T, Error>) -> Result<bool> {
    match result {
        Err(Error::Config(_) | Error::Unsupported { .. }) => Ok(true),
        result => Ok(result.map(|_| false)?),
    }
}
