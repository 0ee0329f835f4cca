//! Bulk writes that have no counterpart in SeaORM: [`update_each`] and [`insert_select`].

use futures_util::future::BoxFuture;
use sea_orm::sea_query::{Query, SelectStatement};
use sea_orm::{ConnectionTrait, DbErr, IntoActiveModel};

use super::methods::{self, ModelOf};
use crate::capture::declaration::CapturedEntity;
use crate::capture::declaration::behavior::CaptureBehavior;
use crate::capture::engine::run::{Handled, count};
use crate::capture::engine::write::Write;
use crate::connection::{
    CallbackConn, Conn, Kind, attribution, begin, log_rollback_failure, unknown_connection,
};
use crate::error::Error;
use crate::transaction::{Written, atomic};

/// Atomically updates many rows, each with its own values, and writes an event for each.
///
/// The models are updated one at a time, as by `ActiveModel::update`, so the entity's hooks run for
/// each. A model with only its primary key set changes nothing and produces no event. Returns the
/// stored rows in the order of `models`.
///
/// On a pool, all updates run in one transaction. In a transaction, they run in one savepoint.
///
/// Each row takes at least one statement. To apply the same change to many rows, use
/// `Entity::update_many`, which is faster.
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
/// /// Stores the position of each loan in `ids`.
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
///
/// Returns the first error from an update or a hook, such as [`DbErr::RecordNotUpdated`] if a row
/// does not exist. All updates and their events are then rolled back.
///
/// Returns [`Error::Unsupported`], without running any statement, if `db` has an unregistered
/// connection type.
///
/// # Cancel safety
///
/// If cancelled on a pool, the transaction is rolled back, unless its commit has already started. A
/// [`Transaction`](crate::Transaction) becomes rollback-only. A plain SeaORM transaction may
/// contain some of the updates, so do not commit it.
#[doc(alias = "bulk_update", alias = "batch update")]
pub fn update_each<'c, A, C>(
    db: &'c C,
    models: impl IntoIterator<Item = A>,
) -> BoxFuture<'c, Result<Vec<ModelOf<A>>, DbErr>>
where
    A: CaptureBehavior<Entity: CapturedEntity> + Send + 'static,
    ModelOf<A>: IntoActiveModel<A> + 'static,
    C: ConnectionTrait,
{
    let models: Vec<A> = models.into_iter().collect();
    Box::pin(async move {
        let conn = Conn::new(db);
        if models.is_empty() {
            return Ok(Vec::new());
        }
        if conn.is_mock() {
            return update_in_order(db, models).await;
        }
        match conn.kind() {
            Kind::Unknown(type_name) => Err(unknown_connection(type_name).into()),
            // Begin the transaction here instead of calling `atomic`. On a pool, `atomic` would run
            // the updates in a spawned task, where the hooks could not see the caller's task-local
            // values.
            Kind::Pool(pool) => {
                let transaction = begin(pool).await?;
                let result = update_in_order(&transaction, models).await;
                if result.is_ok() {
                    transaction.commit().await?;
                } else {
                    log_rollback_failure(transaction.rollback().await);
                }
                result
            }
            Kind::Transaction(_) | Kind::CapturingTransaction(_) => {
                atomic(conn, move |conn| {
                    Box::pin(async move {
                        let db = CallbackConn::new(conn.inside_write());
                        // `atomic` attributes statements to the library, so the detector of
                        // uncaptured writes would ignore them. The entity's hooks are application
                        // code and must be checked, so attribute them to the application.
                        let rows =
                            attribution::as_application(update_in_order(&db, models)).await?;
                        // `atomic` has no events to signal, because each update has already written
                        // and signalled its own event.
                        Ok(Written::without_events(rows))
                    })
                })
                .await
            }
        }
    })
}

/// Updates the models one at a time, with their hooks, and stops at the first error.
async fn update_in_order<A, C>(db: &C, models: Vec<A>) -> Result<Vec<ModelOf<A>>, DbErr>
where
    C: ConnectionTrait,
    A: CaptureBehavior<Entity: CapturedEntity> + Send + 'static,
    ModelOf<A>: IntoActiveModel<A> + 'static,
{
    let mut rows = Vec::with_capacity(models.len());
    for model in models {
        rows.push(methods::update(model, db).await?);
    }
    Ok(rows)
}

/// Runs `INSERT ... SELECT`, writes an event for each inserted row, and returns the row count.
///
/// `select` must return one value for each of `columns`, in the same order. The other columns get
/// their defaults. As with other bulk writes, hooks do not run.
///
/// On MySQL and MariaDB, `columns` must include the primary key. The library first runs `select`
/// with row locks to read the keys, and then runs the insert.
///
/// With the multi-statement [strategy](crate::capture::Strategy), every inserted row is held in
/// memory until its event is written. With `payload = "keys"`, only the row's key is held. Split an
/// insert of millions of rows into several calls.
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
/// /// Creates a loan for every request.
/// async fn lend_all(db: &impl ConnectionTrait) -> Result<u64, DbErr> {
///     let requests = request::Entity::find()
///         .select_only()
///         .columns([request::Column::Id, request::Column::Book]);
///     let columns = [loan::Column::Id, loan::Column::Book];
///     let select = requests.into_query();
///     hare_seaorm::capture::insert_select::<loan::Entity, _>(db, columns, select).await
/// }
/// ```
///
/// # Errors
///
/// - [`Error::Validation`] if `select` and `columns` have a different number of columns.
/// - [`Error::Unsupported`] on MySQL and MariaDB if `columns` does not include the primary key.
/// - The database's error if a statement fails.
///
/// In each case, no rows are inserted and no events are written.
///
/// # Cancel safety
///
/// The same as for the [builders](crate::capture::builders#cancel-safety).
#[doc(alias = "select_from", alias = "insert from select")]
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
    let column_mismatch = insert.select_from(select).err();
    Box::pin(async move {
        if let Some(error) = column_mismatch {
            let what = format!("an insert into `{entity}` from a SELECT");
            return Err(Error::validation(what, error.to_string()).into());
        }
        let conn = Conn::new(db);
        match count(conn, entity, Write::insert(&insert, conn.backend())).await? {
            Handled::Captured(inserted) => Ok(inserted),
            Handled::Passthrough => Ok(conn.execute(&insert).await?.rows_affected()),
        }
    })
}
