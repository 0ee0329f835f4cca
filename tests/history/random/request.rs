//! Generates requests. Each is based on the rows that exist, so that most of its writes succeed.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use sea_orm::Value;

use super::entities::{Row, Table};
use super::schema::{Reference, Schema, pick};
use super::write::{Call, Filter, Shift, Write};

const MAX_POS: i32 = 6;

/// One transaction.
pub struct Request {
    pub writes: Vec<Write>,
    pub rolls_back: bool,
}

pub struct Generator<'a> {
    pub random: &'a mut StdRng,
    pub schema: &'a Schema,
    /// The rows of each table. Within a request, they do not reflect updates and cascades.
    pub rows: [Vec<Row>; 3],
}

fn key_of(table: Table, row: &Row) -> Row {
    let columns = table.key_columns().iter();
    columns
        .map(|&column| (column, row[column].clone()))
        .collect()
}

impl Generator<'_> {
    /// Returns a request that fills the empty tables and violates no constraint.
    pub fn first_request(mut self) -> Request {
        let writes = Table::ALL.map(|table| {
            let count = self.random.random_range(2..=3);
            let call = Call::InsertMany(self.new_rows(table, count));
            Write { table, call }
        });
        Request {
            writes: writes.into(),
            rolls_back: false,
        }
    }

    pub fn request(mut self) -> Request {
        let count = pick(self.random, &[1, 1, 2, 2, 3]);
        Request {
            writes: (0..count).map(|_| self.write()).collect(),
            rolls_back: self.random.random_bool(0.05),
        }
    }

    /// Returns a request that changes at most the ignored column `views`.
    pub fn view(mut self) -> Request {
        let writes = Table::WITH_VIEWS.into_iter().filter_map(|table| {
            let mut row = self.rows[table as usize].choose(&mut *self.random)?.clone();
            let mut set = Row::from([self.views()]);
            let call = match self.random.random_range(0..3) {
                0 => {
                    set.extend(key_of(table, &row));
                    Call::Update(set)
                }
                1 => {
                    row.extend(set);
                    Call::UpsertViews(row)
                }
                _ => Call::UpdateMany {
                    set,
                    pos: None,
                    filter: self.filter(),
                },
            };
            Some(Write { table, call })
        });
        Request {
            writes: writes.collect(),
            rolls_back: false,
        }
    }

    fn views(&mut self) -> (&'static str, Value) {
        ("views", self.random.random_range(0..1_000_i32).into())
    }

    fn write(&mut self) -> Write {
        // Most references point to nodes, so writes to them cascade most often.
        let table = pick(
            self.random,
            &[Table::Node, Table::Node, Table::Tag, Table::Link],
        );
        let Some(key) = self.existing_key(table) else {
            let call = Call::InsertMany(self.new_rows(table, 2));
            return Write { table, call };
        };
        let call = match self.random.random_range(0..20) {
            0 | 1 => Call::Insert(self.new_rows(table, 1).remove(0)),
            2 => Call::InsertMany(self.new_rows(table, 2)),
            3 | 4 => {
                let mut existing = self.row(table);
                existing.extend(self.respelled(key));
                let mut rows = vec![existing];
                if self.random.random_bool(0.5) {
                    rows.extend(self.new_rows(table, 1));
                }
                Call::Upsert(rows)
            }
            5..=9 => {
                let mut row = self.assignments(table);
                if self.random.random_bool(0.3) {
                    row.insert("pos", self.pos().into());
                }
                row.extend(key);
                Call::Update(row)
            }
            10 => Call::UpdateMany {
                set: self.assignments(table),
                pos: None,
                filter: self.filter(),
            },
            11..=13 => {
                let shifts = [
                    Shift::Add(1),
                    Shift::Add(-1),
                    Shift::SubtractFrom(MAX_POS + 1),
                ];
                Call::UpdateMany {
                    set: Row::new(),
                    pos: Some(pick(self.random, &shifts)),
                    filter: self.filter(),
                }
            }
            14 => {
                let to = key_of(table, &self.new_rows(table, 1)[0]);
                self.forget(table, &key);
                Call::ChangeKey { from: key, to }
            }
            15..=17 => {
                self.forget(table, &key);
                Call::Delete(key)
            }
            _ => Call::DeleteMany(self.filter()),
        };
        Write { table, call }
    }

    fn pos(&mut self) -> i32 {
        self.random.random_range(1..=MAX_POS)
    }

    fn filter(&mut self) -> Filter {
        match self.random.random_range(0..3) {
            0 => Filter::All,
            1 => Filter::PosAtLeast(self.pos()),
            _ => Filter::PosBelow(self.pos() + 1),
        }
    }

    fn existing_key(&mut self, table: Table) -> Option<Row> {
        let row = self.rows[table as usize].choose(&mut *self.random)?;
        Some(key_of(table, row))
    }

    fn forget(&mut self, table: Table, key: &Row) {
        self.rows[table as usize].retain(|row| key_of(table, row) != *key);
    }

    fn random_key(&mut self, table: Table) -> Row {
        let id = Value::from(self.random.random_range(1..=4_i32));
        let code = Value::from(pick(self.random, &["a", "b", "c", "d", "A", "B"]));
        key_of(table, &Row::from([("id", id), ("code", code)]))
    }

    /// Returns an equal key, sometimes in upper case if the schema ignores case.
    fn respelled(&mut self, mut key: Row) -> Row {
        if let Some(Value::String(Some(code))) = key.get_mut("code")
            && self.schema.ignores_case
            && self.random.random_bool(0.25)
        {
            code.make_ascii_uppercase();
        }
        key
    }

    /// Returns values for the columns of a foreign key.
    fn reference(&mut self, reference: &Reference) -> Row {
        let target = reference.target;
        let parent = self.existing_key(target);
        let is_null = !reference.is_required && (parent.is_none() || self.random.random_bool(0.2));
        let parent = parent.unwrap_or_else(|| self.random_key(target));
        let parent = self.respelled(parent);
        let mut row = Row::new();
        for (&column, &referenced) in reference.columns.iter().zip(target.key_columns()) {
            let value = &parent[referenced];
            row.insert(
                column,
                if is_null {
                    value.as_null()
                } else {
                    value.clone()
                },
            );
        }
        row
    }

    /// Returns new values for some columns outside the primary key. New references can form cycles.
    fn assignments(&mut self, table: Table) -> Row {
        let definition = self.schema.of(table);
        let mut row = Row::new();
        for _ in 0..2 {
            let field = definition
                .fields
                .choose(&mut *self.random)
                .expect("a field");
            row.insert(field.name, pick(self.random, &field.values));
        }
        if table.has_views() && self.random.random_bool(0.5) {
            row.extend([self.views()]);
        }
        for reference in &definition.references {
            if !table.key_columns().contains(&reference.columns[0]) && self.random.random_bool(0.5)
            {
                row.extend(self.reference(reference));
            }
        }
        row
    }

    /// Returns values for all columns.
    fn row(&mut self, table: Table) -> Row {
        let definition = self.schema.of(table);
        let mut row = self.random_key(table);
        row.extend([
            ("node_ref", Value::Int(None)),
            ("other_ref", Value::Int(None)),
            ("tag_ref", Value::String(None)),
            ("pos", Value::from(self.pos())),
        ]);
        for reference in &definition.references {
            row.extend(self.reference(reference));
        }
        if table.has_views() {
            row.extend([self.views()]);
        }
        for field in &definition.fields {
            row.insert(field.name, pick(self.random, &field.values));
        }
        row
    }

    /// Returns up to `count` rows that conflict with no known row. If it finds none, it returns one
    /// row that probably conflicts.
    fn new_rows(&mut self, table: Table, count: usize) -> Vec<Row> {
        let mut rows = Vec::new();
        for _ in 0..10 * count {
            let row = self.row(table);
            if !self.conflicts(table, &row) {
                self.rows[table as usize].push(row.clone());
                rows.push(row);
            }
            if rows.len() == count {
                break;
            }
        }
        if rows.is_empty() {
            rows.push(self.row(table));
        }
        rows
    }

    fn conflicts(&self, table: Table, row: &Row) -> bool {
        let is_same = |one: &Value, other: &Value| match (one, other) {
            (Value::String(Some(one)), Value::String(Some(other))) => {
                self.schema.is_same_text(one, other)
            }
            (Value::Int(Some(one)), Value::Int(Some(other))) => one == other,
            _ => false,
        };
        let unique = self.schema.of(table).unique.iter().copied();
        unique.chain([table.key_columns()]).any(|columns| {
            let mut known = self.rows[table as usize].iter();
            known.any(|other| {
                columns
                    .iter()
                    .all(|&column| is_same(&row[column], &other[column]))
            })
        })
    }
}
