//! Implements the inherent write methods that the derive generates, such as `ActiveModel::insert`.
//!
//! Each function runs the entity's `CaptureBehavior` hooks around the captured write. As in SeaORM,
//! the hooks receive the caller's connection. The hooks run outside the write's transaction or
//! savepoint, so an error in `after_save` rolls back neither the row nor its event.

use futures_util::future::BoxFuture;
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbErr, Delete, DeleteResult, EntityTrait, Insert,
    IntoActiveModel, QueryTrait, Update, UpdateResult,
};

use super::counted::{capture_delete, capture_update_one};
use crate::capture::declaration::CapturedEntity;
use crate::capture::declaration::behavior::CaptureBehavior;
use crate::capture::engine::route::check_update;
use crate::capture::engine::run::{Handled, capture};
use crate::capture::engine::write::{ResultMode, Write};
use crate::connection::Conn;

/// The model type that belongs to the active model `A`.
pub(super) type ModelOf<A> = <<A as ActiveModelTrait>::Entity as EntityTrait>::Model;

/// Inserts the row and returns it as stored. Implements `ActiveModel::insert`.
pub fn insert<'a, A, C>(active_model: A, db: &'a C) -> BoxFuture<'a, Result<ModelOf<A>, DbErr>>
where
    A: CaptureBehavior<Entity: CapturedEntity> + Send + 'static,
    ModelOf<A>: IntoActiveModel<A> + 'static,
    C: ConnectionTrait,
{
    Box::pin(async move {
        let active_model = CaptureBehavior::before_save(active_model, db, true).await?;
        let conn = Conn::new(db);
        let insert = Insert::one(active_model);
        let write = Write::insert(insert.as_query(), conn.backend());
        let row = match capture(conn, A::Entity::captured(), write, ResultMode::Rows).await? {
            // SeaORM returns the same error if an insert returns no row.
            Handled::Captured(outcome) => outcome
                .into_model::<A::Entity>()?
                .ok_or_else(|| DbErr::RecordNotFound("Failed to find inserted item".to_owned()))?,
            Handled::Passthrough => insert.exec_with_returning(&conn).await?,
        };
        <A as CaptureBehavior>::after_save(row, db, true).await
    })
}

/// Updates the row and returns it as stored. Implements `ActiveModel::update`.
pub fn update<'a, A, C>(active_model: A, db: &'a C) -> BoxFuture<'a, Result<ModelOf<A>, DbErr>>
where
    A: CaptureBehavior<Entity: CapturedEntity> + Send + 'static,
    ModelOf<A>: IntoActiveModel<A> + 'static,
    C: ConnectionTrait,
{
    Box::pin(async move {
        let active_model = CaptureBehavior::before_save(active_model, db, false).await?;
        let row = update_row(Conn::new(db), active_model).await?;
        <A as CaptureBehavior>::after_save(row, db, false).await
    })
}

/// Updates a row by its primary key and returns it as stored, without running hooks.
fn update_row<A>(conn: Conn<'_>, active_model: A) -> BoxFuture<'_, Result<ModelOf<A>, DbErr>>
where
    A: ActiveModelTrait + Send + 'static,
    A::Entity: CapturedEntity,
    ModelOf<A>: IntoActiveModel<A> + 'static,
{
    let update = Update::one(active_model).validate();
    Box::pin(async move {
        let update = update?;
        let entity = A::Entity::captured();
        // Reject an unsupported or forbidden update even if it sets no column.
        check_update(conn, entity)?;
        let statement = update.as_query().clone();
        // If no column is set, SeaORM runs no `UPDATE`, so there is no change to capture.
        if statement.get_values().is_empty() {
            return update.exec(&conn).await;
        }
        let write = Write::update(&statement, conn.backend());
        match capture(conn, entity, write, ResultMode::Rows).await? {
            Handled::Captured(outcome) => outcome
                .into_model::<A::Entity>()?
                .ok_or(DbErr::RecordNotUpdated),
            Handled::Passthrough => update.exec(&conn).await,
        }
    })
}

/// Updates the row and returns the number of affected rows.
///
/// Implements `ActiveModel::update_without_returning`. As in SeaORM, `after_save` does not run.
pub fn update_without_returning<'a, A, C>(
    active_model: A,
    db: &'a C,
) -> BoxFuture<'a, Result<UpdateResult, DbErr>>
where
    A: CaptureBehavior<Entity: CapturedEntity> + Send + 'static,
    C: ConnectionTrait,
{
    Box::pin(async move {
        let active_model = CaptureBehavior::before_save(active_model, db, false).await?;
        let conn = Conn::new(db);
        let entity = A::Entity::captured();
        let update = Update::one(active_model).validate()?;
        // Reject an unsupported or forbidden update even if it sets no column.
        check_update(conn, entity)?;
        match capture_update_one(conn, entity, update.as_query()).await? {
            Handled::Captured(result) => Ok(result),
            Handled::Passthrough => update.exec_without_returning(&conn).await,
        }
    })
}

/// Updates the row if its primary key is set, and otherwise inserts it.
///
/// Implements `ActiveModel::save`.
pub fn save<'a, A, C>(active_model: A, db: &'a C) -> BoxFuture<'a, Result<A, DbErr>>
where
    A: CaptureBehavior<Entity: CapturedEntity> + Send + 'static,
    ModelOf<A>: IntoActiveModel<A> + 'static,
    C: ConnectionTrait,
{
    let write = if active_model.is_update() {
        update(active_model, db)
    } else {
        insert(active_model, db)
    };
    Box::pin(async move { Ok(write.await?.into_active_model()) })
}

/// Deletes the row by its primary key. Implements `ActiveModel::delete` and `Model::delete`.
pub fn delete<'a, A, C>(active_model: A, db: &'a C) -> BoxFuture<'a, Result<DeleteResult, DbErr>>
where
    A: CaptureBehavior<Entity: CapturedEntity> + Send + 'static,
    C: ConnectionTrait,
{
    Box::pin(async move {
        let active_model = CaptureBehavior::before_delete(active_model, db).await?;
        let conn = Conn::new(db);
        let delete = Delete::one::<A::Entity, A, A>(active_model.clone()).validate()?;
        let result = match capture_delete(conn, A::Entity::captured(), delete.as_query()).await? {
            Handled::Captured(result) => result,
            Handled::Passthrough => delete.exec(&conn).await?,
        };
        CaptureBehavior::after_delete(active_model, db).await?;
        Ok(result)
    })
}
