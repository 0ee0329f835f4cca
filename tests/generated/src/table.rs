//! The writes that each generated entity is tested with, and the ways to run them.

use hare_seaorm::Connection;
use hare_seaorm::capture::CapturedEntity;
use sea_orm::sea_query::{Expr, OnConflict};
use sea_orm::{ActiveModelTrait, DatabaseConnection, DbErr, EntityTrait, IdenStatic, Iterable};

use crate::sample::{Sample, Seed};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Write {
    Insert,
    InsertMany,
    Upsert,
    Update,
    /// Assigns the sample as SQL, which also works if SeaORM cannot read it.
    UpdateManyWithSql,
    UpdateOtherColumn,
    UpdateManyOtherColumn,
    Delete,
    DeleteMany,
}

/// Each write, with the state of the table before it.
pub const WRITES: [(Write, Seed); 9] = [
    (Write::Insert, Seed::NoRow),
    (Write::InsertMany, Seed::NoRow),
    (Write::Upsert, Seed::Null),
    (Write::Update, Seed::Null),
    (Write::UpdateManyWithSql, Seed::Null),
    (Write::UpdateOtherColumn, Seed::Value),
    (Write::UpdateManyOtherColumn, Seed::Value),
    (Write::Delete, Seed::Value),
    (Write::DeleteMany, Seed::Value),
];

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Route {
    /// SeaORM's trait methods on its own connection. Only triggers capture these writes.
    Plain,
    /// The methods that `ChangeCapture` adds to the entity.
    Derived,
    /// SeaORM's trait methods on a capturing connection.
    Connection,
}

pub trait Table: CapturedEntity {
    /// Runs `write` on row 1. `model` supplies the sample's value, if SeaORM can read it.
    async fn write(
        db: &DatabaseConnection,
        route: Route,
        write: Write,
        sample: &Sample,
        model: Option<Self::Model>,
    ) -> Result<(), DbErr>;
}

// Macros, because generic code cannot call the inherent methods that the derive adds.
macro_rules! execute {
    ([$($entity:tt)+], $db:expr, $write:ident, $sample:ident, $row:ident) => {
        match $write {
            Write::Insert => $($entity)+::insert($row).exec_with_returning($db).await.map(drop),
            Write::InsertMany => $($entity)+::insert_many([$row]).exec($db).await.map(drop),
            Write::Upsert => {
                let mut conflict = OnConflict::column("id");
                conflict.update_columns(Column::iter().skip(1).filter(|c| !$row.is_not_set(*c)));
                $($entity)+::insert($row).on_conflict(conflict).exec($db).await.map(drop)
            }
            Write::Update | Write::UpdateOtherColumn => {
                $($entity)+::update($row).exec($db).await.map(drop)
            }
            Write::UpdateManyWithSql | Write::UpdateManyOtherColumn => {
                let (column, sql) = match $write {
                    Write::UpdateManyWithSql => ($sample.column, $sample.literal),
                    _ => ("note", "'new'"),
                };
                let update = $($entity)+::update_many().col_expr(column, Expr::cust(sql));
                update.exec($db).await.map(drop)
            }
            Write::Delete => $($entity)+::delete($row).exec($db).await.map(drop),
            Write::DeleteMany => $($entity)+::delete_many().exec($db).await.map(drop),
        }
    };
}

macro_rules! tables {
    ($($module:ident),+) => {$(
        impl Table for crate::entity::$module::Entity {
            async fn write(
                db: &DatabaseConnection,
                route: Route,
                write: Write,
                sample: &Sample,
                model: Option<Self::Model>,
            ) -> Result<(), DbErr> {
                use crate::entity::$module::{ActiveModel, Column, Entity};

                let mut row = model.map(ActiveModel::from).unwrap_or_default().reset_all();
                for column in Column::iter() {
                    if column.as_str() != sample.column || write == Write::UpdateOtherColumn {
                        row.not_set(column);
                    }
                }
                row.id = sea_orm::Set(1);
                row.note = sea_orm::Set("new".to_owned());
                match route {
                    Route::Plain => execute!([<Entity as EntityTrait>], db, write, sample, row),
                    Route::Derived => execute!([Entity], db, write, sample, row),
                    Route::Connection => {
                        let db = Connection::new(db.clone());
                        execute!([<Entity as EntityTrait>], &db, write, sample, row)
                    }
                }
            }
        }
    )+};
}

tables!(mapped, mistyped, ignored, patched);
