//! User-defined hooks for captured entities, whose `ActiveModelBehavior` the derive implements.

use sea_orm::{ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait};

/// The hooks of a captured entity, equivalent to SeaORM's `ActiveModelBehavior`.
///
/// Each hook runs as often as it does without capture, and receives the caller's connection.
///
/// The library makes a row and its event atomic with a transaction or savepoint of its own, and the
/// hooks run outside it. An error from `after_save` therefore does not by itself roll back the row
/// or the event.
///
/// By default, the `ChangeCapture` derive implements this trait with empty hooks. To write your
/// own, add `hooks` to `capture(...)` and put `#[hare_seaorm::behavior]` on the
/// `ActiveModelBehavior` impl:
///
/// ```
/// # mod loan {
/// use hare_seaorm::ChangeCapture;
/// use sea_orm::entity::prelude::*;
///
/// #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// #[sea_orm(table_name = "loan")]
/// #[hare(capture(app = "library", hooks))]
/// pub struct Model {
///     #[sea_orm(primary_key)]
///     pub id: i32,
///     pub status: String,
/// }
///
/// #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// pub enum Relation {}
///
/// #[hare_seaorm::behavior]
/// impl ActiveModelBehavior for ActiveModel {
///     async fn before_save<C: ConnectionTrait>(
///         mut self,
///         _db: &C,
///         _insert: bool,
///     ) -> Result<Self, DbErr> {
///         if let Some(status) = self.status.take() {
///             self.status = sea_orm::Set(status.trim().to_owned());
///         }
///         Ok(self)
///     }
/// }
/// # }
/// ```
#[doc(alias = "hooks", alias = "ActiveModelBehavior", alias = "callbacks")]
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not implement `CaptureBehavior`",
    note = "an entity with the `hooks` option needs `#[hare_seaorm::behavior]` on its \
            `impl ActiveModelBehavior for ActiveModel`"
)]
#[async_trait::async_trait]
pub trait CaptureBehavior: ActiveModelTrait {
    /// Creates an active model. Override this method to set default values.
    fn new() -> Self {
        <Self as ActiveModelTrait>::default()
    }

    /// Runs before an insert or update, and returns the model to write.
    ///
    /// `insert` is `true` for an insert.
    async fn before_save<C: ConnectionTrait>(self, db: &C, insert: bool) -> Result<Self, DbErr> {
        let _ = (db, insert);
        Ok(self)
    }

    /// Runs after an insert or update, and returns the model that the caller receives.
    ///
    /// `insert` is `true` for an insert. Changes to `model` do not affect the event.
    async fn after_save<C: ConnectionTrait>(
        model: <Self::Entity as EntityTrait>::Model,
        db: &C,
        insert: bool,
    ) -> Result<<Self::Entity as EntityTrait>::Model, DbErr> {
        let _ = (db, insert);
        Ok(model)
    }

    /// Runs before a delete.
    async fn before_delete<C: ConnectionTrait>(self, db: &C) -> Result<Self, DbErr> {
        let _ = db;
        Ok(self)
    }

    /// Runs after a delete.
    async fn after_delete<C: ConnectionTrait>(self, db: &C) -> Result<Self, DbErr> {
        let _ = db;
        Ok(self)
    }
}
