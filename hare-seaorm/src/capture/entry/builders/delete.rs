//! Capturing versions of SeaORM's delete builders.

use futures_util::future::BoxFuture;
use sea_orm::sea_query::{DeleteStatement, ValueTuple};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbBackend, DbErr, DeleteResult, EntityTrait,
    IntoActiveModel, PrimaryKeyTrait,
};

use super::macros::{define_exec, define_exec_with_returning, impl_query_filter, impl_query_trait};
use crate::capture::declaration::CapturedEntity;
use crate::capture::entry::counted::capture_delete;

/// Deletes one row by its primary key. The capturing version of [`sea_orm::DeleteOne`].
#[derive(Debug, Clone)]
#[must_use = "nothing is deleted until you execute the builder"]
pub struct DeleteOne<E: EntityTrait> {
    inner: sea_orm::DeleteOne<E>,
}

/// A [`DeleteOne`] whose primary key is known to be set.
///
/// The capturing version of [`sea_orm::ValidatedDeleteOne`].
#[derive(Debug, Clone)]
#[must_use = "nothing is deleted until you execute the builder"]
pub struct ValidatedDeleteOne<E: EntityTrait> {
    inner: sea_orm::ValidatedDeleteOne<E>,
}

/// Deletes all rows that match a condition, and writes one event per row.
///
/// The capturing version of [`sea_orm::DeleteMany`].
#[derive(Debug, Clone)]
#[must_use = "nothing is deleted until you execute the builder"]
pub struct DeleteMany<E: EntityTrait> {
    inner: sea_orm::DeleteMany<E>,
}

impl_query_trait!(ValidatedDeleteOne<E: EntityTrait>, DeleteStatement);
impl_query_filter!(ValidatedDeleteOne<E: EntityTrait>, DeleteStatement);
impl_query_trait!(DeleteMany<E: EntityTrait>, DeleteStatement);
impl_query_filter!(DeleteMany<E: EntityTrait>, DeleteStatement);

impl<E: CapturedEntity> DeleteOne<E> {
    /// Creates a builder that deletes the row of `model`.
    pub fn new<A: ActiveModelTrait<Entity = E>, M: IntoActiveModel<A>>(model: M) -> Self {
        Self {
            inner: sea_orm::Delete::one(model),
        }
    }

    /// Checks that the primary key is set, and returns a builder that accepts filters.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::PrimaryKeyNotSet`] if the primary key is not set.
    pub fn validate(self) -> Result<ValidatedDeleteOne<E>, DbErr> {
        self.inner
            .validate()
            .map(|inner| ValidatedDeleteOne { inner })
    }

    /// Deletes the row and returns the number of deleted rows.
    pub fn exec<'a, C: ConnectionTrait>(
        self,
        db: &'a C,
    ) -> BoxFuture<'a, Result<DeleteResult, DbErr>> {
        Box::pin(async move { self.validate()?.exec(db).await })
    }

    /// Deletes the row and returns it, or `None` if no row matched. Requires `RETURNING` support.
    pub fn exec_with_returning<'a, C: ConnectionTrait>(
        self,
        db: &'a C,
    ) -> BoxFuture<'a, Result<Option<E::Model>, DbErr>> {
        Box::pin(async move { self.validate()?.exec_with_returning(db).await })
    }
}

impl<E: CapturedEntity> TryFrom<DeleteOne<E>> for ValidatedDeleteOne<E> {
    type Error = DbErr;

    fn try_from(delete: DeleteOne<E>) -> Result<Self, DbErr> {
        delete.validate()
    }
}

impl<E: CapturedEntity> ValidatedDeleteOne<E> {
    /// Creates a builder that deletes the row with the primary key `key`.
    pub fn by_id<T: Into<<E::PrimaryKey as PrimaryKeyTrait>::ValueType>>(key: T) -> Self {
        Self {
            inner: <E as EntityTrait>::delete_by_id(key),
        }
    }

    define_exec! {
        /// Deletes the row and returns the number of deleted rows.
        fn exec -> DeleteResult = capture_delete
    }

    define_exec_with_returning! {
        /// Deletes the row and returns it, or `None` if no row matched. Requires `RETURNING`
        /// support.
        fn exec_with_returning -> Option<E::Model>
    }
}

impl<E: CapturedEntity> DeleteMany<E> {
    /// Creates a builder that deletes every row, unless you add a filter.
    pub fn new(entity: E) -> Self {
        Self {
            inner: sea_orm::Delete::many(entity),
        }
    }

    /// Restricts the delete to the rows with these primary keys.
    pub fn filter_by_ids<I>(mut self, keys: I) -> Self
    where
        I: IntoIterator<Item = <E::PrimaryKey as PrimaryKeyTrait>::ValueType>,
    {
        self.inner = self.inner.filter_by_ids(keys);
        self
    }

    // Mirrors the hidden method with which SeaORM deletes junction rows by primary key.
    #[doc(hidden)]
    pub fn filter_by_value_tuples(mut self, keys: &[ValueTuple], backend: DbBackend) -> Self {
        self.inner = self.inner.filter_by_value_tuples(keys, backend);
        self
    }

    define_exec! {
        /// Deletes the rows and returns the number of deleted rows.
        fn exec -> DeleteResult = capture_delete
    }

    define_exec_with_returning! {
        /// Deletes the rows and returns them. Requires `RETURNING` support.
        fn exec_with_returning -> Vec<E::Model>
    }
}
