//! Generates the next write of a program from the current rows.
//!
//! Invariant: a write's result does not depend on its query plan, and it changes each row that it
//! matches exactly once.

use std::collections::{HashMap, HashSet};

use hare_seaorm_tests::Backend;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use sea_orm::sea_query::{
    DeleteStatement, Expr, ExprTrait, InsertStatement, OnConflict, Query, UpdateStatement,
};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use super::fields::{Backfill, Key, Table};
use super::tables::{Candidate, Row, Rows, Schema};

pub enum Step {
    Write(Box<Write>),
    Backfill(Table, Backfill),
}

pub enum Write {
    Insert(InsertStatement),
    Update(UpdateStatement),
    KeyChange(UpdateStatement),
    Delete(DeleteStatement),
}

impl Write {
    pub fn build(&self, backend: DbBackend) -> Statement {
        match self {
            Self::Insert(insert) => backend.build(insert),
            Self::Update(update) | Self::KeyChange(update) => backend.build(update),
            Self::Delete(delete) => backend.build(delete),
        }
    }

    pub async fn run(&self, db: &impl ConnectionTrait) -> Result<u64, DbErr> {
        let result = match self {
            Self::Insert(insert) => db.execute(insert).await,
            Self::Update(update) | Self::KeyChange(update) => db.execute(update).await,
            Self::Delete(delete) => db.execute(delete).await,
        };
        Ok(result?.rows_affected())
    }
}

pub struct Generator<'a> {
    pub random: StdRng,
    schema: &'a Schema<'a>,
    candidates: &'a [Candidate],
    by_stored_form: HashMap<&'a Option<String>, &'a Candidate>,
    /// The last label of an inserted row.
    last_label: i32,
}

impl<'a> Generator<'a> {
    pub fn new(random: StdRng, schema: &'a Schema<'a>, candidates: &'a [Candidate]) -> Self {
        Self {
            random,
            schema,
            candidates,
            by_stored_form: candidates.iter().map(|it| (&it.row.stored, it)).collect(),
            last_label: 10_000,
        }
    }

    pub fn step(&mut self, rows: &Rows) -> Step {
        let Schema { parent, child, .. } = *self.schema;
        let table = match self.random.random_ratio(2, 3) {
            true => parent,
            false => child,
        };
        let own = Vec::from_iter(rows_of(rows, table));
        let write = match self.random.random_range(0..13) {
            _ if own.len() < 2 => self.insert(table, rows),
            0 | 1 => self.insert(table, rows),
            2 | 3 => self.upsert(table, rows),
            4 => self.upsert_by_label(table, rows),
            5 | 6 => self.key_change(table, rows),
            7..=9 => {
                let filter = self.filter(table, &own);
                let delete = Query::delete()
                    .from_table(table.name)
                    .and_where(filter)
                    .take();
                Some(Write::Delete(delete))
            }
            10 if table.capture.is_some() => {
                let sizes: &[_] = if own.len() > 30 {
                    &[29, 500]
                } else {
                    &[1, 2, 500]
                };
                let batch_size = *sizes.choose(&mut self.random).unwrap();
                let rows = own.len() as u64;
                return Step::Backfill(table, Backfill { batch_size, rows });
            }
            _ => None,
        };
        Step::Write(Box::new(write.unwrap_or_else(|| {
            let filter = self.filter(table, &own);
            Write::Update(increment(table).and_where(filter).take())
        })))
    }

    fn filter(&mut self, table: Table, own: &[&Row]) -> Expr {
        let Some(row) = own.choose(&mut self.random) else {
            return Expr::cust("n >= 0");
        };
        let label = row.label;
        let condition = match self.random.random_range(0..7) {
            0 => "n >= 0".to_owned(),
            1 => format!("label = {label}"),
            2 => format!("label <= {label}"),
            3 if row.value.is_some() && self.candidate(row).is_some_and(|it| !it.is_lossy) => {
                let is_equal = Expr::col("k").eq(self.bind(row));
                return match table.key {
                    Key::Pair => is_equal.and(Expr::col("a").eq(row.a)),
                    Key::Single | Key::Label => is_equal,
                };
            }
            _ => format!("label % 2 = {}", label % 2),
        };
        if self.random.random() {
            return Expr::cust(condition);
        }
        Expr::cust(match self.schema.backend {
            Backend::Postgres | Backend::Sqlite => format!("{condition} AND random() IS NOT NULL"),
            Backend::MariaDb | Backend::MySql => format!(
                "label IN (SELECT label FROM (SELECT label FROM {} WHERE {condition} \
                 ORDER BY label LIMIT {} FOR UPDATE SKIP LOCKED) j)",
                table.name,
                [3, 999].choose(&mut self.random).unwrap(),
            ),
        })
    }

    fn bind(&self, row: &Row) -> Expr {
        let value = row.value.clone().expect("a decoded key");
        (self.schema.column.field.save_as)(Expr::val(value))
    }

    fn candidate(&self, row: &Row) -> Option<&'a Candidate> {
        self.by_stored_form.get(&row.stored).copied()
    }

    /// Returns the values of `columns` as the database compares them.
    fn identity(&self, row: &Row, columns: &[&str]) -> (Option<i32>, Option<i32>) {
        let a = row.a.filter(|_| columns.contains(&"a"));
        (a, self.candidate(row).map(|candidate| candidate.class))
    }

    /// Returns candidates with distinct keys that satisfy the foreign key, in random order. With
    /// `only_new`, no row of `table` has one of those keys.
    fn keys(&mut self, table: Table, rows: &Rows, only_new: bool) -> Vec<&'a Row> {
        let parent = self.schema.parent;
        let identities = |table: Table| {
            let rows = rows_of(rows, table);
            HashSet::<_>::from_iter(rows.map(|row| self.identity(row, table.key.referenced())))
        };
        let parents = identities(parent);
        let mut taken = match only_new && (table.name == parent.name || table.key != Key::Label) {
            true => identities(table),
            false => HashSet::new(),
        };
        // A lossy key would be bound as another one.
        let ordinary = self.candidates.iter().filter(|it| !it.is_lossy);
        let mut keys = Vec::from_iter(ordinary.map(|candidate| &candidate.row));
        keys.shuffle(&mut self.random);
        keys.retain(|row| {
            let has_parent = parents.contains(&self.identity(row, parent.key.referenced()));
            row.value.is_some()
                && (table.name == parent.name || has_parent)
                && taken.insert(self.identity(row, table.key.referenced()))
        });
        let count = match self.schema.is_large && self.random.random() {
            true => 150,
            false => self.random.random_range(1..=5),
        };
        keys.truncate(count);
        keys
    }

    /// Inserts the keys with new labels, or with `label` if there is one.
    fn values(&mut self, table: Table, keys: &[&Row], label: Option<i32>) -> InsertStatement {
        let mut insert = Query::insert();
        insert
            .into_table(table.name)
            .columns(["label", "a", "k", "n"]);
        for key in keys {
            self.last_label += 1;
            // No update gives another row this `n`, so an upsert always changes its row.
            let n = self.last_label * 100;
            insert.values_panic([
                label.unwrap_or(self.last_label).into(),
                key.a.into(),
                self.bind(key),
                n.into(),
            ]);
        }
        insert
    }

    fn insert(&mut self, table: Table, rows: &Rows) -> Option<Write> {
        let keys = self.keys(table, rows, true);
        (!keys.is_empty()).then(|| Write::Insert(self.values(table, &keys, None)))
    }

    fn upsert(&mut self, table: Table, rows: &Rows) -> Option<Write> {
        let keys = self.keys(table, rows, false);
        let target = match table.name == self.schema.parent.name {
            true => table.key.referenced(),
            false => table.key.columns(),
        };
        let mut insert = self.values(table, &keys, None);
        insert.on_conflict(replace_n(target));
        (!keys.is_empty()).then_some(Write::Insert(insert))
    }

    /// Returns an upsert that reaches a row without naming its key, which may be lossy.
    fn upsert_by_label(&mut self, table: Table, rows: &Rows) -> Option<Write> {
        let key = *self.keys(table, rows, true).first()?;
        let row = *Vec::from_iter(rows_of(rows, table)).choose(&mut self.random)?;
        let mut insert = self.values(table, &[key], Some(row.label));
        insert.on_conflict(replace_n(&["label"]));
        Some(Write::Insert(insert))
    }

    fn key_change(&mut self, table: Table, rows: &Rows) -> Option<Write> {
        let row = *Vec::from_iter(rows_of(rows, table)).choose(&mut self.random)?;
        let mut update = increment(table);
        let is_parent = table.name == self.schema.parent.name;
        if is_parent && table.key == Key::Pair && self.random.random() {
            // Moves several rows, whose new keys still contain their own `k`.
            self.last_label += 1;
            update
                .value("a", self.last_label)
                .and_where(Expr::col("a").eq(row.a));
        } else {
            let key = *self.keys(table, rows, true).first()?;
            update
                .values([("a", key.a.into()), ("k", self.bind(key))])
                .and_where(Expr::col("label").eq(row.label));
        }
        Some(Write::KeyChange(update))
    }
}

pub fn rows_of(rows: &Rows, table: Table) -> impl Iterator<Item = &Row> {
    let own = rows.values().filter(move |(name, _)| *name == table.name);
    own.map(|(_, row)| row)
}

fn increment(table: Table) -> UpdateStatement {
    let n = Expr::col("n").add(1);
    Query::update().table(table.name).value("n", n).take()
}

fn replace_n(target: &'static [&'static str]) -> OnConflict {
    let mut on_conflict = OnConflict::columns(target.iter().copied());
    on_conflict.update_column("n").to_owned()
}
