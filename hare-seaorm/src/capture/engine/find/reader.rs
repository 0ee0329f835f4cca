//! Decodes query results into whole rows or primary keys.

use sea_orm::sea_query::SelectStatement;
use sea_orm::{ConnectionTrait, DbErr, QueryResult};

use crate::capture::data::{AnyEntity, Key, Operation, Row, RowChange};
use crate::connection::Conn;

/// Reads rows of one entity on a connection.
///
/// `by_key.rs` and `mysql.rs` add methods that look rows up by a key.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'c> {
    pub(crate) conn: Conn<'c>,
    pub(crate) entity: &'static AnyEntity,
    /// Whether to read all columns. If false, only the primary key is read.
    pub(crate) whole_rows: bool,
}

impl<'c> Reader<'c> {
    pub(crate) fn new(conn: Conn<'c>, entity: &'static AnyEntity, whole_rows: bool) -> Self {
        Self {
            conn,
            entity,
            whole_rows,
        }
    }

    /// Returns a copy of this reader that reads only primary keys.
    pub(super) fn keys_only(self) -> Self {
        Self::new(self.conn, self.entity, false)
    }

    /// Decodes one row of a query result, which must contain the columns that this reader reads.
    pub(crate) fn read(&self, row: &QueryResult) -> Result<RowOrKey, DbErr> {
        if self.whole_rows {
            Row::read(self.entity, row).map(RowOrKey::Row)
        } else {
            self.entity.read_key(row).map(RowOrKey::Key)
        }
    }

    /// Decodes all rows of a query result.
    pub(crate) fn read_all(&self, rows: &[QueryResult]) -> Result<Vec<RowOrKey>, DbErr> {
        rows.iter().map(|row| self.read(row)).collect()
    }

    /// Runs `select` and decodes its rows.
    pub(crate) async fn select(&self, select: &SelectStatement) -> Result<Vec<RowOrKey>, DbErr> {
        self.read_all(&self.conn.query_all(select).await?)
    }
}

/// A whole row, or only its primary key if nothing needs the other columns.
#[derive(Debug)]
pub(crate) enum RowOrKey {
    Row(Row),
    Key(Key),
}

impl RowOrKey {
    pub(crate) fn key(&self) -> Key {
        match self {
            Self::Row(row) => row.key(),
            Self::Key(key) => key.clone(),
        }
    }

    /// Returns the whole row, or `None` if only its key was read.
    pub(crate) fn row(&self) -> Option<&Row> {
        match self {
            Self::Row(row) => Some(row),
            Self::Key(_) => None,
        }
    }

    pub(crate) fn into_row(self) -> Option<Row> {
        match self {
            Self::Row(row) => Some(row),
            Self::Key(_) => None,
        }
    }

    /// Returns an insert with this row as its after image.
    pub(crate) fn inserted(&self, entity: &'static AnyEntity) -> RowChange<'_> {
        match self {
            Self::Row(row) => RowChange::inserted(row),
            Self::Key(key) => RowChange::inserted_key(entity, key.clone()),
        }
    }

    /// Returns an update with this row as its after image. The caller fills in the changed fields
    /// and the before image.
    pub(crate) fn updated(&self, entity: &'static AnyEntity) -> RowChange<'_> {
        RowChange {
            operation: Operation::Update,
            ..self.inserted(entity)
        }
    }

    /// Returns a delete with this row as its before image.
    pub(crate) fn deleted(&self, entity: &'static AnyEntity) -> RowChange<'_> {
        match self {
            Self::Row(row) => RowChange::deleted(row),
            Self::Key(key) => RowChange::deleted_key(entity, key.clone()),
        }
    }
}
