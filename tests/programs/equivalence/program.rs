//! A program as plain data.

use sea_orm::sea_query::{DeleteStatement, InsertStatement, SelectStatement, UpdateStatement};
use sea_orm::{DbBackend, IsolationLevel};

use super::tables::{Row, Rows};

pub const DEFAULT_CHUNK_ROWS: usize = 5_000;

pub struct Program {
    pub chunk_rows: usize,
    /// The tables that the program uses, with parents before their children.
    pub tables: Vec<&'static str>,
    pub rows: Rows,
    pub sessions: Sessions,
}

pub enum Sessions {
    One(Vec<Step>),
    Two(Box<Schedule>),
}

pub struct Step {
    pub caller: Caller,
    pub writes: Vec<Write>,
    pub commits: bool,
}

/// One write that races with another session's transaction.
pub struct Schedule {
    pub caller: Caller,
    pub isolation: Option<IsolationLevel>,
    pub write: Write,
    /// The other session's raw SQL, which produces no events.
    pub other: String,
    pub timing: Timing,
}

/// When the other session commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timing {
    /// Between the caller's first read and its write.
    AfterFirstRead,
    /// As soon as the write waits for a lock, or else when it has returned.
    DuringWrite,
}

#[derive(Debug, Clone, Copy)]
pub struct Caller {
    pub api: Api,
    pub in_transaction: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Api {
    /// SeaORM's builders on a plain connection, which is the reference.
    Plain,
    /// The entity's methods on a plain connection.
    Entity,
    EntityOnConnection,
    BuildersOnConnection,
}

pub struct Write {
    pub table: &'static str,
    pub statement: Statement,
    pub method: Method,
    pub clauses: Clauses,
}

pub enum Statement {
    Update(UpdateStatement),
    Delete(DeleteStatement),
    Insert(InsertStatement, Vec<Row>),
    InsertSelect(InsertStatement, Box<SelectStatement>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    Many,
    ManyWithReturning,
    /// `update` or `delete_by_id` of the row with this key.
    One(i32),
}

/// The properties of a statement that can justify a refusal.
#[derive(Debug, Clone, Copy, Default)]
pub struct Clauses {
    pub has_join: bool,
    pub has_with: bool,
    pub has_order: bool,
    pub has_on_conflict: bool,
    pub key: KeyChange,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum KeyChange {
    #[default]
    None,
    Value,
    Expression,
}

impl Write {
    pub fn sql(&self, backend: DbBackend) -> String {
        let statement = match &self.statement {
            Statement::Update(update) => backend.build(update),
            Statement::Delete(delete) => backend.build(delete),
            Statement::Insert(insert, _) | Statement::InsertSelect(insert, _) => {
                backend.build(insert)
            }
        };
        let values = statement.values.into_iter().flatten();
        let values = Vec::from_iter(values.map(|value| value.to_string())).join(", ");
        format!("{}\nvalues: [{values}]", statement.sql)
    }
}
