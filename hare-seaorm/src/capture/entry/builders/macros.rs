//! Macros for the trait impls and methods that several builders share.
//!
//! Each builder wraps a SeaORM builder in a field named `inner`. The `exec` methods of SeaORM's
//! builders belong to no trait, so a generic function cannot call them.

/// Implements `QueryTrait` for a builder by delegating to `inner`.
macro_rules! impl_query_trait {
    ($builder:ident<$parameter:ident: $bound:path>, $statement:ty) => {
        impl<$parameter: $bound> sea_orm::QueryTrait for $builder<$parameter> {
            type QueryStatement = $statement;

            fn query(&mut self) -> &mut $statement {
                sea_orm::QueryTrait::query(&mut self.inner)
            }

            fn as_query(&self) -> &$statement {
                sea_orm::QueryTrait::as_query(&self.inner)
            }

            fn into_query(self) -> $statement {
                sea_orm::QueryTrait::into_query(self.inner)
            }
        }
    };
}

/// Implements `QueryFilter` for a builder by delegating to `inner`.
macro_rules! impl_query_filter {
    ($builder:ident<$parameter:ident: $bound:path>, $statement:ty) => {
        impl<$parameter: $bound> sea_orm::QueryFilter for $builder<$parameter> {
            type QueryStatement = $statement;

            fn query(&mut self) -> &mut $statement {
                sea_orm::QueryTrait::query(&mut self.inner)
            }
        }
    };
}

/// Defines `exec` in an `impl<E: CapturedEntity>` block of an update or delete builder.
///
/// The function `$capture` runs the builder's statement and emits its events. If `$capture` returns
/// `Handled::Passthrough`, the statement has not run, so SeaORM's `exec` runs it.
macro_rules! define_exec {
    ($(#[$attribute:meta])* fn exec -> $output:ty = $capture:ident) => {
        $(#[$attribute])*
        pub fn exec<'a, C: sea_orm::ConnectionTrait>(
            self,
            db: &'a C,
        ) -> futures_util::future::BoxFuture<'a, Result<$output, sea_orm::DbErr>> {
            use $crate::capture::engine::run::Handled;
            use $crate::connection::Conn;

            Box::pin(async move {
                let statement = sea_orm::QueryTrait::as_query(&self.inner);
                match $capture(Conn::new(db), E::captured(), statement).await? {
                    Handled::Captured(result) => Ok(result),
                    Handled::Passthrough => self.inner.exec(db).await,
                }
            })
        }
    };
}

/// Defines `exec_with_returning` in an `impl<E: CapturedEntity>` block of an update or delete
/// builder.
///
/// The method calls SeaORM's method of the same name on a connection that captures the statement.
macro_rules! define_exec_with_returning {
    ($(#[$attribute:meta])* fn exec_with_returning -> $output:ty) => {
        $(#[$attribute])*
        pub fn exec_with_returning<'a, C: sea_orm::ConnectionTrait>(
            self,
            db: &'a C,
        ) -> futures_util::future::BoxFuture<'a, Result<$output, sea_orm::DbErr>> {
            use $crate::capture::engine::write::ResultMode;
            use $crate::capture::entry::any_statement::CapturingConnection;

            Box::pin(async move {
                let capturing =
                    CapturingConnection::for_builder(db, E::captured(), ResultMode::Result);
                self.inner.exec_with_returning(&capturing).await
            })
        }
    };
}

pub(super) use {define_exec, define_exec_with_returning, impl_query_filter, impl_query_trait};
