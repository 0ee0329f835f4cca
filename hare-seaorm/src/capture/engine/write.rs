//! An INSERT, UPDATE or DELETE, and the kind of result that its caller expects.

use sea_orm::sea_query::{
    DeleteStatement, Expr, InsertStatement, ReturningClause, TableRef, UpdateStatement,
};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, ExecResult, QueryResult, Value};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::schema::foreign_keys::ParentChange;
use crate::capture::sql::may_change;
use crate::connection::{Conn, DataStatement};
use crate::sql::Fragment;

/// An INSERT, UPDATE or DELETE statement.
#[derive(Debug, Clone)]
pub(crate) enum Write {
    Insert(InsertStatement),
    Update(UpdateStatement),
    Delete(DeleteStatement),
}

impl Write {
    /// Clones `statement`. Returns `None` for a SELECT or a standalone `WITH` query.
    pub(crate) fn of(statement: DataStatement<'_>) -> Option<Self> {
        match statement {
            DataStatement::Insert(insert) => Some(Self::Insert(insert.clone())),
            DataStatement::Update(update) => Some(Self::Update(update.clone())),
            DataStatement::Delete(delete) => Some(Self::Delete(delete.clone())),
            DataStatement::Select(_) | DataStatement::With(_) => None,
        }
    }

    pub(super) fn statement(&self) -> DataStatement<'_> {
        match self {
            Self::Insert(insert) => DataStatement::Insert(insert),
            Self::Update(update) => DataStatement::Update(update),
            Self::Delete(delete) => DataStatement::Delete(delete),
        }
    }

    /// Returns the change to existing rows that may trigger `ON UPDATE` or `ON DELETE` actions.
    /// Returns `None` for every insert, including an upsert, and for an update that only assigns
    /// columns to themselves.
    pub(crate) fn parent_change(&self, backend: DbBackend) -> Option<ParentChange> {
        match self {
            Self::Insert(_) => None,
            Self::Update(statement) => {
                let assignments: Vec<_> = statement
                    .get_values()
                    .iter()
                    .map(|(column, expr)| (column.to_string(), known_value(expr)))
                    .filter(|(column, value)| {
                        value.is_some() || may_change(statement, column, backend)
                    })
                    .collect();
                (!assignments.is_empty()).then_some(ParentChange::Update(assignments))
            }
            Self::Delete(_) => Some(ParentChange::Delete),
        }
    }

    /// Renders the statement as SQL text with its bound values.
    pub(super) fn render(&self, backend: DbBackend) -> Fragment {
        match self {
            Self::Insert(insert) => Fragment::of(insert, backend),
            Self::Update(update) => Fragment::of(update, backend),
            Self::Delete(delete) => Fragment::of(delete, backend),
        }
    }

    /// Replaces the statement's target table.
    pub(crate) fn set_table(&mut self, table: TableRef) {
        match self {
            Self::Insert(insert) => {
                insert.into_table(table);
            }
            Self::Update(update) => {
                update.table(table);
            }
            Self::Delete(delete) => {
                delete.from_table(table);
            }
        }
    }

    /// Adds `condition` to an UPDATE or DELETE.
    pub(super) fn and_where(&mut self, condition: Option<Expr>) {
        match self {
            Self::Insert(_) => {}
            Self::Update(update) => {
                update.and_where_option(condition);
            }
            Self::Delete(delete) => {
                delete.and_where_option(condition);
            }
        }
    }

    /// Replaces the statement's `RETURNING` clause.
    pub(super) fn set_returning(&mut self, returning: ReturningClause) {
        match self {
            Self::Insert(insert) => {
                insert.returning(returning);
            }
            Self::Update(update) => {
                update.returning(returning);
            }
            Self::Delete(delete) => {
                delete.returning(returning);
            }
        }
    }

    /// Runs the statement unchanged, without emitting events.
    pub(super) async fn execute(&self, conn: Conn<'_>) -> Result<ExecResult, DbErr> {
        match self {
            Self::Insert(insert) => conn.execute(insert).await,
            Self::Update(update) => conn.execute(update).await,
            Self::Delete(delete) => conn.execute(delete).await,
        }
    }

    /// Like [`execute`](Self::execute), but returns the rows of the `RETURNING` clause.
    pub(super) async fn query_all(&self, conn: Conn<'_>) -> Result<Vec<QueryResult>, DbErr> {
        match self {
            Self::Insert(insert) => conn.query_all(insert).await,
            Self::Update(update) => conn.query_all(update).await,
            Self::Delete(delete) => conn.query_all(delete).await,
        }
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
pub(super) fn known_value(expr: &Expr) -> Option<Value> {
    match expr {
        Expr::Value(value) | Expr::Constant(value) => Some(value.clone()),
        // SeaORM wraps an enum value in a cast to the column's type.
        Expr::AsEnum(_, inner) => known_value(inner),
        _ => None,
    }
}
