//! Capturing versions of SeaORM's insert builders.

use futures_util::future::BoxFuture;
use sea_orm::sea_query::{InsertStatement, OnConflict};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait, InsertManyResult, InsertResult,
    IntoActiveModel, PrimaryKeyTrait, QueryTrait, TryInsertResult,
};

use super::macros::impl_query_trait;
use crate::capture::declaration::CapturedEntity;
use crate::capture::engine::run::{Handled, count};
use crate::capture::engine::write::{ResultMode, Write};
use crate::capture::entry::any_statement::CapturingConnection;
use crate::capture::entry::methods::ModelOf;
use crate::connection::Conn;

type ColumnOf<A> = <<A as ActiveModelTrait>::Entity as EntityTrait>::Column;
type PrimaryKeyOf<A> =
    <<<A as ActiveModelTrait>::Entity as EntityTrait>::PrimaryKey as PrimaryKeyTrait>::ValueType;

/// Inserts one row. The capturing version of [`sea_orm::Insert`].
#[derive(Debug)]
#[must_use = "nothing is inserted until you execute the builder"]
pub struct Insert<A: ActiveModelTrait> {
    inner: sea_orm::Insert<A>,
}

/// Inserts many rows, and writes one event per row in the order of the models.
///
/// The capturing version of [`sea_orm::InsertMany`].
#[derive(Debug)]
#[must_use = "nothing is inserted until you execute the builder"]
pub struct InsertMany<A: ActiveModelTrait> {
    inner: sea_orm::InsertMany<A>,
    /// Whether the builder has no models.
    is_empty: bool,
}

/// An insert that succeeds even if it inserts no rows. Skipped rows produce no events.
///
/// The capturing version of [`sea_orm::TryInsert`].
#[derive(Debug)]
#[must_use = "nothing is inserted until you execute the builder"]
pub struct TryInsert<A: ActiveModelTrait> {
    inner: sea_orm::TryInsert<A>,
    /// Whether the builder has no models.
    is_empty: bool,
}

impl_query_trait!(Insert<A: ActiveModelTrait>, InsertStatement);
impl_query_trait!(InsertMany<A: ActiveModelTrait>, InsertStatement);
impl_query_trait!(TryInsert<A: ActiveModelTrait>, InsertStatement);

/// Defines the method `$name`, which calls SeaORM's method `$inner` on a connection that captures
/// the insert.
macro_rules! delegate_exec {
    ($(#[$attribute:meta])* $name:ident as $inner:ident -> $output:ty) => {
        $(#[$attribute])*
        pub fn $name<'a, C>(self, db: &'a C) -> BoxFuture<'a, Result<$output, DbErr>>
        where
            C: ConnectionTrait,
            A: 'a,
        {
            Box::pin(async move {
                let entity = A::Entity::captured();
                let capturing = CapturingConnection::for_builder(db, entity, ResultMode::InsertId);
                self.inner.$inner(&capturing).await
            })
        }
    };
}

/// Defines the methods that [`Insert`] and [`InsertMany`] share. The builder must have an
/// `is_empty` method.
macro_rules! shared_methods {
    () => {
        /// Sets the `ON CONFLICT` clause. A row that the clause updates produces an update event.
        #[doc(alias = "upsert")]
        pub fn on_conflict(mut self, on_conflict: OnConflict) -> Self {
            self.inner = self.inner.on_conflict(on_conflict);
            self
        }

        /// Skips rows that conflict with an existing row on `columns`.
        pub fn on_conflict_do_nothing_on<I>(self, columns: I) -> TryInsert<A>
        where
            I: IntoIterator<Item = ColumnOf<A>>,
        {
            self.try_insert().on_conflict_do_nothing_on(columns)
        }

        /// Skips rows whose primary key already exists.
        pub fn on_conflict_do_nothing(self) -> TryInsert<A> {
            self.try_insert().on_conflict_do_nothing()
        }

        /// Converts the builder to a [`TryInsert`], which succeeds even if it inserts no rows.
        pub fn try_insert(self) -> TryInsert<A> {
            TryInsert {
                is_empty: self.is_empty(),
                inner: self.inner.try_insert(),
            }
        }

        /// Deprecated name of [`try_insert`](Self::try_insert).
        #[doc(hidden)]
        #[deprecated(
            note = "use `try_insert` or the `on_conflict_do_nothing*` methods, as in SeaORM"
        )]
        pub fn do_nothing(self) -> TryInsert<A> {
            self.try_insert()
        }

        /// Deprecated name of [`try_insert`](Self::try_insert).
        #[doc(hidden)]
        #[deprecated(
            note = "use `try_insert` or the `on_conflict_do_nothing*` methods, as in SeaORM"
        )]
        pub fn on_empty_do_nothing(self) -> TryInsert<A> {
            self.try_insert()
        }

        /// Runs the insert and returns the number of affected rows.
        ///
        /// If there are no models, this method returns 0 without running a statement.
        pub fn exec_without_returning<'a, C>(self, db: &'a C) -> BoxFuture<'a, Result<u64, DbErr>>
        where
            C: ConnectionTrait,
            A: 'a,
        {
            let write = Write::insert(self.inner.as_query(), db.get_database_backend());
            Box::pin(async move {
                if self.is_empty() {
                    return Ok(0);
                }
                match count(Conn::new(db), A::Entity::captured(), write).await? {
                    Handled::Captured(affected) => Ok(affected),
                    Handled::Passthrough => self.inner.exec_without_returning(db).await,
                }
            })
        }
    };
}

impl<A: ActiveModelTrait<Entity: CapturedEntity> + Send> Insert<A> {
    /// Creates a builder that inserts `model`.
    pub fn one<M: IntoActiveModel<A>>(model: M) -> Self {
        Self {
            inner: sea_orm::Insert::one(model),
        }
    }

    /// Returns false, because this builder represents a single model.
    fn is_empty(&self) -> bool {
        false
    }

    shared_methods!();

    delegate_exec! {
        /// Inserts the row and returns its primary key.
        exec as exec -> InsertResult<A>
    }
}

impl<A: ActiveModelTrait<Entity: CapturedEntity> + Send> Insert<A>
where
    ModelOf<A>: IntoActiveModel<A>,
{
    delegate_exec! {
        /// Inserts the row and returns it as stored.
        exec_with_returning as exec_with_returning -> ModelOf<A>
    }

    delegate_exec! {
        /// Inserts the row and returns its primary key in a `Vec`. Requires `RETURNING` support.
        exec_with_returning_keys as exec_with_returning_keys -> Vec<PrimaryKeyOf<A>>
    }

    delegate_exec! {
        /// Inserts the row and returns it in a `Vec`. Requires `RETURNING` support.
        exec_with_returning_many as exec_with_returning_many -> Vec<ModelOf<A>>
    }
}

impl<A: ActiveModelTrait<Entity: CapturedEntity> + Send> InsertMany<A> {
    /// Creates a builder that inserts `models`.
    pub fn many<M: IntoActiveModel<A>, I: IntoIterator<Item = M>>(models: I) -> Self {
        let mut models = models.into_iter().peekable();
        Self {
            is_empty: models.peek().is_none(),
            inner: sea_orm::Insert::many(models),
        }
    }

    fn is_empty(&self) -> bool {
        self.is_empty
    }

    shared_methods!();

    delegate_exec! {
        /// Inserts the rows and returns the primary key of the last one.
        ///
        /// As in SeaORM, MySQL and MariaDB return the first generated key instead if the key is
        /// auto-incremented. If there are no models, this method does not run a statement.
        exec as exec -> InsertManyResult<A>
    }
}

impl<A: ActiveModelTrait<Entity: CapturedEntity> + Send> InsertMany<A>
where
    ModelOf<A>: IntoActiveModel<A>,
{
    delegate_exec! {
        /// Inserts the rows and returns them. Requires `RETURNING` support.
        exec_with_returning as exec_with_returning -> Vec<ModelOf<A>>
    }

    delegate_exec! {
        /// Deprecated name of [`exec_with_returning`](Self::exec_with_returning).
        #[doc(hidden)]
        #[deprecated(note = "use `exec_with_returning`, as in SeaORM")]
        exec_with_returning_many as exec_with_returning -> Vec<ModelOf<A>>
    }

    delegate_exec! {
        /// Inserts the rows and returns their primary keys. Requires `RETURNING` support.
        exec_with_returning_keys as exec_with_returning_keys -> Vec<PrimaryKeyOf<A>>
    }
}

impl<A: ActiveModelTrait<Entity: CapturedEntity> + Send> TryInsert<A> {
    /// Creates a builder that inserts `model`.
    pub fn one<M: IntoActiveModel<A>>(model: M) -> Self {
        Insert::one(model).try_insert()
    }

    /// Creates a builder that inserts `models`.
    pub fn many<M: IntoActiveModel<A>, I: IntoIterator<Item = M>>(models: I) -> Self {
        InsertMany::many(models).try_insert()
    }

    /// Sets the `ON CONFLICT` clause. A row that the clause updates produces an update event.
    pub fn on_conflict(self, on_conflict: OnConflict) -> Insert<A> {
        Insert {
            inner: self.inner.on_conflict(on_conflict),
        }
    }

    /// Skips rows whose primary key already exists.
    pub fn on_conflict_do_nothing(mut self) -> Self {
        self.inner = self.inner.on_conflict_do_nothing();
        self
    }

    /// Skips rows that conflict with an existing row on `columns`.
    pub fn on_conflict_do_nothing_on<I>(mut self, columns: I) -> Self
    where
        I: IntoIterator<Item = ColumnOf<A>>,
    {
        self.inner = self.inner.on_conflict_do_nothing_on(columns);
        self
    }

    delegate_exec! {
        /// Runs the insert and returns the last insert id, if any row was inserted.
        exec as exec -> TryInsertResult<InsertResult<A>>
    }

    /// Runs the insert and returns the number of affected rows.
    pub fn exec_without_returning<'a, C>(
        self,
        db: &'a C,
    ) -> BoxFuture<'a, Result<TryInsertResult<u64>, DbErr>>
    where
        C: ConnectionTrait,
        A: 'a,
    {
        let write = Write::insert(self.inner.as_query(), db.get_database_backend());
        Box::pin(async move {
            if self.is_empty {
                return Ok(TryInsertResult::Empty);
            }
            match count(Conn::new(db), A::Entity::captured(), write).await? {
                Handled::Captured(affected) => Ok(TryInsertResult::Inserted(affected)),
                Handled::Passthrough => self.inner.exec_without_returning(db).await,
            }
        })
    }
}

impl<A: ActiveModelTrait<Entity: CapturedEntity> + Send> TryInsert<A>
where
    ModelOf<A>: IntoActiveModel<A>,
{
    delegate_exec! {
        /// Runs the insert and returns the inserted row.
        exec_with_returning as exec_with_returning -> TryInsertResult<ModelOf<A>>
    }

    delegate_exec! {
        /// Runs the insert and returns the inserted primary keys. Requires `RETURNING` support.
        exec_with_returning_keys as exec_with_returning_keys
            -> TryInsertResult<Vec<PrimaryKeyOf<A>>>
    }

    delegate_exec! {
        /// Runs the insert and returns the inserted rows. Requires `RETURNING` support.
        exec_with_returning_many as exec_with_returning_many -> TryInsertResult<Vec<ModelOf<A>>>
    }
}
