//! The description of an INSERT, UPDATE or DELETE, and the kind of result that its caller expects.
//!
//! The engine learns about a statement only through [`Write`]. It works on the rendered SQL, which
//! is what the database would get without capture. An edit of the sea-query statement could end up
//! inside a comment of the caller's.

use std::sync::OnceLock;

use sea_orm::sea_query::{
    DeleteStatement, Expr, InsertStatement, ReturningClause, UpdateStatement,
};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult, Value};

use super::written_tables::{check_with_clause, tables_of};
use crate::capture::data::{AnyEntity, Column, Operation, TableName};
use crate::capture::schema::foreign_keys::ParentChange;
use crate::capture::sql::{Clauses, InsertParts, may_change, table_after};
use crate::connection::{Conn, DataStatement};
use crate::error::Error;
use crate::sql::Fragment;

/// The target and the clauses of an INSERT, UPDATE or DELETE.
#[derive(Debug, Clone)]
pub(crate) struct Write {
    backend: DbBackend,
    pub(super) operation: Operation,
    /// The result of [`tables_of`].
    pub(crate) tables: Vec<TableName>,
    /// The assignments of an UPDATE.
    assignments: Vec<ColumnAssignment>,
    /// The statement without its `RETURNING` clause.
    pub(super) body: Fragment,
    /// The caller's `RETURNING` clause. May be empty.
    pub(crate) returning: Fragment,
    /// The reason why `body` cannot be extended, if there is one.
    defect: Option<&'static str>,
    /// Parsed on first use, because a cached single statement does not need it.
    action: OnceLock<Box<Action>>,
}

/// The clauses of a [`Write`]. A strategy runs each variant, or declines it.
#[derive(Debug, Clone)]
pub(crate) enum Action {
    Insert(InsertParts),
    /// A `REPLACE`, or an insert with a `WITH` clause. It may change or delete existing rows.
    OpaqueInsert,
    Update(Clauses),
    Delete(Clauses),
}

/// One `column = expr` of an UPDATE.
#[derive(Debug, Clone)]
pub(super) struct ColumnAssignment {
    column: String,
    /// The new value, or `None` for an expression that the database evaluates.
    pub(super) value: Option<Value>,
    /// False if the statement only assigns the column to itself.
    pub(super) may_change: bool,
}

impl Write {
    /// Describes `statement`. Returns `None` for a SELECT or a standalone `WITH` query.
    pub(crate) fn of(statement: DataStatement<'_>, backend: DbBackend) -> Option<Self> {
        match statement {
            DataStatement::Insert(insert) => Some(Self::insert(insert, backend)),
            DataStatement::Update(update) => Some(Self::update(update, backend)),
            DataStatement::Delete(delete) => Some(Self::delete(delete, backend)),
            DataStatement::Select(_) | DataStatement::With(_) => None,
        }
    }

    pub(crate) fn insert(insert: &InsertStatement, backend: DbBackend) -> Self {
        let tables = tables_of(DataStatement::Insert(insert), backend);
        let sql = Fragment::of(insert, backend);
        Self::new(Operation::Insert, tables, sql, backend)
    }

    pub(crate) fn update(update: &UpdateStatement, backend: DbBackend) -> Self {
        let assignments = update.get_values().iter().map(|(column, expr)| {
            let (column, value) = (column.to_string(), known_value(expr));
            ColumnAssignment {
                may_change: value.is_some() || may_change(update, &column, backend),
                column,
                value,
            }
        });
        let tables = tables_of(DataStatement::Update(update), backend);
        let sql = Fragment::of(update, backend);
        Self {
            assignments: assignments.collect(),
            ..Self::new(Operation::Update, tables, sql, backend)
        }
    }

    pub(crate) fn delete(delete: &DeleteStatement, backend: DbBackend) -> Self {
        let tables = tables_of(DataStatement::Delete(delete), backend);
        let sql = Fragment::of(delete, backend);
        Self::new(Operation::Delete, tables, sql, backend)
    }

    fn new(
        operation: Operation,
        tables: Vec<TableName>,
        mut body: Fragment,
        backend: DbBackend,
    ) -> Self {
        let defect = body.make_extensible().err();
        let returning = body.split_off_returning();
        Self {
            backend,
            operation,
            tables,
            assignments: Vec::new(),
            body,
            returning,
            defect,
            action: OnceLock::new(),
        }
    }

    /// Rejects a statement that capture cannot add a clause to.
    pub(super) fn check_syntax(&self, table: &TableName) -> Result<(), Error> {
        let Some(defect) = self.defect else {
            return Ok(());
        };
        let what = format!("the custom SQL in this {} of `{table}`", self.operation);
        Err(Error::unsupported(what, defect))
    }

    /// Rejects a `WITH` clause that may change captured rows without their events.
    ///
    /// `is_entity_write` is true if a method or builder of a captured entity runs the statement.
    /// That entity emits the events for the first table, which may therefore be a captured one.
    pub(crate) async fn check_with_clause(
        &self,
        conn: Conn<'_>,
        is_entity_write: bool,
    ) -> Result<(), DbErr> {
        if self.tables.len() < 2 {
            return Ok(());
        }
        let tables = &self.tables[usize::from(is_entity_write)..];
        Box::pin(check_with_clause(conn, tables, self.body.as_str())).await
    }

    pub(crate) fn action(&self) -> &Action {
        self.action.get_or_init(|| {
            let clauses = || Clauses::parse(self.body.clone(), self.backend);
            Box::new(match self.operation {
                Operation::Insert => InsertParts::of(&self.body, self.backend)
                    .map_or(Action::OpaqueInsert, Action::Insert),
                Operation::Update => Action::Update(clauses()),
                Operation::Delete => Action::Delete(clauses()),
            })
        })
    }

    /// Returns the clauses of an UPDATE or DELETE, or `None` for an insert.
    pub(super) fn clauses(&self) -> Option<&Clauses> {
        match self.action() {
            Action::Update(clauses) | Action::Delete(clauses) => Some(clauses),
            Action::Insert(_) | Action::OpaqueInsert => None,
        }
    }

    /// Returns the name by which the statement's expressions refer to its table: the alias, or else
    /// the table's name without its schema.
    pub(super) fn qualifier(&self) -> String {
        let keyword = match self.operation {
            Operation::Insert => "into",
            Operation::Update => "update",
            Operation::Delete => "from",
        };
        let mut name = table_after(keyword, self.body.as_str(), self.backend);
        name.pop().unwrap_or_default()
    }

    /// Returns an UPDATE's assignment of `column`. The last of several wins, as it does in the
    /// databases that allow that.
    pub(super) fn assignment(&self, column: &Column) -> Option<&ColumnAssignment> {
        let mut assignments = self.assignments.iter();
        assignments.rfind(|assignment| assignment.column == column.name)
    }

    /// Returns true if this is an UPDATE that assigns `column` anything but its own value.
    pub(super) fn may_change(&self, column: &Column) -> bool {
        self.assignment(column)
            .is_some_and(|assignment| assignment.may_change)
    }

    /// Returns true if an UPDATE or upsert assigns a primary key column anything but its own value.
    pub(super) fn may_change_key(&self, entity: &AnyEntity) -> bool {
        entity.key().any(|column| match self.operation {
            Operation::Insert => matches!(self.action(), Action::Insert(parts)
                if parts.changed_columns.iter().any(|name| name == column.name)),
            _ => self.may_change(column),
        })
    }

    /// Returns the columns to which an UPDATE assigns an expression.
    pub(super) fn computed_columns(&self) -> impl Iterator<Item = &str> {
        let assignments = self.assignments.iter();
        assignments
            .filter(|assignment| assignment.may_change && assignment.value.is_none())
            .map(|assignment| assignment.column.as_str())
    }

    /// Returns the change to existing rows that may trigger `ON UPDATE` or `ON DELETE` actions.
    /// Returns `None` for every insert, including an upsert, and for an update that only assigns
    /// columns to themselves.
    pub(crate) fn parent_change(&self) -> Option<ParentChange> {
        if self.operation == Operation::Delete {
            return Some(ParentChange::Delete);
        }
        let changes: Vec<_> = self
            .assignments
            .iter()
            .filter(|assignment| assignment.may_change)
            .map(|assignment| (assignment.column.clone(), assignment.value.clone()))
            .collect();
        (!changes.is_empty()).then_some(ParentChange::Update(changes))
    }

    /// Returns the statement with `returning` in place of the caller's clause.
    pub(super) fn with_returning(&self, returning: ReturningClause) -> Fragment {
        let returning = Fragment::of_returning(returning, self.backend);
        self.body.clone().with_clause(returning)
    }

    /// Runs the statement unchanged, without emitting events.
    pub(crate) async fn execute(&self, conn: Conn<'_>) -> Result<ExecResult, DbErr> {
        let sql = self.body.clone().with_clause(self.returning.clone());
        conn.execute_raw(sql.into_statement(self.backend)).await
    }
}

/// The kind of result that the caller of a write expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum ResultMode {
    /// The number of affected rows.
    Count,
    /// An `ExecResult` that covers all affected rows.
    Result,
    /// An `ExecResult` that is only needed for its last insert id. If the insert is split into
    /// several statements, the result may cover only one of them.
    InsertId,
    /// The affected rows with all columns, selected so that the entity's model can decode them.
    Rows,
}

impl ResultMode {
    /// Returns true if the caller or the events of `entity` need whole rows, not just primary keys.
    pub(super) fn needs_whole_rows(self, entity: &AnyEntity) -> bool {
        self == Self::Rows || entity.needs_row_values()
    }
}

/// Returns the value of `expr` if it is a plain value, or `None` for any other expression.
fn known_value(expr: &Expr) -> Option<Value> {
    match expr {
        Expr::Value(value) | Expr::Constant(value) => Some(value.clone()),
        // SeaORM wraps an enum value in a cast to the column's type.
        Expr::AsEnum(_, inner) => known_value(inner),
        _ => None,
    }
}
