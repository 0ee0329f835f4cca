//! A random program of concurrent sessions, generated from a seed.

use std::fmt;
use std::ops::RangeInclusive;

use hare_seaorm_tests::Backend;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::entities::{Mode, Table};
use super::tables::Kind;

#[derive(Debug, Clone)]
pub struct Program {
    pub table: Table,
    pub mode: Mode,
    pub contention: Contention,
    /// The rows that are inserted before the sessions start.
    pub initial_rows: Vec<Row>,
    /// A transaction that writes before the sessions begin, and ends after them.
    pub enclosing: Option<Step>,
    /// Whether an insert that fails on a secondary key keeps a gap of the primary key locked until
    /// its transaction ends, as on MySQL.
    pub duplicates_lock_gaps: bool,
    pub sessions: Vec<Vec<Step>>,
}

/// How the sessions contend for rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contention {
    /// Each session has its own rows.
    Disjoint,
    /// All sessions write the same rows in name order, so they cannot deadlock.
    Ordered,
    /// All sessions write the same rows in any order.
    Unordered,
}

/// Calls on a pool, or those of a transaction.
#[derive(Debug, Clone)]
pub struct Step {
    pub within: Within,
    pub calls: Vec<Call>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Within {
    Pool,
    Transaction {
        /// In the captured run, uses `hare_seaorm::begin`.
        is_capturing: bool,
        commits: bool,
    },
}

#[derive(Debug, Clone)]
pub enum Call {
    Insert(Row),
    /// Reads, changes and saves the row, or inserts it if it does not exist.
    Save(Row),
    /// Reads, changes and updates the row.
    Update(Row),
    /// Reads and deletes the row.
    Delete(u8),
    InsertMany {
        rows: Vec<Row>,
        conflict: Conflict,
        /// Requests the inserted rows, if the database supports `RETURNING`.
        returns: bool,
    },
    /// Sets each row's `title` and increments its `size`.
    UpdateMany {
        filter: Filter,
        title: &'static str,
        returns: bool,
    },
    DeleteMany {
        filter: Filter,
        returns: bool,
    },
}

#[derive(Clone)]
pub struct Row {
    pub name: u8,
    /// The value for an application-generated key. It is unique among new rows.
    pub id: u128,
    pub title: &'static str,
    pub size: i32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    Fails,
    /// Updates the existing row with the new values.
    Updates,
    Skips,
}

/// Matches an inclusive range of row names, and optionally a minimum size.
#[derive(Clone)]
pub struct Filter {
    pub names: (u8, u8),
    pub min_size: Option<i32>,
}

impl Call {
    /// Returns whether the application runs its own SELECT before the write.
    fn reads(&self) -> bool {
        matches!(self, Self::Save(_) | Self::Update(_) | Self::Delete(_))
    }

    /// Returns whether the call may delete rows, or insert rows and roll them back.
    fn may_remove_rows(&self) -> bool {
        match self {
            Self::Delete(_) | Self::DeleteMany { .. } => true,
            Self::InsertMany { conflict, .. } => *conflict == Conflict::Fails,
            _ => false,
        }
    }
}

impl Program {
    pub fn from_seed(seed: u64, kind: Kind, backend: Backend) -> Self {
        let mut generator = Generator {
            // Each kind of table gets different programs.
            random: StdRng::seed_from_u64((seed << 8) + kind as u64),
            backend,
            ids: 0,
            upserts_lock_gaps: false,
        };
        let table = generator.pick(kind.tables());
        generator.upserts_lock_gaps = backend == Backend::MySql && !matches!(table, Table::Reading);
        let contention = generator.pick(&[
            Contention::Disjoint,
            Contention::Ordered,
            Contention::Unordered,
        ]);
        // On MariaDB and MySQL, the keys decide which rows share a partition, and so which session
        // locks the gap before another session's row.
        let contention = match (backend, kind, contention) {
            (Backend::MariaDb | Backend::MySql, Kind::Partitions, Contention::Disjoint) => {
                Contention::Unordered
            }
            _ => contention,
        };
        let sessions = generator.random.random_range(2..=7);
        let names = |session: u8| match contention {
            Contention::Disjoint => session * 10..=session * 10 + 8,
            Contention::Ordered | Contention::Unordered => 0..=11,
        };
        let initial_rows = match contention {
            Contention::Disjoint => {
                let all: Vec<u8> = (0..=sessions).flat_map(names).collect();
                let mut some = generator.some_of(&all);
                // Separate the sessions with rows that none of them writes, because InnoDB also
                // locks the gap between a row and its neighbour.
                some.extend((0..=sessions).map(|session| session * 10 + 9));
                some
            }
            Contention::Ordered | Contention::Unordered => {
                generator.some_of(&names(0).collect::<Vec<_>>())
            }
        };
        // SQLite has one writer at a time.
        let has_enclosing = contention == Contention::Disjoint
            && backend != Backend::Sqlite
            && generator.chance(0.5);
        Self {
            table,
            mode: generator.pick(table.modes()),
            contention,
            initial_rows: generator.rows(&initial_rows),
            enclosing: has_enclosing.then(|| generator.transaction(names(sessions), contention)),
            duplicates_lock_gaps: generator.upserts_lock_gaps,
            sessions: (0..sessions)
                .map(|session| generator.session(names(session), contention))
                .collect(),
        }
    }

    /// Returns whether the uncaptured run should complete without any aborted call.
    pub fn is_free_of_deadlocks(&self, backend: Backend) -> bool {
        backend == Backend::Sqlite || self.contention != Contention::Unordered
    }

    /// Returns every program that results from removing one element from this one.
    pub fn smaller(&self) -> Vec<Self> {
        let mut all = Vec::new();
        let mut without = |change: &dyn Fn(&mut Self)| {
            let mut smaller = self.clone();
            change(&mut smaller);
            all.push(smaller);
        };
        if self.enclosing.is_some() {
            without(&|program| program.enclosing = None);
        }
        for session in 0..self.sessions.len() {
            without(&|program| drop(program.sessions.remove(session)));
        }
        for (session, steps) in self.sessions.iter().enumerate() {
            for (step, Step { calls, .. }) in steps.iter().enumerate() {
                without(&|program| drop(program.sessions[session].remove(step)));
                for (call, current) in calls.iter().enumerate() {
                    if calls.len() > 1 {
                        without(&|program| {
                            drop(program.sessions[session][step].calls.remove(call))
                        });
                    }
                    // Keep at least one row, because an empty insert behaves differently.
                    let rows = match current {
                        Call::InsertMany { rows, .. } if rows.len() > 1 => rows.len(),
                        _ => 0,
                    };
                    for row in 0..rows {
                        without(&|program| {
                            if let Call::InsertMany { rows, .. } =
                                &mut program.sessions[session][step].calls[call]
                            {
                                rows.remove(row);
                            }
                        });
                    }
                }
            }
        }
        for row in 0..self.initial_rows.len() {
            without(&|program| {
                program.initial_rows.remove(row);
            });
        }
        all
    }
}

struct Generator {
    random: StdRng,
    backend: Backend,
    ids: u128,
    /// On MySQL, an upsert that conflicts on a secondary key also locks the gap in the primary key
    /// where its row would have gone. Until the commit, that blocks inserts of unrelated rows.
    upserts_lock_gaps: bool,
}

impl Generator {
    fn chance(&mut self, probability: f64) -> bool {
        self.random.random_bool(probability)
    }

    fn pick<T: Clone>(&mut self, values: &[T]) -> T {
        values
            .choose(&mut self.random)
            .expect("something to choose from")
            .clone()
    }

    fn session(&mut self, names: RangeInclusive<u8>, contention: Contention) -> Vec<Step> {
        let steps = self.random.random_range(2..=6);
        (0..steps)
            .map(|_| {
                // InnoDB also locks the gaps between rows, and those locks follow no order.
                let avoids_transactions =
                    self.backend.is_mysql_family() && contention == Contention::Ordered;
                if !avoids_transactions && self.chance(0.35) {
                    return self.transaction(names.clone(), contention);
                }
                Step {
                    within: Within::Pool,
                    calls: vec![self.call(names.clone(), contention, false)],
                }
            })
            .collect()
    }

    fn transaction(&mut self, names: RangeInclusive<u8>, contention: Contention) -> Step {
        let calls = self.random.random_range(1..=4);
        let (first, last) = names.into_inner();
        let calls = (0..calls).map(|call| {
            let names = match contention {
                // Each call's rows come after those of the previous call.
                Contention::Ordered => {
                    let share = (last - first + 1) / calls;
                    first + call * share..=first + (call + 1) * share - 1
                }
                Contention::Disjoint | Contention::Unordered => first..=last,
            };
            self.call(names, contention, true)
        });
        let calls = calls.collect();
        let (is_capturing, commits) = (self.chance(0.5), self.chance(0.8));
        Step {
            within: Within::Transaction {
                is_capturing,
                commits,
            },
            calls,
        }
    }

    fn call(
        &mut self,
        names: RangeInclusive<u8>,
        contention: Contention,
        is_in_transaction: bool,
    ) -> Call {
        let names: Vec<u8> = names.collect();
        loop {
            let call = self.any_call(&names, contention);
            let may_deadlock = match self.backend {
                Backend::Postgres => false,
                // A deleted or rolled-back row leaves a gap that several sessions can lock, and
                // then wait to insert into.
                Backend::MariaDb | Backend::MySql => {
                    contention == Contention::Ordered && call.may_remove_rows()
                }
                // A transaction that has read cannot write once another one has written.
                Backend::Sqlite => is_in_transaction && call.reads(),
            };
            let is_upsert =
                matches!(call, Call::InsertMany { conflict, .. } if conflict != Conflict::Fails);
            let blocks_others = self.upserts_lock_gaps && is_upsert && is_in_transaction;
            if !(may_deadlock || blocks_others && contention == Contention::Disjoint) {
                return call;
            }
        }
    }

    fn any_call(&mut self, all: &[u8], contention: Contention) -> Call {
        let name = self.pick(all);
        let returns = self.chance(0.3);
        match self.random.random_range(0..12) {
            0 => Call::Insert(self.row(name)),
            1 => Call::Save(self.row(name)),
            2 => Call::Update(self.row(name)),
            3 => Call::Delete(name),
            4..9 => {
                let mut names = self.some_of(all);
                if contention != Contention::Ordered && self.chance(0.5) {
                    names.shuffle(&mut self.random);
                }
                Call::InsertMany {
                    rows: self.rows(&names),
                    conflict: self.pick(&[
                        Conflict::Updates,
                        Conflict::Updates,
                        Conflict::Updates,
                        Conflict::Skips,
                        Conflict::Fails,
                    ]),
                    returns,
                }
            }
            9 | 10 => Call::UpdateMany {
                filter: self.filter(name, all, contention),
                title: self.title(),
                returns,
            },
            _ => Call::DeleteMany {
                filter: self.filter(name, all, contention),
                returns,
            },
        }
    }

    /// Returns a random non-empty subset of `names`, in the same order.
    fn some_of(&mut self, names: &[u8]) -> Vec<u8> {
        let share = self.pick(&[0.2, 0.6, 1.0]);
        let mut some = names.to_vec();
        some.retain(|_| self.random.random_bool(share));
        if some.is_empty() {
            some.push(self.pick(names));
        }
        some
    }

    fn filter(&mut self, name: u8, all: &[u8], contention: Contention) -> Filter {
        let is_single_row = match contention {
            // The order in which a database locks several matching rows is unspecified.
            Contention::Ordered => true,
            // InnoDB locks every row that it scans, and may scan the whole table.
            Contention::Disjoint => self.backend.is_mysql_family(),
            Contention::Unordered => false,
        };
        let other = if is_single_row { name } else { self.pick(all) };
        Filter {
            names: (name.min(other), name.max(other)),
            min_size: self.chance(0.3).then(|| self.random.random_range(0..5)),
        }
    }

    fn rows(&mut self, names: &[u8]) -> Vec<Row> {
        names.iter().map(|name| self.row(*name)).collect()
    }

    fn row(&mut self, name: u8) -> Row {
        self.ids += 1;
        Row {
            name,
            id: self.ids,
            title: self.title(),
            size: self.random.random_range(0..5),
        }
    }

    fn title(&mut self) -> &'static str {
        self.pick(&["x", "y", "z"])
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            table,
            mode,
            contention,
            initial_rows,
            ..
        } = self;
        writeln!(
            f,
            "{table:?}, captured as {mode:?}, {contention:?}\nfirst: {initial_rows:?}"
        )?;
        if let Some(enclosing) = &self.enclosing {
            writeln!(f, "enclosing transaction:\n{enclosing}")?;
        }
        for steps in self.sessions.iter().filter(|steps| !steps.is_empty()) {
            writeln!(f, "concurrent session:")?;
            steps.iter().try_for_each(|step| writeln!(f, "{step}"))?;
        }
        Ok(())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.within {
            Within::Pool => write!(f, "    {:?}", self.calls),
            Within::Transaction {
                is_capturing,
                commits,
            } => {
                let kind = if is_capturing { "capturing" } else { "plain" };
                let end = if commits { "commit" } else { "roll back" };
                write!(f, "    {kind} {:?} {end}", self.calls)
            }
        }
    }
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.name, self.title, self.size)
    }
}

impl fmt::Debug for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (from, to) = self.names;
        write!(f, "{from}..={to}")?;
        match self.min_size {
            Some(min_size) => write!(f, " of size {min_size} or more"),
            None => Ok(()),
        }
    }
}
