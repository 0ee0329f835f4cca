//! Runs a program with capture and with plain SeaORM, and compares each write.

use std::cell::RefCell;
use std::pin::pin;
use std::time::Duration;

use hare_seaorm::outbox;
use hare_seaorm_tests::{Backend, Event, TestDb};
use sea_orm::{
    ConnectionTrait, DatabaseConnection, EntityTrait, FromQueryResult, IsolationLevel, QueryOrder,
    QueryTrait, Statement, TransactionTrait,
};

use super::compare::{self, Outcome};
use super::generate::ISOLATION_LEVELS;
use super::program::{Api, Caller, Program, Schedule, Sessions, Step, Timing, Write};
use super::session::{Reply, Session};
use super::tables::{self, COLUMNS, Rows, Schema};
use crate::together::Failure;

/// Counts writes by their result.
#[derive(Debug, Default)]
pub struct Tally {
    pub writes: usize,
    /// Succeeded in both runs.
    pub compared: usize,
    /// Succeeded and changed rows.
    pub changed: usize,
    pub refused: usize,
    /// Failed with a retryable error, but only with capture.
    pub aborted: usize,
    pub waited: usize,
    pub events: usize,
}

impl Tally {
    fn add(&mut self, outcome: &Outcome) {
        self.writes += 1;
        self.compared += usize::from(outcome.reply.count().is_some());
        self.changed += usize::from(outcome.before != outcome.after);
        self.refused += usize::from(matches!(outcome.reply, Reply::Unsupported(_)));
        self.events += outcome.events.len();
    }
}

/// A pool of one connection for each default isolation level. `None` is the server's default.
pub struct Pools(Vec<(Option<IsolationLevel>, DatabaseConnection)>);

impl Pools {
    pub async fn open(t: &TestDb) -> Self {
        let mut pools = vec![(None, t.another_pool(1).await)];
        let scope = match t.backend {
            Backend::Sqlite => return Self(pools),
            Backend::Postgres => "SESSION CHARACTERISTICS AS",
            Backend::MariaDb | Backend::MySql => "SESSION",
        };
        for level in ISOLATION_LEVELS {
            let pool = t.another_pool(1).await;
            let set = format!("SET {scope} TRANSACTION ISOLATION LEVEL {level}");
            pool.execute_unprepared(&set).await.unwrap();
            pools.push((Some(level), pool));
        }
        Self(pools)
    }

    async fn session(&self, caller: Caller, isolation: Option<IsolationLevel>) -> Session {
        let default = isolation.filter(|_| !caller.in_transaction);
        let (_, pool) = self.0.iter().find(|(level, _)| *level == default).unwrap();
        Session::begin(pool, caller, isolation).await
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Plain,
    Captured,
}

impl Side {
    fn caller(self, caller: Caller) -> Caller {
        match self {
            Self::Plain => Caller {
                api: Api::Plain,
                ..caller
            },
            Self::Captured => caller,
        }
    }
}

pub struct Runner<'a> {
    pub t: &'a TestDb,
    pub pools: &'a Pools,
    pub schema: Schema,
    pub program: &'a Program,
    /// The side that is compared with plain SeaORM. [`Side::Plain`] tests the oracle itself.
    pub subject: Side,
    /// Describes the current write, so that a panic or a timeout can also be reported with it.
    pub context: RefCell<String>,
}

impl Runner<'_> {
    pub async fn check(&self, tally: &mut Tally) -> Result<(), Failure> {
        hare_seaorm::__private::set_chunk_rows(self.program.chunk_rows);
        match &self.program.sessions {
            Sessions::One(steps) => self.check_steps(steps, tally).await,
            Sessions::Two(schedule) => self.check_schedule(schedule, tally).await,
        }
    }

    async fn reset(&self) {
        let Program { tables, rows, .. } = self.program;
        tables::clear(self.t, tables).await;
        self.t.execute(&tables::insert_sql(tables, rows)).await;
        outbox::Entity::delete_many()
            .exec(&self.t.db)
            .await
            .unwrap();
    }

    async fn rows(&self, db: &impl ConnectionTrait) -> Rows {
        let results = db.query_all_raw(self.select_rows()).await;
        tables::decode(results.expect("the rows"), &self.program.tables)
    }

    fn select_rows(&self) -> Statement {
        tables::select(self.t.get_database_backend(), &self.program.tables)
    }

    fn set_context(&self, caller: Caller, write: &Write, rows: &Rows) {
        self.context.replace(format!(
            "statement: {}\n{caller:?}, {:?}, chunks of {}\nrows before it ({}):\n{}",
            write.sql(self.t.get_database_backend()),
            write.method,
            self.program.chunk_rows,
            COLUMNS.join(", "),
            tables::insert_sql(&self.program.tables, rows),
        ));
    }

    /// Checks the rules that need no plain run.
    fn check_capture(&self, write: &Write, outcome: &Outcome) -> Result<(), Failure> {
        match &outcome.reply {
            _ if self.subject == Side::Plain => Ok(()),
            Reply::Unsupported(what)
                if !compare::may_refuse(self.t.backend, self.schema, write, what) =>
            {
                Err(format!("unexpected refusal: {what}"))
            }
            _ => compare::exact_events(write, outcome),
        }
    }

    /// Returns whether the error in `reply` has aborted the caller's transaction.
    fn is_aborted(&self, caller: Caller, reply: &Reply) -> bool {
        caller.in_transaction
            && self.t.backend == Backend::Postgres
            && matches!(reply, Reply::Failed(..))
    }
}

/// Programs of one session.
impl Runner<'_> {
    async fn check_steps(&self, steps: &[Step], tally: &mut Tally) -> Result<(), Failure> {
        self.reset().await;
        let mut captured = Vec::new();
        for step in steps {
            captured.push(self.run_step(step, self.subject, &[]).await?);
        }
        self.reset().await;
        for (step, captured) in steps.iter().zip(&captured) {
            let plain = self.run_step(step, Side::Plain, captured).await?;
            for ((write, captured), plain) in step.writes.iter().zip(captured).zip(&plain) {
                self.set_context(step.caller, write, &captured.before);
                if compare::stopped_early(self.t.backend, self.schema, write, captured, plain) {
                    // The later writes would start from different rows.
                    return self.check_capture(write, captured);
                }
                compare::same_outcome(captured, plain)?;
                self.check_capture(write, captured)?;
                tally.add(captured);
            }
        }
        Ok(())
    }

    /// Skips the writes that were refused in `captured`, so that both runs keep the same rows.
    async fn run_step(
        &self,
        step: &Step,
        side: Side,
        captured: &[Outcome],
    ) -> Result<Vec<Outcome>, Failure> {
        let initial = self.rows(&self.t.db).await;
        let session = self.pools.session(side.caller(step.caller), None).await;
        let (mut rows, mut events) = (initial.clone(), Vec::new());
        let mut commits = step.commits || !step.caller.in_transaction;
        let mut outcomes = Vec::new();
        for (index, write) in step.writes.iter().enumerate() {
            self.set_context(step.caller, write, &rows);
            let reply = match captured.get(index).map(|outcome| &outcome.reply) {
                Some(refusal @ Reply::Unsupported(_)) => refusal.clone(),
                _ => session.write(write).await,
            };
            let (before, seen) = (rows.clone(), events.len());
            let is_aborted = self.is_aborted(step.caller, &reply);
            if !is_aborted {
                let results = session.query(self.select_rows()).await;
                rows = tables::decode(results, &self.program.tables);
                events = read_events(self.t, &session).await;
            }
            outcomes.push(Outcome {
                reply,
                before,
                after: rows.clone(),
                events: events[seen..].to_vec(),
            });
            if is_aborted {
                commits = false;
                break;
            }
        }
        let ended = session.end(commits).await;
        ended.map_err(|error| format!("the transaction failed to end: {error}"))?;
        let expected = if commits {
            (rows, events)
        } else {
            (initial, Vec::new())
        };
        let stored = (self.rows(&self.t.db).await, self.t.take_events().await);
        if stored != expected {
            return Err(format!(
                "the step stored {stored:?}\nexpected: {expected:?}"
            ));
        }
        Ok(outcomes)
    }
}

async fn read_events(t: &TestDb, session: &Session) -> Vec<Event> {
    let select = outbox::Entity::find().order_by_asc(outbox::Column::Sequence);
    let rows = session.query(select.build(t.get_database_backend())).await;
    let decode = |row| outbox::Model::from_query_result(row, "").expect("an event");
    rows.iter().map(decode).map(Event::from).collect()
}

/// Schedules of two sessions.
impl Runner<'_> {
    async fn check_schedule(&self, schedule: &Schedule, tally: &mut Tally) -> Result<(), Failure> {
        let Schedule {
            caller,
            isolation,
            write,
            other,
            timing,
        } = schedule;
        self.set_context(*caller, write, &self.program.rows);
        let race =
            format!("\nisolation: {isolation:?}; another session commits {timing:?}: {other}");
        self.context.borrow_mut().push_str(&race);
        let (captured, waited) = self.run_schedule(schedule, self.subject, *timing).await?;
        let (plain, plain_waited) = self.run_schedule(schedule, Side::Plain, *timing).await?;
        let waits = format!("\nwaited for a lock: plain {plain_waited}, captured {waited}");
        self.context.borrow_mut().push_str(&waits);
        if captured.reply.is_retryable() {
            tally.aborted += usize::from(!plain.reply.is_retryable());
        } else if !matches!(captured.reply, Reply::Unsupported(_))
            && !compare::stopped_early(self.t.backend, self.schema, write, &captured, &plain)
            && let Err(failure) = compare::same_outcome(&captured, &plain)
        {
            // The statement starts after the commit if capture waits for its locks first, or if it
            // retries a serialisation failure on a pool.
            let may_retry = !caller.in_transaction && plain.reply.is_retryable();
            if !(waited && (may_retry || self.has_snapshot_per_statement(*isolation))) {
                return Err(failure);
            }
            let (later, _) = self
                .run_schedule(schedule, Side::Plain, Timing::AfterFirstRead)
                .await?;
            compare::same_outcome(&captured, &later).map_err(|second| {
                format!("{failure}\nand if plain starts after the commit, {second}")
            })?;
        }
        self.check_capture(write, &captured)?;
        tally.add(&captured);
        tally.waited += usize::from(waited);
        Ok(())
    }

    fn has_snapshot_per_statement(&self, isolation: Option<IsolationLevel>) -> bool {
        isolation.map_or(self.t.backend == Backend::Postgres, |level| {
            matches!(
                level,
                IsolationLevel::ReadUncommitted | IsolationLevel::ReadCommitted
            )
        })
    }

    /// Returns the outcome, and whether the write waited for the other session.
    async fn run_schedule(
        &self,
        schedule: &Schedule,
        side: Side,
        timing: Timing,
    ) -> Result<(Outcome, bool), Failure> {
        self.reset().await;
        let session = self
            .pools
            .session(side.caller(schedule.caller), schedule.isolation)
            .await;
        // SQLite does not wait for the write lock in a transaction that has read.
        if self.t.backend != Backend::Sqlite || timing == Timing::AfterFirstRead {
            // This takes the snapshot. At SERIALIZABLE, InnoDB also locks what it reads, so the
            // table is one that the other session does not write.
            read_events(self.t, &session).await;
        }
        let other = self.t.begin().await.unwrap();
        other.execute_unprepared(&schedule.other).await.unwrap();
        // The write cannot change one of the other session's rows before that session commits.
        let before = self.rows(&other).await;
        let (reply, waited) = {
            let mut write = pin!(session.write(&schedule.write));
            let early = match timing {
                Timing::AfterFirstRead => None,
                Timing::DuringWrite => self.until_blocked(&mut write).await,
            };
            other.commit().await.unwrap();
            match early {
                Some(reply) => (reply, false),
                None => (write.await, timing == Timing::DuringWrite),
            }
        };
        // Commit even after an error, because a rollback would hide a partial write.
        let commits = !self.is_aborted(schedule.caller, &reply);
        if let Err(error) = session.end(commits).await
            && !reply.is_retryable()
        {
            return Err(format!("the transaction failed to end: {error}"));
        }
        let (after, events) = (self.rows(&self.t.db).await, self.t.events().await);
        Ok((
            Outcome {
                reply,
                before,
                after,
                events,
            },
            waited,
        ))
    }

    /// Runs `write` until it returns, or until the server reports that it waits for a lock.
    async fn until_blocked(
        &self,
        write: &mut (impl Future<Output = Reply> + Unpin),
    ) -> Option<Reply> {
        const POLL_INTERVAL: Duration = Duration::from_millis(5);
        loop {
            let reply = tokio::time::timeout(POLL_INTERVAL, &mut *write).await.ok();
            if reply.is_some() || has_lock_wait(self.t).await {
                return reply;
            }
        }
    }
}

async fn has_lock_wait(t: &TestDb) -> bool {
    match t.backend {
        // Every write needs the lock that the other session holds.
        Backend::Sqlite => true,
        Backend::Postgres => {
            let waits = "pg_stat_activity WHERE datname = current_database() \
                         AND wait_event = 'transactionid'";
            t.count(waits).await > 0
        }
        Backend::MySql => {
            let waits = "performance_schema.data_lock_waits JOIN performance_schema.threads \
                         ON thread_id = requesting_thread_id WHERE processlist_db = DATABASE()";
            t.count(waits).await > 0
        }
        // Unlike `INNODB_TRX`, this report is not cached for 100 ms.
        Backend::MariaDb => {
            let rows = t.rows("SHOW ENGINE INNODB STATUS").await;
            let status: Vec<u8> = rows[0].try_get_by_index(2).expect("the status");
            let database = format!("`{}`.", t.url.rsplit('/').next().expect("a database"));
            String::from_utf8_lossy(&status)
                .split("TRX HAS BEEN WAITING")
                .skip(1)
                .filter_map(|wait| wait.lines().nth(1))
                .any(|lock| lock.contains(&database))
        }
    }
}
