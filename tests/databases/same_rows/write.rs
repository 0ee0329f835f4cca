//! Runs one statement through an entity's methods or through SeaORM's builders.

use sea_orm::sea_query::{DeleteStatement, InsertStatement, UpdateStatement};
use sea_orm::{ConnectionTrait, DbErr, Delete, Insert, Order, QueryTrait, Set, Update};

use super::tables::{Table, lot, lot_both, lot_portable, lot_portable_both};

pub(super) enum Write {
    Insert(Box<InsertStatement>),
    Update(Box<UpdateStatement>),
    Delete(Box<DeleteStatement>),
}

/// Runs `$write` with the builder of its kind, and returns the number of affected rows.
macro_rules! exec {
    ($write:ident, $db:ident, $entity:ident) => {
        exec!(
            $write,
            $db,
            $entity::Entity::insert($entity::ActiveModel {
                id: Set(1),
                ..Default::default()
            }),
            $entity::Entity::update_many(),
            $entity::Entity::delete_many()
        )
    };
    ($write:ident, $db:ident, $insert:expr, $update:expr, $delete:expr) => {
        match $write {
            Write::Insert(sql) => with($insert, *sql).exec_without_returning($db).await?,
            Write::Update(sql) => with($update, *sql).exec($db).await?.rows_affected,
            Write::Delete(sql) => with($delete, *sql).exec($db).await?.rows_affected,
        }
    };
}

impl Write {
    /// Adds `ORDER BY column LIMIT limit` to an update or delete.
    pub(super) fn first_by(mut self, column: &'static str, limit: u64) -> Self {
        match &mut self {
            Self::Update(update) => _ = update.order_by(column, Order::Asc).limit(limit),
            Self::Delete(delete) => _ = delete.order_by(column, Order::Asc).limit(limit),
            Self::Insert(_) => panic!("an insert has no limit"),
        }
        self
    }

    /// Runs the statement with the methods of the entity of `table`.
    pub(super) async fn by_entity(
        self,
        table: Table,
        db: &impl ConnectionTrait,
    ) -> Result<u64, DbErr> {
        Ok(match table {
            Table::Default => exec!(self, db, lot),
            Table::BothImages => exec!(self, db, lot_both),
            Table::Portable => exec!(self, db, lot_portable),
            Table::PortableBothImages => exec!(self, db, lot_portable_both),
            Table::Uncaptured => panic!("an uncaptured table has no entity"),
        })
    }

    /// Runs the statement with SeaORM's builders. They pass only the statement to `db`, so one
    /// entity serves for every table.
    pub(super) async fn by_builder(self, db: &impl ConnectionTrait) -> Result<u64, DbErr> {
        Ok(exec!(
            self,
            db,
            Insert::<lot::ActiveModel>::one(lot::ActiveModel {
                id: Set(1),
                ..Default::default()
            }),
            Update::many(lot::Entity),
            Delete::many(lot::Entity)
        ))
    }
}

/// Replaces the statement of `builder`.
fn with<B: QueryTrait>(mut builder: B, statement: B::QueryStatement) -> B {
    *builder.query() = statement;
    builder
}
