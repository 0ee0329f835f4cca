//! Chooses a program's tables and their first rows, and reads the rows back.

use std::collections::BTreeMap;

use hare_seaorm_tests::Backend;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use sea_orm::sea_query::{Expr, Order, Query, SelectStatement};
use sea_orm::{ConnectionTrait, QueryResult, Value};

use super::columns::Column;
use super::fields::{Key, Table};

/// An uncaptured table without constraints. It has the candidates for the rows of the parent, of
/// the child and of later writes, so that the database converts each literal.
const CANDIDATES: &str = "key_candidate";
const FIRST_CHILD: usize = 1_000;
const FIRST_SPARE: usize = 2_000;

#[derive(Debug, Clone)]
pub struct Row {
    pub label: i32,
    pub a: Option<i32>,
    /// The stored form of `k`.
    pub stored: Option<String>,
    /// The decoded `k`, or `None` if it is `NULL` or cannot be decoded.
    pub value: Option<Value>,
    pub n: i32,
}

impl PartialEq for Row {
    fn eq(&self, other: &Self) -> bool {
        (self.label, self.a, &self.stored, self.n) == (other.label, other.a, &other.stored, other.n)
    }
}

/// Rows by their labels, which are unique across the parent and the child.
pub type Rows = BTreeMap<i32, (&'static str, Row)>;

/// A row of [`CANDIDATES`].
#[derive(Debug)]
pub struct Candidate {
    pub row: Row,
    pub is_lossy: bool,
    /// The same for candidates whose `k` the database considers equal.
    pub class: i32,
}

pub struct Schema<'c> {
    pub backend: Backend,
    pub column: &'c Column,
    pub parent: Table,
    pub child: Table,
    actions: &'static str,
    /// The `label`, `a` and literal of each candidate.
    candidates: Vec<(usize, i32, String)>,
    pub is_large: bool,
}

impl<'c> Schema<'c> {
    pub fn new(backend: Backend, column: &'c Column, random: &mut StdRng) -> Self {
        let mut tables = column.field.tables.to_vec();
        tables.shuffle(random);
        let (mut parent, child) = (tables[0], tables[1]);
        if random.random_ratio(1, 4) {
            parent = Table {
                name: "key_owner",
                key: *[Key::Single, Key::Pair, Key::Label].choose(random).unwrap(),
                capture: None,
            };
        }
        let actions = match child.key == Key::Label && random.random() {
            true => "ON DELETE SET NULL ON UPDATE CASCADE",
            false => "ON DELETE CASCADE ON UPDATE CASCADE",
        };
        let mut schema = Self {
            backend,
            column,
            parent,
            child,
            actions,
            candidates: Vec::new(),
            is_large: random.random_ratio(1, 6),
        };
        schema.choose_candidates(random);
        schema
    }

    fn choose_candidates(&mut self, random: &mut StdRng) {
        let column = self.column;
        let mut literals = column.ordinary.clone();
        if random.random_ratio(1, 3) {
            // Capture may treat ASCII text differently, and a long list starts with that.
            literals.truncate(16);
        }
        literals.shuffle(random);
        literals.truncate(10);
        if random.random_ratio(2, 5) {
            literals.extend(column.lossy.iter().cloned());
        }
        let mut max_a = 2;
        let (mut parents, mut spares) = (random.random_range(4..=10), 16);
        if self.is_large {
            (parents, spares) = (random.random_range(70..=300), 100);
            literals.extend((0..400).map_while(|index| column.nth(index)));
            max_a = max_a.max(i32::try_from(800 / literals.len()).unwrap());
        }
        literals.shuffle(random);
        // The spares start with the literals that the parent has not used.
        let mut cycle = literals.iter().cycle().cloned();
        for label in (1..=parents).chain(FIRST_SPARE..FIRST_SPARE + spares) {
            let a = random.random_range(1..=max_a);
            self.candidates.push((label, a, cycle.next().unwrap()));
        }
        for label in FIRST_CHILD..FIRST_CHILD + parents * 3 / 2 {
            let (_, mut a, mut literal) = self.candidates[random.random_range(0..parents)].clone();
            match random.random_range(0..8) {
                0 if self.child.key == Key::Label => "NULL".clone_into(&mut literal),
                // A collation can match it with a parent that has other bytes.
                1 | 2 => literal.clone_from(literals.choose(random).unwrap()),
                3 | 4 => a = random.random_range(1..=max_a),
                _ => {}
            }
            self.candidates.push((label, a, literal));
        }
    }

    pub fn has_lossy_key(&self) -> bool {
        (self.candidates.iter()).any(|(.., literal)| self.column.lossy.contains(literal))
    }

    pub fn drop_sql(&self) -> String {
        let tables = [self.child.name, self.parent.name, CANDIDATES];
        (tables.map(|table| format!("DROP TABLE IF EXISTS {table}"))).join("; ")
    }

    /// Returns the SQL that creates and fills the tables. It skips candidates that violate a key.
    pub fn create_sql(&self) -> String {
        let (parent, child) = (self.parent.name, self.child.name);
        let referenced = self.parent.key.referenced();
        let list = referenced.join(", ");
        let unique = match self.parent.key {
            Key::Label => ", UNIQUE (k)",
            _ => "",
        };
        let foreign_key = format!(
            ", FOREIGN KEY ({list}) REFERENCES {parent} ({list}) {}",
            self.actions
        );
        let tuples =
            (self.candidates.iter()).map(|(label, a, k)| format!("({label}, {a}, {k}, 0)"));
        let (insert, skip) = match self.backend {
            Backend::Postgres => ("INSERT", " ON CONFLICT DO NOTHING"),
            Backend::Sqlite => ("INSERT OR IGNORE", ""),
            Backend::MariaDb | Backend::MySql => ("INSERT IGNORE", ""),
        };
        let fill = |table: &str, filter: String| {
            let select = format!("SELECT * FROM {CANDIDATES} c WHERE {filter} ORDER BY label");
            format!("{insert} INTO {table} {select}{skip}")
        };
        let matches = Vec::from_iter(referenced.iter().map(|name| format!("p.{name} = c.{name}")));
        let is_child = format!(
            "label >= {FIRST_CHILD} AND label < {FIRST_SPARE} \
             AND (k IS NULL OR EXISTS (SELECT 1 FROM {parent} p WHERE {}))",
            matches.join(" AND ")
        );
        let tuples = Vec::from_iter(tuples).join(", ");
        [
            self.create_table(CANDIDATES, Key::Label, ""),
            self.create_table(parent, self.parent.key, unique),
            self.create_table(child, self.child.key, &foreign_key),
            format!("INSERT INTO {CANDIDATES} VALUES {tuples}"),
            fill(parent, format!("label < {FIRST_CHILD}")),
            fill(child, is_child),
        ]
        .join(";\n")
    }

    fn create_table(&self, name: &str, key: Key, constraints: &str) -> String {
        let (null, unique) = match key {
            Key::Label => ("NULL", ""),
            Key::Single | Key::Pair => ("NOT NULL", " UNIQUE"),
        };
        format!(
            "CREATE TABLE {name} (label int NOT NULL{unique}, a int {null}, k {} {null}, \
             n int NOT NULL, PRIMARY KEY ({}){constraints})",
            self.column.sql_type,
            key.columns().join(", "),
        )
    }

    /// Returns an expression that differs for any two stored values of `k`.
    fn stored_form(&self) -> &'static str {
        match self.backend {
            Backend::Postgres => "CAST(k AS text)",
            Backend::Sqlite => "CASE WHEN k IS NOT NULL THEN quote(k) || ' ' || hex(k) END",
            // The text of a `FLOAT` has only six digits.
            _ if self.column.sql_type.starts_with("float") => "CAST(CAST(k AS DOUBLE) AS CHAR)",
            _ => "HEX(CAST(k AS BINARY))",
        }
    }

    pub async fn rows(&self, db: &impl ConnectionTrait) -> Rows {
        let mut rows = Rows::new();
        for table in [self.parent.name, self.child.name] {
            let found = db.query_all(&self.select(table)).await.expect("the rows");
            let found = found.iter().map(|found| self.decode(found));
            rows.extend(found.map(|row| (row.label, (table, row))));
        }
        rows
    }

    pub async fn candidates(&self, db: &impl ConnectionTrait) -> Vec<Candidate> {
        let class = format!("MIN(label) OVER (PARTITION BY {CANDIDATES}.k)");
        let mut select = self.select(CANDIDATES);
        select
            .expr_as(Expr::cust(class), "class")
            .order_by("label", Order::Asc);
        let found = db.query_all(&select).await.expect("the candidates");
        let literals = BTreeMap::from_iter(self.candidates.iter().map(|it| (it.0, &it.2)));
        Vec::from_iter(found.iter().map(|found| {
            let row = self.decode(found);
            let literal = literals[&(row.label as usize)];
            let is_lossy = self.column.lossy.contains(literal);
            let value = (self.column.field.decode)(found);
            assert!(is_lossy || value.is_ok(), "{literal} is lossy: {value:?}");
            Candidate {
                row,
                is_lossy,
                class: found.try_get("", "class").unwrap(),
            }
        }))
    }

    fn select(&self, table: &'static str) -> SelectStatement {
        Query::select()
            .columns(["label", "a", "n"])
            .expr_as(Expr::cust(self.stored_form()), "form")
            .expr_as((self.column.field.select_as)(Expr::col("k")), "k")
            .from(table)
            .take()
    }

    fn decode(&self, found: &QueryResult) -> Row {
        Row {
            label: found.try_get("", "label").unwrap(),
            a: found.try_get("", "a").unwrap(),
            stored: found.try_get("", "form").unwrap(),
            value: (self.column.field.decode)(found).ok().flatten(),
            n: found.try_get("", "n").unwrap(),
        }
    }
}
