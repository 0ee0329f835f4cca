//! Writes of many rows for which SeaORM has no call of its own.

use futures_util::future::BoxFuture;
use sea_orm::sea_query::{Query, SelectStatement};
use sea_orm::{ActiveModelTrait, ConnectionTrait, DbErr, IntoActiveModel};

use super::engine::plan::Write;
use super::engine::write::count;
use super::write::{self, ModelOf};
use super::{CaptureBehavior, CapturedEntity};
use crate::connection::{Conn, ConnForCode, Kind, begin, mark, report_rollback, unknown_connection};
use crate::error::Error;
use crate::transaction::{Written, atomic};

/// Updates many rows, each to values of its own, and writes an event for each: all of them, or none.
///
/// SeaORM has no such call. Each model is updated as `ActiveModel::update` would do it, one after the other, the entity's hooks
/// included; a model with nothing set but its key changes nothing and makes no event. Gives the rows as they are stored, in the
/// order of the models. On a pool this is one transaction, in a transaction one savepoint.
///
/// Two statements or more per row, so that hooks see each row and its event as they would alone: for the same change to many rows
/// `Entity::update_many` is the fast way.
///
/// ```
/// # mod loan {
/// # use hare_seaorm::ChangeCapture;
/// # use sea_orm::entity::prelude::*;
/// # #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// # #[sea_orm(table_name = "loan")]
/// # #[hare(capture(app = "library"))]
/// # pub struct Model {
/// #     #[sea_orm(primary_key)]
/// #     pub id: i32,
/// #     pub position: i32,
/// # }
/// # #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// # pub enum Relation {}
/// # }
/// # use sea_orm::{ConnectionTrait, DbErr, Set, Unchanged};
/// /// Puts loans in this order.
/// async fn reorder(db: &impl ConnectionTrait, ids: &[i32]) -> Result<(), DbErr> {
///     let moved = ids.iter().zip(1..).map(|(id, position)| loan::ActiveModel {
///         id: Unchanged(*id),
///         position: Set(position),
///     });
///     hare_seaorm::capture::update_each(db, moved).await?;
///     Ok(())
/// }
/// ```
///
/// # Errors
/// That of the first update that fails, as `ActiveModel::update` gives it ([`DbErr::RecordNotUpdated`] for a row that is not
/// there), or of a hook: no row is changed, and no event written. [`Error::Unsupported`] for a connection type that nobody
/// registered: no statement was sent.
///
/// # Cancel safety
/// As every captured write: dropped half-way on a pool, nothing is kept; a [`Transaction`](crate::Transaction) can only be rolled
/// back afterwards.
pub fn update_each<'c, A, C>(
    db: &'c C,
    models: impl IntoIterator<Item = A>,
) -> BoxFuture<'c, Result<Vec<ModelOf<A>>, DbErr>>
where
    A: ActiveModelTrait + CaptureBehavior + Send + 'static,
    A::Entity: CapturedEntity,
    ModelOf<A>: IntoActiveModel<A> + 'static,
    C: ConnectionTrait,
{
    let models: Vec<A> = models.into_iter().collect();
    Box::pin(async move {
        let conn = Conn::new(db);
        if models.is_empty() {
            return Ok(Vec::new());
        }
        match conn.kind() {
            _ if conn.is_mock() => one_by_one(db, models).await,
            Kind::Unknown(type_name) => Err(unknown_connection(type_name).into()),
            // Not the engine's own transaction, which runs as a task: hooks see the caller's task-locals.
            Kind::Pool(pool) => {
                let transaction = begin(pool).await?;
                let updated = one_by_one(&transaction, models).await;
                if updated.is_ok() {
                    transaction.commit().await?;
                } else {
                    report_rollback(transaction.rollback().await);
                }
                updated
            }
            _ => {
                let updated = atomic(conn, move |conn| {
                    Box::pin(async move {
                        let db = ConnForCode::new(conn.inside_a_write());
                        Ok(Written::nothing(mark::not_ours(one_by_one(&db, models)).await?))
                    })
                });
                updated.await
            }
        }
    })
}

async fn one_by_one<A, C>(db: &C, models: Vec<A>) -> Result<Vec<ModelOf<A>>, DbErr>
where
    C: ConnectionTrait,
    A: ActiveModelTrait + CaptureBehavior + Send + 'static,
    A::Entity: CapturedEntity,
    ModelOf<A>: IntoActiveModel<A> + 'static,
{
    let mut rows = Vec::with_capacity(models.len());
    for model in models {
        rows.push(write::update(model, db).await?);
    }
    Ok(rows)
}

/// Inserts what a SELECT gives, and writes an event for each row. Tells how many rows were inserted.
///
/// The SELECT gives one value for each of `columns`, in their order; other columns get their defaults, as in any INSERT. Hooks are
/// not run, as with every statement over many rows. On MySQL and MariaDB, which give no inserted rows back here, the SELECT is run
/// once more before the INSERT, with its rows locked, to learn the keys; `columns` must then hold the primary key. Every inserted
/// row is held in memory until its event is written (with `payload = "keys"`, its key): insert millions of rows in parts.
///
/// ```
/// # mod loan {
/// # use hare_seaorm::ChangeCapture;
/// # use sea_orm::entity::prelude::*;
/// # #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// # #[sea_orm(table_name = "loan")]
/// # #[hare(capture(app = "library"))]
/// # pub struct Model {
/// #     #[sea_orm(primary_key)]
/// #     pub id: i32,
/// #     pub book: String,
/// # }
/// # #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// # pub enum Relation {}
/// # }
/// # mod request {
/// # use sea_orm::entity::prelude::*;
/// # #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
/// # #[sea_orm(table_name = "request")]
/// # pub struct Model {
/// #     #[sea_orm(primary_key)]
/// #     pub id: i32,
/// #     pub book: String,
/// # }
/// # #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// # pub enum Relation {}
/// # impl ActiveModelBehavior for ActiveModel {}
/// # }
/// # use sea_orm::{ConnectionTrait, DbErr, EntityTrait, QuerySelect, QueryTrait};
/// /// Every request becomes a loan.
/// async fn lend_all(db: &impl ConnectionTrait) -> Result<u64, DbErr> {
///     let requests = request::Entity::find()
///         .select_only()
///         .columns([request::Column::Id, request::Column::Book]);
///     let columns = [loan::Column::Id, loan::Column::Book];
///     hare_seaorm::capture::insert_select::<loan::Entity, _>(db, columns, requests.into_query()).await
/// }
/// ```
///
/// # Errors
/// The database's own; [`Error::Validation`] if the SELECT gives another number of values than there are columns;
/// [`Error::Unsupported`] on MySQL and MariaDB without the primary key. No row is inserted, and no event written.
///
/// # Cancel safety
/// As every captured write: dropped half-way on a pool, nothing is kept; a [`Transaction`](crate::Transaction) can only be rolled
/// back afterwards.
pub fn insert_select<'c, E, C>(
    db: &'c C,
    columns: impl IntoIterator<Item = E::Column>,
    select: SelectStatement,
) -> BoxFuture<'c, Result<u64, DbErr>>
where
    E: CapturedEntity,
    C: ConnectionTrait,
{
    let mut insert = Query::insert();
    let entity = E::captured();
    insert.into_table(entity.table_ref.clone()).columns(columns);
    let refused = insert.select_from(select).err();
    Box::pin(async move {
        if let Some(refused) = refused {
            let what = format!("an insert into `{}` from a SELECT", entity.label);
            return Err(Error::validation(what, refused.to_string()).into());
        }
        let conn = Conn::new(db);
        match count(conn, entity, Write::Insert(insert.clone())).await? {
            Some(inserted) => Ok(inserted),
            None => Ok(conn.execute(&insert).await?.rows_affected()),
        }
    })
}
