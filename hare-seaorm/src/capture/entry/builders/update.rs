//! Capturing versions of SeaORM's update builders.

use futures_util::future::BoxFuture;
use sea_orm::sea_query::{IntoIden, SimpleExpr, UpdateStatement};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait, IntoActiveModel, QueryTrait,
    UpdateResult,
};

use super::macros::{define_exec, define_exec_with_returning, impl_query_filter, impl_query_trait};
use crate::capture::declaration::CapturedEntity;
use crate::capture::engine::run::Handled;
use crate::capture::engine::write::ResultMode;
use crate::capture::entry::any_statement::CapturingConnection;
use crate::capture::entry::counted::{capture_update, capture_update_one};
use crate::capture::entry::methods::ModelOf;
use crate::connection::Conn;

/// Updates one row by its primary key. The capturing version of [`sea_orm::UpdateOne`].
#[derive(Debug, Clone)]
#[must_use = "nothing is updated until you execute the builder"]
pub struct UpdateOne<A: ActiveModelTrait> {
    inner: sea_orm::UpdateOne<A>,
}

/// An [`UpdateOne`] whose primary key is known to be set.
///
/// The capturing version of [`sea_orm::ValidatedUpdateOne`].
#[derive(Debug, Clone)]
#[must_use = "nothing is updated until you execute the builder"]
pub struct ValidatedUpdateOne<A: ActiveModelTrait> {
    inner: sea_orm::ValidatedUpdateOne<A>,
}

/// Updates all rows that match a condition, and writes one event per row.
///
/// The capturing version of [`sea_orm::UpdateMany`]. A matching row produces an event even if its
/// values do not change.
///
/// The update is one statement, whatever its size. If the library has to lock and read the rows
/// first, and another row starts to match in between, it rolls the statement back and repeats it.
#[derive(Debug, Clone)]
#[must_use = "nothing is updated until you execute the builder"]
pub struct UpdateMany<E: EntityTrait> {
    inner: sea_orm::UpdateMany<E>,
}

impl_query_trait!(ValidatedUpdateOne<A: ActiveModelTrait>, UpdateStatement);
impl_query_filter!(ValidatedUpdateOne<A: ActiveModelTrait>, UpdateStatement);
impl_query_trait!(UpdateMany<E: EntityTrait>, UpdateStatement);
impl_query_filter!(UpdateMany<E: EntityTrait>, UpdateStatement);

impl<A: ActiveModelTrait<Entity: CapturedEntity> + Send> UpdateOne<A> {
    /// Creates a builder that updates the columns that are set in `model`.
    pub fn new(model: A) -> Self {
        Self {
            inner: sea_orm::Update::one(model),
        }
    }

    /// Checks that the primary key is set, and returns a builder that accepts filters.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::PrimaryKeyNotSet`] if the primary key is not set.
    pub fn validate(self) -> Result<ValidatedUpdateOne<A>, DbErr> {
        self.inner
            .validate()
            .map(|inner| ValidatedUpdateOne { inner })
    }

    /// Updates the row and returns the number of affected rows.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::RecordNotUpdated`] if no row matches.
    pub fn exec_without_returning<'a, C>(
        self,
        db: &'a C,
    ) -> BoxFuture<'a, Result<UpdateResult, DbErr>>
    where
        C: ConnectionTrait,
        A: 'a,
    {
        Box::pin(async move { self.validate()?.exec_without_returning(db).await })
    }

    /// Updates the row and returns it as stored.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::RecordNotUpdated`] if no row matches.
    pub fn exec<'a, C>(self, db: &'a C) -> BoxFuture<'a, Result<ModelOf<A>, DbErr>>
    where
        ModelOf<A>: IntoActiveModel<A>,
        C: ConnectionTrait,
        A: 'a,
    {
        Box::pin(async move { self.validate()?.exec(db).await })
    }
}

impl<A> TryFrom<UpdateOne<A>> for ValidatedUpdateOne<A>
where
    A: ActiveModelTrait<Entity: CapturedEntity> + Send,
{
    type Error = DbErr;

    fn try_from(update: UpdateOne<A>) -> Result<Self, DbErr> {
        update.validate()
    }
}

impl<A: ActiveModelTrait<Entity: CapturedEntity> + Send> ValidatedUpdateOne<A> {
    /// Updates the row and returns the number of affected rows.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::RecordNotUpdated`] if no row matches.
    pub fn exec_without_returning<'a, C>(
        self,
        db: &'a C,
    ) -> BoxFuture<'a, Result<UpdateResult, DbErr>>
    where
        C: ConnectionTrait,
        A: 'a,
    {
        Box::pin(async move {
            let statement = self.inner.as_query();
            match capture_update_one(Conn::new(db), A::Entity::captured(), statement).await? {
                Handled::Captured(result) => Ok(result),
                Handled::Passthrough => self.inner.exec_without_returning(db).await,
            }
        })
    }

    /// Updates the row and returns it as stored.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::RecordNotUpdated`] if no row matches.
    pub fn exec<'a, C>(self, db: &'a C) -> BoxFuture<'a, Result<ModelOf<A>, DbErr>>
    where
        ModelOf<A>: IntoActiveModel<A>,
        C: ConnectionTrait,
        A: 'a,
    {
        Box::pin(async move {
            let capturing =
                CapturingConnection::for_builder(db, A::Entity::captured(), ResultMode::Result);
            self.inner.exec(&capturing).await
        })
    }
}

impl<E: CapturedEntity> UpdateMany<E> {
    /// Creates a builder that updates every row, unless you add a filter.
    pub fn new(entity: E) -> Self {
        Self {
            inner: sea_orm::Update::many(entity),
        }
    }

    /// Assigns the values of the columns that are set in `model`.
    pub fn set<A: ActiveModelTrait<Entity = E>>(mut self, model: A) -> Self {
        self.inner = self.inner.set(model);
        self
    }

    /// Sets a column to an expression.
    pub fn col_expr<T: IntoIden>(mut self, column: T, expr: SimpleExpr) -> Self {
        self.inner = self.inner.col_expr(column, expr);
        self
    }

    define_exec! {
        /// Updates the rows and returns the number of rows that matched.
        fn exec -> UpdateResult = capture_update
    }

    define_exec_with_returning! {
        /// Updates the rows and returns them. Requires `RETURNING` support.
        fn exec_with_returning -> Vec<E::Model>
    }
}
