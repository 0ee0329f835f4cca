//! A random program of captured writes, generated from a seed.

use std::fmt;

use hare_seaorm_tests::transaction_ids;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value as Json, json};

use super::schema::Table;
use super::write::{Call, Conflict, Filter, Method, Row, Write};

/// One session, or a setup session followed by several concurrent ones.
#[derive(Debug, Clone)]
pub struct Program {
    /// Whether writes on the pool go through a capturing `Connection`.
    pub is_capturing: bool,
    pub has_transaction_ids: bool,
    pub sessions: Vec<Vec<Step>>,
}

#[derive(Debug, Clone)]
pub enum Step {
    Write {
        write: Write,
        /// Cancels the write after this many await points, or on a pool after this many statements.
        cancel_after: Option<usize>,
        /// In a capturing transaction, runs the write on the inner plain transaction, as a function
        /// that takes SeaORM's type would.
        uses_inner: bool,
    },
    /// On a pool, `is_capturing` selects the kind of transaction. A nested transaction has the same
    /// kind as its parent.
    Transaction {
        is_capturing: bool,
        steps: Vec<Step>,
        end: End,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Commit,
    RollBack,
    Drop,
}

impl Program {
    pub fn from_seed(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let sessions = if random.random_bool(0.2) {
            random.random_range(2..=3)
        } else {
            1
        };
        let is_capturing = random.random_bool(0.5);
        let mut generator = Generator {
            is_single_session: sessions == 1,
            cancels_writes: sessions == 1 && random.random_bool(0.5),
            random,
        };
        let mut sessions: Vec<_> = (0..sessions).map(|_| generator.steps(4..=10, 0)).collect();
        let setup = generator.setup();
        if let [only_session] = &mut sessions[..] {
            only_session.splice(0..0, setup);
        } else {
            sessions.insert(0, setup);
        }
        Self {
            is_capturing,
            has_transaction_ids: transaction_ids::are_used_by(seed),
            sessions,
        }
    }

    /// Returns all writes, including those inside transactions.
    pub fn writes(&self) -> Vec<&Write> {
        fn collect_writes<'a>(steps: &'a [Step], all: &mut Vec<&'a Write>) {
            for step in steps {
                match step {
                    Step::Write { write, .. } => all.push(write),
                    Step::Transaction { steps, .. } => collect_writes(steps, all),
                }
            }
        }
        let mut all = Vec::new();
        self.sessions
            .iter()
            .for_each(|steps| collect_writes(steps, &mut all));
        all
    }

    /// Returns the program without step `index`, counted in pre-order, or `None` if there is no
    /// such step.
    pub fn without(&self, index: usize) -> Option<Self> {
        fn remove(steps: &mut Vec<Step>, left: &mut usize) -> bool {
            for index in 0..steps.len() {
                if *left == 0 {
                    steps.remove(index);
                    return true;
                }
                *left -= 1;
                if let Step::Transaction { steps, .. } = &mut steps[index]
                    && remove(steps, left)
                {
                    return true;
                }
            }
            false
        }
        let (mut smaller, mut left) = (self.clone(), index);
        smaller
            .sessions
            .iter_mut()
            .any(|steps| remove(steps, &mut left))
            .then_some(smaller)
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn lines(steps: &[Step], depth: usize, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            let indent = "    ".repeat(depth);
            for step in steps {
                match step {
                    Step::Write {
                        write,
                        cancel_after,
                        uses_inner,
                    } => {
                        let Write { table, call } = write;
                        let cancel_after = cancel_after
                            .map(|polls| format!(", cancelled after {polls}"))
                            .unwrap_or_default();
                        let uses_inner = if *uses_inner {
                            ", on the inner transaction"
                        } else {
                            ""
                        };
                        writeln!(f, "{indent}{table:?}: {call:?}{cancel_after}{uses_inner}")?;
                    }
                    Step::Transaction {
                        is_capturing,
                        steps,
                        end,
                    } => {
                        writeln!(
                            f,
                            "{indent}{} {{",
                            if *is_capturing { "capturing" } else { "plain" }
                        )?;
                        lines(steps, depth + 1, f)?;
                        writeln!(f, "{indent}}} {end:?}")?;
                    }
                }
            }
            Ok(())
        }
        if self.has_transaction_ids {
            write!(f, "with transaction ids, ")?;
        }
        writeln!(
            f,
            "on a {} pool:",
            if self.is_capturing {
                "capturing"
            } else {
                "plain"
            }
        )?;
        for (number, steps) in self.sessions.iter().enumerate() {
            if self.sessions.len() > 1 {
                let phase = if number == 0 { "first" } else { "concurrent" };
                writeln!(f, "session {number}, {phase}:")?;
            }
            lines(steps, 1, f)?;
        }
        Ok(())
    }
}

struct Generator {
    random: StdRng,
    is_single_session: bool,
    cancels_writes: bool,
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

    /// Returns the steps that insert the initial rows.
    fn setup(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        for table in Table::ALL {
            if self.chance(0.9) {
                let mut rows = self.new_rows(table, 1..=4);
                for (row, id) in rows.iter_mut().zip(1..) {
                    for (column, value) in &mut row.0 {
                        match *column {
                            "id" | "number" => *value = json!(id),
                            "code" => *value = json!(["a", "b", "c", "d"][id - 1]),
                            "author_id" | "book_id" => *value = json!(1),
                            "folder_id" => *value = json!((id == 3).then_some(1)),
                            "parent_id" => {
                                *value = if id == 1 { Json::Null } else { json!(id - 1) }
                            }
                            _ => {}
                        }
                    }
                }
                let (conflict, returns) = (Conflict::Fails, false);
                let call = Call::InsertMany {
                    rows,
                    conflict,
                    returns,
                };
                steps.push(Step::Write {
                    write: Write { table, call },
                    cancel_after: None,
                    uses_inner: false,
                });
            }
        }
        // Later steps often find no page, because it has been deleted with its book.
        if self.chance(0.3) {
            let (table, call) = (Table::Page, Self::grow(Filter::All, false));
            steps.push(Step::Write {
                write: Write { table, call },
                cancel_after: None,
                uses_inner: false,
            });
        }
        steps
    }

    /// Returns an update of only `size`.
    fn grow(filter: Filter, returns: bool) -> Call {
        Call::UpdateMany {
            set: Row(Vec::new()),
            grow: true,
            filter,
            returns,
        }
    }

    fn steps(&mut self, count: std::ops::RangeInclusive<usize>, depth: usize) -> Vec<Step> {
        let count = self.random.random_range(count);
        (0..count).map(|_| self.step(depth)).collect()
    }

    fn step(&mut self, depth: usize) -> Step {
        if depth < 3 && self.chance(0.3) {
            return Step::Transaction {
                is_capturing: self.chance(0.6),
                steps: self.steps(1..=5, depth + 1),
                end: self.pick(&[
                    End::Commit,
                    End::Commit,
                    End::Commit,
                    End::RollBack,
                    End::Drop,
                ]),
            };
        }
        let write = self.write();
        // Cancelling the application's own read would not test a captured write.
        let limit = if depth == 0 { 3 } else { 12 };
        let is_cancelled = self.cancels_writes && !write.reads() && self.chance(0.25);
        let cancel_after = is_cancelled.then(|| self.random.random_range(0..limit));
        Step::Write {
            write,
            cancel_after,
            uses_inner: self.chance(0.2),
        }
    }

    fn write(&mut self) -> Write {
        let table = self.pick(&Table::ALL);
        let returns = self.chance(0.3);
        let call = match self.random.random_range(0..20) {
            _ if Table::IGNORING_SIZE.contains(&table) && self.chance(0.25) => {
                Self::grow(self.filter(table), returns)
            }
            0..9 => self.model_call(table),
            9 => Call::One(self.changed_row(table)),
            10 => Call::One(self.key(table)),
            11..14 => Call::InsertMany {
                rows: self.new_rows(table, 1..=4),
                conflict: self.pick(&[Conflict::Fails, Conflict::Replaces, Conflict::Skips]),
                returns,
            },
            14 => Call::Copy {
                key_offset: self.id(),
                filter: self.filter(table),
            },
            15 => {
                let set = self.chance(0.6).then(|| self.changes(table));
                Call::Statement {
                    set,
                    filter: self.filter(table),
                }
            }
            16 => {
                let (mut set, grow) = (self.changes(table), self.chance(0.3));
                set.0.retain(|(column, _)| !(grow && *column == "size"));
                Call::UpdateMany {
                    set,
                    grow,
                    filter: self.filter(table),
                    returns,
                }
            }
            17 => self.key_change(table, returns),
            18 => Call::DeleteMany {
                filter: self.filter(table),
                returns,
            },
            _ => {
                let count = self.random.random_range(1..=3);
                Call::UpdateEach((0..count).map(|_| self.changed_row(table)).collect())
            }
        };
        Write { table, call }
    }

    fn model_call(&mut self, table: Table) -> Call {
        let methods = [
            Method::Insert,
            Method::Insert,
            Method::Save,
            Method::Update,
            Method::UpdateWithoutReturning,
            Method::Delete,
        ];
        let method = self.pick(&methods);
        let row = match method {
            Method::Insert => self.new_row(table),
            Method::Save if table.has_generated_keys() && self.chance(0.5) => self.new_row(table),
            Method::Save | Method::Update | Method::UpdateWithoutReturning => {
                self.changed_row(table)
            }
            Method::Delete => self.key(table),
        };
        Call::Model {
            method,
            // `docs/reference/guarantees.md` lists an exception for a generic delete of a row that
            // another session is inserting at that moment.
            generic: self.chance(0.4) && (self.is_single_session || method != Method::Delete),
            fetched: method != Method::Insert && self.chance(0.3),
            row,
        }
    }

    /// Changes the key of one or more rows.
    fn key_change(&mut self, table: Table, returns: bool) -> Call {
        let column = self.pick(table.key());
        let set = Row(vec![(column, json!(self.id()))]);
        let filter = Filter::Equal(column, json!(self.id()));
        Call::UpdateMany {
            set,
            grow: false,
            filter,
            returns,
        }
    }

    fn id(&mut self) -> i32 {
        self.random.random_range(1..=4)
    }

    fn key(&mut self, table: Table) -> Row {
        Row(table
            .key()
            .iter()
            .map(|column| (*column, json!(self.id())))
            .collect())
    }

    /// Returns values for a row's foreign keys and unique columns.
    fn references(&mut self, table: Table) -> Vec<(&'static str, Json)> {
        let id = json!(self.id());
        let id_or_null = if self.chance(0.3) {
            Json::Null
        } else {
            id.clone()
        };
        match table {
            Table::Author | Table::Page => vec![],
            Table::Book => vec![("author_id", id)],
            Table::Note => vec![("author_id", id_or_null)],
            Table::Folder => vec![("parent_id", id_or_null)],
            // Most labels have no folder, so that few writes are refused.
            Table::Label => vec![
                ("code", json!(self.pick(&["a", "b", "c", "d", "e"]))),
                ("folder_id", json!(self.chance(0.3).then_some(1))),
            ],
        }
    }

    fn values(&mut self) -> Vec<(&'static str, Json)> {
        let size = if self.chance(0.2) {
            Json::Null
        } else {
            json!(self.random.random_range(0..5))
        };
        vec![
            ("title", json!(self.pick(&["x", "y", "z"]))),
            ("sold", json!(self.chance(0.5))),
            ("size", size),
        ]
    }

    fn new_row(&mut self, table: Table) -> Row {
        let mut columns = self.references(table);
        if !table.has_generated_keys() {
            columns.splice(0..0, self.key(table).0);
        }
        columns.extend(self.values());
        if table.has_generated_keys() && self.chance(0.1) {
            columns.extend(self.key(table).0);
        } else if self.chance(0.2) {
            columns.pop();
        }
        Row(columns)
    }

    /// Rows for one statement, mostly with the same columns.
    fn new_rows(&mut self, table: Table, count: std::ops::RangeInclusive<usize>) -> Vec<Row> {
        let count = self.random.random_range(count);
        let mut rows: Vec<_> = (0..count).map(|_| self.new_row(table)).collect();
        if self.chance(0.9) {
            let columns = rows.iter().map(|row| row.0.len()).min().unwrap_or_default();
            rows.iter_mut().for_each(|row| row.0.truncate(columns));
        }
        rows
    }

    /// Returns values for a random, possibly empty subset of the non-key columns.
    fn changes(&mut self, table: Table) -> Row {
        let mut columns = self.references(table);
        columns.extend(self.values());
        columns.retain(|(column, _)| {
            let is_rare = matches!(*column, "author_id" | "parent_id");
            self.random.random_bool(if is_rare { 0.2 } else { 0.5 })
        });
        Row(columns)
    }

    fn changed_row(&mut self, table: Table) -> Row {
        let mut row = self.key(table);
        row.0.extend(self.changes(table).0);
        row
    }

    fn filter(&mut self, table: Table) -> Filter {
        match self.random.random_range(0..5) {
            0 => Filter::All,
            1 | 2 => Filter::Equal(self.pick(table.key()), json!(self.id())),
            3 => Filter::Equal("title", json!(self.pick(&["x", "y", "z"]))),
            _ => Filter::AtLeast("size", self.random.random_range(0..5)),
        }
    }
}
